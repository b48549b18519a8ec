//! Arguments of `causeway network ...`.

use clap::{Args, Subcommand};

use crate::cli::args::Change;
use crate::cli::parse;
use crate::cli::parse::SecretArgument;

/// Networks.
#[derive(Debug, Subcommand)]
pub enum NetworkCommand {
    /// Make a network; instances take it with: causeway instance update NAME --network NETWORK
    Add {
        /// Its name, as the VPC that an EventBridge client gives
        name: String,
        /// Its kind.
        #[command(flatten)]
        settings: NetworkArguments,
        /// Options of every change.
        #[command(flatten)]
        change: Change,
    },
    /// Change a network; what is not given stays
    #[command(alias = "change")]
    Update {
        /// Its name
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
    /// Show a network
    Show {
        /// Its name
        name: String,
    },
    /// Remove a network that no instance is reached by
    #[command(alias = "remove")]
    Delete {
        /// Its name
        name: String,
        /// Options of every change.
        #[command(flatten)]
        change: Change,
    },
}

/// Settings of a network. Paths by region, source address or interface are said in a file: causeway apply.
#[derive(Debug, Default, PartialEq, Args)]
pub struct NetworkArguments {
    /// A path that connections take: direct, socks5://USER@HOST:PORT or http://USER@HOST:PORT; repeatable, for the next
    /// one to try. All together replace those before
    // Parsed later: an error of the parser would repeat the text, which may contain a password by mistake.
    #[arg(long = "path", value_name = "PATH")]
    pub paths: Vec<String>,
    /// Location of the password of the paths' users: env:NAME, file:/path (both on the node) or stdin
    #[arg(long, value_parser = parse::secret, value_name = "WHERE")]
    pub password: Option<SecretArgument>,
    /// Real address for one that brokers advertise, as 172.16.0.5:10911=203.0.113.7:20911; repeatable, and
    /// added to those before
    #[arg(long = "map-address", value_parser = parse::pair, value_name = "FROM=TO")]
    pub address_map: Vec<(String, String)>,
    /// Allowed address, as 10.0.0.0/8:9876-10912 or *.example.com:9876; repeatable, and added to the rules
    /// before. Without any rule everything may
    #[arg(long, value_name = "RULE")]
    pub allow: Vec<String>,
    /// Alias for requests, such as a vSwitch or security group; repeatable, and added to those before
    #[arg(long = "alias", value_name = "ID")]
    pub aliases: Vec<String>,
    /// Rate limits, for each node.
    #[command(flatten)]
    pub limits: LimitArguments,
}

/// Rate limits of a network, for each node.
#[derive(Debug, Default, Clone, Copy, PartialEq, Args)]
pub struct LimitArguments {
    /// Let each node have at most so many connections to one host; 0 for no limit
    #[arg(long, value_name = "CONNECTIONS")]
    pub connections_per_host: Option<u32>,
    /// Let each node begin at most so many connections a second; 0 for no limit
    #[arg(long, value_name = "CONNECTIONS")]
    pub new_connections_per_second: Option<u32>,
    /// Let each node receive at most so many bytes a second, and send as many; 0 for no limit
    #[arg(long, value_name = "BYTES")]
    pub bytes_per_second: Option<u64>,
}

/// Settings to remove from a network.
#[derive(Debug, Default, PartialEq, Args)]
pub struct NetworkRemovals {
    /// Look for this address where it is advertised again; repeatable
    #[arg(long = "no-map-address", value_name = "FROM")]
    pub addresses: Vec<String>,
    /// Take a rule away, as it is shown; repeatable. With the last one gone everything may be connected to
    #[arg(long = "no-allow", value_name = "RULE")]
    pub rules: Vec<String>,
    /// Call it that no more; repeatable
    #[arg(long = "no-alias", value_name = "ID")]
    pub names: Vec<String>,
}
