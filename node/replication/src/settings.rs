//! Settings of the data path: sizes and timeouts, valid for all streams of a node.
//!
//! The defaults apply if the configuration does not set a value. Sizes are bytes of stored or encoded messages in
//! memory.

use std::time::Duration;

/// Most messages that an unmodified broker returns for one pull. A read of more may send several pulls.
pub(crate) const ONE_PULL: u32 = 32;

/// Size of a read that need not fill a batch: the most that a broker returns for one pull.
pub(crate) const SMALL_READ_BYTES: usize = 256 * 1024;

/// Maximum number of offsets that are probed one by one to find the end of a hole.
pub(crate) const MAXIMUM_PROBES: i64 = 4_096;

/// Timeout of that search. A nearby source answers all probes in less.
pub(crate) const LONGEST_SEARCH: Duration = Duration::from_secs(10);

/// If different anomalies alternate, so that none is confirmed, the wait ends after this many times the number of
/// confirmations.
pub(crate) const CONFIRMATION_ROUNDS: u32 = 4;

/// Wait before the tail is read, if the previous owner did not release the partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Takeover {
    /// Until everything that the owner handed to its kernel has arrived or was dropped.
    #[default]
    Usual,
    /// Also until brokers have closed the owner's silent connections, 120 s after the last byte. An owner that was
    /// suspended for longer than its lease then has no connection to continue on.
    Strict,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReplicateSettings {
    /// Closes a batch at this many encoded bytes. With 1 MiB, the overhead per request is negligible, and the broker's
    /// append lock, which is held for a whole batch, is held for about a millisecond at most.
    pub batch_bytes: usize,
    /// Closes a batch at this many messages, because the broker returns an id for each.
    pub batch_messages: usize,
    /// Bytes that one partition reads ahead of its sends. Exceeded by at most one read.
    pub read_ahead_bytes: usize,
    /// Bytes that all partitions of the node read ahead together. When they are used up, each partition still reads one
    /// pull at a time.
    pub node_read_ahead_bytes: usize,
    /// Messages requested per read. Unmodified brokers return at most 32 for a pull, and 8 from disk, so a backlog is
    /// read with several pulls at once.
    pub pull_messages: u32,
    /// Long-polling timeout at the end of the source queue.
    pub poll_wait: Duration,
    /// Wait after the target's first answer, before a run reads the target's tail. Afterwards, each request of a
    /// previous owner has either been stored or never will be. Must exceed the time for which the client's kernel keeps
    /// unacknowledged bytes.
    pub in_flight_timeout: Duration,
    /// Wait after a send of this run with an unknown outcome, before the tail is read. Also the time that a stored copy
    /// may take to become readable.
    ///
    /// The connection of that send was closed with a reset, or the broker itself reported the unknown outcome. So only
    /// requests that the broker had already read can still be stored, and a working broker does that within its queue
    /// timeout (200 ms by default). This wait may therefore be shorter than the time for which the kernel keeps bytes.
    pub settle_own: Duration,
    /// Poll interval while waiting for the end of the target queue to stop moving.
    pub settle_poll: Duration,
    /// Length of the wait for an earlier owner that ended without releasing the partition.
    pub takeover: Takeover,
    /// Duration for which the target is watched for late copies of a dead owner: after each start except the first, and
    /// after an unknown outcome. Everything that others store there is scanned.
    pub watch: Duration,
    /// Number of partitions in the cluster from which those with nothing to copy back are dormant.
    pub dormant_from_queues: usize,
    /// Number of messages that are searched backwards for the last copy, after the target lost acknowledged copies.
    pub search_back_messages: u32,
    /// Number of messages that are searched for copies at the first start of a partition.
    pub first_search_messages: u32,
    /// Wait after the first failed request. Doubles with each further failure.
    pub retry_first: Duration,
    /// Maximum wait between two attempts, unless a crowd of partitions waits.
    pub retry_longest: Duration,
    /// Retry timeout within a run. After it, the run ends and a new one is created.
    pub retry_timeout: Duration,
    /// Number of consecutive observations that confirm an anomaly of the source.
    pub confirmations: u32,
    /// Interval between two observations.
    pub confirmation_wait: Duration,
}

impl ReplicateSettings {
    /// Size of a read from a backlog. One that fills a batch saves the wake-ups and sends of smaller ones.
    #[must_use]
    pub fn read_bytes(&self) -> usize {
        self.batch_bytes.min(self.read_ahead_bytes).max(SMALL_READ_BYTES)
    }
}

impl Default for ReplicateSettings {
    fn default() -> Self {
        Self {
            batch_bytes: 1024 * 1024,
            batch_messages: 2048,
            read_ahead_bytes: 4 * 1024 * 1024,
            node_read_ahead_bytes: 16 * 1024 * 1024,
            pull_messages: 1024,
            poll_wait: Duration::from_secs(15),
            in_flight_timeout: Duration::from_millis(1_800),
            settle_own: Duration::from_secs(2),
            settle_poll: Duration::from_millis(100),
            takeover: Takeover::default(),
            watch: Duration::from_secs(120),
            dormant_from_queues: 1_000,
            search_back_messages: 100_000,
            first_search_messages: 10_000,
            retry_first: Duration::from_millis(100),
            retry_longest: Duration::from_secs(5),
            retry_timeout: Duration::from_secs(30),
            confirmations: 3,
            confirmation_wait: Duration::from_millis(500),
        }
    }
}
