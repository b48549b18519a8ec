//! Consumer groups. They use the brokers of one instance, and the operator moves them as the guide says.

use std::collections::{BTreeMap, BTreeSet};

use causeway_rocketmq::wire::code::request;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::setup::BROKER_TIMEOUT;
use super::{EVENTS, Life};
use crate::act::{GROUPS, INSTANCES, TOPICS};
use crate::api::items;
use crate::history::Feature;
use crate::ledger::{Account, Holdings, Ids, id_of};
use crate::outcome::{Checked, Checker};
use crate::wire::{HEARTBEAT, Queue, Wire, carrying, frame};

/// Time in which an offset is synced, and reaches the disk and the slave of its broker.
const SAVING_SECONDS: u64 = 10;

#[derive(Default)]
pub(super) struct Consumer {
    /// Its connections, while it runs.
    pub(super) wire: Option<Wire>,
    /// Set from a move until it has read at its new home.
    arrival: Option<Arrival>,
    /// True from its move, or from a change of a link's instances, until it has got a message.
    pub(super) is_new_here: bool,
    /// Messages that trial consumers have read under its name.
    tried: Ids,
    /// Topics in which it has offsets. No broker can tell that a stopped group will read others.
    begun: BTreeSet<&'static str>,
    /// Number of their queues when it last read them.
    queues: usize,
    reset_at: Option<Instant>,
    /// True from a loss of its offsets until it has got a message at a primary.
    has_lost_offsets: bool,
    /// Its offsets at the brokers of its instance that were killed, by their addresses.
    before_kill: BTreeMap<String, Vec<(Queue, i64)>>,
}

/// A group that finds no offset after a move begins at the end of the queue, as Apache's consumers do by default.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Arrival {
    Planned,
    /// The plan could not count skipped messages, or `link groups` said why the group has no known offsets there.
    Blind,
}

pub(super) fn topics_of(group: &str) -> &'static [&'static str] {
    if group == GROUPS[2] { &TOPICS[1..] } else { &TOPICS[..1] }
}

impl Life {
    fn new_wire(&self) -> Wire {
        Wire::new(self.setup.has(Feature::Passwords), BROKER_TIMEOUT)
    }

    fn home(&self, group: &str) -> Option<usize> {
        Some(self.ledger.groups.get(group)?.home)
    }

    fn account(&mut self, group: &str) -> &mut Account {
        self.ledger.groups.get_mut(group).unwrap()
    }

    fn consumer(&mut self, group: &str) -> &mut Consumer {
        self.consumers.get_mut(group).unwrap()
    }

    pub(super) fn primary_for(&self, group: &str) -> usize {
        self.links.primary_of(topics_of(group)[0])
    }

    pub(super) async fn create_group(&mut self, group: &'static str) -> bool {
        let (group, home) = match [group].into_iter().chain(GROUPS).find(|group| self.home(group).is_none()) {
            Some(group) if self.is_whole(self.primary_for(group)) => (group, self.primary_for(group)),
            _ => return false,
        };
        let excused = self.ledger.ids(|id, _| !self.ledger.instances[home].present.contains(&id));
        self.ledger
            .groups
            .insert(group, Account { topics: topics_of(group), home, seen_at: home, excused, ..Account::default() });
        self.consumers.insert(group, Consumer::default());
        self.begin_topics(group, home);
        self.reset(group, false).await
    }

    /// At all instances, as the guide says.
    pub(super) async fn delete_group(&mut self, group: &'static str) -> bool {
        if self.has_outage() || self.ledger.groups.remove(group).is_none() {
            return false;
        }
        self.consumers.remove(group);
        for at in self.links.instances() {
            self.remove_group(group, at).await;
        }
        true
    }

    pub(super) async fn remove_group(&mut self, group: &str, at: usize) {
        let delete =
            frame!(request::DELETE_SUBSCRIPTIONGROUP, groupName = group, removeOffset = true, cleanOffset = true);
        for address in self.addresses(at) {
            self.admin.expect(&address, delete.clone()).await;
        }
        self.remove_topic(&format!("%RETRY%{group}"), at).await;
    }

    pub(super) async fn reset(&mut self, group: &'static str, is_to_end: bool) -> bool {
        let Some(home) = self.home(group).filter(|home| self.is_whole(*home)) else { return false };
        self.connect(&mut self.new_wire(), group, home).await;
        self.consumer(group).reset_at = Some(Instant::now());
        // At a standby that has no trace of the group's consumers, this looks like a broker that has lost its offsets.
        let is_noticed = home == self.primary_for(group)
            || home == self.account(group).seen_at && !self.consumers[group].has_lost_offsets;
        // A known gap: a link that has just changed instances has no record of the offsets before the reset.
        let is_noticed =
            is_noticed && !(self.consumers[group].is_new_here && self.links.of_topic(topics_of(group)[0]).count() > 1);
        // If a group moves before its last offsets have arrived, a reset can change nothing at the brokers.
        let (mut held, mut has_trace) = (Ids::new(), is_to_end || !self.consumers[group].is_new_here);
        for queue in self.queues(home, topics_of(group)).await {
            let (records, end) = self.admin.read(&queue, 0, usize::MAX).await;
            let start = records.first().filter(|_| !is_to_end).map_or(end, |first| first.queue_offset);
            has_trace = has_trace || self.admin.committed(&queue, group).await != Some(start);
            self.admin.commit(&queue, group, start).await;
            held.extend(records.iter().filter_map(id_of));
        }
        let account = self.account(group);
        if is_to_end {
            account.excused.extend(held);
        } else if is_noticed && has_trace {
            account.again.extend(&held & &account.consumed);
        }
        true
    }

    /// After a broker was killed. A known gap: if a primary forgets a reset that the link has just brought, its old
    /// offsets look like those of consumers.
    pub(super) fn forget_resets(&mut self, at: usize) {
        for group in Vec::from_iter(self.consumers.keys().copied()) {
            let is_recent =
                self.consumers[group].reset_at.is_some_and(|time| time.elapsed().as_secs() < SAVING_SECONDS);
            if self.home(group) == Some(at) || is_recent && self.primary_for(group) == at {
                self.account(group).again.clear();
            }
        }
    }

    pub(super) async fn note_offsets_before_kill(&mut self, at: usize, broker: usize) {
        for group in Vec::from_iter(GROUPS.into_iter().filter(|group| self.home(group) == Some(at))) {
            let mut offsets = Vec::new();
            for queue in self.queues_of(at, broker, topics_of(group)).await {
                let offset = self.admin.committed(&queue, group).await.unwrap_or(0);
                offsets.push((queue, offset));
            }
            let address = self.world.broker_address(at, broker);
            self.consumer(group).before_kill.insert(address, offsets);
        }
    }

    /// A killed broker returns with earlier offsets, which are higher if a group was deleted or its topic created again
    /// since. Its groups skip the messages in between without Causeway too.
    pub(super) async fn excuse_restored_offsets(&mut self, at: usize, broker: usize) {
        let address = self.world.broker_address(at, broker);
        for group in Vec::from_iter(self.consumers.keys().copied()) {
            let offsets = self.consumer(group).before_kill.remove(&address);
            for (queue, before) in offsets.filter(|_| self.home(group) == Some(at)).unwrap_or_default() {
                let Some(now) = self.admin.committed(&queue, group).await.filter(|now| *now > before) else { continue };
                let (records, _) = self.admin.read(&queue, before, usize::MAX).await;
                let passed = records.iter().filter(|record| record.queue_offset < now).filter_map(id_of);
                self.account(group).excused.extend(passed);
            }
        }
    }

    /// Returns true if that is a change.
    pub(super) fn set_running(&mut self, group: &str, is_running: bool) -> bool {
        let wire = is_running.then(|| self.new_wire());
        let changed = self.consumers.get_mut(group).filter(|consumer| consumer.wire.is_some() != is_running);
        changed.map(|consumer| consumer.wire = wire).is_some()
    }

    pub(super) async fn run_consumers(&mut self) {
        for group in GROUPS {
            if self.consumers.get(group).is_some_and(|consumer| consumer.wire.is_some()) {
                self.consume(group, 32).await;
            }
        }
    }

    async fn connect(&self, wire: &mut Wire, group: &str, at: usize) {
        for address in Vec::from_iter(self.addresses(at).into_iter().filter(|address| wire.take_heartbeat(address))) {
            let topics =
                Value::from_iter(topics_of(group).iter().map(|topic| json!({ "topic": topic, "subString": "*" })));
            let consumer = json!({
                "groupName": group, "consumeType": "CONSUME_PASSIVELY", "messageModel": "CLUSTERING",
                "consumeFromWhere": "CONSUME_FROM_LAST_OFFSET", "subscriptionDataSet": topics,
            });
            let heartbeat = json!({ "clientID": format!("127.0.0.1@{group}"), "consumerDataSet": [consumer] });
            wire.expect(&address, carrying(frame!(HEARTBEAT), heartbeat)).await;
        }
    }

    /// Reads each queue from the group's offset on, and commits.
    async fn poll(
        &mut self,
        wire: &mut Wire,
        (group, at): (&str, usize),
        most: usize,
        arrival: Option<Arrival>,
    ) -> Ids {
        self.connect(wire, group, at).await;
        let mut got = Ids::new();
        for queue in self.queues(at, topics_of(group)).await {
            let committed = wire.committed(&queue, group).await;
            let end = wire.bound(&queue, request::GET_MAX_OFFSET).await;
            let is_placed = arrival == Some(Arrival::Planned) && self.consumers[group].begun.contains(queue.topic);
            let start = committed.unwrap_or(if is_placed { end } else { 0 }).min(end);
            let (records, next) = wire.read(&queue, start, most).await;
            got.extend(records.iter().filter_map(id_of));
            wire.commit(&queue, group, next).await;
        }
        if !got.is_empty() {
            tracing::info!("  {group} gets {got:?} at {}", INSTANCES[at]);
        }
        got
    }

    pub(super) async fn consume(&mut self, group: &'static str, most: usize) -> bool {
        let Some(home) = self.home(group) else { return false };
        let (mut running, mut own) = (self.consumer(group).wire.take(), self.new_wire());
        let arrival = self.consumer(group).arrival.take();
        let got = self.poll(running.as_mut().unwrap_or(&mut own), (group, home), most, arrival).await;
        if !self.running(home).is_empty() {
            self.begin_topics(group, home);
        }
        self.consumer(group).wire = running;
        if !got.is_empty() {
            self.consumer(group).is_new_here = false;
            // A known gap: a group whose first message here comes from a standby looks like a trial consumer.
            if home == self.primary_for(group) {
                (self.account(group).seen_at, self.consumer(group).has_lost_offsets) = (home, false);
            }
        }
        self.account(group).again.retain(|id| !got.contains(id));
        self.account(group).consumed.extend(got);
        true
    }

    /// A group is not owed the messages that were gone when it began a topic.
    fn begin_topics(&mut self, group: &str, home: usize) {
        self.consumer(group).queues = self.count_queues(group, home);
        for topic in topics_of(group) {
            let exists = self.ledger.instances[home].brokers.iter().any(|contents| contents.contains_key(&(*topic, 0)));
            if exists && self.consumer(group).begun.insert(topic) {
                let gone = self
                    .ledger
                    .ids(|id, sent| sent.topic == *topic && self.ledger.instances[home].destroyed.contains(&id));
                self.account(group).excused.extend(gone);
            }
        }
    }

    fn count_queues(&self, group: &str, at: usize) -> usize {
        let queues = self.ledger.instances[at].brokers.iter().flat_map(|contents| contents.keys());
        queues.filter(|(topic, _)| topics_of(group).contains(topic)).count()
    }

    /// Once a queue has lost its first messages, a group that has not begun it has no place there, even without a move.
    pub(super) fn expire_new_queues(&mut self, at: usize) {
        for group in GROUPS {
            if self.home(group) == Some(at) && self.consumers[group].queues < self.count_queues(group, at) {
                self.consumer(group).begun.clear();
            }
        }
    }

    /// After the groups of an instance have lost their offsets in these topics.
    pub(super) fn forget_offsets(&mut self, at: usize, topics: &[&str]) {
        for (group, consumer) in self.consumers.iter_mut().filter(|(group, _)| self.ledger.groups[*group].home == at) {
            consumer.begun.retain(|topic| !topics.contains(topic));
            consumer.has_lost_offsets |= topics_of(group).iter().any(|topic| topics.contains(topic));
        }
    }

    pub(super) async fn try_consumer(&mut self, group: &'static str, most: usize) -> bool {
        if self.home(group) != Some(self.primary_for(group)) || self.links.0.iter().any(|link| link.is_moving()) {
            return false;
        }
        let standby = self.links.in_role(1, topics_of(group)[0]);
        let got = self.poll(&mut self.new_wire(), (group, standby), most, None).await;
        // A known gap: no broker can tell this from a group that has stayed at the old primary.
        if self.consumer(group).is_new_here {
            let Holdings { destroyed, present, .. } = &self.ledger.instances[standby];
            let passed = &got | &(destroyed - present);
            self.account(group).excused.extend(passed);
        }
        self.consumer(group).tried.extend(got);
        true
    }

    /// A known gap: a group whose trial consumer's offsets were accepted counts as moved.
    pub(super) fn accept_trial(&mut self, group: &str, at: usize) {
        if self.consumers.get(group).is_some_and(|consumer| !consumer.tried.is_empty()) {
            self.account(group).seen_at = at;
        }
    }

    pub(super) async fn move_groups(&mut self) -> Checked {
        for group in GROUPS {
            self.move_group(group).await?;
        }
        Ok(())
    }

    /// After a switchover. If `link groups` has anything against it, the group first consumes its backlog.
    pub(super) async fn move_group(&mut self, group: &'static str) -> Checked<bool> {
        let is_due =
            |life: &Self| life.home(group).is_some_and(|home| home != life.primary_for(group) && life.is_whole(home));
        if !is_due(self) || self.links.0.iter().any(|link| link.is_moving()) {
            return Ok(false);
        }
        let was_running = self.set_running(group, false);
        self.pass(2).await?;
        let mut arrival = Arrival::Planned;
        for link in self.links.clone().of_topic(topics_of(group)[0]) {
            let list = self.api.get(&format!("links/{}/groups", link.name)).await;
            let shown = items(&list["items"]).iter().find(|item| item["name"] == group);
            tracing::info!("  link groups {}: {}", link.name, json!(shown));
            if is_due(self) && shown.is_none_or(|shown| !shown["why"].is_null()) {
                self.consume(group, usize::MAX).await;
            }
            if shown.is_some_and(|shown| !shown["why"].is_null() && shown["repeated_messages"].is_null()) {
                arrival = Arrival::Blind;
            }
        }
        self.arrive(group, arrival).await;
        self.set_running(group, was_running);
        Ok(true)
    }

    /// Moves all groups after a failover. It repeats their last seconds, and so can undo a reset.
    pub(super) async fn evacuate(&mut self, from: usize, are_skips_known: bool) {
        for group in GROUPS {
            let to = self.primary_for(group);
            if self.home(group).is_none_or(|home| home == to) || to == from {
                continue;
            }
            if !are_skips_known {
                let unknown = &self.ledger.instances[to].destroyed | &self.consumers[group].tried;
                self.account(group).excused.extend(unknown);
            }
            self.account(group).again.clear();
            let was_running = self.set_running(group, false);
            self.arrive(group, if are_skips_known { Arrival::Planned } else { Arrival::Blind }).await;
            self.set_running(group, was_running);
        }
    }

    /// Its consumers connect and take their offsets, and may get no further.
    async fn arrive(&mut self, group: &'static str, arrival: Arrival) {
        let home = self.primary_for(group);
        tracing::info!("  {group} moves to {}", INSTANCES[home]);
        self.account(group).home = home;
        (self.consumer(group).arrival, self.consumer(group).is_new_here) = (Some(arrival), true);
        self.consume(group, 0).await;
    }

    pub(super) async fn check_consumers(&mut self) -> Checked {
        self.eventually(async |life| {
            for group in Vec::from_iter(life.consumers.keys().copied()) {
                life.consume(group, usize::MAX).await;
                life.ledger.check_group(group)?;
            }
            life.skip_expired_events().await;
            life.check_events()
        })
        .await
    }

    fn check_events(&self) -> Checked {
        let is_intact = |id| !self.ledger.instances.iter().any(|holdings| holdings.destroyed.contains(&id));
        let events = self.ledger.ids(|id, event| event.topic == EVENTS && event.is_acknowledged && is_intact(id));
        let missing = &(&events - &self.delivered) - &self.ledger.given_up;
        if missing.is_empty() {
            Ok(())
        } else {
            Checker::Skipped.fails(format!("the target of the bus lacks {missing:?}"))
        }
    }
}
