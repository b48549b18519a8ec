//! Commands for the readers of buses: creation, ownership, progress, decisions and replays.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::bus::{
    BusRefusal, ClosedLetters, Decision, EventStreamSpec, Object, ObjectId, Offsets, OnLoss, Origin, Position,
    Progress, ReadOptions, Reader, ReaderExtensions, ReaderId, Replay, Report, RuleId, RuleSpec, Skip, SourceSpec,
};
use crate::error_code::ErrorCode;
use crate::ids::{Epoch, NodeId, Timestamp};
use crate::name::Name;
use crate::outcome::{Outcome, Refusal};
use crate::state::{Entry, State};
use crate::stream::{CLOCK_MARGIN_MILLISECONDS, DesiredState};
use crate::topic::{Endpoint, StartPosition};

/// Maximum number of ranges to skip. Beyond it the latest ones are dropped, so their events are delivered.
const MAXIMUM_SKIPS: usize = 1_024;

/// Number of times that a reader keeps in which its rule was disabled.
const MAXIMUM_DISABLED_TIMES: usize = 64;
/// End of such a time until the rule is enabled.
const NEVER: Timestamp = Timestamp(i64::MAX);

/// Ends of the queues of a topic, as a proposer found them.
#[derive(Clone, Copy)]
pub(super) struct Ends<'a> {
    pub(super) offsets: &'a Offsets,
    /// None for the topic that the settings name.
    pub(super) read_in: Option<&'a Endpoint>,
}

impl State {
    /// True if offsets of a topic mean the same to a reader.
    fn reads_in(&self, id: &ReaderId, topic: Option<&Endpoint>) -> bool {
        self.topic_read_by(id).is_none_or(|read| Some(read) == topic.or_else(|| self.catalog.topic_of(id)))
    }

    /// Creates the readers of an object that was stored, and restarts those that the change affects.
    pub(super) fn follow_change(&mut self, object: &Object, before: Option<&Object>, ends: Ends<'_>, entry: Entry) {
        match (object, before) {
            (Object::Rule(rule), Some(Object::Rule(before))) => self.follow_rule(rule, Some(before), ends, entry),
            (Object::Rule(rule), _) => self.follow_rule(rule, None, ends, entry),
            (Object::Source(source), Some(Object::Source(before))) => {
                self.follow_source(source, Some(before), ends, entry);
            }
            (Object::Source(source), _) => self.follow_source(source, None, ends, entry),
            (Object::Bus(bus), Some(Object::Bus(before)))
                if (bus.traces, &bus.extensions) == (before.traces, &before.extensions) => {}
            (Object::Stream(stream), Some(Object::Stream(before))) => {
                self.follow_stream(stream, Some(before), ends, entry)
            }
            (Object::Stream(stream), _) => self.follow_stream(stream, None, ends, entry),
            (other, Some(_)) => self.restart_users(&other.id(), entry),
            (_, None) => {}
        }
    }

    fn follow_rule(&mut self, rule: &RuleSpec, before: Option<&RuleSpec>, ends: Ends<'_>, entry: Entry) {
        for target in &rule.targets {
            let id = ReaderId::Target { rule: rule.id.clone(), target: target.id.clone() };
            let own_ends = if self.reads_in(&id, ends.read_in) { ends.offsets } else { &Offsets::new() };
            let keeps_times = !self.has_lone_links();
            let reader = self.readers.entry(id).or_insert_with(|| new_reader(StartPosition::Latest, ends, entry));
            let reader = Arc::make_mut(reader);
            if before.is_some_and(|before| before.pattern != rule.pattern || before.target(&target.id) != Some(target))
            {
                restart(reader, entry);
            }
            if keeps_times {
                note_enabled(&mut reader.extensions.disabled, rule.enabled, entry.at);
            }
            match (reader.disabled_at.take(), rule.enabled) {
                (None, true) => {}
                (Some(disabled_at), true) => {
                    let missed = disabled_at.into_iter().filter_map(|(queue, from)| {
                        let until = *own_ends.get(&queue)?;
                        (from < until).then_some(Skip { queue, offsets: from..until })
                    });
                    reader.skips.extend(missed);
                    reader.skips.truncate(MAXIMUM_SKIPS);
                    reader.revision = entry.index;
                }
                (disabled_at, false) => reader.disabled_at = Some(disabled_at.unwrap_or_else(|| own_ends.clone())),
            }
        }
    }

    fn follow_source(&mut self, source: &SourceSpec, before: Option<&SourceSpec>, ends: Ends<'_>, entry: Entry) {
        let id = ReaderId::Source(source.name.clone());
        let named_before = before.and_then(|before| before.origin.topic());
        let is_counterpart = named_before
            .and_then(|topic| self.link_of(topic))
            .is_some_and(|(_, other)| source.origin.topic() == Some(&other));
        let options = &source.extensions.options;
        let begin = || new_source(source.origin.start(), options, ends, entry);
        match (self.readers.get_mut(&id), before) {
            (Some(reader), Some(before)) if before.extensions.options.resets != options.resets => {
                reset(reader, begin());
            }
            (Some(reader), _) if is_counterpart => {
                let reader = Arc::make_mut(reader);
                reader.extensions.topic = reader.extensions.topic.take().or_else(|| named_before.cloned());
                restart(reader, entry);
            }
            (Some(_), Some(before)) if (&before.origin, &before.extensions) == (&source.origin, &source.extensions) => {
            }
            (Some(reader), Some(before)) if before.origin.shares_positions(&source.origin) => {
                restart(Arc::make_mut(reader), entry);
            }
            _ if source.origin.reads() => {
                self.readers.insert(id, begin());
            }
            _ => {}
        }
    }

    fn follow_stream(
        &mut self,
        stream: &EventStreamSpec,
        before: Option<&EventStreamSpec>,
        ends: Ends<'_>,
        entry: Entry,
    ) {
        let id = ReaderId::Stream(stream.name.clone());
        // "Latest" is the time of the first start. The topic of a webhook has requests that were accepted before.
        if before.is_some_and(|before| before.desired == DesiredState::Ready) && stream.own_bus().is_none() {
            self.readers.remove(&id);
        }
        let options = &stream.extensions.options;
        let begin = || new_source(stream.source.start(), options, ends, entry);
        let reader = self.readers.entry(id).or_insert_with(begin);
        if before.is_some_and(|before| before.extensions.options.resets != options.resets) {
            reset(reader, begin());
        }
        let reader = Arc::make_mut(reader);
        reader.disabled_at = (stream.desired != DesiredState::Running).then(Offsets::new);
        if before.is_some_and(|before| *stream != EventStreamSpec { about: stream.about.clone(), ..before.clone() }) {
            restart(reader, entry);
        }
    }

    /// Restarts the readers that need an object, directly or through others.
    fn restart_users(&mut self, changed: &ObjectId, entry: Entry) {
        let mut affected = BTreeSet::from([changed.clone()]);
        // A secret is needed by connections, and these by destinations.
        let connections = self.catalog.connections.values().map(|stored| Object::Connection(Arc::clone(&stored.spec)));
        let destinations =
            self.catalog.destinations.values().map(|stored| Object::Destination(Arc::clone(&stored.spec)));
        for object in connections.chain(destinations) {
            if object.needs().iter().any(|needed| affected.contains(needed)) {
                affected.insert(object.id());
            }
        }
        for (id, reader) in &mut self.readers {
            let is_affected = match id {
                ReaderId::Stream(name) => {
                    let stream = self.catalog.get(&ObjectId::Stream(name.clone()));
                    stream.is_some_and(|(stream, _)| stream.needs().iter().any(|needed| affected.contains(needed)))
                }
                ReaderId::Source(name) => self.catalog.sources.get(name).is_some_and(|source| {
                    matches!(&source.spec.origin, Origin::Kafka(kafka)
                        if affected.contains(&ObjectId::Connection(kafka.connection.clone())))
                }),
                ReaderId::Target { rule, target } => {
                    let target = self.catalog.rules.get(rule).and_then(|rule| rule.spec.target(target));
                    let needs = target.into_iter().flat_map(|target| target.needs());
                    needs.chain([ObjectId::Bus(rule.bus.clone())]).any(|needed| affected.contains(&needed))
                }
            };
            if is_affected {
                restart(Arc::make_mut(reader), entry);
            }
        }
    }

    pub(super) fn assign_reader(
        &mut self,
        id: &ReaderId,
        epoch: Epoch,
        node: NodeId,
        entry: Entry,
    ) -> Result<Outcome, Refusal> {
        if !self.nodes.contains_key(&node) {
            return Err(Refusal::NoSuchNode(node));
        }
        let reader = self.reader_in(id, epoch)?;
        (reader.owner, reader.epoch, reader.revoked) = (Some(node), Epoch(entry.index), false);
        Ok(Outcome::NewEpoch(reader.epoch))
    }

    pub(super) fn revoke_reader(&mut self, id: &ReaderId, epoch: Epoch) -> Result<Outcome, Refusal> {
        let reader = self.reader_in(id, epoch)?;
        reader.revoked = reader.owner.is_some();
        Ok(Outcome::Done)
    }

    /// Fences off the previous process of a node.
    pub(super) fn renew_readers(&mut self, node: NodeId, entry: Entry) {
        for reader in self.readers.values_mut().filter(|reader| reader.owner == Some(node)) {
            Arc::make_mut(reader).epoch = Epoch(entry.index);
        }
    }

    /// Moves the positions of readers to the new names of brokers. The new epoch rejects reports with the old ones.
    pub(super) fn rename_in_readers(&mut self, instance: &Name, renamed: &BTreeMap<&str, &str>, entry: Entry) {
        for (id, reader) in &mut self.readers {
            let topic = reader.extensions.topic.as_ref().or_else(|| self.catalog.topic_of(id));
            if topic.is_some_and(|topic| topic.instance == *instance) {
                let reader = Arc::make_mut(reader);
                reader.rename_brokers(renamed);
                reader.epoch = Epoch(entry.index);
            }
        }
    }

    pub(super) fn record_readers(&mut self, node: NodeId, reports: &[Report], entry: Entry) -> Outcome {
        let (mut refused, has_extensions) = (0_usize, !self.has_lone_links());
        for report in reports {
            let owned = |reader: &&mut Arc<Reader>| reader.owner == Some(node) && reader.epoch == report.epoch;
            let Some(reader) = self.readers.get_mut(&report.reader).filter(owned).map(Arc::make_mut) else {
                refused = refused.saturating_add(1);
                continue;
            };
            // A position goes back when its queue was replaced. The offsets to skip then hold other events.
            let next = |progress: &Progress, queue: &str| progress.positions.get(queue).map(|position| position.next);
            reader.skips.retain(|skip| next(&report.progress, &skip.queue) >= next(&reader.progress, &skip.queue));
            if entry.version >= OnLoss::SINCE {
                // The new queue may be as long as the old one.
                let stays = |queue: &str| report.progress.positions.get(queue) == reader.progress.positions.get(queue);
                reader.skips.retain(|skip| !skip.is_replacement() || stays(&skip.queue));
            }
            let goes_back = |queue: &String| next(&report.progress, queue) < next(&reader.progress, queue);
            if let Some(moved) = reader.extensions.moved.as_mut().filter(|moved| moved.copies.keys().any(goes_back)) {
                Arc::make_mut(moved).copies.retain(|queue, _| !goes_back(queue));
            }
            let before = std::mem::replace(&mut reader.progress, report.progress.clone()).counts;
            if has_extensions {
                let counts = &mut reader.progress.counts;
                // The run does not know of an event that an operator has just skipped.
                counts.dropped = counts.dropped.max(before.dropped);
                if counts.dropped > before.dropped || counts.missing > before.missing {
                    reader.extensions.lost_at = Some(entry.at);
                }
            }
            let Reader { progress, skips, replay, .. } = reader;
            progress.positions.retain(|lane, _| !Replay::is_over(lane, replay.as_ref()));
            skips.retain(|skip| {
                let is_passed = progress.positions.get(&skip.queue).is_some_and(|at| at.next >= skip.offsets.end);
                !is_passed && !Replay::is_over(&skip.queue, replay.as_ref())
            });
            let is_ahead = |at: &Skip| next(&report.progress, &at.queue) < Some(at.offsets.end);
            reader.extensions.given_up.retain(|skipped| is_ahead(&skipped.at));
            let mut stop = report.stop.clone().filter(|_| report.revision == reader.revision);
            reader.extensions.retrying =
                stop.take_if(|stop| has_extensions && stop.problem.code == ErrorCode::DeliveryFailed.number());
            reader.stop = stop.or(reader.stop.take());
            if report.releases {
                (reader.owner, reader.revoked) = (None, false);
            }
        }
        Outcome::Recorded { refused }
    }

    /// Checks whether a reader has stopped at these events, and changes nothing.
    ///
    /// # Errors
    /// The refusal that a decision would get.
    pub fn check_decision(&self, id: &ReaderId, at: &Skip) -> Result<(), Refusal> {
        let reader = self.readers.get(id).ok_or_else(|| BusRefusal::NoSuchReader(id.clone()))?;
        let is_there = reader.undecided().is_some_and(|stop| stop.at == *at);
        if is_there { Ok(()) } else { Err(BusRefusal::NotStopped(id.clone()).into()) }
    }

    /// The id of the undecided event, if a skip makes it a dead letter. A second skip drops it, so that a place which
    /// refuses it cannot hold the reader for ever.
    #[must_use]
    pub fn kept_when_skipped(&self, id: &ReaderId) -> Option<&str> {
        let reader = self.readers.get(id).filter(|_| !self.needs_conversion())?;
        let (stop, target) = reader.undecided().zip(self.catalog.target_of(id))?;
        let is_first = reader.extensions.given_up.iter().all(|skipped| skipped.at != stop.at);
        stop.event.as_deref().filter(|_| is_first && target.dead_letters.is_some())
    }

    pub(super) fn decide(
        &mut self,
        id: &ReaderId,
        at: &Skip,
        decision: Decision,
        entry: Entry,
    ) -> Result<Outcome, Refusal> {
        self.check_decision(id, at)?;
        let is_kept = decision == Decision::Skip && self.kept_when_skipped(id).is_some();
        let reader = self.reader_mut(id)?;
        if let Some(mut kept) = reader.undecided().filter(|_| is_kept).cloned() {
            // The cause of a retry is reported with the progress.
            if let (None, Some(problem)) = (&reader.stop, &reader.progress.problem) {
                kept.problem.why.clone_from(&problem.why);
            }
            reader.extensions.given_up.insert(0, kept);
            reader.extensions.given_up.truncate(MAXIMUM_SKIPS);
        } else if decision == Decision::Skip {
            reader.skips.insert(0, at.clone());
            reader.skips.truncate(MAXIMUM_SKIPS);
            let skipped = at.offsets.end.abs_diff(at.offsets.start);
            let counts = &mut reader.progress.counts;
            counts.dropped = counts.dropped.saturating_add(skipped);
        }
        restart(reader, entry);
        Ok(Outcome::Done)
    }

    /// Checks whether a replay can begin at these rules, and changes nothing.
    ///
    /// # Errors
    /// The refusal that the command would get.
    pub fn check_replay(&self, rules: &[RuleId]) -> Result<(), Refusal> {
        for id in rules {
            let rule = self.catalog.rules.get(id).ok_or_else(|| BusRefusal::Missing(ObjectId::Rule(id.clone())))?;
            if !rule.spec.enabled {
                return Err(BusRefusal::Disabled(id.clone()).into());
            }
        }
        let busy = self.readers.iter().find(|(id, reader)| is_of(id, rules) && reader.replay_left() > Some(0));
        busy.map_or(Ok(()), |(id, _)| Err(BusRefusal::Replaying(id.clone()).into()))
    }

    pub(super) fn set_replay(
        &mut self,
        rules: &[RuleId],
        replay: Option<&Replay>,
        read_in: Option<&Endpoint>,
        entry: Entry,
    ) -> Result<Outcome, Refusal> {
        if replay.is_some() {
            self.check_replay(rules)?;
            if let Some(id) = self.readers.keys().find(|id| is_of(id, rules) && !self.reads_in(id, read_in)) {
                return Err(BusRefusal::Moving(id.clone()).into());
            }
        }
        let replay = replay.map(|replay| Replay { number: entry.index, ..replay.clone() });
        for (_, reader) in self.readers.iter_mut().filter(|(id, reader)| is_of(id, rules) && reader.replay != replay) {
            let reader = Arc::make_mut(reader);
            reader.replay.clone_from(&replay);
            reader.stop.take_if(|stop| Replay::is_over(&stop.at.queue, replay.as_ref()));
            reader.revision = entry.index;
        }
        Ok(Outcome::Changed(entry.index))
    }

    pub(super) fn lock_dead_letters(
        &mut self,
        id: &ReaderId,
        until: Timestamp,
        entry: Entry,
    ) -> Result<Outcome, Refusal> {
        let locked_until = &mut self.reader_mut(id)?.extensions.letters_locked_until;
        if *locked_until > entry.at {
            return Err(BusRefusal::LettersLocked(id.clone()).into());
        }
        *locked_until = until;
        Ok(Outcome::Done)
    }

    pub(super) fn close_dead_letters(
        &mut self,
        id: &ReaderId,
        locked_until: Timestamp,
        closed: &ClosedLetters,
    ) -> Result<Outcome, Refusal> {
        let Reader { extensions, progress, .. } = self.reader_mut(id)?;
        let letters = Arc::make_mut(&mut extensions.closed_letters);
        letters.add(closed);
        // A node that dies has written dead letters that nobody has counted. They must not hide later ones.
        letters.count = letters.count.min(progress.counts.dead_letters);
        if extensions.letters_locked_until == locked_until {
            extensions.letters_locked_until = Timestamp::default();
        }
        Ok(Outcome::Done)
    }

    fn reader_mut(&mut self, id: &ReaderId) -> Result<&mut Reader, BusRefusal> {
        self.readers.get_mut(id).map(Arc::make_mut).ok_or_else(|| BusRefusal::NoSuchReader(id.clone()))
    }

    pub(super) fn reader_in(&mut self, id: &ReaderId, epoch: Epoch) -> Result<&mut Reader, Refusal> {
        let reader = self.readers.get_mut(id).ok_or_else(|| BusRefusal::NoSuchReader(id.clone()))?;
        if reader.epoch != epoch {
            return Err(Refusal::StaleEpoch { proposed: epoch, current: reader.epoch });
        }
        Ok(Arc::make_mut(reader))
    }
}

fn is_of(reader: &ReaderId, rules: &[RuleId]) -> bool {
    matches!(reader, ReaderId::Target { rule, .. } if rules.contains(rule))
}

/// A stopped reader tries again, because the change may have removed the cause.
fn restart(reader: &mut Reader, entry: Entry) {
    (reader.revision, reader.stop, reader.extensions.retrying) = (entry.index, None, None);
}

impl Reader {
    /// True if it began at `latest` when it was created. `from` is then a time of the cluster's clock, with a margin.
    #[must_use]
    pub fn begins_at_creation(&self) -> bool {
        self.from.0 == self.created_at.0.saturating_sub(CLOCK_MARGIN_MILLISECONDS)
    }
}

fn new_reader(start: StartPosition, ends: Ends<'_>, entry: Entry) -> Arc<Reader> {
    let (from, positions) = match start {
        StartPosition::Latest => (entry.at.0.saturating_sub(CLOCK_MARGIN_MILLISECONDS), positions_at(ends.offsets)),
        StartPosition::Timestamp(at) => (at, [].into()),
        StartPosition::Earliest | StartPosition::Offset(_) => (0, [].into()),
    };
    Arc::new(Reader {
        owner: None,
        epoch: Epoch(entry.index),
        revoked: false,
        revision: entry.index,
        created_at: entry.at,
        from: Timestamp(from),
        progress: Progress { positions, ..Progress::default() },
        stop: None,
        skips: Vec::new(),
        disabled_at: None,
        replay: None,
        extensions: ReaderExtensions { topic: ends.read_in.cloned(), ..ReaderExtensions::default() },
    })
}

/// With a consumer group, `ends` has the offsets of that group.
fn new_source(start: StartPosition, options: &ReadOptions, ends: Ends<'_>, entry: Entry) -> Arc<Reader> {
    let mut reader = new_reader(start, ends, entry);
    if options.group.is_some() {
        Arc::make_mut(&mut reader).progress.positions = positions_at(ends.offsets);
    }
    reader
}

/// Replaces a reader, and keeps its totals and dead letters. The new epoch rejects reports with the old positions.
fn reset(reader: &mut Arc<Reader>, new: Arc<Reader>) {
    let before = std::mem::replace(reader, new);
    let reader = Arc::make_mut(reader);
    (reader.created_at, reader.progress.counts) = (before.created_at, before.progress.counts);
    reader.extensions.closed_letters = Arc::clone(&before.extensions.closed_letters);
}

pub(super) fn positions_at(offsets: &Offsets) -> BTreeMap<String, Position> {
    offsets.iter().map(|(queue, offset)| (queue.clone(), Position::at(*offset))).collect()
}

fn note_enabled(disabled: &mut Vec<std::ops::Range<Timestamp>>, is_enabled: bool, now: Timestamp) {
    match (disabled.last_mut().filter(|time| time.end == NEVER), is_enabled) {
        (Some(time), true) => time.end = now,
        (None, false) => disabled.push(now..NEVER),
        _ => {}
    }
    disabled.drain(..disabled.len().saturating_sub(MAXIMUM_DISABLED_TIMES));
}
