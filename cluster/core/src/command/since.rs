//! The version that each command needs.

use super::{Command, OLDEST_VERSION};
use crate::extension;
use crate::operation::OperationCommand;
use crate::stream::ENDS_SINCE;

impl Command {
    /// Oldest running version of the command set that has this command and all values in it. It must not be proposed
    /// before the cluster has that version.
    #[must_use]
    pub fn since(&self) -> u16 {
        self.introduced_in().max(extension::since(self))
    }

    /// A test fails for a new variant that is missing here.
    fn introduced_in(&self) -> u16 {
        match self {
            Self::WithEnds { .. } => ENDS_SINCE,
            Self::Operation(OperationCommand::Undelivered { .. })
            | Self::EndSessions(..)
            | Self::NoteReplayedIn { .. } => 9,
            Self::Audited { command, .. } => command.introduced_in(),
            _ => OLDEST_VERSION,
        }
    }
}
