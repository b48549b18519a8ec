//! The move of topics to another link.

use causeway_core::link::Pattern;
use causeway_core::name::Name;
use serde::{Deserialize, Serialize};

/// Body of `POST /v1/links/NAME:move-topics`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct MoveTopics {
    /// The link that gets them. A missing one is created with the settings of this one.
    pub to: Name,
    /// Names or patterns of topics; `%DLQ%GROUP` for dead letters.
    pub topics: Vec<Pattern>,
}
