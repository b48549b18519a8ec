//! Actor that owns the replica. It runs on a dedicated thread, because the disk barrier blocks.
//!
//! Proposals and messages that arrive during a turn wait in the mailbox. The next turn processes all of them together
//! and makes the result durable with a single barrier, so slower disks lead to larger batches.
//!
//! actix neither restarts nor reports an actor that panicked. Therefore every call to the replica catches panics.
//! Errors and panics become the reason returned by [`crate::Handle::ended`].

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use ::raft::eraftpb;
use actix::{Actor, ActorContext, Addr, AsyncContext, Context, Handler, Message};
use causeway_core::ids::NodeId;
use causeway_core::state::State;
use tokio::sync::{OwnedSemaphorePermit, oneshot, watch};

use crate::error::{Error, Fatal};
use crate::raft::membership::ChangeMember;
use crate::raft::outbox::Outbox;
use crate::raft::reads::Read;
use crate::raft::replica::{Proposal, Replica};
use crate::raft::settings::Settings;
use crate::raft::transfer::Transfer;
use crate::status::RaftStatus;

/// Calls to the replica. Each carries its own channel for the reply.
#[derive(Message)]
#[rtype(result = "()")]
pub(crate) enum Call {
    /// Appends a command to the log.
    Propose(Proposal),
    /// Processes a message of another member, and then releases its reserved space.
    Step(Box<eraftpb::Message>, OwnedSemaphorePermit),
    /// Waits for a linearizable read.
    Read(Read),
    Change(ChangeMember),
    Transfer(Transfer),
    /// Reports that a member is unreachable.
    Unreachable(NodeId),
    /// Reports whether a snapshot reached a member.
    SnapshotSent(NodeId, bool),
}

/// Stops the actor after it has processed the calls that are already in the mailbox.
#[derive(Message)]
#[rtype(result = "()")]
pub(crate) struct Stop;

/// Processes the calls that arrived since the last turn.
#[derive(Message)]
#[rtype(result = "()")]
struct Turn;

/// Access to a running replica, for its [`crate::Handle`]s.
pub(crate) struct Running {
    pub(crate) address: Addr<RaftActor>,
    pub(crate) view: watch::Receiver<Arc<State>>,
    pub(crate) status: watch::Receiver<RaftStatus>,
    pub(crate) only_voter: bool,
}

/// Reason why the replica stopped; none while it runs.
pub(crate) type Ended = watch::Receiver<Option<Error>>;

pub(crate) struct RaftActor {
    replica: Option<Replica>,
    settings: Settings,
    /// Calls for the next turn. A turn is scheduled exactly if this is not empty.
    arrived: Vec<Call>,
    view: watch::Sender<Arc<State>>,
    status: watch::Sender<RaftStatus>,
    ended: Option<oneshot::Sender<Error>>,
}

impl RaftActor {
    /// Calls the replica, then publishes its state and status. After a failure, the replica is dropped and the actor
    /// stops.
    pub(crate) fn guard(&mut self, context: &mut Context<Self>, call: impl FnOnce(&mut Replica) -> Result<(), Fatal>) {
        let Some(mut replica) = self.replica.take() else { return };
        let called = catch_unwind(AssertUnwindSafe(|| {
            call(&mut replica)?;
            Ok(replica.take_view())
        }));
        match called.unwrap_or_else(|panic| Err(panicked(panic.as_ref()))) {
            Ok(view) => {
                if let Some(view) = view {
                    self.view.send_replace(view);
                }
                self.status.send_replace(replica.status());
                replica.answer();
                self.replica = Some(replica);
            }
            Err(fatal) => {
                tracing::error!(error = %fatal, "the replica failed");
                self.end(context, replica, fatal.into());
            }
        }
    }

    fn end(&mut self, context: &mut Context<Self>, mut replica: Replica, reason: Error) {
        let waiting = if matches!(reason, Error::Stopped) { Error::Interrupted } else { reason.clone() };
        replica.fail_all(&waiting);
        let reason = quarantine_if_damaged(replica, reason);
        if let Some(ended) = self.ended.take() {
            // Fails only if the thread itself has ended.
            let _ = ended.send(reason);
        }
        context.stop();
    }

    fn turn(&mut self, context: &mut Context<Self>) {
        let arrived = std::mem::take(&mut self.arrived);
        self.guard(context, |replica| {
            for call in arrived {
                match call {
                    Call::Propose(proposal) => replica.propose(proposal),
                    Call::Step(message, _room) => replica.step(*message)?,
                    Call::Read(read) => replica.read(read),
                    Call::Change(change) => replica.change_member(change),
                    Call::Transfer(transfer) => replica.transfer_leader(transfer),
                    Call::Unreachable(node) => replica.unreachable(node),
                    Call::SnapshotSent(node, arrived) => replica.snapshot_sent(node, arrived),
                }
            }
            replica.turn()
        });
    }

    fn stop(&mut self, context: &mut Context<Self>) {
        self.turn(context);
        if let Some(replica) = self.replica.take() {
            self.end(context, replica, Error::Stopped);
        }
    }
}

/// Closes the data directory. A damaged one is moved aside, because the node must not vote again without knowing its
/// previous votes.
fn quarantine_if_damaged(replica: Replica, reason: Error) -> Error {
    if let Error::Fatal(fatal) = &reason
        && let Fatal::Storage(error) = fatal.as_ref()
        && error.is_damage()
    {
        return replica.quarantine(&error.to_string()).into();
    }
    reason
}

impl Actor for RaftActor {
    type Context = Context<Self>;

    fn started(&mut self, context: &mut Self::Context) {
        // Publishes the results of the first turn.
        self.guard(context, |_| Ok(()));
        context.run_interval(self.settings.tick, |actor, context| {
            if context.connected() {
                actor.guard(context, Replica::tick);
            } else {
                // All handles are dropped, so nobody else can stop the replica.
                actor.stop(context);
            }
        });
    }
}

impl Handler<Call> for RaftActor {
    type Result = ();

    fn handle(&mut self, call: Call, context: &mut Self::Context) {
        if self.arrived.is_empty() {
            context.notify(Turn);
        }
        self.arrived.push(call);
    }
}

impl Handler<Turn> for RaftActor {
    type Result = ();

    fn handle(&mut self, _: Turn, context: &mut Self::Context) {
        self.turn(context);
    }
}

impl Handler<Stop> for RaftActor {
    type Result = ();

    fn handle(&mut self, _: Stop, context: &mut Self::Context) {
        self.stop(context);
    }
}

/// Starts the thread. The first channel reports that the data directory is open, the second one that everything is
/// closed.
pub(crate) fn spawn(
    settings: Settings,
    outbox: Box<dyn Outbox>,
) -> Result<(oneshot::Receiver<Result<Running, Error>>, Ended), Error> {
    let (opened, when_opened) = oneshot::channel();
    let (ended, when_ended) = watch::channel(None);
    let main = async move || drop(ended.send_replace(Some(run(settings, outbox, opened).await)));
    causeway_host::spawn_thread("raft", main).map_err(|error| Error::from(Fatal::Thread(error)))?;
    Ok((when_opened, when_ended))
}

/// Body of the thread: opens the replica, runs the actor until it stops, closes everything, and returns the reason.
async fn run(settings: Settings, outbox: Box<dyn Outbox>, opened: oneshot::Sender<Result<Running, Error>>) -> Error {
    // The log may contain membership changes, so the voters are only known once it is applied.
    let open = || {
        let mut replica = Replica::open(&settings, outbox)?;
        replica.begin()?;
        Ok(replica)
    };
    let mut replica = match catch_unwind(AssertUnwindSafe(open)) {
        Ok(Ok(replica)) => replica,
        Ok(Err(fatal)) => return refuse(opened, fatal),
        Err(panic) => return refuse(opened, panicked(panic.as_ref())),
    };
    let only_voter = replica.is_only_voter();
    // State after the first turn, consistent with the status below.
    let first = replica.take_view().unwrap_or_default();
    let (view, views) = watch::channel(first);
    let (status, statuses) = watch::channel(replica.status());
    let (ended, when_ended) = oneshot::channel();
    let address = RaftActor::create(|context| {
        // Not in `started`, because the address is already in use by then. Early callers would find actix's default
        // capacity of 16 messages.
        context.set_mailbox_capacity(settings.mailbox_length());
        RaftActor { replica: Some(replica), settings, arrived: Vec::new(), view, status, ended: Some(ended) }
    });
    // If the caller stopped waiting, this drops the only address, and the actor stops.
    let _ = opened.send(Ok(Running { address, view: views, status: statuses, only_voter }));
    when_ended
        .await
        .unwrap_or_else(|_| Fatal::Panicked { reason: "the actor stopped without a reason".to_owned() }.into())
}

fn refuse(opened: oneshot::Sender<Result<Running, Error>>, fatal: Fatal) -> Error {
    let error = Error::from(fatal);
    let _ = opened.send(Err(error.clone()));
    error
}

fn panicked(panic: &(dyn std::any::Any + Send)) -> Fatal {
    let reason = panic
        .downcast_ref::<String>()
        .cloned()
        .or_else(|| panic.downcast_ref::<&str>().map(|text| (*text).to_owned()))
        .unwrap_or_else(|| "without a reason".to_owned());
    Fatal::Panicked { reason }
}
