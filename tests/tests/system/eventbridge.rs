//! EventBridge's event streamings with Alibaba Cloud's own SDKs, between real brokers.

use std::collections::BTreeMap;
use std::fs;

use causeway_tests::brokers::Version;
use causeway_tests::fixture::{Fixture, ORDERS, SOURCE};
use causeway_tests::orders::{Order, expected, numbers};
use causeway_tests::{java_sdk, python};
use serde_json::{Value, json};

#[test]
fn the_sdks_for_python_and_java_work_with_another_endpoint_and_credentials() {
    let mut fixture = Fixture::new(Version::V4_9_7, Version::V5_5_0);
    fixture.run(&["user", "create", "sdk", "--role", "operator"]);
    fixture.run(&["network", "add", "vpc-sdk", "--alias", "vsw-sdk", "--alias", "sg-sdk"]);
    fixture.run(&["instance", "update", "source", "--network", "vpc-sdk"]);
    let key: Value = serde_json::from_str(&fixture.run(&["user", "key", "create", "sdk", "-o", "json"])).unwrap();
    let part = |name: &str| key[name].as_str().unwrap();
    let (id, secret) = (part("access_key_id"), part("access_key_secret"));
    let steps = python::run("event_streaming.py", &[fixture.node.address(), id, secret, SOURCE]);
    let steps: BTreeMap<String, Value> = steps.into_iter().collect();

    let created = &steps["created"];
    assert_eq!((&created["Success"], &created["Code"]), (&json!(true), &json!("Success")));
    let arn = created["Data"]["EventStreamingARN"].as_str().unwrap();
    assert!(arn.starts_with("acs:eventbridge:") && arn.ends_with(":eventstreaming/from-the-sdk"), "{arn}");
    assert_eq!(steps["ready"], "READY");
    let running = &steps["running"];
    assert_eq!(running["Source"]["SourceRocketMQParameters"]["GroupID"], "GID_sdk");
    assert_eq!(running["Source"]["SourceRocketMQParameters"]["VpcId"], "vpc-sdk");
    assert_eq!(running["RunOptions"]["BatchWindow"]["CountBasedWindow"], 100);
    assert_eq!(steps["changed"], json!([true, "changed"]));
    assert_eq!(steps["listed"], json!([1, ["from-the-sdk"]]));
    assert_eq!(steps["pattern"], true);
    assert_eq!(steps["old signature"], json!([true, "from-the-sdk"]));
    assert_eq!(steps["wrong secret"], json!(["ClientException", "SignatureDoesNotMatch", 400]));
    assert_eq!(steps["unknown network"], json!(["ClientException", "InvalidParameter", 400]));
    assert_eq!(steps["wrong parameter"], json!(["ClientException", "InvalidParameter", 400]));
    assert_eq!(steps["gone"], json!([false, "EventStreamingNotExisted"]));

    let copies = fixture.copies("from-the-sdk");
    assert_eq!(numbers(&copies), expected(0..ORDERS, |order: Order| order.tag() == "paid"));

    let steps: BTreeMap<String, Value> =
        java_sdk::run(&[fixture.node.address(), id, secret, SOURCE]).into_iter().collect();
    for (step, expected) in [
        ("created", json!(true)),
        ("ready", json!("READY")),
        ("running", json!("RUNNING")),
        ("gone", json!("EventStreamingNotExisted")),
        ("wrong secret", json!("SignatureDoesNotMatch")),
    ] {
        assert_eq!(steps[step], expected, "{step}: {steps:?}");
    }
    fixture.wait("from-java", ORDERS);
    assert_eq!(numbers(&fixture.copies("from-java")), expected(0..ORDERS, |_| true));

    let authority = speak_tls(&mut fixture);
    let steps = python::run("over_tls.py", &[fixture.node.address(), id, secret, &authority]);
    let steps: BTreeMap<String, Value> = steps.into_iter().collect();
    assert_eq!((&steps["total"], &steps["unknown authority"]), (&json!(1), &json!("refused")));
    let address = format!("https://{}", fixture.node.address());
    let instances = fixture.run(&["instance", "list", "--address", &address, "--ca-file", &authority]);
    assert!(instances.contains("source") && instances.contains("target"), "{instances}");
}

/// Gives the node a certificate as in the documentation, and restarts it. Returns the file for clients.
fn speak_tls(fixture: &mut Fixture) -> String {
    let folder = fixture.folder.path().join("certs").to_str().unwrap().to_owned();
    fixture.run(&["certs", "init", "--directory", &folder]);
    fixture.run(&["certs", "issue", "--name", "api", "--host", "127.0.0.1", "--directory", &folder]);
    fixture.node.stop();
    let files = format!("[http]\ncertificate_file = \"{folder}/api.pem\"\nkey_file = \"{folder}/api-key.pem\"\n");
    let config = fs::read_to_string(fixture.node.config()).unwrap().replace("[http]\n", &files);
    fs::write(fixture.node.config(), config).unwrap();
    fixture.node.launch();
    format!("{folder}/ca.pem")
}
