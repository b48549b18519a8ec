//! Faults of single brokers and name servers, and backups.

use super::links::Link;
use super::{BrokerState, Life};
use crate::act::{Argument, INSTANCES, TOPICS};
use crate::history::Step;
use crate::outcome::{Checked, Checker};
use crate::world::{BrokerChange, Fault, Server};

impl Life {
    /// A server has one fault at a time.
    fn spoil(&mut self, at: usize, server: Server, fault: Fault) -> bool {
        let faults = &mut self.instances[at].faults;
        let is_done = !faults.contains_key(&server) && self.world.set_fault(at, server, Some(fault));
        faults.extend((is_done && fault != Fault::Stale).then_some((server, fault)));
        is_done
    }

    pub(super) fn spoil_broker(&mut self, at: usize, broker: usize, fault: Fault) -> bool {
        self.running(at).contains(&broker) && self.spoil(at, Server::Broker(broker), fault)
    }

    pub(super) fn spoil_name_servers(&mut self, at: usize, step: &Step, fault: Fault) -> bool {
        let (all, mut is_done) = (self.instances[at].addresses.name_servers.clone(), false);
        for (index, address) in all.iter().enumerate() {
            if step.value(Argument::NameServers) == "both" || step.index(Argument::NameServers) % all.len() == index {
                is_done |= self.spoil(at, Server::NameServer(index), fault);
                self.admin.disconnect(address);
            }
        }
        is_done
    }

    pub(super) fn mend_servers(&mut self, at: usize) {
        for server in std::mem::take(&mut self.instances[at].faults).into_keys() {
            self.world.set_fault(at, server, None);
        }
        self.unfit.clear();
    }

    /// Addresses of the name servers that run.
    pub(super) fn name_servers(&self, at: usize) -> Vec<String> {
        let instance = &self.instances[at];
        let runs = |(index, _): &(usize, _)| instance.faults.get(&Server::NameServer(*index)) != Some(&Fault::Down);
        instance.addresses.name_servers.iter().cloned().enumerate().filter(runs).map(|(_, address)| address).collect()
    }

    /// The topics in use that a link copies.
    pub(super) fn topics_of(&self, link: &Link) -> Vec<&'static str> {
        let is_copied = |topic: &&str| self.links.of_topic(topic).any(|other| other.name == link.name);
        self.topics.iter().copied().filter(is_copied).collect()
    }

    /// Brokers that run, are not drained, and were last seen with a topic of a link.
    pub(super) fn brokers_of(&self, link: &Link, at: usize) -> Vec<usize> {
        let (topics, contents) = (self.topics_of(link), &self.ledger.instances[at].brokers);
        let is_used = |broker: &usize| {
            self.instances[at].brokers[*broker] == BrokerState::Running
                && contents[*broker].keys().any(|(topic, _)| topics.contains(topic))
        };
        (0..contents.len()).filter(is_used).collect()
    }

    /// True if a fault would fail applications at the standby. They turn from a name server that is down to the next.
    fn has_unfit_standby(&self, link: &Link) -> bool {
        let is_harmful = |(server, fault): (&Server, &Fault)| match server {
            Server::Broker(broker) => self.brokers_of(link, link.standby).contains(broker),
            Server::NameServer(_) => *fault != Fault::Down || self.name_servers(link.standby).is_empty(),
        };
        self.instances[link.standby].faults.iter().any(is_harmful)
    }

    /// A switchover must not close the primary if its standby has been unfit since it began. Call it after
    /// `read_links`.
    pub(super) fn check_closing(&mut self) -> Checked {
        let before = std::mem::take(&mut self.unfit);
        for link in self.links.active() {
            let key = (link.name.clone(), link.standby);
            if !self.has_unfit_standby(&link) || link.is_moving() && !before.contains(&key) {
                continue;
            }
            if link.view["operation"]["step"] == "draining" {
                let faults = &self.instances[link.standby].faults;
                return Checker::Ready.fails(format!("{} closes its primary for a standby with {faults:?}", link.name));
            }
            self.unfit.insert(key);
        }
        Ok(())
    }

    /// Whatever its other servers do, a primary is not lost while a broker answers. `kinds` are those of a failover's
    /// findings.
    pub(super) fn check_not_taken_for_lost(&self, link: &Link, kinds: &[&str]) -> Checked {
        let primary = &self.instances[link.primary];
        let answers = |broker: &usize| primary.faults.get(&Server::Broker(*broker)) != Some(&Fault::Cut);
        let is_alive = !primary.is_cut && self.brokers_of(link, link.primary).iter().any(answers);
        let is_seen = kinds.iter().any(|kind| ["primary_answers", "primary_brokers_away"].contains(kind));
        if is_alive && !is_seen && !primary.faults.is_empty() {
            let (name, faults) = (INSTANCES[link.primary], &primary.faults);
            return Checker::Primary.fails(format!("{name} with {faults:?} is taken for lost: {kinds:?}"));
        }
        Ok(())
    }

    pub(super) async fn back_up(&mut self, at: usize) -> bool {
        if !self.is_whole(at) {
            return false;
        }
        self.instances[at].backed_up = self.running(at);
        for broker in self.running(at) {
            self.world.change_broker(at, broker, BrokerChange::BackUp).await;
        }
        !self.running(at).is_empty()
    }

    /// Brokers that were added since keep their stores.
    pub(super) async fn restore_backup(&mut self, at: usize) -> bool {
        let mut brokers = self.instances[at].backed_up.clone();
        brokers.retain(|broker| self.instances[at].brokers[*broker] != BrokerState::Retired);
        if brokers.is_empty() || TOPICS.iter().any(|topic| self.links.primary_of(topic) == at) {
            return false;
        }
        self.instances[at].backed_up.clear();
        for broker in self.running(at).into_iter().filter(|broker| brokers.contains(broker)) {
            self.end_broker(at, broker, BrokerChange::Kill).await;
        }
        self.instances[at].has_lost_disks = true;
        self.forget_offsets(at, &TOPICS);
        self.ledger.give_up(&self.ledger.waiting_at(at));
        // The backup of a former primary has open topics.
        self.may_miss_topics = true;
        for broker in brokers {
            self.world.change_broker(at, broker, BrokerChange::Restore).await;
            self.start_broker(at, broker).await;
        }
        true
    }
}
