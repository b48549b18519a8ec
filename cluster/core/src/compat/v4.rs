//! Forms of versions 3 and 4: streams have only tag filters, and partitions no rule versions. Instances and streams
//! have had these forms since version 1.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::frozen::{Frozen, frozen};
use super::identifiers::*;
use super::v6::*;
use crate::{instance, rules, stream};

frozen! {
    /// Configuration of an instance without network, administrative name servers, gRPC or credential provider.
    struct InstanceSpecV1 = instance::InstanceSpec {
        name: Name, region: Name, name_servers: Vec<String>, credentials: Option<CredentialReferences>,
        tls: Option<TlsSpec>,
    } later { protocol, administration, network, cluster, extensions };
    struct InstanceV1 = instance::Instance {
        spec: InstanceSpecV1, identity: InstanceIdentity, version: u64, created_at: Timestamp,
    } later { brokers, extensions };
    /// Configuration of a stream with a tag expression and three options.
    struct StreamSpecV1 = stream::StreamSpec {
        name: Name, source: Endpoint, target: Endpoint, start: StartPosition,
        #[serde(rename = "tag_expression")] rules: Arc<String>, run: RunOptions,
    } later { delivery, mapping, filter_at, consumer_group, about, networks, extensions };
    struct PartitionV4 = partition::Partition {
        generation: Generation, target: QueueId, start: StartPosition, source_incarnation: Incarnation,
        target_incarnation: Incarnation, epoch: Epoch, owner: Option<NodeId>, moving_to: Option<NodeId>,
        predecessor: Predecessor, checkpoint: Option<Checkpoint>, fault: Option<RaisedFault>,
        resolved: Vec<ResolvedFault>, rewinds: u64,
    } later { furthest_next, activations, parked, queue, group_offsets, extensions };
}

/// Rules as a tag expression.
impl Frozen<rules::Rules> for String {
    fn freeze(live: &rules::Rules) -> Option<Self> {
        live.are_only_tags().then(|| live.tag_expression.clone())
    }

    fn thaw(self) -> rules::Rules {
        rules::Rules::of_tags(&self)
    }
}

impl Frozen<instance::CredentialSource> for CredentialReferences {
    fn freeze(live: &instance::CredentialSource) -> Option<Self> {
        let instance::CredentialSource::Parts(parts) = live else { return None };
        Frozen::freeze(parts)
    }

    fn thaw(self) -> instance::CredentialSource {
        instance::CredentialSource::Parts(Frozen::thaw(self))
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StreamV4 {
    id: StreamId,
    spec: StreamSpecV1,
    generation: Generation,
    rule_version: RuleVersion,
    desired: DesiredState,
    version: u64,
    created_at: Timestamp,
    changed_at: Timestamp,
}

impl Frozen<stream::Stream> for StreamV4 {
    fn freeze(live: &stream::Stream) -> Option<Self> {
        let &stream::Stream { id, generation, rule_version, version, created_at, changed_at, .. } = live;
        let (spec, desired) = (Frozen::freeze(&live.spec)?, Frozen::freeze(&live.desired)?);
        let frozen = Self { id, spec, generation, rule_version, desired, version, created_at, changed_at };
        (frozen.clone().thaw() == *live).then_some(frozen)
    }

    fn thaw(self) -> stream::Stream {
        let Self { id, spec, generation, rule_version, desired, version, created_at, changed_at } = self;
        stream::Stream {
            id,
            spec: spec.into(),
            link: None,
            writes_closed_topics: false,
            generation,
            rule_version,
            past_rules: Vec::new(),
            lanes: Vec::new(),
            replayed: Default::default(),
            replayed_of: None,
            desired: desired.thaw(),
            version,
            run_version: version,
            created_at,
            started_at: created_at,
            changed_at,
            extensions: Default::default(),
        }
    }
}
