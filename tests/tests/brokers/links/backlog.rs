//! A group takes a large backlog through a switchover.

use causeway_tests::brokers::{Cluster, ClusterSettings, Version};
use causeway_tests::java::{self, Numbered};
use causeway_tests::members::succeeded;
use causeway_tests::scenario::node::{Node, NodeSettings};

use super::{GROUPS, wait};

const TOPIC: &str = "orders";
const GROUP: &str = "billing";

#[test]
fn the_old_primary_follows_a_group_through_its_backlog_and_nothing_counts_as_repeated() {
    let folder = tempfile::tempdir().unwrap();
    let node = Node::start(&folder.path().join("node"), &NodeSettings::default());
    let [old, new] = ["old", "new"].map(|name| {
        let cluster =
            Cluster::start(ClusterSettings { name: name.to_owned(), ..ClusterSettings::new(Version::V5_5_0) });
        node.register(name, &cluster.access());
        cluster
    });
    let follows = |from: &Cluster, to: &Cluster, offset| {
        from.group_offsets_of(0).commit(GROUP, TOPIC, 0, offset);
        wait(&node, GROUPS, &format!("offset {offset} at both instances"), |groups| {
            let (group, found) = (&groups["items"][0], to.group_offsets_of(0).all());
            found.get(&(format!("{TOPIC}@{GROUP}"), 0)) == Some(&offset) && group["repeated_messages"] == 0
        });
    };
    old.admin().create_topic(TOPIC, 1);
    old.admin().create_group(0, GROUP);
    // More than a search reads one after the other.
    java::produce_numbered(&old.access(), TOPIC, &Numbered::new(5_000));
    succeeded(&node.shell("causeway link create dr --from old --to new", &[]));
    follows(&old, &new, 100);

    succeeded(&node.shell("causeway link switchover dr --to new --route-seconds 0", &[]));
    java::produce_numbered(&new.access(), TOPIC, &Numbered::new(50));
    node.wait_through("dr.back.orders", 5_050);
    // Its consumers stay for a while, and then move.
    follows(&old, &new, 150);
    for offset in [200, 300, 4_990, 5_020] {
        follows(&new, &old, offset);
    }
}
