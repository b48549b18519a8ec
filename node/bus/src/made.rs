//! What a source hands to a bus or a target.

use std::ops::Range;

use causeway_core::bus::Position;

use crate::allowance::Share;
use crate::cloud_event::NewEvent;

/// What a source has made of one read.
pub(crate) struct Made {
    /// Messages before the events that were gone when they were to be read.
    pub(crate) missing: Option<Range<i64>>,
    /// Each with its offset.
    pub(crate) events: Vec<(i64, NewEvent)>,
    /// Messages that the source has left out.
    pub(crate) filtered: u64,
    pub(crate) after: Position,
    pub(crate) share: Option<Share>,
}

impl Made {
    pub(crate) fn new(events: Vec<(i64, NewEvent)>, after: Position) -> Self {
        Self { missing: None, events, filtered: 0, after, share: None }
    }

    /// Memory of its events until they are delivered. A target makes about as much again of them.
    pub(crate) fn bytes(&self) -> usize {
        self.events.iter().map(|(_, event)| event.text.len() * 2).sum()
    }
}
