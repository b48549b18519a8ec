//! Limits the requests in flight on one connection, so that thousands of partitions that start together wait here and
//! not in the queues of a broker.

use std::time::Duration;

use tokio::sync::{Semaphore, SemaphorePermit};

use super::Session;
use crate::budget::RequestKind;
use crate::error::Error;

/// A broker refuses the sends of all producers once they have waited for 200 ms.
const SENDS: usize = 64;

/// A broker queues 10,000 administrative requests of all its clients.
const OTHERS: usize = 512;

pub(super) struct Turns {
    sends: Semaphore,
    others: Semaphore,
}

impl Default for Turns {
    fn default() -> Self {
        Self { sends: Semaphore::new(SENDS), others: Semaphore::new(OTHERS) }
    }
}

impl Session {
    /// Waits until the broker may get another request of this kind. Pulls and offsets of groups never wait.
    pub(super) async fn turn(&self, code: i32, timeout: Duration) -> Result<Option<SemaphorePermit<'_>>, Error> {
        let turns = match RequestKind::of(code, false) {
            RequestKind::Pull | RequestKind::Offset => return Ok(None),
            RequestKind::Send => &self.turns.sends,
            RequestKind::Route | RequestKind::Admin => &self.turns.others,
        };
        if let Ok(turn) = turns.try_acquire() {
            return Ok(Some(turn));
        }
        // Longer than those before it, so that a silent server is reported as such.
        match self.held.within(timeout.saturating_mul(2), turns.acquire()).await {
            Ok(Ok(turn)) => Ok(Some(turn)),
            _ => Err(Error::Overloaded { address: self.pending.address().to_string() }),
        }
    }
}
