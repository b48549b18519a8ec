//! Proposals of a starting node: the cluster id, the start of the node and the instances of its configuration before
//! anything runs, and the first token once everything runs.
//!
//! Each step checks the committed state first and can be repeated, so a crash in between loses nothing but the token.
//! The token is not stored. If it was committed and never shown, an operator has to replace it.

use std::time::Duration;

use causeway_admin::http::auth::{draw_token, token_hash};
use causeway_cluster::Group;
use causeway_core::command::{CURRENT_VERSION, Command};
use causeway_core::ids::{ClusterId, InstanceIdentity, NodeId};
use causeway_core::name::Name;
use causeway_core::node::NodeSpec;
use causeway_core::outcome::{Outcome, Refusal};
use causeway_runtime::debounce::Debounce;
use tokio::time::{Instant, sleep};
use zeroize::Zeroizing;

use crate::app::{Error, admin_token, file_instances, random};
use crate::config::{ClusterSection, InstanceConfig, NodeConfig, NodeSection};

/// Name of the token that a new cluster gets.
const FIRST_TOKEN: &str = "admin";

/// Timeout for proposals while there is no leader.
pub(super) const PROPOSAL_TIMEOUT: Duration = Duration::from_secs(30);

/// Time after which a pending proposal is logged.
const LONG: Duration = Duration::from_secs(10);

/// Interval between retries.
const PAUSE: Duration = Duration::from_millis(100);

/// Gives a new cluster its id and the latest version of the command set. A cluster in which a node has started keeps
/// its version, also if it was restored from a backup, and so does one that an older release has founded.
pub(super) async fn found(cluster: &Group) -> Result<(), Error> {
    let is_new = || cluster.view().highest_node == NodeId::default();
    if !is_new() || cluster.view().needs_conversion() {
        return Ok(());
    }
    let command = Command::Initialise { cluster: ClusterId(random()?) };
    match agree(cluster, "initialise the cluster", command, Some(PROPOSAL_TIMEOUT)).await {
        Ok(_) => tracing::info!("a new cluster begins"),
        Err(Proposal::Refused(_, Refusal::AlreadyInitialised)) => {}
        Err(error) => return Err(error.into()),
    }
    // Only now is the whole log certain to be applied.
    if is_new() {
        let command = Command::RaiseVersion { to: CURRENT_VERSION };
        agree(cluster, "initialise the cluster", command, Some(PROPOSAL_TIMEOUT)).await?;
    }
    Ok(())
}

/// Converts older data, and registers the start of this process, and the token and the instances of its configuration.
/// Without `time_limit`, retries until this is committed.
pub(super) async fn introduce(cluster: &Group, config: &NodeConfig, time_limit: Option<Duration>) -> Result<(), Error> {
    let NodeSection { name, region, .. } = config.node.clone();
    let address = config.cluster.as_ref().map(ClusterSection::address);
    let spec = NodeSpec { name, region, address, supports: CURRENT_VERSION };
    let token = config.node.admin_token_file.as_deref().map(admin_token::read).transpose()?;
    let explain = |error: &causeway_cluster::Error| cluster.explainer().explain(error);
    let start =
        until_committed("start the node", time_limit, explain, async || cluster.announce_start(spec.clone()).await);
    // Together, because the others may need this node's new address before they can convert its data.
    tokio::try_join!(convert(cluster), async { start.await.map_err(Error::from) })?;
    if let Some(token) = token {
        commit_token(cluster, &token, time_limit).await?;
    }
    for instance in &config.instances {
        register(cluster, instance, time_limit).await?;
    }
    file_instances::follow(cluster, config, time_limit).await;
    Ok(())
}

pub(super) async fn convert(cluster: &Group) -> Result<(), Error> {
    Ok(cluster.convert().await?)
}

/// Creates the first token if the cluster has none. Must be the last step of a start, because a later failure would
/// lose the token.
pub(super) async fn first_token(cluster: &Group) -> Result<Option<Zeroizing<String>>, Error> {
    if !cluster.view().tokens.is_empty() {
        return Ok(None);
    }
    put_token(cluster).await.map(Some)
}

/// Creates a token for the administrator. It replaces the previous token of that name.
pub(super) async fn put_token(cluster: &Group) -> Result<Zeroizing<String>, Error> {
    let token = draw_token().map_err(|error| Error::System { what: "random bytes", reason: error.to_string() })?;
    commit_token(cluster, &token, Some(PROPOSAL_TIMEOUT)).await?;
    Ok(token)
}

async fn commit_token(cluster: &Group, token: &str, time_limit: Option<Duration>) -> Result<(), Error> {
    let name = Name::new(FIRST_TOKEN).map_err(|error| Error::AdminToken { reason: error.to_string() })?;
    let command = Command::PutToken { name, hash: token_hash(token) };
    agree(cluster, "create the administrator's token", command, time_limit).await?;
    Ok(())
}

async fn register(cluster: &Group, instance: &InstanceConfig, time_limit: Option<Duration>) -> Result<(), Error> {
    let name = &instance.spec.name;
    if cluster.view().instances.contains_key(name) {
        return Ok(());
    }
    let identity = instance.identity.map_or_else(|| random().map(InstanceIdentity), Ok)?;
    let command = Command::put_instance(instance.spec.clone(), identity, None);
    match agree(cluster, "register an instance", command, time_limit).await {
        Ok(_) => tracing::info!(instance = %name, "instance registered from the configuration"),
        Err(Proposal::Refused(_, Refusal::InstanceExists(_))) => {}
        Err(error) => return Err(error.into()),
    }
    Ok(())
}

/// Reason why a proposal failed.
#[derive(Debug)]
pub(super) enum Proposal {
    Refused(&'static str, Refusal),
    Failed { error: causeway_cluster::Error, why: String },
}

impl From<Proposal> for Error {
    fn from(proposal: Proposal) -> Self {
        match proposal {
            Proposal::Refused(_, Refusal::NoSuchNode(node)) => Self::Removed { node },
            Proposal::Refused(action, refusal) => Self::Refused { action, refusal },
            // The reason of a temporary failure is not part of the error itself.
            Proposal::Failed { error, why } if error.is_temporary() => Self::Undecided { code: error.code(), why },
            Proposal::Failed { error, .. } => Self::Cluster(error),
        }
    }
}

pub(super) async fn agree(
    cluster: &Group,
    action: &'static str,
    command: Command,
    time_limit: Option<Duration>,
) -> Result<Outcome, Proposal> {
    let explain = |error: &causeway_cluster::Error| cluster.explainer().explain(error);
    until_committed(action, time_limit, explain, async || cluster.propose(command.clone()).await).await
}

/// Proposes until there is a result. Logs once, with the reason, if this takes long.
async fn until_committed(
    action: &'static str,
    time_limit: Option<Duration>,
    explain: impl Fn(&causeway_cluster::Error) -> String,
    propose: impl AsyncFn() -> Result<Outcome, causeway_cluster::Error>,
) -> Result<Outcome, Proposal> {
    let mut lasting = Debounce::from_now();
    let deadline = time_limit.map(|time_limit| Instant::now() + time_limit);
    loop {
        match propose().await {
            Ok(Outcome::Refused(refusal)) => return Err(Proposal::Refused(action, refusal)),
            Ok(outcome) => return Ok(outcome),
            Err(error) => {
                let too_late = deadline.is_some_and(|deadline| Instant::now() >= deadline);
                if !error.is_temporary() || too_late {
                    let why = explain(&error);
                    return Err(Proposal::Failed { error, why });
                }
                if lasting.see(LONG) {
                    tracing::warn!(
                        code = %error.code(), why = explain(&error), action,
                        "the start of this node is not committed yet; retrying. A majority of the \
                         voters has to run, this node has to reach one of the others, and they have to reach this one at \
                         its cluster.advertise: `causeway cluster nodes` shows the connections"
                    );
                } else {
                    tracing::debug!(%error, action, "not committed yet");
                }
                sleep(PAUSE).await;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use causeway_cluster::Error;
    use causeway_core::ids::NodeId;
    use causeway_test_support::captured::Lines;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn what_takes_long_to_be_committed_is_reported_once_with_its_code() {
        let (lines, begun) = (Lines::default(), Instant::now());
        let _listening = lines.listen();
        let tries = Cell::new(0);
        let propose = async || {
            tries.set(tries.get() + 1);
            if begun.elapsed() < LONG * 3 { Err(Error::NotLeader { leader: None }) } else { Ok(Outcome::Done) }
        };
        let explain = |_: &Error| "1 of 2 voters is out of reach: node-2".to_owned();
        until_committed("start the node", None, explain, propose).await.unwrap();
        assert!(tries.get() > 100, "it is tried again and again");
        let warned = lines.about("WARN");
        assert_eq!(warned.len(), 1, "{warned:?}");
        assert!(warned[0].contains("CWY-0502") && warned[0].contains("cluster.advertise"), "{warned:?}");
        assert!(warned[0].contains("out of reach: node-2"), "{warned:?}");
        let failing = async || Err(Error::NotLeader { leader: None });
        let failed = until_committed("start the node", Some(PAUSE), explain, failing).await.unwrap_err();
        let failed = crate::app::Error::from(failed);
        assert!(failed.to_string().contains("node-2") && failed.code().to_string() == "CWY-0502", "{failed}");
        let removed = crate::app::Error::from(Proposal::Refused("start the node", Refusal::NoSuchNode(NodeId(3))));
        assert!(removed.to_string().contains("causeway cluster rejoin --peer"), "{removed}");
        assert_eq!(removed.code().to_string(), "CWY-0115");
        until_committed("start the node", None, explain, async || Ok(Outcome::Done)).await.unwrap();
        assert_eq!(lines.about("WARN").len(), 1, "what is committed at once is not told");
    }
}
