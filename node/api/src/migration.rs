//! Migrations: the assessment before one, and the account at its end.

use std::collections::BTreeSet;

use causeway_core::ids::Timestamp;
use causeway_core::link::Pattern;
use causeway_core::name::Name;
use serde::{Deserialize, Serialize};

use crate::clients::ClientKind;
use crate::link::CreateLink;
use crate::site::PutSite;

/// Rate of copying that an assessment assumes by default.
pub const USUAL_BYTES_PER_SECOND: u64 = 20_000_000;

/// Default time for which no producer may have sent, in seconds. Clients send a heartbeat every 30.
pub const USUAL_QUIET_SECONDS: u32 = 60;

/// The body of `POST /v1/migrations/NAME:assess`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct AssessRequest {
    /// The `id` of the answer before, to go on waiting. Left out, reading begins.
    pub id: Option<String>,
    /// The instance to move to.
    pub new: Option<String>,
    /// Rate of copying for the estimate; 20,000,000 when left out.
    pub bytes_per_second: Option<u64>,
    /// List users even if their passwords then cross the network in plain text.
    pub without_tls: bool,
}

/// The body of `POST /v1/migrations/NAME:finish`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct FinishRequest {
    /// The `id` of the answer before, to go on waiting. Left out, reading begins.
    pub id: Option<String>,
    /// Check only the topics of these links; the whole instance when left out.
    pub links: Vec<String>,
    /// Topics whose messages may stay behind.
    pub abandon_topics: Vec<Pattern>,
    /// Groups whose clients, backlog, retries and dead letters may stay behind.
    pub abandon_groups: Vec<Pattern>,
    /// Brokers that are gone for good.
    pub abandon_brokers: Vec<Pattern>,
    /// Time for which no producer may have sent; 60 when left out.
    pub quiet_seconds: Option<u32>,
}

/// Work that may take longer than a request. Send the request again with `id` until there is a result.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "{T}Reading"))]
pub struct Reading<T> {
    /// Identifies the work.
    pub id: String,
    /// Its progress.
    pub progress: ReadProgress,
    /// None while it goes on.
    pub result: Option<T>,
}

/// The current step of reading an instance.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ReadProgress {
    /// The step, for people.
    pub message: String,
    /// Items of the step that were read.
    pub done: usize,
    /// All items of the step.
    pub total: usize,
}

/// Contents of an instance, and the obstacles to its migration.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Assessment {
    /// The instance to leave.
    pub old: Name,
    /// The instance to move to.
    pub new: Option<Name>,
    /// When reading began.
    pub at: Timestamp,
    /// Brokers of both instances.
    pub brokers: Vec<AssessedBroker>,
    /// Topics of applications.
    pub topics: Vec<AssessedTopic>,
    /// Consumer groups of applications.
    pub groups: Vec<AssessedGroup>,
    /// Connected producers and consumers.
    pub clients: Vec<AssessedClient>,
    /// Names of users; empty without access control, and none if they are not known.
    pub users: Option<BTreeSet<String>>,
    /// Settings of brokers that differ, of those on which applications depend.
    pub settings: Vec<DifferentSetting>,
    /// Problems, then warnings.
    pub obstacles: Vec<Obstacle>,
    /// Estimated size of all topics whose size is known.
    pub size_bytes: u64,
    /// The assumed rate of copying.
    pub bytes_per_second: u64,
    /// Estimated time until the copy has caught up; none if it never would, or a size is not known.
    pub copy_seconds: Option<u64>,
    /// Estimated need of a line to another region, once the copy has caught up; none if a size is not known.
    #[serde(default)]
    pub cross_region_bytes_per_second: Option<Bandwidth>,
    /// The proposed order, for topics that no link copies yet.
    pub waves: Vec<Wave>,
    /// The waves for `causeway apply`; none without a new instance.
    pub file: Option<WavesFile>,
    /// Failed reads. If there are any, lists and figures are incomplete.
    pub missing: Vec<String>,
    /// Facts that brokers do not report.
    pub uncovered: Vec<String>,
}

/// Bytes a second in both directions together, for the average traffic of the last hour and without compression.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Bandwidth {
    /// With a node in each region.
    pub with_relay: u64,
    /// With nodes in only one of them.
    pub without_relay: u64,
}

/// A broker with a master.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct AssessedBroker {
    /// Its instance.
    pub instance: Name,
    /// Its name.
    pub name: String,
    /// Its release, such as `4.7.1`.
    pub version: Option<String>,
}

/// A topic of the old instance.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct AssessedTopic {
    /// Its name.
    pub name: String,
    /// Queues on all brokers.
    pub queues: usize,
    /// Messages that the brokers retain.
    pub messages: u64,
    /// Their size, estimated from a sample.
    pub size_bytes: Option<u64>,
    /// Messages stored in the last hour.
    pub messages_last_hour: Option<u64>,
    /// When the newest retained message was stored.
    pub last_message_at: Option<Timestamp>,
    /// Kinds in the sample: `normal`, `ordered`, `delayed`, `transactional`.
    pub kinds: Vec<String>,
    /// The `message.type` that a proxy of 5.x requires for these.
    pub needed_type: Option<String>,
    /// Groups that have offsets in it, or subscribe to it.
    pub groups: BTreeSet<String>,
    /// True if it has no message of the last seven days, none that waits, and no connected consumer.
    pub unused: bool,
    /// A link that copies it already.
    pub link: Option<Name>,
}

/// A consumer group of the old instance.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct AssessedGroup {
    /// Its name.
    pub name: String,
    /// Topics that it has offsets in, or subscribes to.
    pub topics: BTreeSet<String>,
    /// Connected consumers.
    pub clients: usize,
    /// Retained messages that it has not consumed.
    pub backlog_messages: u64,
    /// True if it has no connected consumer, and has consumed no retained message of a topic in use.
    pub unused: bool,
}

/// A producer or consumer at the old instance.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct AssessedClient {
    /// Its group. `CLIENT_INNER_PRODUCER` for a Java producer at brokers that do not tell the group.
    pub group: String,
    /// The name that it gives itself.
    pub id: String,
    /// Its IP address as the brokers see it; none behind a proxy.
    pub address: Option<String>,
    /// Such as `JAVA`; none behind a proxy.
    pub language: Option<String>,
    /// Its release, or the release whose protocol it speaks.
    pub version: Option<String>,
    /// Kind of producer or consumer.
    pub kind: ClientKind,
}

/// A key of the brokers' configuration.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct DifferentSetting {
    /// The key.
    pub name: String,
    /// Its values at the old brokers; empty if they lack it.
    pub old: BTreeSet<String>,
    /// Its values at the new brokers.
    pub new: BTreeSet<String>,
}

/// Something that breaks in a migration, or needs care.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Obstacle {
    /// Its kind, for programs.
    pub kind: ObstacleKind,
    /// Its severity: a problem must be removed first.
    pub severity: ObstacleSeverity,
    /// The topics, groups, brokers or settings that it concerns.
    pub subjects: BTreeSet<String>,
    /// Its effect.
    pub message: String,
    /// The remedy.
    pub advice: String,
}

/// Weight of an obstacle.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum ObstacleSeverity {
    /// Copying or applications will fail.
    Problem,
    /// It depends on the applications, or needs a step in the move.
    Warning,
}

/// Kinds of obstacles. More may be added.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum ObstacleKind {
    /// The release of a broker limits the move.
    BrokerVersion,
    /// Newer brokers refuse the name of a topic.
    TopicName,
    /// Newer brokers refuse the name of a group.
    GroupName,
    /// Topics of this type are not copied.
    TopicType,
    /// Queues with messages may not be read.
    Unreadable,
    /// A topic has several kinds of messages.
    MixedKinds,
    /// A topic needs a certain `message.type`.
    MessageType,
    /// The new instance has other messages in a topic of that name.
    TopicExists,
    /// The order configuration of name servers is not copied.
    OrderTopic,
    /// Consumers keep their offsets in files.
    Broadcasting,
    /// Consumers choose their queues themselves.
    OwnQueues,
    /// Consumers filter by SQL.
    SqlFilter,
    /// Clients are too old for a proxy.
    OldClient,
    /// The new brokers offer less.
    BrokerSetting,
    /// Users and rights have to be carried over.
    AccessControl,
    /// Delayed messages wait.
    Delayed,
    /// Transactions are open.
    Transaction,
    /// Retries wait.
    Retry,
    /// Groups have dead letters.
    DeadLetters,
    /// Producers send faster than the assumed rate of copying.
    Bandwidth,
    /// A topic or group has to be created at a hosted instance.
    NotCreated,
    /// Messages are larger than the new instance takes.
    MessageSize,
}

/// Topics and groups that move together.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Wave {
    /// Name of its link, or of its site if it needs several links.
    pub name: String,
    /// Its topics.
    pub topics: BTreeSet<String>,
    /// Their consumer groups.
    pub groups: BTreeSet<String>,
    /// Estimated size of the topics whose size is known.
    pub size_bytes: u64,
    /// Estimated time to copy it alone.
    pub copy_seconds: Option<u64>,
    /// True if all of its topics are unused.
    pub unused: bool,
}

/// A file for `causeway apply`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct WavesFile {
    /// Version of the file format.
    pub version: u32,
    /// The links of all waves.
    pub links: Vec<CreateLink>,
    /// A site for each wave with several links.
    pub sites: Vec<PutSite>,
}

/// Remainders at the old instance, and the result for each topic and group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct MigrationAccount {
    /// The instance to leave.
    pub old: Name,
    /// When reading began.
    pub at: Timestamp,
    /// The links whose topics were checked; empty for the whole instance.
    pub links: Vec<Name>,
    /// True if nothing remains.
    pub finished: bool,
    /// The latest `until` of all that remains.
    pub until: Option<Timestamp>,
    /// Reasons to keep the instance and its links.
    pub remaining: Vec<Remainder>,
    /// Further reasons that the request has waived.
    pub abandoned: Vec<Remainder>,
    /// Every topic, also those of dead letters.
    pub topics: Vec<TopicAccount>,
    /// Every consumer group.
    pub groups: Vec<GroupAccount>,
    /// Facts that brokers do not report.
    pub uncovered: Vec<String>,
}

/// Something that remains at the old instance.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Remainder {
    /// Its kind, for programs.
    pub kind: RemainderKind,
    /// Its topic, if that is known.
    pub topic: Option<String>,
    /// Its group, if it has one.
    pub group: Option<String>,
    /// Number of messages or clients.
    pub count: Option<u64>,
    /// When waiting ends at the latest, by the broker's clock; none if somebody has to act.
    pub until: Option<Timestamp>,
    /// Its description.
    pub message: String,
    /// The remedy.
    pub advice: String,
}

/// Kinds of remainders. More may be added.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum RemainderKind {
    /// Something could not be read.
    Unknown,
    /// A link has not moved its producers away.
    NotSwitched,
    /// Delayed or timed messages are not delivered yet.
    Delayed,
    /// Transactions are open.
    Transaction,
    /// Messages wait for another attempt.
    Retry,
    /// Unconsumed messages have no copy.
    Backlog,
    /// A group with a backlog has no offset where the copies are.
    Offsets,
    /// Dead letters have no copy.
    DeadLetters,
    /// Clients are connected.
    Client,
    /// A producer has sent a moment ago.
    Traffic,
}

/// Result for a topic.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct TopicAccount {
    /// Its name.
    pub name: String,
    /// Messages that the old instance retains.
    pub messages: u64,
    /// Those that no stream has passed, consumed or not.
    pub only_here_messages: u64,
    /// Targets of its streams, as `INSTANCE/TOPIC`.
    pub copied_to: BTreeSet<String>,
    /// The result in a word.
    pub outcome: TopicOutcome,
}

/// The result for a topic.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum TopicOutcome {
    /// It has no messages.
    Empty,
    /// Its messages were copied.
    Copied,
    /// Its messages were copied through a filter or transform.
    Filtered,
    /// Some messages have no copy, and every group has consumed these.
    Consumed,
    /// Something stays behind on request.
    Abandoned,
    /// Something remains.
    Remaining,
}

/// Result for a consumer group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct GroupAccount {
    /// Its name.
    pub name: String,
    /// Topics that it has offsets in, or subscribes to.
    pub topics: BTreeSet<String>,
    /// Messages after its offsets at the old instance, copied or not.
    pub backlog_messages: u64,
    /// Its retries at the old instance.
    pub retry_messages: u64,
    /// Instances where it has offsets among the copies.
    pub continues_at: BTreeSet<Name>,
}
