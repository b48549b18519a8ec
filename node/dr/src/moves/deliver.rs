//! Delivers the delayed messages that a lost instance had not delivered to the instance that takes over.
//!
//! Safe to repeat: messages that are already there are skipped. Any that could not be delivered are counted in the
//! record of the move. They arrive when the lost instance is back and delivers them.

use std::collections::{BTreeMap, HashSet, VecDeque};
use std::time::Duration;

use causeway_core::command::Command;
use causeway_core::delayed::{DELAY_TOPICS, delivered_topic, finished_topic, storage_topic};
use causeway_core::error_code::ErrorCode;
use causeway_core::ids::Timestamp;
use causeway_core::link::Link;
use causeway_core::operation::{Operation, OperationCommand};
use causeway_core::state::State;
use causeway_core::stream::Stream;
use causeway_replication::ports::Queue as _;
use causeway_replication::request_error::RequestError;
use causeway_replication::rocketmq::{TargetQueue, queue_of};
use causeway_rocketmq::wire::record::Record;
use causeway_rocketmq::{Client, Error, Queue};
use causeway_runtime::connections::Purpose;
use causeway_runtime::connections::delivered_log::{prepare, write_down};
use causeway_runtime::proposer::Proposer;
use futures::{StreamExt as _, TryStreamExt as _};
use tokio::time::Instant;

use crate::delayed::destination::{Fate, Recipient};
use crate::delayed::finished::{CERTAINLY_DELIVERED, Finished};
use crate::delayed::stored::Kept;
use crate::links::CONCURRENCY;
use crate::moves::driver::SwitchoverDriver;

/// Number of records per read.
const PULL: u32 = 32;

/// Time after which an attempt at the step stops delivering and reports its progress.
const SHIFT: Duration = Duration::from_secs(20);

/// Number of empty replies for existing offsets after which these are skipped.
const SILENCES: u32 = 10;

/// Progress of the step.
#[derive(Debug)]
pub(crate) struct Delivery {
    /// Start of the step.
    step: Timestamp,
    passes: VecDeque<Pass>,
    /// Messages due before this time need no check.
    delivered_before: i64,
    /// Unique keys of cancelled messages, and of finished ones.
    done: HashSet<String>,
    finished: Finished,
    given: u64,
    present: u64,
    /// An upper bound: brokers rewrite long timers, and a message that cannot be read may have been due long ago.
    impossible: u64,
}

/// Reads a queue of stored messages from its first offset to the end it had when the step began.
#[derive(Debug, Clone)]
struct Pass {
    queue: Queue,
    next: i64,
    end: i64,
    /// True if it only collects cancellations or finished retries. These may be stored after all other messages.
    is_first: bool,
    silences: u32,
}

impl<P: Proposer + Sync> SwitchoverDriver<P> {
    /// Succeeds once every stored message that can be delivered is at the instance. Returns the progress as an error
    /// until then.
    pub(crate) async fn give(
        &self,
        view: &State,
        (link, operation): (&Link, &Operation),
        memory: &mut Option<Delivery>,
    ) -> Result<(), String> {
        let (from, to) = (link.other_instance(&operation.to), &operation.to);
        if !view.streams_from(&link.spec.name, from).any(Stream::keeps_delayed) {
            return Ok(());
        }
        let client = self.instances.connect(to, Purpose::LinkTarget).await.map_err(|error| error.to_string())?;
        let reported = |failure: RequestError| format!("{to}: {}", failure.why);
        let recipient = Recipient::new(view, (link, operation), client, self.lease.clone()).await.map_err(reported)?;
        if memory.as_ref().is_none_or(|known| known.step != operation.since) {
            prepare(recipient.client(), &delivered_topic(recipient.lost))
                .await
                .map_err(|error| reported(RequestError::at(to, &error)))?;
            *memory = Some(Delivery::begin(view, (link, operation), &recipient).await.map_err(reported)?);
        }
        let Some(giving) = memory else { return Ok(()) };
        let began = Instant::now();
        while !giving.passes.is_empty() {
            if !self.is_current(link) {
                return Err("another node goes on with it".to_owned());
            }
            if let Err(failure) = giving.go_on(&recipient).await {
                giving.postpone();
                return Err(reported(failure));
            }
            if began.elapsed() > SHIFT {
                return Err(giving.progress());
            }
        }
        let Delivery { given, present, impossible, .. } = *giving;
        let report = OperationCommand::Undelivered { link: link.id, began: operation.began, messages: impossible };
        let report = Command::Operation(report);
        if impossible > 0 && report.since() <= view.cluster_version {
            self.proposer.propose(report).await.map_err(|error| error.to_string())?;
        }
        tracing::info!(link = %link.spec.name, %from, %to, given, present, impossible, "delayed messages were given");
        Ok(())
    }
}

impl Delivery {
    async fn begin(
        view: &State,
        (link, operation): (&Link, &Operation),
        recipient: &Recipient<'_>,
    ) -> Result<Self, RequestError> {
        let client = recipient.client();
        let with_timers = storage_topic(&link.spec.name, DELAY_TOPICS[1]);
        let queues = stored_queues(view, link, operation);
        let passes = Vec::from_iter(queues.iter().map(|(queue, stored)| async move {
            // A broker that is away holds nothing up if it never got a copy.
            Pass::over(client, queue.clone())
                .await
                .map(Some)
                .or_else(|failure| stored.is_empty.then_some(None).ok_or(failure))
        }));
        let passes: Vec<_> = futures::stream::iter(passes).buffered(CONCURRENCY).try_collect().await?;
        let mut second = VecDeque::from_iter(passes.into_iter().flatten());
        second.retain(|pass| pass.next < pass.end);
        let timers = second.iter().filter(|pass| *pass.queue.topic == *with_timers);
        let mut first = VecDeque::from_iter(timers.map(|pass| Pass { is_first: true, ..pass.clone() }));
        let lost_ms = operation.lost_seconds.and_then(|seconds| i64::try_from(seconds).ok()?.checked_mul(1_000));
        let at_loss = match lost_ms {
            Some(lost) => operation.began.0.saturating_sub(lost),
            None => last_kept(recipient, &second).await?,
        };
        let delivered_before = at_loss.saturating_sub(CERTAINLY_DELIVERED);
        for pass in second.iter_mut().filter(|pass| *pass.queue.topic != *with_timers) {
            let levels = queues.get(&pass.queue).into_iter().flat_map(|stored| &stored.levels);
            let longest = levels.map(|level| recipient.wait_ms(*level)).max().unwrap_or_default();
            let from = delivered_before.saturating_sub(longest);
            let stored_from = from.saturating_add(recipient.clock_ahead(&pass.queue.broker));
            let start = client
                .offset_at(&pass.queue, stored_from.max(0))
                .await
                .map_err(|error| RequestError::at(&operation.to, &error))?;
            pass.next = pass.next.max(start.min(pass.end));
        }
        first.extend(finished_passes(recipient, delivered_before).await?);
        first.append(&mut second);
        let (step, passes, done) = (operation.since, first, HashSet::new());
        Ok(Self {
            step,
            passes,
            delivered_before,
            done,
            finished: Finished::default(),
            given: 0,
            present: 0,
            impossible: 0,
        })
    }

    /// Progress text for display.
    fn progress(&self) -> String {
        let left: i64 = self.passes.iter().map(|pass| pass.end.saturating_sub(pass.next).max(0)).sum();
        format!("{} delayed messages were given, and {left} are still to be looked at", self.given)
    }

    /// Moves on to the next queue, so that a failing one does not delay the others.
    fn postpone(&mut self) {
        let is_first = self.passes.front().is_some_and(|pass| pass.is_first);
        let alike = self.passes.iter().take_while(|pass| pass.is_first == is_first).count();
        if let Some(passes) = self.passes.make_contiguous().get_mut(..alike).filter(|passes| !passes.is_empty()) {
            passes.rotate_left(1);
        }
    }

    /// Reads once, and delivers those messages.
    async fn go_on(&mut self, recipient: &Recipient<'_>) -> Result<(), RequestError> {
        let Some(pass) = self.passes.front_mut() else { return Ok(()) };
        let (mut records, next, unread) = pass.read(recipient.client()).await?;
        let (is_first, end) = (pass.is_first, pass.end);
        if *pass.queue.topic == *finished_topic(recipient.lost) {
            records.iter().for_each(|record| self.finished.add(&record.body));
        } else if is_first {
            self.done.extend(records.iter().filter_map(|record| Kept::of(record)?.takes_back));
        } else {
            let ahead = recipient.clock_ahead(&pass.queue.broker);
            records.retain(|record| !self.finished.holds(record, ahead));
            self.give(&records, recipient).await?;
            self.impossible = self.impossible.saturating_add(unread);
        }
        if let Some(pass) = self.passes.front_mut() {
            pass.next = next;
        }
        if next >= end {
            self.passes.pop_front();
        }
        Ok(())
    }

    async fn give(&mut self, records: &[Record], recipient: &Recipient<'_>) -> Result<(), RequestError> {
        let mut due = BTreeMap::new();
        for record in records {
            let Some((kept, provenance)) = Kept::read(record, &recipient.keepers) else { continue };
            // Brokers periodically rewrite messages with a long delay.
            let key = kept.key();
            if kept.takes_back.is_none() && !self.done.contains(&key) {
                due.insert(key, (kept, provenance, record));
            }
        }
        let delivered_before = self.delivered_before;
        let fates = futures::stream::iter(due).map(|(key, (kept, provenance, record))| async move {
            (key, recipient.give(&kept, provenance, record, delivered_before).await)
        });
        let fates: Vec<_> = fates.buffer_unordered(CONCURRENCY).collect().await;
        let (mut failed, mut written) = (None, BTreeMap::<_, Vec<(String, String)>>::new());
        for (key, fate) in fates {
            let count = match fate {
                Ok(Fate::Given { broker, lines, is_new }) => {
                    for (lost, line) in lines {
                        written.entry((broker.clone(), lost)).or_default().push((key.clone(), line));
                    }
                    self.done.insert(key);
                    if is_new { &mut self.given } else { &mut self.present }
                }
                // Not marked as done, because a later retry of the same message may still be waiting.
                Ok(Fate::Needless) => &mut self.present,
                Ok(Fate::Impossible(why)) => {
                    tracing::error!(unique_key = key, %why, "a delayed message cannot be given: it is left to the lost instance");
                    &mut self.impossible
                }
                Err(failure) => {
                    failed = Some(failure);
                    continue;
                }
            };
            *count = count.saturating_add(1);
        }
        for ((broker, lost), given) in written {
            let (keys, lines): (Vec<String>, Vec<String>) = given.into_iter().unzip();
            if let Err(failure) = write_down(recipient.client(), &broker, &delivered_topic(lost), &lines).await {
                // The next attempt finds them delivered, and logs them then.
                keys.iter().for_each(|key| _ = self.done.remove(key));
                failed = Some(failure);
            }
        }
        failed.map_or(Ok(()), Err)
    }
}

/// Content of a queue of stored messages.
#[derive(Debug, PartialEq, Eq)]
struct Stored {
    /// Delay levels, from 1. They are not the queue's number where the instances have different numbers of brokers.
    levels: Vec<usize>,
    /// True if no partition has recorded a copy.
    is_empty: bool,
}

/// The queues in which the instance that takes over has stored delayed messages.
fn stored_queues(view: &State, link: &Link, operation: &Operation) -> BTreeMap<Queue, Stored> {
    let mut queues = BTreeMap::new();
    let streams = view.streams_from(&link.spec.name, link.other_instance(&operation.to));
    for stream in streams.filter(|stream| stream.keeps_delayed()) {
        for (id, partition) in view.partitions_of(stream.id) {
            let queue = queue_of(&stream.spec.target.topic, &partition.target);
            let stored = queues.entry(queue).or_insert(Stored { levels: Vec::new(), is_empty: true });
            stored.levels.push(usize::try_from(id.source.queue).unwrap_or(usize::MAX).saturating_add(1));
            stored.is_empty &= !partition.is_restarted()
                && partition.checkpoint.as_ref().is_some_and(|checkpoint| checkpoint.last_copy.is_none());
        }
    }
    queues
}

/// Passes over the log of finished retries, from a time on.
async fn finished_passes(recipient: &Recipient<'_>, from: i64) -> Result<Vec<Pass>, RequestError> {
    let (client, mut passes) = (recipient.client(), Vec::new());
    let route = match client.refresh_route(&finished_topic(recipient.lost)).await {
        Err(Error::TopicMissing { .. }) => return Ok(passes),
        route => route?,
    };
    for queue in route.readable_queues() {
        let next = client.offset_at(&queue, from.saturating_add(recipient.clock_ahead(&queue.broker)).max(0)).await?;
        let end = client.maximum_offset(&queue).await?;
        passes.push(Pass { queue, next, end, is_first: true, silences: 0 });
    }
    Ok(passes)
}

/// Time at which the last message was stored, in ms since 1970. The lost instance was still running then.
async fn last_kept(recipient: &Recipient<'_>, passes: &VecDeque<Pass>) -> Result<i64, RequestError> {
    let mut last = 0;
    for pass in passes {
        let queue = TargetQueue { client: recipient.client().clone(), queue: pass.queue.clone() };
        let read = queue.read(pass.end.saturating_sub(1), 1, Duration::ZERO).await?;
        let ahead = recipient.clock_ahead(&pass.queue.broker);
        last = read.records.iter().map(|record| record.store_timestamp.saturating_sub(ahead)).fold(last, i64::max);
    }
    Ok(last)
}

impl Pass {
    async fn over(client: &Client, queue: Queue) -> Result<Self, RequestError> {
        let named = |failure: RequestError| RequestError {
            why: format!("broker {}: {}", queue.broker, failure.why),
            ..failure
        };
        let bounds = TargetQueue { client: client.clone(), queue: queue.clone() }.bounds().await.map_err(named)?;
        Ok(Self { queue, next: bounds.minimum, end: bounds.maximum, is_first: false, silences: 0 })
    }

    /// Reads the next records. Also returns the offset after them, and the number of unreadable ones before them.
    async fn read(&mut self, client: &Client) -> Result<(Vec<Record>, i64, u64), RequestError> {
        let queue = TargetQueue { client: client.clone(), queue: self.queue.clone() };
        let read = queue.read(self.next, PULL, Duration::ZERO).await?;
        let mut records = read.records;
        records.retain(|record| record.queue_offset < self.end);
        let behind = records.last().map(|last| last.queue_offset.saturating_add(1));
        let found = records.first().map_or(self.end, |first| first.queue_offset);
        let unread = u64::try_from(found.saturating_sub(self.next.max(read.bounds.minimum))).unwrap_or(0);
        if unread > 0 {
            let (topic, next) = (&self.queue.topic, self.next);
            // Busy brokers send the same reply.
            self.silences = self.silences.saturating_add(1);
            if self.silences < SILENCES {
                let why = format!("topic {topic} does not give the messages from offset {next} to before {found}");
                return Err(RequestError::new(ErrorCode::Busy, why));
            }
            tracing::error!(%topic, from = next, to = found, "kept messages cannot be read: they are left to the lost instance");
        }
        self.silences = 0;
        Ok((records, behind.unwrap_or(self.end), unread))
    }
}

#[cfg(test)]
mod tests {
    use causeway_core::command::NewPartition;
    use causeway_core::operation::OperationKind;
    use causeway_core::topic::QueueId;
    use causeway_test_support::replica::{Replica, name};
    use causeway_test_support::two_streams::with_a_link;

    use super::*;

    #[test]
    fn a_stored_queue_has_the_levels_of_its_source_queues() {
        let mut replica = Replica::default();
        (replica.state, replica.index) = (with_a_link(), 100);
        let link = replica.state.links.get_mut(&name("dr")).unwrap();
        link.spec.delayed = true;
        let (id, found) =
            (link.id, crate::topics::delayed(&link.spec, (&link.spec.source, &link.spec.target), DELAY_TOPICS[0]));
        replica.apply(Command::FollowTopic { link: id, found });
        let queue = |broker: &str, queue| QueueId { broker: broker.to_owned(), queue };
        let partitions = [(17, "b", 8), (2, "b", 8), (8, "a", 8)]
            .map(|(source, broker, target)| NewPartition { source: queue("a", source), target: queue(broker, target) });
        let stream = replica.state.streams[&name("dr.SCHEDULE_TOPIC_XXXX")].id;
        replica.apply(Command::AddPartitions { stream, partitions: partitions.to_vec() });
        let (link, kind, to, fenced) = (name("dr"), OperationKind::Failover, name("hohhot"), [].into());
        replica.apply(Command::BeginOperation { link, kind, to, route_seconds: 0, lost_seconds: None, fenced });

        let link = &replica.state.links[&name("dr")];
        let queues = stored_queues(&replica.state, link, link.operation.as_ref().unwrap());
        let levels = Vec::from_iter(queues.iter().map(|(queue, stored)| (&*queue.broker, &stored.levels[..])));
        assert_eq!(levels, [("a", &[9][..]), ("b", &[3, 18][..])]);
        assert!(queues.values().all(|stored| !stored.is_empty), "without a checkpoint, copies may be there");
    }
}
