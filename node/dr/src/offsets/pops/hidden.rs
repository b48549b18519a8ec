//! Holds back the groups that pop at a broker whose notes cannot be read.
//!
//! | the group | its offset |
//! |---|---|
//! | pulls, or is served in order | the committed one |
//! | pops, or shows no sign of either | it does not advance |
//!
//! Time proves no acknowledgement, because a consumer can extend the invisible time of a message again and again.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use causeway_rocketmq::{Client, Error};
use futures::StreamExt as _;
use serde_json::Value;
use tokio::time::Instant;

use crate::offsets::groups::Offsets;
use crate::offsets::pops::signs::{Habit, Modes, Question, told};
use crate::offsets::pops::{CONCURRENCY, not_known};

/// Time after which a group is asked about again if its offsets have changed.
const WHILE_MOVING: Duration = Duration::from_secs(30);

/// The same if they have not: an unacknowledged message can still appear as a retry.
const WHILE_RESTING: Duration = Duration::from_mins(5);

/// Maximum number of routine questions in one check, so that it ends in time.
const ROUTINE: usize = 64;

/// Reason why the pops of a broker cannot be seen.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Cause {
    /// It keeps them in RocksDB.
    RocksDb,
    /// It may have earlier ones in RocksDB.
    OpenRocksDb,
    /// It refuses to show its notes, or the setting that says where they are.
    Refused,
    Hosted,
}

impl Cause {
    pub(super) fn is_rocksdb(self) -> bool {
        matches!(self, Self::RocksDb | Self::OpenRocksDb)
    }
}

/// What happens to the target offsets of a group that may pop.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Hold {
    /// They stay where the link or an operator has put them.
    Stay,
    /// They go back to the start of each queue: committed offsets were synced while it may have popped.
    Rewind,
}

/// The state of a broker's notes, as far as it matters here.
#[derive(Debug, Clone, Copy)]
pub(super) struct Veil {
    pub(super) cause: Cause,
    pub(super) pops_by_default: bool,
    /// True if committed offsets may have been synced since the broker began to hide its pops.
    pub(super) is_late: bool,
}

/// The groups of one broker whose pops cannot be seen, by their full names.
#[derive(Debug, Default)]
pub(super) struct Hidden {
    cause: Option<Cause>,
    modes: Modes,
    ordered_at: Option<Instant>,
    groups: BTreeMap<String, Watched>,
}

#[derive(Debug, Default)]
struct Watched {
    habit: Habit,
    /// Time of the last answer, and the committed offsets then.
    asked: Option<(Instant, Offsets)>,
    /// `None` while its committed offsets count as consumed.
    hold: Option<Hold>,
    failure: Option<String>,
}

impl Watched {
    /// True if a question cannot wait. A hosted instance keeps no sign of a consumer that has left.
    fn is_urgent(&self, committed: &Offsets, cause: Cause) -> bool {
        let is_unseen = self.habit == Habit::Unknown && cause == Cause::Hosted;
        self.failure.is_some() || self.asked.as_ref().is_none_or(|(_, before)| is_unseen && before != committed)
    }

    fn due_at(&self, committed: &Offsets) -> Option<Instant> {
        let (at, before) = self.asked.as_ref()?;
        Some(*at + if before == committed { WHILE_RESTING } else { WHILE_MOVING })
    }
}

impl Hidden {
    /// Asks about the groups that are due. `groups` has their committed offsets at this broker, and is read before
    /// `now`. `is_popping` tells those that are known to pop.
    pub(super) async fn follow(
        &mut self,
        (client, broker, veil): (&Client, &str, Veil),
        groups: &BTreeMap<&String, Offsets>,
        is_popping: impl Fn(&str) -> bool,
        now: Instant,
    ) {
        self.cause = Some(veil.cause);
        self.groups.retain(|group, _| groups.contains_key(group));
        let (mut due, mut routine) = (Vec::new(), Vec::new());
        for (group, committed) in groups {
            let watched = self.groups.entry((*group).clone()).or_default();
            let known = if is_popping(group) { Habit::Pops } else { watched.habit };
            if watched.is_urgent(committed, veil.cause) {
                due.push((*group, committed, known));
            } else if let Some(at) = watched.due_at(committed).filter(|at| *at <= now) {
                routine.push((at, (*group, committed, known)));
            }
        }
        routine.sort_by_key(|(at, _)| *at);
        due.extend(routine.into_iter().take(ROUTINE).map(|(_, question)| question));
        if due.is_empty() {
            return;
        }
        let failure = self.read_modes(client, broker, veil, now).await.err().map(|error| error.to_string());
        let (modes, cause, failure) = (&self.modes, veil.cause, &failure);
        let answers = Vec::from_iter(due.into_iter().map(|(group, committed, known)| async move {
            let question = Question { client, broker, cause, modes, group, committed };
            let answer = match failure {
                Some(why) => Err(why.clone()),
                None => question.ask(known).await.map_err(|error| error.to_string()),
            };
            (group, committed, answer)
        }));
        let mut answers = futures::stream::iter(answers).buffer_unordered(CONCURRENCY);
        while let Some((group, committed, answer)) = answers.next().await {
            let Some(watched) = self.groups.get_mut(group) else { continue };
            watched.failure = answer.as_ref().err().map(|why| not_known(broker, why));
            let Ok(habit) = answer else { continue };
            let first = if veil.is_late || watched.asked.is_some() { Hold::Rewind } else { Hold::Stay };
            watched.hold = (habit != Habit::Pulls).then(|| watched.hold.unwrap_or(first));
            (watched.habit, watched.asked) = (habit, Some((now, committed.clone())));
        }
    }

    async fn read_modes(&mut self, client: &Client, broker: &str, veil: Veil, now: Instant) -> Result<(), Error> {
        if veil.cause == Cause::Hosted {
            return Ok(());
        }
        self.modes.pops_by_default = veil.pops_by_default;
        self.modes.popping = told(client.popping_groups(broker).await)?.unwrap_or_default();
        if self.ordered_at.is_none_or(|at| now >= at + WHILE_RESTING) {
            let is_ordered = |settings: &Value| settings.get("consumeMessageOrderly") == Some(&Value::Bool(true));
            let all = told(client.group_settings(broker).await)?.unwrap_or_default();
            let ordered = all.into_iter().filter(|(_, settings)| is_ordered(settings)).map(|(group, _)| group);
            (self.modes.ordered, self.ordered_at) = (BTreeSet::from_iter(ordered), Some(now));
        }
        Ok(())
    }

    /// Groups that are held back.
    pub(super) fn groups(&self) -> impl Iterator<Item = &String> {
        self.groups.iter().filter(|(_, watched)| watched.hold.is_some()).map(|(group, _)| group)
    }

    pub(super) fn hold(&self, group: &str) -> Option<Hold> {
        self.groups.get(group)?.hold
    }

    pub(super) fn note_rewound(&mut self, group: &str) {
        if let Some(Watched { hold: Some(hold), .. }) = self.groups.get_mut(group) {
            *hold = Hold::Stay;
        }
    }

    /// Reason why it is not known how a group consumes.
    pub(super) fn gap(&self, group: &str) -> Option<&str> {
        self.groups.get(group)?.failure.as_deref()
    }

    /// Reason why a group is held back.
    pub(super) fn reported(&self, broker: &str, group: &str) -> Option<String> {
        self.hold(group)?;
        let why = match self.cause? {
            Cause::RocksDb => format!("{broker} keeps acknowledgements in RocksDB (popConsumerKVServiceEnable)"),
            Cause::OpenRocksDb => format!("{broker} may have acknowledgements in RocksDB (popConsumerKVServiceInit)"),
            Cause::Refused => format!("{broker} refuses to show its settings, timer topic, revive log or retries"),
            Cause::Hosted => "a hosted instance does not show acknowledgements".to_owned(),
        };
        Some(format!("it may pop, so its offsets do not advance and a move repeats its messages: {why}"))
    }
}

#[cfg(test)]
#[path = "hidden_tests.rs"]
mod tests;
