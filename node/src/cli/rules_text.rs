//! Formats the rules and options of a stream as text, without defaults.

use causeway_api::stream::{FilterSettings, RunSettings};
use causeway_core::delivery::{ErrorsTolerance, Guarantee, RetryPolicy};
use causeway_core::format::{bytes, counted, grouped};
use causeway_core::rules::{BodyFormat, FieldRule, TransformRules};

use crate::cli::language::own_around;
use crate::cli::stream_text::word;

/// Name and value of a setting.
pub type Row = (&'static str, String);

/// Rules that select and transform messages.
#[must_use]
pub fn rules(filter: &FilterSettings, body_format: BodyFormat, transform: &TransformRules) -> Vec<Row> {
    let mut rows = vec![("tag", filter.tag.clone())];
    rows.extend(filter.sql.clone().map(|sql| ("sql", sql)));
    rows.extend(filter.pattern.clone().map(|pattern| ("pattern", pattern)));
    if body_format != BodyFormat::default() {
        rows.push(("body format", word(&body_format)));
    }
    let TransformRules { body, properties, keys, tags, sharding_key } = transform;
    let fields = [
        ("new body", body),
        ("new properties", properties),
        ("new keys", keys),
        ("new tag", tags),
        ("new sharding", sharding_key),
    ];
    rows.extend(fields.into_iter().filter_map(|(name, rule)| Some((name, field(rule.as_ref()?)))));
    rows
}

fn field(FieldRule { form, value, template }: &FieldRule) -> String {
    let form = form.as_deref().unwrap_or("CONSTANT");
    let value = value.as_deref().unwrap_or_default();
    match template {
        Some(template) => own_around([template, value], |[template, value]| format!("{form} {template} with {value}")),
        None => format!("{form} {value}").trim_end().to_owned(),
    }
}

/// Options for writing copies, and for messages that cannot be copied.
#[must_use]
pub fn delivery(run: &RunSettings) -> Vec<Row> {
    let mut rows = vec![
        (
            "each message",
            match run.guarantee {
                Guarantee::EffectivelyOnce => "once, in the order of its queue".to_owned(),
                Guarantee::AtLeastOnce => "once or more, in the order of its message group".to_owned(),
            },
        ),
        ("born timestamp", word(&run.born_timestamp)),
        ("durability", word(&run.durability)),
        ("slave reads", word(&run.slave_reads)),
    ];
    rows.push((
        "errors",
        match (run.errors_tolerance, &run.dead_letters) {
            (ErrorsTolerance::None, _) => "a message that cannot be copied stops its queue".to_owned(),
            (ErrorsTolerance::All, None) => "messages that cannot be copied are parked".to_owned(),
            (ErrorsTolerance::All, Some(place)) => {
                format!("messages that cannot be copied go to {}/{}", place.instance, place.topic)
            }
        },
    ));
    if let Some(RetryPolicy { strategy, maximum_attempts, maximum_age_seconds }) = run.retry {
        let most = maximum_attempts.map(|times| format!(", at most {}", counted(u64::from(times), "time")));
        let longest = maximum_age_seconds.map(|seconds| format!(", for at most {seconds} s"));
        rows.push(("retry", [word(&strategy), most.unwrap_or_default(), longest.unwrap_or_default()].concat()));
    }
    if let Some(window) = run.batch_window {
        let messages = counted(u64::from(window.messages), "message");
        rows.push(("batches", format!("{messages}, or what came within {} s", window.seconds)));
    }
    let limits = [
        run.throttle.messages_per_second.map(|count| format!("{} messages/s", grouped(u64::from(count)))),
        run.throttle.bytes_per_second.map(|count| format!("{}/s", bytes(count))),
        run.maximum_tasks.map(|tasks| format!("{} at a time", counted(u64::from(tasks), "queue"))),
    ];
    let limits: Vec<String> = limits.into_iter().flatten().collect();
    if !limits.is_empty() {
        rows.push(("at most", limits.join(", ")));
    }
    rows
}
