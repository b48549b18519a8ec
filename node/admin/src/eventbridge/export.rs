//! Converts streams into event streamings, including streams created through other interfaces.

use causeway_api::instance_kind::InstanceKind;
use causeway_api::status::StreamFigures;
use causeway_api::stream::CreateStream;
use causeway_core::delivery::{ErrorsTolerance, RetryPolicy, RetryStrategy};
use causeway_core::error_code::ErrorCode;
use causeway_core::instance::Instance;
use causeway_core::rules::BodyFormat;
use causeway_core::run_state::{Condition, RunState};
use causeway_core::state::State;
use causeway_core::stream::{DesiredState, Stream};
use causeway_replication::namespace;
use serde_json::{Value, json};

use crate::eventbridge::import::{ANNOTATION, Kept, arn, start_words};
use crate::eventbridge::instances::{MASK, endpoint};
use crate::eventbridge::model::{
    BatchWindow, DeadLetterQueue, Form, RunOptions, Sink, SinkRocketmq, Source, SourceRocketmq, without_nulls,
};

/// JSON of a stream in EventBridge's format.
pub(super) fn shown(view: &State, stream: &Stream, condition: &Condition) -> Value {
    let request = CreateStream::from(&stream.spec);
    let kept = Kept::read(stream.spec.about.annotations.get(ANNOTATION));
    let instance = |name| view.instances.get(name);
    let (from, to) = (instance(&stream.spec.source.instance), instance(&stream.spec.target.instance));
    let run = run_options(view, &request, kept.business_option);
    // A partition commits its first checkpoint when it starts, so a checkpoint means that the stream has run.
    let has_run = view.partitions_of(stream.id).any(|(_, partition)| partition.checkpoint.is_some());
    let value = json!({
        "EventStreamingName": stream.spec.name,
        "Description": request.about.description,
        "FilterPattern": request.source.filter.pattern.as_deref().unwrap_or("{}"),
        "Source": Source { rocketmq: source(&request, from, kept.source) },
        "Sink": Sink { rocketmq: sink(&request, to, kept.sink) },
        "RunOptions": run,
        "Transforms": [],
        "Status": status(stream.desired, condition, has_run),
    });
    without_nulls(value)
}

fn source(request: &CreateStream, instance: Option<&Instance>, kept: SourceRocketmq) -> SourceRocketmq {
    let from = &request.source;
    let (offset, timestamp) = start_words(from.start);
    let mask = instance.is_some_and(|instance| instance.spec.credentials.is_some()).then(|| MASK.to_owned());
    let has_tags = from.filter.tag != "*";
    let named = |name: &str| named(instance, name);
    SourceRocketmq {
        region_id: kept.region_id.or_else(|| instance.map(|instance| instance.spec.region.to_string())),
        instance_id: Some(from.instance.clone()),
        instance_type: kept.instance_type.or_else(|| Some(kind(instance).to_owned())),
        instance_endpoint: instance.map(endpoint),
        instance_username: mask.clone(),
        instance_password: mask,
        topic: Some(named(&from.topic)),
        filter_type: match (has_tags, &from.filter.sql) {
            (true, Some(_)) => None,
            (_, None) => Some("Tag".to_owned()),
            (false, Some(_)) => Some("SQL".to_owned()),
        },
        tag: Some(from.filter.tag.clone()),
        filter_sql: from.filter.sql.clone(),
        offset: Some(offset),
        timestamp,
        body_data_type: Some(body_format(from.body_format).to_owned()),
        group_id: from.consumer_group.as_deref().map(named),
        ..kept
    }
}

fn sink(request: &CreateStream, instance: Option<&Instance>, kept: SinkRocketmq) -> SinkRocketmq {
    let (to, rules) = (&request.target, request.transform.clone());
    let mask = instance.is_some_and(|instance| instance.spec.credentials.is_some()).then(|| Form::constant(MASK));
    SinkRocketmq {
        instance_type: kept.instance_type.or_else(|| Some(Form::constant(kind(instance)))),
        instance_id: Some(Form::constant(&to.instance)),
        instance_endpoint: instance.map(endpoint).map(Form::constant),
        instance_username: mask.clone(),
        instance_password: mask,
        topic: Some(Form::constant(named(instance, &to.topic))),
        body: rules.body.map(Into::into),
        properties: rules.properties.map(Into::into),
        keys: rules.keys.map(Into::into),
        tags: rules.tags.map(Into::into),
        sharding_key: rules.sharding_key.map(Into::into),
        ..kept
    }
}

fn kind(instance: Option<&Instance>) -> &'static str {
    instance.map_or(InstanceKind::SelfBuilt, |instance| InstanceKind::of(&instance.spec)).as_eventbridge()
}

/// Name of a topic or group as written by users, without namespace.
fn named(instance: Option<&Instance>, name: &str) -> String {
    instance.map_or_else(|| name.to_owned(), |instance| namespace::bare(&instance.spec, name))
}

fn body_format(format: BodyFormat) -> &'static str {
    match format {
        BodyFormat::Text => "Text",
        BodyFormat::Json => "JSON",
        BodyFormat::Binary => "Binary",
    }
}

fn run_options(view: &State, request: &CreateStream, business_option: Option<Value>) -> RunOptions {
    let run = &request.run;
    let retry = |RetryPolicy { strategy, maximum_attempts, maximum_age_seconds }| super::model::RetryStrategy {
        push_retry_strategy: Some(match strategy {
            RetryStrategy::BackoffRetry => "BACKOFF_RETRY".to_owned(),
            RetryStrategy::ExponentialDecayRetry => "EXPONENTIAL_DECAY_RETRY".to_owned(),
        }),
        maximum_event_age_in_seconds: maximum_age_seconds,
        maximum_retry_attempts: maximum_attempts,
    };
    let letters = run.dead_letters.as_ref().and_then(|place| {
        let instance = view.instances.values().find(|instance| instance.spec.name.as_str() == place.instance)?;
        Some(DeadLetterQueue { arn: Some(arn(&instance.spec.region, place)), ..DeadLetterQueue::default() })
    });
    RunOptions {
        maximum_tasks: Some(run.maximum_tasks.unwrap_or(0)),
        errors_tolerance: Some(match run.errors_tolerance {
            ErrorsTolerance::None => "NONE".to_owned(),
            ErrorsTolerance::All => "ALL".to_owned(),
        }),
        retry_strategy: run.retry.map(retry),
        dead_letter_queue: letters,
        batch_window: run.batch_window.map(|window| BatchWindow {
            count_based_window: Some(window.messages),
            time_based_window: Some(window.seconds),
        }),
        business_option,
        throttling: run.throttle.messages_per_second,
    }
}

/// Converts the state of a stream into one of the six states known to clients.
///
/// | stream | state |
/// |---|---|
/// | never started | `READY` |
/// | paused or pausing | `PAUSED` |
/// | copying | `RUNNING` |
/// | stopped by a fault | `RUNNING_FAILED` |
/// | blocked until a user fixes the cause | `RUNNING_FAILED`, or `STARTING_FAILED` before it first ran |
/// | blocked by a temporary failure | `RUNNING`, or `STARTING` before it first ran |
/// | anything else | `STARTING` |
fn status(desired: DesiredState, condition: &Condition, has_run: bool) -> &'static str {
    match condition.state {
        RunState::Paused | RunState::Pausing => "PAUSED",
        RunState::Running | RunState::CatchingUp => "RUNNING",
        RunState::Faulted => "RUNNING_FAILED",
        RunState::Ready if desired == DesiredState::Ready => "READY",
        RunState::Blocked if needs_somebody(condition.code) && has_run => "RUNNING_FAILED",
        RunState::Blocked if needs_somebody(condition.code) => "STARTING_FAILED",
        RunState::Blocked if has_run => "RUNNING",
        RunState::Ready | RunState::Starting | RunState::Blocked | RunState::Deleting => "STARTING",
    }
}

/// True if the cause of a blocked stream lasts until a user fixes it.
pub(super) fn needs_somebody(code: Option<ErrorCode>) -> bool {
    use ErrorCode as Code;
    let ends_by_itself = [Code::Unreachable, Code::Busy, Code::TimedOut, Code::Unavailable, Code::NetworkLimited];
    code.is_some_and(|code| !ends_by_itself.contains(&code))
}

/// Metrics of a stream: delay of the target in milliseconds, number of messages not copied yet, and messages per
/// second.
pub(super) fn details(condition: &Condition, figures: &StreamFigures) -> Value {
    let milliseconds = figures.lag_seconds.map(|seconds| (seconds * 1_000.0).round());
    // The other counter begins at 0 with each process, and keeps those that were replayed.
    let dead_letters = figures.open_dead_letters.unwrap_or(figures.dead_letter_messages);
    without_nulls(json!({
        "DelayTime": milliseconds.map(whole),
        "DiffOffset": figures.lag_messages,
        "TPS": figures.copied_messages_per_second,
        "Extensions": {
            "State": condition.state,
            "Reason": condition.why,
            "Code": condition.code,
            "DeadLetters": Some(dead_letters).filter(|count| *count > 0),
            "Parked": Some(figures.parked_messages).filter(|count| *count > 0),
        },
    }))
}

/// Number without a decimal point, because clients parse it as an integer.
fn whole(number: f64) -> Value {
    serde_json::from_str(&format!("{:.0}", number.max(0.0))).unwrap_or(Value::Null)
}

#[cfg(test)]
mod tests {
    use causeway_core::ids::Timestamp;

    use super::*;
    use crate::tests::{orders, two_streams};

    fn condition(state: RunState, code: Option<ErrorCode>) -> Condition {
        Condition { state, since: Timestamp(0), why: None, code }
    }

    #[test]
    fn only_six_words_are_ever_said() {
        let word = |state, code, has_run| status(DesiredState::Running, &condition(state, code), has_run);
        for (state, code, before, after) in [
            (RunState::Running, None, "RUNNING", "RUNNING"),
            (RunState::Pausing, None, "PAUSED", "PAUSED"),
            (RunState::Ready, None, "STARTING", "STARTING"),
            (RunState::Faulted, Some(ErrorCode::SourceGap), "RUNNING_FAILED", "RUNNING_FAILED"),
            (RunState::Blocked, Some(ErrorCode::InstanceDenied), "STARTING_FAILED", "RUNNING_FAILED"),
            (RunState::Blocked, Some(ErrorCode::Unreachable), "STARTING", "RUNNING"),
        ] {
            assert_eq!((word(state, code, false), word(state, code, true)), (before, after), "{state:?}");
        }
        assert_eq!(status(DesiredState::Ready, &condition(RunState::Ready, None), false), "READY");
    }

    #[test]
    fn a_stream_that_another_face_made_is_shown_whole() {
        let value = shown(&two_streams(), &orders(), &condition(RunState::Running, None));
        let source = &value["Source"]["SourceRocketMQParameters"];
        assert_eq!(
            (source["InstanceId"].as_str(), source["InstanceEndpoint"].as_str()),
            (Some("qingdao"), Some("127.0.0.1:1"))
        );
        assert_eq!((source["Topic"].as_str(), source["FilterType"].as_str()), (Some("orders"), Some("Tag")));
        assert_eq!(value["Sink"]["SinkRocketMQParameters"]["Topic"], json!({ "Form": "CONSTANT", "Value": "orders" }));
        assert_eq!(value["FilterPattern"], "{}");
        assert_eq!(value["RunOptions"], json!({ "ErrorsTolerance": "NONE", "MaximumTasks": 0 }));
        assert!(!value.to_string().contains("null"));
    }

    #[test]
    fn dead_letters_are_the_open_ones_also_after_a_restart_or_a_replay() {
        let shown = |open_dead_letters, dead_letter_messages| {
            let figures = StreamFigures { dead_letter_messages, open_dead_letters, ..StreamFigures::default() };
            details(&condition(RunState::Running, None), &figures)["Extensions"]["DeadLetters"].as_u64()
        };
        assert_eq!([shown(Some(3), 0), shown(Some(0), 3), shown(None, 2)], [Some(3), None, Some(2)]);
    }

    #[test]
    fn figures_are_numbers_or_left_out() {
        let figures = StreamFigures { lag_seconds: Some(1.5), lag_messages: Some(3), ..StreamFigures::default() };
        let value = details(&condition(RunState::Blocked, Some(ErrorCode::Busy)), &figures);
        assert_eq!(value["DelayTime"].as_i64(), Some(1500));
        assert_eq!((value["DiffOffset"].as_i64(), value.get("TPS")), (Some(3), None));
        assert_eq!(value["Extensions"], json!({ "State": "blocked", "Code": "CWY-0305" }));
        let value = details(&condition(RunState::Running, None), &StreamFigures { parked_messages: 2, ..figures });
        assert_eq!(value["Extensions"], json!({ "State": "running", "Parked": 2 }));
    }
}
