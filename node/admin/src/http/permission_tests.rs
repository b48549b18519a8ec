//! Expected permissions, written by hand: a request and the responses for six users.

use actix_web::http::{Method, StatusCode};
use causeway_core::command::Command;
use causeway_core::stream::StreamSpec;
use causeway_core::user::{NamePattern, Role, UserSpec};
use serde_json::{Value, json};

use crate::http::auth::token_hash;
use crate::server::router_tests::{Ask, run};
use crate::tests::{Fixture, create_link, create_orders, name, orders};

/// Columns of [`MATRIX`]: users with all streams, then those restricted to `orders*`.
const USERS: [(&str, Role, bool); 6] = [
    ("viewer", Role::Viewer, false),
    ("operator", Role::Operator, false),
    ("admin-2", Role::Admin, false),
    ("viewer-of-orders", Role::Viewer, true),
    ("operator-of-orders", Role::Operator, true),
    ("admin-of-orders", Role::Admin, true),
];

/// `y`: allowed. `n`: forbidden (403). `-`: not found for this user (404).
const MATRIX: &[(&str, &str, &str)] = &[
    ("GET", "/v1/identity", "yyyyyy"),
    ("POST", "/v1/identity:assume", "yyyyyy"),
    ("POST", "/v1/dry-runs", "nyynyy"),
    ("GET", "/v1/status", "yyyyyy"),
    ("GET", "/v1/watch?figures=x", "yyyyyy"),
    ("GET", "/v1/version", "yyyyyy"),
    ("GET", "/v1/overview", "yyyyyy"),
    ("GET", "/v1/streams/payments/history", "yyy---"),
    ("GET", "/v1/instances/qingdao/messages?topic=payments", "nyynnn"),
    ("GET", "/v1/instances/qingdao/messages?topic=orders", "nyynyy"),
    ("GET", "/metrics", "yyynnn"),
    ("GET", "/v1/streams", "yyyyyy"),
    ("GET", "/v1/streams/orders", "yyyyyy"),
    ("GET", "/v1/streams/payments", "yyy---"),
    ("GET", "/v1/streams/payments:status", "yyy---"),
    ("GET", "/v1/streams/payments/rules", "yyy---"),
    ("GET", "/v1/streams/payments/partitions", "yyy---"),
    ("GET", "/v1/streams/payments/partitions/broker-a/0", "yyy---"),
    ("GET", "/v1/streams/orders/failures", "nyynyy"),
    ("GET", "/v1/streams/payments/failures", "nyyn--"),
    ("POST", "/v1/streams:preview", "nyynyy"),
    ("POST", "/v1/streams", "nyynyy"),
    ("PUT", "/v1/streams/orders", "nyynyy"),
    ("PUT", "/v1/streams/payments", "nyyn--"),
    ("POST", "/v1/streams/orders:pause", "nyynyy"),
    ("POST", "/v1/streams/payments:pause", "nyyn--"),
    ("POST", "/v1/streams/payments:resume", "nyyn--"),
    ("POST", "/v1/streams/payments:replay", "nyyn--"),
    ("POST", "/v1/streams/payments:retire-queues", "nyyn--"),
    ("POST", "/v1/streams/payments:verify", "nyyn--"),
    ("POST", "/v1/streams/payments:verified", "nyyn--"),
    ("POST", "/v1/streams/payments/partitions/broker-a/0:verify", "nyyn--"),
    ("POST", "/v1/streams/payments/partitions/broker-a/0:resolve", "nyyn--"),
    ("DELETE", "/v1/streams/payments", "nyyn--"),
    ("GET", "/v1/links", "yyyyyy"),
    ("GET", "/v1/links/dr", "yyy---"),
    ("GET", "/v1/links/dr/groups", "yyy---"),
    ("GET", "/v1/links/dr/readiness", "yyy---"),
    ("GET", "/v1/links/dr/clients", "yyy---"),
    ("GET", "/v1/links/dr/moves", "yyy---"),
    ("GET", "/v1/links/dr/exposure", "yyy---"),
    ("GET", "/v1/links/dr/drift", "yyy---"),
    ("GET", "/v1/links/dr/drift?with_users=true", "nyy---"),
    ("POST", "/v1/links/dr:align", "nyyn--"),
    ("POST", "/v1/links/dr:align?with_users=true", "nnyn--"),
    ("POST", "/v1/links/dr/groups/billing:follow", "nyyn--"),
    ("GET", "/v1/links/dr/drill", "yyy---"),
    ("POST", "/v1/links/dr/drill", "nyyn--"),
    ("POST", "/v1/links/dr/drill:end", "nyyn--"),
    ("POST", "/v1/links", "nyynyy"),
    ("PUT", "/v1/links/dr", "nyyn--"),
    ("POST", "/v1/links/dr:translate-offsets", "nyyn--"),
    ("POST", "/v1/links/dr:pause", "nyyn--"),
    ("POST", "/v1/links/dr:resume", "nyyn--"),
    ("POST", "/v1/links/dr:verified", "nyyn--"),
    ("DELETE", "/v1/links/dr", "nyyn--"),
    ("POST", "/v1/migrations/qingdao:assess", "nyynnn"),
    ("POST", "/v1/migrations/qingdao:finish", "nyynnn"),
    ("GET", "/v1/sites", "yyyyyy"),
    ("POST", "/v1/sites", "nyynyy"),
    ("GET", "/v1/sites/missing/readiness", "------"),
    ("POST", "/v1/sites/missing:abort", "n--n--"),
    ("POST", "/v1/rules:test", "yyyyyy"),
    ("GET", "/v1/instances", "yyyyyy"),
    ("GET", "/v1/instances/qingdao", "yyyyyy"),
    ("POST", "/v1/instances/qingdao:test", "nyynyy"),
    ("POST", "/v1/instances", "nnynnn"),
    ("POST", "/v1/instances/qingdao/brokers/broker-a:accept", "nnynnn"),
    ("POST", "/v1/instances/qingdao/brokers/broker-a:rename?to=broker-b", "nnynnn"),
    ("PUT", "/v1/instances/qingdao", "nnynnn"),
    ("DELETE", "/v1/instances/qingdao", "nnynnn"),
    ("GET", "/v1/networks", "yyyyyy"),
    ("GET", "/v1/networks/vpc-1", "yyyyyy"),
    ("POST", "/v1/networks", "nnynnn"),
    ("PUT", "/v1/networks/vpc-1", "nnynnn"),
    ("DELETE", "/v1/networks/vpc-1", "nnynnn"),
    ("GET", "/v1/nodes", "yyyyyy"),
    ("POST", "/v1/nodes/node-1:drain", "nnynnn"),
    ("DELETE", "/v1/nodes/node-1", "nnynnn"),
    ("POST", "/v1/cluster/join-tokens", "nnynnn"),
    ("GET", "/v1/cluster/backup", "nnynnn"),
    ("GET", "/v1/cluster/moves", "yyyyyy"),
    ("POST", "/v1/cluster/leader", "nnynnn"),
    ("POST", "/v1/cluster/sealing-key:rotate?dry_run=true", "nnynnn"),
    ("POST", "/v1/cluster/upgrade:finish?dry_run=true", "nnynnn"),
    ("GET", "/v1/audit", "nnynnn"),
    ("GET", "/v1/users", "nnynnn"),
    ("POST", "/v1/users", "nnynnn"),
    ("GET", "/v1/users/viewer", "nnynnn"),
    // The same requests with different spelling.
    ("GET", "/v1/cluster/%62ackup", "nnynnn"),
    ("GET", "/v1/user%73", "nnynnn"),
    ("GET", "/%6detrics", "yyynnn"),
    ("GET", "/v1/streams/orders/failure%73", "nyynyy"),
    ("GET", "/v1/streams/failures", "------"),
    ("GET", "/v1//users", "nnynnn"),
    ("GET", "/nowhere", "nnynnn"),
    ("PUT", "/v1/users/viewer", "nnynnn"),
    ("DELETE", "/v1/users/viewer", "nnynnn"),
    ("POST", "/v1/users/viewer:token", "nnynnn"),
    ("DELETE", "/v1/users/viewer:token", "nnynnn"),
    ("POST", "/v1/users/viewer/access-keys", "nnynnn"),
    ("DELETE", "/v1/users/viewer/access-keys/x", "nnynnn"),
];

fn fixture() -> Fixture {
    let fixture = Fixture::with_a_link();
    for (user, role, is_limited) in USERS {
        let streams = is_limited.then(|| NamePattern::new("orders*").unwrap()).into_iter().collect();
        let spec = UserSpec { name: name(user), role, streams, topics: Vec::new(), extensions: Default::default() };
        fixture.cluster.apply(Command::put_user(spec, None));
        fixture.cluster.apply(Command::PutUserToken { user: name(user), hash: Some(token_hash(user)) });
    }
    fixture
}

/// Classifies the response to a request with an empty body. Other errors of a request are reported only to users who
/// may send it.
fn verdict(status: StatusCode, body: &Value) -> char {
    match (status, body["error"]["code"].as_str()) {
        (StatusCode::FORBIDDEN, Some("CWY-0207")) => 'n',
        (StatusCode::NOT_FOUND, Some("CWY-0105" | "CWY-0121" | "CWY-0128")) => '-',
        (StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN, _) => '?',
        _ => 'y',
    }
}

#[actix_web::test]
async fn each_role_may_do_what_is_written_down() {
    for (method, path, expected) in MATRIX {
        let mut found = String::new();
        for (user, ..) in USERS {
            // A new cluster for each request, because some requests delete what the next one needs.
            let fixture = fixture();
            let bearer = format!("Bearer {user}");
            let headers = [("Authorization", bearer.as_str())];
            let method: Method = method.parse().unwrap();
            let body = match path.strip_prefix("/v1/streams/") {
                _ if method == Method::GET => None,
                Some(stream) if method == Method::PUT => Some(create_orders(stream)),
                _ if path == &"/v1/links/dr" => Some(create_link()),
                _ if path.ends_with(":resolve") => Some(json!({ "retry": {} })),
                _ => Some(json!({})),
            };
            let (status, _, body) = run(&fixture, vec![Ask(method, path, body, &headers)]).await.remove(0);
            found.push(verdict(status, &body));
        }
        assert_eq!(&found, expected, "{method} {path}");
    }
}

#[actix_web::test]
async fn who_is_limited_to_some_streams_sees_no_trace_of_others() {
    let fixture = fixture();
    let headers = [("Authorization", "Bearer operator-of-orders")];
    let get = |path| Ask(Method::GET, path, None, &headers);
    let twin = |topic: &str| {
        let mut body = create_orders("orders-copy");
        (body["source"]["topic"], body["target"]["topic"]) = (json!(topic), json!(topic));
        Ask(Method::POST, "/v1/streams", Some(body), &headers)
    };
    let named = Ask(Method::POST, "/v1/streams", Some(create_orders("payments")), &headers);
    // The user may name this topic, and a stream of others copies it.
    let mut spec = StreamSpec { name: name("payments-eu"), ..orders().spec };
    (spec.source.topic, spec.target.topic) = ("orders-eu".to_owned(), "orders-eu".to_owned());
    fixture.cluster.apply(Command::create_stream(spec));
    let refused = run(&fixture, vec![twin("orders-eu"), named, twin("payments")]).await;
    let statuses = [refused[0].0, refused[1].0, refused[2].0];
    assert_eq!(statuses, [StatusCode::CONFLICT, StatusCode::FORBIDDEN, StatusCode::FORBIDDEN]);
    assert!(!refused[0].2.to_string().contains("payments"), "{}", refused[0].2);
    for (_, _, body) in run(&fixture, vec![get("/v1/streams"), get("/v1/status"), get("/v1/instances")]).await {
        let text = body.to_string();
        assert!(text.contains("orders") && !text.contains("payments"), "{text}");
    }
    let foreign = Ask(Method::POST, "/v1/streams", Some(create_orders("refunds")), &headers);
    let own = Ask(Method::POST, "/v1/streams", Some(create_orders("orders-2")), &headers);
    let answers = run(&fixture, vec![foreign, own]).await;
    assert_eq!(answers[0].0, StatusCode::FORBIDDEN, "{}", answers[0].2);
    assert_eq!(answers[1].0, StatusCode::CREATED, "{}", answers[1].2);
}
