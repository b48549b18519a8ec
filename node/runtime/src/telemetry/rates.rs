//! Rates and history of the last hour, per stream, in memory.
//!
//! [`RateHistory::sample`] is called about once per second. The counters of a partition restart at zero with every new
//! owner. This module sums them up to totals per stream, which never decrease during the life of the process. In an
//! overview, totals contain what the current owners had counted before the process started, and everything counted
//! since by any owner. So nodes started at different times have different totals.
//!
//! The history has one point for every ten seconds of the last hour. Memory is bounded: 360 points per stream, and only
//! for existing streams. Unknown values are `None`, never zero.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use causeway_core::error_code::ErrorCode;
use causeway_core::ids::{StreamId, Timestamp};
use causeway_core::partition::PartitionId;
use causeway_core::state::State;
use causeway_replication::gauge::PartitionFigures;

use crate::status::StatusBoard;
use crate::status::changes::StreamChanges;
use crate::status::survey::{rpo_seconds, seconds_between, survey_one};
use crate::telemetry::incidents::Incidents;
use crate::telemetry::totals::Totals;

/// Duration covered by one point of the history, in milliseconds.
pub const POINT_MILLISECONDS: i64 = 10_000;

/// Maximum number of points: one hour.
pub const MAXIMUM_POINTS: usize = 360;

/// Number of recent samples over which rates are averaged.
const RATE_SAMPLES: usize = 5;

/// Average rates of the last seconds, per second.
#[derive(Debug, Clone, Copy, PartialEq, Default)]
pub struct Rates {
    /// Messages read from the source.
    pub read_messages: f64,
    /// Messages written to the target.
    pub written_messages: f64,
    /// Bytes of stored records read from the source.
    pub read_bytes: f64,
    /// Bytes of encoded messages written to the target.
    pub written_bytes: f64,
    /// Messages written, filtered, looped or dead-lettered: the rate at which a backlog shrinks.
    pub handled_messages: f64,
}

/// Ten seconds in the history of a stream.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct RatePoint {
    /// End of the period.
    pub at: Timestamp,
    /// Average rates; none if the node did not sample the whole period.
    pub rates: Option<Rates>,
    /// Lag in messages at the end of the period.
    pub lag_messages: Option<u64>,
    /// Lag in seconds at the end of the period, of the partition with the largest lag.
    pub lag_seconds: Option<f64>,
}

/// Totals, rates and history of every stream.
#[derive(Debug, Default)]
pub struct RateHistory {
    omits_points: bool,
    inner: Mutex<Inner>,
}

#[derive(Debug, Default)]
struct Inner {
    streams: BTreeMap<StreamId, StreamHistory>,
    changes: StreamChanges,
    incidents: Incidents,
}

#[derive(Debug, Default)]
struct StreamHistory {
    totals: Totals,
    /// Sorted. A partition that is silent for a while stays, because it has not restarted its counters.
    partitions: Vec<(PartitionId, PartitionHistory)>,
    /// Number of partitions whose source queue has not ended, and the others.
    current: usize,
    ended: BTreeSet<PartitionId>,
    /// The values of every partition are known.
    is_whole: bool,
    /// The latest samples have left out its partitions, because nothing had changed.
    is_passed_over: bool,
    recent: VecDeque<(Timestamp, Flow)>,
    /// Start of the current point.
    point_start: Option<(Timestamp, Flow)>,
    /// Points that differ only in their time, as those of an idle stream, share the rest.
    points: VecDeque<(Timestamp, Arc<RatePoint>)>,
}

#[derive(Debug, Default)]
struct PartitionHistory {
    /// Last counters of the gauge, and when they began.
    seen: Totals,
    counts_since: Timestamp,
    recent: VecDeque<(Timestamp, Flow)>,
}

/// The counters behind [`Rates`], in its order.
type Flow = [u64; 5];

fn flow(totals: &Totals) -> Flow {
    let handled = [totals.filtered_messages, totals.looped_messages, totals.dead_letter_messages];
    let handled = handled.into_iter().fold(totals.written_messages, u64::saturating_add);
    [totals.read_messages, totals.written_messages, totals.read_bytes, totals.written_bytes, handled]
}

impl RateHistory {
    /// Keeps totals and rates, and no history of the last hour.
    #[must_use]
    pub fn without_points() -> Self {
        Self { omits_points: true, ..Self::default() }
    }

    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Samples the partitions of streams in which something has happened.
    /// A clock that was set back causes a gap and no false rate.
    pub fn sample(&self, view: &State, board: &StatusBoard, now: Timestamp) {
        let Inner { streams, changes, incidents } = &mut *self.lock();
        board.look_at_owners(view, now);
        let changed = changes.take(view, board);
        for &id in &changed.conditions {
            let Some(stream) = view.stream_by_id(id) else {
                streams.remove(&id);
                incidents.forget(id);
                continue;
            };
            // Each node counts its own incidents.
            if !board.is_overview() {
                incidents.look(&survey_one(view, board, stream), board);
            }
            let (ended, current): (Vec<_>, Vec<_>) =
                view.partitions_of(id).partition(|(_, partition)| partition.queue.phase.is_over());
            let history = streams.entry(id).or_default();
            (history.current, history.ended) = (current.len(), ended.into_iter().map(|(id, _)| id.clone()).collect());
        }
        for (id, stream) in streams {
            let ends_point = !self.omits_points && !stream.is_within_point(now);
            let has_changed = changed.conditions.contains(id) || changed.counters.contains(id);
            stream.is_passed_over |= !has_changed;
            if !ends_point && !has_changed {
                remember(&mut stream.recent, now, flow(&stream.totals));
                continue;
            }
            let reading = board.read();
            let running = reading.of(*id);
            if has_changed {
                stream.fill_in();
                running.iter().for_each(|(id, figures)| stream.add(id, figures, now));
            }
            let current = running.iter().filter(|(id, _)| !stream.ended.contains(id));
            let figures: Vec<&PartitionFigures> = current.map(|(_, figures)| &**figures).collect();
            let is_whole = figures.len() >= stream.current;
            if std::mem::replace(&mut stream.is_whole, is_whole) != is_whole {
                // Messages copied while the owner was silent would appear as one large rate when it reports again.
                stream.recent.clear();
                stream.point_start = None;
            }
            remember(&mut stream.recent, now, flow(&stream.totals));
            if !self.omits_points {
                stream.finish_point(&figures, now);
            }
        }
    }

    /// Totals of a stream as seen by this process, see the module. They never decrease while the stream exists.
    #[must_use]
    pub fn totals(&self, stream: StreamId) -> Option<Totals> {
        self.lock().streams.get(&stream).map(|history| history.totals)
    }

    /// Average rates of a stream over the last seconds. None before two samples, or if a partition is unknown.
    #[must_use]
    pub fn rates(&self, stream: StreamId) -> Option<Rates> {
        let inner = self.lock();
        let history = inner.streams.get(&stream).filter(|history| history.is_whole)?;
        mean(&history.recent)
    }

    /// Bytes a second that partitions write, for those of streams that write at least so many.
    #[must_use]
    pub fn busy_partitions(&self, least: f64) -> Vec<(PartitionId, f64)> {
        let (mut inner, mut busy) = (self.lock(), Vec::new());
        for stream in inner
            .streams
            .values_mut()
            .filter(|stream| mean(&stream.recent).is_none_or(|rates| rates.written_bytes >= least))
        {
            stream.fill_in();
            busy.extend(
                stream
                    .partitions
                    .iter()
                    .filter_map(|(id, partition)| Some((id.clone(), mean(&partition.recent)?.written_bytes))),
            );
        }
        busy
    }

    /// Average rates of a partition over the last seconds. None before two samples.
    #[must_use]
    pub fn partition_rates(&self, partition: &PartitionId) -> Option<Rates> {
        let mut inner = self.lock();
        let stream = inner.streams.get_mut(&partition.stream)?;
        stream.fill_in();
        mean(&stream.partitions.get(stream.position(partition).ok()?)?.1.recent)
    }

    /// History of the last hour, oldest first.
    #[must_use]
    pub fn snapshot(&self, stream: StreamId) -> Vec<RatePoint> {
        let inner = self.lock();
        let points = inner.streams.get(&stream).into_iter().flat_map(|history| &history.points);
        points.map(|(at, point)| RatePoint { at: *at, ..**point }).collect()
    }

    /// The latest lag in messages that was known in the last hour, with its time. The source still answered then.
    #[must_use]
    pub fn last_lag(&self, stream: StreamId) -> Option<(Timestamp, u64)> {
        self.lock().streams.get(&stream)?.points.iter().rev().find_map(|(at, point)| Some((*at, point.lag_messages?)))
    }

    /// Number of times that streams and partitions became blocked or faulted, by code. Codes that never occurred are
    /// missing.
    #[must_use]
    pub fn errors(&self) -> BTreeMap<ErrorCode, u64> {
        self.lock().incidents.errors()
    }

    /// Number of times that messages were found missing, removed or replaced in the source queues of a stream.
    #[must_use]
    pub fn source_gaps(&self, stream: StreamId) -> u64 {
        self.lock().incidents.source_gaps(stream)
    }

    fn lock(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl StreamHistory {
    /// Gives the partitions the samples that have left them out.
    fn fill_in(&mut self) {
        if !std::mem::take(&mut self.is_passed_over) {
            return;
        }
        for (_, PartitionHistory { recent, .. }) in &mut self.partitions {
            let Some(&(last, flow)) = recent.back() else { continue };
            self.recent.iter().filter(|(at, _)| *at > last).for_each(|(at, _)| remember(recent, *at, flow));
        }
    }

    fn is_within_point(&self, now: Timestamp) -> bool {
        self.point_start.is_some_and(|(started, _)| (0..POINT_MILLISECONDS).contains(&now.0.saturating_sub(started.0)))
    }

    fn position(&self, id: &PartitionId) -> Result<usize, usize> {
        self.partitions.binary_search_by(|(known, _)| known.cmp(id))
    }

    fn add(&mut self, id: &PartitionId, figures: &PartitionFigures, now: Timestamp) {
        let new = || PartitionHistory { counts_since: figures.counts_since, ..PartitionHistory::default() };
        let position = self.position(id).unwrap_or_else(|position| {
            self.partitions.insert(position, (id.clone(), new()));
            position
        });
        let Some((_, partition)) = self.partitions.get_mut(position) else { return };
        if partition.counts_since != figures.counts_since {
            *partition = new();
        }
        let current = Totals::of(figures);
        self.totals.add(&current.since(&partition.seen));
        partition.seen = current;
        remember(&mut partition.recent, now, flow(&current));
    }

    fn finish_point(&mut self, figures: &[&PartitionFigures], now: Timestamp) {
        let Some((started, totals)) = self.point_start else {
            self.point_start = Some((now, flow(&self.totals)));
            return;
        };
        let covered = now.0.saturating_sub(started.0);
        if self.is_within_point(now) {
            return;
        }
        // A much longer period means that the process was suspended or the clock was set, and the average would be
        // wrong.
        let believable = (0..POINT_MILLISECONDS.saturating_mul(2)).contains(&covered);
        let rates =
            if believable && self.is_whole { between((started, totals), (now, flow(&self.totals))) } else { None };
        if self.points.len() >= MAXIMUM_POINTS {
            self.points.pop_front();
        }
        let point = RatePoint {
            at: now,
            rates,
            lag_messages: lag_messages(figures).filter(|_| self.is_whole),
            lag_seconds: lag_seconds(figures, now).filter(|_| self.is_whole),
        };
        let same = self.points.back().map(|(_, last)| last).filter(|last| RatePoint { at: now, ..***last } == point);
        self.points.push_back((now, same.map_or_else(|| Arc::new(point), Arc::clone)));
        self.point_start = Some((now, flow(&self.totals)));
    }
}

/// Sum over all partitions; none without partitions, or if one is unknown.
#[must_use]
pub fn lag_messages(figures: &[&PartitionFigures]) -> Option<u64> {
    if figures.is_empty() {
        return None;
    }
    figures.iter().map(|figures| figures.lag_messages()).try_fold(0_u64, |sum, lag| Some(sum.saturating_add(lag?)))
}

/// Largest lag of a partition; none without partitions, or if one is unknown.
#[must_use]
pub fn lag_seconds(figures: &[&PartitionFigures], now: Timestamp) -> Option<f64> {
    worst(figures, |figures| figures.lag_seconds(now))
}

/// Worst value of a partition; none without partitions, or if one is unknown.
#[must_use]
pub fn worst_rpo_seconds(figures: &[&PartitionFigures], now: Timestamp) -> Option<f64> {
    worst(figures, |figures| rpo_seconds(figures, now))
}

/// Age of the oldest checkpoint; none without partitions, or if one is unknown.
#[must_use]
pub fn checkpoint_age_seconds(figures: &[&PartitionFigures], now: Timestamp) -> Option<f64> {
    worst(figures, |figures| figures.checkpoint_at.map(|at| seconds_between(at, now)))
}

/// Largest value; none without partitions, or if one is unknown.
fn worst(figures: &[&PartitionFigures], value: impl Fn(&PartitionFigures) -> Option<f64>) -> Option<f64> {
    let (first, rest) = figures.split_first()?;
    rest.iter().try_fold(value(first)?, |worst, figures| Some(worst.max(value(figures)?)))
}

fn remember(recent: &mut VecDeque<(Timestamp, Flow)>, now: Timestamp, totals: Flow) {
    match recent.back() {
        Some((last, _)) if *last == now => return,
        Some((last, _)) if *last > now => recent.clear(),
        _ => {}
    }
    if recent.len() > RATE_SAMPLES {
        recent.pop_front();
    }
    recent.reserve_exact((RATE_SAMPLES + 1).saturating_sub(recent.len()));
    recent.push_back((now, totals));
}

fn mean(recent: &VecDeque<(Timestamp, Flow)>) -> Option<Rates> {
    between(*recent.front()?, *recent.back()?)
}

fn between((start, before): (Timestamp, Flow), (end, after): (Timestamp, Flow)) -> Option<Rates> {
    let milliseconds = u64::try_from(end.0.checked_sub(start.0)?).ok().filter(|elapsed| *elapsed > 0)?;
    let seconds = Duration::from_millis(milliseconds).as_secs_f64();
    // A counter that is lower than before has restarted at zero.
    let grown = after.into_iter().zip(before).map(|(after, before)| after.checked_sub(before).unwrap_or(after));
    let mut rates = grown.map(|count| causeway_core::format::approximate(count) / seconds);
    Some(Rates {
        read_messages: rates.next()?,
        written_messages: rates.next()?,
        read_bytes: rates.next()?,
        written_bytes: rates.next()?,
        handled_messages: rates.next()?,
    })
}

#[cfg(test)]
#[path = "rates_tests.rs"]
pub(crate) mod tests;
