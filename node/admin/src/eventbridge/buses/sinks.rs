//! Converts between the sink of an event streaming and a target.

use causeway_api::bus_rule::{ParameterSettings, TargetSettings};
use causeway_bus::status::target_types;
use causeway_core::bus::same_key;
use serde_json::{Map, Value, json};

use super::members::Members;
use super::targets;
use crate::eventbridge::fault::Fault;

/// The types whose sinks EventBridge has. Any other type is `SinkTYPEParameters`.
const SINKS: [(&str, &str); 7] = [
    ("RocketMQ", "rocketmq"),
    ("Kafka", "kafka"),
    ("ApacheKafka", "kafka"),
    ("Https", "http"),
    ("ApiDestination", "destination"),
    ("RabbitMQ", "rabbitmq"),
    ("OpenSourceRabbitMQ", "rabbitmq"),
];
/// Members whose parameters have other names.
const RENAMED: [(&str, &str); 2] = [("SslTruststoreCertificates", "ca_certificate"), ("Endpoint", "address")];
/// Members that are returned as they were sent, and are no parameters. The last three name an instance.
const KEPT: [&str; 7] = [
    "CompressionType",
    "Timeout",
    "AuthType",
    "DeliveryOrderType",
    "InstanceEndpoint",
    "InstanceUsername",
    "InstancePassword",
];

pub(super) fn parameter_name(member: &str) -> &str {
    RENAMED.iter().find(|(name, _)| same_key(name, member)).map_or(member, |(_, parameter)| parameter)
}

/// Reads a sink with its run options. Also returns its outline for [`export`], which has no value of a parameter.
pub(super) fn import(name: &str, sink: &Value, run: Members<'_>) -> Result<(TargetSettings, Value), Fault> {
    let inner = name.trim_start_matches("Sink").trim_end_matches("Parameters");
    let kind =
        SINKS.iter().find(|(known, _)| same_key(known, inner)).map_or(inner, |(_, kind)| kind).to_ascii_lowercase();
    if !target_types().iter().any(|known| known.name == kind) {
        let known = SINKS.map(|(known, _)| format!("Sink{known}Parameters")).join(", ");
        return Err(Fault::invalid("Sink", format_args!("{name} is not supported: write one of {known}")));
    }
    let (mut parameters, mut outline) = (Vec::new(), Map::new());
    for (member, value) in sink.as_object().into_iter().flatten() {
        let form = Members(value);
        let text = if value.is_object() { form.text("Value") } else { Members(sink).text(member) };
        let is_constant = form.text("Form").is_none_or(|form| form.eq_ignore_ascii_case("CONSTANT"));
        if KEPT.iter().any(|kept| same_key(kept, member)) {
            outline.extend((!same_key(member, "InstancePassword")).then(|| (member.clone(), value.clone())));
        } else if text.is_some() || !is_constant {
            let key = parameter_name(member);
            parameters.push(json!({ "ResourceKey": key, "Form": form.text("Form"), "Value": text, "Template": form.text("Template") }));
            // True for a member that is a form, false for a plain text.
            outline.insert(member.clone(), json!(value.is_object()));
        }
    }
    let mut target = targets::import(&json!({
        "Id": name,
        "Type": kind,
        "ParamList": parameters,
        "PushRetryStrategy": run.object("RetryStrategy").text("PushRetryStrategy"),
        "ErrorsTolerance": run.text("ErrorsTolerance"),
        "DeadLetterQueue": run.object("DeadLetterQueue").0,
    }))?
    .settings;
    target.events_per_second =
        run.number("Throttling")?.and_then(|limit| u32::try_from(limit).ok()).filter(|limit| *limit > 0);
    Ok((target, json!({ name: outline })))
}

/// The sink of a target with masked secrets, in the outline in which it was sent.
pub(super) fn export(target: &TargetSettings, outline: Option<&Value>) -> Value {
    let usual = SINKS.iter().find(|(_, kind)| *kind == target.kind).map_or(target.kind.as_str(), |(name, _)| name);
    let sent = outline.and_then(|outline| outline.as_object()?.iter().next());
    let name = sent.map_or_else(|| format!("Sink{usual}Parameters"), |(name, _)| name.clone());
    let outline = sent.and_then(|(_, members)| members.as_object().cloned()).unwrap_or_default();
    let parameters = target.parameters.iter().filter_map(|(key, parameter)| {
        let sent = outline.iter().find(|(member, _)| same_key(parameter_name(member), key));
        let value = match parameter {
            ParameterSettings::Constant(value) if sent.is_some_and(|(_, is_form)| *is_form == false) => json!(value),
            ParameterSettings::Constant(value) => json!({ "Form": "CONSTANT", "Value": value }),
            ParameterSettings::Made { form, value, template } => {
                json!({ "Form": form, "Value": value, "Template": template })
            }
            ParameterSettings::Secret { .. } => return None,
        };
        Some((sent.map_or(key, |(member, _)| member).clone(), value))
    });
    let members: Map<_, _> =
        outline.clone().into_iter().filter(|(_, kept)| !kept.is_boolean()).chain(parameters).collect();
    json!({ name: members })
}
