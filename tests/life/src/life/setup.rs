//! Builds the cluster with which every history begins.

use std::time::Duration;

use serde_json::{Value, json};
use tokio::time::Instant;

use super::machines::{NODE_USER, password};
use super::producer::Producer;
use super::{BrokerState, DELIVERIES, Instance, Life};
use crate::act::{GROUPS, INSTANCES, NODES, TOPICS};
use crate::api::{Api, text};
use crate::history::{Feature, Setup};
use crate::outcome::Checked;
use crate::wire::Wire;
use crate::world::{Enrolment, NodeChange, World};

/// A real broker that has just started can be slow.
pub(super) const BROKER_TIMEOUT: Duration = Duration::from_secs(60);

impl Life {
    pub(super) async fn start(mut world: Box<dyn World>, setup: Setup) -> Self {
        let token = world.change_node(0, NodeChange::Start(Enrolment::Init), 0).await.expect("the first token");
        let signs = setup.has(Feature::Passwords);
        let mut life = Self {
            api: Api { address: world.node_addresses(0).api, token },
            admin: Wire::new(signs, BROKER_TIMEOUT),
            producer: Producer::new(signs),
            setup,
            world,
            instances: Vec::new(),
            node_away: None,
            routed: 0,
            links: Default::default(),
            topics: Default::default(),
            consumers: Default::default(),
            ledger: Default::default(),
            delivered: Default::default(),
            settled_at: Instant::now(),
            may_miss_topics: false,
            last_move: None,
            unfit: Default::default(),
        };
        for node in 1..NODES.len() {
            let (peer, token) = (life.world.node_addresses(0).peer, life.join_token().await);
            life.change_node(node, NodeChange::Start(Enrolment::Join { peer, token })).await;
        }
        life
    }

    pub(super) async fn join_token(&self) -> String {
        text(&self.api.insist("POST", "cluster/join-tokens", &json!({})).await["token"]).to_owned()
    }

    /// Two topics with three messages in each queue, and three groups: at the end, at the start, and between them.
    pub(super) async fn populate(&mut self) -> Checked {
        self.add_instance().await;
        self.add_instance().await;
        for topic in &TOPICS[..2] {
            self.create_topic(topic).await;
        }
        self.observe().await?;
        for group in &GROUPS[..3] {
            self.create_group(group).await;
        }
        self.provide_hosted().await;
        self.send(TOPICS[0], 12).await;
        self.send(TOPICS[1], 6).await;
        self.consume(GROUPS[0], 3).await;
        self.consume(GROUPS[2], 1).await;
        if self.setup.has(Feature::Bus) {
            self.create_bus().await;
        }
        self.api.insist("POST", "links", &self.new_link("dr", 0, 1)).await;
        if let Some(source) = [Feature::Star, Feature::Chain].iter().position(|shape| self.setup.has(*shape)) {
            self.add_instance().await;
            self.api.insist("POST", "links", &self.new_link("far", source, 2)).await;
        }
        self.pass(4).await?;
        self.become_ready().await
    }

    pub(super) async fn add_instance(&mut self) {
        let (at, addresses) = (self.instances.len(), self.world.add_instance().await);
        if let Some(proxy) = &addresses.proxy {
            let paths = json!([{ "proxy": { "protocol": "http", "address": proxy } }]);
            self.api.insist("POST", "networks", &json!({ "name": INSTANCES[at], "paths": paths })).await;
        }
        let brokers = [BrokerState::Running, BrokerState::Running, BrokerState::Absent];
        self.instances.push(Instance {
            addresses,
            brokers,
            is_cut: false,
            faults: Default::default(),
            backed_up: Vec::new(),
            password: 0,
            known_password: 0,
            has_lost_disks: false,
            has_expired: false,
            has_old_offsets: false,
        });
        self.set_password(at).await;
        self.api.insist("POST", "instances", &self.instance_settings(at)).await;
    }

    pub(super) fn instance_settings(&self, at: usize) -> Value {
        let (name, instance) = (INSTANCES[at], &self.instances[at]);
        let mut rocketmq = json!({ "name_servers": instance.addresses.name_servers });
        if instance.addresses.proxy.is_some() {
            rocketmq["network"] = name.into();
        }
        if self.setup.has(Feature::Passwords) {
            rocketmq["access_key"] = json!({ "value": NODE_USER });
            rocketmq["secret"] = json!({ "value": password(instance.password) });
        }
        if self.setup.hosted() == Some(at) {
            rocketmq["hosted"] = self.hosted_settings();
        }
        let region = if self.setup.has(Feature::FarNodes) { format!("far-{name}") } else { name.to_owned() };
        json!({ "name": name, "region": region, "rocketmq": rocketmq })
    }

    pub(super) fn new_link(&self, name: &str, source: usize, target: usize) -> Value {
        let delayed = self.setup.has(Feature::Delayed);
        let mut link =
            json!({ "name": name, "source": INSTANCES[source], "target": INSTANCES[target], "delayed": delayed });
        if self.setup.has(Feature::Rule) && name == "dr" {
            link["failover_rule"] = json!({ "after_seconds": 15, "maximum_loss_seconds": 30 });
        }
        link
    }

    async fn create_bus(&mut self) {
        self.create_deliveries(0).await;
        let bus = json!({ "name": "shop", "instance": INSTANCES[0], "queues": 1 });
        self.api.insist("POST", "buses", &bus).await;
        let parameters = json!({ "instance": INSTANCES[0], "topic": DELIVERIES, "body": { "path": "$.data" } });
        let target = json!({ "id": "copy", "type": "rocketmq", "parameters": parameters });
        self.api.insist("POST", "rules", &json!({ "bus": "shop", "name": "all", "targets": [target] })).await;
    }
}
