//! Recovery objective of a link.

use causeway_core::objective::Objective;
use serde::{Deserialize, Deserializer, Serialize};

/// What a failover may cost. Readiness and alerts compare it with measurements; it does not change what is copied.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct ObjectiveSettings {
    /// Maximum age of the messages that a failover may lose, from 1 s to a week; no objective when left out.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rpo_seconds: Option<u32>,
    /// Maximum time from a failover until the standby takes producers, from 1 s to a week; no objective when left out.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rto_seconds: Option<u32>,
}

impl ObjectiveSettings {
    /// The settings of a link's objective; none if it has none.
    #[must_use]
    pub fn of(objective: Objective) -> Option<Self> {
        let Objective { rpo_seconds, rto_seconds } = objective;
        (objective != Objective::default()).then_some(Self { rpo_seconds, rto_seconds })
    }
}

impl From<ObjectiveSettings> for Objective {
    fn from(ObjectiveSettings { rpo_seconds, rto_seconds }: ObjectiveSettings) -> Self {
        Self { rpo_seconds, rto_seconds }
    }
}

/// Reads settings that a change can remove: `null` stands for empty ones, and differs from leaving them out.
pub(crate) fn removable<'de, D: Deserializer<'de>, T: Deserialize<'de> + Default>(
    deserializer: D,
) -> Result<Option<T>, D::Error> {
    Option::<T>::deserialize(deserializer).map(|settings| Some(settings.unwrap_or_default()))
}
