//! Infers which clients get their routes from the nodes. Pure.
//!
//! A route request names no client. A node knows only the host and language of each connection, and the groups whose
//! retry topics it asks for. So the connections at the nodes are counted against such clients at the brokers. They
//! follow only if the numbers are equal: a further connection shows that one is counted that brokers do not list.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use causeway_api::clients::ClientKind;
use causeway_runtime::status::node::Follower;

use crate::links::census::Member;

/// A host, true for Java, and a group with retries; none for clients without such a group.
type Key<'a> = (IpAddr, bool, Option<&'a str>);

const JAVA: &str = "JAVA";

/// For each member: true if it follows, none if that is not known. `is_whole` is false if followers may be missing.
pub(super) fn infer(members: &[&Member], by_node: &[&[Follower]], is_whole: bool) -> Vec<Option<bool>> {
    let mut clients: BTreeMap<(IpAddr, &str), (&str, BTreeSet<&str>)> = BTreeMap::new();
    for Member { group, kind, client, .. } in members {
        let Some(ip) = client.ip else { continue };
        let (_, groups) = clients.entry((ip, &client.id)).or_insert((&client.language, BTreeSet::new()));
        groups.extend(matches!(kind, ClientKind::Push | ClientKind::Pop).then_some(group.as_str()));
    }
    let clients = clients.into_iter().map(|(id, (language, groups))| (id, keys(id.0, language, groups.into_iter())));
    let clients = BTreeMap::from_iter(clients);
    let at_brokers = tally(clients.values().flatten().copied());
    let (mut active, mut connected) = (BTreeMap::<Key<'_>, usize>::new(), BTreeSet::new());
    for followers in by_node {
        let moving = || followers.iter().filter(|follower| !follower.stays);
        connected.extend(moving().flat_map(keys_of));
        for (key, count) in tally(moving().filter(|follower| !follower.is_idle).flat_map(keys_of)) {
            let known = active.entry(key).or_default();
            // Java's client stays with one node. Go's asks the nodes in turn, and is connected to each.
            let (_, is_java, _) = key;
            *known = if is_java { *known + count } else { count.max(*known) };
        }
    }
    let follows = |member: &&Member| {
        let own = clients.get(&(member.client.ip?, member.client.id.as_str()))?;
        if own.iter().any(|key| active.get(key) == at_brokers.get(key)) {
            return Some(true);
        }
        (is_whole && polls(member) && own.iter().any(|key| !connected.contains(key))).then_some(false)
    };
    members.iter().map(follows).collect()
}

/// False for a client that asks for routes only when it starts. Every client of 4.x polls the route of a template.
fn polls(member: &Member) -> bool {
    member.kind != ClientKind::Assigned
        || member.client.version.as_ref().is_some_and(|version| version.starts_with('4'))
}

fn keys_of(follower: &Follower) -> Vec<Key<'_>> {
    keys(follower.ip, &follower.language, follower.groups.iter().map(String::as_str))
}

fn keys<'a>(ip: IpAddr, language: &str, groups: impl Iterator<Item = &'a str>) -> Vec<Key<'a>> {
    let keys: Vec<Key<'_>> = groups.map(|group| (ip, language == JAVA, Some(group))).collect();
    if keys.is_empty() { vec![(ip, language == JAVA, None)] } else { keys }
}

fn tally<'a>(keys: impl Iterator<Item = Key<'a>>) -> BTreeMap<Key<'a>, usize> {
    let mut counts = BTreeMap::new();
    keys.for_each(|key| *counts.entry(key).or_default() += 1);
    counts
}

#[cfg(test)]
mod tests {
    use causeway_rocketmq::Connected;

    use super::*;

    /// A host, a client and a consumer group, or none for a producer. Clients whose names begin with `go` are Go's.
    fn member(&(host, id, group): &(u8, &str, &str)) -> Member {
        let kind = match group {
            "" => ClientKind::Producer,
            "assigned" => ClientKind::Assigned,
            _ => ClientKind::Push,
        };
        let (ip, language) = (Some([10, 0, 0, host].into()), if id.starts_with("go") { "GO" } else { JAVA });
        let client = Connected { id: id.to_owned(), ip, language: language.to_owned(), version: None };
        Member { group: group.to_owned(), kind, client, topics: Default::default() }
    }

    fn java(host: u8, group: &str) -> Follower {
        let (ip, groups) = ([10, 0, 0, host].into(), group.split_terminator(',').map(str::to_owned).collect());
        Follower { ip, language: JAVA.to_owned(), groups, stays: group == "unsynced", is_idle: false }
    }

    fn inferred(members: &[(u8, &str, &str)], by_node: &[&[Follower]], is_whole: bool) -> Vec<Option<bool>> {
        infer(&Vec::from_iter(&Vec::from_iter(members.iter().map(member))), by_node, is_whole)
    }

    #[test]
    fn a_client_follows_only_if_the_nodes_have_a_connection_for_each_like_it() {
        let producers = [(1, "a", ""), (1, "b", ""), (2, "c", "")];
        assert_eq!(inferred(&producers, &[&[java(1, "")], &[java(1, "")]], true), [true, true, false].map(Some));
        assert_eq!(inferred(&producers, &[&[java(1, ""), java(2, "")]], true), [None, None, Some(true)], "one of two");
        assert_eq!(inferred(&producers, &[], false), [None; 3], "a node does not report");
    }

    #[test]
    fn another_process_of_the_host_is_no_evidence() {
        let (producer, idle) = ([(1, "a", "")], Follower { is_idle: true, ..java(1, "") });
        let go = [Follower { language: "OTHER".to_owned(), ..java(1, "") }];
        assert_eq!(inferred(&producer, &[&[idle]], true), [None]);
        assert_eq!(inferred(&producer, &[&[java(1, ""), java(1, "")]], true), [None], "brokers list only one");
        assert_eq!(inferred(&[(1, "a", ""), (1, "b", "assigned")], &[&[java(1, "")]], true), [None; 2]);
        assert_eq!(inferred(&[(1, "a", ""), (1, "go", "")], &[&go, &go, &go], true), [false, true].map(Some));
        assert_eq!(inferred(&[(1, "go1", ""), (1, "go2", "")], &[&go, &go, &go], true), [None; 2]);
    }

    #[test]
    fn clients_of_one_host_are_told_apart_by_their_groups() {
        let members = [(1, "a", "billing"), (1, "a", ""), (1, "b", ""), (1, "c", "audit"), (1, "d", "unsynced")];
        let followers = [java(1, "billing"), java(1, "unsynced")];
        assert_eq!(inferred(&members, &[&followers], true), [true, true, false, false, false].map(Some));
    }
}
