//! Chooses the `message.type` for the copy of a topic of 4.x, which has none.

use std::time::Duration;

use causeway_core::topic::Endpoint;
use causeway_replication::message_kinds::{Kinds, sample, waiting_kinds};
use causeway_rocketmq::{BrokerInfo, Capability, Client, Error};
use tokio::time::timeout;

const TIMEOUT: Duration = Duration::from_secs(5);

/// True if the broker is known to have no types of topics, or does not show them.
pub(super) async fn lacks_types(client: &Client, broker: &str) -> bool {
    client.is_hosted() || client.broker_lacks(broker, Capability::TopicTypes).await == Ok(true)
}

/// True if a broker is known to refuse `MIXED`. An attempt would also fail the other topics of its batch.
pub(super) async fn refuses_mixed(client: &Client, brokers: &[BrokerInfo]) -> bool {
    for broker in brokers.iter().filter(|broker| broker.master.is_some()) {
        if matches!(client.broker_limits(&broker.name).await, Ok(Some(limits)) if limits.mixed_topics == Some(false)) {
            return true;
        }
    }
    false
}

/// Type of the topic's messages, if only one kind is seen. A failure does not keep the topic from being copied.
pub(super) async fn only_type(client: &Client, end: &Endpoint) -> Option<&'static str> {
    let why = match timeout(TIMEOUT, Box::pin(kinds(client, &end.topic))).await {
        Ok(Ok(kinds)) if kinds.len() <= 1 => return kinds.first().map(|kind| kind.message_type()),
        Ok(Ok(kinds)) => {
            tracing::warn!(
                instance = %end.instance, topic = %end.topic, ?kinds,
                "the target refuses message.type=MIXED, so its proxies take only normal messages; set enableMixedMessageType"
            );
            return None;
        }
        Ok(Err(error)) => error.to_string(),
        Err(late) => late.to_string(),
    };
    tracing::warn!(instance = %end.instance, topic = %end.topic, why, "failed to sample a topic; its copy gets message.type=NORMAL");
    None
}

async fn kinds(client: &Client, topic: &str) -> Result<Kinds, Error> {
    let (mut waiting, mut stored) = tokio::try_join!(waiting_kinds(client), sample(client, topic))?;
    stored.kinds.extend(waiting.by_topic.remove(topic).unwrap_or_default());
    Ok(stored.kinds)
}
