//! Reading through a relay returns the same as reading directly, whatever fails in between.

use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use causeway_core::error_code::ErrorCode;
use causeway_core::rules::{BodyFormat, Rules};
use causeway_replication::gauge::ReadPath;
use causeway_replication::memory::{MemoryQueue, Message, message};
use causeway_replication::ports::Last;
use causeway_replication::ports::{Bounds, Queue as _, Read, Source};
use causeway_rocketmq::wire::record::Record;
use proptest::prelude::{prop, proptest};
use tokio::time::{Instant, sleep, timeout};

use crate::relay::compression::Compression;
use crate::relay::settings::RelaySettings;
use crate::relay::testing::{Cutter, Pair, RELAY, numbers, settings};
use crate::relay::wire::Refusal;

const PATIENT: Duration = Duration::from_secs(30);
const WAIT: Duration = Duration::from_millis(300);

fn queue(messages: u64) -> MemoryQueue {
    let queue = MemoryQueue::default();
    queue.append_all((0..messages).map(message));
    queue
}

/// Incompressible messages of this size.
fn noise(messages: u64, bytes: usize) -> MemoryQueue {
    let (queue, mut numbers) = (MemoryQueue::default(), numbers(9));
    let body = |numbers: &mut dyn FnMut() -> u64| (0..bytes / 8).flat_map(|_| numbers().to_be_bytes()).collect();
    let bodies: Vec<Vec<u8>> = (0..messages).map(|_| body(&mut numbers)).collect();
    queue.append_all(bodies.into_iter().map(|body| Message { body: body.into(), ..Message::default() }));
    queue
}

fn tagged(tags: &[u8]) -> MemoryQueue {
    let queue = MemoryQueue::default();
    queue.append_all(
        tags.iter().map(|tag| Message {
            properties: Bytes::from(format!("TAGS\x01tag-{tag}\x02")),
            ..message(u64::from(*tag))
        }),
    );
    queue
}

/// Reads a range of offsets like the partition's loop, and checks that nothing is missing or duplicated.
async fn read_all(source: &impl Source, from: i64, to: i64) -> Vec<Read> {
    let (mut next, mut reads, began) = (from, Vec::new(), Instant::now());
    while next < to {
        assert!(began.elapsed() < PATIENT, "at offset {next}");
        let Ok(read) = timeout(PATIENT, source.read(next, 1024, WAIT)).await.expect("an answer") else {
            sleep(Duration::from_millis(2)).await;
            continue;
        };
        if let Some(left_out) = read.left_out {
            assert!(read.records.is_empty());
            assert_eq!(left_out.first, next);
            next = left_out.last.offset + 1;
        }
        for record in &read.records {
            assert_eq!(record.queue_offset, next);
            next += 1;
        }
        reads.push(read);
    }
    reads
}

/// Checks that the reads begin with these records.
fn brought(reads: Vec<Read>, expected: &[Record]) {
    let records: Vec<_> = reads.into_iter().flat_map(|read| read.records).collect();
    assert!(records.len() >= expected.len(), "{} of {} records", records.len(), expected.len());
    for (record, expected) in records.iter().zip(expected) {
        assert_eq!(record, expected);
    }
}

#[tokio::test]
async fn compressed_or_not_the_relay_gives_what_the_queue_holds() {
    let mut bytes = Vec::new();
    for compression in [Compression::Off, Compression::Lz4, Compression::Zstd] {
        let pair = Pair::new(queue(3_000), RelaySettings { compression, ..settings() }).await;
        let source = pair.source("*");
        brought(read_all(&source, 0, 3_000).await, &pair.queue.records());
        brought(read_all(&source, 1_234, 3_000).await, &pair.queue.records()[1_234..]);
        assert_eq!((pair.direct_reads(), pair.figures().failures), (0, 0));
        let served = pair.served();
        assert!(pair.served_batches() < 60, "reads are gathered: {served:?}");
        bytes.push((served.raw_bytes, served.sent_bytes));
        assert_eq!(source.bounds().await, Ok(Bounds { minimum: 0, maximum: 3_000 }));
        assert_eq!(source.offset_at(6_000).await, Ok(999));
    }
    let [(raw, plain), (_, lz4), (_, zstd)] = bytes[..] else { panic!("three runs") };
    assert!(plain > raw && lz4 < raw / 2 && zstd < lz4, "{bytes:?}");
}

#[tokio::test]
async fn the_end_of_the_queue_is_reported_and_what_comes_later_arrives() {
    let pair = Pair::new(queue(10), settings()).await;
    let source = pair.source("*");
    read_all(&source, 0, 10).await;
    let began = Instant::now();
    let read = source.read(10, 1024, WAIT).await.unwrap();
    assert!(read.records.is_empty() && began.elapsed() >= WAIT);
    assert_eq!(read.bounds, Bounds { minimum: 0, maximum: 10 });
    let later = tokio::spawn({
        let source = source.clone();
        async move { read_all(&source, 10, 20).await }
    });
    sleep(Duration::from_millis(50)).await;
    pair.queue.append_all((10..20).map(message));
    brought(later.await.unwrap(), &pair.queue.records()[10..]);
    assert_eq!(pair.direct_reads(), 0);
}

#[tokio::test]
async fn a_queue_that_is_created_again_before_a_stream_begins_is_not_read_on() {
    let pair = Pair::new(queue(20), settings()).await;
    let source = pair.source("*");
    source.read(19, 1, Duration::ZERO).await.unwrap();
    pair.queue.truncate(0);
    pair.queue.append_all((100..130).map(message));
    source.read(20, 1, Duration::ZERO).await.unwrap();
    let refused = source.read(20, 1024, WAIT).await.unwrap_err();
    assert!(refused.why.contains("another message at offset 19"), "{refused:?}");
    brought(read_all(&source, 0, 30).await, &pair.queue.records());
}

#[tokio::test]
async fn what_a_broker_allows_of_its_history_is_asked_of_the_relay_that_is_read_from() {
    let pair = Pair::new(queue(100), settings()).await;
    let source = pair.source("*");
    pair.queue.limit_history(Some(9_000));
    assert_eq!(source.history_limit().await, Ok(None), "directly, where nothing was read yet");
    read_all(&source, 0, 100).await;
    assert_eq!(source.history_limit().await, Ok(Some(9_000)));
    pair.refuse(Some(Refusal::NotUnderstood));
    assert_eq!((source.history_limit().await, pair.figures().failures), (Ok(None), 0));
}

#[tokio::test]
async fn a_read_that_does_not_wait_sees_the_queue_as_it_is() {
    let pair = Pair::new(queue(100), settings()).await;
    let source = pair.source("tag");
    let looked = |offset| source.read(offset, 1, Duration::ZERO);
    assert_eq!(looked(7).await.unwrap().records, [pair.queue.record(7)], "whatever the filter says");
    let followed = source.read(0, 4, WAIT).await.unwrap();
    assert_eq!((looked(7).await.unwrap().connection, followed.from_slave), (followed.connection, false));
    pair.queue.truncate(7);
    let read = looked(7).await.unwrap();
    assert_eq!((read.records.len(), read.bounds.maximum), (0, 7), "not what was read ahead");
    assert_eq!(pair.direct_reads(), 0);
}

#[tokio::test]
async fn who_answers_is_reported_by_a_number_that_changes_with_the_connection_and_the_way() {
    let mut pair = Pair::new(queue(100), settings()).await;
    let source = pair.source("*");
    let number = async || source.read(7, 1, Duration::ZERO).await.unwrap().connection;
    let first = number().await;
    assert_eq!(number().await, first);
    pair.queue.reconnect();
    let reconnected = number().await;
    assert_ne!(reconnected, first);
    pair.refuse(Some(Refusal::OtherVersion));
    let direct = number().await;
    assert!(direct != first && direct != reconnected);
    pair.refuse(None);
    sleep(pair.settings.direct_longest).await;
    assert_eq!(number().await, reconnected, "the same relay over the same connection");
    pair.relay.shutdown().await;
    pair.start_relay_again().await;
    let other_process = timeout(PATIENT, async {
        loop {
            let now = number().await;
            if now != direct && now != reconnected {
                return now;
            }
            sleep(Duration::from_millis(20)).await;
        }
    });
    assert_ne!(other_process.await.expect("relayed again"), first);
}

#[tokio::test(flavor = "multi_thread")]
async fn cuts_at_any_byte_lose_and_double_nothing() {
    for seed in 1..6 {
        let pair = Pair::new(noise(3_000, 400), RelaySettings { batch_bytes: 20_000, ..settings() }).await;
        let mut random = numbers(seed * 7_919);
        let cutter = Cutter::to(pair.relay.address(), move || random() % 150_000, Duration::ZERO).await;
        pair.reach(&cutter.address);
        // Forces all reads through the relay.
        pair.direct.fails.store(true, Ordering::Relaxed);
        let source = pair.source("*");
        brought(read_all(&source, 0, 3_000).await, &pair.queue.records());
        let cuts = cutter.cuts.load(Ordering::Relaxed);
        assert!(cuts >= 5, "{cuts} cuts");
        assert!(pair.served_batches() > 10, "{:?}", pair.served());
    }
}

#[tokio::test]
async fn what_waits_for_a_slow_reader_is_bounded_and_its_room_comes_back() {
    let settings = RelaySettings { first_window_bytes: 200_000, batch_bytes: 50_000, ..settings() };
    let pair = Pair::new(noise(10_000, 2_000), settings).await;
    let source = pair.source("*");
    read_all(&source, 0, 1).await;
    let relayed = || usize::try_from(pair.served().sent_bytes).unwrap();
    let begun = Instant::now();
    while relayed() < 200_000 {
        assert!(begun.elapsed() < PATIENT);
        sleep(Duration::from_millis(5)).await;
    }
    sleep(Duration::from_millis(200)).await;
    // The window, the batch that exceeds it, the batch that waits for credit, and the batch that was taken.
    let held = pair.windows.held();
    assert!(relayed() <= held + 3 * 150_000, "{} bytes for a window of {held}", relayed());
    assert!(held < 1_000_000);
    brought(read_all(&source, 5_000, 10_000).await, &pair.queue.records()[5_000..]);
    drop(source);
    assert_eq!(pair.windows.held(), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_window_grows_while_the_network_is_waited_for_and_stays_within_its_bounds() {
    let settings = RelaySettings {
        first_window_bytes: 20_000,
        window_bytes: 160_000,
        node_window_bytes: 200_000,
        batch_bytes: 10_000,
        ..settings()
    };
    let pair = Pair::new(noise(4_000, 1_000), settings).await;
    let cutter = Cutter::to(pair.relay.address(), || u64::MAX, Duration::from_millis(5)).await;
    pair.reach(&cutter.address);
    let source = pair.source("*");
    let (first, second) = (pair.source("*"), pair.source("*"));
    read_all(&first, 0, 4_000).await;
    assert_eq!(pair.windows.held(), 160_000, "the largest window");
    read_all(&second, 0, 2_000).await;
    assert_eq!(pair.windows.held(), 160_000 + 16_384, "all that there is room for");
    read_all(&source, 0, 10).await;
    let others = pair.windows.held() - 160_000;
    assert!(others <= 40_000, "a further stream gets only a small window");
    // At the end of its queue, the large window is returned.
    assert!(first.read(4_000, 1_024, WAIT).await.unwrap().records.is_empty());
    assert_eq!(pair.windows.held(), others);
    assert!(first.read(4_000, 1_024, WAIT).await.unwrap().records.is_empty());
    assert_eq!(pair.windows.held(), others, "and not taken again while nothing arrives");
    drop((first, second, source));
    assert_eq!(pair.windows.held(), 0);
}

#[tokio::test]
async fn a_relay_that_refuses_is_gone_round_and_comes_back() {
    let mut pair = Pair::new(queue(200), settings()).await;
    for refusal in [Refusal::OtherVersion, Refusal::NoClient("no secret".into()), Refusal::Busy] {
        pair.refuse(Some(refusal.clone()));
        let source = pair.source("*");
        let direct = pair.direct_reads();
        read_all(&source, 0, 100).await;
        assert!(pair.direct_reads() > direct, "{refusal}");
        pair.refuse(None);
        sleep(pair.settings.direct_longest).await;
        let direct = pair.direct_reads();
        read_all(&source, 100, 200).await;
        assert_eq!(pair.direct_reads(), direct, "relayed again after {refusal}");
    }
    assert_eq!(pair.figures().fallbacks, 3);
    let source = pair.source("*");
    read_all(&source, 0, 10).await;
    pair.replace_relay().await;
    let direct = pair.direct_reads();
    brought(read_all(&source, 10, 200).await, &pair.queue.records()[10..]);
    assert!(pair.direct_reads() > direct, "the node in its place serves no streams");
    pair.know(&[]);
    let alone = pair.source("*");
    let failures = pair.figures().failures;
    read_all(&alone, 0, 200).await;
    assert_eq!(pair.figures().failures, failures, "where nobody relays nothing fails");
}

#[tokio::test]
async fn a_node_that_relays_for_nobody_is_no_relay_until_it_does() {
    let mut pair = Pair::new(queue(100), settings()).await;
    pair.replace_relay().await;
    let connected = async {
        loop {
            let failures = pair.figures().failures;
            pair.source("*").bounds().await.unwrap();
            if pair.figures().failures == failures {
                return;
            }
            sleep(Duration::from_millis(5)).await;
        }
    };
    timeout(PATIENT, connected).await.expect("it says that it serves nothing");
    let (source, before, began) = (pair.source("*"), pair.figures(), Instant::now());
    while began.elapsed() < 3 * pair.settings.direct_longest {
        read_all(&source, 0, 100).await;
        sleep(Duration::from_millis(5)).await;
    }
    assert_eq!(pair.figures(), before, "that it is asked now and then is no failure");
    assert_eq!(pair.gauge.figures().read_path, Some(ReadPath::Direct));
    pair.relay.shutdown().await;
    pair.start_relay_again().await;
    let relayed = async {
        while pair.gauge.figures().read_path != Some(ReadPath::Relay(RELAY)) {
            read_all(&source, 0, 100).await;
            sleep(Duration::from_millis(5)).await;
        }
    };
    timeout(PATIENT, relayed).await.expect("it is noticed");
}

#[tokio::test]
async fn a_relay_that_dies_is_gone_round_until_it_is_there_again() {
    let mut pair = Pair::new(queue(1_000), settings()).await;
    let source = pair.source("*");
    read_all(&source, 0, 100).await;
    assert_eq!(pair.direct_reads(), 0);
    let path = || pair.gauge.figures().read_path;
    assert_eq!((path(), pair.served().served_streams), (Some(ReadPath::Relay(RELAY)), 1));
    pair.relay.shutdown().await;
    brought(read_all(&source, 100, 500).await, &pair.queue.records()[100..500]);
    assert!(pair.direct_reads() > 0);
    assert_eq!((path(), pair.served().served_streams), (Some(ReadPath::Direct), 0));
    assert_eq!((pair.figures().received_streams, pair.figures().resumes), (0, 0));
    pair.start_relay_again().await;
    let again = async {
        loop {
            let direct = pair.direct_reads();
            read_all(&source, 500, 510).await;
            if pair.direct_reads() == direct {
                return;
            }
            sleep(Duration::from_millis(20)).await;
        }
    };
    timeout(PATIENT, again).await.expect("relayed again");
    brought(read_all(&source, 510, 1_000).await, &pair.queue.records()[510..]);
    assert_eq!(pair.gauge.figures().read_path, Some(ReadPath::Relay(RELAY)));
    assert_eq!((pair.figures().received_streams, pair.figures().resumes), (1, 1));
}

#[tokio::test]
async fn a_failure_of_the_source_is_reported_and_where_the_source_is_out_of_reach_the_relay_is_asked_again() {
    let pair = Pair::new(queue(100), settings()).await;
    pair.direct.fails.store(true, Ordering::Relaxed);
    let source = pair.source("*");
    pair.queue.fail_reads(20);
    let mut reported = Vec::new();
    let read = timeout(PATIENT, async {
        loop {
            match source.read(0, 1024, WAIT).await {
                Ok(read) => return read,
                Err(failure) => reported.push(failure),
            }
        }
    });
    let read = read.await.expect("it is read in the end");
    assert_eq!(read.records, pair.queue.records()[..read.records.len()]);
    assert!(reported.iter().all(|failure| failure.code == ErrorCode::Unreachable));
    assert!(reported.iter().any(|failure| failure.why == "the broker does not answer"), "{reported:?}");
    assert!(pair.direct_reads() > 0, "a relay whose source fails is gone round, too");
    pair.queue.make_undecodable(50);
    let failures = pair.figures().failures;
    let failure = source.read(50, 1, Duration::ZERO).await.unwrap_err();
    assert_eq!((failure.code, pair.figures().failures), (ErrorCode::Malformed, failures));
}

#[tokio::test]
async fn a_relay_that_says_nothing_is_gone_round_in_time() {
    let settings = RelaySettings { answer_limit: Duration::from_millis(200), ..settings() };
    let pair = Pair::new(queue(100), settings).await;
    // Accepts connections, but passes nothing to the owner after the handshake.
    let cutter = Cutter::to(pair.relay.address(), || u64::MAX, Duration::from_secs(60)).await;
    pair.reach(&cutter.address);
    let source = pair.source("*");
    let began = Instant::now();
    read_all(&source, 0, 100).await;
    assert!(began.elapsed() < Duration::from_secs(5) && pair.direct_reads() > 0);
    pair.know(&[RELAY]);
}

/// Messages with a number in a property and in a JSON body. Every seventh body is not JSON.
fn numbered(messages: u64) -> MemoryQueue {
    let queue = MemoryQueue::default();
    queue.append_all((0..messages).map(|number| {
        let body = if number % 7 == 0 { "none".to_owned() } else { format!(r#"{{"number":{number}}}"#) };
        Message { properties: Bytes::from(format!("number\x01{number}\x02")), body: body.into(), ..message(number) }
    }));
    queue
}

#[tokio::test]
async fn what_the_rules_leave_out_does_not_cross_the_line() {
    let sql = Rules { sql: Some("number BETWEEN 20 AND 39".to_owned()), ..Rules::default() };
    let pattern = r#"{"data":{"topic":["orders"],"body":{"number":[{"numeric":["<",5]}]}}}"#;
    let by_body = Rules { pattern: Some(pattern.to_owned()), body_format: BodyFormat::Json, ..Rules::default() };
    for (rules, wanted) in [
        (sql, (20..40).collect::<Vec<i64>>()),
        // The owner decides whether a body that is not JSON is a fault.
        (by_body, (0..100).filter(|number| *number < 5 || number % 7 == 0).collect()),
    ] {
        let pair = Pair::new(numbered(100), settings()).await;
        let reads = read_all(&pair.filtered(rules), 0, 100).await;
        let given: Vec<_> = reads.iter().flat_map(|read| &read.records).map(|record| record.queue_offset).collect();
        assert_eq!(given, wanted);
        let left_out: u64 = reads.iter().filter_map(|read| read.left_out).map(|stretch| stretch.filtered).sum();
        assert_eq!((left_out, pair.direct_reads()), (100 - u64::try_from(wanted.len()).unwrap(), 0));
    }
}

#[tokio::test]
async fn a_relay_that_does_not_know_the_rules_gives_on_what_the_tags_keep() {
    let pair = Pair::new(numbered(100), settings()).await;
    let rules = Rules { sql: Some("number IS A NEWER OPERATOR".to_owned()), ..Rules::default() };
    brought(read_all(&pair.filtered(rules), 0, 100).await, &pair.queue.records());
    assert_eq!((pair.direct_reads(), pair.figures().failures), (0, 0), "that is no failure");
}

proptest! {
    #![proptest_config(proptest::prelude::ProptestConfig::with_cases(12))]

    #[test]
    fn what_the_filter_leaves_out_is_counted_and_nothing_else_is_missing(
        tags in prop::collection::vec(0_u8..4, 1..300),
        wanted in 0_u8..5,
        compression in prop::sample::select(vec![Compression::Off, Compression::Lz4, Compression::Zstd]),
    ) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(async {
            let pair = Pair::new(tagged(&tags), RelaySettings { compression, ..settings() }).await;
            let source = pair.source(&format!("tag-{wanted}"));
            let end = i64::try_from(tags.len()).unwrap();
            let reads = read_all(&source, 0, end).await;
            let left_out: Vec<_> = reads.iter().filter_map(|read| read.left_out).collect();
            let all = pair.queue.records();
            for stretch in &left_out {
                let last = &all[usize::try_from(stretch.last.offset).unwrap()];
                assert_eq!((stretch.last, stretch.looped), (Last::of(last), 0));
            }
            let filtered: u64 = left_out.iter().map(|stretch| stretch.filtered).sum();
            let expected: Vec<_> =
                all.into_iter().zip(&tags).filter(|(_, tag)| **tag == wanted).map(|(record, _)| record).collect();
            assert_eq!(filtered, u64::try_from(tags.len() - expected.len()).unwrap());
            assert_eq!(pair.served().left_out_messages, filtered);
            brought(reads, &expected);
            assert_eq!(pair.direct_reads(), 0);
        });
    }
}
