//! Reports rights that a planned link lacks at its instances. Changes nothing there.

use std::collections::BTreeSet;

use causeway_core::link::Link;
use causeway_core::name::Name;
use causeway_core::state::State;
use causeway_core::topic::Endpoint;
use causeway_rocketmq::{Class, Client, Right};
use causeway_runtime::group_names::{GroupNames, is_kept};
use causeway_runtime::rights::{LINK, LISTS};
use futures::future::join_all;
use tokio::time::timeout;

use crate::instances::clusters::with_cluster;
use crate::instances::{find, rights};
use crate::state::AdminContext;
use crate::streams::copy_plan::{PLAN_TIMEOUT, connect};

/// Number of topics and of groups that are checked at each instance. Users of links usually have rights on all of them.
const SAMPLE: usize = 4;

/// Warns about rights that the user of an instance lacks on these topics, or on consumer groups of the link.
pub(crate) async fn warnings(
    context: &AdminContext,
    view: &State,
    link: &Link,
    topics: &BTreeSet<Endpoint>,
) -> Vec<String> {
    let asked = [&link.spec.source, &link.spec.target].map(|instance| {
        let topics = topics.iter().filter(move |end| end.instance == *instance).map(|end| end.topic.as_str());
        warning(context, view, link, instance, topics.take(SAMPLE).collect())
    });
    timeout(PLAN_TIMEOUT, join_all(asked)).await.unwrap_or_default().into_iter().flatten().collect()
}

async fn warning(
    context: &AdminContext,
    view: &State,
    link: &Link,
    instance: &Name,
    topics: Vec<&str>,
) -> Option<String> {
    let spec = with_cluster(find(view, instance.as_str()).ok()?);
    let client = connect(context, spec.clone()).await.ok()?;
    let groups = groups(&client, link, &GroupNames::of(Some(spec))).await;
    let on_topics = topics.into_iter().flat_map(|topic| LINK.for_topic(topic));
    let on_groups = groups.iter().flat_map(|group| LINK.for_group(group));
    let needed: BTreeSet<Right> = on_topics.chain(on_groups).chain(LISTS.for_all()).collect();
    let missing = rights::missing(&client, &Vec::from_iter(needed)).await;
    client.close().await;
    match missing {
        Ok(missing) => Some(format!("the user of {instance} lacks {}", missing?)),
        Err(error) if error.class() == Some(Class::Authentication) => Some(format!("instance {instance}: {error}")),
        Err(_) => None,
    }
}

/// Full names of some consumer groups that the link would keep.
async fn groups(client: &Client, link: &Link, names: &GroupNames) -> Vec<String> {
    let is_kept = |full: &String| names.own(full).is_some_and(|group| is_kept(link, &group));
    for broker in client.brokers().await.unwrap_or_default() {
        let groups = client.groups(&broker.name).await.unwrap_or_default();
        let kept: Vec<String> = groups.into_keys().filter(is_kept).take(SAMPLE).collect();
        if !kept.is_empty() {
            return kept;
        }
    }
    Vec::new()
}
