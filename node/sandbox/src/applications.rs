//! The producer and the consumer group in one region. A move stops them, and starts new ones that know nothing but the
//! other name server.

use std::sync::Arc;

use tokio::sync::watch;
use tokio::task::{JoinHandle, JoinSet};

use crate::ledger::Ledger;
use crate::place::{GROUP, Place};
use crate::reader::consume;
use crate::regions::{Connected, appear};
use crate::registration::send_heartbeats;
use crate::traffic::produce;

pub(crate) struct Applications {
    pub(crate) place: Place,
    /// Sum of the offsets at which the group started here.
    pub(crate) resumed_after: u64,
    consumers: JoinSet<()>,
    producer: Option<JoinHandle<Result<(), String>>>,
    stop_producer: watch::Sender<bool>,
}

impl Applications {
    /// `rate` is the number of orders a second; none for no producer.
    pub(crate) async fn start(
        place: Place,
        region: &Connected,
        queues: u32,
        rate: Option<u64>,
        ledger: &Arc<Ledger>,
    ) -> Result<Self, String> {
        let client = region.client(GROUP)?;
        let (mut consumers, mut resumed_after) = (JoinSet::new(), 0);
        for queue in appear(&client, queues).await? {
            let offset = client.group_offset(&queue, GROUP).await;
            // A group without an offset starts at the first message.
            let offset = offset.map_err(|error| format!("{place} did not tell an offset: {error}"))?.unwrap_or(0);
            resumed_after += offset.unsigned_abs();
            consumers.spawn(consume(client.clone(), queue, offset, Arc::clone(ledger)));
        }
        consumers.spawn(send_heartbeats(region.servers.broker));
        let (stop_producer, stop) = watch::channel(false);
        let producer = rate.map(|rate| tokio::spawn(produce(client, place, rate, Arc::clone(ledger), stop)));
        Ok(Self { place, resumed_after, consumers, producer, stop_producer })
    }

    pub(crate) fn has_failed(&self) -> bool {
        self.producer.as_ref().is_some_and(JoinHandle::is_finished)
    }

    /// Ends the consumers as a crash does: they commit nothing more.
    pub(crate) async fn kill_consumers(&mut self) {
        self.consumers.shutdown().await;
    }

    /// Waits for the send in flight, so that every stored order is acknowledged.
    pub(crate) async fn stop_producer(&mut self) -> Result<(), String> {
        self.stop_producer.send_replace(true);
        let Some(producer) = self.producer.take() else { return Ok(()) };
        producer.await.map_err(|error| error.to_string())?
    }
}
