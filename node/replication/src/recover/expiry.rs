//! Finds the source messages that a target queue held, and that its retention has deleted.

use std::ops::Range;

use causeway_core::ids::ClusterId;
use causeway_core::partition::{Partition, PartitionId};
use causeway_core::topic::QueueId;

use crate::ports::Queue;
use crate::recover::offset_map::OffsetMap;
use crate::request_error::RequestError;

/// Source offsets whose copies the partition's target queue has deleted; empty if there are none. After a refill, it
/// may still have some in between.
///
/// # Errors
/// [`RequestError`] if the target does not answer.
pub async fn expired_copies(
    cluster: ClusterId,
    id: &PartitionId,
    partition: &Partition,
    target: &impl Queue,
) -> Result<Range<i64>, RequestError> {
    let Some(checkpoint) = &partition.checkpoint else { return Ok(0..0) };
    let minimum = target.minimum().await?;
    let own = OffsetMap::of_link(cluster, id, partition).copied_before(target, checkpoint, minimum).await?;
    let all = expired_twins(partition, &partition.target, minimum).into_iter().chain([own]);
    let hull = |one: Range<i64>, other: Range<i64>| one.start.min(other.start)..one.end.max(other.end);
    Ok(all.filter(|range| !range.is_empty()).reduce(hull).unwrap_or(0..0))
}

/// Source offsets that a comparison left out, and that a target queue with this minimum no longer has.
#[must_use]
pub fn expired_twins(partition: &Partition, queue: &QueueId, minimum: i64) -> Vec<Range<i64>> {
    let Some(overlap) = partition.overlap() else { return Vec::new() };
    let spans = overlap.spans.iter().filter(|span| span.queue == *queue && span.target.start < minimum);
    let twins = spans.map(|span| {
        let (source, target) = (&span.source, &span.target);
        let is_whole = source.end - source.start == target.end - target.start;
        source.start..source.end - if is_whole { (target.end - minimum).max(0) } else { 0 }
    });
    // These had expired before the comparison. Their queue may have begun again at 0 since.
    let earlier = 0..overlap.spans.iter().map(|span| span.source.start).fold(overlap.compared.start, i64::min);
    twins.chain((partition.target == *queue).then_some(earlier)).filter(|range| !range.is_empty()).collect()
}
