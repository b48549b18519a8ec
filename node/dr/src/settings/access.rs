//! Compares and aligns the users of access control and their rights at both instances of a link, on request.
//!
//! Brokers support users since 5.3, and each stores its own. The user that Causeway signs with at the standby is never
//! changed there. The primary may have access control 1.0 instead, which is read and never written.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use causeway_core::error_code::ErrorCode;
use causeway_core::link::Link;
use causeway_core::name::Name;
use causeway_replication::request_error::RequestError;
use causeway_replication::request_error::code_of;
use causeway_rocketmq::{
    AccessEntry, Accounts, BrokerUser, Capability, Class, Client, Error, ListedAccounts, Password,
};
use futures::{StreamExt as _, TryStreamExt as _};

use crate::links::fence::entries::without_fences;
use crate::offsets::groups::Ends;
use crate::settings::accounts::{self, Members};
use crate::settings::align::{Change, Changes, Left, interrupted, refused};
use crate::settings::policies::RightsPair;
use crate::settings::resources::Naming;
use crate::settings::users::UserPair;
use crate::settings::{CONCURRENCY, Difference, DriftReport, Setting};
use crate::text::joined;

/// Change that resolves a difference of a user.
#[derive(Debug, Clone, PartialEq)]
pub enum AccessChange {
    /// Creates the user with the settings of the primary.
    CreateUser(BrokerUser),
    SetPassword(Password),
    /// Revokes all access of the user.
    Disable,
    /// Sets the user's rights to one resource.
    PutEntry(AccessEntry),
}

/// Access control data of one broker.
#[derive(Debug, Clone, Default)]
pub struct AccessTable {
    /// Users by name.
    users: BTreeMap<String, BrokerUser>,
    /// Access entries by user; `None` if the broker does not enforce them.
    rights: Option<BTreeMap<String, Vec<AccessEntry>>>,
}

impl AccessTable {
    fn rights_of(&self, user: &str) -> &[AccessEntry] {
        self.rights.as_ref().and_then(|rights| rights.get(user)).map_or(&[], Vec::as_slice)
    }
}

type Tables = BTreeMap<Arc<str>, AccessTable>;

/// Compares the users of both instances. Also returns those of the standby.
///
/// # Errors
/// [`RequestError`] if an instance has no users or does not return them.
pub(super) async fn compare(
    ends: &Ends,
    link: &Link,
    members: &Members,
    file: Option<&Accounts>,
) -> Result<(Vec<Difference>, Tables), RequestError> {
    let here = tables((&ends.source, &link.primary), &ends.source_brokers).await?;
    let old = match (&here, file) {
        (Ok(_), None) => Vec::new(),
        (Ok(_), Some(_)) => {
            let why =
                format!("the primary {} has access control 2.0 and lists its users: omit --acl-file", link.primary);
            return Err(RequestError { code: ErrorCode::InvalidRequest, why });
        }
        (Err(_), Some(file)) => {
            vec![as_enforced(file.clone(), (&ends.source, &link.primary), &ends.source_brokers).await?]
        }
        (Err(_), None) => listed((&ends.source, &link.primary), &ends.source_brokers).await?,
    };
    let there = tables((&ends.target, link.standby()), &ends.target_brokers).await?;
    let there = there.map_err(|broker| without_users(link.standby(), &broker))?;
    let own = ends.target.access_key();
    let naming = Naming::from(link, &link.primary);
    let mut differences = Vec::new();
    let here = here.unwrap_or_else(|broker| {
        let (table, left) = translated(&old, &there, own.as_ref(), members, naming);
        differences = left;
        [(broker, table)].into()
    });
    // Access entries mean nothing at an instance that does not enforce them.
    let has_rights = here.values().chain(there.values()).all(|table| table.rights.is_some());
    let is_unlimited_there =
        here.values().any(|table| table.rights.is_some()) && there.values().any(|table| table.rights.is_none());
    for name in here.values().chain(there.values()).flat_map(|table| table.users.keys()).collect::<BTreeSet<_>>() {
        // If brokers of the primary differ, the first by name is the reference, as for topics and groups.
        let first = here.values().find_map(|table| Some((table, table.users.get(name)?)));
        let standby: Vec<_> = there.iter().map(|(broker, table)| (&**broker, table.users.get(name))).collect();
        let is_own = own.as_ref() == Some(name);
        let pair = UserPair { name, primary: first.map(|(_, user)| user), standby, is_own, is_unlimited_there };
        differences.extend(pair.differences());
        // Super users have all rights, regardless of their entries.
        let Some((table, _)) = first.filter(|(_, user)| has_rights && !user.is_super) else { continue };
        // Ignores the fences of a switchover, which are removed when producers return.
        let primary = without_fences(table.rights_of(name));
        let standby: Vec<_> = there.values().map(|table| without_fences(table.rights_of(name))).collect();
        let is_fenced = there.values().zip(&standby).any(|(table, open)| table.rights_of(name) != open);
        let kept = match (is_own, is_fenced) {
            (true, _) => Some("Causeway uses this user there, and could lock itself out: use mqadmin updateAcl"),
            (_, true) => Some("a switchover has fenced this user there: sync settings after switching back"),
            _ => None,
        };
        let standby = standby.iter().map(Vec::as_slice).collect();
        let rights = RightsPair { name, primary: &primary, standby, naming, kept };
        differences.extend(rights.differences());
    }
    Ok((differences, there))
}

/// Removes default rights if a broker ignores them.
async fn as_enforced(
    mut file: Accounts,
    (client, instance): (&Client, &Name),
    brokers: &[Arc<str>],
) -> Result<Accounts, RequestError> {
    for broker in brokers {
        if client.broker_lacks(broker, Capability::DefaultRights).await.map_err(unreported(instance))? {
            for account in file.users.values_mut() {
                (account.default_topic_right, account.default_group_right) = (None, None);
            }
        }
    }
    Ok(file)
}

/// Accounts of each broker of an instance with access control 1.0.
async fn listed((client, instance): (&Client, &Name), brokers: &[Arc<str>]) -> Result<Vec<Accounts>, RequestError> {
    let asked = brokers.iter().map(|broker| async move {
        let why = match client.accounts(broker).await.map_err(unreported(instance))? {
            ListedAccounts::Told(accounts) => return Ok(accounts),
            ListedAccounts::Off => {
                format!("instance {instance} has no users to compare: broker {broker} has no access control")
            }
            ListedAccounts::Untold => format!(
                "broker {broker} of instance {instance} does not list its users: pass its plain_acl.yml with --acl-file"
            ),
        };
        Err(RequestError { code: ErrorCode::Unsupported, why })
    });
    futures::stream::iter(asked).buffered(CONCURRENCY).try_collect().await
}

/// Accounts as users of 2.0, and everything that this leaves out. Causeway's `own` user at the standby is skipped.
fn translated(
    brokers: &[Accounts],
    standby: &Tables,
    own: Option<&String>,
    members: &Members,
    naming: Naming<'_>,
) -> (AccessTable, Vec<Difference>) {
    let (mut users, mut rights, mut left) = (BTreeMap::new(), BTreeMap::new(), Vec::new());
    let addresses: BTreeSet<&String> = brokers.iter().flat_map(|broker| &broker.white_list).collect();
    if !addresses.is_empty() {
        left.push(accounts::white_list("*", "globalWhiteRemoteAddresses", &joined(addresses)));
    }
    let all: BTreeMap<_, _> = brokers.iter().flat_map(|broker| &broker.users).collect();
    for (name, account) in all.into_iter().filter(|(name, _)| Some(*name) != own) {
        if brokers.iter().any(|broker| broker.users.get(name) != Some(account)) {
            let why = "the brokers of the primary disagree about this user, so it is not carried over";
            left.push(accounts::left_out(
                name,
                ("account", "differs"),
                why,
                "give the right plain_acl.yml with --acl-file",
            ));
            continue;
        }
        // Only people make super users. An admin that they have made one is as it should be.
        let is_super_at = |table: &AccessTable| table.users.get(name).is_some_and(|user| user.is_super);
        let is_super = account.is_admin && standby.values().all(is_super_at);
        left.extend((account.is_admin && !is_super).then(|| accounts::admin(name)));
        let (entries, rest) = accounts::entries((name, account), members, naming);
        left.extend(rest);
        users.insert(name.clone(), BrokerUser { password: account.password.clone(), is_super, is_enabled: true });
        rights.insert(name.clone(), entries);
    }
    (AccessTable { users, rights: Some(rights) }, left)
}

/// Users of each broker, or the name of a broker without access control 2.0.
async fn tables(
    (client, instance): (&Client, &Name),
    brokers: &[Arc<str>],
) -> Result<Result<Tables, Arc<str>>, RequestError> {
    let asked = brokers.iter().map(|broker| async move {
        let users = client.users(broker).await.map_err(unreported(instance))?;
        let Some(users) = users else { return Ok::<_, RequestError>(Err(Arc::clone(broker))) };
        let rights = client.access_entries(broker).await.map_err(unreported(instance))?;
        Ok(Ok((Arc::clone(broker), AccessTable { users, rights })))
    });
    let found: Vec<_> = futures::stream::iter(asked).buffered(CONCURRENCY).try_collect().await?;
    Ok(found.into_iter().collect())
}

fn without_users(instance: &Name, broker: &str) -> RequestError {
    let why = format!(
        "instance {instance} has no users to compare: broker {broker} is older than 5.3, or authenticationEnabled is \
         not true there"
    );
    RequestError { code: ErrorCode::Unsupported, why }
}

pub(super) fn unreported(instance: &Name) -> impl Fn(Error) -> RequestError {
    move |error| {
        let needed = match error.class() {
            Some(Class::NoPermission) => "; Causeway needs Get on Cluster:* there, and Update to sync settings",
            _ => "",
        };
        RequestError {
            code: code_of(&error),
            why: format!("cannot list the users of instance {instance}: {error}{needed}"),
        }
    }
}

/// Changes one user or its rights, at each broker where that is needed.
pub(super) async fn write(
    ends: &Ends,
    look: &DriftReport,
    name: &str,
    changes: Changes<'_>,
    goes_on: &(dyn Fn() -> bool + Sync),
) -> Left {
    let mut left = Left::new();
    for (broker, table) in &look.access {
        let mut note = |setting: &Setting, why: Option<String>| match why {
            Some(why) => _ = left.insert(setting.clone(), why),
            None => tracing::info!(%setting, %broker, "a user of the standby is aligned"),
        };
        let mut present = table.users.get(name).cloned();
        for (setting, change) in &changes {
            let Change::Access(change) = change else { continue };
            let Some(wanted) = user_due(change, present.as_ref()) else { continue };
            if !goes_on() {
                note(setting, Some(interrupted()));
                continue;
            }
            let written = ends.target.put_user(broker, name, &wanted, present.is_none()).await;
            if written.is_ok() {
                present = Some(wanted);
            }
            note(setting, written.err().map(|error| refused(broker, &error)));
        }
        let (settings, entries) = entries_due(&changes, table.rights_of(name));
        if entries.is_empty() {
            continue;
        }
        // A single request, so that nothing is allowed without the denies that belong to it.
        let why = if goes_on() {
            let written = ends.target.put_access_entries(broker, name, &entries).await;
            written.err().map(|error| refused(broker, &error))
        } else {
            Some(interrupted())
        };
        settings.into_iter().for_each(|setting| note(setting, why.clone()));
    }
    left
}

/// User to write to a broker; `None` if it is already as wanted.
fn user_due(change: &AccessChange, present: Option<&BrokerUser>) -> Option<BrokerUser> {
    let changed = |change: &dyn Fn(&mut BrokerUser)| {
        let mut wanted = present?.clone();
        change(&mut wanted);
        (present != Some(&wanted)).then_some(wanted)
    };
    match change {
        AccessChange::CreateUser(user) => present.is_none().then(|| user.clone()),
        AccessChange::SetPassword(password) => changed(&|user| user.password = password.clone()),
        AccessChange::Disable => changed(&|user| user.is_enabled = false),
        AccessChange::PutEntry(_) => None,
    }
}

/// Entries of a user that a broker lacks, denies first, and the settings that they resolve.
fn entries_due<'a>(changes: &Changes<'a>, rights: &[AccessEntry]) -> (Vec<&'a Setting>, Vec<AccessEntry>) {
    let due = changes.iter().filter_map(|(setting, change)| {
        let Change::Access(AccessChange::PutEntry(entry)) = change else { return None };
        let known = rights.iter().find(|known| (known.policy, &known.resource) == (entry.policy, &entry.resource));
        // Each instance keeps its own source addresses.
        let addresses = known.map_or(&entry.source_addresses, |known| &known.source_addresses);
        let wanted = AccessEntry { source_addresses: addresses.clone(), ..entry.clone() };
        (known != Some(&wanted)).then_some((*setting, wanted))
    });
    let mut due: Vec<(&Setting, AccessEntry)> = due.collect();
    due.sort_by_key(|(_, entry)| entry.is_allowed);
    due.into_iter().unzip()
}

#[cfg(test)]
mod tests {
    use causeway_api::drift::Kind;
    use causeway_rocketmq::AccessPolicy;

    use super::*;

    fn user(password: &str) -> BrokerUser {
        BrokerUser { password: Password::new(password.to_owned()), is_super: false, is_enabled: true }
    }

    #[test]
    fn one_thing_of_a_user_is_changed_and_only_where_it_is_needed() {
        let (old, new) = (user("old"), user("new"));
        let changed = |change: &AccessChange, present: &BrokerUser| user_due(change, Some(present));
        let rotate = AccessChange::SetPassword(new.password.clone());
        let disabled = BrokerUser { is_enabled: false, ..old.clone() };
        assert_eq!(changed(&rotate, &disabled), Some(BrokerUser { is_enabled: false, ..new.clone() }));
        assert_eq!(changed(&rotate, &new), None);
        assert_eq!(changed(&AccessChange::Disable, &old), Some(disabled));
        assert_eq!(user_due(&rotate, None), None, "it is created with the new one");
        let create = AccessChange::CreateUser(new.clone());
        assert_eq!((changed(&create, &old), user_due(&create, None)), (None, Some(new)));
    }

    fn entry(resource: &str, actions: &[&str], address: &str) -> AccessEntry {
        AccessEntry {
            policy: AccessPolicy::Custom,
            resource: resource.to_owned(),
            actions: actions.iter().map(|action| (*action).to_owned()).collect(),
            source_addresses: [address.to_owned()].into(),
            is_allowed: true,
        }
    }

    /// Entries written to a broker that has these rights.
    fn given(wanted: &[AccessEntry], rights: &[AccessEntry]) -> Vec<AccessEntry> {
        let setting = |name: &String| Setting { kind: Kind::Policy, of: "shop".to_owned(), name: name.clone() };
        let change = |entry: &AccessEntry| Change::Access(AccessChange::PutEntry(entry.clone()));
        let changes: Vec<_> = wanted.iter().map(|entry| (setting(&entry.resource), change(entry))).collect();
        let (settings, entries) = entries_due(&changes.iter().map(|(of, change)| (of, change)).collect(), rights);
        assert!(settings.iter().map(|setting| &setting.name).eq(entries.iter().map(|entry| &entry.resource)));
        entries
    }

    #[test]
    fn an_entry_keeps_the_addresses_that_it_has_there() {
        let wanted = [entry("Topic:orders", &["Pub", "Sub"], "10.1.0.0/16")];
        let known = entry("Topic:orders", &["Pub"], "10.2.0.0/16");
        assert_eq!(given(&wanted, &[known]), [entry("Topic:orders", &["Pub", "Sub"], "10.2.0.0/16")]);
        assert_eq!(given(&wanted, &[]), wanted);
        assert_eq!(given(&wanted, &wanted), []);
    }

    #[test]
    fn denies_are_written_before_what_they_limit() {
        let allow = entry("Topic:*", &["Sub"], "10.1.0.0/16");
        let deny = AccessEntry { is_allowed: false, ..entry("Topic:salaries", &["Sub"], "10.1.0.0/16") };
        assert_eq!(given(&[allow.clone(), deny.clone()], &[]), [deny, allow]);
    }
}
