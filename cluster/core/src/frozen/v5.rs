//! Forms of version 5, which release 0.1.0 of commit edc43e9 wrote.

use std::sync::Arc;

use super::identifiers::*;
use super::v6::*;
use super::{Frozen, Map, frozen};
use crate::{instance, rules};

frozen! {
    /// Configuration of an instance without network, administrative name servers, gRPC or credential provider.
    struct InstanceSpecV1 = instance::InstanceSpec {
        name: Name, region: Name, name_servers: Vec<String>, credentials: Option<CredentialReferences>,
        tls: Option<TlsSpec>,
    } later { protocol, administration, network, cluster, extensions };
    /// Configuration of a stream with a tag expression and three options.
    struct StreamSpecV1 = stream::StreamSpec {
        name: Name, source: Endpoint, target: Endpoint, start: StartPosition,
        #[serde(rename = "tag_expression")] rules: Arc<String>, run: RunOptions,
    } later { delivery, mapping, filter_at, consumer_group, about, networks, extensions };
    /// Configuration of an instance without a RocketMQ cluster.
    struct InstanceSpecV5 = instance::InstanceSpec {
        name: Name, region: Name, name_servers: Vec<String>, protocol: Protocol, administration: Vec<String>,
        credentials: Option<CredentialSource>, tls: Option<TlsSpec>, network: Option<Name>,
    } later { cluster, extensions };
    struct InstanceV5 = instance::Instance {
        spec: InstanceSpecV5, identity: InstanceIdentity, version: u64, created_at: Timestamp,
    } later { brokers, extensions };
    /// Configuration of a user without a limit to topics.
    struct UserSpecV5 = user::UserSpec {
        name: Name, role: Role, streams: Vec<NamePattern>,
    } later { topics, extensions };
    struct UserV5 = user::User {
        spec: UserSpecV5, token: Option<[u8; 32]>, access_keys: Map<String, AccessKey>, version: u64,
        created_at: Timestamp,
    } later { extensions };
    /// Configuration of a link without dead-letter topics, objective, failover rule, rate limit and settings sync.
    struct LinkSpecV5 = link::LinkSpec {
        name: Name, source: Name, target: Name, direction: Direction, topics: Selection, delayed: bool,
        groups: Selection, mapping: TopicMapping, start: StartPosition, policies: Vec<TopicPolicy>, about: Arc<About>,
    } later { dead_letters, objective, failover_rule, rate_limit, sync_settings, extensions };
    struct LinkV5 = link::Link {
        id: LinkId, spec: LinkSpecV5, desired: DesiredState, version: u64, created_at: Timestamp, changed_at: Timestamp,
        homes: Map<GroupTopic, Name>, primary: Name, both_ways_since: Option<Timestamp>, undecided: bool,
        operation: Option<Operation>, fences: Map<Name, Vec<String>>,
    } later { extensions };
    struct PartitionV5 = partition::Partition {
        generation: Generation, target: QueueId, start: StartPosition, source_incarnation: Incarnation,
        target_incarnation: Incarnation, epoch: Epoch, owner: Option<NodeId>, moving_to: Option<NodeId>,
        predecessor: Predecessor, checkpoint: Option<Checkpoint>, fault: Option<RaisedFault>,
        resolved: Vec<ResolvedFault>, rewinds: u64, furthest_next: i64, activations: Vec<Activation>,
        parked: Vec<ParkedRecord>,
    } later { queue, group_offsets, extensions };
}

/// Rules as a tag expression.
impl Frozen<rules::Rules> for String {
    fn thaw(self) -> rules::Rules {
        rules::Rules::of_tags(&self)
    }
}

impl Frozen<instance::CredentialSource> for CredentialReferences {
    fn thaw(self) -> instance::CredentialSource {
        instance::CredentialSource::Parts(Frozen::thaw(self))
    }
}
