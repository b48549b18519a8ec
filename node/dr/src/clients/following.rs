//! Infers which clients get their routes from the nodes. Pure.
//!
//! A route request names no client. A node knows only the host of each connection, and the groups whose retry topics
//! it asks for. So the connections at the nodes are counted against the clients at the brokers, by host and group.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use causeway_api::clients::ClientKind;
use causeway_runtime::status::node::Follower;

use crate::links::census::Member;

/// A host, and a group with retries; none for clients without such a group.
type Key<'a> = (IpAddr, Option<&'a str>);

/// For each member: true if it follows, none if that is not known. `is_whole` is false if followers may be missing.
pub(super) fn infer(members: &[&Member], followers: &[&Follower], is_whole: bool) -> Vec<Option<bool>> {
    let mut groups: BTreeMap<(IpAddr, &str), BTreeSet<&str>> = BTreeMap::new();
    for member in members.iter().filter(|member| polls(member)) {
        let Some(ip) = member.client.ip else { continue };
        let has_retries = matches!(member.kind, ClientKind::Push | ClientKind::Pop);
        groups.entry((ip, &member.client.id)).or_default().extend(has_retries.then_some(member.group.as_str()));
    }
    let at_brokers = tally(groups.iter().flat_map(|((ip, _), groups)| keys(*ip, groups.iter().copied())));
    let moving = followers.iter().filter(|follower| !follower.stays);
    let at_nodes = tally(moving.flat_map(|follower| keys(follower.ip, follower.groups.iter().map(String::as_str))));
    let follows = |member: &&Member| {
        let ip = member.client.ip?;
        let own = keys(ip, groups.get(&(ip, member.client.id.as_str()))?.iter().copied());
        if own.iter().any(|key| at_nodes.get(key) >= at_brokers.get(key)) {
            return Some(true);
        }
        (is_whole && own.iter().any(|key| !at_nodes.contains_key(key))).then_some(false)
    };
    members.iter().map(follows).collect()
}

/// False for a client that asks for routes only when it starts. Every client of 4.x polls the route of a template.
fn polls(member: &Member) -> bool {
    member.kind != ClientKind::Assigned
        || member.client.version.as_ref().is_some_and(|version| version.starts_with('4'))
}

fn keys<'a>(ip: IpAddr, groups: impl Iterator<Item = &'a str>) -> Vec<Key<'a>> {
    let keys: Vec<Key<'_>> = groups.map(|group| (ip, Some(group))).collect();
    if keys.is_empty() { vec![(ip, None)] } else { keys }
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

    /// Members are a host, a client and a consumer group, or none for a producer. Followers are a host and a group.
    fn inferred(members: &[(u8, &str, &str)], followers: &[(u8, &str)], is_whole: bool) -> Vec<Option<bool>> {
        let member = |&(host, id, group): &(u8, &str, &str)| Member {
            group: group.to_owned(),
            kind: match group {
                "" => ClientKind::Producer,
                "assigned" => ClientKind::Assigned,
                _ => ClientKind::Push,
            },
            client: Connected {
                id: id.to_owned(),
                ip: Some([10, 0, 0, host].into()),
                language: String::new(),
                version: None,
            },
            topics: Default::default(),
        };
        let follower = |&(host, group): &(u8, &str)| Follower {
            ip: [10, 0, 0, host].into(),
            language: String::new(),
            groups: group.split_terminator(',').map(str::to_owned).collect(),
            stays: group == "unsynced",
        };
        let (members, followers) =
            (Vec::from_iter(members.iter().map(member)), Vec::from_iter(followers.iter().map(follower)));
        infer(&Vec::from_iter(&members), &Vec::from_iter(&followers), is_whole)
    }

    #[test]
    fn a_client_follows_only_if_the_nodes_have_a_connection_for_each_like_it() {
        let producers = [(1, "a", ""), (1, "b", ""), (2, "c", "")];
        assert_eq!(inferred(&producers, &[(1, ""), (1, "")], true), [Some(true), Some(true), Some(false)]);
        assert_eq!(inferred(&producers, &[(1, ""), (2, "")], true), [None, None, Some(true)], "one of two");
        assert_eq!(inferred(&producers, &[], false), [None; 3], "a node does not report");
        assert_eq!(inferred(&[(1, "a", ""), (1, "b", "assigned")], &[(1, "")], true), [Some(true), None]);
    }

    #[test]
    fn clients_of_one_host_are_told_apart_by_their_groups() {
        let members = [(1, "a", "billing"), (1, "a", ""), (1, "b", ""), (1, "c", "audit"), (1, "d", "unsynced")];
        assert_eq!(
            inferred(&members, &[(1, "billing"), (1, "unsynced")], true),
            [true, true, false, false, false].map(Some)
        );
    }
}
