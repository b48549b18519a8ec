//! Secrets of targets, and quotes of messages, in both APIs. `tests/tests/local/bus_secrets.rs` has their delivery.

use std::pin::Pin;
use std::sync::Arc;

use actix_web::App;
use actix_web::body::MessageBody as _;
use actix_web::http::Method;
use actix_web::middleware::from_fn;
use actix_web::test::{TestRequest, call_and_read_body_json, call_service, init_service};
use actix_web::web::Data;
use causeway_api::audit::AuditRecord;
use causeway_core::bus::{BusCommand, DestinationSpec, Object, ObjectId, Parameter, Setting};
use causeway_core::command::Command;
use causeway_core::delivery::ParkedRecord;
use causeway_core::error_code::ErrorCode;
use causeway_core::fault::{Fault, Resolution};
use causeway_core::ids::{Epoch, InstanceIdentity};
use causeway_core::instance::InstanceSpec;
use causeway_core::partition::ResolvedFault;
use causeway_core::run_state::RunState;
use causeway_core::user::{Role, UserSpec};
use causeway_rocketmq::stub::{Stub, StubOptions};
use serde_json::{Value, json};

use crate::audit_record::record_by;
use crate::eventbridge::tests::{asked, give_key};
use crate::http::auth::token_hash;
use crate::http::identity::Identity;
use crate::server::router_tests::{Ask, run};
use crate::server::{access, routes};
use crate::state::AppState;
use crate::tests::{Fixture, NOW, TOKEN, name};

/// Part of every secret, and of every value of a message.
const PLANTED: &str = "planted";
const HEADERS: &str = r#"{"Authorization":"Bearer planted-1","x-city":"qd"}"#;
const MASKED: &str = r#"{"Authorization":"******","x-city":"qd"}"#;
const URL: &str = "https://a.test/in?access_token=planted-2";
const RULE: &str = "/v1/rules/shop/all";

/// The bus `shop`, and the users `viewer` and `operator` with their names as tokens.
struct Shop {
    fixture: Fixture,
    _broker: Stub,
}

impl Shop {
    async fn start() -> Self {
        let (fixture, broker) = (Fixture::with_two_streams(), Stub::start(StubOptions::default()).await.unwrap());
        broker.store().create_topic("CAUSEWAY_BUS_shop", 4);
        let cluster = &fixture.cluster;
        let instance = InstanceSpec::new(name("here"), name("here"), vec![broker.address()]);
        cluster.apply(Command::put_instance(instance, InstanceIdentity(9), None));
        cluster.apply(Command::Bus(BusCommand::SetAllowList { rules: vec!["*.test".to_owned()], expected: 0 }));
        for (user, role) in [("viewer", Role::Viewer), ("operator", Role::Operator)] {
            let spec = UserSpec {
                name: name(user),
                role,
                streams: Vec::new(),
                topics: Vec::new(),
                extensions: Default::default(),
            };
            cluster.apply(Command::put_user(spec, None));
            cluster.apply(Command::PutUserToken { user: name(user), hash: Some(token_hash(user)) });
            give_key(&fixture, user);
        }
        let shop = Self { fixture, _broker: broker };
        shop.store("/v1/buses/shop", json!({ "name": "shop", "instance": "here" })).await.unwrap();
        shop
    }

    async fn get(&self, token: &str, path: &str) -> Value {
        let bearer = format!("Bearer {token}");
        run(&self.fixture, vec![Ask(Method::GET, path, None, &[("Authorization", &bearer)])]).await.remove(0).2
    }

    /// Creates or changes an object. Returns its settings, or the refusal.
    async fn store(&self, path: &str, settings: Value) -> Result<Value, String> {
        let version = self.get(TOKEN, path).await["version"].as_u64().map(|version| version.to_string());
        let collection = path.split('/').take(3).collect::<Vec<_>>().join("/");
        let headers: Vec<_> = version.iter().map(|version| ("If-Match", version.as_str())).collect();
        let (method, path) = if version.is_some() { (Method::PUT, path) } else { (Method::POST, &*collection) };
        let (status, _, answer) = run(&self.fixture, vec![Ask(method, path, Some(settings), &headers)]).await.remove(0);
        if status.is_success() { Ok(answer["settings"].clone()) } else { Err(answer.to_string()) }
    }

    /// Stores the only target of the rule, and returns its parameters.
    async fn target(&self, kind: &str, parameters: Value) -> Result<Value, String> {
        let targets = json!([{ "id": "t", "type": kind, "parameters": parameters }]);
        let rule = self.store(RULE, json!({ "bus": "shop", "name": "all", "targets": targets })).await?;
        Ok(rule["targets"][0]["parameters"].clone())
    }

    async fn action(&self, user: &str, action: &str, more: &[(&str, Value)]) -> Value {
        let more = more.iter().map(|(name, value)| (*name, value.as_str().map_or(value.to_string(), str::to_owned)));
        let form: Vec<_> =
            [("EventBusName", "shop".to_owned()), ("RuleName", "all".to_owned())].into_iter().chain(more).collect();
        let (_, answer) = asked(&self.fixture, user, action, &form).await;
        assert_eq!(answer["Code"], "Success", "{action}: {answer}");
        answer["Data"].clone()
    }

    /// The sealed values of the state that are planted ones, in clear.
    fn sealed(&self) -> Vec<String> {
        let (view, secrets) = (self.fixture.cluster.view_now(), self.fixture.context().secrets);
        let reveal = |sealed: &[u8]| secrets.reveal(&causeway_core::instance::SecretReference::Sealed(sealed.to_vec()));
        let mut all: Vec<_> = view.sealed_secrets().map(|sealed| reveal(sealed).unwrap().to_string()).collect();
        all.retain(|secret| secret.contains(PLANTED));
        all.sort();
        all
    }

    fn stores_in_clear(&self) -> bool {
        String::from_utf8_lossy(&self.fixture.cluster.view_now().to_snapshot().unwrap()).contains(PLANTED)
    }

    async fn shows_no_secret(&self) {
        for path in ["/v1/rules", "/v1/connections", "/v1/destinations", "/v1/sources", "/v1/audit"] {
            let shown = self.get(TOKEN, path).await.to_string();
            assert!(shown.contains("items") && !shown.contains(PLANTED), "{shown}");
        }
        for action in ["GetRule", "ListRules", "ListTargets", "ListConnections", "ListApiDestinations"] {
            let shown = self.action("viewer", action, &[]).await.to_string();
            assert!(!shown.contains(PLANTED), "{action}: {shown}");
        }
    }
}

#[actix_web::test]
async fn a_mask_keeps_a_secret_for_its_own_address_only() {
    let shop = Shop::start().await;
    let query = json!({ "value": { "v": "planted-3" }, "template": { "sig": "${v}" } });
    let given =
        json!({ "url": "https://a.test/", "headers": HEADERS, "query": query, "body": { "secret": "planted-4" } });
    let mut shown = shop.target("http", given.clone()).await.unwrap();
    assert_eq!((&shown["headers"], &shown["body"]), (&json!(MASKED), &json!("******")));
    let (sealed, version) = (shop.sealed(), shop.get(TOKEN, RULE).await["version"].clone());
    assert_eq!(sealed, [r#""Bearer planted-1""#, r#""planted-3""#, "planted-4"]);
    shop.target("http", given).await.unwrap();
    assert_eq!(shop.get(TOKEN, RULE).await["version"], version, "a repeated request changes nothing");

    shown["headers"] = json!(MASKED.replace("qd", "ht"));
    assert_eq!(shop.target("http", shown.clone()).await.unwrap(), shown);
    assert_eq!(shop.sealed(), sealed);
    let mut renamed = shown.clone();
    renamed["headers"] = json!(MASKED.replace("Authorization", "x-echo"));
    assert!(shop.target("http", renamed).await.unwrap_err().contains("give the secret"));
    shown["url"] = json!("https://b.test/");
    let refused = shop.target("http", shown).await.unwrap_err();
    assert!(["headers", "query", "body"].iter().all(|key| refused.contains(&format!("parameters.{key}"))), "{refused}");

    for (kind, parameters) in [
        ("http", json!({ "url": "https://ann:planted@a.test/" })),
        ("rocketmq", json!({ "instance": "here", "topic": { "secret": "planted" } })),
        ("s3", json!({ "url": { "secret": "planted" } })),
    ] {
        let refused = shop.target(kind, parameters).await.unwrap_err();
        assert!(!refused.contains(PLANTED), "{refused}");
    }
    shop.shows_no_secret().await;
    assert!(!shop.stores_in_clear());
}

#[actix_web::test]
async fn a_destination_does_not_move_with_the_secrets_of_its_targets() {
    let shop = Shop::start().await;
    let put = async |name: &str, url: &str| {
        shop.store(&format!("/v1/destinations/{name}"), json!({ "name": name, "url": url })).await
    };
    assert_eq!(put("crm", URL).await.unwrap()["url"], "******");
    put("other", "https://b.test/").await.unwrap();
    shop.target("destination", json!({ "destination": "crm", "headers": HEADERS })).await.unwrap();
    let moved = shop.target("destination", json!({ "destination": "other", "headers": MASKED })).await;
    assert!(moved.unwrap_err().contains("give the secret"));
    assert!(put("crm", "https://b.test/").await.unwrap_err().contains("target shop/all/t would send"));
    put("crm", &format!("{URL}b")).await.unwrap();
    put("crm", "******").await.unwrap();
    assert_eq!(shop.sealed()[1], format!("{URL}b"));
    shop.shows_no_secret().await;
    assert!(!shop.stores_in_clear());
}

#[actix_web::test]
async fn an_sdk_writes_back_what_it_has_read_and_the_secrets_stay() {
    let shop = Shop::start().await;
    let headers = json!({ "ResourceKey": "headers", "Form": "CONSTANT", "Value": HEADERS });
    let text = json!({ "ResourceKey": "text", "Form": "CONSTANT", "Value": "paid" });
    let targets = json!([
        { "Id": "hook", "Type": "http", "Endpoint": URL, "ParamList": [headers] },
        { "Id": "chat", "Type": "acs.dingtalk", "Endpoint": URL, "ParamList": [text] },
    ]);
    shop.action("operator", "CreateRule", &[("FilterPattern", json!({})), ("EventTargets", targets)]).await;
    let oauth = json!({ "AuthorizationType": "OAUTH_AUTH", "OAuthParameters": {
        "AuthorizationEndpoint": URL, "ClientParameters": { "ClientID": "c", "ClientSecret": "planted-5" },
        "OAuthHttpParameters": { "HeaderParameters": [{ "Key": "authorization", "Value": "Basic planted-6" }] },
    } });
    let connection = ("ConnectionName", json!("crm"));
    shop.action("operator", "CreateConnection", &[connection.clone(), ("AuthParameters", oauth)]).await;
    let http = ("HttpApiParameters", json!({ "Endpoint": URL }));
    shop.action("operator", "CreateApiDestination", &[("ApiDestinationName", json!("crm")), connection.clone(), http])
        .await;
    let sealed = shop.sealed();
    assert_eq!(sealed.len(), 7, "{sealed:?}");

    let mut read = shop.action("operator", "GetRule", &[]).await["Targets"].clone();
    read.as_array_mut().unwrap().iter_mut().for_each(|target| target["ErrorsTolerance"] = json!("NONE"));
    shop.action("operator", "PutTargets", &[("Targets", read)]).await;
    let read = shop.action("operator", "GetConnection", std::slice::from_ref(&connection)).await;
    let auth = ("AuthParameters", read["Connections"][0]["AuthParameters"].clone());
    shop.action("operator", "UpdateConnection", &[connection, auth]).await;
    shop.action(
        "operator",
        "UpdateApiDestination",
        &[("ApiDestinationName", json!("crm")), ("Description", json!("new"))],
    )
    .await;
    assert_eq!(shop.sealed(), sealed);
    shop.shows_no_secret().await;
    assert!(!shop.stores_in_clear());
}

#[actix_web::test]
async fn values_that_version_6_stored_are_hidden_and_sealed_with_the_next_change() {
    let shop = Shop::start().await;
    let cluster = &shop.fixture.cluster;
    shop.target("http", json!({ "url": "https://a.test/" })).await.unwrap();
    // The commands and audit records of version 6.
    let id = cluster.view_now().catalog.rules.keys().next().unwrap().clone();
    let Some((Object::Rule(mut rule), version)) = cluster.view_now().catalog.get(&ObjectId::Rule(id)) else { panic!() };
    let constant = |key: &str, text: &str| Parameter {
        key: key.to_owned(),
        form: None,
        value: Some(Setting::Text(text.to_owned())),
        template: None,
    };
    let target = &mut Arc::make_mut(&mut rule).targets[0];
    target.parameters = vec![constant("headers", HEADERS), constant("url", URL)];
    target.annotation = Some(json!({ "Endpoint": URL }).to_string());
    target.extensions = Default::default();
    let (url, method) = (Setting::Text(URL.to_owned()), "POST".to_owned());
    let destination = DestinationSpec {
        name: name("crm"),
        description: String::new(),
        url,
        method,
        connection: None,
        extensions: Default::default(),
    };
    for (object, expected) in [(Object::Rule(rule), Some(version)), (Object::Destination(Arc::new(destination)), None)]
    {
        cluster.apply(Command::Bus(BusCommand::Put { object, expected, ends: Default::default() }));
    }
    let made = |value: &str| {
        let template = r#"{"Authorization":"Basic ${v}"}"#;
        json!({ "headers": { "form": "TEMPLATE", "template": template, "value": json!({ "v": value }).to_string() } })
    };
    let long = json!({ "headers": json!({ "Cookie": PLANTED.repeat(200) }).to_string() });
    let steps = [
        Value::Null,
        json!({ "url": URL }),
        long,
        made("planted-7"),
        Value::Null,
        made("planted-8"),
        made("planted-9"),
    ];
    for pair in steps.windows(2) {
        let [before, after] = [0, 1].map(|at| json!({ "targets": { "t.1": { "parameters": pair[at] } } }));
        let request =
            record_by(&Identity::administrator(name("admin")), ("rule.change", &"shop/all"), (&before, &after));
        cluster.apply(Command::Audited { request, command: Box::new(Command::Note) });
    }
    shop.shows_no_secret().await;
    assert!(shop.sealed().is_empty());

    let kept = json!({ "url": "******", "headers": MASKED, "method": "PUT" });
    assert_eq!(shop.target("http", kept.clone()).await.unwrap(), kept);
    assert_eq!(shop.sealed(), [r#""Bearer planted-1""#, URL]);
    let records: Vec<AuditRecord> =
        serde_json::from_value(shop.get(TOKEN, "/v1/audit").await["items"].clone()).unwrap();
    assert_eq!(records.iter().filter(|record| record.redacted).count(), steps.len() - 1);
    assert!(records.iter().all(|record| record.is_intact() != record.redacted));
}

#[actix_web::test]
async fn a_target_keeps_its_keys_and_its_order_until_a_change_names_them() {
    let shop = Shop::start().await;
    let cluster = &shop.fixture.cluster;
    let put = async |mut target: Value, method: &str| {
        (target["id"], target["type"], target["concurrency"]) = (json!("t"), json!("http"), json!(4));
        target["parameters"] = json!({ "url": "https://a.test/", "method": method });
        let rule = shop.store(RULE, json!({ "bus": "shop", "name": "all", "targets": [target] })).await.unwrap();
        let view = cluster.view_now();
        let stored = &view.catalog.rules.values().next().unwrap().spec.targets[0].extensions;
        let shown = ["keeps_order", "keyed_by_source"].map(|name| rule["targets"][0][name].as_bool());
        ([stored.keeps_order, stored.keyed_by_source], shown)
    };
    assert_eq!(put(json!({}), "POST").await, ([true; 2], [None; 2]));
    let off = ([false; 2], [Some(false); 2]);
    assert_eq!(put(json!({ "keeps_order": false, "keyed_by_source": false }), "POST").await, off);
    assert_eq!(put(json!({}), "PUT").await, off);

    cluster.alter(|state| state.cluster_version = 8);
    let shown = shop.get(TOKEN, RULE).await["settings"]["targets"][0].clone();
    assert_eq!((shown["id"].as_str(), shown.get("keeps_order")), (Some("t"), None), "0.3.0 would refuse the field");
    assert_eq!(put(json!({}), "PATCH").await.0, [false; 2]);
    assert_eq!(put(json!({ "keeps_order": true }), "PATCH").await.0, [true, false]);
}

/// The first event of a route that streams.
async fn first_event(fixture: &Fixture, token: &str, path: &str) -> String {
    let site = Data::new(AppState::new(fixture.context()));
    let app =
        init_service(App::new().configure(|config| routes(config, &site)).wrap(from_fn(access::require_token))).await;
    let request = TestRequest::get().uri(path).insert_header(("Authorization", format!("Bearer {token}")));
    let mut body = call_service(&app, request.to_request()).await.into_body();
    crate::server::look(&site, NOW);
    let piece = std::future::poll_fn(|context| Pin::new(&mut body).poll_next(context)).await;
    String::from_utf8(piece.unwrap().unwrap().to_vec()).unwrap()
}

#[actix_web::test]
async fn only_operators_see_why_a_record_of_a_stream_was_refused() {
    let reason = || format!("the tag {PLANTED}: a; b is illegal");
    for fault in
        [Fault::BadRecord { offset: 3, reason: reason() }, Fault::Repeated { offset: 3, times: 5, reason: reason() }]
    {
        let shop = Shop::start().await;
        let partition = shop.fixture.cluster.view_now().partitions.keys().next().unwrap().clone();
        assert!(fault.cause().contains("source offset 3") && !fault.cause().contains(PLANTED));
        shop.fixture.cluster.apply(Command::RaiseFault { partition, epoch: Epoch(1), fault });
        for user in ["viewer", "operator"] {
            let mut answers = Vec::new();
            for path in [
                "status",
                "overview",
                "streams",
                "streams/orders",
                "streams/orders:status",
                "streams/orders/partitions",
            ] {
                answers.push(shop.get(user, &format!("/v1/{path}")).await.to_string());
            }
            for path in ["/v1/watch", "/v1/overview?watch=true"] {
                answers.push(first_event(&shop.fixture, user, path).await);
            }
            answers.push(
                shop.action(user, "GetEventStreaming", &[("EventStreamingName", json!("orders"))]).await.to_string(),
            );
            for answer in answers {
                assert!(answer.contains("source offset 3") && answer.contains("CWY-0406"), "{answer}");
                assert_eq!(answer.contains(PLANTED), user == "operator", "{answer}");
            }
        }
    }
}

#[actix_web::test]
async fn the_wording_of_a_reason_does_not_decide_who_sees_it() {
    let shop = Shop::start().await;
    let id = shop.fixture.cluster.view_now().partitions.keys().next().unwrap().clone();
    let gauge = shop.fixture.context().board.partition(&id, Epoch(1), NOW);
    let site = Data::new(AppState::new(shop.fixture.context()));
    let app = App::new().configure(|config| routes(config, &site)).wrap(from_fn(access::require_token));
    let app = init_service(app.wrap(from_fn(crate::http::language::translate))).await;
    let get = async |user: &str, path: &str, language: &str| {
        let request = TestRequest::get().uri(path).insert_header(("Authorization", format!("Bearer {user}")));
        let request = request.insert_header(("Causeway-Language", language)).to_request();
        call_and_read_body_json::<_, _, Value>(&app, request).await
    };
    gauge.set_condition(RunState::Blocked, Some(ErrorCode::BadRecord), Some(format!("{PLANTED} is no tag")), NOW);
    crate::server::look(&site, NOW);
    // The second round gets the survey that the first one has left.
    for user in ["operator", "viewer", "operator", "viewer"] {
        for (path, part) in [
            ("/v1/status", "streams"),
            ("/v1/status", "events"),
            ("/v1/overview", "streams"),
            ("/v1/overview", "events"),
            ("/v1/streams/orders/partitions", "items"),
        ] {
            let answer = get(user, path, "en").await;
            assert_eq!(answer[part].to_string().contains(PLANTED), user == "operator", "{answer}");
            assert_eq!(answer.to_string().contains(PLANTED), user == "operator", "{answer}");
        }
    }
    assert!(get("viewer", "/v1/streams/orders", "zh").await.to_string().contains("仅 operator 可见"));

    gauge.set_condition(RunState::Blocked, Some(ErrorCode::Unreachable), Some("b:1 is away".to_owned()), NOW);
    shop.fixture.cluster.alter(|state| {
        let partition = state.partitions.get_mut(&id).unwrap();
        partition.parked.push(ParkedRecord { offset: 3, reason: PLANTED.to_owned(), at: NOW });
        let fault = Fault::DamagedRecord { offset: 4, reason: PLANTED.to_owned() };
        partition.resolved.push(ResolvedFault { fault, resolution: Resolution::Skip, at: NOW });
    });
    for (user, quotes) in [("viewer", 0), ("operator", 2)] {
        let answer = get(user, "/v1/streams/orders/partitions", "en").await.to_string();
        assert!(answer.contains("b:1 is away") && answer.matches(PLANTED).count() == quotes, "{answer}");
    }
}
