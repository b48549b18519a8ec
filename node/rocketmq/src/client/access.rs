//! Users and permissions of brokers from 5.3 on ("ACL 2.0": AUTH_LIST_USER, AUTH_CREATE_USER, AUTH_UPDATE_USER,
//! AUTH_LIST_ACL, AUTH_UPDATE_ACL, AUTH_DELETE_ACL). Each broker has its own.
//!
//! Brokers return passwords in plain text. They are kept as [`Password`], which never shows them, and a refusal that
//! repeats one is redacted.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use serde_json::{Value, json};
use zeroize::Zeroizing;

use super::broker::is_set;
use super::{Client, body_json};
use crate::credentials::LiveCredentials;
use crate::error::{Class, Error};
use crate::wire::code::request;
use crate::wire::frame::Fields;

/// Prefix of user names in the subject of an ACL.
const USER: &str = "User:";

/// Password of a user. Hidden in `Debug` and wiped when dropped.
#[derive(Clone, PartialEq, Eq)]
pub struct Password(Zeroizing<String>);

impl Password {
    #[must_use]
    pub fn new(text: String) -> Self {
        Self(Zeroizing::new(text))
    }
}

impl fmt::Debug for Password {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("***")
    }
}

/// A user of a broker.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BrokerUser {
    /// Secret that the user signs with.
    pub password: Password,
    /// True if the user may do everything, whatever the policies say.
    pub is_super: bool,
    /// False for a disabled user.
    pub is_enabled: bool,
}

/// Policy type of an entry. Brokers use the default policy only if no custom entry matches the request.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum AccessPolicy {
    Custom,
    Default,
}

/// Permission of a user for a resource. A user has at most one entry per resource and policy.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AccessEntry {
    pub policy: AccessPolicy,
    /// `Topic:orders`, `Topic:ord*`, `Group:*`, `Cluster:*`, or `*` for everything.
    pub resource: String,
    /// `Pub`, `Sub`, `Get` and so on; `All` for all of them.
    pub actions: BTreeSet<String>,
    /// Client addresses and networks that the entry applies to; all if empty.
    pub source_addresses: BTreeSet<String>,
    /// True to allow, false to deny.
    pub is_allowed: bool,
}

impl Client {
    /// Access key that requests are signed with.
    #[must_use]
    pub fn access_key(&self) -> Option<String> {
        self.inner.settings.credentials.as_ref().map(LiveCredentials::access_key)
    }

    /// Users of a broker by name; `None` if the broker has no users or does not authenticate clients. Needs admin
    /// rights.
    pub async fn users(&self, broker: &str) -> Result<Option<BTreeMap<String, BrokerUser>>, Error> {
        if !self.is_set(broker, "authenticationEnabled").await? {
            return Ok(None);
        }
        let answer = self.list(broker, request::AUTH_LIST_USER).await?;
        answer.map(|(master, users)| read(&master, users, "users", user_from_json)).transpose()
    }

    /// Permissions of each user at a broker; `None` if the broker does not check permissions. Needs admin rights.
    pub async fn access_entries(&self, broker: &str) -> Result<Option<BTreeMap<String, Vec<AccessEntry>>>, Error> {
        if !self.is_set(broker, "authorizationEnabled").await? {
            return Ok(None);
        }
        let answer = self.list(broker, request::AUTH_LIST_ACL).await?;
        answer.map(|(master, rights)| read(&master, rights, "rights of users", rights_from_json)).transpose()
    }

    /// Creates or changes a user at a broker.
    pub async fn put_user(&self, broker: &str, name: &str, user: &BrokerUser, is_new: bool) -> Result<(), Error> {
        let code = if is_new { request::AUTH_CREATE_USER } else { request::AUTH_UPDATE_USER };
        let body = json!({
            "username": name,
            "password": *user.password.0,
            "userType": if user.is_super { "Super" } else { "Normal" },
            "userStatus": if user.is_enabled { "enable" } else { "disable" },
        });
        let master = self.master_named(broker).await?;
        let fields = [("username", name)].into_iter().collect();
        let written = self.ask_broker(broker, &master, code, fields, Bytes::from(body.to_string())).await;
        written.map(drop).map_err(|error| without(&user.password, error))
    }

    /// Adds permission entries for a user at a broker. An entry replaces the one with the same resource and policy;
    /// others stay. The user must exist.
    pub async fn put_access_entries(&self, broker: &str, user: &str, entries: &[AccessEntry]) -> Result<(), Error> {
        let subject = format!("{USER}{user}");
        let policies = [AccessPolicy::Custom, AccessPolicy::Default].into_iter().filter_map(|policy| {
            let entries: Vec<Value> =
                entries.iter().filter(|entry| entry.policy == policy).map(AccessEntry::to_json).collect();
            (!entries.is_empty()).then(|| json!({ "policyType": policy.text(), "entries": entries }))
        });
        let body = json!({ "subject": subject, "policies": policies.collect::<Vec<_>>() });
        let master = self.master_named(broker).await?;
        let fields = [("subject", subject.as_str())].into_iter().collect();
        let body = Bytes::from(body.to_string());
        self.ask_broker(broker, &master, request::AUTH_UPDATE_ACL, fields, body).await.map(drop)
    }

    /// Deletes the permission entry of a user for one resource at a broker. The user must have entries there.
    pub async fn delete_access_entry(
        &self,
        broker: &str,
        user: &str,
        policy: AccessPolicy,
        resource: &str,
    ) -> Result<(), Error> {
        let subject = format!("{USER}{user}");
        let fields = [("subject", subject.as_str()), ("policyType", policy.text()), ("resource", resource)];
        self.ask_master_named(broker, request::AUTH_DELETE_ACL, fields.into_iter().collect()).await.map(drop)
    }

    /// Reads a list from a broker; `None` if the broker does not support the request.
    async fn list(&self, broker: &str, code: i32) -> Result<Option<(Arc<str>, Value)>, Error> {
        match self.ask_master_named(broker, code, Fields::new()).await {
            // An empty list has no body.
            Ok((master, answer)) if answer.body.is_empty() => Ok(Some((master, json!([])))),
            Ok((master, answer)) => body_json(&master, &answer).map(|list| Some((master, list))),
            Err(error) if error.class() == Some(Class::NotSupported) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Reads a switch from the broker's configuration. A user list alone proves nothing: brokers may have users and
    /// policies without enforcing them.
    async fn is_set(&self, broker: &str, property: &str) -> Result<bool, Error> {
        match self.ask_master_named(broker, request::GET_BROKER_CONFIG, Fields::new()).await {
            Ok((_, answer)) => Ok(is_set(&String::from_utf8_lossy(&answer.body), property)),
            Err(error) if error.class() == Some(Class::NotSupported) => Ok(false),
            Err(error) => Err(error),
        }
    }
}

impl AccessPolicy {
    /// Name in the broker's JSON.
    #[must_use]
    pub fn text(self) -> &'static str {
        match self {
            Self::Custom => "Custom",
            Self::Default => "Default",
        }
    }

    fn named(text: &str) -> Option<Self> {
        [Self::Custom, Self::Default].into_iter().find(|policy| policy.text().eq_ignore_ascii_case(text))
    }
}

impl AccessEntry {
    fn to_json(&self) -> Value {
        json!({
            "resource": self.resource,
            "actions": self.actions,
            "sourceIps": self.source_addresses,
            "decision": if self.is_allowed { "Allow" } else { "Deny" },
        })
    }

    fn from_json(policy: AccessPolicy, value: &Value) -> Option<Self> {
        let texts = |name: &str| match value.get(name) {
            None | Some(Value::Null) => Some(BTreeSet::new()),
            Some(list) => list.as_array()?.iter().map(|text| text.as_str().map(str::to_owned)).collect(),
        };
        Some(Self {
            policy,
            resource: value.get("resource")?.as_str()?.to_owned(),
            actions: texts("actions")?,
            source_addresses: texts("sourceIps")?,
            is_allowed: one_of(value.get("decision")?, ["Allow", "Deny"])?,
        })
    }
}

/// True for the first of two texts, false for the second, ignoring case; `None` for any other.
fn one_of(value: &Value, [yes, no]: [&str; 2]) -> Option<bool> {
    let text = value.as_str()?;
    let is = |other: &str| text.eq_ignore_ascii_case(other);
    (is(yes) || is(no)).then(|| is(yes))
}

/// Parses a list of named elements.
fn read<T>(
    master: &str,
    list: Value,
    what: &str,
    each: fn(Value) -> Option<(String, T)>,
) -> Result<BTreeMap<String, T>, Error> {
    let Value::Array(list) = list else { return Err(Error::malformed(master, what)) };
    let read: Option<BTreeMap<String, T>> = list.into_iter().map(each).collect();
    read.ok_or_else(|| Error::malformed(master, what))
}

fn user_from_json(mut value: Value) -> Option<(String, BrokerUser)> {
    // Moved out, so that no copy of the password stays behind.
    let Some(Value::String(password)) = value.get_mut("password").map(Value::take) else { return None };
    let user = BrokerUser {
        password: Password::new(password),
        is_super: one_of(value.get("userType")?, ["Super", "Normal"])?,
        is_enabled: value.get("userStatus").is_none_or(|status| one_of(status, ["enable", "disable"]) != Some(false)),
    };
    Some((value.get("username")?.as_str()?.to_owned(), user))
}

fn rights_from_json(value: Value) -> Option<(String, Vec<AccessEntry>)> {
    let name = value.get("subject")?.as_str()?.strip_prefix(USER)?.to_owned();
    let mut entries = Vec::new();
    for policy in value.get("policies").and_then(Value::as_array).into_iter().flatten() {
        let kind = AccessPolicy::named(policy.get("policyType")?.as_str()?)?;
        for entry in policy.get("entries").and_then(Value::as_array).into_iter().flatten() {
            entries.push(AccessEntry::from_json(kind, entry)?);
        }
    }
    Some((name, entries))
}

/// Redacts a refusal that repeats the password.
fn without(password: &Password, error: Error) -> Error {
    match error {
        Error::Refused { address, code, class, remark } if remark.contains(password.0.as_str()) => {
            Error::Refused { address, code, class, remark: "(redacted: contains a password)".to_owned() }
        }
        error => error,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn users_are_read_and_their_passwords_never_shown() {
        let users = json!([
            { "username": "shop", "password": "s3cret", "userType": "Normal", "userStatus": "enable" },
            { "username": "old", "password": "0ther", "userType": "super", "userStatus": "disable" },
        ]);
        let users = read("b:1", users, "users", user_from_json).unwrap();
        let reported = |name: &str| (users[name].is_super, users[name].is_enabled);
        assert_eq!((reported("shop"), reported("old")), ((false, true), (true, false)));
        let shown = format!("{users:?}");
        assert!(shown.contains("***") && !shown.contains("s3cret") && !shown.contains("0ther"), "{shown}");
        let nameless = json!([{ "password": "s3cret", "userType": "Normal" }]);
        let refused = read("b:1", nameless, "users", user_from_json).unwrap_err();
        assert!(!refused.to_string().contains("s3cret"), "{refused}");
    }

    #[test]
    fn entries_survive_the_way_through_both_forms() {
        let entry = json!({ "resource": "Topic:orders", "actions": ["Pub", "Sub"], "sourceIps": ["10.0.0.0/8"],
            "decision": "Deny" });
        let rights = json!([{ "subject": "User:shop", "policies": [
            { "policyType": "Custom", "entries": [entry] },
            { "policyType": "Default", "entries": [{ "resource": "*", "actions": ["All"], "decision": "allow" }] },
        ] }]);
        let read = read("b:1", rights, "rights", rights_from_json).unwrap();
        let [first, second] = read["shop"].as_slice() else { panic!("{read:?}") };
        assert_eq!((first.to_json(), first.policy), (entry, AccessPolicy::Custom));
        assert_eq!((second.policy, second.is_allowed, second.source_addresses.len()), (AccessPolicy::Default, true, 0));
    }

    #[test]
    fn a_refusal_that_repeats_the_password_loses_its_words() {
        let password = Password::new("s3cret".to_owned());
        let refused = |remark| without(&password, Error::refused("b:1", 1, Some(remark))).to_string();
        assert!(!refused("offset 9: {\"password\":\"s3cret\"}").contains("s3cret"));
        assert!(refused("The user is existed").contains("existed"));
    }

    #[test]
    fn a_switch_is_on_where_the_configuration_says_so() {
        let is_on = |text| is_set(text, "authenticationEnabled");
        let reported =
            ["a=1\nauthenticationEnabled = true", "authenticationEnabled=false", "x=authenticationEnabled=true", ""];
        assert_eq!(reported.map(is_on), [true, false, false, false]);
    }
}
