//! Finds the users that can send or consume at the primary of a link, and that its standby would refuse.
//!
//! Compares the effect of rights, so both instances may express them differently. Ignores source addresses.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use causeway_core::error_code::ErrorCode;
use causeway_core::link::Link;
use causeway_core::name::Name;
use causeway_core::state::State;
use causeway_replication::request_error::RequestError;
use causeway_rocketmq::{AccessEntry, Account, Client, ListedAccounts, Password};
use causeway_runtime::connections::ClientPool;
use futures::future::try_join_all;

use crate::links::fence::entries::without_fences;
use crate::offsets::groups::Ends;
use crate::settings::access::unreported;
use crate::settings::accounts;
use crate::settings::brokers::ACCESS;
use crate::settings::clear_text::exposed;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Admission {
    /// True if both instances authenticate their clients.
    pub is_checked: bool,
    /// Users that the standby lacks, or that have another password or fewer rights there.
    pub refused: BTreeSet<String>,
    /// The same for administrators, of which each cluster often has its own.
    pub refused_admins: BTreeSet<String>,
    /// An instance that would send passwords in clear text. Only rights were compared then.
    pub exposed: Option<Name>,
}

/// An enabled user of one broker.
struct User {
    password: Option<Password>,
    is_admin: bool,
    rights: Rights,
}

enum Rights {
    All,
    Entries(Vec<AccessEntry>),
    Account(Account),
}

type Users = BTreeMap<String, User>;

/// An action, with its resource at the primary and at the standby.
type Need = (&'static str, [String; 2]);

/// Reads the users of both instances, if both have any.
///
/// # Errors
/// [`RequestError`] if a broker does not tell them.
pub async fn look(instances: &Arc<ClientPool>, view: &State, link: &Link) -> Result<Admission, RequestError> {
    let (primary, standby) = (&link.primary, link.standby());
    if let Some(at) = [standby, primary].into_iter().find(|at| view.hosted(at).is_some()) {
        return Err(RequestError::new(ErrorCode::Unsupported, format!("{at} is hosted, and does not list them")));
    }
    let ends = Ends::connect(instances, (primary, standby)).await?;
    let there = authenticating(&ends.target, standby, &ends.target_brokers).await?;
    let here = authenticating(&ends.source, primary, &ends.source_brokers).await?;
    if here.is_empty() || there.is_empty() {
        return Ok(Admission::default());
    }
    let exposed = exposed(instances, view, link).await?;
    let (mut here, there) = tokio::try_join!(
        try_join_all(here.into_iter().map(|broker| users(&ends.source, primary, broker, exposed.is_none()))),
        try_join_all(there.into_iter().map(|broker| users(&ends.target, standby, broker, exposed.is_none()))),
    )?;
    if let Some(own) = ends.source.access_key() {
        here.iter_mut().for_each(|users| _ = users.remove(&own));
    }
    let topics = view.selected_streams_from(link, primary).flat_map(|stream| {
        let names = [&stream.spec.source, &stream.spec.target].map(|end| format!("Topic:{}", end.topic));
        [("Pub", names.clone()), ("Sub", names)]
    });
    let groups = BTreeSet::from_iter(link.homes.keys().map(|place| &place.group)).into_iter().map(|group| {
        ("Sub", [&ends.source_names, &ends.target_names].map(|names| format!("Group:{}", names.full(group))))
    });
    Ok(Admission { exposed, ..compare(&here, &there, &Vec::from_iter(topics), &Vec::from_iter(groups)) })
}

/// Brokers with access control. One that does not tell its settings counts if Causeway has credentials for it.
async fn authenticating<'a>(client: &Client, at: &Name, all: &'a [Arc<str>]) -> Result<Vec<&'a str>, RequestError> {
    let answers = try_join_all(all.iter().map(|broker| client.broker_settings(broker, &ACCESS))).await;
    let guarded = all.iter().zip(answers.map_err(unreported(at))?).filter(|(_, settings)| match settings {
        Some(settings) => ACCESS.iter().any(|name| settings.get(name).is_some_and(|is| is == "true")),
        None => client.access_key().is_some(),
    });
    Ok(guarded.map(|(broker, _)| &**broker).collect())
}

/// Brokers list users only with their passwords. Without those, the users that have rights stand for all.
async fn users(client: &Client, at: &Name, broker: &str, with_passwords: bool) -> Result<Users, RequestError> {
    let mut rights = client.access_entries(broker).await.map_err(unreported(at))?;
    let unknown = |why: String| RequestError::new(ErrorCode::Unsupported, why);
    let entries = |entries: &[AccessEntry]| Rights::Entries(without_fences(entries));
    if !with_passwords {
        let rights =
            rights.ok_or_else(|| unknown("their passwords would cross the network in clear text".to_owned()))?;
        let user = |own: &[AccessEntry]| User { password: None, is_admin: false, rights: entries(own) };
        return Ok(rights.into_iter().map(|(name, own)| (name, user(&own))).collect());
    }
    if let Some(users) = client.users(broker).await.map_err(unreported(at))? {
        let enabled = users.into_iter().filter(|(_, user)| user.is_enabled).map(|(name, user)| {
            let own = rights.as_mut().filter(|_| !user.is_super).map(|all| all.remove(&name).unwrap_or_default());
            let rights = own.as_deref().map_or(Rights::All, entries);
            (name, User { password: Some(user.password), is_admin: user.is_super, rights })
        });
        return Ok(enabled.collect());
    }
    let ListedAccounts::Told(accounts) = client.accounts(broker).await.map_err(unreported(at))? else {
        return Err(unknown(format!("broker {broker} of {at} does not list them")));
    };
    let user = |own: Account| User {
        password: Some(own.password.clone()),
        is_admin: own.is_admin,
        rights: Rights::Account(own),
    };
    Ok(accounts.users.into_iter().map(|(name, own)| (name, user(own))).collect())
}

/// Users without a right on any of the `topics` have nothing to do with the link.
fn compare(here: &[Users], there: &[Users], topics: &[Need], groups: &[Need]) -> Admission {
    let mut found = Admission { is_checked: true, ..Admission::default() };
    for (name, user) in BTreeMap::from_iter(here.iter().flatten()) {
        let is_allowed = |(action, [resource, _]): &&Need| user.rights.allow(action, resource);
        let mut needs = Vec::from_iter(topics.iter().filter(is_allowed));
        if needs.iter().any(|(action, _)| *action == "Sub") {
            needs.extend(groups.iter().filter(is_allowed));
        }
        let is_admitted = |twin: &User| {
            twin.password == user.password
                && needs.iter().all(|(action, [_, resource])| twin.rights.allow(action, resource))
        };
        if !needs.is_empty() && !there.iter().all(|users| users.get(name).is_some_and(is_admitted)) {
            if user.is_admin { &mut found.refused_admins } else { &mut found.refused }.insert(name.clone());
        }
    }
    found
}

impl Rights {
    fn allow(&self, action: &str, resource: &str) -> bool {
        let entries = match self {
            Self::All => return true,
            Self::Account(account) => return accounts::allows(account, action, resource),
            Self::Entries(entries) => entries,
        };
        let matching = entries.iter().filter(|entry| {
            let covers = entry.resource.strip_suffix('*').is_some_and(|prefix| resource.starts_with(prefix));
            (covers || entry.resource == resource)
                && (entry.actions.contains(action) || entry.actions.contains("All"))
                && (entry.is_allowed || entry.source_addresses.is_empty())
        });
        // Custom entries come before default ones, and then the most specific one decides.
        let rank =
            |entry: &&AccessEntry| (entry.policy, entry.resource != resource, std::cmp::Reverse(entry.resource.len()));
        matching.min_by_key(rank).is_some_and(|entry| entry.is_allowed)
    }
}

#[cfg(test)]
mod tests {
    use causeway_rocketmq::AccessPolicy;

    use super::*;

    /// User `shop`. Each entry allows everything, or denies it if it begins with `!`.
    fn shop(password: &str, resources: &[&str]) -> Users {
        let entries = resources.iter().map(|resource| AccessEntry {
            policy: AccessPolicy::Custom,
            resource: resource.trim_start_matches('!').to_owned(),
            actions: ["All".to_owned()].into(),
            source_addresses: BTreeSet::new(),
            is_allowed: !resource.starts_with('!'),
        });
        let (password, rights) = (Some(Password::new(password.to_owned())), Rights::Entries(entries.collect()));
        [("shop".to_owned(), User { password, is_admin: false, rights })].into()
    }

    fn is_refused(here: Users, there: &[Users]) -> bool {
        let topics = ["Pub", "Sub"].map(|action| (action, ["Topic:orders", "Topic:qd-orders"].map(str::to_owned)));
        let groups = [("Sub", ["Group:billing"; 2].map(str::to_owned))];
        compare(&[here], there, &topics, &groups).refused.contains("shop")
    }

    #[test]
    fn a_user_needs_its_password_and_its_rights_at_every_broker() {
        let here = || shop("a", &["Topic:orders", "Group:billing"]);
        assert!(!is_refused(here(), &[shop("a", &["*"]), shop("a", &["Topic:qd-*", "Group:*"])]));
        for there in
            [Users::new(), shop("b", &["*"]), shop("a", &["Topic:*"]), shop("a", &["*", "!Topic:qd-orders"]), here()]
        {
            assert!(is_refused(here(), &[shop("a", &["*"]), there]));
        }
        assert!(!is_refused(shop("a", &["Topic:stock", "Group:*"]), &[Users::new()]), "it uses no topic of the link");
    }

    #[test]
    fn the_right_of_an_account_on_a_name_replaces_its_default() {
        let account = |right: &str| {
            let mut users = shop("a", &[]);
            users.get_mut("shop").unwrap().rights = Rights::Account(Account {
                password: Password::new("a".to_owned()),
                is_admin: false,
                white_list: None,
                default_topic_right: Some("PUB|SUB".to_owned()),
                default_group_right: Some("SUB".to_owned()),
                topic_rights: vec![right.to_owned()],
                group_rights: Vec::new(),
            });
            users
        };
        assert!(!is_refused(shop("a", &["*"]), &[account("stock=DENY")]));
        assert!(is_refused(shop("a", &["*"]), &[account("qd-orders=SUB")]));
        assert!(is_refused(shop("a", &["*"]), &[account("%RETRY%billing=DENY")]));
        assert!(!is_refused(account("orders=PUB"), &[shop("a", &["Topic:qd-orders"])]));
    }
}
