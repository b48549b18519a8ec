//! Finds out which messages of the old instance are at another one, by the committed checkpoints of streams and the
//! ends of their target queues.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use causeway_core::ids::StreamId;
use causeway_core::name::Name;
use causeway_core::partition::Partition;
use causeway_core::rules::Rules;
use causeway_core::state::State;
use causeway_core::stream::{DesiredState, Stream};
use causeway_core::topic::StartPosition;
use causeway_replication::namespace;
use causeway_replication::rocketmq::queue_of;
use causeway_rocketmq::Queue;
use causeway_runtime::connections::known_brokers::aliases;
use tokio::time::{Instant, sleep};

use super::survey::{Reader, Survey, length};
use crate::context::Context;

const POLL: Duration = Duration::from_millis(250);

/// Progress of one stream in one queue.
#[derive(Debug, Clone)]
pub(super) struct Copied {
    pub instance: Name,
    pub topic: String,
    /// Source offsets that it has passed.
    pub offsets: Range<i64>,
    /// Those of them that it has not copied.
    pub parked: BTreeSet<i64>,
    pub has_rules: bool,
    /// Groups with an offset in the target queue.
    pub groups: BTreeSet<String>,
}

impl Copied {
    /// Number of these offsets without a copy.
    pub(super) fn lacks(&self, offsets: &Range<i64>) -> u64 {
        let both = offsets.start.max(self.offsets.start)..offsets.end.min(self.offsets.end);
        let parked: u64 = self.parked.iter().map(|offset| u64::from(both.contains(offset))).sum();
        length(offsets).saturating_sub(length(&both)).saturating_add(parked)
    }
}

pub(super) type Copies = BTreeMap<Queue, BTreeMap<StreamId, Copied>>;

/// Partitions that copy these queues to other clusters. A link that keeps a standby of the old instance does not count
/// beside one that has moved the topic.
fn parts<'a>(view: &'a State, old: &Name, ends: &BTreeMap<Queue, i64>) -> Vec<(Queue, &'a Stream, &'a Partition)> {
    let here = aliases(view, old);
    let is_here = |instance: &Name| instance == old || here.contains(instance);
    let streams = || {
        view.streams
            .values()
            .filter(|stream| is_here(&stream.spec.source.instance) && !is_here(&stream.spec.target.instance))
    };
    let has_moved = |stream: &Stream| {
        let link = view.link_of_stream(stream);
        link.is_some_and(|link| link.primary == stream.spec.target.instance && link.spec.selects_stream(stream))
    };
    let moved: BTreeSet<_> =
        streams().filter(|stream| has_moved(stream)).map(|stream| &stream.spec.source.topic).collect();
    let mut parts = Vec::new();
    for stream in streams().filter(|stream| has_moved(stream) || !moved.contains(&stream.spec.source.topic)) {
        for (id, partition) in view.partitions_of(stream.id).filter(|(_, partition)| !partition.queue.is_replaced()) {
            let queue = queue_of(&stream.spec.source.topic, &partition.source(id).queue_id());
            if ends.contains_key(&queue) {
                parts.push((queue, stream, partition));
            }
        }
    }
    parts
}

fn passed(partition: &Partition) -> i64 {
    partition.checkpoint.as_ref().map_or(0, |checkpoint| checkpoint.source_next)
}

/// Gives running streams `patience` to reach the ends in the survey. Checkpoints always lag while copies come back.
pub(super) async fn read(context: &Context, reader: &Reader<'_>, old: &mut Survey, patience: Duration) -> Copies {
    let (name, began) = (&reader.spec.name, Instant::now());
    let extents = old.topics.values().flat_map(|topic| &topic.queues);
    let ends: BTreeMap<_, _> = extents.map(|extent| (extent.queue.clone(), extent.offsets.end)).collect();
    let step = format!("checking the copies of {name}");
    reader.progress.begin(step.clone(), 1);
    let is_catching_up = |(queue, stream, partition): &(Queue, &Stream, &Partition)| {
        stream.desired == DesiredState::Running
            && partition.fault.is_none()
            && Some(&passed(partition)) < ends.get(queue)
    };
    while began.elapsed() < patience && parts(&context.cluster.view(), name, &ends).iter().any(is_catching_up) {
        sleep(POLL).await;
    }
    let view = context.cluster.view();
    let parts = parts(&view, name, &ends);
    let target_of =
        |stream: &Stream| namespace::shown(&view, stream.spec.target.instance.as_str(), &stream.spec.target.topic);
    let mut wanted = BTreeMap::<&Name, BTreeSet<String>>::new();
    for (_, stream, _) in &parts {
        wanted.entry(&stream.spec.target.instance).or_default().insert(target_of(stream));
    }
    let mut targets = BTreeMap::new();
    for (instance, topics) in wanted {
        match Reader::open(context, instance, reader.progress).await {
            Ok((reader, mut survey)) => {
                reader.queues(&mut survey, |topic| topics.contains(topic)).await;
                old.missing.append(&mut survey.missing);
                targets.insert(instance, survey);
            }
            Err(error) => _ = old.missing.insert(error.why),
        }
    }
    let starts = reader.progress.each(step, &mut old.missing, parts, |(queue, stream, partition)| async move {
        let start = match partition.start {
            StartPosition::Earliest => 0,
            StartPosition::Offset(offset) => offset,
            StartPosition::Timestamp(time) => reader.client.offset_at(&queue, time).await?,
            StartPosition::Latest => partition.activations.first().map_or(i64::MAX, |first| first.from),
        };
        Ok((queue, stream, partition, start))
    });
    let mut copies = Copies::new();
    for (queue, stream, partition, start) in starts.await {
        let (instance, topic) = (stream.spec.target.instance.clone(), target_of(stream));
        let there = queue_of(&stream.spec.target.topic, &partition.target);
        let groups = targets.get(&instance).and_then(|target| groups_at(target, &topic, &there, partition));
        let broker = &partition.target.broker;
        if targets.get(&instance).is_some_and(|target| target.absent.contains(broker)) {
            old.missing.insert(format!("the master of broker {broker} of {instance} is away"));
        }
        let lane = Copied {
            instance,
            topic,
            offsets: start..if groups.is_some() && !partition.has_unknown_lag() { passed(partition) } else { 0 },
            parked: partition.parked.iter().map(|parked| parked.offset).collect(),
            has_rules: *stream.spec.rules != Rules::default(),
            groups: groups.unwrap_or_default(),
        };
        // A queue is copied as far as all of its lanes are.
        let all = copies.entry(queue).or_default().entry(stream.id).or_insert_with(|| lane.clone());
        all.offsets = all.offsets.start.max(lane.offsets.start)..all.offsets.end.min(lane.offsets.end);
        all.groups.retain(|group| lane.groups.contains(group));
        all.parked.extend(lane.parked);
    }
    copies
}

/// Groups with an offset in a target queue; none if the queue is gone, or ends before its last copy.
fn groups_at(target: &Survey, topic: &str, queue: &Queue, partition: &Partition) -> Option<BTreeSet<String>> {
    let topic = target.topics.get(topic)?;
    let end = topic.queues.iter().find(|extent| extent.queue == *queue)?.offsets.end;
    let has_offset = |name: &&String| target.groups.get(*name).is_some_and(|group| group.offsets.contains_key(queue));
    (end >= partition.checkpoint.as_ref()?.target_next)
        .then(|| topic.groups.iter().filter(has_offset).cloned().collect())
}
