//! Arguments of `causeway apply`, `diff`, `delete` and `export`.

use std::path::PathBuf;

use clap::Args;

use crate::cli::args::{Change, Wait};

/// A file that declares instances, streams and users.
#[derive(Debug, Args)]
pub struct DeclaredFile {
    /// File in the format of causeway export, or a folder of them; - for standard input
    #[arg(short, long, value_name = "FILE")]
    pub file: PathBuf,
}

/// A file that is compared with the cluster.
#[derive(Debug, Args)]
pub struct ComparedFile {
    #[command(flatten)]
    pub declared: DeclaredFile,
    /// Also delete objects that the file does not list
    ///
    /// Applies only to kinds that have a section in the file, even an empty one.
    #[arg(long)]
    pub prune: bool,
}

/// A file that is to hold.
#[derive(Debug, Args)]
pub struct ApplyArguments {
    /// Settings to add.
    #[command(flatten)]
    pub compared: ComparedFile,
    /// Do not ask for confirmation
    #[arg(short, long)]
    pub yes: bool,
    /// Options of every change.
    #[command(flatten)]
    pub change: Change,
    /// Options for waiting for each stream that is new or changed.
    #[command(flatten)]
    pub wait: Wait,
}

/// A file of which nothing is to be left.
#[derive(Debug, Args)]
pub struct DeleteArguments {
    /// Settings to remove.
    #[command(flatten)]
    pub declared: DeclaredFile,
    /// Do not ask for confirmation
    #[arg(short, long)]
    pub yes: bool,
    /// Options of every change.
    #[command(flatten)]
    pub change: Change,
}
