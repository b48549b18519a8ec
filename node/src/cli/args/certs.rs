//! Arguments of `causeway certs ...`. The command parses the values itself, to report all faults together.

use std::path::PathBuf;

use clap::{Args, Subcommand};

use crate::cli::args::Change;

/// Default directory of an authority.
pub const DIRECTORY: &str = "certs";

/// Certificates.
#[derive(Debug, Subcommand)]
pub enum CertsCommand {
    /// Make a certificate authority of your own
    Init(InitArguments),
    /// Make the certificate and the key of a node
    Issue(IssueArguments),
    /// Make a certificate and a key for a user of the API, to show in place of a token
    IssueUser(IssueUserArguments),
    /// Issue the certificate of one node when it is due, with an authority that a platform mounts
    Keep(KeepArguments),
    /// Make certificates of nodes anew, with new keys and the names that they have
    Renew(RenewArguments),
    /// Show which certificates there are, when they end and what is wrong with them
    Show(Directory),
}

/// Location of the authority.
#[derive(Debug, Args)]
pub struct Directory {
    /// Directory of the authority (ca.pem, ca-key.pem) and of the nodes' files
    #[arg(long, default_value = DIRECTORY, value_name = "DIRECTORY")]
    pub directory: PathBuf,
}

/// A new authority.
#[derive(Debug, Args)]
pub struct InitArguments {
    /// Its location.
    #[command(flatten)]
    pub place: Directory,
    /// Whose authority it is, as its certificate says
    #[arg(long, default_value = "Causeway", value_name = "NAME")]
    pub organisation: String,
    /// Lifetime: a number with h, d or y
    #[arg(long, default_value = "10y", value_name = "TIME")]
    pub valid_for: String,
    /// Options of every change.
    #[command(flatten)]
    pub change: Change,
}

/// The certificate of a node that is kept current.
#[derive(Debug, Args)]
pub struct KeepArguments {
    /// The node's name, as node.name in its configuration
    #[arg(long, value_name = "NODE")]
    pub name: String,
    /// IP address or DNS name that the certificate shall carry too, without a port; give it again for each
    #[arg(long = "host", value_name = "HOST")]
    pub hosts: Vec<String>,
    /// PEM file of the authorities that the node trusts, among them the one that signs
    #[arg(long, value_name = "FILE")]
    pub authority_file: PathBuf,
    /// PEM file of the key that signs
    #[arg(long, value_name = "FILE")]
    pub authority_key_file: PathBuf,
    /// Directory for ca.pem and the node's two files
    #[arg(long, value_name = "DIRECTORY")]
    pub out: PathBuf,
    /// Lifetime, at most until the authority ends: a number with h, d or y
    #[arg(long, default_value = "90d", value_name = "TIME")]
    pub valid_for: String,
    /// Keep running, and renew after half of the lifetime or when the authority changes
    #[arg(long)]
    pub watch: bool,
}

/// A new certificate of a node.
#[derive(Debug, Args)]
pub struct IssueArguments {
    /// The node's name, as node.name in its configuration
    #[arg(long, value_name = "NODE")]
    pub name: String,
    /// IP address or DNS name that the certificate shall carry too, without a port; give it again for each
    #[arg(long = "host", value_name = "HOST")]
    pub hosts: Vec<String>,
    /// Location of the authority.
    #[command(flatten)]
    pub place: Directory,
    /// Directory for the node's two files; that of the authority without it
    #[arg(long, value_name = "DIRECTORY")]
    pub out: Option<PathBuf>,
    /// Lifetime, at most until the authority ends: a number with h, d or y
    #[arg(long, default_value = "1y", value_name = "TIME")]
    pub valid_for: String,
    /// Replace the files that the node has
    #[arg(long)]
    pub replace: bool,
    /// Options of every change.
    #[command(flatten)]
    pub change: Change,
}

/// A new certificate of a user.
#[derive(Debug, Args)]
pub struct IssueUserArguments {
    /// The user's name, as in: causeway user create NAME
    #[arg(long, value_name = "USER")]
    pub name: String,
    /// Location of the authority.
    #[command(flatten)]
    pub place: Directory,
    /// Directory for the user's two files; the folder users below that of the authority without it
    #[arg(long, value_name = "DIRECTORY")]
    pub out: Option<PathBuf>,
    /// Lifetime, at most until the authority ends: a number with h, d or y
    #[arg(long, default_value = "90d", value_name = "TIME")]
    pub valid_for: String,
    /// Replace the files that the user has
    #[arg(long)]
    pub replace: bool,
    /// Options of every change.
    #[command(flatten)]
    pub change: Change,
}

/// Certificates that are made anew.
#[derive(Debug, Args)]
pub struct RenewArguments {
    /// Which.
    #[command(flatten)]
    pub which: WhichCertificates,
    /// Warning period for --all: a number with h, d or y
    #[arg(long, default_value = "30d", value_name = "TIME", conflicts_with = "name")]
    pub within: String,
    /// Location of the authority.
    #[command(flatten)]
    pub place: Directory,
    /// Directory of the nodes' files; that of the authority without it
    #[arg(long, value_name = "DIRECTORY")]
    pub out: Option<PathBuf>,
    /// Lifetime, at most until the authority ends: a number with h, d or y
    #[arg(long, default_value = "1y", value_name = "TIME")]
    pub valid_for: String,
    /// Options of every change.
    #[command(flatten)]
    pub change: Change,
}

/// Which certificates are made anew; one of them.
#[derive(Debug, Args)]
#[group(required = true, multiple = false)]
pub struct WhichCertificates {
    /// Renew that of this node, whenever it ends
    #[arg(long, value_name = "NODE")]
    pub name: Option<String>,
    /// Renew those of all nodes that end soon or have ended
    #[arg(long)]
    pub all: bool,
}
