//! Topics and brokers of a link at one of its instances, by the committed state.

use std::collections::BTreeSet;

use causeway_core::link::Link;
use causeway_core::name::Name;
use causeway_core::state::State;
use causeway_core::topic::DEAD_LETTER_PREFIX;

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
    sources.chain(targets).filter(|topic| !topic.starts_with(DEAD_LETTER_PREFIX)).collect()
}

/// Brokers that have the link's topics at one of its instances. A broker whose queues have ended or are retired may be
/// gone for good.
#[must_use]
pub fn brokers_at<'a>(view: &'a State, link: &'a Link, at: &'a Name) -> BTreeSet<&'a str> {
    let sources = view.selected_streams_from(link, at).flat_map(|stream| view.partitions_of(stream.id));
    let other = link.other_instance(at);
    let targets = view.selected_streams_from(link, other).flat_map(|stream| view.partitions_of(stream.id));
    let sources = sources.filter(|(_, partition)| !partition.queue.phase.is_over());
    let sources = sources.map(|(id, partition)| partition.source_broker(id));
    // `collect` would sort the names of all partitions first.
    let mut brokers = BTreeSet::new();
    brokers.extend(sources.chain(targets.map(|(_, partition)| partition.target.broker.as_str())));
    brokers
}
