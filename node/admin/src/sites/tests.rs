//! Tests of sites through the API. Nothing answers at the instances of the fixture.

use actix_web::http::Method;
use causeway_core::link::FoundTopic;
use causeway_core::operation::OperationKind;
use causeway_core::site::SiteRequest;
use causeway_core::topic::Endpoint;
use causeway_core::user::{NamePattern, Role, UserSpec};
use causeway_dr::sites::stage_timer::end_waits;
use serde_json::Value;

use super::*;
use crate::http::auth::token_hash;
use crate::server::router_tests::{Ask, run};
use crate::tests::{FakeProposer, Fixture, NOW, TOKEN, name};
use crate::validate;

/// Site `east` with the links `dr` and `east-pay` in two stages, and operators with their names as tokens: `ann` for
/// everything, `bob` for `east*`.
fn fixture() -> Fixture {
    let fixture = Fixture::with_a_link();
    let cluster = &fixture.cluster;
    let link = json!({ "name": "east-pay", "source": "qingdao", "target": "hohhot", "topics": { "include": ["pay"] } });
    let spec = validate::link(&serde_json::from_value(link).unwrap(), &cluster.view_now(), NOW).unwrap();
    cluster.apply(Command::put_link(spec, None));
    let end = |instance: &str| Endpoint { instance: name(instance), topic: "pay".to_owned() };
    let found = FoundTopic { topic: "pay".to_owned(), source: end("qingdao"), target: end("hohhot") };
    cluster.apply(Command::FollowTopic { link: cluster.view_now().links[&name("east-pay")].id, found });
    let stages = vec![vec![name("dr")], vec![name("east-pay")]];
    let spec = SiteSpec { name: name("east"), stages, homes: BTreeMap::new(), extensions: Default::default() };
    cluster.apply(Command::Site(SiteCommand::Put { spec, expected: None }));
    for (user, streams) in [("ann", Vec::new()), ("bob", vec![NamePattern::new("east*").unwrap()])] {
        let spec = UserSpec {
            name: name(user),
            role: Role::Operator,
            streams,
            topics: Vec::new(),
            extensions: Default::default(),
        };
        cluster.apply(Command::put_user(spec, None));
        cluster.apply(Command::PutUserToken { user: name(user), hash: Some(token_hash(user)) });
    }
    fixture
}

async fn ask(fixture: &Fixture, token: &str, request: &str, body: Option<Value>) -> (u16, Value) {
    let (method, path) = request.split_once(' ').unwrap();
    let version = fixture.cluster.view_now().sites[&name("east")].version.to_string();
    let (method, bearer) = (method.parse::<Method>().unwrap(), format!("Bearer {token}"));
    let headers = [("Authorization", bearer.as_str()), ("If-Match", version.as_str())];
    let headers = &headers[..if method == Method::PUT { 2 } else { 1 }];
    let (status, _, answer) = run(fixture, vec![Ask(method, path, body, headers)]).await.remove(0);
    (status.as_u16(), answer)
}

fn begin_failover(fixture: &Fixture) {
    let (kind, user) = (OperationKind::Failover, name("ann"));
    fixture.cluster.apply(Command::Site(SiteCommand::Begin {
        site: name("east"),
        version: fixture.cluster.view_now().sites[&name("east")].version,
        request: SiteRequest { kind, to: Side::Away, route_seconds: 0, stage_seconds: 30, user, planned_by: None },
        planned: BTreeMap::new(),
        skipped: BTreeSet::new(),
        unreachable: BTreeSet::new(),
        lost_seconds: BTreeMap::new(),
    }));
}

#[actix_web::test]
async fn all_faults_of_a_site_are_reported_at_once() {
    let fixture = fixture();
    let homes = json!({ "dr": "mars", "other": "hohhot" });
    let body = json!({ "name": "west", "stages": [["dr", "nothing"], [], ["dr"]], "homes": homes });
    let (status, answer) = ask(&fixture, TOKEN, "POST /v1/sites", Some(body)).await;
    assert_eq!((status, answer["faults"].as_array().unwrap().len()), (400, 6), "{answer:#}");
    for said in ["needs a link", "belongs to a site", "not mars", "no link nothing", "named twice", "in no stage"] {
        assert!(answer.to_string().contains(said), "{said}: {answer:#}");
    }
    let (status, answer) = ask(&fixture, TOKEN, "DELETE /v1/links/dr?dry_run=true", None).await;
    assert_eq!((status, &answer["error"]["code"]), (409, &json!("CWY-0129")));
}

#[actix_web::test]
async fn a_site_is_hidden_from_users_who_lack_one_of_its_links() {
    let fixture = fixture();
    assert_eq!(ask(&fixture, "bob", "GET /v1/sites/east", None).await.0, 404);
    begin_failover(&fixture);
    assert_eq!(ask(&fixture, "bob", "POST /v1/sites/east:abort", None).await.0, 404);
    assert_eq!(ask(&fixture, "ann", "POST /v1/sites/east:skip?links=dr", None).await.0, 200);
    assert_eq!(ask(&fixture, "ann", "POST /v1/sites/east:skip?links=east-pay", None).await.0, 200);
    let smaller = json!({ "name": "east", "stages": [["east-pay"]] });
    let (_, whole) = ask(&fixture, "ann", "PUT /v1/sites/east", Some(smaller)).await;
    assert!(whole.to_string().contains("\"dr\""), "the summary stays: {whole}");
    let (status, seen) = ask(&fixture, "bob", "GET /v1/sites/east", None).await;
    assert!(status == 200 && !seen.to_string().contains("\"dr\""), "{seen}");
}

#[actix_web::test]
async fn an_operation_that_can_move_nothing_is_refused_with_every_reason() {
    let fixture = fixture();
    for verb in ["switchover", "failover"] {
        let (status, answer) = ask(&fixture, "ann", &format!("POST /v1/sites/east:{verb}?to=away"), None).await;
        let faults = answer["faults"].as_array().unwrap();
        assert_eq!((status, faults.len()), (400, 2), "{answer:#}");
        let first = faults[0]["message"].as_str().unwrap();
        assert!(first.starts_with("link dr is blocked: ") && first.contains("hohhot does not answer"), "{first}");
    }
    let (status, answer) = ask(&fixture, "ann", "POST /v1/sites/east:switchover?to=home", None).await;
    assert_eq!((status, &answer["error"]["message"]), (409, &json!("no link of site east has to move")));
    assert_eq!(fixture.cluster.view_now().sites[&name("east")].operation, None);
}

#[actix_web::test]
async fn a_plan_is_valid_only_as_it_was_saved_and_while_nothing_has_changed() {
    let fixture = fixture();
    let plan = async |flag: &str| {
        let request = format!("POST /v1/sites/east:failover?to=away&{flag}=true");
        ask(&fixture, "ann", &request, None).await.1["plan"].clone()
    };
    let applied = async |plan: &Value| {
        let (status, answer) = ask(&fixture, TOKEN, "POST /v1/sites/east:apply?dry_run=true", Some(plan.clone())).await;
        (status, answer.to_string())
    };
    let is_unknown = |(status, said): (u16, String)| status == 400 && said.contains("does not know this plan");
    assert!(is_unknown(applied(&plan("dry_run").await).await), "it was not saved");
    let saved = plan("save_plan").await;
    assert_eq!(applied(&saved).await.0, 200);
    for (field, value) in [("planned_by", json!("bob")), ("force", json!(true)), ("skip", json!(["dr"]))] {
        let mut edited = saved.clone();
        edited[field] = value;
        assert!(is_unknown(applied(&edited).await), "{field}");
    }
    fixture.cluster.apply(Command::PauseLink { name: name("east-pay") });
    begin_failover(&fixture);
    let (_, said) = applied(&saved).await;
    assert!(said.contains("the primary of link dr is hohhot, and the plan expects qingdao"), "{said}");
    assert!(said.contains("link east-pay was changed or switched") && said.contains("CWY-0108"), "{said}");
}

#[tokio::test(start_paused = true)]
async fn a_link_that_is_not_opened_holds_up_a_failover_for_a_limited_time() {
    let fixture = fixture();
    begin_failover(&fixture);
    let timer = end_waits(FakeProposer(fixture.cluster.clone()));
    let mut timer = std::pin::pin!(timer);
    for (seconds, primary) in [(29, "qingdao"), (4, "hohhot")] {
        tokio::time::timeout(std::time::Duration::from_secs(seconds), &mut timer).await.unwrap_err();
        assert_eq!(fixture.cluster.view_now().links[&name("east-pay")].primary, name(primary));
    }
}
