use causeway_rocketmq::ClientSettings;
use causeway_rocketmq::stub::{Stub, StubOptions};

use super::*;

const STUB: &str = "stub";

async fn pair() -> (Stub, Client) {
    let stub = Stub::start(StubOptions::default()).await.unwrap();
    let client = Client::new(ClientSettings::new(vec![stub.address()])).unwrap();
    (stub, client)
}

fn end() -> Endpoint {
    Endpoint { instance: causeway_test_support::replica::name("hohhot"), topic: "orders".into() }
}

fn attributes(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
    pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
}

#[test]
fn attributes_are_given_up_in_steps_and_nothing_is_tried_twice() {
    let all = attributes(&[("message.type", "FIFO"), ("queue.type", "SimpleCQ")]);
    let message_type = attributes(&[("message.type", "FIFO")]);
    assert_eq!(attribute_attempts(&all), [all.clone(), message_type.clone(), BTreeMap::new()]);
    assert_eq!(attribute_attempts(&message_type), [message_type.clone(), BTreeMap::new()]);
    assert_eq!(attribute_attempts(&BTreeMap::new()), [BTreeMap::new()]);
    let by_priority = attributes(&[("message.type", "PRIORITY")]);
    assert_eq!(attribute_attempts(&by_priority), std::slice::from_ref(&by_priority));
}

#[test]
fn a_new_topic_is_like_the_source_but_writable_and_with_its_own_queue_count() {
    let mut settings = TopicSettings::with_queues(16);
    settings.permission = Permission(4);
    settings.order = true;
    settings.attributes = attributes(&[("message.type", "FIFO")]);
    let source = BrokerTopic { broker: "a".into(), settings: settings.clone() };
    let like = settings_like(&[source], 8);
    assert_eq!((like.read_queues, like.write_queues, like.permission), (8, 8, Permission::READ_WRITE));
    assert_eq!((like.order, like.attributes), (true, settings.attributes));
    assert_eq!(settings_like(&[], 3), TopicSettings::with_queues(3));
}

#[test]
fn only_a_topic_with_priorities_keeps_its_queue_count_on_every_master() {
    let on = |broker: &str, queues: u32, kind: &str| {
        let attributes = attributes(&[("message.type", kind)]);
        let settings = TopicSettings { attributes, ..TopicSettings::with_queues(queues) };
        BrokerTopic { broker: broker.into(), settings }
    };
    let source = |kind: &str| [on("a", 4, kind), on("b", 8, kind)];
    assert_eq!(queues_of_copy(&source("PRIORITY"), 12, 3), 8);
    assert_eq!(queues_of_copy(&source("NORMAL"), 12, 3), 4);
    assert_eq!(queues_of_copy(&[], 12, 3), 4);
}

#[test]
fn a_topic_without_usable_queues_is_said_so() {
    let Err(failure) = named(Vec::new(), &end(), "read") else { panic!("no queue is enough") };
    assert_eq!(failure.to_string(), "topic orders of instance hohhot has no queue that may be read");
}

#[tokio::test]
async fn a_topic_without_route_is_missing_only_where_a_broker_that_had_it_is_there() {
    let (stub, client) = pair().await;
    let read = async |brokers: &[&str]| {
        source_queues(&client, &end(), &brokers.iter().copied().collect()).await.map_err(|failure| failure.code)
    };
    assert_eq!(read(&[]).await, Err(ErrorCode::TopicMissing));
    assert_eq!(read(&["other", STUB]).await, Err(ErrorCode::TopicMissing));
    assert_eq!(read(&["other"]).await, Err(ErrorCode::Unreachable), "the topic may still be at the other");
    for without_master in [serde_json::json!({}), serde_json::json!({"1": stub.address()})] {
        stub.store().listed = Some(without_master);
        assert_eq!(read(&[]).await, Err(ErrorCode::Unreachable));
        assert_eq!(read(&[STUB]).await, Err(ErrorCode::Unreachable));
    }
    stub.store().create_topic("orders", 2);
    assert_eq!(read(&[STUB]).await.map(|queues| queues.len()), Ok(2), "a route needs no other proof");
}

#[tokio::test]
async fn a_target_topic_is_neither_called_gone_nor_made_while_its_broker_is_down() {
    let (stub, client) = pair().await;
    let look = async |brokers: &[&str], may_create| {
        let source = (Some(&client), &end(), 3);
        let may_create: (CurrentRole<'_>, _) = (&|| TopicRole::OfStream, may_create);
        target_queues(&client, &end(), &brokers.iter().copied().collect(), source, may_create).await
    };
    let down = look(&["other"], false).await.unwrap_err();
    assert_eq!(down.code, ErrorCode::Unreachable);
    assert_eq!(down.to_string(), "topic orders of instance hohhot cannot be checked until broker other is back");
    assert_eq!(look(&["other"], true).await.unwrap_err().code, ErrorCode::Unreachable);
    let many = look(&["a", "b", "c", "d", "e", "f"], false).await.unwrap_err();
    assert!(many.to_string().contains("(a, b, c, d and 2 more)"), "{many}");
    assert_eq!(look(&[STUB], false).await.unwrap_err().code, ErrorCode::TopicMissing);
    assert!(stub.store().own_route("orders").is_none(), "nothing was made");
    assert_eq!(look(&[STUB], true).await.map(|queues| queues.len()), Ok(3));
}

#[tokio::test]
async fn what_is_kept_ready_is_closed_to_producers_and_takes_copies() {
    let (_stub, client) = pair().await;
    let none = BTreeSet::new();
    let look = async |role: TopicRole| {
        let queues = target_queues(&client, &end(), &none, (Some(&client), &end(), 3), (&|| role, true)).await;
        (queues.map(|queues| queues.len()), client.refresh_route("orders").await.unwrap().writable_queues().len())
    };
    assert_eq!(look(TopicRole::Standby).await, (Ok(3), 0));
    assert_eq!(look(TopicRole::Primary).await, (Ok(3), 0), "it was there already");
    assert_eq!(look(TopicRole::OfStream).await.0.unwrap_err().code, ErrorCode::InstanceDenied);
    let topics = ["orders", "elsewhere"].map(str::to_owned);
    let open = async |goes_on: bool| client.set_writable(STUB, &topics, true, || goes_on).await;
    assert_eq!([open(false).await, open(true).await, open(true).await], [Ok(0), Ok(1), Ok(0)]);
    assert_eq!(look(TopicRole::OfStream).await, (Ok(3), 3));
}

#[tokio::test]
async fn a_topic_that_is_created_during_a_move_gets_its_new_role() {
    use TopicRole::{Primary, Standby};
    for (before, after, writable) in [(Standby, Primary, 3), (Primary, Standby, 0)] {
        let (stub, client) = pair().await;
        let role = || if stub.store().own_route("orders").is_some() { after } else { before };
        target_queues(&client, &end(), &BTreeSet::new(), (None, &end(), 3), (&role, true)).await.unwrap();
        assert_eq!(client.refresh_route("orders").await.unwrap().writable_queues().len(), writable);
    }
}

/// The first of two masters has `orders` with two queues. The second gets it at `created`, unless it has it by then.
async fn with_half_a_topic(role: TopicRole, wanted: usize, created: Duration) -> (usize, bool) {
    let ((first, client), (second, _)) = (pair().await, pair().await);
    let permission = Permission::READ_WRITE.writable(role != TopicRole::Standby);
    client.create_topic("orders", &TopicSettings { permission, ..TopicSettings::with_queues(2) }).await.unwrap();
    let cluster = first.store().cluster.clone();
    second.store().broker = "stub-b".to_owned();
    first.store().others.push(("stub-b".to_owned(), cluster, second.address()));
    let has_topic = || second.store().own_route("orders").is_some();
    let register = async {
        let due = tokio::time::Instant::now() + created;
        while !has_topic() && tokio::time::Instant::now() < due {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        let was_completed = has_topic();
        second.store().create_topic("orders", 2);
        let [mut route, other] = [&first, &second].map(|stub| stub.store().own_route("orders").unwrap());
        for list in ["brokerDatas", "queueDatas"] {
            route[list].as_array_mut().unwrap().push(other[list][0].clone());
        }
        first.store().routes.insert("orders".to_owned(), route);
        was_completed
    };
    let client = Client::new(ClientSettings::new(vec![first.address()])).unwrap();
    let (end, none, role) = (end(), BTreeSet::new(), || role);
    let look = target_queues(&client, &end, &none, (None, &end, wanted), (&role, true));
    let (queues, was_completed) = tokio::join!(look, register);
    (queues.unwrap().len(), was_completed)
}

#[tokio::test]
async fn queues_are_not_mapped_to_a_topic_that_only_the_first_master_has_got() {
    let (soon, late) = (Duration::from_millis(500), Duration::from_secs(60));
    assert_eq!(with_half_a_topic(TopicRole::Standby, 4, late).await, (4, true), "its creator may have died");
    assert_eq!(with_half_a_topic(TopicRole::OfStream, 4, soon).await, (4, false), "an open topic may be a user's");
    assert!(!with_half_a_topic(TopicRole::Standby, 6, soon).await.1, "a node would have given it three queues");
}
