//! Commands for the life of source queues.

use super::{Entry, State, later};
use crate::command::{QueueChange, SeenQueue};
use crate::ids::{StreamId, Timestamp};
use crate::outcome::{Outcome, Refusal};
use crate::partition::Partition;
use crate::source_queue::QueuePhase;

impl State {
    /// Accepts or rejects each change on its own. A queue that an operator retired stays retired when it ends.
    pub(super) fn note_queues(&mut self, changes: &[QueueChange], entry: Entry) -> Outcome {
        let mut refused = 0;
        for QueueChange { partition: id, before, phase } in changes {
            let partition = self.partitions.get_mut(id).filter(|partition| partition.queue == *before);
            let is_retired = matches!(before.phase, QueuePhase::Retired(_)) && phase.is_over();
            let is_retiring = matches!(phase, QueuePhase::Retired(_));
            let Some(partition) = partition.filter(|_| !is_retired && !is_retiring && !before.is_replaced()) else {
                refused += 1;
                continue;
            };
            enter(partition, *phase, entry.at);
            // A comparison leaves out ended queues, and another link may have brought old messages to this one.
            if before.phase.is_over() && !phase.is_over() && self.was_compared_since(id.stream, before.since) {
                self.compare_if_fed(id.stream, |spec| &spec.source, entry.at);
            }
        }
        Outcome::Recorded { refused }
    }

    fn was_compared_since(&self, stream: StreamId, time: Timestamp) -> bool {
        self.partitions_of(stream).filter_map(|(_, partition)| partition.overlap()).any(|overlap| time <= overlap.at)
    }

    /// Retires all of the queues, or none.
    pub(super) fn retire_queues(&mut self, queues: &[SeenQueue], entry: Entry) -> Result<Outcome, Refusal> {
        for SeenQueue { partition, queue } in queues {
            if self.partition_mut(partition)?.queue != *queue {
                return Err(Refusal::QueueChanged(partition.to_string()));
            }
        }
        for SeenQueue { partition, queue } in queues {
            enter(self.partition_mut(partition)?, QueuePhase::Retired(queue.phase.end()), entry.at);
            if !entry.is_old() {
                self.give_up_history(partition.stream, entry.at);
            }
        }
        Ok(Outcome::Done)
    }
}

fn enter(partition: &mut Partition, phase: QueuePhase, at: Timestamp) {
    if partition.queue.phase == phase {
        return;
    }
    // The owner that stopped may have left requests in flight. Until then, it may still report its last progress.
    if partition.queue.phase.is_over() && !phase.is_over() {
        partition.start_epoch();
    }
    partition.queue.phase = phase;
    partition.queue.since = later(partition.queue.since, at);
}
