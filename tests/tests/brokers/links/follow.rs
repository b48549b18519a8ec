//! An application that uses a node as its name server follows every move of a link. `causeway-soak follow` has the
//! other clients, and the times.

use std::time::Duration;

use causeway_rocketmq::{Client, ClientSettings};
use causeway_tests::brokers::{Cluster, ClusterSettings, Version};
use causeway_tests::members::{Members, succeeded};
use causeway_tests::ports::Ports;
use causeway_tests::scenario::node::{Node, causeway};
use causeway_tests::soak::follow::application::{Application, Kind};
use causeway_tests::soak::follow::regions::{Move, Regions, name_server, wait_followed};
use tokio::runtime::Runtime;

#[test]
fn an_application_follows_without_a_restart_and_never_uses_offsets_of_the_other_instance() {
    let (folder, ports) = (tempfile::tempdir().unwrap(), Ports::reserve());
    let list = [format!("127.0.0.1:{}", ports.at(0))];
    let node = Node::start(&folder.path().join("node"), &name_server(&list[0], &list));
    let mut regions = Regions::start(&node, &[Kind::QuickJava]);
    let mut application = Application::start(Kind::QuickJava, &list[0], folder.path());
    regions.wait_ready(&mut application);
    wait_followed(&mut application, &regions.make(&node, Move::Switchover(0)));
    // Its consumers stay connected to the source.
    node.wait_for("/v1/links/dr/groups", "the offsets to be synced back", Duration::from_secs(100), |groups| {
        let group = &groups["items"][0];
        let is_near = group["repeated_messages"].as_u64().is_some_and(|messages| messages < 100);
        group["home"] == "target" && group["why"].is_null() && is_near
    });
    succeeded(&node.command(&["link", "resync-group", "dr", "quick-java", "--dry-run"]));
    for how in [Move::Switchover(2), Move::Failover] {
        wait_followed(&mut application, &regions.make(&node, how));
    }
    regions.recover(&node);
    let journal = application.finish();
    assert_eq!((journal.missing(), journal.foreign()), (Vec::new(), 0));
}

#[test]
fn an_operator_has_the_last_node_serve_the_primary_and_that_is_audited() {
    let (folder, ports, runtime) = (tempfile::tempdir().unwrap(), Ports::reserve(), Runtime::new().unwrap());
    let list: Vec<String> = (0..3).map(|place| format!("127.0.0.1:{}", ports.at(place))).collect();
    let mut members = Members::found_each(folder.path(), &["local"; 3], |place, _| name_server(&list[place], &list));
    let [_source, target] = ["source", "target"].map(|name| {
        let cluster =
            Cluster::start(ClusterSettings { name: name.to_owned(), ..ClusterSettings::new(Version::V4_9_7) });
        cluster.admin().create_topic("orders", 1);
        members.node(0).register(name, &cluster.access());
        cluster
    });
    succeeded(&members.node(0).command(&["link", "create", "dr", "--from", "source", "--to", "target"]));
    let expect_route = |members: &Members, is_served: bool| {
        let ask = async || Client::new(ClientSettings::new(list[..1].to_vec()))?.refresh_route("orders").await;
        members.wait("the route to change", |_| (runtime.block_on(ask()).is_ok() == is_served).then_some(()));
    };
    expect_route(&members, true);
    target.set_paused(true);
    (1..3).for_each(|place| members.kill9(place));
    expect_route(&members, false);
    let config = members.node(0).config();
    for flags in [&[][..], &["--stop"], &[]] {
        succeeded(&causeway(&[&["cluster", "serve-routes", "--config", config.to_str().unwrap()], flags].concat()));
        expect_route(&members, flags.is_empty());
    }
    members.start(1);
    members.wait("the order to end", |members| (!members.node(0).data().join("serve-routes").exists()).then_some(()));
    assert!(succeeded(&members.node(0).command(&["audit", "list"])).contains("routes.serve"));
    target.set_paused(false);
}
