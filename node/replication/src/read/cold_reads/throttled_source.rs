//! A source that pauses before it reads more history.
//!
//! The pause is part of the read's future and precedes the request. Meanwhile, earlier records are sent and occupy no
//! memory, lease and stop requests are noticed as during any read, and dropping the read ends the pause. Checks without
//! a wait are neither delayed nor counted, because they do not copy anything.

use std::pin::pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use causeway_core::name::Name;
use causeway_rocketmq::wire::record::Record;
use tokio::time::{Instant, sleep, timeout};

use crate::gauge::{PartitionGauge, RestReason};
use crate::ports::{Bounds, Queue, Read, Source};
use crate::read::cold_reads::quota::{HOLDS, Turn};
use crate::read::cold_reads::{ColdReadQuota, HistoryReads};
use crate::request_error::RequestError;
use crate::settings::ONE_PULL;

/// Interval at which a pause is recorded, so that a long one is visible while it lasts.
const PIECE: Duration = Duration::from_secs(1);

/// Shorter delays do not count as pauses.
const MOMENT: Duration = Duration::from_millis(1);

/// Source of one partition. Clones share their state.
#[derive(Clone)]
pub struct ThrottledSource<S> {
    source: S,
    shared: Arc<Shared>,
}

struct Shared {
    history: Arc<HistoryReads>,
    quota: Arc<ColdReadQuota>,
    gauge: Arc<PartitionGauge>,
    state: Mutex<State>,
}

/// What the last read returned.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum LastRead {
    Nothing,
    History,
    Live,
}

#[derive(Debug, Clone, Copy)]
struct State {
    last_read: LastRead,
    /// Time since which it has been reading history without a pause.
    busy_since: Instant,
    /// Bytes of history that were read but not counted yet.
    owed: usize,
    /// Position at which it waits for the broker's limit. Kept if the read is dropped.
    place: Option<Turn>,
}

impl<S: Source> ThrottledSource<S> {
    /// Wraps a source at a broker of an instance.
    pub fn new(
        source: S,
        history: Arc<HistoryReads>,
        (instance, broker): (&Name, &str),
        gauge: Arc<PartitionGauge>,
    ) -> Self {
        let quota = history.quota(instance, broker);
        let state = State { last_read: LastRead::Nothing, busy_since: Instant::now(), owed: 0, place: None };
        Self { source, shared: Arc::new(Shared { history, quota, gauge, state: Mutex::new(state) }) }
    }

    /// Pauses if the last read returned history.
    async fn give_way(&self) {
        let Shared { history, quota, .. } = &*self.shared;
        let State { last_read, busy_since, .. } = *self.shared.lock();
        if last_read != LastRead::History {
            return;
        }
        if let Some(rest) = history.rest_after(busy_since.elapsed()) {
            let reason = RestReason::LiveFirst { share_percent: history.settings.share_percent };
            self.shared.rest(&reason, sleep(rest)).await;
        }
        loop {
            // Boxed to keep the future of each read small.
            quota.refresh(|| Box::pin(self.source.history_limit())).await;
            let Some(bytes) = quota.bytes() else { break };
            let place = self.shared.place();
            let reason = RestReason::BrokerLimit { broker: quota.broker().to_owned(), bytes };
            // Limited to the validity of the reported limit, because the broker may allow more afterwards.
            if self.shared.rest(&reason, timeout(HOLDS, quota.wait(place))).await.is_ok() {
                break;
            }
        }
        let mut state = self.shared.lock();
        (state.owed, state.place) = (0, None);
    }
}

impl Shared {
    /// Returns true if the broker's limit may apply to the next read. Bytes count only after the read, so a large one
    /// could exceed it. The broker is not asked for its limit before a read has returned history.
    fn may_be_limited(&self) -> bool {
        self.quota.is_limited().unwrap_or_else(|| self.lock().last_read != LastRead::Live)
    }

    /// Counts the bytes that were read, once.
    fn place(&self) -> Turn {
        let mut state = self.lock();
        let owed = std::mem::take(&mut state.owed);
        *state.place.get_or_insert_with(|| self.quota.count(owed))
    }

    /// Waits, and publishes the reason.
    async fn rest<T>(&self, reason: &RestReason, waiting: impl Future<Output = T>) -> T {
        let mut waiting = pin!(waiting);
        loop {
            let began = Instant::now();
            let ended = timeout(PIECE, waiting.as_mut()).await;
            if began.elapsed() >= MOMENT {
                self.gauge.rests.add(reason, began.elapsed());
                // No request is pending, so no response can be overdue.
                self.gauge.source_left();
                self.lock().busy_since = Instant::now();
            }
            if let Ok(ended) = ended {
                return ended;
            }
        }
    }

    fn note(&self, read: &Read) {
        let left_out = read.left_out.as_ref().map(|left_out| left_out.last.store_timestamp);
        let stored = left_out.or_else(|| read.records.last().map(|record| record.store_timestamp));
        let last_read = match stored {
            None => LastRead::Nothing,
            Some(stored) if self.history.is_history(self.gauge.stored_at(stored).0) => LastRead::History,
            Some(_) => LastRead::Live,
        };
        if last_read == LastRead::Live {
            self.history.live_read();
        }
        let bytes = read.left_out.as_ref().map_or(0, |left_out| usize::try_from(left_out.bytes).unwrap_or(usize::MAX));
        let bytes = Record::total_len(&read.records).saturating_add(bytes);
        let mut state = self.lock();
        let busy_since = if state.last_read == LastRead::History { state.busy_since } else { Instant::now() };
        let owed = if last_read == LastRead::History { state.owed.saturating_add(bytes) } else { 0 };
        *state = State { last_read, busy_since, owed, place: None };
    }

    /// A poisoned lock is harmless, because no operation can leave the state invalid.
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<S: Source> Queue for ThrottledSource<S> {
    async fn read(&self, offset: i64, maximum_messages: u32, wait: Duration) -> Result<Read, RequestError> {
        if wait.is_zero() {
            return self.source.read(offset, maximum_messages, wait).await;
        }
        Box::pin(self.give_way()).await;
        // The source may take as long as without a pause.
        self.shared.gauge.source_asked(wait);
        let at_most = if self.shared.may_be_limited() { ONE_PULL } else { maximum_messages };
        let read = self.source.read(offset, maximum_messages.min(at_most), wait).await?;
        self.shared.note(&read);
        Ok(read)
    }

    async fn bounds(&self) -> Result<Bounds, RequestError> {
        self.source.bounds().await
    }
}

impl<S: Source> Source for ThrottledSource<S> {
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
    use causeway_core::ids::{Epoch, Timestamp};

    use super::*;
    use crate::clock;
    use crate::gauge::RestFigures;
    use crate::memory::{MemoryQueue, message};
    use crate::read::cold_reads::HistorySettings;

    /// Response time of the source.
    const ANSWER: Duration = Duration::from_millis(10);

    /// A queue with messages of this age.
    #[derive(Clone)]
    struct Aged {
        queue: MemoryQueue,
        age: Duration,
    }

    impl Queue for Aged {
        async fn read(&self, offset: i64, maximum_messages: u32, wait: Duration) -> Result<Read, RequestError> {
            sleep(ANSWER).await;
            let mut read = self.queue.read(offset, maximum_messages, wait).await?;
            let stored = clock::now().0 - i64::try_from(self.age.as_millis()).unwrap();
            read.records.iter_mut().for_each(|record| record.store_timestamp = stored);
            Ok(read)
        }

        async fn bounds(&self) -> Result<Bounds, RequestError> {
            self.queue.bounds().await
        }
    }

    impl Source for Aged {
        async fn offset_at(&self, timestamp: i64) -> Result<i64, RequestError> {
            self.queue.offset_at(timestamp).await
        }

        async fn history_limit(&self) -> Result<Option<u64>, RequestError> {
            self.queue.history_limit().await
        }
    }

    struct Node {
        history: Arc<HistoryReads>,
        instance: Name,
    }

    impl Node {
        fn new(share_percent: u32) -> Self {
            let settings = HistorySettings { share_percent, ..HistorySettings::default() };
            Self { history: Arc::new(HistoryReads::new(settings)), instance: Name::new("qingdao").unwrap() }
        }

        /// A partition with messages of this age in hours.
        fn source(&self, hours: u64) -> ThrottledSource<Aged> {
            let queue = MemoryQueue::default();
            queue.append_all((0..32).map(message));
            let aged = Aged { queue, age: Duration::from_secs(hours * 3_600) };
            let gauge = Arc::new(PartitionGauge::new(Epoch(1), Timestamp(0)));
            ThrottledSource::new(aged, Arc::clone(&self.history), (&self.instance, "broker-a"), gauge)
        }
    }

    /// Reads the same 32 messages repeatedly, and returns the number of reads.
    async fn reads_in(source: &ThrottledSource<Aged>, time: Duration) -> u32 {
        let (until, mut reads) = (Instant::now() + time, 0);
        while Instant::now() < until {
            assert_eq!(source.read(0, 32, ANSWER).await.unwrap().records.len(), 32);
            reads += 1;
        }
        reads
    }

    fn rests(source: &ThrottledSource<Aged>) -> RestFigures {
        source.shared.gauge.figures().rests
    }

    #[tokio::test(start_paused = true)]
    async fn history_is_copied_for_its_share_of_the_time_beside_live_messages_and_all_the_time_without() {
        let time = Duration::from_secs(20);
        for (share, expected) in [(50, 900..1_100), (10, 180..260), (100, 2_000..2_001)] {
            let node = Node::new(share);
            let (old, live) = (node.source(2), node.source(0));
            let (history, live_reads) = tokio::join!(reads_in(&old, time), reads_in(&live, time));
            assert!(expected.contains(&history), "{history} reads with {share} %");
            assert_eq!((live_reads, rests(&live)), (2_000, RestFigures::default()), "live messages wait for nobody");
            let rested = rests(&old);
            assert_eq!(rested.reason, (share < 100).then_some(RestReason::LiveFirst { share_percent: share }));
            assert_eq!(rested.live_first_us > 0, share < 100);
            tokio::time::advance(Duration::from_secs(1)).await;
            assert_eq!(reads_in(&old, time).await, 2_000, "nobody is live any more");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn partitions_of_a_broker_read_together_what_it_allows_and_more_when_it_does() {
        let node = Node::new(50);
        let (first, second) = (node.source(2), node.source(2));
        let read = first.read(0, 32, ANSWER).await.unwrap();
        let bytes = Record::total_len(&read.records);
        let limit = |reads: u64| {
            for source in [&first, &second] {
                source.source.queue.limit_history(Some(reads * u64::try_from(bytes).unwrap()));
            }
        };
        limit(10);
        let time = Duration::from_secs(100);
        let (one, other) = tokio::join!(reads_in(&first, time), reads_in(&second, time));
        assert!((195..=210).contains(&(one + other)), "{one} and {other} reads in 20 periods of 10");
        assert!(one.abs_diff(other) <= 10, "{one} and {other}: they take turns");
        let reason = rests(&first).reason.unwrap().to_string();
        assert!(reason.starts_with("broker-a allows ") && rests(&first).live_first_us == 0, "{reason}");
        assert!(rests(&first).broker_limit_us > 90_000_000, "{:?}", rests(&first));
        limit(100);
        reads_in(&first, HOLDS).await;
        assert!((1_950..=2_050).contains(&reads_in(&first, time).await), "the broker allows more by now");
        let live = node.source(0);
        assert_eq!(reads_in(&live, Duration::from_secs(1)).await, 100, "no limit for live messages");
    }

    #[tokio::test(start_paused = true)]
    async fn a_read_is_one_pull_until_it_is_known_that_no_limit_applies() {
        for (hours, limit, later) in [(2, Some(1 << 20), ONE_PULL), (2, None, 1_024), (0, Some(1 << 20), 1_024)] {
            let source = Node::new(50).source(hours);
            source.source.queue.limit_history(limit);
            for asked in [ONE_PULL, later, later] {
                source.read(0, 1_024, ANSWER).await.unwrap();
                assert_eq!(source.source.queue.asked(), asked, "{hours} hours old, limit {limit:?}");
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn history_is_read_pull_by_pull_while_another_partition_asks_for_the_limit() {
        let source = Node::new(50).source(2);
        let mut asking = pin!(source.shared.quota.refresh(std::future::pending));
        assert!(futures::poll!(&mut asking).is_pending());
        for _ in 0..2 {
            source.read(0, 1_024, ANSWER).await.unwrap();
            assert_eq!(source.source.queue.asked(), ONE_PULL);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_rest_that_is_given_up_costs_nothing_and_a_long_one_makes_no_source_overdue() {
        let node = Node::new(100);
        let source = node.source(2);
        source.source.queue.limit_history(Some(1_000));
        for _ in 0..2 {
            source.read(0, 32, ANSWER).await.unwrap();
        }
        let gauge = Arc::clone(&source.shared.gauge);
        gauge.set_source(32, 32);
        gauge.source_answered();
        for _ in 0..20 {
            assert!(timeout(Duration::from_millis(100), source.read(0, 32, ANSWER)).await.is_err(), "it rests");
        }
        let began = Instant::now();
        gauge.source_asked(ANSWER);
        let looks = async {
            loop {
                assert_eq!(gauge.figures().source_maximum, Some(32), "overdue after {:?}", began.elapsed());
                sleep(PIECE).await;
            }
        };
        tokio::select! {
            read = source.read(0, 32, ANSWER) => drop(read.unwrap()),
            () = looks => unreachable!(),
        }
        let (rested, bytes) = (began.elapsed().as_secs(), source.shared.lock().owed);
        // Size of the first two reads at 200 bytes per second, minus the two seconds of dropped reads.
        let price = u64::try_from(bytes).unwrap() / 200;
        assert!(rested > 10 && rested.abs_diff(price) <= 4, "{rested} s for {bytes} bytes");
    }
}
