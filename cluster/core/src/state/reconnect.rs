//! Gives links other instances: when their primary moves, and when an instance is replaced.
//!
//! ```text
//!   a --> b      failover to b      a <-- b
//!   '---> c      ------------->           '--> c
//! ```
//!
//! Such a link keeps its standby and its topics, and gets new streams ([`refill`](super::refill)). If a spare link was
//! configured between the two instances, that one takes over, and the other becomes the spare.

use std::collections::{BTreeMap, BTreeSet};

use super::{Entry, State};
use crate::ids::Timestamp;
use crate::link::{Direction, Link, LinkExtensions};
use crate::name::Name;
use crate::operation::OperationKind;
use crate::outcome::{Outcome, Refusal, ShapeRefusal, SwitchRefusal};

impl State {
    /// Links that will copy from the new primary when `leader` moves away from an instance, each with its standby then.
    #[must_use]
    pub fn followers<'a>(&'a self, leader: &'a Link, from: &'a Name, kind: OperationKind) -> Vec<(&'a Link, &'a Name)> {
        let (to, is_failover) = (leader.other_instance(from), kind == OperationKind::Failover);
        let before = if is_failover { self.links_before(leader) } else { Vec::new() };
        let mut followers = Vec::from_iter(before.iter().map(|link| (*link, &link.primary)));
        for (link, left) in [(leader, from)].into_iter().chain(followers.clone()) {
            let is_behind = |other: &&Link| other.primary == *left && !other.has(to);
            // A chain stays as it was configured while its middle is there, unless its end may have messages that the
            // middle lacks: only links at one instance take turns with those.
            let is_chain = |other: &&Link| {
                [leader, other].map(Link::declared).map(|[source, _]| source) == [to, left]
                    && !other.undecided
                    && !self.is_comparing(other)
            };
            let behind = self.neighbours(link, left).into_iter().filter(is_behind);
            followers
                .extend(behind.filter(|other| is_failover || !is_chain(other)).map(|other| (other, other.standby())));
        }
        let joined = self.neighbours(leader, to);
        followers
            .retain(|(link, standby)| self.can_follow(link, leader) && !joined.iter().any(|other| other.has(standby)));
        followers
    }

    /// Brokers of a lost primary that only the followers of its link know. They may have been away since its creation.
    pub(super) fn brokers_of_followers(&self, leader: &Link) -> BTreeSet<String> {
        let (at, mut brokers) = (&leader.primary, BTreeSet::new());
        for (link, _) in
            self.followers(leader, at, OperationKind::Failover).into_iter().filter(|(link, _)| link.has(at))
        {
            brokers.extend(self.brokers_of_link(link, at));
        }
        brokers.difference(&self.brokers_of_link(leader, at)).map(|broker| (*broker).to_owned()).collect()
    }

    /// Connects the followers to the other instance of `leader`.
    pub(super) fn lead(&mut self, leader: &Link, from: &Name, kind: OperationKind, entry: Entry) {
        let (before, to) = (self.clone(), leader.other_instance(from));
        for (link, standby) in before.followers(leader, from, kind) {
            let mut link = link.clone();
            let is_lost = link.primary == *standby;
            let must_close = is_lost || link.operation.is_some();
            if is_lost {
                (link.undecided, link.extensions.lost_at) = (true, Some(entry.at));
                link.homes.values_mut().for_each(|home| *home = to.clone());
            }
            if kind == OperationKind::Failover {
                // The new primary may lack older messages that nobody has given up.
                link.extensions.given_up.retain(|topic, _| before.has_copied_each_queue(leader, topic, from));
            }
            self.reconnect(&mut link, standby, to, entry);
            link.extensions
                .brokers
                .insert(to.clone(), before.brokers_of_link(leader, to).into_iter().map(str::to_owned).collect());
            link.operation = must_close.then(|| super::operation::closing(&link, entry));
            self.keep_or_hand_over(link, entry);
        }
    }

    fn has_copied_each_queue(&self, link: &Link, topic: &str, from: &Name) -> bool {
        self.link_stream(link, &self.topic_at(link, topic, from)).is_some_and(|stream| {
            let live = self.partitions_of(stream.id).filter(|(_, partition)| !partition.queue.phase.is_over());
            let copies = live.map(|(_, partition)| partition.checkpoint.as_ref().and_then(|found| found.last_copy));
            copies.map(|last| last.is_some()).min() == Some(true)
        })
    }

    /// Lets a link copy between its standby and another primary, in both directions: either may have messages that the
    /// other lacks.
    fn reconnect(&mut self, link: &mut Link, standby: &Name, primary: &Name, entry: Entry) {
        self.reset_link(link, entry);
        super::refill::begin_way_back(link, entry);
        link.extensions.produced_since =
            BTreeMap::from([(standby.clone(), link.produced_since(standby)), (primary.clone(), Timestamp(0))]);
        let (declared, left) = (link.declared().map(Name::clone), link.other_instance(standby).clone());
        if left != *primary {
            exchange(link, &left, primary);
        }
        link.primary = primary.clone();
        let [source, _] = &declared;
        if link.spec.target == *source {
            std::mem::swap(&mut link.spec.source, &mut link.spec.target);
        }
        link.extensions.declared = Some(declared).filter(|declared| declared.each_ref() != link.ends());
    }

    /// Stores a link without streams, or gives its work to the spare that was configured for its instances.
    fn keep_or_hand_over(&mut self, link: Link, entry: Entry) {
        let Some(spare) = self.spares_for(&link).find(|spare| link.ends().iter().all(|end| spare.has(end))).cloned()
        else {
            self.keep_changed(link, entry);
            return;
        };
        let mut idle = link.spec.clone();
        [idle.source, idle.target] = link.declared().map(Name::clone);
        let extensions = LinkExtensions { is_spare: true, ..LinkExtensions::default() };
        self.keep_changed(
            Link { desired: link.desired, extensions, ..Link::new(link.id, idle, link.version, link.created_at) },
            entry,
        );
        let Link { id, spec, desired, version, created_at, .. } = spare;
        let extensions = LinkExtensions { declared: None, ..link.extensions.clone() };
        self.keep_changed(Link { id, spec, desired, version, created_at, extensions, ..link }, entry);
    }

    /// Spares that would protect the same messages and groups.
    fn spares_for<'a>(&'a self, link: &'a Link) -> impl Iterator<Item = &'a Link> {
        let is_alike = |spare: &&Link| {
            spare.is_mirror()
                && link.is_mirror()
                && spare.spec.selects_like(&link.spec)
                && (&spare.spec.groups, spare.spec.start) == (&link.spec.groups, link.spec.start)
        };
        self.links.values().filter(|spare| spare.extensions.is_spare && spare.desired == link.desired).filter(is_alike)
    }

    /// Lets a new spare take over from a link that has followed a primary to its instances.
    pub(super) fn prefer_configured(&mut self, spare: &Link, entry: Entry) {
        let stands_in = |link: &&Link| {
            link.extensions.declared.is_some()
                && !link.is_moving()
                && link.ends().iter().all(|end| spare.has(end))
                && self.spares_for(link).any(|found| found.id == spare.id)
        };
        let Some(mut link) = self.links.values().find(stands_in).cloned() else { return };
        let (standby, primary) = (link.standby().clone(), link.primary.clone());
        self.reconnect(&mut link, &standby, &primary, entry);
        self.keep_or_hand_over(link, entry);
    }

    /// Lets a spare from the primary or from another standby take over from a link that is about to be deleted.
    pub(super) fn wake_spare(&mut self, name: &Name, entry: Entry) {
        let Some(mut link) = self.links.get(name).cloned() else { return };
        let standby = link.standby().clone();
        let is_independent =
            |other: &&Link| other.id != link.id && self.links_before(other).iter().all(|before| before.id != link.id);
        let remains =
            |at: &&Name| self.connected_links(&link).into_iter().filter(is_independent).any(|other| other.has(at));
        let spares = self.spares_for(&link).filter(|spare| spare.has(&standby));
        let Some(primary) = spares.map(|spare| spare.other_instance(&standby)).find(remains).cloned() else { return };
        self.reconnect(&mut link, &standby, &primary, entry);
        self.keep_or_hand_over(link, entry);
    }

    /// The links that a replacement would change.
    pub fn expect_replaceable(&self, old: &Name, new: &Name) -> Result<Vec<&Link>, Refusal> {
        if let Some(missing) = [old, new].into_iter().find(|name| !self.instances.contains_key(*name)) {
            return Err(Refusal::NoSuchInstance(missing.clone()));
        }
        let links = Vec::from_iter(self.links.values().filter(|link| link.has(old)));
        for link in &links {
            let name = link.spec.name.clone();
            let is_linked = |topic: &&str| !self.links_at(&self.topic_at(link, topic, new)).is_empty();
            if link.has(new) || self.topics_of_link(link).iter().any(is_linked) {
                return Err(ShapeRefusal::AlreadyLinked { instance: new.clone(), link: name }.into());
            }
            if link.is_moving() {
                return Err(Refusal::CannotSwitch { link: name, why: SwitchRefusal::InProgress });
            }
            let is_source =
                link.spec.direction == Direction::OneWay && link.primary == *old && !link.extensions.is_spare;
            if is_source && self.links_before(link).is_empty() {
                return Err(ShapeRefusal::IsPrimary { instance: old.clone(), link: name }.into());
            }
        }
        if links.is_empty() { Err(ShapeRefusal::NotLinked(old.clone()).into()) } else { Ok(links) }
    }

    pub(super) fn replace_instance(&mut self, old: &Name, new: &Name, entry: Entry) -> Result<Outcome, Refusal> {
        for mut link in Vec::from_iter(self.expect_replaceable(old, new)?.into_iter().cloned()) {
            self.reset_link(&mut link, entry);
            if link.is_closed(old) {
                (link.undecided, link.operation) = (false, None);
            }
            if !link.extensions.is_spare {
                super::refill::expect_gaps(&mut link, old, entry);
            }
            exchange(&mut link, old, new);
            // Earlier messages of the new instance are its own.
            link.extensions.produced_since.insert(new.clone(), entry.at);
            self.keep_changed(link, entry);
        }
        let declared = self.links.values_mut().flat_map(|link| link.extensions.declared.iter_mut().flatten());
        let homes = self.sites.values_mut().flat_map(|site| site.spec.homes.values_mut());
        let successors = self.instances.values_mut().flat_map(|instance| &mut instance.extensions.replaced_by);
        declared.chain(homes).chain(successors).filter(|name| *name == old).for_each(|name| *name = new.clone());
        self.instances.entry(new.clone()).and_modify(|instance| instance.extensions.replaced_by = None);
        self.instances.entry(old.clone()).and_modify(|instance| {
            (instance.extensions.replaced_by, instance.extensions.was_unlinked) = (Some(new.clone()), true);
        });
        self.renew_link_defaults(entry);
        Ok(Outcome::Done)
    }
}

fn exchange(link: &mut Link, old: &Name, new: &Name) {
    let Link { spec, primary, homes, operation, fences, extensions, .. } = link;
    let names = [&mut spec.source, &mut spec.target, primary]
        .into_iter()
        .chain(homes.values_mut())
        .chain(operation.iter_mut().map(|operation| &mut operation.to));
    names.filter(|name| *name == old).for_each(|name| *name = new.clone());
    fences.remove(old);
    extensions.brokers.remove(old);
    extensions.produced_since.remove(old);
    extensions.dropped_at.remove(old);
    let left = extensions.left_letters.iter().map(|((topic, from), letters)| {
        ((topic.clone(), if from == old { new } else { from }.clone()), letters.clone())
    });
    extensions.left_letters = left.collect();
}
