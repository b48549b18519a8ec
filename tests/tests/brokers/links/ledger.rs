//! An application with every kind of producer and consumer follows a switchover and the way back.
//! `causeway-soak ledger` has the client of 4.9, longer transactions, and a failover.

use causeway_rocketmq::{Client, ClientSettings};
use causeway_tests::brokers::Cluster;
use causeway_tests::ports::Ports;
use causeway_tests::scenario::node::Node;
use causeway_tests::soak::follow::regions::{Move, name_server};
use causeway_tests::soak::ledger::{Ledger, Settings, regions};
use causeway_tests::soak::links::fixture::{Site, now};
use tokio::runtime::Runtime;

/// Messages of five seconds, the interval at which consumers commit.
const UNCOMMITTED: usize = 25;

fn topics_with_open_transactions(cluster: &Cluster) -> Vec<String> {
    let count = async { Client::new(ClientSettings::new(cluster.name_servers()))?.open_transactions("broker-a").await };
    let open = Runtime::new().unwrap().block_on(count).unwrap().unwrap();
    assert!(!open.is_cut_off);
    open.by_topic.into_keys().collect()
}

#[test]
fn every_kind_of_application_comes_along_in_a_switchover_and_back() {
    let (folder, ports) = (tempfile::tempdir().unwrap(), Ports::reserve());
    let list = [format!("127.0.0.1:{}", ports.at(0))];
    let node = Node::start(&folder.path().join("node"), &name_server(&list[0], &list));
    let mut regions = regions(&node);
    let mut ledger = Ledger::start(&list, folder.path(), Settings { is_old: false, open_seconds: 20 });
    assert_eq!(topics_with_open_transactions(regions.cluster(Site::Source)), ["transactional"]);

    let away = regions.make(&node, Move::Switchover(0));
    ledger.wait_followed(&regions, &away);
    let time = away.began..now();
    // The way back would bring the application to the messages that it has left behind.
    ledger.wait_consumed(&(0..time.end));
    println!("{}", ledger.report(&time));
    assert_eq!(topics_with_open_transactions(regions.cluster(Site::Source)), [""; 0]);
    for group in ["plain", "ordered", "broadcasting", "assigned"] {
        assert!(ledger.book().cost(group, &time).repeated <= UNCOMMITTED, "{group} moved without its offsets");
    }

    let back = regions.make(&node, Move::Switchover(35));
    ledger.wait_followed(&regions, &back);
    ledger.finish();
    println!("{}", ledger.report(&(back.began..now())));
    ledger.expect_sound();
    let book = ledger.book();
    for topic in ["timed", "transactional"] {
        assert!(book.entries('V', topic).any(|entry| (time.end..back.began).contains(&entry.at)), "{topic}");
    }
}
