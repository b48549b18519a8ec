//! Thousands of requests of one client at the same time.

use std::sync::Arc;
use std::time::Duration;

use causeway_rocketmq::stub::Fault;
use causeway_rocketmq::wire::code::request::{PULL_MESSAGE, SEND_MESSAGE_V2};
use causeway_rocketmq::{Budget, Client, ClientSettings, PullRequest, SendOutcome};
use futures::FutureExt as _;
use tokio::task::coop::consume_budget;
use tokio::task::{JoinSet, yield_now};
use tokio::time::timeout;

use crate::{LONG_TIMEOUT, SHORT_TIMEOUT, bodies, from, pair, queue, settings, single, until};

#[tokio::test]
async fn held_pulls_leave_room_for_sends_offsets_and_probes() {
    let (stub, client) = pair().await;
    client.route("t").await.unwrap();
    let held = PullRequest { wait: LONG_TIMEOUT * 4, ..from(0) };
    let pulls: JoinSet<_> = vec![client.clone(); 10_000]
        .into_iter()
        .map(|client| async move { client.pull(&queue(0), &held).await })
        .collect();
    until(|| stub.requests(PULL_MESSAGE) == 10_000).await;
    assert_eq!(client.maximum_offset(&queue(0)).await, Ok(0));
    assert_eq!(client.set_group_offset(&queue(0), "g", 0).await, Ok(()));
    assert!(matches!(client.send(&queue(0), single("a")).await, SendOutcome::Stored { .. }));
    assert!(pulls.join_all().await.into_iter().all(|pull| bodies(&pull.unwrap()) == ["a"]));
}

#[tokio::test]
async fn sends_wait_at_the_client_while_a_broker_is_silent() {
    let (stub, client) = pair().await;
    client.connect_for_send(&queue(0)).await.unwrap();
    (0..100).for_each(|_| stub.fault(SEND_MESSAGE_V2, Fault::Silence));
    let sends: JoinSet<_> =
        vec![client; 100].into_iter().map(|client| async move { client.send(&queue(0), single("a")).await }).collect();
    until(|| stub.requests(SEND_MESSAGE_V2) >= 64).await;
    stub.drop_connections();
    let outcomes = sends.join_all().await;
    assert_eq!(outcomes.iter().filter(|outcome| matches!(outcome, SendOutcome::NotStored(_))).count(), 36);
}

#[tokio::test]
async fn a_spent_budget_holds_back_only_administrative_requests() {
    let (stub, _) = pair().await;
    let budget = Arc::new(Budget::per_second(1));
    let client = Client::new(ClientSettings { budget: Arc::clone(&budget), ..settings(&stub) }).unwrap();
    let waited = || budget.requests().first().map_or(Duration::ZERO, |(_, requests)| requests.waited);
    for _ in 0..40 {
        let _may_wait = timeout(SHORT_TIMEOUT, client.topic_settings_on("stub", "t")).await;
    }
    let before = waited();
    assert!(!before.is_zero() && client.answers("stub").await);
    assert!(matches!(client.send(&queue(0), single("a")).await, SendOutcome::Stored { .. }));
    assert_eq!(bodies(&client.pull(&queue(0), &from(0)).await.unwrap()), ["a"]);
    assert_eq!((client.set_group_offset(&queue(0), "g", 1).await, waited()), (Ok(()), before));
}

#[tokio::test]
async fn a_request_that_is_given_up_before_its_first_byte_leaves_the_connection_to_the_others() {
    let (stub, client) = pair().await;
    let (held, other) = (PullRequest { wait: LONG_TIMEOUT * 4, ..from(0) }, client.clone());
    let pull = tokio::spawn(async move { other.pull(&queue(0), &held).await });
    until(|| stub.requests(PULL_MESSAGE) == 1).await;
    // Tokio suspends a task after 128 operations. So each wait of the request is its last one once.
    for used in 0..128 {
        yield_now().await;
        for _ in 0..used {
            consume_budget().await;
        }
        assert!(client.maximum_offset(&queue(0)).now_or_never().is_none());
    }
    assert!(matches!(client.send(&queue(0), single("a")).await, SendOutcome::Stored { .. }));
    assert_eq!(bodies(&pull.await.unwrap().unwrap()), ["a"]);
    assert_eq!(stub.requests(PULL_MESSAGE), 1);
}
