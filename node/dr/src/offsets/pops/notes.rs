//! Reads the notes of one broker about pops and acknowledgements, continuing where the last check ended.
//!
//! The first check reads the notes of the last [`BEFORE`]. It misses pops with a longer invisible time. Consumers that
//! need long usually extend that time repeatedly, though, and each extension is noted. Messages in a retry topic are
//! found regardless of when they were popped.
//!
//! If there are too many notes, only groups that pop are affected, because these are known even then.

mod retries;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use causeway_core::error_code::ErrorCode;
use causeway_core::link::GroupTopic;
use causeway_core::topic::QueueId;
use causeway_replication::clock;
use causeway_replication::request_error::RequestError;
use causeway_replication::topic_name::RETRY_PREFIX;
use causeway_rocketmq::wire::pop::{CHECK_POINTS, NOTES, Noted, PopNote, REVIVE_GROUP, TIMER_TOPIC, Unreadable};
use causeway_rocketmq::wire::record::Record;
use causeway_rocketmq::{Client, Error, Queue, Subscription};

use self::retries::{Retries, own_retries};
use crate::offsets::groups::{Offsets, TopicQueue};
use crate::offsets::pops::hidden::{Cause, Veil};
use crate::offsets::pops::ledger::Ledger;
use crate::offsets::pops::log::{Log, Lost, Pass, together};
use crate::offsets::pops::settings::Settings;
use crate::offsets::pops::{Committed, at_broker, not_known};

/// Age of the oldest notes that the first check reads, in ms.
const BEFORE: i64 = 600_000;

/// Maximum number of pops, and of messages that wait for a retry, in memory. Limits them to about 100 MiB.
const MAXIMUM: usize = if cfg!(test) { 50 } else { 200_000 };

/// Delay of the first check after the groups' offsets were read. By then, the notes of earlier pops are visible.
const SHOWING: Duration = if cfg!(test) { Duration::ZERO } else { Duration::from_secs(1) };

/// State of one broker, and the offsets to continue at.
#[derive(Debug, Default)]
pub(super) struct Notes {
    ledger: Ledger,
    /// Log with waiting notes, and the time of the oldest one that is read; `None` before the first check.
    timer: Option<(Log, i64)>,
    /// Queues of the revive log that the notes are moved to: the log's name by queue number.
    due: BTreeMap<u32, String>,
    /// Those of them that are read.
    revive: BTreeMap<u32, Log>,
    /// Retry topics with waiting messages.
    retries: BTreeMap<GroupTopic, Retries>,
    /// First offset never popped in each retry topic, at the last check.
    retried: BTreeMap<GroupTopic, i64>,
    /// True once a check has completed.
    is_begun: bool,
    settings: Settings,
    /// True if the last check read all waiting notes, so that the groups that pop are known.
    knows_groups: bool,
    /// Time to start over, in ms since 1970. Set if there were too many notes; these are expired by then.
    anew_at: Option<i64>,
    gap: Option<Gap>,
    /// Committed offsets of groups that pop, at the last check.
    before: Committed,
    acknowledged: Committed,
    /// Topics with a message that waits for a retry and whose original offset is unknown.
    unknown: BTreeSet<GroupTopic>,
}

/// Failure of the last check.
#[derive(Debug)]
struct Gap {
    why: String,
    /// True if Causeway lacks a right. That does not pass, so the groups count as hidden.
    is_refused: bool,
    /// Affected groups; `None` if it may be any.
    groups: Option<BTreeSet<String>>,
}

/// Reason why reading notes stopped.
enum Stop {
    Failed(RequestError),
    Lost,
}

impl From<Lost> for Stop {
    fn from(_: Lost) -> Self {
        Self::Lost
    }
}

impl<E: Into<RequestError>> From<E> for Stop {
    fn from(error: E) -> Self {
        Self::Failed(error.into())
    }
}

impl Notes {
    /// Reads all new notes, and computes the acknowledged offsets of groups. After a failure, [`Self::gap`] returns the
    /// reason, and the notes read so far are kept.
    pub(super) async fn follow(&mut self, client: &Client, broker: &str, committed: &Committed) {
        self.knows_groups = false;
        let followed = self.read_on(client, broker, committed).await;
        // Updated after a failure as well: the next check starts with the notes of messages that are popped by now.
        self.retried = own_retries(broker, committed).map(|(_, place, offset)| (place, offset)).collect();
        self.gap = followed.err().map(|RequestError { why, code }| {
            let (why, is_refused) = (not_known(broker, &why), code == ErrorCode::InstanceDenied);
            // Only groups that pop have such retry topics.
            let retrying = own_retries(broker, committed).map(|(_, place, _)| place.group);
            let groups = || self.ledger.groups().iter().cloned().chain(retrying).collect();
            Gap { why, is_refused, groups: self.knows_groups.then(groups) }
        });
    }

    /// Reason why a group's acknowledged offsets are unknown; `None` if they are known or the group does not pop.
    pub(super) fn gap(&self, group: &str) -> Option<&str> {
        self.gap_of(group).filter(|gap| !gap.is_refused).map(|gap| gap.why.as_str())
    }

    fn gap_of(&self, group: &str) -> Option<&Gap> {
        self.gap.as_ref().filter(|gap| gap.groups.as_ref().is_none_or(|groups| groups.contains(group)))
    }

    pub(super) fn has_gap(&self) -> bool {
        self.gap.as_ref().is_some_and(|gap| !gap.is_refused)
    }

    /// True if the last check failed before it knew which groups pop.
    pub(super) fn has_failed(&self) -> bool {
        self.gap.as_ref().is_some_and(|gap| !gap.is_refused && gap.groups.is_none())
    }

    /// Reason why the notes may not show all pops; `None` if they do.
    pub(super) fn veil(&self) -> Option<Veil> {
        let is_refused = self.gap.as_ref().is_some_and(|gap| gap.is_refused);
        self.settings.veil(self.settings.cause().or(is_refused.then_some(Cause::Refused)))
    }

    /// True if the notes show all pops of a group, if it has any.
    pub(super) fn shows(&self, group: &str) -> bool {
        self.timer.is_some()
            && self.gap_of(group).is_none()
            && (self.settings.cause().is_none() || self.has_popped(group))
    }

    pub(super) fn has_popped(&self, group: &str) -> bool {
        self.ledger.groups().contains(group)
    }

    /// Groups that pop.
    pub(super) fn groups(&self) -> impl Iterator<Item = &String> {
        self.ledger.groups().iter().chain(self.unknown.iter().map(|place| &place.group))
    }

    async fn read_on(&mut self, client: &Client, broker: &str, committed: &Committed) -> Result<(), RequestError> {
        if self.anew_at.is_some_and(|at| at <= clock::now().0) {
            *self = Self::default();
        }
        match client.route(TIMER_TOPIC).await {
            Ok(route) if route.broker(broker).is_some() => {}
            // Releases before 5.0 do not support pops.
            Ok(_) | Err(Error::TopicMissing { .. }) => {
                *self = Self::default();
                return Ok(());
            }
            Err(error) => return Err(error.into()),
        }
        self.settings.refresh(client, broker).await?;
        if self.settings.has_rocksdb() {
            *self = Self { settings: std::mem::take(&mut self.settings), ..Self::default() };
            return Ok(());
        }
        if !self.is_begun && !self.gap.as_ref().is_some_and(|gap| gap.is_refused) {
            tokio::time::sleep(SHOWING).await;
        }
        // Messages that the broker finished long ago only show in the second round.
        let rounds = if self.is_begun { 1 } else { 2 };
        for _ in 0..rounds {
            match self.read(client, broker, committed).await {
                Ok(()) => {}
                Err(Stop::Failed(failure)) => return Err(failure),
                Err(Stop::Lost) => {
                    *self = Self::default();
                    return Err(RequestError::new(
                        ErrorCode::Unavailable,
                        "it lost some of its notes: they are read anew",
                    ));
                }
            }
        }
        self.is_begun = true;
        self.conclude(broker, committed);
        Ok(())
    }

    /// Offsets before which a group that pops has acknowledged everything.
    pub(super) fn acknowledged(&self, group: &str) -> Option<&Offsets> {
        self.acknowledged.get(group)
    }

    /// True if a group has an unacknowledged message of a topic and its offset is unknown.
    pub(super) fn is_unknown(&self, group: &str, topic: &str) -> bool {
        self.unknown.iter().any(|place| place.group == group && place.topic == topic)
    }

    /// Unacknowledged messages of a group: their number and the time of the pop.
    pub(super) fn in_hand(&self, group: &str) -> impl Iterator<Item = (usize, i64)> {
        let of_group = self.ledger.of_group(group).filter(|(pop, ..)| !pop.topic.starts_with(RETRY_PREFIX));
        of_group.map(|(pop, _, count)| (count, pop.at))
    }

    async fn read(&mut self, client: &Client, broker: &str, committed: &Committed) -> Result<(), Stop> {
        self.read_notes(client, broker).await?;
        self.read_revive_log(client, broker).await?;
        // Messages that were marked as revived in earlier rounds are certainly in retry topics by now.
        self.read_retries(client, broker, committed).await?;
        self.ledger.settle_copies();
        for (place, offset) in committed.get(REVIVE_GROUP).into_iter().flatten() {
            if place.queue.broker == broker {
                self.ledger.revive(place.queue.queue, *offset);
            }
        }
        Ok(())
    }

    async fn read_notes(&mut self, client: &Client, broker: &str) -> Result<(), Stop> {
        self.knows_groups = false;
        if self.timer.is_none() {
            let queue = Queue { topic: TIMER_TOPIC.into(), broker: broker.into(), id: 0 };
            let since = clock::now().0.saturating_add(client.clock_ahead(broker).await?).saturating_sub(BEFORE);
            self.timer = Some((Log::since(client, queue, since).await?, since));
        }
        let notes = Subscription::Tags(NOTES.to_owned());
        let mut pass = Pass::default();
        while let Some((log, _)) = &mut self.timer {
            let (noted, left) = log.read(client, Some(&notes), Noted::of).await?;
            let is_further = pass.advance(log, left)?;
            for Noted { note, log, log_queue, .. } in noted {
                self.ledger.note(note);
                self.due.entry(log_queue).or_insert(log);
            }
            self.keep_room();
            if !is_further {
                break;
            }
        }
        self.knows_groups = true;
        self.expect_whole()
    }

    /// Drops all pops if there are too many, until they are expired. If only some were dropped, nothing would show when
    /// the groups have finished them.
    fn keep_room(&mut self) {
        if self.ledger.len() > MAXIMUM {
            self.ledger.close();
            self.anew_at = Some(clock::now().0.saturating_add(BEFORE));
        }
    }

    fn expect_whole(&self) -> Result<(), Stop> {
        if self.anew_at.is_some() { Err(too_many()) } else { Ok(()) }
    }

    async fn read_revive_log(&mut self, client: &Client, broker: &str) -> Result<(), Stop> {
        let Some((_, since)) = self.timer else { return Ok(()) };
        for (id, log) in &self.due {
            if self.revive.contains_key(id) {
                continue;
            }
            let queue = Queue { topic: log.as_str().into(), broker: broker.into(), id: *id };
            let log = Log::since(client, queue, since).await?;
            self.revive.insert(*id, log);
        }
        let check_points = Subscription::Tags(CHECK_POINTS.to_owned());
        let mut behind = passes(self.revive.keys());
        while !behind.is_empty() {
            let logs = self.revive.iter().filter(|(queue, _)| behind.contains_key(queue));
            let readings = together(client, logs, Some(&check_points), noted_at).await;
            // Read again, because notes move from there to this log: each check point read here is known by now, or
            // acknowledged.
            self.read_notes(client, broker).await?;
            for (queue, reading) in readings {
                let (noted, left) = reading?;
                for (offset, Noted { note, is_timed, .. }) in noted {
                    let PopNote::CheckPoint { pop, invisible_ms, .. } = &note else { continue };
                    let (pop, invisible_ms) = (pop.clone(), *invisible_ms);
                    if !is_timed {
                        self.ledger.note(note);
                    }
                    self.ledger.is_due((queue, offset), pop, invisible_ms);
                }
                let reader = behind.get_mut(&queue).zip(self.revive.get_mut(&queue));
                if !reader.map_or(Ok(false), |(pass, log)| pass.advance(log, left))? {
                    behind.remove(&queue);
                }
            }
            self.keep_room();
            self.expect_whole()?;
        }
        Ok(())
    }

    /// Computes the acknowledged offsets. Also considers the offsets committed at the last check, because a pop may be
    /// committed just before its note is visible.
    fn conclude(&mut self, broker: &str, committed: &Committed) {
        let before = std::mem::take(&mut self.before);
        self.acknowledged.clear();
        for group in self.ledger.groups() {
            let Some(offsets) = committed.get(group) else { continue };
            let own = at_broker(offsets, broker);
            let mut acknowledged = own.clone();
            let mut lower = |place: &TopicQueue, to: i64| {
                if let Some(offset) = acknowledged.get_mut(place) {
                    *offset = to.min(*offset);
                }
            };
            before.get(group).into_iter().flatten().for_each(|(place, offset)| lower(place, *offset));
            for (pop, first, _) in self.ledger.of_group(group) {
                let queue = QueueId { broker: broker.to_owned(), queue: pop.queue };
                lower(&TopicQueue { topic: pop.topic.clone(), queue }, first);
            }
            self.acknowledged.insert(group.clone(), acknowledged);
            self.before.insert(group.clone(), own);
        }
    }
}

/// A note of the revive log with its offset.
fn noted_at(record: &Record) -> Result<Option<(i64, Noted)>, Unreadable> {
    Ok(Noted::of(record)?.map(|noted| (record.queue_offset, noted)))
}

/// Begins a pass for each log.
fn passes<'a, K: Clone + Ord + 'a>(logs: impl Iterator<Item = &'a K>) -> BTreeMap<K, Pass> {
    logs.map(|log| (log.clone(), Pass::default())).collect()
}

fn too_many() -> Stop {
    let why = format!("there are, or were lately, more than {MAXIMUM} notes of messages that are not acknowledged");
    Stop::Failed(RequestError::new(ErrorCode::Unavailable, why))
}

#[cfg(test)]
#[path = "notes_tests.rs"]
mod tests;
