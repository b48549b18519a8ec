//! A link fails over by its rule, with a node in each of three regions.

use causeway_tests::brokers::{Cluster, ClusterSettings, Version};
use causeway_tests::java;
use causeway_tests::members::{Members, succeeded};
use causeway_tests::orders::{QUEUES, messages};
use causeway_tests::scenario::node::NodeSettings;

use super::{LINK, READINESS, check, wait};

#[test]
fn a_link_fails_over_by_itself_only_when_a_third_region_confirms_the_loss() {
    let folder = tempfile::tempdir().unwrap();
    let [mut qingdao, hohhot] = [(); 2].map(|()| Cluster::start(ClusterSettings::new(Version::V5_5_0)));
    qingdao.admin().create_topic("orders", QUEUES);
    java::send(&qingdao.access(), "orders", &messages(0..20));
    let mut nodes = Members::found(folder.path(), &["hohhot", "qingdao", "beijing"], &NodeSettings::default());
    nodes.node(0).register("qingdao", &qingdao.access());
    nodes.node(0).register("hohhot", &hohhot.access());
    let create = "link create dr --from qingdao --to hohhot --fail-over-after 10 --maximum-loss 60";
    succeeded(&nodes.node(0).command(&create.split(' ').collect::<Vec<_>>()));
    // Whichever node leads later has seen how far copying is.
    for place in 0..nodes.count() {
        wait(nodes.node(place), LINK, "all copies", |link| link["figures"]["lag_messages"] == 0);
    }
    assert_eq!(check(&nodes.node(0).get(READINESS), "rule")["verdict"], "ready");

    nodes.pause(2);
    qingdao.brokers[0].kill9();
    wait(nodes.node(0), READINESS, "the missing observer", |readiness| {
        check(readiness, "rule")["message"].as_str().is_some_and(|why| why.contains("no voter in a third region"))
    });
    assert_eq!(nodes.node(0).get(LINK)["primary"], "qingdao");

    nodes.resume(2);
    nodes.kill9(1);
    wait(nodes.node(0), LINK, "the failover", |link| link["operation"]["step"] == "closing");
    assert!(!java::is_closed(&hohhot.access(), "orders"));
    let trail = nodes.node(0).get("/v1/audit");
    let failovers = trail["items"].as_array().unwrap().iter().filter(|record| record["action"] == "link.failover");
    assert_eq!(failovers.map(|record| &record["user"]).collect::<Vec<_>>(), ["failover-rule"]);
}
