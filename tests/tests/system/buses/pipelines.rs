//! Event streams as people build them: a slow webhook, a bridge to Kafka, change records into tables.

mod bridge;
mod kafka;
mod options;
mod tables;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread::sleep;
use std::time::Duration;

use causeway_tests::events::{stored, wait_count, wait_status};
use causeway_tests::java::{self, Outgoing};
use causeway_tests::shop::Shop;
use causeway_tests::steps;
use causeway_tests::web::{Response, Web};
use serde_json::{Value, json};

#[test]
fn pipelines_keep_order_messages_and_rows() {
    steps::run(
        &mut Shop::start(),
        &[
            ("a slow webhook", slow_webhook),
            ("arrays", arrays),
            ("bodies that are no JSON", bodies),
            ("fields that no message has", preview),
            ("a skipped event", skip),
            ("Kafka", bridge::with_kafka),
            ("PostgreSQL", tables::postgresql),
            ("MariaDB", tables::mariadb),
        ],
    );
}

fn message(body: impl ToString) -> Outgoing {
    Outgoing { body: body.to_string().into(), ..Outgoing::default() }
}

/// Creates a topic with these messages, and an event stream of the same name that reads it.
fn stream(shop: &Shop, name: &str, messages: &[Outgoing], options: &str) {
    shop.cluster.admin().create_topic(name, 4);
    java::send(&shop.cluster.access(), name, messages);
    shop.shell(&format!(
        r#"echo "$PASSWORD" | causeway event-stream create {name} --rocketmq qingdao/{name} --start earliest {options}"#
    ));
}

fn to(shop: &Shop, web: &Web) -> String {
    shop.shell(&format!("causeway target allow {}", web.address()));
    format!("--type http --set url={} --path 'body=$.data.body'", web.url("/"))
}

fn slow_webhook(shop: &mut Shop) {
    const KEYS: usize = 50;
    let in_flight = Arc::new([0, 0].map(AtomicUsize::new));
    let counted = Arc::clone(&in_flight);
    let web = Web::start(move |request| {
        counted[1].fetch_max(counted[0].fetch_add(1, Ordering::SeqCst) + 1, Ordering::SeqCst);
        // Later events would overtake.
        sleep(Duration::from_millis(if request.json()["n"].as_u64().unwrap().is_multiple_of(3) { 150 } else { 50 }));
        counted[0].fetch_sub(1, Ordering::SeqCst);
        Response::new(200, "")
    });
    // Each key has four events in a row.
    let key = |number: usize| number / 4 % KEYS;
    let messages = (0..600).map(|number| Outgoing {
        queue: key(number) % 2,
        properties: vec![("__SHARDINGKEY".to_owned(), key(number).to_string())],
        ..message(json!({ "n": number }))
    });
    stream(shop, "slow", &Vec::from_iter(messages), &format!("{} --concurrency 32", to(shop, &web)));
    shop.wait_delivered("slow", 600);
    let mut by_key = BTreeMap::<usize, Vec<usize>>::new();
    for number in web.requests().iter().map(|request| request.json()["n"].as_u64().unwrap() as usize) {
        by_key.entry(key(number)).or_default().push(number);
    }
    assert!(by_key.values().all(|numbers| numbers.is_sorted() && numbers.len() == 12), "{by_key:?}");
    assert!((4..=32).contains(&in_flight[1].load(Ordering::SeqCst)), "{in_flight:?}");
}

fn arrays(shop: &mut Shop) {
    let web = Web::start(|request| Response::new(if request.text().contains("13") { 400 } else { 200 }, ""));
    let messages = Vec::from_iter((0..12).map(|number| message(json!([number]))));
    let options = "--set array=true --set batch_size=5 --set batch_milliseconds=2000 --set final_statuses=400";
    stream(shop, "arrays", &messages, &format!("{} {options} --errors-tolerance all", to(shop, &web)));
    shop.wait_delivered("arrays", 12);
    let bodies = Vec::from_iter(web.requests().iter().map(|request| request.text().to_owned()));
    assert_eq!(bodies, ["[[0],[1],[2],[3],[4]]", "[[5],[6],[7],[8],[9]]", "[[10],[11]]"]);

    java::send(&shop.cluster.access(), "arrays", &["[12]", "[13]", "text"].map(message));
    assert_eq!(shop.wait_delivered("arrays", 14)["dropped"], 1);
    assert_eq!(web.requests().last().unwrap().text(), r#"["text"]"#);
}

fn bodies(shop: &mut Shop) {
    let web = Web::start(|_| Response::new(200, ""));
    let bodies: [&[u8]; 4] = [b"\xef\xbb\xbf{\"n\":1}", b"{\"n\":1,\"city\":\"\xba\xf4\"}", b"{1:2}", b"{\"n\":2}"];
    let messages = bodies.map(|body| Outgoing { body: body.to_vec(), ..Outgoing::default() });
    let options = r#"--body-format json --pattern '{"data":{"body":{"n":[1]}}}' --dead-letters qingdao/unreadable"#;
    stream(shop, "bodies", &messages, &format!("{} {options}", to(shop, &web)));
    let counts: Value = wait_count(&shop.node, "bodies", "filtered", 1)["counts"].take();
    assert_eq!([&counts["delivered"], &counts["dead_letters"]], [1, 2]);
    assert_eq!(web.requests()[0].body, bodies[0]);
    on_a_bus(shop);
}

fn on_a_bus(shop: &Shop) {
    let web = Web::start(|_| Response::new(200, ""));
    shop.shell(&format!(
        r#"causeway bus create bodies --instance qingdao
        causeway rule create bodies/one --pattern '{{"data":{{"body":{{"n":[1]}}}}}}'
        causeway rule create bodies/other --pattern '{{"source":["other"]}}'
        for name in one other; do causeway target create bodies/$name/$name {} --dead-letters qingdao/unreadable; done
        causeway source create gbk --bus bodies --rocketmq qingdao/bodies --start earliest \
            --body-format json --charset gbk"#,
        to(shop, &web)
    ));
    let counts: Value = wait_count(&shop.node, "one", "filtered", 1)["counts"].take();
    assert_eq!([&counts["delivered"], &counts["dead_letters"]], [2, 1]);
    assert_eq!(web.requests()[1].json(), json!({ "n": 1, "city": "呼" }));
    assert_eq!(wait_count(&shop.node, "other", "filtered", 4)["counts"]["dead_letters"], 0);
    assert!(shop.refused("causeway source update gbk --charset klingon").contains("rocketmq.charset"));
}

fn preview(shop: &mut Shop) {
    let web = Web::start(|_| Response::new(200, ""));
    java::send(&shop.cluster.access(), "orders", &[message("first"), message("second")]);
    let create = format!("causeway event-stream create wrong --rocketmq qingdao/orders {}", to(shop, &web));
    for (options, sentences) in [
        (r#"--pattern '{"data":{"tags":["a"]}}'"#, ["pattern: data.tags: no message has this", "selects 0 of 2"]),
        ("--path 'headers=$.data.value'", ["headers: data.value: no message has this", "headers would be empty"]),
        ("", ["selects 2 of 2", r#"body would be "second""#]),
        ("--group typo", ["selects 2 of 2", "group typo has no offset in this topic"]),
    ] {
        let said = shop.shell(&format!("{create} {options} --dry-run"));
        assert!(sentences.iter().all(|sentence| said.contains(sentence)), "{said}");
    }
    let said = shop.shell(&format!("{create} --group typo; causeway event-stream delete wrong"));
    assert!(said.contains("warning: group typo has no offset"), "{said}");
    let said = shop.shell(&format!("{}; causeway event-stream delete wrong", create.replace("/orders", "/typo")));
    assert!(said.contains("warning: its source topic does not exist"), "{said}");
    let changes = "--type postgresql --set changes=canal --set database=shop --set username=shop";
    let said = shop.shell(&format!(
        "causeway event-stream create wrong --rocketmq qingdao/orders {changes} --set address={} --dry-run",
        web.address()
    ));
    assert!(said.contains("would give an event up: it is no change record"), "{said}");
    let said = shop.shell(&format!("{create} --path 'headers=$.data.value'; causeway event-stream show wrong"));
    assert_eq!((said.matches("warning: headers: data.value").count(), web.requests().len()), (2, 0), "{said}");
    shop.shell("causeway event-stream delete wrong");
}

fn skip(shop: &mut Shop) {
    let web = Web::start(|request| Response::new(if request.text() == "stuck" { 503 } else { 200 }, ""));
    stream(
        shop,
        "skip",
        &["stuck", "next"].map(message),
        &format!("{} --dead-letters qingdao/skipped", to(shop, &web)),
    );
    wait_status(&shop.node, "skip", "a retry", |status| status["retrying"].is_object());
    assert!(shop.shell("causeway event-stream skip skip").contains("becomes a dead letter"));
    let counts = shop.wait_delivered("skip", 1);
    assert_eq!([&counts["dead_letters"], &counts["dropped"]], [1, 0]);
    let letter = stored(&shop.cluster, "skipped").remove(0);
    assert!(letter.text().contains(r#""body":"stuck""#));
    let why = letter.property(causeway_core::provenance::REASON_PROPERTY);
    assert!(why.starts_with("an operator has skipped it: ") && why.contains("503"), "{why}");
}
