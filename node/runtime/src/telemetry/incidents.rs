//! Counts how often streams and partitions became blocked or faulted, by error code.
//!
//! Checked about once per second: a condition that begins and ends in between is not counted. Every node sees a
//! committed fault, but only the owner of the partition counts it.

use std::collections::{BTreeMap, BTreeSet};

use causeway_core::error_code::ErrorCode;
use causeway_core::ids::{StreamId, Timestamp};
use causeway_core::partition::PartitionId;
use causeway_core::run_state::{Condition, RunState};

use crate::status::StatusBoard;
use crate::status::survey::StreamSurvey;

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Subject {
    Stream(StreamId),
    Partition(PartitionId),
}

/// Counters since the start of the process.
#[derive(Debug, Default)]
pub(super) struct Incidents {
    /// Current errors, and since when. Includes faults of partitions on other nodes, so that a move counts nothing.
    present: BTreeMap<StreamId, BTreeMap<Subject, (ErrorCode, Timestamp)>>,
    errors: BTreeMap<ErrorCode, u64>,
    source_gaps: BTreeMap<StreamId, u64>,
}

impl Incidents {
    pub(super) fn look(&mut self, stream: &StreamSurvey<'_>, board: &StatusBoard) {
        let (id, mut present) = (stream.committed.id, BTreeMap::new());
        note(&mut present, || Subject::Stream(id), board.stream(id).as_ref());
        for partition in &stream.partitions {
            note(&mut present, || Subject::Partition(partition.id.clone()), Some(&partition.condition));
        }
        let is_own = |owner| board.me().is_none_or(|me| owner == Some(me));
        let own = stream.partitions.iter().filter(|partition| is_own(partition.committed.owner));
        let own: BTreeSet<&PartitionId> = own.map(|partition| partition.id).collect();
        let before = self.present.remove(&id).unwrap_or_default();
        for (place, wrong) in &present {
            let is_own = match place {
                Subject::Stream(_) => true,
                Subject::Partition(id) => own.contains(id),
            };
            if is_own && before.get(place) != Some(wrong) {
                self.count(place, wrong.0);
            }
        }
        self.present.insert(id, present);
    }

    pub(super) fn forget(&mut self, stream: StreamId) {
        self.present.remove(&stream);
        self.source_gaps.remove(&stream);
    }

    fn count(&mut self, place: &Subject, code: ErrorCode) {
        let errors = self.errors.entry(code).or_default();
        *errors = errors.saturating_add(1);
        let gap = matches!(
            code,
            ErrorCode::SourceGap | ErrorCode::SourceExpired | ErrorCode::SourceRolledBack | ErrorCode::SourceDiverged
        );
        if let (true, Subject::Partition(id)) = (gap, place) {
            let gaps = self.source_gaps.entry(id.stream).or_default();
            *gaps = gaps.saturating_add(1);
        }
    }

    pub(super) fn errors(&self) -> BTreeMap<ErrorCode, u64> {
        self.errors.clone()
    }

    pub(super) fn source_gaps(&self, stream: StreamId) -> u64 {
        self.source_gaps.get(&stream).copied().unwrap_or(0)
    }
}

fn note(
    present: &mut BTreeMap<Subject, (ErrorCode, Timestamp)>,
    place: impl FnOnce() -> Subject,
    condition: Option<&Condition>,
) {
    let wrong = condition.filter(|condition| matches!(condition.state, RunState::Blocked | RunState::Faulted));
    if let Some((code, since)) = wrong.and_then(|condition| Some((condition.code?, condition.since))) {
        present.insert(place(), (code, since));
    }
}
