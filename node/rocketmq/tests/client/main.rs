//! Tests the client against the stub: every bad input causes a typed error, nothing hangs, nothing is sent twice.
#![allow(clippy::unwrap_used, clippy::panic, clippy::indexing_slicing, reason = "a test stops at the first surprise")]

mod admin;
mod backlog;
mod credentials;
mod crowds;
mod disagreement;
mod identity;
mod permits;
mod pins;
mod pulls;
mod releases;
mod retention;
mod rights;
mod routes;
mod sends;
mod times;
mod tls;

use std::time::Duration;

use bytes::Bytes;
use causeway_rocketmq::stub::{Stub, StubOptions};
use causeway_rocketmq::wire::batch::Batch;
use causeway_rocketmq::{Client, ClientSettings, Content, OutgoingBatch, Pull, PullRequest, Queue};

/// Timeout for responses that arrive; long enough for a busy machine.
const LONG_TIMEOUT: Duration = Duration::from_secs(30);
/// Timeout for responses that never arrive. Such tests check only the kind of the outcome, not the time.
const SHORT_TIMEOUT: Duration = Duration::from_millis(200);

fn settings(stub: &Stub) -> ClientSettings {
    ClientSettings {
        request_timeout: LONG_TIMEOUT,
        connect_timeout: LONG_TIMEOUT,
        ..ClientSettings::new(vec![stub.address()])
    }
}

/// A stub with a topic `t` of two queues, and its client.
async fn pair() -> (Stub, Client) {
    let stub = Stub::start(StubOptions::default()).await.unwrap();
    stub.store().create_topic("t", 2);
    let client = Client::new(settings(&stub)).unwrap();
    (stub, client)
}

/// Like [`pair`], with a client that times out quickly.
async fn pair_with_short_timeout() -> (Stub, Client) {
    let (stub, _) = pair().await;
    let client = Client::new(ClientSettings { request_timeout: SHORT_TIMEOUT, ..settings(&stub) }).unwrap();
    (stub, client)
}

fn queue(id: u32) -> Queue {
    Queue { topic: "t".into(), broker: "stub".into(), id }
}

fn from(offset: i64) -> PullRequest {
    PullRequest { offset, maximum_messages: 32, wait: Duration::ZERO }
}

fn batch(bodies: &[&str]) -> OutgoingBatch {
    let mut batch = Batch::new(4 << 20);
    for body in bodies {
        batch.push(0, body.as_bytes(), b"KEYS\x01k\x02").unwrap();
    }
    OutgoingBatch::new(Content::Batch(batch.take()), 1_700_000_000_000)
}

fn single(body: &'static str) -> OutgoingBatch {
    let content = Content::Single {
        body: Bytes::from_static(body.as_bytes()),
        properties: Bytes::from_static(b"KEYS\x01k\x02"),
        flag: 7,
    };
    OutgoingBatch::new(content, 1_700_000_000_000)
}

/// Bodies of the pulled messages.
fn bodies(pull: &Pull) -> Vec<String> {
    match pull {
        Pull::Found { records, .. } => records.iter().map(|r| String::from_utf8(r.body.to_vec()).unwrap()).collect(),
        other => panic!("{other:?}"),
    }
}

/// Waits until a condition holds; fails after a timeout.
async fn until(mut is_so: impl FnMut() -> bool) {
    let comes = async {
        while !is_so() {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    };
    tokio::time::timeout(LONG_TIMEOUT * 2, comes).await.unwrap();
}
