//! Instances at which Causeway has only the rights of a customer.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::CredentialReferences;

/// Topics and groups that the customer has created at a hosted instance. Names are without its namespace.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hosted {
    /// The consumer group that Causeway reads with.
    pub own_group: String,
    /// The topics that links and migrations see.
    pub topics: BTreeSet<String>,
    /// Groups of applications with the topics that they consume. An empty set stands for all.
    pub groups: BTreeMap<String, BTreeSet<String>>,
}

impl Hosted {
    /// True if the offsets of a group in a topic are read and written.
    #[must_use]
    pub fn consumes(&self, group: &str, topic: &str) -> bool {
        self.topics_of(group).is_some_and(|topics| topics.contains(topic))
    }

    #[must_use]
    pub fn topics_of(&self, group: &str) -> Option<&BTreeSet<String>> {
        self.groups.get(group).map(|topics| if topics.is_empty() { &self.topics } else { topics })
    }
}

/// An instance of Alibaba Cloud. The credentials of the instance are those of the cloud's account.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Alibaba {
    pub id: String,
    /// URL of the management API.
    pub endpoint: String,
    /// The user of the brokers of 5.0, as the API has told it. Stored, so that copying does not depend on the API.
    pub account: Option<CredentialReferences>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AlibabaVersion {
    Four,
    Five,
}

impl AlibabaVersion {
    /// The version that has ids of this form.
    #[must_use]
    pub fn of(id: &str) -> Option<Self> {
        let forms = [("MQ_INST_", Self::Four), ("rmq-", Self::Five)];
        let is_plain = id.len() <= 128 && id.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_-".contains(&byte));
        forms.into_iter().find(|(start, _)| is_plain && id.starts_with(start)).map(|(_, version)| version)
    }
}

impl Alibaba {
    #[must_use]
    pub fn version(&self) -> AlibabaVersion {
        AlibabaVersion::of(&self.id).unwrap_or(AlibabaVersion::Five)
    }
}
