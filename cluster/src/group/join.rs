//! Joining a cluster: a node presents a join token to any member, and stores the response in its data directory.
//!
//! Until its first start, the node gets the same id if it repeats the request with the same token, name and region. So
//! a crash between the two steps does no harm.

use std::path::Path;
use std::time::Duration;

use causeway_core::command::CURRENT_VERSION;
use causeway_core::error_code::ErrorCode;
use causeway_core::ids::NodeId;
use causeway_core::name::Name;
use causeway_core::node::NodeSpec;
use causeway_core::outcome::Refusal;
use causeway_storage::archive::{self, Interrupted, build_staged};
use causeway_storage::db::{self, DEFAULT_CACHE_BYTES, Db, Identity};
use causeway_storage::starts;

use super::rpc::{Answer, Joined, Request};
use crate::error::{Error, Fatal, code_of};
use crate::raft::settings::Start;
use crate::transport::{self, Caller, Security};

/// Reason why a node did not join. Its disk was not changed.
#[derive(Debug, thiserror::Error)]
pub enum JoinError {
    #[error("no response from {address}: {error}")]
    NoAnswer { address: String, error: transport::Error },
    #[error(transparent)]
    Refused(Refusal),
    #[error("the node at {address} has no data, and waits for a cluster itself")]
    Waiting { address: String },
    /// The cluster was unable to commit the request.
    #[error(transparent)]
    Cluster(#[from] Error),
}

impl JoinError {
    /// The error code that is shown to operators.
    #[must_use]
    pub fn code(&self) -> ErrorCode {
        match self {
            Self::NoAnswer { error, .. } => code_of(error),
            Self::Refused(refusal) => refusal.code(),
            Self::Waiting { .. } => ErrorCode::Unavailable,
            Self::Cluster(error) => error.code(),
        }
    }
}

/// Requests to join with a token, from the member at `address` (`host:port`).
pub async fn request_admission(
    address: &str,
    token: [u8; 32],
    spec: NodeSpec,
    security: Security,
    limit: Duration,
) -> Result<Joined, JoinError> {
    let names = (spec.name.clone(), spec.region.clone());
    request(address, names, &Request::Join { token, spec }, security, limit).await
}

async fn request(
    address: &str,
    (name, region): (Name, Name),
    request: &Request,
    security: Security,
    limit: Duration,
) -> Result<Joined, JoinError> {
    let identity =
        transport::Identity { cluster: None, node: NodeId(0), name, region, command_version: CURRENT_VERSION };
    let no_answer = |error| JoinError::NoAnswer { address: address.to_owned(), error };
    let caller = Caller::new(transport::Settings::default(), security, identity).map_err(no_answer)?;
    let answer = caller.request_at(address, None, request.encode()?, limit).await.map_err(no_answer)?;
    match Answer::decode(&answer.body)? {
        Answer::Joined(joined) => Ok(joined),
        Answer::NotJoined(refusal) => Err(JoinError::Refused(refusal)),
        Answer::Waiting { address } => Err(JoinError::Waiting { address }),
        Answer::Failed(failure) => Err(Error::from(failure).into()),
        other => Err(super::unexpected(other).into()),
    }
}

/// Requests a new id in place of the node with the same name, whose data was lost. The member is at `address`. With
/// TLS, this node's certificate proves its identity. Without, a join token is needed.
pub async fn request_replacement(
    address: &str,
    token: Option<[u8; 32]>,
    spec: NodeSpec,
    security: Security,
    limit: Duration,
) -> Result<Joined, JoinError> {
    let name = spec.name.clone();
    let region = spec.region.clone();
    request(address, (name, region), &Request::Replace { token, spec }, security, limit).await
}

/// Initialises an empty data directory for a node that has joined. Idempotent. Fails if the directory belongs to
/// another node.
pub fn prepare_member(directory: &Path, joined: &Joined) -> Result<(), Error> {
    let settings = db::Settings { directory: directory.into(), node: joined.node, cache_bytes: DEFAULT_CACHE_BYTES };
    let prepared = build_staged(&settings, |db| {
        db.set_others(&joined.others)?;
        db.bind_cluster(joined.cluster)
    });
    prepared.map_err(|error| Fatal::Storage(error).into())
}

/// Initialises an empty data directory for a node that will found a cluster. Fails if the directory belongs to another
/// node.
pub fn prepare_founder(directory: &Path, node: NodeId) -> Result<(), Error> {
    let settings = db::Settings { directory: directory.into(), node, cache_bytes: DEFAULT_CACHE_BYTES };
    Db::open(&settings).map(drop).map_err(|error| Fatal::Storage(error).into())
}

/// The other nodes received when this node joined. Opens the data directory temporarily.
pub fn stored_peers(directory: &Path, node: NodeId) -> Result<Vec<(NodeId, Name, String)>, Error> {
    let settings = db::Settings { directory: directory.into(), node, cache_bytes: DEFAULT_CACHE_BYTES };
    Db::open(&settings).and_then(|db| db.others()).map_err(|error| Fatal::Storage(error).into())
}

/// Start number of a node that founds a cluster on an empty directory.
pub const FIRST_START: u64 = starts::FIRST_START;

/// Increments the number of starts in a data directory, and returns it.
pub fn count_start(directory: &Path) -> Result<u64, Error> {
    starts::increment(directory).map_err(|error| Fatal::Storage(error).into())
}

/// Returns true if the node of a data directory has learnt that its cluster continues without it.
pub fn was_removed(directory: &Path, node: NodeId) -> Result<bool, Error> {
    Ok(causeway_storage::removed::read(directory, node).map_err(Fatal::Storage)?.is_some())
}

/// Kind of a data directory, which determines how its node starts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DirectoryState {
    /// Never used. The node has to found or join a cluster first.
    Empty,
    /// A replacement of its contents was interrupted, and has to be completed.
    Interrupted(Interrupted),
    /// Belongs to a node.
    Node {
        identity: Identity,
        /// Initialisation of the replica.
        start: Start,
    },
}

/// Determines the kind of a data directory without opening it.
pub fn directory_state(directory: &Path) -> Result<DirectoryState, Error> {
    let interrupted = archive::interrupted(directory).map_err(|error| Error::from(Fatal::Storage(error)))?;
    if let Some(interrupted) = interrupted {
        return Ok(DirectoryState::Interrupted(interrupted));
    }
    let identity = db::identity_of(directory).map_err(|error| Error::from(Fatal::Storage(error)))?;
    Ok(identity.map_or(DirectoryState::Empty, |identity| {
        // The directory of a founding node contains a cluster id only after its replica has stored a term, and then
        // this value is ignored.
        let start = match identity.cluster {
            Some(_) => Start::Join,
            None => Start::Found { voters: vec![identity.node] },
        };
        DirectoryState::Node { identity, start }
    }))
}
