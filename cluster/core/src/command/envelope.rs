//! A command in the log. [`crate::compat`] decodes it, in the form of its version.

use serde::Serialize;

use super::Command;
use crate::ids::Timestamp;

/// A command with its log metadata.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Envelope {
    /// Version of the command set that the proposer used. Selects the stored form of the command.
    pub version: u16,
    /// Random id that matches the applied entry to the waiting proposer. Never interpreted.
    pub request: u128,
    /// Wall clock of the proposer: the only time that `apply` sees.
    pub at: Timestamp,
    pub command: Command,
}
