//! One replica: the Raft node with its log, the applied state, and the waiting proposals.
//!
//! Synchronous and without a clock: the owner drives it with ticks and turns. It blocks on disk writes, so it runs on a
//! dedicated thread. After an error it must not be used again.

use std::sync::Arc;
use std::thread::JoinHandle;

use ::raft::eraftpb::{Message, MessageType};
use ::raft::{RawNode, SnapshotStatus, StateRole};
use causeway_core::ids::NodeId;
use causeway_core::state::State;
use causeway_storage::raft_log::Position;
use causeway_storage::snapshot_file::{Membership, Snapshot};
use causeway_storage::{Db, db};

use super::disk::Disk;
use super::log_store::LogStore;
use super::membership::LastHeard;
use super::outbox::Outbox;
use super::proposals::{Proposals, Reply};
use super::reads::{Read, Reads};
use super::settings::Settings;
use super::transfer::Transfer;
use super::{logger, snapshot};
use crate::error::{Error, Fatal};
use crate::raft::routes::StoredRoutes;
use crate::status::{BarrierStats, RaftStatus, Role};

/// Interval for saving routes and commit index after a change, in ticks.
const SAVE_EVERY_TICKS: u64 = 10;

/// Number of election timeouts after which a silent leader is considered unknown. Only relevant for learners, because
/// voters start an election within two.
const SILENT_ELECTIONS: u64 = 3;

/// An encoded command to be proposed.
pub(crate) struct Proposal {
    pub(crate) data: Vec<u8>,
    /// Request id, also contained in `data`.
    pub(crate) request: u128,
    /// If set, the proposal is only accepted in this term.
    pub(crate) term: Option<u64>,
    pub(crate) reply: Reply,
}

pub(crate) struct Replica<D: Disk = Db> {
    pub(super) node: RawNode<LogStore<D>>,
    pub(super) outbox: Box<dyn Outbox>,
    pub(super) state: Arc<State>,
    /// True if `state` changed since the last [`Replica::take_view`].
    pub(super) changed: bool,
    pub(super) applied: Position,
    pub(super) membership: Membership,
    pub(super) proposals: Proposals,
    pub(super) reads: Reads,
    pub(super) transfer: Option<Transfer>,
    pub(super) heard: LastHeard,
    /// Tick at which the leader was last heard from.
    leader_heard: u64,
    /// True if a heartbeat was accepted since the start; see [`Replica::verify_confirmed`].
    heartbeat_taken: bool,
    pub(super) barriers: BarrierStats,
    /// Position of the latest snapshot. `applied_bytes` counts from there.
    pub(super) snapshot: Position,
    pub(super) applied_bytes: u64,
    pub(super) snapshot_every_entries: u64,
    pub(super) snapshot_every_bytes: u64,
    /// True if something other than progress was applied since routes and commit index were saved.
    pub(super) has_unsaved_changes: bool,
    routes: StoredRoutes,
    /// Index up to which the log is being compacted.
    pub(super) compact_to: u64,
    /// A large snapshot that another thread encodes.
    pub(super) encoding: Option<JoinHandle<Result<Snapshot, Fatal>>>,
    /// Number of ticks since the start.
    pub(super) ticks: u64,
    pub(super) election_ticks: u64,
    heartbeat_ticks: u64,
    accepted: u64,
    maximum_waiting: usize,
}

impl Replica {
    /// Opens the data directory and loads its contents.
    pub(crate) fn open(settings: &Settings, outbox: Box<dyn Outbox>) -> Result<Self, Fatal> {
        let disk = Db::open(&db::Settings {
            directory: settings.directory.clone(),
            node: settings.node,
            cache_bytes: settings.cache_bytes,
        })?;
        Self::load(settings, disk, outbox)
    }
}

impl<D: Disk> Replica<D> {
    /// Loads the latest snapshot. The first turns apply the rest of the log.
    pub(crate) fn load(settings: &Settings, disk: D, outbox: Box<dyn Outbox>) -> Result<Self, Fatal> {
        let (disk, base) = snapshot::choose(disk, &settings.start)?;
        let store = LogStore::new(disk, (base.position, base.membership.clone()));
        let node = RawNode::new(&settings.raft(base.position.index), store, &logger::logger())
            .map_err(|error| Fatal::Raft { action: "start", reason: error.to_string() })?;
        Ok(Self {
            node,
            outbox,
            state: Arc::new(base.state),
            changed: true,
            applied: base.position,
            membership: base.membership,
            proposals: Proposals::default(),
            reads: Reads::default(),
            transfer: None,
            heard: LastHeard::default(),
            leader_heard: 0,
            heartbeat_taken: false,
            barriers: BarrierStats::default(),
            snapshot: base.position,
            applied_bytes: 0,
            snapshot_every_entries: settings.snapshot_every_entries,
            snapshot_every_bytes: settings.snapshot_every_bytes,
            has_unsaved_changes: true,
            routes: StoredRoutes::default(),
            compact_to: 0,
            encoding: None,
            ticks: 0,
            election_ticks: settings.election_ticks.into(),
            heartbeat_ticks: settings.heartbeat_ticks.into(),
            accepted: 0,
            maximum_waiting: settings.queue_length(),
        })
    }

    /// Runs the first turn. The only voter elects itself immediately.
    pub(crate) fn begin(&mut self) -> Result<(), Fatal> {
        self.turn()?;
        if self.is_only_voter() {
            self.node.campaign().map_err(|error| Fatal::Raft { action: "campaign", reason: error.to_string() })?;
            self.turn()?;
        }
        Ok(())
    }

    /// Appends a command to the log. It becomes durable with the next turn, together with all others appended before.
    pub(crate) fn propose(&mut self, proposal: Proposal) {
        let Proposal { data, request, term, reply } = proposal;
        let other_term = term.is_some_and(|term| term != self.node.raft.term);
        let refusal = if self.node.raft.state != StateRole::Leader || other_term {
            Error::NotLeader { leader: self.leader() }
        } else if self.proposals.len() >= self.maximum_waiting {
            Error::Busy
        } else if let Err(error) = self.node.propose(Vec::new(), data) {
            // The only remaining reasons: too many uncommitted entries, or a leadership transfer in progress.
            tracing::debug!(%error, "proposal rejected");
            Error::Busy
        } else {
            self.accepted = self.accepted.saturating_add(1);
            return self.proposals.wait(self.node.raft.raft_log.last_index(), request, reply);
        };
        // The caller may have stopped waiting.
        let _ = reply.send(Err(refusal));
    }

    /// Processes a message of another member. Resulting actions are performed in the next turn.
    ///
    /// Besides the errors of a turn, fails with a damage error if the leader knows that this node has acknowledged more
    /// entries than its log contains. Its disk may have lost a vote as well.
    pub(crate) fn step(&mut self, mut message: Message) -> Result<(), Fatal> {
        if !self.verify_confirmed(&message)? {
            return Ok(());
        }
        // A snapshot and the entries after it cannot be written atomically, and an election must not start with unsaved
        // entries.
        if self.node.snap().is_some() || message.get_msg_type() == MessageType::MsgTimeoutNow {
            self.turn()?;
        }
        let from = message.from;
        if self.node.raft.prs().get(from).is_some() {
            self.heard.note(from, self.ticks);
        }
        if message.get_msg_type() == MessageType::MsgReadIndex {
            if self.node.raft.state != StateRole::Leader {
                // raft-rs would forward the request with the original sender, which other members reject: see
                // `message.rs`. The sender retries.
                return Ok(());
            }
            for question in message.mut_entries() {
                question.data = self.reads.make_unique(&question.data).into();
            }
        }
        let says_leader = matches!(
            message.get_msg_type(),
            MessageType::MsgAppend | MessageType::MsgHeartbeat | MessageType::MsgSnapshot
        );
        if let Err(error) = self.node.step(message) {
            // A response from a node that is not, or no longer, a member.
            tracing::debug!(%error, from, "message ignored");
        } else if says_leader && from == self.node.raft.leader_id {
            self.leader_heard = self.ticks;
        }
        Ok(())
    }

    /// Returns true if a message may be processed. The commit index in a heartbeat never exceeds what the receiver has
    /// acknowledged as durable in that term, so the first heartbeat shows whether the disk still has everything. Until
    /// then, entries are ignored: they would fill the gap and hide the loss. The leader sends them again after the
    /// heartbeat response.
    fn verify_confirmed(&mut self, message: &Message) -> Result<bool, Fatal> {
        if message.term < self.node.raft.term {
            return Ok(true);
        }
        match message.get_msg_type() {
            MessageType::MsgHeartbeat => {}
            MessageType::MsgAppend | MessageType::MsgSnapshot => return Ok(self.heartbeat_taken),
            _ => return Ok(true),
        }
        let last = self.node.raft.raft_log.last_index();
        if message.commit <= last {
            self.heartbeat_taken = true;
            return Ok(true);
        }
        if !self.node.raft.prs().conf().voters().contains(message.from) {
            // Only the heartbeat of a voter is proof.
            return Ok(false);
        }
        let reason = format!("it ends at entry {last}, but this node had acknowledged entry {}", message.commit);
        Err(causeway_storage::Error::Corrupt { place: "the log".to_owned(), reason }.into())
    }

    /// Closes the data directory, moves its database aside, and returns the error to report.
    pub(crate) fn quarantine(self, reason: &str) -> Fatal {
        self.node.raft.r.raft_log.store.into_disk().quarantine(reason).into()
    }

    /// Reports that a member is unreachable, so that appends in flight may be lost.
    ///
    /// If it is the leader, only the random part of the election timeout remains. A leader that is still alive keeps
    /// its office: its next heartbeat restarts the timeout, and voters that reach it refuse the pre-vote.
    pub(crate) fn unreachable(&mut self, node: NodeId) {
        self.node.report_unreachable(node.0);
        let raft = &mut self.node.raft;
        if raft.state == StateRole::Follower && raft.leader_id == node.0 {
            raft.election_elapsed = raft.election_elapsed.max(raft.election_timeout());
        }
    }

    /// Reports the result of sending a snapshot.
    pub(crate) fn snapshot_sent(&mut self, node: NodeId, arrived: bool) {
        self.node.report_snapshot(node.0, if arrived { SnapshotStatus::Finish } else { SnapshotStatus::Failure });
    }

    /// Adds a caller that waits for a linearizable read.
    pub(crate) fn read(&mut self, read: Read) {
        self.reads.wait(read);
    }

    /// Processes everything that Raft has ready. Replies are sent by [`Replica::answer`], after the view was taken.
    pub(crate) fn turn(&mut self) -> Result<(), Fatal> {
        self.begin_read();
        while self.node.has_ready() {
            self.process_ready()?;
            self.begin_read();
        }
        self.reads.applied(self.applied.index);
        if let Some(cluster) = self.state.cluster {
            self.node.mut_store().disk_mut().bind_cluster(cluster)?;
        }
        self.snapshot_if_due()
    }

    /// Advances Raft's time by one tick.
    pub(crate) fn tick(&mut self) -> Result<(), Fatal> {
        self.node.tick();
        self.proposals.forget_abandoned();
        self.reads.forget_abandoned();
        self.ticks = self.ticks.saturating_add(1);
        if let Some(context) = self.reads.overdue(self.ticks, self.heartbeat_ticks) {
            self.node.read_index(context);
        }
        self.turn()?;
        if self.has_unsaved_changes && self.ticks.is_multiple_of(SAVE_EVERY_TICKS) {
            self.routes.follow(self.node.mut_store().disk_mut(), &self.state.partitions)?;
            // The only voter commits its whole log again when it starts.
            if !self.is_only_voter() {
                self.keep_commit()?;
            }
            self.has_unsaved_changes = false;
        }
        Ok(self.routes.store_some(self.node.mut_store().disk_mut())?)
    }

    /// The state, if it changed since the last call.
    pub(crate) fn take_view(&mut self) -> Option<Arc<State>> {
        std::mem::take(&mut self.changed).then(|| Arc::clone(&self.state))
    }

    /// Sends the pending replies.
    pub(crate) fn answer(&mut self) {
        self.proposals.answer();
        self.reads.answer();
        self.settle_transfer();
    }

    /// Fails all callers, because the replica stops.
    pub(crate) fn fail_all(&mut self, error: &Error) {
        self.proposals.fail_all(error);
        self.reads.fail_all(error);
        if let Some(Transfer { reply, .. }) = self.transfer.take() {
            let _ = reply.send(Err(error.clone()));
        }
    }

    /// Returns true if this node is the only voter.
    pub(crate) fn is_only_voter(&self) -> bool {
        self.membership.voters_outgoing.is_empty() && self.membership.voters.as_slice() == [self.id()]
    }

    pub(super) fn id(&self) -> NodeId {
        NodeId(self.node.raft.id)
    }

    fn begin_read(&mut self) {
        if let Some(context) = self.reads.begin(self.ticks) {
            self.node.read_index(context);
        }
    }

    /// The current leader; none if it has been silent for too long. raft-rs would report it forever on a learner.
    pub(super) fn leader(&self) -> Option<NodeId> {
        let leader = Some(self.node.raft.leader_id).filter(|id| *id != ::raft::INVALID_ID).map(NodeId)?;
        let silent = self.ticks.saturating_sub(self.leader_heard);
        let known = leader == self.id() || silent <= self.election_ticks.saturating_mul(SILENT_ELECTIONS);
        known.then_some(leader)
    }

    pub(crate) fn status(&self) -> RaftStatus {
        let raft = &self.node.raft;
        let stored = self.node.store().disk();
        RaftStatus {
            role: match raft.state {
                StateRole::Leader => Role::Leader,
                StateRole::Candidate | StateRole::PreCandidate => Role::Candidate,
                StateRole::Follower => Role::Follower,
            },
            term: raft.term,
            leader: self.leader(),
            ready: raft.state == StateRole::Leader && self.applied.term == raft.term,
            member: self.membership.contains(self.id()),
            members: self.members(),
            committed: raft.raft_log.committed,
            applied: self.applied.index,
            snapshot: self.snapshot.index,
            last_index: raft.raft_log.last_index(),
            log_entries: stored.entries(),
            log_bytes: stored.bytes(),
            waiting: self.proposals.len(),
            waiting_reads: self.reads.len(),
            dropped_messages: 0,
            refused_messages: 0,
            proposals: self.accepted,
            barriers: self.barriers.clone(),
        }
    }
}

#[cfg(test)]
mod tests;
