//! An application that uses a node as its name server follows every move of a link. `causeway-soak follow` has the
//! other clients, and the times.

use std::time::Duration;

use causeway_tests::ports::Ports;
use causeway_tests::scenario::node::Node;
use causeway_tests::soak::follow::application::{Application, Kind};
use causeway_tests::soak::follow::regions::{Move, Regions, name_server, wait_followed};

#[test]
fn an_application_follows_without_a_restart_and_never_uses_offsets_of_the_other_instance() {
    let (folder, ports) = (tempfile::tempdir().unwrap(), Ports::reserve());
    let list = [format!("127.0.0.1:{}", ports.at(0))];
    let node = Node::start(&folder.path().join("node"), &name_server(&list[0], &list));
    let mut regions = Regions::start(&node, &[Kind::QuickJava]);
    let mut application = Application::start(Kind::QuickJava, &list[0], folder.path());
    regions.wait_ready(&mut application);
    wait_followed(&mut application, &regions.make(&node, Move::Switchover(0)));
    // Its consumers stay connected to the source for minutes.
    node.wait_for("/v1/links/dr/groups", "the offsets to be synced back", Duration::from_secs(100), |groups| {
        let group = &groups["items"][0];
        let is_near = group["repeated_messages"].as_u64().is_some_and(|messages| messages < 100);
        group["home"] == "target" && group["why"].is_null() && is_near
    });
    for how in [Move::Switchover(2), Move::Failover] {
        wait_followed(&mut application, &regions.make(&node, how));
    }
    regions.recover(&node);
    let journal = application.finish();
    assert_eq!((journal.missing(), journal.foreign()), (Vec::new(), 0));
}
