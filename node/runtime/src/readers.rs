//! Reads topics for the sources and targets of buses, and for event streams. `causeway_bus` makes the events.
//!
//! ```text
//! cursor --> feed (shared by readers at the same place) --> queue (one reader's part) --> run (its positions)
//! ```
//!
//! Readers have the planner, supervisor, lease, checkpoint keeper, cursor and memory budget of partitions. Reading
//! order: [`run`], [`topic`], [`queue`], [`feed`], [`brokers`], `loss`, [`moving`] (follows a link), [`board`]
//! (progress).

use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;

use causeway_core::error_code::ErrorCode;
use causeway_core::state::State;
use causeway_replication::PartitionExit;
use causeway_replication::lease::LeaseGuard;
use futures::FutureExt as _;
use futures::future::LocalBoxFuture;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use crate::connections::ClientPool;
use crate::proposer::Proposer;
use crate::readers::run::{Ended, Run, WHOLE};
use crate::shared::Shared;

pub mod board;
pub mod brokers;
pub mod feed;
mod loss;
pub mod moving;
pub mod queue;
pub mod run;
#[cfg(test)]
pub(crate) mod tests;
pub mod topic;

/// Time for the requests in flight of a run that is asked to end.
const GRACE: Duration = Duration::from_secs(2);
/// Pause before a run that panicked begins again.
const PANIC_PAUSE: Duration = Duration::from_secs(10);
/// Time for which a reader reads at a standby before it tries to move again.
const STAY: Duration = Duration::from_secs(15);

/// Reads and delivers for a run, with the settings in the state at which it began.
pub type ReaderWork = Arc<dyn Fn(Arc<Run>, Arc<State>) -> LocalBoxFuture<'static, Result<(), Ended>> + Send + Sync>;

/// What the supervisor needs to run readers.
pub struct Readers {
    pub feeds: Arc<feed::Feeds>,
    pub work: ReaderWork,
    /// Their threads, apart from those that copy. If empty, readers run on the supervisor's thread.
    pub arbiters: Vec<actix::ArbiterHandle>,
}

impl Readers {
    /// Readers of the registered instances, on the supervisor's thread.
    #[must_use]
    pub fn new(shared: &Shared, view: watch::Receiver<Arc<State>>, work: ReaderWork) -> Self {
        let brokers = Arc::new(brokers::Registered { shared: shared.clone(), view: view.clone() });
        Self { feeds: feed::Feeds::new(brokers, Arc::clone(&shared.budget), view), work, arbiters: Vec::new() }
    }
}

/// Runs a reader until it ends by itself, its lease is over, or it was asked to end some time ago.
pub(crate) async fn drive(
    run: Arc<Run>,
    view: Arc<State>,
    work: ReaderWork,
    instances: Arc<ClientPool>,
    proposer: impl Proposer,
) -> PartitionExit {
    let working = async {
        let stays = run.has_to_move();
        if stays && moving::follow_link(&run, &instances, &proposer).await? {
            return Ok(());
        }
        let mut working = work(Arc::clone(&run), view);
        if stays {
            if let Ok(ended) = timeout(STAY, &mut working).await {
                return ended;
            }
            run.end.stop();
        }
        working.await
    };
    tokio::select! {
            biased;
            () = run.end.stopped().then(|()| sleep(GRACE)) => return PartitionExit::Stopped,
            () = lease_end(&run.lease) => return PartitionExit::LeaseLost,
            ended = AssertUnwindSafe(working).catch_unwind() => if ended.is_ok() { return PartitionExit::Stopped },
    }
    tracing::error!(reader = %run.id, code = %ErrorCode::Internal, "panicked; it begins again");
    run.set_problem(WHOLE, ErrorCode::Internal, "it panicked, and begins again: the node's log has the place");
    let _ = run.sleep(PANIC_PAUSE).await;
    PartitionExit::Panicked
}

async fn lease_end(lease: &LeaseGuard) {
    while lease.is_valid_now() {
        sleep(lease.remaining().clamp(Duration::from_millis(1), Duration::from_secs(3_600))).await;
    }
}
