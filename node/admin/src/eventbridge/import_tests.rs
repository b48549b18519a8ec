use causeway_core::delivery::Throttle;
use serde_json::json;

use crate::eventbridge::import::*;

fn place_of(instance: &str) -> PlaceSettings {
    PlaceSettings { instance: instance.to_owned(), topic: String::new() }
}

fn fresh() -> CreateStream {
    CreateStream::between("s", place_of("qingdao"), place_of("hohhot"))
}

/// Converts a request with these members of source and sink, in addition to the topics, and these run options.
fn asked(source: &Value, sink: &Value, run: &Value) -> Result<CreateStream, Fault> {
    let with_topic = |members: &Value, topic: Value| {
        let mut members = members.as_object().unwrap().clone();
        members.entry("Topic").or_insert(topic);
        members
    };
    let source = json!({ "SourceRocketMQParameters": with_topic(source, json!("orders")) }).to_string();
    let sink = json!({ "SinkRocketMQParameters": with_topic(sink, json!({ "Value": "copies" })) }).to_string();
    let form = form_urlencoded::Serializer::new(String::new())
        .extend_pairs([
            ("Source", source),
            ("Sink", sink),
            ("RunOptions", run.to_string()),
            ("FilterPattern", "{}".to_owned()),
        ])
        .finish();
    let mut stream = fresh();
    Described::read(&Parameters::read("", form.as_bytes()))?.put_into(&mut stream)?;
    Ok(stream)
}

#[test]
fn the_request_of_the_sdk_becomes_a_stream() {
    let requests: Vec<Value> = serde_json::from_str(include_str!("testdata/requests.json")).unwrap();
    let form = requests[0]["body"].as_str().unwrap().replace("Transforms", "Other");
    let described = Described::read(&Parameters::read("", form.as_bytes())).unwrap();
    let mut stream = fresh();
    described.put_into(&mut stream).unwrap();
    assert_eq!((stream.source.topic.as_str(), stream.target.topic.as_str()), ("orders", "orders_copy"));
    assert_eq!((stream.source.filter.tag.as_str(), &stream.source.filter.sql), ("A||B", &None));
    assert!(stream.source.filter.pattern.as_deref().unwrap().contains("cn-"));
    assert_eq!(stream.source.start, StartPosition::Timestamp(1_670_656_652_009));
    assert_eq!(stream.transform.keys.as_ref().unwrap().form.as_deref(), Some("JSONPATH"));
    let retry = stream.run.retry.unwrap();
    assert_eq!((retry.maximum_attempts, retry.maximum_age_seconds), (Some(2), Some(512)));
    assert_eq!(stream.run.dead_letters, Some(PlaceSettings { instance: "x".to_owned(), topic: "dlq".to_owned() }));
    assert_eq!(stream.run.batch_window, Some(BatchWindow { messages: 100, seconds: 3 }));
    assert_eq!(stream.about.description, "copy orders ~*+/中");
    assert_eq!(stream.source.consumer_group.as_deref(), Some("GID_eb"));
    assert!(!stream.about.annotations[ANNOTATION].contains("\"sk\""), "a password is kept nowhere");
}

#[test]
fn what_is_left_out_has_the_defaults_of_eventbridge() {
    let stream = asked(&json!({}), &json!({}), &json!({})).unwrap();
    assert_eq!((stream.source.filter.tag.as_str(), &stream.source.filter.pattern), ("*", &None));
    assert_eq!(stream.source.start, StartPosition::Latest);
    assert_eq!(stream.run.errors_tolerance, ErrorsTolerance::All);
    assert_eq!(stream.run.retry.unwrap().strategy, RetryStrategy::BackoffRetry);
    assert_eq!((stream.run.batch_window, stream.run.throttle), (None, Throttle::default()));
}

#[test]
fn words_are_read_however_the_documentation_writes_them() {
    for (offset, expected) in [
        ("CONSUMEFROMFIRST_OFFSET", StartPosition::Earliest),
        ("consume_from_last_offset", StartPosition::Latest),
        ("offset:7", StartPosition::Offset(7)),
    ] {
        let stream = asked(&json!({ "Offset": offset, "BodyDataType": "Json" }), &json!({}), &json!({})).unwrap();
        assert_eq!((stream.source.start, stream.source.body_format), (expected, BodyFormat::Json));
        assert_eq!(
            start(&SourceRocketmq { offset: Some(start_words(expected).0), ..Default::default() }),
            Ok(Some(expected))
        );
    }
    let retry = json!({ "RetryStrategy": { "PushRetryStrategy": "EXPONENTIALDECAY_RETRY" }, "Throttling": "5" });
    let stream = asked(&json!({}), &json!({}), &retry).unwrap();
    assert_eq!(stream.run.retry.unwrap().strategy, RetryStrategy::ExponentialDecayRetry);
    assert_eq!(stream.run.throttle.messages_per_second, Some(5));
}

#[test]
fn the_filter_type_says_which_filter_counts() {
    let both = |kind: &str| {
        let source = json!({ "Tag": "a", "FilterSql": "b = 1", "FilterType": kind });
        let filter = asked(&source, &json!({}), &json!({})).unwrap().source.filter;
        (filter.tag, filter.sql.is_some())
    };
    let expected = [("a", true), ("a", false), ("*", true)].map(|(tag, sql)| (tag.to_owned(), sql));
    assert_eq!(["", "Tag", "SQL92"].map(both), expected);
}

#[test]
fn every_fault_names_its_member() {
    let nothing = json!({});
    for (source, sink, run, expected) in [
        (json!({ "Offset": "x" }), nothing.clone(), nothing.clone(), "Offset: write CONSUME_FROM"),
        (json!({ "Offset": "CONSUME_FROM_TIMESTAMP" }), nothing.clone(), nothing.clone(), "needs a Timestamp"),
        (json!({ "FilterType": "x" }), nothing.clone(), nothing.clone(), "FilterType: write Tag or SQL"),
        (json!({ "BodyDataType": "x" }), nothing.clone(), nothing.clone(), "BodyDataType: write Text"),
        (json!({ "Nonsense": "x" }), nothing.clone(), nothing.clone(), "unknown field `Nonsense`"),
        (
            nothing.clone(),
            json!({ "Topic": { "Form": "JSONPATH", "Value": "$" } }),
            nothing.clone(),
            "write Form CONSTANT",
        ),
        (nothing.clone(), json!({ "DeliveryOrderType": { "Value": "x" } }), nothing.clone(), "write Concurrently"),
        (nothing.clone(), nothing.clone(), json!({ "ErrorsTolerance": "SOME" }), "write ALL or NONE"),
        (nothing.clone(), nothing.clone(), json!({ "DeadLetterQueue": { "Arn": "x" } }), "is written as acs:mq:::"),
    ] {
        let fault = asked(&source, &sink, &run).unwrap_err();
        assert!(fault.message.contains(expected), "{fault:?}");
    }
    let read = |form: &str| Described::read(&Parameters::read("", form.as_bytes())).unwrap_err().message;
    assert!(read("Transforms=%5B%7B%7D%5D").contains("functions outside are not called"));
    assert!(read("Metadata=%7B%22a%22%3A1%7D").contains("say with Source"));
}

#[test]
fn a_change_leaves_what_eventbridge_has_no_word_for() {
    let mut stream = fresh();
    stream.run.throttle.bytes_per_second = Some(9);
    stream.source.filter.pattern = Some("{\"a\":[1]}".to_owned());
    stream.about.labels.insert("team".to_owned(), "a".to_owned());
    let sink = SinkRocketmq { topic: Some(Form::constant("t")), ..SinkRocketmq::default() };
    let source = SourceRocketmq { topic: Some("t".to_owned()), ..SourceRocketmq::default() };
    let described = Described { description: None, pattern: None, source, sink, run: Some(RunOptions::default()) };
    described.put_into(&mut stream).unwrap();
    assert_eq!(stream.run.throttle.bytes_per_second, Some(9));
    assert_eq!(stream.about.labels.len(), 1);
    assert!(stream.source.filter.pattern.is_some());
    Described { pattern: Some("{}".to_owned()), ..described }.put_into(&mut stream).unwrap();
    assert_eq!(stream.source.filter.pattern, None);
}

#[test]
fn a_topic_has_a_name_for_the_cloud() {
    let orders = PlaceSettings { instance: "hohhot".to_owned(), topic: "orders".to_owned() };
    let written = arn(&Name::new("north").unwrap(), &orders);
    assert_eq!((written.as_str(), place(&written)), ("acs:mq:north::/instances/hohhot/topics/orders", Ok(orders)));
}
