//! Creates the target topic of a stream at a hosted instance.

use std::sync::Arc;

use causeway_core::error_code::ErrorCode;
use causeway_core::topic::Endpoint;
use causeway_replication::message_kinds::MIXED;
use causeway_replication::message_types::MESSAGE_TYPE;
use causeway_replication::request_error::RequestError;
use causeway_rocketmq::{BrokerTopic, Client, Route, TopicSettings};

use super::topic_traffic::only_type;

/// The vendor chooses the queues. The topic is open also at a standby: vendors may refuse copies for a closed one.
pub(super) async fn make(
    client: &Client,
    end: &Endpoint,
    source: Option<(&Client, &Endpoint)>,
    known: &[BrokerTopic],
) -> Result<Arc<Route>, RequestError> {
    let Endpoint { instance, topic } = end;
    if !client.is_managed() {
        let why = format!("topic {topic} does not exist at instance {instance}, which is hosted: create it there");
        return Err(RequestError { code: ErrorCode::TopicMissing, why });
    }
    let declared = known.first().and_then(|topic| topic.settings.attributes.get(MESSAGE_TYPE)).map(String::as_str);
    let message_type = match (declared.filter(|value| ![MIXED, "UNSPECIFIED"].contains(value)), source) {
        (None, Some((source, source_end))) => only_type(source, source_end).await,
        (declared, _) => declared,
    };
    let message_type = message_type.unwrap_or("NORMAL");
    let attributes = [(MESSAGE_TYPE.to_owned(), message_type.to_owned())].into();
    let made = client.create_topic(topic, &TopicSettings { attributes, ..TopicSettings::with_queues(1) }).await;
    made.map_err(|error| {
        let RequestError { code, why } = RequestError::of(end, &error);
        RequestError { code, why: format!("topic {topic} cannot be made at the target: {why}") }
    })?;
    tracing::info!(%instance, topic, message_type, "target topic made");
    client.refresh_route(topic).await.map_err(|error| RequestError::of(end, &error))
}
