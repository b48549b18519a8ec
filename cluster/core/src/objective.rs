//! Recovery objective of a link. It is compared with measurements, and does not change how anything is copied.

use serde::{Deserialize, Serialize};

/// Maximum of either objective: a week.
pub const MAXIMUM_OBJECTIVE_SECONDS: u32 = 604_800;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Objective {
    /// Maximum age of the messages that a failover may lose.
    pub rpo_seconds: Option<u32>,
    /// Maximum time from a failover until the standby takes producers.
    pub rto_seconds: Option<u32>,
}
