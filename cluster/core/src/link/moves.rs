//! Records of a link's latest moves. They decide nothing.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::Link;
use crate::ids::Timestamp;
use crate::name::Name;
use crate::operation::{Operation, OperationKind, OperationStep};

/// Number of records that a link keeps.
const MAXIMUM_MOVES: usize = 8;

/// Maximum number of entries in a roll call. Further ones are only counted.
pub const MAXIMUM_LISTED: usize = 200;

/// A switchover or failover.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MoveRecord {
    pub kind: OperationKind,
    pub from: Name,
    pub to: Name,
    pub began: Timestamp,
    /// Each step with its start.
    pub steps: Vec<(OperationStep, Timestamp)>,
    /// Time since which producers can send to the new primary.
    pub opened: Option<Timestamp>,
    pub ended: Option<Timestamp>,
    /// See [`Operation::lost_seconds`].
    pub lost_seconds: Option<u64>,
    pub plan: Option<RecordedPlan>,
    pub roll_call: Option<RollCall>,
}

/// The last plan before a move. Numbers are messages, and none if they were unknown.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordedPlan {
    pub at: Timestamp,
    /// Kinds of its findings. Their texts can name objects that other users may not see.
    pub findings: Vec<String>,
    pub not_copied: Option<u64>,
    pub skipped: Option<u64>,
    pub repeated: Option<u64>,
}

/// The whereabouts of the applications that were active before a move.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RollCall {
    /// Time of its last change.
    pub at: Timestamp,
    /// True once all have had time to arrive.
    pub is_complete: bool,
    /// False if no node had watched the traffic before the move, so that silent applications are missing.
    pub knows_traffic: bool,
    /// Worst first, then the latest arrivals.
    pub entries: Vec<RollEntry>,
    /// Numbers of further entries.
    pub unlisted: BTreeMap<(Role, Presence), u32>,
}

/// The producers of a topic, or a consumer group in a topic.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Application {
    /// Name at the link's source, as shown to users.
    pub topic: String,
    pub group: Option<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RollEntry {
    pub application: Application,
    pub presence: Presence,
    /// Some addresses of its clients.
    pub hosts: Vec<String>,
    /// Time after the opening from which its silence is a fault.
    pub due_seconds: u32,
    /// Time after the opening at which it was first seen at the new primary.
    pub arrived_seconds: Option<u32>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Role {
    Producers,
    Consumers,
}

/// The whereabouts of an application after a move, worst first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Presence {
    /// It still sends to the old instance, or consumes there.
    Stayed,
    /// It should be active at the new primary by now, and is not.
    Silent,
    /// The new primary does not tell.
    Unknown,
    /// It may still be on its way.
    Awaited,
    /// It sends too seldom to be missed yet, or has nothing to consume.
    Quiet,
    /// It sends to the new primary, or consumes there.
    Arrived,
}

impl Presence {
    #[must_use]
    pub fn is_left_behind(self) -> bool {
        matches!(self, Self::Stayed | Self::Silent)
    }
}

impl Application {
    #[must_use]
    pub fn role(&self) -> Role {
        if self.group.is_some() { Role::Consumers } else { Role::Producers }
    }
}

impl RollCall {
    /// Number of entries, listed or not.
    #[must_use]
    pub fn count(&self, role: Role, presence: Presence) -> u32 {
        let listed = self.entries.iter().filter(|entry| (entry.application.role(), entry.presence) == (role, presence));
        listed.fold(self.unlisted.get(&(role, presence)).copied().unwrap_or(0), |count, _| count.saturating_add(1))
    }
}

impl Link {
    /// The latest move, if it has opened the current primary.
    #[must_use]
    pub fn last_move(&self) -> Option<&MoveRecord> {
        let last = self.extensions.moves.last().map(Arc::as_ref);
        last.filter(|record| record.opened.is_some() && record.to == self.primary)
    }

    /// The record of the operation that began then.
    pub(crate) fn move_mut(&mut self, began: Timestamp) -> Option<&mut MoveRecord> {
        self.extensions.moves.iter_mut().rfind(|record| record.began == began).map(Arc::make_mut)
    }

    /// Starts the record of an operation.
    pub(crate) fn record_move(&mut self, from: &Name, now: Timestamp) {
        self.record_step(now);
        let Some(Operation { kind, to, began, lost_seconds, .. }) = self.operation.clone() else { return };
        let (from, steps, moves) = (from.clone(), Vec::new(), &mut self.extensions.moves);
        let (opened, ended, plan, roll_call) = (None, None, None, None);
        let record = MoveRecord { kind, from, to, began, steps, opened, ended, lost_seconds, plan, roll_call };
        moves.push(Arc::new(record));
        moves.drain(..moves.len().saturating_sub(MAXIMUM_MOVES));
    }

    /// Notes the delayed messages that a failover has left to the lost instance, for as long as it has a record.
    pub(crate) fn record_undelivered(&mut self, began: Timestamp, messages: u64) {
        let recorded = Vec::from_iter(self.extensions.moves.iter().map(|record| record.began));
        self.extensions.undelivered.insert(began, messages);
        self.extensions.undelivered.retain(|began, _| recorded.contains(began));
    }

    /// Adds the current step to the latest record, or ends that.
    pub(crate) fn record_step(&mut self, now: Timestamp) {
        let last = self.extensions.moves.last_mut().filter(|record| record.ended.is_none());
        let Some(record) = last.map(Arc::make_mut) else { return };
        match self.operation.as_ref().filter(|operation| operation.began == record.began) {
            Some(Operation { step, since, .. }) if record.steps.last() == Some(&(*step, *since)) => {}
            Some(Operation { step, since, .. }) => record.steps.push((*step, *since)),
            None => record.ended = Some(now),
        }
    }
}
