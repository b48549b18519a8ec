//! Arguments of `causeway context ...`.

use clap::Subcommand;

/// Clusters by a name of yours.
#[derive(Debug, Subcommand)]
pub enum ContextCommand {
    /// Save the connection options as a context, and switch to it
    ///
    /// Saves --address, --ca-file, --token-file, --certificate-file and --key-file.
    Set {
        /// Name of the context
        name: String,
    },
    /// Switch to a saved context
    Use {
        /// Name of the context
        name: String,
    },
    /// List contexts
    List,
    /// Delete a context
    Delete {
        /// Name of the context
        name: String,
    },
}
