//! Looks at the source queues of dormant partitions, from a node in their region if there is one.

use std::sync::Arc;
use std::time::Duration;

use causeway_core::stream::SlaveReads;
use causeway_replication::dormant::{Look, look};
use causeway_replication::rocketmq::{SourceQueue, queue_of};
use futures::StreamExt as _;
use tokio::time::{sleep, timeout};

use super::nearby::{DormantQueue, DormantQueues};
use super::{ClientPool, Purpose};

/// Timeout of the looks at all queues of a request, and the time that a node nearby has beyond it.
const TIMEOUT: Duration = Duration::from_secs(8);
const ON_ITS_WAY: Duration = Duration::from_secs(2);

impl ClientPool {
    /// Returns one look for each queue.
    pub(crate) async fn look(self: &Arc<Self>, asked: &DormantQueues) -> Vec<Look> {
        if let Some(nodes) = self.nearby_nodes()
            && let Ok(Some(looks)) = timeout(TIMEOUT + ON_ITS_WAY, nodes.look(asked)).await
            // This node may reach a broker that the other does not.
            && !looks.iter().all(|look| matches!(look, Look::Unknown(_)))
        {
            return looks;
        }
        self.look_directly(asked).await
    }

    /// The same from this node.
    pub(crate) async fn look_directly(
        self: &Arc<Self>,
        DormantQueues { instance, queues, .. }: &DormantQueues,
    ) -> Vec<Look> {
        let Ok(client) = self.connect(instance, Purpose::Relay(SlaveReads::MasterGone)).await else {
            return vec![Look::Other; queues.len()];
        };
        let asked =
            Vec::from_iter(queues.iter().enumerate().map(|(place, DormantQueue { topic, queue, next, target })| {
                let queue = SourceQueue::new(client.clone(), queue_of(topic, queue));
                async move { (place, Box::pin(look(&queue, *next, *target)).await) }
            }));
        let answers = futures::stream::iter(asked).buffer_unordered(client.concurrency()).take_until(sleep(TIMEOUT));
        let mut looks = vec![Look::Unknown(format!("{instance} does not answer")); queues.len()];
        for (place, found) in answers.collect::<Vec<_>>().await {
            if let Some(look) = looks.get_mut(place) {
                *look = found;
            }
        }
        looks
    }
}
