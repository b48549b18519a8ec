//! Compares the rights of a user at two instances. Pure.
//!
//! Resources are named as at the standby. Anything denied there stays denied. Aligning never grants a right that the
//! user lacks at the primary, or one that covers more than the link copies. Source addresses belong to each instance:
//! only new entries take those of the primary.

use std::collections::{BTreeMap, BTreeSet};

use causeway_api::drift::Kind;
use causeway_rocketmq::{AccessEntry, AccessPolicy};

use crate::settings::access::AccessChange;
use crate::settings::resources::{Naming, is_plain, overlap};
use crate::settings::{Difference, Remedy, Setting};

/// Shown in place of a missing entry.
const NONE: &str = "none";

const ALL_ACTIONS: &str = "All";

/// Rights of a user at both instances.
#[derive(Debug)]
pub struct RightsPair<'a> {
    pub name: &'a str,
    /// Entries at the instance that takes producers.
    pub primary: &'a [AccessEntry],
    /// Entries on each broker of the standby.
    pub standby: Vec<&'a [AccessEntry]>,
    /// Translates resources of the primary into those of the standby.
    pub naming: Naming<'a>,
    /// Reason why none of these differences is aligned.
    pub kept: Option<&'a str>,
}

/// Identifies an entry among those of a user.
type Key<'a> = (AccessPolicy, &'a str);

fn key(entry: &AccessEntry) -> Key<'_> {
    (entry.policy, &entry.resource)
}

/// An entry of the primary, and the same entry with the resource name of the standby.
type Pair<'a> = (&'a AccessEntry, AccessEntry);

impl RightsPair<'_> {
    #[must_use]
    pub fn differences(&self) -> Vec<Difference> {
        let pairs = self.primary.iter().filter_map(|entry| {
            let resource = self.naming.of(&entry.resource)?;
            Some((entry, AccessEntry { resource, ..entry.clone() }))
        });
        let pairs: Vec<Pair<'_>> = pairs.collect();
        let keys: BTreeSet<Key<'_>> = pairs.iter().map(|(_, wanted)| key(wanted)).collect();
        let mut renamed: BTreeMap<String, &AccessEntry> = BTreeMap::new();
        for entry in self.primary {
            renamed.extend(self.naming.escaping(&entry.resource).map(|resource| (resource, entry)));
        }
        let mut found: Vec<Difference> = pairs.iter().flat_map(|pair| self.of_entry(&pairs, pair)).collect();
        found.extend(renamed.iter().filter_map(|(resource, entry)| self.renamed(&keys, resource, entry)));
        let others = self.standby.iter().flat_map(|entries| *entries).map(|entry| (key(entry), entry));
        let is_only_there = |(key, entry): &(Key<'_>, &AccessEntry)| {
            let is_of_link = self.naming.reversed().of(&entry.resource).is_some();
            is_of_link && !keys.contains(key) && !renamed.contains_key(&entry.resource)
        };
        let only_there: BTreeMap<Key<'_>, &AccessEntry> = others.filter(is_only_there).collect();
        found.extend(only_there.into_iter().map(|(key, entry)| {
            let stays = Remedy::by_hand("it stays: if the primary should have it too, mqadmin updateAcl there");
            self.difference(key, (NONE, &reported(entry)), "the user has other permissions at the standby", stays)
        }));
        found
    }

    /// Corresponding entry on each broker of the standby.
    fn there<'a>(&'a self, wanted: &'a AccessEntry) -> impl Iterator<Item = Option<&'a AccessEntry>> {
        self.standby.iter().map(|entries| entries.iter().find(|entry| key(entry) == key(wanted)))
    }

    fn of_entry(&self, pairs: &[Pair<'_>], pair: &Pair<'_>) -> Vec<Difference> {
        let (_, wanted) = pair;
        let mut found = Vec::new();
        let text = |entry: Option<&AccessEntry>| entry.map_or_else(|| NONE.to_owned(), reported);
        let there: BTreeSet<String> = self.there(wanted).map(text).filter(|there| *there != reported(wanted)).collect();
        if !there.is_empty() {
            let there = there.into_iter().collect::<Vec<_>>().join("; ");
            let why = if wanted.is_allowed {
                "the standby refuses clients of this user"
            } else {
                "the user has more permissions at the standby"
            };
            found.push(self.difference(key(wanted), (&reported(wanted), &there), why, self.remedy(pairs, pair)));
        }
        let addresses: BTreeSet<String> = self.there(wanted).flatten().map(from).collect();
        if addresses.iter().any(|there| *there != from(wanted)) {
            let there = addresses.into_iter().collect::<Vec<_>>().join("; ");
            let by_hand = "client addresses are not synced: correct them with mqadmin updateAcl if needed";
            let why = "it applies to other client addresses";
            let mut difference = self.difference(key(wanted), (&from(wanted), &there), why, Remedy::by_hand(by_hand));
            difference.setting.name.push_str(" from");
            found.push(difference);
        }
        found
    }

    /// Way to resolve a difference of an entry.
    ///
    /// The version of the brokers determines which of two entries for the same topic applies. Therefore every deny
    /// counts that overlaps with the allowed resource.
    fn remedy(&self, pairs: &[Pair<'_>], (here, wanted): &Pair<'_>) -> Remedy {
        let by_hand = if !is_plain(&wanted.resource) {
            "it covers the whole instance: if the standby needs it, add it with mqadmin updateAcl"
        } else if !self.naming.is_whole(&here.resource) {
            "it covers more than the link copies: grant what the user needs with mqadmin updateAcl"
        } else if self.is_denied_there(pairs, wanted) {
            "the standby denies all or part of it: lift that with mqadmin updateAcl if it is outdated"
        } else if self.lacks_a_deny(pairs, here) {
            "the primary denies part of it: first add that denial at the standby with mqadmin updateAcl"
        } else {
            return AccessChange::PutEntry(wanted.clone()).into();
        };
        Remedy::by_hand(by_hand)
    }

    /// True if an entry would override a deny of the standby that the primary does not have.
    fn is_denied_there(&self, pairs: &[Pair<'_>], wanted: &AccessEntry) -> bool {
        let is_undone = |deny: &&AccessEntry| {
            let is_in_place = key(deny) == key(wanted);
            !deny.is_allowed && (is_in_place || wanted.is_allowed && overlap(&deny.resource, &wanted.resource))
        };
        let is_of_both =
            |deny: &AccessEntry| pairs.iter().any(|(_, own)| key(own) == key(deny) && denies_as_much(own, deny));
        self.standby.iter().flat_map(|entries| *entries).filter(is_undone).any(|deny| !is_of_both(deny))
    }

    /// True if the primary denies a part of what an entry allows, and the standby would not.
    fn lacks_a_deny(&self, pairs: &[Pair<'_>], here: &AccessEntry) -> bool {
        let is_limit = |deny: &&AccessEntry| !deny.is_allowed && overlap(&deny.resource, &here.resource);
        let is_taken = |deny: &AccessEntry| pairs.iter().any(|pair| pair.0 == deny && self.is_taken(pairs, pair));
        here.is_allowed && self.primary.iter().filter(is_limit).any(|deny| !is_taken(deny))
    }

    /// True if each broker of the standby has a deny of the primary, or gets it together with the entry that it limits.
    fn is_taken(&self, pairs: &[Pair<'_>], pair: &Pair<'_>) -> bool {
        let (_, wanted) = pair;
        let is_written = matches!(self.remedy(pairs, pair), Remedy::Align(_));
        self.there(wanted).all(|known| {
            known.map_or(is_written, |known| {
                // An existing entry keeps its addresses.
                let addresses = &known.source_addresses;
                let holds = addresses.is_empty() || *addresses == wanted.source_addresses;
                holds && (is_written || denies_as_much(known, wanted))
            })
        })
    }

    /// Difference for a renamed topic that a prefix entry of the primary covers, but the translated entry does not.
    fn renamed(&self, keys: &BTreeSet<Key<'_>>, resource: &str, entry: &AccessEntry) -> Option<Difference> {
        let is_there = |entries: &&[AccessEntry]| entries.iter().any(|entry| entry.resource == resource);
        let key = (entry.policy, resource);
        if keys.contains(&key) || self.standby.iter().all(is_there) {
            return None;
        }
        let by_hand =
            format!("the link renames {}: grant it under the new name with mqadmin createAcl", entry.resource);
        let why = "the standby refuses clients of this user";
        Some(self.difference(key, (&reported(entry), NONE), why, Remedy::ByHand(by_hand)))
    }

    fn difference(
        &self,
        (policy, resource): Key<'_>,
        (here, there): (&str, &str),
        why: &str,
        remedy: Remedy,
    ) -> Difference {
        let name = match policy {
            AccessPolicy::Custom => resource.to_owned(),
            AccessPolicy::Default => format!("{resource} (default)"),
        };
        Difference {
            setting: Setting { kind: Kind::Policy, of: self.name.to_owned(), name },
            at_primary: here.to_owned(),
            at_standby: there.to_owned(),
            why: why.to_owned(),
            remedy: self.kept.map_or(remedy, Remedy::by_hand),
        }
    }
}

/// True if one entry denies everything that another one denies for the same resource.
fn denies_as_much(one: &AccessEntry, other: &AccessEntry) -> bool {
    !one.is_allowed && (one.actions.contains(ALL_ACTIONS) || one.actions.is_superset(&other.actions))
}

/// Text of an entry, without its addresses.
fn reported(entry: &AccessEntry) -> String {
    let decision = if entry.is_allowed { "allow" } else { "deny" };
    let actions: Vec<&str> = entry.actions.iter().map(String::as_str).collect();
    format!("{decision} {}", actions.join(", "))
}

/// Text of an entry's source addresses.
fn from(entry: &AccessEntry) -> String {
    let addresses: Vec<&str> = entry.source_addresses.iter().map(String::as_str).collect();
    if addresses.is_empty() { "everywhere".to_owned() } else { addresses.join(", ") }
}

#[cfg(test)]
mod tests {
    use causeway_core::ids::{LinkId, Timestamp};
    use causeway_core::link::{Link, LinkSpec, Pattern, Selection, TopicMapping};

    use super::*;
    use crate::topics::tests::link;

    fn entry(resource: &str, actions: &[&str], is_allowed: bool) -> AccessEntry {
        let actions = actions.iter().map(|action| (*action).to_owned()).collect();
        let (policy, source_addresses) = (AccessPolicy::Custom, BTreeSet::new());
        AccessEntry { policy, resource: resource.to_owned(), actions, source_addresses, is_allowed }
    }

    fn from_office(entry: AccessEntry) -> AccessEntry {
        AccessEntry { source_addresses: ["10.0.0.0/8".to_owned()].into(), ..entry }
    }

    /// Differences as `name here/there`, with a star if they can be aligned.
    fn found(primary: &[AccessEntry], standby: &[&[AccessEntry]], kept: Option<&str>) -> Vec<String> {
        let mapping =
            TopicMapping { prefix: "qd-".to_owned(), renamed: [("pay".to_owned(), "paid".to_owned())].into() };
        let groups = Selection { include: vec![Pattern::everything()], exclude: Vec::new() };
        found_by(LinkSpec { mapping, groups, ..link() }, primary, standby, kept)
    }

    /// Like `found`, for a link that does not rename topics.
    fn found_of(topics: [&[&str]; 2], primary: &[AccessEntry], standby: &[AccessEntry]) -> Vec<String> {
        let [include, exclude] =
            topics.map(|texts| texts.iter().map(|text| Pattern::new(*text).unwrap()).collect::<Vec<_>>());
        found_by(LinkSpec { topics: Selection { include, exclude }, ..link() }, primary, &[standby], None)
    }

    fn found_by(
        spec: LinkSpec,
        primary: &[AccessEntry],
        standby: &[&[AccessEntry]],
        kept: Option<&str>,
    ) -> Vec<String> {
        let link = Link::new(LinkId(7), spec, 7, Timestamp(9));
        let naming = Naming::from(&link, &link.spec.source);
        let text = |Difference { setting, at_primary, at_standby, remedy, .. }: Difference| {
            let mended = if matches!(remedy, Remedy::Align(_)) { "*" } else { "" };
            format!("{} {at_primary}/{at_standby}{mended}", setting.name)
        };
        let pair = RightsPair { name: "shop", primary, standby: standby.to_vec(), naming, kept };
        pair.differences().into_iter().map(text).collect()
    }

    #[test]
    fn rights_are_compared_under_the_names_of_the_standby() {
        let here = [entry("Topic:orders", &["Pub", "Sub"], true), entry("Group:billing", &["Sub"], true)];
        let there = [entry("Topic:qd-orders", &["Sub", "Pub"], true), entry("Group:billing", &["Sub"], true)];
        assert_eq!(found(&here, &[&there], None), [""; 0]);
        let missing = ["Topic:qd-orders allow Pub, Sub/none*", "Group:billing allow Sub/none*"];
        assert_eq!(found(&here, &[&there, &[]], None), missing);
        assert_eq!(found(&here[..1], &[&[]], Some("no such user")), ["Topic:qd-orders allow Pub, Sub/none"]);
    }

    #[test]
    fn what_is_denied_there_or_only_there_stays() {
        let here = [entry("Topic:orders", &["Pub"], true)];
        let denied = [entry("Topic:qd-orders", &["Pub"], false), entry("Topic:qd-x", &["Sub"], true)];
        let expected = ["Topic:qd-orders allow Pub/deny Pub", "Topic:qd-x none/allow Sub"];
        assert_eq!(found(&here, &[&denied], None), expected);
        let less = [entry("Topic:orders", &["Pub"], false)];
        let open = [entry("Topic:qd-orders", &["Pub"], true), entry("Topic:others", &["Pub"], true)];
        assert_eq!(
            found(&less, &[&open], None),
            ["Topic:qd-orders deny Pub/allow Pub*"],
            "others are no business of it"
        );
    }

    #[test]
    fn a_pattern_that_is_wider_than_the_link_is_for_people() {
        let here = [entry("Topic:*", &["Sub"], true), entry("Topic:salaries", &["Sub"], false)];
        assert_eq!(found_of([&["*"], &["salaries"]], &here, &[]), ["Topic:* allow Sub/none"], "its deny is left out");
        let names = ["Topic:*", "Topic:ord*", "Topic:orders*", "Topic:orders-eu*", "Topic:orders"];
        let expected = names.map(|name| {
            let mended = if name.starts_with("Topic:orders") { "*" } else { "" };
            format!("{name} allow Sub/none{mended}")
        });
        assert_eq!(found_of([&["orders*"], &[]], &names.map(|name| entry(name, &["Sub"], true)), &[]), expected);
    }

    #[test]
    fn an_allow_is_taken_along_with_its_denies_or_not_at_all() {
        let here = [entry("Topic:*", &["Sub"], true), entry("Topic:salaries", &["Sub"], false)];
        let all: [&[&str]; 2] = [&["*"], &[]];
        assert_eq!(found_of(all, &here, &[]), ["Topic:* allow Sub/none*", "Topic:salaries deny Sub/none*"]);
        assert_eq!(found_of(all, &here, &here[1..]), ["Topic:* allow Sub/none*"]);
        let elsewhere = [from_office(here[1].clone())];
        assert_eq!(found_of(all, &here, &elsewhere)[0], "Topic:* allow Sub/none", "it is not denied to all there");
        let wide = [entry("Topic:*", &["Sub"], false), entry("Topic:orders", &["Sub"], true)];
        let left = ["Topic:* deny Sub/none", "Topic:orders allow Sub/none"];
        assert_eq!(found_of([&["orders"], &[]], &wide, &[]), left);
    }

    #[test]
    fn what_a_deny_there_covers_stays_denied() {
        let (all, here): ([&[&str]; 2], _) = ([&["*"], &[]], [entry("Topic:orders", &["Sub"], true)]);
        let denied = entry("Topic:orders*", &["Pub", "Sub"], false);
        let left = ["Topic:orders allow Sub/none", "Topic:orders* none/deny Pub, Sub"];
        assert_eq!(found_of(all, &here, std::slice::from_ref(&denied)), left);
        let both = [here[0].clone(), denied.clone()];
        assert_eq!(found_of(all, &both, std::slice::from_ref(&denied)), ["Topic:orders allow Sub/none*"]);
        let less = [entry("Topic:orders*", &["Pub"], false)];
        assert_eq!(found_of(all, &less, &[denied]), ["Topic:orders* deny Pub/deny Pub, Sub"], "a deny is not loosened");
    }

    #[test]
    fn rights_over_the_instance_and_addresses_are_for_people() {
        let whole = [entry("Cluster:*", &["Update"], true), entry("*", &["All"], true)];
        assert_eq!(found(&whole, &[&[]], None), ["Cluster:* allow Update/none", "* allow All/none"]);
        let here = [from_office(entry("Group:g", &["Sub"], true))];
        let there = [entry("Group:g", &["Sub"], true)];
        assert_eq!(found(&here, &[&there], None), ["Group:g from 10.0.0.0/8/everywhere"]);
    }

    #[test]
    fn a_renamed_topic_needs_an_entry_of_its_own() {
        let here = [entry("Topic:*", &["Pub"], true)];
        let there = entry("Topic:qd-*", &["Pub"], true);
        assert_eq!(found(&here, &[std::slice::from_ref(&there)], None), ["Topic:paid allow Pub/none"]);
        let own = [there, entry("Topic:paid", &["Pub"], true)];
        assert_eq!(found(&here, &[&own], None), [""; 0]);
    }
}
