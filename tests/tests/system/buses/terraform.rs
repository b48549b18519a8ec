//! The requests of Terraform's provider `alicloud`, as it sends them: all parameters in the form body with `RegionId`
//! beside them, objects as JSON text, and the older signature. A plan has no difference if everything that was sent is
//! read back.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use causeway_tests::ports::Ports;
use causeway_tests::servers::PASSWORD;
use causeway_tests::shop::{Shop, accepting};
use hmac::{Hmac, KeyInit as _, Mac as _};
use serde_json::{Value, json};
use sha1::Sha1;

use super::sdks::access_key;

pub(super) struct Provider<'s> {
    shop: &'s Shop,
    key: [String; 2],
    nonce: AtomicU64,
}

/// Percent-encoding of RFC 3986.
fn encoded(text: &str) -> String {
    let text: String = form_urlencoded::byte_serialize(text.as_bytes()).collect();
    text.replace('+', "%20").replace('*', "%2A").replace("%7E", "~")
}

fn joined<'p>(pairs: impl IntoIterator<Item = (&'p String, &'p String)>) -> String {
    pairs.into_iter().map(|(name, value)| format!("{}={}", encoded(name), encoded(value))).collect::<Vec<_>>().join("&")
}

fn texts(object: &Value) -> BTreeMap<String, String> {
    let text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    object.as_object().unwrap().iter().map(|(name, value)| (name.clone(), text(value))).collect()
}

impl<'s> Provider<'s> {
    pub(super) fn new(shop: &'s Shop, user: &str) -> Self {
        Self { shop, key: access_key(shop, user), nonce: AtomicU64::new(0) }
    }

    fn send(&self, method: &str, action: &str, parameters: &Value) -> (u16, Value) {
        let mut query = texts(&json!({
            "Action": action, "Version": "2020-04-01", "Format": "json", "AccessKeyId": self.key[0],
            "Timestamp": self.shop.shell("date -u +%FT%TZ").trim(), "SignatureMethod": "HMAC-SHA1", "SignatureVersion": "1.0",
            "SignatureNonce": format!("{}-{}", self.key[0], self.nonce.fetch_add(1, Ordering::SeqCst)),
        }));
        let mut form = texts(parameters);
        form.insert("RegionId".to_owned(), "cn-qingdao".to_owned());
        if method == "GET" {
            query.append(&mut form);
        }
        let signed =
            format!("{method}&%2F&{}", encoded(&joined(query.iter().chain(&form).collect::<BTreeMap<_, _>>())));
        let mac = Hmac::<Sha1>::new_from_slice(format!("{}&", self.key[1]).as_bytes()).unwrap().chain_update(signed);
        query.insert("Signature".to_owned(), STANDARD.encode(mac.finalize().into_bytes()));
        let url = format!("http://{}/?{}", self.shop.node.address(), joined(&query));
        let agent = ureq::Agent::config_builder().http_status_as_error(false).build().new_agent();
        let answer = match method {
            "GET" => agent.get(url).call(),
            _ => agent.post(url).content_type("application/x-www-form-urlencoded").send(joined(&form)),
        };
        let mut answer = answer.unwrap();
        (answer.status().as_u16(), answer.body_mut().read_json().unwrap())
    }

    /// A request that has to succeed.
    pub(super) fn call(&self, action: &str, parameters: &Value) -> Value {
        let (status, answer) = self.send("POST", action, parameters);
        assert_eq!((status, &answer["Code"]), (200, &json!("Success")), "{action}: {answer}");
        answer
    }

    /// The provider finds this code only in an answer with status 200 and a message.
    fn expect_missing(&self, action: &str, parameters: &Value, code: &str) {
        let (status, answer) = self.send("POST", action, parameters);
        assert_eq!((status, &answer["Code"], &answer["Success"]), (200, &json!(code), &json!(false)), "{action}");
        assert_ne!(answer["Message"].as_str().unwrap(), "");
    }
}

/// Every member that was sent is there with its value, and lists have their order.
fn assert_read_back(sent: &Value, read: &Value) {
    match (sent, read) {
        (Value::Object(sent), _) => sent.iter().for_each(|(name, value)| assert_read_back(value, &read[name])),
        (Value::Array(sent), Value::Array(read)) if sent.len() == read.len() => {
            sent.iter().zip(read).for_each(|(sent, read)| assert_read_back(sent, read));
        }
        (_, Value::Null) if *sent == "" => {}
        _ => assert_eq!(sent, read),
    }
}

pub(crate) fn apply_plan_destroy(shop: &mut Shop) {
    let (provider, web) = (Provider::new(shop, "terraform"), accepting());
    shop.shell(&format!(r#"causeway target allow {}; echo "$PASSWORD" | causeway secret set crm-key"#, web.address()));
    let role = provider.send(
        "GET",
        "CheckRoleForProduct",
        &json!({ "ProductName": "AliyunServiceRoleForEventBridgeSendToFC" }),
    );
    assert_eq!((role.0, &role.1["Data"]["CheckPass"]), (200, &json!(true)));

    let name = "tf-".to_owned() + &"x".repeat(124);
    let bus = json!({ "EventBusName": name, "Description": "总线" });
    provider.call("CreateEventBus", &bus);
    let config = json!({ "RegionId": "cn-qingdao", "InstanceId": "qingdao", "Topic": "orders", "Offset": "CONSUME_FROM_LAST_OFFSET" });
    let source = json!({ "EventBusName": name, "ExternalSourceType": "RocketMQ", "ExternalSourceConfig": config });
    let mut request = source.clone();
    (request["EventSourceName"], request["LinkedExternalSource"]) = (json!("tf.orders"), json!(true));
    provider.call("CreateEventSource", &request);
    let connection = json!({
        "ConnectionName": "tf_crm", "NetworkParameters": { "NetworkType": "PublicNetwork" },
        "AuthParameters": {
            "AuthorizationType": "API_KEY_AUTH", "BasicAuthParameters": {}, "OAuthParameters": {},
            "ApiKeyAuthParameters": { "ApiKeyName": "x-key", "ApiKeyValue": "secret:crm-key" },
        },
    });
    provider.call("CreateConnection", &connection);
    let destination = json!({
        "ApiDestinationName": "tf_crm", "ConnectionName": "tf_crm",
        "HttpApiParameters": { "Endpoint": web.url("/crm"), "Method": "POST" },
    });
    assert_eq!(provider.call("CreateApiDestination", &destination)["Date"]["ApiDestinationName"], "tf_crm");
    let constant =
        |key: &str, value: &str| json!({ "ResourceKey": key, "Form": "CONSTANT", "Value": value, "Template": "" });
    let targets = json!([
        {
            "Id": "z", "Type": "acs.api.destination", "Endpoint": "acs:api-destination:cn-qingdao:123:name/tf_crm",
            "PushRetryStrategy": "EXPONENTIAL_DECAY_RETRY", "DeadLetterQueue": { "Arn": "acs:mq:cn-qingdao:123:/instances/qingdao/topic/failed" },
            "ParamList": [
                constant("Name", "tf_crm"),
                { "ResourceKey": "BodyParameters", "Form": "TEMPLATE", "Value": r#"{"k1-0":"$.data.key","v":"$.data.value"}"#, "Template": r#"{"${k1-0}":"${jsonEscape(v)}"}"# },
            ],
        },
        {
            "Id": "a", "Type": "http", "Endpoint": web.url("/hook"), "DeadLetterQueue": {},
            "ParamList": [constant("url", &web.url("/hook")), { "ResourceKey": "Body", "Form": "ORIGINAL", "Value": "", "Template": "" }, constant("Network", "PublicNetwork")],
        },
    ]);
    let named = json!({ "EventBusName": name, "RuleName": "tf-rule" });
    let mut rule = json!({ "EventBusName": name, "RuleName": "tf-rule", "Status": "ENABLE", "FilterPattern": "{\n  \"source\": [ \"app\" ]\n}" });
    let mut request = rule.clone();
    (request["EventTargets"], request["ClientToken"], rule["Targets"]) = (targets.clone(), json!("TF-1"), targets);
    provider.call("CreateRule", &request);

    assert_read_back(&bus, &provider.call("GetEventBus", &bus)["Data"]);
    let sources = provider.call("ListUserDefinedEventSources", &json!({ "EventBusName": name, "Limit": 50 }));
    assert_read_back(&json!([source]), &sources["Data"]["EventSourceList"]);
    assert_read_back(&json!([connection]), &provider.call("GetConnection", &connection)["Data"]["Connections"]);
    assert_read_back(&destination, &provider.call("GetApiDestination", &destination)["Data"]);
    assert_read_back(&rule, &provider.call("GetRule", &named)["Data"]);

    shop.shell(&format!(
        r#"causeway bus put {name} --source app --type t --data '{{"key":"note","value":"a \"b\""}}'"#
    ));
    let at_crm = web.wait(2).into_iter().find(|request| request.path == "/crm").unwrap();
    assert_eq!((at_crm.json(), at_crm.header("x-key")), (json!({ "note": "a \"b\"" }), PASSWORD));

    assert_eq!(provider.send("POST", "DeleteConnection", &connection).1["Code"], "ConnectionBoundApiDestination");
    shop.shell(&format!("causeway rule delete {name}/tf-rule"));
    provider.expect_missing("GetRule", &named, "EventRuleNotExisted");
    provider.expect_missing("DeleteRule", &named, "EventRuleNotExisted");
    provider.call("DeleteEventSource", &json!({ "EventSourceName": "tf.orders" }));
    provider.call("DeleteApiDestination", &destination);
    provider.call("DeleteConnection", &connection);
    provider.call("DeleteEventBus", &bus);
    provider.expect_missing("GetEventBus", &bus, "EventBusNotExist");
    assert_eq!(provider.send("POST", "GetConnection", &connection).1["Code"], "ConnectionNotExist");
    assert_eq!(provider.call("DeleteEventBus", &bus)["Data"], false);
}

/// An event streaming for the progress of consumers is a link.
pub(crate) fn progress(shop: &mut Shop) {
    let unused = Ports::reserve();
    shop.shell(&format!("causeway instance add hohhot --region hohhot --name-server 127.0.0.1:{}", unused.at(0)));
    let (provider, named) = (Provider::new(shop, "progress"), json!({ "EventStreamingName": "progress" }));
    let streaming = json!({
        "EventStreamingName": "progress",
        "Source": { "SourceRocketMQCheckpointParameters": { "InstanceId": "qingdao", "InstanceType": "CLOUD_5", "Topics": ["orders"] } },
        "Sink": { "SinkRocketMQCheckpointParameters": { "InstanceId": { "Form": "CONSTANT", "Value": "hohhot" } } },
    });
    provider.call("CreateEventStreaming", &streaming);
    let read = &provider.call("GetEventStreaming", &named)["Data"];
    assert_read_back(&streaming, read);
    assert_eq!(read["Status"], "READY");
    provider.call("StartEventStreaming", &named);
    let runs = |link: &Value| link["desired"] == "running";
    assert!(
        shop.node
            .wait_for("/v1/links/progress", "a link", Duration::from_secs(30), runs)
            .to_string()
            .contains("orders")
    );
    provider.call("DeleteEventStreaming", &named);
    provider.expect_missing("GetEventStreaming", &named, "EventStreamingNotExisted");
}

/// An event streaming as EventBridge's guide and Terraform write it.
pub(crate) fn spellings(shop: &mut Shop) {
    let (provider, name) = (Provider::new(shop, "spellings"), "s".repeat(127));
    let constant = |value: &str| json!({ "Form": "CONSTANT", "Value": value });
    let source = json!({
        "InstanceId": "qingdao", "InstanceType": "SELF_BUILT", "Topic": "orders", "Offset": "CONSUME_FROM_FIRST_OFFSET",
        "FilterType": "SQL 92", "FilterSql": "amount < 20",
    });
    let sink = json!({ "InstanceId": constant("qingdao"), "Topic": constant("small") });
    let streaming = json!({
        "EventStreamingName": name, "RunOptions": { "MaximumTasks": 0 },
        "Source": { "SourceRocketMQParameters": source }, "Sink": { "SinkRocketMQParameters": sink },
    });
    provider.call("CreateEventStreaming", &streaming);
    provider.call("StartEventStreaming", &streaming);
    shop.node.wait_through(&name, 6);
    let (status, read) = provider.send("GET", "GetEventStreaming", &json!({ "EventStreamingName": name }));
    assert_eq!((status, &read["Data"]["RunOptions"]["MaximumTasks"]), (200, &json!(0)));
    assert_eq!([0, 1].map(|queue| shop.cluster.admin().maximum_offset(0, "small", queue)), [2, 1]);
}
