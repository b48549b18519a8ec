//! Finds a stream that would copy a topic into itself, because one cluster is registered under two names.

use causeway_core::error_code::ErrorCode;
use causeway_core::stream::StreamSpec;
use causeway_replication::request_error::RequestError;
use causeway_rocketmq::{Client, Route};

/// Fails if a master of the source topic is one of the target too. Two networks can use the same addresses, so both
/// must also have started in the same millisecond.
pub(super) async fn expect_two_topics(
    spec: &StreamSpec,
    (source, route): &(Client, Route),
    target: &Client,
) -> Result<(), RequestError> {
    if spec.source.topic != spec.target.topic {
        return Ok(());
    }
    let Ok(other) = target.route(&spec.target.topic).await else { return Ok(()) };
    let mut masters = route.brokers.iter().map(|entry| &entry.broker).filter(|broker| broker.master.is_some());
    let shared = masters.find(|one| other.broker(&one.name).is_some_and(|other| other.broker.master == one.master));
    let Some(broker) = shared.map(|broker| &broker.name) else { return Ok(()) };
    let started = source.started_at(broker).await?;
    if started.is_none() || started != target.started_at(broker).await? {
        return Ok(());
    }
    let why = format!(
        "instances {} and {} are one cluster, so every copy would be copied again: choose another target",
        spec.source.instance, spec.target.instance
    );
    Err(RequestError::new(ErrorCode::SameTopic, why))
}

#[cfg(test)]
mod tests {
    use causeway_rocketmq::ClientSettings;
    use causeway_rocketmq::stub::{Stub, StubOptions};

    use super::*;

    #[tokio::test]
    async fn only_one_process_behind_both_names_is_refused() {
        let start = async || {
            let stub = Stub::start(StubOptions::default()).await.unwrap();
            stub.store().create_topic("orders", 1);
            stub.store().clock = Some(1_700_000_000_000);
            stub
        };
        let (one, other, mut spec) = (start().await, start().await, causeway_test_support::replica::stream());
        let client = |stub: &Stub| Client::new(ClientSettings::new(vec![stub.address()])).unwrap();
        let source = (client(&one), Route::clone(&client(&one).route("orders").await.unwrap()));
        assert_eq!(expect_two_topics(&spec, &source, &client(&one)).await.unwrap_err().code, ErrorCode::SameTopic);
        assert_eq!(expect_two_topics(&spec, &source, &client(&other)).await, Ok(()));
        spec.target.topic = "copies".to_owned();
        assert_eq!(expect_two_topics(&spec, &source, &client(&one)).await, Ok(()));
    }
}
