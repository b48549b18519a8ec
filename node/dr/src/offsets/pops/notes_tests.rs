use causeway_rocketmq::ClientSettings;
use causeway_rocketmq::stub::{Fault, Stub, StubOptions};
use causeway_rocketmq::wire::code::request::PULL_MESSAGE;

use crate::offsets::pops::notes::*;

const LOG: &str = "rmq_sys_REVIVE_LOG_c";
const RETRIES: &str = "%RETRY%g_orders";

/// Simulates a broker that notes pops.
struct FakeBroker {
    stub: Stub,
    client: Client,
    notes: Notes,
    committed: Committed,
}

impl FakeBroker {
    async fn new() -> Self {
        let stub = Stub::start(StubOptions::default()).await.unwrap();
        for (topic, queues) in [(TIMER_TOPIC, 1), (LOG, 8), (RETRIES, 1)] {
            stub.store().create_topic(topic, queues);
        }
        let client = Client::new(ClientSettings::new(vec![stub.address()])).unwrap();
        let mut place = Self { stub, client, notes: Notes::default(), committed: Committed::new() };
        place.commit("g", "orders", 0, 10);
        place
    }

    fn commit(&mut self, group: &str, topic: &str, queue: u32, offset: i64) {
        let place = TopicQueue { topic: topic.to_owned(), queue: QueueId { broker: "stub".to_owned(), queue } };
        self.committed.entry(group.to_owned()).or_default().insert(place, offset);
    }

    /// Notes a pop at a time, from an offset on, or an acknowledgement.
    fn note(&self, (topic, queue): (&str, usize), tag: &str, at: i64, rest: &str) {
        let body = format!(r#"{{"c":"g","t":"orders","q":0,"pt":{at},{rest}}}"#);
        let place =
            if topic == TIMER_TOPIC { format!("REAL_TOPIC\x01{LOG}\x02REAL_QID\x013\x02") } else { String::new() };
        let properties = format!("TAGS\x01{tag}\x02TIMER_OUT_MS\x019\x02{place}");
        self.stub.store().append(topic, queue, body.as_bytes(), properties.as_bytes()).unwrap();
    }

    fn retry(&self, popped_at: i64) {
        let properties = format!("1ST_POP_TIME\x01{popped_at}\x02");
        self.stub.store().append(RETRIES, 0, b"x", properties.as_bytes()).unwrap();
    }

    /// Runs a check. Returns whether the acknowledged offsets are unknown, for the group and for one that never pops.
    async fn gaps(&mut self) -> [bool; 2] {
        self.notes.follow(&self.client, "stub", &self.committed).await;
        ["g", "never pops"].map(|group| self.notes.gap(group).is_some())
    }

    /// Runs a check. Returns the offset before which the group has acknowledged the topic.
    async fn acknowledged(&mut self) -> Option<i64> {
        assert_eq!(self.gaps().await, [false; 2]);
        let topic = self.notes.acknowledged("g")?.iter().find(|(place, _)| place.topic == "orders");
        topic.map(|(_, offset)| *offset)
    }
}

const POPPED: &str = r#""so":4,"it":60000,"n":3"#;

#[tokio::test]
async fn a_group_has_acknowledged_what_is_before_the_first_message_in_its_hand() {
    let mut place = FakeBroker::new().await;
    assert_eq!(place.acknowledged().await, None, "it does not pop");
    place.note((TIMER_TOPIC, 0), "ck", 17, POPPED);
    assert_eq!(place.acknowledged().await, Some(4));
    assert_eq!(place.notes.in_hand("g").collect::<Vec<_>>(), [(3, 17)]);
    place.note((TIMER_TOPIC, 0), "bAck", 17, r#""so":4,"aol":[4,5]"#);
    assert_eq!(place.acknowledged().await, Some(6));
    place.note((TIMER_TOPIC, 0), "ack", 17, r#""so":4,"ao":6"#);
    assert_eq!(place.acknowledged().await, Some(10));
    // The note of a pop may become visible shortly after its offset.
    place.commit("g", "orders", 0, 12);
    assert_eq!([place.acknowledged().await, place.acknowledged().await], [Some(10), Some(12)]);
}

#[tokio::test]
async fn what_came_back_is_in_hand_until_the_group_is_through_with_its_retries() {
    let mut place = FakeBroker::new().await;
    place.note((TIMER_TOPIC, 0), "ck", 17, POPPED);
    assert_eq!(place.acknowledged().await, Some(4));
    place.note((LOG, 3), "ck", 17, POPPED);
    place.retry(17);
    place.commit(REVIVE_GROUP, LOG, 3, 0);
    place.commit("g", RETRIES, 0, 0);
    for _ in 0..3 {
        assert_eq!(place.acknowledged().await, Some(4), "its copy waits");
    }
    // The note of a pop may become visible shortly after its offset.
    place.commit("g", RETRIES, 0, 1);
    assert_eq!(place.acknowledged().await, Some(4));
    let of_copy = |place: &FakeBroker, tag: &str, rest: &str| {
        let body = format!(r#"{{"c":"g","t":"{RETRIES}","q":0,"pt":19,"so":0,{rest}}}"#);
        let properties = format!("TAGS\x01{tag}\x02REAL_TOPIC\x01{LOG}\x02REAL_QID\x013\x02");
        place.stub.store().append(TIMER_TOPIC, 0, body.as_bytes(), properties.as_bytes()).unwrap();
    };
    of_copy(&place, "ck", r#""it":60000,"n":1"#);
    for _ in 0..3 {
        assert_eq!(place.acknowledged().await, Some(4), "the group has its copy in hand");
    }
    of_copy(&place, "ack", r#""ao":0"#);
    assert_eq!(place.acknowledged().await, Some(10));
}

#[tokio::test]
async fn who_begins_finds_out_where_waiting_messages_were_popped() {
    let mut place = FakeBroker::new().await;
    place.note((TIMER_TOPIC, 0), "ck", 17, POPPED);
    place.retry(17);
    place.commit("g", RETRIES, 0, 0);
    let timer = Queue { topic: TIMER_TOPIC.into(), broker: "stub".into(), id: 0 };
    // Simulates a pop from long ago.
    place.notes.timer = Some((Log { queue: timer, next: 1 }, clock::now().0));
    assert_eq!((place.acknowledged().await, place.notes.is_unknown("g", "orders")), (Some(4), false));
    place.retry(5);
    assert_eq!((place.acknowledged().await, place.notes.is_unknown("g", "orders")), (Some(4), true));
}

#[tokio::test]
async fn notes_are_read_anew_where_a_broker_has_lost_some() {
    let mut place = FakeBroker::new().await;
    place.note((TIMER_TOPIC, 0), "ck", 17, POPPED);
    place.note((TIMER_TOPIC, 0), "ack", 17, r#""so":4,"ao":4"#);
    assert_eq!(place.acknowledged().await, Some(5));
    place.stub.store().truncate(TIMER_TOPIC, 0, 1);
    assert_eq!(place.gaps().await, [true; 2], "it is not known who pops");
    assert_eq!(place.acknowledged().await, Some(4));
}

#[tokio::test]
async fn any_number_of_acknowledged_pops_is_read() {
    let mut place = FakeBroker::new().await;
    for at in 0..3 * i64::try_from(MAXIMUM).unwrap() {
        place.note((TIMER_TOPIC, 0), "ck", at, r#""so":4,"it":60000,"n":1"#);
        place.note((TIMER_TOPIC, 0), "ack", at, r#""so":4,"ao":4"#);
        place.note((LOG, 3), "ck", at, r#""so":4,"it":60000,"n":1"#);
    }
    place.commit(REVIVE_GROUP, LOG, 3, 0);
    assert_eq!(place.acknowledged().await, Some(10));
}

#[tokio::test]
async fn a_check_ends_although_the_broker_has_new_records_for_every_pull() {
    for (topic, queue) in [(TIMER_TOPIC, 0), (LOG, 3), (RETRIES, 0)] {
        let mut broker = FakeBroker::new().await;
        broker.note((TIMER_TOPIC, 0), "ck", 17, POPPED);
        broker.commit("g", RETRIES, 0, 0);
        broker.retry(17);
        assert_eq!(broker.acknowledged().await, Some(4));
        broker.note((TIMER_TOPIC, 0), "ack", 17, r#""so":4,"ao":4"#);
        let FakeBroker { stub, client, notes, committed } = &mut broker;
        (0..100).for_each(|_| stub.fault(PULL_MESSAGE, Fault::Delay(Duration::from_millis(10))));
        let before = stub.requests(PULL_MESSAGE);
        let write = async {
            loop {
                stub.store().append(topic, queue, b"x", b"").unwrap();
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
        };
        tokio::select! {
            biased;
            () = write => {}
            () = notes.follow(client, "stub", committed) => {}
        }
        let pulls = stub.requests(PULL_MESSAGE) - before;
        assert!(pulls <= 10, "{pulls} pulls while {topic} grows");
        let acknowledged = notes.acknowledged("g").unwrap().iter().find(|(place, _)| place.topic == "orders");
        assert_eq!((notes.gap("g"), acknowledged.map(|(_, offset)| *offset)), (None, Some(5)));
    }
}

#[tokio::test]
async fn a_group_is_followed_again_once_it_is_through_with_many_retries() {
    let mut place = FakeBroker::new().await;
    place.note((TIMER_TOPIC, 0), "ck", 17, POPPED);
    place.commit("g", RETRIES, 0, 0);
    place.retry(17);
    assert_eq!(place.acknowledged().await, Some(4), "there is room");
    for _ in 0..MAXIMUM {
        place.retry(17);
    }
    for _ in 0..2 {
        assert_eq!(place.gaps().await, [true, false], "only who pops is concerned");
    }
    place.commit("g", RETRIES, 0, 1);
    assert_eq!(place.gaps().await, [true, false], "the note of a pop may show later");
    assert_eq!(place.acknowledged().await, Some(4));
}

#[tokio::test]
async fn notes_are_read_anew_when_those_that_did_not_fit_are_old() {
    let mut place = FakeBroker::new().await;
    for at in 0..=i64::try_from(MAXIMUM).unwrap() {
        place.note((TIMER_TOPIC, 0), "ck", at, POPPED);
    }
    for _ in 0..2 {
        assert_eq!(place.gaps().await, [true, false], "only who pops is concerned");
    }
    place.stub.store().expire(TIMER_TOPIC, 0, MAXIMUM);
    place.notes.anew_at = Some(clock::now().0);
    assert_eq!(place.acknowledged().await, Some(4));
}

#[tokio::test]
async fn a_retry_topic_that_is_deleted_stops_nothing() {
    let mut place = FakeBroker::new().await;
    place.note((TIMER_TOPIC, 0), "ck", 17, POPPED);
    place.retry(17);
    place.commit("g", RETRIES, 0, 0);
    assert_eq!(place.acknowledged().await, Some(4));
    place.stub.store().delete_topic(RETRIES);
    assert_eq!(place.acknowledged().await, Some(4));
}

#[tokio::test]
async fn a_retry_topic_that_name_servers_have_not_heard_of_is_read_once_they_have() {
    let mut place = FakeBroker::new().await;
    place.note((TIMER_TOPIC, 0), "ck", 17, POPPED);
    place.note((LOG, 3), "ck", 17, POPPED);
    place.commit(REVIVE_GROUP, LOG, 3, 0);
    place.retry(17);
    place.stub.store().unlisted.insert(RETRIES.to_owned());
    place.commit("g", RETRIES, 0, 0);
    for _ in 0..3 {
        assert_eq!(place.acknowledged().await, Some(4), "its copy may wait");
    }
    place.stub.store().unlisted.clear();
    assert_eq!(place.acknowledged().await, Some(4), "its copy waits");
    place.commit("g", RETRIES, 0, 1);
    assert_eq!([place.acknowledged().await, place.acknowledged().await], [Some(4), Some(10)]);
}
