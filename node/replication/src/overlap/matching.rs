//! Reads all queues of two topics from their beginning, and pairs equal messages.
//!
//! Queues are read in the order in which their messages were born, so few wait for their twin. Where two queues have
//! run side by side for a page, half of the rest is skipped if they still do so there: links keep the order of a
//! queue, so a message that only one has would have shifted them for good.

use std::collections::{BTreeMap, VecDeque};
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::ops::Range;

use causeway_core::error_code::ErrorCode;
use causeway_core::ids::InstanceIdentity;
use causeway_core::overlap::Span;
use causeway_core::provenance::Kind;
use causeway_core::topic::QueueId;
use causeway_rocketmq::wire::record::Record;

use super::from_master;
use super::ranges::{Offsets, Spans};
use crate::ports::Queue;
use crate::request_error::RequestError;
use crate::transform::past::{born, provenance};
use crate::transform::rulebook::{Rulebook, Tried};

/// Number of messages per read.
const PAGE: u32 = 256;

/// Number of equal messages before and after a part that is skipped.
const ANCHOR: u8 = 16;

/// Fewest messages that are skipped. Twice as many are read at the end of a queue.
const SHORTEST_SKIP: i64 = 512;

/// Number of messages that can wait for their twin; about 30 MB.
const MOST_WAITING: usize = 200_000;

/// Number of paired messages that are remembered at least, to recognise a standby's duplicates; at most 10 MB.
const REMEMBERED: usize = 50_000;

/// Stays the same in every copy of a message.
pub(super) type Identity = [u64; 2];

/// Messages at the beginning of a queue that the other side has had.
#[derive(Clone, Copy)]
pub(super) struct Expired {
    pub(super) born_before: i64,
    pub(super) stored_before: i64,
}

/// Messages of a standby that the primary is known to have had, wherever they are in the queue.
#[derive(Clone, Copy)]
pub(super) struct Outlived {
    pub(super) primary: InstanceIdentity,
    /// Earlier ones have expired there.
    pub(super) born_before: i64,
    /// A switchover has copied those that were produced here before this time.
    pub(super) drained_at: i64,
}

impl Outlived {
    fn covers(&self, record: &Record) -> bool {
        let copy = provenance(record);
        born(record) < self.born_before
            && copy.map_or(record.store_timestamp < self.drained_at, |copy| {
                copy.kind == Kind::Copy && copy.chain.last() == Some(&self.primary)
            })
    }
}

fn is_plain_copy(record: &Record) -> bool {
    provenance(record).is_some_and(|copy| copy.kind == Kind::Copy)
}

/// One queue, and what was found in it.
pub(super) struct Scan<Q> {
    is_primary: bool,
    id: QueueId,
    pub(super) queue: Q,
    pub(super) offsets: Range<i64>,
    /// Born timestamp of its first message.
    pub(super) oldest: Option<i64>,
    /// None once a later message was read.
    pub(super) expired: Option<Expired>,
    /// From this offset on, messages are copied although they have expired at the other side.
    pub(super) needed_from: i64,
    pub(super) outlived: Option<Outlived>,
    /// The other side has had the copies that were stored here from this time on.
    pub(super) passed_on_since: Option<i64>,
    /// Messages that were produced here before this time are not to be copied.
    pub(super) produced_since: i64,
    /// Messages that the other side has, or is not to get.
    pub(super) held: Offsets,
    pub(super) spans: Spans,
    next: i64,
    /// Typical born timestamp of the last page.
    born: i64,
    /// Offset after the last message that passed the filter.
    selected_to: i64,
    /// Offset after the last message with a twin.
    matched_to: i64,
    run: Option<Run>,
    /// True until a page ends in a message that is to be copied unless it has a twin.
    may_exclude: bool,
    /// Offset before which the queues are known to part.
    parts_before: Option<i64>,
}

/// The latest messages of a queue that are in another one in the same order.
#[derive(Clone, Copy)]
struct Run {
    twin: usize,
    /// Offsets after them, here and there.
    ends: [i64; 2],
    length: u64,
}

/// Messages of a scan.
#[derive(Clone)]
struct Place {
    scan: usize,
    offsets: Range<i64>,
    /// Start of the filtered messages before them, which count as held, so that held ranges have no holes.
    covers_from: i64,
}

impl<Q: Queue> Scan<Q> {
    pub(super) async fn open(is_primary: bool, queue: Q, id: QueueId) -> Result<Self, RequestError> {
        let bounds = queue.bounds().await?;
        let (offsets, next) = (bounds.minimum..bounds.maximum.max(bounds.minimum), bounds.minimum);
        let oldest =
            if offsets.is_empty() { None } else { from_master(&queue, next, 1).await?.records.first().map(born) };
        Ok(Self::new(is_primary, queue, id, offsets, oldest))
    }

    pub(super) fn new(is_primary: bool, queue: Q, id: QueueId, offsets: Range<i64>, oldest: Option<i64>) -> Self {
        let next = offsets.start;
        Self {
            is_primary,
            id,
            queue,
            offsets,
            oldest,
            expired: None,
            needed_from: i64::MAX,
            outlived: None,
            passed_on_since: None,
            produced_since: 0,
            held: Offsets::default(),
            spans: Spans::default(),
            next,
            born: oldest.unwrap_or(0),
            selected_to: next,
            matched_to: next,
            run: None,
            may_exclude: true,
            parts_before: None,
        }
    }

    /// Holds the messages at these offsets, unless the queue has others there by now or does not return them.
    pub(super) async fn hold_failed(&mut self, failed: &BTreeMap<i64, Identity>) {
        let mut next = self.offsets.start;
        while let Some((&first, _)) = failed.range(next..).next().filter(|(first, _)| **first < self.offsets.end) {
            let last = failed.range(..first.saturating_add(PAGE.into())).next_back().map_or(first, |(last, _)| *last);
            let count = u32::try_from(last - first + 1).unwrap_or(1);
            let Ok(read) = from_master(&self.queue, first, count).await else { return };
            next = first.saturating_add(1);
            for record in &read.records {
                let (offset, behind) = (record.queue_offset, record.queue_offset.saturating_add(1));
                if self.offsets.contains(&offset) && failed.get(&offset) == Some(&identity(record, true)) {
                    self.held.insert(offset..behind);
                }
                next = next.max(behind);
            }
        }
    }

    fn is_done(&self) -> bool {
        self.next >= self.offsets.end
    }

    async fn read_page(&mut self) -> Result<Vec<Record>, RequestError> {
        let mut read = from_master(&self.queue, self.next, PAGE).await?;
        let behind = read.records.last().map_or(read.bounds.minimum, |last| last.queue_offset.saturating_add(1));
        if behind <= self.next {
            let why = format!("queue {} does not return the message at offset {}", self.id, self.next);
            return Err(RequestError::new(ErrorCode::InstanceRefused, why));
        }
        read.records.retain(|record| (self.next..self.offsets.end).contains(&record.queue_offset));
        self.held.insert(self.offsets.start..read.bounds.minimum.min(self.offsets.end));
        // The median ignores producers with wrong clocks, and delayed messages.
        let mut times = Vec::from_iter(read.records.iter().map(born));
        times.sort_unstable();
        (self.next, self.born) = (behind, times.get(times.len() / 2).copied().unwrap_or(self.born));
        Ok(read.records)
    }

    /// Notes where the other side has some messages.
    fn hold(&mut self, here: &Place, queue: &QueueId, target: Range<i64>) {
        let source = here.offsets.clone();
        self.held.insert(here.covers_from..source.end);
        self.spans.push(Span { is_in_order: source.end - source.start == 1, source, queue: queue.clone(), target });
    }

    fn exclude_if_unwanted(&mut self, record: &Record) {
        self.expired = self
            .expired
            .filter(|_| record.queue_offset < self.needed_from)
            .filter(|limit| born(record) < limit.born_before && record.store_timestamp < limit.stored_before);
        let is_unwanted = self.expired.is_some()
            || self.outlived.is_some_and(|outlived| outlived.covers(record))
            || self.passed_on_since.is_some_and(|since| since <= record.store_timestamp && is_plain_copy(record))
            || (record.store_timestamp < self.produced_since && provenance(record).is_none());
        self.may_exclude = is_unwanted || self.outlived.is_some() || self.passed_on_since.is_some();
        if is_unwanted {
            self.held.insert(record.queue_offset..record.queue_offset.saturating_add(1));
        }
    }
}

pub(super) struct Matching<Q> {
    scans: Vec<Scan<Q>>,
    /// Rules of the streams with a filter, by whether they read the primary.
    pub(super) filters: BTreeMap<bool, Rulebook>,
    keeps_bodies: bool,
    /// Messages without a twin so far, by whether the primary has them, their identity, and the order of reading.
    waiting: BTreeMap<(bool, Identity, u64), Place>,
    /// Their keys in the order of reading. Includes some that are gone.
    arrivals: VecDeque<(bool, Identity, u64)>,
    /// The primary's messages that have found their twin: the latest, and those before them.
    paired: [BTreeMap<Identity, Place>; 2],
    read: u64,
    /// True if a message was given up although its twin may follow.
    pub(super) has_forgotten: bool,
}

impl<Q: Queue> Matching<Q> {
    pub(super) fn new(scans: Vec<Scan<Q>>, keeps_bodies: bool) -> Self {
        let (filters, waiting, arrivals, paired) = Default::default();
        Self { scans, filters, keeps_bodies, waiting, arrivals, paired, read: 0, has_forgotten: false }
    }

    pub(super) fn scan(&self, is_primary: bool, id: &QueueId) -> Result<&Scan<Q>, RequestError> {
        self.scans.iter().find(|scan| scan.is_primary == is_primary && scan.id == *id).ok_or_else(|| not_opened(id))
    }

    pub(super) fn scan_mut(&mut self, is_primary: bool, id: &QueueId) -> Result<&mut Scan<Q>, RequestError> {
        self.scans.iter_mut().find(|scan| scan.is_primary == is_primary && scan.id == *id).ok_or_else(|| not_opened(id))
    }

    pub(super) async fn run(&mut self) -> Result<(), RequestError> {
        while let Some(index) = self.next_scan() {
            let Some(scan) = self.scans.get_mut(index) else { break };
            let (records, is_primary) = (scan.read_page().await?, scan.is_primary);
            let may_follow = self.has_unread(!is_primary);
            records.iter().for_each(|record| self.see(index, record, may_follow));
            self.skip_ahead(index).await?;
        }
        Ok(())
    }

    fn has_unread(&self, is_primary: bool) -> bool {
        self.scans.iter().any(|scan| scan.is_primary == is_primary && !scan.is_done())
    }

    /// The queue with the oldest messages that could change the result.
    fn next_scan(&self) -> Option<usize> {
        let [standby, primary] = [false, true].map(|side| {
            self.has_unread(side)
                || self.waiting.range((side, [0; 2], 0)..).next().is_some_and(|(key, _)| key.0 == side)
        });
        let primary = primary || self.paired.iter().any(|paired| !paired.is_empty());
        let matters =
            |scan: &Scan<Q>| !scan.is_done() && (scan.may_exclude || if scan.is_primary { standby } else { primary });
        let open = self.scans.iter().enumerate().filter(|(_, scan)| matters(scan));
        open.min_by_key(|(_, scan)| (scan.born, scan.next - scan.matched_to)).map(|(index, _)| index)
    }

    /// Pairs a message with the first equal one that waits. `may_follow` is false if the other side is read to its end.
    fn see(&mut self, index: usize, record: &Record, may_follow: bool) {
        let Some(scan) = self.scans.get_mut(index) else { return };
        let (side, identity, offset) = (scan.is_primary, identity(record, self.keeps_bodies), record.queue_offset);
        scan.exclude_if_unwanted(record);
        // Offsets that the broker has left out are not covered.
        let place = Place {
            scan: index,
            offsets: offset..offset.saturating_add(1),
            covers_from: if self.filters.contains_key(&side) { scan.selected_to } else { offset },
        };
        if !self.filters.get(&side).is_some_and(|rules| matches!(rules.try_on(record), Tried::LeftOut)) {
            scan.selected_to = place.offsets.end;
        }
        let key = self.waiting.range((!side, identity, 0)..=(!side, identity, u64::MAX)).next().map(|(key, _)| *key);
        if let Some(twin) = key.and_then(|key| self.waiting.remove(&key)) {
            self.join(&place, &twin);
            // Without a key, equal messages can be different ones.
            if record.property("UNIQ_KEY").is_some() {
                self.remember(identity, if side { place } else { twin });
            }
            return;
        }
        if !side && let Some(original) = self.paired.iter().find_map(|paired| paired.get(&identity)) {
            hold_duplicate(&mut self.scans, &place, original);
        }
        if may_follow {
            self.read += 1;
            self.waiting.insert((side, identity, self.read), place);
            self.arrivals.push_back((side, identity, self.read));
            self.make_room();
        }
    }

    /// Notes a paired message of the primary. Its duplicates at the standby go on waiting, since it may have some too.
    fn remember(&mut self, identity: Identity, original: Place) {
        let [latest, earlier] = &mut self.paired;
        if latest.contains_key(&identity) {
            return;
        }
        for (_, duplicate) in self.waiting.range((false, identity, 0)..=(false, identity, u64::MAX)) {
            hold_duplicate(&mut self.scans, duplicate, &original);
        }
        latest.insert(identity, original);
        if latest.len() == REMEMBERED {
            *earlier = std::mem::take(latest);
        }
    }

    fn make_room(&mut self) {
        if self.arrivals.len() > 2 * self.waiting.len() + usize::from(u16::MAX) {
            self.arrivals.retain(|key| self.waiting.contains_key(key));
        }
        while self.waiting.len() > MOST_WAITING
            && let Some(key) = self.arrivals.pop_front()
        {
            let Some(Place { scan, offsets, .. }) = self.waiting.remove(&key) else { continue };
            self.has_forgotten |=
                self.scans.get(scan).is_some_and(|scan| scan.held.first_gap(offsets.start) == offsets.start);
        }
    }

    /// Notes that two ranges have the same messages.
    fn join(&mut self, one: &Place, other: &Place) {
        for (here, there) in [(one, other), (other, one)] {
            let Ok([scan, twin]) = self.scans.get_disjoint_mut([here.scan, there.scan]) else { return };
            let (source, target) = (here.offsets.clone(), there.offsets.clone());
            let before = scan.run.filter(|run| run.twin == there.scan && run.ends == [source.start, target.start]);
            scan.run = Some(Run {
                twin: there.scan,
                ends: [source.end, target.end],
                length: before.map_or(0, |run| run.length) + 1,
            });
            scan.matched_to = scan.matched_to.max(source.end);
            scan.hold(here, &twin.id, target);
        }
    }

    /// Skips parts in which a queue runs beside another one.
    async fn skip_ahead(&mut self, index: usize) -> Result<(), RequestError> {
        let mut has_skipped = None;
        while let Some(Run { twin, ends: [here, there], .. }) =
            self.scans.get(index).and_then(|scan| scan.run).filter(|run| run.length >= ANCHOR.into())
        {
            let Ok([one, other]) = self.scans.get_disjoint_mut([index, twin]) else { break };
            let rest = |scan: &Scan<Q>, from: i64| {
                scan.parts_before.filter(|end| *end > from).unwrap_or(scan.offsets.end) - from
            };
            let length = rest(one, here).min(rest(other, there)) / 2;
            let is_latest =
                [one.matched_to, other.matched_to] == [here, there] && (one.next == here || other.next == there);
            if length < SHORTEST_SKIP || !is_latest || one.next > here + length || other.next > there + length {
                break;
            }
            let [ours, theirs] =
                [anchor(&one.queue, here + length).await?, anchor(&other.queue, there + length).await?];
            let is_equal = |(ours, theirs)| identity(ours, self.keeps_bodies) == identity(theirs, self.keeps_bodies);
            let Some(first) = ours.first().filter(|_| !theirs.is_empty() && ours.iter().zip(&theirs).all(is_equal))
            else {
                one.parts_before = Some(here + length);
                continue;
            };
            for (scan, next) in [(one, here + length), (other, there + length)] {
                (scan.next, scan.selected_to, scan.born) = (next, next, born(first));
            }
            let place = |scan, from: i64| Place { scan, offsets: from..from + length, covers_from: from };
            self.join(&place(index, here), &place(twin, there));
            has_skipped.get_or_insert([(index, here), (twin, there)]);
        }
        if let Some(starts) = has_skipped {
            self.waiting.retain(|_, place| {
                !starts.iter().any(|(scan, from)| place.scan == *scan && place.offsets.start >= *from)
            });
        }
        Ok(())
    }
}

/// Keeps a message that a standby has twice from being copied to a primary that has it once.
fn hold_duplicate<Q: Queue>(scans: &mut [Scan<Q>], duplicate: &Place, original: &Place) {
    if let Ok([standby, primary]) = scans.get_disjoint_mut([duplicate.scan, original.scan]) {
        standby.hold(duplicate, &primary.id, original.offsets.clone());
    }
}

/// A few messages from an offset on; none if the broker begins elsewhere.
async fn anchor<Q: Queue>(queue: &Q, offset: i64) -> Result<Vec<Record>, RequestError> {
    let records = from_master(queue, offset, ANCHOR.into()).await?.records;
    Ok((offset..)
        .zip(records)
        .take_while(|(offset, record)| record.queue_offset == *offset)
        .map(|(_, record)| record)
        .collect())
}

fn not_opened(id: &QueueId) -> RequestError {
    RequestError::new(ErrorCode::Internal, format!("queue {id} is not part of the comparison"))
}

pub(super) fn identity(record: &Record, keeps_bodies: bool) -> Identity {
    let body = keeps_bodies.then(|| (record.body_crc, record.body.len(), record.property("KEYS")));
    let parts = (record.property("UNIQ_KEY"), born(record), body);
    [0_u8, 1].map(|salt| {
        let mut hasher = DefaultHasher::new();
        (salt, parts).hash(&mut hasher);
        hasher.finish()
    })
}
