//! The one next step, from what the sandbox observes.

use std::fmt;

use crate::place::{LINK, Place};

/// An outage that the user caused. There is one at a time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Outage {
    Region(Place),
    Broker(Place),
}

impl Outage {
    pub(crate) fn place(self) -> Place {
        let (Self::Region(place) | Self::Broker(place)) = self;
        place
    }
}

/// State of the link, as far as it decides the step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Phase {
    /// The node did not show the link.
    Unknown,
    /// A switchover or failover is under way, or topics are compared after it.
    Moving,
    /// Stranded messages wait for a decision.
    Undecided,
    Paused,
    Faulted,
    /// Starting or interrupted.
    Stalled,
    Copying,
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct Facts {
    pub(crate) outage: Option<Outage>,
    pub(crate) phase: Phase,
    pub(crate) primary: Place,
    /// True if the applications run at the primary.
    pub(crate) arrived: bool,
    /// True if the ledger has found no difference.
    pub(crate) clean: bool,
    /// True if all orders but those of the last seconds are copied and consumed.
    pub(crate) whole: bool,
    /// True if the standby has the group's offsets and is ready to take over.
    pub(crate) protected: bool,
    /// True after the first change of the primary.
    pub(crate) moved: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Step {
    Lose(Place),
    FailOver(Place),
    Return(Place),
    Copy(Place),
    Done,
    StartBroker(Place),
    Resume,
    CheckLink,
    Differences,
    WaitForLoss(Place),
    WaitForReturn(Place),
    WaitForMove,
    WaitForLink,
    WaitForLedger,
    WaitForStandby(Place),
    /// The traffic has ended.
    WaitForEnd,
}

impl Step {
    pub(crate) fn after(facts: Facts) -> Self {
        let Facts { outage, phase, primary, arrived, clean, whole, protected, moved } = facts;
        match (outage, phase) {
            (Some(Outage::Broker(place)), _) => Self::StartBroker(place),
            (_, Phase::Unknown) => Self::CheckLink,
            (Some(Outage::Region(place)), _) if place == primary => Self::FailOver(place.other()),
            _ if !arrived => Self::WaitForMove,
            (Some(Outage::Region(place)), _) => Self::Return(place),
            (None, Phase::Moving) => Self::WaitForMove,
            (None, Phase::Undecided) => Self::Copy(primary.other()),
            (None, Phase::Paused) => Self::Resume,
            (None, Phase::Faulted) => Self::CheckLink,
            (None, Phase::Stalled) => Self::WaitForLink,
            _ if !clean => Self::Differences,
            _ if !whole => Self::WaitForLedger,
            _ if !protected => Self::WaitForStandby(primary.other()),
            _ if moved => Self::Done,
            _ => Self::Lose(primary),
        }
    }
}

impl fmt::Display for Step {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Lose(place) => write!(out, "Type l and Enter: lose the region {place}."),
            Self::FailOver(place) => write!(out, "Type f and Enter: fail over to {place}. Or do it in the console."),
            Self::Return(place) => write!(out, "Type r and Enter: bring the region {place} back."),
            Self::Copy(place) => write!(out, "Type c and Enter: copy the orders that are stranded at {place}."),
            Self::Done => write!(out, "Done: the ledger is whole, and the link protects again. Ctrl-C ends."),
            Self::StartBroker(place) => write!(out, "Type b and Enter: start the broker of {place}."),
            Self::Resume => write!(out, "Resume the link {LINK} and its streams in the console."),
            Self::CheckLink => write!(out, "Check the link {LINK} in the console: it needs attention."),
            Self::Differences => write!(out, "Press Ctrl-C for the report: the ledger is not whole."),
            Self::WaitForLoss(place) => write!(out, "Wait: {place} is going down."),
            Self::WaitForReturn(place) => write!(out, "Wait: {place} is starting."),
            Self::WaitForMove => write!(out, "Wait: the link is completing the move."),
            Self::WaitForLink => write!(out, "Wait: the link is not copying yet. It retries by itself."),
            Self::WaitForLedger => write!(out, "Wait: orders are being copied and consumed."),
            Self::WaitForStandby(place) => write!(out, "Wait: {place} is not ready to take over yet."),
            Self::WaitForEnd => write!(out, "Wait: the last orders are being verified. Ctrl-C gives up."),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::place::Place::{Hohhot, Qingdao};

    const DONE: Facts = Facts {
        outage: None,
        phase: Phase::Copying,
        primary: Hohhot,
        arrived: true,
        clean: true,
        whole: true,
        protected: true,
        moved: true,
    };

    #[test]
    fn done_needs_every_fact() {
        assert_eq!(Step::after(DONE), Step::Done);
        for (facts, step) in [
            (Facts { moved: false, ..DONE }, Step::Lose(Hohhot)),
            (Facts { protected: false, ..DONE }, Step::WaitForStandby(Qingdao)),
            (Facts { whole: false, ..DONE }, Step::WaitForLedger),
            (Facts { clean: false, ..DONE }, Step::Differences),
            (Facts { arrived: false, ..DONE }, Step::WaitForMove),
            (Facts { phase: Phase::Unknown, ..DONE }, Step::CheckLink),
            (Facts { phase: Phase::Faulted, ..DONE }, Step::CheckLink),
            (Facts { phase: Phase::Paused, ..DONE }, Step::Resume),
            (Facts { phase: Phase::Stalled, ..DONE }, Step::WaitForLink),
            (Facts { phase: Phase::Undecided, ..DONE }, Step::Copy(Qingdao)),
            (Facts { outage: Some(Outage::Broker(Qingdao)), ..DONE }, Step::StartBroker(Qingdao)),
            (Facts { outage: Some(Outage::Region(Hohhot)), arrived: false, ..DONE }, Step::FailOver(Qingdao)),
            (Facts { outage: Some(Outage::Region(Qingdao)), phase: Phase::Moving, ..DONE }, Step::Return(Qingdao)),
        ] {
            assert_eq!(Step::after(facts), step);
        }
    }
}
