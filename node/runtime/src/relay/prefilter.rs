//! Applies the filters of a stream on the relay. Pure.
//!
//! The owner filters again, so a relay forwards every message that its rules cannot decide about.

use causeway_core::rules::Rules;
use causeway_replication::Share;
use causeway_replication::transform::filter::{Filter, Verdict};
use causeway_replication::transform::passed::LoopTarget;
use causeway_replication::transform::record_message::RecordMessage;
use causeway_rocketmq::wire::record::Record;
use causeway_rules::event::Names;
use causeway_rules::rule_set::{Fate, RuleSet};
use causeway_rules::tag::TagExpression;
use causeway_rules::transform::Limits;

use crate::relay::wire::{Follow, Reason, Refusal};

#[derive(Debug)]
pub(crate) struct Screen {
    filter: Filter,
    rules: Option<RuleSet>,
}

impl Screen {
    /// Filters by tag expression, loops and lane.
    ///
    /// # Errors
    /// The tag expression is not supported by this build.
    pub(crate) fn new(follow: &Follow, topic: Option<u32>, share: Option<Share>) -> Result<Self, Refusal> {
        let tags = TagExpression::parse(&follow.tag_expression).map_err(|_| Refusal::NotUnderstood)?;
        let mut filter = Filter::new(tags, LoopTarget { instance: follow.target, topic });
        filter.set_lane_filter(share);
        Ok(Self { filter, rules: None })
    }

    /// Adds the filters among `rules`, for messages of `source`.
    ///
    /// # Errors
    /// The rules are not supported by this build.
    pub(crate) fn with_rules(self, rules: &Rules, source: Names<'_>) -> Result<Self, Refusal> {
        // Limits for the output of a transform, which a relay does not run.
        let limits = Limits { body_bytes: 0, properties_bytes: 0 };
        let rules = RuleSet::compile(rules, source, limits).map_err(|_| Refusal::NotUnderstood)?;
        Ok(Self { rules: Some(rules), ..self })
    }

    /// Returns the reason to drop a record; none if it is forwarded.
    pub(crate) fn leaves_out(&self, record: &Record) -> Option<Reason> {
        match self.filter.judge(record) {
            Verdict::Filtered => Some(Reason::Filtered),
            Verdict::Looped => Some(Reason::Looped),
            Verdict::Elsewhere => Some(Reason::Elsewhere),
            Verdict::Keep(_) => {
                let fate = self.rules.as_ref()?.apply(&RecordMessage(record));
                matches!(fate, Ok(Fate::LeftOut(_))).then_some(Reason::Filtered)
            }
        }
    }
}
