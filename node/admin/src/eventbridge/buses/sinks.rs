//! Converts between the sink of an event streaming and a target.

use causeway_api::bus_rule::{ParameterSettings, TargetSettings};
use causeway_bus::settings::MAXIMUM_CONCURRENCY;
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
const RENAMED: [(&str, &str); 3] =
    [("SslTruststoreCertificates", "ca_certificate"), ("Endpoint", "address"), ("Timeout", "timeout_seconds")];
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

/// The SDK can only name a key in the cloud's key service.
pub(super) fn expect_own_key(members: Members<'_>) -> Result<(), Fault> {
    match members.object("SslKeystoreKey").text("KmsArn") {
        Some(_) => Err(Fault::invalid(
            "SslKeystoreKey",
            "the cloud's key service is not called: name a connection that has client_key",
        )),
        None => Ok(()),
    }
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
    expect_own_key(Members(sink))?;
    let (mut parameters, mut outline) = (Vec::new(), Map::new());
    // With both an exchange and a queue, the type says which one is meant.
    let target_type = Members(sink).object("TargetType").text("Value").or_else(|| Members(sink).text("TargetType"));
    let unused: &[&str] = match target_type.map(|text| text.to_ascii_lowercase()).as_deref() {
        Some("queue") => &["Exchange", "RoutingKey"],
        Some("exchange") => &["QueueName"],
        _ => &[],
    };
    for (member, value) in sink.as_object().into_iter().flatten() {
        let form = Members(value);
        let text = if value.is_object() { form.text("Value") } else { Members(sink).text(member) };
        let is_constant = form.text("Form").is_none_or(|form| form.eq_ignore_ascii_case("CONSTANT"));
        let is_one_of = |names: &[&str]| names.iter().any(|name| same_key(name, member));
        let takes_effect = is_one_of(&["Timeout"]) && text.as_deref() != Some("0")
            || kind == "kafka" && is_one_of(&["CompressionType"]);
        if is_one_of(&KEPT) && !takes_effect || is_one_of(unused) || text.is_none() && is_constant {
            let is_secret = is_one_of(&["InstancePassword"]) && text.is_some();
            outline.extend((!is_secret).then(|| (member.clone(), value.clone())));
            continue;
        }
        let key = parameter_name(member);
        parameters.push(
            json!({ "ResourceKey": key, "Form": form.text("Form"), "Value": text, "Template": form.text("Template") }),
        );
        // The empty parts of a form that has some. Otherwise true for a form, and false for a plain text.
        let empty = Map::from_iter(form.only(&["Value", "Template"]).into_iter().filter(|(_, part)| part == ""));
        outline.insert(member.clone(), if empty.is_empty() { json!(value.is_object()) } else { empty.into() });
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
    apply_run_options(&mut target, run)?;
    Ok((target, json!({ name: outline })))
}

/// Names of the parameters that run options become.
const OF_RUN_OPTIONS: [&str; 5] =
    ["batch_size", "batch_milliseconds", "array", "maximum_retries", "maximum_retry_seconds"];

fn apply_run_options(target: &mut TargetSettings, run: Members<'_>) -> Result<(), Fault> {
    if let Some(tasks) = run.number("MaximumTasks")?.filter(|tasks| *tasks > 0) {
        target.concurrency = u32::try_from(tasks).unwrap_or(u32::MAX).min(MAXIMUM_CONCURRENCY);
    }
    let window = run.object("BatchWindow");
    let count = window.number("CountBasedWindow")?.filter(|count| *count > 0);
    let time =
        window.number("TimeBasedWindow")?.filter(|seconds| *seconds > 0).map(|seconds| seconds.saturating_mul(1_000));
    let is_array = count > Some(1) && ["http", "destination"].contains(&target.kind.as_str());
    let retry = run.object("RetryStrategy");
    let (retries, age) = (retry.number("MaximumRetryAttempts")?, retry.number("MaximumEventAgeInSeconds")?);
    // Clients send 0 for what is not set.
    let text = |number: Option<i64>| number.filter(|number| *number > 0).map(|number| number.to_string());
    let values = [text(count), text(time), is_array.then(|| "true".to_owned()), text(retries), text(age)];
    for (name, value) in OF_RUN_OPTIONS.into_iter().zip(values) {
        if let Some(value) = value.filter(|_| !target.parameters.keys().any(|given| same_key(given, name))) {
            target.parameters.insert(name.to_owned(), ParameterSettings::Constant(value));
        }
    }
    Ok(())
}

/// The sink of a target with masked secrets, in the outline in which it was sent.
pub(super) fn export(target: &TargetSettings, outline: Option<&Value>) -> Value {
    let usual = SINKS.iter().find(|(_, kind)| *kind == target.kind).map_or(target.kind.as_str(), |(name, _)| name);
    let sent = outline.and_then(|outline| outline.as_object()?.iter().next());
    let name = sent.map_or_else(|| format!("Sink{usual}Parameters"), |(name, _)| name.clone());
    let outline = sent.and_then(|(_, members)| members.as_object().cloned()).unwrap_or_default();
    let parameters = target.parameters.iter().filter_map(|(key, parameter)| {
        let sent = outline.iter().find(|(member, _)| same_key(parameter_name(member), key));
        if sent.is_none() && !outline.is_empty() && OF_RUN_OPTIONS.contains(&key.as_str()) {
            return None;
        }
        let mut value = match parameter {
            ParameterSettings::Constant(value) if sent.is_some_and(|(member, _)| member == "Timeout") => {
                json!(value.parse::<u32>().ok())
            }
            ParameterSettings::Constant(value) if sent.is_some_and(|(_, is_form)| *is_form == false) => json!(value),
            ParameterSettings::Constant(value) => json!({ "Form": "CONSTANT", "Value": value }),
            ParameterSettings::Made { form, value, template } => {
                json!({ "Form": form, "Value": value, "Template": template })
            }
            ParameterSettings::Secret { .. } => return None,
        };
        if let Some((parts, empty)) = value.as_object_mut().zip(sent.and_then(|(_, empty)| empty.as_object())) {
            parts.retain(|_, part| !part.is_null());
            *parts = empty.clone().into_iter().chain(std::mem::take(parts)).collect();
        }
        Some((sent.map_or(key, |(member, _)| member).clone(), value))
    });
    let members: Map<_, _> =
        outline.clone().into_iter().filter(|(_, kept)| !kept.is_boolean()).chain(parameters).collect();
    json!({ name: members })
}
