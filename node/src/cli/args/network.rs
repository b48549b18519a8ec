//! Arguments of `causeway network ...`.

use clap::{Args, Subcommand};

use crate::cli::args::Change;
use crate::cli::parse;
use crate::cli::parse::SecretArgument;

/// Networks.
#[derive(Debug, Subcommand)]
pub enum NetworkCommand {
    /// Add a network: proxies, address maps and an allow-list
    ///
    /// Assign it with causeway instance update NAME --network NETWORK.
    Add {
        /// Name of the network; EventBridge clients pass it as the VPC ID
        name: String,
        /// Its kind.
        #[command(flatten)]
        settings: NetworkArguments,
        /// Options of every change.
        #[command(flatten)]
        change: Change,
    },
    /// Update a network
    ///
    /// Options that you omit keep their values.
    Update {
        /// Name of the network
        name: String,
        /// Its kind.
        #[command(flatten)]
        settings: NetworkArguments,
        /// Settings to remove.
        #[command(flatten)]
        removals: NetworkRemovals,
        /// Options of every change.
        #[command(flatten)]
        change: Change,
    },
    /// List networks
    List,
    /// Show the settings of a network
    Show {
        /// Name of the network
        name: String,
    },
    /// Delete an unused network
    Delete {
        /// Name of the network
        name: String,
        /// Options of every change.
        #[command(flatten)]
        change: Change,
    },
}

/// Settings of a network. Paths by region, source address or interface are said in a file: causeway apply.
#[derive(Debug, Default, PartialEq, Args)]
pub struct NetworkArguments {
    /// Path: direct, socks5://USER@HOST:PORT or http://USER@HOST:PORT
    ///
    /// Repeat it for fallbacks, in order. Replaces the current paths.
    // Parsed later: an error of the parser would repeat the text, which may contain a password by mistake.
    #[arg(long = "path", value_name = "PATH")]
    pub paths: Vec<String>,
    /// Proxy password: env:NAME, file:/path or stdin
    ///
    /// Variables and files are read on the node.
    #[arg(long, value_parser = parse::secret, value_name = "WHERE")]
    pub password: Option<SecretArgument>,
    /// Map an address that a broker advertises to a reachable one (repeatable)
    ///
    /// Adds to the current map. For example: 172.16.0.5:10911=203.0.113.7:20911
    #[arg(long = "map-address", value_parser = parse::pair, value_name = "FROM=TO")]
    pub address_map: Vec<(String, String)>,
    /// Add addresses to the allow-list (repeatable)
    ///
    /// For example 10.0.0.0/8:9876-10912 or *.example.com:9876. An empty list allows all addresses.
    #[arg(long, value_name = "RULE")]
    pub allow: Vec<String>,
    /// Add an alias for API requests, such as a vSwitch or security group (repeatable)
    #[arg(long = "alias", value_name = "ID")]
    pub aliases: Vec<String>,
    /// Rate limits, for each node.
    #[command(flatten)]
    pub limits: LimitArguments,
}

/// Rate limits of a network, for each node.
#[derive(Debug, Default, Clone, Copy, PartialEq, Args)]
pub struct LimitArguments {
    /// Maximum connections from each node to one host; 0 for no limit
    #[arg(long, value_name = "CONNECTIONS")]
    pub connections_per_host: Option<u32>,
    /// Maximum rate of new connections of each node; 0 for no limit
    #[arg(long, value_name = "CONNECTIONS")]
    pub new_connections_per_second: Option<u32>,
    /// Bandwidth limit of each node, in each direction; 0 for no limit
    #[arg(long, value_name = "BYTES")]
    pub bytes_per_second: Option<u64>,
}

/// Settings to remove from a network.
#[derive(Debug, Default, PartialEq, Args)]
pub struct NetworkRemovals {
    /// Delete the mapping of this address (repeatable)
    #[arg(long = "no-map-address", value_name = "FROM")]
    pub addresses: Vec<String>,
    /// Delete an entry of the allow-list (repeatable)
    ///
    /// Write it as causeway network show prints it. An empty list allows all addresses.
    #[arg(long = "no-allow", value_name = "RULE")]
    pub rules: Vec<String>,
    /// Delete an alias (repeatable)
    #[arg(long = "no-alias", value_name = "ID")]
    pub names: Vec<String>,
}
