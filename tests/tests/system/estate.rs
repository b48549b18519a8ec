//! Thousands of queues on one node, between two stub brokers. Requests are counted, and nothing is timed.

use std::collections::BTreeMap;
use std::thread::sleep;
use std::time::Duration;

use causeway_rocketmq::stub::Fault;
use causeway_rocketmq::wire::code::{request, response};
use causeway_tests::estate::{Estate, StubBroker, topic};
use causeway_tests::link::{LINK, wait};

use crate::stub_pair::{CREATE, Pair};

#[test]
fn ten_thousand_queues_of_one_broker_are_copied_by_one_node() {
    let mut pair = Pair::start();
    let mut estate = Estate::create(&pair.source.stub.address(), (100, 100), 16);
    pair.run(&format!("{CREATE} --no-groups"));
    estate.wait_copied(&pair.target.stub.address(), 0);
    // These meet the pulls that the broker holds by now.
    estate.send(1_000, None);
    estate.wait_copied(&pair.target.stub.address(), estate.queues());
    wait(&pair.node, LINK, "all queues to run", |link| link["state"] == "running");
    assert!(pair.node.metric("causeway_broker_requests_total", &["\"target\"", "\"send\""]) >= Some(11_000.0));
    // It starts from a snapshot that was encoded beside the work.
    pair.node.kill9();
    pair.node.start_again();
    assert_eq!(pair.node.get(LINK)["figures"]["partitions"], 10_000);
}

#[test]
fn a_second_standby_follows_a_failover_of_many_topics() {
    let topics = std::env::var("CAUSEWAY_TOPICS").map_or(100, |topics| topics.parse().unwrap());
    let ((pair, estate), third) = (Pair::linked((topics, 1)), StubBroker::start());
    pair.node.register("third", &third.access());
    pair.run("link create far --from source --to third");
    estate.wait_copied(&third.stub.address(), 0);
    let sends = || [&pair.target, &third].map(|broker| broker.stub.requests(request::SEND_BATCH_MESSAGE));
    let before = sends();
    pair.run("link failover dr --to target --force");
    let began = std::time::Instant::now();
    let far = wait(&pair.node, "/v1/links/far", "both directions", |link| {
        link["figures"]["stream_states"]["running"] == 2 * topics
    });
    println!("followed in {:.1} s", began.elapsed().as_secs_f64());
    assert_eq!((far["source"].as_str(), sends()), (Some("target"), before));
    assert!(before[1] >= topics, "copies are sent in another way: {before:?}");
}

#[test]
fn ten_times_the_topics_take_only_more_pulls_and_changes_are_still_found() {
    let sizes = [70, 700].map(|topics| Pair::linked((topics, 2)));
    let before = sizes.each_ref().map(|(pair, _)| pair.requests_since(&BTreeMap::new()));
    assert!(before[1][&request::UPDATE_AND_CREATE_TOPIC] < 350, "of 1,400 topics: {:?}", before[1]);
    sleep(Duration::from_secs(60));
    let [small, large] = [0, 1].map(|size| {
        let (pair, estate) = &sizes[size];
        let mut requests = pair.requests_since(&before[size]);
        // Four held pulls and one look at the target, and those that begin as the minute ends.
        let pulls = requests.remove(&request::PULL_MESSAGE).unwrap();
        assert!(pulls <= estate.queues() * 7, "{pulls} pulls for {} queues", estate.queues());
        requests
    });
    // Less than one more for each further topic.
    assert!(large.values().sum::<u64>() < small.values().sum::<u64>() + 630, "{small:?}\n{large:?}");
    println!("requests by code, without pulls:\n{small:?}\n{large:?}");

    let [_, (pair, estate)] = sizes;
    causeway_tests::estate::create_topics(&pair.source.stub.address(), [topic(7)], 3);
    wait(&pair.node, LINK, "a new queue", |link| {
        link["figures"]["partitions"] == estate.queues() + 1 && link["figures"]["lag_messages"] == 0
    });
    pair.run("stream pause dr.estate-9 --wait");
    let shown = pair.run("link show dr");
    assert!(shown.contains("1 paused") && shown.contains("dr.estate-9") && shown.lines().count() < 20, "{shown}");
    assert!(pair.run("link show dr --all").lines().count() > 700);
}

#[test]
fn a_switchover_shows_its_progress_without_batches_and_reads_the_ends_of_queues_outside_the_budget() {
    let (pair, estate) = Pair::linked((40, 25));
    let budgeted = || pair.node.metric("causeway_broker_requests_total", &["\"source\"", "\"admin\""]).unwrap();
    let (before, source) = (budgeted(), &pair.source.stub);
    let unknown = Fault::Answer(response::REQUEST_CODE_NOT_SUPPORTED, "request type 18 not supported".to_owned());
    source.fault(request::UPDATE_AND_CREATE_TOPIC_LIST, unknown);
    (0..estate.topics)
        .for_each(|_| source.fault(request::UPDATE_AND_CREATE_TOPIC, Fault::Delay(Duration::from_secs(2))));
    let shown = pair.run("link switchover dr --to target --route-seconds 0");
    assert!(shown.contains("topics left to change at source: 40"), "{shown}");
    assert_eq!(pair.node.get(LINK)["primary"], "target");
    assert!(budgeted() - before < estate.queues() as f64, "{} after {before}", budgeted());
}

#[test]
fn offsets_follow_although_the_brokers_take_longer_than_a_turn_to_tell_them() {
    let (pair, mut estate) = Pair::linked((2, 2));
    for broker in [&pair.source.stub, &pair.target.stub] {
        (0..1_000).for_each(|_| broker.fault(request::GET_ALL_CONSUMER_OFFSET, Fault::Delay(Duration::from_secs(3))));
    }
    estate.send(estate.queues(), None);
    estate.consume_from(0);
    estate.wait_consumed(&pair.target.stub.address(), 0);
}

#[test]
fn a_link_above_the_limit_is_refused() {
    let pair = Pair::start();
    (0..201).for_each(|number| pair.source.stub.store().create_topic(&topic(number), 1_000));
    let refused = pair.node.command(&Vec::from_iter(CREATE.split(' ')));
    let text = String::from_utf8_lossy(&refused.stderr);
    assert!(!refused.status.success() && text.contains("201 topics with 201000 queues"), "{text}");
    pair.run(&format!("{CREATE} --exclude estate-0 --dry-run"));
}
