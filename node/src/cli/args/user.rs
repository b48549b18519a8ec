//! Arguments of `causeway user ...`.

use causeway_core::name::Name;
use causeway_core::user::{NamePattern, Role, TopicPattern};
use clap::{Args, Subcommand};

use crate::cli::args::Change;
use crate::cli::parse;

/// Users.
#[derive(Debug, Subcommand)]
pub enum UserCommand {
    /// List users
    List,
    /// Show the current user and their permissions
    Whoami,
    /// Create a user
    ///
    /// Then create credentials with causeway user token or causeway user key create.
    Create {
        /// Name of the user
        name: Name,
        /// Role: viewer (read only), operator (manages streams and links) or admin
        #[arg(long, value_parser = parse::word::<Role>, value_name = "ROLE")]
        role: Role,
        /// Limit the role to these streams; * is a wildcard (repeatable)
        #[arg(long, value_name = "PATTERN")]
        streams: Vec<NamePattern>,
        /// Let the user own buses and event streams with these names (repeatable)
        ///
        /// Also covers connections, destinations and secrets.
        #[arg(long, value_name = "PATTERN")]
        buses: Vec<NamePattern>,
        /// Limit the user to these topics, as 'pay*' or 'INSTANCE/pay*' (repeatable)
        ///
        /// Default with --streams: the topics of those streams, and topics with such names.
        #[arg(long, value_name = "PATTERN")]
        topics: Vec<TopicPattern>,
        /// Options of every change.
        #[command(flatten)]
        change: Change,
    },
    /// Update the role and limits of a user
    ///
    /// Options that you omit keep their values.
    Update {
        /// Name of the user
        name: Name,
        /// Role: viewer (read only), operator (manages streams and links) or admin
        #[arg(long, value_parser = parse::word::<Role>, value_name = "ROLE")]
        role: Option<Role>,
        /// Replace the streams that the role is limited to (repeatable)
        #[arg(long, value_name = "PATTERN", conflicts_with = "all_streams")]
        streams: Vec<NamePattern>,
        /// Lift the limit to certain streams
        #[arg(long)]
        all_streams: bool,
        /// Replace the buses that the user owns (repeatable)
        #[arg(long, value_name = "PATTERN", conflicts_with = "no_buses")]
        buses: Vec<NamePattern>,
        /// Let the user own no buses
        #[arg(long)]
        no_buses: bool,
        /// Replace the topics that the user is limited to (repeatable)
        #[arg(long, value_name = "PATTERN", conflicts_with = "all_topics")]
        topics: Vec<TopicPattern>,
        /// Lift the limit to certain topics
        #[arg(long)]
        all_topics: bool,
        /// Options of every change.
        #[command(flatten)]
        change: Change,
    },
    /// Delete a user and all their credentials
    Delete {
        /// Name of the user
        name: Name,
        /// Options of every change.
        #[command(flatten)]
        change: Change,
    },
    /// Create an API token for a user, and revoke the previous one
    Token {
        /// Name of the user
        name: Name,
        /// Revoke the token without creating a new one
        #[arg(long)]
        revoke: bool,
    },
    /// Manage access keys for the EventBridge API
    #[command(subcommand)]
    Key(KeyCommand),
    /// Create temporary credentials with at most your own permissions
    Assume(AssumeArguments),
}

/// Access keys.
#[derive(Debug, Subcommand)]
pub enum KeyCommand {
    /// Create an access key; a user can have two, for rotation
    Create {
        /// Name of the user
        name: Name,
    },
    /// Delete an access key
    Delete {
        /// Name of the user
        name: Name,
        /// ID of the access key
        id: String,
    },
}

/// Rights of temporary credentials.
#[derive(Debug, Args)]
pub struct AssumeArguments {
    /// Limit the credentials to this role
    #[arg(long, value_parser = parse::word::<Role>, value_name = "ROLE")]
    pub role: Option<Role>,
    /// Limit the credentials to these streams (repeatable)
    #[arg(long, value_name = "PATTERN")]
    pub streams: Vec<NamePattern>,
    /// Limit the credentials to these topics (repeatable)
    #[arg(long, value_name = "PATTERN")]
    pub topics: Vec<TopicPattern>,
    /// Lifetime, 900 to 43200
    #[arg(long, value_name = "SECONDS", default_value_t = 3600)]
    pub valid_seconds: u64,
}
