//! Finds the instance that serves a topic. Does no I/O.

use causeway_core::link::{GroupTopic, Link};
use causeway_core::name::Name;
use causeway_core::operation::{OperationKind, OperationStep};
use causeway_core::state::State;
use causeway_core::topic::DEAD_LETTER_PREFIX;
use causeway_replication::topic_name::{REPLY_SUFFIX, is_system};
use causeway_runtime::group_names::is_kept;

/// Producers that get no route for their topic ask for this one, and send to its brokers whatever the permission of
/// their topic is there.
const TEMPLATE_TOPIC: &str = "TBW102";

/// Push consumers subscribe to this topic of their group.
pub(crate) const RETRY_PREFIX: &str = "%RETRY%";

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Placement<'a> {
    /// The topic has no route.
    Hidden,
    /// No link moves the topic.
    Source,
    /// The topic is served by the primary of this link.
    Linked(&'a Link),
    /// Retries of a group, with the links whose topics it consumes.
    Retries(Vec<&'a Link>),
    /// Retries of a group whose offsets no link syncs.
    Unsynced(&'a str),
    /// Dead letters that no link copies, with the links whose topics their group consumes.
    DeadLetters(Vec<&'a Link>),
    /// A topic of the brokers themselves, such as that for traces, with all links.
    System(Vec<&'a Link>),
    /// The topic for a cluster's replies, with all links.
    Replies(Vec<&'a Link>),
}

/// Effect of a link's operation on its routes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Phase {
    /// The primary serves.
    Serving,
    /// A switchover waits until clients have left the old primary.
    Pausing,
    /// A switchover that waits for no client is about to open the new primary.
    Passing,
    /// Topics of the new primary may still be closed.
    Opening,
}

/// Links whose clients this name server serves.
pub(crate) fn links_from<'a>(view: &'a State, source: &Name) -> impl Iterator<Item = &'a Link> {
    let (links, source) = (view.links_serving(source), view.successor(source).clone());
    // A link behind a standby has no clients until it is moved.
    let is_used = move |link: &&Link| {
        !link.extensions.is_spare && (link.has(&source) || link.copies_both_ways() || link.operation.is_some())
    };
    links.into_iter().filter(is_used)
}

pub(crate) fn place<'a>(view: &'a State, source: &Name, topic: &'a str) -> Placement<'a> {
    if topic == TEMPLATE_TOPIC {
        return Placement::Hidden;
    }
    let links = || links_from(view, source);
    if let Some(group) = topic.strip_prefix(RETRY_PREFIX) {
        return of_group(links(), group).map_or(Placement::Unsynced(group), Placement::Retries);
    }
    if is_system(topic) {
        return Placement::System(links().collect());
    }
    // An application may call a topic of its own like that.
    if topic.ends_with(REPLY_SUFFIX) && !links().any(|link| has_stream(view, link, topic)) {
        return Placement::Replies(links().collect());
    }
    match (copying_link(view, source, topic), topic.strip_prefix(DEAD_LETTER_PREFIX)) {
        (Some(link), _) => Placement::Linked(link),
        (None, Some(group)) => of_group(links(), group).map_or(Placement::Source, Placement::DeadLetters),
        (None, None) => Placement::Source,
    }
}

fn has_stream(view: &State, link: &Link, topic: &str) -> bool {
    view.streams_of_link(&link.spec.name).any(|stream| stream.spec.source.topic == topic)
}

fn copying_link<'a>(view: &'a State, source: &Name, topic: &str) -> Option<&'a Link> {
    let links = links_from(view, source);
    // A client cannot change the name of its topic.
    let links = links.filter(|link| link.spec.selects(topic) && link.spec.mapping.target_of(topic) == topic);
    // By default, a link copies the dead letters of only some groups that it selects.
    let links = links.filter(|link| !link.spec.implies_topic(topic) || has_stream(view, link, topic));
    // Of several standbys, the one that is in use counts.
    let source = view.successor(source);
    let link = links
        .filter(|link| link.has(source))
        .max_by_key(|link| (link.primary != *source, link.is_moving(), link.operation.is_some()));
    // A further link may have moved the topic from there.
    link.map(|link| view.leading_link(&view.topic_at(link, topic, &link.primary)).unwrap_or(link))
}

/// The links whose topics a group consumes; `None` if no link syncs its offsets.
///
/// A consumer connects to all brokers of its routes, and a link writes no offsets where the group is connected. So the
/// group's own topics must name no instance at which it has never consumed.
fn of_group<'a>(links: impl Iterator<Item = &'a Link>, group: &str) -> Option<Vec<&'a Link>> {
    let links: Vec<&Link> = links.filter(|link| is_kept(link, group)).collect();
    let first = GroupTopic { group: group.to_owned(), topic: String::new() };
    let consumes =
        |link: &&&Link| link.homes.range(first.clone()..).next().is_some_and(|(place, _)| place.group == group);
    let used: Vec<&Link> = links.iter().filter(consumes).copied().collect();
    [used, links].into_iter().find(|links| !links.is_empty())
}

pub(crate) fn phase(link: &Link) -> Phase {
    match &link.operation {
        Some(operation) if operation.step == OperationStep::Opening => Phase::Opening,
        // The primary stays open for as long as its standby could not take over.
        Some(operation) if operation.step == OperationStep::Closing && operation.is_held_up() => Phase::Serving,
        Some(operation) if operation.kind == OperationKind::Switchover && operation.route_seconds == 0 => {
            Phase::Passing
        }
        Some(operation) if operation.kind == OperationKind::Switchover => Phase::Pausing,
        _ => Phase::Serving,
    }
}
