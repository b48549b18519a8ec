//! Finds settings that are valid, and cannot do what they seem to.

use causeway_core::bus::{EventStreamSpec, Object, Origin, ReaderId, Setting, TargetSpec, same_key};
use causeway_core::delivery::ErrorsTolerance;
use causeway_rules::event::absent;
use causeway_rules::json::{PathText, Step};
use causeway_rules::pattern::Pattern;
use causeway_rules::transform::{Expression, FieldSpecification};
use causeway_targets::event::{ENCODING_SUFFIX, PADDING_SUFFIX};
use serde_json::Value;

/// Members of `data` in the event of a Kafka record.
const OF_RECORDS: [&str; 8] = ["topic", "partition", "offset", "timestamp", "clusterId", "headers", "key", "value"];

const NO_NETWORK: &str = "VpcId has no effect: nodes connect from their own network";

/// The annotation in which the EventBridge API keeps what was sent.
pub const ANNOTATION: &str = "eventbridge";

/// One sentence for each.
#[must_use]
pub fn of(object: &Object) -> Vec<String> {
    let read = |annotation: Option<&String>| annotation.and_then(|text| serde_json::from_str(text).ok());
    match object {
        Object::Stream(stream) => {
            let sent: Value = read(stream.about.annotations.get(ANNOTATION)).unwrap_or_default();
            let of_source = sent.get("Source").and_then(|sent| source_network(stream.source.origin()?, sent));
            absent_fields(stream).into_iter().chain(of_source).chain(network(&stream.target)).collect()
        }
        Object::Source(source) => {
            Vec::from_iter(read(source.annotation.as_ref()).and_then(|sent| source_network(&source.origin, &sent)))
        }
        Object::Rule(rule) => {
            let of_target = |target: &TargetSpec| Some(format!("target {}: {}", target.id, network(target)?));
            rule.targets.iter().filter_map(of_target).collect()
        }
        _ => Vec::new(),
    }
}

/// Says what a target would do with a failed event, if a change alters that.
#[must_use]
pub fn of_changed_target(id: &ReaderId, before: &TargetSpec, after: &TargetSpec) -> Option<String> {
    let said = |target: &TargetSpec| match (target.errors_tolerance, &target.dead_letters) {
        (ErrorsTolerance::None, _) => format!("{id} would stop at an event that fails"),
        (ErrorsTolerance::All, Some(_)) => format!("{id} would make a dead letter of an event that fails"),
        (ErrorsTolerance::All, None) => format!("{id} would drop an event that fails"),
    };
    Some(said(after)).filter(|after| *after != said(before))
}

/// True if an object at any depth has a value for this field.
fn has(sent: &Value, field: &str) -> bool {
    let is_set = |value: &Value| !value.is_null() && value != "" && value != 0;
    let mut members = sent.as_object().into_iter().flatten();
    members.any(|(name, value)| name == field && is_set(value) || has(value, field))
}

fn source_network(origin: &Origin, sent: &Value) -> Option<String> {
    (matches!(origin, Origin::Kafka(_)) && has(sent, "VpcId")).then(|| NO_NETWORK.to_owned())
}

/// The instance of a RocketMQ topic has a network of its own.
fn network(target: &TargetSpec) -> Option<String> {
    let mut networks = target.parameters.iter().filter(|parameter| same_key(&parameter.key, "VpcId"));
    let is_named = networks.any(|network| network.value.as_ref().is_some_and(|name| !name.to_string().is_empty()));
    (is_named && target.topic.is_none()).then(|| NO_NETWORK.to_owned())
}

/// The parameters that are made from each event.
pub(crate) fn expressions(target: &TargetSpec) -> impl Iterator<Item = (&str, Expression)> {
    target.parameters.iter().filter_map(|parameter| {
        let value = parameter.value.as_ref().map(Setting::to_string);
        let (form, template) = (Some(parameter.form.as_deref()?), parameter.template.as_deref());
        let expression = Expression::compile(&FieldSpecification { form, value: value.as_deref(), template }).ok()?;
        Some((parameter.key.as_str(), expression))
    })
}

fn absent_fields(stream: &EventStreamSpec) -> Vec<String> {
    let Some(origin) = stream.source.origin() else { return Vec::new() };
    let pattern = Pattern::compile_for_bus(&stream.pattern).unwrap_or_default();
    let mut found =
        Vec::from_iter(pattern.paths().filter_map(|path| Some(format!("pattern: {}", why_absent(origin, path)?))));
    for (name, expression) in expressions(&stream.target) {
        let placeholders = expression.placeholders();
        let paths = placeholders.iter().flatten().chain(expression.path());
        found.extend(paths.filter_map(|path| Some(format!("{name}: {}", why_absent(origin, path.steps())?))));
    }
    found.dedup();
    found
}

fn why_absent(origin: &Origin, path: &[Step]) -> Option<String> {
    let [data, section, ..] = path else { return None };
    let section = section.member().filter(|_| data.member() == Some("data"))?;
    match origin {
        _ if [ENCODING_SUFFIX, PADDING_SUFFIX].iter().any(|suffix| section.ends_with(suffix)) => None,
        Origin::Rocketmq(_) => absent(path).map(|absent| absent.to_string()),
        Origin::Kafka(_) if !OF_RECORDS.contains(&section) => {
            Some(format!("{}: no record has this; below data are {}", PathText(path), OF_RECORDS.join(", ")))
        }
        _ => None,
    }
}
