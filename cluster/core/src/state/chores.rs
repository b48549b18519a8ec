//! Keeps a link running when topics are deleted and brokers are retired.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::{Entry, State};
use crate::fault::Fault;
use crate::ids::{LinkId, StreamId, Timestamp};
use crate::link::moves::MoveRecord;
use crate::link::{ChoreCommand, DeletedTopic, Link};
use crate::name::Name;
use crate::outcome::Outcome;
use crate::partition::{Partition, PartitionId};
use crate::source_queue::QueuePhase;
use crate::stream::{DesiredState, Stream};
use crate::topic::{QueueId, StartPosition};

impl State {
    pub(super) fn do_chore(&mut self, command: &ChoreCommand, entry: Entry) -> Outcome {
        let done = match command {
            ChoreCommand::Deleted { stream, topic } => self.note_deleted(*stream, topic, entry),
            ChoreCommand::Recreated { link, topic, noticed, instance } => {
                self.note_recreated((*link, topic, *noticed), instance, entry)
            }
            ChoreCommand::Forget { link, topic, noticed } => self.forget_topic((*link, topic, *noticed)),
            ChoreCommand::Retarget { stream } => self.retarget(*stream, entry),
            ChoreCommand::ForgetGroups { link, groups } => self.forget_groups(*link, groups),
            ChoreCommand::CheckSource { stream } => self.check_source(*stream),
            ChoreCommand::CopyAgain { stream } => self.copy_again(*stream, entry),
            ChoreCommand::NotePlan { link, began, plan } => {
                let is_older = |record: &&mut MoveRecord| record.plan.as_ref().is_none_or(|known| known.at < plan.at);
                self.move_mut(*link, *began).filter(is_older).map(|record| record.plan = Some(plan.clone()))
            }
            ChoreCommand::NoteRollCall { link, began, roll_call } => {
                self.move_mut(*link, *began).map(|record| record.roll_call = Some(roll_call.clone()))
            }
        };
        Outcome::Recorded { refused: usize::from(done.is_none()) }
    }

    fn move_mut(&mut self, link: LinkId, began: Timestamp) -> Option<&mut MoveRecord> {
        self.links.values_mut().find(|one| one.id == link)?.move_mut(began)
    }

    fn check_source(&mut self, id: StreamId) -> Option<()> {
        let name = self.stream_by_id(id)?.spec.name.clone();
        self.streams.get_mut(&name).map(Stream::restart_partitions)
    }

    fn forget_groups(&mut self, id: LinkId, groups: &BTreeSet<String>) -> Option<()> {
        let name = self.link_by_id(id)?.spec.name.clone();
        self.links.get_mut(&name)?.homes.retain(|place, _| !groups.contains(&place.group));
        let partitions = self.streams_of_link(&name).flat_map(|stream| self.partitions_of(stream.id));
        let keepers =
            partitions.filter(|(_, partition)| partition.group_offsets.keys().any(|group| groups.contains(group)));
        for id in Vec::from_iter(keepers.map(|(id, _)| id.clone())) {
            Arc::make_mut(&mut self.partitions.get_mut(&id)?.group_offsets).retain(|group, _| !groups.contains(group));
        }
        Some(())
    }

    fn streams_of_topic(&self, link: &Link, topic: &str) -> Vec<Name> {
        let streams = link.ends().into_iter().filter_map(|at| self.link_stream(link, &self.topic_at(link, topic, at)));
        streams.map(|stream| stream.spec.name.clone()).collect()
    }

    /// The link's version stays, so a saved plan remains valid.
    fn note_deleted(&mut self, id: StreamId, deleted: &DeletedTopic, entry: Entry) -> Option<()> {
        let stream = self.stream_by_id(id)?;
        let is_current = |link: &&Link| link.primary == deleted.instance && link.spec.selects_stream(stream);
        let (link, member) = (self.link_of_stream(stream).filter(is_current)?, stream.link.clone()?);
        for name in self.streams_of_topic(link, &member.topic) {
            self.set_desired(&name, DesiredState::Paused, entry.at).ok()?;
            let extensions = &mut self.streams.get_mut(&name)?.extensions;
            (extensions.is_deleted, extensions.comparing_since) = (true, None);
        }
        let extensions = &mut self.links.get_mut(&member.link)?.extensions;
        extensions.pending.remove(&member.topic);
        extensions.deleted.insert(member.topic.clone(), deleted.clone());
        self.end_comparison(&member.link);
        let values = [("topic", member.topic), ("uncopied_messages", deleted.uncopied.to_string())];
        self.audit_own("link.topic_deleted", &member.link, &values, entry);
        Some(())
    }

    /// Replaces the streams of a topic. The new ones create it where it is missing.
    fn copy_again(&mut self, id: StreamId, entry: Entry) -> Option<()> {
        let stream = self.stream_by_id(id)?;
        let is_current = |link: &&Link| !link.is_moving() && link.spec.selects_stream(stream);
        let mut link = self.link_of_stream(stream).filter(is_current)?.clone();
        for name in self.streams_of_topic(&link, &stream.link.as_ref()?.topic) {
            let stream = self.streams.get(&name)?.clone();
            self.reset_stream(&mut link, &stream);
        }
        link.extensions.reset_at = Some(entry.at);
        self.keep_changed(link, entry);
        Some(())
    }

    /// Removes the streams of a deleted topic, and returns the link without it.
    fn without_deleted(&mut self, (id, topic, noticed): (LinkId, &str, Timestamp)) -> Option<Link> {
        let mut link = self.link_by_id(id).filter(|link| link.is_draining() || !link.is_moving())?.clone();
        link.extensions.deleted.remove(topic).filter(|deleted| deleted.at == noticed)?;
        for name in self.streams_of_topic(&link, topic) {
            self.leave_letters(&mut link, &name);
            let _removed = self.remove_stream(&name);
        }
        Some(link)
    }

    fn forget_topic(&mut self, deleted: (LinkId, &str, Timestamp)) -> Option<()> {
        let (mut link, topic) = (self.without_deleted(deleted)?, deleted.1);
        link.homes.retain(|place, _| place.topic != topic);
        link.extensions.given_up.remove(topic);
        link.extensions.left_letters.retain(|(of, _), _| of != topic);
        self.links.insert(link.spec.name.clone(), link).map(drop)
    }

    /// The topics are compared, so it does not matter whether the broker has kept old messages.
    fn note_recreated(&mut self, deleted: (LinkId, &str, Timestamp), at: &Name, entry: Entry) -> Option<()> {
        let (mut link, topic) = (self.without_deleted(deleted)?, deleted.1.to_owned());
        let (standby, other) = (link.standby().clone(), link.other_instance(at).clone());
        link.extensions.pending.insert(topic.clone(), ());
        let with_copies = self.brokers_of_link(&link, &other).into_iter().map(str::to_owned).collect();
        link.extensions.brokers.insert(other.clone(), with_copies);
        link.extensions.given_up.insert(topic, (other, entry.at));
        link.extensions.reset_at = Some(entry.at);
        super::refill::expect_gaps(&mut link, &standby, entry);
        if *at == standby {
            super::ending::open_again(&mut link);
            super::refill::close_again(&mut link, at, entry);
        }
        self.keep_changed(link, entry);
        Some(())
    }

    /// Keeps a later comparison from copying the messages of a retired queue back to the primary, whose consumers have
    /// had them. Not after a failover: the standby may hold messages that the primary never had.
    pub(super) fn give_up_history(&mut self, id: StreamId, at: Timestamp) -> Option<()> {
        let stream = self.stream_by_id(id)?;
        let (member, target) = (stream.link.clone()?, stream.spec.target.instance.clone());
        let link = self.links.get_mut(&member.link)?;
        (link.is_closed(&target) && link.has_drained())
            .then(|| _ = link.extensions.given_up.insert(member.topic, (target, at)))
    }

    /// True if a stream leaves out old messages of its source because a primary has given them up.
    #[must_use]
    pub fn starts_after_given_up(&self, stream: &Stream) -> bool {
        let (link, spec) = (self.link_of_stream(stream).zip(stream.link.as_ref()), &stream.spec);
        link.and_then(|(link, member)| link.extensions.given_up.get(&member.topic))
            .is_some_and(|(at, until)| *at == spec.source.instance && spec.start == StartPosition::Timestamp(until.0))
    }

    /// Queues of a stream's target topic that are in some phases, as the opposite stream knows them.
    fn target_queues(&self, stream: &Stream, is_wanted: impl Fn(QueuePhase) -> bool) -> BTreeSet<QueueId> {
        let partitions = self.opposite_of(stream).into_iter().flat_map(|opposite| self.partitions_of(opposite.id));
        let wanted = partitions.filter(|(_, partition)| is_wanted(partition.queue.phase));
        wanted.map(|(id, partition)| partition.source(id).queue_id()).collect()
    }

    /// Queues of a stream's target topic that an operator has given up.
    pub(super) fn retired_targets(&self, stream: &Stream) -> BTreeSet<QueueId> {
        let mut retired = self.target_queues(stream, |phase| matches!(phase, QueuePhase::Retired(_)));
        // The opposite stream may have begun when their broker was gone.
        let known = self.target_queues(stream, |_| true);
        if let Some(link) = self.link_of_stream(stream).filter(|_| !known.is_empty()) {
            let unknown = || {
                self.partitions_of(stream.id)
                    .map(|(_, partition)| &partition.target)
                    .filter(|queue| !known.contains(queue))
            };
            let mut brokers = BTreeSet::from_iter(unknown().map(|queue| &queue.broker));
            brokers.retain(|broker| self.has_retired(link, &stream.spec.target.instance, broker));
            retired.extend(unknown().filter(|queue| brokers.contains(&queue.broker)).cloned());
        }
        retired
    }

    /// The command that says that a broker is gone for good.
    #[must_use]
    pub fn retire_command(&self, link: &Link, at: &Name, broker: &str) -> String {
        let name = &link.spec.name;
        let is_awaited = link.extensions.brokers.get(at).is_some_and(|brokers| brokers.contains(broker));
        let mut read = self.selected_streams_from(link, at).flat_map(|stream| self.partitions_of(stream.id));
        let only_takes_copies = link.copies_both_ways()
            && self.brokers_of_link(link, at).contains(broker)
            && !read.any(|(id, partition)| partition.source_broker(id) == broker);
        // In both cases, the link has no queues there that it could retire.
        if is_awaited || only_takes_copies {
            return format!("causeway link refill {name}");
        }
        format!("causeway link retire-queues {name} --broker {broker} --from {at}")
    }

    /// True if a link has read queues of a broker, and all are given up.
    fn has_retired(&self, link: &Link, at: &Name, broker: &str) -> bool {
        let all = self.selected_streams_from(link, at).flat_map(|stream| self.partitions_of(stream.id));
        let mut read = all.filter(|(id, partition)| partition.source_broker(id) == broker).peekable();
        read.peek().is_some() && read.all(|(_, partition)| matches!(partition.queue.phase, QueuePhase::Retired(_)))
    }

    /// Partitions that copy into retired queues.
    fn stranded(&self, stream: &Stream) -> Vec<PartitionId> {
        let retired = self.retired_targets(stream);
        let stranded = self.partitions_of(stream.id).filter(|(_, partition)| retired.contains(&partition.target));
        stranded.map(|(id, _)| id.clone()).collect()
    }

    /// True if a stream's target has retired queues, and can be given their messages now. A standby also lacks those
    /// that were produced in such a queue.
    #[must_use]
    pub fn needs_retarget(&self, link: &Link, stream: &Stream) -> bool {
        let is_stranded = !self.stranded(stream).is_empty();
        if !link.is_closed(&stream.spec.target.instance) {
            return is_stranded && !self.target_queues(stream, |phase| phase == QueuePhase::Open).is_empty();
        }
        let mut back = self.opposite_of(stream).into_iter().flat_map(|opposite| self.partitions_of(opposite.id));
        let has_lost_originals = back.any(|(_, Partition { queue, checkpoint, .. })| {
            matches!(queue.phase, QueuePhase::Retired(_))
                && !queue.is_replaced()
                && Some(queue.since) > link.extensions.moved_at
                && checkpoint.as_ref().is_some_and(|checkpoint| checkpoint.source_next > 0)
        });
        (is_stranded || has_lost_originals) && self.expect_refillable(&link.spec.name).is_ok()
    }

    /// A standby gets the messages of its retired queues again. An instance with consumers only gets later ones.
    fn retarget(&mut self, id: StreamId, entry: Entry) -> Option<()> {
        let stream = self.stream_by_id(id)?.clone();
        let link = self.link_of_stream(&stream).filter(|link| self.needs_retarget(link, &stream))?;
        let at = &stream.spec.target.instance;
        if link.is_closed(at) {
            let (name, retired) = (link.spec.name.clone(), self.retired_targets(&stream));
            let mut gone = BTreeSet::from_iter(retired.iter().map(|queue| &queue.broker));
            gone.retain(|broker| self.has_retired(link, at, broker));
            // Also streams whose way back has not read that broker. After the reset, nothing shows that it is retired.
            let streams = self.selected_streams_from(link, &link.primary).map(|other| other.id).filter(|other| {
                *other == id || self.partitions_of(*other).any(|(_, partition)| gone.contains(&partition.target.broker))
            });
            self.note_loss(at, &Vec::from_iter(streams), entry);
            if let Some(awaited) = self.links.get_mut(&name)?.extensions.brokers.get_mut(at) {
                awaited.retain(|broker| retired.iter().all(|queue| queue.broker != *broker));
            }
            return Some(());
        }
        let load = |queue: QueueId| {
            let load = self.partitions_of(id).filter(|(_, partition)| partition.target == queue).count();
            (queue, load)
        };
        let open = self.target_queues(&stream, |phase| phase == QueuePhase::Open);
        let mut loads = BTreeMap::from_iter(open.into_iter().map(load));
        for id in &self.stranded(&stream) {
            let partition = self.partitions.get_mut(id)?;
            // The number of a queue can be a priority.
            let number = partition.target.queue;
            let (queue, load) = loads.iter_mut().min_by_key(|(queue, load)| (queue.queue != number, **load))?;
            *load = load.saturating_add(1);
            continue_in(partition, queue.clone());
        }
        if stream.comparing_since().is_some() {
            self.compare(id, entry.at);
        }
        Some(())
    }
}

/// Restarts a partition at its checkpoint, with another target queue.
fn continue_in(partition: &mut Partition, target: QueueId) {
    let retired = std::mem::replace(&mut partition.target, target);
    if let Some(checkpoint) = partition.checkpoint.take() {
        partition.start = StartPosition::Offset(checkpoint.source_next);
        if let QueuePhase::Ended(end) | QueuePhase::Retired(Some(end)) = &mut partition.queue.phase {
            end.begin = checkpoint.source_next;
        }
    }
    partition.source_incarnation = partition.source_incarnation.next();
    partition.target_incarnation = partition.target_incarnation.next();
    (partition.furthest_next, partition.group_offsets) = (0, Arc::default());
    partition.activations.clear();
    partition.fault.take_if(|raised| matches!(raised.fault, Fault::TargetLost { .. } | Fault::TargetTailGone { .. }));
    if let Some(overlap) = partition.extensions.overlap.as_mut().map(Arc::make_mut) {
        (overlap.target_end, overlap.copies_from) = (0, 0);
        overlap.spans.retain(|span| span.queue != retired);
    }
    partition.start_epoch();
    partition.read_again_if_due();
}
