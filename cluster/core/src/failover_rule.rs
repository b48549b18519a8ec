//! Conditions under which a link fails over without an operator.

use std::ops::RangeInclusive;

use serde::{Deserialize, Serialize};

/// Allowed waiting times. The shortest one covers two timeouts of a request.
pub const AFTER_SECONDS: RangeInclusive<u32> = 10..=86_400;

/// Allowed limits of the loss. It is measured once a second, so less could never be met.
pub const LOSS_SECONDS: RangeInclusive<u32> = 3..=604_800;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailoverRule {
    /// Time for which the primary must have been silent.
    pub after_seconds: u32,
    /// Maximum time by which copying was behind when the primary fell silent.
    pub maximum_loss_seconds: u32,
}
