//! Settings of a replica.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use causeway_core::ids::NodeId;

use super::message::IncomingLimit;
use super::reads;
use crate::error::Error;
use crate::settings_fault::SettingsFault;

const MAXIMUM_APPEND_BYTES: u64 = 1024 * 1024;
const MAXIMUM_APPLIED_AT_ONCE_BYTES: u64 = 4 * 1024 * 1024;
const MAXIMUM_APPENDS_IN_FLIGHT: usize = 64;

/// Settings of a replica. [`Settings::new`] has suitable defaults.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Settings {
    /// Data directory; created if missing.
    pub directory: PathBuf,
    /// Id of this node. Must not be 0, and must not be reused after the disk was lost.
    pub node: NodeId,
    /// Initialisation of an empty data directory. Ignored otherwise.
    pub start: Start,
    /// Duration of a Raft tick.
    pub tick: Duration,
    /// Ticks without a leader before a follower starts an election, or without a quorum before a leader steps down.
    pub election_ticks: u16,
    /// Ticks between heartbeats.
    pub heartbeat_ticks: u16,
    /// Number of applied entries between snapshots.
    pub snapshot_every_entries: u64,
    /// Size of applied entries between snapshots, if that is reached first. The log can be twice as large.
    pub snapshot_every_bytes: u64,
    /// Maximum time that a proposal waits for its outcome.
    pub proposal_timeout: Duration,
    /// Total size of waiting proposals, in bytes. Each counts as at least [`Settings::MINIMUM_PROPOSAL_BYTES`].
    pub queue_bytes: u32,
    /// Maximum size of an encoded command, in bytes.
    pub maximum_command_bytes: u32,
    /// Maximum time that [`crate::start`] waits for the only voter to become the leader.
    pub start_timeout: Duration,
    /// Page cache of the database, in bytes.
    pub cache_bytes: u64,
}

/// Initialisation of an empty data directory.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Start {
    /// Founds a new cluster. All of its voters need the same list of voters.
    Found {
        /// Initial voters, including this node.
        voters: Vec<NodeId>,
    },
    /// Joins an existing cluster: waits until its leader adds this node and sends it the state. Does not start
    /// elections before.
    Join,
}

impl Start {
    fn voters(&self) -> &[NodeId] {
        match self {
            Self::Found { voters } => voters,
            Self::Join => &[],
        }
    }
}

impl Settings {
    /// Minimum share of `queue_bytes` per waiting proposal, which also limits their number.
    pub const MINIMUM_PROPOSAL_BYTES: u32 = 4096;

    /// Settings of a node that founds a single-voter cluster.
    #[must_use]
    pub fn new(directory: impl Into<PathBuf>, node: NodeId) -> Self {
        Self {
            directory: directory.into(),
            node,
            start: Start::Found { voters: vec![node] },
            tick: Duration::from_millis(100),
            election_ticks: 7,
            heartbeat_ticks: 2,
            snapshot_every_entries: 10_000,
            snapshot_every_bytes: 4 * 1024 * 1024,
            proposal_timeout: Duration::from_secs(5),
            queue_bytes: 16 * 1024 * 1024,
            maximum_command_bytes: 4 * 1024 * 1024,
            start_timeout: Duration::from_secs(30),
            cache_bytes: causeway_storage::db::DEFAULT_CACHE_BYTES,
        }
    }

    /// Validates the settings. The error contains all faults at once.
    pub fn validate(&self) -> Result<(), Error> {
        let voters = self.start.voters();
        let unique: BTreeSet<NodeId> = voters.iter().copied().collect();
        let founds_without_itself = self.start != Start::Join && !voters.contains(&self.node);
        let rules = [
            ("node", self.node.0 == 0, "must not be 0"),
            ("start.voters", founds_without_itself, "must include this node"),
            ("start.voters", unique.contains(&NodeId(0)), "must not include node 0"),
            ("start.voters", unique.len() != voters.len(), "must not contain a node twice"),
            ("tick", self.tick < Duration::from_millis(1), "must be at least 1 ms"),
            ("heartbeat_ticks", self.heartbeat_ticks == 0, "must be at least 1"),
            ("election_ticks", self.election_ticks <= self.heartbeat_ticks, "must be greater than heartbeat_ticks"),
            ("snapshot_every_entries", self.snapshot_every_entries == 0, "must be at least 1"),
            ("snapshot_every_bytes", self.snapshot_every_bytes == 0, "must be at least 1"),
            ("queue_bytes", self.queue_bytes < self.maximum_command_bytes, "must be at least maximum_command_bytes"),
            ("queue_bytes", self.queue_bytes < Self::MINIMUM_PROPOSAL_BYTES, "must be at least 4096"),
            ("maximum_command_bytes", self.maximum_command_bytes == 0, "must be at least 1"),
            (
                "maximum_command_bytes",
                usize::try_from(self.maximum_command_bytes)
                    .map_or(true, |bytes| bytes > causeway_storage::codec::MAXIMUM_VALUE_BYTES / 2),
                "must be at most 32 MiB",
            ),
            ("cache_bytes", self.cache_bytes < 1024 * 1024, "must be at least 1 MiB"),
        ];
        let faults = SettingsFault::find(rules);
        if faults.is_empty() { Ok(()) } else { Err(Error::Settings { faults }) }
    }

    /// Maximum number of waiting proposals.
    pub(crate) fn queue_length(&self) -> usize {
        usize::try_from(self.queue_bytes / Self::MINIMUM_PROPOSAL_BYTES).unwrap_or(usize::MAX)
    }

    /// Capacity of the mailbox. The limits of the individual kinds add up, so that none can crowd out the others.
    pub(crate) fn mailbox_length(&self) -> usize {
        self.queue_length().saturating_add(IncomingLimit::MAXIMUM_MESSAGES).saturating_add(reads::MAXIMUM_WAITING)
    }

    /// Configuration of raft-rs. With its defaults, a leader without a quorum would stay in office, a returning node
    /// would force an election, each message would contain one entry, and the number of proposals would be unlimited.
    pub(crate) fn raft(&self, applied: u64) -> ::raft::Config {
        let uncommitted = u64::from(self.queue_bytes).max(MAXIMUM_APPEND_BYTES);
        let shortest = usize::from(self.election_ticks);
        let mut timeouts = shortest..shortest * 2;
        if causeway_host::simulation::is_active() {
            // raft-rs draws from a generator that no seed reaches, so each node gets a timeout of its own.
            let own = shortest + usize::try_from(self.node.0).unwrap_or_default();
            timeouts = own..own + 1;
        }
        ::raft::Config {
            id: self.node.0,
            election_tick: usize::from(self.election_ticks),
            min_election_tick: timeouts.start,
            max_election_tick: timeouts.end,
            heartbeat_tick: usize::from(self.heartbeat_ticks),
            applied,
            max_size_per_msg: MAXIMUM_APPEND_BYTES,
            max_inflight_msgs: MAXIMUM_APPENDS_IN_FLIGHT,
            check_quorum: true,
            pre_vote: true,
            max_uncommitted_size: uncommitted,
            max_committed_size_per_ready: MAXIMUM_APPLIED_AT_ONCE_BYTES,
            ..::raft::Config::default()
        }
    }
}

#[cfg(test)]
mod tests {
    use causeway_core::ids::NodeId;

    use super::{Settings, Start};
    use crate::error::Error;

    #[test]
    fn the_defaults_are_valid() {
        let settings = Settings::new("data", NodeId(1));
        settings.validate().unwrap();
        settings.raft(0).validate().unwrap();
    }

    #[test]
    fn all_problems_are_reported_at_once() {
        let start = Start::Found { voters: vec![NodeId(2), NodeId(2)] };
        let settings = Settings { start, election_ticks: 2, ..Settings::new("data", NodeId(1)) };
        let Err(Error::Settings { faults }) = settings.validate() else { panic!("accepted") };
        let names: Vec<_> = faults.iter().map(|fault| fault.setting).collect();
        assert_eq!(names, ["start.voters", "start.voters", "election_ticks"]);
    }

    #[test]
    fn a_joining_node_has_no_initial_voters() {
        Settings { start: Start::Join, ..Settings::new("data", NodeId(1)) }.validate().unwrap();
    }
}
