//! Users, their credentials, and who asks.

use causeway_core::ids::Timestamp;
use causeway_core::name::Name;
use causeway_core::user::{NamePattern, Role, TopicPattern, User, UserSpec, UserSpecExtensions};
use serde::{Deserialize, Serialize};

/// A new user, or a changed one.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct PutUser {
    /// The name; a user keeps it.
    #[serde(deserialize_with = "short_name")]
    pub name: Name,
    /// `viewer`, `operator` or `admin`.
    pub role: Role,
    /// Names of the streams that the role holds for, with `*` for anything: then for nothing else. All when left out.
    #[serde(default)]
    pub streams: Vec<NamePattern>,
    /// Topics that the user may copy, read and write, as `payments*` or `INSTANCE/payments*`. A change that leaves
    /// them out keeps them. With none, a user with `streams` has their topics and topics with such names, and any
    /// other user has all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub topics: Option<Vec<TopicPattern>>,
    /// Names of the buses, event streams, connections, destinations and secrets that the user owns. With any, the user
    /// has only the `streams` that are listed. Left out: those of before; `[]` for none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub buses: Option<Vec<NamePattern>>,
}

impl From<PutUser> for UserSpec {
    fn from(PutUser { name, role, streams, topics, buses }: PutUser) -> Self {
        Self {
            name,
            role,
            streams,
            topics: topics.unwrap_or_default(),
            extensions: UserSpecExtensions { buses: buses.unwrap_or_default() },
        }
    }
}

/// A user.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct UserView {
    /// The name.
    pub name: Name,
    /// Role of the user.
    pub role: Role,
    /// With which streams; empty for everything.
    pub streams: Vec<NamePattern>,
    /// With which topics. When left out: those of `streams` and topics with such names, or else all.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub topics: Vec<TopicPattern>,
    /// Names of the buses that the user owns.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub buses: Vec<NamePattern>,
    /// True if the user has a token.
    pub has_token: bool,
    /// The user's access keys; their secrets are never shown again.
    pub access_keys: Vec<AccessKeyView>,
    /// Raised at each change; also the `ETag`.
    pub version: u64,
    /// When the user was made.
    pub created_at: Timestamp,
}

/// The public part of an access key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct AccessKeyView {
    /// Name in requests.
    pub id: String,
    /// When it was made.
    pub created_at: Timestamp,
}

impl UserView {
    /// A user, without secrets.
    #[must_use]
    pub fn new(user: &User) -> Self {
        let UserSpec { name, role, streams, topics, extensions: UserSpecExtensions { buses } } = user.spec.clone();
        let keys = user.access_keys.iter();
        Self {
            name,
            role,
            streams,
            topics,
            buses,
            has_token: user.token.is_some(),
            access_keys: keys.map(|(id, key)| AccessKeyView { id: id.clone(), created_at: key.created_at }).collect(),
            version: user.version,
            created_at: user.created_at,
        }
    }
}

/// A new token. It is shown this once.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct NewToken {
    /// Token for `Authorization: Bearer TOKEN`.
    pub token: String,
}

/// A new access key. Its secret is shown this once.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct NewAccessKey {
    /// Name in requests.
    pub access_key_id: String,
    /// Secret that signs them.
    pub access_key_secret: String,
}

/// The caller.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct IdentityView {
    /// The user.
    pub user: Name,
    /// Rights of the request.
    pub role: Role,
    /// True if it is about everything, or about some streams or topics only.
    pub sees_everything: bool,
    /// Names of the buses that a limited user owns.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub buses: Vec<NamePattern>,
    /// True if the user has nothing but those.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_only_buses: bool,
}

/// Temporary credentials for oneself, or for a program that is to have no more than this.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct Assume {
    /// At most this role; one's own when left out.
    pub role: Option<Role>,
    /// At most these streams; all that one has when left out.
    pub streams: Vec<NamePattern>,
    /// At most these topics; all that one has when left out.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub topics: Vec<TopicPattern>,
    /// Lifetime in seconds, 900 to 43,200; 3,600 when left out.
    pub valid_seconds: Option<u64>,
}

/// Temporary credentials. They are kept nowhere.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct TemporaryCredentials {
    /// Access key id, named by signed requests.
    pub access_key_id: String,
    /// Secret that signs them.
    pub access_key_secret: String,
    /// Security token that requests carry as well; also valid as a bearer token.
    pub security_token: String,
    /// When all of it ends.
    pub expires_at: Timestamp,
}

fn short_name<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<Name, D::Error> {
    Name::new(String::deserialize(deserializer)?).map_err(serde::de::Error::custom)
}
