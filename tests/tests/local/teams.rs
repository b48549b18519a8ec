//! A team that may use all topics gets no events of another team, by any way to read or write a topic.

use causeway_tests::estate::StubBroker;
use causeway_tests::link::wait;
use causeway_tests::members::succeeded;
use causeway_tests::scenario::node::{Node, NodeSettings};
use serde_json::{Value, json};

fn run(node: &Node, line: &str) -> String {
    succeeded(&node.command(&Vec::from_iter(line.split(' '))))
}

fn end(instance: &str, topic: &str) -> Value {
    json!({ "instance": instance, "topic": topic })
}

fn target(topic: &Value) -> Value {
    json!({ "id": "one", "type": "rocketmq", "parameters": topic })
}

fn rule(bus: &str, letters: &Value) -> Value {
    let mut target = target(&end("ht", "out"));
    target["dead_letters"] = letters.clone();
    target["errors_tolerance"] = "all".into();
    json!({ "name": "all", "bus": bus, "targets": [target] })
}

/// Errors of all requests that name a topic; null for those that are accepted.
fn errors(node: &Node, instance: &str, topic: &str) -> Vec<(&'static str, Value)> {
    let (named, own, other) = (end(instance, topic), end("ht", "out"), if instance == "ht" { "qd" } else { "ht" });
    let link = json!({ "source": instance, "target": other, "topics": { "include": [topic] } });
    let run = json!({ "errors_tolerance": "all", "dead_letters": named });
    let requests = [
        ("streams", json!({ "source": named, "target": own })),
        ("streams", json!({ "source": own, "target": named })),
        ("streams", json!({ "source": end("qd", "open"), "target": own, "run": run })),
        ("links", link),
        ("sources", json!({ "bus": "pay", "rocketmq": named })),
        ("event-streams", json!({ "source": { "rocketmq": named }, "target": target(&own) })),
        ("rules", json!({ "bus": "pay", "targets": [target(&named)] })),
        ("rules", rule("pay", &named)),
        ("buses", named.clone()),
    ];
    let answers = requests.into_iter().map(|(kind, mut body)| {
        body["name"] = "pay-new".into();
        (kind, node.try_post(&format!("/v1/{kind}?dry_run=true"), &body))
    });
    assert_eq!(node.try_get(&format!("/v1/instances/{instance}/messages?topic={topic}")).is_some(), topic == "early");
    let reads = [("preview", node.try_post("/v1/streams:preview", &json!({ "source": named })))];
    answers.chain(reads).map(|(kind, answer)| (kind, answer.unwrap()["error"].clone())).collect()
}

#[test]
fn a_team_with_all_topics_gets_no_events_of_another_team() {
    let (folder, qd, ht) = (tempfile::tempdir().unwrap(), StubBroker::start(), StubBroker::start());
    ht.stub.store().broker = "other".to_owned();
    ["open", "early"].into_iter().for_each(|topic| qd.stub.store().create_topic(topic, 1));
    ht.stub.store().create_topic("out", 1);
    let mut node = Node::start(&folder.path().join("node"), &NodeSettings::default());
    [("qd", &qd), ("alias", &qd), ("ht", &ht)].into_iter().for_each(|(name, at)| node.register(name, &at.access()));
    for line in [
        "bus create hr --instance qd",
        "bus create staff --instance qd --topic people",
        "link create dr --from qd --to ht --include people --prefix qd-",
        "user create pay --role operator --buses pay* --streams pay* --topics *",
    ] {
        run(&node, line);
    }
    node.post("/v1/rules", &rule("hr", &end("qd", "failed")));
    wait(&node, "/v1/links/dr", "its stream", |link| link["figures"]["streams"] == 1);
    let token: Value = serde_json::from_str(&run(&node, "user token pay -o json")).unwrap();
    let (admin, team) = (node.token().to_owned(), token["token"].as_str().unwrap());

    node.set_token(team);
    run(&node, "bus create pay --instance qd");
    for (instance, topic) in [
        ("qd", "CAUSEWAY_BUS_hr"),
        ("qd", "CAUSEWAY_BUS_hr_TRACE"),
        ("qd", "CAUSEWAY_BUS_later"),
        ("qd", "CAUSEWAY_WEBHOOK_hr"),
        ("qd", "failed"),
        ("alias", "people"),
        ("ht", "qd-people"),
    ] {
        for (kind, error) in errors(&node, instance, topic) {
            assert_eq!(error["code"], "CWY-0207", "{kind} of {instance}/{topic}: {error}");
        }
    }
    assert_eq!(errors(&node, "qd", "early").into_iter().find(|(_, error)| !error.is_null()), None);
    assert_eq!(node.get("/v1/instances/qd/topics")["items"], json!(["CAUSEWAY_BUS_pay", "early", "open"]));

    // A source and a link that are older than the bus.
    node.post("/v1/sources", &json!({ "name": "early", "bus": "pay", "rocketmq": end("alias", "early") }));
    run(&node, "link create pay-all --from qd --to ht --exclude early --prefix pay-");
    wait(&node, "/v1/links/pay-all", "its streams", |link| link["figures"]["streams"] == 2);
    node.set_token(&admin);
    for topic in ["early", "open"] {
        assert_eq!(node.refused("/v1/buses", &json!({ "name": "late", "instance": "qd", "topic": topic })), "CWY-0207");
    }
    run(&node, "bus create later --instance qd");
    let link =
        wait(&node, "/v1/links/pay-all", "the new bus", |link| link["left_out"]["CAUSEWAY_BUS_later"].is_string());
    assert_eq!(link["figures"]["streams"], 2);

    run(&node, "user update pay --topics * --topics CAUSEWAY_BUS_hr");
    node.set_token(team);
    node.post("/v1/streams:preview", &json!({ "source": end("qd", "CAUSEWAY_BUS_hr") }));
}
