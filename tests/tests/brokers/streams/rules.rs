//! Filters, transforms and other options of streams between real brokers.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use causeway_tests::brokers::Version;
use causeway_tests::brokers::admin::TopicSettings;
use causeway_tests::checker::dump::Message;
use causeway_tests::fixture::{Fixture, ORDERS, SOURCE};
use causeway_tests::java;
use causeway_tests::orders::{Order, QUEUES, expected, hash, held, messages, numbers};
use causeway_tests::scenario::Topic;
use serde_json::{Value, json};

#[test]
fn filters_keep_matching_messages_in_order() {
    let fixture = Fixture::new(Version::V5_5_0, Version::V4_9_7);
    let json_body = json!({ "body_format": "json", "run": { "errors_tolerance": "all" } });
    type Kept = fn(Order) -> bool;
    let filters: [(&str, Value, Value, Kept); 5] = [
        ("by-tag", json!({ "tag": "paid || lost" }), json!({ "consumer_group": "GID_by_tag" }), |order| {
            order.tag() != "shipped"
        }),
        (
            "by-sql",
            json!({ "sql": "amount > 100 AND region = 'cn-hangzhou'" }),
            json!({ "consumer_group": "GID_of_others" }),
            |order| order.amount() > 100 && order.region() == "cn-hangzhou",
        ),
        (
            "by-property",
            json!({ "pattern": r#"{"data":{"userProperties":{"region":[{"prefix":"cn-"}]}}}"# }),
            json!({}),
            |order| order.region().starts_with("cn-"),
        ),
        ("by-body", json!({ "pattern": r#"{"data":{"body":{"city":["Hohhot"]}}}"# }), json_body, |order| {
            order.is_json() && order.city() == "Hohhot"
        }),
        (
            "by-all",
            json!({ "tag": "paid", "sql": "amount < 200", "pattern": r#"{"data":{"userProperties":{"region":["eu-central"]}}}"# }),
            json!({}),
            |order| order.tag() == "paid" && order.amount() < 200 && order.region() == "eu-central",
        ),
    ];
    fixture.source.admin().create_group(0, "GID_of_others");
    for (name, filter, rest, _) in &filters {
        fixture.stream(name, filter, rest);
    }
    for (name, .., kept) in filters {
        fixture.wait(name, ORDERS);
        let copies = fixture.copies(name);
        assert_eq!(numbers(&copies), expected(0..ORDERS, kept), "{name}");
        let whole =
            |copy: &Message| copy.body_sha256 == hash(&Order(copy.properties["number"].parse().unwrap()).body());
        assert!(copies.iter().all(whole), "{name} changed a body");
    }
    for queue in 0..QUEUES {
        let (began, admin) = (Instant::now(), fixture.source.admin());
        while admin.group_offset(0, "GID_by_tag", SOURCE, queue) != Some(admin.maximum_offset(0, SOURCE, queue)) {
            assert!(began.elapsed() < Duration::from_secs(30), "the source shows another progress of queue {queue}");
            std::thread::sleep(Duration::from_millis(200));
        }
        assert_eq!(admin.group_offset(0, "GID_of_others", SOURCE, queue), None, "a consumer would skip messages");
    }
    let parked = fixture.node.get("/v1/streams/by-body/failures")["parked"].as_array().unwrap().len();
    assert_eq!(parked, (0..ORDERS).filter(|number| !Order(*number).is_json()).count(), "nothing is dropped in silence");

    // A new rule applies to messages that are not copied yet, and failed ones can be tried again.
    let printed = fixture.run(&["stream", "update", "by-body", "--pattern", "", "--sql", "amount > 50", "--dry-run"]);
    assert!(printed.contains("source.filter.sql: none becomes \"amount > 50\""), "{printed}");
    fixture.run(&["stream", "update", "by-body", "--pattern", "", "--sql", "amount > 50"]);
    fixture.node.wait_for(
        "/v1/streams/by-body/rules",
        "the new rule in each queue",
        Duration::from_secs(60),
        |history| (0..QUEUES as usize).all(|queue| history["partitions"][queue]["activations"][1]["version"] == 1),
    );
    java::send(&fixture.source.access(), SOURCE, &messages(ORDERS..ORDERS + 40));
    fixture.wait("by-body", ORDERS + 40);
    let printed = fixture.run(&["stream", "replay", "by-body"]);
    assert!(printed.contains("0 still cannot be copied"), "{printed}");
    let all: Vec<usize> = numbers(&fixture.copies("by-body")).into_values().flatten().collect();
    let mut wanted: Vec<usize> = (0..ORDERS + 40)
        .filter(|number| {
            let order = Order(*number);
            let by_old_rules = *number < ORDERS && order.is_json();
            if by_old_rules { order.city() == "Hohhot" } else { order.amount() > 50 }
        })
        .collect();
    let mut found = all.clone();
    found.sort_unstable();
    wanted.sort_unstable();
    assert_eq!(found, wanted);
    let history = fixture.node.get("/v1/streams/by-body/rules");
    let half = ORDERS / 2;
    for partition in history["partitions"].as_array().unwrap() {
        let last = partition["activations"].as_array().unwrap().last().unwrap();
        assert_eq!((&last["version"], &last["from"]), (&json!(1), &json!(half)), "{history:#}");
    }
    let shown = fixture.run(&["stream", "rule-history", "by-body"]);
    assert!(shown.contains("amount > 50") && shown.contains(&format!("1 from {half}")), "{shown}");
}

#[test]
fn a_transform_changes_messages_and_failures_become_dead_letters() {
    let fixture = Fixture::new(Version::V5_5_0, Version::V5_5_0);
    let rest = json!({
        "body_format": "json",
        "transform": {
            "body": { "form": "JSONPATH", "value": "$.data.body.city" },
            "keys": { "form": "TEMPLATE", "value": "{\"n\":\"$.data.body.order\"}", "template": "city-of-${n}" },
            "tags": { "form": "CONSTANT", "value": "city" },
            "properties": {
                "form": "TEMPLATE",
                "value": "{\"number\":\"$.data.userProperties.number\"}",
                "template": "{\"number\":\"${number}\",\"by\":\"rule\"}",
            },
        },
        "run": { "errors_tolerance": "all", "dead_letters": { "instance": "source", "topic": "orders-dead" } },
    });
    fixture.stream("cities", &json!({}), &rest);
    fixture.wait("cities", ORDERS);
    let copies = fixture.copies("cities");
    assert_eq!(numbers(&copies), expected(0..ORDERS, Order::is_json));
    for copy in &copies {
        let order = Order(copy.properties["number"].parse().unwrap());
        assert_eq!(copy.body_sha256, hash(order.city()));
        let keys = format!("city-of-{}", order.0);
        assert_eq!((copy.keys.as_deref(), copy.tags.as_deref()), (Some(keys.as_str()), Some("city")));
        assert_eq!(
            (copy.properties.get("by").map(String::as_str), copy.properties.get("amount")),
            (Some("rule"), None)
        );
    }
    let letters = held(Topic { cluster: &fixture.source, name: "orders-dead", queues: QUEUES }, fixture.folder.path());
    let mut dead: Vec<usize> = letters.iter().map(|letter| letter.properties["number"].parse().unwrap()).collect();
    dead.sort_unstable();
    assert_eq!(dead, (0..ORDERS).filter(|number| !Order(*number).is_json()).collect::<Vec<_>>());
    for letter in &letters {
        let order = Order(letter.properties["number"].parse().unwrap());
        assert_eq!(letter.body_sha256, hash(&order.body()), "the original, byte for byte");
        assert_eq!(letter.tags.as_deref(), Some(order.tag()));
        assert!(letter.properties["CAUSEWAY_REASON"].contains("not JSON"), "{:?}", letter.properties);
    }

    let shown = fixture.run(&["stream", "dead-letters", "cities"]);
    assert!(shown.contains("dead letter") && shown.contains("not JSON"), "{shown}");
    let refused = fixture.node.command(&["stream", "replay", "cities"]);
    assert_eq!(refused.status.code(), Some(1), "they still cannot be copied");
    fixture.run(&["stream", "update", "cities", "--transform", "{}", "--body-format", "text"]);
    let printed = fixture.run(&["stream", "replay", "cities"]);
    assert!(printed.contains(&format!("{} messages copied", dead.len())), "{printed}");
    let printed = fixture.run(&["stream", "replay", "cities"]);
    assert!(printed.contains("0 messages copied"), "none is replayed twice: {printed}");
    let replayed: BTreeMap<_, _> =
        fixture.copies("cities").into_iter().map(|copy| (copy.properties["number"].clone(), copy)).collect();
    assert_eq!(replayed.len(), ORDERS, "every order is at the target now");
    assert!(dead.iter().all(|number| replayed[&number.to_string()].body_sha256 == hash(&Order(*number).body())));
}

#[test]
fn retry_and_dead_letter_topics_are_copied_on_request() {
    const GROUP_ORDERS: usize = 20;
    let fixture = Fixture::new(Version::V5_3_3, Version::V5_5_0);
    for (name, source, target) in
        [("dead", "%DLQ%billing", "%DLQ%billing"), ("retries", "%RETRY%billing", "billing-retries")]
    {
        fixture.source.admin().create_topic(source, QUEUES);
        java::send(&fixture.source.access(), source, &messages(0..GROUP_ORDERS));
        let end = |instance: &str, topic: &str| format!("{instance}/{topic}");
        let (from, to) = (end("source", source), end("target", target));
        fixture.run(&["stream", "create", name, "--from", &from, "--to", &to, "--start", "earliest"]);
        fixture.wait(name, GROUP_ORDERS);
        assert_eq!(numbers(&fixture.copies(target)), expected(0..GROUP_ORDERS, |_| true), "{name}");
    }
    let back = ["stream", "create", "back", "--from", "source/orders", "--to", "target/%RETRY%billing"];
    assert_eq!(fixture.node.command(&back).status.code(), Some(2));

    let attributes = "+cleanup.policy=COMPACTION".to_owned();
    fixture.source.admin().create_topic_with(&TopicSettings { attributes, ..TopicSettings::new("compacted", QUEUES) });
    fixture.run(&["stream", "create", "compacted", "--from", "source/compacted", "--to", "target/compacted"]);
    let why = fixture.node.wait_condition("compacted", "blocked", Some("CWY-0307"));
    assert!(why.contains("compacted") && why.contains("DELETE"), "{why}");
}

#[test]
fn windows_and_throttles_delay_messages_and_previews_change_nothing() {
    let fixture = Fixture::new(Version::V4_9_7, Version::V5_3_3);
    let run = json!({ "run": { "batch_window": { "messages": 10_000, "seconds": 6 } } });
    fixture.stream("gathered", &json!({}), &run);
    fixture.stream("throttled", &json!({}), &json!({ "run": { "throttle": { "messages_per_second": 40 } } }));
    fixture.wait("throttled", ORDERS);
    let throttled = fixture.copies("throttled");
    assert_eq!(numbers(&throttled), expected(0..ORDERS, |_| true));
    let times = || throttled.iter().map(|copy| copy.store_timestamp);
    // The first batch of each queue is sent at once.
    let least = i64::try_from((ORDERS - 2 * 40) * 1000 / 40).unwrap();
    assert!(times().max().unwrap() - times().min().unwrap() >= least, "40 a second over both queues");
    fixture.wait("gathered", ORDERS);
    let gathered = fixture.copies("gathered");
    assert_eq!(numbers(&gathered), expected(0..ORDERS, |_| true));
    // Its compression changes from message to message, so a window is many sends, one right after the other.
    let windows = |queue: u32| {
        let of_queue = gathered.iter().filter(|copy| copy.queue == queue).map(|copy| copy.store_timestamp);
        let times: Vec<i64> = of_queue.collect();
        1 + times.windows(2).filter(|pair| pair[1] - pair[0] > 1000).count()
    };
    assert_eq!([windows(0), windows(1)], [1, 1], "all of a queue came at once");

    let before = fixture.node.get("/v1/streams/throttled")["version"].clone();
    let preview = ["stream", "preview", "throttled", "--last", "12", "--sql", "amount > 100", "-o", "json"];
    let preview: Value = serde_json::from_str(&fixture.run(&preview)).unwrap();
    let previewed = preview["messages"].as_array().unwrap();
    assert_eq!(previewed.len(), 12);
    for message in previewed {
        let order = Order(message["original"]["properties"]["number"].as_str().unwrap().parse().unwrap());
        assert!(order.0 >= ORDERS - 12, "the newest are shown");
        assert_eq!(message["original"]["body"], order.body(), "compressed bodies are readable");
        assert_eq!(message["outcome"], if order.amount() > 100 { "kept" } else { "left_out" });
    }
    assert_eq!(fixture.node.get("/v1/streams/throttled")["version"], before);
}
