//! Input of a comparison: both queues of a partition, and the rules by which its messages were copied.

use causeway_core::partition::PartitionId;
use causeway_core::provenance::StreamKey;
use causeway_core::state::State;
use causeway_replication::Share;
use causeway_replication::request_error::RequestError;
use causeway_replication::rocketmq::{SourceQueue, TargetQueue, queue_of};
use causeway_replication::stream_rules::rulebook;
use causeway_replication::transform::content::TargetContent;
use causeway_replication::transform::rulebook::Rulebook;
use causeway_replication::verify::compare::Subject;
use std::sync::Arc;

use crate::connections::digests::DigestSource;
use crate::connections::{ClientPool, Purpose};
use crate::supervisor::launch::PartitionSnapshot;

pub struct Pair {
    pub source: SourceQueue,
    /// The same queue for a comparison. Its bodies may be zeros.
    pub digests: DigestSource,
    pub target: TargetQueue,
    committed: PartitionSnapshot,
    rules: Rulebook,
    known_from: i64,
}

impl Pair {
    /// Connects to both ends of a partition; `None` if the partition no longer exists.
    ///
    /// # Errors
    /// [`RequestError`] if an instance cannot be reached.
    pub async fn connect(
        instances: &Arc<ClientPool>,
        view: &State,
        id: &PartitionId,
    ) -> Result<Option<Self>, RequestError> {
        let Some(committed) = PartitionSnapshot::about(view, id) else { return Ok(None) };
        let (spec, partition) = (&committed.stream.spec, &committed.partition);
        let (earlier, known_from) = committed.stream.past_rules_in(partition);
        let given = committed.given(instances).await?;
        let rules = rulebook(view, &committed.stream, &earlier, Some(&given))?
            .with_content(&TargetContent::new(partition, committed.delayed_lost_at()));
        // Does not use the clients that copy messages, so that copying never waits for these reads.
        let client = instances.connect(spec.source_route(), Purpose::Lookup).await?;
        let queue = queue_of(&spec.source.topic, &partition.source(id).queue_id());
        let reads_bodies = committed.stream.keeps_delayed()
            || !spec.rules.are_only_tags()
            || earlier.iter().any(|past| !past.rules.are_only_tags());
        let source = SourceQueue::new(client, queue);
        let digests = instances.digests(spec.source_route(), source.clone(), reads_bodies);
        let client = instances.connect(spec.target_route(), Purpose::Lookup).await?;
        let target = TargetQueue { client, queue: queue_of(&spec.target.topic, &partition.target) };
        Ok(Some(Self { source, digests, target, committed, rules, known_from }))
    }

    pub fn subject(&self) -> Subject<'_> {
        let PartitionSnapshot { cluster, id, partition, stream, .. } = &self.committed;
        Subject {
            stream: StreamKey { cluster: *cluster, stream: stream.id, generation: partition.generation },
            id,
            partition,
            lane_filter: Share::of(stream, id),
            rules: &self.rules,
            known_from: self.known_from,
        }
    }
}
