//! A member of the cluster, as used by the rest of a node: the replica, the connections to other nodes, and the
//! requests between nodes.
//!
//! ```text
//!   propose, lease, loads --> Group --this node leads--> replica, leadership
//!                               |---another one leads---> request --> handler of that node's group
//!   Raft's messages: replica --> outbox --> transport ==> transport --> handler --> replica
//! ```
//!
//! A single node has no transport; everything else is the same. Parts: `group/rpc.rs` (requests and responses),
//! `group/ask.rs` (sending requests), `group/handler.rs` (answering them), `group/outbox.rs` (Raft messages),
//! `group/leadership.rs` and `group/members.rs` (knowledge of the leader), `group/announcement.rs` (announcing a
//! start), `group/backup.rs`, `group/conversion.rs` (data of older releases), `group/explain.rs` (error messages for
//! users), `group/removal.rs` (detecting that this node was removed), [`join`].

mod announcement;
mod ask;
mod backup;
mod conversion;
mod explain;
mod handler;
pub mod join;
pub(crate) mod leadership;
mod log_limiter;
mod members;
mod outbox;
mod peers;
mod removal;
mod rpc;
mod streams;
#[cfg(test)]
mod tests;
mod threads;
pub mod waiting;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use announcement::AnnouncedAddresses;
use ask::{from_transport, unexpected};
use causeway_core::command::Command;
use causeway_core::ids::NodeId;
use causeway_core::name::Name;
use causeway_core::node::{Liveness, ProcessId};
use causeway_core::outcome::Outcome;
use causeway_core::partition::PartitionId;
use causeway_core::plan::{Conditions, MemberChange, Members};
use causeway_core::state::State;
use handler::GroupHandler;
use leadership::Leadership;
use log_limiter::LogLimiter;
use members::{members, successor};
use outbox::WireOutbox;
use removal::Removal;
use rpc::{Answer, Request};
use threads::Threads;
use tokio::sync::{Semaphore, watch};
use tokio::time::timeout;

use crate::clock::{self, BootClock, BootInstant};
use crate::error::{ChangeRefusal, Error};
use crate::handle::{Handle, WeakHandle, start_with};
use crate::liveness::{LeaseTerms, LivenessSnapshot};
use crate::raft::settings::Settings;
use crate::status::{RaftStatus, Role};
use crate::transport::{self, Identity, PeerAddress, PeerStatus, RejectedConnection, Security, Transport};

pub use backup::Backup;
pub use explain::ErrorExplainer;
pub use removal::{REJOIN_HINT, REMOVED_MESSAGE};
pub use rpc::{Joined, SharedData, SharedDataStore};
pub use streams::StreamServer;

/// Additional time for a request that is forwarded to the leader.
const FORWARDING_TIMEOUT: Duration = Duration::from_secs(1);

/// Proposals on their way to the leader. The rest of the 64 requests of a connection is left to leases and reports.
const FORWARDED: usize = 40;

/// Maximum time until the effect of a forwarded proposal is visible on this node.
pub(crate) const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(5);

/// Minimum interval between warnings about rejected messages.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// Connection settings of a node.
#[derive(Clone)]
pub struct Network {
    /// Address to listen on.
    pub listen: SocketAddr,
    pub security: Security,
    pub identity: Identity,
    /// Nodes to connect to as long as the state contains none: those received when this node joined.
    pub others: Vec<(NodeId, Name, String)>,
    /// Data shared by all nodes. It is sent to each node that joins through this one, and only over the connection on
    /// which that node proved its identity: by a join token, or by a certificate for the name that it takes over.
    /// Members send each other updates.
    pub shared_data: Arc<dyn SharedDataStore>,
    /// Metrics of this node, which others read with [`Group::figures_of`]. Called often, so it must not block.
    pub figures: Figures,
    pub settings: transport::Settings,
}

/// Returns encoded metrics of a node.
pub type Figures = Arc<dyn Fn(u64) -> Vec<u8> + Send + Sync>;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LeaseGrant {
    /// Expiry, by this machine's boot clock.
    pub until: BootInstant,
    /// Log index that this node must have applied before it starts new work after an interruption of its lease.
    pub applied_at_least: u64,
}

/// Connections to other nodes.
struct Wire {
    transport: Arc<Transport>,
    handle: WeakHandle,
}

/// A running member. Cheap to clone; stopped by [`Group::stop`].
#[derive(Clone)]
pub struct Group {
    shared: Arc<Shared>,
}

struct Shared {
    handle: Handle,
    me: NodeId,
    process: ProcessId,
    clock: BootClock,
    leadership: Arc<Leadership>,
    wire: Arc<OnceLock<Wire>>,
    threads: Threads,
    streams: Arc<OnceLock<Arc<dyn StreamServer>>>,
    moved: AnnouncedAddresses,
    removal: Removal,
    forwarded: Semaphore,
}

impl Group {
    /// Opens the data directory and starts the replica. Messages of other nodes are accepted after [`Group::connect`].
    /// Errors are those of [`crate::start`].
    pub async fn start(settings: Settings, process: ProcessId) -> Result<Self, Error> {
        let me = settings.node;
        let wire = Arc::new(OnceLock::new());
        let removal = Removal::load(&settings.directory, me)?;
        let handle = start_with(settings, Box::new(WireOutbox { wire: Arc::clone(&wire) })).await?;
        let threads = Threads::start()?;
        let clock = clock::system();
        let leadership = Arc::new(Leadership::new(LeaseTerms::default(), clock.clone()));
        let (streams, moved) = (Arc::default(), AnnouncedAddresses::default());
        let forwarded = Semaphore::new(FORWARDED);
        let shared =
            Shared { handle, me, process, clock, leadership, wire, threads, streams, moved, removal, forwarded };
        Ok(Self { shared: Arc::new(shared) })
    }

    /// Starts listening, and connects to the nodes in the state. Can be called only once.
    pub async fn connect(&self, network: Network) -> Result<SocketAddr, Error> {
        let Network { listen, security, identity, others, shared_data, figures, settings } = network;
        let shared = &self.shared;
        let known: BTreeMap<_, _> =
            others.into_iter().map(|(node, name, address)| (node, PeerAddress { name, address })).collect();
        let handler = GroupHandler { shared_data, figures, at_join: known.clone(), ..shared.handler() };
        let (nodes, bulk) = (&shared.threads.nodes, shared.threads.bulk.clone());
        let binding =
            async move { Transport::bind(settings, security, identity, listen, Arc::new(handler), bulk).await };
        let bound = nodes.spawn(binding).await.map_err(|_| Error::Stopped)?;
        let transport = Arc::new(bound?);
        let address = transport.address();
        let knowledge = peers::Knowledge {
            views: shared.handle.watch(),
            statuses: shared.handle.watch_status(),
            moved: shared.moved.clone(),
        };
        let following = peers::follow(Arc::downgrade(&transport), knowledge, known);
        let wire = Wire { transport, handle: shared.handle.downgrade() };
        if shared.wire.set(wire).is_err() {
            return Err(Error::Stopped);
        }
        nodes.spawn(following);
        Ok(address)
    }

    /// Id of this node.
    #[must_use]
    pub fn me(&self) -> NodeId {
        self.shared.me
    }

    /// Commits a command, forwarding it to the leader if necessary, and waits until its effect is visible in
    /// [`Group::view`].
    ///
    /// Errors are those of [`Handle::propose`]. [`Error::NotLeader`] also means that the leader cannot be reached, and
    /// [`Error::Timeout`] also that the command was committed, but did not become visible here in time.
    pub async fn propose(&self, command: Command) -> Result<Outcome, Error> {
        let leader = match self.shared.handle.propose(command.clone()).await {
            Err(Error::NotLeader { leader: Some(leader) }) if leader != self.shared.me => leader,
            outcome => return outcome,
        };
        let limit = self.shared.handle.proposal_timeout().saturating_add(FORWARDING_TIMEOUT);
        let turn = tokio::time::timeout(limit, self.shared.forwarded.acquire()).await.map_err(|_| Error::Busy)?;
        let answer = self.ask_current_leader(leader, &Request::Propose(command.into()), limit).await?;
        drop(turn);
        match answer {
            Answer::Outcome { outcome, applied } => {
                // The caller will look at the view next, and would conclude that the command was not committed.
                if self.wait_for(applied, CATCH_UP_TIMEOUT).await {
                    Ok(outcome)
                } else {
                    Err(Error::Timeout { waited: CATCH_UP_TIMEOUT })
                }
            }
            other => Err(unexpected(other)),
        }
    }

    /// Commits a command that is based on knowledge of the leader in `term`; see [`Handle::propose_in`].
    pub async fn propose_in(&self, term: u64, command: Command) -> Result<Outcome, Error> {
        self.shared.handle.propose_in(term, command).await
    }

    /// Requests a lease, which counts from the time of this call.
    ///
    /// Fails with [`Error::Busy`] while partitions of this node are being assigned to others, with
    /// [`Error::DuplicateProcess`], or if the leader cannot be reached.
    pub async fn lease(&self) -> Result<LeaseGrant, Error> {
        if self.is_excluded() {
            return Err(Error::NotLeader { leader: None });
        }
        let asked = self.shared.clock.now();
        let process = self.shared.process;
        let answer = self.ask_leader(Request::Lease { process }).await?;
        match answer {
            Answer::Lease { length, applied_at_least } => {
                Ok(LeaseGrant { until: asked.saturating_add(length), applied_at_least })
            }
            other => Err(unexpected(other)),
        }
    }

    /// Returns the lease early, so that nobody has to wait for its expiry. Call it only when this process no longer
    /// writes. If the leader cannot be reached, the lease expires normally.
    pub async fn return_lease(&self) -> Result<(), Error> {
        let process = self.shared.process;
        self.ask_leader(Request::ReturnLease { process }).await.map(|_| ())
    }

    /// Reports to the leader how much this node's partitions copy, in bytes per second.
    pub async fn report_loads(&self, loads: Vec<(PartitionId, u64)>) -> Result<(), Error> {
        self.ask_leader(Request::Loads(loads)).await.map(|_| ())
    }

    /// Reads another node's metrics, of which this one has the version `known`.
    pub async fn figures_of(&self, node: NodeId, known: u64, limit: Duration) -> Result<Vec<u8>, Error> {
        match self.ask(node, &Request::FiguresSince(known), limit).await? {
            Answer::Figures(figures) => Ok(figures),
            other => Err(unexpected(other)),
        }
    }

    /// Sends shared data to another member. If that node rejects it, the error is [`Error::RefusedByPeer`].
    pub async fn share(&self, node: NodeId, data: SharedData, limit: Duration) -> Result<(), Error> {
        self.ask(node, &Request::Share(data), limit).await.map(|_| ())
    }

    /// Liveness of all nodes, with the current term; none if this node is not the leader.
    #[must_use]
    pub fn liveness_snapshot(&self) -> Option<(u64, LivenessSnapshot)> {
        let status = self.shared.handle.status();
        let view = self.view();
        status.ready.then(|| (status.term, self.shared.leadership.liveness_snapshot(status.term, &view)))
    }

    /// Like [`Group::liveness_snapshot`], for display: omits nodes that had no time yet to contact this leader. None if
    /// this node is not the leader.
    #[must_use]
    pub fn liveness(&self) -> Option<BTreeMap<NodeId, Liveness>> {
        let status = self.shared.handle.status();
        status.ready.then(|| self.shared.leadership.shown(status.term, &self.view()))
    }

    /// Like [`Group::liveness_snapshot`], with a copy of the loads of all partitions.
    #[must_use]
    pub fn conditions(&self) -> Option<(u64, Conditions)> {
        let status = self.shared.handle.status();
        let view = self.view();
        status.ready.then(|| (status.term, self.shared.leadership.conditions(status.term, &view)))
    }

    /// Raft membership as seen by the leader; none if this node is not the leader.
    #[must_use]
    pub fn members(&self) -> Option<Members> {
        let status = self.status();
        status.ready.then(|| members(self.shared.me, &status))
    }

    /// Denies leases to nodes that are about to lose partitions, until [`Group::resume_leases`] is called. Call it
    /// before the assignments are proposed.
    pub fn suspend_leases(&self, term: u64, nodes: impl IntoIterator<Item = NodeId>) {
        self.shared.leadership.suspend_leases(term, nodes);
    }

    /// Grants leases again. Call it when all assignments proposed in this term were applied, or can no longer be.
    pub fn resume_leases(&self, term: u64) {
        self.shared.leadership.resume_leases(term);
    }

    /// Waits until this node has applied a log index. Returns whether it did within `limit`.
    pub async fn wait_for(&self, applied: u64, limit: Duration) -> bool {
        let mut status = self.shared.handle.watch_status();
        let reached = status.wait_for(|status| status.applied >= applied);
        timeout(limit, reached).await.is_ok_and(|reached| reached.is_ok())
    }

    /// Connection status by node; empty in a single-node cluster.
    #[must_use]
    pub fn peers(&self) -> BTreeMap<NodeId, PeerStatus> {
        self.shared.wire.get().map(|wire| wire.transport.peers()).unwrap_or_default()
    }

    /// Bytes so far on the connections that this node has opened to others.
    #[must_use]
    pub fn traffic(&self) -> Vec<crate::transport::Traffic> {
        self.shared.wire.get().map(|wire| wire.transport.traffic()).unwrap_or_default()
    }

    /// Current knowledge about the other nodes, for explaining errors.
    #[must_use]
    pub fn explainer(&self) -> ErrorExplainer {
        ErrorExplainer::new(self.me(), self.view(), self.status(), self.peers(), self.removed())
    }

    /// Latest rejected connections of other nodes.
    #[must_use]
    pub fn rejected_connections(&self) -> Vec<RejectedConnection> {
        self.shared.wire.get().map(|wire| wire.transport.rejected_connections()).unwrap_or_default()
    }

    #[must_use]
    pub fn lease_terms(&self) -> LeaseTerms {
        self.shared.leadership.terms()
    }

    /// See [`Handle::change_member`].
    pub async fn change_member(&self, change: MemberChange) -> Result<(), Error> {
        self.shared.handle.change_member(change).await
    }

    /// Asks the leader, wherever it is, to transfer leadership: to the given voter, or to the most up-to-date one. See
    /// [`Handle::transfer_leader`].
    pub async fn transfer_leader(&self, to: Option<NodeId>) -> Result<(), Error> {
        self.ask_leader_within(Request::TransferLeadership(to), self.shared.handle.proposal_timeout()).await.map(|_| ())
    }

    /// See [`Handle::read_barrier`].
    pub async fn read_barrier(&self) -> Result<u64, Error> {
        self.shared.handle.read_barrier().await
    }

    /// The latest applied state.
    #[must_use]
    pub fn view(&self) -> Arc<State> {
        self.shared.handle.view()
    }

    /// Receives each newly applied state. Intermediate states may be skipped, but never the latest.
    #[must_use]
    pub fn watch(&self) -> watch::Receiver<Arc<State>> {
        self.shared.handle.watch()
    }

    #[must_use]
    pub fn status(&self) -> RaftStatus {
        self.shared.handle.status()
    }

    /// Receives each new status of the replica. Intermediate ones may be skipped, but never the latest.
    #[must_use]
    pub fn watch_status(&self) -> watch::Receiver<RaftStatus> {
        self.shared.handle.watch_status()
    }

    /// Waits until the replica has stopped, and returns the reason.
    pub async fn ended(&self) -> Error {
        self.shared.handle.ended().await
    }

    /// Closes connections, replica and data directory. A leader first transfers its leadership if possible, so that the
    /// others need no election.
    pub async fn stop(&self) -> Result<(), Error> {
        if self.status().role == Role::Leader
            && let Err(error) = self.transfer_to_successor().await
        {
            tracing::debug!(%error, "leadership was not transferred; the other nodes will elect a leader");
        }
        if let Some(wire) = self.shared.wire.get() {
            let transport = Arc::clone(&wire.transport);
            // Fails only if the thread has already ended.
            let _ended = self.shared.threads.nodes.spawn(async move { transport.shutdown().await }).await;
        }
        self.shared.handle.clone().stop().await
    }

    /// Transfers leadership to the most up-to-date voter that is to remain one. Fails with
    /// [`ChangeRefusal::NoSuccessor`] if there is none.
    pub async fn transfer_to_successor(&self) -> Result<(), Error> {
        let status = self.status();
        let to = successor(&status, &self.view()).ok_or(ChangeRefusal::NoSuccessor)?;
        self.shared.handle.transfer_leader(to).await
    }
}

impl Shared {
    fn handler(&self) -> GroupHandler {
        GroupHandler {
            handle: self.handle.downgrade(),
            me: self.me,
            at_join: BTreeMap::new(),
            leadership: Arc::clone(&self.leadership),
            wire: Arc::clone(&self.wire),
            streams: Arc::clone(&self.streams),
            shared_data: Arc::new(SharedData::default()),
            figures: Arc::new(|_| Vec::new()),
            moved: self.moved.clone(),
            removal: self.removal.clone(),
            refused: LogLimiter::new(WARNING_INTERVAL),
        }
    }
}
