//! Findings about the links that share the topics of a link.

use std::collections::BTreeSet;

use causeway_core::link::{Direction, Link};

use super::{Finding, any};
use crate::observe::Facts;

pub(super) fn find(facts: &Facts<'_>) -> Vec<Finding> {
    let (whole, link) = (facts.asker.whole, facts.link);
    if link.extensions.is_spare {
        return vec![spare(facts)];
    }
    if whole.connected_links(link).len() == 1 {
        return Vec::new();
    }
    let mut topics = whole.topics_of_link(link).into_iter();
    let conflict = topics.find_map(|topic| whole.conflict(link, &whole.found_topic(link, topic)));
    let mut found = Vec::from_iter(conflict.map(|conflict| Finding::LinksConflict(conflict.to_string())));
    found.extend(whole.links_before(link).last().map(|first| Finding::CopiesFromStandby(first.primary.clone())));
    found.extend(facts.instances.alive_before.clone().map(Finding::OriginAnswers));
    for other in whole.neighbours(link, &link.primary).into_iter().filter(|other| is_beside(link, other)) {
        found.extend((!whole.can_follow(other, link)).then(|| Finding::LinkStays(other.spec.name.clone())));
        found.extend((!whole.can_follow(link, other)).then(|| Finding::CannotFollow(other.standby().clone())));
        found.extend(groups_elsewhere(link, other));
    }
    found
}

/// Groups of a link that have stayed at the standby of another. Only that may still have their backlog.
fn groups_elsewhere(link: &Link, other: &Link) -> Option<Finding> {
    let at = Some(other.standby()).filter(|at| !link.has(at))?;
    let stayed = link.homes.keys().filter(|place| other.has_stayed(place));
    let groups = BTreeSet::from_iter(stayed.map(|place| place.group.clone()));
    any(groups, |groups| Finding::GroupsElsewhere(at.clone(), groups))
}

fn spare(facts: &Facts<'_>) -> Finding {
    let (whole, link) = (facts.asker.whole, facts.link);
    if !whole.closes_ring(link) {
        return Finding::SpareUnconnected;
    }
    let is_unlinked =
        |topic: &&String| link.ends().iter().any(|at| whole.links_at(&whole.topic_at(link, topic, at)).is_empty());
    let topics = facts.instances.primary.known().into_iter().flat_map(|primary| &primary.unfollowed);
    any(topics.filter(is_unlinked).cloned(), Finding::SpareLeavesTopics).unwrap_or(Finding::Spare)
}

fn is_beside(link: &Link, other: &Link) -> bool {
    other.primary == link.primary && [link, other].iter().all(|link| link.spec.direction == Direction::OneWay)
}
