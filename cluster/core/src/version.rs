//! Versions of the command set. [`crate::command`] lists what each of them changed.

/// Latest version of the command set. A node that reads a later one from the log stops: skipping an unknown command
/// would make its state diverge.
pub const CURRENT_VERSION: u16 = 9;

/// Oldest version that a cluster runs with: that of the previous release. Older data is read, and then converted.
pub const OLDEST_VERSION: u16 = 8;

/// Latest version that was stored through frozen copies of the types. Later ones grow by tags.
pub(crate) const LAST_FROZEN_VERSION: u16 = 6;
