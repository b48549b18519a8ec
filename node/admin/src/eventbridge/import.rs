//! Converts event streamings into streams.
//!
//! Settings without an equivalent in EventBridge stay unchanged when a stream created through another interface is
//! changed through this one. Parameters without an equivalent in a stream are stored beside it ([`Kept`]), so that they
//! are returned later.

use causeway_api::stream::{CreateStream, PlaceSettings};
pub(super) use causeway_bus::warnings::ANNOTATION;
use causeway_core::delivery::{BatchWindow, ErrorsTolerance, RetryPolicy, RetryStrategy};
use causeway_core::name::Name;
use causeway_core::rules::{BodyFormat, TransformRules};
use causeway_core::topic::StartPosition;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::eventbridge::fault::Fault;
use crate::eventbridge::instances::topic;
use crate::eventbridge::model::{Form, RunOptions, Sink, SinkRocketmq, Source, SourceRocketmq};
use crate::eventbridge::parameters::Parameters;

/// Number of messages in a batch window if only its time is given: the maximum.
const MOST_GATHERED: u32 = 10_000;

/// Time of a batch window if only its number of messages is given, in seconds.
const USUAL_WAIT: u32 = 3;

/// Parsed request for creating or changing a stream.
#[derive(Debug)]
pub(super) struct Described {
    pub(super) description: Option<String>,
    /// `{}` means no pattern.
    pub(super) pattern: Option<String>,
    pub(super) source: SourceRocketmq,
    pub(super) sink: SinkRocketmq,
    pub(super) run: Option<RunOptions>,
}

/// Parameters without an equivalent in a stream.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Kept {
    pub(super) source: SourceRocketmq,
    pub(super) sink: SinkRocketmq,
    pub(super) business_option: Option<Value>,
}

impl Kept {
    /// Reads the annotation of a stream.
    pub(super) fn read(annotation: Option<&String>) -> Self {
        annotation.and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default()
    }

    /// Encodes the annotation.
    pub(super) fn to_annotation(&self) -> String {
        let value = serde_json::to_value(self).unwrap_or_default();
        super::model::without_nulls(value).to_string()
    }
}

impl Described {
    /// Parses the parameters of a creation or a change.
    ///
    /// # Errors
    /// The first [`Fault`].
    pub(super) fn read(parameters: &Parameters) -> Result<Self, Fault> {
        expect_no_functions(parameters)?;
        let source: Source = parameters.object("Source")?.ok_or_else(|| Fault::missing("Source"))?;
        let sink: Sink = parameters.object("Sink")?.ok_or_else(|| Fault::missing("Sink"))?;
        Ok(Self {
            description: parameters.new_text("Description").map(str::to_owned),
            pattern: parameters.new_text("FilterPattern").map(str::to_owned),
            source: source.rocketmq,
            sink: sink.rocketmq,
            run: parameters.object("RunOptions")?,
        })
    }

    /// Applies the request to the settings of a stream.
    ///
    /// # Errors
    /// The first [`Fault`].
    pub(super) fn put_into(&self, stream: &mut CreateStream) -> Result<(), Fault> {
        let Self { description, pattern, source, sink, run } = self;
        if let Some(description) = description {
            stream.about.description.clone_from(description);
        }
        if let Some(pattern) = pattern {
            stream.source.filter.pattern =
                Some(pattern.clone()).filter(|pattern| !["", "{}"].contains(&pattern.trim()));
        }
        stream.source.topic = source.topic.clone().ok_or_else(|| Fault::missing("Source.Topic"))?;
        stream.target.topic = topic(sink)?.ok_or_else(|| Fault::missing("Sink.Topic"))?;
        (stream.source.filter.tag, stream.source.filter.sql) = filter(source)?;
        if let Some(start) = start(source)? {
            stream.source.start = start;
        }
        stream.source.consumer_group = source.group_id.clone().filter(|group| !group.trim().is_empty());
        if let Some(format) = &source.body_data_type {
            stream.source.body_format = body_format(format)?;
        }
        let rule = |form: &Option<Form>| form.clone().map(Into::into);
        stream.transform = TransformRules {
            body: rule(&sink.body),
            properties: rule(&sink.properties),
            keys: rule(&sink.keys),
            tags: rule(&sink.tags),
            sharding_key: rule(&sink.sharding_key),
        };
        let order = sink.delivery_order_type.as_ref().and_then(|form| form.value.as_deref());
        if order.is_some_and(|order| !["Concurrently", "Orderly"].contains(&order)) {
            let member = "Sink.SinkRocketMQParameters.DeliveryOrderType";
            return Err(Fault::invalid(member, "write Concurrently or Orderly"));
        }
        if let Some(run) = run {
            put_run_options(run, stream)?;
        }
        let kept = self.kept(Kept::read(stream.about.annotations.get(ANNOTATION)));
        stream.about.annotations.insert(ANNOTATION.to_owned(), kept.to_annotation());
        Ok(())
    }

    fn kept(&self, before: Kept) -> Kept {
        let (source, sink) = (self.source.clone(), self.sink.clone());
        Kept {
            source: SourceRocketmq {
                region_id: source.region_id,
                instance_type: source.instance_type,
                instance_network: source.instance_network,
                instance_vpc_id: source.instance_vpc_id,
                instance_v_switch_ids: source.instance_v_switch_ids,
                instance_security_group_id: source.instance_security_group_id,
                auth_type: source.auth_type,
                network: source.network,
                vpc_id: source.vpc_id,
                v_switch_ids: source.v_switch_ids,
                security_group_id: source.security_group_id,
                ..SourceRocketmq::default()
            },
            sink: SinkRocketmq {
                instance_type: sink.instance_type,
                network: sink.network,
                vpc_id: sink.vpc_id,
                v_switch_ids: sink.v_switch_ids,
                security_group_id: sink.security_group_id,
                delivery_order_type: sink.delivery_order_type,
                ..SinkRocketmq::default()
            },
            business_option: match &self.run {
                Some(run) => run.business_option.clone(),
                None => before.business_option,
            },
        }
    }
}

/// Refuses the parameters that need services of the cloud.
pub(super) fn expect_no_functions(parameters: &Parameters) -> Result<(), Fault> {
    let transforms: Option<Vec<Value>> = parameters.object("Transforms")?;
    if transforms.is_some_and(|transforms| !transforms.is_empty()) {
        let why = "functions outside are not called; say with Form, Value and Template of the sink what changes";
        return Err(Fault::invalid("Transforms", why));
    }
    if parameters.text("Metadata").is_some_and(|text| text.trim() != "{}") {
        return Err(Fault::invalid("Metadata", "say with Source where events come from"));
    }
    Ok(())
}

/// The tags and the SQL condition. `FilterType` selects one of them; without it both apply.
pub(super) fn filter(source: &SourceRocketmq) -> Result<(String, Option<String>), Fault> {
    let given = |text: &Option<String>| text.clone().filter(|text| !text.trim().is_empty());
    let (tag, sql) = (given(&source.tag), given(&source.filter_sql));
    let kind = word(&given(&source.filter_type).unwrap_or_default());
    let (tag, sql) = match kind.as_str() {
        "" => (tag, sql),
        "TAG" => (tag, None),
        "SQL" | "SQL92" => (None, sql),
        _ => return Err(Fault::invalid("Source.SourceRocketMQParameters.FilterType", "write Tag or SQL")),
    };
    Ok((tag.unwrap_or_else(|| "*".to_owned()), sql))
}

/// Normalises a constant, because documentation and samples write them in any case, with and without separators.
pub(super) fn word(text: &str) -> String {
    text.replace(['_', '-', ' '], "").to_ascii_uppercase()
}

/// Start position. None if not given.
pub(super) fn start(source: &SourceRocketmq) -> Result<Option<StartPosition>, Fault> {
    let fault = |why: &str| Fault::invalid("Source.SourceRocketMQParameters.Offset", why);
    let Some(offset) = source.offset.as_deref().filter(|offset| !offset.trim().is_empty()) else { return Ok(None) };
    if let Some(offset) = offset.strip_prefix(OFFSET) {
        return offset.parse().map(StartPosition::Offset).map(Some).map_err(|_| fault("the offset is no number"));
    }
    match word(offset).as_str() {
        "CONSUMEFROMLASTOFFSET" => Ok(Some(StartPosition::Latest)),
        "CONSUMEFROMFIRSTOFFSET" => Ok(Some(StartPosition::Earliest)),
        "CONSUMEFROMTIMESTAMP" => {
            let at =
                source.timestamp.ok_or_else(|| fault("CONSUME_FROM_TIMESTAMP needs a Timestamp in milliseconds"))?;
            Ok(Some(StartPosition::Timestamp(at)))
        }
        _ => Err(fault("write CONSUME_FROM_LAST_OFFSET, CONSUME_FROM_FIRST_OFFSET or CONSUME_FROM_TIMESTAMP")),
    }
}

/// Prefix of a start position at an offset, which EventBridge does not support.
const OFFSET: &str = "offset:";

/// Start position in EventBridge's format: offset and timestamp.
pub(super) fn start_words(start: StartPosition) -> (String, Option<i64>) {
    match start {
        StartPosition::Latest => ("CONSUME_FROM_LAST_OFFSET".to_owned(), None),
        StartPosition::Earliest => ("CONSUME_FROM_FIRST_OFFSET".to_owned(), None),
        StartPosition::Timestamp(at) => ("CONSUME_FROM_TIMESTAMP".to_owned(), Some(at)),
        StartPosition::Offset(offset) => (format!("{OFFSET}{offset}"), None),
    }
}

pub(super) fn body_format(text: &str) -> Result<BodyFormat, Fault> {
    format_in("Source.SourceRocketMQParameters.BodyDataType", text)
}

pub(super) fn format_in(member: &str, text: &str) -> Result<BodyFormat, Fault> {
    match text.to_ascii_uppercase().as_str() {
        "" | "TEXT" => Ok(BodyFormat::Text),
        "JSON" => Ok(BodyFormat::Json),
        "BINARY" => Ok(BodyFormat::Binary),
        _ => Err(Fault::invalid(member, "write Text, JSON or Binary")),
    }
}

/// Applies the run options as a whole: missing ones get EventBridge's defaults.
fn put_run_options(run: &RunOptions, stream: &mut CreateStream) -> Result<(), Fault> {
    let settings = &mut stream.run;
    settings.maximum_tasks = run.maximum_tasks.filter(|tasks| *tasks > 0);
    settings.errors_tolerance = match run.errors_tolerance.as_deref().unwrap_or_default().to_ascii_uppercase().as_str()
    {
        "" | "ALL" => ErrorsTolerance::All,
        "NONE" => ErrorsTolerance::None,
        _ => return Err(Fault::invalid("RunOptions.ErrorsTolerance", "write ALL or NONE")),
    };
    let retry = run.retry_strategy.clone().unwrap_or_default();
    let strategy = match word(retry.push_retry_strategy.as_deref().unwrap_or_default()).as_str() {
        "" | "BACKOFFRETRY" => RetryStrategy::BackoffRetry,
        "EXPONENTIALDECAYRETRY" => RetryStrategy::ExponentialDecayRetry,
        _ => {
            let member = "RunOptions.RetryStrategy.PushRetryStrategy";
            return Err(Fault::invalid(member, "write BACKOFF_RETRY or EXPONENTIAL_DECAY_RETRY"));
        }
    };
    let (maximum_attempts, maximum_age_seconds) = (retry.maximum_retry_attempts, retry.maximum_event_age_in_seconds);
    settings.retry = Some(RetryPolicy { strategy, maximum_attempts, maximum_age_seconds });
    settings.dead_letters = match &run.dead_letter_queue {
        Some(queue) => queue.arn.as_deref().filter(|arn| !arn.is_empty()).map(place).transpose()?,
        None => None,
    };
    let window = run.batch_window.clone().unwrap_or_default();
    settings.batch_window = match (window.count_based_window, window.time_based_window) {
        (None, None) | (_, Some(0)) => None,
        (messages, seconds) => {
            Some(BatchWindow { messages: messages.unwrap_or(MOST_GATHERED), seconds: seconds.unwrap_or(USUAL_WAIT) })
        }
    };
    settings.throttle.messages_per_second = run.throttling.filter(|limit| *limit > 0);
    Ok(())
}

/// Parses the topic in `acs:mq:REGION:ACCOUNT:/instances/INSTANCE/topics/TOPIC`.
pub(super) fn place(arn: &str) -> Result<PlaceSettings, Fault> {
    let named = || {
        let (instance, topic) = arn.split_once("/instances/")?.1.split_once('/')?;
        let topic = topic.strip_prefix("topics/").or_else(|| topic.strip_prefix("topic/"))?;
        Some(PlaceSettings { instance: instance.to_owned(), topic: topic.to_owned() })
    };
    let why = "a topic of a registered instance is written as acs:mq:::/instances/INSTANCE/topics/TOPIC";
    named().ok_or_else(|| Fault::invalid("Arn", why))
}

/// Formats a topic as parsed by [`place`].
pub(super) fn arn(region: &Name, place: &PlaceSettings) -> String {
    format!("acs:mq:{region}::/instances/{}/topics/{}", place.instance, place.topic)
}

#[cfg(test)]
#[path = "import_tests.rs"]
mod tests;
