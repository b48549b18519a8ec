//! Separates the consumer groups of applications from those in which streams show their progress.
//!
//! The creator of a stream can name any group, so the name proves nothing. A group belongs to a stream only at the
//! stream's source instance, in its source topic, and while it is closed to consumers. Any other group of that name is
//! an application's: links sync it, and streams do not create it closed on a broker that lacks it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use causeway_core::link::{GroupTopic, Link};
use causeway_core::name::Name;
use causeway_core::state::State;
use causeway_runtime::application_groups::open_at;
use causeway_runtime::connections::known_brokers::aliases;
use causeway_runtime::group_names::{GroupNames, is_kept};
use tokio::time::Instant;

use crate::offsets::groups::Ends;

/// Time after which a link reads again which groups are open. That takes the settings of all groups of each broker.
const READ_INTERVAL: Duration = Duration::from_secs(30);

/// Groups that streams name at an instance, with the source topics of these streams. All names are full ones.
pub(crate) fn named_at<'a>(view: &'a State, instance: &Name) -> BTreeMap<&'a str, BTreeSet<&'a str>> {
    let instances = aliases(view, instance);
    let mut named: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for spec in view.streams.values().map(|stream| &stream.spec) {
        if let Some(group) = spec.consumer_group.as_ref().filter(|_| instances.contains(&spec.source.instance)) {
            named.entry(group).or_default().insert(&spec.source.topic);
        }
    }
    named
}

/// Groups that streams name in topics of a link at one of its instances, and that the link selects.
fn named_in_link(view: &State, link: &Link, (instance, names): (&Name, &GroupNames)) -> BTreeSet<GroupTopic> {
    let mut found = BTreeSet::new();
    for (group, topics) in named_at(view, instance) {
        let Some(group) = names.own(group).filter(|group| is_kept(link, group)) else { continue };
        let streams = view.selected_streams_from(link, instance);
        let shared = streams.filter(|stream| topics.contains(stream.spec.source.topic.as_str()));
        let members = shared.filter_map(|stream| stream.link.as_ref());
        found.extend(members.map(|member| GroupTopic { group: group.clone(), topic: member.topic.clone() }));
    }
    found
}

/// Finds the groups that one direction of a link leaves out, and caches the answers of the brokers.
#[derive(Debug, Default)]
pub struct StreamGroups {
    /// Result of [`named_in_link`] at the last read, and the time of that read.
    asked: Option<(BTreeSet<GroupTopic>, Instant)>,
    /// Full names of the groups that are open at the source.
    open: BTreeSet<String>,
}

impl StreamGroups {
    /// Groups whose offsets in a topic are the progress of a stream. `view` must have the streams of all users. Asks
    /// the source only if a stream names a group in a topic of the link.
    pub async fn left_out(&mut self, ends: &Ends, view: &State, link: &Link, source: &Name) -> BTreeSet<GroupTopic> {
        let mut named = named_in_link(view, link, (source, &ends.source_names));
        let is_known = |(asked, at): &(BTreeSet<GroupTopic>, Instant)| *asked == named && at.elapsed() < READ_INTERVAL;
        if !named.is_empty() && !self.asked.as_ref().is_some_and(is_known) {
            let (mut open, failure) = open_at(&ends.source, &ends.source_brokers).await;
            if failure.is_some() {
                open.append(&mut self.open);
            }
            open.retain(|full| named.iter().any(|place| ends.source_names.full(&place.group) == *full));
            (self.open, self.asked) = (open, Some((named.clone(), Instant::now())));
        }
        named.retain(|place| !self.open.contains(&ends.source_names.full(&place.group)));
        named
    }
}

#[cfg(test)]
mod tests {
    use causeway_core::topic::Endpoint;
    use causeway_test_support::two_streams::{name, with_a_link};

    use super::*;

    /// Link `dr` copies `refunds`. A stream reads a topic with the group `billing`. `alias` is `qingdao` once more.
    fn with_stream(instance: &str, topic: &str) -> State {
        let mut view = with_a_link();
        let alias = view.instances[&name("qingdao")].clone();
        view.instances.insert(name("alias"), alias);
        let spec = &mut view.streams.get_mut(&name("payments")).unwrap().spec;
        spec.source = Endpoint { instance: name(instance), topic: topic.to_owned() };
        spec.consumer_group = Some("billing".to_owned());
        view
    }

    #[test]
    fn a_group_is_of_a_stream_only_at_its_instance_and_in_its_topic() {
        let named = |instance, topic| {
            let view = with_stream(instance, topic);
            let found = named_in_link(&view, &view.links[&name("dr")], (&name("qingdao"), &GroupNames::default()));
            found.into_iter().map(|place| format!("{} {}", place.group, place.topic)).collect::<Vec<_>>()
        };
        assert_eq!(named("qingdao", "refunds"), ["billing refunds"]);
        assert_eq!(named("alias", "refunds"), ["billing refunds"]);
        assert_eq!(named("qingdao", "payments"), [""; 0], "another topic");
        assert_eq!(named("hohhot", "refunds"), [""; 0], "another instance");
    }
}
