//! An application with every kind of producer and consumer follows a switchover and the way back.
//! `causeway-soak ledger` has the client of 4.9, longer transactions, and a failover.

use causeway_rocketmq::{Client, ClientSettings};
use causeway_tests::brokers::Cluster;
use causeway_tests::link::{READINESS, check};
use causeway_tests::members::succeeded;
use causeway_tests::ports::Ports;
use causeway_tests::scenario::node::Node;
use causeway_tests::soak::follow::regions::{Move, name_server};
use causeway_tests::soak::ledger::{Ledger, Settings, regions};
use causeway_tests::soak::links::fixture::Site;
use tokio::runtime::Runtime;

/// Messages of five seconds, the interval at which consumers commit.
const UNCOMMITTED: usize = 25;

fn topics_with_open_transactions(cluster: &Cluster) -> Vec<String> {
    let count = async { Client::new(ClientSettings::new(cluster.name_servers()))?.open_transactions("broker-a").await };
    let open = Runtime::new().unwrap().block_on(count).unwrap().unwrap();
    assert!(!open.is_cut_off);
    open.by_topic.into_keys().collect()
}

/// Each client is listed with its kind. Readiness names those that cannot follow a failover.
fn expect_named(node: &Node) {
    let clients = Ledger::wait_listed(node);
    let warning = check(&node.get(READINESS), "clients").to_string();
    let printed = succeeded(&node.command(&["link", "clients", "dr"]));
    println!("{printed}{warning}");
    for (group, kind, count, is_named) in [
        ("timed-producer", "producer", 1, false),
        ("ordered", "push", 2, false),
        ("popping", "pop", 2, true),
        ("broadcasting", "broadcasting", 1, true),
        ("assigned", "assigned", 1, true),
    ] {
        let own = clients.iter().filter(|client| client["group"] == group);
        let facts = own.map(|client| {
            ["instance", "address", "language", "version", "kind"].map(|field| client[field].as_str().unwrap())
        });
        assert_eq!(Vec::from_iter(facts), vec![["source", "127.0.0.1", "JAVA", "5.5.1", kind]; count], "{group}");
        assert_eq!(warning.contains(&format!("{group}@127.0.0.1")), is_named, "{group}");
        assert!(printed.contains(group), "{group}");
    }
}

#[test]
fn every_kind_of_application_comes_along_in_a_switchover_and_back() {
    let (folder, ports) = (tempfile::tempdir().unwrap(), Ports::reserve());
    let list = [format!("127.0.0.1:{}", ports.at(0))];
    let node = Node::start(&folder.path().join("node"), &name_server(&list[0], &list));
    let mut regions = regions(&node);
    let mut ledger = Ledger::start(&list, folder.path(), Settings { is_old: false, open_seconds: 20 });
    assert_eq!(topics_with_open_transactions(regions.cluster(Site::Source)), ["transactional"]);

    expect_named(&node);

    let time = ledger.switch_over(&mut regions, &node, Move::Default);
    assert_eq!(topics_with_open_transactions(regions.cluster(Site::Source)), [""; 0]);
    for group in ["plain", "ordered", "broadcasting", "assigned"] {
        assert!(ledger.book().cost(group, &time).repeated <= UNCOMMITTED, "{group} moved without its offsets");
    }

    let popping = Ledger::wait_listed(&node).into_iter().filter(|client| client["group"] == "popping");
    assert_eq!(Vec::from_iter(popping.map(|client| client["kind"].clone())), ["pop"; 4], "at both instances");

    let back = ledger.switch_over(&mut regions, &node, Move::Switchover(35));
    ledger.finish();
    ledger.expect_sound();
    let book = ledger.book();
    for topic in ["timed", "transactional"] {
        assert!(book.entries('V', topic).any(|entry| (time.end..back.start).contains(&entry.at)), "{topic}");
    }
}
