//! Topics of a stream: lists the queues of its source topic, and creates the target topic if it is missing.
//!
//! A new target topic gets the queue count of the source (see [`queue_mapping`](causeway_replication::queue_mapping)),
//! its permission plus read and write, and its attributes. If the broker rejects an attribute, the topic is created
//! with `message.type` only, and if that is rejected too, without attributes. An existing topic is never changed; its
//! queue count may differ from the source's. A target topic that disappeared after copies were written to it is not
//! created again: only an operator knows whether it was deleted on purpose.
//!
//! Masters get a new topic one after the other, every node looks for it, and the first that finds it maps the queues
//! for good. So a node that finds it half created waits for the rest, or completes it if it is closed at a standby.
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
        Some(route) if may_create && brokers.is_empty() => {
            match masters_awaited(client, end, &route, source.2).await? {
                None => route,
                Some(_) if role() == TopicRole::Standby && route.writable_queues().is_empty() => {
                    make(client, end, source, role).await?
                }
                Some(masters) => whole_route(client, end, masters).await?,
            }
        }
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

/// Brokers of an instance; none behind proxies, which do not list them.
async fn listed_brokers(client: &Client, end: &Endpoint) -> Result<Option<Vec<BrokerInfo>>, RequestError> {
    match client.brokers().await {
        Err(error) if matches!(code_of(&error), ErrorCode::Unreachable | ErrorCode::TimedOut) => {
            Err(RequestError::of(end, &error))
        }
        listed => Ok(listed.ok()),
    }
}

/// Fails if none of these brokers has a master. If `brokers` is empty, any broker of the instance counts.
async fn expect_master(client: &Client, end: &Endpoint, brokers: &BTreeSet<&str>) -> Result<(), RequestError> {
    // A proxy's reply about the topic has to be enough.
    let Some(known) = listed_brokers(client, end).await? else { return Ok(()) };
    // Its brokers are known only from the topics that exist.
    if client.is_hosted() && brokers.is_empty() {
        return Ok(());
    }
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
    whole_route(client, end, masters).await
}

/// The number of masters, if a topic looks half created: some masters have their share of the `wanted` queues, and the
/// others have none.
async fn masters_awaited(
    client: &Client,
    end: &Endpoint,
    route: &Route,
    wanted: usize,
) -> Result<Option<usize>, RequestError> {
    if client.is_hosted() || route.write_queues().len() >= wanted {
        return Ok(None);
    }
    let masters = listed_brokers(client, end).await?.iter().flatten().filter(|broker| broker.master.is_some()).count();
    let has_shares = || route.brokers.iter().all(|entry| entry.write_queues == queues_per_master(wanted, masters));
    Ok((masters_of(route) < masters && has_shares()).then_some(masters))
}

/// Waits a few seconds for a new topic to have a route to all masters.
async fn whole_route(client: &Client, end: &Endpoint, masters: usize) -> Result<Arc<Route>, RequestError> {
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
#[path = "topic_tests.rs"]
mod tests;
