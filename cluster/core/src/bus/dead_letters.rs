//! Dead letters that were sent again or discarded. A topic cannot delete a message, so the state lists them.

use std::ops::Range;

use serde::{Deserialize, Serialize};

use crate::ids::Timestamp;

/// Beyond it the oldest spans are dropped, so their dead letters are listed again unless they have expired.
const MAXIMUM_SPANS: usize = 4_096;

/// Messages of one queue among which a target has no open dead letter.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClosedSpan {
    /// Instance, broker, queue and topic of the originals, so that it holds at both instances of a link.
    pub origin: String,
    pub offsets: Range<i64>,
    /// A message that was born later is another one: its queue was replaced.
    pub born_until: Timestamp,
}

impl ClosedSpan {
    #[must_use]
    pub fn covers(&self, other: &Self) -> bool {
        self.offsets.start <= other.offsets.start
            && other.offsets.end <= self.offsets.end
            && other.born_until <= self.born_until
            && self.origin == other.origin
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClosedLetters {
    pub spans: Vec<ClosedSpan>,
    pub count: u64,
}

impl ClosedLetters {
    pub(crate) fn add(&mut self, more: &Self) {
        self.spans.retain(|known| !more.spans.iter().any(|span| span.covers(known)));
        self.spans.extend_from_slice(&more.spans);
        self.spans.sort_by_key(|span| std::cmp::Reverse(span.born_until));
        self.spans.truncate(MAXIMUM_SPANS);
        self.count = self.count.saturating_add(more.count);
    }
}
