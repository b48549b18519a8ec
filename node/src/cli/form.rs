//! `causeway cluster form`: prepares a data directory without an operator. A platform runs it before every start.
//!
//! | data directory | peers | result |
//! |---|---|---|
//! | of a node | not asked | nothing to do |
//! | empty | one has a cluster that knows this name | rejoins with a new id |
//! | empty | one has a cluster that does not | joins, with a join token from that peer's API |
//! | empty | all respond that they are empty too | the founder founds the cluster; the others wait for it |
//! | empty | anything else | waits |
//!
//! An unreachable peer may hold a cluster, so silence never leads to a new one.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::time::Duration;

use causeway_api::{IssueJoinToken, JoinTokenAnswer};
use causeway_cluster::archive::{Interrupted, Purpose};
use causeway_cluster::group::join::{DirectoryState, JoinError, directory_state};
use causeway_core::error_code::ErrorCode;
use causeway_core::node::MemberRole;
use causeway_core::outcome::Refusal;
use causeway_runtime::secrets::KEY_FILE;
use tokio::time::{sleep, timeout};
use zeroize::Zeroizing;

use crate::app::enroll::{self, Enrolled};
use crate::app::{Error, admin_token};
use crate::cli::args::Shared;
use crate::cli::args::cluster::FormArguments;
use crate::cli::enroll::{failed, verify, with_config};
use crate::cli::exit::{Exit, Failure};
use crate::cli::http::{Api, TlsFiles};
use crate::cli::interrupt;
use crate::cli::screen::Screen;
use crate::config::NodeConfig;

/// Interval between rounds of requests to the peers.
const PAUSE: Duration = Duration::from_secs(1);

/// Validity of a join token, which is used at once. Unused ones must not reach the cluster's limit.
const JOIN_TOKEN_SECONDS: u64 = 60;

/// Executes the command.
pub fn form(arguments: &FormArguments, shared: &Shared, screen: &mut Screen) -> Exit {
    with_config(arguments.config.as_deref(), screen, |config, screen| {
        let former = Former::new(arguments, shared, config)?;
        let directory = &config.node.data_directory;
        protect_key(directory)?;
        let is_empty = match directory_state(directory).map_err(|error| failed(error.into()))? {
            DirectoryState::Empty => true,
            DirectoryState::Interrupted(Interrupted { purpose: Purpose::Rejoin, .. }) => false,
            // The start of the node names the command that completes a recovery.
            DirectoryState::Interrupted(_) | DirectoryState::Node { .. } => {
                screen.line(format!("{} has its data; nothing to do", config.node.name));
                return Ok(());
            }
        };
        let limit = Duration::from_secs(arguments.timeout_seconds);
        let runtime = interrupt::runtime()?;
        let formed = runtime.block_on(former.within(limit, is_empty, screen));
        // A request for a join token may still block a thread.
        runtime.shutdown_background();
        formed
    })
}

/// Removes the access that Kubernetes gives to a pod's `fsGroup` at each mount. The node would refuse the key.
fn protect_key(directory: &Path) -> Result<(), Failure> {
    let key = directory.join(KEY_FILE);
    if !fs::symlink_metadata(&key).is_ok_and(|file| file.is_file() && file.permissions().mode() & 0o070 != 0) {
        return Ok(());
    }
    let refused = |error| Failure::new(ErrorCode::DataDirectory, format!("{}: {error}", key.display()));
    fs::set_permissions(&key, fs::Permissions::from_mode(0o600)).map_err(refused)
}

/// Result of asking a peer.
enum Reply {
    Admitted(Enrolled),
    /// The peer has no data either.
    Empty,
    /// The reason why it is none of the two.
    Unknown(String),
}

struct Former<'a> {
    config: &'a NodeConfig,
    /// Cluster addresses of the other nodes.
    peers: Vec<&'a str>,
    is_founder: bool,
    token: Zeroizing<String>,
    files: TlsFiles,
}

impl<'a> Former<'a> {
    fn new(arguments: &'a FormArguments, shared: &Shared, config: &'a NodeConfig) -> Result<Self, Failure> {
        arguments.peers.iter().try_for_each(|peer| verify(peer))?;
        let secured = config.cluster.as_ref().and_then(|cluster| Some((cluster.address(), cluster.tls.as_ref()?)));
        let (Some((own, tls)), Some(token), Some(_)) = (secured, &config.node.admin_token_file, &config.http.tls)
        else {
            let why = "cluster form needs cluster.listen, certificates in [cluster] and [http], and \
                       node.admin_token_file; set them in the configuration";
            return Err(Failure::new(ErrorCode::InvalidConfiguration, why));
        };
        let authorities = shared.ca_file.clone().unwrap_or_else(|| tls.certificate_authority_file.clone());
        Ok(Self {
            config,
            peers: arguments.peers.iter().map(String::as_str).filter(|peer| *peer != own).collect(),
            is_founder: arguments.founder.as_deref() == Some(config.node.name.as_str()),
            token: admin_token::read(token).map_err(failed)?,
            files: TlsFiles { authorities: Some(authorities), user: None },
        })
    }

    /// Waits for a place in a cluster until a signal or the time limit.
    async fn within(&self, limit: Duration, is_empty: bool, screen: &mut Screen) -> Result<(), Failure> {
        let mut signals = interrupt::signals()?;
        let waiting = if is_empty { Some(enroll::wait(self.config).await.map_err(failed)?) } else { None };
        let stopped = || Failure::new(ErrorCode::TimedOut, "this node has no cluster yet; run the command again");
        let formed = tokio::select! {
            formed = timeout(limit, self.rounds(is_empty, screen)) => formed.unwrap_or_else(|_| Err(stopped())),
            () = signals.asked() => Err(stopped().exit(Exit::Interrupted)),
        };
        if let Some(waiting) = waiting {
            waiting.stop().await;
        }
        formed
    }

    async fn rounds(&self, is_empty: bool, screen: &mut Screen) -> Result<(), Failure> {
        let name = &self.config.node.name;
        let mut shown = Vec::new();
        loop {
            let mut obstacles = Vec::new();
            for peer in &self.peers {
                match self.ask(peer).await? {
                    Reply::Admitted(Enrolled { node, .. }) => {
                        screen.line(format!("{name} is now node {node} of the cluster of {peer}"));
                        return Ok(());
                    }
                    Reply::Empty => {}
                    Reply::Unknown(why) => obstacles.push(format!("waiting for {peer}: {why}")),
                }
            }
            if obstacles.is_empty() && is_empty && self.is_founder {
                enroll::found(self.config).map_err(failed)?;
                screen.line(format!("no node has data: {name} founds a new cluster"));
                return Ok(());
            }
            if obstacles.is_empty() {
                obstacles.push("no node has data: waiting for the founder".to_owned());
            }
            obstacles.iter().filter(|line| !shown.contains(*line)).for_each(|line| screen.line(line));
            shown = obstacles;
            sleep(PAUSE).await;
        }
    }

    /// Fails only if waiting cannot help.
    async fn ask(&self, peer: &str) -> Result<Reply, Failure> {
        let mut admitted = enroll::rejoin(self.config, peer, "").await;
        if let Err(Error::NotJoined(JoinError::Refused(Refusal::NoNodeToReplace(_)))) = admitted {
            match self.join_token(peer).await {
                Ok(token) => admitted = enroll::rejoin(self.config, peer, &token).await,
                Err(failure) => return Ok(Reply::Unknown(failure.to_string())),
            }
        }
        match admitted {
            Ok(enrolled) => Ok(Reply::Admitted(enrolled)),
            // An outdated DNS record can lead to another node, whose response says nothing about this peer.
            Err(Error::NotJoined(JoinError::Waiting { address })) if address == peer => Ok(Reply::Empty),
            Err(Error::NotJoined(error)) => Ok(Reply::Unknown(error.to_string())),
            Err(error) => Err(failed(error)),
        }
    }

    /// Requests a join token from the API of a peer, which has the same port as this node's.
    async fn join_token(&self, peer: &str) -> Result<Zeroizing<String>, Failure> {
        let host = peer.rsplit_once(':').map_or(peer, |(host, _)| host);
        let address = format!("https://{host}:{}", self.config.http.listen.port());
        let api = Api::new(&address, &self.files, Some(self.token.clone()))?;
        let request = move || {
            let body = IssueJoinToken { role: MemberRole::Voter, valid_seconds: JOIN_TOKEN_SECONDS };
            let answer = api.post("/v1/cluster/join-tokens", Some(&body))?;
            Ok(Zeroizing::new(api.read::<JoinTokenAnswer>(&answer)?.token))
        };
        let answered = tokio::task::spawn_blocking(request).await;
        answered.unwrap_or_else(|error| Err(Failure::new(ErrorCode::Internal, error.to_string())))
    }
}
