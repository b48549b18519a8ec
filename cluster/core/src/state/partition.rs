//! Commands for partitions.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::{Entry, State};
use crate::checkpoint::{Checkpoint, EXPIRED};
use crate::command::NewPartition;
use crate::delivery::{
    ErrorsTolerance, MAXIMUM_PARKED, MAXIMUM_PARKED_IN_CLUSTER, MAXIMUM_PARKED_REASON, ParkedRecord,
};
use crate::fault::{Fault, Resolution};
use crate::ids::{Epoch, Incarnation, NodeId, StreamId, Timestamp};
use crate::name::Name;
use crate::node::Predecessor;
use crate::outcome::{Outcome, Refusal};
use crate::partition::{
    MAXIMUM_RESOLVED_FAULTS, Partition, PartitionExtensions, PartitionId, RaisedFault, ResolvedFault,
};
use crate::queue_part::QueuePart;
use crate::skip::Skip;
use crate::source_queue::SourceQueue;
use crate::stream::{CLOCK_MARGIN_MILLISECONDS, ENDS_SINCE, MAXIMUM_LANES, QueueMapping, Stream};
use crate::topic::{QueueId, StartPosition};

impl State {
    pub(super) fn add_partitions(
        &mut self,
        id: StreamId,
        new: &[NewPartition],
        entry: Entry,
    ) -> Result<Outcome, Refusal> {
        let missing = || Refusal::NoSuchPartition(id.to_string());
        let stream = self.stream_by_id(id).ok_or_else(missing)?;
        let is_first_discovery = self.partitions_of(id).next().is_none();
        let begins_as_said = match stream.spec.start {
            // Older nodes take it for the end at their first run, which is too late for lanes and for late queues.
            StartPosition::Latest if entry.version < ENDS_SINCE => {
                is_first_discovery && stream.spec.mapping == QueueMapping::SameQueue
            }
            StartPosition::Latest => true,
            _ => is_first_discovery,
        };
        let start = if begins_as_said { stream.spec.start } else { start_of_late_queues(stream) };
        let (name, generation, lanes) = (stream.spec.name.clone(), stream.generation, lanes_of(stream, new));
        let renamed: BTreeSet<QueuePart> = self
            .partitions_of(id)
            .filter(|(_, partition)| partition.queue.broker.is_some())
            .map(|(id, partition)| partition.source(id))
            .collect();
        let found = new.iter().flat_map(|partition| parts_of(partition, &lanes));
        for (source, target) in found.filter(|(source, _)| !renamed.contains(source)) {
            let (id, broker) = self.name_of_new(id, &source);
            if self.partitions.contains_key(&id) {
                continue;
            }
            let partition = Partition {
                generation,
                target,
                start,
                source_incarnation: Incarnation::default(),
                target_incarnation: Incarnation::default(),
                epoch: Epoch::default(),
                owner: None,
                moving_to: None,
                predecessor: Predecessor::default(),
                checkpoint: None,
                fault: None,
                resolved: Vec::new(),
                rewinds: 0,
                furthest_next: 0,
                activations: Vec::new(),
                parked: Vec::new(),
                queue: SourceQueue { broker, ..SourceQueue::default() },
                group_offsets: Arc::default(),
                extensions: PartitionExtensions {
                    overlap: self.overlap_from_opposite(id.stream, &source.queue_id()),
                    ..Default::default()
                },
            };
            self.partitions.insert(id, partition);
        }
        if let Some(stream) = self.streams.get_mut(&name) {
            stream.lanes = lanes;
        }
        Ok(Outcome::Done)
    }

    /// Id of the partition for a source queue. If that of another queue has the name, since its broker was called so
    /// before, the id gets a number, and the name of the broker is returned as well.
    fn name_of_new(&self, stream: StreamId, source: &QueuePart) -> (PartitionId, Option<String>) {
        let named = |broker: String| PartitionId { stream, source: QueuePart { broker, ..source.clone() } };
        let is_taken = |id: &PartitionId| self.partitions.get(id).is_some_and(|other| other.source(id) != *source);
        let (mut id, mut number) = (named(source.broker.clone()), 1_u64);
        while is_taken(&id) {
            number = number.saturating_add(1);
            id = named(format!("{}.{number}", source.broker));
        }
        let broker = (id.source.broker != source.broker).then(|| source.broker.clone());
        (id, broker)
    }

    pub(super) fn assign(&mut self, id: &PartitionId, node: NodeId, epoch: Epoch) -> Result<Outcome, Refusal> {
        let partition = self.partition_mut(id)?;
        if epoch != partition.epoch.next() {
            return Err(Refusal::StaleEpoch { proposed: epoch, current: partition.epoch });
        }
        partition.predecessor = partition.owner.map_or(partition.predecessor, Predecessor::Ended);
        partition.owner = Some(node);
        partition.moving_to = None;
        partition.epoch = epoch;
        Ok(Outcome::NewEpoch(epoch))
    }

    /// Only requests the move: the owner continues until it has released the partition. Naming the owner itself cancels
    /// an earlier request.
    pub(super) fn move_partition(&mut self, id: &PartitionId, epoch: Epoch, to: NodeId) -> Result<Outcome, Refusal> {
        if !self.nodes.contains_key(&to) {
            return Err(Refusal::NoSuchNode(to));
        }
        let partition = self.partition_mut(id)?;
        if epoch != partition.epoch || partition.owner.is_none() {
            return Err(Refusal::StaleEpoch { proposed: epoch, current: partition.epoch });
        }
        partition.moving_to = Some(to).filter(|to| partition.owner != Some(*to));
        Ok(Outcome::Done)
    }

    /// The owner has stopped. If all its sends were answered, the next owner can continue immediately.
    pub(super) fn release(
        &mut self,
        id: &PartitionId,
        node: NodeId,
        epoch: Epoch,
        last: Option<&Checkpoint>,
        settled: bool,
    ) -> Result<Outcome, Refusal> {
        let partition = self.partition_mut(id)?;
        if epoch != partition.epoch || partition.owner != Some(node) {
            return Err(Refusal::StaleEpoch { proposed: epoch, current: partition.epoch });
        }
        let to = partition.moving_to.ok_or_else(|| Refusal::NotMoving(id.to_string()))?;
        if let Some(last) = last {
            if !super::progress::advances(partition, node, last) {
                return Err(Refusal::ProgressGoesBack(id.to_string()));
            }
            partition.advance(last);
        }
        partition.owner = Some(to);
        partition.moving_to = None;
        partition.predecessor = if settled { Predecessor::Released(node) } else { Predecessor::Ended(node) };
        partition.epoch = partition.epoch.next();
        Ok(Outcome::NewEpoch(partition.epoch))
    }

    pub(super) fn raise_fault(
        &mut self,
        id: &PartitionId,
        epoch: Epoch,
        fault: &Fault,
        entry: Entry,
    ) -> Result<Outcome, Refusal> {
        let tolerates = |stream: &Stream| stream.spec.delivery.errors_tolerance == ErrorsTolerance::All;
        let tolerated = self.stream_by_id(id.stream).is_some_and(tolerates);
        let all_parked = || self.partitions.values().map(|partition| partition.parked.len()).sum::<usize>();
        let has_room = tolerated && all_parked() < MAXIMUM_PARKED_IN_CLUSTER;
        let partition = self.partition_mut(id)?;
        if epoch != partition.epoch {
            return Err(Refusal::StaleEpoch { proposed: epoch, current: partition.epoch });
        }
        if has_room && park(partition, fault, entry.at) {
            return Ok(Outcome::NewEpoch(partition.epoch));
        }
        partition.fault = Some(RaisedFault { fault: fault.clone(), since: entry.at });
        Ok(Outcome::Done)
    }

    pub(super) fn unpark(&mut self, id: &PartitionId, offsets: &[i64]) -> Result<Outcome, Refusal> {
        self.partition_mut(id)?.parked.retain(|record| !offsets.contains(&record.offset));
        Ok(Outcome::Done)
    }

    /// Rejected if the current fault is not `judged`.
    ///
    /// | resolution | position | incarnations |
    /// |---|---|---|
    /// | retry | unchanged | unchanged |
    /// | skip of a source range or record | after it | unchanged |
    /// | skip of a record that was copied before it was damaged | unchanged; not compared with the source | unchanged |
    /// | skip of a lost target tail | unchanged; the tail is not read, and a last copy in it is discarded | unchanged |
    /// | restart | as requested | new one of the source queue |
    pub(super) fn resolve_fault(
        &mut self,
        id: &PartitionId,
        judged: Option<&RaisedFault>,
        resolution: Resolution,
        at: Timestamp,
    ) -> Result<Outcome, Refusal> {
        let is_old = self.needs_conversion();
        let partition = self.partition_mut(id)?;
        let Some(raised) = partition.fault.clone() else {
            return Err(Refusal::NotFaulted(id.to_string()));
        };
        if judged.is_some_and(|judged| *judged != raised) {
            return Err(Refusal::FaultChanged(raised.fault));
        }
        let (was_compared, was_filling) = (partition.overlap().is_some(), partition.lacking() > 0);
        let had_common = partition.overlap().is_some_and(|overlap| !overlap.spans.is_empty());
        match resolution {
            Resolution::Retry => {}
            Resolution::Skip => {
                skip(partition, &raised.fault)?;
                let has_expired = !is_old && matches!(raised.fault, Fault::SourceExpired { .. });
                if let Some(checkpoint) = partition.checkpoint.as_mut().filter(|_| has_expired) {
                    checkpoint.fingerprint = Some(EXPIRED);
                }
            }
            Resolution::Restart { start } => {
                partition.restart(start);
                if matches!(raised.fault, Fault::SourceRolledBack { .. } | Fault::SourceDiverged { .. }) {
                    // Their offsets refer to other messages from now on.
                    partition.parked.clear();
                }
            }
        }
        partition.fault = None;
        partition.start_epoch();
        partition.read_again_if_due();
        if partition.resolved.len() >= MAXIMUM_RESOLVED_FAULTS {
            partition.resolved.remove(0);
        }
        partition.resolved.push(ResolvedFault { fault: raised.fault, resolution, at });
        let epoch = partition.epoch;
        let has_lost_overlap = was_compared && partition.overlap().is_none();
        let is_comparing = self.stream_by_id(id.stream).and_then(Stream::comparing_since).is_some();
        if !is_old && (is_comparing || had_common && has_lost_overlap) {
            // A comparison that is under way has read the old position. And the queue may still have messages in common
            // with the target: without spans, the way back would copy them again, and no group could be placed in them.
            self.compare(id.stream, at);
        }

        let is_restart = matches!(resolution, Resolution::Restart { .. });
        if has_lost_overlap
            || is_restart && self.stream_by_id(id.stream).is_some_and(|stream| self.gets_back(&stream.spec.source))
        {
            // It does not know which of the messages that come back to its source are at the target already.
            self.compare_if_fed(id.stream, |spec| &spec.source, at);
        }
        if was_filling || has_lost_overlap {
            self.compare_if_fed(id.stream, |spec| &spec.target, at);
        }
        Ok(Outcome::NewEpoch(epoch))
    }

    /// Returns true if a partition starts at a time that was taken from the cluster's clock. Messages are stored by the
    /// clock of their broker, so such a time must be converted. Times that users specify are those of the broker.
    #[must_use]
    pub fn starts_by_own_clock(&self, stream: &Stream, partition: &Partition) -> bool {
        let StartPosition::Timestamp(start) = partition.start else { return false };
        let link = self.link_of_stream(stream);
        let of_link = link.into_iter().flat_map(|link| [Some(link.created_at), link.both_ways_since]);
        let mut times = of_link.flatten().chain([stream.created_at, stream.started_at]);
        times.any(|time| time.0.saturating_sub(CLOCK_MARGIN_MILLISECONDS) == start)
    }

    /// Name of the partition's stream, for messages to users.
    #[must_use]
    pub fn stream_name_of(&self, id: &PartitionId) -> Option<&Name> {
        self.stream_by_id(id.stream).map(|stream| &stream.spec.name)
    }
}

/// Target queues of the lanes. Fixed after the first discovery.
fn lanes_of(stream: &Stream, new: &[NewPartition]) -> Vec<QueueId> {
    if stream.spec.mapping == QueueMapping::SameQueue || !stream.lanes.is_empty() {
        return stream.lanes.clone();
    }
    let targets: BTreeSet<&QueueId> = new.iter().map(|partition| &partition.target).collect();
    targets.into_iter().take(MAXIMUM_LANES).cloned().collect()
}

/// The whole source queue with its target queue, or all its lanes.
fn parts_of(new: &NewPartition, lanes: &[QueueId]) -> Vec<(QueuePart, QueueId)> {
    if lanes.is_empty() {
        return vec![(new.source.clone().into(), new.target.clone())];
    }
    let lane = |(number, target): (u32, &QueueId)| (QueuePart::lane_of(new.source.clone(), number), target.clone());
    (1..).zip(lanes).map(lane).collect()
}

/// Start position of queues that are discovered after the stream's first ones.
///
/// Such a queue may be new, or as old as the others: its broker may not have been registered, or a restarted name
/// server may not have known it yet. There is no way to tell. The position is chosen so that no messages are lost if
/// the queue is new, and, as far as possible, no messages from before the stream's start are copied if it is old.
fn start_of_late_queues(stream: &Stream) -> StartPosition {
    match stream.spec.start {
        // At the end of a new queue, messages produced before its discovery would be lost.
        StartPosition::Latest => {
            StartPosition::Timestamp(stream.started_at.0.saturating_sub(CLOCK_MARGIN_MILLISECONDS))
        }
        // Applies to all queues alike.
        StartPosition::Timestamp(time) => StartPosition::Timestamp(time),
        // The offset was chosen for the queues that existed. In a new queue, it would skip messages unintentionally.
        StartPosition::Earliest | StartPosition::Offset(_) => StartPosition::Earliest,
    }
}

/// Skips a record that cannot be copied, and remembers it. Fails if the list is full, or if messages before the record
/// are not known to be copied.
fn park(partition: &mut Partition, fault: &Fault, at: Timestamp) -> bool {
    let (Fault::BadRecord { offset, reason } | Fault::Repeated { offset, reason, .. }) = fault else { return false };
    // After a rewind, the same record may be parked again.
    let known = partition.parked.iter().position(|record| record.offset == *offset);
    if (known.is_none() && partition.parked.len() >= MAXIMUM_PARKED) || skip(partition, fault).is_err() {
        return false;
    }
    if let Some(known) = known {
        partition.parked.remove(known);
    }
    let reason = reason.chars().take(MAXIMUM_PARKED_REASON).collect();
    partition.parked.push(ParkedRecord { offset: *offset, reason, at });
    partition.start_epoch();
    true
}

fn skip(partition: &mut Partition, fault: &Fault) -> Result<(), Refusal> {
    let committed = partition.checkpoint.as_ref().map(|checkpoint| checkpoint.source_next);
    match (Skip::of(fault, committed)?, partition.checkpoint.as_mut()) {
        (Skip::TrustCheckpoint { unproven_from, target_next }, Some(checkpoint)) => {
            checkpoint.target_next = checkpoint.target_next.max(target_next);
            checkpoint.last_copy = checkpoint.last_copy.filter(|copy| copy.target_offset < unproven_from);
        }
        (Skip::ContinueAt { source_next, .. }, Some(checkpoint)) => {
            checkpoint.source_next = source_next;
            // The record before the new position was never read, or is the damaged one, so there is nothing to compare
            // with. The last copy stays, because it proves what the target holds.
            checkpoint.fingerprint = None;
        }
        (Skip::ContinueAt { source_next, .. }, None) => partition.start = StartPosition::Offset(source_next),
        (Skip::TrustCheckpoint { .. }, None) => return Err(Refusal::CannotSkip(fault.clone())),
    }
    Ok(())
}
