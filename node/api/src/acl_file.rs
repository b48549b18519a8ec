//! Users of RocketMQ's access control 1.0, for brokers that do not return them.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::instance::SecretText;

/// Optional body of `POST /v1/links/NAME:align`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct AlignRequest {
    /// Users of the primary. They serve this request only, and are not stored. Needs `with_users=true`.
    pub acl_file: Option<AclFile>,
    /// In place of `acl_file`: the files of the primary as they are, for the node to read.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub acl_files: Vec<UploadedFile>,
}

/// A file as it is stored.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct UploadedFile {
    /// Names the file in errors.
    pub name: String,
    /// Its bytes in Base64.
    pub base64: SecretText,
}

/// Content of `plain_acl.yml`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct AclFile {
    /// Addresses from which clients need no user.
    #[serde(default)]
    pub global_white_remote_addresses: Vec<String>,
    /// By access key.
    pub accounts: BTreeMap<String, AclAccount>,
}

/// An account of `plain_acl.yml`. Rights are `PUB`, `SUB` or `PUB|SUB`; as at brokers, any other text denies.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct AclAccount {
    /// Becomes the password.
    pub secret_key: SecretText,
    /// True if it may change topics, groups and brokers.
    #[serde(default)]
    pub admin: bool,
    /// Addresses from which it needs no secret.
    pub white_remote_address: Option<String>,
    /// Right on the topics that are not listed.
    pub default_topic_perm: Option<String>,
    /// Right on the groups that are not listed.
    pub default_group_perm: Option<String>,
    /// `TOPIC=RIGHT` for each topic.
    #[serde(default)]
    pub topic_perms: Vec<String>,
    /// `GROUP=RIGHT` for each group.
    #[serde(default)]
    pub group_perms: Vec<String>,
}

/// Splits `NAME=RIGHT`; none for a text that brokers refuse.
#[must_use]
pub fn name_and_right(text: &str) -> Option<(&str, &str)> {
    let mut parts = text.split('=').filter(|part| !part.is_empty()).map(str::trim);
    parts.next().zip(parts.next()).filter(|_| parts.next().is_none())
}
