//! Offsets of the messages that a comparison has found, in a bounded form.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::ops::Range;

use causeway_core::overlap::Span;
use causeway_core::topic::QueueId;

/// Maximum number of held ranges that a partition stores. More take queues that were merged in different ways.
const MOST_RANGES: usize = 1_024;

/// Maximum number of spans that a partition stores for each target queue.
const MOST_SPANS: usize = 24;

/// Multiple of these limits that is kept during a comparison.
const SLACK: usize = 64;

/// A set of offsets, as the ends of ranges by their starts.
#[derive(Debug, Default)]
pub(super) struct Offsets {
    ranges: BTreeMap<i64, i64>,
    is_cut: bool,
}

impl Offsets {
    pub(super) fn insert(&mut self, Range { mut start, mut end }: Range<i64>) {
        if start >= end {
            return;
        }
        while let Some((&from, &to)) = self.ranges.range(..=end).next_back().filter(|(_, to)| **to >= start) {
            self.ranges.remove(&from);
            (start, end) = (start.min(from), end.max(to));
        }
        if self.ranges.len() < MOST_RANGES * SLACK {
            self.ranges.insert(start, end);
        } else {
            self.is_cut = true;
        }
    }

    /// The first offset from this one on that is not in the set.
    pub(super) fn first_gap(&self, offset: i64) -> i64 {
        self.ranges.range(..=offset).next_back().map_or(offset, |(_, end)| offset.max(*end))
    }

    /// The ranges from an offset on, and whether some are left out.
    pub(super) fn longest_from(&self, first: i64) -> (Vec<Range<i64>>, bool) {
        let mut ranges = Vec::from_iter(
            self.ranges.iter().map(|(start, end)| first.max(*start)..*end).filter(|range| !range.is_empty()),
        );
        let is_cut = self.is_cut || ranges.len() > MOST_RANGES;
        ranges.sort_by_key(|range| Reverse(range.end - range.start));
        ranges.truncate(MOST_RANGES);
        ranges.sort_by_key(|range| range.start);
        (ranges, is_cut)
    }
}

/// Spans by their target queue.
#[derive(Debug, Default)]
pub(super) struct Spans(BTreeMap<QueueId, Vec<Span>>);

impl Spans {
    pub(super) fn push(&mut self, span: Span) {
        let Some(spans) = self.0.get_mut(&span.queue) else {
            self.0.insert(span.queue.clone(), vec![span]);
            return;
        };
        match spans.last_mut() {
            Some(last)
                if last.is_in_order
                    && span.is_in_order
                    && (last.source.end, last.target.end) == (span.source.start, span.target.start) =>
            {
                (last.source.end, last.target.end) = (span.source.end, span.target.end);
            }
            _ => spans.push(span),
        }
        if spans.len() > MOST_SPANS * SLACK {
            coarsen(spans);
        }
    }

    pub(super) fn coarse(&self) -> Vec<Span> {
        let mut all = self.0.clone();
        all.values_mut().for_each(coarsen);
        all.into_values().flatten().collect()
    }
}

/// Joins neighbours until few are left. The newest stay the finest, because consumers are there.
fn coarsen(spans: &mut Vec<Span>) {
    spans.sort_by_key(|span| span.source.start);
    let end = spans.iter().map(|span| span.source.end).max().unwrap_or(0);
    // A joined span may be as long as this share of its distance from the end, in sixteenths.
    let mut share = 1_i64;
    while spans.len() > MOST_SPANS {
        spans.dedup_by(|next, span| {
            let source = hull(&span.source, &next.source);
            let joins = (source.end - source.start).saturating_mul(16) <= (end - source.end + 1).saturating_mul(share);
            if joins {
                (span.source, span.target, span.is_in_order) = (source, hull(&span.target, &next.target), false);
            }
            joins
        });
        share = share.saturating_mul(2);
    }
}

fn hull(one: &Range<i64>, other: &Range<i64>) -> Range<i64> {
    one.start.min(other.start)..one.end.max(other.end)
}
