//! JSON objects of EventBridge's event streamings, as sent and expected by its SDKs.
//!
//! Unknown members are rejected, because they would have no effect. Numbers are also accepted as text, because older
//! SDKs spread objects over several parameters. Missing values are omitted from responses ([`without_nulls`]).

use causeway_core::rules::FieldRule;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;

/// Source of a stream that copies messages. `buses::streams` reads the other kinds.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Source {
    #[serde(rename = "SourceRocketMQParameters")]
    pub(super) rocketmq: SourceRocketmq,
}

/// Its destination.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Sink {
    #[serde(rename = "SinkRocketMQParameters")]
    pub(super) rocketmq: SinkRocketmq,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", deny_unknown_fields, default)]
pub(super) struct SourceRocketmq {
    pub(super) region_id: Option<String>,
    pub(super) instance_id: Option<String>,
    pub(super) instance_type: Option<String>,
    pub(super) instance_endpoint: Option<String>,
    pub(super) instance_network: Option<String>,
    pub(super) instance_vpc_id: Option<String>,
    pub(super) instance_v_switch_ids: Option<String>,
    pub(super) instance_security_group_id: Option<String>,
    pub(super) instance_username: Option<String>,
    pub(super) instance_password: Option<String>,
    pub(super) auth_type: Option<String>,
    pub(super) network: Option<String>,
    pub(super) vpc_id: Option<String>,
    pub(super) v_switch_ids: Option<String>,
    pub(super) security_group_id: Option<String>,
    pub(super) topic: Option<String>,
    #[serde(rename = "GroupID")]
    pub(super) group_id: Option<String>,
    pub(super) filter_type: Option<String>,
    pub(super) tag: Option<String>,
    pub(super) filter_sql: Option<String>,
    pub(super) offset: Option<String>,
    #[serde(deserialize_with = "number")]
    pub(super) timestamp: Option<i64>,
    pub(super) body_data_type: Option<String>,
}

/// Parameters of a sink. Each defines how its value is created.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", deny_unknown_fields, default)]
pub(super) struct SinkRocketmq {
    pub(super) instance_type: Option<Form>,
    pub(super) instance_id: Option<Form>,
    pub(super) instance_endpoint: Option<Form>,
    pub(super) instance_username: Option<Form>,
    pub(super) instance_password: Option<Form>,
    pub(super) network: Option<Form>,
    pub(super) vpc_id: Option<Form>,
    pub(super) v_switch_ids: Option<Form>,
    pub(super) security_group_id: Option<Form>,
    pub(super) topic: Option<Form>,
    pub(super) body: Option<Form>,
    pub(super) properties: Option<Form>,
    pub(super) keys: Option<Form>,
    pub(super) tags: Option<Form>,
    pub(super) delivery_order_type: Option<Form>,
    pub(super) sharding_key: Option<Form>,
}

/// Definition of a value.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", deny_unknown_fields, default)]
#[serde(expecting = "an object, as {\"Value\": \"orders\", \"Form\": \"CONSTANT\"}")]
pub(super) struct Form {
    /// `CONSTANT`, `JSONPATH`, `TEMPLATE` or `ORIGINAL`. Default: `CONSTANT`.
    pub(super) form: Option<String>,
    /// The constant, the path, or the variables of the template.
    pub(super) value: Option<String>,
    pub(super) template: Option<String>,
}

impl From<FieldRule> for Form {
    fn from(FieldRule { form, value, template }: FieldRule) -> Self {
        Self { form, value, template }
    }
}

impl From<Form> for FieldRule {
    fn from(Form { form, value, template }: Form) -> Self {
        Self { form, value, template }
    }
}

impl Form {
    pub(super) fn constant(value: impl Into<String>) -> Self {
        Self { form: Some("CONSTANT".to_owned()), value: Some(value.into()), template: None }
    }
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", deny_unknown_fields, default)]
pub(super) struct RunOptions {
    #[serde(deserialize_with = "number")]
    pub(super) maximum_tasks: Option<u32>,
    pub(super) errors_tolerance: Option<String>,
    pub(super) retry_strategy: Option<RetryStrategy>,
    pub(super) dead_letter_queue: Option<DeadLetterQueue>,
    pub(super) batch_window: Option<BatchWindow>,
    /// Stored and returned, but without effect, because nothing is billed.
    pub(super) business_option: Option<Value>,
    #[serde(deserialize_with = "number")]
    pub(super) throttling: Option<u32>,
}

/// Retry policy for rejected messages.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", deny_unknown_fields, default)]
pub(super) struct RetryStrategy {
    pub(super) push_retry_strategy: Option<String>,
    #[serde(deserialize_with = "number")]
    pub(super) maximum_event_age_in_seconds: Option<u32>,
    #[serde(deserialize_with = "number")]
    pub(super) maximum_retry_attempts: Option<u32>,
}

/// Destination of messages that cannot be copied.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", deny_unknown_fields, default)]
pub(super) struct DeadLetterQueue {
    pub(super) arn: Option<String>,
    pub(super) network: Option<String>,
    pub(super) vpc_id: Option<String>,
    pub(super) v_switch_ids: Option<String>,
    pub(super) security_group_id: Option<String>,
}

/// Maximum number of messages in a batch, and maximum time to wait for them.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", deny_unknown_fields, default)]
pub(super) struct BatchWindow {
    #[serde(deserialize_with = "number")]
    pub(super) count_based_window: Option<u32>,
    #[serde(deserialize_with = "number")]
    pub(super) time_based_window: Option<u32>,
}

/// Removes members without a value.
pub(super) fn without_nulls(value: Value) -> Value {
    match value {
        Value::Object(members) => {
            let members = members.into_iter().filter(|(_, member)| !member.is_null());
            Value::Object(members.map(|(name, member)| (name, without_nulls(member))).collect())
        }
        Value::Array(elements) => Value::Array(elements.into_iter().map(without_nulls).collect()),
        value => value,
    }
}

/// Parses an integer, also from text and with `.0` at the end, because some SDKs send floating-point numbers.
fn number<'de, D: Deserializer<'de>, N: TryFrom<i64>>(deserializer: D) -> Result<Option<N>, D::Error> {
    let value = Option::<Value>::deserialize(deserializer)?;
    let text = match &value {
        None | Some(Value::Null) => return Ok(None),
        Some(Value::String(text)) => text.clone(),
        Some(Value::Number(number)) => number.to_string(),
        Some(_) => String::new(),
    };
    let whole = text.strip_suffix(".0").unwrap_or(&text);
    let number = whole.parse::<i64>().ok().and_then(|number| N::try_from(number).ok());
    number.map(Some).ok_or_else(|| serde::de::Error::custom("a whole number is wanted here"))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn numbers_come_in_every_form_and_unknown_members_are_refused() {
        for value in [json!(3), json!("3"), json!(3.0)] {
            let options: RunOptions = serde_json::from_value(json!({ "MaximumTasks": value })).unwrap();
            assert_eq!(options.maximum_tasks, Some(3));
        }
        for bad in [json!({ "MaximumTasks": "x" }), json!({ "MaximumTasks": -1 }), json!({ "MaximumTask": 1 })] {
            assert!(serde_json::from_value::<RunOptions>(bad).is_err());
        }
    }

    #[test]
    fn members_are_written_as_the_sdk_names_them() {
        let source = SourceRocketmq {
            v_switch_ids: Some("v".to_owned()),
            instance_v_switch_ids: Some("w".to_owned()),
            group_id: Some("g".to_owned()),
            topic: Some("t".to_owned()),
            ..SourceRocketmq::default()
        };
        let written = without_nulls(serde_json::to_value(Source { rocketmq: source }).unwrap());
        let expected = json!({ "VSwitchIds": "v", "InstanceVSwitchIds": "w", "GroupID": "g", "Topic": "t" });
        assert_eq!(written, json!({ "SourceRocketMQParameters": expected }));
    }
}
