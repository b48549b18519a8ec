//! Settings that a link copies to its standby without an operator.

use serde::{Deserialize, Serialize};

/// What a link keeps in step at its standby. Each value allows more than the one before.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum SettingsSync {
    /// Nothing: differences are only reported.
    #[default]
    None,
    /// Settings of topics and consumer groups.
    Settings,
    /// Users and their rights as well, unless their passwords would cross a network in clear text.
    Users,
    /// Users and their rights as well, even if their passwords cross a network in clear text.
    UsersWithoutTls,
}

impl SettingsSync {
    /// The value; none if it is the default.
    #[must_use]
    pub fn if_on(self) -> Option<Self> {
        (self != Self::None).then_some(self)
    }
}
