//! Holds a group back at messages that the target had before the link copied to it. No provenance translates their
//! offsets; the spans of the comparison do.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use causeway_core::overlap::Span;
use causeway_core::state::State;
use causeway_core::stream::Stream;
use causeway_runtime::queue_life::can_be_consumed;

use super::{Offsets, TargetOffsets, TopicQueue};

/// Spans by target queue and source queue.
pub(super) struct Common<'a>(BTreeMap<TopicQueue, BTreeMap<TopicQueue, Vec<&'a Span>>>);

impl<'a> Common<'a> {
    /// `masters` are the brokers of the source. A removed queue counts: the target still has its messages.
    pub(super) fn new(view: &'a State, streams: impl Iterator<Item = &'a Stream>, masters: &[Arc<str>]) -> Self {
        let mut common = Self(BTreeMap::new());
        for stream in streams {
            for (id, partition) in view.partitions_of(stream.id).filter(|(id, part)| can_be_consumed(id, part, masters))
            {
                let spans = partition.overlap().map_or(&[][..], |overlap| &overlap.spans);
                for spans in spans.chunk_by(|one, other| one.queue == other.queue) {
                    let Some(first) = spans.first() else { continue };
                    let target = TopicQueue { topic: stream.spec.target.topic.clone(), queue: first.queue.clone() };
                    let source =
                        TopicQueue { topic: stream.spec.source.topic.clone(), queue: partition.source(id).queue_id() };
                    common.0.entry(target).or_default().entry(source).or_default().extend(spans);
                }
            }
        }
        common
    }

    /// Source queues with messages in common with a target queue.
    pub(super) fn sources(&self, place: &TopicQueue) -> impl Iterator<Item = &TopicQueue> {
        self.0.get(place).into_iter().flat_map(BTreeMap::keys)
    }

    /// The last common messages of a target queue that have no other message between them.
    pub(super) fn last_row(&self, place: &TopicQueue) -> Range<i64> {
        let mut ranges = Vec::from_iter(
            self.0.get(place).into_iter().flat_map(BTreeMap::values).flatten().map(|span| span.target.clone()),
        );
        ranges.sort_by_key(|range| range.start);
        ranges
            .into_iter()
            .fold(0..0, |row, next| if next.start <= row.end { row.start..row.end.max(next.end) } else { next })
    }

    /// Keeps a group before the first common message that it has not consumed.
    pub(super) fn hold_back(&self, standing: &mut TargetOffsets, consumed: &Offsets) {
        let Some(sources) = self.0.get(&standing.place) else { return };
        let spans = || {
            sources
                .iter()
                .flat_map(|(source, spans)| spans.iter().map(|span| (span, consumed.get(source).copied().unwrap_or(0))))
        };
        let limit = spans().filter_map(|(span, offset)| span.limit(offset, standing.found)).min();
        let Some(limit) = limit.filter(|limit| *limit < standing.wanted.max(standing.clear)) else { return };
        (standing.wanted, standing.clear) = (standing.wanted.min(limit), standing.clear.min(limit));
        standing.committed = standing.wanted;
        standing.reached = spans().filter_map(|(span, offset)| span.reached(offset)).fold(standing.wanted, i64::max);
    }
}
