//! Separates the consumer groups of applications from those in which streams show their progress.
//!
//! The creator of a stream can name any group, so the name proves nothing. A group belongs to a stream only at the
//! stream's source instance, in its source topic, and while it is closed to consumers. Any other group of that name is
//! an application's: links sync it, and streams do not create it closed on a broker that lacks it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use causeway_core::link::{GroupTopic, Link};
use causeway_core::name::Name;
use causeway_core::network::InstanceRoute;
use causeway_core::state::State;
use causeway_replication::request_error::RequestError;
use causeway_rocketmq::{Client, Error, GroupUse};
use futures::StreamExt as _;
use futures::future::join_all;
use tokio::time::{Instant, timeout};

use crate::connections::known_brokers::aliases;
use crate::connections::{ClientPool, Purpose};
use crate::links::client_masters;
use crate::links::group_names::{GroupNames, is_kept};
use crate::links::groups::Ends;

/// Time after which a link reads again which groups are open. That takes the settings of all groups of each broker.
const READ_INTERVAL: Duration = Duration::from_secs(30);

/// Timeout for reading the groups of an instance.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// Number of brokers asked concurrently.
const CONCURRENCY: usize = 8;

/// Groups that streams name at an instance, with the source topics of these streams. All names are full ones.
pub(super) fn named_at<'a>(view: &'a State, instance: &Name) -> BTreeMap<&'a str, BTreeSet<&'a str>> {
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

/// Groups that are open at any of these brokers, and the error of a broker that did not list its groups.
async fn open_at(client: &Client, brokers: &[Arc<str>]) -> (BTreeSet<String>, Option<Error>) {
    let asked = futures::stream::iter(brokers).map(|broker| client.groups(broker));
    let (mut open, mut failure) = (BTreeSet::new(), None);
    // Ordered, so that the error is the same at each attempt.
    for answer in asked.buffered(CONCURRENCY).collect::<Vec<_>>().await {
        match answer {
            Ok(groups) => {
                open.extend(groups.into_iter().filter(|group| group.1 == GroupUse::Open).map(|group| group.0))
            }
            Err(error) => failure = failure.or(Some(error)),
        }
    }
    (open, failure)
}

/// Result of [`of_applications`].
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Taken {
    /// Groups that an application may consume with.
    pub groups: BTreeSet<String>,
    /// Reason why there may be more.
    pub unknown: Option<String>,
}

/// Selects the groups that are open at any broker of an instance, or at an instance with which a link syncs them.
/// `groups` are full names.
pub async fn of_applications(
    instances: &Arc<ClientPool>,
    view: &State,
    route: InstanceRoute<'_>,
    groups: &BTreeSet<&str>,
) -> Taken {
    let names = |instance: &Name| GroupNames::of(view.instances.get(instance).map(|instance| instance.spec.clone()));
    let own_names = names(route.instance);
    // Each group with its name at the instance to ask.
    let mut questions: BTreeMap<&Name, Vec<(&str, String)>> = BTreeMap::new();
    for &full in groups {
        questions.entry(route.instance).or_default().push((full, full.to_owned()));
        let Some(group) = own_names.own(full) else { continue };
        for other in linked(view, route.instance, &group) {
            questions.entry(other).or_default().push((full, names(other).full(&group)));
        }
    }
    let answers = join_all(questions.keys().map(|&instance| async move {
        let network = route.network.filter(|_| instance == route.instance);
        let asked = async {
            let client = instances.connect(InstanceRoute { instance, network }, Purpose::Lookup).await?;
            let (open, failure) = open_at(&client, &client_masters(&client, instance).await?).await;
            Ok::<_, RequestError>((open, failure.map(|error| RequestError::at(instance, &error).why)))
        };
        match timeout(REQUEST_TIMEOUT, asked).await {
            Ok(Ok(answer)) => answer,
            Ok(Err(failure)) => (BTreeSet::new(), Some(failure.why)),
            Err(_) => {
                (BTreeSet::new(), Some(format!("{instance} does not answer within {} s", REQUEST_TIMEOUT.as_secs())))
            }
        }
    }))
    .await;
    let mut taken = Taken::default();
    for (asked, (open, unknown)) in questions.values().zip(answers) {
        let found = asked.iter().filter(|(_, there)| open.contains(there));
        taken.groups.extend(found.map(|(group, _)| (*group).to_owned()));
        taken.unknown = taken.unknown.or(unknown);
    }
    taken
}

/// Instances with which links sync a group of this instance.
fn linked<'a>(view: &'a State, instance: &Name, group: &str) -> BTreeSet<&'a Name> {
    let own = aliases(view, instance);
    let links = view.links.values().filter(|link| is_kept(link, group));
    let ends = links.flat_map(|link| [(&link.spec.source, &link.spec.target), (&link.spec.target, &link.spec.source)]);
    ends.filter(|(end, _)| own.contains(end)).map(|(_, other)| other).collect()
}

#[cfg(test)]
mod tests {
    use causeway_core::link::Pattern;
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

    #[test]
    fn a_group_is_looked_for_at_both_ends_of_the_links_that_select_it() {
        let mut view = with_stream("hohhot", "payments");
        view.links.get_mut(&name("dr")).unwrap().spec.groups.exclude = vec![Pattern::new("local").unwrap()];
        let others = |instance, group| Vec::from_iter(linked(&view, &name(instance), group).into_iter().cloned());
        assert_eq!(others("hohhot", "billing"), [name("qingdao")]);
        assert_eq!(others("alias", "billing"), [name("hohhot")]);
        assert!(others("hohhot", "local").is_empty());
    }
}
