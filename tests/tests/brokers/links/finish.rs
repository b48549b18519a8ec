//! A migration in waves, from its assessment to its account.

use std::collections::BTreeSet;
use std::net::TcpStream;
use std::time::{Duration, Instant, UNIX_EPOCH};

use causeway_rocketmq::wire::code::request::SEND_MESSAGE_V2;
use causeway_tests::brokers::{ClusterSettings, Version};
use causeway_tests::fixture::{Fixture, ORDERS};
use causeway_tests::measure::raw;
use serde_json::{Value, json};

use super::{STATUS_TIMEOUT, wait};

/// The wave of the topic `orders`, which is the largest.
const WAVE: &str = "source-wave-2";

/// Sends like a producer that has not noticed a switchover.
fn send(fixture: &Fixture, topic: &str, count: usize, properties: &str) {
    let mut line = raw::connect(&fixture.source.brokers[0].address());
    let properties = properties.replace('=', r"\u0001").replace(';', r"\u0002");
    let born = UNIX_EPOCH.elapsed().unwrap().as_secs() * 1_000;
    for _ in 0..count {
        raw::send(&mut line, &raw::header(SEND_MESSAGE_V2, topic, 0, born, &properties, false), b"body");
    }
}

/// A producer and a broadcasting consumer of Java 4.9.4, which stay connected until the result is dropped.
fn connect_clients(fixture: &Fixture) -> [TcpStream; 2] {
    let subscription = json!({ "topic": "stock", "subString": "a > 1", "expressionType": "SQL92" });
    let consumer = json!({
        "groupName": "screens", "consumeType": "CONSUME_PASSIVELY", "messageModel": "BROADCASTING",
        "subscriptionDataSet": [subscription],
    });
    let producers = json!([{ "groupName": "shop" }, { "groupName": "CLIENT_INNER_PRODUCER" }]);
    [
        json!({ "clientID": "till", "producerDataSet": producers }),
        json!({ "clientID": "wall", "consumerDataSet": [consumer] }),
    ]
    .map(|heartbeat| {
        let mut line = raw::connect(&fixture.source.brokers[0].address());
        let header = json!({ "code": 34, "language": "JAVA", "version": 401, "opaque": 1, "flag": 0 });
        raw::write_frame(&mut line, &header.to_string(), heartbeat.to_string().as_bytes());
        raw::read_frame(&mut line, &mut Vec::new());
        line
    })
}

/// Exit code and output of a command.
fn run(fixture: &Fixture, line: &str) -> (i32, String) {
    let output = fixture.node.command(&Vec::from_iter(line.split_whitespace()));
    let text = String::from_utf8(output.stdout).unwrap();
    println!("$ {line}\n{text}{}", String::from_utf8_lossy(&output.stderr));
    (output.status.code().unwrap(), text)
}

/// Repeats a command until its output has all of these texts.
fn says(fixture: &Fixture, line: &str, exit: i32, texts: &[&str]) -> String {
    let began = Instant::now();
    loop {
        let (code, text) = run(fixture, line);
        if code == exit && texts.iter().all(|wanted| text.contains(wanted)) {
            return text;
        }
        assert!(began.elapsed() < STATUS_TIMEOUT, "{line} ends with {code}, and should say {texts:?}");
        std::thread::sleep(Duration::from_secs(2));
    }
}

/// Two fields of each item of a list.
fn pairs(list: &Value, first: &str, second: &str) -> BTreeSet<String> {
    list.as_array().unwrap().iter().map(|item| format!("{} {}", item[first], item[second]).replace('"', "")).collect()
}

#[test]
fn a_migration_finishes_only_when_nothing_remains() {
    let source = ClusterSettings::with_timers(Version::V5_5_0).property("messageDelayLevel", "30s 2h");
    let mut fixture = Fixture::with_source(source.property("transactionCheckMax", "1000"), Version::V5_5_0);
    for topic in ["stock", "idle", "%RETRY%billing", "%DLQ%billing"] {
        fixture.source.admin().create_topic(topic, 1);
    }
    fixture.source.admin().create_group(0, "billing");
    (0..2).for_each(|queue| fixture.source.group_offsets_of(0).commit("billing", "orders", queue, 90));
    send(&fixture, "stock", 3, "KEYS=k;");
    send(&fixture, "stock", 2, "TIMER_DELAY_SEC=3600;");
    send(&fixture, "stock", 1, "TRAN_MSG=true;PGROUP=gone;");
    send(&fixture, "%RETRY%billing", 1, "KEYS=k;");
    send(&fixture, "%DLQ%billing", 1, "KEYS=k;");
    let clients = connect_clients(&fixture);
    assess_and_apply(&fixture);
    let everything = [
        "link source-wave-2 has not finished moving",
        "2 delayed messages for topic stock; the wait ends by",
        "1 open transaction for topic stock",
        "group billing has 1 message to retry",
        "only source has 3 messages of topic stock",
        "connected to source: till",
        "connected to source: wall",
        "recently sent to topic orders",
    ];
    says(&fixture, "migration finish source --quiet-seconds 3600", 4, &everything);
    undo_a_trial_consumer(&fixture);
    finish_one_wave(&fixture);
    drop(clients);
    finish_all(&fixture);

    fixture.target.brokers[0].kill9();
    says(&fixture, "migration finish source --abandon-topic * --abandon-group *", 4, &["[unknown]"]);
    fixture.source.set_paused(true);
    let (code, text) = run(&fixture, &format!("link delete {WAVE}"));
    fixture.source.set_paused(false);
    assert!(code == 0 && text.contains("is removed") && text.contains("cannot check what else remains at source"));
}

/// Leaves only the link of the orders.
fn assess_and_apply(fixture: &Fixture) {
    let obstacles = [
        "problem [sql_filter] screens",
        "problem [mixed_kinds] stock",
        "[broadcasting] screens",
        "[old_client]",
        "[broker_setting] messageDelayLevel",
        "[delayed] stock",
        "[transaction] stock",
        "[retry] billing",
        "[dead_letters] billing",
    ];
    says(fixture, "migration assess source target", 1, &obstacles);
    let file = fixture.folder.path().join("waves.yaml").display().to_string();
    let assess = format!("migration assess source target -o json --waves {file}");
    let found: Value = serde_json::from_str(&run(fixture, &assess).1).unwrap();
    assert_eq!(found["missing"], json!([]));
    assert!(pairs(&found["topics"], "name", "messages_last_hour").contains("orders 200"));
    assert_eq!(
        Vec::from_iter(pairs(&found["waves"], "topics", "unused")),
        ["[idle] true", "[orders] false", "[stock] false"]
    );
    assert!(fixture.target.admin().traces(0, "orders").is_empty(), "an assessment only reads");
    assert_eq!(run(fixture, &assess), (1, String::new()), "the file exists");
    fixture.run(&["apply", "-f", &file, "--yes"]);
    wait(&fixture.node, &format!("/v1/links/{WAVE}"), "orders and dead letters", |link| {
        link["figures"]["streams"] == 2
    });
    fixture.wait(&format!("{WAVE}.orders"), ORDERS);
    for other in ["source-wave-1", "source-wave-3"] {
        fixture.run(&["link", "delete", other]);
    }
}

/// Not every offset at the new instance will do.
fn undo_a_trial_consumer(fixture: &Fixture) {
    let groups = format!("/v1/links/{WAVE}/groups");
    wait(&fixture.node, &groups, "the offsets", |groups| groups["items"][0]["repeated_messages"] == 0);
    fixture.target.group_offsets_of(0).commit("billing", "orders", 0, 97);
    says(fixture, "migration finish source", 4, &["group billing is past the copies of 7 messages"]);
    says(fixture, &format!("link switchover {WAVE} --to target --dry-run"), 0, &["billing would skip 7 messages"]);
    fixture.run(&["link", "resync-group", WAVE, "billing"]);
}

fn finish_one_wave(fixture: &Fixture) {
    fixture.run(&["link", "switchover", WAVE, "--to", "target", "--route-seconds", "0"]);
    fixture.source.group_offsets_of(0).commit("billing", "%RETRY%billing", 0, 1);
    let finish = format!("migration finish source --link {WAVE} --quiet-seconds 0");
    send(fixture, "orders", 7, "DELAY=1;");
    let waiting = "source still holds 7 delayed messages for topic orders; the wait ends by";
    assert!(!says(fixture, &format!("link delete {WAVE} --dry-run"), 0, &[waiting]).contains("stock"));
    fixture.run(&["link", "pause", WAVE]);
    says(fixture, &finish, 4, &["only source has 7 messages of topic orders, which group billing"]);
    fixture.run(&["link", "resume", WAVE]);
    assert_eq!(run(fixture, &format!("{finish} --wait --timeout-seconds 100")).0, 0);
    assert_eq!(fixture.target.admin().messages("orders", 2), 207);
}

fn finish_all(fixture: &Fixture) {
    let file = fixture.folder.path().join("account.json");
    let finish = format!("migration finish source --quiet-seconds 0 --account {}", file.display());
    assert!(run(fixture, &finish).0 == 4 && !file.exists());
    says(fixture, &format!("{finish} --abandon-topic stock"), 0, &["abandoned: only source has 3 messages"]);
    let account: Value = serde_json::from_slice(&std::fs::read(file).unwrap()).unwrap();
    let outcomes = ["%DLQ%billing copied", "idle empty", "orders copied", "stock abandoned"];
    assert_eq!(Vec::from_iter(pairs(&account["topics"], "name", "outcome")), outcomes);
    assert!(pairs(&account["groups"], "name", "continues_at").contains("billing [target]"));
    assert!(fixture.node.get("/v1/audit").to_string().contains("migration.finish"));
}
