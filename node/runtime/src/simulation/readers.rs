//! Readers of the simulated source topic. Everything is real up to their target, which takes a while for each part.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use causeway_core::bus::ReaderId;
use causeway_core::command::Command;
use causeway_core::ids::Epoch;
use causeway_core::state::State;
use tokio::sync::watch;

use super::broker::Brokers;
use crate::readers::feed::Feeds;
use crate::readers::queue::QueueReader;
use crate::readers::run::Run;
use crate::readers::tests::{InMemory, event_stream};
use crate::readers::{ReaderWork, Readers, topic};
use crate::supervisor::launch::Shared;

const READERS: usize = 2;

#[derive(Default)]
struct Delivered {
    /// The latest committed ownership.
    epoch: Epoch,
    /// First offset that was never delivered, by queue.
    next: BTreeMap<String, i64>,
}

#[derive(Clone, Default)]
pub(super) struct Deliveries(Arc<Mutex<BTreeMap<ReaderId, Delivered>>>);

/// The command that creates the next reader, if one is missing.
pub(super) fn next_reader(committed: &State) -> Option<Command> {
    let topic = &committed.streams.values().next().filter(|_| committed.readers.len() < READERS)?.spec.source;
    Some(event_stream(committed.readers.len(), topic))
}

/// True if every reader has committed the end of every queue.
pub(super) fn everything_is_delivered(brokers: &Brokers, committed: &State) -> bool {
    let ends = || brokers.sources.iter().map(|source| i64::try_from(source.lengths().0).unwrap());
    committed.readers.len() == READERS
        && committed
            .readers
            .values()
            .all(|reader| reader.progress.positions.values().map(|position| position.next).eq(ends()))
}

impl Deliveries {
    pub(super) fn readers(
        &self,
        brokers: &Arc<Brokers>,
        shared: &Shared,
        view: watch::Receiver<Arc<State>>,
    ) -> Readers {
        let feeds = Feeds::new(Arc::new(InMemory(brokers.sources.clone())), Arc::clone(&shared.budget), view);
        let around = (self.clone(), Arc::clone(brokers));
        let work: ReaderWork = Arc::new(move |run, _| {
            let (deliveries, brokers) = around.clone();
            Box::pin(async move {
                topic::follow(&run, async |reader| deliveries.deliver(&brokers, &run, reader).await).await;
                Ok(())
            })
        });
        Readers { feeds, work, arbiters: Vec::new() }
    }

    async fn deliver(&self, brokers: &Brokers, run: &Run, mut reader: QueueReader<'_>) {
        while let Some(part) = reader.next().await.filter(|_| run.may_send().is_ok()) {
            for (_, record) in part.records() {
                let mut all = self.0.lock().unwrap();
                let Delivered { epoch, next } = all.entry(run.id.clone()).or_default();
                let next = next.entry(reader.name.clone()).or_default();
                if run.reader.epoch < *epoch {
                    brokers.breaks(format!(
                        "R2: {} delivers under epoch {}, {epoch} is committed",
                        run.id, run.reader.epoch
                    ));
                } else if record.queue_offset > *next {
                    brokers.breaks(format!("R1: {} delivers {} where {next} was due", run.id, record.queue_offset));
                }
                *next = (*next).max(record.queue_offset + 1);
            }
            tokio::time::sleep(Duration::from_millis(part.after.next.unsigned_abs() % 40)).await;
            run.advance(&reader.name, part.after);
        }
    }

    /// Checks the committed positions, and applies the committed ownerships to later deliveries.
    pub(super) fn look(&self, committed: &State) -> Result<(), String> {
        let mut all = self.0.lock().unwrap();
        for (id, reader) in &committed.readers {
            let delivered = all.entry(id.clone()).or_default();
            delivered.epoch = reader.epoch;
            let is_ahead = reader
                .progress
                .positions
                .iter()
                .any(|(queue, at)| at.next > delivered.next.get(queue).copied().unwrap_or(0));
            if is_ahead || reader.stop.is_some() {
                return Err(format!("R1: {id} has committed {reader:?}, and delivered {:?}", delivered.next));
            }
        }
        Ok(())
    }
}
