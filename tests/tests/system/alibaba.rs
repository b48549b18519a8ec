//! Instances of Alibaba Cloud by their id, against a stand-in for the management APIs.

use std::collections::BTreeSet;
use std::sync::Arc;

use causeway_tests::brokers::tls::TlsFiles;
use causeway_tests::brokers::{Access, Acl, ClusterSettings, Credentials, Version};
use causeway_tests::cloud::management::{ACCOUNT, ID_OF_5, KEY, Management, QUEUES, SECRET, TOKEN, signed_headers};
use causeway_tests::cloud::vendor::{NAMESPACE, Vendor};
use causeway_tests::cloud::{Ledger, has, place_stopped, run, wait_messages, wait_synced};
use causeway_tests::fixture::{Fixture, ORDERS, SOURCE};
use causeway_tests::link::{READINESS, wait};
use causeway_tests::orders::messages;
use causeway_tests::scenario::node::{Node, NodeSettings};
use causeway_tests::web::{Request, Response, Web};
use causeway_tests::{java, python};
use serde_json::{Value, json};

const GROUP: &str = "GID_billing";

/// An endpoint that refuses connections.
const CLOSED: &str = "127.0.0.1:1";

/// The command that registers the instance, with this secret.
fn add(fixture: &Fixture, api: &Management, id: &str, secret: &str) -> String {
    let file = fixture.folder.path().join("credentials.json");
    let credentials = json!({ "AccessKeyId": KEY, "AccessKeySecret": secret, "SecurityToken": TOKEN });
    std::fs::write(&file, credentials.to_string()).unwrap();
    let (url, file) = (api.web.url(""), file.display());
    format!(
        "instance add cloud --region cn-hangzhou --alibaba-instance {id} --alibaba-endpoint {url} --credentials \
         file:{file}"
    )
}

/// Describes a request without its names, time and client.
fn form(request: &Request) -> String {
    let (path, query) = request.path.split_once('?').unwrap_or((&request.path, ""));
    let (query, body) = (BTreeSet::from_iter(query.split('&')), serde_json::from_slice::<Value>(&request.body).ok());
    let headers = ["x-acs-action", "x-acs-version", "content-type", "accept"].map(|name| request.header(name));
    let signed = signed_headers(request).replace("x-acs-credentials-provider;", "").replace("user-agent;", "");
    let form = format!("{} {path} {query:?} {body:?} {headers:?} {signed}", request.method);
    let form = [GROUP, "GID_causeway", "GID_other", "GID_by_sdk"]
        .iter()
        .fold(form, |form, group| form.replace(group, "GROUP"));
    form.replace(SOURCE, "TOPIC").replace("by_sdk", "TOPIC")
}

/// Runs the vendor's SDK against the stand-in. Each request that Causeway has made has to be one of the SDK's.
fn expect_requests_of_the_sdk(api: &Management, id: &str, actions: usize) {
    let ours = api.web.requests();
    let arguments = [&api.web.address(), KEY, SECRET, TOKEN, id];
    let read = python::run_with(include_str!("../../python/alibaba.txt"), "alibaba.py", &arguments);
    let expected = json!([api.resources().endpoints[1], "by_sdk", "GID_by_sdk", [], []]);
    assert_eq!(Value::from_iter(read.into_iter().map(|(_, value)| value)), expected);
    let theirs = BTreeSet::from_iter(api.web.requests()[ours.len()..].iter().map(form));
    let ours = Vec::from_iter(ours.iter().filter(|request| !request.path.contains("rmq-unknown")));
    for form in ours.iter().copied().map(form) {
        assert!(theirs.contains(&form), "{form} is not among {theirs:#?}");
    }
    assert_eq!(BTreeSet::from_iter(ours.iter().map(|request| request.header("x-acs-action"))).len(), actions);
}

#[test]
fn an_instance_of_5_0_gets_its_topics_and_groups_and_is_used_without_its_api() {
    let cloud = ClusterSettings { proxied: true, acl: Some(Acl::default()), ..ClusterSettings::new(Version::V5_5_0) };
    let cloud = cloud.property("autoCreateSubscriptionGroup", "false").property("enableCreateSysGroup", "false");
    let fixture = Arc::new(Fixture::with(ClusterSettings::new(Version::V4_9_7), cloud));
    let user = Credentials::new(ACCOUNT[0], ACCOUNT[1]);
    fixture.target.admin().create_user(&user);
    fixture.target.admin().allow(&user, &[("Topic:*", &["Pub", "Sub", "Get"]), ("Group:*", &["Sub", "Get"])]);
    let (own, hosted) = (fixture.source.access(), Access { credentials: Some(user), ..fixture.target.entrance() });
    let endpoint = hosted.name_servers[0].clone();
    let mut api = Management::start(&fixture, None, [CLOSED.to_owned(), endpoint.clone()]);
    let mut ledger = Ledger::default();
    ledger.consume(&own, (SOURCE, GROUP), Some(70));
    run(&fixture, "instance delete target", true);

    let add = |id, secret, options| format!("{} {options}", add(&fixture, &api, id, secret));
    has(&run(&fixture, &add(ID_OF_5, "wrong", ""), false), &["SignatureDoesNotMatch", "AccessKey of the cloud"]);
    has(&run(&fixture, &add("rmq-unknown", SECRET, ""), false), &["Instance.NotFound", "check the id"]);
    api.resources().throttles = 2;
    has(&run(&fixture, &add(ID_OF_5, SECRET, "--dry-run"), true), &[&endpoint, "GID_causeway would be created"]);
    assert!(api.resources().groups.is_empty());
    run(&fixture, &add(ID_OF_5, SECRET, ""), true);
    assert!(!run(&fixture, "instance show cloud --output json", true).contains(ACCOUNT[1]));
    // The link's topic is on the second page.
    api.resources().topics.extend((0..120).map(|number| (format!("invoices_{number}"), "NORMAL".to_owned())));
    api.resources().groups.insert("GID_other".to_owned());
    let stream = run(&fixture, "stream create one --from source/orders --to cloud/orders --dry-run", true);
    has(&stream, &["topic orders would be created at cloud, which can cost money"]);
    has(&run(&fixture, "bus create shop --instance cloud --dry-run", true), &["BUS_shop would be created at cloud"]);
    let plan = run(&fixture, "link create dr --from source --to cloud --dry-run", true);
    has(&plan, &["which can cost money: orders", "groups would be created at cloud: GID_billing"]);
    assert!(!api.resources().topics.contains_key(SOURCE));

    run(&fixture, "link create dr --from source --to cloud --include orders", true);
    wait_messages(&fixture.target, SOURCE, QUEUES, ORDERS);
    wait(&fixture.node, READINESS, "the group's creation", |_| api.resources().groups.contains(GROUP));
    wait_synced(&fixture, GROUP);
    assert_eq!(api.resources().topics[SOURCE], "NORMAL");
    has(&run(&fixture, "instance test cloud --topic orders", true), &["lists 121 topics and 3 groups"]);
    wait(&fixture.node, READINESS, "readiness", |readiness| readiness["verdict"] == "at_risk");
    expect_requests_of_the_sdk(&api, ID_OF_5, 7);

    api.web.stop();
    run(&fixture, "link switchover dr --to cloud --route-seconds 0", true);
    java::send(&hosted, SOURCE, &messages(ORDERS..240));
    ledger.consume(&hosted, (SOURCE, GROUP), None);
    ledger.expect_each_once(240);
    wait_messages(&fixture.source, SOURCE, 2, 240);
    // Its clients start anew, and know no list.
    run(&fixture, "instance update cloud --own-group GID_causeway --group GID_billing", true);
    java::send(&hosted, SOURCE, &messages(240..260));
    wait_messages(&fixture.source, SOURCE, 2, 260);
}

#[test]
fn an_instance_of_4_0_is_closed_when_its_applications_leave() {
    let fixture = Arc::new(Fixture::new(Version::V5_5_0, Version::V4_9_7));
    let vendor = Arc::new(Vendor::start(&fixture.target));
    let endpoints = ["private", "public"].map(|kind| format!("{NAMESPACE}.{kind}.invalid:8080"));
    let [private, public] = &endpoints;
    let addresses = format!("--map-address {private}={CLOSED} --map-address {public}={}", vendor.address());
    run(&fixture, &format!("network add vpc {addresses}"), true);
    let api = Management::start(&fixture, Some(vendor), endpoints.clone());
    run(&fixture, &format!("{} --network vpc", add(&fixture, &api, NAMESPACE, SECRET)), true);
    has(&run(&fixture, "instance show cloud", true), &[public]);
    let (own, hosted, mut ledger) = (fixture.source.access(), fixture.target.access(), Ledger::default());
    let [topic, group] = [SOURCE, GROUP].map(|name| format!("{NAMESPACE}%{name}"));
    ledger.consume(&own, (SOURCE, GROUP), Some(70));

    run(&fixture, "link create dr --from source --to cloud", true);
    wait_messages(&fixture.target, &topic, QUEUES, ORDERS);
    wait_synced(&fixture, GROUP);
    run(&fixture, "link switchover dr --to cloud --route-seconds 0", true);
    java::send(&hosted, &topic, &messages(ORDERS..240));
    ledger.consume(&hosted, (&topic, &group), None);
    wait_messages(&fixture.source, SOURCE, 2, 240);
    place_stopped(&fixture, GROUP);
    // Its clients start anew, and the API does not tell the topics of the idle group.
    run(&fixture, &format!("instance update cloud --alibaba-instance {NAMESPACE}"), true);
    has(&run(&fixture, "migration assess cloud source", true), &[GROUP]);

    run(&fixture, "link switchover dr --to source --route-seconds 0", true);
    assert!(java::is_closed(&hosted, &topic));
    java::send(&own, SOURCE, &messages(240..260));
    ledger.consume(&own, (SOURCE, GROUP), None);
    ledger.expect_each_once(260);
    expect_requests_of_the_sdk(&api, NAMESPACE, 8);
}

#[test]
fn the_api_is_trusted_by_the_authorities_of_the_system() {
    let folder = tempfile::tempdir().unwrap();
    let files = TlsFiles::create(&folder.path().join("tls"));
    let api = Web::with_tls(Some(&files), |_| Response::new(404, json!({ "Code": "Instance.NotFound" })));
    for (name, is_trusted) in [("distrusting", false), ("trusting", true)] {
        let authority = is_trusted.then(|| ("SSL_CERT_FILE".to_owned(), files.authority.display().to_string()));
        let environment = [("KEY".to_owned(), KEY.to_owned())].into_iter().chain(authority).collect();
        let node = Node::start(&folder.path().join(name), &NodeSettings { environment, ..NodeSettings::default() });
        let add = format!(
            "causeway instance add cloud --region cn-hangzhou --alibaba-instance {ID_OF_5} --alibaba-endpoint {} \
             --access-key env:KEY --secret env:KEY",
            api.url("")
        );
        let printed = String::from_utf8(node.shell(&add, &[]).stderr).unwrap();
        assert!(printed.contains(if is_trusted { "Instance.NotFound" } else { "certificate" }), "{printed}");
        assert_eq!(api.requests().len(), usize::from(is_trusted));
    }
}
