//! Failover of a link without an operator.

use causeway_core::failover_rule::FailoverRule;
use serde::{Deserialize, Serialize};

/// When a link fails over by itself. A rule needs both fields.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct FailoverRuleSettings {
    /// Time for which the primary must have been silent, from 10 s to a day.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub after_seconds: Option<u32>,
    /// Maximum time by which copying was behind when the primary fell silent, from 3 s to a week.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub maximum_loss_seconds: Option<u32>,
}

impl FailoverRuleSettings {
    /// The rule; none if a field is missing.
    #[must_use]
    pub fn into_rule(self) -> Option<FailoverRule> {
        Some(FailoverRule { after_seconds: self.after_seconds?, maximum_loss_seconds: self.maximum_loss_seconds? })
    }
}

impl From<FailoverRule> for FailoverRuleSettings {
    fn from(rule: FailoverRule) -> Self {
        Self { after_seconds: Some(rule.after_seconds), maximum_loss_seconds: Some(rule.maximum_loss_seconds) }
    }
}
