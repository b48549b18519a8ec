//! Back-offs and proposals of single partitions.
//!
//! An actor polls all its futures whenever it wakes, and each partition can have one. So these wait in tasks of their
//! own, which end with the actor.

use actix::{AsyncContext as _, Context, Handler, Message};

use super::PartitionSupervisor;
use crate::proposer::Proposer;

type Continuation<A> = Box<dyn FnOnce(&mut A, &mut Context<A>) + Send>;

#[derive(Message)]
#[rtype(result = "()")]
struct WaitEnded<P: Proposer>(Continuation<PartitionSupervisor<P>>);

impl<P: Proposer> PartitionSupervisor<P> {
    /// Calls `then` with the result of `wait`.
    pub(super) fn when<T: Send + 'static>(
        &mut self,
        context: &Context<Self>,
        wait: impl Future<Output = T> + 'static,
        then: impl FnOnce(&mut Self, T, &mut Context<Self>) + Send + 'static,
    ) {
        let address = context.address();
        self.waits.spawn_local(async move {
            let result = wait.await;
            let ended = WaitEnded(Box::new(|supervisor, context| then(supervisor, result, context)));
            let _unless_stopped = address.send(ended).await;
        });
    }
}

impl<P: Proposer> Handler<WaitEnded<P>> for PartitionSupervisor<P> {
    type Result = ();

    fn handle(&mut self, WaitEnded(then): WaitEnded<P>, context: &mut Self::Context) {
        while self.waits.try_join_next().is_some() {}
        then(self, context);
    }
}
