//! The result of a history.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::act::{Act, name_of};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, clap::ValueEnum)]
pub(crate) enum Checker {
    /// A group gets every message, but for those that were announced and accepted.
    Skipped,
    /// A standby that is ready has got every message of its primary.
    Missing,
    /// No instance stores a message twice.
    Twice,
    /// Messages of one queue keep their order.
    Order,
    /// Producers are without a queue no longer than the plan said, and a move ends even if outages last.
    Pause,
    /// A topic is open at one instance, and a primary that answers is not taken for lost.
    Primary,
    /// A switchover that readiness allows works, and none closes the primary while the standby is unfit.
    Ready,
    /// When faults stop, the advice leads to "ready".
    Advice,
    /// Nothing panics, hangs or ends by itself.
    Crash,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Violation {
    pub(crate) checker: Checker,
    pub(crate) detail: String,
}

pub(crate) type Checked<T = ()> = Result<T, Violation>;

impl Checker {
    pub(crate) fn fails<T>(self, detail: String) -> Checked<T> {
        Err(Violation { checker: self, detail })
    }
}

impl fmt::Display for Violation {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}: {}", name_of(&self.checker), self.detail)
    }
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Outcome {
    /// The steps that took place, by index. The others were impossible at their time, or refused.
    pub(crate) marks: Vec<(usize, Act)>,
    pub(crate) violation: Option<Violation>,
}
