//! Counts what a change gives up: backlogs that nobody delivers, and failed messages that nobody can reach.
//!
//! The command is applied to a copy of the state, and the two are compared. So no request has to know which of its
//! settings remove a stream, a reader or a dead-letter topic.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use causeway_core::bus::{Reader, ReaderId};
use causeway_core::command::Command;
use causeway_core::format::counted;
use causeway_core::ids::{StreamId, Timestamp};
use causeway_core::name::Name;
use causeway_core::state::State;
use causeway_core::stream::{DesiredState, Stream};
use causeway_core::topic::QueueId;
use causeway_replication::rocketmq::queue_of;
use causeway_runtime::connections::Purpose;
use causeway_runtime::dead_letters::{LetterTopic, Owner};
use causeway_runtime::status::survey::{StreamSurvey, survey_one};
use causeway_runtime::telemetry::rates::lag_messages;
use futures::StreamExt as _;
use futures::future::{join_all, join3};
use tokio::time::{Instant, timeout_at};

use crate::state::{AdminContext, AppState};

/// Time for asking instances. A change never fails because they do not answer.
const TIMEOUT: Duration = Duration::from_secs(5);
/// Number of streams whose sources are asked concurrently.
const CONCURRENT_STREAMS: usize = 16;

/// Like [`sentences`], for the effects of a plan.
pub(crate) async fn warnings(site: &AppState, command: &Command) -> Vec<String> {
    sentences(site, command).await.into_iter().map(|sentence| format!("warning: {sentence}")).collect()
}

/// One sentence for each kind of loss. Empty if the command gives up nothing, or would be refused.
pub(crate) async fn sentences(site: &AppState, command: &Command) -> Vec<String> {
    let (context, before) = (&site.context, site.context.cluster.view());
    let (after, _) = site.applied(&before, command.clone());
    let Removed { streams, readers, topics, refilling } = Removed::between(&before, &after);
    if streams.is_empty() && readers.is_empty() && topics.is_empty() && refilling.is_empty() {
        return Vec::new();
    }
    let permit = site.probe_permit();
    let end = Instant::now() + if permit.is_ok() { TIMEOUT } else { Duration::ZERO };
    // A draft has other streams and instances, so its readings must not reach the counts of the node.
    let own = site.draft.as_ref().map(|_| context.board.letters.copy());
    let letters = own.as_ref().unwrap_or(&context.board.letters);
    let wanted = BTreeSet::from_iter(topics.values().flatten().cloned());
    let of_reader = async |id: &ReaderId| timeout_at(end, context.buses.undelivered(&before, id)).await.ok()?.ok();
    let of_stream = |stream| uncopied(context, (&before, &after), stream, end);
    let ((), undelivered, uncopied) = Box::pin(join3(
        letters.refresh(&context.instances, &before, &wanted, end),
        join_all(readers.iter().copied().map(of_reader)),
        futures::stream::iter(streams.iter().copied()).map(of_stream).buffered(CONCURRENT_STREAMS).collect::<Vec<_>>(),
    ))
    .await;

    let mut losses = Losses::default();
    for (id, count) in readers.into_iter().zip(undelivered) {
        let subject = if after.readers.contains_key(id) { format!("the position of {id}") } else { id.to_string() };
        losses.add(subject, "undelivered event", count);
    }
    // The streams of a link are counted together.
    let name = |stream: &Stream| match &stream.link {
        Some(member) => format!("the streams of link {}", member.link),
        None => format!("stream {}", stream.spec.name),
    };
    for (stream, count) in streams.into_iter().zip(uncopied) {
        let parked = before.partitions_of(stream.id).map(|(_, partition)| partition.parked.len()).sum::<usize>();
        losses.add(name(stream), "uncopied message", count);
        if !is_replaced(&after, stream) {
            losses.add(name(stream), "parked message", parked.try_into().ok());
        }
    }
    for link in refilling {
        losses.add(format!("the streams of link {link}"), "open dead letter", None);
    }
    for (owner, topics) in &topics {
        let (subject, stays) = match owner {
            Owner::Stream(id) => (before.stream_by_id(*id).map(name), after.stream_by_id(*id).is_some()),
            Owner::Target(id) => (Some(id.to_string()), after.readers.contains_key(id)),
        };
        let subject = subject.unwrap_or_default();
        let subject = if stays { format!("a dead-letter topic of {subject}") } else { subject };
        losses.add(subject, "open dead letter", letters.count(&before, owner, topics));
    }
    losses.sentences()
}

/// The parts of one state that a later one lacks.
struct Removed<'s> {
    streams: Vec<&'s Stream>,
    /// Also those that begin at another position.
    readers: Vec<&'s ReaderId>,
    topics: BTreeMap<Owner, Vec<LetterTopic>>,
    /// Links that kept dead letters for streams which they had not created yet.
    refilling: Vec<&'s Name>,
}

impl<'s> Removed<'s> {
    fn between(before: &'s State, after: &State) -> Self {
        let is_kept = |stream: &Stream| after.streams.get(&stream.spec.name).is_some_and(|kept| kept.id == stream.id);
        let keeps_backlog = |id: &ReaderId, reader: &Reader| {
            after.readers.get(id).is_some_and(|kept| {
                let begins_at_first = kept.from == Timestamp(0)
                    && kept.progress.positions.is_empty()
                    && before.catalog.topic_of(id).is_some_and(|topic| after.catalog.topic_of(id) == Some(topic));
                kept.epoch == reader.epoch || begins_at_first
            })
        };
        let with_letters = before.streams.values().filter(|stream| stream.replayed_of.is_some());
        let left = after.links.values().flat_map(|link| link.extensions.left_letters.values());
        let left: BTreeSet<&StreamId> = left.flat_map(|letters| letters.writers.keys()).collect();
        let with_letters = with_letters.filter(|stream| !(left.contains(&stream.id) && is_replaced(after, stream)));
        let refilling = before.links.iter().filter(|(_, link)| !link.extensions.left_letters.is_empty());
        let owners = with_letters.map(|stream| Owner::Stream(stream.id));
        let topics = owners.chain(before.readers.keys().cloned().map(Owner::Target)).filter_map(|owner| {
            let (mut topics, kept) = (owner.topics(before), owner.topics(after));
            topics.retain(|topic| kept.iter().all(|kept| kept.end != topic.end));
            (!topics.is_empty()).then_some((owner, topics))
        });
        Self {
            streams: before.streams.values().filter(|stream| !is_kept(stream)).collect(),
            readers: before
                .readers
                .iter()
                .filter(|(id, reader)| !keeps_backlog(id, reader))
                .map(|(id, _)| id)
                .collect(),
            topics: topics.collect(),
            refilling: refilling.map(|(name, _)| name).filter(|name| !after.links.contains_key(*name)).collect(),
        }
    }
}

/// True if the link of a removed stream creates another one, which tries its parked messages again.
fn is_replaced(after: &State, stream: &Stream) -> bool {
    stream.link.as_ref().is_some_and(|member| {
        let link = after.links.get(&member.link);
        link.is_some_and(|link| link.spec.selects_stream(stream) && link.extensions.pending.contains_key(&member.topic))
    })
}

/// Messages that nobody copies once a stream is removed. The source is asked, because the lag of a paused stream is
/// some seconds old. That lag is used if there is no answer in time.
async fn uncopied(
    context: &AdminContext,
    (before, after): (&State, &State),
    stream: &Stream,
    end: Instant,
) -> Option<u64> {
    let gets_successor = stream.link.as_ref().is_some_and(|member| after.links.contains_key(&member.link));
    if gets_successor || stream.desired == DesiredState::Ready || stream.extensions.is_deleted {
        return Some(0);
    }
    let survey = survey_one(before, &context.board, stream);
    let asked =
        match positions(&survey).filter(|_| Instant::now() < end && !before.uses_grpc(&stream.spec.source.instance)) {
            Some(positions) => timeout_at(end, behind(context, stream, positions)).await.ok().flatten(),
            None => None,
        };
    asked.or_else(|| lag_messages(&survey.current().map(|part| part.figures.as_ref()).collect::<Option<Vec<_>>>()?))
}

/// The first uncopied offset of each source queue; none if one is unknown.
fn positions(survey: &StreamSurvey<'_>) -> Option<BTreeMap<QueueId, i64>> {
    let mut positions = BTreeMap::new();
    for part in survey.current() {
        let committed = part.committed.checkpoint.as_ref().map(|checkpoint| checkpoint.source_next);
        let next = part.figures.as_ref().and_then(|figures| figures.durable_next).or(committed);
        let next = next.filter(|_| !part.committed.has_unknown_lag())?;
        // Lanes share their source queue.
        let first = positions.entry(part.committed.source(part.id).queue_id()).or_insert(next);
        *first = next.min(*first);
    }
    (!positions.is_empty()).then_some(positions)
}

async fn behind(context: &AdminContext, stream: &Stream, positions: BTreeMap<QueueId, i64>) -> Option<u64> {
    let client = context.instances.connect(stream.spec.source_route(), Purpose::Lookup).await.ok()?;
    let of_queue = async |(queue, next): (&QueueId, &i64)| {
        let end = client.maximum_offset(&queue_of(&stream.spec.source.topic, queue)).await.ok()?;
        u64::try_from(end.saturating_sub(*next)).ok()
    };
    join_all(positions.iter().map(of_queue)).await.into_iter().sum()
}

/// By subject and noun: the sum of the known counts, and whether one is unknown.
#[derive(Default)]
struct Losses(BTreeMap<(String, &'static str), (u64, bool)>);

impl Losses {
    fn add(&mut self, subject: String, noun: &'static str, count: Option<u64>) {
        let (sum, has_unknown) = self.0.entry((subject, noun)).or_default();
        (*sum, *has_unknown) = (sum.saturating_add(count.unwrap_or(0)), *has_unknown || count.is_none());
    }

    fn sentences(self) -> Vec<String> {
        let sentence = |((subject, noun), count): ((String, &str), (u64, bool))| match count {
            (0, false) => None,
            (sum, false) => Some(format!("given up with {subject}: {}", counted(sum, noun))),
            (0, true) => Some(format!("given up with {subject}: any {noun}; the number is not known")),
            (sum, true) => Some(format!("given up with {subject}: at least {}", counted(sum, noun))),
        };
        self.0.into_iter().filter_map(sentence).collect()
    }
}

#[cfg(test)]
mod link_tests;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unknown_count_is_never_shown_as_none_or_as_the_whole() {
        let said = |counts: &[Option<u64>]| {
            let mut losses = Losses::default();
            counts.iter().for_each(|count| losses.add("it".to_owned(), "event", *count));
            losses.sentences().concat()
        };
        assert_eq!(said(&[Some(0)]), "");
        assert_eq!(said(&[Some(2), Some(1)]), "given up with it: 3 events");
        assert_eq!(said(&[Some(0), None]), "given up with it: any event; the number is not known");
        assert_eq!(said(&[None, Some(1)]), "given up with it: at least 1 event");
    }
}
