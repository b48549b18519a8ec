//! Streams that distribute a source queue over several target queues, and filters at the broker.

use std::collections::{BTreeMap, BTreeSet};

use causeway_tests::brokers::{ClusterSettings, Version};
use causeway_tests::checker::dump::Message;
use causeway_tests::fixture::{Fixture, ORDERS, SOURCE};
use causeway_tests::java;
use causeway_tests::java::Outgoing;
use causeway_tests::orders::{Order, expected, held, messages, numbers};
use causeway_tests::scenario::Topic;
use serde_json::json;

const LANES: u32 = 4;

/// Orders with the customer as sharding key; every seventh has none.
fn of_customers(numbers: std::ops::Range<usize>) -> Vec<Outgoing> {
    let key = |number: usize| (!number.is_multiple_of(7)).then(|| format!("customer-{}", number % 13));
    let keyed = |(number, mut message): (usize, Outgoing)| {
        message.properties.extend(key(number).map(|key| ("__SHARDINGKEY".to_owned(), key)));
        message
    };
    numbers.clone().zip(messages(numbers)).map(keyed).collect()
}

fn scattered(fixture: &Fixture, topic: &str) -> Vec<Message> {
    held(Topic { cluster: &fixture.target, name: topic, queues: LANES }, fixture.folder.path())
}

#[test]
fn messages_are_distributed_by_key_or_in_turn_also_after_kills() {
    let mut fixture = Fixture::new(Version::V5_3_3, Version::V5_5_0);
    for (name, mapping) in [("keyed", "sharding_key"), ("spread", "round_robin")] {
        fixture.target.admin().create_topic(name, LANES);
        fixture.stream(name, &json!({}), &json!({ "mapping": mapping }));
    }
    fixture.wait("keyed", ORDERS);
    let all = ORDERS + 2_000;
    let access = fixture.source.access();
    std::thread::scope(|scope| {
        scope.spawn(|| java::send(&access, SOURCE, &of_customers(ORDERS..all)));
        for _ in 0..3 {
            std::thread::sleep(std::time::Duration::from_millis(900));
            fixture.node.kill9();
            fixture.node.start_again();
        }
    });
    for name in ["keyed", "spread"] {
        fixture.wait(name, all);
        let copies = scattered(&fixture, name);
        let mut found: Vec<usize> = numbers(&copies).into_values().flatten().collect();
        found.sort_unstable();
        assert!(found.iter().copied().eq(0..all), "{name}: each exactly once");
    }

    let keyed = scattered(&fixture, "keyed");
    let mut queues: BTreeMap<Option<&String>, BTreeSet<u32>> = BTreeMap::new();
    let mut last: BTreeMap<(Option<&String>, usize), usize> = BTreeMap::new();
    for copy in &keyed {
        let (key, number) = (copy.properties.get("__SHARDINGKEY"), copy.properties["number"].parse::<usize>().unwrap());
        queues.entry(key).or_default().insert(copy.queue);
        let before = last.insert((key, number % 2), number);
        assert!(before.is_none_or(|before| before < number), "{key:?} of one source queue keeps its order");
    }
    let without = queues.remove(&None).unwrap();
    assert!(without.len() <= 2, "what has no key follows its source queue: {without:?}");
    assert_eq!(queues.len(), 13);
    assert!(queues.values().all(|queues| queues.len() == 1), "one queue for each key: {queues:?}");
    assert!(queues.into_values().flatten().collect::<BTreeSet<_>>().len() > 1);

    let spread = numbers(&scattered(&fixture, "spread"));
    let counts: Vec<usize> = spread.values().map(Vec::len).collect();
    assert!(counts.len() == 4 && counts.iter().all(|count| count.abs_diff(all / 4) <= 2), "{counts:?}");

    let printed = fixture.run(&["partition", "list", "keyed"]);
    assert!(printed.contains("/1.4"), "lanes are named: {printed}");
    let changed = fixture.node.get("/v1/streams/keyed");
    assert_eq!(changed["target"]["mapping"], "sharding_key");
}

#[test]
fn brokers_filter_messages_where_they_can() {
    let filters = ClusterSettings::new(Version::V5_5_0).property("enablePropertyFilter", "true");
    let fixture = Fixture::with_source(filters, Version::V5_5_0);
    let sql = json!({ "sql": "amount > 250 AND region = 'cn-hangzhou'" });
    let tag = json!({ "tag": "lost" });
    for (name, filter, at) in
        [("sql-node", &sql, "node"), ("sql-broker", &sql, "broker"), ("tag-broker", &tag, "broker")]
    {
        fixture.stream(name, filter, &json!({ "filter_at": at }));
    }
    let few = |order: Order| order.amount() > 250 && order.region() == "cn-hangzhou";
    let check = |orders: usize| {
        for name in ["sql-node", "sql-broker", "tag-broker"] {
            fixture.wait(name, orders);
            let kept = |order: Order| if name == "tag-broker" { order.tag() == "lost" } else { few(order) };
            assert_eq!(numbers(&fixture.copies(name)), expected(0..orders, kept), "{name}");
        }
    };
    check(ORDERS);
    java::send(&fixture.source.access(), SOURCE, &messages(ORDERS..ORDERS + 60));
    check(ORDERS + 60);
    let read = |name: &str| {
        let partitions = fixture.node.get(&format!("/v1/streams/{name}/partitions"));
        let bytes = |partition: &serde_json::Value| partition["figures"]["read_bytes"].as_u64().unwrap();
        partitions["items"].as_array().unwrap().iter().map(bytes).sum::<u64>()
    };
    let (whole, part) = (read("sql-node"), read("sql-broker"));
    assert!(part * 3 < whole, "the broker sent {part} bytes instead of {whole}");

    let plain = Fixture::new(Version::V4_9_7, Version::V5_5_0);
    plain.stream("sql-broker", &sql, &json!({ "filter_at": "broker" }));
    plain.wait("sql-broker", ORDERS);
    assert_eq!(numbers(&plain.copies("sql-broker")), expected(0..ORDERS, few));
}
