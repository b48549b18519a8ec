//! Shared state of the request handlers, and the interface to the cluster.
//!
//! Tests implement [`Cluster`] with the state machine alone.

pub(crate) mod bus_history;
pub mod committers;
mod deferred;
pub(crate) mod draft;
pub(crate) mod event_nonces;
pub(crate) mod exposures;
pub mod history;
pub(crate) mod latest;
pub(crate) mod looks;
pub(crate) mod nonces;
mod readings;
pub(crate) mod shared_status;

use std::collections::BTreeMap;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex};
use std::time::Instant;

use actix_web::HttpRequest;
use causeway_api::migration::{Assessment, MigrationAccount};
use causeway_api::status::RaftStatus;
use causeway_bus::Buses;
use causeway_cluster::Backup;
use causeway_core::audit::Request;
use causeway_core::command::Command;
use causeway_core::error_code::ErrorCode;
use causeway_core::ids::{NodeId, StreamId, Timestamp};
use causeway_core::name::Name;
use causeway_core::node::MemberRole;
use causeway_core::outcome::Outcome;
use causeway_core::partition::PartitionId;
use causeway_core::state::State;
use causeway_dr::context::{Context, Membership};
use causeway_dr::health::HealthBoard;
use causeway_dr::links::board::LinkBoard;
use causeway_runtime::connections::ClientPool;
use causeway_runtime::secrets::SecretStore;
use causeway_runtime::status::StatusBoard;
use causeway_runtime::status::node::NodeBoard;
use causeway_runtime::telemetry::{RateHistory, ScrapeOptions};
use futures::future::BoxFuture;
use zeroize::Zeroizing;

use crate::audit_record::request;
use crate::http::answer::Error;
use crate::http::auth::{Credentials, Gate};
use crate::http::identity::Identity;
use crate::http::quota;
use crate::settings::ConsoleSettings;
use crate::state::exposures::Exposures;
use crate::state::history::History;
use crate::state::looks::Snapshots;
use crate::state::nonces::Nonces;

/// The parked message that was tried last, by stream. The next replay continues behind it.
pub(crate) type LastTried = BTreeMap<StreamId, (PartitionId, i64)>;

/// Reads and changes the committed state.
pub trait Cluster: Membership {
    /// Proposes a command. The future completes once the command is applied on this node, so that the view
    /// includes it.
    fn propose(&self, command: Command) -> BoxFuture<'static, Result<Outcome, ProposeError>>;

    /// Completes when the view includes everything that was committed before, or that cannot be confirmed.
    fn catch_up(&self) -> BoxFuture<'_, ()>;

    /// Raft status as known by this node. The caller fills in `nodes` from the state.
    fn raft(&self) -> RaftStatus;

    /// The complete committed state as a backup file. With `stale`, the state applied by this node, without contacting
    /// other nodes.
    fn backup(&self, stale: bool) -> BoxFuture<'static, Result<Backup, NoBackup>>;

    /// Sends the sealing keys to another node. The error is the reason why it did not store them.
    fn share_keys(&self, node: NodeId, keys: Zeroizing<Vec<u8>>) -> BoxFuture<'static, Result<(), String>>;

    /// Status of each member as known by this node.
    fn members(&self) -> Vec<Member>;

    /// Transfers leadership to this voter, or to the most up-to-date one. Changes nothing else.
    fn transfer_leader(&self, to: Option<NodeId>) -> BoxFuture<'static, Result<(), NoTransfer>>;
}

/// Status of a member beyond the committed state.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Member {
    pub node: NodeId,
    /// Role in the Raft group. None if it is not a member.
    pub role: Option<MemberRole>,
    /// `connected`, or the reason why this node does not reach it. None for this node itself.
    pub connection: Option<String>,
}

impl Member {
    /// A member without any known status.
    #[must_use]
    pub fn unknown(node: NodeId) -> Self {
        Self { node, role: None, connection: None }
    }
}

/// Reason why a backup failed. Nothing was changed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum NoBackup {
    /// The leader did not confirm that this node has applied everything that is committed.
    #[error("{0}")]
    Unconfirmed(String),
    /// A defect of the node.
    #[error("{0}")]
    Failed(String),
}

/// Reason why a command has no outcome.
#[derive(Debug, Clone, thiserror::Error)]
#[error("{why}")]
pub struct ProposeError {
    pub why: String,
    /// The leader, if known. Requests can be sent there instead.
    pub leader: Option<NodeId>,
    /// True if the command may have been applied, or may still be.
    pub outcome_is_unknown: bool,
}

impl From<ProposeError> for Error {
    fn from(error: ProposeError) -> Self {
        let ProposeError { why, leader, outcome_is_unknown } = error;
        Self::Unavailable { why, leader, nothing_done: !outcome_is_unknown }
    }
}

/// Reason why leadership was not transferred.
#[derive(Debug, Clone, thiserror::Error)]
pub enum NoTransfer {
    /// No suitable leader: the node is not a voter, unreachable or behind. Nothing was changed.
    #[error("{0}")]
    CannotLead(String),
    /// The transfer could not be requested.
    #[error(transparent)]
    Failed(#[from] ProposeError),
}

#[derive(Debug, Clone)]
pub struct NodeIdentity {
    pub id: NodeId,
    pub name: Name,
    pub region: Name,
    /// Version of the program.
    pub version: &'static str,
    /// Start time of the process.
    pub started_at: Timestamp,
}

/// Dependencies of the API.
#[derive(Clone)]
pub struct AdminContext {
    pub node: NodeIdentity,
    pub cluster: Arc<dyn Cluster>,
    /// Findings at the instances of links.
    pub links: Arc<LinkBoard>,
    pub instances: Arc<ClientPool>,
    pub buses: Arc<Buses>,
    /// Status of partitions.
    pub board: Arc<StatusBoard>,
    /// Current rates and those of the last hour. Read only: another task samples them once a second.
    pub rates: Arc<RateHistory>,
    /// Status reported by the nodes of the cluster.
    pub nodes: Arc<NodeBoard>,
    /// Seals secrets sent by clients.
    pub secrets: Arc<SecretStore>,
    pub console: Arc<ConsoleSettings>,
    /// Renders the response of `/metrics` in the Prometheus text format.
    pub metrics: Arc<dyn Fn(ScrapeOptions) -> String + Send + Sync>,
}

impl AdminContext {
    /// Dependencies of disaster recovery.
    #[must_use]
    pub fn dr(&self) -> Context {
        Context {
            cluster: self.cluster.clone(),
            links: Arc::clone(&self.links),
            instances: Arc::clone(&self.instances),
            board: Arc::clone(&self.board),
            rates: Arc::clone(&self.rates),
            nodes: Arc::clone(&self.nodes),
        }
    }
}

/// The dependencies and the API's own state, shared by all workers.
pub(super) struct AppState {
    pub(super) context: AdminContext,
    pub(super) gate: Gate,
    deferred: deferred::Deferred,
    /// Set if the handlers work on a draft instead of the committed state.
    pub(super) draft: Option<Arc<draft::Draft>>,
    /// Limits the memory of drafts and their requests, in MiB.
    pub(super) draft_memory: Arc<tokio::sync::Semaphore>,
    /// Nonces of signed requests.
    pub(super) nonces: Mutex<Nonces>,
    pub(super) event_nonces: Mutex<event_nonces::EventNonces>,
    /// Limits the number of large requests that are read before their senders are known.
    pub(super) large_bodies: tokio::sync::Semaphore,
    pub(super) history: Mutex<History>,
    pub(super) bus_history: Mutex<bus_history::BusHistory>,
    /// True once all running nodes have reached this process.
    pub(super) was_reached: AtomicBool,
    pub(super) exposures: Mutex<Exposures>,
    pub(super) health: HealthBoard,
    pub(super) assessments: readings::Readings<Assessment>,
    pub(super) accounts: readings::Readings<MigrationAccount>,
    /// Snapshots for clients of `/v1/watch`.
    pub(super) looks: Arc<Snapshots>,
    /// Limits the number of concurrent tests and plans that connect to instances.
    pub(super) probes: tokio::sync::Semaphore,
    /// Limits the number of concurrent requests to the provider of single sign-on.
    pub(super) sign_ons: tokio::sync::Semaphore,
    /// Held during a replay, because two concurrent ones would copy the same messages twice.
    pub(super) replays: tokio::sync::Mutex<LastTried>,
}

/// Number of concurrent tests and plans that connect to instances. Further ones are rejected and can be retried.
const MAXIMUM_PROBES: usize = 4;
const MAXIMUM_LARGE_BODIES: usize = 16;
const MAXIMUM_SIGN_ONS: usize = 16;
const DRAFT_MEMORY_MIB: usize = 256;

impl AppState {
    pub(super) fn new(context: AdminContext) -> Self {
        Self {
            context,
            gate: Gate::default(),
            deferred: deferred::Deferred::default(),
            draft: None,
            draft_memory: Arc::new(tokio::sync::Semaphore::new(DRAFT_MEMORY_MIB)),
            nonces: Mutex::default(),
            event_nonces: Mutex::default(),
            large_bodies: tokio::sync::Semaphore::new(MAXIMUM_LARGE_BODIES),
            history: Mutex::default(),
            bus_history: Mutex::default(),
            was_reached: AtomicBool::default(),
            exposures: Mutex::default(),
            health: HealthBoard::default(),
            assessments: Default::default(),
            accounts: Default::default(),
            looks: Arc::default(),
            probes: tokio::sync::Semaphore::new(MAXIMUM_PROBES),
            sign_ons: tokio::sync::Semaphore::new(MAXIMUM_SIGN_ONS),
            replays: tokio::sync::Mutex::default(),
        }
    }

    /// The committed state with the buses of a user.
    pub(super) fn bus_view(&self, who: &Identity) -> Arc<State> {
        who.bus_view(self.context.cluster.view())
    }

    pub(super) fn credentials(&self, request: &HttpRequest) -> Option<Credentials> {
        Credentials::of(request, &self.context.cluster.view(), &self.context.secrets)
    }

    /// Current owner of credentials. None if they are no longer valid.
    pub(super) fn identity(&self, credentials: &Credentials) -> Option<Identity> {
        let who = credentials.identity(&self.context.cluster.view(), &self.context.secrets)?;
        let has_ended =
            matches!(credentials, Credentials::Session(session) if self.is_signed_out(&who.user, &session.id()));
        (!has_ended).then_some(who)
    }

    /// Proposes a user's change together with its audit record. Returns a refusal as an error.
    pub(super) async fn change(&self, who: &Identity, command: Command) -> Result<Outcome, Error> {
        quota::check(who, &self.context.cluster.view(), &command)?;
        self.gate.admit_change(who, Instant::now())?;
        let command = Box::pin(latest::with_ends(&self.context, command)).await;
        self.conclude(who, command).await
    }

    /// Like [`Self::change`], but without quota and rate limit. Used for the consequences of an action that has already
    /// happened, which must be recorded in any case.
    pub(super) async fn conclude(&self, who: &Identity, command: Command) -> Result<Outcome, Error> {
        let request = request(who, &self.context.cluster.view(), &command);
        self.agree(who, command, request).await
    }

    /// Records an action or a finding at instances that changes no committed state. Afterwards, the view includes
    /// everything that was committed before.
    pub(super) async fn note(&self, who: &Identity, request: Request) -> Result<(), Error> {
        self.agree(who, Command::Note, request).await.map(drop)
    }

    async fn agree(&self, who: &Identity, command: Command, request: Request) -> Result<Outcome, Error> {
        self.gate.note_change(who, request.text_bytes(), Instant::now());
        committers::agree(&*self.context.cluster, command, request).await
    }

    /// Commits the changes of a request in the name of its user.
    pub(super) fn acting<'a>(&'a self, who: &'a Identity) -> committers::Acting<'a> {
        committers::Acting { app: self, who }
    }

    /// Reserves one of the [`MAXIMUM_PROBES`] slots for connecting to instances.
    pub(super) fn probe_permit(&self) -> Result<tokio::sync::SemaphorePermit<'_>, Error> {
        self.probes.try_acquire().map_err(|_| Error::Unavailable {
            why: format!("{MAXIMUM_PROBES} tests and plans are under way already; ask again in a moment"),
            leader: None,
            nothing_done: true,
        })
    }
}

/// Rejects a version of the command set that the cluster does not use yet, and says what to do first.
pub(crate) fn expect_version(view: &State, needed: u16) -> Result<(), Error> {
    let used = view.cluster_version;
    if needed <= used {
        return Ok(());
    }
    let behind = view.nodes.values().find(|node| node.supports < needed);
    let message = match behind {
        Some(node) => format!(
            "this needs version {needed} of the command set, and node {} supports version {}: upgrade all nodes, then \
             run `causeway cluster finish-upgrade`",
            node.name, node.supports
        ),
        None => format!(
            "this needs version {needed} of the command set, and the cluster still uses version {used}: run `causeway \
             cluster finish-upgrade`"
        ),
    };
    Err(Error::Node { code: ErrorCode::NodeTooOld, message })
}
