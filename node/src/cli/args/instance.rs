//! Arguments of `causeway instance ...`.

use causeway_api::hosted::{AlibabaSettings, HostedSettings};
use clap::{Args, Subcommand, ValueEnum};

use crate::cli::args::{AcceptBroker, Change, RenameBroker};
use crate::cli::parse::{self, SecretArgument};

/// ClientPool.
#[derive(Debug, Subcommand)]
pub enum InstanceCommand {
    /// Register an instance
    Add(Box<AddInstance>),
    /// List instances
    List,
    /// Show an instance
    Show {
        /// Its name
        name: String,
    },
    /// Try an instance: who answers, what is permitted, versions, limits and clocks
    Test {
        /// Its name
        name: String,
        /// Try reading on this topic; on any without it
        #[arg(long)]
        topic: Option<String>,
        /// Also store three small messages in that topic, and read them back
        #[arg(long, requires = "topic")]
        round_trip: bool,
    },
    /// Find out what an address is that you were given, and what copies through it would keep
    Probe {
        /// The address
        #[arg(value_name = "HOST:PORT")]
        server: String,
        /// Network paths to it.
        #[command(flatten)]
        connection: Box<ConnectionOptions>,
    },
    /// Change an instance: only what is given changes, and its streams reconnect
    #[command(alias = "change")]
    Update(Box<ChangeInstance>),
    /// Record the new name of a broker: its queues continue where they stopped
    RenameBroker(RenameBroker),
    /// Accept the present store of a broker that was not recognised
    AcceptBroker(AcceptBroker),
    /// Replace a lost instance in all links: the new one gets the messages and group offsets
    Replace {
        /// The lost instance
        name: String,
        /// The registered instance that takes its place
        #[arg(long, value_name = "INSTANCE")]
        with: String,
        /// Options of every change.
        #[command(flatten)]
        change: Change,
    },
    /// Remove an instance that no stream uses
    #[command(alias = "remove")]
    Delete {
        /// Its name
        name: String,
        /// Options of every change.
        #[command(flatten)]
        change: Change,
    },
}

/// A new instance.
#[derive(Debug, Args)]
pub struct AddInstance {
    /// Its name in Causeway
    pub name: String,
    /// Its kind: rocketmq (4.4 or later)
    #[arg(long, value_enum, default_value_t = Kind::Rocketmq, hide_possible_values = true)]
    pub kind: Kind,
    /// The label of the region that it stands in
    #[arg(long)]
    pub region: String,
    /// Name server as HOST:PORT; give it again for each
    #[arg(long = "name-server", required_unless_present = "alibaba_instance", value_name = "HOST:PORT")]
    pub name_servers: Vec<String>,
    /// Protocol of --name-server: remoting, or grpc for the gRPC port of proxies
    #[arg(long, value_enum, default_value_t = ServerProtocol::Remoting, hide_possible_values = true)]
    pub protocol: ServerProtocol,
    /// Name server for what administrators ask, where --name-server is a proxy; give it again for each
    #[arg(long = "admin-name-server", alias = "administration", value_name = "HOST:PORT")]
    pub admin_name_servers: Vec<String>,
    /// The RocketMQ cluster, where the name servers know several
    #[arg(long)]
    pub cluster: Option<String>,
    /// 16 hexadecimal digits by which copies name this cluster; drawn at random without it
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
    /// Id of an instance of Alibaba Cloud, whose API then finds its endpoint, topics and groups
    #[arg(long, value_name = "ID")]
    pub alibaba_instance: Option<String>,
    /// Address of that API, if it is not the public one of --region
    #[arg(long, value_name = "URL", requires = "alibaba_instance")]
    pub alibaba_endpoint: Option<String>,
    /// For a hosted instance: a consumer group that you have created there for Causeway alone
    #[arg(long, value_name = "GROUP")]
    pub own_group: Option<String>,
    /// Name a topic of a hosted instance for links and migrations; give it again for each
    #[arg(long = "topic", value_name = "TOPIC")]
    pub topics: Vec<String>,
    /// Name a consumer group of a hosted instance, with a topic or for all; give it again for each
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
    /// Location of the access key (or user name): env:NAME, file:/path (both on the node) or stdin
    #[arg(long, value_parser = parse::secret, requires = "secret", value_name = "WHERE")]
    pub access_key: Option<SecretArgument>,
    /// Location of the secret key: env:NAME, file:/path (both on the node) or stdin
    #[arg(long, value_parser = parse::secret, requires = "access_key", value_name = "WHERE")]
    pub secret: Option<SecretArgument>,
    /// Location of the security token of temporary credentials
    #[arg(long, value_parser = parse::secret, requires = "access_key", value_name = "WHERE")]
    pub security_token: Option<SecretArgument>,
    /// Provider that gives all three and renews them: env:NAME, file:/path, command:/path or http://HOST/path, each of
    /// the node
    #[arg(long, conflicts_with_all = ["access_key", "secret", "security_token"], value_name = "WHO")]
    pub credentials: Option<String>,
    /// PEM file (on the node) of the brokers' certificates or of their authorities; turns TLS on
    #[arg(long, alias = "tls-certificate-authority-file", value_name = "FILE")]
    pub tls_ca_file: Option<String>,
    /// PEM file (on the node) of the node's certificate chain
    #[arg(long, value_name = "FILE", requires_all = ["tls_key_file", "tls_ca_file"])]
    pub tls_certificate_file: Option<String>,
    /// PEM file (on the node) of the key of that certificate
    #[arg(long, value_name = "FILE", requires = "tls_certificate_file")]
    pub tls_key_file: Option<String>,
    /// The name to expect in the brokers' certificates
    #[arg(long, value_name = "NAME", requires = "tls_ca_file")]
    pub tls_server_name: Option<String>,
    /// The network that it is reached by; see: causeway network add
    #[arg(long, value_name = "NETWORK")]
    pub network: Option<String>,
}

/// Changes of an instance.
#[derive(Debug, Args)]
pub struct ChangeInstance {
    /// Its name in Causeway
    pub name: String,
    /// The label of the region that it stands in
    #[arg(long)]
    pub region: Option<String>,
    /// Name server as HOST:PORT, in place of all that there are; give it again for each
    #[arg(long = "name-server", value_name = "HOST:PORT")]
    pub name_servers: Vec<String>,
    /// Name server for what administrators ask, in place of all that there are; give it again for each
    #[arg(long = "admin-name-server", alias = "administration", value_name = "HOST:PORT")]
    pub admin_name_servers: Vec<String>,
    /// Ask --name-server for everything again
    #[arg(long, alias = "no-administration", conflicts_with = "admin_name_servers")]
    pub no_admin_name_server: bool,
    /// The RocketMQ cluster, where the name servers know several; '' where they know one again
    #[arg(long)]
    pub cluster: Option<String>,
    /// Options for a hosted instance.
    #[command(flatten)]
    pub hosted: HostedOptions,
    /// Stop naming a topic or a group of a hosted instance; give it again for each
    #[arg(long, value_name = "NAME")]
    pub forget: Vec<String>,
    /// Use the rights of an administrator again, and forget all names
    #[arg(long, conflicts_with_all = ["alibaba_instance", "own_group", "topics", "groups", "forget"])]
    pub not_hosted: bool,
    /// Location of the access key (or user name): env:NAME, file:/path (both on the node) or stdin
    #[arg(long, value_parser = parse::secret, value_name = "WHERE")]
    pub access_key: Option<SecretArgument>,
    /// Location of the secret key: env:NAME, file:/path (both on the node) or stdin
    #[arg(long, value_parser = parse::secret, value_name = "WHERE")]
    pub secret: Option<SecretArgument>,
    /// Location of the security token of temporary credentials
    #[arg(long, value_parser = parse::secret, value_name = "WHERE")]
    pub security_token: Option<SecretArgument>,
    /// Provider that gives all three and renews them: env:NAME, file:/path, command:/path or http://HOST/path, each of
    /// the node
    #[arg(long, conflicts_with_all = ["access_key", "secret", "security_token"], value_name = "WHO")]
    pub credentials: Option<String>,
    /// PEM file (on the node) of the brokers' certificates or of their authorities; turns TLS on
    #[arg(long, alias = "tls-certificate-authority-file", value_name = "FILE")]
    pub tls_ca_file: Option<String>,
    /// PEM file (on the node) of the node's certificate chain
    #[arg(long, value_name = "FILE")]
    pub tls_certificate_file: Option<String>,
    /// PEM file (on the node) of the key of that certificate
    #[arg(long, value_name = "FILE")]
    pub tls_key_file: Option<String>,
    /// The name to expect in the brokers' certificates
    #[arg(long, value_name = "NAME")]
    pub tls_server_name: Option<String>,
    /// Connect without TLS again
    #[arg(long, conflicts_with_all = ["tls_ca_file", "tls_certificate_file", "tls_key_file", "tls_server_name"])]
    pub no_tls: bool,
    /// The network that it is reached by from now on
    #[arg(long, value_name = "NETWORK")]
    pub network: Option<String>,
    /// Reach it as the nodes' machines do again, by no network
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
