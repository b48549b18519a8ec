//! Nodes and two instances of one broker each, with the topics, links and buses whose work is counted.

use std::time::Duration;

use causeway_rocketmq::wire::batch::Batch;
use causeway_rocketmq::wire::code::request;
use causeway_rocketmq::wire::frame::{Frame, MAX_FRAME_BYTES};
use serde_json::{Value, json};

use crate::act::INSTANCES;
use crate::api::{Api, text};
use crate::wire::{Queue, Wire, carrying, frame, now_ms};
use crate::world::{BrokerChange, Enrolment, NodeChange, World};

pub(super) const SOURCE: usize = 0;
const TARGET: usize = 1;

pub(super) const QUEUES_OF_A_TOPIC: usize = 8;

pub(super) struct Rig {
    world: Box<dyn World>,
    api: Api,
    wire: Wire,
    /// Number of messages and events so far, for their keys.
    sent: usize,
}

impl Rig {
    /// A single node is in the region of both instances. Otherwise each instance has a node in its own region.
    pub(super) async fn start(mut world: Box<dyn World>, nodes: usize) -> Self {
        let token = world.change_node(0, NodeChange::Start(Enrolment::Init), SOURCE).await.expect("the first token");
        let api = Api { address: world.node_addresses(0).api, token };
        for node in 1..nodes {
            let token = text(&api.insist("POST", "cluster/join-tokens", &json!({})).await["token"]).to_owned();
            let join = Enrolment::Join { peer: world.node_addresses(0).peer, token };
            world.change_node(node, NodeChange::Start(join), SOURCE).await;
        }
        for at in [SOURCE, TARGET] {
            let rocketmq = json!({ "name_servers": world.add_instance().await.name_servers });
            world.change_broker(at, 1, BrokerChange::Stop).await;
            let instance = json!({ "name": INSTANCES[at], "region": INSTANCES[at % nodes], "rocketmq": rocketmq });
            api.insist("POST", "instances", &instance).await;
        }
        Self { world, api, wire: Wire::new(false, Duration::from_secs(3)), sent: 0 }
    }

    /// Creates a topic at the source, and returns its queues.
    pub(super) async fn create_topic<const QUEUES: usize>(&mut self, topic: &'static str) -> [Queue; QUEUES] {
        let address = self.world.broker_address(SOURCE, 0);
        let create = frame!(
            request::UPDATE_AND_CREATE_TOPIC,
            topic = topic,
            readQueueNums = QUEUES,
            writeQueueNums = QUEUES,
            perm = 6,
            topicFilterType = "SINGLE_TAG",
        );
        self.wire.expect(&address, create).await;
        std::array::from_fn(|id| Queue { address: address.clone(), topic, id: id as u64 })
    }

    /// Creates topics at the source. Each has a group, which has consumed the one message of each queue.
    pub(super) async fn create_estate(&mut self, topics: usize) -> Vec<Queue> {
        let mut queues = Vec::new();
        for topic in (0..topics).map(|number| &*format!("estate-{number}").leak()) {
            queues.extend(self.create_topic::<QUEUES_OF_A_TOPIC>(topic).await);
            let group = json!({ "groupName": group_of(topic) });
            let create = carrying(frame!(request::UPDATE_AND_CREATE_SUBSCRIPTIONGROUP), group);
            self.wire.expect(&self.world.broker_address(SOURCE, 0), create).await;
        }
        for queue in &queues {
            self.send(queue, 1, 1_024).await;
            self.wire.commit(queue, &group_of(queue.topic), 1).await;
        }
        queues
    }

    /// Fails unless the target has the messages and offsets of [`Self::create_estate`].
    pub(super) async fn expect_estate(&mut self, queues: &[Queue]) {
        assert_eq!(self.copies(queues).await, queues.len(), "copies at the target");
        for queue in queues {
            let queue = self.at(TARGET, queue);
            assert_eq!(self.wire.committed(&queue, &group_of(queue.topic)).await, Some(1), "offset in {queue:?}");
        }
    }

    pub(super) async fn create_link(&self, mut link: Value) {
        link["name"] = "dr".into();
        link["source"] = INSTANCES[SOURCE].into();
        link["target"] = INSTANCES[TARGET].into();
        self.api.insist("POST", "links", &link).await;
    }

    /// Creates a bus at the source. With a queue, a rule delivers the data of the shop's events to its topic.
    pub(super) async fn create_bus(&self, bus: &str, deliveries: Option<&Queue>) {
        self.api.insist("POST", "buses", &json!({ "name": bus, "instance": INSTANCES[SOURCE], "queues": 1 })).await;
        if let Some(Queue { topic, .. }) = deliveries {
            let parameters = json!({ "instance": INSTANCES[SOURCE], "topic": topic, "body": { "path": "$.data" } });
            let targets = json!([{ "id": "copy", "type": "rocketmq", "parameters": parameters }]);
            let rule = json!({ "bus": bus, "name": "shop", "pattern": { "source": ["shop"] }, "targets": targets });
            self.api.insist("POST", "rules", &rule).await;
        }
    }

    /// Stores messages with the usual properties, all at once.
    pub(super) async fn send(&mut self, queue: &Queue, count: usize, bytes: usize) {
        let (body, mut batch) = (vec![b'x'; bytes], Batch::new(MAX_FRAME_BYTES));
        for number in self.sent..self.sent + count {
            let properties =
                format!("KEYS\x01{number}\x02UNIQ_KEY\x01{number:032X}\x02WAIT\x01true\x02TAGS\x01paid\x02");
            batch.push(0, &body, properties.as_bytes()).unwrap();
        }
        self.sent += count;
        let send = frame!(request::SEND_BATCH_MESSAGE, a = "shop", b = queue.topic, e = queue.id, f = 0, g = now_ms());
        self.wire.expect(&queue.address, Frame { body: batch.take(), ..send }).await;
    }

    /// Puts events of about 256 bytes in one request.
    pub(super) async fn put_events(&mut self, bus: &str, count: usize) {
        let event = |number: usize| {
            let data = json!({ "order": number, "note": "x".repeat(180) });
            json!({ "id": format!("event-{number}"), "source": "shop", "type": "paid", "data": data })
        };
        let events: Value = (self.sent..self.sent + count).map(event).collect();
        self.sent += count;
        assert_eq!(self.api.call("POST", &format!("buses/{bus}/events"), &events).await.unwrap()["stored"], count);
    }

    pub(super) async fn copies<'a>(&mut self, queues: impl IntoIterator<Item = &'a Queue>) -> usize {
        self.stored(TARGET, queues).await
    }

    /// Number of messages in these queues at an instance.
    pub(super) async fn stored<'a>(&mut self, instance: usize, queues: impl IntoIterator<Item = &'a Queue>) -> usize {
        let mut sum = 0;
        for queue in queues {
            let queue = self.at(instance, queue);
            sum += self.wire.bound(&queue, request::GET_MAX_OFFSET).await as usize;
        }
        sum
    }

    fn at(&self, instance: usize, queue: &Queue) -> Queue {
        Queue { address: self.world.broker_address(instance, 0), ..*queue }
    }
}

fn group_of(topic: &str) -> String {
    format!("{topic}-group")
}
