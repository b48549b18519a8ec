//! Replaces the streams of a link whose checkpoints no longer describe its instances.
//!
//! ```text
//!   streams --reset--> pending --FollowTopic--> comparing --Compared--> streams that skip the overlap
//! ```
//!
//! Two standbys may hold the same message that their primary lacks. So when one begins to copy to the primary, the
//! others that have not done so yet are compared again. So are the links that would pass old messages on.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::{Entry, State, later};
use crate::checkpoint::Checkpoint;
use crate::fault::Fault;
use crate::ids::{StreamId, Timestamp};
use crate::link::{ComparedPartition, ComparedStream, Link, RecoveryCommand};
use crate::name::Name;
use crate::outcome::{Outcome, Refusal, SwitchRefusal};
use crate::overlap::Overlap;
use crate::partition::{Partition, PartitionId, RaisedFault};
use crate::shared_map::SharedMap;
use crate::stream::{DesiredState, Stream, StreamSpec};
use crate::topic::{Endpoint, QueueId};

impl State {
    pub(super) fn recover(&mut self, command: &RecoveryCommand, entry: Entry) -> Result<Outcome, Refusal> {
        match command {
            RecoveryCommand::NoteLoss { instance, streams } => self.note_loss(instance, streams, entry),
            RecoveryCommand::Refill { link } => self.refill(link, |_, _| false, entry)?,
            RecoveryCommand::RefillWithout { link, silent } => {
                let has_lost_master = |link: &&Link| silent.iter().any(|(at, _)| *at == link.primary);
                let drained_at = self.links.get(link).filter(has_lost_master).and_then(|link| self.drained_at(link));
                self.refill(link, |at, broker| !silent.contains(&(at.clone(), broker.to_owned())), entry)?;
                if let Some((link, drained_at)) = self.links.get_mut(link).zip(drained_at) {
                    give_up_drained(link, drained_at);
                }
            }
            RecoveryCommand::Replace { instance, by } => {
                return self.keeping_topics(entry, |state| state.replace_instance(instance, by, entry));
            }
            RecoveryCommand::Compare { stream } => self.compare(*stream, entry.at),
            RecoveryCommand::Compared { streams } => return Ok(self.take_comparison(streams, entry)),
        }
        Ok(Outcome::Done)
    }

    fn refill(&mut self, link: &Name, waits_for: impl Fn(&Name, &str) -> bool, entry: Entry) -> Result<(), Refusal> {
        let before = self.expect_refillable(link)?;
        let standby = before.standby().clone();
        let uncopied = (!entry.is_old()).then(|| self.uncopied_offsets(before));
        let is_kept = |stream: &&Stream| {
            let answers = |at| {
                let in_use = self.brokers_of_link(before, at);
                self.brokers_of_stream(stream, at).all(|broker| in_use.contains(broker) && waits_for(at, broker))
            };
            !entry.is_old() && self.watches_delayed(stream, &standby) && before.ends().into_iter().all(answers)
        };
        let streams = self.streams_of_link(link).filter(|stream| !is_kept(stream));
        let streams = Vec::from_iter(streams.map(|stream| stream.id));
        self.note_loss(&standby, &streams, entry);
        self.links.entry(link.clone()).and_modify(|link| {
            link.extensions.brokers.retain(|at, brokers| {
                brokers.retain(|broker| waits_for(at, broker));
                !brokers.is_empty()
            });
            link.extensions.refilled_at = (!entry.is_old()).then_some(entry.at);
            link.extensions.refilled_undecided = !entry.is_old() && link.undecided;
            link.extensions.uncopied_before_refill = uncopied.unwrap_or_default();
        });
        Ok(())
    }

    /// How far the queues of the primary were copied. A comparison cannot tell later messages from expired ones.
    fn uncopied_offsets(&self, link: &Link) -> SharedMap<(Endpoint, QueueId), i64> {
        let mut all =
            if is_refilling(link) { link.extensions.uncopied_before_refill.clone() } else { SharedMap::default() };
        for stream in self.selected_streams_from(link, &link.primary) {
            for (id, partition) in self.partitions_of(stream.id) {
                let Some(Checkpoint { source_next, .. }) = &partition.checkpoint else { continue };
                let queue = (stream.spec.source.clone(), partition.source(id).queue_id());
                let first = *all.get(&queue).map_or(source_next, |other| other.min(source_next));
                all.insert(queue, first);
            }
        }
        all
    }

    /// The link, if its streams may be replaced.
    pub fn expect_refillable(&self, name: &Name) -> Result<&Link, Refusal> {
        let link = self.links.get(name).ok_or_else(|| Refusal::NoSuchLink(name.clone()))?;
        let why = match () {
            () if link.extensions.is_spare => SwitchRefusal::Spare,
            () if link.is_moving() => SwitchRefusal::InProgress,
            () if self.any_is_moving(&self.stale_streams(link.standby(), self.streams_of_link(name))) => {
                SwitchRefusal::OtherInProgress
            }
            () => return Ok(link),
        };
        Err(Refusal::CannotSwitch { link: name.clone(), why })
    }

    /// Time up to which a switchover has brought the standby's messages to the primary. A later failover, also of
    /// another link, can lead to a primary that never got them.
    #[must_use]
    pub fn drained_at(&self, link: &Link) -> Option<Timestamp> {
        link.extensions.moved_at.filter(|moved_at| self.last_failover(link) < Some(*moved_at))
    }

    /// Time of the last failover among a link and those that are connected to it.
    #[must_use]
    pub fn last_failover(&self, link: &Link) -> Option<Timestamp> {
        let latest = self.links.values().filter_map(|any| any.extensions.lost_at).max();
        // Finding connected links takes a look at each topic.
        if latest == link.extensions.lost_at {
            return latest;
        }
        self.connected_links(link).into_iter().filter_map(|any| any.extensions.lost_at).max()
    }

    /// True if some topics of a link are not copied until they are compared.
    #[must_use]
    pub fn is_comparing(&self, link: &Link) -> bool {
        let waits = |stream: &Stream| {
            stream.comparing_since().is_some() && stream.is_of_link(&link.spec.name) && link.spec.selects_stream(stream)
        };
        self.pending_topics(link).next().is_some() || self.streams.values().any(waits)
    }

    /// Brokers that have a link's topics at one of its instances. A broker whose queues have ended or are retired may
    /// be gone for good.
    #[must_use]
    pub fn brokers_of_link<'a>(&'a self, link: &'a Link, at: &'a Name) -> BTreeSet<&'a str> {
        let mut brokers =
            BTreeSet::from_iter(link.extensions.brokers.get(at).into_iter().flatten().map(String::as_str));
        let streams = link.ends().into_iter().flat_map(|from| self.selected_streams_from(link, from));
        brokers.extend(streams.flat_map(|stream| self.brokers_of_stream(stream, at)));
        brokers
    }

    fn brokers_of_stream<'a>(&'a self, stream: &Stream, at: &Name) -> impl Iterator<Item = &'a str> + use<'a> {
        let is_source = stream.spec.source.instance == *at;
        let retired = if is_source || self.needs_conversion() { BTreeSet::new() } else { self.retired_targets(stream) };
        let used = self.partitions_of(stream.id).filter(move |(_, partition)| {
            if is_source { !partition.queue.phase.is_over() } else { !retired.contains(&partition.target) }
        });
        used.map(move |(id, partition)| if is_source { partition.source_broker(id) } else { &partition.target.broker })
    }

    /// All streams that share a topic at an instance with one that has found a loss there.
    fn stale_streams<'a>(&self, at: &Name, reported: impl Iterator<Item = &'a Stream>) -> Vec<&Stream> {
        let reported = reported.filter(|stream| self.link_of_stream(stream).is_some_and(|link| link.may_fill(at)));
        let topics = BTreeSet::from_iter(
            reported.flat_map(|stream| [&stream.spec.source, &stream.spec.target]).filter(|end| end.instance == *at),
        );
        topics.into_iter().flat_map(|topic| self.streams_using(topic)).collect()
    }

    /// True if a stream would show the loss of delayed messages that a failover has delivered in an instance's place.
    fn watches_delayed(&self, stream: &Stream, at: &Name) -> bool {
        let is_sound = |part: &Partition| part.fault.is_none() && !part.queue.phase.is_over() && !part.is_restarted();
        stream.keeps_delayed_of(at)
            && self.link_of_stream(stream).is_some_and(|link| {
                link.spec.selects_stream(stream) && Some(stream.created_at) < link.extensions.lost_at
            })
            && self.partitions_of(stream.id).all(|(_, partition)| is_sound(partition))
    }

    /// True if an instance still has those messages, so that it will deliver them itself.
    fn has_kept_delayed(&self, at: &Name, stale: &[&Stream]) -> bool {
        let streams = self.streams.values().filter(|stream| stream.keeps_delayed_of(at));
        !stale.iter().any(|stream| stream.keeps_delayed_of(at))
            && streams.map(|stream| self.watches_delayed(stream, at)).min() == Some(true)
    }

    fn any_is_moving(&self, streams: &[&Stream]) -> bool {
        streams.iter().filter_map(|stream| self.link_of_stream(stream)).any(Link::is_moving)
    }

    /// Resets these topics in all links of the instance. Links that move producers need their streams, so the loss has
    /// to be reported again afterwards.
    pub(super) fn note_loss(&mut self, at: &Name, streams: &[StreamId], entry: Entry) {
        let before = self.clone();
        let mut stale = before.stale_streams(at, streams.iter().filter_map(|id| before.stream_by_id(*id)));
        // After a failover, any stream may have left out a delayed message that the instance was to deliver itself.
        let delayed = stale.iter().filter(|stream| !entry.is_old() && stream.keeps_delayed_of(at));
        let mut links = delayed.filter_map(|stream| before.link_of_stream(stream));
        if let Some(link) = links.find(|link| link.extensions.lost_at.is_some()) {
            stale = before.stale_streams(at, stale.into_iter().chain(before.streams_of_link(&link.spec.name)));
        }
        if before.any_is_moving(&stale) {
            return;
        }
        let has_kept_delayed = !entry.is_old() && before.has_kept_delayed(at, &stale);
        for link in before.links.values().filter(|link| stale.iter().any(|stream| stream.is_of_link(&link.spec.name))) {
            let (own, mut link) = (stale.iter().filter(|stream| stream.is_of_link(&link.spec.name)), link.clone());
            if !entry.is_old() {
                link.extensions.written_before_refill = before.offsets_to_keep(&link, at, &stale);
            }
            own.for_each(|stream| self.reset_stream(&mut link, stream));
            link.extensions.reset_at = Some(entry.at);
            // Groups that have stayed at a standby go on there. The sync notices those whose offsets are lost.
            if entry.is_old() || !(link.is_closed(at) && link.copies_both_ways()) {
                expect_gaps(&mut link, at, entry);
            }
            // A backup may be from a time at which the topics were open.
            close_again(&mut link, at, entry);
            self.keep_changed(link, entry);
            self.instances.entry(at.clone()).and_modify(|instance| instance.note_loss(entry.at, has_kept_delayed));
        }
    }

    /// Removes all streams of a link, and notes their topics in it.
    pub(super) fn reset_link(&mut self, link: &mut Link, entry: Entry) {
        for stream in Vec::from_iter(self.streams_of_link(&link.spec.name).cloned()) {
            self.reset_stream(link, &stream);
        }
        link.extensions.reset_at = Some(entry.at);
    }

    pub(super) fn reset_stream(&mut self, link: &mut Link, stream: &Stream) {
        if let Some(member) = stream.link.as_ref().filter(|_| !stream.keeps_delayed() && !stream.extensions.is_deleted)
        {
            link.extensions.pending.insert(member.topic.clone(), ());
            for at in [&stream.spec.source.instance, &stream.spec.target.instance]
                .into_iter()
                .filter(|_| link.spec.selects(&member.topic))
            {
                link.extensions
                    .brokers
                    .entry(at.clone())
                    .or_default()
                    .extend(self.brokers_of_stream(stream, at).map(str::to_owned));
            }
        }
        self.leave_letters(link, &stream.spec.name);
        let _removed = self.remove_stream(&stream.spec.name);
    }

    pub(super) fn keep_changed(&mut self, link: Link, entry: Entry) {
        let now = later(link.changed_at, entry.at);
        self.keep_link(link, now);
    }

    /// Stops a stream and its opposite until they are compared.
    pub(super) fn compare(&mut self, id: StreamId, since: Timestamp) {
        let Some(stream) = self.stream_by_id(id).filter(|stream| stream.link.is_some() && !stream.keeps_delayed())
        else {
            return;
        };
        let pair = [Some(stream), self.opposite_of(stream)].map(|stream| stream.map(|stream| stream.spec.name.clone()));
        for name in pair.iter().flatten() {
            let Some(stream) = self.streams.get_mut(name) else { continue };
            let next = stream.comparing_since().map(|before| Timestamp(before.0.saturating_add(1)));
            stream.extensions.comparing_since = next.max(Some(since));
        }
    }

    /// Called when a stream begins to copy messages that other instances may hold, and have not passed on.
    pub(super) fn compare_beside(&mut self, id: StreamId, at: Timestamp) {
        let Some((stream, own)) = self.stream_by_id(id).and_then(|stream| Some((stream, self.link_of_stream(stream)?)))
        else {
            return;
        };
        let may_hold = |other: &&Stream| {
            self.link_of_stream(other).is_some_and(|link| {
                let holds_back = other.spec.target == stream.spec.target
                    && (other.desired != DesiredState::Running || self.starts_after_given_up(other));
                let keeps_own = link.extensions.compares_topics && !link.copies_both_ways();
                link.id != own.id
                    && link.extensions.reset_at.or(own.extensions.reset_at).is_some()
                    && (other.comparing_since().is_some() || holds_back || keeps_own)
            })
        };
        // A failover can stop a stream that has gone back for lost copies.
        let is_to_primary = !own.may_fill(&stream.spec.target.instance);
        let others = self.streams_using(&stream.spec.target).into_iter().filter(may_hold);
        for other in Vec::from_iter(others.map(|other| other.id)) {
            self.compare(other, at);
        }
        if self.partitions_of(id).any(|(_, part)| part.lacking() > 0 || is_to_primary && part.rewinds > 0) {
            self.compare_onward(id, at);
        }
    }

    /// Called when a stream brings old messages. Its target may have passed them on to other links before it lost them.
    fn compare_onward(&mut self, id: StreamId, at: Timestamp) {
        let Some(stream) = self.stream_by_id(id).filter(|_| !self.needs_conversion()) else { return };
        let leads_on = |other: &&Stream| {
            other.spec.target != stream.spec.source
                && other.comparing_since().is_none()
                && self.link_of_stream(other).is_some_and(|link| link.spec.selects_stream(other))
        };
        let onward = self.streams_reading(&stream.spec.target).into_iter().filter(leads_on);
        for other in Vec::from_iter(onward.map(|other| other.id)) {
            self.compare(other, at);
        }
    }

    /// After a rewind, a standby may also lack messages that the partition has left out because they were there.
    pub(super) fn compare_after_rewind(&mut self, id: &PartitionId, entry: Entry) {
        let Some((stream, link)) =
            self.stream_by_id(id.stream).and_then(|stream| Some((stream, self.link_of_stream(stream)?)))
        else {
            return;
        };
        let has_left_out = link.copies_both_ways() || link.extensions.reset_at.is_some();
        if !self.has_lone_links() && has_left_out && link.is_closed(&stream.spec.target.instance) && !link.is_moving() {
            self.compare(id.stream, entry.at);
        } else if !entry.is_old() && !link.may_fill(&stream.spec.target.instance) {
            if !self.compare_if_fed(id.stream, |spec| &spec.target, entry.at) {
                self.compare_onward(id.stream, entry.at);
            }
            self.partitions.get_mut(id).and_then(|partition| stop_if_twins_lost(partition, entry.at));
        } else if !entry.is_old() && link.is_moving() {
            // New copies would hide the loss from the refill that follows the move.
            self.partitions.get_mut(id).and_then(|partition| stop_if_twins_lost(partition, entry.at));
        }
    }

    /// True if lost messages can return to a topic: it is at a standby, or a stream has gone back to copy them again.
    pub(super) fn gets_back(&self, topic: &Endpoint) -> bool {
        let mut writers = self.streams_using(topic).into_iter().filter(|stream| stream.spec.target == *topic);
        self.is_at_standby(topic)
            || writers.any(|stream| self.partitions_of(stream.id).any(|(_, partition)| partition.rewinds > 0))
    }

    /// Compares a stream if another link writes to one of its ends, and so can bring what that lacks. True if it does.
    pub(super) fn compare_if_fed(&mut self, id: StreamId, end: fn(&StreamSpec) -> &Endpoint, at: Timestamp) -> bool {
        let is_fed = !self.needs_conversion()
            && self.stream_by_id(id).is_some_and(|Stream { spec, .. }| {
                let mut others = self.streams_using(end(spec)).into_iter().filter(|other| other.link.is_some());
                others.any(|other| ![&spec.source, &spec.target].contains(&&other.spec.source))
            });
        if is_fed {
            self.compare(id, at);
        }
        is_fed
    }

    fn take_comparison(&mut self, compared: &[ComparedStream], entry: Entry) -> Outcome {
        let is_current = |one: &ComparedStream| {
            self.stream_by_id(one.stream).is_some_and(|stream| {
                let open = self.partitions_of(stream.id).filter(|(_, partition)| !partition.queue.phase.is_over());
                stream.comparing_since() == Some(one.since)
                    && open.map(|(id, _)| id).eq(one.partitions.iter().map(|found| &found.partition))
                    && self
                        .opposite_of(stream)
                        .is_none_or(|opposite| compared.iter().any(|other| other.stream == opposite.id))
            })
        };
        if !compared.iter().all(is_current) {
            return Outcome::Recorded { refused: compared.len() };
        }
        for ComparedStream { stream: id, partitions, .. } in compared {
            let Some(mut stream) = self.stream_by_id(*id).cloned() else { continue };
            partitions.iter().for_each(|found| self.take_overlap(&stream, found, entry.at));
            self.restore_group_offsets(&stream, compared);
            if stream.desired == DesiredState::Running
                && self.partitions_of(*id).any(|(_, partition)| partition.lacking() > 0)
            {
                self.compare_beside(*id, entry.at);
            }
            stream.extensions.comparing_since = None;
            stream.restart_partitions();
            self.streams.insert(stream.spec.name.clone(), stream.clone());
            if let Some(member) = &stream.link {
                self.end_comparison(&member.link);
            }
        }
        Outcome::Recorded { refused: 0 }
    }

    /// Drops what a link has kept for its new streams, once none of them waits.
    pub(super) fn end_comparison(&mut self, name: &Name) {
        let is_over =
            |link: &Link| (keeps_old_offsets(link) || !link.extensions.brokers.is_empty()) && !self.is_comparing(link);
        if self.links.get(name).is_some_and(is_over) {
            self.links.entry(name.clone()).and_modify(|link| {
                link.extensions.brokers.clear();
                link.extensions.written_before_refill.clear();
                link.extensions.uncopied_before_refill.clear();
            });
        }
    }

    fn take_overlap(
        &mut self,
        stream: &Stream,
        ComparedPartition { partition, overlap, fingerprint }: &ComparedPartition,
        at: Timestamp,
    ) {
        let Some(partition) = self.partitions.get_mut(partition) else { return };
        if partition.checkpoint.is_none() {
            partition.advance(&Checkpoint {
                epoch: partition.epoch,
                rule_version: stream.rule_version,
                source_next: overlap.compared.start,
                target_next: overlap.target_end,
                source_incarnation: partition.source_incarnation,
                target_incarnation: partition.target_incarnation,
                fingerprint: *fingerprint,
                last_copy: None,
            });
        }
        partition.extensions.overlap = Some(Arc::new(Overlap { at, ..overlap.clone() }));
    }

    /// The overlap for a new source queue of a stream, if its link compared that queue before it copied back.
    pub(super) fn overlap_from_opposite(&self, stream: StreamId, queue: &QueueId) -> Option<Arc<Overlap>> {
        let opposite = self.opposite_of(self.stream_by_id(stream)?)?;
        let (mut end, mut spans) = (None, Vec::new());
        for (id, partition) in self.partitions_of(opposite.id) {
            let Some(overlap) = partition.overlap() else { continue };
            end = end.max((partition.target == *queue).then_some(overlap.target_end));
            let here = overlap.spans.iter().filter(|span| span.queue == *queue);
            spans.extend(here.map(|span| span.reversed(partition.source(id).queue_id())));
        }
        let compared =
            0..end.or(spans.iter().map(|span| span.source.end).max().filter(|_| !self.needs_conversion()))?;
        Some(Arc::new(Overlap { held: vec![compared.clone()], compared, spans, ..Overlap::default() }))
    }
}

/// True if neither a loss nor a move has followed the refill that an operator asked for.
fn is_refilling(link: &Link) -> bool {
    let past = &link.extensions;
    link.is_refill_asked() && past.moved_at.max(past.lost_at) < past.refilled_at
}

/// True while a link holds offsets of the streams before a refill, which its comparison needs.
pub(super) fn keeps_old_offsets(link: &Link) -> bool {
    !link.extensions.written_before_refill.is_empty() || !link.extensions.uncopied_before_refill.is_empty()
}

/// A rewind does not bring back the messages that a comparison had found at the target.
fn stop_if_twins_lost(partition: &mut Partition, since: Timestamp) -> Option<()> {
    let below = partition.overlap()?.copies_from;
    if partition.checkpoint.as_ref()?.target_next < below {
        let fault = Fault::TargetLost { queue: partition.target.to_string(), below };
        partition.fault = Some(RaisedFault { fault, since });
    }
    Some(())
}

/// Has the topics of a standby closed that may have been a primary.
pub(super) fn close_again(link: &mut Link, at: &Name, entry: Entry) {
    if link.is_closed(at) && link.copies_both_ways() && link.operation.is_none() {
        link.operation = Some(super::operation::closing(link, entry));
    }
}

/// Lets a link copy in both directions without a move of its own.
pub(super) fn begin_way_back(link: &mut Link, entry: Entry) {
    if !entry.is_old() && !link.copies_both_ways() {
        // The offsets of a trial consumer at the standby would be synced to the primary.
        link.homes.values_mut().for_each(|home| *home = link.primary.clone());
    }
    link.both_ways_since.get_or_insert(entry.at);
}

/// Prepares a link for an instance that lacks messages and offsets in its pending topics.
pub(super) fn expect_gaps(link: &mut Link, at: &Name, entry: Entry) {
    if !link.may_fill(at) {
        // The middle of a chain. The link before it brings its offsets, and may lose its own source meanwhile.
        begin_way_back(link, entry);
        return;
    }
    let other = link.other_instance(at).clone();
    let homes = link.homes.iter_mut().filter(|(place, _)| link.extensions.pending.contains_key(&place.topic));
    homes.for_each(|(_, home)| *home = other.clone());
}

/// Keeps a comparison from bringing back what the last switchover has copied to a master that is gone. Later messages
/// of the standby may never have reached it.
fn give_up_drained(link: &mut Link, moved_at: Timestamp) {
    let (standby, past) = (link.standby().clone(), &mut link.extensions);
    for topic in past.pending.keys() {
        if past.given_up.get(topic).is_none_or(|(_, until)| *until < moved_at) {
            past.given_up.insert(topic.clone(), (standby.clone(), moved_at));
        }
    }
}
