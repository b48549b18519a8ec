//! Commits the progress of all partitions in one proposal, at most ten times a second, and that of readers beside it.
//!
//! A proposal costs one disk barrier whatever its size, so it contains everything that changed. Only checkpoints
//! reported by a pipeline are proposed. At most one proposal is in flight, so reports reach the state machine in order.

use std::sync::Arc;
use std::time::Duration;

use causeway_core::bus::BusCommand;
use causeway_core::command::Command;
use causeway_core::ids::NodeId;
use causeway_core::outcome::Outcome;
use causeway_replication::clock;
use futures::future::{join, join_all};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use crate::proposer::Proposer;
use crate::supervisor::progress_board::ProgressBoard;

/// Shortest time between two proposals.
pub const SHORTEST_INTERVAL: Duration = Duration::from_millis(100);

/// Pause after a failed proposal.
const RETRY: Duration = Duration::from_secs(1);

/// Maximum number of partitions in one proposal. Limits the size of a log entry; the others come first in the next one.
pub const MAXIMUM_REPORTS: usize = 1_000;

/// The same for readers, each of which has a position for every queue.
const MAXIMUM_READERS: usize = 200;

/// Timeout of a proposal.
const PROPOSAL_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Debug, Clone)]
pub struct Keeping<P> {
    pub me: NodeId,
    pub proposer: P,
    pub progress: Arc<ProgressBoard>,
    /// Time between two proposals, at least [`SHORTEST_INTERVAL`].
    pub interval: Duration,
}

/// Result of one round. Of two results, the greater one counts.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Round {
    /// Nothing to report.
    Idle,
    /// All progress was committed.
    Committed,
    /// A full proposal was committed, and more may be waiting.
    Full,
    /// The proposal failed, or its result is unknown.
    Failed,
}

/// Reports progress until `stop` is true or its sender is gone, then reports the rest.
///
/// Checks once per interval, and immediately when a run waits for a commit.
pub async fn keep<P: Proposer>(keeping: Keeping<P>, mut stop: watch::Receiver<bool>) {
    let mut next_proposal = Instant::now();
    let mut next_look = next_proposal + keeping.interval;
    while !*stop.borrow() {
        let awaited = async {
            keeping.progress.awaited().await;
            sleep_until(next_proposal).await;
        };
        tokio::select! {
            biased;
            () = sleep_until(next_look) => {}
            () = awaited => {}
            changed = stop.changed() => {
                if changed.is_err() { break }
                continue;
            }
        }
        let looked = Instant::now();
        let (proposal, look) = match round(&keeping).await {
            Round::Idle => (Duration::ZERO, keeping.interval),
            Round::Committed => (SHORTEST_INTERVAL, keeping.interval),
            Round::Full => (SHORTEST_INTERVAL, SHORTEST_INTERVAL),
            Round::Failed => (RETRY, RETRY),
        };
        next_proposal = next_proposal.max(looked + proposal);
        next_look = next_proposal.max(looked + look);
    }
    while !keeping.progress.is_clean() {
        if !matches!(round(&keeping).await, Round::Committed | Round::Full) {
            sleep(SHORTEST_INTERVAL).await;
        }
    }
}

async fn round<P: Proposer>(keeping: &Keeping<P>) -> Round {
    let (partitions, readers) = join(commit_partitions(keeping), commit_readers(keeping)).await;
    partitions.max(readers)
}

async fn commit_readers<P: Proposer>(Keeping { me, proposer, progress, .. }: &Keeping<P>) -> Round {
    let (reports, ended) = progress.readers.collect(*me, &proposer.view());
    let entries = reports.chunks(MAXIMUM_READERS).map(|reports| {
        timeout(
            PROPOSAL_TIMEOUT,
            proposer.propose(Command::Bus(BusCommand::Record { node: *me, reports: reports.to_vec() })),
        )
    });
    if !join_all(entries).await.iter().all(|result| matches!(result, Ok(Ok(_)))) {
        tracing::warn!(reports = reports.len(), "progress of targets and sources was not committed; retrying");
        return Round::Failed;
    }
    progress.readers.settle(&ended);
    if reports.is_empty() { Round::Idle } else { Round::Committed }
}

/// Makes one proposal, unless there is nothing to report.
async fn commit_partitions<P: Proposer>(keeping: &Keeping<P>) -> Round {
    let progress = keeping.progress.collect(MAXIMUM_REPORTS);
    if progress.is_empty() {
        return Round::Idle;
    }
    let reports = progress.len();
    let command = Command::RecordProgress { node: keeping.me, progress };
    match timeout(PROPOSAL_TIMEOUT, keeping.proposer.propose(command)).await {
        Ok(Ok(Outcome::Recorded { .. })) => {
            let view = keeping.proposer.view();
            for partition in keeping.progress.settle(&view, clock::now()) {
                let stream = view.stream_by_id(partition.stream).map(|stream| stream.spec.name.as_str());
                let epoch = view.partitions.get(&partition).map(|committed| committed.epoch.0);
                tracing::info!(
                    stream, %partition, epoch,
                    "progress was refused: another ownership is current, or it was behind what was committed"
                );
            }
            return if reports < MAXIMUM_REPORTS { Round::Committed } else { Round::Full };
        }
        Ok(Ok(other)) => tracing::error!(?other, "progress was answered with something else"),
        Ok(Err(error)) => tracing::warn!(%error, reports, "progress was not committed; retrying"),
        Err(_) => {
            tracing::warn!(reports, "progress was not committed within {PROPOSAL_TIMEOUT:?}; retrying");
        }
    }
    keeping.progress.failed();
    Round::Failed
}
