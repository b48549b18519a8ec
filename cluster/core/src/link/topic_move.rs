//! The move of topics from one link to another, and the selections that both have afterwards.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::{LinkSpec, Pattern, Selection};
use crate::name::Name;
use crate::outcome::Refusal;
use crate::pattern;
use crate::state::State;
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

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum MoveRefusal {
    #[error("link {link} has no topic {topic}: `causeway link show {link}` lists its topics")]
    NoTopic { link: Name, topic: String },
    #[error("link {0} is not another link with the same source, target and direction: name a new link")]
    OtherInstances(Name),
    #[error("link {link} excludes topic {topic}: change its --exclude first, or name a new link")]
    Excluded { link: Name, topic: String },
    #[error("link {link} would rename, filter or transform topic {topic} differently: name a new link")]
    OtherCopies { link: Name, topic: String },
    #[error("topic {topic} has its primary at {primary}, and link {link} has not: move it alone to a new link")]
    OtherPrimary { link: Name, topic: String, primary: Name },
    #[error("link {0} has been through other failovers or refills than these topics: name a new link")]
    OtherPast(Name),
    #[error("link {0} fences users, and only it can lift that fence: switch back without --fence-users first")]
    Fenced(Name),
    #[error("link {0} follows another link to other instances: switch back first")]
    Following(Name),
    /// The link is not named, because the user may not see it.
    #[error("another link keeps the position of topic {0}: move it with `causeway link move-topics`")]
    Held(String),
}

impl TopicMove {
    /// Plans the move of the topics that match. An excluded topic moves if it is named, also by the pattern that
    /// excludes it, or if the other link selects it.
    pub fn plan(state: &State, from: &Name, to: &Name, patterns: &[Pattern]) -> Result<Self, Refusal> {
        let (link, present) =
            (state.links.get(from).ok_or_else(|| Refusal::NoSuchLink(from.clone()))?, state.links.get(to));
        let new = || {
            let (topics, dead_letters, about) = Default::default();
            LinkSpec { name: to.clone(), topics, dead_letters, about, ..link.spec.clone() }
        };
        let mut plan = Self {
            from: link.spec.clone(),
            to: present.map_or_else(new, |present| present.spec.clone()),
            from_version: link.version,
            to_version: present.map(|present| present.version),
            topics: BTreeSet::new(),
        };
        let streams = state.streams_of_link(from).filter(|stream| !stream.keeps_delayed());
        let all = streams.filter_map(|stream| Some(&stream.link.as_ref()?.topic)).chain(link.extensions.pending.keys());
        let all = BTreeSet::from_iter(all);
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
                return Err(MoveRefusal::NoTopic { link: from.clone(), topic: typed.0.clone() }.into());
            }
            taker.add(&pattern, &names, before);
            giver.remove(&pattern);
            plan.topics.extend(names.iter().map(|name| format!("{prefix}{name}")));
        }
        Ok(plan)
    }
}

impl Pattern {
    fn covers(&self, other: &Self) -> bool {
        self.matches(&other.0)
    }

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
