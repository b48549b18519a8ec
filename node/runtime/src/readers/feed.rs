//! Reads a queue once for all readers of a node that are at about the same place.
//!
//! A feed is a cursor with its latest pages. It reads on when any reader has reached its end, and waits for none. A
//! reader that falls behind those pages gets a feed of its own, until that reaches the pages of another.

use std::any::Any;
use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, OnceLock, PoisonError, Weak};
use std::time::Duration;

use causeway_core::bus::Position;
use causeway_core::error_code::ErrorCode;
use causeway_core::fault::Fault;
use causeway_core::ids::Epoch;
use causeway_core::state::State;
use causeway_replication::gauge::PartitionGauge;
use causeway_replication::read::budget::Hold;
use causeway_replication::read::cursor::{Records, behind};
use causeway_replication::request_error::RequestError;
use causeway_replication::{PartitionExit, ReadAheadBudget, clock};
use causeway_rocketmq::wire::record::Record;
use futures::StreamExt as _;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep, timeout};

use super::brokers::{Brokers, TopicQueue};
use crate::readers::run::waits;

/// Time for which a page is kept for other readers.
const KEPT_TIME: Duration = Duration::from_secs(5);
/// Size of the pages that are kept besides the latest, in bytes: usually, and while the node is short of memory.
const KEPT_BYTES: usize = 1 << 20;
const FEW_BYTES: usize = 256 << 10;
/// Interval at which a waiting feed drops old pages, and shows why its cursor retries.
const TICK: Duration = Duration::from_secs(1);

const FROM_SLAVE: &str = "a slave of the source is read; what only its master holds is neither read nor counted yet";

/// Records without a gap; at least one.
pub struct Page {
    pub records: Vec<Record>,
    pub bytes: usize,
    before: Position,
    read_at: Instant,
    parsed: OnceLock<Box<dyn Any + Send + Sync>>,
    /// Readers take at most half of the budget, so that targets which wait do not slow copies down.
    _hold: Option<Hold>,
}

impl Page {
    /// What the first reader has made of the records; none if that has another type.
    pub fn parsed<T: Any + Send + Sync>(&self, parse: impl FnOnce(&[Record]) -> T) -> Option<&T> {
        self.parsed.get_or_init(|| Box::new(parse(&self.records))).downcast_ref()
    }
}

/// What a feed has read.
pub(super) struct Window {
    pages: VecDeque<Arc<Page>>,
    bytes: usize,
    /// Position behind the pages.
    pub(super) head: Position,
    /// End of the queue; none if unknown.
    pub(super) end: Option<i64>,
    pub(super) problem: Option<RequestError>,
    /// Ends the feed.
    pub(super) fault: Option<Fault>,
}

/// True if a reader at `position` has read the same queue up to `place`.
fn is_at(position: Position, place: Position) -> bool {
    position.next == place.next && (position.stored_at.is_none() || position.stored_at == place.stored_at)
}

impl Window {
    /// The page with the record at a position, and the index of that record.
    pub(super) fn find(&self, position: Position) -> Option<(&Arc<Page>, usize)> {
        let page =
            self.pages.get(self.pages.partition_point(|page| page.before.next <= position.next).checked_sub(1)?)?;
        let index =
            usize::try_from(position.next - page.before.next).ok().filter(|index| *index < page.records.len())?;
        is_at(position, page.records.get(..index)?.last().map_or(page.before, behind)).then_some((page, index))
    }

    pub(super) fn ends_at(&self, position: Position) -> bool {
        is_at(position, self.head)
    }

    fn trim(&mut self, limit: usize) {
        let limit = limit + self.pages.back().map_or(0, |latest| latest.bytes);
        while let Some(page) = self.pages.pop_front_if(|page| self.bytes > limit || page.read_at.elapsed() > KEPT_TIME)
        {
            self.bytes -= page.bytes;
        }
    }
}

/// Ends with its last reader.
pub(super) struct Feed {
    pub(super) window: watch::Receiver<Window>,
    /// The highest offset for which a reader has waited.
    wanted: watch::Sender<i64>,
    released: Arc<Notify>,
}

impl Feed {
    /// Drops the pages now, unless the queue has another reader.
    pub(super) fn release(&self) {
        self.released.notify_one();
    }

    pub(super) fn want(&self, offset: i64) {
        self.wanted.send_if_modified(|wanted| std::mem::replace(wanted, offset.max(*wanted)) < offset);
    }
}

/// The feeds of one queue, oldest first. Each of its readers holds this.
pub(super) type QueueFeeds = Mutex<Vec<Weak<Feed>>>;

/// The feeds of a node.
pub struct Feeds {
    pub(super) brokers: Arc<dyn Brokers>,
    pub budget: Arc<ReadAheadBudget>,
    view: watch::Receiver<Arc<State>>,
    queues: Mutex<BTreeMap<TopicQueue, Weak<QueueFeeds>>>,
}

impl Feeds {
    #[must_use]
    pub fn new(
        brokers: Arc<dyn Brokers>,
        budget: Arc<ReadAheadBudget>,
        view: watch::Receiver<Arc<State>>,
    ) -> Arc<Self> {
        Arc::new(Self { brokers, budget, view, queues: Mutex::default() })
    }

    pub(super) fn of(&self, queue: &TopicQueue) -> Arc<QueueFeeds> {
        let mut queues = self.queues.lock().unwrap_or_else(PoisonError::into_inner);
        queues.get(queue).and_then(Weak::upgrade).unwrap_or_else(|| {
            if queues.len().is_power_of_two() {
                queues.retain(|_, feeds| feeds.strong_count() > 0);
            }
            let feeds = Arc::default();
            queues.insert(queue.clone(), Arc::downgrade(&feeds));
            feeds
        })
    }

    /// The foremost feed that continues at a position, or a new one.
    pub(super) fn at(self: &Arc<Self>, queue: &TopicQueue, all: &Arc<QueueFeeds>, position: Position) -> Arc<Feed> {
        let mut feeds = all.lock().unwrap_or_else(PoisonError::into_inner);
        feeds.retain(|feed| feed.strong_count() > 0);
        let head = |feed: &Feed| {
            let window = feed.window.borrow();
            let serves = window.fault.is_none() && (window.ends_at(position) || window.find(position).is_some());
            (serves && !feed.wanted.is_closed()).then_some(window.head.next)
        };
        let serving = feeds.iter().rev().filter_map(Weak::upgrade).filter_map(|feed| Some((head(&feed)?, feed)));
        if let Some((_, feed)) = serving.max_by_key(|(head, _)| *head) {
            return feed;
        }
        let empty = Window { pages: VecDeque::new(), bytes: 0, head: position, end: None, problem: None, fault: None };
        let ((shown, window), (wanted, asked)) = (watch::channel(empty), watch::channel(position.next));
        let filler =
            Filler { feeds: Arc::clone(self), queue: queue.clone(), readers: Arc::downgrade(all), window: shown };
        let feed = Arc::new(Feed { window, wanted, released: Arc::default() });
        let released = Arc::clone(&feed.released);
        // A task of its own: a read that nobody polls may hold a connection that others wait for.
        tokio::task::spawn_local(async move {
            tokio::select! {
                biased;
                () = filler.window.closed() => {}
                () = filler.release_pages(&released) => {}
                () = filler.fill(asked) => {}
            }
        });
        feeds.push(Arc::downgrade(&feed));
        feed
    }
}

/// Fills the window of a feed.
struct Filler {
    feeds: Arc<Feeds>,
    queue: TopicQueue,
    readers: Weak<QueueFeeds>,
    window: watch::Sender<Window>,
}

impl Filler {
    async fn fill(&self, mut wanted: watch::Receiver<i64>) {
        let mut waits = waits();
        loop {
            let before = self.window.borrow().head;
            match self.read(&mut wanted).await {
                Err(PartitionExit::Fault(fault)) => {
                    return self
                        .window
                        .send_modify(|window| (window.pages, window.fault) = (VecDeque::new(), Some(fault)));
                }
                Err(PartitionExit::SourceUnavailable { code, why }) => self.show(RequestError::new(code, why)),
                Ok(()) | Err(_) => {}
            }
            if self.window.borrow().head != before {
                waits.succeeded();
            }
            sleep(waits.failed()).await;
        }
    }

    async fn release_pages(&self, released: &Notify) {
        loop {
            released.notified().await;
            if self.readers.strong_count() <= 1 {
                self.window.send_if_modified(|window| {
                    (window.pages, window.bytes) = (VecDeque::new(), 0);
                    false
                });
            }
        }
    }

    /// Reads with one cursor, until the instance has other connection settings.
    async fn read(&self, wanted: &mut watch::Receiver<i64>) -> Result<(), PartitionExit> {
        let version = || self.feeds.view.borrow().connection_version(&self.queue.0.instance);
        let (began, from) = (version(), self.window.borrow().head);
        let gauge = Arc::new(PartitionGauge::new(Epoch::default(), clock::now()));
        let mut pages = self.feeds.brokers.open(&self.queue, from, Arc::clone(&gauge)).await?;
        while version() == began {
            let head = self.window.borrow().head.next;
            let next = async {
                wanted.wait_for(|wanted| *wanted >= head).await.ok()?;
                pages.next().await
            };
            match timeout(TICK, next).await {
                Ok(Some(records)) => self.add(records?),
                Ok(None) => break,
                Err(_) => {
                    let condition = gauge.condition();
                    condition
                        .code
                        .zip(condition.why)
                        .into_iter()
                        .for_each(|(code, why)| self.show(RequestError::new(code, why)));
                    self.window.send_if_modified(|window| {
                        window.trim(KEPT_BYTES);
                        false
                    });
                }
            }
        }
        Ok(())
    }

    fn show(&self, problem: RequestError) {
        self.window.send_modify(|window| (window.end, window.problem) = (None, Some(problem)));
    }

    fn add(&self, Records { records, after, end }: Records) {
        let (budget, bytes) = (&self.feeds.budget, Record::total_len(&records));
        let limit = match self.readers.strong_count() {
            0 | 1 => 0,
            _ if budget.is_scarce() => FEW_BYTES,
            _ => KEPT_BYTES,
        };
        self.window.send_modify(|window| {
            let before = std::mem::replace(&mut window.head, after);
            if !records.is_empty() {
                // What is parsed takes about as much again.
                let hold = (!budget.is_scarce()).then(|| Hold::new(Arc::clone(budget), bytes.saturating_mul(2)));
                let page =
                    Page { records, bytes, before, read_at: Instant::now(), parsed: OnceLock::new(), _hold: hold };
                window.pages.push_back(Arc::new(page));
                window.bytes += bytes;
            }
            (window.end, window.problem) =
                (end, end.is_none().then(|| RequestError::new(ErrorCode::Unreachable, FROM_SLAVE)));
            window.trim(limit);
        });
    }
}
