//! A running node: everything that `causeway run` starts, as a value that a program can start and stop.
//!
//! ```text
//! start: data directory and Raft -> HTTP address -> secrets -> instances -> HTTP -> supervision -> first token
//! stop:  HTTP -> partitions move to other nodes -> runs end, requests in flight are answered -> last checkpoints
//!        -> connections -> Raft and data directory
//! ```
//!
//! Parts: [`Node`]; `assembly` (start and stop in order), `background` (tasks that are restarted), `begin` (opens the
//! data directory), [`enroll`] (prepares a data directory for a cluster of several nodes), `first_start` (proposals of
//! a starting node), `lease_renewer`, `report` (status of this node), `scraping` (metrics), `loads` (reports to the
//! leader), `peer_status` (status of other nodes), `leaving` (moves partitions away before the end), `sampler` (rates,
//! once a second).
//!
//! A node has a thread with an actor system of its own, so it can be started from any runtime, and several times in one
//! process. It never ends the process and changes no global state.

pub mod admin_token;
mod assembly;
mod background;
mod begin;
pub mod enroll;
mod file_instances;
mod first_start;
pub(crate) mod lease_renewer;
mod leaving;
mod loads;
pub(crate) mod name_server;
mod peer_status;
mod report;
mod sampler;
mod scraping;
pub(crate) mod serve_routes;

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::thread;

use causeway_cluster::Group;
use causeway_cluster::archive::{Interrupted, Purpose};
use causeway_cluster::group::join::{self, DirectoryState};
use causeway_core::error_code::ErrorCode;
use causeway_core::ids::NodeId;
use causeway_core::name::Name;
use causeway_core::outcome::Refusal;
use causeway_runtime::connections::ClientPool;
use causeway_runtime::secrets;
use causeway_runtime::secrets::SecretStore;
use causeway_runtime::status::StatusBoard;
use causeway_runtime::tasks::Tasks;
use causeway_runtime::telemetry::RateHistory;
use tokio::sync::{oneshot, watch};
use zeroize::Zeroizing;

use crate::config::NodeConfig;

use crate::app::assembly::Assembly;

/// Reason why a node did not start, or why it ended.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Cluster(#[from] causeway_cluster::Error),
    #[error(transparent)]
    Secrets(#[from] secrets::Error),
    #[error(transparent)]
    Http(#[from] causeway_admin::Error),
    /// Choose another port, or stop the program that uses this one.
    #[error("the name server cannot listen on {address}: {source}")]
    NameServer { address: SocketAddr, source: std::io::Error },
    /// The state machine rejected a command that every start proposes.
    #[error("the cluster refused to {action}: {refusal}")]
    Refused { action: &'static str, refusal: Refusal },
    /// The node was removed. Node ids are never reused.
    #[error(
        "the cluster has no node {node} any more: it was removed, or has a new number. {}",
        causeway_cluster::REJOIN_HINT
    )]
    Removed {
        /// Node id in the data directory.
        node: NodeId,
    },
    /// The cluster knows the node by another name, and would treat it as a new one.
    #[error(
        "nothing was changed: {} is that of {known}, node {node}, and no node is called {name}: set node.name back to \
         {known}; if {known} was removed, give {name} an empty directory and `causeway cluster join`",
        directory.display()
    )]
    OtherName {
        directory: PathBuf,
        node: NodeId,
        /// Name of the node according to the data directory.
        known: Name,
        /// Name in the configuration.
        name: Name,
    },
    /// A proposal was not committed in time.
    #[error("{why}")]
    Undecided {
        code: ErrorCode,
        /// Reason, with the unreachable nodes.
        why: String,
    },
    #[error(
        "no join token was given: draw one with `causeway cluster token` on a node of the cluster, and put it into \
         CAUSEWAY_JOIN_TOKEN, or into a file for --join-token-file"
    )]
    NoJoinToken,
    /// Nothing needs to be recovered: the node is the only voter of its cluster and can simply run.
    #[error(
        "nothing was changed: {} is that of {name}, node {node} and the only voter of its cluster, so nothing is to be \
         recovered: `causeway run` goes on with it{}",
        directory.display(), earlier(kept)
    )]
    OnlyVoter {
        directory: PathBuf,
        name: Name,
        node: NodeId,
        /// Subfolders with earlier contents of the directory.
        kept: Vec<String>,
    },
    #[error("{} holds no node's data; name the configuration file that the node runs with", directory.display())]
    NoData { directory: PathBuf },
    /// The directory is empty and `[cluster]` is set. Such a node does not create a cluster by itself, because three of
    /// them would create three clusters.
    #[error(
        "{} is empty, so this node belongs to no cluster yet: found one with `causeway cluster init`, on one node only, \
         or join one with `causeway cluster join`; if it was a node of one and its data are lost, \
         `causeway cluster rejoin --peer HOST:PORT --config FILE` brings it back under a new number",
        directory.display()
    )]
    NoCluster { directory: PathBuf },
    /// The cluster has other nodes, but `[cluster]` is not set, so the node could not reach them.
    #[error(
        "this node's cluster has other nodes, and its configuration does not say how to reach them: set cluster.listen"
    )]
    Deserted,
    /// The command needs `[cluster]`. A node without other nodes creates its cluster when it runs.
    #[error("cluster.listen is not set: a node that is alone founds its cluster when it is run")]
    Alone,
    /// The data directory belongs to a node already.
    #[error("{} is in use already: {what}", directory.display())]
    InUse { directory: PathBuf, what: String },
    /// A rejoin or a recovery of the directory was interrupted, and has to be repeated.
    #[error(
        "{} was being given to another node, which was interrupted: what it held is in {}; finish it with `{command}`",
        directory.display(), kept.display()
    )]
    Unfinished {
        directory: PathBuf,
        /// Location of the node's old data.
        kept: PathBuf,
        /// Command that completes the operation.
        command: &'static str,
    },
    #[error("the backup {} cannot be read: {reason}", path.display())]
    Backup { path: PathBuf, reason: String },
    #[error("node.admin_token_file cannot be used: {reason}")]
    AdminToken { reason: String },
    /// The cluster did not admit the node; nothing was changed on its disk.
    #[error(transparent)]
    NotJoined(#[from] causeway_cluster::group::join::JoinError),
    #[error(transparent)]
    Certificates(#[from] causeway_cluster::transport::TlsFileError),
    /// A task that the node needs has ended. This is a defect; the log contains the location.
    #[error("the node ends because it cannot work without its background task {task}: {why}; start it again")]
    TaskEnded { task: &'static str, why: String },
    /// The main thread of the node panicked; the log contains the location.
    #[error("the node's main thread ended by itself; the log says why")]
    ThreadEnded,
    /// The operating system provided no thread or no random bytes.
    #[error("the operating system gave no {what}: {reason}")]
    System { what: &'static str, reason: String },
}

impl Error {
    #[must_use]
    pub fn code(&self) -> ErrorCode {
        match self {
            Self::Cluster(error) => error.code(),
            Self::Secrets(error) => error.code(),
            Self::Http(error) => error.code(),
            Self::NameServer { .. } => ErrorCode::AddressUnusable,
            Self::NoData { .. } | Self::NoCluster { .. } => ErrorCode::DataDirectory,
            Self::InUse { .. } | Self::Unfinished { .. } | Self::OnlyVoter { .. } => ErrorCode::DataDirectory,
            Self::Backup { .. } | Self::AdminToken { .. } => ErrorCode::FileUnusable,
            Self::NoJoinToken => ErrorCode::Unauthenticated,
            Self::Removed { .. } => ErrorCode::NoSuchNode,
            Self::Undecided { code, .. } => *code,
            Self::Refused { refusal, .. } => refusal.code(),
            Self::NotJoined(error) => error.code(),
            Self::Deserted | Self::Alone | Self::OtherName { .. } => ErrorCode::InvalidConfiguration,
            Self::Certificates(_) => ErrorCode::CertificateUnusable,
            Self::TaskEnded { .. } | Self::ThreadEnded | Self::System { .. } => ErrorCode::Internal,
        }
    }
}

/// Part of an error message with the location of a directory's earlier contents.
fn earlier(kept: &[String]) -> String {
    match kept {
        [] => String::new(),
        kept => format!("; what the directory held before it began anew is kept in {}", kept.join(", ")),
    }
}

/// Error that names the command which completes an interrupted operation.
fn unfinished(directory: &Path, found: Interrupted) -> Error {
    let command = match found.purpose {
        Purpose::Recover => "causeway cluster recover --others-are-gone --config FILE",
        Purpose::Rejoin => "causeway cluster rejoin --peer HOST:PORT --config FILE",
    };
    Error::Unfinished { directory: directory.to_owned(), kept: found.kept, command }
}

/// Parts of a running node that are available to the program that started it.
#[derive(Clone)]
struct Views {
    first_token: Option<Zeroizing<String>>,
    address: SocketAddr,
    cluster: Group,
    board: Arc<StatusBoard>,
    rates: Arc<RateHistory>,
    instances: Arc<ClientPool>,
    tasks: Tasks,
}

/// A running node. Dropping it also stops it, in the background.
pub struct Node {
    views: Views,
    stop: watch::Sender<bool>,
    ended: watch::Receiver<bool>,
    result: oneshot::Receiver<Result<(), Error>>,
}

impl Node {
    /// Starts a node and returns when it accepts requests.
    ///
    /// # Errors
    /// [`Error`]; parts that were already started are stopped again.
    pub async fn start(config: NodeConfig) -> Result<Self, Error> {
        let (stop, asked) = watch::channel(false);
        let (over, ended) = watch::channel(false);
        let (ready, started) = oneshot::channel();
        let (report, result) = oneshot::channel();
        let end = move |outcome| {
            let _ = report.send(outcome);
            over.send_replace(true);
        };
        if causeway_host::simulation::is_active() {
            tokio::task::spawn_local(async move { end(run(config, ready, asked).await) });
        } else {
            let main = move || {
                let system = actix_rt::System::new();
                let outcome = system.block_on(run(config, ready, asked));
                // Ends the runtime and all remaining tasks before the result is reported.
                drop(system);
                end(outcome);
            };
            let spawned = thread::Builder::new().name("causeway-node".to_owned()).spawn(main);
            // The thread is not joined: `result` arrives when its work is done.
            drop(spawned.map_err(|error| Error::System { what: "thread", reason: error.to_string() })?);
        }
        match started.await {
            Ok(views) => Ok(Self { views, stop, ended, result }),
            Err(_) => match result.await {
                Ok(Err(error)) => Err(error),
                Ok(Ok(())) | Err(_) => Err(Error::ThreadEnded),
            },
        }
    }

    /// Administrator's token, if this start created it. It is not stored, so the caller has to show it now.
    #[must_use]
    pub fn first_token(&self) -> Option<String> {
        self.views.first_token.as_ref().map(|token| token.as_str().to_owned())
    }

    /// Address of the HTTP server.
    #[must_use]
    pub fn address(&self) -> SocketAddr {
        self.views.address
    }

    /// Raft group, as seen by this node.
    #[must_use]
    pub fn cluster(&self) -> &Group {
        &self.views.cluster
    }

    /// Status of the node's partitions.
    #[must_use]
    pub fn board(&self) -> &Arc<StatusBoard> {
        &self.views.board
    }

    /// Rates and totals of the node's streams.
    #[must_use]
    pub fn rates(&self) -> &Arc<RateHistory> {
        &self.views.rates
    }

    /// Clients of the registered instances.
    #[must_use]
    pub fn instances(&self) -> &Arc<ClientPool> {
        &self.views.instances
    }

    #[must_use]
    pub fn tasks(&self) -> &Tasks {
        &self.views.tasks
    }

    /// Returns when the node has ended, on request or by itself.
    pub async fn ended(&self) {
        let mut ended = self.ended.clone();
        // An error means that the thread is gone, so the node has ended too.
        let _ = ended.wait_for(|ended| *ended).await;
    }

    /// Stops the node: rejects API changes, waits for requests in flight within the configured grace period, stores the
    /// progress and closes the data directory. If the future is dropped, the node continues to stop by itself.
    ///
    /// # Errors
    /// Reason why the node had ended by itself, or the failure while stopping.
    pub async fn stop(self) -> Result<(), Error> {
        let Self { views, stop, ended: _, result } = self;
        drop(views);
        stop.send_replace(true);
        result.await.unwrap_or(Err(Error::ThreadEnded))
    }
}

/// Replaces the administrator's token of a stopped node; the old token becomes invalid. Meanwhile, the node takes part
/// in its cluster, but copies nothing and changes nothing else. A node that is to create a cluster does so here, and
/// its first start then creates no token.
///
/// # Errors
/// [`Error`], also if the directory is in use or contains no data of a node.
pub async fn replace_token(config: &NodeConfig) -> Result<Zeroizing<String>, Error> {
    let directory = &config.node.data_directory;
    if join::directory_state(directory)? == DirectoryState::Empty {
        return Err(Error::NoData { directory: directory.clone() });
    }
    let mut config = config.clone();
    let begun = begin::begin(&mut config).await?;
    let token = with_others(&begun, &config).await;
    let stopped = begun.group.stop().await;
    let token = token?;
    stopped?;
    Ok(token)
}

async fn with_others(begun: &begin::Begun, config: &NodeConfig) -> Result<Zeroizing<String>, Error> {
    let secrets = Arc::new(SecretStore::open(&config.node.data_directory)?);
    if begin::decides_alone(&begun.group) {
        first_start::found(&begun.group).await?;
    }
    begun.connect(config, begun.security(config)?, secrets, Arc::new(|_| Vec::new())).await?;
    Ok(tokio::try_join!(first_start::convert(&begun.group), first_start::put_token(&begun.group))?.1)
}

/// Runs a node from start to stop, on its own thread.
async fn run(config: NodeConfig, ready: oneshot::Sender<Views>, mut asked: watch::Receiver<bool>) -> Result<(), Error> {
    let mut assembly = Assembly::start(config).await?;
    let wanted = ready.send(assembly.views()).is_ok();
    let end = if wanted {
        tokio::select! {
            // The sender is dropped with the node, which also requests the end.
            _ = asked.wait_for(|asked| *asked) => Ok(()),
            error = assembly.failed() => Err(error),
        }
    } else {
        Ok(())
    };
    if let Err(error) = &end {
        tracing::error!(%error, "the node ends");
    }
    let stopped = assembly.stop().await;
    end.and(stopped)
}

fn random() -> Result<u64, Error> {
    getrandom::u64().map_err(|error| Error::System { what: "random bytes", reason: error.to_string() })
}
