//! Instances: registered, shown, tested.

use std::fmt;
use std::str::FromStr;

use causeway_core::ids::{InstanceIdentity, Timestamp};
use causeway_core::instance::{CredentialSource, Instance, Protocol, TlsSpec};
use causeway_core::name::Name;
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

use crate::change::is_default;
use crate::error::ErrorBody;
use crate::hosted::{self, AlibabaSettings, Capability, HostedSettings};
use crate::instance_kind::InstanceKind;
use crate::typed::{removable_text, texts};

/// A secret as a client sends it. Its memory is overwritten when it is dropped and `Debug` shows `***`.
#[derive(Clone, PartialEq, Eq)]
pub struct SecretText(Zeroizing<String>);

#[cfg(feature = "schema")]
impl schemars::JsonSchema for SecretText {
    fn schema_name() -> std::borrow::Cow<'static, str> {
        "SecretText".into()
    }

    fn json_schema(_: &mut schemars::SchemaGenerator) -> schemars::Schema {
        schemars::json_schema!({ "type": "string", "format": "password" })
    }
}

impl SecretText {
    /// Takes a secret.
    #[must_use]
    pub fn new(text: String) -> Self {
        Self(Zeroizing::new(text))
    }

    /// The secret itself: only for sealing it and for sending it to the API.
    #[must_use]
    pub fn expose(&self) -> &str {
        &self.0
    }
}

impl fmt::Debug for SecretText {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("***")
    }
}

impl Serialize for SecretText {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&self.0)
    }
}

impl<'de> Deserialize<'de> for SecretText {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        // The usual error would quote a secret that was sent as a number.
        String::deserialize(deserializer)
            .map(Self::new)
            .map_err(|_| serde::de::Error::custom("write the secret in quotes"))
    }
}

/// A secret in a request: `{"env":"QD_SECRET"}`, `{"file":"/run/secrets/qd"}`, `{"value":"..."}` or `{"kept":{}}`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum SecretInput {
    /// The name of an environment variable of the node's process.
    Env(String),
    /// The path of a file on the node; a trailing line end is ignored.
    File(String),
    /// The secret itself; the node seals it before it goes anywhere else.
    Value(SecretText),
    /// The one that is kept already; only in changes of what has one.
    Kept {},
}

/// Reads a secret of a request. What is there instead may be a secret that was typed in the wrong form, so it is not
/// repeated.
pub(super) fn secret_input<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<Option<SecretInput>, D::Error> {
    Option::deserialize(deserializer).map_err(|_| {
        serde::de::Error::custom(
            "a secret is given as {\"env\": NAME}, {\"file\": PATH}, {\"value\": SECRET} or {\"kept\": {}}",
        )
    })
}

/// A text was neither `env:NAME` nor `file:PATH`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("a secret is given as env:NAME or file:PATH")]
pub struct InvalidSecretInput;

/// Reads `env:NAME` and `file:PATH`. A secret itself is not accepted here, because texts like this come from command
/// lines, which other processes can see.
impl FromStr for SecretInput {
    type Err = InvalidSecretInput;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text.split_once(':') {
            Some(("env", name)) if !name.is_empty() => Ok(Self::Env(name.to_owned())),
            Some(("file", path)) if !path.is_empty() => Ok(Self::File(path.to_owned())),
            _ => Err(InvalidSecretInput),
        }
    }
}

/// The body of `POST /v1/instances` and `PUT /v1/instances/NAME`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct CreateInstance {
    /// Its name in Causeway.
    pub name: String,
    /// The label of the region that it stands in.
    pub region: String,
    /// 16 hexadecimal digits by which copies name this RocketMQ cluster; drawn at random when left out. Give the same
    /// one when the same RocketMQ cluster is registered in another Causeway cluster, so that loops are recognised.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub identity: Option<String>,
    /// Connection settings.
    pub rocketmq: RocketmqSettings,
}

impl RocketmqSettings {
    /// Fills in what a node has found out about the same instance of Alibaba Cloud, as far as it is left out.
    pub fn keep_found(&mut self, registered: &Self) {
        let both = self.alibaba.as_mut().zip(registered.alibaba.as_ref());
        let Some((wanted, known)) = both.filter(|(wanted, known)| wanted.instance_id == known.instance_id) else {
            return;
        };
        wanted.endpoint = wanted.endpoint.take().or_else(|| known.endpoint.clone());
        if self.name_servers.is_empty() {
            self.name_servers.clone_from(&registered.name_servers);
        }
        let hosted = self.hosted.get_or_insert_default();
        if let Some(known) = registered.hosted.as_ref().filter(|_| hosted.own_group.is_empty()) {
            hosted.own_group.clone_from(&known.own_group);
        }
    }
}

/// Connection settings of a RocketMQ cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct RocketmqSettings {
    /// Name servers, or the remoting ports of proxies, as `host:port`; at least one, except with `alibaba`.
    #[serde(default, deserialize_with = "texts")]
    pub name_servers: Vec<String>,
    /// Their protocol: `remoting`, or `grpc` where they are gRPC ports of proxies. Streams from and to the latter
    /// copy each message at least once, which has to be accepted (`run.guarantee`).
    #[serde(default, skip_serializing_if = "is_default")]
    pub protocol: Protocol,
    /// Name servers for what administrators ask, where `name_servers` are proxies, which do nothing for them:
    /// discovery, new topics, settings and progress of groups.
    #[serde(default, deserialize_with = "texts", skip_serializing_if = "Vec::is_empty")]
    pub administration: Vec<String>,
    /// The name of the RocketMQ cluster, where the name servers know several. A change that leaves it out keeps it, and
    /// `null` removes it.
    #[serde(default, deserialize_with = "removable_text", skip_serializing_if = "Option::is_none")]
    pub cluster: Option<String>,
    /// For an instance that serves only producers and consumers, as in a cloud. A change that leaves it out keeps it,
    /// and `null` removes it.
    #[serde(default, deserialize_with = "hosted::removable", skip_serializing_if = "Option::is_none")]
    pub hosted: Option<HostedSettings>,
    /// For an instance of Alibaba Cloud, with the AccessKey of the cloud's account as credentials. A change that leaves
    /// it out keeps it, unless it removes `hosted`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub alibaba: Option<AlibabaSettings>,
    /// Access key (ACL 1.0) or user name (ACL 2.0); together with `secret`, or neither.
    #[serde(default, deserialize_with = "secret_input", skip_serializing_if = "Option::is_none")]
    pub access_key: Option<SecretInput>,
    /// The secret key that signs requests.
    #[serde(default, deserialize_with = "secret_input", skip_serializing_if = "Option::is_none")]
    pub secret: Option<SecretInput>,
    /// The security token of temporary (STS) credentials.
    #[serde(default, deserialize_with = "secret_input", skip_serializing_if = "Option::is_none")]
    pub security_token: Option<SecretInput>,
    /// Provider of all three, as JSON, in their place: `env:NAME`, `file:/path`, `command:/path` or an address
    /// that begins with `http:`. Each node asks for itself, and asks again before they end.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub credentials: Option<String>,
    /// TLS to name servers and brokers; plain TCP when left out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tls: Option<TlsSettings>,
    /// The network that nodes reach it by; left out where they reach it as their machines do.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub network: Option<String>,
}

/// TLS towards name servers and brokers. The files are on the node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct TlsSettings {
    /// PEM file of the certificate authorities that may sign the brokers' certificates.
    pub certificate_authority_file: String,
    /// PEM file of the node's certificate chain, where brokers ask for one; together with `key_file`, or neither.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub certificate_file: Option<String>,
    /// PEM file of the key of `certificate_file`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key_file: Option<String>,
    /// The name to expect in the brokers' certificates instead of the address that is dialled.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub server_name: Option<String>,
}

impl From<TlsSettings> for TlsSpec {
    fn from(settings: TlsSettings) -> Self {
        let TlsSettings { certificate_authority_file, certificate_file, key_file, server_name } = settings;
        Self { certificate_authority_file, certificate_file, key_file, server_name }
    }
}

impl From<TlsSpec> for TlsSettings {
    fn from(spec: TlsSpec) -> Self {
        let TlsSpec { certificate_authority_file, certificate_file, key_file, server_name } = spec;
        Self { certificate_authority_file, certificate_file, key_file, server_name }
    }
}

/// A registered instance.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct InstanceView {
    /// Its name in Causeway.
    pub name: Name,
    /// The label of the region that it stands in.
    pub region: Name,
    /// Its identity in the provenance of copies, 16 hexadecimal digits.
    pub identity: InstanceIdentity,
    /// Its provider, derived from its address.
    #[serde(default)]
    pub kind: InstanceKind,
    /// Connection settings.
    pub rocketmq: RocketmqView,
    /// The credentials as the node that answers has them; `null` where it has not needed any.
    pub signs_with: Option<CredentialsView>,
    /// The names of the streams that read from it or write to it.
    pub streams: Vec<Name>,
    /// Raised at each change; also the `ETag`.
    pub version: u64,
    /// When it was registered.
    pub created_at: Timestamp,
}

/// Credentials of an instance as a node has them, without the credentials themselves.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct CredentialsView {
    /// Since when requests are signed with them.
    pub since: Timestamp,
    /// When they end; `null` where nobody says.
    pub expires_at: Option<Timestamp>,
    /// Why there are no newer ones; `null` where nothing is wrong.
    pub error: Option<ErrorBody>,
}

/// Connection settings of an instance; secrets only by where they are found: `env:NAME`, `file:PATH` or `sealed`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct RocketmqView {
    /// Name servers.
    pub name_servers: Vec<String>,
    /// Their protocol.
    #[serde(default)]
    pub protocol: Protocol,
    /// Name servers for what administrators ask, where that is another way.
    #[serde(default)]
    pub administration: Vec<String>,
    /// The name of the RocketMQ cluster, where it was given.
    pub cluster: Option<String>,
    /// Set for an instance that serves only producers and consumers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hosted: Option<HostedSettings>,
    /// Set for an instance that Alibaba Cloud's API administers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub alibaba: Option<AlibabaSettings>,
    /// Location of the access key.
    pub access_key: Option<String>,
    /// Location of the secret.
    pub secret: Option<String>,
    /// Location of the security token.
    pub security_token: Option<String>,
    /// Provider of all three.
    pub credentials: Option<String>,
    /// TLS.
    pub tls: Option<TlsSettings>,
    /// The network that nodes reach it by.
    pub network: Option<Name>,
}

impl RocketmqView {
    /// The request that leaves it as it is, with each secret as `found` says it.
    pub fn into_settings(self, found: impl Fn(String) -> SecretInput) -> RocketmqSettings {
        RocketmqSettings {
            name_servers: self.name_servers,
            protocol: self.protocol,
            administration: self.administration,
            cluster: self.cluster,
            hosted: self.hosted,
            alibaba: self.alibaba,
            access_key: self.access_key.map(&found),
            secret: self.secret.map(&found),
            security_token: self.security_token.map(&found),
            credentials: self.credentials,
            tls: self.tls,
            network: self.network.map(|network| network.to_string()),
        }
    }
}

impl InstanceView {
    /// An instance, without its secrets.
    #[must_use]
    pub fn new(instance: &Instance, streams: Vec<Name>, credentials: Option<CredentialsView>) -> Self {
        let spec = &instance.spec;
        let source = spec.credentials.as_ref();
        let parts = source.and_then(CredentialSource::parts);
        Self {
            name: spec.name.clone(),
            region: spec.region.clone(),
            identity: instance.identity,
            kind: InstanceKind::of(spec),
            rocketmq: RocketmqView {
                name_servers: spec.name_servers.clone(),
                protocol: spec.protocol,
                administration: spec.administration.clone(),
                cluster: spec.cluster.clone(),
                hosted: spec.extensions.hosted.as_ref().map(HostedSettings::from),
                alibaba: spec.extensions.alibaba.as_ref().map(AlibabaSettings::from),
                access_key: parts.map(|parts| parts.access_key.to_string()),
                secret: parts.map(|parts| parts.secret.to_string()),
                security_token: parts.and_then(|parts| parts.security_token.as_ref()).map(ToString::to_string),
                credentials: source.and_then(CredentialSource::provider).map(ToString::to_string),
                tls: spec.tls.clone().map(TlsSettings::from),
                network: spec.network.clone(),
            },
            signs_with: credentials,
            streams,
            version: instance.version,
            created_at: instance.created_at,
        }
    }
}

/// Query of `POST /v1/instances/NAME:test`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct TestQuery {
    /// The topic whose permissions are looked at; any ordinary topic when left out.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub topic: Option<String>,
    /// Also store three small messages in `topic`, read them back, and write an offset of Causeway's own group.
    #[serde(skip_serializing_if = "is_default")]
    pub round_trip: bool,
}

/// Query of `POST /v1/instances/NAME/brokers/BROKER:rename`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct RenameBrokerQuery {
    /// The name that the broker has now.
    pub to: String,
    /// Check everything and answer what would be done, but do nothing.
    #[serde(default)]
    pub dry_run: bool,
}

/// Query of `POST /v1/instances/NAME:replace`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ReplaceQuery {
    /// The registered instance that takes its place.
    pub with: Name,
    /// Check everything and answer what would be done, but do nothing.
    #[serde(default)]
    pub dry_run: bool,
}

/// The answer of `POST /v1/instances/NAME:test`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct InstanceTest {
    /// The instance.
    pub instance: Name,
    /// True when no finding is `failed`. A permission that could not be probed does not make it false.
    pub passed: bool,
    /// Duration of the test.
    pub took_seconds: f64,
    /// Settings of each master that answered.
    #[serde(default)]
    pub brokers: Vec<BrokerFacts>,
    /// One row for each thing that was looked at.
    pub findings: Vec<Finding>,
    /// Capabilities of the instance, with the consequence of each missing one.
    #[serde(default)]
    pub capabilities: Vec<TriedCapability>,
}

/// The result of trying a capability.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct TriedCapability {
    /// The capability.
    pub capability: Capability,
    /// `ok` if it works, `failed` if the instance refuses it, and `unknown` if it could not be tried.
    pub verdict: Verdict,
    /// Consequence for streams, links and moves; empty if it works.
    pub consequence: String,
}

/// Settings that a broker's master reports; `null` for those that it does not report.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct BrokerFacts {
    /// The broker.
    pub name: String,
    /// Its version, as `5.3.3`.
    pub version: Option<String>,
    /// Offset of its clock: positive if it is ahead of the node's.
    pub clock_ahead_seconds: Option<TimeSpan>,
}

/// The bounds of what is known of a time, in seconds.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct TimeSpan {
    /// Not less than this.
    pub at_least: f64,
    /// Not more than this.
    pub at_most: f64,
}

/// Subject of a finding.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum FindingKind {
    /// Check that an address answers, and of the kind of server.
    Reachable,
    /// Check of a permission.
    Permitted,
    /// A limit of the instance that will bite.
    Limits,
    /// A topic that a stream would read or write.
    Topic,
    /// The difference between a broker's clock and the node's.
    Clock,
    /// Which RocketMQ a broker is.
    Version,
}

/// Result of a finding.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Verdict {
    /// As it should be.
    Ok,
    /// Works, but look at it.
    Warning,
    /// Could not be found out without changing something, or the instance does not tell.
    Unknown,
    /// Does not work.
    Failed,
}

/// One row of a test.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Finding {
    /// Its subject.
    pub kind: FindingKind,
    /// Subject of the check: `name server 10.0.0.5:9876`, `broker-a`, `create topic`.
    pub subject: String,
    /// Address of the name server, if that is the subject.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name_server: Option<String>,
    /// Its result.
    pub verdict: Verdict,
    /// The finding, in one sentence.
    pub message: String,
    /// Code and documentation of what went wrong; none where nothing did.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<ErrorBody>,
}
