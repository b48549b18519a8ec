//! Changes of topics, as `mqadmin` makes them, and retention.

use causeway_rocketmq::wire::code::request;

use super::producer::writable;
use super::{DELIVERIES, Life};
use crate::act::{Act, TOPICS};
use crate::history::Feature;
use crate::outcome::Checked;
use crate::wire::{CLEAN_EXPIRED_QUEUES, Queue, frame};
use crate::world::BrokerChange;

/// Read queues, write queues and permission of a topic at a broker.
pub(super) type Shape = [u64; 3];

impl Life {
    pub(super) async fn shape(&mut self, broker: &str, topic: &str) -> Option<Shape> {
        let table = self.admin.topics(broker).await;
        let settings = table.get(topic)?;
        Some(["readQueueNums", "writeQueueNums", "perm"].map(|name| settings[name].as_u64().unwrap()))
    }

    pub(super) async fn put_topic(&mut self, broker: &str, topic: &str, [read, write, permission]: Shape) {
        let update = frame!(
            request::UPDATE_AND_CREATE_TOPIC,
            topic = topic,
            defaultTopic = "TBW102",
            readQueueNums = read,
            writeQueueNums = write,
            perm = permission,
            topicFilterType = "SINGLE_TAG",
            topicSysFlag = 0,
            order = false,
        );
        self.admin.expect(broker, update).await;
    }

    /// Changes a topic at the brokers that have it. Returns true if anything changed.
    pub(super) async fn reshape(&mut self, topic: &str, at: usize, change: impl Fn(Shape) -> Shape) -> bool {
        let mut has_changed = false;
        for address in self.addresses(at) {
            if let Some(shape) = self.shape(&address, topic).await.filter(|shape| change(*shape) != *shape) {
                self.put_topic(&address, topic, change(shape)).await;
                has_changed = true;
            }
        }
        has_changed
    }

    /// The instances whose own name servers give producers a queue.
    pub(super) async fn open_at(&mut self, topic: &'static str) -> Vec<usize> {
        let (mut open, hosted) = (Vec::new(), self.setup.hosted());
        // A hosted one cannot be closed.
        for at in self.links.instances().into_iter().filter(|at| hosted != Some(*at)) {
            open.extend(self.routes(at, topic).await.iter().any(|queues| !queues.is_empty()).then_some(at));
        }
        open
    }

    /// The writable queues of a topic at each name server that runs.
    pub(super) async fn routes(&mut self, at: usize, topic: &'static str) -> Vec<Vec<Queue>> {
        let mut routes = Vec::new();
        for address in self.name_servers(at) {
            let route = self.admin.ask(&address, frame!(request::GET_ROUTEINFO_BY_TOPIC, topic = topic)).await;
            routes.extend(route.map(|route| writable(&route, topic)));
        }
        routes
    }

    /// Creates this topic at its primary, or another one if it exists.
    pub(super) async fn create_topic(&mut self, topic: &'static str) -> bool {
        let Some(topic) = [topic].into_iter().chain(TOPICS).find(|topic| !self.topics.contains(topic)) else {
            return false;
        };
        let (at, queues) = (self.links.primary_of(topic), if topic == TOPICS[0] { 2 } else { 1 });
        if !self.is_whole(at) {
            return false;
        }
        for address in self.addresses(at) {
            let [read, ..] = self.shape(&address, topic).await.unwrap_or([queues; 3]);
            self.put_topic(&address, topic, [read, read, 6]).await;
        }
        self.clear_old_offsets(at).await;
        self.set_excluded(topic, false).await;
        if self.links.0.iter().any(|link| link.is_moving()) {
            self.may_miss_topics = true;
            self.unsettle();
        }
        self.topics.insert(topic);
        self.provide_hosted().await;
        true
    }

    /// Owners create the topics that their primary has lost, and that no advice has brought back.
    pub(super) async fn recreate_lost_topics(&mut self) -> Checked {
        self.observe().await?;
        for topic in self.topics.clone() {
            let mut brokers = self.ledger.instances[self.links.primary_of(topic)].brokers.iter();
            if !brokers.any(|contents| contents.contains_key(&(topic, 0))) {
                self.topics.remove(topic);
                self.create_topic(topic).await;
            }
        }
        let at = self.links.primary_of(DELIVERIES);
        if self.setup.has(Feature::Bus) && self.queues(at, &[DELIVERIES]).await.is_empty() {
            self.create_deliveries(at).await;
        }
        Ok(())
    }

    pub(super) async fn create_deliveries(&mut self, at: usize) {
        for address in self.addresses(at) {
            self.put_topic(&address, DELIVERIES, [1, 1, 6]).await;
        }
    }

    /// Brokers keep offsets beyond the end of a queue that begins again. Groups that consume there would skip messages
    /// without Causeway too, so their administrator resets them.
    pub(super) async fn clear_old_offsets(&mut self, at: usize) {
        // A delayed message can fill a queue before the next one is sent.
        let has_delayed = self.ledger.messages.iter().any(|sent| sent.queue.is_none() && TOPICS.contains(&sent.topic));
        let is_late = self.setup.has(Feature::LateResets) && !has_delayed;
        self.instances[at].has_old_offsets = is_late;
        self.reset_old_offsets(at, is_late).await;
    }

    pub(super) async fn reset_old_offsets(&mut self, at: usize, is_standby_only: bool) {
        let groups =
            self.ledger.groups.iter().filter(|(group, account)| [account.home, self.primary_for(group)].contains(&at));
        let groups = groups.filter(|(group, _)| !is_standby_only || self.primary_for(group) != at);
        let groups = Vec::from_iter(groups.map(|(group, _)| *group));
        for queue in self.queues(at, &TOPICS).await {
            let end = self.admin.bound(&queue, request::GET_MAX_OFFSET).await;
            for group in &groups {
                if self.admin.committed(&queue, group).await > Some(end) {
                    self.admin.commit(&queue, group, end).await;
                }
            }
        }
    }

    pub(super) async fn grow_topic(&mut self, topic: &'static str, at: usize) -> bool {
        self.is_whole(at) && self.reshape(topic, at, |[read, _, permission]| [read + 1, read + 1, permission]).await
    }

    /// First for producers, then for consumers.
    pub(super) async fn shrink_topic(&mut self, topic: &'static str, at: usize) -> Checked<bool> {
        let fewer = |[read, write, permission]: Shape| [read, (write - 1).max(1), permission];
        if !self.is_whole(at) || !self.reshape(topic, at, fewer).await {
            return Ok(false);
        }
        self.pass(self.producer.seconds_until_due().max(7)).await?;
        self.observe().await?;
        let before = self.ledger.instances[at].present.clone();
        self.reshape(topic, at, |[_, write, permission]| [write, write, permission]).await;
        self.observe().await?;
        // The broker keeps them, and shows them beside their new copies if the topic grows again.
        let (hidden, primary) = (&before - &self.ledger.instances[at].present, self.links.primary_of(topic));
        for (_, holdings) in
            self.ledger.instances.iter_mut().enumerate().filter(|(any, _)| *any == at || *any != primary)
        {
            holdings.doubled.extend(&hidden);
        }
        self.unsettle();
        Ok(true)
    }

    pub(super) async fn delete_topic(&mut self, topic: &'static str, instances: &[usize]) -> Checked<bool> {
        let ends_it = instances.contains(&self.links.primary_of(topic));
        let is_last = ends_it && self.topics.len() == 1;
        if !self.topics.contains(topic) || is_last || !instances.iter().all(|at| self.is_whole(*at)) {
            return Ok(false);
        }
        for &at in instances {
            self.remove_topic(topic, at).await;
            self.forget_offsets(at, &[topic]);
            self.ledger.give_up(&self.ledger.waiting_at(at));
        }
        if ends_it {
            self.topics.remove(topic);
            self.ledger.give_up(&self.ledger.ids(|_, message| message.topic == topic));
        }
        self.observe().await.map(|()| true)
    }

    pub(super) async fn remove_topic(&mut self, topic: &str, at: usize) {
        for address in self.addresses(at) {
            self.admin.expect(&address, frame!(request::DELETE_TOPIC_IN_BROKER, topic = topic)).await;
        }
        for address in self.name_servers(at) {
            self.admin.expect(&address, frame!(request::DELETE_TOPIC_IN_NAMESRV, topic = topic)).await;
        }
    }

    pub(super) async fn retain(&mut self, at: usize, act: Act) -> bool {
        if act == Act::Expire {
            self.ledger.give_up(&self.ledger.waiting_at(at));
            self.expire_new_queues(at);
            self.instances[at].has_expired = true;
            // Messages that expire without a copy are a fault.
            let has_all = |other: &usize| {
                self.ledger.instances[at].present.iter().all(|id| self.ledger.instances[*other].has_had(*id))
            };
            if !self.links.instances().iter().all(has_all) {
                self.unsettle();
            }
        }
        for broker in self.running(at) {
            match act {
                Act::CloseFiles => self.world.change_broker(at, broker, BrokerChange::CloseFiles).await,
                Act::Expire => self.world.change_broker(at, broker, BrokerChange::Expire).await,
                _ => _ = self.admin.expect(&self.world.broker_address(at, broker), frame!(CLEAN_EXPIRED_QUEUES)).await,
            }
        }
        if act == Act::CleanExpiredQueues {
            self.clear_old_offsets(at).await;
        }
        !self.running(at).is_empty()
    }
}
