//! Plans a new stream by querying both instances. Changes nothing at either.

use std::collections::BTreeSet;
use std::time::Duration;

use causeway_api::error::ErrorBody;
use causeway_api::instance::{Finding, FindingKind, Verdict};
use causeway_api::stream::{CopyPlan, CreateStream, QueuePlan, StreamPlan, TopicPlan};
use causeway_core::error_code::ErrorCode;
use causeway_core::ids::Timestamp;
use causeway_core::instance::InstanceSpec;
use causeway_core::name::Name;
use causeway_core::network::InstanceRoute;
use causeway_core::state::State;
use causeway_core::stream::StreamSpec;
use causeway_core::topic::{Endpoint, QueueId, StartPosition};
use causeway_dr::topics::is_of_brokers;
use causeway_replication::namespace;
use causeway_replication::queue_mapping::{partition_count, queues_wanted};
use causeway_replication::request_error::RequestError;
use causeway_replication::request_error::code_of;
use causeway_rocketmq::{
    BrokerInfo, BrokerLimits, BrokerTopic, Class, Client, Error as Failure, Pull, PullRequest, Queue, Right, Route,
};
use causeway_runtime::application_groups::of_applications;
use causeway_runtime::connections::reached_by;
use causeway_runtime::rights::{CREATION, PROGRESS, SOURCE, TARGET};
use causeway_runtime::supervisor::group_progress::OPEN;
use causeway_runtime::supervisor::topic::queues_of_copy;
use causeway_runtime::supervisor::topic_type::{PriorityTarget, expect_supported, has_priorities, map_priorities};
use futures::StreamExt;

use crate::http::answer::Error;
use crate::instances::probe::{client_of, row};
use crate::instances::rights::finding;
use crate::instances::{clusters, find};
use crate::state::AdminContext;
use crate::streams::{grpc_plan, held_copies, rule_check};

/// Maximum duration of a plan.
pub const PLAN_TIMEOUT: Duration = Duration::from_secs(20);

/// Number of queues queried concurrently.
const CONCURRENT_QUEUES: usize = 16;

/// Number of queues whose oldest message is read for its time. Each of these responses contains the whole message.
const MAXIMUM_OLDEST: usize = 64;

/// Plans a stream whose specification is valid.
///
/// # Errors
/// An instance is unreachable.
pub async fn plan(context: &AdminContext, spec: &StreamSpec) -> Result<StreamPlan, Error> {
    within_time(ask(context, spec)).await
}

/// Applies [`PLAN_TIMEOUT`] to requests to instances.
pub(crate) async fn within_time<T>(asked: impl Future<Output = Result<T, Error>>) -> Result<T, Error> {
    tokio::time::timeout(PLAN_TIMEOUT, asked).await.unwrap_or_else(|_| {
        let message = format!("the instances did not answer everything within {} s", PLAN_TIMEOUT.as_secs());
        Err(Error::Instance { code: ErrorCode::TimedOut, message })
    })
}

async fn ask(context: &AdminContext, spec: &StreamSpec) -> Result<StreamPlan, Error> {
    let view = context.cluster.view();
    if [&spec.source, &spec.target].iter().any(|end| view.uses_grpc(&end.instance)) {
        return grpc_plan::plan(context, &view, spec).await;
    }
    let settings = |way: InstanceRoute<'_>| {
        let instance = find(&view, way.instance.as_str())?;
        Ok::<_, Error>(reached_by(&clusters::with_cluster(instance), way.network).into_owned())
    };
    let (from, to) = (settings(spec.source_route())?, settings(spec.target_route())?);
    let unclear =
        [clusters::finding(&context.instances, &from).await, clusters::finding(&context.instances, &to).await];
    let source = connect(context, from.clone()).await?;
    let target = connect(context, to.clone()).await?;
    let mut planned = both(&source, &target, spec, [&from, &to]).await;
    if let Ok(plan) = &mut planned {
        plan.findings.extend(open_group(context, &view, spec).await);
        plan.findings.extend(unclear.into_iter().flatten());
        plan.findings.extend(rule_check::check(&source, &view, spec).await);
        plan.findings.extend(rights_on_dead_letters(context, &view, spec).await);
    }
    source.close().await;
    target.close().await;
    planned
}

pub(crate) async fn connect(context: &AdminContext, instance: InstanceSpec) -> Result<Client, Error> {
    Ok(client_of(&context.instances, instance).await.map_err(RequestError::from)?)
}

async fn both(
    source: &Client,
    target: &Client,
    spec: &StreamSpec,
    [from, to]: [&InstanceSpec; 2],
) -> Result<StreamPlan, Error> {
    let (mut findings, is_one_network) = (Vec::new(), from.network == to.network);
    let route = route_of(source, &spec.source).await?;
    let would_copy = match &route {
        Some(route) => copy(source, route, spec.start).await,
        None => {
            findings.push(missing(source, &spec.source).await);
            CopyPlan { queues: Vec::new(), retained_messages: None, retained_since: None, messages_to_copy: None }
        }
    };
    let masters = match target.brokers().await {
        Ok(listed) if !target.is_hosted() => Some(listed.iter().filter(|broker| broker.master.is_some()).count()),
        Err(error) if error.class() != Some(Class::NotSupported) => {
            return Err(unreachable(&spec.target.instance, &error));
        }
        _ => None,
    };
    let sources = would_copy.queues.len();
    let source_topic = match &route {
        Some(_) => supported("source.topic", source, &spec.source, &mut findings).await,
        None => Vec::new(),
    };
    let mut present = None;
    let (would_create, places) = match route_of(target, &spec.target).await? {
        Some(existing) => {
            findings.push(existing_target(&spec.target, &existing));
            findings.extend(held_copies::of_stream(target, spec).await);
            let topic = supported("target.topic", target, &spec.target, &mut findings).await;
            present = Some((named(existing.writable_queues()), topic));
            (None, existing.writable_queues().len())
        }
        None if target.is_managed() => {
            let (instance, topic) = (&spec.target.instance, namespace::bare(to, &spec.target.topic));
            let why = format!("topic {topic} would be created at {instance}, which can cost money");
            findings.push(row(FindingKind::Topic, "target.topic", Verdict::Warning, why));
            (Some(TopicPlan { instance: instance.clone(), topic, queues: None }), sources)
        }
        None if masters.is_none() => {
            let (instance, topic) = (&spec.target.instance, namespace::bare(to, &spec.target.topic));
            let why =
                format!("topic {topic} does not exist at {instance}, where Causeway creates none: create it there");
            findings.push(unsupported("target.topic", &spec.target, why));
            (None, sources)
        }
        None => {
            let masters = masters.unwrap_or_default();
            let each = queues_of_copy(&source_topic, queues_wanted(spec.mapping, sources), masters);
            let Endpoint { instance, topic } = spec.target.clone();
            let places = usize::try_from(each).unwrap_or(usize::MAX).saturating_mul(masters.max(1));
            (Some(TopicPlan { instance, topic, queues: route.is_some().then_some(each) }), places)
        }
    };
    if let Some(route) = route.as_ref().filter(|_| has_priorities(&source_topic)) {
        let from = named(route.readable_queues());
        // A new topic gets the type and the queue numbers of the source.
        let (queues, topic) = present.as_ref().map_or((&from, &source_topic), |(queues, topic)| (queues, topic));
        let mapped = map_priorities(spec, &BTreeSet::new(), &from, Some(PriorityTarget { queues, topic }));
        findings.extend(mapped.err().map(|error| unsupported("target.topic", &spec.target, error.why)));
    }
    let would_run = match route {
        Some(_) => {
            let counted = partition_count(spec.mapping, &spec.target, sources, places);
            counted.map_err(|why| findings.push(unsupported("target.mapping", &spec.target, why))).ok()
        }
        None => None,
    };
    findings.extend(missing_rights(source, target, spec, would_create.is_some()).await);
    findings.extend(same_cluster(source, target, spec, is_one_network).await);
    findings.extend(named_like_a_broker(source, &spec.source).await);
    findings.extend(message_sizes(source, target, route.as_deref()).await);
    findings.extend(light_queues(source, target, route.as_deref()).await);
    Ok(StreamPlan { stream: CreateStream::from(spec), would_copy, would_create, would_run, findings })
}

/// Reports the rights that the users of both instances lack.
async fn missing_rights(source: &Client, target: &Client, spec: &StreamSpec, creates: bool) -> Vec<Finding> {
    let (from, to) = (&spec.source, &spec.target);
    let subject = format!("source topic {}", from.topic);
    let mut missing = Vec::from_iter(finding(source, subject, Verdict::Failed, &SOURCE.for_topic(&from.topic)).await);
    if let Some(group) = &spec.consumer_group {
        // Copying does not depend on it.
        let subject = format!("consumer group {group}");
        missing.extend(finding(source, subject, Verdict::Warning, &PROGRESS.for_group(group)).await);
    }
    let subject = format!("target topic {}", to.topic);
    missing.extend(finding(target, subject, Verdict::Failed, &as_target(&to.topic, creates)).await);
    missing
}

async fn rights_on_dead_letters(context: &AdminContext, view: &State, spec: &StreamSpec) -> Option<Finding> {
    let Endpoint { instance, topic } = spec.delivery.dead_letters.as_ref()?;
    let client = connect(context, clusters::with_cluster(find(view, instance.as_str()).ok()?)).await.ok()?;
    let creates = matches!(client.route(topic).await, Err(Failure::TopicMissing { .. }));
    let subject = format!("dead letters in topic {topic}");
    let missing = finding(&client, subject, Verdict::Failed, &as_target(topic, creates)).await;
    client.close().await;
    missing
}

fn as_target(topic: &str, creates: bool) -> Vec<Right> {
    let creation = if creates { CREATION.for_topic(topic) } else { Vec::new() };
    [TARGET.for_topic(topic), creation].concat()
}

pub(crate) async fn route_of(client: &Client, end: &Endpoint) -> Result<Option<std::sync::Arc<Route>>, Error> {
    match client.route(&end.topic).await {
        Ok(route) => Ok(Some(route)),
        Err(Failure::TopicMissing { .. }) => Ok(None),
        Err(error) => Err(unreachable(&end.instance, &error)),
    }
}

pub(crate) fn unreachable(instance: &Name, error: &Failure) -> Error {
    Error::Instance { code: code_of(error), message: format!("instance {instance}: {error}") }
}

async fn copy(source: &Client, route: &Route, start: StartPosition) -> CopyPlan {
    let asked = futures::stream::iter(route.readable_queues()).map(|queue| look(source, queue, start));
    let looked: Vec<(QueuePlan, Queue)> = asked.buffered(CONCURRENT_QUEUES).collect().await;
    let filled = looked.iter().filter(|(plan, _)| retained(plan).is_some_and(|count| count > 0));
    let oldest = filled.take(MAXIMUM_OLDEST).filter_map(|(plan, queue)| Some((queue, plan.minimum_offset?)));
    let asked = futures::stream::iter(oldest).map(|(queue, minimum)| store_time(source, queue, minimum));
    let times: Vec<Option<i64>> = asked.buffered(CONCURRENT_QUEUES).collect().await;
    let queues: Vec<QueuePlan> = looked.into_iter().map(|(plan, _)| plan).collect();
    CopyPlan {
        retained_messages: sum(queues.iter().map(retained)),
        retained_since: times.into_iter().flatten().min().map(Timestamp),
        messages_to_copy: sum(queues.iter().map(to_copy)),
        queues,
    }
}

async fn look(source: &Client, queue: Queue, start: StartPosition) -> (QueuePlan, Queue) {
    let minimum = source.minimum_offset(&queue).await.ok();
    let maximum = source.maximum_offset(&queue).await.ok();
    let start_offset = match start {
        StartPosition::Earliest => minimum,
        StartPosition::Latest => maximum,
        StartPosition::Timestamp(time) => source.offset_at(&queue, time).await.ok(),
        StartPosition::Offset(offset) => Some(offset),
    };
    let plan = QueuePlan {
        broker: queue.broker.to_string(),
        queue: queue.id,
        minimum_offset: minimum,
        maximum_offset: maximum,
        start_offset,
    };
    (plan, queue)
}

/// Store time of the oldest message, read from the message itself.
async fn store_time(source: &Client, queue: &Queue, offset: i64) -> Option<i64> {
    let request = PullRequest { offset, maximum_messages: 1, wait: Duration::ZERO };
    match source.pull(queue, &request).await {
        Ok(Pull::Found { records, .. }) => records.first().map(|record| record.store_timestamp),
        _ => None,
    }
}

fn retained(plan: &QueuePlan) -> Option<u64> {
    between(plan.minimum_offset?, plan.maximum_offset?)
}

fn to_copy(plan: &QueuePlan) -> Option<u64> {
    between(plan.start_offset?.max(plan.minimum_offset?), plan.maximum_offset?)
}

fn between(from: i64, to: i64) -> Option<u64> {
    Some(u64::try_from(to.checked_sub(from)?).unwrap_or(0))
}

fn sum(mut counts: impl Iterator<Item = Option<u64>>) -> Option<u64> {
    counts.try_fold(0_u64, |sum, count| Some(sum.saturating_add(count?)))
}

/// Reports a missing source topic. Name servers forget a topic together with the last of its brokers, even if that is
/// only down.
async fn missing(source: &Client, end: &Endpoint) -> Finding {
    let (topic, instance) = (&end.topic, &end.instance);
    let brokers = source.brokers().await;
    let (code, message) = if brokers.is_ok_and(|known| known.iter().all(|broker| broker.master.is_none())) {
        let why = format!("topic {topic} cannot be checked until a broker of {instance} is back");
        (ErrorCode::Unreachable, format!("{why}: the stream would wait for it"))
    } else {
        (ErrorCode::TopicMissing, format!("topic {topic} does not exist at {instance}: the stream would wait for it"))
    };
    let body = ErrorBody::new(code, &message, Some("source.topic"));
    let failed = row(FindingKind::Topic, format!("source topic {}", end.topic), Verdict::Failed, message);
    Finding { error: Some(body), ..failed }
}

/// Settings of a topic on each of its masters. Reports a type that cannot be copied, or that the instance does not
/// tell.
async fn supported(field: &str, client: &Client, end: &Endpoint, findings: &mut Vec<Finding>) -> Vec<BrokerTopic> {
    match expect_supported(client, end).await {
        Ok(known) if !known.is_empty() && !client.is_hosted() => return known,
        Err(RequestError { code: ErrorCode::Unsupported, why }) => findings.push(unsupported(field, end, why)),
        _ => {
            let message =
                format!("{} does not tell the type of its topic: make sure that it can be copied", end.instance);
            findings.push(row(FindingKind::Topic, format!("topic {}", end.topic), Verdict::Unknown, message));
        }
    }
    Vec::new()
}

fn named(queues: Vec<Queue>) -> BTreeSet<QueueId> {
    queues.into_iter().map(|queue| QueueId { broker: queue.broker.to_string(), queue: queue.id }).collect()
}

/// Reports a topic that the stream cannot use.
fn unsupported(field: &str, end: &Endpoint, why: String) -> Finding {
    let body = ErrorBody::new(ErrorCode::Unsupported, &why, Some(field));
    Finding { error: Some(body), ..row(FindingKind::Topic, format!("topic {}", end.topic), Verdict::Failed, why) }
}

fn existing_target(end: &Endpoint, route: &Route) -> Finding {
    let subject = format!("target topic {}", end.topic);
    match route.writable_queues().len() {
        0 => row(FindingKind::Topic, subject, Verdict::Failed, "exists, but no broker lets anybody write to it"),
        queues => row(FindingKind::Topic, subject, Verdict::Ok, format!("exists with {queues} queues")),
    }
}

/// Detects a cluster that is registered twice, if the topic is the same at both ends. Addresses are comparable only
/// within one network.
async fn same_cluster(source: &Client, target: &Client, spec: &StreamSpec, is_one_network: bool) -> Option<Finding> {
    if spec.source.topic != spec.target.topic {
        return None;
    }
    let (from, to) = (source.brokers().await.ok()?, target.brokers().await.ok()?);
    let namesakes = || from.iter().flat_map(|one| to.iter().map(move |other| (one, other)));
    let mut namesakes = namesakes().filter(|(one, other)| (&one.cluster, &one.name) == (&other.cluster, &other.name));
    let subject = format!("target topic {}", spec.target.topic);
    let reported = |one: &BrokerInfo| format!("both instances have broker {} of cluster {}", one.name, one.cluster);
    let (first, _) = namesakes.clone().next()?;
    let is_same = |one: &BrokerInfo, other: &BrokerInfo| one.master.is_some() && one.master == other.master;
    if let Some((one, _)) = namesakes.find(|(one, other)| is_one_network && is_same(one, other)) {
        let message = format!("{} at one address: source and target are the same topic", reported(one));
        let body = ErrorBody::new(ErrorCode::SameTopic, &message, Some("target.topic"));
        return Some(Finding { error: Some(body), ..row(FindingKind::Topic, subject, Verdict::Failed, message) });
    }
    // Only a warning, because many clusters use the names of Apache's example.
    let of = if is_one_network { "at different addresses" } else { "in different networks" };
    let message = format!("{}, {of}: make sure that they are two clusters", reported(first));
    Some(row(FindingKind::Topic, subject, Verdict::Unknown, message))
}

/// Detects a topic that is named like a broker or cluster and therefore reserved for the broker. Only the instance
/// knows those names.
async fn named_like_a_broker(client: &Client, end: &Endpoint) -> Option<Finding> {
    let brokers = client.brokers().await.ok()?;
    let names = brokers.into_iter().flat_map(|broker| [broker.name.to_string(), broker.cluster]).collect();
    let taken = is_of_brokers(&end.topic, &names);
    let message = "is named like a broker or cluster of the instance: brokers use it for themselves";
    taken.then(|| row(FindingKind::Topic, format!("source topic {}", end.topic), Verdict::Failed, message))
}

/// Warns if others can consume with the stream's consumer group, because progress is never shown for such a group.
async fn open_group(context: &AdminContext, view: &State, spec: &StreamSpec) -> Option<Finding> {
    let group = spec.consumer_group.as_deref()?;
    let taken = of_applications(&context.instances, view, spec.source_route(), &[group].into()).await;
    let warning = || row(FindingKind::Permitted, format!("consumer group {group}"), Verdict::Warning, OPEN);
    taken.groups.contains(group).then(warning)
}

/// Compares the maximum message size of both ends. A target with a smaller one refuses some messages.
async fn message_sizes(source: &Client, target: &Client, route: Option<&Route>) -> Option<Finding> {
    let from: BTreeSet<String> = route?.brokers.iter().map(|entry| entry.broker.name.to_string()).collect();
    let to: BTreeSet<String> = target.brokers().await.ok()?.iter().map(|broker| broker.name.to_string()).collect();
    let subject = "largest message";
    let Some((largest, smallest)) = limits(source, &from).await.max().zip(limits(target, &to).await.min()) else {
        let message = "an instance does not tell the largest message that it takes";
        return Some(row(FindingKind::Limits, subject, Verdict::Unknown, message));
    };
    let (verdict, message) = if smallest < largest {
        (
            Verdict::Warning,
            format!(
                "the source takes messages of up to {largest} bytes, the target only {smallest}: larger ones would stop their queue"
            ),
        )
    } else {
        (
            Verdict::Ok,
            format!("the target takes messages of up to {smallest} bytes, the source has none above {largest}"),
        )
    };
    Some(row(FindingKind::Limits, subject, verdict, message))
}

/// Warns if brokers of the source fill light queues and those of the target do not.
async fn light_queues(source: &Client, target: &Client, route: Option<&Route>) -> Option<Finding> {
    let from = route?.brokers.iter().map(|entry| entry.broker.name.to_string()).collect();
    let to = target.brokers().await.ok()?.iter().map(|broker| broker.name.to_string()).collect();
    let has = settings(source, &from).await.iter().any(|limits| limits.light_queues == Some(true));
    let lacks = has && settings(target, &to).await.iter().any(|limits| limits.light_queues == Some(false));
    let message = "only the source fills them: set enableLmq=true and enableMultiDispatch=true at the brokers of the target, \
                   or its light queues stay empty";
    lacks.then(|| row(FindingKind::Limits, "light queues", Verdict::Warning, message))
}

async fn limits(client: &Client, brokers: &BTreeSet<String>) -> impl Iterator<Item = u64> {
    settings(client, brokers).await.into_iter().filter_map(|limits| limits.maximum_message_bytes)
}

/// Settings of the brokers that tell them.
async fn settings(client: &Client, brokers: &BTreeSet<String>) -> Vec<BrokerLimits> {
    let asked = futures::stream::iter(brokers).map(|broker| client.broker_limits(broker));
    let reported: Vec<_> = asked.buffered(CONCURRENT_QUEUES).collect().await;
    reported.into_iter().filter_map(|limits| limits.ok()?).collect()
}

#[cfg(test)]
#[path = "copy_plan_tests.rs"]
mod tests;
