//! Blocks users from publishing to a link's topics at the instance that producers leave, through its access control.
//!
//! Brokers accept messages for topics that are closed to producers, so a producer that never refreshes its routes keeps
//! sending. A fence stops it, and stays until producers are to return to that instance. [`raise`](Fence::raise) and
//! [`lower`](Fence::lower) are idempotent. [`entries`] computes the access entries and preserves the previous ones.

pub mod entries;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use causeway_core::error_code::ErrorCode;
use causeway_core::name::Name;
use causeway_replication::request_error::{RequestError, code_of};
use causeway_rocketmq::{AccessEntry, AccessPolicy, BrokerUser, Client, Error};
use causeway_runtime::connections::ClientPool;
use futures::StreamExt as _;

use crate::links::CONCURRENCY;
use crate::links::client_with_masters;
use crate::links::fence::entries::{Lowering, lowered, may_publish, raised};

/// Maximum number of times that entries are checked, and written if needed, per call.
const MAXIMUM_CHECKS: usize = 3;

/// Maximum number of entries per request. Even, because entries come in pairs.
const MOST_ENTRIES: usize = 200;

/// Maximum number of unfenced users to list.
const MOST_NAMES: usize = 10;

/// Users to block from the topics of a link at one of its instances.
#[derive(Clone, Copy)]
pub struct Fence<'a> {
    /// Owner of the fence.
    pub link: &'a Name,
    pub instance: &'a Name,
    pub users: &'a BTreeSet<String>,
}

/// Access entries of each user at a broker.
type Rights = BTreeMap<String, Vec<AccessEntry>>;

impl Fence<'_> {
    /// Checks at every broker that the fence can be raised. Returns other users who may publish there, for display.
    ///
    /// # Errors
    /// [`RequestError`] that lists all obstacles.
    pub async fn check(
        &self,
        instances: &Arc<ClientPool>,
        topics: &BTreeSet<String>,
    ) -> Result<Vec<String>, RequestError> {
        let (client, masters) = client_with_masters(instances, self.instance).await?;
        let (mut faults, mut others) = (BTreeSet::new(), BTreeSet::new());
        for master in &masters {
            let unreported = |error: Error| {
                let why = format!("cannot read the permissions of users at instance {}: {error}", self.instance);
                RequestError { code: code_of(&error), why }
            };
            let users = client.users(master).await.map_err(unreported)?;
            let rights = client.access_entries(master).await.map_err(unreported)?;
            let (Some(users), Some(rights)) = (users, rights) else {
                let why = format!(
                    "instance {} cannot keep users from publishing: broker {master} is older than 5.3, or \
                     authenticationEnabled and authorizationEnabled are not both true there",
                    self.instance
                );
                return Err(RequestError { code: ErrorCode::Unsupported, why });
            };
            let own = client.access_key();
            faults.extend(self.faults(own.as_deref(), (&users, &rights), topics));
            let may = |name: &str| topics.iter().any(|topic| may_publish(of(&rights, name), topic));
            let is_other = |(name, user): &(&String, &BrokerUser)| {
                user.is_enabled && !self.users.contains(*name) && own.as_ref() != Some(*name)
            };
            let free = users.iter().filter(is_other).filter(|(name, user)| user.is_super || may(name));
            others.extend(free.map(|(name, _)| name.clone()));
        }
        if faults.is_empty() {
            return Ok(others.into_iter().take(MOST_NAMES).collect());
        }
        let why = faults.into_iter().collect::<Vec<_>>().join("; ");
        Err(RequestError { code: ErrorCode::CannotSwitch, why })
    }

    /// Obstacles at one broker.
    fn faults(
        &self,
        own: Option<&str>,
        (users, rights): (&BTreeMap<String, BrokerUser>, &Rights),
        topics: &BTreeSet<String>,
    ) -> Vec<String> {
        let at = self.instance;
        let of_user = |name: &String| {
            let Some(user) = users.get(name) else { return Some(format!("there is no user {name} at {at}")) };
            if own == Some(name.as_str()) {
                return Some(format!("Causeway itself signs as {name} at {at}, and copies to it afterwards"));
            }
            if user.is_super {
                return Some(format!("{name} is a super user of {at}, and no policy keeps it from anything"));
            }
            let topic = topics.iter().find(|topic| raised(of(rights, name), topic, self.link).is_err())?;
            Some(inseparable(name, topic, at))
        };
        let mut faults: Vec<String> = self.users.iter().filter_map(of_user).collect();
        let may_change = |own: &str| {
            let changes = |entry: &AccessEntry| {
                let names = |action: &str| entry.actions.contains(action);
                entry.is_allowed
                    && (names("Update") || names("All"))
                    && (entry.resource == "*" || entry.resource.starts_with("Cluster:"))
            };
            users.get(own).is_some_and(|user| user.is_super) || of(rights, own).iter().any(changes)
        };
        if !own.is_some_and(may_change) {
            faults.push(format!("Causeway needs Update on Cluster:* at {at}"));
        }
        faults
    }

    /// Blocks the users from publishing. Succeeds once a check finds them blocked at every broker.
    ///
    /// # Errors
    /// Reason for waiting.
    pub async fn raise(
        &self,
        (client, masters): (&Client, &[Arc<str>]),
        topics: &BTreeSet<String>,
        goes_on: &(dyn Fn() -> bool + Sync),
    ) -> Result<(), String> {
        let write = |master: Arc<str>, name: String, rights: Vec<AccessEntry>| async move {
            let mut entries = Vec::new();
            for topic in topics {
                let fence = raised(&rights, topic, self.link);
                entries.extend(fence.map_err(|_| inseparable(&name, topic, self.instance))?);
            }
            for entries in entries.chunks(MOST_ENTRIES) {
                expect(goes_on)?;
                client.put_access_entries(&master, &name, entries).await.map_err(|error| self.refused(&error))?;
            }
            Ok(!entries.is_empty())
        };
        self.settle((client, masters), write).await
    }

    /// Lets the users publish as before. Succeeds once a check finds no entry of the fence at any broker.
    ///
    /// # Errors
    /// Reason for waiting.
    pub async fn lower(
        &self,
        (client, masters): (&Client, &[Arc<str>]),
        goes_on: &(dyn Fn() -> bool + Sync),
    ) -> Result<(), String> {
        let write = |master: Arc<str>, name: String, rights: Vec<AccessEntry>| async move {
            let Lowering { restored, removed } = lowered(&rights, self.link);
            for entries in restored.chunks(MOST_ENTRIES) {
                expect(goes_on)?;
                client.put_access_entries(&master, &name, entries).await.map_err(|error| self.refused(&error))?;
            }
            for resource in &removed {
                expect(goes_on)?;
                let removed = client.delete_access_entry(&master, &name, AccessPolicy::Custom, resource).await;
                removed.map_err(|error| self.refused(&error))?;
            }
            Ok(!removed.is_empty())
        };
        self.settle((client, masters), write).await
    }

    /// Reads the rights of the users at each broker and changes them until nothing is left to change. A broker applies
    /// changes of a user's rights in several steps, so requests for the same user are sent one after the other.
    async fn settle<W: Future<Output = Result<bool, String>>>(
        &self,
        (client, masters): (&Client, &[Arc<str>]),
        write: impl Fn(Arc<str>, String, Vec<AccessEntry>) -> W,
    ) -> Result<(), String> {
        for _ in 0..MAXIMUM_CHECKS {
            let mut writes = Vec::new();
            for master in masters {
                let rights = client.access_entries(master).await.map_err(|error| self.refused(&error))?;
                let mut rights = rights.ok_or_else(|| format!("broker {master} no longer enforces ACL policies"))?;
                let own = |name: &String| (name.clone(), rights.remove(name).unwrap_or_default());
                let of_users: Vec<_> = self.users.iter().map(own).collect();
                writes.extend(of_users.into_iter().map(|(name, rights)| write(Arc::clone(master), name, rights)));
            }
            // Awaits all of them, so that a broker that refuses does not prevent changes on the others.
            let changed: Vec<_> = futures::stream::iter(writes).buffered(CONCURRENCY).collect().await;
            if !changed.into_iter().collect::<Result<Vec<bool>, String>>()?.contains(&true) {
                return Ok(());
            }
        }
        Err(format!("the permissions at {} differ from those that were written", self.instance))
    }

    fn refused(&self, error: &Error) -> String {
        format!("the permissions at {} are not updated on all brokers: {error}", self.instance)
    }
}

fn of<'a>(rights: &'a Rights, user: &str) -> &'a [AccessEntry] {
    rights.get(user).map_or(&[], Vec::as_slice)
}

fn inseparable(user: &str, topic: &str, at: &Name) -> String {
    format!(
        "{user} may publish to {topic} of {at} by an entry for more topics, and do something else there by one for it \
         alone: let one entry allow both"
    )
}

fn expect(goes_on: &(dyn Fn() -> bool + Sync)) -> Result<(), String> {
    if goes_on() { Ok(()) } else { Err("another node goes on with it".to_owned()) }
}

#[cfg(test)]
mod tests {
    use causeway_rocketmq::Password;

    use super::*;

    fn name(text: &str) -> Name {
        Name::new(text).unwrap()
    }

    fn entry(resource: &str, actions: &[&str]) -> AccessEntry {
        AccessEntry {
            policy: AccessPolicy::Custom,
            resource: resource.to_owned(),
            actions: actions.iter().map(|action| (*action).to_owned()).collect(),
            source_addresses: BTreeSet::new(),
            is_allowed: true,
        }
    }

    #[test]
    fn everything_that_stands_in_the_way_is_reported_at_once() {
        let user = |is_super| BrokerUser { password: Password::new("a".to_owned()), is_super, is_enabled: true };
        let known = [("boss", true), ("causeway", false), ("mixed", false), ("shop", false)];
        let users = known.map(|(name, is_super)| (name.to_owned(), user(is_super))).into();
        let rights = [
            ("mixed".to_owned(), vec![entry("Topic:*", &["Pub"]), entry("Topic:orders", &["Pub", "Sub"])]),
            ("shop".to_owned(), vec![entry("Topic:*", &["Pub", "Sub"])]),
        ];
        let mut rights: Rights = rights.into();
        let (link, instance, topics) = (name("dr"), name("qingdao"), ["orders".to_owned()].into());
        let faults = |names: &[&str], rights: &Rights| {
            let fenced = names.iter().map(|name| (*name).to_owned()).collect();
            let fence = Fence { link: &link, instance: &instance, users: &fenced };
            fence.faults(Some("causeway"), (&users, rights), &topics)
        };
        let reported = faults(&["boss", "causeway", "mixed", "nobody", "shop"], &rights).join("\n");
        let expected = ["super user", "itself signs as", "let one entry allow both", "no user nobody", "needs Update"];
        assert!(expected.iter().all(|part| reported.contains(part)) && reported.lines().count() == 5, "{reported}");
        rights.insert("causeway".to_owned(), vec![entry("Cluster:*", &["Update"])]);
        assert_eq!(faults(&["shop"], &rights), [""; 0]);
    }
}
