//! Apache's brokers behave as the data path expects, and so do the simulated brokers.

use causeway_replication::conformance;
use causeway_tests::brokers::{Cluster, ClusterSettings, Version};

fn conforms(settings: ClusterSettings) {
    let version = settings.version;
    let mut cluster = Cluster::start(settings);
    cluster.admin().create_topic("orders", 2);
    let (name_servers, broker) = (cluster.name_servers(), cluster.brokers[0].name().to_owned());
    let restart = || {
        cluster.brokers[0].kill9();
        cluster.brokers[0].start();
    };
    if let Err(broken) = conformance::of_broker(name_servers, "orders", &broker, 1, restart) {
        panic!("{version:?}: {broken}");
    }
}

#[test]
fn brokers_of_4_9_7_conform() {
    conforms(ClusterSettings::new(Version::V4_9_7));
}

#[test]
fn brokers_of_5_5_0_conform() {
    conforms(ClusterSettings::new(Version::V5_5_0));
}

#[test]
fn brokers_with_queues_in_rocksdb_conform() {
    conforms(ClusterSettings::new(Version::V5_5_0).property("storeType", "defaultRocksDB"));
}
