//! Refuses brokers that are too old, and tells the limits of the others beforehand.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use causeway_core::error_code::ErrorCode;
use causeway_core::instance::{InstanceSpec, Protocol};
use causeway_core::link::LinkSpec;
use causeway_dr::links::client_and_masters;
use causeway_rocketmq::{Capability, Client, Error as ClientError};
use causeway_runtime::connections::ClientPool;
use futures::StreamExt as _;
use futures::future::join_all;
use futures::stream::FuturesUnordered;
use tokio::time::timeout;

use crate::http::answer::Error;
use crate::instances::probe::{MAXIMUM_BROKERS, client_of};

/// Maximum time for the answers. A broker that is down is refused when it answers first.
const TIMEOUT: Duration = Duration::from_secs(3);

/// # Errors
/// [`Error::Invalid`] with the release of a broker that is too old.
pub(crate) async fn expect_supported(instances: &Arc<ClientPool>, spec: &InstanceSpec) -> Result<(), Error> {
    if spec.protocol == Protocol::Grpc || spec.extensions.hosted.is_some() {
        return Ok(());
    }
    let Ok(client) = client_of(instances, spec.clone()).await else { return Ok(()) };
    let found = timeout(TIMEOUT, too_old(&client)).await.ok().flatten();
    client.close().await;
    found.map_or(Ok(()), |why| Err(Error::field(ErrorCode::Unsupported, "rocketmq.name_servers", why)))
}

async fn too_old(client: &Client) -> Option<String> {
    let brokers = client.brokers().await.ok()?;
    let mut asked: FuturesUnordered<_> =
        brokers.iter().take(MAXIMUM_BROKERS).map(|broker| client.broker_release(&broker.name)).collect();
    loop {
        if let Err(ClientError::Unsupported { feature }) = asked.next().await? {
            return Some(feature);
        }
    }
}

/// Limits that a user of this broker meets because of its release, in sentences.
pub(crate) async fn limits(client: &Client, broker: &str) -> Result<Vec<(Capability, String)>, ClientError> {
    let Some(release) = client.broker_release(broker).await? else { return Ok(Vec::new()) };
    let may_be_on = async |name| {
        let settings = client.broker_settings(broker, &[name]).await?;
        Ok::<_, ClientError>(settings.is_none_or(|settings| settings.get(name).is_some_and(|value| value == "true")))
    };
    let mut found = Vec::new();
    for capability in release.lacks() {
        let matters = match capability {
            Capability::DefaultRights => may_be_on("aclEnable").await?,
            Capability::ReadableRetries => may_be_on("authorizationEnabled").await?,
            Capability::DledgerBatches => may_be_on("enableDLegerCommitLog").await?,
            Capability::ReadableDelays => client.hides_delayed_messages(broker).await?,
            Capability::ReadableDeadLetters
            | Capability::ListsProducers
            | Capability::Compression
            | Capability::BodyLimit => true,
            _ => false,
        };
        found.extend(matters.then(|| (capability, format!("in RocketMQ {release}, {}", capability.without()))));
    }
    Ok(found)
}

/// The same for both instances of a link, because each is a target after a switchover.
pub(crate) async fn of_link(instances: &Arc<ClientPool>, link: &LinkSpec) -> BTreeSet<String> {
    let mut warnings = BTreeSet::new();
    for instance in [&link.source, &link.target] {
        // The rest of the plan reports servers that do not answer.
        let Ok(Ok((client, masters))) = timeout(TIMEOUT, client_and_masters(instances, instance)).await else {
            continue;
        };
        let asked = masters.iter().take(MAXIMUM_BROKERS).map(|master| timeout(TIMEOUT, limits(&client, master)));
        let found = join_all(asked).await.into_iter().filter_map(|answer| answer.ok()?.ok()).flatten();
        let found = found.filter(|(capability, _)| match capability {
            Capability::ReadableDelays => link.delayed,
            Capability::ReadableDeadLetters => !link.dead_letters.include.is_empty(),
            _ => true,
        });
        warnings.extend(found.map(|(_, limit)| format!("{instance}: {limit}")));
    }
    warnings
}
