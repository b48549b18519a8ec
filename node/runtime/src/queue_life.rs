//! Life of source queues: determines the phase of each, and says what it means.
//!
//! This is the only place that decides about a phase. The result is committed with the partition, and everything else
//! reads it there: discovery, the reconciler, status and lag, verification, drift, and switchovers.
//!
//! | queue counts at the broker | phase |
//! |---|---|
//! | the queue can be read and written | open |
//! | it can be read, and is no write queue any more | closed |
//! | it exists, and cannot be read | unreadable |
//! | it is neither a read queue nor a write queue | ended |
//!
//! The write permission does not matter: links take it away from topics that are still copied, and brokers accept
//! messages without it. Routes may be outdated, so the broker has to confirm each change. A queue keeps its phase while
//! its broker has no master, does not answer, or does not have the topic.

use std::collections::BTreeMap;
use std::sync::Arc;

use causeway_core::command::{Command, QueueChange};
use causeway_core::error_code::ErrorCode;
use causeway_core::format::counted;
use causeway_core::ids::Timestamp;
use causeway_core::partition::{Partition, PartitionId};
use causeway_core::run_state::{Condition, RunState};
use causeway_core::source_queue::{QueueEnd, QueuePhase};
use causeway_core::state::State;
use causeway_core::stream::Stream;
use causeway_core::topic::{QueueId, StartPosition};
use causeway_replication::request_error::RequestError;
use causeway_replication::rocketmq::queue_of;
use causeway_replication::{Latest, clock};
use causeway_rocketmq::{BrokerRoute, Class, Client, Permission, Route, TopicSettings};

use crate::proposer::Proposer;

/// Time for which the end of a queue is read again, in ms. Brokers show messages a moment after they stored them.
const SETTLING: i64 = 60_000;

/// Queues of a topic on one broker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct QueueCounts {
    read: u32,
    write: u32,
    is_readable: bool,
}

impl QueueCounts {
    fn of_route(entry: &BrokerRoute) -> Self {
        Self { read: entry.read_queues, write: entry.write_queues, is_readable: entry.permission.is_readable() }
    }

    /// Phase of a queue; none if it does not exist any more.
    fn phase(self, queue: u32) -> Option<QueuePhase> {
        match (queue < self.read, queue < self.write) {
            (false, false) => None,
            (true, true) if self.is_readable => Some(QueuePhase::Open),
            (true, false) if self.is_readable => Some(QueuePhase::Closed),
            _ => Some(QueuePhase::Unreadable),
        }
    }
}

/// Existing queues of a topic, whether or not they can be read.
#[must_use]
pub fn queues(route: &Route) -> BTreeMap<QueueId, QueuePhase> {
    let of_broker = |entry: &BrokerRoute| {
        let (counts, broker) = (QueueCounts::of_route(entry), entry.broker.name.to_string());
        let queue = move |queue| Some((QueueId { broker: broker.clone(), queue }, counts.phase(queue)?));
        (0..entry.read_queues.max(entry.write_queues)).filter_map(queue)
    };
    route.brokers.iter().flat_map(of_broker).collect()
}

/// Number of queues of a topic on one broker that take messages and cannot be read.
#[must_use]
pub fn unreadable_queues(settings: &TopicSettings) -> u32 {
    let readable = if settings.permission.is_readable() { settings.read_queues } else { 0 };
    settings.write_queues.saturating_sub(readable)
}

/// Action for the phase that a broker reports.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Step {
    Stay,
    Enter(QueuePhase),
    /// The queue has ended. Its end has to be read.
    End,
}

impl Step {
    fn of(partition: &Partition, reported: Option<QueuePhase>, now: Timestamp) -> Self {
        let settles = now.0.saturating_sub(partition.queue.since.0) < SETTLING;
        match (partition.queue.phase, reported) {
            // An operator gave it up. It is copied again if it works again, or takes messages again after its end.
            (QueuePhase::Retired(_), Some(QueuePhase::Open)) => Self::Enter(QueuePhase::Open),
            (QueuePhase::Retired(Some(_)), Some(QueuePhase::Unreadable)) => Self::Enter(QueuePhase::Unreadable),
            (QueuePhase::Retired(_), _) => Self::Stay,
            (QueuePhase::Ended(_), None) if !settles => Self::Stay,
            (_, None) => Self::End,
            (known, Some(reported)) if known == reported => Self::Stay,
            (_, Some(reported)) => Self::Enter(reported),
        }
    }
}

/// Commits the changes of a stream's source queues.
///
/// # Errors
/// [`RequestError`] if they cannot be committed. Brokers that do not answer are asked again by the next check.
pub async fn note<P: Proposer>(
    proposer: &P,
    client: &Client,
    stream: &Stream,
    route: &Route,
) -> Result<(), RequestError> {
    let (view, now, topic) = (proposer.view(), clock::now(), stream.spec.source.topic.as_str());
    let partitions: Vec<(&PartitionId, &Partition)> = view.partitions_of(stream.id).collect();
    let mut confirmed: BTreeMap<&str, Option<QueueCounts>> = BTreeMap::new();
    let mut queues = Vec::new();
    for (id, partition) in partitions {
        let listed = route.broker(partition.source_broker(id)).filter(|entry| entry.broker.master.is_some());
        let Some(listed) = listed else { continue };
        let mut step = Step::of(partition, QueueCounts::of_route(listed).phase(id.source.queue), now);
        if step != Step::Stay {
            let broker: &str = &listed.broker.name;
            let counts = match confirmed.get(broker) {
                Some(known) => *known,
                None => {
                    let found = counts_at(client, topic, listed).await;
                    confirmed.insert(broker, found);
                    found
                }
            };
            let Some(counts) = counts else { continue };
            step = Step::of(partition, counts.phase(id.source.queue), now);
        }
        let phase = match step {
            Step::Stay => continue,
            Step::Enter(phase) => phase,
            Step::End => match end_of(client, stream, id, partition).await {
                Ok(end) => QueuePhase::Ended(end),
                Err(error) => {
                    tracing::debug!(partition = %id, %error, "the end of a source queue cannot be read");
                    continue;
                }
            },
        };
        if phase != partition.queue.phase {
            queues.push(QueueChange { partition: id.clone(), before: partition.queue.clone(), phase });
        }
    }
    if queues.is_empty() {
        return Ok(());
    }
    let changes: Vec<String> = queues.iter().map(|change| format!("{} {:?}", change.partition, change.phase)).collect();
    tracing::info!(stream = %stream.spec.name, ?changes, "source queues changed");
    // Another node may have been faster. Its changes are as good.
    proposer.propose(Command::NoteQueues { queues }).await.map(drop).map_err(|error| {
        let why = format!("the state of its source queues could not be committed: {error}");
        RequestError::new(ErrorCode::Unavailable, why)
    })
}

/// A queue that had ended or was retired, and works again at its broker. The next check has it copied.
pub async fn returned(client: &Client, view: &State, stream: &Stream, route: &Route) -> Option<QueueId> {
    let (now, topic) = (clock::now(), stream.spec.source.topic.as_str());
    let over = view.partitions_of(stream.id).filter(|(_, partition)| partition.queue.phase.is_over());
    let over: Vec<(&PartitionId, &Partition)> = over.collect();
    for (id, partition) in over {
        let listed = route.broker(partition.source_broker(id)).filter(|entry| entry.broker.master.is_some());
        let Some(listed) = listed else { continue };
        let is_back = |counts: QueueCounts| {
            let step = Step::of(partition, counts.phase(id.source.queue), now);
            matches!(step, Step::Enter(_))
        };
        // The route may be outdated.
        if is_back(QueueCounts::of_route(listed)) && counts_at(client, topic, listed).await.is_some_and(is_back) {
            return Some(partition.source(id).queue_id());
        }
    }
    None
}

/// Queue counts as the broker itself has them; none if it does not answer, or does not have the topic. If they may not
/// be read, the route has to be enough.
async fn counts_at(client: &Client, topic: &str, listed: &BrokerRoute) -> Option<QueueCounts> {
    match client.topic_settings_on(&listed.broker.name, topic).await {
        Ok(settings) => settings.map(|TopicSettings { read_queues, write_queues, permission, .. }| QueueCounts {
            read: read_queues,
            write: write_queues,
            // The route also contains the permission of the broker.
            is_readable: [permission, listed.permission].into_iter().all(Permission::is_readable),
        }),
        Err(error) if matches!(error.class(), Some(Class::NoPermission | Class::NotSupported)) => {
            Some(QueueCounts::of_route(listed))
        }
        Err(error) => {
            tracing::debug!(broker = %listed.broker.name, topic, %error, "the queues of a topic cannot be confirmed");
            None
        }
    }
}

/// Reads the end of a queue. Brokers still tell it when the queue cannot be read any more.
async fn end_of(
    client: &Client,
    stream: &Stream,
    id: &PartitionId,
    partition: &Partition,
) -> Result<QueueEnd, causeway_rocketmq::Error> {
    let queue = queue_of(&stream.spec.source.topic, &partition.source(id).queue_id());
    let end = client.maximum_offset(&queue).await?;
    if let Some(known) = partition.queue.phase.end() {
        return Ok(QueueEnd { end: known.end.max(end), ..known });
    }
    let begin = match (&partition.checkpoint, partition.start) {
        (Some(checkpoint), _) => checkpoint.source_next,
        (None, StartPosition::Earliest) => client.minimum_offset(&queue).await?,
        (None, StartPosition::Latest) => match stream.latest_in(id, partition) {
            (_, Some(offset)) => offset,
            (at, None) => first_since(client, &queue, Latest { at, end: None, clock: None }.not_before()).await?,
        },
        (None, StartPosition::Timestamp(time)) => first_since(client, &queue, time).await?,
        (None, StartPosition::Offset(offset)) => offset,
    };
    Ok(QueueEnd { begin: begin.min(end), end })
}

async fn first_since(
    client: &Client,
    queue: &causeway_rocketmq::Queue,
    time: i64,
) -> Result<i64, causeway_rocketmq::Error> {
    match client.offset_at(queue, time).await {
        // The time is searched in messages, which the queue does not show any more. All of them count.
        Err(error) if matches!(error.class(), Some(Class::InvalidParameter | Class::NoPermission)) => {
            client.minimum_offset(queue).await
        }
        found => found,
    }
}

/// Explains the phase of a queue; none if it is open.
#[must_use]
pub fn explained(id: &PartitionId, partition: &Partition) -> Option<String> {
    let queue = partition.source(id);
    match partition.queue.phase {
        QueuePhase::Open => None,
        QueuePhase::Unreadable => Some(format!(
            "source queue {queue} takes messages and cannot be read: its topic needs the read permission, and as many \
             read queues as write queues"
        )),
        QueuePhase::Closed => {
            Some(format!("source queue {queue} takes no more messages, and can be taken away when its lag is 0"))
        }
        QueuePhase::Ended(_) => Some(format!("its source queue has ended; {}", not_copied(partition.uncopied()))),
        QueuePhase::Retired(_) if partition.queue.is_replaced() => {
            Some("another partition continues in its source queue".to_owned())
        }
        QueuePhase::Retired(_) => Some(format!("its source queue is retired; {}", not_copied(partition.uncopied()))),
    }
}

/// False if nobody will consume from the queue again: another partition continues in it, or an operator has given it up
/// and its broker is gone. `masters` are the brokers that have a master.
#[must_use]
pub fn can_be_consumed(id: &PartitionId, partition: &Partition, masters: &[Arc<str>]) -> bool {
    let is_there = || masters.iter().any(|master| **master == *partition.source_broker(id));
    !partition.queue.is_replaced() && (!matches!(partition.queue.phase, QueuePhase::Retired(_)) || is_there())
}

/// Says how many messages of a queue were not copied.
#[must_use]
pub fn not_copied(messages: Option<u64>) -> String {
    match messages {
        None => "how many of its messages were not copied is not known".to_owned(),
        Some(0) => "everything was copied".to_owned(),
        Some(1) => "1 message was not copied".to_owned(),
        Some(count) => format!("{} were not copied", counted(count, "message")),
    }
}

/// Applies the phase of the source queue to the condition of its partition.
#[must_use]
pub fn condition(id: &PartitionId, partition: &Partition, measured: Condition) -> Condition {
    match (partition.queue.phase, measured.state) {
        (QueuePhase::Ended(_) | QueuePhase::Retired(_), _) => {
            let (state, since) = (RunState::Paused, partition.queue.since);
            Condition { state, since, why: explained(id, partition), code: None }
        }
        (QueuePhase::Closed, RunState::Running | RunState::CatchingUp) if measured.why.is_none() => {
            Condition { why: explained(id, partition), ..measured }
        }
        (QueuePhase::Unreadable, RunState::Starting | RunState::Blocked) => {
            let code = measured.code.or(Some(ErrorCode::InstanceDenied));
            Condition { state: RunState::Blocked, why: explained(id, partition), code, ..measured }
        }
        _ => measured,
    }
}

/// Counts the source queues of a stream that have ended and are not retired yet, and what was not copied of them.
#[must_use]
pub fn ended<'a>(
    stream: &Stream,
    partitions: impl Iterator<Item = (&'a PartitionId, &'a Partition)>,
) -> Option<String> {
    let mut queues: BTreeMap<QueueId, u64> = BTreeMap::new();
    for (id, partition) in partitions.filter(|(_, partition)| matches!(partition.queue.phase, QueuePhase::Ended(_))) {
        // The lanes of a queue have the same messages.
        let left = queues.entry(id.source.queue_id()).or_default();
        *left = partition.uncopied().unwrap_or_default().max(*left);
    }
    let count = u64::try_from(queues.len()).ok().filter(|count| *count > 0)?;
    let (queue, have) = (counted(count, "source queue"), if count == 1 { "has" } else { "have" });
    let left = not_copied(Some(queues.into_values().fold(0, u64::saturating_add)));
    let command = match &stream.link {
        Some(member) => format!("causeway link retire-queues {}", member.link),
        None => format!("causeway stream retire-queues {}", stream.spec.name),
    };
    Some(format!("{queue} {have} ended; {left}: {command}"))
}

#[cfg(test)]
#[path = "queue_life_tests.rs"]
mod tests;
