//! Tests that all faults are reported at once with their fields and codes, and that no secret is repeated.

use std::sync::Arc;

use causeway_api::instance::CreateInstance;
use causeway_api::stream::CreateStream;
use causeway_core::error_code::ErrorCode;
use causeway_core::ids::Timestamp;
use causeway_core::instance::SecretReference;
use causeway_core::rules::Rules;
use causeway_core::state::State;
use causeway_core::topic::StartPosition;
use serde_json::json;

use crate::tests::{NOW, create_orders, name, secret_store, two_streams};
use crate::validate::{check_start, instance, new_stream as stream};

fn found(request: serde_json::Value) -> Vec<(String, String)> {
    let request: CreateStream = serde_json::from_value(request).unwrap();
    let faults = stream(&request, &two_streams(), NOW).unwrap_err();
    faults.into_iter().map(|fault| (fault.field.unwrap(), fault.code.to_string())).collect()
}

fn pair(field: &str, code: &str) -> (String, String) {
    (field.to_owned(), code.to_owned())
}

#[test]
fn a_good_stream_passes_with_its_defaults() {
    let request: CreateStream = serde_json::from_value(create_orders("fresh")).unwrap();
    let spec = stream(&request, &two_streams(), NOW).unwrap();
    assert_eq!((spec.start, spec.rules.tag_expression.as_str()), (StartPosition::Latest, "*"));
    assert_eq!(CreateStream::from(&spec), request);
}

#[test]
fn a_stream_cannot_take_a_group_of_brokers_or_drills() {
    for group in ["DRILL-billing", "TOOLS_CONSUMER"] {
        let mut request = create_orders("fresh");
        request["source"]["consumer_group"] = json!(group);
        let expected = pair("source.consumer_group", &ErrorCode::InvalidRequest.to_string());
        assert_eq!(found(request), [expected], "{group}");
    }
}

#[test]
fn all_faults_of_a_stream_are_reported_at_once() {
    let request = json!({
        "name": "a b",
        "source": { "instance": "nowhere", "topic": "rmq_sys_x", "start": { "offset": -1 }, "filter": { "tag": "a | b" } },
        "target": { "instance": "-", "topic": "no.dots" },
    });
    let expected = [
        pair("name", "CWY-0102"),
        pair("source.instance", "CWY-0104"),
        pair("source.topic", "CWY-0102"),
        pair("source.start", "CWY-0102"),
        pair("source.filter.tag", "CWY-0110"),
        pair("target.instance", "CWY-0102"),
        pair("target.topic", "CWY-0102"),
    ];
    assert_eq!(found(request), expected);
}

#[test]
fn what_another_stream_copies_and_a_cluster_with_two_names_are_refused() {
    let with = |tag: &str, source: &str, target: &str| {
        json!({
            "name": "second",
            "source": { "instance": source, "topic": "orders", "filter": { "tag": tag } },
            "target": { "instance": target, "topic": "orders" },
        })
    };
    assert_eq!(found(with("*", "qingdao", "hohhot")), [pair("target.topic", "CWY-0114")]);
    assert_eq!(found(with("paid", "qingdao", "hohhot")), [pair("target.topic", "CWY-0114")]);

    // Registers the cluster of qingdao under a second name.
    let mut view = two_streams();
    let mut alias = view.instances[&name("qingdao")].clone();
    alias.spec.name = name("alias");
    view.instances.insert(name("alias"), alias);
    let codes_in = |view: &State, request: serde_json::Value| -> Vec<_> {
        let request: CreateStream = serde_json::from_value(request).unwrap();
        let faults = stream(&request, view, NOW).err().unwrap_or_default();
        faults.into_iter().map(|fault| fault.code.to_string()).collect()
    };
    assert_eq!(codes_in(&view, with("*", "qingdao", "alias")), ["CWY-0109"]);
    assert_eq!(codes_in(&view, with("*", "alias", "hohhot")), ["CWY-0114"]);
    assert!(codes_in(&view, with("*", "hohhot", "alias")).is_empty(), "the way back is another stream");
    for (instance, cluster) in [("qingdao", "first"), ("alias", "second")] {
        view.instances.get_mut(&name(instance)).unwrap().spec.cluster = Some(cluster.to_owned());
    }
    assert!(codes_in(&view, with("*", "qingdao", "alias")).is_empty(), "two clusters with the same name servers");

    // Tags that the other stream does not copy are still available.
    view.streams.get_mut(&name("orders")).unwrap().spec.rules = Arc::new(Rules::of_tags("paid || sent"));
    assert!(codes_in(&view, with("lost", "qingdao", "hohhot")).is_empty());
    assert_eq!(codes_in(&view, with("lost || sent", "qingdao", "hohhot")), ["CWY-0114"]);
}

#[test]
fn taken_names_and_a_topic_onto_itself_are_refused() {
    let request = json!({
        "name": "orders",
        "source": { "instance": "qingdao", "topic": "t" },
        "target": { "instance": "qingdao", "topic": "t" },
    });
    assert_eq!(found(request), [pair("name", "CWY-0103"), pair("target.topic", "CWY-0109")]);
}

#[test]
fn start_positions_that_cannot_be_meant_are_refused() {
    for good in [
        StartPosition::Earliest,
        StartPosition::Latest,
        StartPosition::Offset(0),
        StartPosition::Timestamp(NOW.0 - 1000),
        StartPosition::Timestamp(NOW.0 + 1000),
    ] {
        assert_eq!(check_start(good, NOW), Ok(()), "{good:?}");
    }
    let seconds = StartPosition::Timestamp(NOW.0 / 1000);
    assert!(check_start(seconds, NOW).unwrap_err().contains("seconds"));
    assert!(check_start(StartPosition::Timestamp(NOW.0 * 2), NOW).unwrap_err().contains("future"));
    assert!(check_start(StartPosition::Offset(-1), Timestamp(0)).is_err());
}

#[test]
fn secrets_are_referred_to_or_sealed() {
    let (_directory, secrets) = secret_store();
    let request: CreateInstance = serde_json::from_value(json!({
        "name": "qd", "region": "qingdao", "identity": "00000000000000aa",
        "rocketmq": {
            "name_servers": ["10.0.0.5:9876", "[fd00::1]:9876"],
            "access_key": { "env": "QD_AK" }, "secret": { "value": "hunter2" }, "security_token": { "file": "/run/t" },
        },
    }))
    .unwrap();
    let (spec, identity) = instance(&request, None, &secrets, None).unwrap();
    assert_eq!(identity.unwrap().0, 0xaa);
    let source = spec.credentials.unwrap();
    let credentials = source.parts().unwrap();
    assert_eq!(credentials.access_key, SecretReference::Environment("QD_AK".to_owned()));
    assert_eq!(credentials.security_token, Some(SecretReference::File("/run/t".to_owned())));
    assert!(matches!(credentials.secret, SecretReference::Sealed(_)));
    assert_eq!(secrets.reveal(&credentials.secret).unwrap().as_str(), "hunter2");
}

#[test]
fn name_servers_are_taken_as_rocketmq_people_write_them() {
    let (_directory, secrets) = secret_store();
    let ask = |name_servers: serde_json::Value| {
        let rocketmq = json!({ "name_servers": name_servers, "administration": ["http://a:1;b:1;"] });
        let request = json!({ "name": "qd", "region": "qingdao", "rocketmq": rocketmq });
        instance(&serde_json::from_value(request).unwrap(), None, &secrets, None)
    };
    let both = ["10.0.0.5:9876", "10.0.0.6:9876"];
    for typed in [json!("10.0.0.5:9876;10.0.0.6:9876"), json!([" 10.0.0.5:9876,", "http://10.0.0.6：9876"])] {
        let (spec, _) = ask(typed).unwrap();
        assert_eq!(spec.name_servers, both);
        assert_eq!(spec.administration, ["a:1", "b:1"]);
    }
    let faults = ask(json!(["ns-0;ns-1;ns-2:9876"])).unwrap_err();
    let reported: Vec<_> = faults.iter().map(|fault| fault.message.as_str()).collect();
    assert!(reported.len() == 2 && reported[1].contains("write ns-1:9876"), "{reported:?}");
    let many = (1..=17).map(|port| format!("h:{port}")).collect::<Vec<_>>().join(";");
    assert!(ask(json!([many])).unwrap_err()[0].message.contains("17 were given"));
}

#[test]
fn a_secret_with_characters_that_nobody_sees_is_refused_and_a_line_end_is_not() {
    let (_directory, secrets) = secret_store();
    let ask = |secret: &str| {
        let rocketmq = json!({
            "name_servers": ["h:1"], "access_key": { "env": "QD_AK" }, "secret": { "value": secret },
        });
        let request = json!({ "name": "qd", "region": "qingdao", "rocketmq": rocketmq });
        instance(&serde_json::from_value(request).unwrap(), None, &secrets, None)
    };
    let (spec, _) = ask("\u{feff}hunter2\r\n").unwrap();
    let source = spec.credentials.unwrap();
    assert_eq!(secrets.reveal(&source.parts().unwrap().secret).unwrap().as_str(), "hunter2");
    let faults = ask("hunter2 ").unwrap_err();
    assert_eq!(faults[0].code, ErrorCode::InvalidRequest);
    assert!(faults[0].message.contains("ends with a blank") && !faults[0].message.contains("hunter2"), "{faults:?}");
}

#[test]
fn who_gives_credentials_is_taken_alone_and_only_where_the_node_may_ask() {
    let (_directory, secrets) = secret_store();
    let secrets = secrets.asking("command:/usr/local/bin/".parse().unwrap());
    let ask = |credentials: &str, access_key: Option<&str>, registered: Option<&str>| {
        let rocketmq = json!({
            "name_servers": ["10.0.0.5:9876"], "credentials": credentials,
            "access_key": access_key.map(|name| json!({ "env": name })),
        });
        let request = json!({ "name": "qd", "region": "qingdao", "rocketmq": rocketmq });
        let registered = registered.map(|text| causeway_runtime::secrets::parse_provider(text).unwrap().into());
        let spec = instance(&serde_json::from_value(request).unwrap(), registered.as_ref(), &secrets, None);
        let shown = |source: causeway_core::instance::CredentialSource| source.provider().unwrap().to_string();
        spec.map(|(spec, _)| spec.credentials.map(shown).unwrap_or_default())
    };
    for good in ["file:/run/qd.json", "env:QD", "command:/usr/local/bin/qd"] {
        assert_eq!(ask(good, None, None).unwrap(), good);
    }
    let address = "http://169.254.169.254/latest/";
    assert_eq!(ask(address, None, Some(address)).unwrap(), address, "it stays");
    for (bad, access_key, registered) in [
        ("hunter2", None, None),
        ("command:/bin/sh", None, None),
        (address, None, None),
        (address, None, Some("http://169.254.169.254/")),
        ("env:QD", Some("QD_AK"), None),
    ] {
        let faults = ask(bad, access_key, registered).unwrap_err();
        assert_eq!(faults.len(), 1, "{faults:?}");
        assert_eq!(faults[0].field.as_deref(), Some("rocketmq.credentials"));
        assert!(!format!("{faults:?}").contains("hunter2"));
    }
}

#[test]
fn all_faults_of_an_instance_are_reported_at_once_and_no_secret_is() {
    let (_directory, secrets) = secret_store();
    let request: CreateInstance = serde_json::from_value(json!({
        "name": "", "region": "a b", "identity": "xyz",
        "rocketmq": {
            "name_servers": ["http://h:1", "h:1", "h:2;h:1", "h"],
            "access_key": { "env": "hunter2 hunter2" },
            "security_token": { "file": "hunter2" },
            "tls": { "certificate_authority_file": "ca.pem", "key_file": "/k" },
        },
    }))
    .unwrap();
    let faults = instance(&request, None, &secrets, None).unwrap_err();
    let fields: Vec<_> = faults.iter().map(|fault| fault.field.as_deref().unwrap()).collect();
    let expected = [
        "name",
        "region",
        "identity",
        "rocketmq.name_servers[1]",
        "rocketmq.name_servers[2]",
        "rocketmq.name_servers[3]",
        "rocketmq.secret",
        "rocketmq.access_key",
        "rocketmq.security_token",
        "rocketmq.tls.certificate_authority_file",
        "rocketmq.tls.certificate_file",
    ];
    assert_eq!(fields, expected);
    assert!(!format!("{faults:?}").contains("hunter2"));
}
