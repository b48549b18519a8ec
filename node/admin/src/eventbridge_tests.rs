//! Tests of the life cycle of an event streaming, with requests signed like those of the SDKs.

use std::sync::Arc;

use actix_web::App;
use actix_web::body::to_bytes;
use actix_web::http::Method;
use actix_web::middleware::from_fn;
use actix_web::test::{TestRequest, init_service, try_call_service};
use causeway_core::bus::{BusCommand, EventSource, EventStreamSpec, Object, ReaderId};
use causeway_core::command::Command;
use causeway_core::delivery::ParkedRecord;
use causeway_core::stream::DesiredState;
use causeway_core::user::{NamePattern, Role, UserSpec};
use causeway_test_support::two_streams::with_a_bus;
use hmac::{Hmac, KeyInit as _, Mac as _};
use sha2::{Digest as _, Sha256};

use crate::eventbridge::*;
use crate::http::guard;
use crate::server::{access, routes};
use crate::tests::{Fixture, NOW, name};

const SECRET: &str = "test-secret";

/// Creates a user with an access key.
fn user(fixture: &Fixture, user: &str, role: Role, streams: &[&str]) {
    let streams = streams.iter().map(|text| NamePattern::new(*text).unwrap()).collect();
    fixture.cluster.apply(Command::put_user(
        UserSpec { name: name(user), role, streams, topics: Vec::new(), extensions: Default::default() },
        None,
    ));
    give_key(fixture, user);
}

/// Gives a user an access key whose id is the user's name.
pub(crate) fn give_key(fixture: &Fixture, user: &str) {
    let SecretReference::Sealed(sealed_secret) = fixture.context().secrets.seal(SECRET, None).unwrap() else {
        panic!()
    };
    fixture.cluster.apply(Command::PutAccessKey { user: name(user), id: user.to_owned(), sealed_secret });
}

/// Creates a request like the Python SDK.
fn signed(key: &str, secret: &str, action: &str, form: &[(&str, String)]) -> TestRequest {
    let body = form_urlencoded::Serializer::new(String::new()).extend_pairs(form).finish();
    let date = causeway_core::format::time(clock::now()).replace(' ', "T").replace("TUTC", "Z");
    let nonce = random_id();
    let payload = hex::encode(Sha256::digest(&body));
    let headers = [
        ("content-type", "application/x-www-form-urlencoded"),
        ("host", "localhost:7500"),
        ("x-acs-action", action),
        ("x-acs-content-sha256", &payload),
        ("x-acs-date", &date),
        ("x-acs-signature-nonce", &nonce),
        ("x-acs-version", "2020-04-01"),
    ];
    let lines: String = headers.iter().map(|(name, value)| format!("{name}:{value}\n")).collect();
    let names = headers.map(|(name, _)| name).join(";");
    let canonical = format!("POST\n/\n\n{lines}\n{names}\n{payload}");
    let text = format!("ACS3-HMAC-SHA256\n{}", hex::encode(Sha256::digest(canonical)));
    let signature = Hmac::<Sha256>::new_from_slice(secret.as_bytes()).unwrap().chain_update(text).finalize();
    let signature = hex::encode(signature.into_bytes());
    let authorization = format!("ACS3-HMAC-SHA256 Credential={key},SignedHeaders={names},Signature={signature}");
    let request = TestRequest::default().method(Method::POST).uri("/").set_payload(body);
    let all = headers.into_iter().chain([("authorization", authorization.as_str())]);
    all.fold(request, |request, header| request.insert_header(header))
}

async fn sent(fixture: &Fixture, requests: Vec<TestRequest>) -> Vec<(u16, Value)> {
    let site = Data::new(AppState::new(fixture.context()));
    let app = App::new().configure(|config| routes(config, &site)).wrap(from_fn(access::require_token));
    let app = init_service(app.wrap(from_fn(guard::protect))).await;
    let mut answers = Vec::new();
    for request in requests {
        let response = try_call_service(&app, request.to_request()).await.unwrap();
        let status = response.status().as_u16();
        let bytes = to_bytes(response.into_body()).await.ok().unwrap();
        answers.push((status, serde_json::from_slice(&bytes).unwrap()));
    }
    answers
}

pub(crate) async fn asked(fixture: &Fixture, key: &str, action: &str, form: &[(&str, String)]) -> (u16, Value) {
    sent(fixture, vec![signed(key, SECRET, action, form)]).await.remove(0)
}

fn named(stream: &str) -> (&'static str, String) {
    ("EventStreamingName", stream.to_owned())
}

fn description(stream: &str) -> Vec<(&'static str, String)> {
    let source = json!({ "SourceRocketMQParameters": { "InstanceId": "qingdao", "Topic": "new", "GroupID": "GID_eb", "Tag": "a" } });
    let constant = |value: &str| json!({ "Form": "CONSTANT", "Value": value });
    let sink = json!({ "SinkRocketMQParameters": { "InstanceId": constant("hohhot"), "Topic": constant("new") } });
    vec![named(stream), ("Source", source.to_string()), ("Sink", sink.to_string()), ("Tags.1.Key", "env".to_owned())]
}

#[actix_web::test]
async fn a_stream_lives_from_creation_to_removal() {
    let fixture = Fixture::with_two_streams();
    user(&fixture, "ann", Role::Operator, &[]);
    let ask = async |action: &str, form: &[(&str, String)]| {
        let (status, answer) = asked(&fixture, "ann", action, form).await;
        assert_eq!(status, 200, "{action}: {answer}");
        answer
    };
    let created = ask("CreateEventStreaming", &description("mine")).await;
    assert_eq!((created["Success"].as_bool(), created["Code"].as_str()), (Some(true), Some("Success")));
    assert!(created["Data"]["EventStreamingARN"].as_str().unwrap().ends_with("eventstreaming/mine"), "{created}");
    let again = ask("CreateEventStreaming", &description("mine")).await;
    assert_eq!((again["Success"].as_bool(), again["Code"].as_str()), (Some(false), Some("EventStreamingAlreadyExist")));

    let status = async || ask("GetEventStreaming", &[named("mine")]).await["Data"]["Status"].clone();
    assert_eq!(status().await, "READY");
    ask("StartEventStreaming", &[named("mine")]).await;
    assert_eq!(status().await, "STARTING");
    ask("PauseEventStreaming", &[named("mine")]).await;
    assert_eq!(status().await, "PAUSED");

    let shown = ask("GetEventStreaming", &[named("mine")]).await["Data"].clone();
    assert_eq!(shown["Source"]["SourceRocketMQParameters"]["GroupID"], "GID_eb");
    let changed = [
        named("mine"),
        ("Source", shown["Source"].to_string().replace("\"a\"", "\"a||b\"")),
        ("Sink", shown["Sink"].to_string()),
        ("FilterPattern", shown["FilterPattern"].as_str().unwrap().to_owned()),
    ];
    let updated = ask("UpdateEventStreaming", &changed).await;
    assert_eq!((updated["Success"].as_bool(), updated.get("Data")), (Some(true), None), "{updated}");
    let spec = &fixture.cluster.view_now().streams[&name("mine")].spec;
    assert_eq!(spec.rules.tag_expression, "a||b");

    let listed = ask("ListEventStreamings", &[("Limit", "2".to_owned())]).await["Data"].clone();
    assert_eq!((listed["Total"].as_u64(), listed["NextToken"].as_str()), (Some(3), Some("after:orders")));
    let unknown = asked(&fixture, "ann", "ListEventStreamings", &[("NextToken", "made up".to_owned())]).await;
    assert_eq!((unknown.0, unknown.1["Code"].as_str()), (400, Some("NextTokenInvalid")));
    let rest = ask("ListEventStreamings", &[("NextToken", "after:orders".to_owned())]).await["Data"].clone();
    assert_eq!(
        (rest["EventStreamings"][0]["EventStreamingName"].as_str(), rest["NextToken"].as_str()),
        (Some("payments"), Some(""))
    );

    let tags = ask("ListTagResources", &[("ResourceId.1", "mine".to_owned())]).await;
    assert_eq!(tags["TagResources"]["TagResource"][0]["TagKey"], "env");
    let option = [named("mine"), ("BusinessMode", "EventNumMode".to_owned())];
    assert_eq!(ask("UpdateEventStreamingBusinessOption", &option).await["Data"], true);

    ask("DeleteEventStreaming", &[named("mine")]).await;
    let gone = ask("GetEventStreaming", &[named("mine")]).await;
    assert_eq!((gone["Success"].as_bool(), gone["Code"].as_str()), (Some(false), Some("EventStreamingNotExisted")));
}

#[actix_web::test]
async fn statuses_count_what_was_not_delivered() {
    let (fixture, shop) = (Fixture::with_two_streams(), with_a_bus("qingdao"));
    user(&fixture, "ann", Role::Operator, &[]);
    let stream = EventStreamSpec {
        name: name("pipe"),
        about: Default::default(),
        source: EventSource::Bus(name("shop")),
        pattern: "{}".to_owned(),
        target: shop.catalog.rules.values().next().unwrap().spec.targets[0].clone(),
        desired: DesiredState::Running,
        durability: Default::default(),
        extensions: Default::default(),
    };
    fixture.cluster.alter(|state| (state.catalog, state.readers) = (shop.catalog, shop.readers));
    let put = BusCommand::Put { object: Object::Stream(Arc::new(stream)), expected: None, ends: Default::default() };
    let outcome = fixture.cluster.apply(Command::Bus(put));
    assert!(fixture.cluster.view_now().readers.contains_key(&ReaderId::Stream(name("pipe"))), "{outcome:?}");
    let rule = [("EventBusName", "shop".to_owned()), ("RuleName", "all".to_owned())];
    let counts = async |action: &str, form: &[(&str, String)], path: &str| {
        let (_, answer) = asked(&fixture, "ann", action, form).await;
        assert_eq!(answer["Success"], true, "{action}: {answer}");
        let count = |member: &str| answer.pointer(&format!("/Data/{path}/{member}")).and_then(Value::as_u64);
        ["DeadLetters", "Dropped", "Missing", "Parked"].map(count)
    };
    let of_readers = async || {
        [
            counts("GetRule", &rule, "Targets/0/DetailMap").await,
            counts("ListTargets", &rule, "Targets/0/DetailMap").await,
            counts("ListUserDefinedEventSources", &[], "EventSourceList/0/DetailMap").await,
            counts("GetEventStreaming", &[named("pipe")], "DetailedStatus/Extensions").await,
        ]
    };
    assert_eq!(of_readers().await, [[None; 4]; 4]);

    fixture.cluster.alter(|state| {
        for (id, reader) in state.readers.iter_mut() {
            let first = match id {
                ReaderId::Target { .. } => 10,
                ReaderId::Source(_) => 20,
                ReaderId::Stream(_) => 30,
            };
            let counts = &mut Arc::make_mut(reader).progress.counts;
            (counts.dead_letters, counts.dropped, counts.missing) = (first, first + 1, first + 2);
        }
        for partition in state.partitions.values_mut() {
            partition.parked.push(ParkedRecord { offset: 0, reason: String::new(), at: NOW });
        }
    });
    assert_eq!(of_readers().await, [10, 10, 20, 30].map(|first| [Some(first), Some(first + 1), Some(first + 2), None]));
    let of_stream = counts("GetEventStreaming", &[named("orders")], "DetailedStatus/Extensions").await;
    assert_eq!(of_stream, [None, None, None, Some(2)]);
}

#[actix_web::test]
async fn roles_and_scopes_hold_here_as_well() {
    let fixture = Fixture::with_two_streams();
    user(&fixture, "viewer", Role::Viewer, &[]);
    user(&fixture, "some", Role::Operator, &["ord*"]);
    let (status, refused) = asked(&fixture, "viewer", "PauseEventStreaming", &[named("orders")]).await;
    assert_eq!((status, refused["Code"].as_str()), (403, Some("AccessDenied")));
    assert_eq!(asked(&fixture, "viewer", "GetEventStreaming", &[named("orders")]).await.0, 200);
    let hidden = asked(&fixture, "some", "PauseEventStreaming", &[named("payments")]).await.1;
    assert_eq!(hidden["Code"], "EventStreamingNotExisted");
    let listed = asked(&fixture, "some", "ListEventStreamings", &[]).await.1;
    assert_eq!(listed["Data"]["Total"], 1);
    assert_eq!(asked(&fixture, "some", "CreateEventStreaming", &description("mine")).await.0, 403);
}

#[actix_web::test]
async fn an_unknown_endpoint_is_registered_by_who_may_do_that() {
    let fixture = Fixture::with_two_streams();
    user(&fixture, "operator", Role::Operator, &[]);
    user(&fixture, "chief", Role::Admin, &[]);
    let mut form = description("mine");
    let source = json!({ "SourceRocketMQParameters": {
        "InstanceEndpoint": "10.0.0.9:9876", "InstanceUsername": "ak", "InstancePassword": "hidden-sk", "Topic": "new",
    } });
    form[1].1 = source.to_string();
    assert_eq!(asked(&fixture, "operator", "CreateEventStreaming", &form).await.0, 403);
    assert_eq!(asked(&fixture, "chief", "CreateEventStreaming", &form).await.1["Success"], true);
    let instance = &fixture.cluster.view_now().instances[&name("10.0.0.9-9876")];
    assert!(instance.spec.credentials.is_some());
    let shown = asked(&fixture, "operator", "GetEventStreaming", &[named("mine")]).await.1;
    assert_eq!(shown["Data"]["Source"]["SourceRocketMQParameters"]["InstancePassword"], "******");
    let stored = fixture.cluster.view_now().to_snapshot().unwrap();
    assert!(!String::from_utf8_lossy(&stored).contains("hidden-sk"));
}

#[actix_web::test]
async fn a_request_is_good_once_and_only_for_who_signed_it() {
    let fixture = Fixture::with_two_streams();
    user(&fixture, "ann", Role::Viewer, &[]);
    let ask = |secret| signed("ann", secret, "ListEventStreamings", &[]);
    let first = ask(SECRET).to_http_request();
    let copy = |request: &actix_web::HttpRequest| {
        let headers = request.headers().iter();
        headers.fold(TestRequest::default().method(Method::POST).uri("/"), |copy, header| copy.append_header(header))
    };
    let stranger = signed("bob", SECRET, "ListEventStreamings", &[]);
    let answers = sent(
        &fixture,
        vec![
            copy(&first),
            copy(&first),
            ask("wrong"),
            stranger,
            TestRequest::post().uri("/").insert_header(("host", "localhost")),
        ],
    )
    .await;
    let codes: Vec<_> = answers.iter().map(|(status, answer)| (*status, answer["Code"].as_str().unwrap())).collect();
    let wrong = (400, "SignatureDoesNotMatch");
    assert_eq!(codes, [(200, "Success"), (400, "SignatureNonceUsed"), wrong, wrong, (400, "MissingSignature")]);
    assert!(answers[2].1["requestId"] == answers[2].1["RequestId"] && answers[2].1["requestId"].is_string());
}

#[actix_web::test]
async fn patterns_are_tried_and_unknown_actions_reported() {
    let fixture = Fixture::with_two_streams();
    user(&fixture, "ann", Role::Viewer, &[]);
    let form =
        |pattern: &str| [("Event", r#"{"id":"1","source":"a"}"#.to_owned()), ("EventPattern", pattern.to_owned())];
    let matched = asked(&fixture, "ann", "TestEventPattern", &form(r#"{"source":["a"]}"#)).await.1;
    assert_eq!(matched["Data"]["Result"], true);
    let wrong = asked(&fixture, "ann", "TestEventPattern", &form(r#"{"source":[]}"#)).await;
    assert_eq!((wrong.0, wrong.1["Code"].as_str()), (400, Some("InvalidEventPattern")));
    user(&fixture, "operator", Role::Operator, &[]);
    let unknown = asked(&fixture, "operator", "CreateSchema", &[]).await;
    assert_eq!((unknown.0, unknown.1["Code"].as_str()), (404, Some("InvalidApi.NotFound")));
    let missing = asked(&fixture, "operator", "CreateEventStreaming", &[named("x")]).await;
    assert_eq!((missing.0, missing.1["Code"].as_str()), (400, Some("MissingSource")));
}
