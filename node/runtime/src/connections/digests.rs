//! A source whose bodies stay in their region. A comparison needs only their lengths and checksums, unless rules read
//! them.

use std::sync::Arc;
use std::time::Duration;

use causeway_core::network::InstanceRoute;
use causeway_core::topic::QueueId;
use causeway_replication::ports::{Bounds, Queue, Read, Source};
use causeway_replication::request_error::RequestError;
use causeway_replication::rocketmq::SourceQueue;
use tokio::time::timeout;

use super::ClientPool;
use super::nearby::{FarQueue, NearbyNodes};

const TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Clone)]
pub struct DigestSource {
    pub direct: SourceQueue,
    /// None if bodies are needed.
    relayed: Option<(Arc<dyn NearbyNodes>, FarQueue)>,
}

impl ClientPool {
    /// Reads a queue of an instance through a node in its region, if there is one and no bodies are needed.
    #[must_use]
    pub fn digests(&self, way: InstanceRoute<'_>, direct: SourceQueue, needs_bodies: bool) -> DigestSource {
        let queue = &direct.queue;
        let version = self.view.borrow().connection_version(way).filter(|_| !needs_bodies && way.network.is_none());
        let place = version.map(|version| FarQueue {
            instance: way.instance.clone(),
            version,
            topic: queue.topic.to_string(),
            queue: QueueId { broker: queue.broker.to_string(), queue: queue.id },
        });
        DigestSource { relayed: self.nearby_nodes().zip(place), direct }
    }
}

impl Queue for DigestSource {
    async fn read(&self, offset: i64, maximum_messages: u32, wait: Duration) -> Result<Read, RequestError> {
        if let Some((nearby_nodes, place)) = &self.relayed
            && let Ok(Some(read)) =
                timeout(TIMEOUT, nearby_nodes.read_digests(place.clone(), offset, maximum_messages)).await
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

impl Source for DigestSource {
    async fn offset_at(&self, timestamp: i64) -> Result<i64, RequestError> {
        self.direct.offset_at(timestamp).await
    }
}
