//! Topics of a link at one of its instances, by the committed state.

use std::collections::BTreeSet;

use causeway_core::link::Link;
use causeway_core::name::Name;
use causeway_core::state::State;
use causeway_core::topic::{DEAD_LETTER_PREFIX, Endpoint};

use crate::links::bus_topics;

/// Full names of the topics that a link closes at one of its instances. Those of buses stay open.
#[must_use]
pub fn topics_at(view: &State, link: &Link, at: &Name) -> BTreeSet<String> {
    &all_topics_at(view, link, at) - &bus_topics::at(view, at)
}

/// Full names of a link's topics at one of its instances that producers use. Brokers always write dead letters.
#[must_use]
pub fn all_topics_at(view: &State, link: &Link, at: &Name) -> BTreeSet<String> {
    let sources = view.selected_streams_from(link, at).map(|stream| stream.spec.source.topic.clone());
    let targets =
        view.selected_streams_from(link, link.other_instance(at)).map(|stream| stream.spec.target.topic.clone());
    let pending = view.pending_topics(link).map(|found| view.topic_at(link, &found.topic, at).topic);
    sources.chain(targets).chain(pending).filter(|topic| !topic.starts_with(DEAD_LETTER_PREFIX)).collect()
}

/// Full names of the topics that a link opens. One that only waits to close its standby leaves those alone that another
/// link has closed, or is moving.
pub(crate) fn topics_to_open(view: &State, link: &Link, at: &Name) -> BTreeSet<String> {
    let mut topics = all_topics_at(view, link, at);
    topics.retain(|topic| {
        let end = Endpoint { instance: at.clone(), topic: topic.clone() };
        link.is_moving() || view.links_at(&end).iter().all(|(other, _)| !other.is_closed(at) && !other.is_moving())
    });
    topics
}

/// True if a move has given a link its primary. The second link of a chain also copies both ways after a refill.
pub(crate) fn has_moved(link: &Link) -> bool {
    let past = &link.extensions;
    let is_only_refilled = past.reset_at.is_some()
        && past.moved_at.is_none()
        && !link.undecided
        && link.primary == *link.spec.first_primary();
    link.both_ways_since.is_some() && !is_only_refilled
}
