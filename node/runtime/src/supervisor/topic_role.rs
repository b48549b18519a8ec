//! Decides whether producers may write to the target topic of a stream.

use causeway_core::state::State;
use causeway_core::stream::Stream;
use causeway_core::topic::DEAD_LETTER_PREFIX;

use crate::bus_topics;

/// Owner of a target topic.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum TopicRole {
    /// Topic of a stream. If its write permission is removed, its queues are meant to run empty.
    OfStream,
    /// Topic of a link, on the instance that takes producers.
    Primary,
    /// Topic of a link, on the standby instance.
    Standby,
}

impl TopicRole {
    pub(super) fn of_target(view: &State, stream: &Stream) -> Self {
        let target = &stream.spec.target;
        match view.link_of_stream(stream) {
            // Brokers refuse dead letters of their consumers if the topic is closed.
            Some(_) if target.topic.starts_with(DEAD_LETTER_PREFIX) => Self::Primary,
            Some(_) if bus_topics::at(view, &target.instance).contains(&target.topic) => Self::Primary,
            Some(link) if link.is_closed(&target.instance) => Self::Standby,
            Some(_) if is_middle_of_chain(view, stream) => Self::Standby,
            None if !stream.writes_closed_topics => Self::OfStream,
            _ => Self::Primary,
        }
    }
}

/// True if another link keeps the target topic closed, or will once it has found the topic.
fn is_middle_of_chain(view: &State, stream: &Stream) -> bool {
    let (from, target) = (&stream.spec.source.instance, &stream.spec.target);
    let name = target.topic.strip_prefix(&view.topic_prefix(&target.instance));
    let onward = view.links.values().filter(|other| {
        other.spec.source == target.instance && !other.has(from) && name.is_some_and(|name| other.spec.selects(name))
    });
    view.links_at(target)
        .into_iter()
        .map(|(other, _)| other)
        .chain(onward)
        .any(|other| other.is_closed(&target.instance))
}

/// Returns the role by the latest committed state.
pub(super) type CurrentRole<'a> = &'a (dyn Fn() -> TopicRole + Sync);
