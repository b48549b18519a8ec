//! Connects a partition to its source, directly or through a relay near the source, and to its target.

use std::sync::Arc;

use causeway_replication::read::recreation::RecreationGuard;
use causeway_replication::rocketmq::selection::Selection;
use causeway_replication::rocketmq::{SourceQueue, TargetQueue, queue_of};
use causeway_replication::{PartitionExit, PartitionJob, run_between};
use causeway_rocketmq::{Client, Subscription};
use futures::future::LocalBoxFuture;

use super::way_back::{Copies, WayBack};
use crate::relay::RelayedSource;
use crate::relay::source::RelaySource;

/// Both ends of a run.
pub(super) struct Ends {
    pub source: Client,
    /// Broker-side filter, used if the source is read directly.
    pub subscription: Option<Subscription>,
    /// Relayed reads for a source in another region. None reads it directly.
    pub relayed: Option<RelayedSource>,
    /// Copies that need not be read directly.
    pub copies: Option<Arc<Copies>>,
    /// Writes to the target. Masters have to answer its reads.
    pub target: Client,
}

pub(super) fn run(job: PartitionJob, ends: Ends) -> LocalBoxFuture<'static, PartitionExit> {
    let from = queue_of(&job.spec.source.topic, &job.partition.source(&job.id).queue_id());
    let to = queue_of(&job.spec.target.topic, &job.partition.target);
    let selection = ends.subscription.map(Selection::new);
    let read_bytes = job.settings.read_bytes();
    let source = RecreationGuard::new(SourceQueue { client: ends.source, queue: from, selection, read_bytes });
    let source = WayBack { source, copies: ends.copies };
    let target = TargetQueue { client: ends.target, queue: to };
    match ends.relayed {
        None => Box::pin(run_between(job, source, target)),
        Some(relayed) => Box::pin(run_between(job, RelaySource::new(source, relayed), target)),
    }
}
