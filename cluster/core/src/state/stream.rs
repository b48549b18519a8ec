//! Commands for streams. A change of one stream never affects another.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::{Entry, State, expect_version, later};
use crate::command::{Command, ExpectedStream};
use crate::ids::{Generation, RuleVersion, StreamId, Timestamp};
use crate::name::Name;
use crate::outcome::{Limit, Outcome, Refusal, SwitchRefusal};
use crate::provenance::seal::SEALED_SINCE;
use crate::rules::{MAXIMUM_PAST_RULES, MAXIMUM_RULE_BYTES, PastRules};
use crate::stream::{DesiredState, LinkMember, QueueEnds, Stream, StreamSpec};

impl State {
    /// True if new copies get a seal.
    #[must_use]
    pub fn seals_copies(&self) -> bool {
        self.cluster_version >= SEALED_SINCE
    }

    pub(super) fn create_stream(&mut self, spec: StreamSpec, entry: Entry) -> Result<Outcome, Refusal> {
        self.begin_stream(spec, None, DesiredState::Running, entry)
    }

    pub(super) fn begin_stream(
        &mut self,
        spec: StreamSpec,
        link: Option<LinkMember>,
        desired: DesiredState,
        entry: Entry,
    ) -> Result<Outcome, Refusal> {
        if self.streams.contains_key(&spec.name) || self.catalog.streams.contains_key(&spec.name) {
            return Err(Refusal::StreamExists(spec.name));
        }
        self.check_stream(&spec)?;
        let id = StreamId(entry.index);
        let name = spec.name.clone();
        let replayed_of = spec.delivery.dead_letters.clone();
        let stream = Stream {
            id,
            spec,
            writes_closed_topics: link.is_some(),
            link,
            generation: Generation::default(),
            rule_version: RuleVersion::default(),
            past_rules: Vec::new(),
            lanes: Vec::new(),
            replayed: BTreeMap::new(),
            replayed_of,
            desired,
            version: entry.first_version(),
            run_version: entry.first_version(),
            created_at: entry.at,
            started_at: entry.at,
            changed_at: entry.at,
            extensions: Default::default(),
        };
        self.streams.insert(name, stream);
        Ok(Outcome::StreamCreated(id))
    }

    /// Only the first start decides where a stream begins.
    pub(super) fn begin_at_ends(
        &mut self,
        name: &Name,
        ends: &QueueEnds,
        begin: &Command,
        entry: Entry,
    ) -> Result<Outcome, Refusal> {
        let is_first = self.streams.get(name).is_none_or(|stream| stream.desired == DesiredState::Ready);
        let outcome = self.apply_command(begin, entry)?;
        if is_first && let Some(stream) = self.streams.get_mut(name) {
            stream.extensions.ends_at_start = Arc::new(ends.clone());
        }
        Ok(outcome)
    }

    /// Checks a stream's configuration against the rest of the state.
    fn check_stream(&self, spec: &StreamSpec) -> Result<(), Refusal> {
        if let Some(missing) = spec.instances().find(|instance| !self.instances.contains_key(*instance)) {
            return Err(Refusal::NoSuchInstance(missing.clone()));
        }
        let networks = [&spec.networks.source, &spec.networks.target].into_iter().flatten();
        if let Some(missing) = networks.into_iter().find(|network| !self.networks.contains_key(*network)) {
            return Err(Refusal::NoSuchNetwork(missing.clone()));
        }
        if spec.source == spec.target {
            return Err(Refusal::SameTopic);
        }
        if self.stream_names.rule_bytes(&self.streams).saturating_add(spec.text_bytes()) > MAXIMUM_RULE_BYTES {
            return Err(Refusal::LimitReached { what: Limit::RuleBytes, maximum: MAXIMUM_RULE_BYTES });
        }
        if let Some(twin) = self.duplicate_of(spec) {
            return Err(Refusal::DuplicateStream(twin.clone()));
        }
        Ok(())
    }

    /// Another stream between the same topics that certainly copies some of the same messages.
    #[must_use]
    pub fn duplicate_of(&self, spec: &StreamSpec) -> Option<&Name> {
        let others = self.streams_reading(&spec.source).into_iter().map(|other| &other.spec);
        let mut twins = others.filter(|other| other.name != spec.name && other.target == spec.target);
        twins.find(|other| other.surely_overlaps(spec)).map(|twin| &twin.name)
    }

    pub(super) fn put_stream(
        &mut self,
        spec: &StreamSpec,
        before: ExpectedStream,
        entry: Entry,
    ) -> Result<Outcome, Refusal> {
        let expected = match before {
            ExpectedStream::Missing(desired) => return self.begin_stream(spec.clone(), None, desired, entry),
            ExpectedStream::Version(expected) => expected,
        };
        let present = self.streams.get(&spec.name).ok_or_else(|| Refusal::NoSuchStream(spec.name.clone()))?;
        expect_version(expected, present.version)?;
        expect_no_link(present)?;
        present.spec.can_change_to(spec)?;
        self.change_stream(spec, entry)
    }

    /// Changes rules and options of an existing stream.
    pub(super) fn change_stream(&mut self, spec: &StreamSpec, entry: Entry) -> Result<Outcome, Refusal> {
        self.check_stream(spec)?;
        let Some(stream) = self.streams.get_mut(&spec.name) else {
            return Err(Refusal::NoSuchStream(spec.name.clone()));
        };
        if stream.spec == *spec {
            return Ok(Outcome::Changed(stream.version));
        }
        if stream.spec.rules != spec.rules {
            if stream.past_rules.len() >= MAXIMUM_PAST_RULES {
                stream.past_rules.remove(0);
            }
            let (version, rules) = (stream.rule_version, Arc::clone(&stream.spec.rules));
            stream.past_rules.push(PastRules { version, rules, replaced_at: later(stream.changed_at, entry.at) });
            stream.rule_version = version.next();
        }
        if let Some(topic) = &spec.delivery.dead_letters {
            stream.use_letter_topic(topic, entry);
        }
        // A change of descriptions or of the progress consumer group does not affect copying.
        let (about, consumer_group) = (Arc::clone(&stream.spec.about), stream.spec.consumer_group.clone());
        let is_about_copying = stream.spec != StreamSpec { about, consumer_group, ..spec.clone() };
        stream.spec = spec.clone();
        stream.version = stream.version.saturating_add(1);
        if is_about_copying {
            stream.run_version = stream.version;
        }
        stream.changed_at = later(stream.changed_at, entry.at);
        Ok(Outcome::Changed(stream.version))
    }

    pub(super) fn pause_stream(&mut self, name: &Name, at: Timestamp) -> Result<Outcome, Refusal> {
        self.set_desired(name, DesiredState::Paused, at)
    }

    /// Rejected while the messages that it would copy wait for a decision after a failover.
    pub(super) fn resume_stream(&mut self, name: &Name, at: Timestamp) -> Result<Outcome, Refusal> {
        let stream = self.streams.get(name);
        let member = stream.and_then(|stream| Some((stream, self.links.get(&stream.link.as_ref()?.link)?)));
        if let Some((_, link)) =
            member.filter(|(stream, link)| link.undecided && stream.spec.source.instance == *link.standby())
        {
            let (link, why) = (link.spec.name.clone(), SwitchRefusal::DecisionPending);
            return Err(Refusal::CannotSwitch { link, why });
        }
        self.set_desired(name, DesiredState::Running, at)
    }

    pub(super) fn set_desired(
        &mut self,
        name: &Name,
        desired: DesiredState,
        at: Timestamp,
    ) -> Result<Outcome, Refusal> {
        let stream = self.streams.get_mut(name).ok_or_else(|| Refusal::NoSuchStream(name.clone()))?;
        let desired = if stream.extensions.is_deleted { DesiredState::Paused } else { desired };
        let starts =
            stream.desired != desired && desired == DesiredState::Running && stream.comparing_since().is_none();
        if stream.desired != desired {
            stream.changed_at = later(stream.changed_at, at);
            if stream.desired == DesiredState::Ready {
                stream.started_at = stream.changed_at;
            }
            stream.desired = desired;
            stream.restart_partitions();
        }
        let (id, version) = (stream.id, stream.version);
        if starts {
            self.compare_beside(id, at);
        }
        Ok(Outcome::Changed(version))
    }

    pub(super) fn delete_stream(&mut self, name: &Name) -> Result<Outcome, Refusal> {
        if let Some(stream) = self.streams.get(name).filter(|stream| self.is_selected(stream)) {
            expect_no_link(stream)?;
        }
        self.remove_stream(name)
    }

    /// Returns true if a link would create the stream again.
    fn is_selected(&self, stream: &Stream) -> bool {
        let link = self.link_of_stream(stream);
        link.is_some_and(|link| link.spec.selects_stream(stream))
    }

    pub(super) fn remove_stream(&mut self, name: &Name) -> Result<Outcome, Refusal> {
        let stream = self.streams.remove(name).ok_or_else(|| Refusal::NoSuchStream(name.clone()))?;
        for id in self.partition_ids(stream.id) {
            self.partitions.remove(&id);
        }
        Ok(Outcome::Done)
    }
}

/// Streams of a link are changed through the link. If one was deleted, the link would create it again and copy its
/// topic from the beginning.
fn expect_no_link(stream: &Stream) -> Result<(), Refusal> {
    match &stream.link {
        Some(member) => Err(Refusal::ManagedByLink { stream: stream.spec.name.clone(), link: member.link.clone() }),
        None => Ok(()),
    }
}
