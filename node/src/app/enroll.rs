//! Prepares an empty data directory for the first start of a node in a cluster, and replaces a lost or damaged one.
//!
//! If every node without data created a cluster, there would be as many clusters as nodes. With `[cluster]`, the
//! operator therefore decides which node creates the cluster and where the others join.

use std::os::unix::fs::DirBuilderExt as _;
use std::path::Path;
use std::time::Duration;

use causeway_admin::http::auth::token_hash;
use causeway_cluster::Joined;
use causeway_cluster::archive::{self, Interrupted, Purpose};
use causeway_cluster::group::join::{self, DirectoryState, JoinError};
use causeway_cluster::group::waiting::Waiting;
use causeway_cluster::liveness::LeaseTerms;
use causeway_cluster::restore::Salvaged;
use causeway_cluster::transport::Security;
use causeway_core::command::CURRENT_VERSION;
use causeway_core::ids::{ClusterId, NodeId};
use causeway_core::name::Name;
use causeway_core::node::NodeSpec;
use causeway_core::outcome::Refusal;
use causeway_runtime::secrets::SecretStore;
use tokio::time::{Instant, sleep};

use crate::app::begin::security;
use crate::app::{Error, unfinished};
use crate::config::{ClusterSection, NodeConfig};

/// Timeout for a member to admit the node.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);

/// Interval between requests to replace a node that may still be running.
const PAUSE: Duration = Duration::from_millis(500);

/// Maximum size of a backup that is read, in bytes: slightly more than the largest one that is written.
const MAXIMUM_BACKUP_BYTES: u64 = 260 * 1024 * 1024;

/// Result of preparing a data directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Enrolled {
    pub node: NodeId,
    /// None before the first start of the node that creates the cluster.
    pub cluster: Option<ClusterId>,
    /// True if nothing had to be done.
    pub already: bool,
}

/// Prepares the data directory of a node that creates a cluster when it runs. Repeating the call changes nothing.
///
/// # Errors
/// [`Error`]; nothing was changed.
pub fn found(config: &NodeConfig) -> Result<Enrolled, Error> {
    if config.cluster.is_none() {
        return Err(Error::Alone);
    }
    let directory = &config.node.data_directory;
    match join::directory_state(directory)? {
        DirectoryState::Empty => {
            join::prepare_founder(directory, config.node.id)?;
            Ok(Enrolled { node: config.node.id, cluster: None, already: false })
        }
        DirectoryState::Interrupted(found) => Err(unfinished(directory, found)),
        DirectoryState::Node { identity, .. } => match identity.cluster {
            None => Ok(Enrolled { node: identity.node, cluster: None, already: true }),
            Some(cluster) => Err(Error::InUse {
                directory: directory.clone(),
                what: format!("it is node {} of cluster {cluster}", identity.node),
            }),
        },
    }
}

/// Tells nodes that ask to join that this one has no data either. Only for an empty data directory.
///
/// # Errors
/// [`Error`] if the certificates or the address cannot be used.
pub async fn wait(config: &NodeConfig) -> Result<Waiting, Error> {
    let Some(section) = &config.cluster else { return Err(Error::Alone) };
    Ok(Waiting::listen(section.listen, node_spec(config, section), security(section, config)?).await?)
}

/// Joins a cluster: sends a join token to the member at `address` and prepares the data directory of the admitted node.
/// Without a token, repeating the call changes nothing. With a token, a directory that already belongs to a node is
/// rejected, because its cluster may have been created anew since.
///
/// # Errors
/// [`Error`]; the directory was not changed. An accepted token admits the same node again until its first start.
pub async fn join(config: &NodeConfig, address: &str, token: &str) -> Result<Enrolled, Error> {
    let Some(section) = &config.cluster else { return Err(Error::Alone) };
    let directory = &config.node.data_directory;
    match join::directory_state(directory)? {
        DirectoryState::Empty => {}
        DirectoryState::Interrupted(found) => return Err(unfinished(directory, found)),
        DirectoryState::Node { identity, .. } => {
            let Some(cluster) = identity.cluster else {
                let what = format!("it is node {}, which founds a cluster when it is run", identity.node);
                return Err(Error::InUse { directory: directory.clone(), what });
            };
            if !token.is_empty() {
                let what = format!("it is node {} of cluster {cluster}; a token is for an empty one", identity.node);
                return Err(Error::InUse { directory: directory.clone(), what });
            }
            return Ok(Enrolled { node: identity.node, cluster: Some(cluster), already: true });
        }
    }
    if token.is_empty() {
        return Err(Error::NoJoinToken);
    }
    let spec = node_spec(config, section);
    let reported =
        join::request_admission(address, token_hash(token), spec, security(section, config)?, REQUEST_TIMEOUT).await?;
    settle(directory, &reported)?;
    Ok(Enrolled { node: reported.node, cluster: Some(reported.cluster), already: false })
}

/// Replaces a node whose data is lost or damaged: the node keeps its name and gets a new id. The rest of its data is
/// kept in a subfolder of the data directory. The node proves its name with its certificate or, without TLS, with the
/// join token. If the name was removed from the cluster, the token admits the node as a new one. This is rejected if
/// the directory contains data of a node that the cluster may still know by another name.
///
/// # Errors
/// [`Error`]; nothing is changed here before the cluster has committed the replacement.
pub async fn rejoin(config: &NodeConfig, address: &str, token: &str) -> Result<Enrolled, Error> {
    let Some(section) = &config.cluster else { return Err(Error::Alone) };
    let directory = &config.node.data_directory;
    // Checked before the proposal, because the cluster replaces the old node at once.
    causeway_cluster::is_free(directory).map_err(storage)?;
    let reported = replaced(config, section, address, token).await?;
    causeway_cluster::archive_data(directory, Purpose::Rejoin).map_err(storage)?;
    settle(directory, &reported)?;
    archive::finish(directory).map_err(storage)?;
    Ok(Enrolled { node: reported.node, cluster: Some(reported.cluster), already: false })
}

/// Requests the replacement. Retries while the old node counts as alive, because a node that has just crashed does so
/// until its lease expires.
async fn replaced(config: &NodeConfig, section: &ClusterSection, at: &str, token: &str) -> Result<Joined, Error> {
    let security = security(section, config)?;
    let plain = matches!(security, Security::Plain);
    if plain && token.is_empty() {
        return Err(Error::NoJoinToken);
    }
    let given = (!token.is_empty()).then(|| token_hash(token));
    let shown = given.filter(|_| plain);
    let deadline = Instant::now() + LeaseTerms::default().down_after().saturating_mul(2);
    loop {
        let spec = node_spec(config, section);
        match (join::request_replacement(at, shown, spec.clone(), security.clone(), REQUEST_TIMEOUT).await, given) {
            (Err(JoinError::Refused(Refusal::NodeAlive(_))), _) if Instant::now() < deadline => sleep(PAUSE).await,
            (Err(JoinError::Refused(Refusal::NoNodeToReplace(name))), Some(token)) => {
                let directory = &config.node.data_directory;
                if let Some((node, known)) = other_name(directory, &name) {
                    return Err(Error::OtherName { directory: directory.clone(), node, known, name });
                }
                return Ok(join::request_admission(at, token, spec, security, REQUEST_TIMEOUT).await?);
            }
            (answered, _) => return Ok(answered?),
        }
    }
}

/// Id and name of the node that a directory belongs to, if its name is not `name`. None if the data cannot be read.
fn other_name(directory: &Path, name: &Name) -> Option<(NodeId, Name)> {
    let DirectoryState::Node { identity, .. } = join::directory_state(directory).ok()? else { return None };
    let salvaged = causeway_cluster::restore::salvage(directory, identity.node).ok()?;
    let (state, _) = causeway_cluster::restore::verify(&salvaged.held).ok()?;
    let known = &state.nodes.get(&identity.node)?.name;
    (known != name).then(|| (identity.node, known.clone()))
}

/// Restores a backup into an empty data directory. The node becomes the only one of a cluster that starts anew.
/// Also returns the names of all who have a token or an access key in it.
///
/// # Errors
/// [`Error`]; nothing was changed.
pub fn restore(config: &NodeConfig, backup: &Path) -> Result<(Enrolled, Vec<Name>), Error> {
    let directory = &config.node.data_directory;
    match join::directory_state(directory)? {
        DirectoryState::Empty => {}
        DirectoryState::Interrupted(found) => return Err(unfinished(directory, found)),
        DirectoryState::Node { identity, .. } => {
            return Err(Error::InUse { directory: directory.clone(), what: format!("it is node {}", identity.node) });
        }
    }
    let bytes = read_backup(backup).map_err(|reason| Error::Backup { path: backup.to_owned(), reason })?;
    let held = causeway_cluster::restore::read(&bytes, backup)?;
    let (state, _) = causeway_cluster::restore::verify(&held)?;
    let restored = causeway_cluster::restore::restore(directory, &held)?;
    let users = state.users.values().filter(|user| user.token.is_some() || !user.access_keys.is_empty());
    let holders = state.tokens.keys().chain(users.map(|user| &user.spec.name)).cloned().collect();
    Ok((Enrolled { node: restored.node, cluster: Some(restored.cluster), already: false }, holders))
}

/// Starts a cluster anew from the data of a stopped node, which becomes its only node. The original data is kept in a
/// subfolder. Repeating the call completes an interrupted one. Rejects the only voter of a cluster, which can simply
/// run: another new start would exclude nodes that have joined since.
///
/// # Errors
/// [`Error`]; the original data is in the directory or in the subfolder.
pub fn recover(config: &NodeConfig) -> Result<Enrolled, Error> {
    let directory = &config.node.data_directory;
    let held = match join::directory_state(directory)? {
        DirectoryState::Empty => return Err(Error::NoData { directory: directory.clone() }),
        DirectoryState::Node { identity, .. } => {
            // Read before anything is moved, so that unreadable data stays where it is.
            let Salvaged { held, only_voter } = salvage(directory, identity.node)?;
            if only_voter && !join::was_removed(directory, identity.node)? {
                let (name, kept) = (config.node.name.clone(), kept(directory));
                return Err(Error::OnlyVoter { directory: directory.clone(), name, node: identity.node, kept });
            }
            causeway_cluster::archive_data(directory, Purpose::Recover).map_err(storage)?;
            held
        }
        DirectoryState::Interrupted(Interrupted { kept, .. }) => {
            causeway_cluster::archive_data(directory, Purpose::Recover).map_err(storage)?;
            let DirectoryState::Node { identity, .. } = join::directory_state(&kept)? else {
                return Err(Error::NoData { directory: kept });
            };
            salvage(&kept, identity.node)?.held
        }
    };
    let restored = causeway_cluster::restore::restore(directory, &held)?;
    archive::finish(directory).map_err(storage)?;
    Ok(Enrolled { node: restored.node, cluster: Some(restored.cluster), already: false })
}

fn salvage(directory: &Path, node: NodeId) -> Result<Salvaged, Error> {
    let salvaged = causeway_cluster::restore::salvage(directory, node)?;
    causeway_cluster::restore::verify(&salvaged.held)?;
    Ok(salvaged)
}

/// Names of the subfolders with earlier contents of a directory, to be shown to the operator.
fn kept(directory: &Path) -> Vec<String> {
    let entries = std::fs::read_dir(directory).into_iter().flatten().flatten();
    let mut kept: Vec<String> = entries
        .map(|entry| entry.file_name().to_string_lossy().into_owned())
        .filter(|name| name.starts_with("lost-"))
        .collect();
    kept.sort_unstable();
    kept
}

fn node_spec(config: &NodeConfig, section: &ClusterSection) -> NodeSpec {
    let (name, region) = (config.node.name.clone(), config.node.region.clone());
    NodeSpec { name, region, address: Some(section.address()), supports: CURRENT_VERSION }
}

fn settle(directory: &Path, reported: &Joined) -> Result<(), Error> {
    let created = std::fs::DirBuilder::new().recursive(true).mode(0o700).create(directory);
    created.map_err(|error| Error::InUse { directory: directory.to_owned(), what: error.to_string() })?;
    // The node's data is written last, so a directory that contains it is complete.
    SecretStore::adopt(directory, &reported.shared_data.0)?;
    join::prepare_member(directory, reported)?;
    Ok(())
}

fn read_backup(path: &Path) -> Result<Vec<u8>, String> {
    use std::io::Read as _;
    let file = std::fs::File::open(path).map_err(|error| error.to_string())?;
    let mut bytes = Vec::new();
    file.take(MAXIMUM_BACKUP_BYTES).read_to_end(&mut bytes).map_err(|error| error.to_string())?;
    Ok(bytes)
}

fn storage(error: causeway_cluster::StorageError) -> Error {
    causeway_cluster::Error::from(causeway_cluster::Fatal::Storage(error)).into()
}

#[cfg(test)]
mod tests {
    use causeway_cluster::{Group, MemberChange, Settings, Start};
    use causeway_core::command::Command;
    use causeway_core::ids::Timestamp;
    use causeway_core::node::{JoinToken, MemberRole, ProcessId};

    use super::*;
    use crate::app::Node;
    use crate::app::begin::begin;
    use crate::config::NodeSection;

    /// Configuration of a cluster member on loopback.
    fn member(directory: &Path, name: &str) -> NodeConfig {
        let mut config = NodeConfig::with_data_directory(directory).unwrap();
        config.node.name = Name::new(name).unwrap();
        config.http.listen = "127.0.0.1:0".parse().unwrap();
        let listen = std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
        config.cluster = Some(ClusterSection { listen, advertise: None, tls: None });
        config
    }

    /// Commits join tokens, each for one learner.
    async fn permit(node: &Node, tokens: impl IntoIterator<Item = &str>) {
        for token in tokens {
            let permits = JoinToken { role: MemberRole::Learner, expires_at: Timestamp(i64::MAX) };
            let command = Command::IssueJoinToken { hash: token_hash(token), token: permits };
            node.cluster().propose(command).await.unwrap();
        }
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_node_without_its_data_is_told_of_rejoin_which_needs_a_token_where_its_name_was_removed() {
        let (first, second) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let one = member(first.path(), "node-1");
        found(&one).unwrap();
        let node = Node::start(one.clone()).await.unwrap();
        let at = one.cluster.as_ref().unwrap().address();
        permit(&node, ["cwy_a", "cwy_b"]).await;
        let mut two = member(second.path(), "node-2");
        let Err(empty) = begin(&mut two).await else { panic!("it founds a cluster of its own") };
        assert_eq!(empty.code().to_string(), "CWY-0505");
        assert!(empty.to_string().contains("`causeway cluster rejoin --peer HOST:PORT"), "{empty}");
        let twin = NodeConfig { node: NodeSection { name: one.node.name.clone(), ..two.node.clone() }, ..two.clone() };
        let taken = join(&twin, &at, "cwy_a").await.unwrap_err();
        assert_eq!(taken.code().to_string(), "CWY-0103");
        assert!(taken.to_string().contains("`causeway cluster rejoin --peer HOST:PORT"), "{taken}");

        assert!(matches!(rejoin(&two, &at, "").await, Err(Error::NoJoinToken)));
        // No node has this name, so the token admits it as a new one.
        let enrolled = rejoin(&two, &at, "cwy_a").await.unwrap();
        assert_eq!((enrolled.node, node.cluster().view().nodes.len()), (NodeId(2), 2));
        node.cluster().propose(Command::RemoveNode { node: NodeId(2) }).await.unwrap();
        // The directory now contains the data of a removed node.
        let again = rejoin(&two, &at, "cwy_b").await.unwrap();
        assert_eq!(again.node, NodeId(3));
        assert!(second.path().join("lost-1").is_dir(), "what it held is kept");
        node.stop().await.unwrap();
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_node_whose_name_was_changed_does_not_come_back_as_a_second_one() {
        let (first, second) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let one = member(first.path(), "node-1");
        found(&one).unwrap();
        let node = Node::start(one.clone()).await.unwrap();
        let at = one.cluster.as_ref().unwrap().address();
        permit(&node, ["cwy_a", "cwy_b"]).await;
        let mut two = member(second.path(), "node-2");
        let id = join(&two, &at, "cwy_a").await.unwrap().node;
        let running = Node::start(two.clone()).await.unwrap();
        let started = async {
            while running.cluster().view().nodes.get(&id).is_none_or(|node| node.starts == 0) {
                sleep(Duration::from_millis(20)).await;
            }
        };
        tokio::time::timeout(Duration::from_secs(20), started).await.expect("it takes part");
        running.stop().await.unwrap();

        two.node.name = Name::new("node-b").unwrap();
        let refused = rejoin(&two, &at, "cwy_b").await.unwrap_err();
        assert!(matches!(&refused, Error::OtherName { node, .. } if *node == id), "{refused}");
        assert!(refused.to_string().contains("set node.name back to node-2"), "{refused}");
        assert_eq!(node.cluster().view().nodes.len(), 2, "nothing was changed");
        assert!(!second.path().join("lost-1").exists(), "nothing was changed here either");
        two.node.name = Name::new("node-2").unwrap();
        Node::start(two).await.unwrap().stop().await.unwrap();
        node.stop().await.unwrap();
    }

    async fn founded(directory: &Path) {
        let node = NodeId(1);
        let settings = Settings { start: Start::Found { voters: vec![node] }, ..Settings::new(directory, node) };
        let group = Group::start(settings, ProcessId(1)).await.unwrap();
        group.propose(Command::Initialise { cluster: ClusterId(9) }).await.unwrap();
        group.stop().await.unwrap();
    }

    /// Simulates a crash after each number of moved parts.
    #[tokio::test(flavor = "multi_thread")]
    async fn a_recovery_that_was_interrupted_names_the_command_that_finishes_it() {
        for moved in 0..=3 {
            let directory = tempfile::tempdir().unwrap();
            let at = directory.path();
            founded(at).await;
            let kept = causeway_cluster::archive_data(at, Purpose::Recover).unwrap().unwrap();
            for part in ["database", "snapshots", "IDENTITY"].into_iter().skip(moved) {
                std::fs::rename(kept.join(part), at.join(part)).unwrap();
            }
            let mut config = NodeConfig::with_data_directory(at).unwrap();
            let Err(refused) = begin(&mut config).await else { panic!("it runs on what is left") };
            assert_eq!(refused.code().to_string(), "CWY-0505");
            assert!(refused.to_string().contains("causeway cluster recover --others-are-gone"), "{refused}");
            let restoring = restore(&config, Path::new("backup"));
            assert!(matches!(restoring, Err(Error::Unfinished { .. })), "{restoring:?}");
            let enrolled = recover(&config).unwrap();
            assert_eq!(enrolled.cluster, Some(ClusterId(9)));
            config.node.id = enrolled.node;
            let begun = begin(&mut config).await.unwrap();
            assert_eq!(begun.group.view().cluster, Some(ClusterId(9)));
            if moved > 0 {
                // A second recovery would exclude this learner.
                let joined = MemberChange::AddLearner(NodeId(enrolled.node.0 + 1));
                begun.group.change_member(joined).await.unwrap();
            }
            begun.group.stop().await.unwrap();
            let again = recover(&config).unwrap_err();
            assert!(matches!(&again, Error::OnlyVoter { node, .. } if *node == enrolled.node), "{again}");
            assert!(again.to_string().contains("lost-1") && again.to_string().contains("`causeway run`"), "{again}");
            let mut config = member(at, "node-1");
            assert!(begin(&mut config).await.unwrap().group.stop().await.is_ok(), "nothing was changed");
        }
    }
}
