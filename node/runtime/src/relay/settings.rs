use std::time::Duration;

use causeway_replication::traces::Sampling;

use crate::relay::compression::Compression;

/// Settings of the relay. Sizes count bytes in memory or in flight.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RelaySettings {
    /// Compression of batches, used if it saves enough.
    pub compression: Compression,
    /// First window of a stream. Enough for 40 Mbit/s at a round trip of 200 ms.
    pub first_window_bytes: usize,
    /// Maximum window of a stream. The window doubles while the reader waits for the network. 1 Gbit/s at a round trip
    /// of 200 ms needs 25 MB.
    pub window_bytes: usize,
    /// Total size of all windows of the reading node above which no window grows.
    pub node_window_bytes: usize,
    /// A batch is sent when it reaches this size before compression. A single pull may exceed it.
    pub batch_bytes: usize,
    /// Number of streams for which this node collects large batches at once. Others get single replies of a broker.
    pub served_streams: usize,
    /// Timeout of a relay's reply, in addition to the requested wait. Longer than the timeout of a broker.
    pub answer_limit: Duration,
    /// Pause before the first retry after a relay failed. Doubles with each consecutive failure.
    pub retry_first: Duration,
    /// First period of direct reads after the relays of a source failed. Doubles with each further failure.
    pub direct_first: Duration,
    /// Longest period of direct reads.
    pub direct_longest: Duration,
    /// Messages that relays should trace for this node; none if it does not trace.
    pub sampling: Option<Sampling>,
}

impl Default for RelaySettings {
    fn default() -> Self {
        const MIB: usize = 1024 * 1024;
        Self {
            compression: Compression::default(),
            first_window_bytes: MIB,
            window_bytes: 32 * MIB,
            node_window_bytes: 128 * MIB,
            batch_bytes: MIB / 4,
            served_streams: 512,
            answer_limit: Duration::from_secs(15),
            retry_first: Duration::from_millis(100),
            direct_first: Duration::from_secs(10),
            direct_longest: Duration::from_secs(300),
            sampling: None,
        }
    }
}
