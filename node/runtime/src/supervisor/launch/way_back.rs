//! Keeps the copies at a standby in another region from crossing the line again.
//!
//! The way back of a switched link reads the standby for late messages, and finds mostly copies. If this node has
//! written them, their acknowledgements show which offsets they fill. Then only the last one is read, once a second.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use causeway_core::partition::PartitionId;
use causeway_replication::gauge::PartitionGauge;
use causeway_replication::ports::{Bounds, Last, LeftOut, Queue, Read, Source};
use causeway_replication::request_error::RequestError;
use causeway_replication::transform::passed::LoopTarget;
use causeway_rocketmq::wire::record::Record;
use tokio::time::sleep;

use crate::connections::ClientPool;
use crate::status::StatusBoard;

/// Time in which copies gather. A late message among them waits as long.
const PAUSE: Duration = Duration::from_secs(1);

/// Returns the gauge of the partition that writes the copies, while they may be passed.
type Writer = Box<dyn Fn() -> Option<Arc<PartitionGauge>> + Send + Sync>;

pub(super) struct Copies {
    writer: Writer,
    target: LoopTarget,
    /// False if the last read did not end with a copy.
    follows_copy: AtomicBool,
    /// True if that copy was the newest message.
    is_at_end: AtomicBool,
}

impl Copies {
    /// `target` is where the partition copies to, and where the copies come from.
    pub(super) fn new(
        instances: Arc<ClientPool>,
        board: Arc<StatusBoard>,
        id: PartitionId,
        target: LoopTarget,
    ) -> Self {
        Self::of(Box::new(move || writer(&instances, &board, &id)), target)
    }

    fn of(writer: Writer, target: LoopTarget) -> Self {
        Self { writer, target, follows_copy: true.into(), is_at_end: false.into() }
    }

    fn note(&self, follows_copy: bool, is_at_end: bool) {
        self.follows_copy.store(follows_copy, Ordering::Relaxed);
        self.is_at_end.store(is_at_end, Ordering::Relaxed);
    }
}

fn writer(instances: &ClientPool, board: &StatusBoard, id: &PartitionId) -> Option<Arc<PartitionGauge>> {
    let view = instances.view();
    let (stream, partition) = (view.stream_by_id(id.stream)?, view.partitions.get(id)?);
    let (link, at) = (view.link_of_stream(stream)?, &stream.spec.source.instance);
    // Behind a proxy, a broker can lose copies while the connection that acknowledged them stays open.
    let is_direct = view.hosted(at).is_none() && view.instances.get(at)?.spec.administration.is_empty();
    let is_calm = link.operation.is_none() && !link.undecided && partition.overlap().is_none();
    if !(link.is_closed(at) && is_calm && is_direct && instances.is_far(at)) || stream.keeps_delayed() {
        return None;
    }
    let queue = partition.source(id).queue_id();
    let mut opposite = view.partitions_of(view.opposite_of(stream)?.id);
    board.gauge(opposite.find(|(_, other)| other.target == queue && other.owner == partition.owner)?.0)
}

/// A source that leaves out known copies.
#[derive(Clone)]
pub(super) struct WayBack<S> {
    pub(super) source: S,
    /// None for a stream without a link.
    pub(super) copies: Option<Arc<Copies>>,
}

impl<S: Source> WayBack<S> {
    /// None unless the offset is among the latest copies. A broker only loses the end of a queue, so the last one
    /// vouches for those before it.
    async fn pass(&self, copies: &Copies, offset: i64) -> Result<Option<Read>, RequestError> {
        let Some(writer) = (copies.writer)() else { return Ok(None) };
        if copies.is_at_end.load(Ordering::Relaxed) {
            sleep(PAUSE).await;
        }
        let Some((row, original)) = writer.row_with_last().filter(|(row, _)| row.contains(&offset)) else {
            return Ok(None);
        };
        let read = self.source.read(row.end - 1, 1, Duration::ZERO).await?;
        let is_sound = !read.from_slave && read.bounds.minimum <= offset;
        let is_last =
            |record: &&Record| record.queue_offset == row.end - 1 && copies.target.original(record) == Some(original);
        let Some(last) = read.records.first().filter(is_last).filter(|_| is_sound).map(Last::of) else {
            return Ok(None);
        };
        copies.note(true, true);
        let looped = row.end.abs_diff(offset);
        let left_out = Some(LeftOut { first: offset, last, filtered: 0, looped, bytes: 0 });
        Ok(Some(Read { records: Vec::new(), left_out, ..read }))
    }
}

impl<S: Source> Queue for WayBack<S> {
    async fn read(&self, offset: i64, maximum_messages: u32, wait: Duration) -> Result<Read, RequestError> {
        let copies = self.copies.as_deref().filter(|_| !wait.is_zero());
        if let Some(copies) = copies.filter(|copies| copies.follows_copy.load(Ordering::Relaxed))
            && let Some(read) = Box::pin(self.pass(copies, offset)).await?
        {
            return Ok(read);
        }
        let read = self.source.read(offset, maximum_messages, wait).await?;
        if let Some(copies) = copies {
            let last = read.records.last().filter(|last| copies.target.original(last).is_some());
            copies.note(last.is_some(), last.is_some_and(|last| last.queue_offset >= read.bounds.maximum - 1));
        }
        Ok(read)
    }

    async fn bounds(&self) -> Result<Bounds, RequestError> {
        self.source.bounds().await
    }
}

impl<S: Source> Source for WayBack<S> {
    async fn offset_at(&self, timestamp: i64) -> Result<i64, RequestError> {
        self.source.offset_at(timestamp).await
    }

    fn leave_slave(&self) {
        self.source.leave_slave();
    }

    async fn history_limit(&self) -> Result<Option<u64>, RequestError> {
        self.source.history_limit().await
    }
}

#[cfg(test)]
mod tests {
    use causeway_core::ids::{Epoch, InstanceIdentity, Timestamp};
    use causeway_replication::memory::{MemoryQueue, copy_of, message};

    use super::*;

    const PRIMARY: InstanceIdentity = InstanceIdentity(0xa);

    struct Standby {
        queue: MemoryQueue,
        end: i64,
        writer: Arc<PartitionGauge>,
        way_back: WayBack<MemoryQueue>,
    }

    impl Standby {
        /// The way back has read the first copy.
        async fn new() -> Self {
            let (queue, writer) = (MemoryQueue::default(), Arc::new(PartitionGauge::new(Epoch(1), Timestamp(0))));
            let gauge = Arc::clone(&writer);
            let copies = Copies::of(Box::new(move || Some(Arc::clone(&gauge))), LoopTarget::new(PRIMARY, "orders"));
            let way_back = WayBack { source: queue.clone(), copies: Some(Arc::new(copies)) };
            let mut standby = Self { queue, end: 0, writer, way_back };
            standby.copy(0..1);
            assert_eq!(standby.read(0).await, (vec![], Some(0)));
            standby
        }

        fn store(&mut self, originals: std::ops::Range<i64>) {
            self.end += originals.end - originals.start;
            self.queue.append_all(originals.map(|offset| copy_of(PRIMARY, offset)));
        }

        fn copy(&mut self, originals: std::ops::Range<i64>) {
            let (first, last) = (self.end, originals.end - 1);
            self.store(originals);
            self.writer.stored(first..self.end, Some(last));
        }

        fn produce(&mut self) {
            self.queue.append_all([message(7)]);
            self.end += 1;
        }

        /// The offsets that are returned, and the last one that is left out.
        async fn read(&self, offset: i64) -> (Vec<i64>, Option<i64>) {
            let read = self.way_back.read(offset, 32, PAUSE).await.unwrap();
            assert!(read.left_out.is_none_or(|out| out.looped == out.messages() && out.last.fingerprint.is_some()));
            (read.records.iter().map(|record| record.queue_offset).collect(), read.left_out.map(|out| out.last.offset))
        }
    }

    #[tokio::test(start_paused = true)]
    async fn acknowledged_copies_take_one_read_and_a_late_message_among_them_is_returned() {
        let mut standby = Standby::new().await;
        standby.copy(1..500);
        standby.produce();
        assert_eq!((standby.read(1).await, standby.queue.reads()), ((vec![], Some(499)), 2));
        standby.copy(500..502);
        assert_eq!(standby.read(500).await, (vec![500, 501, 502], None));
    }

    #[tokio::test(start_paused = true)]
    async fn nothing_is_passed_where_the_broker_has_lost_copies() {
        for later_copies in [10..10, 10..11] {
            let mut standby = Standby::new().await;
            standby.copy(1..10);
            standby.queue.truncate(8);
            standby.produce();
            // Its acknowledgement is still on its way.
            standby.store(later_copies);
            let (offsets, left_out) = standby.read(1).await;
            assert_eq!((offsets.contains(&8), left_out), (true, None));
        }
    }
}
