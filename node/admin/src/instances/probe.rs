//! Tests an instance: servers, permissions, limits and clocks. Changes nothing there, except for a round trip.
//!
//! A test uses its own connections, so that it does not affect those used for copying, and resolves secrets again.
//! Rights are checked with requests that brokers cannot execute.

use std::sync::Arc;
use std::time::{Duration, Instant};

use causeway_api::error::ErrorBody;
use causeway_api::instance::{BrokerFacts, Finding, FindingKind, InstanceTest, TestQuery, TriedCapability, Verdict};
use causeway_core::instance::{InstanceSpec, Protocol};
use causeway_dr::text::counted;
use causeway_replication::request_error::code_of;
use causeway_replication::{namespace, topic_name};
use causeway_rocketmq::{BrokerInfo, Class, Client, ClientSettings, ServerKind};
use causeway_rocketmq_grpc::ProxySettings;
use causeway_runtime::connections;
use causeway_runtime::connections::grpc::{proxy_settings, route_of};
use causeway_runtime::connections::{CONSUMER_GROUP, ClientPool, ReadFrom};
use causeway_runtime::rights::{CREATION, SOURCE, TARGET};
use futures::future::join_all;

use crate::instances::capabilities::{self, Clients, read_nothing};
use crate::instances::{broker_probe, clusters, hosted, rights};

/// Maximum duration of a test. After it, the results so far are returned.
pub const TEST_TIMEOUT: Duration = Duration::from_secs(20);

/// Maximum number of brokers queried.
pub(crate) const MAXIMUM_BROKERS: usize = 32;

/// Selects the topics that a test may use.
type Included<'a> = &'a (dyn Fn(&str) -> bool + Sync);

pub async fn test(instances: &Arc<ClientPool>, spec: &InstanceSpec, topic: Option<&str>) -> InstanceTest {
    test_within(instances, spec, &TestQuery { topic: topic.map(str::to_owned), round_trip: false }, &|_| true).await
}

/// Without a topic, tries permissions on any that is included.
pub(crate) async fn test_within(
    instances: &Arc<ClientPool>,
    spec: &InstanceSpec,
    query: &TestQuery,
    is_included: Included<'_>,
) -> InstanceTest {
    let begun = Instant::now();
    let mut found = Found::default();
    if tokio::time::timeout(TEST_TIMEOUT, Box::pin(look(instances, spec, (query, is_included), &mut found)))
        .await
        .is_err()
    {
        let message = format!("ended after {} s; what has no row here was not tested", TEST_TIMEOUT.as_secs());
        found.findings.push(row(FindingKind::Reachable, "whole test", Verdict::Failed, message));
    }
    let Found { brokers, findings, capabilities } = found;
    InstanceTest {
        instance: spec.name.clone(),
        passed: findings.iter().all(|finding| finding.verdict != Verdict::Failed),
        took_seconds: begun.elapsed().as_secs_f64(),
        brokers,
        findings,
        capabilities,
    }
}

/// Results so far.
#[derive(Default)]
pub struct Found {
    brokers: Vec<BrokerFacts>,
    pub findings: Vec<Finding>,
    capabilities: Vec<TriedCapability>,
}

async fn look(
    instances: &Arc<ClientPool>,
    spec: &InstanceSpec,
    (query, is_included): (&TestQuery, Included<'_>),
    found: &mut Found,
) {
    let topic = query.topic.as_deref();
    if spec.protocol == Protocol::Grpc {
        return found.findings.extend(proxies(instances, spec, topic).await);
    }
    let client = match client_of(instances, spec.clone()).await {
        Ok(client) => client,
        Err(error) => {
            let body = ErrorBody::new(error.code(), error.to_string(), None);
            let failed = row(FindingKind::Reachable, "settings", Verdict::Failed, error.to_string());
            return found.findings.push(Finding { error: Some(body), ..failed });
        }
    };
    let topic = topic.map(|topic| namespace::within(spec, topic));
    found.findings.extend(servers(instances, spec, Role::Serves).await);
    found.findings.extend(servers(instances, spec, Role::Administers).await);
    found.findings.extend(clusters::finding(instances, spec).await);
    if let Some(named) = &spec.extensions.hosted {
        found.findings.extend(hosted::findings(&client, (spec, named), is_included).await);
    }
    let brokers = match client.brokers().await {
        // They tell nothing about themselves.
        Ok(_) if client.is_hosted() => Ok(Vec::new()),
        Err(error) if error.class() == Some(Class::NotSupported) => Ok(Vec::new()),
        reported => reported,
    };
    if let Ok(brokers) = brokers {
        let asked = brokers.iter().take(MAXIMUM_BROKERS).map(|broker| broker_probe::look(&client, broker));
        for (facts, findings) in join_all(asked).await {
            found.brokers.extend(facts);
            found.findings.extend(findings);
        }
        let (findings, topic) = permissions(&client, topic.as_deref(), is_included).await;
        found.findings.extend(findings);
        if let Ok(plain) = client_of(instances, not_hosted(spec)).await {
            let clients = Clients { own: &client, plain: &plain };
            found.capabilities = capabilities::try_all(&clients, topic.as_deref(), query.round_trip).await;
            plain.close().await;
        }
    }
    client.close().await;
}

/// Tests each gRPC port separately, and the route of a topic.
async fn proxies(instances: &Arc<ClientPool>, spec: &InstanceSpec, topic: Option<&str>) -> Vec<Finding> {
    let settings = match settings_of(instances, spec).await {
        Ok(settings) => proxy_settings(&settings),
        Err(finding) => return vec![*finding],
    };
    let ask = |address: &String| {
        let (subject, alone) = (format!("gRPC at {address}"), vec![address.clone()]);
        let settings = ProxySettings { addresses: alone, ..settings.clone() };
        async move {
            match causeway_rocketmq_grpc::probe(&settings).await {
                Ok(_) => row(FindingKind::Reachable, subject, Verdict::Ok, "answers as a proxy"),
                Err(error) => failure(FindingKind::Reachable, subject, Verdict::Failed, &error),
            }
        }
    };
    let mut findings = join_all(spec.name_servers.iter().map(ask)).await;
    if let Some(topic) = topic {
        let subject = format!("read topic {topic}");
        findings.push(match route_of(&settings, topic).await {
            Ok(_) => {
                row(FindingKind::Permitted, subject, Verdict::Ok, "its route can be read; receiving is not tested")
            }
            Err(error) => failure(FindingKind::Permitted, subject, Verdict::Failed, &error),
        });
    }
    findings
}

/// Connection settings. They are read from files, therefore on a blocking thread.
pub(crate) async fn settings_of(
    instances: &Arc<ClientPool>,
    spec: &InstanceSpec,
) -> Result<ClientSettings, Box<Finding>> {
    let failed = |body: Option<ErrorBody>, message: String| {
        Box::new(Finding { error: body, ..row(FindingKind::Reachable, "settings", Verdict::Failed, message) })
    };
    let (instances, spec) = (Arc::clone(instances), spec.clone());
    match causeway_host::spawn_blocking(move || instances.settings(&spec, ReadFrom::Master)).await {
        Ok(Ok(settings)) => Ok(settings),
        Ok(Err(error)) => Err(failed(Some(ErrorBody::new(error.code(), error.to_string(), None)), error.to_string())),
        Err(error) => Err(failed(None, format!("they cannot be read: {error}"))),
    }
}

/// Creates a client used only by this probe. This reads files, therefore on a blocking thread.
///
/// # Errors
/// A secret or certificate cannot be read.
pub(crate) async fn client_of(instances: &Arc<ClientPool>, spec: InstanceSpec) -> Result<Client, connections::Error> {
    let (instances, name) = (Arc::clone(instances), spec.name.clone());
    let made =
        causeway_host::spawn_blocking(move || instances.unregistered(&spec, ReadFrom::SlaveWhenMasterIsGone)).await;
    made.unwrap_or_else(|error| {
        Err(connections::Error::Settings {
            instance: name,
            reason: format!("making its client failed: {error}"),
            code: causeway_core::error_code::ErrorCode::Internal,
        })
    })
}

/// Purpose of an instance's address.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Role {
    /// For messages: a name server or a proxy.
    Serves,
    /// For administrative requests: a name server.
    Administers,
}

/// Response of a server.
enum Reply {
    Brokers(Vec<BrokerInfo>),
    IsProxy,
    IsBroker,
}

/// Tests each server separately. Otherwise, a failed one would be hidden by the others.
async fn servers(instances: &Arc<ClientPool>, spec: &InstanceSpec, role: Role) -> Vec<Finding> {
    let addresses = match role {
        Role::Serves => &spec.name_servers,
        Role::Administers => &spec.administration,
    };
    let ask = |address: &String| {
        let name_servers = vec![address.clone()];
        let alone = InstanceSpec { name_servers, administration: Vec::new(), cluster: None, ..not_hosted(spec) };
        async move {
            let client = client_of(instances, alone).await.ok()?;
            let reported = match client.brokers().await {
                Err(error) if error.class() == Some(Class::NotSupported) => match client.server_kind().await {
                    Ok(ServerKind::Proxy) => Ok(Reply::IsProxy),
                    Ok(ServerKind::Broker) => Ok(Reply::IsBroker),
                    _ => Err(error),
                },
                reported => reported.map(Reply::Brokers),
            };
            client.close().await;
            Some(reported)
        }
    };
    let answers = join_all(addresses.iter().map(ask)).await;
    let any = answers.iter().flatten().any(Result::is_ok);
    let has_administration = !spec.administration.is_empty() || spec.extensions.hosted.is_some();
    let pairs = addresses.iter().zip(answers);
    pairs.filter_map(|(address, answer)| Some(server(address, role, has_administration, answer?, any))).collect()
}

fn server(
    address: &str,
    role: Role,
    has_administration: bool,
    answer: Result<Reply, causeway_rocketmq::Error>,
    another_answers: bool,
) -> Finding {
    let (kind, subject) = (FindingKind::Reachable, format!("name server {address}"));
    let finding = match answer {
        Ok(Reply::IsProxy) => match role {
            Role::Administers => {
                let message =
                    "answers as a proxy, which does nothing for administrators: name a name server in its place";
                row(kind, subject, Verdict::Failed, message)
            }
            Role::Serves if has_administration => row(kind, subject, Verdict::Ok, "answers as a proxy"),
            Role::Serves => {
                let message = "answers as a proxy: topics have to exist at a target, and links need --admin-name-server \
                               or --own-group";
                row(kind, subject, Verdict::Ok, message)
            }
        },
        Ok(Reply::IsBroker) => {
            let message = "answers as a broker, which does not know the others: name a name server in its place, port \
                           9876 unless it is set otherwise";
            row(kind, subject, Verdict::Failed, message)
        }
        Ok(Reply::Brokers(brokers)) if brokers.is_empty() => {
            row(kind, subject, Verdict::Failed, "answers, but knows no broker")
        }
        Ok(Reply::Brokers(brokers)) => {
            row(kind, subject, Verdict::Ok, format!("answers and knows {}", counted(brokers.len(), "broker")))
        }
        Err(error) => {
            let verdict = if another_answers { Verdict::Warning } else { Verdict::Failed };
            failure(kind, subject, verdict, &error)
        }
    };
    Finding { name_server: Some(address.to_string()), ..finding }
}

/// The instance for a client that also tries the requests of administrators.
fn not_hosted(spec: &InstanceSpec) -> InstanceSpec {
    let mut spec = spec.clone();
    spec.extensions.hosted = None;
    spec
}

/// Also returns the topic that they were tried on.
async fn permissions(
    client: &Client,
    wanted: Option<&str>,
    is_included: Included<'_>,
) -> (Vec<Finding>, Option<String>) {
    let kind = FindingKind::Permitted;
    let mut rows = Vec::new();
    let topics = client.topics().await;
    let listing = match &topics {
        Ok(topics) => {
            row(kind, "list topics", Verdict::Ok, format!("the name servers list {}", counted(topics.len(), "topic")))
        }
        Err(error) => failure(kind, "list topics", Verdict::Warning, error),
    };
    rows.extend((!client.is_hosted()).then_some(listing));
    let is_fit = |topic: &&String| topic_name::is_ordinary(topic) && is_included(topic);
    let ordinary = || topics.iter().flatten().find(is_fit).cloned();
    let tried = wanted.map(str::to_owned).or_else(ordinary);
    match &tried {
        Some(topic) => {
            // The user may have rights on other topics only.
            let denied = if wanted.is_some() || client.is_hosted() { Verdict::Failed } else { Verdict::Warning };
            rows.extend(topic_permissions(client, topic, denied).await);
            if !client.is_hosted() {
                rows.extend(uses(client, topic, denied).await);
            }
        }
        None => {
            // Proxies verify credentials before they look up the topic.
            if let Err(error) = client.route(CONSUMER_GROUP).await
                && error.class() == Some(Class::Authentication)
            {
                rows.push(failure(kind, "credentials", Verdict::Failed, &error));
            }
            let message =
                "there is no ordinary topic to try it on; the test takes one by name (--topic, over HTTP ?topic=)";
            rows.extend(["read topics", "read groups"].map(|subject| row(kind, subject, Verdict::Unknown, message)));
        }
    }
    (rows, tried)
}

async fn topic_permissions(client: &Client, topic: &str, denied: Verdict) -> Vec<Finding> {
    let kind = FindingKind::Permitted;
    let queue = match client.route(topic).await {
        Ok(route) => route.readable_queues().into_iter().next(),
        Err(error) => return vec![failure(kind, format!("read topic {topic}"), Verdict::Failed, &error)],
    };
    let Some(queue) = queue else {
        let message = "no broker lets anybody read it";
        return vec![row(kind, format!("read topic {topic}"), Verdict::Failed, message)];
    };
    let read = match read_nothing(client, &queue).await {
        Ok(()) => row(kind, format!("read topic {topic}"), Verdict::Ok, "offsets and messages can be read"),
        Err(error) => {
            let verdict = if error.class() == Some(Class::NoPermission) { denied } else { Verdict::Failed };
            failure(kind, format!("read topic {topic}"), verdict, &error)
        }
    };
    let groups = match client.group_offset(&queue, client.own_group()).await {
        Ok(_) => row(kind, "read groups", Verdict::Ok, "offsets of consumer groups can be read"),
        Err(error) => failure(kind, "read groups", Verdict::Warning, &error),
    };
    vec![read, groups]
}

/// Checks the rights for each use of a topic. An instance that is only a source needs fewer than a target.
async fn uses(client: &Client, topic: &str, denied: Verdict) -> Vec<Finding> {
    const NOTE: &str = "; only a target needs this";
    let uses = [
        ("copy from", &SOURCE, denied, ""),
        ("copy to", &TARGET, Verdict::Warning, NOTE),
        ("create", &CREATION, Verdict::Warning, NOTE),
    ];
    let mut rows = Vec::new();
    for (usage, needs, verdict, note) in uses {
        let subject = format!("{usage} topic {topic}");
        rows.push(match rights::missing(client, &needs.for_topic(topic)).await {
            Ok(None) => row(FindingKind::Permitted, subject, Verdict::Ok, "the user has every right that this needs"),
            Ok(Some(missing)) => rights::denied(subject, verdict, &format!("{missing}{note}")),
            Err(error) if error.class() == Some(Class::NotSupported) => {
                let message = "a proxy does not tell what the user may do; the brokers' name server would";
                row(FindingKind::Permitted, subject, Verdict::Unknown, message)
            }
            Err(error) => failure(FindingKind::Permitted, subject, verdict, &error),
        });
    }
    rows
}

/// Finding without a documentation page.
pub(crate) fn row(
    kind: FindingKind,
    subject: impl Into<String>,
    verdict: Verdict,
    message: impl Into<String>,
) -> Finding {
    Finding { kind, subject: subject.into(), name_server: None, verdict, message: message.into(), error: None }
}

/// Finding for an error.
pub(crate) fn failure(
    kind: FindingKind,
    subject: impl Into<String>,
    verdict: Verdict,
    error: &causeway_rocketmq::Error,
) -> Finding {
    let body = ErrorBody::new(code_of(error), error.to_string(), None);
    Finding { error: Some(body), ..row(kind, subject, verdict, error.to_string()) }
}

#[cfg(test)]
#[path = "probe_tests.rs"]
mod tests;
