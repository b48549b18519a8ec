//! Settings of connections to instances.

use std::time::Duration;

use causeway_rocketmq::ClientSettings;

/// For name servers and brokers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ConnectionSettings {
    /// Timeout for the TCP connection and the TLS handshake together.
    pub connect_timeout: Duration,
    /// Timeout for one reply. A long poll adds its own wait.
    pub request_timeout: Duration,
    /// Time that sent bytes may stay unacknowledged before the kernel drops the connection.
    pub unacknowledged: Duration,
    /// Connections for sending, per broker and copying thread. The thread's target queues are spread over them.
    pub send_connections: usize,
    /// Budget of this node at each broker.
    pub admin_requests_per_second: u32,
}

impl Default for ConnectionSettings {
    fn default() -> Self {
        let ClientSettings { connect_timeout, request_timeout, unacknowledged, send_connections, .. } =
            ClientSettings::new(Vec::new());
        Self { connect_timeout, request_timeout, unacknowledged, send_connections, admin_requests_per_second: 2_000 }
    }
}
