//! A source whose bodies stay in their region. A comparison needs only their lengths and checksums, unless rules read
//! them.

use std::sync::Arc;
use std::time::Duration;

use causeway_replication::ports::{Bounds, Queue, Read};
use causeway_replication::request_error::RequestError;
use causeway_replication::rocketmq::SourceQueue;
use tokio::time::timeout;

use crate::connections::nearby::{WatchedQueue, Watchers};

const TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Clone)]
pub struct DigestSource {
    pub(super) direct: SourceQueue,
    /// None if bodies are needed.
    pub(super) relayed: Option<(Arc<dyn Watchers>, WatchedQueue)>,
}

impl Queue for DigestSource {
    async fn read(&self, offset: i64, maximum_messages: u32, wait: Duration) -> Result<Read, RequestError> {
        if let Some((watchers, place)) = &self.relayed
            && let Ok(Some(read)) =
                timeout(TIMEOUT, watchers.read_digests(place.clone(), offset, maximum_messages)).await
        {
            return Ok(read);
        }
        self.direct.read(offset, maximum_messages, wait).await
    }

    async fn bounds(&self) -> Result<Bounds, RequestError> {
        self.direct.bounds().await
    }

    async fn minimum(&self) -> Result<i64, RequestError> {
        self.direct.minimum().await
    }
}
