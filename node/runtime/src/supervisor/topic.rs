//! Topics of a stream: lists the queues of its source topic, and creates the target topic if it is missing.
//!
//! A new target topic gets the queue count of the source (see [`queue_mapping`](causeway_replication::queue_mapping)),
//! its permission plus read and write, and its attributes. If the broker rejects an attribute, the topic is created
//! with `message.type` only, and if that is rejected too, without attributes. An existing topic is never changed; its
//! queue count may differ from the source's. A target topic that disappeared after copies were written to it is not
//! created again: only an operator knows whether it was deleted on purpose.
//!
//! A topic of 4.x has no type. Its copy is `MIXED`, which also takes kinds of messages that come later. If the target
//! refuses that, the copy gets the type of the messages that a sample shows.
//!
//! Topics of a link take copies whatever their permission. New topics on the standby instance are closed to producers,
//! so that nobody writes messages there by mistake that the primary lacks.
//!
//! Name servers forget a topic with the last of its brokers, even if that broker is only down. So a missing route
//! proves that a topic is gone only if one of its brokers is registered with a master.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use causeway_core::error_code::ErrorCode;
use causeway_core::topic::{Endpoint, QueueId};
use causeway_replication::message_kinds::MIXED;
use causeway_replication::message_types::{MESSAGE_TYPE, is_by_priority};
use causeway_replication::queue_mapping::queues_per_master;
use causeway_replication::request_error::RequestError;
use causeway_replication::request_error::code_of;
use causeway_rocketmq::{BrokerInfo, BrokerTopic, Class, Client, Permission, Queue, Route, TopicSettings};

use crate::supervisor::hosted_topic;
use crate::supervisor::topic_role::{CurrentRole, TopicRole};
use crate::supervisor::topic_traffic::{lacks_types, only_type, refuses_mixed};

/// Pauses between queries for the route of a new topic. Brokers register at once, but with each name server separately.
const ROUTE_PAUSES: [Duration; 6] = [
    Duration::from_millis(20),
    Duration::from_millis(100),
    Duration::from_millis(300),
    Duration::from_secs(1),
    Duration::from_secs(1),
    Duration::from_secs(2),
];

/// Maximum number of broker names in an error message.
const NAMED_BROKERS: usize = 4;

/// Returns the readable queues of the source topic. `brokers` are the brokers known to have queues of it.
///
/// # Errors
/// [`RequestError`] if the topic is missing or has no readable queue, if its brokers are down, or if the request fails.
pub async fn source_queues(
    client: &Client,
    end: &Endpoint,
    brokers: &BTreeSet<&str>,
) -> Result<BTreeSet<QueueId>, RequestError> {
    named(source_route(client, end, brokers).await?.readable_queues(), end, "read")
}

/// Returns the route of the source topic. `brokers` are the brokers known to have queues of it.
///
/// # Errors
/// [`RequestError`] if the topic is missing, if its brokers are down, or if the request fails.
pub async fn source_route(
    client: &Client,
    end: &Endpoint,
    brokers: &BTreeSet<&str>,
) -> Result<Arc<Route>, RequestError> {
    proven_route(client, end, brokers).await?.ok_or_else(|| {
        let missing = causeway_rocketmq::Error::TopicMissing { topic: end.topic.clone() };
        RequestError::of(end, &missing)
    })
}

/// Returns the writable queues of the target topic. Creates the topic if it is missing and `may_create` is set.
/// `brokers` are the brokers known to have queues of it. A source reached through gRPC has no client.
///
/// # Errors
/// [`RequestError`] if the topic is missing and cannot or may not be created, if it has no writable queue, if its
/// brokers are down, or if a request fails.
pub(super) async fn target_queues(
    client: &Client,
    end: &Endpoint,
    brokers: &BTreeSet<&str>,
    source: (Option<&Client>, &Endpoint, usize),
    (role, may_create): (CurrentRole<'_>, bool),
) -> Result<BTreeSet<QueueId>, RequestError> {
    let route = match proven_route(client, end, brokers).await? {
        Some(route) => route,
        None if !may_create => {
            let why = format!(
                "topic {} is gone from instance {} although copies were made into it: \
                 make it again there, or delete the stream if the topic was taken away for good",
                end.topic, end.instance
            );
            return Err(RequestError { code: ErrorCode::TopicMissing, why });
        }
        None => make(client, end, source, role).await?,
    };
    let queues = if role() == TopicRole::OfStream { route.writable_queues() } else { route.write_queues() };
    named(queues, end, "written")
}

/// Returns the route of a topic; none if the topic does not exist.
///
/// # Errors
/// [`RequestError`] if that is unknown, for example during an outage.
async fn proven_route(
    client: &Client,
    end: &Endpoint,
    brokers: &BTreeSet<&str>,
) -> Result<Option<Arc<Route>>, RequestError> {
    if let Some(route) = route_now(client, end).await? {
        return Ok(Some(route));
    }
    expect_master(client, end, brokers).await?;
    // A broker registers together with its topics, and may have come back since the first query.
    route_now(client, end).await
}

async fn route_now(client: &Client, end: &Endpoint) -> Result<Option<Arc<Route>>, RequestError> {
    match client.refresh_route(&end.topic).await {
        Ok(route) => Ok(Some(route)),
        Err(error) if code_of(&error) == ErrorCode::TopicMissing => Ok(None),
        Err(error) => Err(RequestError::of(end, &error)),
    }
}

/// Fails if none of these brokers has a master. If `brokers` is empty, any broker of the instance counts.
async fn expect_master(client: &Client, end: &Endpoint, brokers: &BTreeSet<&str>) -> Result<(), RequestError> {
    let known = match client.brokers().await {
        // Its brokers are known only from the topics that exist.
        Ok(_) if client.is_hosted() && brokers.is_empty() => return Ok(()),
        Ok(known) => known,
        Err(error) if matches!(code_of(&error), ErrorCode::Unreachable | ErrorCode::TimedOut) => {
            return Err(RequestError::of(end, &error));
        }
        // Proxies do not list their brokers, so their reply about the topic has to be enough.
        Err(_) => return Ok(()),
    };
    let mut masters = known.iter().filter(|broker| broker.master.is_some());
    if masters.any(|broker| brokers.is_empty() || brokers.contains(&*broker.name)) {
        return Ok(());
    }
    if client.is_hosted() {
        let Endpoint { topic, instance } = end;
        let why =
            format!("topic {topic} has no route at {instance}, which is hosted: if it was deleted, create it there");
        return Err(RequestError { code: ErrorCode::Unreachable, why });
    }
    let names: Vec<&str> = brokers.iter().copied().take(NAMED_BROKERS).collect();
    let absent = match (names.as_slice(), brokers.len().saturating_sub(names.len())) {
        ([], _) => "a broker".to_owned(),
        ([one], _) => format!("broker {one}"),
        (_, 0) => format!("one of its brokers ({})", names.join(", ")),
        (_, more) => format!("one of its brokers ({} and {more} more)", names.join(", ")),
    };
    let why = format!("topic {} of instance {} cannot be checked until {absent} is back", end.topic, end.instance);
    Err(RequestError { code: ErrorCode::Unreachable, why })
}

/// Fails if one of these brokers has no master. Queues are mapped for good, and the brokers of a lost instance return
/// one by one: the first would get all copies.
pub(super) async fn expect_masters(
    client: &Client,
    end: &Endpoint,
    brokers: &BTreeSet<&str>,
) -> Result<(), RequestError> {
    for broker in brokers {
        expect_master(client, end, &BTreeSet::from([*broker])).await?;
    }
    Ok(())
}

/// Settings of a topic on each of its masters. Empty if they may not be read: copying is still possible, because the
/// route contains the queue counts.
pub(super) async fn settings_of(client: &Client, end: &Endpoint) -> Result<Vec<BrokerTopic>, RequestError> {
    match client.topic_settings(&end.topic).await {
        Ok(known) => Ok(known.unwrap_or_default()),
        Err(error) if matches!(error.class(), Some(Class::NoPermission | Class::NotSupported)) => Ok(Vec::new()),
        Err(error) => Err(RequestError::of(end, &error)),
    }
}

async fn make(
    client: &Client,
    end: &Endpoint,
    source: (Option<&Client>, &Endpoint, usize),
    role: CurrentRole<'_>,
) -> Result<Arc<Route>, RequestError> {
    let (source_client, source_end, source_queues) = source;
    let known = match source_client {
        Some(client) => settings_of(client, source_end).await?,
        None => Vec::new(),
    };
    if client.is_hosted() {
        return hosted_topic::make(client, end, source_client.map(|source| (source, source_end)), &known).await;
    }
    let brokers = client.brokers().await.map_err(|error| match error.class() {
        Some(Class::NotSupported) => {
            let why = format!(
                "topic {} does not exist at instance {}, and proxies make none: create it there, or name the name servers \
                 behind them with --admin-name-server",
                end.topic, end.instance
            );
            RequestError { code: ErrorCode::TopicMissing, why }
        }
        _ => RequestError::of(end, &error),
    })?;
    let masters = brokers.iter().filter(|broker| broker.master.is_some()).count();
    let mut settings = settings_like(&known, queues_of_copy(&known, source_queues, masters));
    let is_open = || role() != TopicRole::Standby;
    let was_open = is_open();
    settings.permission = settings.permission.writable(was_open);
    match source_client.zip(known.first()) {
        Some((source, topic)) if settings.attributes.is_empty() && lacks_types(source, &topic.broker).await => {
            create_typed(client, end, &brokers, settings, only_type(source, source_end)).await?;
        }
        _ => create(client, end, settings).await?,
    }
    // A move that began meanwhile may have looked for the topic too early.
    if is_open() != was_open {
        for broker in brokers.iter().filter(|broker| broker.master.is_some()) {
            let changed = client
                .set_writable(&broker.name, std::slice::from_ref(&end.topic), !was_open, || is_open() != was_open);
            changed.await.map_err(|error| RequestError::of(end, &error))?;
        }
    }
    for pause in ROUTE_PAUSES {
        match client.refresh_route(&end.topic).await {
            // Masters register separately, and the first successful check decides which queues a stream uses.
            Ok(route) if masters_of(&route) >= masters.max(1) => return Ok(route),
            Err(error) if code_of(&error) != ErrorCode::TopicMissing => return Err(RequestError::of(end, &error)),
            _ => tokio::time::sleep(pause).await,
        }
    }
    client.refresh_route(&end.topic).await.map_err(|error| RequestError::of(end, &error))
}

fn masters_of(route: &Route) -> usize {
    route.write_queues().iter().map(|queue| &queue.broker).collect::<BTreeSet<_>>().len()
}

/// Creates the copy of a topic that has no type. Brokers of 4.x ignore the attribute.
async fn create_typed(
    client: &Client,
    end: &Endpoint,
    brokers: &[BrokerInfo],
    settings: TopicSettings,
    sampled: impl Future<Output = Option<&'static str>>,
) -> Result<(), RequestError> {
    let typed = |value: Option<&str>| TopicSettings {
        attributes: value.map(|value| (MESSAGE_TYPE.to_owned(), value.to_owned())).into_iter().collect(),
        ..settings.clone()
    };
    if !refuses_mixed(client, brokers).await {
        let mixed = typed(Some(MIXED));
        match client.create_topic(&end.topic, &mixed).await {
            Err(error) if refuses_attributes(&error) => {}
            made => return reported(end, &mixed, made),
        }
    }
    create(client, end, typed(sampled.await)).await
}

fn reported(
    end: &Endpoint,
    settings: &TopicSettings,
    made: Result<(), causeway_rocketmq::Error>,
) -> Result<(), RequestError> {
    if let Err(error) = made {
        let RequestError { code, why } = RequestError::of(end, &error);
        let why = format!("topic {} cannot be made at the target: {why}", end.topic);
        return Err(RequestError { code, why });
    }
    let (queues, attributes) = (settings.write_queues, &settings.attributes);
    tracing::info!(instance = %end.instance, topic = %end.topic, queues, ?attributes, "target topic made");
    Ok(())
}

async fn create(client: &Client, end: &Endpoint, mut settings: TopicSettings) -> Result<(), RequestError> {
    let mut attempts = attribute_attempts(&settings.attributes).into_iter().peekable();
    while let Some(attributes) = attempts.next() {
        settings.attributes = attributes;
        match client.create_topic(&end.topic, &settings).await {
            Err(error) if attempts.peek().is_some() && refuses_attributes(&error) => {
                let attributes = &settings.attributes;
                tracing::warn!(instance = %end.instance, topic = %end.topic, ?attributes, %error, "attributes refused, fewer are tried");
            }
            made => return reported(end, &settings, made),
        }
    }
    Ok(())
}

/// True if the broker refused for a reason that fewer attributes may fix.
fn refuses_attributes(error: &causeway_rocketmq::Error) -> bool {
    matches!(error.class(), Some(Class::InvalidParameter | Class::NotSupported | Class::Other))
}

/// Number of queues of a new topic on each master. A topic with priorities keeps the numbers of its queues, so it gets
/// as many as one broker of the source has.
#[must_use]
pub fn queues_of_copy(source: &[BrokerTopic], source_queues: usize, masters: usize) -> u32 {
    let by_priority = source.iter().filter(|topic| is_by_priority(&topic.settings.attributes));
    let most = by_priority.map(|topic| topic.settings.read_queues.max(topic.settings.write_queues)).max();
    most.unwrap_or_else(|| queues_per_master(source_queues, masters))
}

/// Settings of a new topic, taken from the source's first broker by name if they are known.
fn settings_like(source: &[BrokerTopic], queues: u32) -> TopicSettings {
    let plain = TopicSettings::with_queues(queues);
    match source.first() {
        None => plain,
        Some(BrokerTopic { settings, .. }) => TopicSettings {
            read_queues: queues,
            write_queues: queues,
            // A topic that is read-only at the source needs a writable copy.
            permission: Permission(settings.permission.0 | Permission::READ_WRITE.0),
            ..settings.clone()
        },
    }
}

/// Sets of attributes to try in order: all, the message type alone, none. Without its type, a topic with priorities
/// would be delivered in another order.
fn attribute_attempts(all: &BTreeMap<String, String>) -> Vec<BTreeMap<String, String>> {
    let message_type = all.iter().filter(|(name, _)| *name == MESSAGE_TYPE);
    let message_type = message_type.map(|(name, value)| (name.clone(), value.clone())).collect();
    let mut attempts = vec![all.clone(), message_type];
    if !is_by_priority(all) {
        attempts.push(BTreeMap::new());
    }
    attempts.dedup();
    attempts
}

fn named(queues: Vec<Queue>, end: &Endpoint, how: &str) -> Result<BTreeSet<QueueId>, RequestError> {
    let named = queues.into_iter().map(|queue| QueueId { broker: queue.broker.to_string(), queue: queue.id });
    some(named.collect(), end, how)
}

/// Fails if the topic has no such queue.
pub(super) fn some(queues: BTreeSet<QueueId>, end: &Endpoint, how: &str) -> Result<BTreeSet<QueueId>, RequestError> {
    if queues.is_empty() {
        let why = format!("topic {} of instance {} has no queue that may be {how}", end.topic, end.instance);
        return Err(RequestError { code: ErrorCode::InstanceDenied, why });
    }
    Ok(queues)
}

#[cfg(test)]
mod tests {
    use causeway_rocketmq::ClientSettings;
    use causeway_rocketmq::stub::{Stub, StubOptions};

    use super::*;

    const STUB: &str = "stub";

    async fn pair() -> (Stub, Client) {
        let stub = Stub::start(StubOptions::default()).await.unwrap();
        let client = Client::new(ClientSettings::new(vec![stub.address()])).unwrap();
        (stub, client)
    }

    fn end() -> Endpoint {
        Endpoint { instance: causeway_test_support::replica::name("hohhot"), topic: "orders".into() }
    }

    fn attributes(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
        pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
    }

    #[test]
    fn attributes_are_given_up_in_steps_and_nothing_is_tried_twice() {
        let all = attributes(&[("message.type", "FIFO"), ("queue.type", "SimpleCQ")]);
        let message_type = attributes(&[("message.type", "FIFO")]);
        assert_eq!(attribute_attempts(&all), [all.clone(), message_type.clone(), BTreeMap::new()]);
        assert_eq!(attribute_attempts(&message_type), [message_type.clone(), BTreeMap::new()]);
        assert_eq!(attribute_attempts(&BTreeMap::new()), [BTreeMap::new()]);
        let by_priority = attributes(&[("message.type", "PRIORITY")]);
        assert_eq!(attribute_attempts(&by_priority), std::slice::from_ref(&by_priority));
    }

    #[test]
    fn a_new_topic_is_like_the_source_but_writable_and_with_its_own_queue_count() {
        let mut settings = TopicSettings::with_queues(16);
        settings.permission = Permission(4);
        settings.order = true;
        settings.attributes = attributes(&[("message.type", "FIFO")]);
        let source = BrokerTopic { broker: "a".into(), settings: settings.clone() };
        let like = settings_like(&[source], 8);
        assert_eq!((like.read_queues, like.write_queues, like.permission), (8, 8, Permission::READ_WRITE));
        assert_eq!((like.order, like.attributes), (true, settings.attributes));
        assert_eq!(settings_like(&[], 3), TopicSettings::with_queues(3));
    }

    #[test]
    fn only_a_topic_with_priorities_keeps_its_queue_count_on_every_master() {
        let on = |broker: &str, queues: u32, kind: &str| {
            let attributes = attributes(&[("message.type", kind)]);
            let settings = TopicSettings { attributes, ..TopicSettings::with_queues(queues) };
            BrokerTopic { broker: broker.into(), settings }
        };
        let source = |kind: &str| [on("a", 4, kind), on("b", 8, kind)];
        assert_eq!(queues_of_copy(&source("PRIORITY"), 12, 3), 8);
        assert_eq!(queues_of_copy(&source("NORMAL"), 12, 3), 4);
        assert_eq!(queues_of_copy(&[], 12, 3), 4);
    }

    #[test]
    fn a_topic_without_usable_queues_is_said_so() {
        let Err(failure) = named(Vec::new(), &end(), "read") else { panic!("no queue is enough") };
        assert_eq!(failure.to_string(), "topic orders of instance hohhot has no queue that may be read");
    }

    #[tokio::test]
    async fn a_topic_without_route_is_missing_only_where_a_broker_that_had_it_is_there() {
        let (stub, client) = pair().await;
        let read = async |brokers: &[&str]| {
            source_queues(&client, &end(), &brokers.iter().copied().collect()).await.map_err(|failure| failure.code)
        };
        assert_eq!(read(&[]).await, Err(ErrorCode::TopicMissing));
        assert_eq!(read(&["other", STUB]).await, Err(ErrorCode::TopicMissing));
        assert_eq!(read(&["other"]).await, Err(ErrorCode::Unreachable), "the topic may still be at the other");
        for without_master in [serde_json::json!({}), serde_json::json!({"1": stub.address()})] {
            stub.store().listed = Some(without_master);
            assert_eq!(read(&[]).await, Err(ErrorCode::Unreachable));
            assert_eq!(read(&[STUB]).await, Err(ErrorCode::Unreachable));
        }
        stub.store().create_topic("orders", 2);
        assert_eq!(read(&[STUB]).await.map(|queues| queues.len()), Ok(2), "a route needs no other proof");
    }

    #[tokio::test]
    async fn a_target_topic_is_neither_called_gone_nor_made_while_its_broker_is_down() {
        let (stub, client) = pair().await;
        let look = async |brokers: &[&str], may_create| {
            let source = (Some(&client), &end(), 3);
            let may_create: (CurrentRole<'_>, _) = (&|| TopicRole::OfStream, may_create);
            target_queues(&client, &end(), &brokers.iter().copied().collect(), source, may_create).await
        };
        let down = look(&["other"], false).await.unwrap_err();
        assert_eq!(down.code, ErrorCode::Unreachable);
        assert_eq!(down.to_string(), "topic orders of instance hohhot cannot be checked until broker other is back");
        assert_eq!(look(&["other"], true).await.unwrap_err().code, ErrorCode::Unreachable);
        let many = look(&["a", "b", "c", "d", "e", "f"], false).await.unwrap_err();
        assert!(many.to_string().contains("(a, b, c, d and 2 more)"), "{many}");
        assert_eq!(look(&[STUB], false).await.unwrap_err().code, ErrorCode::TopicMissing);
        assert!(stub.store().own_route("orders").is_none(), "nothing was made");
        assert_eq!(look(&[STUB], true).await.map(|queues| queues.len()), Ok(3));
    }

    #[tokio::test]
    async fn what_is_kept_ready_is_closed_to_producers_and_takes_copies() {
        let (_stub, client) = pair().await;
        let none = BTreeSet::new();
        let look = async |role: TopicRole| {
            let queues = target_queues(&client, &end(), &none, (Some(&client), &end(), 3), (&|| role, true)).await;
            (queues.map(|queues| queues.len()), client.refresh_route("orders").await.unwrap().writable_queues().len())
        };
        assert_eq!(look(TopicRole::Standby).await, (Ok(3), 0));
        assert_eq!(look(TopicRole::Primary).await, (Ok(3), 0), "it was there already");
        assert_eq!(look(TopicRole::OfStream).await.0.unwrap_err().code, ErrorCode::InstanceDenied);
        let topics = ["orders", "elsewhere"].map(str::to_owned);
        let open = async |goes_on: bool| client.set_writable(STUB, &topics, true, || goes_on).await;
        assert_eq!([open(false).await, open(true).await, open(true).await], [Ok(0), Ok(1), Ok(0)]);
        assert_eq!(look(TopicRole::OfStream).await, (Ok(3), 3));
    }

    #[tokio::test]
    async fn a_topic_that_is_created_during_a_move_gets_its_new_role() {
        use TopicRole::{Primary, Standby};
        for (before, after, writable) in [(Standby, Primary, 3), (Primary, Standby, 0)] {
            let (stub, client) = pair().await;
            let role = || if stub.store().own_route("orders").is_some() { after } else { before };
            target_queues(&client, &end(), &BTreeSet::new(), (None, &end(), 3), (&role, true)).await.unwrap();
            assert_eq!(client.refresh_route("orders").await.unwrap().writable_queues().len(), writable);
        }
    }
}
