//! Commands for switchover and failover. [`crate::operation`] describes the steps.

use std::collections::BTreeSet;

use super::{Entry, State, later};
use crate::command::OffsetRange;
use crate::ids::{LinkId, Timestamp};
use crate::link::{Direction, FoundTopic, Link};
use crate::name::Name;
use crate::operation::{MAXIMUM_WAIT_TEXT, Operation, OperationKind, OperationStep};
use crate::outcome::{Outcome, Refusal, SwitchRefusal};
use crate::stream::{DesiredState, Stream};

impl State {
    /// Streams of a link that copy from one of its instances.
    pub fn streams_from<'a>(&'a self, link: &'a Name, instance: &'a Name) -> impl Iterator<Item = &'a Stream> {
        self.streams_of_link(link).filter(move |stream| stream.spec.source.instance == *instance)
    }

    /// Of these, the streams whose topics are selected, without those for delayed messages.
    pub fn selected_streams_from<'a>(&'a self, link: &'a Link, instance: &'a Name) -> impl Iterator<Item = &'a Stream> {
        let streams = self.streams_from(&link.spec.name, instance);
        streams.filter(|stream| link.spec.selects_stream(stream) && !stream.keeps_delayed())
    }

    /// Topics of a link that have to be copied back, but have no stream for that yet.
    #[must_use]
    pub fn topics_without_reverse_stream(&self, link: &Link) -> Vec<FoundTopic> {
        if link.both_ways_since.is_none() && !(link.copies_both_ways() && link.extensions.reset_at.is_some()) {
            return Vec::new();
        }
        let back = self.selected_streams_from(link, &link.spec.target);
        let back: BTreeSet<&str> = back.map(|stream| stream.spec.source.topic.as_str()).collect();
        let there = self.selected_streams_from(link, &link.spec.source);
        let lacks = there.filter(|stream| !back.contains(stream.spec.target.topic.as_str()));
        let reversed = lacks.filter_map(|stream| {
            let topic = stream.link.as_ref()?.topic.clone();
            Some(FoundTopic { topic, source: stream.spec.target.clone(), target: stream.spec.source.clone() })
        });
        reversed.collect()
    }

    /// The link, if `to` can become its primary.
    pub fn expect_switchable(&self, name: &Name, kind: OperationKind, to: &Name) -> Result<&Link, Refusal> {
        let link = self.links.get(name).ok_or_else(|| Refusal::NoSuchLink(name.clone()))?;
        if !link.has(to) {
            return Err(Refusal::NoSuchInstance(to.clone()));
        }
        let is_failover = kind == OperationKind::Failover;
        let why = match () {
            () if link.spec.direction == Direction::TwoWay => SwitchRefusal::TwoWay,
            () if link.extensions.is_spare => SwitchRefusal::Spare,
            // A failover may replace a switchover that can no longer complete.
            () if link.operation.is_some() && !is_failover => SwitchRefusal::InProgress,
            () if link.primary == *to => SwitchRefusal::AlreadyPrimary,
            () if link.desired != DesiredState::Running && !is_failover => SwitchRefusal::Paused,
            () if self.streams_of_link(name).next().is_none() && link.extensions.pending.is_empty() => {
                SwitchRefusal::NoTopics
            }
            () => match self.move_obstacle(link, kind) {
                Some(why) => why,
                None => return Ok(link),
            },
        };
        Err(Refusal::CannotSwitch { link: name.clone(), why })
    }

    pub(super) fn begin_operation(
        &mut self,
        name: &Name,
        (kind, to): (OperationKind, &Name),
        (route_seconds, lost_seconds): (u32, Option<u64>),
        fenced: &BTreeSet<String>,
        entry: Entry,
    ) -> Result<Outcome, Refusal> {
        let mut link = self.expect_switchable(name, kind, to)?.clone();
        if kind == OperationKind::Switchover && !fenced.is_empty() {
            // An earlier fence may still stand at a broker that was away.
            let earlier = link.fences.remove(&link.primary).filter(|_| !entry.is_old()).unwrap_or_default();
            link.fences.insert(link.primary.clone(), fenced | &earlier);
        }
        self.switch(&link, (kind, to), (route_seconds, lost_seconds), entry)
    }

    fn switch(
        &mut self,
        before: &Link,
        (kind, to): (OperationKind, &Name),
        (route_seconds, lost_seconds): (u32, Option<u64>),
        entry: Entry,
    ) -> Result<Outcome, Refusal> {
        let step = match kind {
            OperationKind::Switchover => OperationStep::Closing,
            OperationKind::Failover => OperationStep::Opening,
        };
        let since = next_step(before, entry);
        let to = to.clone();
        let (began, waits_for) = (since, None);
        let operation = Operation { kind, to: to.clone(), step, began, since, route_seconds, lost_seconds, waits_for };
        let mut link = Link { operation: Some(operation), ..before.clone() };
        (link.extensions.deadline_seconds, link.extensions.unfinished, link.extensions.unopened) = (None, None, None);
        if !entry.is_old() {
            link.record_move(&before.primary, since);
        }
        if kind == OperationKind::Failover {
            if !self.has_lone_links() {
                for broker in self.brokers_of_followers(before).into_iter().filter(|_| !entry.is_old()) {
                    link.extensions.brokers.entry(before.primary.clone()).or_default().insert(broker);
                }
                self.lead(before, &before.primary, kind, entry);
                link.extensions.lost_at = Some(since);
            }
            // Consumers have left the lost instance.
            link.homes.values_mut().for_each(|home| *home = to.clone());
            self.take_producers(&mut link, &to, since);
            // Messages that exist only at the lost instance are not copied before an operator decides. Pending
            // decisions about the new primary are obsolete.
            link.undecided = true;
            self.set_members(&link, |from| *from != to || before.undecided, entry)?;
        }
        Ok(self.keep_link(link, since))
    }

    /// Ignores reports that are not about the current step.
    pub(super) fn report_step(
        &mut self,
        id: LinkId,
        at_step: (OperationStep, Timestamp),
        waits_for: Option<&str>,
        entry: Entry,
    ) -> Outcome {
        let Some(link) = self.links.values_mut().find(|link| link.id == id) else { return Outcome::Done };
        let current = link.operation.as_mut().filter(|operation| (operation.step, operation.since) == at_step);
        let Some(operation) = current else { return Outcome::Done };
        if let Some(why) = waits_for {
            // The link's configuration is unchanged, so its version stays.
            operation.waits_for = Some(why.chars().take(MAXIMUM_WAIT_TEXT).collect());
            return Outcome::Done;
        }
        let mut link = link.clone();
        let now = next_step(&link, entry);
        let done = link.operation.take();
        if done.as_ref().is_some_and(|done| done.step == OperationStep::Delivering) {
            self.end_delivery(&mut link, entry);
        }
        if let Some(opened) = done.as_ref().filter(|operation| operation.step == OperationStep::Opening) {
            link.fences.remove(&opened.to);
            if let Some(record) = link.move_mut(opened.began).filter(|record| record.to == opened.to) {
                record.opened = Some(now);
            }
            // An aborted switchover opens the old primary, and has moved nothing.
            if opened.kind == OperationKind::Switchover && link.extensions.moved_at == Some(opened.since) {
                self.lead(&link, link.standby(), opened.kind, entry);
            }
        }
        let is_fenced = link.fences.contains_key(&link.primary);
        link.operation = done.and_then(|operation| {
            let step = match (operation.kind, operation.step) {
                (OperationKind::Switchover, OperationStep::Closing) if is_fenced => OperationStep::Fencing,
                (OperationKind::Switchover, OperationStep::Closing | OperationStep::Fencing) => OperationStep::Draining,
                (OperationKind::Switchover, OperationStep::Draining) => OperationStep::Opening,
                (OperationKind::Failover, OperationStep::Opening) if link.spec.delayed => OperationStep::Delivering,
                (OperationKind::Failover, OperationStep::Opening | OperationStep::Delivering) => OperationStep::Closing,
                _ => return None,
            };
            Some(Operation { step, since: now, waits_for: None, ..operation })
        });
        let opens = link.operation.as_ref().filter(|operation| operation.step == OperationStep::Opening);
        if let Some(to) = opens.map(|operation| operation.to.clone()) {
            self.take_producers(&mut link, &to, now);
        }
        self.keep_link(link, now)
    }

    /// Restarts the streams from the standby, which read at their start which delayed messages were delivered in its
    /// place.
    fn restart_streams_from_standby(&mut self, link: &Link) {
        let of_link = |stream: &&mut Stream| stream.is_of_link(&link.spec.name);
        for stream in self.streams.values_mut().filter(of_link) {
            if stream.spec.source.instance == *link.standby() {
                stream.restart_partitions();
            }
        }
    }

    pub(super) fn abort_operation(&mut self, name: &Name, entry: Entry) -> Result<Outcome, Refusal> {
        let link = self.links.get(name).ok_or_else(|| Refusal::NoSuchLink(name.clone()))?;
        let operation = link.abortable().map_err(|why| Refusal::CannotSwitch { link: name.clone(), why })?;
        let since = next_step(link, entry);
        let back = || Operation {
            to: link.primary.clone(),
            step: OperationStep::Opening,
            since,
            waits_for: None,
            ..operation.clone()
        };
        let is_delivering = operation.step == OperationStep::Delivering;
        let operation = match operation.kind {
            OperationKind::Switchover => Some(back()),
            // Delayed messages that were not delivered stay with the lost instance, which is closed when it is back.
            OperationKind::Failover => is_delivering.then(|| Operation {
                step: OperationStep::Closing,
                since,
                waits_for: None,
                ..operation.clone()
            }),
        };
        let mut link = Link { operation, ..link.clone() };
        if is_delivering {
            self.end_delivery(&mut link, entry);
        }
        Ok(self.keep_link(link, since))
    }

    fn end_delivery(&mut self, link: &mut Link, entry: Entry) {
        link.extensions.delivered_until = (!entry.is_old()).then_some(entry.at);
        self.restart_streams_from_standby(link);
    }

    /// The link's configuration is unchanged, so its version stays, and a saved plan remains valid.
    pub(super) fn copy_back(&mut self, name: &Name) -> Result<Outcome, Refusal> {
        let link = self.links.get_mut(name).ok_or_else(|| Refusal::NoSuchLink(name.clone()))?;
        if !link.copies_both_ways() {
            link.both_ways_since = Some(link.created_at);
        }
        Ok(Outcome::Done)
    }

    /// Like skipping a fault: copying continues after the ranges, without comparing the record before that position.
    pub(super) fn skip_uncopied(
        &mut self,
        (link, of): (&Name, &Name),
        stretches: &[OffsetRange],
        is_decided: bool,
        entry: Entry,
    ) -> Result<Outcome, Refusal> {
        let kept = self.links.get(link).ok_or_else(|| Refusal::NoSuchLink(link.clone()))?;
        // The request refers to an earlier failover.
        if kept.standby() != of {
            return Err(Refusal::PositionChanged(format!("link {link}")));
        }
        // Streams read at their start which delayed messages were delivered in place of the lost instance.
        let step = kept.operation.as_ref().map(|operation| operation.step);
        if is_decided && matches!(step, Some(OperationStep::Opening | OperationStep::Delivering)) {
            return Err(Refusal::CannotSwitch { link: link.clone(), why: SwitchRefusal::InProgress });
        }
        let fits = |OffsetRange { partition: id, from, to }: &&OffsetRange| {
            let of_link = |stream: &&Stream| stream.is_of_link(link);
            let stream = self.stream_by_id(id.stream).filter(of_link);
            let partition = self.partitions.get(id).filter(|partition| partition.fault.is_none());
            let checkpoint = partition.and_then(|partition| partition.checkpoint.as_ref());
            stream.is_some_and(|stream| stream.desired == DesiredState::Paused)
                && checkpoint.is_some_and(|checkpoint| checkpoint.source_next == *from && from < to)
        };
        if let Some(moved) = stretches.iter().find(|stretch| !fits(stretch)) {
            return Err(Refusal::PositionChanged(format!("partition {}", moved.partition)));
        }
        for OffsetRange { partition, to, .. } in stretches {
            let partition = self.partition_mut(partition)?;
            if let Some(checkpoint) = &mut partition.checkpoint {
                (checkpoint.source_next, checkpoint.fingerprint) = (*to, None);
            }
            partition.start_epoch();
        }
        if !stretches.is_empty() && !self.has_lone_links() {
            self.links
                .entry(link.clone())
                .and_modify(|link| _ = link.extensions.dropped_at.insert(of.clone(), entry.at));
        }
        let Some(link) = self.links.get(link).filter(|link| link.undecided && is_decided) else {
            return Ok(Outcome::Done);
        };
        let (link, now) = (Link { undecided: false, ..link.clone() }, later(link.changed_at, entry.at));
        self.set_members(&link, |from| from == link.standby(), entry)?;
        Ok(self.keep_link(link, now))
    }

    /// Makes an instance the primary. From then on, messages produced there are copied to the other one.
    fn take_producers(&self, link: &mut Link, to: &Name, now: Timestamp) {
        link.primary = to.clone();
        link.both_ways_since.get_or_insert(now);
        if !self.has_lone_links() {
            link.extensions.moved_at = Some(now);
        }
    }

    pub(super) fn report_progress(&mut self, id: LinkId, since: Timestamp, progress: &str) -> Outcome {
        let is_at_step = |link: &Link| link.operation.as_ref().is_some_and(|operation| operation.since == since);
        if let Some(link) = self.links.values_mut().find(|link| link.id == id && is_at_step(link)) {
            link.extensions.progress = Some(progress.chars().take(MAXIMUM_WAIT_TEXT).collect());
        }
        Outcome::Done
    }

    pub(super) fn keep_link(&mut self, mut link: Link, now: Timestamp) -> Outcome {
        link.extensions.progress = None;
        link.record_step(now);
        let step = |link: &Link| link.operation.as_ref().map(|operation| operation.since);
        if self.links.get(&link.spec.name).and_then(step) != step(&link) {
            link.extensions.stopping = None;
        }
        let version = link.version.saturating_add(1);
        self.links.insert(link.spec.name.clone(), Link { version, changed_at: now, ..link });
        Outcome::Changed(version)
    }
}

/// The last step of a failover, which closes the standby as soon as it answers.
pub(super) fn closing(link: &Link, entry: Entry) -> Operation {
    let (kind, step, since) = (OperationKind::Failover, OperationStep::Closing, next_step(link, entry));
    Operation {
        kind,
        to: link.primary.clone(),
        step,
        began: since,
        since,
        route_seconds: 0,
        lost_seconds: None,
        waits_for: None,
    }
}

/// Start time of the next step. Each step has a different one, so that a report cannot be matched to the wrong step.
fn next_step(link: &Link, entry: Entry) -> Timestamp {
    let after =
        link.operation.as_ref().map_or(link.changed_at, |operation| Timestamp(operation.since.0.saturating_add(1)));
    later(after.max(link.changed_at), entry.at)
}
