//! Several pulls at once.

use std::ops::Range;
use std::time::Duration;

use causeway_rocketmq::stub::{Fault, Stub};
use causeway_rocketmq::wire::code::request::PULL_MESSAGE;
use causeway_rocketmq::{Client, ClientSettings, Pull, PullRequest};
use tokio::time::timeout;

use crate::{from, pair, queue, settings};

fn append(stub: &Stub, messages: usize, bytes: usize) {
    for _ in 0..messages {
        stub.store().append("t", 0, &vec![b'x'; bytes], b"").unwrap();
    }
}

async fn read(stub: &Stub, client: &Client, offset: i64, maximum_messages: u32) -> (Range<i64>, u64) {
    read_bytes(stub, client, PullRequest { maximum_messages, ..from(offset) }, 256 * 1024).await
}

/// Offsets that one read returns, without a gap, and the number of its pulls.
async fn read_bytes(stub: &Stub, client: &Client, request: PullRequest, enough_bytes: usize) -> (Range<i64>, u64) {
    let (offset, before) = (request.offset, stub.requests(PULL_MESSAGE));
    let (pulled, _) = client.pull_backlog(&queue(0), &request, enough_bytes).await.unwrap();
    let Pull::Found { records, next_offset, bytes, .. } = pulled else { panic!("{pulled:?}") };
    assert!(records.iter().map(|record| record.queue_offset).eq(offset..next_offset));
    assert_eq!(bytes, records.iter().map(|record| record.encoded_len()).sum::<usize>());
    (offset..next_offset, stub.requests(PULL_MESSAGE) - before)
}

#[tokio::test]
async fn a_read_ends_at_its_size_at_the_requested_number_or_at_the_last_full_page() {
    let (stub, client) = pair().await;
    append(&stub, 400, 1_024);
    assert_eq!(read(&stub, &client, 0, 1_024).await, (0..256, 8));
    assert_eq!(read(&stub, &client, 0, 100).await, (0..96, 3));
    assert_eq!(read(&stub, &client, 0, 32).await, (0..32, 1));
    assert_eq!(read(&stub, &client, 300, 1_024).await, (300..396, 3));
    assert_eq!(read(&stub, &client, 396, 1_024).await, (396..400, 1));
}

#[tokio::test]
async fn the_caller_sets_the_size_of_a_read_up_to_32_pages() {
    let (stub, _) = pair().await;
    // A busy machine must not look like a slow line.
    let client = Client::new(ClientSettings { request_timeout: Duration::from_secs(600), ..settings(&stub) }).unwrap();
    append(&stub, 1_200, 1_024);
    let request = PullRequest { maximum_messages: 2_000, ..from(0) };
    assert_eq!(read_bytes(&stub, &client, request, 0).await, (0..32, 1));
    assert_eq!(read_bytes(&stub, &client, request, 1 << 20).await, (0..960, 30));
    assert_eq!(read_bytes(&stub, &client, request, 4 << 20).await, (0..1_024, 32));
}

#[tokio::test]
async fn a_slow_line_gets_only_the_pulls_that_fit_into_the_timeout() {
    let (stub, _) = pair().await;
    let client = Client::new(ClientSettings { request_timeout: Duration::from_secs(6), ..settings(&stub) }).unwrap();
    append(&stub, 400, 1_024);
    client.pull(&queue(0), &from(0)).await.unwrap();
    stub.fault(PULL_MESSAGE, Fault::Delay(Duration::from_millis(1_100)));
    let (offsets, pulls) = read(&stub, &client, 0, 1_024).await;
    assert!(offsets.end >= 32 && pulls <= 3, "{offsets:?} in {pulls} pulls");
}

#[tokio::test]
async fn large_pages_are_read_one_at_a_time_and_a_short_one_ends_the_read() {
    let (stub, client) = pair().await;
    append(&stub, 40, 1_024);
    append(&stub, 200, 20_000);
    let (offsets, pulls) = read(&stub, &client, 0, 1_024).await;
    assert!((41..64).contains(&offsets.end) && pulls == 7, "{offsets:?} in {pulls} pulls");
    assert_eq!(read(&stub, &client, 40, 1_024).await.1, 1);
}

#[tokio::test]
async fn a_page_that_fails_leaves_no_gap_and_loses_no_first_page() {
    let late = Fault::Delay(Duration::from_millis(50));
    let busy = Fault::Answer(2, "busy".to_owned());
    for (fault, end) in [(late, 128), (busy, 32), (Fault::Close, 32), (Fault::Silence, 32)] {
        let (stub, _) = pair().await;
        // The first page must not wait this long for one that stays unanswered.
        let request_timeout = Duration::from_secs(600);
        let client = Client::new(ClientSettings { request_timeout, ..settings(&stub) }).unwrap();
        append(&stub, 128, 100);
        client.pull(&queue(0), &from(0)).await.unwrap();
        stub.fault(PULL_MESSAGE, Fault::NotifyFirst);
        stub.fault(PULL_MESSAGE, fault.clone());
        let (offsets, _) = timeout(request_timeout / 10, read(&stub, &client, 0, 1_024)).await.unwrap();
        // The stub handles requests concurrently, so any further page may get the fault.
        assert!(offsets.end >= end && (end == 128 || offsets.end < 128), "{fault:?}: {offsets:?}");
    }
}
