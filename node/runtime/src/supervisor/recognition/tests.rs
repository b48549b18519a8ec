//! Brokers that come back with other names, addresses and stores.

use causeway_core::checkpoint::{Checkpoint, LastCopy};
use causeway_core::command::{NewPartition, Progress};
use causeway_core::ids::InstanceIdentity;
use causeway_core::instance::InstanceSpec;
use causeway_core::partition::PartitionId;
use causeway_core::topic::QueueId;
use causeway_rocketmq::stub::{Stub, StubOptions};
use causeway_rocketmq::wire::record::decode_all;
use causeway_test_support::replica::{ME, Replica, checkpoint, instance, name};

use super::*;
use crate::connections::settings::ConnectionSettings;
use crate::secrets::SecretStore;
use crate::supervisor::fake_cluster::FakeCluster;

/// A broker with three messages in queue 0 of topic `orders`. `before` is stored first, in queue 1.
async fn broker(name: &str, before: &[u8]) -> Stub {
    broker_at(name, before, None).await
}

/// The same with a clock that stands still.
async fn broker_at(name: &str, before: &[u8], clock: Option<i64>) -> Stub {
    let stub = Stub::start(StubOptions::default()).await.unwrap();
    stub.store().clock = clock;
    stub.store().broker = name.to_owned();
    stub.store().create_topic("orders", 2);
    stub.store().append("orders", 1, before, b"").unwrap();
    for _ in 0..3 {
        stub.store().append("orders", 0, b"message", b"").unwrap();
    }
    stub
}

/// Stream `orders` with partitions for queue 0 of these brokers of `qingdao`, whose name server is the stub.
fn cluster(stub: &Stub, brokers: &[&str]) -> FakeCluster {
    let mut replica = Replica::with_partitions(0);
    let spec = InstanceSpec { name_servers: vec![stub.address()], ..instance("qingdao") };
    let version = replica.state.instances[&name("qingdao")].version;
    replica.apply(Command::put_instance(spec, InstanceIdentity(0), Some(version)));
    let queue = |broker: &&str| QueueId { broker: (*broker).to_owned(), queue: 0 };
    let new = |broker| NewPartition { source: queue(broker), target: queue(&"target") };
    let stream = replica.stream();
    replica.apply(Command::AddPartitions { stream, partitions: brokers.iter().map(new).collect() });
    for broker in brokers {
        replica.assign(PartitionId { stream, source: queue(broker).into() }, ME);
    }
    FakeCluster::new(replica)
}

/// Looks like a node that has just started, with connections of its own.
async fn look(cluster: &FakeCluster) -> Result<Unconfirmed, String> {
    let directory = tempfile::tempdir().unwrap();
    let secrets = Arc::new(SecretStore::open(directory.path()).unwrap());
    let pool = ClientPool::new(cluster.watch(), secrets, ConnectionSettings::default(), name("default"));
    let found = recognise(cluster, &Arc::new(pool), (&name("qingdao")).into(), None).await;
    found.map_err(|failure| format!("{} {}", failure.code, failure.why))
}

/// Current broker of each partition, by the name in its id.
fn sources(cluster: &FakeCluster) -> Vec<(String, String)> {
    let view = cluster.view();
    let source = |(id, partition): (&PartitionId, &causeway_core::partition::Partition)| {
        (id.source.broker.clone(), partition.source_broker(id).to_owned())
    };
    view.partitions.iter().map(source).collect()
}

fn known(cluster: &FakeCluster) -> Vec<String> {
    cluster.view().instances[&name("qingdao")].brokers.keys().cloned().collect()
}

fn pair(id: &str, now: &str) -> (String, String) {
    (id.to_owned(), now.to_owned())
}

#[tokio::test]
async fn a_broker_with_another_name_over_its_store_keeps_its_partitions() {
    let stub = broker("broker-a", b"").await;
    let cluster = cluster(&stub, &["broker-a"]);
    look(&cluster).await.unwrap();
    assert_eq!(known(&cluster), ["broker-a"]);
    let marks = cluster.view().instances[&name("qingdao")].brokers["broker-a"].marks.len();
    assert!(marks > 1, "{marks}");
    stub.store().broker = "broker-b".to_owned();
    look(&cluster).await.unwrap();
    assert_eq!((known(&cluster), sources(&cluster)), (vec!["broker-b".to_owned()], vec![pair("broker-a", "broker-b")]));
    let proposals = cluster.proposals().len();
    look(&cluster).await.unwrap();
    assert_eq!(cluster.proposals().len(), proposals, "nothing is new");
}

#[tokio::test]
async fn a_broker_is_recognised_while_its_old_name_is_still_listed() {
    // The old address is dead, or leads to the same broker.
    for is_dead in [true, false] {
        let stub = broker("broker-a", b"").await;
        let cluster = cluster(&stub, &["broker-a"]);
        look(&cluster).await.unwrap();
        stub.store().broker = "broker-b".to_owned();
        let address = if is_dead { "127.0.0.1:1".to_owned() } else { stub.address() };
        stub.store().others = vec![("broker-a".to_owned(), "stub".to_owned(), address)];
        for _ in 0..2 {
            let unconfirmed = look(&cluster).await.unwrap();
            assert_eq!(unconfirmed.keys().collect::<Vec<_>>(), ["broker-a"], "its queues are not new");
            assert_eq!(known(&cluster), ["broker-b"]);
            assert_eq!(sources(&cluster), [pair("broker-a", "broker-b")]);
        }
    }
}

#[tokio::test]
async fn a_copy_of_a_store_beside_its_original_waits() {
    let (one, copy) = (broker_at("broker-a", b"", Some(7)).await, broker_at("broker-b", b"", Some(7)).await);
    let cluster = cluster(&one, &["broker-a"]);
    look(&cluster).await.unwrap();
    one.store().others = vec![("broker-b".to_owned(), "stub".to_owned(), copy.address())];
    let unconfirmed = look(&cluster).await.unwrap();
    assert!(unconfirmed["broker-b"].why.contains("stores the messages of broker broker-a"), "{unconfirmed:?}");
    assert_eq!((known(&cluster), sources(&cluster)), (vec!["broker-a".to_owned()], vec![pair("broker-a", "broker-a")]));
}

#[tokio::test]
async fn brokers_that_are_filled_alike_are_both_recorded() {
    let (one, other) = (broker_at("broker-a", b"", Some(7)).await, broker_at("broker-b", b"", Some(7)).await);
    one.store().others = vec![("broker-b".to_owned(), "stub".to_owned(), other.address())];
    let cluster = cluster(&one, &["broker-a", "broker-b"]);
    for _ in 0..2 {
        look(&cluster).await.unwrap();
    }
    assert_eq!(known(&cluster), ["broker-a", "broker-b"]);
}

#[tokio::test]
async fn only_the_copy_of_the_same_source_queue_proves_a_store() {
    for (source, expected) in
        [("broker-a;orders;0", Store::Same), ("broker-b;orders;0", Store::Other), ("broker-a;orders;1", Store::Other)]
    {
        let stub = broker("broker-a", b"").await;
        let cluster = cluster(&stub, &["broker-a"]);
        let mut view = State::clone(&cluster.view());
        let id = view.partitions.keys().next().unwrap().clone();
        let copy =
            format!("CAUSEWAY\x011;c;{}-{}.0;1;00000000000000aa;{source}.0;5;17\x02", view.cluster.unwrap(), id.stream);
        let target_offset = stub.store().append("orders", 0, b"message", copy.as_bytes()).unwrap();
        let last_copy = Some(LastCopy { source_offset: 5, target_offset });
        view.partitions.get_mut(&id).unwrap().checkpoint = Some(Checkpoint { last_copy, ..checkpoint(1, 6) });
        let proofs = proofs(&view, &view.instances[&name("hohhot")], "target");
        let record = &decode_all(&stub.store().stored("orders", 0).pop().unwrap()).unwrap()[0];
        assert_eq!(proofs[0].compare(record), expected, "{source}");
    }
}

/// Checkpoint behind the three messages of the broker.
fn copied(cluster: &FakeCluster, stub: &Stub) {
    let last = stub.store().stored("orders", 0).pop().unwrap();
    let fingerprint = Some(decode_all(&last).unwrap()[0].fingerprint());
    let (partition, epoch) =
        cluster.view().partitions.iter().map(|(id, partition)| (id.clone(), partition.epoch)).next().unwrap();
    let checkpoint = Checkpoint { fingerprint, ..checkpoint(epoch.0, 3) };
    let progress = vec![Progress { partition, checkpoint }];
    cluster.change(|replica| replica.apply(Command::RecordProgress { node: ME, progress }));
}

#[tokio::test]
async fn a_checkpoint_is_enough_to_recognise_a_broker_that_was_never_recorded() {
    let stub = broker("broker-b", b"").await;
    let cluster = cluster(&stub, &["broker-a"]);
    copied(&cluster, &stub);
    look(&cluster).await.unwrap();
    assert_eq!((known(&cluster), sources(&cluster)), (vec!["broker-b".to_owned()], vec![pair("broker-a", "broker-b")]));
}

#[tokio::test]
async fn a_new_broker_with_other_messages_is_recorded_beside_the_one_that_is_gone() {
    let (gone, stub) = (broker("broker-a", b"").await, broker("broker-b", b"other").await);
    let cluster = cluster(&stub, &["broker-a"]);
    copied(&cluster, &gone);
    look(&cluster).await.unwrap();
    assert_eq!((known(&cluster), sources(&cluster)), (vec!["broker-b".to_owned()], vec![pair("broker-a", "broker-a")]));
}

#[tokio::test]
async fn an_operator_decides_where_every_known_message_has_expired() {
    let stub = broker("broker-b", b"").await;
    let cluster = cluster(&stub, &["broker-a"]);
    copied(&cluster, &stub);
    stub.store().expire("orders", 0, 3);
    let undecided = look(&cluster).await.unwrap_err();
    assert!(undecided.contains("CWY-0313") && undecided.contains("rename-broker qingdao broker-a broker-b"));
    assert!(known(&cluster).is_empty(), "nothing is recorded until then");
    let accepted = BrokerChange { name: "broker-b".to_owned(), before: None, after: Some(KnownBroker::default()) };
    let instance = cluster.view().instances[&name("qingdao")].identity;
    cluster.change(|replica| replica.apply(Command::NoteBrokers { instance, brokers: vec![accepted] }));
    look(&cluster).await.unwrap();
}

#[tokio::test]
async fn a_known_broker_with_the_store_of_a_lost_one_can_be_accepted() {
    let (one, other) = (broker("broker-a", b"this one has other positions").await, broker("broker-b", b"").await);
    other.store().others = vec![("broker-a".to_owned(), "stub".to_owned(), one.address())];
    let cluster = cluster(&other, &["broker-a", "broker-b"]);
    copied(&cluster, &one);
    look(&cluster).await.unwrap();
    other.store().others.clear();
    other.store().broker = "broker-a".to_owned();
    let refused = look(&cluster).await.unwrap_err();
    assert!(refused.contains("accept-broker qingdao broker-a"), "{refused}");
    let Instance { identity: instance, brokers, .. } = cluster.view().instances[&name("qingdao")].clone();
    let change = |before, after| BrokerChange { name: "broker-a".to_owned(), before, after };
    let brokers = vec![change(brokers.get("broker-a").cloned(), None), change(None, Some(KnownBroker::default()))];
    cluster.change(|replica| replica.apply(Command::NoteBrokers { instance, brokers }));
    assert!(look(&cluster).await.unwrap().is_empty());
    assert_eq!(sources(&cluster), [pair("broker-a", "broker-a"), pair("broker-b", "broker-b")]);
}

#[tokio::test]
async fn brokers_that_swap_their_names_keep_their_partitions() {
    let (one, other) = (broker("broker-a", b"").await, broker("broker-b", b"this one has other positions").await);
    let list = |broker: &str| one.store().others = vec![(broker.to_owned(), "stub".to_owned(), other.address())];
    list("broker-b");
    let cluster = cluster(&one, &["broker-a", "broker-b"]);
    look(&cluster).await.unwrap();
    one.store().broker = "broker-b".to_owned();
    other.store().broker = "broker-a".to_owned();
    list("broker-a");
    look(&cluster).await.unwrap();
    assert_eq!(sources(&cluster), [pair("broker-a", "broker-b"), pair("broker-b", "broker-a")]);
}

#[tokio::test]
async fn the_cluster_is_asked_for_where_there_are_several_and_none_is_used_yet() {
    let stub = broker("broker-a", b"").await;
    stub.store().others = vec![("broker-x".to_owned(), "second".to_owned(), "127.0.0.1:1".to_owned())];
    let unclear = look(&cluster(&stub, &[])).await.unwrap_err();
    assert!(unclear.contains("second, stub; say which one it is"), "{unclear}");
    let in_use = cluster(&stub, &["broker-a"]);
    look(&in_use).await.unwrap();
    assert_eq!(known(&in_use), ["broker-a"], "the cluster that is in use");
}

#[tokio::test]
async fn a_cluster_gets_another_name_broker_by_broker() {
    let (one, other) = (broker("broker-a", b"").await, broker("broker-b", b"other").await);
    let list = |cluster: &str| one.store().others = vec![("broker-b".to_owned(), cluster.to_owned(), other.address())];
    list("stub");
    let cluster = cluster(&one, &["broker-a", "broker-b"]);
    let clusters = || -> Vec<String> {
        let view = cluster.view();
        view.instances[&name("qingdao")].brokers.values().map(|broker| broker.cluster.clone()).collect()
    };
    look(&cluster).await.unwrap();
    one.store().cluster = "new".to_owned();
    for _ in 0..2 {
        look(&cluster).await.unwrap();
        assert_eq!(clusters(), ["new", "stub"]);
    }
    other.store().cluster = "new".to_owned();
    list("new");
    look(&cluster).await.unwrap();
    assert_eq!(clusters(), ["new", "new"]);
}

#[tokio::test]
async fn an_operator_says_that_cluster_and_brokers_have_other_names() {
    let stub = broker("broker-a", b"").await;
    let cluster = cluster(&stub, &["broker-a"]);
    look(&cluster).await.unwrap();
    stub.store().broker = "broker-b".to_owned();
    stub.store().cluster = "new".to_owned();
    let unclear = look(&cluster).await.unwrap_err();
    assert!(unclear.contains("no broker of RocketMQ cluster stub, only of new"), "{unclear}");
    let instance = cluster.view().instances[&name("qingdao")].clone();
    let spec = InstanceSpec { cluster: Some("new".to_owned()), ..instance.spec };
    let change = Command::put_instance(spec, instance.identity, Some(instance.version));
    cluster.change(|replica| replica.apply(change));
    look(&cluster).await.unwrap();
    assert_eq!((known(&cluster), sources(&cluster)), (vec!["broker-b".to_owned()], vec![pair("broker-a", "broker-b")]));
}

#[tokio::test]
async fn a_store_that_was_emptied_is_recorded_anew_and_an_older_one_is_a_stranger() {
    let older = broker("broker-a", b"").await;
    tokio::time::sleep(std::time::Duration::from_millis(5)).await;
    let stub = broker("broker-a", b"shifted").await;
    let cluster = cluster(&stub, &["broker-a"]);
    look(&cluster).await.unwrap();
    let record = |cluster: &FakeCluster| cluster.view().instances[&name("qingdao")].brokers["broker-a"].clone();
    let first = record(&cluster);
    stub.store().listed = Some(serde_json::json!({"0": older.address()}));
    let stranger = look(&cluster).await.unwrap_err();
    assert!(stranger.contains("accept-broker qingdao broker-a"), "{stranger}");
    assert_eq!(record(&cluster), first);
    stub.store().listed = None;
    stub.store().create_topic("orders", 2);
    look(&cluster).await.unwrap();
    assert!(record(&cluster).marks.is_empty());
}
