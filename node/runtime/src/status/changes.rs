//! Finds the streams in which something has happened, so that only these need a survey.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use causeway_core::ids::StreamId;
use causeway_core::state::State;
use causeway_replication::gauge::GaugeChanges;

use super::StatusBoard;

/// Number of streams that count as changed at each call, in turns. A condition can also change with time alone.
pub const IN_TURN: usize = 32;

/// Shared between the board of a node and its overview.
#[derive(Debug, Default)]
pub(super) struct ByStream(Mutex<BTreeMap<StreamId, Arc<GaugeChanges>>>);

impl ByStream {
    pub(super) fn of(&self, stream: StreamId) -> Arc<GaugeChanges> {
        Arc::clone(self.lock().entry(stream).or_default())
    }

    pub(super) fn note(&self, stream: StreamId, note: fn(&GaugeChanges)) {
        if let Some(changes) = self.lock().get(&stream) {
            note(changes);
        }
    }

    pub(super) fn note_all(&self) {
        self.lock().values().for_each(|changes| changes.note_condition());
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<StreamId, Arc<GaugeChanges>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// What one reader of a board has seen.
#[derive(Debug, Default)]
pub struct StreamChanges {
    seen: State,
    streams: BTreeMap<StreamId, Seen>,
    turn: usize,
}

#[derive(Debug)]
struct Seen {
    changes: Arc<GaugeChanges>,
    conditions: u64,
    counters: u64,
}

#[derive(Debug, Default)]
pub struct Changed {
    /// Streams that are new or deleted, or in which a state, its code or its start may differ.
    pub conditions: BTreeSet<StreamId>,
    pub counters: BTreeSet<StreamId>,
}

impl StreamChanges {
    /// Changes since the last call.
    pub fn take(&mut self, view: &State, board: &StatusBoard) -> Changed {
        let mut changed = Changed { conditions: view.streams_changed_since(&self.seen), ..Changed::default() };
        for change in view.streams.changes_since(&self.seen.streams) {
            let [before, now] = [change.before, change.now].map(|stream| Some(stream?.id));
            if let Some(gone) = before.filter(|_| before != now) {
                self.streams.remove(&gone);
                board.changes.lock().remove(&gone);
            }
            self.streams.extend(now.map(|id| (id, Seen { changes: board.changes.of(id), conditions: 0, counters: 0 })));
        }
        self.seen = view.clone();
        self.turn = self.turn.saturating_add(1).checked_rem(self.streams.len().div_ceil(IN_TURN)).unwrap_or(0);
        for (position, (stream, Seen { changes, conditions, counters })) in self.streams.iter_mut().enumerate() {
            if std::mem::replace(conditions, changes.conditions()) != *conditions || position / IN_TURN == self.turn {
                changed.conditions.insert(*stream);
            }
            if std::mem::replace(counters, changes.counters()) != *counters {
                changed.counters.insert(*stream);
            }
        }
        changed
    }
}
