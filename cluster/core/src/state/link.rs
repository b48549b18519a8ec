//! Commands for links. Each also applies to the streams that the link manages.

use std::collections::BTreeMap;

use super::{Entry, State, expect_version, later};
use crate::delayed::is_delay_topic;
use crate::ids::{LinkId, Timestamp};
use crate::link::{
    Direction, FoundTopic, GroupTopic, Link, LinkSpec, MAXIMUM_HOMES, MAXIMUM_LINK_BYTES, MAXIMUM_LINKS, StreamOptions,
    StreamOptionsExtensions,
};
use crate::name::Name;
use crate::outcome::{Limit, Outcome, Refusal, SwitchRefusal};
use crate::stream::{DesiredState, LinkMember, Stream, StreamSpec};
use crate::topic::StartPosition;

impl State {
    pub fn streams_of_link<'a>(&'a self, link: &'a Name) -> impl Iterator<Item = &'a Stream> {
        self.streams.values().filter(move |stream| stream.is_of_link(link))
    }

    pub(super) fn put_link(
        &mut self,
        spec: &LinkSpec,
        expected: Option<u64>,
        entry: Entry,
    ) -> Result<Outcome, Refusal> {
        if let Some(missing) = spec.instances().find(|instance| !self.instances.contains_key(*instance)) {
            return Err(Refusal::NoSuchInstance(missing.clone()));
        }
        let others = self.links.values().map(|link| &link.spec).filter(|other| other.name != spec.name);
        if others.map(LinkSpec::text_bytes).fold(spec.text_bytes(), usize::saturating_add) > MAXIMUM_LINK_BYTES {
            return Err(Refusal::LimitReached { what: Limit::RuleBytes, maximum: MAXIMUM_LINK_BYTES });
        }
        let present = match (self.links.get(&spec.name), expected) {
            (Some(_), None) => return Err(Refusal::LinkExists(spec.name.clone())),
            (None, Some(_)) => return Err(Refusal::NoSuchLink(spec.name.clone())),
            (None, None) => return self.begin_link(spec, entry),
            (Some(present), Some(expected)) => {
                expect_version(expected, present.version)?;
                present.clone()
            }
        };
        if !present.spec.can_change_to(spec) {
            return Err(Refusal::LinkFixedAtCreation(spec.name.clone()));
        }
        if present.spec == *spec {
            return Ok(Outcome::Changed(present.version));
        }
        // A failover may wait for its lost instance for weeks.
        if !present.spec.selects_like(spec) && (present.is_moving() || entry.is_old()) {
            expect_idle(&present)?;
        }
        self.change_link(&present, spec, entry)
    }

    pub(super) fn change_link(&mut self, present: &Link, spec: &LinkSpec, entry: Entry) -> Result<Outcome, Refusal> {
        let link = Link {
            spec: spec.clone(),
            version: present.version.saturating_add(1),
            changed_at: later(present.changed_at, entry.at),
            ..present.clone()
        };
        // Either all of its streams change, or none.
        let before = self.streams.clone();
        if let Err(refusal) = self.change_members(present, &link, entry) {
            self.streams = before;
            return Err(refusal);
        }
        self.read_delayed_again(&present.spec, &link.spec, &before);
        let version = link.version;
        self.links.insert(spec.name.clone(), link);
        Ok(Outcome::Changed(version))
    }

    fn begin_link(&mut self, spec: &LinkSpec, entry: Entry) -> Result<Outcome, Refusal> {
        if self.links.len() >= MAXIMUM_LINKS {
            return Err(Refusal::LimitReached { what: Limit::Links, maximum: MAXIMUM_LINKS });
        }
        let mut link = self.new_link(LinkId(entry.index), spec, entry.first_version(), entry.at);
        for at in spec.instances() {
            let Some(instance) = self.instances.get_mut(at).filter(|_| link.extensions.compares_topics) else {
                continue;
            };
            let awaited = std::mem::take(&mut instance.extensions.unlinked_brokers);
            link.extensions.brokers.extend((!awaited.is_empty()).then(|| (at.clone(), awaited)));
        }
        self.links.insert(spec.name.clone(), link.clone());
        self.prefer_configured(&link, entry);
        Ok(Outcome::Changed(link.version))
    }

    /// A link as it would be created now.
    #[must_use]
    pub fn new_link(&self, id: LinkId, spec: &LinkSpec, version: u64, at: Timestamp) -> Link {
        let mut link = Link::new(id, spec.clone(), version, at);
        let is_excluded = |stream: &Stream| {
            stream.spec.target.instance == spec.target
                && self.link_of_stream(stream).is_some_and(|link| !link.spec.selects_stream(stream))
        };
        let was_unlinked = self.instances.get(&spec.target).is_some_and(|target| target.extensions.was_unlinked)
            || (!self.has_lone_links() && self.streams.values().any(is_excluded));
        link.extensions.checks_shape = !self.has_lone_links();
        link.extensions.is_spare = self.closes_ring(&link);
        link.extensions.compares_topics = was_unlinked && !link.copies_both_ways();
        link.extensions.reset_at = link.extensions.compares_topics.then_some(at);
        link
    }

    /// Applies the link's new configuration to its streams. If a topic is no longer selected, its stream is paused and
    /// keeps its progress, so that it can continue when the topic is selected again.
    fn change_members(&mut self, before: &Link, link: &Link, entry: Entry) -> Result<(), Refusal> {
        let members: Vec<(StreamSpec, String)> = self
            .streams_of_link(&link.spec.name)
            .filter_map(|stream| Some((stream.spec.clone(), stream.link.as_ref()?.topic.clone())))
            .collect();
        for (present, topic) in members {
            let StreamOptions { rules, run, delivery, filter_at, extensions: StreamOptionsExtensions {} } =
                link.options_for(&topic, &present.source.instance);
            let (name, source) = (present.name.clone(), present.source.instance.clone());
            let changed = StreamSpec { rules, run, delivery, filter_at, ..present };
            self.change_stream(&self.with_own_delayed(link, changed), entry)?;
            match (before.spec.selects(&topic), link.spec.selects(&topic)) {
                (true, false) => _ = self.set_desired(&name, DesiredState::Paused, entry.at)?,
                (false, true) => _ = self.set_desired(&name, link.desired_from(&source), entry.at)?,
                _ => {}
            }
        }
        Ok(())
    }

    pub(super) fn set_link_desired(
        &mut self,
        name: &Name,
        desired: DesiredState,
        entry: Entry,
    ) -> Result<Outcome, Refusal> {
        let link = self.links.get_mut(name).ok_or_else(|| Refusal::NoSuchLink(name.clone()))?;
        if link.desired != desired {
            link.desired = desired;
            link.version = link.version.saturating_add(1);
            link.changed_at = later(link.changed_at, entry.at);
        }
        let link = link.clone();
        // Also if the link itself is already in this state, because single streams may have been paused or resumed.
        self.set_members(&link, |_| true, entry)?;
        Ok(Outcome::Changed(link.version))
    }

    /// Sets the desired state of the link's streams from some source instances.
    pub(super) fn set_members(&mut self, link: &Link, of: impl Fn(&Name) -> bool, entry: Entry) -> Result<(), Refusal> {
        let selected = self.streams_of_link(&link.spec.name).filter(|stream| link.spec.selects_stream(stream));
        let members: Vec<(Name, DesiredState)> = selected
            .filter(|stream| of(&stream.spec.source.instance))
            .map(|stream| (stream.spec.name.clone(), link.desired_from(&stream.spec.source.instance)))
            .collect();
        members.into_iter().try_for_each(|(stream, desired)| self.set_desired(&stream, desired, entry.at).map(drop))
    }

    /// Checks that a link can be deleted. Its streams cannot go on alone before it has compared their topics.
    pub fn expect_deletable(&self, name: &Name, keep_streams: bool) -> Result<(), Refusal> {
        let link = self.links.get(name).ok_or_else(|| Refusal::NoSuchLink(name.clone()))?;
        expect_idle(link)?;
        self.expect_no_site(name, None)?;
        if keep_streams && self.is_comparing(link) {
            return Err(Refusal::CannotSwitch { link: name.clone(), why: SwitchRefusal::Filling });
        }
        Ok(())
    }

    pub(super) fn delete_link(&mut self, name: &Name, keep_streams: bool, entry: Entry) -> Result<Outcome, Refusal> {
        self.expect_deletable(name, keep_streams)?;
        if !keep_streams {
            self.wake_spare(name, entry);
        }
        let link = self.links.remove(name).filter(|_| !self.has_lone_links());
        for end in link.iter().flat_map(Link::ends) {
            let used = link.iter().filter(|_| !entry.is_old()).flat_map(|link| self.brokers_of_link(link, end));
            let used = Vec::from_iter(used.map(str::to_owned));
            self.instances.entry(end.clone()).and_modify(|instance| {
                instance.extensions.was_unlinked = true;
                instance.extensions.unlinked_brokers.extend(used);
            });
        }
        let members: Vec<Name> = self.streams_of_link(name).map(|stream| stream.spec.name.clone()).collect();
        for stream in members {
            let is_wanted = |stream: &Stream| !link.iter().any(|link| link.spec.implies_delayed(stream));
            match self.streams.get_mut(&stream) {
                Some(kept) if keep_streams && kept.comparing_since().is_none() && is_wanted(kept) => {
                    (kept.link, kept.extensions.is_deleted) = (None, false);
                    let id = kept.id;
                    self.forget_group_offsets(id);
                }
                _ => _ = self.remove_stream(&stream)?,
            }
        }
        Ok(Outcome::Done)
    }

    /// Does not change the link's version, because its configuration stays the same.
    pub(super) fn set_group_homes(
        &mut self,
        id: LinkId,
        homes: &BTreeMap<GroupTopic, Name>,
        seen: bool,
    ) -> Result<Outcome, Refusal> {
        let Some(link) = self.links.values_mut().find(|link| link.id == id) else { return Ok(Outcome::Done) };
        let ends = [&link.spec.source, &link.spec.target];
        if let Some(foreign) = homes.values().find(|home| !ends.contains(home)) {
            return Err(Refusal::NoSuchInstance(foreign.clone()));
        }
        let new = homes.keys().filter(|place| !link.homes.contains_key(*place)).count();
        if link.homes.len().saturating_add(new) > MAXIMUM_HOMES {
            return Err(Refusal::LimitReached { what: Limit::Groups, maximum: MAXIMUM_HOMES });
        }
        for (place, home) in homes {
            if seen || !link.homes.contains_key(place) {
                link.homes.insert(place.clone(), home.clone());
            }
        }
        Ok(Outcome::Done)
    }

    pub(super) fn reset_group_home(&mut self, name: &Name, group: &str) -> Result<Outcome, Refusal> {
        let link = self.links.get_mut(name).ok_or_else(|| Refusal::NoSuchLink(name.clone()))?;
        let primary = link.primary.clone();
        link.homes.iter_mut().filter(|(place, _)| place.group == group).for_each(|(_, home)| *home = primary.clone());
        Ok(Outcome::Done)
    }

    /// Does nothing if the link already has a stream for the topic, or no longer selects it.
    pub(super) fn follow_topic(&mut self, id: LinkId, found: &FoundTopic, entry: Entry) -> Result<Outcome, Refusal> {
        // The link was deleted or changed during discovery.
        let connects = |link: &&Link| {
            !link.extensions.is_spare && link.has(&found.source.instance) && link.has(&found.target.instance)
        };
        let link = self.link_by_id(id).filter(|link| link.spec.selects(&found.topic)).filter(connects);
        let Some(link) = link.cloned() else { return Ok(Outcome::Done) };
        if self.link_stream(&link, &found.source).is_some() || link.extensions.deleted.contains_key(&found.topic) {
            return Ok(Outcome::Done);
        }
        if self.adopt(&link, found, entry)? {
            return Ok(Outcome::Done);
        }
        let name =
            link.stream_name(found, |name| self.streams.contains_key(name) || self.catalog.streams.contains_key(name));
        let member = LinkMember { link: link.spec.name.clone(), topic: found.topic.clone() };
        let (opposite, is_pending) =
            (self.link_stream(&link, &found.target), link.extensions.pending.contains_key(&found.topic));
        if link.extensions.checks_shape
            && !is_pending
            && opposite.is_none()
            && let Some(conflict) = self.conflict(&link, found)
        {
            return Err(conflict.into());
        }
        let may_overlap = is_pending || (link.extensions.compares_topics && !link.copies_both_ways());
        let since = opposite.and_then(Stream::comparing_since).or(link.extensions.reset_at.filter(|_| may_overlap));
        let since = since.or((opposite.is_none() && self.may_have_old_copies(&link)).then_some(entry.at));
        let (since, mut spec) = (since.filter(|_| !is_delay_topic(&found.topic)), link.stream(name, found));
        spec = self.with_own_delayed(&link, spec);
        if since.is_some() {
            let from = &found.source.instance;
            spec.start = match link.extensions.given_up.get(&found.topic) {
                Some((standby, until)) if standby == from && link.is_closed(from) => StartPosition::Timestamp(until.0),
                _ => link.start(),
            };
        }
        let name = spec.name.clone();
        let created = self.begin_stream(spec, Some(member), link.desired_from(&found.source.instance), entry)?;
        if let Some(stream) = self.streams.get_mut(&name) {
            stream.extensions.comparing_since = since;
        }
        self.inherit_letters(&name, entry);
        if is_pending && found.source.instance == link.spec.source {
            self.links.entry(link.spec.name).and_modify(|link| _ = link.extensions.pending.remove(&found.topic));
        }
        Ok(created)
    }

    /// True if a deleted link may have copied a topic that is new to this one. A move must not wait for a comparison.
    fn may_have_old_copies(&self, link: &Link) -> bool {
        let was_unlinked = |at: &Name| self.instances.get(at).is_some_and(|found| found.extensions.was_unlinked);
        link.spec.direction == Direction::OneWay
            && !(link.is_moving() || link.undecided || self.needs_conversion())
            && link.copy_directions().into_iter().any(|(_, to)| was_unlinked(to))
    }
}

/// During a switchover, a topic that is no longer selected would stay closed at both instances.
fn expect_idle(link: &Link) -> Result<(), Refusal> {
    let refused = || Refusal::CannotSwitch { link: link.spec.name.clone(), why: SwitchRefusal::InProgress };
    link.operation.as_ref().map_or(Ok(()), |_| Err(refused()))
}
