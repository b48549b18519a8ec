//! Receives and acknowledges messages for a partition. Only messages that are durable at the target are acknowledged.
//!
//! | condition | action |
//! |---|---|
//! | the copy is durable, or a rule excludes the message | acknowledged |
//! | the message is waiting | its invisible time is extended before half of it is over |
//! | redelivered while waiting | the new receipt replaces the old one |
//! | redelivered after it was copied, also if a crashed broker forgot the delivery | acknowledged, not copied again |
//! | redelivered, and unknown to this process | copied, and counted as a possible duplicate |
//! | ordered, and of another broker | returned to its group: that broker's partition copies it in its order |
//! | it cannot be copied | redelivered to its group, until the proxy makes it a dead letter of the group |

use std::collections::BTreeSet;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use causeway_core::error_code::ErrorCode;
use causeway_core::ids::StreamId;
use causeway_core::partition::PartitionId;
use causeway_core::topic::Endpoint;
use causeway_rocketmq_grpc::{
    Consumer, Filter, MessageType, ProxySettings, Receipt, Receive, Received, ReceivedMessage,
};
use futures::future::{join, join_all};
use tokio::time::{sleep, timeout};

use crate::gauge::PartitionGauge;
use crate::grpc::copied::CopiedMessages;
use crate::grpc::made;
use crate::grpc::message::{is_stray, recognised_by};
use crate::grpc::received::ReceivedQueue;
use crate::request_error::RequestError;
use crate::{ProgressCell, ReadAheadBudget};

/// Time for which a message is hidden from the rest of its group. After a crash, another consumer gets it after this
/// time.
const INVISIBLE: Duration = Duration::from_secs(30);

/// Long-polling timeout of the proxy.
const WAIT: Duration = Duration::from_secs(20);

/// Time after which a proxy that has not answered holds no message.
const QUIET: Duration = Duration::from_secs(4);

/// Interval for checking which copies have become durable.
const TICK: Duration = Duration::from_millis(20);

/// Wait after a failure.
const PAUSE: Duration = Duration::from_millis(500);

/// Time until a message of another broker is delivered again.
const RETURNED_WITHIN: Duration = Duration::from_secs(1);

/// Interval for looking for the partition's broker in the route. Each delivery of a stray counts for its group.
const ABSENT_PAUSE: Duration = Duration::from_secs(5);

/// Number of messages that are acknowledged or extended concurrently.
const CONCURRENCY: usize = 32;

/// Receives the messages of a partition from one broker.
pub struct Receiving {
    /// Source queue for the copy loop.
    pub queue: ReceivedQueue,
    consumer: Consumer,
    /// Unique name, for attempt ids.
    name: String,
    broker: String,
    stream: StreamId,
    copied: Arc<CopiedMessages>,
    progress: Arc<ProgressCell>,
    gauge: Arc<PartitionGauge>,
}

impl Receiving {
    /// Creates the consumer, without connecting.
    ///
    /// # Errors
    /// [`RequestError`] if the settings are invalid.
    pub async fn new(
        settings: ProxySettings,
        (end, group): (&Endpoint, &str),
        partition: &PartitionId,
        (copied, budget): (Arc<CopiedMessages>, Arc<ReadAheadBudget>),
        (progress, gauge): (Arc<ProgressCell>, Arc<PartitionGauge>),
    ) -> Result<Self, RequestError> {
        let (group, topic) = (group.to_owned(), end.topic.clone());
        let consumer = made(move || Consumer::new(&settings, &group, &topic, Filter::All)).await?;
        let queue = ReceivedQueue::new(&end.topic, partition.source.queue, budget);
        let (broker, stream) = (partition.source.broker.clone(), partition.stream);
        let mut random = [0; 16];
        getrandom::fill(&mut random).map_err(|error| RequestError::new(ErrorCode::Internal, error.to_string()))?;
        let name = hex::encode(random);
        gauge.set_unseen(true);
        Ok(Self { queue, consumer, name, broker, stream, copied, progress, gauge })
    }

    /// Fails if the topic is FIFO but the group is not, because redelivered messages would then follow later ones.
    ///
    /// # Errors
    /// [`RequestError`], also if the proxy does not answer.
    pub async fn expect_order(&self, Endpoint { instance, topic }: &Endpoint) -> Result<(), RequestError> {
        let takes = self.consumer.route().await?.accepted_types;
        if takes != BTreeSet::from([MessageType::Fifo]) || self.consumer.server_settings().await?.is_fifo {
            return Ok(());
        }
        let why = format!(
            "topic {topic} of instance {instance} is in order and the stream's consumer group is not, so messages that are \
             delivered again would lose their place: have the group consume in order (mqadmin updateSubGroup -o true)"
        );
        Err(RequestError::new(ErrorCode::Unsupported, why))
    }

    /// Receives and acknowledges messages. Never completes; drop it when the run has ended.
    pub async fn run(&self) -> ! {
        join(self.receive(), self.settle()).await.0
    }

    /// Acknowledges the last durable messages, and closes the consumer.
    pub async fn finish(self) {
        self.acknowledge().await;
        self.consumer.close().await;
    }

    async fn receive(&self) -> ! {
        let (mut answers, mut has_strays) = (0_u64, false);
        loop {
            self.queue.wait_for_room().await;
            if has_strays {
                sleep(ABSENT_PAUSE).await;
                if let Err(failure) = self.expect_broker().await {
                    self.queue.fail(failure);
                    continue;
                }
            }
            // If a response was lost, a FIFO group returns the same messages for the same attempt id.
            let attempt_id = Some(format!("{}-{answers}", self.name));
            let broker = Some(self.broker.clone());
            let asked = Receive { broker, invisible: INVISIBLE, wait: WAIT, attempt_id, ..Receive::default() };
            match self.quiet_while_waiting(self.consumer.receive(&asked)).await {
                Ok(Received { messages, unreadable }) => {
                    // Not known before the next response, because a proxy delivers a few messages at a time.
                    self.gauge.set_unseen(!messages.is_empty() || unreadable.is_some());
                    answers = answers.wrapping_add(1);
                    has_strays = self.take(messages).await;
                    if let Some(error) = unreadable {
                        self.queue.fail(error.into());
                    }
                }
                Err(error) => {
                    self.gauge.set_unseen(true);
                    self.queue.fail(error.into());
                    sleep(PAUSE).await;
                }
            }
        }
    }

    /// Waits for a response, and notes that the source holds nothing more if it takes long.
    async fn quiet_while_waiting<T>(&self, response: impl Future<Output = T>) -> T {
        let mut response = pin!(response);
        match timeout(QUIET, response.as_mut()).await {
            Ok(response) => response,
            Err(_) => {
                self.gauge.set_unseen(false);
                response.await
            }
        }
    }

    /// Fails while the proxy does not know the partition's broker.
    async fn expect_broker(&self) -> Result<(), RequestError> {
        if self.consumer.route().await?.readable_brokers().contains(self.broker.as_str()) {
            return Ok(());
        }
        let why = format!("broker {} is not in the route of the proxy, which returns messages of others", self.broker);
        Err(RequestError::new(ErrorCode::Unreachable, why))
    }

    /// Adds messages to the queue. Returns true if some came from another broker.
    async fn take(&self, messages: Vec<ReceivedMessage>) -> bool {
        let (mut settled, mut strays) = (Vec::new(), Vec::new());
        for message in messages {
            if self.copied.holds(self.stream, &recognised_by(&message)) {
                settled.push(message.receipt);
                continue;
            }
            if is_stray(&message, &self.broker) {
                strays.push(message.receipt);
                continue;
            }
            if self.queue.delivered_again(&message) {
                continue;
            }
            if message.delivery_attempt > 1 {
                self.gauge.possible_duplicates.fetch_add(1, Ordering::Relaxed);
            }
            if let Err(failure) = self.queue.push(&message) {
                self.queue.fail(failure);
            }
        }
        self.tell(&settled).await;
        let returned = strays.iter().map(async |receipt| {
            if let Err(error) = self.consumer.change_invisible(receipt, RETURNED_WITHIN).await {
                tracing::debug!(%error, "a message of another broker is delivered again later");
            }
        });
        join_all(returned).await;
        !strays.is_empty()
    }

    async fn settle(&self) -> ! {
        loop {
            sleep(TICK).await;
            self.acknowledge().await;
            let due = self.queue.hidden_for(INVISIBLE / 2, CONCURRENCY);
            let renewed = due.into_iter().map(async |(offset, receipt)| {
                let renewed = self.consumer.change_invisible(&receipt, INVISIBLE).await;
                let renewed = renewed.map_err(|error| tracing::debug!(%error, offset, "invisible time not prolonged"));
                self.queue.hidden_again(offset, renewed.ok());
            });
            join_all(renewed).await;
        }
    }

    /// Acknowledges all messages that are durable at the target.
    async fn acknowledge(&self) {
        let Some(durable) = self.progress.newest() else { return };
        let mut receipts = Vec::new();
        for message in self.queue.take_before(durable.source_next) {
            if !message.is_returned {
                self.copied.add(self.stream, &message.identity);
                self.copied.add(self.stream, &message.place);
                receipts.push(message.receipt);
            }
        }
        join_all(receipts.chunks(CONCURRENCY).map(|receipts| self.tell(receipts))).await;
    }

    /// Sends acknowledgements. Messages whose acknowledgement fails are redelivered, and recognised then.
    async fn tell(&self, receipts: &[Receipt]) {
        for error in self.consumer.acknowledge(receipts).await.into_iter().filter_map(Result::err) {
            tracing::debug!(%error, "a message that was copied is not acknowledged");
        }
    }
}
