//! Roles of a link's instances: which one serves producers, and in which directions messages are copied.

use super::{CopyDirection, Direction, GroupTopic, Link, TopicMapping};
use crate::ids::Timestamp;
use crate::name::Name;
use crate::operation::{Operation, OperationKind, OperationStep, Unopened};
use crate::outcome::SwitchRefusal;
use crate::stream::{CLOCK_MARGIN_MILLISECONDS, DesiredState};

impl Link {
    /// False from a failover until the next switchover.
    #[must_use]
    pub fn has_drained(&self) -> bool {
        self.extensions.lost_at.is_none() || self.extensions.lost_at < self.extensions.moved_at
    }

    /// The instance that is not the primary.
    #[must_use]
    pub fn standby(&self) -> &Name {
        self.other_instance(&self.primary)
    }

    /// The link's other instance.
    #[must_use]
    pub fn other_instance(&self, instance: &Name) -> &Name {
        if *instance == self.spec.source { &self.spec.target } else { &self.spec.source }
    }

    /// Returns true if producers are kept out of an instance's topics.
    #[must_use]
    pub fn is_closed(&self, instance: &Name) -> bool {
        self.spec.direction == Direction::OneWay && *instance != self.primary
    }

    /// True if a group stayed behind in a move. It consumes at the standby, and the link syncs it from there.
    #[must_use]
    pub fn has_stayed(&self, place: &GroupTopic) -> bool {
        self.copies_both_ways() && self.homes.get(place) == Some(self.standby())
    }

    /// Returns true if messages are currently copied in both directions.
    #[must_use]
    pub fn copies_both_ways(&self) -> bool {
        self.spec.direction == Direction::TwoWay || self.both_ways_since.is_some()
    }

    /// Desired state of the streams that copy from an instance.
    #[must_use]
    pub fn desired_from(&self, instance: &Name) -> DesiredState {
        if self.undecided && instance == self.standby() { DesiredState::Paused } else { self.desired }
    }

    /// Source and target.
    #[must_use]
    pub fn ends(&self) -> [&Name; 2] {
        [&self.spec.source, &self.spec.target]
    }

    /// Source and target as they were configured.
    #[must_use]
    pub fn declared(&self) -> [&Name; 2] {
        self.extensions.declared.as_ref().map_or(self.ends(), |ends| ends.each_ref())
    }

    #[must_use]
    pub fn has(&self, instance: &Name) -> bool {
        self.ends().contains(&instance)
    }

    /// True if the link fills an instance without asking. Consumers at a primary would get all messages again.
    #[must_use]
    pub fn may_fill(&self, instance: &Name) -> bool {
        self.is_closed(instance) || self.spec.direction == Direction::TwoWay
    }

    /// True while producers move. A failover that only waits to close the lost instance does not count.
    #[must_use]
    pub fn is_moving(&self) -> bool {
        self.operation.as_ref().is_some_and(|operation| {
            (operation.kind, operation.step) != (OperationKind::Failover, OperationStep::Closing)
        })
    }

    /// The current operation, if it can still be taken back at once.
    pub fn abortable(&self) -> Result<&Operation, SwitchRefusal> {
        let operation = self.operation.as_ref().ok_or(SwitchRefusal::NotInProgress)?;
        if operation.step == OperationStep::Opening { Err(SwitchRefusal::AlreadyOpening) } else { Ok(operation) }
    }

    /// The current switchover, unless it reopens the old primary.
    #[must_use]
    pub fn advancing_switchover(&self) -> Option<&Operation> {
        self.operation.as_ref().filter(|operation| {
            operation.kind == OperationKind::Switchover
                && (operation.step != OperationStep::Opening || self.extensions.moved_at == Some(operation.since))
        })
    }

    /// True from the start of a switchover until it opens an instance. Topics can still join it.
    #[must_use]
    pub fn is_draining(&self) -> bool {
        self.advancing_switchover().is_some_and(|operation| operation.step != OperationStep::Opening)
    }

    /// Set while a part of the primary may still be closed or fenced after an operation.
    #[must_use]
    pub fn unopened(&self) -> Option<&Unopened> {
        self.extensions.unopened.as_ref().filter(|rest| rest.instance == self.primary)
    }

    /// True if it is one-way, and its standby gets every message unchanged and under the same topic name.
    #[must_use]
    pub fn is_mirror(&self) -> bool {
        let mut rules = self.spec.policies.iter().map(|policy| &policy.options.rules);
        self.spec.direction == Direction::OneWay
            && self.spec.mapping == TopicMapping::default()
            && rules.all(|rules| rules.select_everything() && rules.are_only_tags())
    }

    /// True if its streams were replaced, so that the messages and offsets at the standby are its own work. A link that
    /// was created again may find those of applications there.
    #[must_use]
    pub fn owns_standby(&self) -> bool {
        self.extensions.reset_at.is_some_and(|at| at != self.created_at)
            || self.extensions.produced_since.contains_key(self.standby())
    }

    /// Time from which messages that were produced at an instance belong to the link.
    #[must_use]
    pub fn produced_since(&self, instance: &Name) -> Timestamp {
        let opened = self.both_ways_since.filter(|_| instance != self.spec.first_primary());
        let opened = Timestamp(opened.map_or(0, |since| since.0.saturating_sub(CLOCK_MARGIN_MILLISECONDS)));
        self.extensions.produced_since.get(instance).copied().unwrap_or(opened)
    }

    /// Current copy directions.
    #[must_use]
    pub fn copy_directions(&self) -> Vec<CopyDirection<'_>> {
        let there = (&self.spec.source, &self.spec.target);
        if self.copies_both_ways() { vec![there, (there.1, there.0)] } else { vec![there] }
    }
}
