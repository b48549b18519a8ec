//! Faults and maintenance of brokers, lines and nodes.

use causeway_rocketmq::wire::code::request;
use serde_json::json;

use super::{BrokerState, Life};
use crate::act::{Act, INSTANCES, NODES, TOPICS};
use crate::api::items;
use crate::history::Feature;
use crate::outcome::Checked;
use crate::wire::{UPDATE_ACCOUNT, UPDATE_BROKER_CONFIG, carrying, frame};
use crate::world::{BrokerChange, Enrolment, NodeChange};

/// The user with which nodes sign.
pub(super) const NODE_USER: &str = "causeway-nodes";

pub(super) fn password(version: u32) -> String {
    format!("password-{version}")
}

impl Life {
    pub(super) async fn start_broker(&mut self, at: usize, broker: usize) {
        self.world.change_broker(at, broker, BrokerChange::Start).await;
        self.instances[at].brokers[broker] = BrokerState::Running;
        self.excuse_restored_offsets(at, broker).await;
        self.set_password(at).await;
        if self.setup.hosted() == Some(at) {
            self.provide_hosted().await;
        }
        self.clear_old_offsets(at).await;
        self.unsettle();
    }

    pub(super) async fn end_broker(&mut self, at: usize, broker: usize, change: BrokerChange) {
        let address = self.world.broker_address(at, broker);
        if matches!(change, BrokerChange::Kill) {
            self.note_offsets_before_kill(at, broker).await;
        }
        self.world.change_broker(at, broker, change).await;
        self.instances[at].brokers[broker] = BrokerState::Down;
        let consumers = self.consumers.values_mut().filter_map(|consumer| consumer.wire.as_mut());
        consumers.chain([&mut self.admin, &mut self.producer.wire]).for_each(|wire| wire.disconnect(&address));
        if matches!(change, BrokerChange::Kill) {
            // It forgets its last seconds: resets of offsets, and which delayed messages it has delivered.
            self.forget_resets(at);
            let delivered = &self.ledger.instances[at].present;
            self.ledger
                .exempt
                .extend(self.ledger.ids(|id, message| message.queue.is_none() && delivered.contains(&id)));
        }
        self.unsettle();
    }

    /// At a primary it gets the topics of the others.
    pub(super) async fn add_broker(&mut self, at: usize) -> bool {
        let absent = self.instances[at].brokers.iter().position(|state| *state == BrokerState::Absent);
        let (Some(broker), Some(other)) = (absent, self.addresses(at).pop()) else { return false };
        self.may_miss_topics = true;
        self.start_broker(at, broker).await;
        for topic in self.topics.clone() {
            if let Some(shape) = self.shape(&other, topic).await.filter(|_| self.links.primary_of(topic) == at) {
                self.put_topic(&self.world.broker_address(at, broker), topic, shape).await;
            }
        }
        true
    }

    /// Gives drained brokers their write permission back. Returns true if there were any.
    pub(super) async fn reopen_brokers(&mut self, at: usize) -> bool {
        let before = self.instances[at].brokers;
        for broker in (0..before.len()).filter(|broker| before[*broker] == BrokerState::Drained) {
            let open = carrying(frame!(UPDATE_BROKER_CONFIG), "brokerPermission=6");
            self.admin.expect(&self.world.broker_address(at, broker), open).await;
            self.instances[at].brokers[broker] = BrokerState::Running;
        }
        before != self.instances[at].brokers
    }

    /// Only while another master has all topics.
    pub(super) async fn drain_broker(&mut self, at: usize, broker: usize) -> bool {
        let (states, mut is_spare) = (self.instances[at].brokers, false);
        for other in
            self.running(at).into_iter().filter(|other| *other != broker && states[*other] == BrokerState::Running)
        {
            let table = self.admin.topics(&self.world.broker_address(at, other)).await;
            let held = self.ledger.instances[at].brokers[broker].keys();
            is_spare |= held.into_iter().all(|(topic, _)| table.get(topic).is_some());
        }
        if !is_spare || !self.running(at).contains(&broker) {
            return false;
        }
        let drain = carrying(frame!(UPDATE_BROKER_CONFIG), "brokerPermission=4");
        self.admin.expect(&self.world.broker_address(at, broker), drain).await;
        self.instances[at].brokers[broker] = BrokerState::Drained;
        true
    }

    pub(super) async fn retire_broker(&mut self, at: usize, broker: usize) -> Checked<bool> {
        if !self.drain_broker(at, broker).await {
            return Ok(false);
        }
        self.pass(7).await?;
        self.observe().await?;
        self.end_broker(at, broker, BrokerChange::Stop).await;
        self.forget_broker(at, broker);
        Ok(true)
    }

    pub(super) fn forget_broker(&mut self, at: usize, broker: usize) {
        self.instances[at].brokers[broker] = BrokerState::Retired;
        self.ledger.instances[at].brokers[broker].clear();
        self.ledger.give_up(&self.ledger.waiting_at(at));
    }

    /// Restarts, kills or empties brokers.
    pub(super) async fn strike(&mut self, at: usize, brokers: &[usize], act: Act) -> bool {
        if brokers.is_empty() || !brokers.iter().all(|broker| self.running(at).contains(broker)) {
            return false;
        }
        let empties = matches!(act, Act::EmptyBroker | Act::EmptyInstance);
        for &broker in brokers {
            self.end_broker(
                at,
                broker,
                if act == Act::RestartBroker { BrokerChange::Stop } else { BrokerChange::Kill },
            )
            .await;
        }
        if act == Act::LoseInstance {
            self.set_cut(at, true);
        }
        for &broker in brokers {
            if empties {
                self.world.change_broker(at, broker, BrokerChange::Empty).await;
                self.instances[at].has_lost_disks = true;
                self.forget_offsets(at, &TOPICS);
                self.ledger.give_up(&self.ledger.waiting_at(at));
            }
            if empties || act == Act::RestartBroker {
                self.start_broker(at, broker).await;
            }
        }
        true
    }

    pub(super) async fn promote_slave(&mut self, at: usize, broker: usize, count: usize) -> Checked<bool> {
        if !self.running(at).contains(&broker) {
            return Ok(false);
        }
        // The slave can miss that its topics were closed.
        self.may_miss_topics |= self.links.0.iter().any(|link| link.is_moving());
        self.world.change_broker(at, broker, BrokerChange::CopyStore).await;
        self.send(TOPICS[0], count).await;
        self.pass(2).await?;
        self.observe().await?;
        self.end_broker(at, broker, BrokerChange::Kill).await;
        self.world.change_broker(at, broker, BrokerChange::UseCopy).await;
        self.start_broker(at, broker).await;
        Ok(true)
    }

    /// The nodes get the new one with the next repair.
    pub(super) async fn change_password(&mut self, at: usize) -> bool {
        self.instances[at].password += u32::from(self.setup.has(Feature::Passwords));
        self.set_password(at).await;
        self.setup.has(Feature::Passwords)
    }

    pub(super) async fn set_password(&mut self, at: usize) {
        let secret = password(self.instances[at].password);
        for address in self.addresses(at).into_iter().filter(|_| self.setup.has(Feature::Passwords)) {
            let user = json!({ "username": NODE_USER, "password": secret, "userType": "Super" });
            let request = if self.setup.is_old(at) {
                frame!(UPDATE_ACCOUNT, accessKey = NODE_USER, secretKey = secret, admin = true)
            } else {
                // Refused if the user exists.
                self.admin
                    .ask(&address, carrying(frame!(request::AUTH_CREATE_USER, username = NODE_USER), &user))
                    .await;
                carrying(frame!(request::AUTH_UPDATE_USER, username = NODE_USER), user)
            };
            self.admin.expect(&address, request).await;
        }
    }

    /// Returns true if that is a change.
    pub(super) fn set_cut(&mut self, at: usize, is_cut: bool) -> bool {
        self.world.set_cut(at, is_cut);
        std::mem::replace(&mut self.instances[at].is_cut, is_cut) != is_cut
    }

    pub(super) async fn change_node(&mut self, node: usize, change: NodeChange) {
        self.world.change_node(node, change, self.routed).await;
    }

    pub(super) async fn strike_node(&mut self, node: usize, act: Act) -> bool {
        let nodes = self.api.get("nodes").await;
        if self.node_away.is_some()
            || items(&nodes["items"]).iter().filter(|node| node["member"] == "voter").count() < NODES.len()
        {
            return false;
        }
        let other = self.world.node_addresses((node + 1) % NODES.len());
        self.api.address = other.api;
        let change = match act {
            Act::RestartNode => NodeChange::Stop,
            Act::FreezeNode => NodeChange::Freeze,
            Act::IsolateNode => NodeChange::Isolate,
            _ => NodeChange::Kill,
        };
        self.change_node(node, change).await;
        match act {
            Act::RestartNode => self.change_node(node, NodeChange::Start(Enrolment::None)).await,
            Act::ReplaceNode => {
                let rejoin = Enrolment::Rejoin { peer: other.peer, token: self.join_token().await };
                self.change_node(node, NodeChange::Start(rejoin)).await;
            }
            _ => self.node_away = Some((node, act)),
        }
        self.unsettle();
        true
    }

    pub(super) async fn repair(&mut self) -> bool {
        if !self.has_outage() {
            return false;
        }
        match self.node_away.take() {
            Some((node, Act::KillNode)) => self.change_node(node, NodeChange::Start(Enrolment::None)).await,
            Some((node, _)) => self.change_node(node, NodeChange::Resume).await,
            None => {}
        }
        for (at, name) in INSTANCES.iter().enumerate().take(self.instances.len()) {
            self.set_cut(at, false);
            self.mend_servers(at);
            while let Some(broker) = self.instances[at].brokers.iter().position(|state| *state == BrokerState::Down) {
                self.start_broker(at, broker).await;
            }
            let instance = &mut self.instances[at];
            if std::mem::replace(&mut instance.known_password, instance.password) != instance.password {
                self.api.insist("PUT", &format!("instances/{name}"), &self.instance_settings(at)).await;
            }
        }
        self.unsettle();
        true
    }
}
