//! Writes to the primary of a topic, as durably as was asked for.
//!
//! A master may store a message without its slave or its disk. A put then fails. A run goes on, as a stream does, and
//! its positions wait until the same broker has confirmed a later send. If the connection ends or the primary moves
//! before that, the run ends, and the next one writes those events again.

use std::collections::HashMap;
use std::sync::Arc;

use causeway_core::bus::BusSpec;
use causeway_core::error_code::ErrorCode;
use causeway_core::name::Name;
use causeway_core::operation::OperationKind;
use causeway_core::stream::Durability;
use causeway_core::topic::Endpoint;
use causeway_replication::clock;
use causeway_replication::request_error::RequestError;
use causeway_rocketmq::Queue;
use causeway_runtime::readers::run::Run;
use tokio::sync::Mutex;

use crate::Buses;
use crate::cloud_event::NewEvent;
use crate::topics::{Ack, Message, NotWritten, WriteOptions, Written};

/// Time after a step of a link in which cached routes may show its topics as closed, in milliseconds.
const ROUTE_AGE: i64 = 120_000;
/// Key of the problem that a run shows while its positions wait.
const UNCONFIRMED: &str = "@durability";

pub(crate) struct Writer {
    pub(crate) buses: Arc<Buses>,
    run: Option<Arc<Run>>,
    /// For topics. A bus has its own.
    durability: Durability,
    /// The latest unconfirmed send of each queue.
    unconfirmed: Mutex<HashMap<(Name, Queue), Arc<Ack>>>,
}

impl Writer {
    pub(crate) fn new(buses: &Arc<Buses>, run: Option<Arc<Run>>, durability: Durability) -> Arc<Self> {
        Arc::new(Self { buses: Arc::clone(buses), run, durability, unconfirmed: Mutex::default() })
    }

    /// Goes on during a switchover: the readers of a bus restore the order.
    pub(crate) async fn put(&self, bus: &BusSpec, events: &[NewEvent]) -> Vec<Written> {
        let messages: Vec<_> = events.iter().map(NewEvent::message).collect();
        self.write_now(&bus.topic, bus.queues, &messages, bus.extensions.durability).await
    }

    /// Writes to a topic of applications. Fails while a switchover drains it, as their producers do.
    pub(crate) async fn write(&self, topic: &Endpoint, queues: u32, messages: &[Message]) -> Vec<Written> {
        if let Some(link) = self.buses.view().link_in_use(topic)
            && link
                .operation
                .as_ref()
                .is_some_and(|operation| operation.kind == OperationKind::Switchover && operation.to != link.primary)
        {
            let why = format!("it waits for the switchover of link {}", link.spec.name);
            return vec![Err(NotWritten::Failed(RequestError::new(ErrorCode::Busy, why))); messages.len()];
        }
        self.write_now(topic, queues, messages, self.durability).await
    }

    pub(crate) async fn write_now(
        &self,
        topic: &Endpoint,
        queues: u32,
        messages: &[Message],
        durability: Durability,
    ) -> Vec<Written> {
        let (topic, options) = {
            let view = self.buses.view();
            let is_switching = view
                .link_in_use(topic)
                .is_some_and(|link| link.operation.is_some() || clock::now().0 - link.changed_at.0 < ROUTE_AGE);
            (view.primary_of(topic), WriteOptions { queues, to_closed: is_switching })
        };
        let results = self.buses.topics.write(&topic, options, messages).await;
        let needs_confirmation = durability == Durability::Confirmed;
        if let Some(run) = self.run.as_ref().filter(|_| needs_confirmation) {
            self.note(run, &topic.instance, &results).await;
        }
        let fails = needs_confirmation && self.run.is_none();
        let written = |ack: Arc<Ack>| {
            ack.unconfirmed.clone().filter(|_| fails).map_or(Ok(()), |why| Err(NotWritten::Failed(why)))
        };
        results.into_iter().map(|result| result.and_then(written)).collect()
    }

    async fn note(&self, run: &Run, instance: &Name, results: &[Result<Arc<Ack>, NotWritten>]) {
        let mut open = self.unconfirmed.lock().await;
        let acks = || results.iter().flatten();
        if open.is_empty() && acks().all(|ack| ack.unconfirmed.is_none()) {
            return;
        }
        for ((at, queue), ack) in &*open {
            // No later send confirms one to an instance that is the standby by now.
            let written = Endpoint { instance: at.clone(), topic: queue.topic.to_string() };
            let has_moved = self.buses.view().primary_of(&written) != written;
            if has_moved || ack.client.connect_for_send(queue).await.ok() != Some(ack.connection) {
                tracing::warn!(reader = %run.id, "a broker may have lost unconfirmed events: writes them again");
                return run.end.stop();
            }
        }
        // A broker flushes and replicates its log in order.
        let covers = |later: &Ack, ack: &Ack| {
            later.unconfirmed.is_none() && later.queue.broker == ack.queue.broker && later.sent_at >= ack.answered_at
        };
        open.retain(|(at, _), ack| at != instance || !acks().any(|later| covers(later, ack)));
        open.extend(
            acks()
                .filter(|ack| ack.unconfirmed.is_some())
                .map(|ack| ((instance.clone(), ack.queue.clone()), Arc::clone(ack))),
        );
        run.hold_back(!open.is_empty());
        match open.values().find_map(|ack| ack.unconfirmed.as_ref()) {
            Some(error) => run.set_problem(
                UNCONFIRMED,
                error.code,
                format!("its position waits for a confirmed send: {}", error.why),
            ),
            None => run.clear(UNCONFIRMED),
        }
    }
}
