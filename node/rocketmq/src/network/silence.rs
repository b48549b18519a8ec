//! Remembers addresses that accepted a connection and never answered on it, as those of a frozen process do. The other
//! addresses of their names are tried first.

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::sync::{Mutex, MutexGuard, PoisonError};

/// Maximum number of remembered addresses.
const REMEMBERED: usize = 256;

/// Oldest first. Shared by all clients of the process, because many live for one request.
static SILENT: Mutex<VecDeque<SocketAddr>> = Mutex::new(VecDeque::new());

fn silent() -> MutexGuard<'static, VecDeque<SocketAddr>> {
    SILENT.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Moves silent addresses to the end, the most recent one last.
pub(super) fn put_last(addresses: &mut [SocketAddr]) {
    let silent = silent();
    addresses.sort_by_key(|address| silent.iter().position(|known| known == address));
}

/// Marks the address of a connection as silent if it is dropped before anything was received.
#[derive(Debug, Default)]
pub(crate) struct FirstAnswer(pub(super) Option<SocketAddr>);

impl FirstAnswer {
    pub(crate) fn record(&mut self, bytes: usize) {
        if let Some(address) = self.0.take_if(|_| bytes > 0) {
            silent().retain(|known| *known != address);
        }
    }
}

impl Drop for FirstAnswer {
    fn drop(&mut self) {
        let Some(address) = self.0 else { return };
        let mut silent = silent();
        silent.retain(|known| *known != address);
        if silent.len() >= REMEMBERED {
            silent.pop_front();
        }
        silent.push_back(address);
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::net::TcpListener;

    use crate::network::{NetworkPath, open};

    #[tokio::test]
    async fn an_address_that_accepts_and_never_answers_is_tried_last() {
        let bind = async || TcpListener::bind("127.0.0.1:0").await.unwrap();
        let listeners = [bind().await, bind().await];
        let [first, second] = listeners.each_ref().map(|listener| listener.local_addr().unwrap());
        let (path, time) = (NetworkPath::default(), Duration::from_secs(30));
        for (expected, received) in [(first, 9), (first, 0), (second, 9), (second, 0), (first, 9)] {
            let (stream, mut answer) = open(&path, "two:1", vec![first, second], time).await.unwrap();
            assert_eq!(stream.peer_addr().unwrap(), expected);
            answer.record(received);
        }
    }
}
