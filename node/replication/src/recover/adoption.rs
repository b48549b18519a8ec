//! Copies that an earlier cluster made of the same source queue. A cluster that is set up from its export has the same
//! identities of instances, recognises them, and continues after them.

use std::ops::Range;
use std::time::Duration;

use causeway_core::error_code::ErrorCode;
use causeway_core::provenance::Provenance;
use causeway_core::topic::StartPosition;

use crate::PartitionJob;
use crate::boundary::{self, Boundary};
use crate::exit::PartitionExit;
use crate::ports::Queue;
use crate::recover::offset_map::PULL;
use crate::recover::tail::CopyFinder;
use crate::request_error::RequestError;

/// Source offset after the copies of another cluster in a range of the target. None if there are none, if the source
/// has other messages by now, or if an operator has chosen the offset.
pub(crate) async fn adopted_end<S: Queue, K: Queue>(
    source: &S,
    sink: &K,
    job: &PartitionJob,
    range: Range<i64>,
) -> Result<Option<i64>, PartitionExit> {
    if !job.adopts_copies || job.partition.is_restarted() || matches!(job.partition.start, StartPosition::Offset(_)) {
        return Ok(None);
    }
    let is_earlier = |copy: &Provenance<'_>| {
        copy.stream.cluster != job.stream.cluster
            && copy.chain.last() == Some(&job.source_identity)
            && copy.topic == job.spec.source.topic
            && (&*copy.broker, copy.queue) == (job.id.source.broker.as_str(), job.id.source.queue)
    };
    let maker = last_maker(sink, range.clone(), is_earlier).await.map_err(PartitionExit::target_unavailable)?;
    let Some(maker) = maker else { return Ok(None) };
    let newest = maker.newest(sink, range.start, range.end, job.settings.batch_messages, |_| true).await;
    let Some(copy) = newest.map_err(PartitionExit::target_unavailable)? else { return Ok(None) };
    let last = Boundary { offset: copy.place.source_offset, witness: copy.witness };
    let (fault, _) = boundary::check(source, &last).await.map_err(PartitionExit::source_unavailable)?;
    tracing::info!(last = last.offset, adopted = fault.is_none(), "the target holds copies of another cluster");
    Ok(fault.is_none().then(|| last.offset.saturating_add(1)))
}

/// Partition that made the last wanted copy in a range. Skips records that cannot be read.
pub(super) async fn last_maker<Q: Queue>(
    queue: &Q,
    mut range: Range<i64>,
    wanted: impl Fn(&Provenance<'_>) -> bool,
) -> Result<Option<CopyFinder>, RequestError> {
    let mut found = None;
    while found.is_none() && !range.is_empty() {
        let start = range.end.saturating_sub(PULL.into()).max(range.start);
        let mut next = start;
        while next < range.end {
            let records = match queue.read(next, PULL, Duration::ZERO).await {
                Err(failure) if failure.code == ErrorCode::Malformed => Vec::new(),
                read => read?.records,
            };
            let mut copies = records.iter().filter_map(CopyFinder::of);
            found = copies.rfind(|(_, copy)| wanted(copy)).map(|(maker, _)| maker).or(found);
            next = records.last().map_or(next, |last| last.queue_offset.max(next)).saturating_add(1);
        }
        range.end = start;
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use causeway_core::ids::{ClusterId, InstanceIdentity};
    use causeway_core::rules::Activation;

    use crate::memory::message;
    use crate::recover::offset_map::OffsetMap;
    use crate::scene::{Scene, a_run};

    /// One cluster has copied 30 messages, 5 were added, and another cluster has run.
    async fn replaced(change: fn(&mut Scene)) -> Scene {
        let mut scene = Scene::new(30);
        scene.play().await;
        scene.sink.append_foreign(100);
        scene.source.append_all((30..35).map(message));
        scene.run = a_run();
        scene.run.stream.cluster = ClusterId(2);
        change(&mut scene);
        scene.play().await;
        scene
    }

    #[tokio::test(start_paused = true)]
    async fn a_new_cluster_continues_only_after_copies_of_the_same_messages() {
        let copies = async |change: fn(&mut Scene)| replaced(change).await.copied().len();
        assert_eq!(copies(|_| ()).await, 35);
        assert_eq!(copies(|scene| scene.run.source_identity = InstanceIdentity(0xc)).await, 65);
        assert_eq!(copies(|scene| scene.run.adopts_copies = false).await, 65);
        let created_again = |scene: &mut Scene| {
            scene.source.truncate(0);
            scene.source.append_all((100..140).map(message));
        };
        assert_eq!(copies(created_again).await, 70);
    }

    #[tokio::test(start_paused = true)]
    async fn a_group_among_the_adopted_copies_is_not_placed_behind_them() {
        let mut scene = replaced(|_| ()).await;
        scene.run.partition.activations.push(Activation { version: scene.run.rule_version, from: 30 });
        let mut places = OffsetMap::new(ClusterId(2), &scene.run.id, &scene.run.partition);
        assert!(places.of(&scene.sink, &scene.checkpoint(), 10).await.unwrap_err().why.contains("earlier cluster"));
        assert_eq!(places.of(&scene.sink, &scene.checkpoint(), 32).await, Ok(Some(132)));
    }
}
