//! Users and their permissions.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::extension::extensions;
use crate::ids::Timestamp;
use crate::link::Pattern;
use crate::name::Name;
use crate::pattern;
use crate::topic::Endpoint;

/// Maximum number of users in a cluster. Each request searches them linearly.
pub const MAXIMUM_USERS: usize = 1000;

/// Maximum number of access keys per user: two, to rotate a key without downtime.
pub const MAXIMUM_ACCESS_KEYS: usize = 2;

/// Maximum number of name patterns per user.
pub const MAXIMUM_PATTERNS: usize = 64;

/// Role of a user. Each role includes the previous ones.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Role {
    /// Read access.
    Viewer,
    /// Creates, changes and stops streams, and decides about faults.
    Operator,
    /// Unlimited access, including instances, nodes and users.
    Admin,
}

impl fmt::Display for Role {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Self::Viewer => "viewer",
            Self::Operator => "operator",
            Self::Admin => "admin",
        })
    }
}

/// Name pattern, in which `*` matches any number of characters.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(try_from = "String", into = "String")]
pub struct NamePattern(String);

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("a name pattern is 1 to 64 letters, digits, '.', '_', '-' or '*', where * stands for anything")]
pub struct InvalidPattern;

impl NamePattern {
    pub fn new(text: impl Into<String>) -> Result<Self, InvalidPattern> {
        let text = text.into();
        let could_match = Name::new(text.replace('*', "a")).is_ok();
        could_match.then_some(Self(text)).ok_or(InvalidPattern)
    }

    #[must_use]
    pub fn matches(&self, name: &Name) -> bool {
        pattern::matches(&self.0, name.as_str())
    }
}

impl TryFrom<String> for NamePattern {
    type Error = InvalidPattern;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        Self::new(text)
    }
}

impl std::str::FromStr for NamePattern {
    type Err = InvalidPattern;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        Self::new(text)
    }
}

impl From<NamePattern> for String {
    fn from(pattern: NamePattern) -> Self {
        pattern.0
    }
}

impl fmt::Display for NamePattern {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.0)
    }
}

/// Pattern for topics: `hohhot/payments*`, or `payments*` at every instance.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(try_from = "String", into = "String")]
pub struct TopicPattern(String);

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("topics are given as TOPIC, or as INSTANCE/TOPIC for one instance, where * stands for anything")]
pub struct InvalidTopicPattern;

impl TopicPattern {
    pub fn new(text: impl Into<String>) -> Result<Self, InvalidTopicPattern> {
        let text = text.into();
        let (instance, topic) = text.split_once('/').unwrap_or(("*", text.as_str()));
        let is_valid = NamePattern::new(instance).is_ok() && Pattern::new(topic).is_ok();
        is_valid.then_some(Self(text)).ok_or(InvalidTopicPattern)
    }

    /// Matches a topic with the name that is shown to users, without the namespace of its instance.
    #[must_use]
    pub fn matches(&self, topic: &Endpoint) -> bool {
        let (at, named) = self.0.split_once('/').unwrap_or(("*", self.0.as_str()));
        pattern::matches(at, topic.instance.as_str()) && pattern::matches(named, &topic.topic)
    }
}

impl TryFrom<String> for TopicPattern {
    type Error = InvalidTopicPattern;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        Self::new(text)
    }
}

impl std::str::FromStr for TopicPattern {
    type Err = InvalidTopicPattern;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        Self::new(text)
    }
}

impl From<TopicPattern> for String {
    fn from(pattern: TopicPattern) -> Self {
        pattern.0
    }
}

impl fmt::Display for TopicPattern {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.0)
    }
}

/// Configuration of a user.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct UserSpec {
    pub name: Name,
    pub role: Role,
    /// Streams to which access is limited; empty for all streams and all other objects.
    pub streams: Vec<NamePattern>,
    /// Topics to which access is limited, in addition to `streams`; empty for all topics.
    pub topics: Vec<TopicPattern>,
    pub extensions: UserSpecExtensions,
}

impl UserSpec {
    /// Returns true if the user may see messages of a topic, given the name that is shown to users.
    #[must_use]
    pub fn includes_topic(&self, topic: &Endpoint) -> bool {
        self.topics.is_empty() || self.topics.iter().any(|pattern| pattern.matches(topic))
    }
}

/// Access key: a public id, and a secret that signs requests.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccessKey {
    /// The secret, encrypted with the cluster's key. Not hashed, because checking a signature needs the secret itself.
    pub sealed_secret: Vec<u8>,
    pub created_at: Timestamp,
}

impl fmt::Debug for AccessKey {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("AccessKey").field("created_at", &self.created_at).finish_non_exhaustive()
    }
}

/// A user with credentials.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct User {
    pub spec: UserSpec,
    /// SHA-256 of the API token, if there is one.
    pub token: Option<[u8; 32]>,
    /// Access keys by their public id.
    pub access_keys: BTreeMap<String, AccessKey>,
    /// Increases with each change of `spec`; compared with `If-Match`.
    pub version: u64,
    pub created_at: Timestamp,
    pub extensions: UserExtensions,
}

extensions! {
    UserSpecExtensions {
        /// Names of the buses and their objects that the user owns. With any, empty `streams` mean none.
        701 => buses: Vec<NamePattern>,
    }
    UserExtensions {}
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_that_match_no_name_are_rejected() {
        for bad in ["", "a b", "-x", ".", "a/b", "ü*", &"a".repeat(65)] {
            assert_eq!(NamePattern::new(bad), Err(InvalidPattern), "{bad}");
        }
        for good in ["*", "*-eu", "a*", "a"] {
            assert!(NamePattern::new(good).is_ok(), "{good}");
        }
    }

    #[test]
    fn topics_are_limited_at_one_instance_or_at_all() {
        for bad in ["", "/orders", "hohhot/", "a/b/c", "ho hhot/orders", "orders.eu"] {
            assert_eq!(TopicPattern::new(bad), Err(InvalidTopicPattern), "{bad}");
        }
        let limited = |topics: &[&str]| UserSpec {
            name: Name::new("ann").unwrap(),
            role: Role::Viewer,
            streams: Vec::new(),
            topics: topics.iter().map(|topic| TopicPattern::new(*topic).unwrap()).collect(),
            extensions: Default::default(),
        };
        let included = |topics: &[&str]| {
            let spec = limited(topics);
            [("hohhot", "payments-eu"), ("qingdao", "payments"), ("hohhot", "orders")].map(|(instance, topic)| {
                spec.includes_topic(&Endpoint { instance: Name::new(instance).unwrap(), topic: topic.to_owned() })
            })
        };
        assert_eq!(included(&[]), [true, true, true]);
        assert_eq!(included(&["payments*"]), [true, true, false]);
        assert_eq!(included(&["hohhot/payments*"]), [true, false, false]);
        assert_eq!(included(&["qing*/*", "orders"]), [false, true, true]);
    }

    #[test]
    fn roles_are_ordered() {
        assert!(Role::Viewer < Role::Operator && Role::Operator < Role::Admin);
    }

    #[test]
    fn a_secret_is_not_shown() {
        let key = AccessKey { sealed_secret: vec![211; 40], created_at: Timestamp(1) };
        assert!(!format!("{key:?}").contains("211"));
    }
}
