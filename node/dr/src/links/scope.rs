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

/// Full names of the topics that a move closes. A lost primary also returns with those that were deleted meanwhile.
pub(crate) fn topics_to_close(view: &State, link: &Link, at: &Name) -> BTreeSet<String> {
    let deleted = link.extensions.deleted.iter().filter(|(topic, gone)| {
        let is_later = !link.has_drained() && Some(gone.at) > link.extensions.lost_at;
        is_later && gone.instance != *at && link.spec.selects(topic) && !topic.starts_with(DEAD_LETTER_PREFIX)
    });
    let mut topics = all_topics_at(view, link, at);
    topics.extend(deleted.map(|(topic, _)| view.topic_at(link, topic, at).topic));
    &topics - &bus_topics::at(view, at)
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

#[cfg(test)]
mod tests {
    use causeway_core::ids::Timestamp;
    use causeway_core::link::DeletedTopic;
    use causeway_test_support::two_streams::{name, with_a_bus};

    use super::*;

    #[test]
    fn a_failover_closes_a_topic_that_was_deleted_at_its_new_primary_since() {
        let view = with_a_bus("qingdao");
        let is_closed = |instance, at| {
            let (mut view, mut link) = (view.clone(), view.links[&name("dr")].clone());
            let stream = view.link_stream(&link, &view.topic_at(&link, "paid", &name("qingdao"))).unwrap().clone();
            view.streams.get_mut(&stream.spec.name).unwrap().extensions.is_deleted = true;
            (link.primary, link.extensions.lost_at) = (name("hohhot"), Some(Timestamp(5)));
            let gone = DeletedTopic { instance: name(instance), at: Timestamp(at), uncopied: 0, is_copy_closed: false };
            link.extensions.deleted.insert("paid".to_owned(), gone);
            topics_to_close(&view, &link, &name("qingdao")).contains("paid")
        };
        assert!(is_closed("hohhot", 6));
        assert!(!is_closed("hohhot", 4) && !is_closed("qingdao", 6));
    }
}
