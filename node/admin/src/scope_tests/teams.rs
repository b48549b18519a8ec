//! The same requests by users who own the buses `orders*`, and have no streams.

use causeway_api::bus::PutBus;
use causeway_bus::settings::Checker;
use causeway_core::bus::{BusCommand, Object};

use super::*;
use crate::http::identity::Identity;

/// The answers that differ from [`REQUESTS`].
const OF_TEAMS: &[(&str, &str)] = &[
    ("POST /v1/sites", "nnn"),
    ("GET /v1/buses", "ooo"),
    ("GET /v1/buses/{name}/history", "---"),
    ("GET /v1/event-streams/{name}/history", "---"),
    ("POST /v1/targets:test", "n--"),
    ("GET /v1/dead-letters", "n--"),
    ("POST /v1/dead-letters:resend", "n--"),
    ("POST /v1/dead-letters:discard", "n--"),
    ("DELETE /v1/buses/{name}", "n--"),
    ("GET /v1/buses/{name}", "---"),
    ("PUT /v1/buses/{name}", "n--"),
    ("GET /v1/sources", "ooo"),
    ("GET /v1/event-streams", "ooo"),
    ("POST /v1/sources", "n--"),
    ("DELETE /v1/sources/{name}", "n--"),
    ("DELETE /v1/event-streams/{name}", "n--"),
    ("GET /v1/sources/{name}", "---"),
    ("GET /v1/event-streams/{name}", "---"),
    ("PUT /v1/sources/{name}", "n--"),
    ("PUT /v1/event-streams/{name}", "n--"),
    ("GET /v1/rules", "ooo"),
    ("POST /v1/rules", "n--"),
    ("DELETE /v1/rules/{bus}/{name}", "n--"),
    ("GET /v1/rules/{bus}/{name}", "---"),
    ("PUT /v1/rules/{bus}/{name}", "n--"),
    ("GET /v1/connections", "ooo"),
    ("DELETE /v1/connections/{name}", "n--"),
    ("GET /v1/connections/{name}", "---"),
    ("PUT /v1/connections/{name}", "n--"),
    ("GET /v1/destinations", "ooo"),
    ("DELETE /v1/destinations/{name}", "n--"),
    ("GET /v1/destinations/{name}", "---"),
    ("PUT /v1/destinations/{name}", "n--"),
    ("GET /v1/secrets", "ooo"),
    ("DELETE /v1/secrets/{name}", "n--"),
    ("GET /v1/secrets/{name}", "---"),
    ("PUT /v1/secrets/{name}", "n--"),
    ("POST /v1/rules/{bus}/{name}:decide", "n--"),
    ("POST /v1/sources/{name}:decide", "n--"),
    ("POST /v1/event-streams/{name}:decide", "n--"),
    ("POST /v1/buses/{name}:replay", "n--"),
    ("POST /v1/buses/{name}:cancel-replay", "n--"),
    ("GET /v1/buses/{name}/events", "n--"),
    ("GET /v1/targets", "ooo"),
    ("GET /v1/allow-list", "ooo"),
];

/// A valid object of each kind, in the order of their creation. Nothing connects to its address.
fn objects(name: &str, bus: &str) -> [(&'static str, Value); 6] {
    let target = json!({ "id": "one", "type": "rocketmq", "parameters": { "instance": "qingdao", "topic": name } });
    [
        ("secrets", json!({ "name": name, "value": { "value": "s3cret" } })),
        ("connections", json!({ "name": name, "type": "http" })),
        ("destinations", json!({ "name": name, "url": "http://127.0.0.1/" })),
        ("rules", json!({ "name": name, "bus": bus, "targets": [target] })),
        ("sources", json!({ "name": name, "bus": bus })),
        (
            "event-streams",
            json!({ "name": format!("{name}-events"), "source": { "schedule": { "cron": "0 0 0 1 1 *" } }, "target": target }),
        ),
    ]
}

/// Objects called `foreign`, and a rule on the team's bus that writes to a foreign topic.
async fn world(role: Role) -> Fixture {
    let fixture = super::world(Role::Admin);
    let (cluster, buses) = (&fixture.cluster, fixture.context().buses);
    let set_user = |role, buses: &[&str]| {
        cluster.alter(|state| {
            let user: causeway_api::user::PutUser =
                serde_json::from_value(json!({ "name": "limited", "role": role, "buses": buses })).unwrap();
            state.users.get_mut(&name("limited")).unwrap().spec = user.into();
        })
    };
    cluster.apply(Command::Bus(BusCommand::SetAllowList { rules: vec!["127.0.0.1".to_owned()], expected: 0 }));
    for bus in ["foreign", "orders"] {
        let object =
            Object::Bus(Checker::new(&buses, &cluster.view_now()).bus(&PutBus::new(bus, "qingdao")).unwrap().into());
        cluster.apply(Command::Bus(BusCommand::Put { object, expected: None, ends: BTreeMap::new() }));
    }
    set_user(Role::Admin, &[]);
    for (kind, object) in objects("foreign", "foreign").into_iter().chain([objects("foreign", "orders")[3].clone()]) {
        expect(&fixture, kind, object, 201, "").await;
    }
    set_user(role, &["orders*"]);
    fixture
}

async fn expect(fixture: &Fixture, kind: &str, object: Value, status: u16, why: &str) {
    let (found, answer) = sent(fixture, &[(Method::POST, format!("/v1/{kind}"), Some(object))]).await.remove(0);
    assert!(found == status && answer.to_string().contains(why), "{kind}: {found} {answer}");
}

fn spelled(request: &str) -> Request {
    let kind = request.split(['/', ':']).nth(2).unwrap_or_default();
    let thing = match kind {
        "event-streams" => "foreign-events",
        "buses" | "secrets" | "connections" | "destinations" | "rules" | "sources" => "foreign",
        _ => names(request)[0],
    };
    let ((method, mut path, body), target) = (super::spelled(request, thing), "foreign/foreign/one");
    path.extend((request == "GET /v1/dead-letters").then(|| format!("?target={target}")));
    let stop = json!({ "queue": "q", "from": 0, "until": 1 });
    let object = objects("foreign", "foreign").into_iter().find(|(of, _)| *of == kind).map(|(_, object)| object);
    let body = body.map(|usual| match (kind, request.split_once(':').unwrap_or_default().1) {
        ("targets", _) => json!({ "target": target }),
        ("dead-letters", _) => json!({ "target": target, "all": true }),
        (_, "decide") => json!({ "target": (kind == "rules").then_some("one"), "skip": true, "stop": stop }),
        ("buses", "replay") => json!({ "rules": ["foreign"], "from": 0 }),
        ("buses", "cancel-replay") => json!({ "rules": ["foreign"] }),
        ("buses", _) => json!(PutBus::new("foreign", "qingdao")),
        _ => object.unwrap_or(usual),
    });
    (method, path, body)
}

#[actix_web::test]
async fn no_request_or_action_reaches_anything_of_another_team() {
    for (column, role) in ROLES.into_iter().enumerate() {
        let fixture = world(role).await;
        let before = fixture.cluster.view_now();
        let requests = Vec::from_iter(REQUESTS.iter().map(|(request, _)| spelled(request)));
        let about_missing = sent(&fixture, &Vec::from_iter(requests.iter().map(request_about_nothing))).await;
        for (index, (status, answer)) in sent(&fixture, &requests).await.into_iter().enumerate() {
            let (request, expected) =
                OF_TEAMS.iter().find(|(own, _)| *own == REQUESTS[index].0).unwrap_or(&REQUESTS[index]);
            assert_eq!(
                Some(verdict(status, answer["error"]["code"].as_str().unwrap_or_default())),
                expected.chars().nth(column),
                "{request} by {role}: {answer}"
            );
            if format!("{:?}", requests[index]).contains("foreign") {
                assert_eq!(
                    about_nothing(&answer.to_string()),
                    about_missing[index].1.to_string(),
                    "{request} by {role}"
                );
            } else {
                assert!(!answer.to_string().contains("foreign"), "{request} by {role}: {answer}");
            }
        }
        for (action, ..) in crate::eventbridge::BUS_ACTIONS {
            let mut answers = Vec::new();
            for thing in ["foreign", "missing"] {
                let form =
                    ["EventBusName", "RuleName", "EventSourceName", "ConnectionName", "ApiDestinationName", "EventId"]
                        .map(|parameter| (parameter, thing.to_owned()));
                let (_, answer) = act(&fixture, "limited", action, &form).await;
                answers.push(json!([answer["Code"], answer["Message"], answer["Data"]]).to_string());
            }
            assert_eq!(about_nothing(&answers[0]), answers[1], "{action} by {role}");
        }
        let after = fixture.cluster.view_now();
        assert_eq!((outside(&after), after.catalog), (outside(&before), before.catalog));
    }
}

#[actix_web::test]
async fn a_team_makes_its_own_objects_and_uses_none_of_others() {
    let fixture = world(Role::Operator).await;
    for (kind, object) in objects("orders-new", "orders") {
        expect(&fixture, kind, object, 201, "").await;
    }
    let rule = |kind: &str, parameters: Value| json!({ "bus": "orders", "name": "more", "targets": [{ "id": "a", "type": kind, "parameters": parameters }] });
    let topic = json!({ "instance": "qingdao", "topic": "foreign-in" });
    for (kind, object, status, why) in [
        (
            "rules",
            rule("http", json!({ "url": "http://127.0.0.1/", "token": "secret:foreign" })),
            404,
            "no secret foreign",
        ),
        (
            "rules",
            rule("http", json!({ "url": "http://127.0.0.1/", "connection": "foreign" })),
            404,
            "no connection foreign",
        ),
        ("rules", rule("bus", json!({ "bus": "foreign" })), 404, "no bus foreign"),
        ("rules", rule("rocketmq", topic.clone()), 403, "only use the topics"),
        ("sources", json!({ "name": "more", "bus": "orders", "rocketmq": topic }), 403, "only use the topics"),
        (
            "buses",
            json!({ "name": "orders-2", "instance": "qingdao", "topic": "foreign-in" }),
            403,
            "only use the topics",
        ),
        ("rules", json!({ "bus": "orders", "name": "foreign" }), 403, "somebody else"),
        ("secrets", json!({ "name": "orders-2", "value": { "env": "DB_PASSWORD" } }), 403, "only an administrator"),
        ("streams", create_orders("orders-2"), 403, "may only have buses"),
    ] {
        expect(&fixture, kind, object, status, why).await;
    }
    let (status, answer) = sent(&fixture, &[(Method::DELETE, "/v1/buses/orders".to_owned(), None)]).await.remove(0);
    assert!(status == 403 && !answer.to_string().contains("foreign"), "{answer}");
    let (_, rules) = act(&fixture, "limited", "ListRules", &[("EventBusName", "orders".to_owned())]).await;
    assert_eq!(rules["Data"]["Total"], 1, "{rules}");
}

#[actix_web::test]
async fn a_team_changes_nothing_that_others_use() {
    let fixture = world(Role::Operator).await;
    let login =
        json!({ "name": "orders", "type": "http", "parameters": { "username": "a", "password": "secret:orders" } });
    expect(&fixture, "secrets", json!({ "name": "orders", "value": { "value": "first" } }), 201, "").await;
    expect(&fixture, "connections", login, 201, "").await;
    let (cluster, buses) = (&fixture.cluster, fixture.context().buses);
    let who = Identity::of(&cluster.view_now().users[&name("limited")]);
    let secret = serde_json::from_value(json!({ "name": "orders", "value": { "value": "second" } })).unwrap();
    let secret = Object::Secret(Checker::new(&buses, &cluster.view_now()).secret(&secret).unwrap().into());
    assert!(who.expect_owned(&cluster.view_now(), &secret).is_ok());

    let targets = json!([
        { "id": "a", "type": "http", "parameters": { "url": "http://127.0.0.1/", "connection": "orders" } },
    ]);
    let rule = serde_json::from_value(json!({ "bus": "foreign", "name": "more", "targets": targets })).unwrap();
    let object = Object::Rule(Checker::new(&buses, &cluster.view_now()).rule(&rule).unwrap().into());
    cluster.apply(Command::Bus(BusCommand::Put { object, expected: None, ends: BTreeMap::new() }));
    let refusal = who.expect_owned(&cluster.view_now(), &secret).unwrap_err().to_string();
    assert_eq!(refusal, "secret orders is used by somebody else: ask an administrator");
}
