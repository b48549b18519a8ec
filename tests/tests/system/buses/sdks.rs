//! Alibaba Cloud's own SDKs for Python: the one that manages buses, and the older one that puts events.

use std::collections::BTreeMap;

use causeway_tests::events::stored;
use causeway_tests::orders::{Order, messages};
use causeway_tests::servers::Kafka;
use causeway_tests::shop::{EVENT_STREAMS, Shop, accepting, ids};
use causeway_tests::{java, python};
use serde_json::{Value, json};

const OLDER_SDK: &str = include_str!("../../../python/older_sdk.txt");

/// Id and secret of an access key of a new operator.
pub(crate) fn access_key(shop: &Shop, user: &str) -> [String; 2] {
    shop.shell(&format!("causeway user create {user} --role operator"));
    let key: Value = serde_json::from_str(&shop.shell(&format!("causeway user key create {user} -o json"))).unwrap();
    ["access_key_id", "access_key_secret"].map(|name| key[name].as_str().unwrap().to_owned())
}

pub(crate) fn python(shop: &mut Shop) {
    let ([id, secret], web, older) = (access_key(shop, "sdk"), accepting(), accepting());
    shop.shell(&format!("causeway target allow {} {}", web.address(), older.address()));
    let run = |part| -> BTreeMap<String, Value> {
        python::run("event_buses.py", &[shop.node.address(), &id, &secret, part, &web.url("/")]).into_iter().collect()
    };
    let steps = run("create");
    assert!(steps["bus"]["EventBusARN"].as_str().unwrap().ends_with(":eventbus/sdk"));
    let codes = [
        "EventBusAlreadyExist",
        "EventBusNotExist",
        "EventBusRuleNotEmptyForDelete",
        "EventRuleFilterPatternSchemaError",
        "EventRuleTargetIdDuplicate",
        "EventTargetClassNotExist",
        "EventTargetMissingAttribute",
        "EventRuleNotExisted",
        "NextTokenInvalid",
    ];
    assert_eq!(steps["codes"], json!(codes));

    java::send(&shop.cluster.access(), "orders", &messages(0..12));
    let mut paid: Vec<String> = [0, 3, 6, 9].map(|number| Order(number).body()).into();
    paid.sort();
    shop.wait_delivered("copy", 4);
    let at_the_hook = web.wait(4).iter().map(|request| request.text().to_owned()).collect::<Vec<_>>();
    let in_the_topic = stored(&shop.cluster, "from-the-sdk").iter().map(|message| message.text().to_owned()).collect();
    for mut bodies in [at_the_hook, in_the_topic] {
        bodies.sort();
        assert_eq!(bodies, paid);
    }

    let push = json!(["PushEvent", "both", "[200]"]);
    let expected = json!({
        "put": 0,
        "traces": [["PutEvent", null, ""], ["FilterEvent", "both", ""], push, push],
        "event": { "body": { "order": 1000 } },
        "serial": "18446744073709551617",
        "by id": "test",
        "listed": [5, 5],
        "source": ["sdk.orders", "GID_a"],
        "rule": ["DISABLE", ["copy", "third"], 2],
        "buses": ["default", "sdk"],
    });
    assert_eq!(json!(run("look")), expected);

    let steps =
        python::run_with(OLDER_SDK, "older_sdk.py", &[shop.node.address(), &id, &secret, "sdk", &older.url("/")]);
    let expected = json!({
        "rule": [true, ["1"]],
        "put": [1, [["other", null], ["usual", null], ["no type", "EventTypeInvalid"], ["json", null]]],
        "no bus": "EventBusNotExist",
        "two buses": "PutEventsRequestMoreThanOneEventBus",
        "wrong secret": "SignatureDoesNotMatch",
    });
    assert_eq!(json!(steps.into_iter().collect::<BTreeMap<_, _>>()), expected);
    assert_eq!(ids(&older, 2), ["usual", "json"]);
    assert!(older.requests().iter().all(|request| request.json()["data"] == json!({ "x": "1", "city": "呼和浩特" })));
}

/// The whole life of event streamings: RocketMQ to Kafka and to HTTP, and that Kafka topic back to RocketMQ.
pub(crate) fn event_streams(shop: &Shop, kafka: &Kafka) {
    let ([id, secret], web, address) = (access_key(shop, "streamer"), accepting(), kafka.0.address());
    shop.cluster.admin().create_topic("payments", 2);
    shop.shell(&format!(
        "causeway target allow {}; causeway destination create partner --url {}",
        web.address(),
        web.url("/")
    ));
    shop.follow(EVENT_STREAMS, "--type kafka", &[("kafka.example.com:9092", &address)]);
    let run =
        |part| python::run("event_streams.py", &[shop.node.address(), &id, &secret, part, &web.url("/"), &address]);
    let send = |numbers| java::send(&shop.cluster.access(), "payments", &messages(numbers));
    let delivered = |count| ["to-kafka", "to-http", "from-kafka"].map(|name| shop.wait_delivered(name, count));
    run("start");
    send(0..6);
    delivered(6);
    run("pause");
    send(6..12);
    assert_eq!(web.requests().len(), 6);
    run("update");
    delivered(8);
    shop.wait_delivered("payments", 12);
    run("delete");
    shop.shell("causeway event-stream delete payments; causeway destination delete partner");

    let mut expected: Vec<String> = (0..7).chain([9]).map(|number| Order(number).body()).collect();
    expected.sort();
    let at_the_hook: Vec<String> = web.requests().iter().map(|request| request.text().to_owned()).collect();
    let in_kafka = kafka.read("streamed").into_iter().map(|record| record.value).collect();
    let back = stored(&shop.cluster, "from-kafka").iter().map(|message| message.text().to_owned()).collect();
    for mut bodies in [at_the_hook, in_kafka, back] {
        bodies.sort();
        assert_eq!(bodies, expected);
    }
    assert!(!shop.shell("causeway connection list").contains("from-kafka.source"));
}
