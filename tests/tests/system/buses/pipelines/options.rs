//! The fields of Alibaba Cloud's SDK: each has an entry in the table, reads back, and does what that says.

use causeway_tests::events::wait_count;
use causeway_tests::java::{self, Outgoing};
use causeway_tests::python;
use causeway_tests::servers::Kafka;
use causeway_tests::shop::{Shop, accepting};
use causeway_tests::web::{Response, Web};
use serde_json::{Value, json};

use super::message;
use crate::buses::sdks::access_key;
use crate::buses::terraform::Provider;

pub(super) fn of_the_sdk(shop: &Shop, kafka: &Kafka) {
    let ([id, secret], web, address) = (access_key(shop, "fields"), accepting(), kafka.0.tls_address());
    let (hook, url) = (web.address(), web.url("/"));
    shop.shell(&format!(
        r#"causeway target allow {hook}; causeway destination create partner --url {url}
        causeway bus create fields --instance qingdao
        echo "$PASSWORD" | causeway connection create amqp --type rabbitmq --set address={hook} --set username=a \
            --stdin password"#
    ));
    let authority = kafka.0.tls.authority.display().to_string();
    python::run("sdk_fields.py", &[shop.node.address(), &id, &secret, &url, &address, &authority]);
    let sdk = Provider::new(shop, "options");
    from_rocketmq(shop, &sdk, &web);
    from_kafka(shop, &sdk, kafka);
    retries(shop, &sdk);
}

fn constant(value: &str) -> Value {
    json!({ "Form": "CONSTANT", "Value": value })
}

fn path(path: &str) -> Value {
    json!({ "Form": "JSONPATH", "Value": path })
}

fn https(web: &Web) -> Value {
    json!({ "SinkHttpsParameters": { "URL": constant(&web.url("/")), "Body": path("$.data.body") } })
}

fn start(sdk: &Provider<'_>, request: &Value) {
    sdk.call("CreateEventStreaming", request);
    sdk.call("StartEventStreaming", &json!({ "EventStreamingName": request["EventStreamingName"] }));
}

fn from_rocketmq(shop: &Shop, sdk: &Provider<'_>, web: &Web) {
    let numbered =
        |number: usize| Outgoing { properties: vec![("n".to_owned(), number.to_string())], ..message(number) };
    let send = |numbers: &[usize]| {
        java::send(&shop.cluster.access(), "grouped", &Vec::from_iter(numbers.iter().copied().map(numbered)));
    };
    shop.cluster.admin().create_topic("grouped", 1);
    send(&[0, 1, 2, 3, 4]);
    shop.cluster.group_offsets_of(0).commit("GID_before", "grouped", 0, 2);
    let region = shop.node.get("/v1/instances/qingdao")["region"].take();
    let source = json!({ "InstanceId": "qingdao", "Topic": "grouped", "GroupID": "GID_before", "FilterSql": "n <> 3" });
    let mut request = json!({
        "EventStreamingName": "grouped", "Source": { "SourceRocketMQParameters": source }, "Sink": https(web),
        "FilterPattern": { "aliyunregionid": [region], "data": { "body": [{ "anything-but": "5" }] } },
    });
    start(sdk, &request);
    send(&[5]);
    wait_count(&shop.node, "grouped", "filtered", 2);

    request["FilterPattern"] = json!("");
    request["Source"]["SourceRocketMQParameters"]["Offset"] = json!("CONSUME_FROM_FIRST_OFFSET");
    sdk.call("UpdateEventStreaming", &request);
    shop.wait_delivered("grouped", 7);
    // Neither no offset nor the same one again changes anything.
    for offset in ["", "CONSUME_FROM_FIRST_OFFSET"] {
        request["Source"]["SourceRocketMQParameters"]["Offset"] = json!(offset);
        sdk.call("UpdateEventStreaming", &request);
    }
    send(&[6]);
    shop.wait_delivered("grouped", 8);
    assert_eq!(String::from_iter(web.requests().iter().map(|request| request.text())), "24012456");
}

fn from_kafka(shop: &Shop, sdk: &Provider<'_>, kafka: &Kafka) {
    for topic in ["routed", "red", "green"] {
        kafka.run("place", &[topic, "1", "1"]);
    }
    let large = format!(r#"{{"to":"green","text":"{}"}}"#, "x".repeat(900_000));
    let values = [r#"{"to":"red"}"#, r#"{"to":"green"}"#, "no JSON", r#"{"to":"__consumer_offsets"}"#, "{}", &large];
    kafka.produce("routed", "gzip", &values.map(|value| ("key", value)));
    kafka.run("commit", &["routed", "before", "1"]);
    // Only compression gets the large record below this limit.
    kafka.run("limit", &["green"]);
    let source = json!({ "InstanceId": "kafka", "Topic": "routed", "ConsumerGroup": "before", "ValueDataType": "Json", "RegionId": "cn-qingdao" });
    let sink = json!({
        "InstanceId": constant("kafka"), "Topic": constant("red"), "DynamicTopic": path("$.data.value.to"),
        "Value": path("$.data.value"), "CompressionType": "zstd",
    });
    let request = json!({
        "EventStreamingName": "routed", "FilterPattern": { "aliyunregionid": ["cn-qingdao"] },
        "Source": { "SourceKafkaParameters": source }, "Sink": { "SinkKafkaParameters": sink },
    });
    start(sdk, &request);
    assert_eq!(shop.wait_delivered("routed", 3)["dropped"], 2);
    let found = |topic| Vec::from_iter(kafka.read(topic).into_iter().map(|record| record.value));
    assert!(found("red") == ["{}"] && found("green") == [values[1], values[5]]);
    let said = shop.shell("causeway event-stream update routed --path 'key=$.data.body' --dry-run");
    assert!(said.contains("data.body: no record has this") && said.contains("selects 5 of 6"), "{said}");
    shop.shell("causeway event-stream delete routed");
}

fn retries(shop: &Shop, sdk: &Provider<'_>) {
    let web = Web::start(|_| Response::new(500, ""));
    shop.shell(&format!("causeway target allow {}", web.address()));
    shop.cluster.admin().create_topic("retried", 1);
    let run = json!({
        "RetryStrategy": { "PushRetryStrategy": "EXPONENTIAL_DECAY_RETRY", "MaximumRetryAttempts": 1 },
        "DeadLetterQueue": { "Arn": "acs:mq:::/instances/qingdao/topics/given-up" },
    });
    let source = json!({ "SourceRocketMQParameters": { "InstanceId": "qingdao", "Topic": "retried" } });
    start(sdk, &json!({ "EventStreamingName": "retried", "Source": source, "Sink": https(&web), "RunOptions": run }));
    java::send(&shop.cluster.access(), "retried", &[message("once more")]);
    wait_count(&shop.node, "retried", "dead_letters", 1);
    assert_eq!(web.requests().len(), 2);
}
