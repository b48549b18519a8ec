//! Actor that owns one run of a partition or a reader: it drives the pipeline and reports how it ended.
//!
//! The pipeline is a future passed to the actor; copied messages never pass through a mailbox. An ended run is never
//! resumed: the next one is built from the committed state. The actor never restarts itself, and always reports its
//! end: a panic is caught and reported like any other exit.

use std::fmt::Display;

use actix::{Actor, ActorContext, ActorFutureExt, AsyncContext, Context, Message, Recipient, WrapFuture};
use causeway_replication::PartitionExit;
use futures::future::LocalBoxFuture;
use tokio::task::JoinSet;

/// Creates the pipeline, on the thread that runs it.
pub type Work = Box<dyn FnOnce() -> LocalBoxFuture<'static, PartitionExit> + Send>;

#[derive(Debug, Message)]
#[rtype(result = "()")]
pub struct RunEnded<I> {
    pub id: I,
    pub exit: PartitionExit,
}

pub struct RunActor<I: Send> {
    id: I,
    work: Option<Work>,
    exit: Option<PartitionExit>,
    /// Used once. Every sender has a reserved slot in the mailbox, so this message always fits.
    ended: Recipient<RunEnded<I>>,
}

impl<I: Send> RunActor<I> {
    /// The run begins when the actor is started.
    #[must_use]
    pub fn new(id: I, work: Work, ended: Recipient<RunEnded<I>>) -> Self {
        Self { id, work: Some(work), exit: None, ended }
    }
}

impl<I: Clone + Display + Send + Unpin + 'static> Actor for RunActor<I> {
    type Context = Context<Self>;

    fn started(&mut self, context: &mut Self::Context) {
        let Some(work) = self.work.take() else { return };
        // A separate task, so that the mailbox is not polled for every reply of a broker. It ends with this future and
        // catches panics. Creating the pipeline may panic too, so that happens inside the task.
        let run = async move {
            let mut task = JoinSet::new();
            task.spawn_local(async move { work().await });
            task.join_next().await
        };
        context.spawn(run.into_actor(self).map(|result, actor, context| {
            actor.exit = Some(result.and_then(Result::ok).unwrap_or(PartitionExit::Panicked));
            context.stop();
        }));
    }

    /// Also runs after a panic of the actor itself, in which case there is no exit.
    fn stopped(&mut self, _: &mut Self::Context) {
        let exit = self.exit.take().unwrap_or(PartitionExit::Panicked);
        let ended = RunEnded { id: self.id.clone(), exit };
        if self.ended.try_send(ended).is_err() {
            tracing::debug!(id = %self.id, "a run ended after its supervisor");
        }
    }
}
