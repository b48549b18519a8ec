//! Kafka as a target and as a source. `kafka-protocol` has the requests; ADR 35 says why no whole client is used.
//!
//! Nothing here retries. After a failure the caller asks for the topic's leaders again, over new connections.

mod connection;
mod group;
mod reader;
mod records;
mod source;
mod target;

use std::collections::BTreeMap;
use std::sync::Arc;

use futures::future::select_ok;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::metadata_response::MetadataResponseTopic;
use kafka_protocol::messages::{MetadataRequest, TopicName};
use rustls::ClientConfig;

use self::connection::{Connection, Request, Sasl};
pub use self::reader::KafkaReader;
pub use self::records::KafkaRecord;
pub use self::source::{Fetch, Fetched, KafkaPartition, Start};
pub(crate) use self::target::open;
use crate::Outcome;
use crate::guard::{Address, Guard};
use crate::parameters::Parameters;
use crate::settings::{Certificates, KafkaServers, Login, SaslMechanism, SecurityProtocol};

/// Addresses and credentials of a Kafka cluster.
pub struct KafkaCluster {
    guard: Guard,
    /// At least one.
    bootstrap: Vec<Address>,
    tls: Option<Arc<ClientConfig>>,
    sasl: Option<Arc<Sasl>>,
}

/// A topic as a broker has described it.
pub struct KafkaTopic {
    name: TopicName,
    described: MetadataResponseTopic,
    /// Empty if the broker does not tell it.
    pub cluster_id: String,
    /// By partition; none for one without a leader.
    leaders: BTreeMap<i32, Option<Address>>,
}

pub(crate) fn check(parameters: &mut Parameters) {
    drop(KafkaCluster::new(parameters));
}

impl KafkaCluster {
    /// Reads the parameters of a connection.
    pub fn new(parameters: &mut Parameters) -> Option<Self> {
        use SecurityProtocol::{SaslPlaintext, SaslSsl, Ssl};
        let (certificates, Login { username, password }) = (Certificates::read(parameters)?, Login::read(parameters)?);
        let KafkaServers { bootstrap_servers, security_protocol, sasl_mechanism } = KafkaServers::read(parameters)?;
        let bootstrap = parameters.addresses("bootstrap_servers", &bootstrap_servers, 9092);
        let tls = if matches!(security_protocol, Some(Ssl | SaslSsl)) {
            Some(certificates.config(parameters)?)
        } else {
            None
        };
        if tls.is_none() && certificates.client_certificate.is_some() {
            parameters.refuse("security_protocol", "a client certificate needs SSL or SASL_SSL");
        }
        let sasl = if matches!(security_protocol, Some(SaslPlaintext | SaslSsl)) {
            let (user, password) =
                (parameters.required("username", username), parameters.required("password", password));
            Some(Arc::new(Sasl {
                mechanism: sasl_mechanism.unwrap_or(SaslMechanism::Plain),
                user: user?,
                password: password?,
            }))
        } else {
            if username.is_some() {
                parameters.refuse("security_protocol", "a username needs SASL_PLAINTEXT or SASL_SSL");
            }
            None
        };
        Some(Self { guard: parameters.guard.clone(), bootstrap: bootstrap?, tls, sasl })
    }

    /// Asks all bootstrap servers at once, so that a silent one costs no time.
    async fn ask_any<R: Request>(&self, request: &R, newest: i16) -> Result<R::Response, Outcome> {
        let mut asks = Vec::new();
        for address in &self.bootstrap {
            asks.push(Box::pin(async move { Connection::open(self, address).await?.call(request, newest).await }));
        }
        select_ok(asks).await.map(|(answer, _)| answer)
    }

    /// None if the topic does not exist.
    ///
    /// # Errors
    /// The reason why none answers.
    pub async fn find(&self, topic: &str) -> Result<Option<KafkaTopic>, Outcome> {
        let name = TopicName(topic.to_owned().into());
        let wanted = vec![MetadataRequestTopic::default().with_name(Some(name.clone()))];
        let request = &MetadataRequest::default().with_topics(Some(wanted)).with_allow_auto_topic_creation(false);
        let mut answer = self.ask_any(request, 12).await?;
        let exists = |topic: &MetadataResponseTopic| topic.error_code != ResponseError::UnknownTopicOrPartition.code();
        let Some(described) = answer.topics.pop().filter(exists) else { return Ok(None) };
        judge(described.error_code).map_err(|failure| Outcome::blocked(failure.reason()))?;
        let address = |id| {
            let broker = answer.brokers.iter().find(|broker| broker.node_id == id)?;
            Some(Address { host: broker.host.to_ascii_lowercase(), port: broker.port.try_into().ok()? })
        };
        let leaders = described.partitions.iter().map(|each| (each.partition_index, address(each.leader_id))).collect();
        let cluster_id = answer.cluster_id.as_deref().unwrap_or_default().to_owned();
        Ok(Some(KafkaTopic { name, described, cluster_id, leaders }))
    }

    /// Like [`Self::find`], for a topic that must exist.
    ///
    /// # Errors
    /// It does not, or no server answers.
    pub async fn topic(&self, topic: &str) -> Result<KafkaTopic, Outcome> {
        self.find(topic).await?.ok_or_else(|| missing_topic(topic))
    }
}

/// # Errors
/// The rule for names of topics, if this one breaks it.
pub fn check_topic(name: &str) -> Result<(), &'static str> {
    let is_legal = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
    let is_valid = (1..=249).contains(&name.len()) && name.bytes().all(is_legal);
    is_valid.then_some(()).ok_or("a Kafka topic is 1 to 249 letters, digits, '.', '_' or '-'")
}

#[must_use]
pub fn missing_topic(topic: &str) -> Outcome {
    Outcome::blocked(format!("Kafka has no topic {topic}, or this user may not see it"))
}

impl KafkaTopic {
    /// Numbers of its partitions, ascending.
    pub fn partitions(&self) -> impl Iterator<Item = i32> {
        self.leaders.keys().copied()
    }

    /// Differs after the topic was created again. Brokers tell it from Kafka 2.8 on.
    #[must_use]
    pub fn id(&self) -> Option<i64> {
        Some(self.described.topic_id.as_u64_pair().1.cast_signed()).filter(|id| *id != 0)
    }

    /// Grows with each election in a partition. Brokers tell it from Kafka 2.1 on, and it is -1 before.
    #[must_use]
    pub fn leader_epoch(&self, partition: i32) -> i32 {
        self.described.partitions.iter().find(|each| each.partition_index == partition).map_or(-1, |it| it.leader_epoch)
    }

    fn leader(&self, partition: i32) -> Result<&Address, Outcome> {
        let leader = self
            .leaders
            .get(&partition)
            .ok_or_else(|| Outcome::blocked(format!("the topic has no partition {partition}")))?;
        leader.as_ref().ok_or_else(|| Outcome::again(format!("partition {partition} has no leader")))
    }
}

/// Classifies the error code of an answer.
fn judge(code: i16) -> Result<(), Outcome> {
    use ResponseError as Code;
    let Some(error) = Code::try_from_code(code) else { return Ok(()) };
    let why = crate::answer(code, error);
    Err(match error {
        // Before Kafka 2.4, an invalid record is called corrupt.
        Code::MessageTooLarge
        | Code::RecordListTooLarge
        | Code::InvalidRecord
        | Code::CorruptMessage
        | Code::InvalidTimestamp => Outcome::Split(why),
        Code::TopicAuthorizationFailed
        | Code::GroupAuthorizationFailed
        | Code::ClusterAuthorizationFailed
        | Code::InvalidTopicException
        | Code::UnsupportedCompressionType
        | Code::SaslAuthenticationFailed
        | Code::UnsupportedSaslMechanism
        | Code::IllegalSaslState => Outcome::blocked(why),
        _ => Outcome::again(why),
    })
}

fn malformed() -> Outcome {
    Outcome::again("the answer is not that of a Kafka broker: check the address and security_protocol")
}
