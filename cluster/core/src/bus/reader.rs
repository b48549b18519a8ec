//! Readers: the work of one target, source or event stream, which one node owns.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::{ClosedLetters, ObjectId};
use crate::bus::{Moved, RuleId};
use crate::error_code::ErrorCode;
use crate::extension::extensions;
use crate::ids::{Epoch, NodeId, Timestamp};
use crate::name::Name;
use crate::privacy::{Reason, one_line};
use crate::topic::Endpoint;

/// An offset for each queue, by the queue's name: `broker-a/0`, or the number of a Kafka partition.
pub type Offsets = BTreeMap<String, i64>;

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum ReaderId {
    Source(Name),
    Target { rule: RuleId, target: String },
    Stream(Name),
}

impl ReaderId {
    /// The object that has its settings.
    #[must_use]
    pub fn object(&self) -> ObjectId {
        match self {
            Self::Source(name) => ObjectId::Source(name.clone()),
            Self::Target { rule, .. } => ObjectId::Rule(rule.clone()),
            Self::Stream(name) => ObjectId::Stream(name.clone()),
        }
    }
}

impl fmt::Display for ReaderId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Stream(name) => write!(formatter, "event stream {name}"),
            Self::Source(name) => write!(formatter, "source {name}"),
            Self::Target { rule, target } => write!(formatter, "target {rule}/{target}"),
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reader {
    pub owner: Option<NodeId>,
    /// Log index at which this ownership began. Reports of other ownerships are rejected.
    pub epoch: Epoch,
    /// True if the owner is asked to stop and to release the reader.
    pub revoked: bool,
    /// Log index of the last change that the owner has to restart for.
    pub revision: u64,
    pub created_at: Timestamp,
    /// A queue without a position is read from this time on.
    pub from: Timestamp,
    pub progress: Progress,
    /// Set while the reader waits for a decision.
    pub stop: Option<Stop>,
    /// Offsets ahead that are not delivered: those of a time when the rule was disabled, and those that were skipped.
    pub skips: Vec<Skip>,
    /// Ends of the queues when the rule was disabled; none while it is enabled.
    pub disabled_at: Option<Offsets>,
    /// The latest replay, finished or not.
    pub replay: Option<Replay>,
    pub extensions: ReaderExtensions,
}

extensions! {
    ReaderExtensions {
        /// The topic that its offsets refer to; none for the one that its settings name.
        701 => topic: Option<Endpoint>,
        702 => moved: Option<Arc<Moved>>,
        /// The latest times in which its rule was disabled. They replace `skips` at another instance.
        703 => disabled: Vec<Range<Timestamp>>,
        /// The event that it has retried for the longest time.
        704 => retrying: Option<Stop>,
        705 => closed_letters: Arc<ClosedLetters>,
        /// Until then, one request alone may send or discard its dead letters.
        706 => letters_locked_until: Timestamp,
        /// The last time at which it dropped an event, or found one missing.
        707 => lost_at: Option<Timestamp>,
        /// Events ahead that an operator has skipped and that become dead letters.
        801 => given_up: Vec<Stop>,
        /// Dead-letter topics that its settings no longer name, the latest first.
        920 => earlier_letters: Vec<Endpoint>,
    }
}

impl Reader {
    /// The events that an operator can retry or skip.
    #[must_use]
    pub fn undecided(&self) -> Option<&Stop> {
        self.stop.as_ref().or(self.extensions.retrying.as_ref())
    }

    /// Dead letters that were neither sent again nor discarded, also those that retention has removed.
    #[must_use]
    pub fn open_dead_letters(&self) -> u64 {
        self.progress.counts.dead_letters.saturating_sub(self.extensions.closed_letters.count)
    }

    /// True if its owner should run it.
    #[must_use]
    pub fn runs(&self) -> bool {
        !self.revoked && self.stop.is_none() && self.disabled_at.is_none()
    }

    /// Changes the names of brokers in the names of all queues and lanes.
    pub(crate) fn rename_brokers(&mut self, renamed: &BTreeMap<&str, &str>) {
        let new_name = |lane: &str| {
            let (head, number) = lane.rsplit_once('/')?;
            let (replay, broker) = head.split_at(head.rfind(':').map_or(0, |colon| colon.saturating_add(1)));
            Some(format!("{replay}{}/{number}", renamed.get(broker)?))
        };
        self.extensions.retrying = None;
        rename_keys(&mut self.progress.positions, new_name);
        self.disabled_at.iter_mut().for_each(|ends| rename_keys(ends, new_name));
        self.replay.iter_mut().for_each(|replay| rename_keys(&mut replay.spans, new_name));
        self.extensions.moved.iter_mut().for_each(|moved| rename_keys(&mut Arc::make_mut(moved).copies, new_name));
        for skip in self.skips.iter_mut().chain(self.stop.as_mut().map(|stop| &mut stop.at)) {
            skip.queue = new_name(&skip.queue).unwrap_or_else(|| std::mem::take(&mut skip.queue));
        }
    }

    /// Offset in a queue before which all copies from the other instance are done.
    #[must_use]
    pub fn copies_done(&self, queue: &str) -> Option<i64> {
        let next = |lane: &str| self.progress.positions.get(lane).map(|position| position.next);
        let Some(span) = self.extensions.moved.as_ref().and_then(|moved| moved.copies.get(queue)) else {
            return next(queue);
        };
        let among_copies = next(&Moved::lane(queue)).unwrap_or(span.start);
        if among_copies < span.end { Some(among_copies) } else { next(queue).max(Some(span.end)) }
    }

    /// Number of events that the latest replay has yet to read; none without a replay.
    #[must_use]
    pub fn replay_left(&self) -> Option<u64> {
        let replay = self.replay.as_ref()?;
        let left = |(queue, span): (&String, &Range<i64>)| {
            let next = self.progress.positions.get(&replay.lane(queue)).map_or(span.start, |position| position.next);
            u64::try_from(span.end.saturating_sub(next)).unwrap_or(0)
        };
        Some(replay.spans.iter().map(left).fold(0, u64::saturating_add))
    }
}

/// A renamed entry replaces one that has its new name already.
fn rename_keys<T>(entries: &mut BTreeMap<String, T>, new_name: impl Fn(&str) -> Option<String>) {
    let renamed: Vec<_> = entries.extract_if(.., |name, _| new_name(name).is_some()).collect();
    entries.extend(renamed.into_iter().filter_map(|(name, value)| Some((new_name(&name)?, value))));
}

/// Everything that an owner reports.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Progress {
    /// By queue, and by [`Replay::lane`].
    pub positions: BTreeMap<String, Position>,
    pub counts: Counts,
    /// Number of messages behind the positions; none if unknown.
    pub lag: Option<u64>,
    /// Set while the reader waits or retries.
    pub problem: Option<Problem>,
}

/// Everything before a position is done.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Position {
    pub next: i64,
    /// Store time of the message before `next`, if it was read. Another time there shows that the queue was replaced.
    pub stored_at: Option<Timestamp>,
}

impl Position {
    #[must_use]
    pub fn at(next: i64) -> Self {
        Self { next, stored_at: None }
    }
}

/// Totals of a target or source since its creation. After a crash, those of the last moments count again.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "EventCounts"))]
pub struct Counts {
    /// Events that the target took, or that the source stored on its bus.
    pub delivered: u64,
    /// Events that the pattern or the tag left out.
    pub filtered: u64,
    /// Attempts that failed and were repeated.
    pub retries: u64,
    /// Events that became dead letters.
    pub dead_letters: u64,
    /// Events that failed and had no place for dead letters, or that an operator skipped.
    pub dropped: u64,
    /// Events that were gone before they were read, and scheduled times that passed while no node ran.
    pub missing: u64,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Problem {
    /// Number of the error code.
    pub code: u16,
    /// Stored form of [`Self::reason`]: one line for operators, and perhaps a second one with the public form. No
    /// release has stored a line break.
    pub why: String,
    pub since: Timestamp,
}

impl Problem {
    /// First version that stores the public form. An earlier node would show both lines.
    const PUBLIC_SINCE: u16 = 9;

    /// `version` is that of the cluster.
    #[must_use]
    pub fn new(code: ErrorCode, reason: &Reason, since: Timestamp, version: u16) -> Self {
        let Reason { whole, public } = reason.map(one_line);
        let why = match public.filter(|_| code.can_quote() && version >= Self::PUBLIC_SINCE) {
            Some(public) => format!("{whole}\n{public}"),
            None => whole,
        };
        Self { code: code.number(), why, since }
    }

    #[must_use]
    pub fn reason(&self) -> Reason {
        let mut lines = self.why.split('\n').map(str::to_owned);
        let reason = Reason { whole: lines.next().unwrap_or_default(), public: lines.next() };
        ErrorCode::of_number(self.code).into_iter().fold(reason, Reason::with_code)
    }
}

/// Events that a reader cannot pass without a decision.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stop {
    pub at: Skip,
    /// Id of the event, if it could be read.
    pub event: Option<String>,
    pub problem: Problem,
}

/// Offsets of one queue, or of one lane of a replay.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Skip {
    pub queue: String,
    pub offsets: Range<i64>,
}

impl Skip {
    /// Stands for a queue that was truncated or created again while a reader was at `next`. It is empty, because the
    /// lost offsets are unknown. It lies ahead of the position, so that it is kept until the reader has left that.
    #[must_use]
    pub fn replacement(queue: &str, next: i64) -> Self {
        let ahead = next.saturating_add(1);
        Self { queue: queue.to_owned(), offsets: ahead..ahead }
    }

    #[must_use]
    pub fn is_replacement(&self) -> bool {
        self.offsets.is_empty()
    }
}

/// Delivers the events of a time span again, beside new ones.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Replay {
    /// Log index of the command that began it; set when that is applied.
    pub number: u64,
    pub from: Timestamp,
    pub until: Timestamp,
    /// Offsets of that time, by queue.
    pub spans: BTreeMap<String, Range<i64>>,
}

impl Replay {
    /// Begins the names of lanes. No broker has a `:` in its name.
    const PREFIX: &str = "replay:";

    /// Name of this replay's position in a queue.
    #[must_use]
    pub fn lane(&self, queue: &str) -> String {
        format!("{}{}:{queue}", Self::PREFIX, self.number)
    }

    /// True if a position belongs to another replay than `current`.
    #[must_use]
    pub fn is_over(lane: &str, current: Option<&Self>) -> bool {
        lane.starts_with(Self::PREFIX) && current.is_none_or(|replay| !lane.starts_with(&replay.lane("")))
    }
}
