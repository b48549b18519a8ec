//! Computes the access entries that block a user from publishing to a topic, and those that undo it. Pure.
//!
//! A user has one entry per resource. The entry that a fence replaces is saved among the same user's entries, in the
//! same request, under a resource that cannot be a topic: `Topic:orders#fence-of-dr`. It therefore survives any crash,
//! and people can read it. If there was no entry, one that only denies publishing is saved. This is unambiguous,
//! because a user who already has such an entry needs no fence.

use std::collections::BTreeSet;

use causeway_core::name::Name;
use causeway_rocketmq::{AccessEntry, AccessPolicy};

const PUBLISH: &str = "Pub";
const EVERY_ACTION: &str = "All";

/// Meaning of [`EVERY_ACTION`], without publishing.
const OTHER_ACTIONS: [&str; 6] = ["Sub", "Create", "Update", "Delete", "Get", "List"];

/// Separates the topic from the name of the link. Not allowed in topic names.
const FENCE: &str = "#fence-of-";

/// Changes that remove fences. `restored` has to be written first.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Lowering {
    /// Original entries.
    pub restored: Vec<AccessEntry>,
    /// Resources whose entries are deleted. The saved originals come last.
    pub removed: Vec<String>,
}

/// No entry can deny publishing without changing other rights.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Inseparable;

/// Entries that block a user from publishing to a topic. Empty if the user cannot publish anyway.
///
/// # Errors
/// [`Inseparable`] if an entry for several topics allows publishing while the topic's own entry sets other rights that
/// would be lost.
pub fn raised(rights: &[AccessEntry], topic: &str, link: &Name) -> Result<Vec<AccessEntry>, Inseparable> {
    if !may_publish(rights, topic) {
        return Ok(Vec::new());
    }
    let (resource, kept) = (format!("Topic:{topic}"), format!("Topic:{topic}{FENCE}{link}"));
    let present = custom(rights, &resource);
    // An existing fence that no longer works, because another entry now allows publishing.
    let before = match custom(rights, &kept) {
        Some(before) if present.is_some_and(|present| is_fence(present, before)) => original(before, &resource),
        _ => present.cloned(),
    };
    let fence = fence_for(rights, topic, before.as_ref())?;
    let kept = AccessEntry { resource: kept, ..before.unwrap_or_else(|| denial(&resource)) };
    Ok(vec![kept, fence])
}

/// Removes all fences of a link. Entries that somebody has changed since stay as they are.
#[must_use]
pub fn lowered(rights: &[AccessEntry], link: &Name) -> Lowering {
    let ending = format!("{FENCE}{link}");
    let (mut lowering, mut kept_ones) = (Lowering::default(), Vec::new());
    for kept in rights.iter().filter(|entry| entry.policy == AccessPolicy::Custom) {
        let Some(resource) = kept.resource.strip_suffix(&ending) else { continue };
        if custom(rights, resource).is_some_and(|present| is_fence(present, kept)) {
            match original(kept, resource) {
                Some(before) => lowering.restored.push(before),
                None => lowering.removed.push(resource.to_owned()),
            }
        }
        kept_ones.push(kept.resource.clone());
    }
    lowering.removed.append(&mut kept_ones);
    lowering
}

/// Rights of a user without the fences of any link.
#[must_use]
pub fn without_fences(rights: &[AccessEntry]) -> Vec<AccessEntry> {
    let kept = |resource: &str| {
        let is_kept = |entry: &&AccessEntry| entry.resource.split_once(FENCE).is_some_and(|(of, _)| of == resource);
        rights.iter().find(is_kept)
    };
    let before = |entry: &AccessEntry| match kept(&entry.resource) {
        Some(before) if entry.policy == AccessPolicy::Custom && is_fence(entry, before) => {
            original(before, &entry.resource)
        }
        _ => Some(entry.clone()),
    };
    rights.iter().filter(|entry| !entry.resource.contains(FENCE)).filter_map(before).collect()
}

/// True if a user may publish to a topic, from at least some address.
#[must_use]
pub fn may_publish(rights: &[AccessEntry], topic: &str) -> bool {
    let own = custom(rights, &format!("Topic:{topic}")).filter(|own| names(own, PUBLISH));
    match own {
        Some(own) if !own.is_allowed && own.source_addresses.is_empty() => false,
        Some(own) if own.is_allowed => true,
        _ => wider(rights, topic).any(|entry| entry.is_allowed && names(entry, PUBLISH)),
    }
}

/// Entry of the topic while the fence is up.
fn fence_for(rights: &[AccessEntry], topic: &str, before: Option<&AccessEntry>) -> Result<AccessEntry, Inseparable> {
    let denial = denial(&format!("Topic:{topic}"));
    let Some(before) = before else { return Ok(denial) };
    let others = other_actions(before);
    let is_decided_alike = |action: &String| {
        // The longest resource name is the most specific one.
        let naming = |policy| {
            let naming = wider(rights, topic).filter(move |entry| entry.policy == policy && names(entry, action));
            naming.max_by_key(|entry| entry.resource.len())
        };
        let closest = naming(AccessPolicy::Custom).or_else(|| naming(AccessPolicy::Default));
        let is_everywhere = |entry: &AccessEntry| entry.source_addresses.is_empty();
        is_everywhere(before)
            && closest.map_or(!before.is_allowed, |other| is_everywhere(other) && other.is_allowed == before.is_allowed)
    };
    if others.iter().all(is_decided_alike) {
        return Ok(denial);
    }
    let is_allowed_beside = wider(rights, topic).any(|entry| entry.is_allowed && names(entry, PUBLISH));
    if is_allowed_beside { Err(Inseparable) } else { Ok(AccessEntry { actions: others, ..before.clone() }) }
}

/// True if a fence created the entry `present` from the saved one.
fn is_fence(present: &AccessEntry, kept: &AccessEntry) -> bool {
    let as_kept = AccessEntry { resource: kept.resource.clone(), ..present.clone() };
    as_kept == denial(&kept.resource) || as_kept == AccessEntry { actions: other_actions(kept), ..kept.clone() }
}

/// Entry from before the fence; `None` if there was none.
fn original(kept: &AccessEntry, resource: &str) -> Option<AccessEntry> {
    (*kept != denial(&kept.resource)).then(|| AccessEntry { resource: resource.to_owned(), ..kept.clone() })
}

fn denial(resource: &str) -> AccessEntry {
    AccessEntry {
        policy: AccessPolicy::Custom,
        resource: resource.to_owned(),
        actions: [PUBLISH.to_owned()].into(),
        source_addresses: BTreeSet::new(),
        is_allowed: false,
    }
}

fn custom<'a>(rights: &'a [AccessEntry], resource: &str) -> Option<&'a AccessEntry> {
    rights.iter().find(|entry| entry.policy == AccessPolicy::Custom && entry.resource == resource)
}

/// Entries that apply to a topic if its own entry does not.
fn wider<'a>(rights: &'a [AccessEntry], topic: &'a str) -> impl Iterator<Item = &'a AccessEntry> {
    rights.iter().filter(move |entry| match entry.resource.strip_prefix("Topic:") {
        Some(name) => match name.strip_suffix('*') {
            Some(beginning) => topic.starts_with(beginning),
            None => entry.policy == AccessPolicy::Default && name == topic,
        },
        None => entry.resource == "*",
    })
}

fn names(entry: &AccessEntry, action: &str) -> bool {
    entry.actions.contains(action) || entry.actions.contains(EVERY_ACTION)
}

fn other_actions(entry: &AccessEntry) -> BTreeSet<String> {
    if entry.actions.contains(EVERY_ACTION) {
        return OTHER_ACTIONS.map(str::to_owned).into();
    }
    entry.actions.iter().filter(|action| *action != PUBLISH).cloned().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn link() -> Name {
        Name::new("dr").unwrap()
    }

    fn entry(resource: &str, actions: &[&str], is_allowed: bool) -> AccessEntry {
        let actions = actions.iter().map(|action| (*action).to_owned()).collect();
        AccessEntry { actions, is_allowed, ..denial(resource) }
    }

    /// Applies written entries as a broker does.
    fn put(rights: &mut Vec<AccessEntry>, entries: Vec<AccessEntry>) {
        for entry in entries {
            rights.retain(|known| (known.policy, &known.resource) != (entry.policy, &entry.resource));
            rights.push(entry);
        }
    }

    /// Runs at most this many steps of lowering the fence.
    fn lower(rights: &mut Vec<AccessEntry>, steps: usize) {
        let Lowering { restored, removed } = lowered(rights, &link());
        let whole = restored.len() + removed.len();
        for step in 0..whole.min(steps) {
            match restored.get(step) {
                Some(entry) => put(rights, vec![entry.clone()]),
                None => {
                    let resource = &removed[step - restored.len()];
                    rights.retain(|entry| (entry.policy, &entry.resource) != (AccessPolicy::Custom, resource));
                }
            }
        }
    }

    fn sorted(mut rights: Vec<AccessEntry>) -> Vec<AccessEntry> {
        rights.sort_by(|one, other| (one.policy, &one.resource).cmp(&(other.policy, &other.resource)));
        rights
    }

    /// True if a user may perform an action on the topic, by the rules of brokers without regard to addresses.
    fn may(rights: &[AccessEntry], action: &str) -> bool {
        let of = |policy| {
            let own = rights.iter().filter(move |entry| entry.policy == policy && entry.resource == "Topic:orders");
            let wider = wider(rights, "orders").filter(move |entry| entry.policy == policy);
            own.chain(wider)
                .filter(|entry| names(entry, action))
                .max_by_key(|entry| (!entry.resource.ends_with('*'), entry.resource.len()))
        };
        of(AccessPolicy::Custom).or_else(|| of(AccessPolicy::Default)).is_some_and(|entry| entry.is_allowed)
    }

    /// Rights that have to be unchanged after a fence was raised and lowered.
    fn cases() -> Vec<Vec<AccessEntry>> {
        let by_default = |entry| AccessEntry { policy: AccessPolicy::Default, ..entry };
        let office = AccessEntry {
            source_addresses: ["10.0.0.0/8".to_owned()].into(),
            ..entry("Topic:orders", &["Pub", "Sub"], true)
        };
        vec![
            vec![entry("Topic:*", &["Pub", "Sub"], true)],
            vec![entry("Topic:orders", &["Pub"], true)],
            vec![entry("Topic:orders", &["Pub", "Sub", "Get"], true)],
            vec![entry("Topic:orders", &["All"], true)],
            vec![entry("*", &["All"], true), entry("Topic:orders", &["Pub", "Sub"], true)],
            vec![entry("Topic:ord*", &["Pub"], true), entry("Topic:orders", &["Sub"], false)],
            vec![by_default(entry("Topic:orders", &["Pub", "Sub"], true)), entry("Topic:stock", &["Pub"], true)],
            vec![office],
        ]
    }

    #[test]
    fn a_fence_denies_publishing_and_nothing_else_and_leaves_no_trace() {
        for before in cases() {
            let mut rights = before.clone();
            put(&mut rights, raised(&before, "orders", &link()).unwrap());
            assert!(!may(&rights, PUBLISH) && !may_publish(&rights, "orders"), "{rights:?}");
            let others = |rights: &[AccessEntry]| OTHER_ACTIONS.map(|action| may(rights, action));
            assert_eq!(others(&rights), others(&before), "{before:?}");
            assert_eq!(raised(&rights, "orders", &link()), Ok(Vec::new()), "it stands");
            assert_eq!(sorted(without_fences(&rights)), sorted(before.clone()));
            // A node that lowers the fence can crash after any step, and another one continues.
            for steps in 0..=2 {
                let mut rights = rights.clone();
                lower(&mut rights, steps);
                lower(&mut rights, usize::MAX);
                assert_eq!(sorted(rights), sorted(before.clone()), "interrupted after {steps}");
            }
        }
    }

    #[test]
    fn who_cannot_publish_needs_no_fence_and_keeps_its_own_denial() {
        let denied = [entry("Topic:*", &["Pub"], true), entry("Topic:orders", &["Pub"], false)];
        for rights in [&denied[..], &[], &[entry("Topic:stock", &["Pub"], true)]] {
            assert_eq!(raised(rights, "orders", &link()), Ok(Vec::new()));
            assert_eq!(lowered(rights, &link()), Lowering::default());
        }
    }

    #[test]
    fn what_somebody_changed_meanwhile_stays() {
        let mut rights = vec![entry("Topic:orders", &["Pub", "Sub"], true)];
        let fence = raised(&rights, "orders", &link()).unwrap();
        put(&mut rights, fence);
        let changed = entry("Topic:orders", &["Sub", "Get", "List"], true);
        put(&mut rights, vec![changed.clone()]);
        lower(&mut rights, usize::MAX);
        assert_eq!(rights, [changed]);
    }

    #[test]
    fn a_fence_is_raised_again_over_what_would_open_it_and_still_knows_what_was_before() {
        let before = entry("Topic:orders", &["Pub", "Sub"], true);
        let mut rights = vec![before.clone()];
        let fence = raised(&rights, "orders", &link()).unwrap();
        put(&mut rights, fence);
        let opening = entry("Topic:*", &["Pub", "Sub"], true);
        rights.push(opening.clone());
        let again = raised(&rights, "orders", &link()).unwrap();
        put(&mut rights, again);
        assert!(!may(&rights, PUBLISH) && may(&rights, "Sub"), "{rights:?}");
        lower(&mut rights, usize::MAX);
        assert_eq!(sorted(rights), sorted(vec![before, opening]));
    }

    #[test]
    fn what_cannot_be_kept_apart_is_refused() {
        let rights = [entry("Topic:*", &["Pub"], true), entry("Topic:orders", &["Pub", "Sub"], true)];
        assert_eq!(raised(&rights, "orders", &link()), Err(Inseparable));
    }
}
