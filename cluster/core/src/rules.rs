//! Rules of a stream: its filters and its transform, as the operator wrote them.
//!
//! They are stored as text, so that they are identical on all nodes; `causeway-rules` compiles them. Each change
//! creates a new [`RuleVersion`]. Each partition records from which source offset a version applies: an [`Activation`].

use serde::{Deserialize, Serialize};

use crate::ids::{RuleVersion, Timestamp};

/// Number of previous versions that a stream and its partitions keep.
pub const MAXIMUM_PAST_RULES: usize = 16;

/// Total size of all rules in a cluster, including previous versions, in bytes. Keeps the snapshot of the state at a
/// readable size.
pub const MAXIMUM_RULE_BYTES: usize = 64 * 1024 * 1024;

/// Maximum length of an SQL92 filter, in bytes.
pub const MAXIMUM_SQL_BYTES: usize = 16 * 1024;

/// Maximum number of texts in a list of an SQL92 filter.
pub const MAXIMUM_SQL_LIST: usize = 1_000;

/// Interpretation of message bodies by filters and transforms.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum BodyFormat {
    /// As a string.
    #[default]
    Text,
    /// Parsed as JSON.
    Json,
    /// Encoded as base64.
    Binary,
}

/// Transform of one part of a message: Form, Value and Template of EventBridge.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct FieldRule {
    /// `ORIGINAL`, `CONSTANT`, `JSONPATH` or `TEMPLATE`.
    pub form: Option<String>,
    /// Constant, JSON path, or variables of the template.
    pub value: Option<String>,
    /// Text of the template.
    pub template: Option<String>,
}

/// Transform of a stream. Parts that are not set stay as they are in the source message.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct TransformRules {
    /// Transform of the body.
    pub body: Option<FieldRule>,
    /// Transform of the user properties.
    pub properties: Option<FieldRule>,
    /// Transform of the keys.
    pub keys: Option<FieldRule>,
    /// Transform of the tag.
    pub tags: Option<FieldRule>,
    /// Transform of the sharding key.
    pub sharding_key: Option<FieldRule>,
}

/// Filters and transform. A message is copied if it passes all filters.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rules {
    /// RocketMQ tag expression: `*`, or tags joined by `||`.
    pub tag_expression: String,
    /// SQL92 expression over the properties.
    pub sql: Option<String>,
    /// EventBridge event pattern.
    pub pattern: Option<String>,
    /// Interpretation of the body by pattern and transform.
    pub body_format: BodyFormat,
    pub transform: TransformRules,
}

impl Default for Rules {
    fn default() -> Self {
        Self::of_tags("*")
    }
}

impl Rules {
    /// Rules with only a tag expression.
    #[must_use]
    pub fn of_tags(expression: &str) -> Self {
        Self {
            tag_expression: expression.to_owned(),
            sql: None,
            pattern: None,
            body_format: BodyFormat::default(),
            transform: TransformRules::default(),
        }
    }

    /// Total size of the texts.
    #[must_use]
    pub fn text_bytes(&self) -> usize {
        let TransformRules { body, properties, keys, tags, sharding_key } = &self.transform;
        let fields = [body, properties, keys, tags, sharding_key].into_iter().flatten();
        let texts = fields.flat_map(|FieldRule { form, value, template }| [form, value, template]);
        let texts = texts.chain([&self.sql, &self.pattern]).flatten();
        texts.map(String::len).fold(self.tag_expression.len(), usize::saturating_add)
    }

    /// Returns true if there are no filters, so that all messages pass.
    #[must_use]
    pub fn select_everything(&self) -> bool {
        self.tag_expression == "*" && self.sql.is_none() && self.pattern.is_none()
    }

    /// Returns true if all messages pass unchanged.
    #[must_use]
    pub fn keep_everything(&self) -> bool {
        self.select_everything() && self.transform == TransformRules::default()
    }

    /// Returns true if there is only a tag expression.
    #[must_use]
    pub fn are_only_tags(&self) -> bool {
        *self == Self::of_tags(&self.tag_expression)
    }
}

/// Previous rules of a stream.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PastRules {
    pub version: RuleVersion,
    pub rules: std::sync::Arc<Rules>,
    pub replaced_at: Timestamp,
}

/// First source offset to which a version of the rules applies, up to the next activation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Activation {
    /// Version of the rules.
    pub version: RuleVersion,
    /// First source offset.
    pub from: i64,
}

/// Rules that apply up to a source offset.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RulesUntil {
    /// End of the range, exclusive.
    pub until: i64,
    pub rules: std::sync::Arc<Rules>,
}
