//! Checks that all topics of a link exist at the standby and are closed to producers.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use causeway_core::error_code::ErrorCode;
use causeway_core::link::Link;
use causeway_core::name::Name;
use causeway_core::state::State;
use causeway_replication::request_error::RequestError;
use causeway_rocketmq::Error;
use causeway_runtime::connections::ClientPool;
use futures::StreamExt as _;
use tokio::time::{Instant, timeout};

use crate::links::client_with_masters;
use crate::links::switchover_driver::{CONCURRENCY, OPENING_REQUESTS, brokers_at, shares, topics_at};

/// Timeout of the whole check.
const CHECK_TIMEOUT: Duration = Duration::from_secs(20);

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Standby {
    /// Number of topics of the link.
    pub topics: usize,
    /// Brokers with topics of the link that do not answer, with the reason. Nothing below includes them.
    pub away: BTreeMap<String, String>,
    /// Topics that no broker has.
    pub missing: BTreeSet<String>,
    /// Topics that producers can write to.
    pub open: BTreeSet<String>,
    /// Estimated time to open all topics.
    pub opens_within: Duration,
}

/// Asks every broker of the standby for every topic, as a failover does.
///
/// # Errors
/// [`RequestError`] if no broker of the standby answers.
pub async fn look(instances: &Arc<ClientPool>, view: &State, link: &Link) -> Result<Standby, RequestError> {
    let name = link.standby();
    let late = || {
        let why = format!("the brokers of {name} did not answer within {} s", CHECK_TIMEOUT.as_secs());
        Err(RequestError { code: ErrorCode::TimedOut, why })
    };
    timeout(CHECK_TIMEOUT, look_at(instances, view, (link, name))).await.unwrap_or_else(|_| late())
}

/// Topics that no broker of the primary lets producers write to. Empty if a broker does not answer.
///
/// # Errors
/// [`RequestError`] if no broker of the primary answers.
pub async fn closed_at_primary(
    instances: &Arc<ClientPool>,
    view: &State,
    link: &Link,
) -> Result<BTreeSet<String>, RequestError> {
    let Standby { away, missing, open, .. } = look_at(instances, view, (link, &link.primary)).await?;
    let mut topics = topics_at(view, link, &link.primary);
    topics.retain(|topic| away.is_empty() && !open.contains(topic) && !missing.contains(topic));
    Ok(topics)
}

async fn look_at(
    instances: &Arc<ClientPool>,
    view: &State,
    (link, name): (&Link, &Name),
) -> Result<Standby, RequestError> {
    let (client, masters) = client_with_masters(instances, name).await?;
    let topics: Vec<String> = topics_at(view, link, name).into_iter().collect();
    let began = Instant::now();
    let asked = shares(&masters, &topics).map(|(master, topics)| client.writable_topics(master, topics));
    let answers: Vec<Result<_, Error>> = futures::stream::iter(asked).buffered(CONCURRENCY).collect().await;
    let is_listed = |broker: &&str| masters.iter().any(|master| **master == **broker);
    let unlisted = brokers_at(view, link, name).into_iter().filter(|broker| !is_listed(broker));
    let mut away: BTreeMap<String, String> =
        unlisted.map(|broker| (broker.to_owned(), "it has no master".to_owned())).collect();
    let (mut present, mut open, mut failure) = (BTreeSet::new(), BTreeSet::new(), None);
    for ((master, _), answer) in shares(&masters, &topics).zip(answers) {
        match answer {
            Ok(found) => {
                for (topic, is_writable) in found {
                    open.extend(is_writable.then(|| topic.clone()));
                    present.insert(topic);
                }
            }
            Err(error) => {
                away.insert(master.to_string(), error.to_string());
                failure = Some(RequestError::at(name, &error));
            }
        }
    }
    if let Some(failure) = failure.filter(|_| masters.iter().all(|master| away.contains_key(&**master))) {
        return Err(failure);
    }
    Ok(Standby {
        topics: topics.len(),
        away,
        missing: topics.into_iter().filter(|topic| !present.contains(topic)).collect(),
        open,
        opens_within: began.elapsed().saturating_mul(OPENING_REQUESTS),
    })
}
