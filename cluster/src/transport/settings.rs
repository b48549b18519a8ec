//! Settings of the transport.

use std::time::Duration;

use super::error::Error;
use crate::settings_fault::SettingsFault;

/// Upper limit of [`Settings::maximum_frame_bytes`]. The start of a TLS record, interpreted as a length, is larger.
const LARGEST_FRAME_BYTES: usize = 256 * 1024 * 1024;
/// Maximum size of a frame's header.
pub(crate) const FRAME_OVERHEAD_BYTES: usize = 32;

/// Settings of the transport. The defaults are suitable for almost all clusters.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Settings {
    /// Time limit for TCP, TLS and the first frames together. Must exceed `dead_after`, so that a restarted node can
    /// wait until the connection of its previous process counts as dead.
    pub handshake_timeout: Duration,
    /// Time without sending after which a ping is sent.
    pub ping_every: Duration,
    /// Time after which a connection counts as dead, if nothing was received or nothing could be sent.
    pub dead_after: Duration,
    /// Delay before the second connection attempt. Doubles with each attempt.
    pub first_backoff: Duration,
    /// Maximum delay between connection attempts.
    pub longest_backoff: Duration,
    /// Maximum size of a frame.
    pub maximum_frame_bytes: usize,
    /// Maximum size of a Raft message, and also of all messages being reassembled from pieces together.
    pub maximum_message_bytes: usize,
    /// Size above which a Raft message is sent in pieces, so that other frames can be sent in between.
    pub whole_message_bytes: usize,
    /// Size of a piece.
    pub piece_bytes: usize,
    /// Time limit for a message in pieces.
    pub message_time_limit: Duration,
    /// Maximum number of waiting Raft messages per peer, without those in pieces.
    pub buffered_messages: usize,
    /// Total size of these messages.
    pub buffered_bytes: usize,
    /// Maximum number of requests without a response, per peer and per connection. Also limits the memory for responses
    /// of the maximum size on a connection.
    pub requests: usize,
    /// Total size of these requests.
    pub request_bytes: usize,
    /// Maximum number of connections for byte streams to each peer. Opened on demand.
    pub stripes: usize,
    /// Maximum number of byte streams per such connection.
    pub streams: usize,
    /// Maximum size of a message in a byte stream.
    pub stream_message_bytes: usize,
    /// Total size of messages waiting on a connection for byte streams, in addition to one of the maximum size.
    pub stream_buffer_bytes: usize,
    /// Maximum number of connections of other nodes. The largest cluster has 64 nodes.
    pub connections: usize,
    /// Maximum number of concurrent handshakes.
    pub handshakes: usize,
}

impl Default for Settings {
    fn default() -> Self {
        const MIB: usize = 1024 * 1024;
        Self {
            handshake_timeout: Duration::from_secs(10),
            ping_every: Duration::from_millis(750),
            dead_after: Duration::from_secs(3),
            first_backoff: Duration::from_millis(50),
            longest_backoff: Duration::from_secs(2),
            maximum_frame_bytes: 8 * MIB,
            maximum_message_bytes: 256 * MIB,
            whole_message_bytes: 2 * MIB,
            piece_bytes: MIB / 4,
            message_time_limit: Duration::from_secs(300),
            buffered_messages: 4096,
            buffered_bytes: 32 * MIB,
            requests: 64,
            request_bytes: 32 * MIB,
            stripes: 4,
            streams: 65_536,
            // The maximum frame size of RocketMQ is 16 MiB.
            stream_message_bytes: 20 * MIB,
            stream_buffer_bytes: MIB,
            connections: 512,
            handshakes: 64,
        }
    }
}

impl Settings {
    /// Maximum size of a request or response body.
    #[must_use]
    pub fn maximum_body_bytes(&self) -> usize {
        self.maximum_frame_bytes.saturating_sub(FRAME_OVERHEAD_BYTES)
    }

    /// Validates the settings. The error contains all faults at once.
    pub fn validate(&self) -> Result<(), Error> {
        let body = self.maximum_body_bytes();
        let stream_frame = self.stream_message_bytes.saturating_add(FRAME_OVERHEAD_BYTES);
        let rules = [
            ("ping_every", self.ping_every.is_zero(), "must not be 0"),
            ("dead_after", self.dead_after < self.ping_every.saturating_mul(2), "must be at least twice ping_every"),
            ("handshake_timeout", self.handshake_timeout <= self.dead_after, "must be greater than dead_after"),
            ("first_backoff", self.first_backoff.is_zero(), "must not be 0"),
            ("longest_backoff", self.longest_backoff < self.first_backoff, "must be at least first_backoff"),
            ("maximum_frame_bytes", body < 1024, "must be at least 1056"),
            ("maximum_frame_bytes", self.maximum_frame_bytes > LARGEST_FRAME_BYTES, "must be at most 256 MiB"),
            ("whole_message_bytes", self.whole_message_bytes > body, "must fit into a frame"),
            (
                "maximum_message_bytes",
                self.maximum_message_bytes < self.whole_message_bytes,
                "must be at least whole_message_bytes",
            ),
            ("piece_bytes", self.piece_bytes == 0, "must be at least 1"),
            ("piece_bytes", self.piece_bytes > body, "must fit into a frame"),
            ("message_time_limit", self.message_time_limit.is_zero(), "must not be 0"),
            ("buffered_messages", self.buffered_messages == 0, "must be at least 1"),
            ("buffered_bytes", self.buffered_bytes < self.whole_message_bytes, "must be at least whole_message_bytes"),
            ("requests", self.requests == 0, "must be at least 1"),
            ("request_bytes", self.request_bytes < body, "must be at least the maximum size of a request"),
            ("stripes", self.stripes == 0, "must be at least 1"),
            ("streams", self.streams == 0, "must be at least 1"),
            ("stream_message_bytes", self.stream_message_bytes == 0, "must be at least 1"),
            ("stream_message_bytes", stream_frame > LARGEST_FRAME_BYTES, "must be at most 255 MiB"),
            ("stream_buffer_bytes", self.stream_buffer_bytes == 0, "must be at least 1"),
            ("connections", self.connections == 0, "must be at least 1"),
            ("handshakes", self.handshakes == 0, "must be at least 1"),
        ];
        let faults = SettingsFault::find(rules);
        if faults.is_empty() { Ok(()) } else { Err(Error::Settings { faults }) }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::{Error, Settings};

    #[test]
    fn the_defaults_are_valid_and_all_problems_are_reported_at_once() {
        Settings::default().validate().unwrap();
        let settings = Settings { dead_after: Duration::from_millis(1), requests: 0, ..Settings::default() };
        let Err(Error::Settings { faults }) = settings.validate() else { panic!("accepted") };
        assert_eq!(faults.iter().map(|fault| fault.setting).collect::<Vec<_>>(), ["dead_after", "requests"]);
    }
}
