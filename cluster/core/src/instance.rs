//! An instance: one RocketMQ cluster and how to connect to it.

mod broker;
mod credentials;
mod hosted;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::{Deserialize, Serialize};

pub use self::broker::{KnownBroker, MAXIMUM_BROKERS, MAXIMUM_STORE_MARKS, StoreMark};
pub use self::credentials::{CredentialProvider, CredentialSource};
pub use self::hosted::{Alibaba, AlibabaVersion, Hosted};
use crate::extension::extensions;
use crate::ids::{InstanceIdentity, Timestamp};
use crate::name::Name;

/// Location of a secret. The state never contains secrets in plain text.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SecretReference {
    /// Name of an environment variable, which each node reads when it connects.
    Environment(String),
    /// Path of a file, which each node reads when it connects. A trailing newline is ignored.
    File(String),
    /// The secret itself, encrypted with the cluster's key.
    Sealed(Vec<u8>),
}

impl fmt::Debug for SecretReference {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, formatter)
    }
}

/// Shows the location, never the secret: `env:QD_SECRET`, `file:/run/secrets/qd`, `sealed`.
impl fmt::Display for SecretReference {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Environment(name) => write!(formatter, "env:{name}"),
            Self::File(path) => write!(formatter, "file:{path}"),
            Self::Sealed(_) => formatter.write_str("sealed"),
        }
    }
}

/// Credentials of an instance, each part by reference.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CredentialReferences {
    /// Access key (ACL 1.0) or user name (ACL 2.0).
    pub access_key: SecretReference,
    /// Secret key that signs requests.
    pub secret: SecretReference,
    /// Security token of temporary (STS) credentials.
    pub security_token: Option<SecretReference>,
}

/// TLS to name servers and brokers. If set, plain-text connections are not used.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TlsSpec {
    /// PEM file of the certificate authorities that sign the brokers' certificates.
    pub certificate_authority_file: String,
    /// PEM file of the client certificate chain, if brokers require one.
    pub certificate_file: Option<String>,
    /// PEM file of the private key for `certificate_file`.
    pub key_file: Option<String>,
    /// Expected name in the brokers' certificates, instead of the address.
    pub server_name: Option<String>,
}

/// Protocol of an instance's addresses.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Protocol {
    /// RocketMQ's remoting protocol: name servers, or the remoting port of proxies.
    #[default]
    Remoting,
    /// gRPC: proxies of RocketMQ 5. Has neither queues nor offsets, so copies are made at least once.
    Grpc,
}

/// Configuration of an instance.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct InstanceSpec {
    pub name: Name,
    pub region: Name,
    /// Name servers as `host:port`; at least one.
    pub name_servers: Vec<String>,
    /// Protocol of `name_servers`.
    pub protocol: Protocol,
    /// Name servers that know the brokers themselves, for administrative requests. Needed only if `name_servers` are
    /// proxies.
    pub administration: Vec<String>,
    /// Credentials that sign requests; none if the brokers require none.
    pub credentials: Option<CredentialSource>,
    /// None for plain TCP.
    pub tls: Option<TlsSpec>,
    /// Network for connections; none to connect directly.
    pub network: Option<Name>,
    /// Name of the RocketMQ cluster, if the name servers know several.
    pub cluster: Option<String>,
    pub extensions: InstanceSpecExtensions,
}

impl InstanceSpec {
    /// Namespace of its topics and groups, which is part of its address; none for most instances.
    #[must_use]
    pub fn namespace(&self) -> Option<&str> {
        let (host, _) = self.name_servers.first()?.split_once('.')?;
        let (account, id) = host.strip_prefix("MQ_INST_")?.split_once('_')?;
        let is_word =
            |text: &str| !text.is_empty() && text.chars().all(|letter| letter.is_ascii_alphanumeric() || letter == '_');
        (is_word(account) && is_word(id)).then_some(host)
    }

    /// The names of a hosted instance, unless the API of its vendor lists and creates topics and groups.
    #[must_use]
    pub fn named_only(&self) -> Option<&Hosted> {
        self.extensions.hosted.as_ref().filter(|_| self.extensions.alibaba.is_none())
    }

    /// An instance with direct plain-text connections and without credentials.
    #[must_use]
    pub fn new(name: Name, region: Name, name_servers: Vec<String>) -> Self {
        let (protocol, administration, credentials) = (Protocol::Remoting, Vec::new(), None);
        let (tls, network, cluster, extensions) = Default::default();
        Self { name, region, name_servers, protocol, administration, credentials, tls, network, cluster, extensions }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Instance {
    pub spec: InstanceSpec,
    /// Identity in provenance.
    pub identity: InstanceIdentity,
    /// Increases with each change of `spec`; compared with `If-Match`.
    pub version: u64,
    pub created_at: Timestamp,
    /// Brokers that were seen, by their current name.
    pub brokers: BTreeMap<String, KnownBroker>,
    pub extensions: InstanceExtensions,
}

extensions! {
    InstanceSpecExtensions {
        /// Set if Causeway has only the rights of a customer there.
        801 => hosted: Option<Hosted>,
        /// Set if Alibaba Cloud's API administers a hosted instance.
        802 => alibaba: Option<Alibaba>,
    }
    InstanceExtensions {
        /// Time at which it was last found to have lost messages.
        701 => emptied_at: Option<Timestamp>,
        /// True if it has left a link, whose copies it may hold.
        702 => was_unlinked: bool,
        /// The instance that has taken its place in links.
        703 => replaced_by: Option<Name>,
        /// Brokers that deleted links have used. The next link waits for them, to compare their messages.
        801 => unlinked_brokers: BTreeSet<String>,
        /// The last loss that has included its delayed messages, 0 for none. Only set if a later one has not.
        802 => delayed_lost_at: Option<Timestamp>,
    }
}

impl Instance {
    /// An instance of which no broker was seen yet.
    #[must_use]
    pub fn new(spec: InstanceSpec, identity: InstanceIdentity, version: u64, created_at: Timestamp) -> Self {
        Self { spec, identity, version, created_at, brokers: BTreeMap::new(), extensions: Default::default() }
    }

    /// Time at which it may last have lost the messages that wait in its delay topics.
    #[must_use]
    pub fn delayed_lost_at(&self) -> Option<Timestamp> {
        self.extensions.delayed_lost_at.or(self.extensions.emptied_at)
    }

    pub(crate) fn note_loss(&mut self, at: Timestamp, has_kept_delayed: bool) {
        self.extensions.delayed_lost_at = has_kept_delayed.then(|| self.delayed_lost_at().unwrap_or_default());
        self.extensions.emptied_at = Some(at);
    }
}
