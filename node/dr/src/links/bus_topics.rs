//! Keeps the topics of event buses open that do not follow their link: those of events, traces and dead letters.
//!
//! Such a bus writes at its own instance whichever is the primary. A link copies these topics
//! like any other, but never closes them there. One that is closed all the same is opened again: it was a standby's
//! copy before the bus was created, or a switchover of an earlier release closed it.
//!
//! The topic of a RocketMQ target belongs to an application, and moves with its link.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use causeway_core::link::{Direction, Link};
use causeway_core::name::Name;
use causeway_core::state::State;
use causeway_core::topic::Endpoint;
use causeway_replication::lease::Lease;
use causeway_replication::request_error::RequestError;
use causeway_rocketmq::Error;
use causeway_runtime::connections::{ClientPool, Purpose};
use causeway_runtime::readers::moving::wait_for_copies;
use futures::StreamExt as _;
use futures::future::join_all;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

pub use causeway_runtime::bus_topics::{at, written_at};

/// Pause between two checks. Each reads one route for each topic that a link may have closed.
const INTERVAL: Duration = Duration::from_secs(5);

/// Timeout for checking and opening the topics of an instance. The rest is opened in the next check.
const CHECK_TIMEOUT: Duration = Duration::from_secs(20);

/// Number of topics of an instance that are checked concurrently.
const CONCURRENCY: usize = 16;

/// True if a link has closed topics at an instance, or is doing so.
fn has_closed(link: &Link, instance: &Name) -> bool {
    link.spec.direction == Direction::OneWay
        && (*instance == link.spec.target || link.both_ways_since.is_some() || link.operation.is_some())
}

/// Topics of buses at an instance that a link may have closed. Includes those that it no longer selects.
fn endangered(view: &State, instance: &Name) -> Vec<String> {
    let mut of_buses = at(view, instance);
    let closable = view.streams.values().filter_map(|stream| {
        let link = view.links.get(&stream.link.as_ref()?.link)?;
        let end = [&stream.spec.source, &stream.spec.target].into_iter().find(|end| end.instance == *instance)?;
        has_closed(link, instance).then_some(&end.topic)
    });
    closable.filter_map(|topic| of_buses.take(topic)).collect()
}

/// Opens the topics of buses that a link has closed, until the node stops.
pub async fn keep_open(view: watch::Receiver<Arc<State>>, lease: Lease, instances: Arc<ClientPool>) {
    loop {
        sleep(INTERVAL).await;
        // An isolated node may know a bus that was deleted.
        if lease.is_valid_now() {
            let latest = Arc::clone(&view.borrow());
            open(&instances, &latest, &|| lease.is_valid_now()).await;
        }
    }
}

/// Opens the topics of buses that a link has closed, while `goes_on` returns true. Logs failures.
pub async fn open(instances: &Arc<ClientPool>, view: &State, goes_on: &(dyn Fn() -> bool + Sync)) {
    let linked: BTreeSet<&Name> = view.links.values().flat_map(|link| [&link.spec.source, &link.spec.target]).collect();
    let checks = linked.into_iter().map(|instance| {
        let ends = endangered(view, instance).into_iter().map(|topic| Endpoint { instance: instance.clone(), topic });
        let check = futures::stream::iter(ends).for_each_concurrent(CONCURRENCY, move |end| async move {
            if let Err(error) = open_one(instances, &end, goes_on).await {
                tracing::debug!(instance = %end.instance, topic = end.topic, %error, "failed to check a topic of a bus");
            }
        });
        timeout(CHECK_TIMEOUT, check)
    });
    join_all(checks).await;
}

/// Waits for a while until the last events that buses wrote at the old primary are copied.
pub(crate) async fn wait_for_last_events(instances: &Arc<ClientPool>, view: watch::Receiver<Arc<State>>, link: &Link) {
    let state = Arc::clone(&view.borrow());
    let moved =
        state.catalog.all_buses().filter_map(|bus| Some((state.counterpart(link, &bus.topic)?, bus.topic.clone())));
    join_all(moved.map(async |(one, other)| {
        let (from, to) = if one.instance == link.primary { (other, one) } else { (one, other) };
        // Nothing copies back after a first switchover that was aborted.
        state.link_stream(link, &from)?;
        wait_for_copies(instances, view.clone(), &from, &to).await
    }))
    .await;
}

/// Returns an error if the route is unknown.
async fn open_one(
    instances: &Arc<ClientPool>,
    end: &Endpoint,
    goes_on: &(dyn Fn() -> bool + Sync),
) -> Result<(), RequestError> {
    let Endpoint { instance, topic } = end;
    let client = instances.connect(instance, Purpose::Lookup).await?;
    let route = match client.refresh_route(topic).await {
        Err(Error::TopicMissing { .. }) => return Ok(()),
        route => route.map_err(|error| RequestError::of(end, &error))?,
    };
    for entry in route.brokers.iter().filter(|entry| !entry.permission.is_writable() && entry.broker.master.is_some()) {
        let broker = &*entry.broker.name;
        match client.set_writable(broker, std::slice::from_ref(topic), true, goes_on).await {
            Ok(0) => {}
            Ok(_) => tracing::info!(%instance, topic, broker, "opened a topic of a bus"),
            Err(error) => tracing::warn!(%instance, topic, broker, %error, "failed to open a topic of a bus"),
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use causeway_core::ids::Timestamp;
    use causeway_rocketmq::stub::{Stub, StubOptions};
    use causeway_test_support::two_streams::name;

    use super::*;
    use crate::links::scope::topics_at;
    use causeway_runtime::connections::settings::ConnectionSettings;
    use causeway_runtime::secrets::SecretStore;

    /// A link that is a spare takes no bus along.
    fn staying(instance: &str) -> State {
        let mut view = causeway_test_support::two_streams::with_a_bus(instance);
        view.links.get_mut(&name("dr")).unwrap().extensions.is_spare = true;
        view
    }

    const OF_BUS: [&str; 3] = ["events", "events_TRACE", "failed"];

    #[test]
    fn a_link_closes_the_topics_of_a_bus_only_at_the_other_instance() {
        let all = ["events", "events_TRACE", "failed", "paid", "refunds"];
        for (home, other) in [("qingdao", "hohhot"), ("hohhot", "qingdao")] {
            let view = staying(home);
            let closed = |instance| Vec::from_iter(topics_at(&view, &view.links[&name("dr")], &name(instance)));
            assert_eq!(closed(home), ["paid", "refunds"]);
            assert_eq!(closed(other), all);
        }
    }

    #[test]
    fn only_topics_that_a_link_may_have_closed_are_opened() {
        let found = |view: &State| ["qingdao", "hohhot"].map(|instance| endangered(view, &name(instance)).len());
        assert_eq!(found(&staying("hohhot")), [0, 3]);
        let mut view = staying("qingdao");
        assert_eq!(found(&view), [0, 0], "an administrator has closed them, if anybody");
        let link = view.links.get_mut(&name("dr")).unwrap();
        link.both_ways_since = Some(Timestamp(1));
        link.spec.topics.include.clear();
        assert_eq!(found(&view), [3, 0], "also if the link no longer selects them");
    }

    #[tokio::test]
    async fn topics_of_a_bus_that_a_switchover_has_closed_are_opened_and_no_others() {
        let stub = Stub::start(StubOptions::default()).await.unwrap();
        let mut view = staying("qingdao");
        view.instances.get_mut(&name("qingdao")).unwrap().spec.name_servers = vec![stub.address()];
        let link = view.links.get_mut(&name("dr")).unwrap();
        (link.primary, link.both_ways_since) = (name("hohhot"), Some(Timestamp(1)));
        let directory = tempfile::tempdir().unwrap();
        let secrets = Arc::new(SecretStore::open(directory.path()).unwrap());
        let (_sender, watched) = watch::channel(Arc::new(view.clone()));
        let instances = Arc::new(ClientPool::new(watched, secrets, ConnectionSettings::default(), name("default")));
        let client = instances.connect(&name("qingdao"), Purpose::Lookup).await.unwrap();
        let topics: Vec<String> = OF_BUS.into_iter().chain(["paid", "refunds"]).map(str::to_owned).collect();
        topics.iter().for_each(|topic| stub.store().create_topic(topic, 1));
        assert_eq!(client.set_writable("stub", &topics, false, || true).await, Ok(5));

        open(&instances, &view, &|| true).await;
        let writable = client.writable_topics("stub", &topics).await.unwrap();
        assert_eq!(Vec::from_iter(writable.iter().filter(|found| *found.1).map(|found| found.0)), OF_BUS);
    }
}
