use std::sync::Arc;

use causeway_core::link::GroupTopic;
use causeway_core::topic::QueueId;
use causeway_rocketmq::stub::{Fault, Stub, StubOptions};
use causeway_rocketmq::wire::code::{request, response};
use causeway_rocketmq::wire::pop::TIMER_TOPIC;
use causeway_rocketmq::{ClientSettings, Hosted};
use serde_json::json;

use super::*;
use crate::offsets::groups::{Comparison, GroupLook, TargetOffsets, TopicQueue};
use crate::offsets::pops::{Committed, Pops, rewound};

const RETRIES: &str = "%RETRY%g_orders";

/// A broker at which the group `g` has committed offset 100 of `orders`.
struct Source {
    stub: Stub,
    client: Client,
    pops: Pops,
    committed: Committed,
}

fn place(topic: &str) -> TopicQueue {
    TopicQueue { topic: topic.to_owned(), queue: QueueId { broker: "stub".to_owned(), queue: 0 } }
}

impl Source {
    async fn new(configuration: &str, hosted: Option<Hosted>) -> Self {
        let stub = Stub::start(StubOptions::default()).await.unwrap();
        [TIMER_TOPIC, "orders"].into_iter().for_each(|topic| stub.store().create_topic(topic, 1));
        stub.store().configuration = configuration.to_owned();
        let settings = ClientSettings { hosted: hosted.map(Arc::new), ..ClientSettings::new(vec![stub.address()]) };
        let client = Client::new(settings).unwrap();
        let mut source = Self { stub, client, pops: Pops::default(), committed: Committed::new() };
        source.commit("orders", 100);
        source
    }

    async fn with_rocksdb() -> Self {
        Self::new("popConsumerKVServiceEnable=true", None).await
    }

    fn commit(&mut self, topic: &str, offset: i64) {
        self.committed.entry("g".to_owned()).or_default().insert(place(topic), offset);
    }

    fn answer(&self, request: i32, code: i32) {
        self.stub.fault(request, Fault::Answer(code, String::new()));
    }

    /// Runs a check. Returns the offset to sync, if it is known.
    async fn consumed(&mut self) -> Option<i64> {
        self.pops.follow(&self.client, ["stub".to_owned()].iter(), &self.committed, &|_| true).await;
        self.offset()
    }

    /// Like [`Self::consumed`] at a broker with RocksDB, some time from now.
    async fn consumed_after(&mut self, time: Duration) -> Option<i64> {
        let veil = Veil { cause: Cause::RocksDb, pops_by_default: false, is_late: false };
        let groups = self.committed.iter().map(|(group, offsets)| (group, offsets.clone())).collect();
        let hidden = self.pops.hidden.get_mut("stub").unwrap();
        hidden.follow((&self.client, "stub", veil), &groups, |_| false, Instant::now() + time).await;
        self.offset()
    }

    fn offset(&self) -> Option<i64> {
        let committed = &self.committed["g"];
        let offsets = self.pops.acknowledged("g", committed).unwrap_or_else(|| committed.clone());
        self.pops.unknown("g", &place("orders")).is_none().then(|| offsets[&place("orders")])
    }
}

#[tokio::test]
async fn a_group_that_may_pop_into_rocksdb_never_advances() {
    let mut source = Source::with_rocksdb().await;
    assert_eq!((source.consumed().await, source.pops.may_stay("g", "stub")), (Some(0), true));
    assert!(source.pops.reported("g").unwrap().contains("popConsumerKVServiceEnable"));
    source.commit("orders", 150);
    for days in [1, 2, 30] {
        assert_eq!(source.consumed_after(Duration::from_hours(24 * days)).await, Some(0), "after {days} days");
    }
}

#[tokio::test]
async fn a_broker_that_has_left_rocksdb_may_still_have_open_messages_there() {
    let mut source = Source::new("popConsumerKVServiceInit=true\npopConsumerKVServiceEnable=false", None).await;
    // It has no counter of acknowledgements. That of read messages counts pops again, so it is no sign.
    source.answer(request::VIEW_BROKER_STATS_DATA, response::SYSTEM_ERROR);
    source.answer(request::VIEW_BROKER_STATS_DATA, response::SUCCESS);
    assert_eq!(source.consumed().await, Some(0));
    assert!(source.pops.reported("g").unwrap().contains("popConsumerKVServiceInit"));
}

#[tokio::test]
async fn groups_that_pull_or_are_served_in_order_stay_exact() {
    let mut pushed = Source::with_rocksdb().await;
    pushed.commit("%RETRY%g", 0);
    // It has no counter of acknowledgements, and one of pulled messages.
    let counted = Source::with_rocksdb().await;
    counted.answer(request::VIEW_BROKER_STATS_DATA, response::SYSTEM_ERROR);
    counted.answer(request::VIEW_BROKER_STATS_DATA, response::SUCCESS);
    let ordered = Source::with_rocksdb().await;
    ordered.stub.store().groups.insert("g".to_owned(), json!({ "groupName": "g", "consumeMessageOrderly": true }));
    for mut source in [pushed, counted, ordered, Source::new("", None).await] {
        assert_eq!((source.consumed().await, source.pops.reported("g")), (Some(100), None));
        let requests = source.stub.requests(request::VIEW_BROKER_STATS_DATA);
        source.commit("orders", 150);
        assert_eq!(source.consumed().await, Some(150));
        assert_eq!(source.stub.requests(request::VIEW_BROKER_STATS_DATA), requests, "it is not asked at each check");
    }
}

#[tokio::test]
async fn a_push_consumer_may_pop_where_that_is_the_default() {
    let mut source = Source::new("popConsumerKVServiceEnable=true\ndefaultMessageRequestMode=POP", None).await;
    source.commit("%RETRY%g", 0);
    assert_eq!(source.consumed().await, Some(0));
}

#[tokio::test]
async fn a_group_that_begins_to_pop_goes_back() {
    let mut source = Source::with_rocksdb().await;
    source.commit("%RETRY%g", 0);
    assert_eq!(source.consumed().await, Some(100));
    source.commit("orders", 150);
    source.answer(request::VIEW_BROKER_STATS_DATA, response::SUCCESS);
    assert_eq!((source.consumed_after(WHILE_MOVING).await, source.pops.may_stay("g", "stub")), (Some(0), false));
    source.pops.note_rewound("g");
    assert_eq!(source.consumed_after(WHILE_RESTING * 2).await, Some(0), "brokers forget their counters");
    assert!(source.pops.may_stay("g", "stub"), "an operator can place it again");
}

#[test]
fn a_group_is_rewound_once_the_target_shows_it_in_every_topic() {
    let look = |topic: &str, found, failure: Option<&str>| {
        let standings = vec![TargetOffsets {
            place: place(topic),
            found: Some(found),
            wanted: 0,
            committed: 100,
            reached: 0,
            clear: 0,
            consumed: Vec::new(),
            retired: Vec::new(),
            passed: 0..0,
            is_passed_exact: false,
            unconsumed: None,
        }];
        let look = GroupLook { standings, failure: failure.map(str::to_owned), ..GroupLook::default() };
        (GroupTopic { group: "g".to_owned(), topic: topic.to_owned() }, look)
    };
    for (found, failure, expected) in [(0, None, 1), (100, None, 0), (0, Some("a queue is unknown"), 0)] {
        let groups = [look("orders", found, failure), look("refunds", 0, None)].into();
        let comparison = Comparison { groups, ..Comparison::default() };
        assert_eq!(rewound(&comparison, &["g".to_owned()].into()).count(), expected, "{found} {failure:?}");
    }
}

#[tokio::test]
async fn a_broker_that_refuses_its_settings_or_notes_holds_back_only_groups_that_may_pop() {
    for refused in [request::GET_BROKER_CONFIG, request::SEARCH_OFFSET_BY_TIMESTAMP, request::PULL_MESSAGE] {
        for (is_push, expected) in [(false, 0), (true, 100)] {
            let mut source = Source::new("", None).await;
            (0..4).for_each(|_| source.answer(refused, response::NO_PERMISSION));
            if is_push {
                source.commit("%RETRY%g", 0);
            }
            assert_eq!(source.consumed().await, Some(expected), "request {refused}");
        }
    }
}

#[tokio::test]
async fn nothing_is_synced_until_the_broker_has_answered() {
    let mut source = Source::with_rocksdb().await;
    source.commit("%RETRY%g", 0);
    source.stub.fault(request::VIEW_BROKER_STATS_DATA, Fault::Answer(response::SYSTEM_BUSY, "busy".to_owned()));
    assert_eq!([source.consumed().await, source.consumed().await], [None, Some(100)]);
}

#[tokio::test]
async fn a_group_of_a_hosted_instance_advances_only_while_it_is_known_to_pull() {
    let hosted = Hosted { topics: ["orders".to_owned()].into(), groups: [("g".to_owned(), [].into())].into() };
    let mut source = Source::new("", Some(hosted)).await;
    assert_eq!((source.consumed().await, source.pops.may_stay("g", "stub")), (Some(0), true), "nobody is connected");
    source.commit("%RETRY%g", 0);
    assert_eq!(source.consumed().await, Some(100));

    source.stub.store().create_topic(RETRIES, 1);
    source.commit("orders", 150);
    tokio::time::pause();
    tokio::time::advance(WHILE_MOVING).await;
    tokio::time::resume();
    assert_eq!((source.consumed().await, source.pops.may_stay("g", "stub")), (Some(0), false));
}
