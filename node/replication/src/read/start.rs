//! Determines the start position of a partition without a checkpoint.
//!
//! The result becomes the first checkpoint. It must be durable before the first message is copied, so that a crash
//! cannot change the meaning of "latest". If the target already has copies of this partition, because progress was
//! lost, copying continues after them.

use causeway_core::checkpoint::LastCopy;
use causeway_core::topic::StartPosition;

use crate::PartitionJob;
use crate::exit::PartitionExit;
use crate::ports::{Sink, Source};
use crate::recover::adoption::adopted_end;
use crate::recover::tail::CopyFinder;

/// Start position of a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct FirstPlace {
    /// First source offset to copy.
    pub(crate) source_next: i64,
    /// True if retention has removed the message before it.
    pub(crate) follows_expired: bool,
    /// End of the target queue, or the offset after the last existing copy.
    pub(crate) target_next: i64,
    /// Newest existing copy.
    pub(crate) last_copy: Option<LastCopy>,
}

/// Determines the start position. An offset or time after the end of the queue becomes its end, and a time before its
/// beginning becomes the beginning. An offset that retention has removed is kept: the first read reports what is
/// missing.
pub(crate) async fn first_place<S: Source, K: Sink>(
    source: &S,
    sink: &K,
    own: &CopyFinder,
    job: &PartitionJob,
) -> Result<FirstPlace, PartitionExit> {
    let (start, settings) = (job.partition.start, &job.settings);
    let bounds = source.bounds().await.map_err(PartitionExit::source_unavailable)?;
    let inside = |offset: i64| offset.min(bounds.maximum).max(bounds.minimum);
    let wanted = match start {
        StartPosition::Earliest => bounds.minimum,
        StartPosition::Latest => inside(bounds.maximum),
        StartPosition::Timestamp(timestamp) => {
            inside(Box::pin(source.offset_at(timestamp)).await.map_err(PartitionExit::source_unavailable)?)
        }
        StartPosition::Offset(offset) => offset.min(bounds.maximum.max(bounds.minimum)),
    };
    // A new way back leaves out all compared offsets. It starts after them, to notice a queue that reuses them.
    let inherited = job.partition.overlap().filter(|overlap| overlap.is_inherited());
    let wanted = inherited.map_or(wanted, |overlap| overlap.compared.end.max(wanted));
    let target = sink.bounds().await.map_err(PartitionExit::target_unavailable)?;
    let low = target.maximum.saturating_sub(i64::from(settings.first_search_messages)).max(target.minimum);
    let newest = own.newest(sink, low, target.maximum, settings.batch_messages, |_| true);
    let newest = newest.await.map_err(PartitionExit::target_unavailable)?;
    let source_next = match newest {
        // An operator who specifies an offset may want to skip messages.
        Some(copy) if matches!(start, StartPosition::Offset(_)) => {
            wanted.max(copy.place.source_offset.saturating_add(1))
        }
        Some(copy) => copy.place.source_offset.saturating_add(1),
        None => {
            Box::pin(adopted_end(source, sink, job, low..target.maximum)).await?.map_or(wanted, |end| end.max(wanted))
        }
    };
    let last_copy = newest.map(|copy| copy.place);
    let behind = last_copy.map_or(target.maximum, |copy| copy.target_offset.saturating_add(1));
    let follows_expired = (1..=bounds.minimum).contains(&source_next);
    Ok(FirstPlace { source_next, follows_expired, target_next: behind, last_copy })
}
