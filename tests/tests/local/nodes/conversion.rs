//! Three killed nodes of release 0.2.0, whose snapshots are at different entries, start with this build.

use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::thread::sleep;
use std::time::{Duration, Instant};

use causeway_cluster::transport::{Identity, Security};
use causeway_cluster::{Group, Network, Settings, SharedData, Start, restore};
use causeway_core::command::{CURRENT_VERSION, OLDEST_VERSION};
use causeway_core::ids::NodeId;
use causeway_core::node::ProcessId;
use causeway_core::state::State;
use causeway_storage::db::{self, DEFAULT_CACHE_BYTES, Db};
use causeway_tests::members::succeeded;
use causeway_tests::released::unpack;
use causeway_tests::scenario::node::{Node, NodeSettings};
use serde_json::json;

/// Version of the command set of the data.
const OLD: u16 = 7;

const TIMEOUT: Duration = Duration::from_secs(60);

/// The addresses are part of the data, so only one test can use them.
fn address(node: u64) -> String {
    format!("127.0.52.{node}:17952")
}

fn state_in(backup: &Path) -> State {
    restore::verify(&restore::read(&fs::read(backup).unwrap(), backup).unwrap()).unwrap().0
}

/// The state as this node has it.
fn state_at(node: &Node) -> State {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("backup");
    succeeded(&node.command(&["cluster", "backup", "--stale", file.to_str().unwrap()]));
    state_in(&file)
}

/// The entry of the latest snapshot of a stopped node, and the latest version in its snapshots and its log.
fn stored(directory: &Path, node: u64) -> (u64, u16) {
    let settings = db::Settings { directory: directory.into(), node: NodeId(node), cache_bytes: DEFAULT_CACHE_BYTES };
    let db = Db::open(&settings).unwrap();
    let snapshots = db.snapshots.indexes().unwrap();
    let headers = snapshots.iter().map(|index| db.snapshots.read(*index).unwrap().header.command_version);
    let log = (db.raft.compacted().index + 1..=db.raft.last_index()).map(|index| db.raft.read(index).unwrap().unwrap());
    let commands = log.filter(|entry| entry.kind == causeway_storage::raft_log::EntryKind::Normal);
    let versions = commands.filter_map(|entry| Some(u16::from_be_bytes(*entry.data.first_chunk()?)));
    (snapshots[0], headers.chain(versions).max().unwrap())
}

/// Runs the replica of the second node, which tells the others that it is of release 0.2.0.
async fn older_node(directory: &Path) -> Group {
    let settings = Settings { start: Start::Join, ..Settings::new(directory, NodeId(2)) };
    let group = Group::start(settings, ProcessId(1)).await.unwrap();
    let view = group.view();
    let (name, region) = (view.nodes[&NodeId(2)].name.clone(), view.nodes[&NodeId(2)].region.clone());
    let network = Network {
        listen: address(2).parse().unwrap(),
        security: Security::Plain,
        identity: Identity { cluster: view.cluster, node: NodeId(2), name, region, command_version: OLD },
        others: Vec::new(),
        shared_data: Arc::new(SharedData::default()),
        figures: Arc::new(|_| Vec::new()),
        settings: Default::default(),
    };
    group.connect(network).await.unwrap();
    group
}

#[test]
fn an_older_cluster_is_converted_once_no_older_node_runs_and_its_replicas_are_equal() {
    let folder = tempfile::tempdir().unwrap();
    let path = |name: &str| folder.path().join(name);
    unpack("7e4d7b4/killed.tar.gz", "cluster", folder.path());
    let token = fs::read_to_string(path("token")).unwrap();
    let mut nodes = [1, 2, 3].map(|id| {
        let name = format!("node-{id}");
        let settings = NodeSettings::default().text("node.name", &name).text("cluster.listen", &address(id));
        Node::kept(&path(&name), token.trim(), &settings)
    });

    // Each log leads to the state that the release had, from whichever snapshot.
    let before = state_in(&path("backup"));
    let mut snapshots = Vec::new();
    for (node, id) in nodes.iter().zip(1..) {
        let (state, _) = restore::verify(&restore::salvage(&node.data(), NodeId(id)).unwrap().held).unwrap();
        assert_eq!(state, before, "node {id}");
        snapshots.push(stored(&node.data(), id).0);
    }
    assert_ne!(snapshots[1], snapshots[2]);

    let runtime = tokio::runtime::Runtime::new().unwrap();
    let older = runtime.block_on(older_node(&nodes[1].data()));
    nodes[0].launch();
    assert!(!nodes[0].process().wait(TIMEOUT).success());
    let log = fs::read_to_string(nodes[0].log()).unwrap();
    assert!(["CWY-0509", "node-2", "stop all nodes"].iter().all(|part| log.contains(part)), "{log}");
    assert_eq!(*older.view(), before);
    runtime.block_on(older.stop()).unwrap();
    drop((older, runtime));
    assert_eq!(stored(&nodes[0].data(), 1), (snapshots[0], OLD), "the release can still open the directory");

    // A majority converts the cluster, and the last node follows.
    nodes[0].launch();
    nodes[1].start_again();
    nodes[2].start_again();
    let unfinished = json!({ "from": OLDEST_VERSION, "to": CURRENT_VERSION, "waiting_for": [] });
    for node in &nodes {
        node.wait_for("/v1/status", "the conversion", TIMEOUT, |status| status["upgrade"] == unfinished);
        succeeded(&node.command(&["diff", "-f", path("export.yaml").to_str().unwrap()]));
    }
    // Each backup adds an audit record, and the nodes go on assigning partitions.
    let (began, shared) = (Instant::now(), |node| State { audit: Default::default(), ..state_at(node) });
    loop {
        let [first, second, third] = nodes.each_ref().map(shared);
        if first == second && first == third {
            assert_eq!((&first.links, &first.streams, &first.sites), (&before.links, &before.streams, &before.sites));
            break;
        }
        assert!(began.elapsed() < TIMEOUT, "{first:?}\n{second:?}\n{third:?}");
        sleep(Duration::from_millis(500));
    }
    succeeded(&nodes[2].command(&["cluster", "finish-upgrade"]));
}
