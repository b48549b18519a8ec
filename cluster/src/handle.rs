//! Client interface of a replica: proposals, reads, membership changes, messages, status and shutdown.

use std::sync::{Arc, Weak};
use std::time::{Duration, SystemTime};

use actix::Addr;
use actix::dev::SendError;
use causeway_core::clock::timestamp;
use causeway_core::command::{CURRENT_VERSION, Command, Envelope, OLDEST_VERSION};
use causeway_core::ids::NodeId;
use causeway_core::outcome::Outcome;
use causeway_core::state::State;
use tokio::sync::{Semaphore, oneshot, watch};

use crate::actor::{self, Call, Ended, RaftActor, Running, Stop};
use crate::error::{Error, Fatal, MessageFault};
use crate::raft::membership::{ChangeMember, MemberChange};
use crate::raft::message::{self, IncomingLimit};
use crate::raft::outbox::{DiscardingOutbox, Outbox};
use crate::raft::reads::Read;
use crate::raft::replica::Proposal;
use crate::raft::settings::Settings;
use crate::raft::transfer::Transfer;
use crate::raft::{encode_command, request_id};
use crate::status::RaftStatus;

/// A running replica. Cheap to clone. The replica stops when the last clone is dropped.
#[derive(Clone)]
pub struct Handle {
    shared: Arc<Shared>,
}

/// Reference to a replica that does not keep it running.
#[derive(Clone)]
pub(crate) struct WeakHandle {
    shared: Weak<Shared>,
}

impl WeakHandle {
    /// The replica, if it is still running.
    pub(crate) fn upgrade(&self) -> Option<Handle> {
        self.shared.upgrade().map(|shared| Handle { shared })
    }
}

struct Shared {
    // A single address shared by all clones, because actix reserves additional mailbox capacity for each clone of an
    // address.
    address: Addr<RaftActor>,
    view: watch::Receiver<Arc<State>>,
    status: watch::Receiver<RaftStatus>,
    ended: Ended,
    queue: Semaphore,
    incoming: IncomingLimit,
    settings: Settings,
}

/// Opens the data directory, loads the latest snapshot and applies the log after it. When this returns, the only voter
/// of a cluster is the leader. With several voters, the replica then starts to contact the others.
///
/// Fails with [`Error::Settings`]; with [`Error::Fatal`] if the data directory is unusable or was written by a newer
/// version; and with [`Error::Timeout`] if the only voter does not become the leader in time.
pub async fn start(settings: Settings) -> Result<Handle, Error> {
    start_with(settings, Box::new(DiscardingOutbox)).await
}

/// Like [`start`], with an outbox for messages to other members. A joining node then waits for a leader to contact it.
pub async fn start_with(settings: Settings, outbox: Box<dyn Outbox>) -> Result<Handle, Error> {
    settings.validate()?;
    let (opened, ended) = actor::spawn(settings.clone(), outbox)?;
    let Running { address, view, status, only_voter } = match opened.await {
        Ok(opened) => opened?,
        Err(_) => return Err(reason(ended).await),
    };
    let queue = Semaphore::new(usize::try_from(settings.queue_bytes).unwrap_or(Semaphore::MAX_PERMITS));
    let handle = Handle {
        shared: Arc::new(Shared { address, view, status, ended, queue, incoming: IncomingLimit::new(), settings }),
    };
    if only_voter {
        handle.wait_until_ready().await?;
    }
    Ok(handle)
}

impl Handle {
    /// Proposes a command and waits until it is committed and applied on this node, so that its effect is visible in
    /// [`Handle::view`]. Concurrent calls share a disk barrier.
    ///
    /// After an error, [`Error::outcome_is_unknown`] tells whether the command may have been applied nevertheless.
    pub async fn propose(&self, command: Command) -> Result<Outcome, Error> {
        self.propose_if(None, command).await
    }

    /// Like [`Handle::propose`], but only if this node is the leader in `term`. Use it for decisions based on knowledge
    /// that the leader gathered in that term. In any other term, it fails with [`Error::NotLeader`].
    pub async fn propose_in(&self, term: u64, command: Command) -> Result<Outcome, Error> {
        self.propose_if(Some(term), command).await
    }

    async fn propose_if(&self, term: Option<u64>, command: Command) -> Result<Outcome, Error> {
        // Any entry of this build would convert the cluster.
        if self.view().needs_conversion() {
            return Err(Error::NotLeader { leader: None });
        }
        self.append(term, command).await
    }

    /// Commits the entry that raises an older cluster to the oldest running version. Only possible on the leader.
    pub(crate) async fn convert(&self) -> Result<(), Error> {
        self.append(None, Command::Note).await.map(drop)
    }

    async fn append(&self, term: Option<u64>, command: Command) -> Result<Outcome, Error> {
        let shared = &self.shared;
        let request = request()?;
        let version = version_for(&command, self.view().cluster_version)?;
        let envelope = Envelope { version, request, at: timestamp(SystemTime::now()), command };
        let data = encode_command(&envelope)?;
        let maximum = usize::try_from(shared.settings.maximum_command_bytes).unwrap_or(usize::MAX);
        let cost = match u32::try_from(data.len()) {
            Ok(bytes) if data.len() <= maximum => bytes.max(Settings::MINIMUM_PROPOSAL_BYTES),
            _ => return Err(Error::TooLarge { bytes: data.len(), maximum }),
        };
        // Held until the reply arrives, so it limits the proposals in mailbox, log and disk queue together.
        let _room = shared.queue.try_acquire_many(cost).map_err(|_| Error::Busy)?;
        let (reply, answer) = oneshot::channel();
        let waited = shared.settings.proposal_timeout;
        self.call(Call::Propose(Proposal { data, request, term, reply }), answer, Error::Timeout { waited }).await
    }

    /// Changes one member, and waits until the change is committed and applied on this node. Only possible on the
    /// leader, and one change at a time. [`Error::Change`] and [`Error::NotLeader`] mean that nothing was changed.
    pub async fn change_member(&self, change: MemberChange) -> Result<(), Error> {
        let waited = self.shared.settings.proposal_timeout;
        let (reply, answer) = oneshot::channel();
        let change = ChangeMember { change, request: request()?, reply };
        self.call(Call::Change(change), answer, Error::Timeout { waited }).await.map(|_| ())
    }

    /// Transfers leadership to another voter, and waits until that node is the leader. Only possible on the leader.
    ///
    /// Fails with [`Error::Change`]; with [`Error::NotTransferred`]; with [`Error::NotLeader`] if another node was
    /// elected instead; and with [`Error::Timeout`] if there is no leader for too long.
    pub async fn transfer_leader(&self, to: NodeId) -> Result<(), Error> {
        let waited = self.shared.settings.proposal_timeout;
        let (reply, answer) = oneshot::channel();
        self.call(Call::Transfer(Transfer { to, reply }), answer, Error::Timeout { waited }).await
    }

    /// Waits until [`Handle::view`] includes everything that was committed anywhere in the cluster before this call (a
    /// linearizable read). Possible on every member. Returns a log index that the view includes.
    ///
    /// Fails with [`Error::ReadTimeout`] if no leader confirms it in time, and with [`Error::Busy`] if too many calls
    /// are waiting.
    pub async fn read_barrier(&self) -> Result<u64, Error> {
        let waited = self.shared.settings.proposal_timeout;
        let (reply, answer) = oneshot::channel();
        let read = Read { request: request()?, reply };
        self.call(Call::Read(read), answer, Error::ReadTimeout { waited }).await
    }

    /// Processes a message that the [`Outbox`] of the member `peer` sent to this node. Never blocks: if too many
    /// messages are waiting, it is dropped and counted, which Raft tolerates.
    ///
    /// Fails with [`Error::Message`] if the message is invalid, which is also counted, and with [`Error::Stopped`] if
    /// the replica has stopped.
    pub fn receive(&self, peer: NodeId, bytes: &[u8]) -> Result<(), Error> {
        let shared = &self.shared;
        let Some(room) = shared.incoming.room(bytes.len()) else {
            shared.incoming.drop_one();
            return Ok(());
        };
        let message = message::decode(bytes, peer, shared.settings.node).map_err(|fault| self.refuse(fault))?;
        match shared.address.try_send(Call::Step(Box::new(message), room)) {
            Ok(()) => Ok(()),
            Err(SendError::Full(_)) => {
                shared.incoming.drop_one();
                Ok(())
            }
            Err(SendError::Closed(_)) => Err(Error::Stopped),
        }
    }

    /// Counts a rejected message.
    pub(crate) fn refuse(&self, fault: MessageFault) -> Error {
        self.shared.incoming.refuse_one();
        fault.into()
    }

    /// Reports that a member is unreachable. Messages in flight may be lost, and are sent again when it responds.
    pub fn unreachable(&self, node: NodeId) {
        // Optional: without it, the member only has to wait longer.
        let _ = self.shared.address.try_send(Call::Unreachable(node));
    }

    /// Reports the result of sending a message of kind [`crate::MessageKind::Snapshot`].
    pub fn snapshot_sent(&self, node: NodeId, arrived: bool) {
        // Deliberately ignores the mailbox limit, because the leader sends the node nothing else until then. There is
        // at most one such call per member at a time.
        self.shared.address.do_send(Call::SnapshotSent(node, arrived));
    }

    /// Sends a call to the replica and waits for the reply.
    async fn call<T>(
        &self,
        call: Call,
        answer: oneshot::Receiver<Result<T, Error>>,
        too_late: Error,
    ) -> Result<T, Error> {
        match self.shared.address.try_send(call) {
            Ok(()) => {}
            Err(SendError::Full(_)) => return Err(Error::Busy),
            Err(SendError::Closed(_)) => return Err(self.ended().await),
        }
        match tokio::time::timeout(self.shared.settings.proposal_timeout, answer).await {
            Ok(Ok(answer)) => answer,
            Ok(Err(_)) => match self.ended().await {
                // The replica was stopped while the call was in flight.
                Error::Stopped => Err(Error::Interrupted),
                reason => Err(reason),
            },
            Err(_) => Err(too_late),
        }
    }

    /// The latest applied state.
    #[must_use]
    pub fn view(&self) -> Arc<State> {
        Arc::clone(&self.shared.view.borrow())
    }

    /// Receives each newly applied state. Intermediate states may be skipped, but never the latest.
    #[must_use]
    pub fn watch(&self) -> watch::Receiver<Arc<State>> {
        self.shared.view.clone()
    }

    /// Receives changes of [`Handle::status`], except for the counts of dropped and rejected messages.
    #[must_use]
    pub fn watch_status(&self) -> watch::Receiver<RaftStatus> {
        self.shared.status.clone()
    }

    pub(crate) fn proposal_timeout(&self) -> Duration {
        self.shared.settings.proposal_timeout
    }

    pub(crate) fn downgrade(&self) -> WeakHandle {
        WeakHandle { shared: Arc::downgrade(&self.shared) }
    }

    #[must_use]
    pub fn status(&self) -> RaftStatus {
        let status = self.shared.status.borrow().clone();
        let incoming = &self.shared.incoming;
        RaftStatus { dropped_messages: incoming.dropped(), refused_messages: incoming.refused(), ..status }
    }

    /// Waits until the replica has stopped, and returns the reason: [`Error::Stopped`] or [`Error::Fatal`].
    pub async fn ended(&self) -> Error {
        reason(self.shared.ended.clone()).await
    }

    /// Completes the proposals made before, closes the data directory and stops the replica.
    ///
    /// Fails with [`Error::Fatal`] if the replica had already failed, and with [`Error::Timeout`] if the disk does not
    /// respond.
    pub async fn stop(self) -> Result<(), Error> {
        // Deliberately ignores the mailbox limit, so that a full mailbox cannot prevent the node from stopping.
        self.shared.address.do_send(Stop);
        let waited = self.shared.settings.start_timeout;
        match tokio::time::timeout(waited, self.ended()).await {
            Ok(Error::Stopped) => Ok(()),
            Ok(reason) => Err(reason),
            Err(_) => Err(Error::Timeout { waited }),
        }
    }

    async fn wait_until_ready(&self) -> Result<(), Error> {
        let mut status = self.shared.status.clone();
        let waited: Duration = self.shared.settings.start_timeout;
        match tokio::time::timeout(waited, status.wait_for(|status| status.ready)).await {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(_)) => Err(self.ended().await),
            Err(_) => Err(Error::Timeout { waited }),
        }
    }
}

async fn reason(mut ended: Ended) -> Error {
    match ended.wait_for(Option::is_some).await.map(|reason| reason.clone()) {
        Ok(Some(reason)) => reason,
        // The thread ended without a reason, which only happens after a panic outside of all guards.
        Ok(None) | Err(_) => Fatal::Panicked { reason: "the replica's thread ended".to_owned() }.into(),
    }
}

/// Version to propose a command with. All nodes must support it.
fn version_for(command: &Command, cluster_version: u16) -> Result<u16, Error> {
    let version = cluster_version.clamp(OLDEST_VERSION, CURRENT_VERSION);
    let needed = command.since();
    if needed <= version { Ok(version) } else { Err(Error::TooNew { needed, cluster_version: version }) }
}

fn request() -> Result<u128, Error> {
    request_id().ok_or_else(|| Error::Unstorable { reason: "no random data".to_owned() })
}

#[cfg(test)]
mod tests;

#[cfg(test)]
mod version_tests {
    use causeway_core::ids::NodeId;

    use super::{Command, Error, OLDEST_VERSION, version_for};

    #[test]
    fn a_command_is_proposed_only_in_a_form_that_every_node_knows() {
        let command = Command::RemoveNode { node: NodeId(2) };
        assert_eq!(version_for(&command, 0).unwrap(), OLDEST_VERSION);
        assert_eq!(version_for(&command, u16::MAX).unwrap(), super::CURRENT_VERSION);
        let later = Command::EndSessions(crate::raft::sample::name("ann"), Default::default());
        assert!(matches!(version_for(&later, 8), Err(Error::TooNew { needed: 9, cluster_version: 8 })));
    }
}
