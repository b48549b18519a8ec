//! The cost of a move in messages. Status, metrics, readiness, plans and the failover rule all use this formula.

use std::time::Duration;

use causeway_core::ids::Timestamp;
use causeway_core::link::{Direction, Link};
use causeway_replication::gauge::PartitionFigures;
use causeway_runtime::status::survey::StreamSurvey;
use causeway_runtime::telemetry::rates::{lag_messages, worst_rpo_seconds};

/// Each figure is none if it is unknown for some queue.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub struct Loss {
    /// Age of the oldest message that is not copied yet.
    pub rpo_seconds: Option<f64>,
    /// Messages that are not copied yet. A switchover waits for them.
    pub not_copied: Option<u64>,
    /// Messages that groups have not consumed, and would not get even after that wait. Counted for each group.
    pub skipped: Option<u64>,
    /// Messages that groups would consume again. Counted for each group.
    pub repeated: Option<u64>,
}

impl Loss {
    /// The part that streams know. Counts paused ones too: their messages would be lost as well.
    pub fn of(link: &Link, streams: &[StreamSurvey<'_>], now: Timestamp) -> Self {
        if is_comparing(link, streams) {
            return Self::default();
        }
        let mut figures: Vec<&PartitionFigures> = Vec::new();
        for stream in streams.iter().filter(|stream| protects(link, stream)) {
            if stream.partitions.is_empty() || stream.current().any(|partition| partition.figures.is_none()) {
                return Self::default();
            }
            figures.extend(stream.current().filter_map(|partition| partition.figures.as_ref()));
        }
        Self { rpo_seconds: worst_rpo_seconds(&figures, now), not_copied: lag_messages(&figures), ..Self::default() }
    }

    /// Adds messages that no stream knows of. Their age is not known.
    pub(crate) fn with_uncounted(self, messages: u64) -> Self {
        Self {
            rpo_seconds: self.rpo_seconds.filter(|_| messages == 0),
            not_copied: self.not_copied.map(|known| known.saturating_add(messages)),
            ..self
        }
    }

    pub(crate) fn rpo(&self) -> Option<Duration> {
        Duration::try_from_secs_f64(self.rpo_seconds?.max(0.0)).ok()
    }
}

/// True if a stream of the link copies a selected topic away from an instance that takes producers.
pub fn protects(link: &Link, stream: &StreamSurvey<'_>) -> bool {
    let takes_producers =
        link.spec.direction == Direction::TwoWay || stream.committed.spec.source.instance == link.primary;
    takes_producers && link.spec.selects_stream(stream.committed)
}

/// True if it is not known yet what the standby lacks.
pub(crate) fn is_comparing(link: &Link, streams: &[StreamSurvey<'_>]) -> bool {
    link.extensions.pending.keys().any(|topic| link.spec.selects(topic))
        || streams
            .iter()
            .any(|stream| stream.committed.comparing_since().is_some() && link.spec.selects_stream(stream.committed))
}
