//! What the runs of partitions and readers share on a node.

use std::sync::Arc;

use causeway_replication::traces::Tracer;
use causeway_replication::{Buffers, CopiedMessages, HistoryReads, ReadAheadBudget, ReplicateSettings, Retries};

use crate::connections::ClientPool;
use crate::relay::Relaying;

/// Shared by all runs of the node.
#[derive(Clone)]
pub struct Shared {
    pub instances: Arc<ClientPool>,
    /// Limits the bytes that all runs together read ahead.
    pub budget: Arc<ReadAheadBudget>,
    /// Pool of buffers.
    pub buffers: Arc<Buffers>,
    /// Recently copied messages of sources that may redeliver them.
    pub copied: Arc<CopiedMessages>,
    /// Coordinates the runs while some of them read history.
    pub history: Arc<HistoryReads>,
    pub retries: Arc<Retries>,
    pub settings: Arc<ReplicateSettings>,
    /// Reads sources in other regions through relays; none if disabled, or without a cluster.
    pub relaying: Option<Relaying>,
    /// Message tracing; none if disabled.
    pub tracer: Option<Arc<Tracer>>,
}

impl Shared {
    /// Without relays and tracing.
    #[must_use]
    pub fn new(instances: Arc<ClientPool>, settings: Arc<ReplicateSettings>) -> Self {
        let (buffers, copied, history, retries) = Default::default();
        let budget = Arc::new(ReadAheadBudget::new(settings.node_read_ahead_bytes));
        Self { instances, budget, buffers, copied, history, retries, settings, relaying: None, tracer: None }
    }
}
