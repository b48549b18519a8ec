//! Finds the topics in which an instance of a link has lost messages, and has them filled again.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use causeway_core::command::{Command, NewPartition};
use causeway_core::delayed::is_delay_topic;
use causeway_core::error_code::ErrorCode;
use causeway_core::ids::{StreamId, Timestamp};
use causeway_core::link::{Link, RecoveryCommand};
use causeway_core::name::Name;
use causeway_core::state::State;
use causeway_core::stream::Stream;
use causeway_core::topic::{DEAD_LETTER_PREFIX, Endpoint, QueueId};
use causeway_replication::clock;
use causeway_replication::overlap::loss::{Expected, expected};
use causeway_replication::overlap::open_partitions;
use causeway_replication::request_error::RequestError;
use causeway_replication::rocketmq::{TargetQueue, queue_of};
use causeway_rocketmq::{Client, TopicSettings};
use futures::future::try_join_all;
use futures::{StreamExt as _, TryStreamExt as _};
use tokio::time::{Instant, sleep};

use crate::connections::{ClientPool, Purpose};
use crate::proposer::Proposer;

/// Number of queues that are read concurrently.
const CONCURRENCY: usize = 32;

/// Timeout and poll interval of [`wait_for_dispatch`].
const DISPATCH_TIMEOUT: Duration = Duration::from_secs(5);
const DISPATCH_POLL: Duration = Duration::from_millis(200);

#[derive(Debug, Default)]
pub struct Losses {
    /// Streams that rely on lost messages, with their topics at the instance.
    pub streams: BTreeMap<StreamId, String>,
    /// Number of queues of each topic that a broker no longer has, by broker and topic.
    missing: BTreeMap<(String, String), u32>,
    /// Brokers with a queue that lacks messages.
    brokers: BTreeSet<String>,
    /// True if a queue has lost messages, or a broker all topics. Single topics may be deleted on purpose.
    pub is_of_store: bool,
    /// True if a topic is missing at only some of its brokers, so that it was not deleted.
    pub is_partial: bool,
}

enum Finding {
    Whole,
    Messages,
    Topic,
}

impl Losses {
    /// Reads one message of each queue that these streams have used at an instance. Missing messages count as lost
    /// only if they are still missing when their broker has dispatched its log.
    ///
    /// # Errors
    /// [`RequestError`] if a master does not answer, or is still dispatching.
    pub async fn find(
        instances: &Arc<ClientPool>,
        view: &State,
        streams: &[&Stream],
        at: &Name,
    ) -> Result<Self, RequestError> {
        let queues = || Vec::from_iter(streams.iter().flat_map(|stream| expected(view, stream, at)));
        let suspected = Self::among(instances, queues(), at).await?;
        if suspected.brokers.is_empty() {
            return Ok(suspected);
        }
        try_join_all(suspected.brokers.iter().map(|broker| wait_for_dispatch(instances, at, broker))).await?;
        Self::among(instances, queues(), at).await
    }

    /// Finds the queues that lack messages now, as a consumer would see them.
    ///
    /// # Errors
    /// [`RequestError`] if a master does not answer.
    pub async fn among(
        instances: &Arc<ClientPool>,
        queues: Vec<Expected<'_>>,
        at: &Name,
    ) -> Result<Self, RequestError> {
        let client = &instances.connect(at, Purpose::Lookup).await?;
        let looks = Vec::from_iter(queues.iter().map(|queue| look(client, queue)));
        let found: Vec<Finding> = futures::stream::iter(looks).buffered(CONCURRENCY).try_collect().await?;
        let (mut losses, mut with_topics, mut present) = (Self::default(), BTreeSet::new(), BTreeSet::new());
        for (Expected { stream, topic, queue, .. }, finding) in queues.iter().zip(found) {
            match finding {
                // Every broker has these.
                Finding::Whole if is_delay_topic(&topic.topic) => continue,
                Finding::Whole => {
                    with_topics.insert(&queue.broker);
                    present.insert(&topic.topic);
                    continue;
                }
                Finding::Messages => _ = losses.brokers.insert(queue.broker.clone()),
                Finding::Topic => {
                    let count = losses.missing.entry((queue.broker.clone(), topic.topic.clone())).or_default();
                    *count = queue.queue.saturating_add(1).max(*count);
                }
            }
            losses.streams.insert(*stream, topic.topic.clone());
        }
        losses.is_partial = losses.missing.keys().any(|(_, topic)| present.contains(topic));
        losses.is_of_store =
            !losses.brokers.is_empty() || losses.missing.keys().any(|(broker, _)| !with_topics.contains(broker));
        Ok(losses)
    }

    /// Has the topics filled again. Those that only some brokers have lost get their queues back first; the new streams
    /// create the others.
    ///
    /// # Errors
    /// [`RequestError`] if a broker or the cluster does not take the change.
    pub async fn refill<P: Proposer>(
        &self,
        proposer: &P,
        instances: &Arc<ClientPool>,
        at: &Name,
    ) -> Result<(), RequestError> {
        let client = instances.connect(at, Purpose::Lookup).await?;
        let failed = |error| RequestError::at(at, &error);
        for ((broker, topic), queues) in self.missing.iter().filter(|_| !client.is_hosted()) {
            let others = client.topic_settings(topic).await.map_err(failed)?.unwrap_or_default();
            // Name servers can keep the routes of a broker that has restarted quickly. Then no stream would create it.
            if others.is_empty() && client.refresh_route(topic).await.is_err() {
                continue;
            }
            let like = others.into_iter().next().map_or_else(|| closed(*queues), |other| other.settings);
            let mut settings = TopicSettings { read_queues: *queues, write_queues: *queues, ..like };
            // A failover may be about to close the others, and would miss this one.
            if is_closed(&proposer.view(), &Endpoint { instance: at.clone(), topic: topic.clone() }) {
                settings.permission = settings.permission.writable(false);
            }
            client.create_topic_on(broker, topic, &settings).await.map_err(failed)?;
        }
        let (streams, first_topic) = (self.streams.len(), self.streams.values().next());
        tracing::warn!(instance = %at, streams, first_topic, "an instance has lost messages, and is filled again");
        let loss = RecoveryCommand::NoteLoss { instance: at.clone(), streams: self.streams.keys().copied().collect() };
        let committed = proposer.propose(Command::Recovery(loss)).await;
        committed.map(drop).map_err(|error| RequestError::new(ErrorCode::Unavailable, error.to_string()))
    }

    /// True if a queue exists, and lacks messages.
    #[must_use]
    pub fn are_of_messages(&self) -> bool {
        !self.brokers.is_empty()
    }

    /// Fails with a sentence about the loss, if there is one.
    ///
    /// # Errors
    /// [`RequestError`] that names the first topic.
    pub fn expect_none(&self, at: &Name) -> Result<(), RequestError> {
        self.streams.values().next().map_or(Ok(()), |topic| Err(needs_refill(at, topic)))
    }
}

pub(crate) fn needs_refill(at: &Name, topic: &str) -> RequestError {
    let why = format!("{at} has lost messages of topic {topic}, and has to be filled again");
    RequestError::new(ErrorCode::TargetLost, why)
}

/// Waits until a broker has put what it stores now into its queues, if it reports that. After a crash, one in
/// controller mode serves requests first (`CommitLog.recoverAbnormally` stops at the confirmed offset).
///
/// # Errors
/// [`RequestError`] if its master does not answer, or takes too long.
pub async fn wait_for_dispatch(instances: &Arc<ClientPool>, at: &Name, broker: &str) -> Result<(), RequestError> {
    let client = instances.connect(at, Purpose::Lookup).await?;
    let mut first = None;
    while let Some(now) = client.dispatched(broker).await? {
        let (stored, began) = *first.get_or_insert((now.stored, Instant::now()));
        if now.shown >= stored {
            break;
        }
        if began.elapsed() >= DISPATCH_TIMEOUT {
            let why = format!("broker {broker} of {at} has stored messages that cannot be read yet");
            return Err(RequestError::new(ErrorCode::Busy, why));
        }
        sleep(DISPATCH_POLL).await;
    }
    Ok(())
}

/// True if a link keeps producers from a topic. Brokers refuse dead letters if their topic is closed.
fn is_closed(view: &State, end: &Endpoint) -> bool {
    !end.topic.starts_with(DEAD_LETTER_PREFIX) && view.is_at_standby(end)
}

fn closed(queues: u32) -> TopicSettings {
    let open = TopicSettings::with_queues(queues);
    TopicSettings { permission: open.permission.writable(false), ..open }
}

async fn look(client: &Client, expected: &Expected<'_>) -> Result<Finding, RequestError> {
    let (topic, broker) = (&expected.topic.topic, &expected.queue.broker);
    match expected.is_lost(&TargetQueue { client: client.clone(), queue: queue_of(topic, &expected.queue) }).await {
        Ok(true) => Ok(Finding::Messages),
        Ok(false) => Ok(Finding::Whole),
        Err(failure) if failure.code == ErrorCode::TimedOut => Err(failure),
        // Only the broker itself proves that a topic is gone.
        Err(failure) => match client.topic_settings_on(broker, topic).await {
            Ok(None) if !is_delay_topic(topic) => Ok(Finding::Topic),
            Ok(Some(settings)) if expected.may_be_removed && settings.read_queues <= expected.queue.queue => {
                Ok(Finding::Whole)
            }
            // A queue that cannot be read still tells its end.
            Ok(Some(_)) => {
                let (_, end) = client.bounds_by_name(&queue_of(topic, &expected.queue)).await?;
                Ok(if end < expected.end { Finding::Messages } else { Finding::Whole })
            }
            _ => Err(failure),
        },
    }
}

/// Keeps a new stream from writing to a standby that lacks earlier messages, which have to come first.
pub(crate) async fn expect_whole_target<P: Proposer>(
    proposer: &P,
    instances: &Arc<ClientPool>,
    view: &State,
    stream: &Stream,
) -> Result<(), RequestError> {
    let at = &stream.spec.target.instance;
    // A switchover has just read the old primary to its end.
    let is_standby = |link: &Link| link.is_closed(at) && (link.undecided || link.extensions.lost_at.is_some());
    let Some(opposite) = view.opposite_of(stream).filter(|_| view.link_of_stream(stream).is_some_and(is_standby))
    else {
        return Ok(());
    };
    let losses = Losses::find(instances, view, &[opposite], at).await?;
    if !losses.streams.is_empty() {
        losses.refill(proposer, instances, at).await?;
    }
    losses.expect_none(at)
}

/// Compares a topic again if its comparison does not describe these queues: they were in no route, or have lost
/// messages since.
pub(crate) async fn compare_if_outdated<P: Proposer>(
    proposer: &P,
    source: &Client,
    stream: &Stream,
    new: &[NewPartition],
) -> Result<(), RequestError> {
    let view = proposer.view();
    // Another node may have added them meanwhile.
    let known =
        BTreeSet::from_iter(open_partitions(&view, stream).map(|(id, partition)| partition.source(id).queue_id()));
    for partition in new.iter().filter(|partition| !known.contains(&partition.source)) {
        let Some((time, ends)) = expected_end(&view, stream, &partition.source) else { continue };
        let queue = queue_of(&stream.spec.source.topic, &partition.source);
        let by_broker = time.0.saturating_add(source.clock_ahead(&queue.broker).await?);
        if !ends.contains(&source.offset_at(&queue, by_broker).await?) {
            let committed = proposer.propose(Command::Recovery(RecoveryCommand::Compare { stream: stream.id })).await;
            return committed.map(drop).map_err(|error| RequestError::new(ErrorCode::Unavailable, error.to_string()));
        }
    }
    Ok(())
}

/// The time of a topic's comparison, and where a new source queue of a stream must have ended then.
fn expected_end(view: &State, stream: &Stream, queue: &QueueId) -> Option<(Timestamp, RangeInclusive<i64>)> {
    if view.partitions_of(stream.id).next().is_some() {
        let times = view.partitions_of(stream.id).filter_map(|(_, partition)| Some(partition.overlap()?.at));
        let time = stream.comparing_since().map(|_| clock::now()).or(times.max())?;
        return Some((time.max(stream.created_at), 0..=0));
    }
    // A new way back leaves out all that the opposite stream had found there.
    let opposite = view.opposite_of(stream).filter(|_| stream.comparing_since().is_none())?;
    let overlap =
        view.partitions_of(opposite.id).find_map(|(_, there)| there.overlap().filter(|_| there.target == *queue))?;
    (overlap.target_end > 0).then_some((overlap.at, overlap.target_end..=i64::MAX))
}
