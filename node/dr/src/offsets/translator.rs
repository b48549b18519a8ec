//! Translates source offsets into target offsets, and back, for many partitions, and caches the results.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, PoisonError};

use causeway_core::ids::ClusterId;
use causeway_core::partition::{Partition, PartitionId};
use causeway_replication::ports::Queue as _;
use causeway_replication::recover::offset_map::OffsetMap;
use causeway_replication::rocketmq::TargetQueue;
use causeway_rocketmq::Route;
use futures::StreamExt as _;

/// Number of partitions translated concurrently.
const CONCURRENCY: usize = 128;

/// Stands for the first offset that the queue of copies still has. It is answered beside uncertain results.
pub(super) const OLDEST: i64 = i64::MIN;

/// Direction of a translation.
pub(super) enum Wanted {
    /// From a source offset to the target offset of the first copy at or after it.
    Place,
    /// From a source offset to the target offset after the last copy before it.
    EndOfCopies,
    /// From a consumed offset among the copies to the consumed offset among the originals; none if uncertain.
    Passed,
}

/// Offsets to translate for one partition.
pub(super) struct Question<'a> {
    pub(super) wanted: Wanted,
    pub(super) partition: &'a Partition,
    /// Queue that holds the copies.
    pub(super) copies: TargetQueue,
    pub(super) offsets: BTreeSet<i64>,
}

/// Results by offset: `None` if there is no copy yet, an error if the result is unknown.
type Answers = BTreeMap<i64, Result<Option<i64>, String>>;

/// Results by partition.
pub type Found = BTreeMap<PartitionId, Answers>;

/// One [`OffsetMap`] per partition.
#[derive(Debug, Default)]
pub struct OffsetTranslator(BTreeMap<PartitionId, OffsetMap>);

impl OffsetTranslator {
    /// Pairs each partition's map with its offset. `None` if a map is missing.
    pub(super) fn all<'a>(&'a self, consumed: &[(PartitionId, i64)]) -> Option<Vec<(&'a OffsetMap, i64)>> {
        consumed.iter().map(|(id, offset)| Some((self.0.get(id)?, *offset))).collect()
    }

    /// See [`OffsetMap::has_found_copy`].
    pub(super) fn has_found_copy(&self, id: &PartitionId, offset: i64) -> bool {
        self.0.get(id).is_some_and(|map| map.has_found_copy(offset))
    }

    /// See [`OffsetMap::next_original`].
    pub(super) fn next_original(&self, id: &PartitionId, consumed: i64) -> Option<i64> {
        self.0.get(id)?.next_original(consumed)
    }

    /// Has the offsets of these partitions translated anew.
    pub(super) fn forget<'a>(&mut self, partitions: impl Iterator<Item = &'a PartitionId>) {
        partitions.for_each(|id| _ = self.0.remove(id));
    }

    /// Translates offsets. If these are those of all groups, it drops what is not asked for.
    pub(super) async fn answer(
        &mut self,
        cluster: ClusterId,
        questions: BTreeMap<&PartitionId, Question<'_>>,
        are_all: bool,
    ) -> Found {
        if are_all {
            self.0.retain(|id, _| questions.contains_key(id));
        }
        let maps = Mutex::new(&mut self.0);
        let maps = || maps.lock().unwrap_or_else(PoisonError::into_inner);
        let searches = questions.into_iter().map(|(id, question)| async move {
            let known = maps().remove(id).filter(|places| places.holds_for(question.partition));
            let mut places = known.unwrap_or_else(|| OffsetMap::of_link(cluster, id, question.partition));
            if are_all {
                places.keep_only(&question.offsets);
            }
            let answers = question.answer(&mut places).await;
            maps().insert(id.clone(), places);
            (id.clone(), answers)
        });
        futures::stream::iter(searches).buffer_unordered(CONCURRENCY).collect().await
    }
}

impl Question<'_> {
    async fn answer(self, places: &mut OffsetMap) -> Answers {
        let mut answers = Answers::new();
        let Some(checkpoint) = &self.partition.checkpoint else { return answers };
        for &offset in &self.offsets {
            let answer = match self.wanted {
                Wanted::Place => places.of(&self.copies, checkpoint, offset).await,
                Wanted::EndOfCopies => places.end_of_copies_before(&self.copies, checkpoint, offset).await,
                Wanted::Passed => {
                    let passed = places.passed(&self.copies, checkpoint, offset).await;
                    passed.map(|end| {
                        (end > 0 || checkpoint.last_copy.is_none() || places.has_found_next(offset)).then_some(end)
                    })
                }
            };
            answers.insert(offset, answer.map_err(|failure| failure.why));
        }
        if matches!(self.wanted, Wanted::Passed) && answers.values().any(|answer| *answer == Ok(None)) {
            let oldest = async { places.passed(&self.copies, checkpoint, self.copies.minimum().await?).await };
            answers.insert(OLDEST, oldest.await.map(Some).map_err(|failure| failure.why));
        }
        if answers.values().any(Result::is_err) && self.are_copies_gone(places).await {
            // No group consumes these copies any more, so their offsets place none.
            answers.retain(|_, answer| answer.is_ok());
        }
        answers
    }

    /// True if their queue is removed, or has lost copies that the partition can never make again.
    async fn are_copies_gone(&self, places: &OffsetMap) -> bool {
        let last = self.partition.checkpoint.as_ref().and_then(|done| done.last_copy);
        match last.filter(|_| self.partition.queue.phase.is_over()) {
            Some(last) if matches!(places.is_intact(&self.copies, last).await, Ok(false)) => true,
            _ => is_removed(&self.copies).await,
        }
    }
}

/// True if the queue's broker has the topic with fewer read queues.
pub(crate) async fn is_removed(TargetQueue { client, queue }: &TargetQueue) -> bool {
    let lacks = |route: &Route| route.broker(&queue.broker).is_some_and(|entry| entry.read_queues <= queue.id);
    // The cached route may be older than the queue.
    client.route(&queue.topic).await.is_ok_and(|route| lacks(&route))
        && client.refresh_route(&queue.topic).await.ok().is_none_or(|route| lacks(&route))
}
