//! Arguments of `causeway instance ...`.

use causeway_api::hosted::{AlibabaSettings, HostedSettings};
use clap::{Args, Subcommand, ValueEnum};

use crate::cli::args::{AcceptBroker, Change, RenameBroker};
use crate::cli::parse::{self, SecretArgument};

/// ClientPool.
#[derive(Debug, Subcommand)]
pub enum InstanceCommand {
    /// Register a RocketMQ cluster as an instance
    Add(Box<AddInstance>),
    /// List instances
    List,
    /// Show the settings of an instance
    Show {
        /// Name of the instance
        name: String,
    },
    /// Test connectivity, permissions, versions, limits and clocks
    Test {
        /// Name of the instance
        name: String,
        /// Topic to test reading on (default: any topic)
        #[arg(long)]
        topic: Option<String>,
        /// Also send three small messages to that topic and read them back
        #[arg(long, requires = "topic")]
        round_trip: bool,
    },
    /// Identify the server at an address, before you register it
    ///
    /// Also shows which message fields copies through it would keep.
    Probe {
        /// Address to probe
        #[arg(value_name = "HOST:PORT")]
        server: String,
        /// Network paths to it.
        #[command(flatten)]
        connection: Box<ConnectionOptions>,
    },
    /// Update the addresses, credentials or network of an instance
    ///
    /// Options that you omit keep their values. Its streams reconnect.
    Update(Box<ChangeInstance>),
    /// Record that a broker was renamed, so that its queues resume
    RenameBroker(RenameBroker),
    /// Accept an unrecognised broker or a replaced store as new
    ///
    /// Its queues are copied from each stream's start position. If the broker was only renamed, use rename-broker
    /// instead.
    AcceptBroker(AcceptBroker),
    /// Replace a lost instance in all links
    ///
    /// The new instance is filled with the messages and consumer offsets. If the lost instance is a primary, fail over
    /// first.
    Replace {
        /// Name of the lost instance
        name: String,
        /// Registered instance that replaces it
        #[arg(long, value_name = "INSTANCE")]
        with: String,
        /// Options of every change.
        #[command(flatten)]
        change: Change,
    },
    /// Delete an unused instance from Causeway; its data stays
    Delete {
        /// Name of the instance
        name: String,
        /// Options of every change.
        #[command(flatten)]
        change: Change,
    },
}

/// A new instance.
#[derive(Debug, Args)]
pub struct AddInstance {
    /// Name of the instance in Causeway
    pub name: String,
    /// Kind of instance: rocketmq (4.4 or later)
    #[arg(long, value_enum, default_value_t = Kind::Rocketmq, hide_possible_values = true)]
    pub kind: Kind,
    /// Region of the instance, such as cn-qingdao
    #[arg(long)]
    pub region: String,
    /// Address of a name server or proxy (repeatable)
    #[arg(long = "name-server", required_unless_present = "alibaba_instance", value_name = "HOST:PORT")]
    pub name_servers: Vec<String>,
    /// Protocol of --name-server: remoting, or grpc for a proxy's gRPC port
    #[arg(long, value_enum, default_value_t = ServerProtocol::Remoting, hide_possible_values = true)]
    pub protocol: ServerProtocol,
    /// Name server for admin requests, if --name-server is a proxy (repeatable)
    #[arg(long = "admin-name-server", value_name = "HOST:PORT")]
    pub admin_name_servers: Vec<String>,
    /// RocketMQ cluster name, if the name servers serve several
    #[arg(long)]
    pub cluster: Option<String>,
    /// ID of this cluster in copies, as 16 hex digits (default: random)
    #[arg(long)]
    pub identity: Option<String>,
    /// Options for a hosted instance.
    #[command(flatten)]
    pub hosted: HostedOptions,
    /// Network paths to it.
    #[command(flatten)]
    pub connection: ConnectionOptions,
    /// Options of every change.
    #[command(flatten)]
    pub change: Change,
}

/// Names at an instance that serves only producers and consumers.
#[derive(Debug, Args)]
pub struct HostedOptions {
    /// Alibaba Cloud instance ID, to look up its endpoint, topics and groups
    #[arg(long, value_name = "ID")]
    pub alibaba_instance: Option<String>,
    /// Alibaba Cloud API endpoint (default: the public one of --region)
    #[arg(long, value_name = "URL", requires = "alibaba_instance")]
    pub alibaba_endpoint: Option<String>,
    /// Hosted instance: consumer group that you created for Causeway alone
    #[arg(long, value_name = "GROUP")]
    pub own_group: Option<String>,
    /// Hosted instance: topic that links and migrations may use (repeatable)
    #[arg(long = "topic", value_name = "TOPIC")]
    pub topics: Vec<String>,
    /// Hosted instance: consumer group, for one topic or all (repeatable)
    #[arg(long = "group", value_name = "GROUP[:TOPIC]")]
    pub groups: Vec<String>,
}

impl HostedOptions {
    #[must_use]
    pub fn alibaba(&self) -> Option<AlibabaSettings> {
        Some(AlibabaSettings { instance_id: self.alibaba_instance.clone()?, endpoint: self.alibaba_endpoint.clone() })
    }

    /// Adds the options to the registered settings.
    #[must_use]
    pub fn added_to(self, registered: Option<HostedSettings>) -> Option<HostedSettings> {
        if self.is_empty() {
            return registered;
        }
        let HostedSettings { own_group, topics, groups } = registered.unwrap_or_default();
        let (topics, groups) = ([topics, self.topics].concat(), [groups, self.groups].concat());
        Some(HostedSettings { own_group: self.own_group.unwrap_or(own_group), topics, groups })
    }

    fn is_empty(&self) -> bool {
        self.own_group.is_none() && self.topics.is_empty() && self.groups.is_empty()
    }
}

/// Network path from nodes to a RocketMQ server.
#[derive(Debug, Args)]
pub struct ConnectionOptions {
    /// Access key or user name: env:NAME, file:/path or stdin
    ///
    /// Variables and files are read on the node.
    #[arg(long, value_parser = parse::secret, requires = "secret", value_name = "WHERE")]
    pub access_key: Option<SecretArgument>,
    /// Secret key or password: env:NAME, file:/path or stdin
    #[arg(long, value_parser = parse::secret, requires = "access_key", value_name = "WHERE")]
    pub secret: Option<SecretArgument>,
    /// Token of temporary credentials: env:NAME, file:/path or stdin
    #[arg(long, value_parser = parse::secret, requires = "access_key", value_name = "WHERE")]
    pub security_token: Option<SecretArgument>,
    /// Provider that supplies and renews key, secret and token
    ///
    /// One of env:NAME, file:/path, command:/path or http://HOST/path, resolved on the node.
    #[arg(long, conflicts_with_all = ["access_key", "secret", "security_token"], value_name = "WHO")]
    pub credentials: Option<String>,
    /// CA or broker certificates (PEM file on the node); enables TLS
    #[arg(long, value_name = "FILE")]
    pub tls_ca_file: Option<String>,
    /// Client certificate chain for mutual TLS (PEM file on the node)
    #[arg(long, value_name = "FILE", requires_all = ["tls_key_file", "tls_ca_file"])]
    pub tls_certificate_file: Option<String>,
    /// Private key of the client certificate (PEM file on the node)
    #[arg(long, value_name = "FILE", requires = "tls_certificate_file")]
    pub tls_key_file: Option<String>,
    /// Server name to verify in the brokers' certificates
    #[arg(long, value_name = "NAME", requires = "tls_ca_file")]
    pub tls_server_name: Option<String>,
    /// Network to connect through; see causeway network add
    #[arg(long, value_name = "NETWORK")]
    pub network: Option<String>,
}

/// Changes of an instance.
#[derive(Debug, Args)]
pub struct ChangeInstance {
    /// Name of the instance in Causeway
    pub name: String,
    /// Region of the instance, such as cn-qingdao
    #[arg(long)]
    pub region: Option<String>,
    /// Replace the name servers (repeatable)
    #[arg(long = "name-server", value_name = "HOST:PORT")]
    pub name_servers: Vec<String>,
    /// Replace the admin name servers (repeatable)
    #[arg(long = "admin-name-server", value_name = "HOST:PORT")]
    pub admin_name_servers: Vec<String>,
    /// Send admin requests to --name-server again
    #[arg(long, conflicts_with = "admin_name_servers")]
    pub no_admin_name_server: bool,
    /// RocketMQ cluster name, if the name servers serve several; '' clears it
    #[arg(long)]
    pub cluster: Option<String>,
    /// Options for a hosted instance.
    #[command(flatten)]
    pub hosted: HostedOptions,
    /// Hosted instance: forget a topic or group (repeatable)
    #[arg(long, value_name = "NAME")]
    pub forget: Vec<String>,
    /// Treat it as self-managed again, and forget its named topics and groups
    #[arg(long, conflicts_with_all = ["alibaba_instance", "own_group", "topics", "groups", "forget"])]
    pub not_hosted: bool,
    /// Access key or user name: env:NAME, file:/path or stdin
    ///
    /// Variables and files are read on the node.
    #[arg(long, value_parser = parse::secret, value_name = "WHERE")]
    pub access_key: Option<SecretArgument>,
    /// Secret key or password: env:NAME, file:/path or stdin
    #[arg(long, value_parser = parse::secret, value_name = "WHERE")]
    pub secret: Option<SecretArgument>,
    /// Token of temporary credentials: env:NAME, file:/path or stdin
    #[arg(long, value_parser = parse::secret, value_name = "WHERE")]
    pub security_token: Option<SecretArgument>,
    /// Provider that supplies and renews key, secret and token
    ///
    /// One of env:NAME, file:/path, command:/path or http://HOST/path, resolved on the node.
    #[arg(long, conflicts_with_all = ["access_key", "secret", "security_token"], value_name = "WHO")]
    pub credentials: Option<String>,
    /// CA or broker certificates (PEM file on the node); enables TLS
    #[arg(long, value_name = "FILE")]
    pub tls_ca_file: Option<String>,
    /// Client certificate chain for mutual TLS (PEM file on the node)
    #[arg(long, value_name = "FILE")]
    pub tls_certificate_file: Option<String>,
    /// Private key of the client certificate (PEM file on the node)
    #[arg(long, value_name = "FILE")]
    pub tls_key_file: Option<String>,
    /// Server name to verify in the brokers' certificates
    #[arg(long, value_name = "NAME")]
    pub tls_server_name: Option<String>,
    /// Disable TLS
    #[arg(long, conflicts_with_all = ["tls_ca_file", "tls_certificate_file", "tls_key_file", "tls_server_name"])]
    pub no_tls: bool,
    /// Network to connect through; see causeway network add
    #[arg(long, value_name = "NETWORK")]
    pub network: Option<String>,
    /// Connect directly, without a network
    #[arg(long, conflicts_with = "network")]
    pub no_network: bool,
    /// Options of every change.
    #[command(flatten)]
    pub change: Change,
}

impl ChangeInstance {
    /// Returns true if any setting is to be changed.
    #[must_use]
    pub fn changes_something(&self) -> bool {
        let secrets = [&self.access_key, &self.secret, &self.security_token];
        let texts = [
            &self.region,
            &self.cluster,
            &self.credentials,
            &self.tls_ca_file,
            &self.tls_certificate_file,
            &self.tls_key_file,
            &self.tls_server_name,
            &self.network,
        ];
        [self.no_network, self.no_admin_name_server, self.no_tls, self.not_hosted].contains(&true)
            || !self.hosted.is_empty()
            || self.hosted.alibaba_instance.is_some()
            || !self.forget.is_empty()
            || !self.name_servers.is_empty()
            || !self.admin_name_servers.is_empty()
            || secrets.iter().any(|secret| secret.is_some())
            || texts.iter().any(|text| text.is_some())
    }
}

/// Kinds of instances.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Kind {
    /// Apache RocketMQ 4.4 or later
    Rocketmq,
}

/// Protocol of the addresses of an instance.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum ServerProtocol {
    /// RocketMQ's own
    Remoting,
    /// The gRPC port of proxies
    Grpc,
}
