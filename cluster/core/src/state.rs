//! Replicated state, and how each command changes it.
//!
//! [`State::apply`] is deterministic: it depends only on the state, the index of the log entry and the envelope. A
//! rejected command is an [`Outcome`], never an error. Replicas that apply the same log have equal states.
//!
//! Each file has one family of commands: [`instance`], [`broker`], [`stream`], [`link`], [`operation`], [`network`],
//! [`partition`], [`source_queue`], [`progress`], [`group_offset`], [`node`], [`user`], [`secrets`], [`site`].
//! Links that share topics are in [`topology`], [`reconnect`] and [`refill`].
//! The protection that links have by default is in [`link_defaults`].
//! Deadlines and aborts are in [`ending`], deleted topics and retired brokers in [`chores`].
//! The stored form is in [`snapshot`].

mod broker;
mod catalog;
mod chores;
mod dead_letters;
mod ending;
mod foreign_events;
mod group_offset;
mod instance;
mod link;
mod link_defaults;
mod network;
mod node;
mod operation;
mod partition;
mod primary;
mod progress;
mod reader;
mod reconnect;
mod refill;
pub mod restore;
mod secrets;
mod site;
mod snapshot;
mod source_queue;
mod stream;
mod stream_names;
mod topic_move;
mod topology;
mod user;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

pub use self::foreign_events::ForeignEvents;
use self::stream_names::StreamNames;
use crate::audit::Trail;
use crate::bus::{Catalog, EventStreamSpec, Reader, ReaderId, Stored};
use crate::command::{Command, Envelope};
use crate::extension::extensions;
use crate::ids::{ClusterId, LinkId, NodeId, SealingKeyId, StreamId, Timestamp};
use crate::instance::Instance;
use crate::link::Link;
use crate::name::Name;
use crate::network::Network;
use crate::node::{JoinToken, Node};
use crate::operation::StopCause;
use crate::outcome::{Outcome, Refusal};
use crate::partition::{Partition, PartitionId};
use crate::session::SignOuts;
use crate::shared_map::SharedMap;
use crate::site::Site;
use crate::stream::{DesiredState, Stream};
use crate::topic::Endpoint;
use crate::user::User;

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct State {
    /// None before initialisation.
    pub cluster: Option<ClusterId>,
    pub nodes: BTreeMap<NodeId, Node>,
    pub instances: BTreeMap<Name, Instance>,
    pub streams: SharedMap<Name, Stream>,
    #[serde(skip)]
    pub stream_names: StreamNames,
    pub partitions: SharedMap<PartitionId, Partition>,
    /// SHA-256 of API tokens, by name. They grant all permissions.
    pub tokens: BTreeMap<Name, [u8; 32]>,
    /// Join tokens by their SHA-256. Kept until the admitted node has started.
    pub join_tokens: BTreeMap<[u8; 32], JoinToken>,
    /// Highest node id ever assigned. The next node gets the following one.
    pub highest_node: NodeId,
    /// Latest version of the command set that may be proposed. Every node supports it.
    pub cluster_version: u16,
    pub users: BTreeMap<Name, User>,
    pub audit: Trail,
    /// Key with which nodes encrypt secrets; none for the initial one.
    pub sealing_key: Option<SealingKeyId>,
    pub links: BTreeMap<Name, Link>,
    pub networks: BTreeMap<Name, Network>,
    /// Event buses and their objects. Shared between views until a user changes one.
    pub catalog: Arc<Catalog>,
    pub readers: BTreeMap<ReaderId, Arc<Reader>>,
    pub sites: BTreeMap<Name, Site>,
    pub extensions: StateExtensions,
}

extensions! {
    StateExtensions {
        /// [`Catalog::streams`] in the stored form. Empty in memory.
        701 => event_streams: BTreeMap<Name, Stored<EventStreamSpec>>,
        /// Sessions of browsers that were signed out and have not expired.
        940 => sign_outs: Arc<SignOuts>,
    }
}

impl Serialize for State {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut stored = self.clone();
        stored.extensions.event_streams = self.catalog.streams.clone();
        Self::serialize(&stored, serializer)
    }
}

impl<'de> Deserialize<'de> for State {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let mut state = Self::deserialize(deserializer)?;
        Arc::make_mut(&mut state.catalog).streams = std::mem::take(&mut state.extensions.event_streams);
        Ok(state)
    }
}

impl State {
    pub fn apply(&mut self, index: u64, envelope: &Envelope) -> Outcome {
        let entry = Entry { index, version: envelope.version, at: envelope.at };
        let outcome = match self.apply_command(&envelope.command, entry) {
            Ok(outcome) => {
                self.cluster_version = self.cluster_version.max(envelope.version);
                outcome
            }
            Err(refusal) => Outcome::Refused(refusal),
        };
        if let Command::Audited { request, .. } = &envelope.command {
            let result = match &outcome {
                Outcome::Refused(refusal) => refusal.code().to_string(),
                _ => "done".to_owned(),
            };
            self.audit.add(request.clone(), envelope.at, result);
        }
        self.advance_sites(entry);
        outcome
    }

    fn apply_command(&mut self, command: &Command, entry: Entry) -> Result<Outcome, Refusal> {
        let at = entry.at;
        match command {
            Command::Initialise { cluster } => self.initialise(*cluster),
            Command::NodeStarted { node, name, region } => Ok(self.node_started(*node, name, region, at)),
            Command::PutInstance { spec, identity, expected } => {
                self.put_instance(&spec.clone().into(), *identity, *expected, entry)
            }
            Command::RegisterInstance { spec, identity, expected } => {
                self.put_instance(&spec.clone().into(), *identity, *expected, entry)
            }
            Command::SetInstance { spec, identity, expected } => self.put_instance(spec, *identity, *expected, entry),
            Command::DeleteInstance { name } => self.delete_instance(name),
            Command::CreateStream { spec } => self.create_stream(spec.clone().into(), entry),
            Command::PauseStream { name } => self.pause_stream(name, at),
            Command::ResumeStream { name } => self.resume_stream(name, at),
            Command::DeleteStream { name } => self.delete_stream(name),
            Command::AddPartitions { stream, partitions } => self.add_partitions(*stream, partitions, entry),
            Command::Assign { partition, node, epoch } => self.assign(partition, *node, *epoch),
            Command::RecordProgress { node, progress } => Ok(self.record_progress(*node, progress)),
            Command::Rewind { partition, epoch, checkpoint } => self.rewind(partition, *epoch, checkpoint, entry),
            Command::RaiseFault { partition, epoch, fault } => self.raise_fault(partition, *epoch, fault, entry),
            Command::ResolveFault { partition, resolution } => self.resolve_fault(partition, None, *resolution, at),
            Command::PutToken { name, hash } => Ok(self.put_token(name, *hash)),
            Command::DecideFault { partition, raised, resolution } => {
                self.resolve_fault(partition, Some(raised), *resolution, at)
            }
            Command::StartNode { node, spec, process } => self.start_node(*node, spec, *process, entry),
            Command::IssueJoinToken { hash, token } => self.issue_join_token(*hash, token, at),
            Command::AdmitNode { token, spec } => self.admit_node(*token, spec, at),
            Command::SetRole { node, role } => self.set_role(*node, *role),
            Command::SetDraining { node, draining } => self.set_draining(*node, *draining),
            Command::RemoveNode { node } => self.remove_node(*node),
            Command::RaiseVersion { to } => self.raise_version(*to, entry),
            Command::Move { partition, epoch, to } => self.move_partition(partition, *epoch, *to),
            Command::Release { partition, node, epoch, checkpoint, settled } => {
                self.release(partition, *node, *epoch, checkpoint.as_ref(), *settled)
            }
            Command::LeaveNode { node, process } => self.leave_node(*node, *process),
            Command::ReplaceNode { token, spec } => self.replace_node(*token, spec, at),
            Command::PutStream { spec, before } => self.put_stream(spec, *before, entry),
            Command::Unpark { partition, offsets } => self.unpark(partition, offsets),
            Command::NoteReplayed { stream, letters, next } => self.note_replayed(*stream, None, letters, *next),
            Command::NoteReplayedIn { stream, topic, letters, next } => {
                self.note_replayed(*stream, Some(topic), letters, *next)
            }
            Command::PutUser { spec, expected } => self.put_user(&spec.clone().into(), *expected, entry),
            Command::SetUser { spec, expected } => self.put_user(spec, *expected, entry),
            Command::DeleteUser { name } => self.delete_user(name),
            Command::PutUserToken { user, hash } => self.put_user_token(user, *hash),
            Command::PutAccessKey { user, id, sealed_secret } => self.put_access_key(user, id, sealed_secret, at),
            Command::DeleteAccessKey { user, id } => self.delete_access_key(user, id),
            Command::EndSessions(user, ended) => Ok(self.end_sessions(user, ended, at)),
            Command::Audited { command, .. } => self.apply_command(command, entry),
            Command::UseSealingKey { key, before, highest_node } => self.use_sealing_key(*key, *before, *highest_node),
            Command::Reseal { secrets } => Ok(self.reseal(secrets)),
            Command::PutLink { spec, expected } => {
                self.keeping_topics(entry, |state| state.put_link(&spec.clone().into(), *expected, entry))
            }
            Command::SetLink { spec, expected } => {
                self.keeping_topics(entry, |state| state.put_link(spec, *expected, entry))
            }
            Command::MoveTopics(wanted) => self.keeping_topics(entry, |state| state.move_topics(wanted, entry)),
            Command::PauseLink { name } => self.set_link_desired(name, DesiredState::Paused, entry),
            Command::ResumeLink { name } => self.set_link_desired(name, DesiredState::Running, entry),
            Command::DeleteLink { name, keep_streams } => {
                self.keeping_topics(entry, |state| state.delete_link(name, *keep_streams, entry))
            }
            Command::FollowTopic { link, found } => self.follow_topic(*link, found, entry),
            Command::SetGroupHomes { link, homes, seen } => self.set_group_homes(*link, homes, *seen),
            Command::ResetGroupHome { link, group } => self.reset_group_home(link, group),
            Command::BeginOperation { link, kind, to, route_seconds, lost_seconds, fenced } => {
                self.begin_operation(link, (*kind, to), (*route_seconds, *lost_seconds), fenced, entry)
            }
            Command::ReportStep { link, step, since, waits_for } => {
                Ok(self.report_step(*link, (*step, *since), waits_for.as_deref(), entry))
            }
            Command::SkipUncopied { link, of, stretches, is_decided } => {
                self.skip_uncopied((link, of), stretches, *is_decided, entry)
            }
            Command::AbortOperation { link } => self.stop_operation(link, StopCause::Abort, entry),
            Command::WithEnds { stream, ends, begin } => self.begin_at_ends(stream, ends, begin, entry),
            Command::WithDeadline { seconds, begin } => self.begin_with_deadline(begin, *seconds, entry),
            Command::Operation(command) => self.end_operation(command, entry),
            Command::Chore(command) => Ok(self.do_chore(command, entry)),
            Command::ReportProgress { link, since, progress } => Ok(self.report_progress(*link, *since, progress)),
            Command::CopyBack { link } => self.copy_back(link),
            Command::PutNetwork { spec, expected } => self.put_network(spec, *expected, entry),
            Command::DeleteNetwork { name } => self.delete_network(name),
            Command::Note => Ok(Outcome::Done),
            Command::NoteBrokers { instance, brokers } => Ok(self.note_brokers(*instance, brokers, entry)),
            Command::RenameBrokers { instance, brokers } => self.rename_brokers(*instance, brokers, entry),
            Command::NoteQueues { queues } => Ok(self.note_queues(queues, entry)),
            Command::RetireQueues { queues } => self.retire_queues(queues, entry),
            Command::NoteGroupOffsets { node, written } => self.note_group_offsets(*node, written),
            Command::Recovery(command) => self.recover(command, entry),
            Command::Site(command) => self.apply_to_sites(command, entry),
            Command::Bus(command) => self.apply_to_buses(command, None, entry),
        }
    }

    #[must_use]
    pub fn stream_by_id(&self, id: StreamId) -> Option<&Stream> {
        self.stream_names.find(&self.streams, id)
    }

    /// Streams that read a topic.
    #[must_use]
    pub fn streams_reading(&self, source: &Endpoint) -> Vec<&Stream> {
        let mut streams = self.streams_using(source);
        streams.retain(|stream| stream.spec.source == *source);
        streams
    }

    /// Streams that read or write a topic.
    #[must_use]
    pub fn streams_using(&self, topic: &Endpoint) -> Vec<&Stream> {
        self.stream_names.using(&self.streams, topic)
    }

    #[must_use]
    pub fn link_by_id(&self, id: LinkId) -> Option<&Link> {
        self.links.values().find(|link| link.id == id)
    }

    /// Partitions of a stream, ordered by source queue.
    pub fn partitions_of(&self, id: StreamId) -> impl Iterator<Item = (&PartitionId, &Partition)> {
        self.partitions.range(PartitionId::first_of(id)..).take_while(move |(partition, _)| partition.stream == id)
    }

    /// Streams that differ from those of another state, in themselves or in a partition, by more than progress.
    /// Includes deleted ones.
    #[must_use]
    pub fn streams_changed_since(&self, before: &Self) -> BTreeSet<StreamId> {
        let streams = self.streams.changes_since(&before.streams).flat_map(|change| [change.before, change.now]);
        let of_partitions = self.partitions.changes_since(&before.partitions).filter_map(|change| {
            let is_progress =
                change.now.zip(change.before).is_some_and(|(now, before)| now.has_only_progressed(before));
            (!is_progress).then_some(change.key.stream)
        });
        streams.flatten().map(|stream| stream.id).chain(of_partitions).collect()
    }

    /// True if every instance is reached as in another state.
    #[must_use]
    pub fn connects_like(&self, other: &Self) -> bool {
        self.networks == other.networks
            && self.instances.keys().eq(other.instances.keys())
            && self.instances.keys().all(|name| self.connection_version(name) == other.connection_version(name))
    }

    fn partition_ids(&self, stream: StreamId) -> Vec<PartitionId> {
        self.partitions_of(stream).map(|(id, _)| id.clone()).collect()
    }

    fn initialise(&mut self, cluster: ClusterId) -> Result<Outcome, Refusal> {
        if self.cluster.is_some() {
            return Err(Refusal::AlreadyInitialised);
        }
        self.cluster = Some(cluster);
        Ok(Outcome::Done)
    }

    fn put_token(&mut self, name: &Name, hash: [u8; 32]) -> Outcome {
        self.tokens.insert(name.clone(), hash);
        Outcome::Done
    }

    fn partition_mut(&mut self, id: &PartitionId) -> Result<&mut Partition, Refusal> {
        self.partitions.get_mut(id).ok_or_else(|| Refusal::NoSuchPartition(id.to_string()))
    }
}

/// Metadata of the entry that is being applied.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Entry {
    index: u64,
    /// Version of the command set.
    pub(crate) version: u16,
    at: Timestamp,
}

impl Entry {
    /// First version of an instance or stream created by this entry. Since the log index is used, it is higher than any
    /// version of a deleted object of the same name, so both cannot be confused.
    fn first_version(self) -> u64 {
        self.index
    }
}

fn expect_version(expected: u64, current: u64) -> Result<(), Refusal> {
    if expected == current { Ok(()) } else { Err(Refusal::VersionConflict { expected, current }) }
}

/// Timestamps of changes never decrease, even if the proposer's clock is behind.
fn later(previous: Timestamp, at: Timestamp) -> Timestamp {
    previous.max(at)
}
