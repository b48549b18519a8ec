//! Finds out which messages of the old instance are at another one, by the committed checkpoints of streams and the
//! ends of their target queues.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use causeway_core::error_code::ErrorCode;
use causeway_core::ids::StreamId;
use causeway_core::link::GroupTopic;
use causeway_core::name::Name;
use causeway_core::partition::{Partition, PartitionId};
use causeway_core::rules::Rules;
use causeway_core::state::State;
use causeway_core::stream::{DesiredState, Stream};
use causeway_core::topic::StartPosition;
use causeway_replication::namespace;
use causeway_replication::recover::expiry::expired_copies;
use causeway_replication::recover::offset_map::OffsetMap;
use causeway_replication::request_error::RequestError;
use causeway_replication::rocketmq::{TargetQueue, queue_of};
use causeway_rocketmq::{Client, Queue};
use causeway_runtime::connections::known_brokers::aliases;
use causeway_runtime::group_names::is_kept;
use tokio::time::{Instant, sleep};

use super::survey::{Reader, Survey};
use crate::context::Context;
use crate::offsets::skips::{left_out, length};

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
    /// Its link, if the target has deleted copies.
    pub to_refill: Option<Name>,
    /// Groups with an offset in the target queue, and the source offset that it stands for. That is 0 if the group has
    /// no backlog, or if a link has moved it: its offsets were judged then.
    pub groups: BTreeMap<String, i64>,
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

type Part<'a> = (Queue, &'a Stream, &'a PartitionId, &'a Partition);

/// Partitions that copy these queues to other clusters. A link that keeps a standby of the old instance does not count
/// beside one that has moved the topic.
fn parts<'a>(view: &'a State, old: &Name, ends: &BTreeMap<Queue, i64>) -> Vec<Part<'a>> {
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
                parts.push((queue, stream, id, partition));
            }
        }
    }
    parts
}

fn passed(partition: &Partition) -> i64 {
    partition.checkpoint.as_ref().map_or(0, |checkpoint| checkpoint.source_next)
}

/// Gives running streams `catch_up` to reach the ends in the survey. Checkpoints always lag while copies come back.
pub(super) async fn read(context: &Context, reader: &Reader<'_>, old: &mut Survey, catch_up: Duration) -> Copies {
    let (name, began) = (&reader.spec.name, Instant::now());
    let extents = old.topics.values().flat_map(|topic| &topic.queues);
    let ends: BTreeMap<_, _> = extents.map(|extent| (extent.queue.clone(), extent.offsets.end)).collect();
    let step = format!("checking the copies of {name}");
    reader.progress.begin(step.clone(), 1);
    let is_catching_up = |(queue, stream, _, partition): &Part<'_>| {
        stream.desired == DesiredState::Running
            && partition.fault.is_none()
            && Some(&passed(partition)) < ends.get(queue)
    };
    while began.elapsed() < catch_up && parts(&context.cluster.view(), name, &ends).iter().any(is_catching_up) {
        sleep(POLL).await;
    }
    let view = context.cluster.view();
    let parts = parts(&view, name, &ends);
    let target_of =
        |stream: &Stream| namespace::shown(&view, stream.spec.target.instance.as_str(), &stream.spec.target.topic);
    let mut wanted = BTreeMap::<&Name, BTreeSet<String>>::new();
    for (_, stream, ..) in &parts {
        wanted.entry(&stream.spec.target.instance).or_default().insert(target_of(stream));
    }
    let mut targets = BTreeMap::new();
    for (instance, topics) in wanted {
        match Reader::open(context, instance, reader.progress).await {
            Ok((reader, mut survey)) => {
                reader.queues(&mut survey, |topic| topics.contains(topic)).await;
                old.missing.append(&mut survey.missing);
                targets.insert(instance, (reader.client.clone(), survey));
            }
            Err(error) => _ = old.missing.insert(error.why),
        }
    }
    let (view, targets, at_old, mut missing) = (&*view, &targets, &*old, BTreeSet::new());
    let lanes = reader.progress.each(step, &mut missing, parts, |part| async move {
        let (queue, stream, _, partition) = &part;
        let start = match partition.start {
            StartPosition::Earliest => 0,
            StartPosition::Offset(offset) => offset,
            StartPosition::Timestamp(time) => reader.client.offset_at(queue, time).await?,
            StartPosition::Latest => partition.activations.first().map_or(i64::MAX, |first| first.from),
        };
        let mut lane = Copied {
            instance: stream.spec.target.instance.clone(),
            topic: target_of(stream),
            offsets: start..0,
            parked: left_out(partition),
            has_rules: *stream.spec.rules != Rules::default(),
            to_refill: None,
            groups: BTreeMap::new(),
        };
        let failure = match targets.get(&lane.instance) {
            Some(target) => lane.confirm(view, &part, at_old, target).await.err(),
            None => None,
        };
        Ok((queue.clone(), stream.id, lane, failure))
    });
    let mut copies = Copies::new();
    for (queue, stream, lane, failure) in lanes.await {
        missing.extend(failure.map(|failure| failure.why));
        // A queue is copied as far as all of its lanes are.
        let all = copies.entry(queue).or_default().entry(stream).or_insert_with(|| lane.clone());
        all.offsets = all.offsets.start.max(lane.offsets.start)..all.offsets.end.min(lane.offsets.end);
        all.groups.retain(|group, next| lane.groups.get(group).map(|own| *next = *own.max(next)).is_some());
        all.parked.extend(lane.parked);
    }
    old.missing.append(&mut missing);
    copies
}

impl Copied {
    /// Sets the offsets and groups from the target queue. None count if it is gone, or ends before its last copy.
    async fn confirm(
        &mut self,
        view: &State,
        (source, stream, id, partition): &Part<'_>,
        old: &Survey,
        (client, target): &(Client, Survey),
    ) -> Result<(), RequestError> {
        let (broker, queue) = (&partition.target.broker, queue_of(&stream.spec.target.topic, &partition.target));
        if target.absent.contains(broker) {
            let why = format!("the master of broker {broker} of {} is unreachable", self.instance);
            return Err(RequestError::new(ErrorCode::Unreachable, why));
        }
        let Some((topic, checkpoint)) = target.topics.get(&self.topic).zip(partition.checkpoint.as_ref()) else {
            return Ok(());
        };
        let extent = topic.queues.iter().find(|extent| extent.queue == queue);
        let Some(extent) = extent.filter(|extent| extent.offsets.end >= checkpoint.target_next) else { return Ok(()) };
        let (cluster, copies) = (view.cluster.unwrap_or_default(), TargetQueue { client: client.clone(), queue });
        if !partition.has_unknown_lag() {
            self.offsets.end = checkpoint.source_next;
        }
        if extent.offsets.start > 0 {
            let expired = expired_copies(cluster, id, partition, &copies).await?;
            self.offsets.start = self.offsets.start.max(expired.end);
            let link = view.link_of_stream(stream).filter(|link| !expired.is_empty() && link.is_closed(&self.instance));
            self.to_refill = link.map(|link| link.spec.name.clone());
        }
        // The link has judged the offsets of a group that it moved there. One that never left has its own.
        let is_at_home = |name: &String| {
            view.link_of_stream(stream).zip(stream.link.as_ref()).is_some_and(|(link, member)| {
                let place = GroupTopic { group: name.clone(), topic: member.topic.clone() };
                is_kept(link, name) && (!link.is_closed(&self.instance) || link.has_stayed(&place))
            })
        };
        let mut map = OffsetMap::new(cluster, id, partition);
        for name in &topic.groups {
            let offset = |survey: &Survey, queue| survey.groups.get(name)?.offsets.get(queue).copied();
            let Some(there) = offset(target, &copies.queue) else { continue };
            let is_doubtful =
                offset(old, source).is_some_and(|next| next < checkpoint.source_next) && !is_at_home(name);
            let next = if is_doubtful { map.passed(&copies, checkpoint, there).await? } else { 0 };
            self.groups.insert(name.clone(), next);
        }
        Ok(())
    }
}
