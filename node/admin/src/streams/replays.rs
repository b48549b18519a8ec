//! Retries messages that could not be copied: parked ones first, then dead letters, each in order.
//!
//! A message is removed from its list after the target has stored it. If the response is lost or the node fails in
//! between, the message can be stored twice. Messages are removed without a copy only on request.

use causeway_api::failure::{ReplayAnswer, StillFailing};
use causeway_core::command::Command;
use causeway_core::ids::{Epoch, StreamId};
use causeway_core::network::InstanceRoute;
use causeway_core::partition::{Partition, PartitionId};
use causeway_core::provenance::{Kind, ProvenanceWriter};
use causeway_core::queue_part::QueuePart;
use causeway_core::state::State;
use causeway_core::stream::Stream;
use causeway_core::topic::QueueId;
use causeway_replication::Share;
use causeway_replication::overlap::open_partitions;
use causeway_replication::read::validate::validate;
use causeway_replication::request_error::RequestError;
use causeway_replication::rocketmq::queue_of;
use causeway_replication::stream_rules::{key, rulebook};
use causeway_replication::transform::past::Past;
use causeway_replication::transform::rulebook::Rulebook;
use causeway_replication::write::dead_letters::{DeadLetterResult, posted};
use causeway_replication::write::replay;
use causeway_replication::write::replay::{Letter, Replay};
use causeway_rocketmq::Client;
use causeway_rocketmq::wire::record::Record;
use causeway_runtime::connections::Purpose;
use causeway_runtime::dead_letters::{LetterTopic, Owner};

use crate::http::answer::Error;
use crate::http::identity::Identity;
use crate::state::{AppState, LastTried};
use crate::streams::copy_plan::unreachable;
use crate::streams::failures::{MOST_LETTERS, Waiting, name_of, unanswered};
use crate::streams::messages::{Found, one};

/// Result of retrying one message.
enum Tried {
    Copied,
    LeftOut,
    Failed(String),
}

struct Replayer<'a> {
    site: &'a AppState,
    who: &'a Identity,
    view: &'a State,
    stream: &'a Stream,
    rules: Rulebook,
    target: Client,
    give_up_failing: bool,
    last_tried: &'a mut LastTried,
    answer: ReplayAnswer,
}

/// Retries waiting messages: up to [`MOST_LETTERS`] parked ones, then dead letters until as many are completed.
///
/// # Errors
/// [`Error`] if an instance does not respond or the cluster does not commit. Messages copied before that are removed
/// from their list.
pub(crate) async fn replay(
    site: &AppState,
    who: &Identity,
    view: &State,
    stream: &Stream,
    give_up_failing: bool,
    last_tried: &mut LastTried,
) -> Result<ReplayAnswer, Error> {
    let rules = rulebook(view, stream, &[], None)?;
    let target = client(site, stream.spec.target_route(), Purpose::target_of(stream)).await?;
    let answer = ReplayAnswer::default();
    let mut replayer = Replayer { site, who, view, stream, rules, target, give_up_failing, last_tried, answer };
    replayer.parked().await?;
    for topic in Owner::Stream(stream.id).topics(&site.context.cluster.view()) {
        match unanswered(site, stream, &topic, |_| None).await {
            Ok(queues) => replayer.letters(&topic, queues).await?,
            Err(error) if replayer.answer == ReplayAnswer::default() => return Err(error),
            // A topic that cannot be read must not hide what was done. The next request gets the error.
            Err(_) => replayer.answer.has_more = true,
        }
    }
    Ok(replayer.answer)
}

/// Client for one end of a stream.
pub(crate) async fn client(site: &AppState, way: InstanceRoute<'_>, purpose: Purpose) -> Result<Client, Error> {
    Ok(site.context.instances.connect(way, purpose).await.map_err(RequestError::from)?)
}

/// Parked messages of a stream in order, beginning behind the one that was tried last. So all have their turn, even if
/// the first ones keep failing.
fn parked_in_turn<'v>(
    view: &'v State,
    stream: StreamId,
    last: Option<&(PartitionId, i64)>,
) -> Vec<(&'v PartitionId, &'v Partition, i64)> {
    let mut parked = Vec::new();
    for (id, partition) in view.partitions_of(stream) {
        parked.extend(partition.parked.iter().map(|record| (id, partition, record.offset)));
    }
    parked.sort_unstable_by_key(|(id, _, offset)| (*id, *offset));
    let tried = last.map_or(0, |(last, at)| parked.partition_point(|(id, _, offset)| (*id, *offset) <= (last, *at)));
    parked.rotate_left(tried);
    parked
}

impl Replayer<'_> {
    /// Messages that stay on the list do not count, so that they cannot keep others from being tried.
    fn is_enough(&self) -> bool {
        let given_up = if self.give_up_failing { self.answer.failed.len() } else { 0 };
        let given_up = u64::try_from(given_up).unwrap_or(u64::MAX);
        let completed = self.answer.copied.saturating_add(self.answer.left_out).saturating_add(given_up);
        completed >= u64::try_from(MOST_LETTERS).unwrap_or(u64::MAX)
    }

    async fn parked(&mut self) -> Result<(), Error> {
        let (stream, end) = (self.stream.id, &self.stream.spec.source);
        let waiting = parked_in_turn(self.view, stream, self.last_tried.get(&stream));
        self.answer.has_more |= waiting.len() > MOST_LETTERS;
        if waiting.is_empty() {
            return Ok(());
        }
        let source = client(self.site, self.stream.spec.source_route(), Purpose::Lookup).await?;
        for (id, partition, offset) in waiting.into_iter().take(MOST_LETTERS) {
            let found = one(&source, queue_of(&end.topic, &partition.source(id).queue_id()), offset).await;
            let is_elsewhere = |record| Share::of(self.stream, id).is_some_and(|share| !share.takes(record));
            let tried = match found.map_err(|error| unreachable(&end.instance, &error))? {
                // A message that could not be assigned to a lane is parked in every lane, but copied by only one.
                Some(found) if is_elsewhere(&found.record) => Tried::LeftOut,
                Some(found) => self.again(&id.source, partition, &found.record, None).await?,
                None => Tried::Failed("the source does not hold it any more".to_owned()),
            };
            self.last_tried.insert(stream, (id.clone(), offset));
            if self.count(&id.source, offset, tried) {
                let (partition, offsets) = (id.clone(), vec![offset]);
                self.site.conclude(self.who, Command::Unpark { partition, offsets }).await?;
            }
        }
        Ok(())
    }

    async fn letters(&mut self, topic: &LetterTopic, queues: Vec<Waiting>) -> Result<(), Error> {
        let stream = self.stream.id;
        for waiting in queues {
            let mut next = None;
            let went = self.queue_of_letters(topic, &waiting, &mut next).await;
            if let Some(next) = next {
                // Also after a failure of the target, so that messages already copied are not copied again.
                let letters = name_of(&waiting.queue);
                let mut note =
                    Command::NoteReplayedIn { stream, topic: topic.end.clone(), letters: letters.clone(), next };
                if note.since() > self.view.cluster_version {
                    // The stream has only one topic then.
                    note = Command::NoteReplayed { stream, letters, next };
                }
                self.site.conclude(self.who, note).await?;
                self.answer.has_more |= waiting.is_cut && matches!(went, Ok(true));
            }
            went?;
        }
        Ok(())
    }

    /// Retries the dead letters of a queue in order. Sets `next` to the offset after the last completed one. Returns
    /// true if all are completed.
    async fn queue_of_letters(
        &mut self,
        topic: &LetterTopic,
        waiting: &Waiting,
        next: &mut Option<i64>,
    ) -> Result<bool, Error> {
        for (Found { record, .. }, letter) in waiting.letters(self.view, self.stream, topic) {
            if self.is_enough() {
                self.answer.has_more = true;
                return Ok(false);
            }
            if let Some(letter) = letter
                && !self.letter(letter, record).await?
            {
                return Ok(false);
            }
            *next = Some(record.queue_offset.saturating_add(1));
        }
        Ok(true)
    }

    /// Retries a dead letter. Returns true if it is completed.
    async fn letter(&mut self, letter: Letter<'_>, record: &Record) -> Result<bool, Error> {
        let provenance = &letter.provenance;
        let source = QueueId { broker: provenance.broker.to_string(), queue: provenance.queue };
        let (offset, message) = (provenance.offset, letter.message(record));
        let is_of = |id: &PartitionId| {
            id.source.broker == source.broker
                && id.source.queue == source.queue
                && Share::of(self.stream, id).is_none_or(|share| share.takes(&message))
        };
        // A predecessor may have read a broker that is gone. Its dead letters are all that is left of these messages.
        let other = || {
            let open = open_partitions(self.view, self.stream).filter(|_| provenance.stream.stream != self.stream.id);
            open.min_by_key(|(id, _)| id.source.queue != source.queue)
        };
        let partition = self.view.partitions_of(self.stream.id).find(|(id, _)| is_of(id)).or_else(other);
        let source = QueuePart::from(source);
        let tried = match partition {
            Some((_, partition)) => self.again(&source, partition, &message, Some(letter.past())).await?,
            None => Tried::Failed("its source queue no longer belongs to the stream".to_owned()),
        };
        Ok(self.count(&source, offset, tried))
    }

    /// Counts the result for a message. Returns true if it is completed.
    fn count(&mut self, source: &QueuePart, offset: i64, tried: Tried) -> bool {
        match tried {
            Tried::Copied => self.answer.copied = self.answer.copied.saturating_add(1),
            Tried::LeftOut => self.answer.left_out = self.answer.left_out.saturating_add(1),
            Tried::Failed(reason) => {
                self.answer.failed.push(StillFailing { source: source.clone(), offset, reason });
                return self.give_up_failing;
            }
        }
        true
    }

    async fn again(
        &self,
        from: &QueuePart,
        partition: &Partition,
        record: &Record,
        past: Option<Past<'_>>,
    ) -> Result<Tried, Error> {
        if let (_, Some(flaw)) = validate(std::slice::from_ref(record), record.queue_offset) {
            return Ok(Tried::Failed(format!("it cannot be copied as it is: {flaw}")));
        }
        let (source, target) = (&self.stream.spec.source, &self.stream.spec.target);
        let identity = self.view.instances.get(&source.instance).map(|instance| instance.identity).unwrap_or_default();
        let (QueuePart { broker, queue, .. }, life) = (from, partition.source_incarnation);
        let key = key(self.view, self.stream);
        let stamp = ProvenanceWriter::new(key, Epoch::default(), identity, broker, &source.topic, *queue, life);
        let stamp = stamp.with_kind(Kind::Replay).sealed(self.view.seals_copies());
        let message = match replay::replay(&self.rules, &stamp, &source.topic, record, past, None) {
            Replay::Copied(message) => message,
            Replay::LeftOut => return Ok(Tried::LeftOut),
            Replay::Impossible(why) => return Ok(Tried::Failed(why)),
        };
        let outcome = self.target.send(&queue_of(&target.topic, &partition.target), message).await;
        match posted(outcome, self.stream.spec.run.durability) {
            DeadLetterResult::Safe => Ok(Tried::Copied),
            DeadLetterResult::Refused(why) => Ok(Tried::Failed(format!("the target refuses it: {why}"))),
            // An unconfirmed copy can be lost, so its entry stays open.
            DeadLetterResult::Weak(RequestError { code, why })
            | DeadLetterResult::Again(RequestError { code, why }) => {
                let message = format!(
                    "{} messages were copied; then instance {} failed: {why}; ask again",
                    self.answer.copied, target.instance
                );
                Err(Error::Instance { code, message })
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use causeway_core::delivery::ParkedRecord;

    use super::*;
    use crate::tests::{NOW, orders, two_streams};

    #[test]
    fn every_parked_message_has_its_turn_although_all_keep_failing() {
        const AT_ONCE: usize = 10;
        let (mut view, stream) = (two_streams(), orders().id);
        for partition in view.partitions.values_mut() {
            let parked = |offset| ParkedRecord { offset, reason: String::new(), at: NOW };
            partition.parked = (0..64).rev().map(parked).collect();
        }
        let (mut last, mut tried) = (None, BTreeSet::new());
        let all = parked_in_turn(&view, stream, None).len();
        for _ in 0..all.div_ceil(AT_ONCE) {
            for (id, _, offset) in parked_in_turn(&view, stream, last.as_ref()).into_iter().take(AT_ONCE) {
                tried.insert((id.clone(), offset));
                last = Some((id.clone(), offset));
            }
        }
        assert!(all > AT_ONCE && tried.len() == all, "{} of {all}", tried.len());
    }
}
