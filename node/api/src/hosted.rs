//! Hosted instances, and what Causeway can do at an instance.

use causeway_core::instance::{Alibaba, Hosted};
use serde::{Deserialize, Deserializer, Serialize};

use crate::typed::texts;

/// Separates a group from one of its topics. Neither name can contain it.
pub const GROUP_AND_TOPIC: char = ':';

/// The customer's topics and groups at an instance that serves only producers and consumers.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct HostedSettings {
    /// The consumer group that Causeway reads with. No application may use it.
    #[serde(default)]
    pub own_group: String,
    /// The topics that links and migrations see. Streams need no entry.
    #[serde(default, deserialize_with = "texts")]
    pub topics: Vec<String>,
    /// The consumer groups whose offsets move: `GROUP` for all topics, or `GROUP:TOPIC` for each of its topics.
    #[serde(default, deserialize_with = "texts")]
    pub groups: Vec<String>,
}

impl From<&Hosted> for HostedSettings {
    fn from(Hosted { own_group, topics, groups }: &Hosted) -> Self {
        let groups = groups.iter().flat_map(|(group, topics)| {
            let pairs = topics.iter().map(move |topic| format!("{group}{GROUP_AND_TOPIC}{topic}"));
            pairs.chain(topics.is_empty().then(|| group.clone()))
        });
        Self { own_group: own_group.clone(), topics: topics.iter().cloned().collect(), groups: groups.collect() }
    }
}

/// An instance of Alibaba Cloud. Its API finds the endpoint, and lists and creates topics and groups.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct AlibabaSettings {
    /// Its id, as `MQ_INST_1234_AbCd` (4.0) or `rmq-cn-abc123` (5.0).
    pub instance_id: String,
    /// URL of the management API; that of the instance's `region` when left out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub endpoint: Option<String>,
}

impl From<&Alibaba> for AlibabaSettings {
    fn from(Alibaba { id, endpoint, .. }: &Alibaba) -> Self {
        Self { instance_id: id.clone(), endpoint: Some(endpoint.clone()) }
    }
}

/// Reads `null` as empty settings, which remove those of an instance.
pub(crate) fn removable<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<HostedSettings>, D::Error> {
    Ok(Some(Option::deserialize(deserializer)?.unwrap_or_default()))
}

/// Something that Causeway may be able to do at an instance.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Capability {
    /// List topics and groups.
    List,
    /// Create topics and groups.
    Create,
    /// Close a topic to producers.
    Close,
    /// Read messages.
    Pull,
    /// Store a message.
    Send,
    /// Store several messages with one request.
    BatchSend,
    /// Read the offsets of a group.
    ReadOffsets,
    /// Write the offsets of a group.
    WriteOffsets,
    /// See the consumers of a group.
    SeeConsumers,
    /// See the connected producers.
    SeeProducers,
    /// See delayed messages before their time.
    Timers,
    /// See open transactions.
    Transactions,
}

impl Capability {
    /// In the order of the variants.
    pub const ALL: [Self; 12] = [
        Self::List,
        Self::Create,
        Self::Close,
        Self::Pull,
        Self::Send,
        Self::BatchSend,
        Self::ReadOffsets,
        Self::WriteOffsets,
        Self::SeeConsumers,
        Self::SeeProducers,
        Self::Timers,
        Self::Transactions,
    ];
}
