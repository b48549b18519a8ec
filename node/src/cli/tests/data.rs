//! Tests that commands show the data of users untranslated, and without its control characters.

use causeway_admin::tests::Fixture;
use causeway_core::ids::InstanceIdentity;
use causeway_core::instance::InstanceSpec;
use causeway_rocketmq::stub::{Stub, StubOptions};
use causeway_texts::Language;

use crate::cli::tests::apply::Workspace;
use crate::cli::tests::*;

const HOSTILE: &str = "a\u{1b}]0;x\u{7}\u{9b}2J\r\u{8}\u{7f}\u{202e}b";

/// Texts that are also ours.
const OURS: [&str; 6] = ["CREATED", "is", "no limit", "3 queues", "nothing changes; not started", "running"];

fn assert_printable(shown: &str) {
    assert!(!shown.contains(|letter: char| letter == '\u{202e}' || letter.is_control() && letter != '\n'), "{shown:?}");
    assert!(shown.contains("2J"), "{shown}");
}

/// A cluster with the instance `here`, which has the topic of the bus `shop`.
async fn with_a_broker() -> (Fixture, Stub) {
    let (fixture, broker) = (Fixture::with_two_streams(), Stub::start(StubOptions::default()).await.unwrap());
    broker.store().create_topic("CAUSEWAY_BUS_shop", 4);
    let instance = InstanceSpec::new(name("here"), name("here"), vec![broker.address()]);
    fixture.cluster.apply(causeway_core::command::Command::put_instance(instance, InstanceIdentity(9), None));
    (fixture, broker)
}

fn events(data: &str) -> Vec<(u16, String)> {
    let why = format!("type is {} and does not match any of [1]", json!(data));
    let rules = json!([{ "rule": "r", "matches": false, "why": why, "targets": [] }]);
    let event = json!({
        "id": data, "source": data, "type": data, "stored_at": 0, "queue": "a/0", "offset": 0, "event": data, "rules": rules,
    });
    vec![(200, json!({ "items": [event], "next": null }).to_string())]
}

/// A file with the text in every field that takes any text.
fn file(data: &str) -> String {
    let data = crate::printable::printable(&json!(data).to_string()).into_owned();
    format!(
        "version: 1
links:
  - {{name: dr, source: qingdao, target: hohhot, topics: {{include: ['pay*']}}, about: {{description: {data}}}}}
streams:
  - name: orders
    source: {{instance: qingdao, topic: orders}}
    target: {{instance: hohhot, topic: orders}}
    about: {{description: {data}, labels: {{team: {data}}}}}
buses:
  - {{name: shop, instance: here, description: {data}}}
"
    )
}

const SHOWING: [&str; 4] = ["stream show orders", "link show dr", "bus show shop", "audit list"];

#[test]
fn events_and_errors_bring_no_control_character_to_the_terminal() {
    for command in [&["bus", "events", "shop"][..], &["bus", "trace", "shop", "1", "-o", "wide"]] {
        assert_printable(&run_against(events(HOSTILE), command).1);
    }
    assert_eq!(run_against(events("a\nb"), &["bus", "events", "shop"]).1.lines().count(), 2);
    for format in ["table", "json", "yaml"] {
        let answers = vec![(404, error(ErrorCode::NoSuchStream, HOSTILE))];
        assert_printable(&run_against(answers, &["stream", "show", "a", "-o", format]).2);
        let transform = r#"{"keys":{"form":"CONSTANT","value":"k"}}"#;
        let property = format!("p={HOSTILE}");
        let command =
            ["rule", "test", "--transform", transform, "--body", HOSTILE, "--property", &property, "-o", format];
        assert_printable(&run_against(Vec::new(), &command).1);
    }
    assert_printable(&run_against(Vec::new(), &["apply", "-f", HOSTILE]).2);
}

#[actix_rt::test]
async fn descriptions_and_labels_are_escaped_on_screen_and_exact_in_exports() {
    let (fixture, _broker) = with_a_broker().await;
    let place = Workspace::new(&fixture);
    let (exit, applied) = place.run("apply --yes -f", &place.write("file.yaml", &file(HOSTILE))).await;
    assert_eq!(exit, Exit::Done, "{applied}");
    assert_printable(&applied);
    for command in SHOWING.into_iter().chain(["audit export"]) {
        assert_printable(&place.run(command, Path::new("")).await.1);
    }
    for command in ["export", "export -o yaml", "export -o json"] {
        let (_, exported) = place.run(command, Path::new("")).await;
        assert_printable(&exported);
        let (exit, same) = place.run("diff -f", &place.write("exported", &exported)).await;
        assert_eq!((exit, same.trim()), (Exit::Done, "the cluster is as the file says"), "{command}");
    }
    place.server.stop().await;
}

#[test]
fn events_are_not_translated() {
    language::choose(Language::Chinese);
    for data in OURS {
        let (_, listed, ..) = run_against(events(data), &["bus", "events", "shop"]);
        assert!(listed.contains("事件源") && listed.matches(data).count() >= 2, "{listed}");
        let (_, traced, ..) = run_against(events(data), &["bus", "trace", "shop", "1"]);
        assert!(traced.matches(data).count() == 4 && !traced.contains("does not match"), "{traced}");
    }
}

#[actix_rt::test]
async fn descriptions_and_labels_are_not_translated() {
    let (fixture, _broker) = with_a_broker().await;
    let place = Workspace { language: Language::Chinese, ..Workspace::new(&fixture) };
    for data in ["no limit", "a; 3 queues; b"] {
        let (exit, applied) = place.run("apply --yes -f", &place.write("file.yaml", &file(data))).await;
        assert!(exit == Exit::Done && applied.contains(data), "{applied}");
        for command in SHOWING {
            let (_, shown) = place.run(command, Path::new("")).await;
            assert!(shown.contains(data) && !shown.is_ascii(), "{command}: {shown}");
        }
    }
    place.server.stop().await;
}

#[actix_rt::test]
async fn scalars_reach_the_cluster_as_typed_and_survive_an_export() {
    let (fixture, _broker) = with_a_broker().await;
    let place = Workspace::new(&fixture);
    let file = place.write(
        "file.yaml",
        "version: 1
buses: [{name: shop, instance: here}]
rules:
  - name: r
    bus: shop
    enabled: no
    pattern: {data: {a: [Y], b: [NO, SE], c: [0532], d: [1.10, 18446744073709551617, true, null]}}
    targets:
      - {id: 01, type: rocketmq, parameters: {instance: here, topic: copies, keys: 007, body: 1.10}}
",
    );
    let (exit, applied) = place.run("apply --yes -f", &file).await;
    assert_eq!(exit, Exit::Done, "{applied}");
    let (_, shown) = place.run("rule show shop/r -o json", Path::new("")).await;
    let rule = &serde_json::from_str::<Value>(&shown).unwrap()["settings"];
    let pattern = r#"{"data":{"a":["Y"],"b":["NO","SE"],"c":["0532"],"d":[1.10,18446744073709551617,true,null]}}"#;
    assert_eq!((&rule["pattern"], &rule["enabled"]), (&json!(pattern), &json!(false)));
    let target = &rule["targets"][0];
    assert_eq!([&target["id"], &target["parameters"]["keys"], &target["parameters"]["body"]], ["01", "007", "1.10"]);
    let exported = place.write("exported.yaml", &place.run("export", Path::new("")).await.1);
    for file in [file, exported] {
        assert_eq!(place.run("diff -f", &file).await.1.lines().next(), Some("the cluster is as the file says"));
    }
    place.server.stop().await;
}
