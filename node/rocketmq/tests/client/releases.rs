//! Requests that depend on the release of a broker.

use causeway_rocketmq::stub::{Fault, Stub, StubOptions};
use causeway_rocketmq::wire::code::request::{GET_TOPIC_CONFIG, UPDATE_AND_CREATE_TOPIC};
use causeway_rocketmq::{Capability, Client, Error, TopicSettings};

use crate::{from, queue, settings};

async fn pair(version: i32) -> (Stub, Client) {
    let stub = Stub::start(StubOptions { version, ..StubOptions::default() }).await.unwrap();
    stub.store().create_topic("t", 2);
    let client = Client::new(settings(&stub)).unwrap();
    (stub, client)
}

#[tokio::test]
async fn an_old_broker_gets_no_request_that_it_would_drop() {
    for (version, release, changes) in [(353, "4.7.0", 2), (393, "4.9.0", 1)] {
        let (stub, client) = pair(version).await;
        stub.fault(GET_TOPIC_CONFIG, Fault::Silence);
        assert_eq!(client.topic_settings_on("stub", "t").await.unwrap().unwrap().read_queues, 2);
        client.create_topic("new", &TopicSettings::with_queues(1)).await.unwrap();
        assert_eq!([GET_TOPIC_CONFIG, UPDATE_AND_CREATE_TOPIC].map(|code| stub.requests(code)), [0, changes]);
        assert_eq!(client.broker_release("stub").await.unwrap().unwrap().to_string(), release);
    }
}

#[tokio::test]
async fn a_broker_before_4_4_is_refused_by_its_release() {
    let (stub, client) = pair(277).await;
    let pulled = client.pull(&queue(0), &from(0)).await.map(drop);
    for refused in [pulled, client.create_topic("new", &TopicSettings::with_queues(1)).await] {
        let Err(Error::Unsupported { feature }) = refused else { panic!("{refused:?}") };
        assert!(feature.contains("is RocketMQ 4.3.2, and Causeway needs 4.4.0 or later"), "{feature}");
    }
    assert_eq!(stub.requests(UPDATE_AND_CREATE_TOPIC), 0);
}

#[test]
fn the_guide_has_the_table_of_the_code() {
    let row = |capability: Capability| {
        let dropped = Vec::from_iter(capability.dropped_in().iter().map(ToString::to_string)).join(", ");
        format!("| {} | {} | {dropped} | {} |\n", capability.name(), capability.since(), capability.without())
    };
    let table = format!("|---|---|---|---|\n{}\n", Capability::ALL.map(row).concat());
    let guide = std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/guides/versions.md"));
    assert!(guide.unwrap().contains(&table), "docs/guides/versions.md needs this table:\n{table}");
}
