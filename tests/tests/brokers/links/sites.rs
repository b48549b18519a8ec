//! A site of three links between real clusters moves by a saved plan, returns, and fails over.

use std::fs;

use causeway_tests::brokers::{Cluster, ClusterSettings, Version};
use causeway_tests::fixture::{Fixture, ORDERS, SOURCE};
use causeway_tests::java;
use causeway_tests::members::succeeded;
use causeway_tests::orders::{QUEUES, expected, messages, numbers};
use serde_json::Value;

use super::wait;

const SITE: &str = "/v1/sites/east";

/// Each has a link of its name, in this order. The first two are one stage.
const TOPICS: [&str; 3] = ["payments", "stock", SOURCE];

fn run(fixture: &Fixture, command: &str) -> String {
    fixture.run(&command.split(' ').collect::<Vec<_>>())
}

/// Output of a command that has to end with this exit code.
fn failed(fixture: &Fixture, command: &str, code: i32) -> String {
    let output = fixture.node.command(&command.split(' ').collect::<Vec<_>>());
    assert_eq!(output.status.code(), Some(code), "{output:?}");
    String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned()
}

fn states(site: &Value) -> Vec<&str> {
    site["operation"]["links"].as_array().unwrap().iter().map(|link| link["state"].as_str().unwrap()).collect()
}

fn is_closed(cluster: &Cluster, topic: &str) -> bool {
    java::is_closed(&cluster.access(), topic)
}

#[test]
fn a_site_moves_in_stages_by_a_saved_plan_while_its_node_is_killed() {
    // The end of a drill deletes a topic at the target.
    let mut fixture =
        Fixture::with(ClusterSettings::new(Version::V5_5_0), ClusterSettings::with_timers(Version::V5_5_0));
    TOPICS[..2].iter().for_each(|topic| fixture.source.admin().create_topic(topic, QUEUES));
    java::consume(&fixture.source.access(), SOURCE, "billing", "number", Some(70));
    let links =
        TOPICS.map(|name| format!("{{name: {name}, source: source, target: target, topics: {{include: [{name}]}}}}"));
    let site = "{name: east, stages: [[payments, stock], [orders]]}";
    let [file, plan, token] = ["east.yaml", "plan.json", "token"].map(|name| fixture.folder.path().join(name));
    fs::write(&file, format!("version: 1\nlinks: [{}]\nsites: [{site}]\n", links.join(", "))).unwrap();
    let (file, plan) = (file.display(), plan.display());
    run(&fixture, &format!("apply --yes -f {file}"));
    run(&fixture, &format!("diff -f {file}"));
    assert!(run(&fixture, "export").contains("sites:"));
    wait(&fixture.node, &format!("{SITE}/readiness"), "a ready site", |site| {
        site["verdict"] != "not_ready" && site["lag_messages"] == 0
    });
    assert!(run(&fixture, "site readiness east").contains("site east is ready"));

    wait(&fixture.node, "/v1/links/orders/groups", "offsets", |groups| groups["items"][0]["repeated_messages"] == 0);
    for _ in 0..2 {
        assert_eq!(run(&fixture, "site drill start east").matches("DRILL-billing  target").count(), 1);
    }
    assert!(run(&fixture, "site drill end east").contains("group DRILL-billing is removed from target"));

    // One user saves the plan, and another applies it. The last link cannot start when its turn comes.
    run(&fixture, "user create ann --role operator");
    let issued = fixture.node.post("/v1/users/ann:token", &Value::Null);
    fs::write(&token, issued["token"].as_str().unwrap()).unwrap();
    let save = format!("site switchover east --route-seconds 10 --save-plan {plan} --token-file {}", token.display());
    let printed = run(&fixture, &save);
    assert!(printed.contains("3 links with 3 topics would move"), "{printed}");
    run(&fixture, &format!("site apply {plan} --no-wait"));
    run(&fixture, "stream pause orders.orders");
    assert_eq!(states(&fixture.node.get(SITE)), ["moving", "moving", "waiting"]);
    fixture.node.kill9();
    fixture.node.start_again();
    let printed = failed(&fixture, "site wait east", 1);
    assert!(printed.contains("planned by ann") && printed.contains("causeway site retry east"), "{printed}");
    assert_eq!(states(&fixture.node.get(SITE)), ["moved", "moved", "blocked"]);
    assert!(is_closed(&fixture.source, "stock"));
    java::send(&fixture.source.access(), SOURCE, &messages(ORDERS..ORDERS + 20));
    assert!(failed(&fixture, "site retry east", 5).contains("stream orders.orders is paused"));
    run(&fixture, "stream resume orders.orders");
    assert!(run(&fixture, "site retry east").contains("3 of 3 links have switched"));
    assert_eq!(numbers(&fixture.copies(SOURCE)), expected(0..ORDERS + 20, |_| true));
    assert!(failed(&fixture, &format!("site apply {plan}"), 5).contains("the primary of link stock is target"));
    let trail = succeeded(&fixture.node.command(&["audit", "export"]));
    let applied = trail.lines().find(|record| record.contains("site.switchover")).unwrap();
    assert!(
        applied.contains("\"admin\"") && applied.contains("planned_by") && applied.contains("\"ann\""),
        "{applied}"
    );

    assert!(run(&fixture, "site return east --route-seconds 0").contains("3 of 3 links have switched"));
    assert!(failed(&fixture, "site failover east", 5).contains("source answers"));
    fixture.source.brokers[0].kill9();
    let printed = run(&fixture, "site failover east");
    assert!(printed.contains("3 of 3 links have switched") && printed.contains("site stranded east"), "{printed}");
    java::send(&fixture.target.access(), SOURCE, &messages(ORDERS + 20..ORDERS + 30));
    assert_eq!(numbers(&fixture.copies(SOURCE)), expected(0..ORDERS + 30, |_| true));
}
