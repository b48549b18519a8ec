//! Finds the consumer groups that applications may use, so that no stream shows its progress in one of them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use causeway_core::name::Name;
use causeway_core::network::InstanceRoute;
use causeway_core::state::State;
use causeway_replication::request_error::RequestError;
use causeway_rocketmq::{Client, Error, GroupUse};
use futures::StreamExt as _;
use futures::future::join_all;
use tokio::time::timeout;

use crate::connections::known_brokers::aliases;
use crate::connections::masters::client_masters;
use crate::connections::{ClientPool, Purpose};
use crate::group_names::{GroupNames, is_kept};

/// Timeout for reading the groups of an instance.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// Number of brokers asked concurrently.
const CONCURRENCY: usize = 8;

/// Groups that are open at any of these brokers, and the error of a broker that did not list its groups.
pub async fn open_at(client: &Client, brokers: &[Arc<str>]) -> (BTreeSet<String>, Option<Error>) {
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
    use causeway_test_support::two_streams::{name, with_a_link};

    use super::*;

    #[test]
    fn a_group_is_looked_for_at_both_ends_of_the_links_that_select_it() {
        let mut view = with_a_link();
        let mut alias = view.instances[&name("qingdao")].clone();
        alias.spec.name = name("alias");
        view.instances.insert(name("alias"), alias);
        view.links.get_mut(&name("dr")).unwrap().spec.groups.exclude = vec![Pattern::new("local").unwrap()];
        let others = |instance, group| Vec::from_iter(linked(&view, &name(instance), group).into_iter().cloned());
        assert_eq!(others("hohhot", "billing"), [name("qingdao")]);
        assert_eq!(others("alias", "billing"), [name("hohhot")]);
        assert!(others("hohhot", "local").is_empty());
    }
}
