//! Arguments of `causeway audit ...`.

use std::path::PathBuf;

use clap::Subcommand;

/// Changes made by users.
#[derive(Debug, Subcommand)]
pub enum AuditCommand {
    /// List who changed what, and when
    List {
        /// Number of records, counted from the newest
        #[arg(long, value_name = "COUNT", default_value_t = 50)]
        last: usize,
    },
    /// Print all retained records, one JSON object per line
    Export,
    /// Check that no record was altered or removed
    Verify {
        /// Earlier export that the cluster's records must continue
        file: Option<PathBuf>,
    },
}
