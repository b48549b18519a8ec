//! The move of topics from one link to another, and the selections that both have afterwards.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::{Link, LinkSpec, Pattern, Protection, Selection};
use crate::name::Name;
use crate::outcome::MoveRefusal;
use crate::pattern;
use crate::topic::DEAD_LETTER_PREFIX;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TopicMove {
    /// Both links as they are configured afterwards.
    pub from: LinkSpec,
    pub to: LinkSpec,
    pub from_version: u64,
    /// None creates the link.
    pub to_version: Option<u64>,
    /// By the names that users see.
    pub topics: BTreeSet<String>,
}

impl TopicMove {
    /// Selects among `all` topics of a link. An excluded topic moves if it is named, also by the pattern that
    /// excludes it, or if the other link selects it.
    pub(crate) fn plan(
        link: &Link,
        all: &BTreeSet<&String>,
        (to, present): (&Name, Option<&Link>),
        patterns: &[Pattern],
    ) -> Result<Self, MoveRefusal> {
        let new = || {
            let (topics, about) = Default::default();
            let mut new = LinkSpec { name: to.clone(), topics, about, ..link.spec.clone() };
            if !new.is_implied(Protection::DeadLetters) {
                new.dead_letters = Selection::default();
            }
            new
        };
        let mut plan = Self {
            from: link.spec.clone(),
            to: present.map_or_else(new, |present| present.spec.clone()),
            from_version: link.version,
            to_version: present.map(|present| present.version),
            topics: BTreeSet::new(),
        };
        for typed in patterns {
            let (prefix, before, giver, taker) = match typed.0.starts_with(DEAD_LETTER_PREFIX) {
                true => (
                    DEAD_LETTER_PREFIX,
                    &link.spec.dead_letters,
                    &mut plan.from.dead_letters,
                    &mut plan.to.dead_letters,
                ),
                false => ("", &link.spec.topics, &mut plan.from.topics, &mut plan.to.topics),
            };
            let pattern = Pattern(typed.0.replacen(prefix, "", 1));
            let is_wanted = |name: &&str| {
                before.selects(name) || taker.selects(name) || pattern.0 == *name || before.exclude.contains(&pattern)
            };
            let names = all.iter().filter_map(|topic| topic.strip_prefix(prefix));
            let names = names.filter(|name| !name.starts_with(DEAD_LETTER_PREFIX) && pattern.matches(name));
            let names = Vec::from_iter(names.filter(is_wanted));
            if names.is_empty() {
                return Err(MoveRefusal::NoTopic { link: link.spec.name.clone(), topic: typed.0.clone() });
            }
            taker.add(&pattern, &names, before);
            giver.remove(&pattern);
            plan.topics.extend(names.iter().map(|name| format!("{prefix}{name}")));
        }
        if link.spec.is_implied(Protection::DeadLetters) {
            plan.add_dead_letters(link, all);
        }
        Ok(plan)
    }

    /// Also moves the dead letters of groups that consume none of the topics which stay.
    fn add_dead_letters(&mut self, link: &Link, all: &BTreeSet<&String>) {
        let (moving, staying): (Vec<_>, Vec<_>) =
            link.homes.keys().partition(|place| self.topics.contains(&place.topic));
        let [moving, staying] =
            [moving, staying].map(|places| BTreeSet::from_iter(places.into_iter().map(|place| &place.group)));
        let topics = moving.difference(&staying).map(|group| format!("{DEAD_LETTER_PREFIX}{group}"));
        self.topics.extend(topics.filter(|topic| all.contains(topic) && self.to.selects(topic)));
    }
}

impl Pattern {
    fn overlaps(&self, other: &Self) -> bool {
        pattern::overlap(&self.0, &other.0)
    }
}

impl Selection {
    /// Selects `names`, and the later topics that both `pattern` and `giver` would.
    fn add(&mut self, pattern: &Pattern, names: &[&str], giver: &Self) {
        let has_name = |one: &Pattern| names.iter().any(|name| one.matches(name));
        self.exclude.retain(|one| !(pattern.covers(one) && has_name(one)));
        for one in giver.exclude.iter().filter(|one| one.overlaps(pattern) && !has_name(one)) {
            if !self.exclude.contains(one) && !self.include.iter().any(|own| own.overlaps(one)) {
                self.exclude.push(one.clone());
            }
        }
        let common = giver.include.iter().filter_map(|one| match one.covers(pattern) {
            true => Some(pattern.clone()),
            false => pattern.covers(one).then(|| one.clone()),
        });
        for one in common.chain(names.iter().map(|name| Pattern((*name).to_owned()))) {
            if !self.include.iter().any(|own| own.covers(&one)) {
                self.include.push(one);
            }
        }
    }

    /// Keeps at least one include pattern, as a valid link has.
    fn remove(&mut self, pattern: &Pattern) {
        if !self.include.iter().all(|one| pattern.covers(one)) {
            self.include.retain(|one| !pattern.covers(one));
        }
        if self.include.iter().any(|one| one.overlaps(pattern)) && !self.exclude.iter().any(|one| one.covers(pattern)) {
            self.exclude.push(pattern.clone());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Patterns with `!` exclude.
    fn selection(text: &str) -> Selection {
        let of = |excludes| {
            let words = text.split_whitespace().filter(|word| word.starts_with('!') == excludes);
            words.map(|word| Pattern::new(word.trim_start_matches('!')).unwrap()).collect()
        };
        Selection { include: of(false), exclude: of(true) }
    }

    #[test]
    fn selections_hand_over_a_pattern_and_select_nothing_new() {
        for (before, after) in [
            (["* !*-test !stock", ""], ["* !*-test !stock !pay*", "pay* !*-test"]),
            (["pay-* orders", "stock"], ["orders", "stock pay-*"]),
            (["*-eu", ""], ["*-eu !pay*", "pay-eu"]),
            (["pay*", "* !pay* !pay-test"], ["pay* !pay*", "* !pay-test"]),
        ] {
            let ([mut giver, mut taker], pattern) = (before.map(selection), Pattern::new("pay*").unwrap());
            taker.add(&pattern, &["pay-eu"], &giver);
            giver.remove(&pattern);
            assert_eq!([giver, taker], after.map(selection));
        }
    }
}
