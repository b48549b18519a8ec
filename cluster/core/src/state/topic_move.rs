//! Moves topics between links. Their streams keep their ids, and with them checkpoints, provenance and group offsets.

use std::collections::BTreeSet;

use super::refill::keeps_old_offsets;
use super::{Entry, State, expect_version, later};
use crate::ids::LinkId;
use crate::link::{FoundTopic, Link, MAXIMUM_HOMES, Pattern, TopicMove};
use crate::name::Name;
use crate::outcome::{Limit, MoveRefusal, Outcome, Refusal, SwitchRefusal};
use crate::stream::{LinkMember, Stream, StreamSpec};

impl State {
    /// The command that moves the matching topics. Both links still need [`Self::with_defaults`].
    pub fn plan_move(&self, from: &Link, to: &Name, patterns: &[Pattern]) -> Result<TopicMove, Refusal> {
        let streams = self.streams_of_link(&from.spec.name).filter(|stream| !stream.keeps_delayed());
        let all = streams.filter_map(|stream| Some(&stream.link.as_ref()?.topic)).chain(from.extensions.pending.keys());
        Ok(TopicMove::plan(from, &all.collect(), (to, self.links.get(to)), patterns)?)
    }

    pub(super) fn move_topics(&mut self, wanted: &TopicMove, entry: Entry) -> Result<Outcome, Refusal> {
        let link = |name: &Name| self.links.get(name).ok_or_else(|| Refusal::NoSuchLink(name.clone()));
        let from = link(&wanted.from.name)?;
        expect_version(wanted.from_version, from.version)?;
        let streams = self.streams_of_link(&from.spec.name);
        let streams = Vec::from_iter(streams.filter(|stream| wanted.topics.contains(topic_of(stream))));
        if wanted.topics.iter().any(|topic| from.extensions.pending.contains_key(topic)) {
            return Err(Refusal::CannotSwitch { link: from.spec.name.clone(), why: SwitchRefusal::Filling });
        }
        // A refusal changes nothing.
        let mut next = self.clone();
        next.put_link(&wanted.to, wanted.to_version, entry)?;
        let mut to = match wanted.to_version {
            Some(_) => Link { spec: wanted.to.clone(), ..link(&wanted.to.name)?.clone() },
            None => {
                next.join_site(from, wanted);
                // The time of creation decides where its topics begin.
                let mut new = Link::new(LinkId(entry.index), wanted.to.clone(), entry.first_version(), from.created_at);
                new.desired = from.desired;
                new.extensions.checks_shape = from.extensions.checks_shape;
                new.extensions.compares_topics = from.extensions.compares_topics;
                new
            }
        };
        self.prepare_move(from, &mut to, &streams)?;
        next.hand_over(from, &mut to, &streams, entry)?;
        next.put_link(&wanted.from, Some(from.version), entry)?;
        let now = later(to.changed_at, entry.at);
        let outcome = next.keep_link(to, now);
        *self = next;
        Ok(outcome)
    }

    /// The link that has excluded a topic, and its streams of it, if `link` takes them over by itself. Fails if that
    /// needs an operator. None if no other link has the stream that `link` needs.
    pub fn adoptable(&self, link: &Link, found: &FoundTopic) -> Result<Option<(&Link, Vec<&Stream>)>, Refusal> {
        let wanted = link.stream(link.spec.name.clone(), found);
        let twin = self.duplicate_of(&wanted).filter(|_| !self.needs_conversion());
        let Some(twin) = twin.and_then(|name| self.streams.get(name)) else { return Ok(None) };
        let Some(from) = self.link_of_stream(twin) else { return Ok(None) };
        let (streams, mut to) = (Vec::from_iter([twin].into_iter().chain(self.opposite_of(twin))), link.clone());
        let is_free = !from.spec.selects(topic_of(twin))
            && streams.len() == link.copy_directions().len()
            && self.prepare_move(from, &mut to, &streams).is_ok()
            && to.primary == link.primary;
        if is_free { Ok(Some((from, streams))) } else { Err(MoveRefusal::Held(found.topic.clone()).into()) }
    }

    /// Returns true if the link has taken the topic over from another one.
    pub(super) fn adopt(&mut self, link: &Link, found: &FoundTopic, entry: Entry) -> Result<bool, Refusal> {
        if entry.is_old() {
            return Ok(false);
        }
        let Some((from, streams)) = self.adoptable(link, found)? else { return Ok(false) };
        let (mut next, mut to) = (self.clone(), link.clone());
        self.prepare_move(from, &mut to, &streams)?;
        next.hand_over(from, &mut to, &streams, entry)?;
        next.links.insert(to.spec.name.clone(), to);
        *self = next;
        Ok(true)
    }

    /// A new link moves with the site of its topics, in their stage.
    fn join_site(&mut self, from: &Link, wanted: &TopicMove) {
        let (old, new) = (&from.spec.name, &wanted.to.name);
        for site in self.sites.values_mut().filter(|site| site.spec.has(old)) {
            site.spec.stages.iter_mut().filter(|stage| stage.contains(old)).for_each(|stage| stage.push(new.clone()));
            site.spec.homes.extend(site.spec.homes.get(old).map(|home| (new.clone(), home.clone())));
            site.version = site.version.saturating_add(1);
        }
    }

    fn expect_settled(&self, link: &Link) -> Result<(), Refusal> {
        let name = link.spec.name.clone();
        for site in self.sites.values().filter(|site| site.spec.has(&name)) {
            self.expect_idle_site(&site.spec.name)?;
        }
        let any_moves = self.links.values().any(Link::is_moving);
        let why = match () {
            () if link.operation.is_some() || link.unopened().is_some() => SwitchRefusal::InProgress,
            () if link.undecided => SwitchRefusal::DecisionPending,
            () if link.extensions.is_spare => SwitchRefusal::Spare,
            () if self.pending_topics(link).next().is_some() => SwitchRefusal::Filling,
            () if keeps_old_offsets(link) && self.is_comparing(link) => SwitchRefusal::Filling,
            () if any_moves && self.connected_links(link).into_iter().any(Link::is_moving) => {
                SwitchRefusal::OtherInProgress
            }
            () if link.extensions.declared.is_some() => return Err(MoveRefusal::Following(name).into()),
            () => return Ok(()),
        };
        Err(Refusal::CannotSwitch { link: name, why })
    }

    /// Checks that `to` would copy as these streams do, and gives it their past.
    fn prepare_move(&self, from: &Link, to: &mut Link, streams: &[&Stream]) -> Result<(), Refusal> {
        let link = to.spec.name.clone();
        self.expect_settled(from)?;
        self.expect_settled(to)?;
        if from.id == to.id || (from.ends(), from.spec.direction) != (to.ends(), to.spec.direction) {
            return Err(MoveRefusal::OtherInstances(link).into());
        }
        // A topic that was excluded before the first switchover has not taken part in any.
        let has_stayed = |stream: &Stream| !from.spec.selects(topic_of(stream)) && self.opposite_of(stream).is_none();
        let mut past = from.clone();
        if streams.iter().all(|stream| has_stayed(stream)) {
            past = Link::new(from.id, from.spec.clone(), from.version, from.created_at);
            past.extensions.reset_at = from.extensions.reset_at;
            past.extensions.refilled_at = from.extensions.refilled_at;
        }
        if let Some(fenced) = [&past, &*to].into_iter().find(|link| !link.fences.is_empty()) {
            return Err(MoveRefusal::Fenced(fenced.spec.name.clone()).into());
        }
        if self.streams_of_link(&link).all(Stream::keeps_delayed) {
            take_past(to, &past);
        }
        for stream in streams {
            let (link, topic, StreamSpec { source, target, rules, .. }) =
                (link.clone(), topic_of(stream).to_owned(), &stream.spec);
            let primary = if has_stayed(stream) { from.spec.first_primary() } else { &from.primary }.clone();
            let is_alike = [source, target].into_iter().all(|end| self.topic_at(to, &topic, &end.instance) == *end)
                && to.options_for(&topic, &source.instance).rules == *rules
                && self.link_stream(to, source).is_none();
            let was_compared = || self.partitions_of(stream.id).any(|(_, partition)| partition.overlap().is_some());
            return Err(Refusal::from(match () {
                () if !to.spec.selects(&topic) => MoveRefusal::Excluded { link, topic },
                () if !is_alike => MoveRefusal::OtherCopies { link, topic },
                () if primary != to.primary => MoveRefusal::OtherPrimary { link, topic, primary },
                () if to.owns_standby() && !past.owns_standby() && was_compared() => MoveRefusal::OtherPast(link),
                () => continue,
            }));
        }
        merge_past(to, &past)
    }

    /// Gives streams and the homes of their groups to `to`, which the caller stores.
    fn hand_over(&mut self, from: &Link, to: &mut Link, streams: &[&Stream], entry: Entry) -> Result<(), Refusal> {
        let topics = BTreeSet::from_iter(streams.iter().map(|stream| topic_of(stream)));
        for (place, home) in from.homes.iter().filter(|(place, _)| topics.contains(place.topic.as_str())) {
            to.homes.insert(place.clone(), home.clone());
            self.links.entry(from.spec.name.clone()).and_modify(|from| _ = from.homes.remove(place));
        }
        if let Some(from) = self.links.get_mut(&from.spec.name) {
            let left = from.extensions.left_letters.iter().filter(|((topic, _), _)| topics.contains(topic.as_str()));
            to.extensions.left_letters.extend(left.map(|(place, letters)| (place.clone(), letters.clone())));
            from.extensions.left_letters.retain(|(topic, _), _| !topics.contains(topic.as_str()));
            for topic in topics.into_iter().map(str::to_owned) {
                if let Some(deleted) = from.extensions.deleted.remove(&topic) {
                    to.extensions.deleted.insert(topic.clone(), deleted);
                }
                if let Some(given_up) = from.extensions.given_up.remove(&topic) {
                    to.extensions.given_up.insert(topic, given_up);
                }
            }
        }
        if to.homes.len() > MAXIMUM_HOMES {
            return Err(Refusal::LimitReached { what: Limit::Groups, maximum: MAXIMUM_HOMES });
        }
        for &old in streams {
            let (source, target) = (old.spec.source.clone(), old.spec.target.clone());
            let found = FoundTopic { topic: topic_of(old).to_owned(), source, target };
            self.streams.remove(&old.spec.name);
            let name = to
                .stream_name(&found, |name| self.streams.contains_key(name) || self.catalog.streams.contains_key(name));
            let mut stream = old.clone();
            stream.spec.name = name.clone();
            stream.link = Some(LinkMember { link: to.spec.name.clone(), topic: found.topic.clone() });
            stream.version = entry.first_version().max(old.version.saturating_add(1));
            stream.run_version = stream.version;
            self.streams.insert(name.clone(), stream);
            self.change_stream(&StreamSpec { start: old.spec.start, ..to.stream(name.clone(), &found) }, entry)?;
            // A stream that was paused by itself stays so.
            if !old.extensions.is_deleted && (!from.spec.selects(&found.topic) || old.desired == from.desired) {
                self.set_desired(&name, to.desired, entry.at)?;
            }
        }
        Ok(())
    }
}

fn topic_of(stream: &Stream) -> &str {
    stream.link.as_ref().map_or("", |member| &member.topic)
}

/// A link without topics has no past of its own.
fn take_past(link: &mut Link, past: &Link) {
    link.extensions.refilled_at = past.extensions.refilled_at;
    link.extensions.refilled_undecided = past.extensions.refilled_undecided;
    link.primary = past.primary.clone();
    link.spec.extensions.starts_switched = past.spec.extensions.starts_switched;
    link.extensions.produced_since = past.extensions.produced_since.clone();
    link.extensions.dropped_at = past.extensions.dropped_at.clone();
    link.extensions.reset_at =
        past.extensions.reset_at.filter(|at| *at != past.created_at).or(link.extensions.reset_at);
}

/// These times decide which messages a later comparison copies, for all topics of a link.
fn merge_past(link: &mut Link, past: &Link) -> Result<(), Refusal> {
    let (own, other) = (&mut link.extensions, &past.extensions);
    if (&own.produced_since, &own.dropped_at) != (&other.produced_since, &other.dropped_at)
        || link.spec.first_primary() != past.spec.first_primary()
    {
        return Err(MoveRefusal::OtherPast(link.spec.name.clone()).into());
    }
    own.moved_at = own.moved_at.max(other.moved_at);
    own.reset_at = own.reset_at.or(other.reset_at.map(|_| link.created_at));
    link.both_ways_since = link.both_ways_since.into_iter().chain(past.both_ways_since).min();
    Ok(())
}
