//! Arguments of `causeway certs ...`. The command parses the values itself, to report all faults together.

use std::path::PathBuf;

use clap::{Args, Subcommand};

use crate::cli::args::Change;

/// Default directory of an authority.
pub const DIRECTORY: &str = "certs";

/// Certificates.
#[derive(Debug, Subcommand)]
pub enum CertsCommand {
    /// Create a certificate authority (CA)
    Init(InitArguments),
    /// Issue a certificate and key for a node
    Issue(IssueArguments),
    /// Issue a client certificate that an API user presents instead of a token
    IssueUser(IssueUserArguments),
    /// Issue or renew a node's certificate when due, with a mounted CA
    Keep(KeepArguments),
    /// Renew node certificates with new keys and the same names
    Renew(RenewArguments),
    /// List certificates with their expiry dates and problems
    Show(Directory),
}

/// Location of the authority.
#[derive(Debug, Args)]
pub struct Directory {
    /// Directory of the CA (ca.pem, ca-key.pem) and of the nodes' files
    #[arg(long, default_value = DIRECTORY, value_name = "DIRECTORY")]
    pub directory: PathBuf,
}

/// A new authority.
#[derive(Debug, Args)]
pub struct InitArguments {
    /// Its location.
    #[command(flatten)]
    pub place: Directory,
    /// Organisation name in the CA certificate
    #[arg(long, default_value = "Causeway", value_name = "NAME")]
    pub organisation: String,
    /// Lifetime, such as 12h, 90d or 10y
    #[arg(long, default_value = "10y", value_name = "TIME")]
    pub valid_for: String,
    /// Options of every change.
    #[command(flatten)]
    pub change: Change,
}

/// The certificate of a node that is kept current.
#[derive(Debug, Args)]
pub struct KeepArguments {
    /// Name of the node, as in its node.name
    #[arg(long, value_name = "NODE")]
    pub name: String,
    /// Additional IP address or DNS name, without a port (repeatable)
    #[arg(long = "host", value_name = "HOST")]
    pub hosts: Vec<String>,
    /// CA certificates (PEM) that the node trusts, including the signing CA
    #[arg(long, value_name = "FILE")]
    pub authority_file: PathBuf,
    /// Private key (PEM) of the signing CA
    #[arg(long, value_name = "FILE")]
    pub authority_key_file: PathBuf,
    /// Output directory for ca.pem and the node's certificate and key
    #[arg(long, value_name = "DIRECTORY")]
    pub out: PathBuf,
    /// Lifetime, such as 12h, 90d or 1y; capped at the CA's expiry
    #[arg(long, default_value = "90d", value_name = "TIME")]
    pub valid_for: String,
    /// Keep running; renew at half of the lifetime or when the CA changes
    #[arg(long)]
    pub watch: bool,
}

/// A new certificate of a node.
#[derive(Debug, Args)]
pub struct IssueArguments {
    /// Name of the node, as in its node.name
    #[arg(long, value_name = "NODE")]
    pub name: String,
    /// Additional IP address or DNS name, without a port (repeatable)
    #[arg(long = "host", value_name = "HOST")]
    pub hosts: Vec<String>,
    /// Location of the authority.
    #[command(flatten)]
    pub place: Directory,
    /// Output directory (default: --directory)
    #[arg(long, value_name = "DIRECTORY")]
    pub out: Option<PathBuf>,
    /// Lifetime, such as 12h, 90d or 1y; capped at the CA's expiry
    #[arg(long, default_value = "1y", value_name = "TIME")]
    pub valid_for: String,
    /// Overwrite the node's existing files
    #[arg(long)]
    pub replace: bool,
    /// Options of every change.
    #[command(flatten)]
    pub change: Change,
}

/// A new certificate of a user.
#[derive(Debug, Args)]
pub struct IssueUserArguments {
    /// Name of the user, as in causeway user create
    #[arg(long, value_name = "USER")]
    pub name: String,
    /// Location of the authority.
    #[command(flatten)]
    pub place: Directory,
    /// Output directory (default: the folder users in --directory)
    #[arg(long, value_name = "DIRECTORY")]
    pub out: Option<PathBuf>,
    /// Lifetime, such as 12h, 90d or 1y; capped at the CA's expiry
    #[arg(long, default_value = "90d", value_name = "TIME")]
    pub valid_for: String,
    /// Overwrite the user's existing files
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
    /// With --all: renew certificates that expire within this time
    #[arg(long, default_value = "30d", value_name = "TIME", conflicts_with = "name")]
    pub within: String,
    /// Location of the authority.
    #[command(flatten)]
    pub place: Directory,
    /// Directory of the nodes' files (default: --directory)
    #[arg(long, value_name = "DIRECTORY")]
    pub out: Option<PathBuf>,
    /// Lifetime, such as 12h, 90d or 1y; capped at the CA's expiry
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
    /// Renew this node's certificate, whenever it expires
    #[arg(long, value_name = "NODE")]
    pub name: Option<String>,
    /// Renew all node certificates that expire soon or have expired
    #[arg(long)]
    pub all: bool,
}
