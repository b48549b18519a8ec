//! Source and target queues of RocketMQ instances, accessed with the instance's client.

pub mod selection;

use std::time::Duration;

use bytes::Bytes;
use causeway_core::error_code::ErrorCode;
use causeway_core::topic::QueueId;
use causeway_rocketmq::{Client, Dispatched, OutgoingBatch, Pull, PullRequest, SendOutcome};

use crate::ports::{Bounds, Queue, Read, Sink, Source};
use crate::request_error::RequestError;
use crate::rocketmq::selection::Selection;
use crate::settings::SMALL_READ_BYTES;

/// Converts a queue of a topic to the client's type.
pub fn queue_of(topic: &str, queue: &QueueId) -> causeway_rocketmq::Queue {
    causeway_rocketmq::Queue { topic: topic.into(), broker: queue.broker.as_str().into(), id: queue.queue }
}

/// A source queue.
#[derive(Clone)]
pub struct SourceQueue {
    pub client: Client,
    pub queue: causeway_rocketmq::Queue,
    /// Filter that the broker applies; none to read all messages.
    pub selection: Option<Selection>,
    /// Size of a read from a backlog.
    pub read_bytes: usize,
}

impl SourceQueue {
    /// Creates a queue with small reads of all messages.
    pub fn new(client: Client, queue: causeway_rocketmq::Queue) -> Self {
        Self { client, queue, selection: None, read_bytes: SMALL_READ_BYTES }
    }
}

/// A target queue.
#[derive(Clone)]
pub struct TargetQueue {
    pub client: Client,
    pub queue: causeway_rocketmq::Queue,
}

impl Queue for SourceQueue {
    async fn maximum(&self) -> Result<i64, RequestError> {
        Ok(self.client.maximum_offset(&self.queue).await?)
    }

    async fn read(&self, offset: i64, maximum_messages: u32, wait: Duration) -> Result<Read, RequestError> {
        let request = PullRequest { offset, maximum_messages, wait };
        match &self.selection {
            // Reads without a wait check the actual content of the queue.
            Some(selection) if !wait.is_zero() => Box::pin(selection.read(self, request)).await,
            _ => {
                let (pulled, connection) = self.client.pull_backlog(&self.queue, &request, self.read_bytes).await?;
                Ok(read_of(pulled, connection))
            }
        }
    }

    async fn bounds(&self) -> Result<Bounds, RequestError> {
        bounds(&self.client, &self.queue).await
    }
}

impl Source for SourceQueue {
    async fn offset_at(&self, timestamp: i64) -> Result<i64, RequestError> {
        Ok(self.client.offset_at(&self.queue, timestamp).await?)
    }

    fn leave_slave(&self) {
        self.client.leave_slave(&self.queue);
    }

    async fn history_limit(&self) -> Result<Option<u64>, RequestError> {
        let limit = self.client.cold_read_limit(&self.queue.broker).await?;
        Ok(limit.map(|limit| limit.allowed()))
    }
}

impl Queue for TargetQueue {
    async fn minimum(&self) -> Result<i64, RequestError> {
        Ok(self.client.minimum_offset(&self.queue).await?)
    }

    async fn maximum(&self) -> Result<i64, RequestError> {
        Ok(self.client.maximum_offset(&self.queue).await?)
    }

    async fn read(&self, offset: i64, maximum_messages: u32, wait: Duration) -> Result<Read, RequestError> {
        let read = pull(&self.client, &self.queue, PullRequest { offset, maximum_messages, wait }).await?;
        if read.from_slave {
            // A slave may lack the wanted copies. They would be sent again.
            let why = format!("the master of {} does not answer, and a slave proves nothing", self.queue.broker);
            return Err(RequestError::new(ErrorCode::Unreachable, why));
        }
        Ok(read)
    }

    async fn bounds(&self) -> Result<Bounds, RequestError> {
        bounds(&self.client, &self.queue).await
    }
}

impl Sink for TargetQueue {
    async fn connect(&self) -> Result<u64, RequestError> {
        Ok(self.client.connect_for_send(&self.queue).await?)
    }

    async fn send(&self, message: OutgoingBatch) -> SendOutcome {
        self.client.send(&self.queue, message).await
    }

    async fn dispatched(&self) -> Result<Option<Dispatched>, RequestError> {
        Ok(self.client.dispatched(&self.queue.broker).await?)
    }

    async fn message_limit(&self) -> Result<Option<usize>, RequestError> {
        let limits = self.client.broker_limits(&self.queue.broker).await?;
        Ok(limits.and_then(|limits| limits.maximum_message_bytes).and_then(|bytes| usize::try_from(bytes).ok()))
    }

    fn largest_batch(&self) -> usize {
        self.client.largest_batch().and_then(|messages| messages.try_into().ok()).unwrap_or(usize::MAX)
    }

    fn is_too_many(&self, messages: i64) -> bool {
        self.client.is_too_many(messages.try_into().unwrap_or(u32::MAX))
    }

    async fn wait_for_quota(&self, message: &OutgoingBatch) {
        self.client.wait_for_quota(message).await;
    }

    async fn batch_properties(&self) -> Option<Bytes> {
        self.client.batch_properties(&self.queue).await.ok()
    }

    async fn fills_light_queues(&self) -> bool {
        // Brokers before 4.9.3 do not have the settings.
        let limits = self.client.broker_limits(&self.queue.broker).await.ok().flatten();
        limits.is_none_or(|limits| limits.light_queues == Some(true))
    }
}

pub(super) async fn pull(
    client: &Client,
    queue: &causeway_rocketmq::Queue,
    request: PullRequest,
) -> Result<Read, RequestError> {
    let (pulled, connection) = client.pull_with_connection(queue, &request).await?;
    Ok(read_of(pulled, connection))
}

pub(super) fn read_of(pulled: Pull, connection: u64) -> Read {
    let (records, minimum, maximum, from_slave) = match pulled {
        Pull::Found { records, minimum_offset, maximum_offset, from_slave, .. } => {
            (records, minimum_offset, maximum_offset, from_slave)
        }
        Pull::AtTail { minimum_offset, maximum_offset, from_slave, .. }
        | Pull::OffsetMoved { minimum_offset, maximum_offset, from_slave, .. }
        | Pull::RetryNow { minimum_offset, maximum_offset, from_slave, .. } => {
            (Vec::new(), minimum_offset, maximum_offset, from_slave)
        }
    };
    Read { records, left_out: None, bounds: Bounds { minimum, maximum }, from_slave, traces: None, connection }
}

async fn bounds(client: &Client, queue: &causeway_rocketmq::Queue) -> Result<Bounds, RequestError> {
    let minimum = client.minimum_offset(queue).await?;
    let maximum = client.maximum_offset(queue).await?;
    Ok(Bounds { minimum, maximum })
}
