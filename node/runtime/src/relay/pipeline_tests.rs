//! The partition's loop behaves the same over a relayed source and a direct one.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use causeway_core::checkpoint::Checkpoint;
use causeway_core::fault::Fault;
use causeway_core::partition::Partition;
use causeway_core::rules::Rules;
use causeway_otlp::SpanContext;
pub(crate) use causeway_replication::exit::PartitionExit;
use causeway_replication::memory::{MemoryQueue, Message, message};
use causeway_replication::pipeline::run;
use causeway_replication::ports::Source;
use causeway_replication::scene::Scene;
use causeway_replication::settings::ReplicateSettings;
use causeway_replication::traces::PARENT_PROPERTY;
use causeway_replication::traces::testing::{ALL, PRODUCER, Steps};
use proptest::prelude::{any, prop, proptest};
use tokio::time::{sleep, timeout};

use crate::relay::RelaySettings;
use crate::relay::testing::{Cutter, Pair, numbers, settings};

const PATIENT: Duration = Duration::from_secs(60);

fn quick() -> ReplicateSettings {
    ReplicateSettings {
        poll_wait: Duration::from_millis(100),
        in_flight_timeout: Duration::from_millis(20),
        settle_own: Duration::from_millis(20),
        settle_poll: Duration::from_millis(5),
        retry_first: Duration::from_millis(5),
        retry_longest: Duration::from_millis(50),
        retry_timeout: Duration::from_secs(2),
        confirmation_wait: Duration::from_millis(10),
        ..ReplicateSettings::default()
    }
}

/// Runs until it ends by itself, or the checkpoint reaches `end`.
async fn play(scene: &Scene, source: impl Source, end: i64) -> PartitionExit {
    let commits = async {
        loop {
            if let Some(checkpoint) = scene.run.progress.take_changed() {
                scene.run.progress.committed(&checkpoint);
                if checkpoint.source_next == end {
                    scene.run.stop.stop();
                }
            }
            sleep(Duration::from_millis(2)).await;
        }
    };
    let both = async {
        tokio::select! {
            exit = run(scene.run.clone(), source, scene.sink.clone()) => exit,
            () = commits => unreachable!(),
        }
    };
    timeout(PATIENT, both).await.expect("it ends")
}

fn tagged(tags: &[u8]) -> Vec<Message> {
    let tag = |tag: &u8| Message { properties: format!("TAGS\x01tag-{tag}\x02").into(), ..message(u64::from(*tag)) };
    tags.iter().map(tag).collect()
}

/// Two runs with the same messages and settings: one reads directly, one through a relay.
async fn scenes(messages: Vec<Message>, tag_expression: &str) -> (Scene, Scene, Pair) {
    let [direct, relayed] = [(), ()].map(|()| {
        let mut scene = Scene::new(0);
        scene.source.append_all(messages.iter().cloned());
        scene.run.settings = Arc::new(quick());
        let mut spec = (*scene.run.spec).clone();
        spec.rules = Arc::new(Rules::of_tags(tag_expression));
        scene.run.spec = Arc::new(spec);
        scene
    });
    // Less than a pull returns, so that every pull becomes a batch.
    let settings = RelaySettings { batch_bytes: 1_000, ..settings() };
    let pair = Pair::new(relayed.source.clone(), settings).await;
    (direct, relayed, pair)
}

fn counts(scene: &Scene) -> [u64; 4] {
    let gauge = &scene.run.gauge;
    [&gauge.read_messages, &gauge.read_bytes, &gauge.filtered_messages, &gauge.looped_messages]
        .map(|count| count.load(Ordering::Relaxed))
}

proptest! {
    #![proptest_config(proptest::prelude::ProptestConfig::with_cases(8))]

    #[test]
    fn filtered_near_the_source_or_at_the_target_is_the_same(
        tags in prop::collection::vec(0_u8..3, 1..400),
        cut_every in 15_000_u64..60_000,
        seed in any::<u64>(),
    ) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(async {
            let (direct, mut relayed, pair) = scenes(tagged(&tags), "tag-0 || tag-2").await;
            // The network lets bytes through at unpredictable times only.
            relayed.run.settings = Arc::new(ReplicateSettings { retry_timeout: PATIENT, ..quick() });
            let mut random = numbers(seed);
            let cutter =
                Cutter::to(pair.relay.address(), move || 500 + random() % cut_every, Duration::ZERO).await;
            pair.reach(&cutter.address);
            pair.direct.fails.store(true, Ordering::Relaxed);
            let end = i64::try_from(tags.len()).unwrap();
            assert_eq!(play(&direct, direct.source.clone(), end).await, PartitionExit::Stopped);
            assert_eq!(play(&relayed, pair.source("tag-0 || tag-2"), end).await, PartitionExit::Stopped);
            assert_eq!(relayed.copied(), direct.copied());
            assert_eq!(counts(&relayed), counts(&direct));
            let [expected, checkpoint] = [&direct, &relayed].map(|scene| scene.run.progress.newest().unwrap());
            // The grouping of copies into sends depends on how they arrived.
            assert_eq!(Checkpoint { last_copy: expected.last_copy, ..checkpoint }, expected);
        });
    }
}

/// Every tenth message is traced, and every third is dropped.
#[tokio::test]
async fn a_trace_goes_through_the_relay_and_the_loop_into_the_copy() {
    let producer = |number: u32| PRODUCER.replace("0af7", &format!("{number:04x}"));
    let messages: Vec<Message> = (0..300_u32)
        .map(|number| {
            let traced =
                if number % 10 == 0 { format!("traceparent\x01{}\x02", producer(number)) } else { String::new() };
            let properties = format!("TAGS\x01tag-{}\x02{traced}", number % 3);
            Message { properties: properties.into(), ..message(u64::from(number)) }
        })
        .collect();
    let settings = RelaySettings { batch_bytes: 1_000, sampling: Some(ALL), ..settings() };
    for is_relayed in [true, false] {
        let (mut scene, _, _) = scenes(messages.clone(), "tag-0 || tag-1").await;
        let pair = Pair::new(scene.source.clone(), settings.clone()).await;
        scene.run.tracer = Some(pair.steps.tracer(ALL, 2));
        let exit = if is_relayed {
            play(&scene, pair.source("tag-0 || tag-1"), 300).await
        } else {
            play(&scene, scene.source.clone(), 300).await
        };
        assert_eq!((exit, pair.direct_reads()), (PartitionExit::Stopped, 0));
        // The relay reports a batch after sending it, when the run may already be over.
        let expected = if is_relayed { 20 * 4 + 10 * 2 } else { 20 * 3 + 10 * 2 };
        let telling = async {
            while pair.steps.reported().len() < expected {
                sleep(Duration::from_millis(2)).await;
            }
        };
        timeout(PATIENT, telling).await.expect("every step is told");
        let copies = scene.sink.queue.records();
        assert_eq!(copies.len(), 200);
        for number in (0..300).step_by(10) {
            let (names, last) = pair.steps.chain(SpanContext::parse(producer(number).as_bytes()).unwrap());
            let relayed = if is_relayed { &["receive orders", "relay orders"][..] } else { &["receive orders"] };
            let copy = copies.iter().find(|copy| copy.body == message(u64::from(number)).body);
            let Some(copy) = copy else {
                assert_eq!((number % 3, names), (2, vec!["receive orders".to_owned(), "process orders".to_owned()]));
                continue;
            };
            assert_eq!(names, [relayed, &["process orders", "send orders"]].concat());
            assert_eq!(copy.property(PARENT_PROPERTY), Some(last.to_string().as_bytes()));
        }
        let untraced = copies.iter().filter(|copy| copy.property(PARENT_PROPERTY).is_none()).count();
        assert_eq!(untraced, 180);
    }
}

#[tokio::test]
async fn where_a_relay_traces_nothing_the_owner_does() {
    let traced = Message { properties: format!("traceparent\x01{PRODUCER}\x02").into(), ..message(0) };
    let (_, mut scene, pair) = scenes(vec![traced], "*").await;
    let steps = Steps::default();
    scene.run.tracer = Some(steps.tracer(ALL, 2));
    // The settings of this pair do not request traces from the relay.
    assert_eq!(play(&scene, pair.source("*"), 1).await, PartitionExit::Stopped);
    let (names, _) = steps.chain(SpanContext::parse(PRODUCER.as_bytes()).unwrap());
    assert_eq!(names, ["receive orders", "process orders", "send orders"]);
    assert!(pair.steps.reported().is_empty());
}

/// Damage to a source of 100 messages.
type Harm = fn(&MemoryQueue);

#[tokio::test]
async fn whatever_is_wrong_with_the_source_ends_the_run_in_the_same_way() {
    let harms: [(&str, Harm); 6] = [
        ("a hole", |queue| queue.hide([40, 41, 42])),
        ("a hole at the end", |queue| queue.hide([98, 99])),
        ("a damaged body", |queue| queue.corrupt(50)),
        ("an undecodable record", |queue| queue.make_undecodable(60)),
        ("retention", |queue| queue.retain_from(30)),
        ("an outage", |queue| queue.fail_reads_after(0)),
    ];
    for (what, harm) in harms {
        let (mut direct, mut relayed, pair) = scenes((0..100).map(message).collect(), "*").await;
        for scene in [&mut direct, &mut relayed] {
            // Makes the run notice messages removed by retention.
            scene.run.partition.start = causeway_core::topic::StartPosition::Offset(10);
            harm(&scene.source);
        }
        let expected = play(&direct, direct.source.clone(), 100).await;
        let exit = play(&relayed, pair.source("*"), 100).await;
        assert_eq!(exit, expected, "{what}");
        assert!(!matches!(exit, PartitionExit::Stopped), "{what}");
        assert_eq!(relayed.copied(), direct.copied(), "{what}");
    }
}

#[tokio::test]
async fn another_life_of_the_queue_behind_the_relay_is_seen_before_it_is_copied() {
    for harm in ["rolled back", "diverged"] {
        let (_, relayed, pair) = scenes((0..100).map(message).collect(), "*").await;
        assert_eq!(play(&relayed, pair.source("*"), 100).await, PartitionExit::Stopped);
        let queue = &pair.queue;
        queue.truncate(60);
        if harm == "diverged" {
            queue.append_all((200..300).map(message));
        }
        queue.reconnect();
        let mut relayed = relayed.again();
        relayed.run.settings = Arc::new(quick());
        relayed.run.partition = Partition { ..relayed.run.partition };
        let exit = play(&relayed, pair.source("*"), 1_000).await;
        let fault = match harm {
            "diverged" => Fault::SourceDiverged { offset: 99 },
            _ => Fault::SourceRolledBack { copied: 100, maximum: 60 },
        };
        assert_eq!(exit, PartitionExit::Fault(fault));
        assert_eq!(relayed.copied().len(), 100);
        assert_eq!(pair.direct_reads(), 0);
    }
}

#[tokio::test]
async fn a_queue_that_changes_under_the_stream_is_seen_as_soon_as_its_connection_changes() {
    let (_, relayed, pair) = scenes((0..100).map(message).collect(), "*").await;
    let changing = async {
        while relayed.run.progress.newest().is_none_or(|checkpoint| checkpoint.source_next < 100) {
            sleep(Duration::from_millis(5)).await;
        }
        pair.queue.truncate(60);
        pair.queue.append_all((200..300).map(message));
        pair.queue.reconnect();
        std::future::pending::<()>().await
    };
    let exit = tokio::select! {
        exit = play(&relayed, pair.source("*"), 1_000) => exit,
        () = changing => unreachable!(),
    };
    assert_eq!(exit, PartitionExit::Fault(Fault::SourceDiverged { offset: 99 }));
    assert_eq!(relayed.copied().len(), 100);
}
