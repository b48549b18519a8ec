//! The guided pages and the headline of the console in Chromium, on one node.

use std::collections::BTreeMap;

use causeway_rocketmq::wire::code::request;
use causeway_tests::brokers::{Cluster, ClusterSettings, Version};
use causeway_tests::browser;
use causeway_tests::estate::{Estate, StubBroker, create_topics};
use causeway_tests::link::{LINK, wait};
use causeway_tests::measure::load::properties;
use causeway_tests::measure::raw::{connect, header, send};
use causeway_tests::members::succeeded;
use causeway_tests::scenario::node::{Node, NodeSettings};
use serde_json::{Value, json};

fn settings(node: &Node) -> Value {
    json!({ "url": format!("http://{}", node.address()), "token": node.token() })
}

#[test]
fn three_guided_pages_lead_to_their_ends() {
    let folder = tempfile::tempdir().unwrap();
    let node = Node::start(folder.path(), &NodeSettings::default());
    let mut stubs = BTreeMap::from(["qingdao", "hohhot", "beijing"].map(|at| (at, StubBroker::start())));
    // The finish of a migration needs requests that stubs lack.
    let [old, new] = [(); 2].map(|()| Cluster::start(ClusterSettings::with_timers(Version::V5_5_0)));
    let mut addresses = BTreeMap::from_iter(stubs.iter().map(|(at, broker)| (*at, broker.stub.address())));
    let mut settings = settings(&node);
    addresses.iter().for_each(|(at, address)| settings[at] = json!(address));
    addresses.extend([("old", old.brokers[0].address()), ("new", new.brokers[0].address())]);
    let [mut protected, migrated] = ["qingdao", "old"].map(|at| Estate::create(&addresses[at], (2, 2), 10));
    browser::run("guided.js", &settings, |what, with| {
        match (what, with.as_str()) {
            ("get", Some(path)) => return node.get(path),
            ("register", Some("old")) => node.register("old", &old.access()),
            ("register", Some("new")) => node.register("new", &new.access()),
            ("register", Some(at)) => node.register(at, &stubs[at].access()),
            ("copied to", Some(at)) => {
                let estate = if at == "new" { &migrated } else { &protected };
                estate.wait_copied(&addresses[at], 0);
                estate.wait_consumed(&addresses[at], 0);
            }
            ("forget a topic", _) => forget_a_topic(&addresses["old"]),
            ("lose qingdao", _) => drop(stubs.remove("qingdao")),
            ("produce at hohhot", _) => {
                protected.move_to(&addresses["hohhot"]);
                protected.send(4, None);
                protected.consume_from(0);
            }
            _ => panic!("the journeys ask for {what}"),
        }
        Value::Null
    });
}

/// Stores a message in a topic that no wave has.
fn forget_a_topic(broker: &str) {
    create_topics(broker, ["forgotten".to_owned()], 1);
    let header = header(request::SEND_MESSAGE_V2, "forgotten", 0, 1, &properties(0, 0), false);
    send(&mut connect(broker), &header, b"order");
}

#[test]
fn a_lost_primary_of_a_thousand_topics_is_understood_on_the_first_screen() {
    let (folder, qingdao, hohhot) = (tempfile::tempdir().unwrap(), StubBroker::start(), StubBroker::start());
    let node = Node::start(folder.path(), &NodeSettings::default().key("verification.messages_per_second", 0));
    let run = |line: &str| succeeded(&node.command(&Vec::from_iter(line.split(' '))));
    Estate::create(&qingdao.stub.address(), (1_000, 1), 10);
    for (name, broker) in [("qingdao", &qingdao), ("hohhot", &hohhot)] {
        run(&format!("instance add {name} --region {name} --name-server {}", broker.stub.address()));
    }
    run("link create dr --from qingdao --to hohhot --no-groups");
    wait(&node, LINK, "all topics", |link| link["figures"]["stream_states"]["running"] == 1_000);
    let mut qingdao = Some(qingdao);
    browser::run("first-screen.js", &settings(&node), |_, _| json!(qingdao.take().is_some()));
    let status = run("status");
    let lines = Vec::from_iter(status.lines().take(4));
    assert!(lines[0].starts_with("qingdao has not answered for "), "{lines:?}");
    assert!(lines[1].starts_with("  hohhot may lack messages that qingdao stored after "), "{lines:?}");
    assert!(lines.contains(&"  next step: causeway link failover dr --to hohhot"), "{lines:?}");
}
