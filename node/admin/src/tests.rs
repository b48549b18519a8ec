//! Shared test fixtures of the API: a cluster that consists of the plain state machine, two streams, gauges, a complete
//! context.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::indexing_slicing)]

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use causeway_api::node_figures::{LeaseState, NodeFigures, NodeLiveness};
use causeway_api::status::RaftStatus;
use causeway_bus::Buses;
use causeway_cluster::Backup;
use causeway_core::command::Command;
use causeway_core::ids::{Epoch, NodeId, Timestamp};
use causeway_core::link::FoundTopic;
use causeway_core::node::MemberRole;
use causeway_core::outcome::Outcome;
use causeway_core::partition::PartitionId;
use causeway_core::run_state::RunState;
use causeway_core::state::State;
use causeway_core::topic::Endpoint;
use causeway_dr::context::Membership;
use causeway_runtime::connections::ClientPool;
use causeway_runtime::connections::settings::ConnectionSettings;
use causeway_runtime::proposer::Proposer;
use causeway_runtime::secrets::SecretStore;
use causeway_runtime::status::StatusBoard;
use causeway_runtime::status::node::{LeaderKnowledge, NodeBoard, NodeReport};
use causeway_runtime::telemetry::RateHistory;
use futures::FutureExt;
use futures::future::BoxFuture;
use serde_json::json;
use tokio::sync::watch;
use zeroize::Zeroizing;

use crate::http::auth::token_hash;
use crate::settings::ConsoleSettings;
use crate::state::{AdminContext, Cluster, Member, NoBackup, NoTransfer, NodeIdentity, ProposeError};
use crate::validate;

pub use causeway_test_support::two_streams::{NOW, Replica, name, orders, partition, partition_at, two_streams};

/// Token accepted by the fixture.
pub const TOKEN: &str = "cwy_test";

/// Request body for a stream from qingdao to hohhot, with the stream's name as topic.
pub fn create_orders(stream: &str) -> serde_json::Value {
    json!({
        "name": stream,
        "source": { "instance": "qingdao", "topic": stream },
        "target": { "instance": "hohhot", "topic": stream },
    })
}

/// Request body for a link from qingdao to hohhot.
pub fn create_link() -> serde_json::Value {
    json!({ "name": "dr", "source": "qingdao", "target": "hohhot", "topics": { "exclude": ["*-test"] } })
}

pub fn secret_store() -> (tempfile::TempDir, SecretStore) {
    let directory = tempfile::tempdir().unwrap();
    let store = SecretStore::open(directory.path()).unwrap();
    (directory, store)
}

/// Cluster with a single node, which commits immediately or, if `down` is set, never.
pub struct FakeCluster {
    replica: Mutex<Replica>,
    changed: watch::Sender<Arc<State>>,
    /// Error of all proposals, if set.
    pub down: Mutex<Option<ProposeError>>,
    /// Further members of the Raft group besides node 1.
    pub also_members: Mutex<Vec<NodeId>>,
    /// Reason why node 1 was removed, if set. It then knows no leader.
    pub removed: Mutex<Option<String>>,
}

impl Membership for FakeCluster {
    fn view(&self) -> Arc<State> {
        Arc::clone(&self.changed.borrow())
    }

    fn no_majority(&self) -> Option<String> {
        self.down.lock().unwrap().as_ref().filter(|error| error.leader.is_none()).map(|error| error.why.clone())
    }

    fn unreachable(&self) -> BTreeSet<NodeId> {
        let is_away = |member: &Member| member.connection.as_deref().is_some_and(|state| state != "connected");
        self.members().into_iter().filter(is_away).map(|member| member.node).collect()
    }
}

impl Cluster for FakeCluster {
    fn catch_up(&self) -> BoxFuture<'_, ()> {
        Box::pin(async {})
    }

    fn propose(&self, command: Command) -> BoxFuture<'static, Result<Outcome, ProposeError>> {
        let down = self.down.lock().unwrap().clone();
        let answer = match down {
            Some(error) => Err(error),
            None => Ok(self.apply(command)),
        };
        std::future::ready(answer).boxed()
    }

    fn raft(&self) -> RaftStatus {
        let removed = self.removed.lock().unwrap().clone();
        let (role, leader) = ("leader".to_owned(), removed.is_none().then_some(NodeId(1)));
        RaftStatus { role, leader, term: 1, applied_index: 8, apply_lag_entries: 0, nodes: 0, removed }
    }

    fn backup(&self, stale: bool) -> BoxFuture<'static, Result<Backup, NoBackup>> {
        let answer = match &*self.down.lock().unwrap() {
            Some(error) if !stale => Err(NoBackup::Unconfirmed(error.why.clone())),
            _ => Ok(Backup { bytes: b"the committed state".to_vec(), applied: 8, confirmed: !stale }),
        };
        std::future::ready(answer).boxed()
    }

    fn share_keys(&self, node: NodeId, _: Zeroizing<Vec<u8>>) -> BoxFuture<'static, Result<(), String>> {
        std::future::ready(Err(format!("node {node} is not there"))).boxed()
    }

    fn members(&self) -> Vec<Member> {
        let others = self.also_members.lock().unwrap().clone();
        let voter = |node| Member { role: Some(MemberRole::Voter), ..Member::unknown(node) };
        std::iter::once(NodeId(1)).chain(others).map(voter).collect()
    }

    fn transfer_leader(&self, _: Option<NodeId>) -> BoxFuture<'static, Result<(), NoTransfer>> {
        std::future::ready(Err(NoTransfer::CannotLead("nobody else can lead".to_owned()))).boxed()
    }
}

/// Proposes to the cluster in memory.
#[derive(Clone)]
pub struct FakeProposer(pub(crate) Arc<FakeCluster>);

impl Proposer for FakeProposer {
    type Error = ProposeError;

    async fn propose(&self, command: Command) -> Result<Outcome, ProposeError> {
        Cluster::propose(&*self.0, command).await
    }

    fn view(&self) -> Arc<State> {
        Membership::view(&*self.0)
    }

    fn watch(&self) -> watch::Receiver<Arc<State>> {
        self.0.changed.subscribe()
    }
}

impl FakeCluster {
    /// Current committed state.
    pub fn view_now(&self) -> State {
        self.replica.lock().unwrap().state.clone()
    }

    /// Changes the state in a way that no command of this build does.
    pub fn alter(&self, change: impl FnOnce(&mut State)) {
        let mut replica = self.replica.lock().unwrap();
        change(&mut replica.state);
        self.changed.send_replace(Arc::new(replica.state.clone()));
    }

    pub fn apply(&self, command: Command) -> Outcome {
        let mut replica = self.replica.lock().unwrap();
        let outcome = replica.apply(command);
        self.changed.send_replace(Arc::new(replica.state.clone()));
        outcome
    }
}

/// Report of node 1, which is the only leader.
fn leader() -> NodeReport {
    let lease = (LeaseState::Held, Some(2.5));
    let figures =
        NodeFigures { leads: true, term: 1, lease: lease.0, lease_seconds: lease.1, ..NodeFigures::default() };
    let known = LeaderKnowledge { liveness: Some(NodeLiveness::Up), behind_entries: Some(0) };
    NodeReport { figures, known: BTreeMap::from([(NodeId(1), known)]), ..NodeReport::default() }
}

/// Complete context of the API, in memory and in a temporary directory.
pub struct Fixture {
    pub cluster: Arc<FakeCluster>,
    pub directory: tempfile::TempDir,
    context: AdminContext,
}

impl Fixture {
    pub fn with_two_streams() -> Self {
        let mut replica = Replica::with_two_streams();
        replica.apply(Command::PutToken { name: name("admin"), hash: token_hash(TOKEN) });
        let (changed, view) = watch::channel(Arc::new(replica.state.clone()));
        let cluster = Arc::new(FakeCluster {
            replica: Mutex::new(replica),
            changed,
            down: Mutex::default(),
            also_members: Mutex::default(),
            removed: Mutex::default(),
        });
        let (directory, secrets) = secret_store();
        let secrets = Arc::new(secrets);
        let instances =
            ClientPool::new(view.clone(), Arc::clone(&secrets), ConnectionSettings::default(), name("default"));
        let instances = Arc::new(instances);
        let context = AdminContext {
            node: NodeIdentity {
                id: NodeId(1),
                name: name("node-1"),
                region: name("hohhot"),
                version: "0.1.0",
                started_at: NOW,
            },
            cluster: cluster.clone(),
            links: Arc::default(),

            buses: Arc::new(Buses::new(view, Arc::clone(&instances), Arc::clone(&secrets))),
            instances,
            board: Arc::new(StatusBoard::default()),
            rates: Arc::new(RateHistory::new()),
            nodes: Arc::new(NodeBoard::new(NodeId(1), Box::new(leader))),
            secrets,
            console: Arc::new(ConsoleSettings {
                oidc_proxy: None,
                reverse_proxy: Default::default(),
                session: Duration::from_secs(60),
                authority_file: None,
                prometheus: None,
                oidc: None,
            }),
            metrics: Arc::new(|_| "causeway_up 1\n".to_owned()),
        };
        Self { cluster, directory, context }
    }

    /// A link in addition to the two streams. It follows the topic `refunds`.
    pub fn with_a_link() -> Self {
        let fixture = Self::with_two_streams();
        let request = serde_json::from_value(create_link()).unwrap();
        let spec = validate::link(&request, &fixture.cluster.view_now(), NOW).unwrap();
        fixture.cluster.apply(Command::put_link(spec, None));
        let end = |instance: &str| Endpoint { instance: name(instance), topic: "refunds".to_owned() };
        let found = FoundTopic { topic: "refunds".to_owned(), source: end("qingdao"), target: end("hohhot") };
        let link = fixture.cluster.view_now().links[&name("dr")].id;
        fixture.cluster.apply(Command::FollowTopic { link, found });
        fixture
    }

    pub fn context(&self) -> AdminContext {
        self.context.clone()
    }

    /// Version of the resource created by the next change.
    pub fn next_version(&self) -> u64 {
        self.cluster.replica.lock().unwrap().index + 1
    }

    /// Contents of all files in the data directory.
    pub fn files(&self) -> String {
        let paths: Vec<PathBuf> =
            std::fs::read_dir(self.directory.path()).unwrap().map(|entry| entry.unwrap().path()).collect();
        paths.iter().map(|path| String::from_utf8_lossy(&std::fs::read(path).unwrap()).into_owned()).collect()
    }
}

/// Marks a partition as running at these offsets, last updated two seconds before [`NOW`].
pub fn running_gauge(fixture: &Fixture, id: &PartitionId, maximum: i64, durable: i64) {
    let gauge = fixture.context.board.partition(id, Epoch(1), NOW);
    gauge.set_condition(RunState::Running, None, None, NOW);
    gauge.set_source(durable, maximum);
    gauge.set_durable(durable, Some(NOW.0 - 2000));
    gauge.set_caught_up(Timestamp(NOW.0 - 2000));
}

impl Fixture {
    /// Committed state as text.
    pub fn cluster_state(&self) -> String {
        format!("{:?}", self.context.cluster.view())
    }
}
