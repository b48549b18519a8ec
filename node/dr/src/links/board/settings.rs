//! Types with which the board remembers comparisons of settings.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::Range;
use std::sync::{Mutex, MutexGuard, PoisonError};

use causeway_api::drift::Kind;
use causeway_core::ids::StreamId;
use causeway_core::state::State;
use causeway_replication::message_kinds::Kinds;
use causeway_rocketmq::Queue;
use tokio::time::Instant;

/// A setting of one topic, group or user.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Setting {
    pub kind: Kind,
    /// Name of the topic, group or user at the link's source, without namespace.
    pub of: String,
    /// Name of the setting at the brokers. `exists` stands for the topic, group or user itself. For a policy, the
    /// resource as the standby names it.
    pub name: String,
}

impl fmt::Display for Setting {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = match self.kind {
            Kind::Topic => "topic",
            Kind::Group => "group",
            Kind::User => "user",
            Kind::Policy => "policy",
        };
        write!(formatter, "{kind} {} {}", self.of, self.name)
    }
}

/// Extent of a comparison.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Scope {
    /// Topics and consumer groups.
    Settings,
    /// Users and their rights as well.
    SettingsAndUsers,
}

#[derive(Debug, Default)]
pub(crate) struct Seen {
    pub(crate) kinds: Kinds,
    pub(crate) offsets: Vec<(Queue, Range<i64>)>,
    pub(crate) sampled: Option<Instant>,
}

/// Kinds of messages that this node has seen.
#[derive(Debug, Default)]
pub(crate) struct Traffic(Mutex<BTreeMap<StreamId, Seen>>);

impl Traffic {
    pub(crate) fn seen(&self) -> MutexGuard<'_, BTreeMap<StreamId, Seen>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Drops deleted streams.
    pub(crate) fn keep_current(&self, view: &State) {
        let mut seen = self.seen();
        if !seen.is_empty() {
            let ids: BTreeSet<StreamId> = view.streams.values().map(|stream| stream.id).collect();
            seen.retain(|id, _| ids.contains(id));
        }
    }
}
