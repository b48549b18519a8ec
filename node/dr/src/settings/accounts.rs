//! Translates accounts of access control 1.0 into users and entries of 2.0. Pure.
//!
//! In 1.0, the right for a name replaces the default. In 2.0, an entry counts only for its own actions, and the default
//! applies to the others. So a default with a narrower exception becomes one entry for each topic or group of the link.
//! The same is done for a link that selects only some of them.

use std::collections::{BTreeMap, BTreeSet};

use causeway_api::acl_file::{AclFile, name_and_right};
use causeway_api::drift::Kind;
use causeway_rocketmq::{AccessEntry, AccessPolicy, Account, Accounts, Password};

use crate::settings::resources::Naming;
use crate::settings::{Difference, Remedy, Setting};

const PUB: &str = "Pub";
const SUB: &str = "Sub";

/// Needed to look up offsets, for which 1.0 asks no right. It also finds messages by key, so it comes only with `Sub`.
const GET: &str = "Get";

/// Version 1.0 keeps the right on a group as that on its retry topic.
const RETRY: &str = "%RETRY%";

/// Full names of the link's topics and groups at the primary.
#[derive(Debug, Default)]
pub(super) struct Members {
    pub(super) topics: BTreeSet<String>,
    pub(super) groups: BTreeSet<String>,
}

#[must_use]
pub fn from_file(file: AclFile) -> Accounts {
    let users = file.accounts.into_iter().map(|(name, account)| {
        let account = Account {
            password: Password::new(account.secret_key.expose().to_owned()),
            is_admin: account.admin,
            white_list: account.white_remote_address.filter(|text| !text.trim().is_empty()),
            default_topic_right: account.default_topic_perm,
            default_group_right: account.default_group_perm,
            topic_rights: account.topic_perms,
            group_rights: account.group_perms,
        };
        (name, account)
    });
    Accounts { white_list: file.global_white_remote_addresses, users: users.collect() }
}

/// Something of a user that is not carried over.
pub(super) fn left_out(user: &str, (setting, value): (&str, &str), why: &str, by_hand: &str) -> Difference {
    Difference {
        setting: Setting { kind: Kind::User, of: user.to_owned(), name: setting.to_owned() },
        at_primary: value.to_owned(),
        at_standby: "none".to_owned(),
        why: why.to_owned(),
        remedy: Remedy::by_hand(by_hand),
    }
}

pub(super) fn white_list(user: &str, setting: &str, addresses: &str) -> Difference {
    let why =
        "clients at these addresses need no secret and no right at the primary, and can be refused at the standby";
    let by_hand = "access control 2.0 has no such list: give each of these clients a user, its secret and its rights";
    left_out(user, (setting, addresses), why, by_hand)
}

pub(super) fn admin(user: &str) -> Difference {
    let why = "it can send and consume there, but cannot change topics, groups or brokers";
    let by_hand = "a super user may also read all topics and passwords: if that is wanted, mqadmin updateUser -t Super";
    left_out(user, ("admin", "true"), why, by_hand)
}

/// Those of the `possible` actions that a right allows.
fn allowed(right: &str, possible: &[&str]) -> BTreeSet<String> {
    let actions: &[&str] = match right.trim() {
        "PUB" => &[PUB],
        "SUB" => &[SUB],
        "PUB|SUB" | "SUB|PUB" => &[PUB, SUB],
        _ => &[],
    };
    actions.iter().filter(|action| possible.contains(action)).map(|action| (*action).to_owned()).collect()
}

/// True if an account may `Pub` or `Sub` on a resource such as `Topic:orders`.
pub(super) fn allows(account: &Account, action: &str, resource: &str) -> bool {
    fn right<'a>(listed: &'a [String], wanted: &str) -> Option<&'a str> {
        listed
            .iter()
            .rev()
            .filter_map(|text| name_and_right(text))
            .find(|(name, _)| *name == wanted)
            .map(|found| found.1)
    }
    let Account { topic_rights: topics, group_rights: groups, .. } = account;
    let (own, default) = match resource.split_once(':').unwrap_or_default() {
        ("Group", name) => {
            (right(topics, &[RETRY, name].concat()).or(right(groups, name)), &account.default_group_right)
        }
        (_, name) => (right(topics, name), &account.default_topic_right),
    };
    account.is_admin && topics.is_empty() && groups.is_empty()
        || !allowed(own.or(default.as_deref()).unwrap_or_default(), &[action]).is_empty()
}

/// False for a name such as `orders*`, which matches nothing in 1.0 and is a pattern in 2.0.
fn is_literal(name: &str) -> bool {
    !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"%|_-".contains(&byte))
}

/// Entries with the names of the primary, and the parts of the account that they do not express.
pub(super) fn entries(
    (user, account): (&str, &Account),
    members: &Members,
    naming: Naming<'_>,
) -> (Vec<AccessEntry>, Vec<Difference>) {
    let (mut entries, mut left) = (Vec::new(), Vec::new());
    left.extend(account.white_list.as_deref().map(|addresses| white_list(user, "whiteRemoteAddress", addresses)));
    let mut groups: BTreeMap<&str, &str> =
        account.group_rights.iter().filter_map(|text| name_and_right(text)).collect();
    let mut topics = BTreeMap::new();
    for (name, right) in account.topic_rights.iter().filter_map(|text| name_and_right(text)) {
        match name.strip_prefix(RETRY) {
            Some(group) => groups.insert(group, right),
            None => topics.insert(name, right),
        };
    }
    let is_unlimited = account.is_admin && account.topic_rights.is_empty() && account.group_rights.is_empty();
    for (kind, possible, listed, default, members) in [
        ("Topic", &[PUB, SUB][..], topics, &account.default_topic_right, &members.topics),
        ("Group", &[SUB], groups, &account.default_group_right, &members.groups),
    ] {
        let default = if is_unlimited { "PUB|SUB" } else { default.as_deref().unwrap_or_default() };
        let entry = |policy, name: &str, right: &str| {
            let is_allowed = !allowed(right, possible).is_empty();
            let mut actions = allowed(if is_allowed { right } else { "PUB|SUB" }, possible);
            if is_allowed && actions.contains(SUB) {
                actions.insert(GET.to_owned());
            }
            let resource = format!("{kind}:{name}");
            AccessEntry { policy, resource, actions, source_addresses: BTreeSet::new(), is_allowed }
        };
        let (mut listed, patterns): (BTreeMap<_, _>, BTreeMap<_, _>) =
            listed.into_iter().partition(|(name, _)| is_literal(name));
        left.extend(patterns.into_iter().map(|(name, right)| {
            let why = "access control 1.0 has no patterns, so this matches nothing at the primary";
            left_out(
                user,
                (&format!("{kind}:{name}"), right),
                why,
                "if the standby needs it, add it with mqadmin updateAcl",
            )
        }));
        let (all, usual) = (entry(AccessPolicy::Default, "*", default), allowed(default, possible));
        if all.is_allowed {
            let has_exceptions = listed.values().any(|right| !allowed(right, possible).is_superset(&usual));
            if has_exceptions || !naming.is_whole(&all.resource) {
                for name in members.iter().filter(|name| is_literal(name)) {
                    listed.entry(name).or_insert(default);
                }
                let why = "the default right is given name by name, for the present topics and groups of the link";
                let by_hand = "for later ones, sync settings again; for others, mqadmin updateAcl";
                left.push(left_out(user, (&format!("default{kind}Perm"), default), why, by_hand));
            } else {
                entries.push(all);
            }
        }
        entries.extend(listed.into_iter().map(|(name, right)| entry(AccessPolicy::Custom, name, right)));
    }
    (entries, left)
}

#[cfg(test)]
mod tests {
    use causeway_core::ids::{LinkId, Timestamp};
    use causeway_core::link::{Link, LinkSpec, Pattern, Selection};
    use serde_json::{Value, json};

    use super::*;
    use crate::topics::tests::link;

    /// Entries, then the settings that are left out with a `?`, for a link with the topics `a` and `ab`.
    fn translated(pattern: &str, mut account: Value) -> String {
        let selection = |text: &str| Selection { include: vec![Pattern::new(text).unwrap()], exclude: Vec::new() };
        let spec = LinkSpec { topics: selection(pattern), groups: selection("*"), ..link() };
        let link = Link::new(LinkId(7), spec, 7, Timestamp(9));
        account["secret_key"] = json!("s3cret-1");
        let accounts = from_file(serde_json::from_value(json!({ "accounts": { "shop": account } })).unwrap());
        let members = Members { topics: ["a", "ab"].map(str::to_owned).into(), groups: ["g".to_owned()].into() };
        let (entries, left) = entries(("shop", &accounts.users["shop"]), &members, Naming::from(&link, &link.primary));
        let entries = entries.into_iter().map(|entry| {
            format!(
                "{}{}{}",
                entry.resource,
                if entry.is_allowed { '+' } else { '-' },
                String::from_iter(entry.actions)
            )
        });
        entries.chain(left.into_iter().map(|left| left.setting.name + "?")).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn an_account_keeps_its_rights_and_gains_none() {
        for (pattern, account, expected) in [
            ("*", json!({}), ""),
            (
                "*",
                json!({ "default_topic_perm": "SUB", "topic_perms": ["a = SUB|PUB"] }),
                "Topic:*+GetSub Topic:a+GetPubSub",
            ),
            ("a*", json!({ "default_topic_perm": "SUB" }), "Topic:a+GetSub Topic:ab+GetSub defaultTopicPerm?"),
            (
                "*",
                json!({ "default_topic_perm": "PUB|SUB", "topic_perms": ["a=SUB"] }),
                "Topic:a+GetSub Topic:ab+GetPubSub defaultTopicPerm?",
            ),
            ("*", json!({ "topic_perms": ["a=ANY", "ab=PUB", "ab=pub"] }), "Topic:a-PubSub Topic:ab-PubSub"),
            ("*", json!({ "topic_perms": ["a*=PUB"], "group_perms": ["*=SUB"] }), "Topic:a*? Group:*?"),
            (
                "*",
                json!({ "topic_perms": ["%RETRY%g=DENY"], "group_perms": ["g=SUB", "h=PUB"] }),
                "Group:g-Sub Group:h-Sub",
            ),
            ("*", json!({ "topic_perms": ["a=PUB"] }), "Topic:a+Pub"),
            ("*", json!({ "admin": true }), "Topic:*+GetPubSub Group:*+GetSub"),
            ("*", json!({ "admin": true, "group_perms": ["g=PUB|SUB"] }), "Group:g+GetSub"),
            ("*", json!({ "white_remote_address": "10.0.*.*" }), "whiteRemoteAddress?"),
        ] {
            assert_eq!(translated(pattern, account.clone()), expected, "{account}");
        }
    }
}
