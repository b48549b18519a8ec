//! Decides which partitions may be dormant: without a run, and only looked at now and then (ADR 42). Pure.
//!
//! They are those that read the standby of a link. A dormant partition sends nothing, so it is like a run that is slow.
//! Its checkpoint still advances, so that the next run has little to read.

use causeway_core::checkpoint::{Checkpoint, EXPIRED};
use causeway_core::ids::Incarnation;
use causeway_core::link::Link;
use causeway_core::operation::{OperationKind, OperationStep};
use causeway_core::partition::{Partition, PartitionId};
use causeway_core::source_queue::QueuePhase;
use causeway_core::state::State;
use causeway_core::stream::{DesiredState, Stream};
use causeway_replication::dormant::Look;
use causeway_replication::transform::passed::LoopTarget;

use crate::connections::nearby::DormantQueue;

/// True if a stream copies only late messages, from an instance that may be asked often.
pub(super) fn reads_standby(view: &State, stream: &Stream) -> bool {
    let at = &stream.spec.source.instance;
    view.link_of_stream(stream).is_some_and(|link| link.is_closed(at) && !link.undecided)
        && view.hosted(at).is_none()
        && !view.uses_grpc(at)
        && stream.spec.networks.source.is_none()
        && stream.lanes.is_empty()
        && !stream.keeps_delayed()
}

/// True while a failover opens the topics of the new primary.
pub(super) fn is_failing_over(link: &Link) -> bool {
    let step = link.operation.as_ref().map(|operation| (operation.kind, operation.step));
    step == Some((OperationKind::Failover, OperationStep::Opening))
}

/// True if a run would write to the instance that a failover is leaving. In a large cluster, the failures of such runs
/// would take the time that the failover needs.
pub(super) fn waits_for_failover(view: &State, stream: &Stream) -> bool {
    view.link_of_stream(stream)
        .is_some_and(|link| is_failing_over(link) && stream.spec.target.instance == *link.standby())
}

/// A partition that may be dormant.
#[derive(Debug)]
pub(super) struct Candidate<'a> {
    id: &'a PartitionId,
    pub(super) stream: &'a Stream,
    partition: &'a Partition,
    pub(super) checkpoint: &'a Checkpoint,
    /// That of the partition which reads the target queue. It notices if that queue loses messages.
    opposite: &'a Checkpoint,
}

impl<'a> Candidate<'a> {
    pub(super) fn of(view: &'a State, id: &'a PartitionId) -> Option<Self> {
        let stream = view.stream_by_id(id.stream).filter(|stream| reads_standby(view, stream))?;
        let sound = |partition: &'a Partition| {
            let is_readable = matches!(partition.queue.phase, QueuePhase::Open | QueuePhase::Closed);
            partition
                .checkpoint
                .as_ref()
                .filter(|_| is_readable && partition.fault.is_none() && partition.lacking() == 0)
        };
        let (partition, other) = (view.partitions.get(id)?, view.opposite_of(stream)?);
        let reads_target = |(id, other): &(&PartitionId, &Partition)| {
            !other.queue.is_replaced() && other.source(id).queue_id() == partition.target
        };
        let (checkpoint, opposite) = (sound(partition)?, sound(view.partitions_of(other.id).find(reads_target)?.1)?);
        let runs = |stream: &Stream| stream.desired == DesiredState::Running && stream.comparing_since().is_none();
        let is_watched = runs(stream) && runs(other) && opposite.source_next >= checkpoint.target_next;
        let is_known = checkpoint.fingerprint.is_some() || checkpoint.source_next == 0;
        (is_watched && is_known && checkpoint.rule_version == stream.rule_version).then_some(Self {
            id,
            stream,
            partition,
            checkpoint,
            opposite,
        })
    }

    /// Changes when a run has to check both queues.
    pub(super) fn version(&self) -> (u64, Incarnation) {
        (self.stream.run_version, self.opposite.source_incarnation)
    }

    pub(super) fn queue(&self, view: &State) -> Option<DormantQueue> {
        let spec = &self.stream.spec;
        Some(DormantQueue {
            topic: spec.source.topic.clone(),
            queue: self.partition.source(self.id).queue_id(),
            next: self.checkpoint.source_next,
            target: LoopTarget::new(view.instances.get(&spec.target.instance)?.identity, &spec.target.topic),
        })
    }

    /// The checkpoint after a look; none if it takes a run. No message after the old one has a copy, so the target has
    /// no unknown copy before the offset that the opposite partition has read.
    pub(super) fn after(&self, look: &Look) -> Option<Checkpoint> {
        let Checkpoint { source_next, fingerprint, .. } = *self.checkpoint;
        let (source_next, fingerprint) = match *look {
            Look::Empty => (source_next, fingerprint),
            Look::Copies { before, end, last }
                if source_next == 0 || [fingerprint, Some(EXPIRED)].contains(&before) =>
            {
                (end, Some(last))
            }
            Look::Copies { .. } | Look::Other | Look::Unknown(_) => return None,
        };
        let (epoch, target_next) = (self.partition.epoch, self.opposite.source_next);
        Some(Checkpoint { epoch, source_next, target_next, fingerprint, ..self.checkpoint.clone() })
    }
}

#[cfg(test)]
mod tests {
    use causeway_core::ids::Timestamp;
    use causeway_core::operation::Operation;
    use causeway_test_support::replica::checkpoint;
    use causeway_test_support::two_streams::{name, orders, partition, with_a_link};

    use super::*;

    #[test]
    fn runs_to_a_lost_instance_wait_only_while_a_failover_opens_the_other() {
        let waits = |kind, step, primary: &str| {
            let (mut view, to, at) = (with_a_link(), name(primary), Timestamp(1));
            let link = view.links.get_mut(&name("dr")).unwrap();
            link.primary = to.clone();
            link.operation = Some(Operation {
                kind,
                to,
                step,
                began: at,
                since: at,
                route_seconds: 0,
                lost_seconds: None,
                waits_for: None,
            });
            let dr = name("dr");
            waits_for_failover(&view, view.streams_of_link(&dr).next().unwrap())
        };
        assert!(waits(OperationKind::Failover, OperationStep::Opening, "qingdao"));
        assert!(!waits(OperationKind::Failover, OperationStep::Opening, "hohhot"));
        assert!(!waits(OperationKind::Failover, OperationStep::Closing, "qingdao"));
        assert!(!waits(OperationKind::Switchover, OperationStep::Opening, "qingdao"));
    }

    #[test]
    fn a_checkpoint_passes_only_copies_that_follow_its_own_record() {
        let (stream, partition) = (&orders(), &partition());
        let checkpoint = &Checkpoint { fingerprint: Some(7), target_next: 3, ..checkpoint(1, 10) };
        let (id, opposite) = (&PartitionId::first_of(stream.id), &Checkpoint { source_next: 50, ..checkpoint.clone() });
        let after = |look| {
            let after = Candidate { id, stream, partition, checkpoint, opposite }.after(&look)?;
            Some((after.source_next, after.fingerprint?, after.target_next))
        };
        let copies = |before| Look::Copies { before, end: 12, last: 9 };
        assert_eq!(after(Look::Empty), Some((10, 7, 50)));
        assert_eq!([Some(7), Some(EXPIRED)].map(copies).map(after), [Some((12, 9, 50)); 2]);
        assert_eq!([copies(Some(8)), copies(None), Look::Other].map(after), [None; 3]);
    }
}
