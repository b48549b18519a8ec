//! A producer that takes its routes from the nodes, and a publisher of events. Neither repeats a send that failed.

use std::collections::BTreeMap;
use std::time::Duration;

use causeway_rocketmq::wire::code::{request, response};
use causeway_rocketmq::wire::frame::Frame;
use serde_json::json;
use tokio::time::Instant;

use super::{EVENTS, Life};
use crate::act::NODES;
use crate::api::{items, text};
use crate::history::Feature;
use crate::ledger::{Message, body_of};
use crate::wire::{HEARTBEAT, Queue, Wire, body, carrying, frame, now_ms};

/// Apache's clients keep a route for 30 s. A history with that would spend its time waiting.
const ROUTE_LIFETIME: Duration = Duration::from_secs(5);

/// Level of delayed messages, and its time.
const DELAY: (u32, Duration) = (4, Duration::from_secs(30));

pub(super) struct Producer {
    pub(super) wire: Wire,
    /// The node that it asks first.
    node: usize,
    routes: BTreeMap<&'static str, (Instant, Vec<Queue>)>,
    sent: BTreeMap<&'static str, usize>,
    is_steady: bool,
    last_due: Instant,
}

impl Producer {
    pub(super) fn new(signs: bool) -> Self {
        let (wire, (routes, sent)) = (Wire::new(signs, Duration::from_secs(3)), Default::default());
        Self { wire, node: 0, routes, sent, is_steady: false, last_due: Instant::now() }
    }

    /// Returns true if that is a change.
    pub(super) fn set_steady(&mut self, is_steady: bool) -> bool {
        std::mem::replace(&mut self.is_steady, is_steady) != is_steady
    }

    pub(super) fn seconds_until_due(&self) -> u64 {
        self.last_due.saturating_duration_since(Instant::now()).as_secs()
    }
}

/// The queues that a route offers to producers.
pub(super) fn writable(route: &Frame, topic: &'static str) -> Vec<Queue> {
    if route.code != response::SUCCESS {
        return Vec::new();
    }
    let (route, mut queues) = (body(route), Vec::new());
    for data in items(&route["queueDatas"]).iter().filter(|data| data["perm"].as_u64().unwrap() & 2 != 0) {
        for broker in items(&route["brokerDatas"]).iter().filter(|broker| broker["brokerName"] == data["brokerName"]) {
            let queue = |id| Queue { address: text(&broker["brokerAddrs"]["0"]).to_owned(), topic, id };
            queues.extend((0..data["writeQueueNums"].as_u64().unwrap()).map(queue));
        }
    }
    queues
}

impl Life {
    pub(super) async fn run_producer(&mut self) {
        let next = self.topics.iter().cycle().nth(self.ledger.messages.len() % 6).copied();
        if let Some(topic) = next.filter(|_| self.producer.is_steady) {
            self.send(topic, 1).await;
        }
    }

    /// Returns true if any message was stored.
    pub(super) async fn send(&mut self, topic: &'static str, count: usize) -> bool {
        let mut stored = 0;
        while stored < count && self.send_one(topic, 0).await.is_some() {
            stored += 1;
        }
        stored > 0
    }

    pub(super) async fn send_to_all(&mut self) {
        for topic in self.topics.clone() {
            self.send(topic, 4).await;
        }
        self.put_events(2).await;
    }

    pub(super) async fn send_delayed(&mut self, topic: &'static str) -> bool {
        self.producer.last_due = Instant::now() + DELAY.1 + Duration::from_secs(3);
        self.send_one(topic, DELAY.0).await.is_some()
    }

    /// The writable queues of a topic. A producer without any asks again at once.
    pub(super) async fn route(&mut self, topic: &'static str) -> &[Queue] {
        let Producer { wire, node, routes, .. } = &mut self.producer;
        let (fetched_at, queues) = routes.entry(topic).or_insert((Instant::now(), Vec::new()));
        if queues.is_empty() || fetched_at.elapsed() >= ROUTE_LIFETIME {
            for _ in NODES {
                let request = frame!(request::GET_ROUTEINFO_BY_TOPIC, topic = topic);
                match wire.ask(&self.world.node_addresses(*node).routes, request).await {
                    Some(route) if [response::SUCCESS, response::TOPIC_NOT_EXIST].contains(&route.code) => {
                        (*fetched_at, *queues) = (Instant::now(), writable(&route, topic));
                        break;
                    }
                    Some(_refusal) => break,
                    None => *node = (*node + 1) % NODES.len(),
                }
            }
        }
        queues
    }

    async fn send_one(&mut self, topic: &'static str, level: u32) -> Option<()> {
        self.topics.get(topic)?;
        let turn = *self.producer.sent.entry(topic).and_modify(|sent| *sent += 1).or_default();
        let queues = self.route(topic).await;
        let Queue { address, id: queue, .. } = queues[turn.checked_rem(queues.len())?].clone();
        let brokers = Vec::from_iter(
            (0..self.instances.len()).flat_map(|at| self.running(at).into_iter().map(move |broker| (at, broker))),
        );
        let (origin, broker) =
            brokers.into_iter().find(|(at, broker)| self.world.broker_address(*at, *broker) == address)?;
        if std::mem::take(&mut self.instances[origin].has_old_offsets) {
            self.reset_old_offsets(origin, false).await;
        }
        let (id, wire) = (self.ledger.messages.len(), &mut self.producer.wire);
        if wire.take_heartbeat(&address) {
            let heartbeat = json!({ "clientID": "127.0.0.1@shop", "producerDataSet": [{ "groupName": "shop" }] });
            wire.ask(&address, carrying(frame!(HEARTBEAT), heartbeat)).await?;
        }
        let delay = if level > 0 { format!("DELAY\u{1}{level}\u{2}") } else { String::new() };
        let send = frame!(
            request::SEND_MESSAGE_V2,
            a = "shop",
            b = topic,
            c = "TBW102",
            d = 4,
            e = queue,
            f = 0,
            g = now_ms(),
            h = 0,
            i = format!("UNIQ_KEY\u{1}{id:032X}\u{2}{delay}"),
            j = 0,
        );
        let answer = wire.ask(&address, carrying(send, body_of(id))).await;
        let is_acknowledged = answer.is_some_and(|answer| answer.code == response::SUCCESS);
        self.ledger.messages.push(Message {
            topic,
            origin,
            queue: (level == 0).then_some((broker, queue)),
            is_acknowledged,
        });
        is_acknowledged.then_some(())
    }

    pub(super) async fn put_events(&mut self, count: usize) -> bool {
        if !self.setup.has(Feature::Bus) {
            return false;
        }
        let (first, origin) = (self.ledger.messages.len(), self.links.primary_of(EVENTS));
        let event = |id| json!({ "id": format!("event-{id}"), "source": "shop", "type": "paid", "data": body_of(id) });
        let answer = self.api.call("POST", "buses/shop/events", &(first..first + count).map(event).collect()).await;
        let is_acknowledged = answer.is_ok_and(|answer| answer["stored"] == count);
        self.ledger.messages.extend((0..count).map(|_| Message {
            topic: EVENTS,
            origin,
            queue: None,
            is_acknowledged,
        }));
        is_acknowledged
    }
}
