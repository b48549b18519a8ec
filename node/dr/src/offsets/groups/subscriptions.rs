//! Tells a hosted instance in which topics its groups have offsets at the other end of a link. The API of its vendor
//! does not know the topics of a group that has never consumed there.

use causeway_core::stream::StreamSpec;
use causeway_rocketmq::Client;
use causeway_runtime::group_names::GroupNames;

use super::tables::OffsetTables;
use super::{Ends, Scope};

pub(super) fn tell_target(ends: &Ends, scope: &Scope<'_>, source: &OffsetTables) {
    let topics = streams(scope).map(|stream| (&stream.source.topic, &stream.target.topic));
    tell((source, &ends.source_names), (&ends.target, &ends.target_names), topics);
}

/// Returns true if the source has learned something.
pub(super) fn tell_source(ends: &Ends, scope: &Scope<'_>, target: &OffsetTables) -> bool {
    let topics = streams(scope).map(|stream| (&stream.target.topic, &stream.source.topic));
    tell((target, &ends.target_names), (&ends.source, &ends.source_names), topics)
}

fn streams<'a>(Scope { view, link, way, .. }: &Scope<'a>) -> impl Iterator<Item = &'a StreamSpec> + use<'a> {
    view.selected_streams_from(link, way.0).map(|stream| &stream.spec)
}

fn tell<'a>(
    (known, names_here): (&OffsetTables, &GroupNames),
    (client, names_there): (&Client, &GroupNames),
    topics: impl Iterator<Item = (&'a String, &'a String)>,
) -> bool {
    let mut has_learned = false;
    for (here, there) in topics.take_while(|_| client.is_managed()) {
        for group in known.readers(here).filter_map(|full| names_here.own(full)) {
            has_learned |= client.note_subscription(&names_there.full(&group), there);
        }
    }
    has_learned
}
