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
    /// Whose credentials this command uses, and what they may do
    #[command(alias = "who")]
    Whoami,
    /// Make a user; credentials come with `user token` and `user key`
    Create {
        /// The name
        name: Name,
        /// viewer (look), operator (streams as well) or admin (everything)
        #[arg(long, value_parser = parse::word::<Role>, value_name = "ROLE")]
        role: Role,
        /// Only streams of these names, with * for anything; repeatable. The role holds for nothing else then
        #[arg(long, value_name = "PATTERN")]
        streams: Vec<NamePattern>,
        /// Own the buses, event streams, connections, destinations and secrets of these names; repeatable
        #[arg(long, value_name = "PATTERN")]
        buses: Vec<NamePattern>,
        /// Only these topics, as 'payments*' or 'INSTANCE/payments*'; repeatable
        #[arg(long, value_name = "PATTERN")]
        topics: Vec<TopicPattern>,
        /// Options of every change.
        #[command(flatten)]
        change: Change,
    },
    /// Change what a user may do; what is not given stays as it is
    Update {
        /// The name
        name: Name,
        /// viewer, operator or admin
        #[arg(long, value_parser = parse::word::<Role>, value_name = "ROLE")]
        role: Option<Role>,
        /// Only streams of these names in place of those before; repeatable
        #[arg(long, value_name = "PATTERN", conflicts_with = "all_streams")]
        streams: Vec<NamePattern>,
        /// All streams, and everything else that the role may do
        #[arg(long)]
        all_streams: bool,
        /// Own these buses in place of those before; repeatable
        #[arg(long, value_name = "PATTERN", conflicts_with = "no_buses")]
        buses: Vec<NamePattern>,
        /// Own no buses any more
        #[arg(long)]
        no_buses: bool,
        /// Only these topics in place of those before; repeatable
        #[arg(long, value_name = "PATTERN", conflicts_with = "all_topics")]
        topics: Vec<TopicPattern>,
        /// All topics
        #[arg(long)]
        all_topics: bool,
        /// Options of every change.
        #[command(flatten)]
        change: Change,
    },
    /// Remove a user with all credentials
    Delete {
        /// The name
        name: Name,
        /// Options of every change.
        #[command(flatten)]
        change: Change,
    },
    /// Give a user a new token; the one before is worth nothing afterwards
    Token {
        /// The name
        name: Name,
        /// Only take the token away
        #[arg(long)]
        revoke: bool,
    },
    /// Access keys, which sign requests to the EventBridge API
    #[command(subcommand)]
    Key(KeyCommand),
    /// Make credentials that end by themselves, for a program that is to have no more than this
    Assume(AssumeArguments),
}

/// Access keys.
#[derive(Debug, Subcommand)]
pub enum KeyCommand {
    /// Give a user one more access key; each has two at most, so that one can replace the other
    Create {
        /// The user
        name: Name,
    },
    /// Take an access key away
    Delete {
        /// The user
        name: Name,
        /// Its identifier
        id: String,
    },
}

/// Rights of temporary credentials.
#[derive(Debug, Args)]
pub struct AssumeArguments {
    /// At most this role
    #[arg(long, value_parser = parse::word::<Role>, value_name = "ROLE")]
    pub role: Option<Role>,
    /// At most streams of these names; repeatable
    #[arg(long, value_name = "PATTERN")]
    pub streams: Vec<NamePattern>,
    /// At most these topics; repeatable
    #[arg(long, value_name = "PATTERN")]
    pub topics: Vec<TopicPattern>,
    /// For how long, 900 to 43200
    #[arg(long, value_name = "SECONDS", default_value_t = 3600)]
    pub valid_seconds: u64,
}
