use actix_web::http::Method;
use causeway_core::error_code::ErrorCode;
use causeway_core::instance::InstanceSpec;
use causeway_core::link::RecoveryCommand;
use causeway_core::operation::OperationKind;
use causeway_core::privacy::Audience;
use causeway_core::run_state::RunState;
use causeway_core::topic::Endpoint;
use causeway_dr::links::board::Findings;
use causeway_rocketmq::stub::{AccessControl, Stub, StubOptions};
use causeway_runtime::rights::{LINK, SOURCE};
use serde_json::{Value, json};

use crate::links::*;
use crate::server::router_tests::{Ask, run};
use crate::tests::{Fixture, create_link, name};

const LINKS: &str = "/v1/links";
const DR: &str = "/v1/links/dr";

#[actix_web::test]
async fn a_link_is_created_shown_changed_and_removed() {
    let fixture = Fixture::with_two_streams();
    let version = fixture.next_version();
    let created = run(&fixture, vec![Ask(Method::POST, LINKS, Some(create_link()), &[])]).await.remove(0);
    assert_eq!((created.0, &created.2["state"]), (StatusCode::CREATED, &json!("ready")), "{}", created.2);
    assert_eq!(created.2["version"], version);
    let twice = run(&fixture, vec![Ask(Method::POST, LINKS, Some(create_link()), &[])]).await.remove(0);
    assert_eq!((twice.0, &twice.2["error"]["code"]), (StatusCode::CONFLICT, &json!("CWY-0103")));

    let mut changed = create_link();
    changed["topics"]["exclude"] = json!(["pay*"]);
    let tag = format!("\"{version}\"");
    let answers = run(
        &fixture,
        vec![
            Ask(Method::PUT, "/v1/links/dr?dry_run=true", Some(changed.clone()), &[("If-Match", &tag)]),
            Ask(Method::PUT, DR, Some(changed.clone()), &[]),
            Ask(Method::PUT, DR, Some(changed.clone()), &[("If-Match", &tag)]),
            Ask(Method::GET, LINKS, None, &[]),
        ],
    )
    .await;
    assert_eq!(answers[0].2["effects"], json!([r#"topics.exclude ["*-test"] -> ["pay*"]"#]));
    assert_eq!([answers[1].0, answers[2].0], [StatusCode::BAD_REQUEST, StatusCode::OK]);
    assert_eq!(answers[3].2["items"][0]["topics"], json!({ "include": ["*"], "exclude": ["pay*"] }));

    changed["target"] = json!("nowhere");
    let elsewhere = run(&fixture, vec![Ask(Method::PUT, DR, Some(changed), &[("If-Match", &tag)])]).await.remove(0);
    assert_eq!(elsewhere.2["error"]["code"], "CWY-0104", "{}", elsewhere.2);
    let gone = run(&fixture, vec![Ask(Method::DELETE, DR, None, &[]), Ask(Method::GET, DR, None, &[])]).await;
    assert_eq!((gone[0].0, gone[1].0), (StatusCode::OK, StatusCode::NOT_FOUND));
    assert_eq!(gone[1].2["error"]["code"], "CWY-0121");
}

#[actix_web::test]
async fn a_rate_limit_and_the_sync_of_settings_stay_until_a_change_removes_them() {
    let fixture = Fixture::with_a_link();
    let put = async |settings: Option<(Value, Value)>| {
        let mut body = create_link();
        if let Some((limit, sync)) = settings {
            body["rate_limit"] = limit;
            body["sync_settings"] = sync;
        }
        let version = fixture.cluster.view_now().links[&name("dr")].version.to_string();
        let ask = Ask(Method::PUT, DR, Some(body), &[("If-Match", &version)]);
        run(&fixture, vec![ask]).await.remove(0).2
    };
    let always = json!({ "from": "00:00", "to": "00:00", "utc_offset": "+08:00", "messages_per_second": 5 });
    let limit = json!({ "bytes_per_second": 2048, "windows": [always] });
    for settings in [Some((limit.clone(), json!("users"))), None] {
        let link = put(settings).await;
        assert_eq!((&link["rate_limit"], &link["sync_settings"]), (&limit, &json!("users")), "{link}");
        assert_eq!(link["rate_limit_now"], json!({ "messages_per_second": 5, "bytes_per_second": null }));
    }
    let mut wrong = limit;
    wrong["bytes_per_second"] = json!(1);
    wrong["windows"][0]["messages_per_second"] = json!(0);
    let refused = put(Some((wrong, Value::Null))).await.to_string();
    for field in ["rate_limit.bytes_per_second", "rate_limit.windows[0].messages_per_second"] {
        assert!(refused.contains(field), "{refused}");
    }
    let link = put(Some((Value::Null, Value::Null))).await;
    assert_eq!(link["name"], "dr", "{link}");
    assert!(["rate_limit", "rate_limit_now", "sync_settings"].iter().all(|field| link[*field].is_null()), "{link}");
}

#[actix_web::test]
async fn dead_letters_are_selected_until_a_change_selects_others_or_none() {
    let fixture = Fixture::with_a_link();
    let (some, others) = (json!({ "include": ["bill*"], "exclude": ["bill-test"] }), json!({ "include": ["*"] }));
    for (letters, expected) in [
        (Some(&some), &some),
        (None, &some),
        (Some(&others), &others),
        (Some(&Value::Null), &Value::Null),
        (None, &Value::Null),
        (Some(&some), &some),
        (Some(&json!({ "include": [] })), &Value::Null),
    ] {
        let mut body = create_link();
        if let Some(letters) = letters {
            body["dead_letters"] = letters.clone();
        }
        let version = fixture.cluster.view_now().links[&name("dr")].version.to_string();
        let ask = Ask(Method::PUT, DR, Some(body), &[("If-Match", &version)]);
        let (status, _, changed) = run(&fixture, vec![ask]).await.remove(0);
        assert_eq!((status, &changed["dead_letters"]), (StatusCode::OK, expected), "{letters:?}: {changed}");
    }
}

#[actix_web::test]
async fn an_objective_stays_until_a_change_names_another_or_none() {
    let fixture = Fixture::with_a_link();
    let (both, one) = (json!({ "rpo_seconds": 30, "rto_seconds": 10 }), json!({ "rto_seconds": 5 }));
    for (objective, expected) in [
        (Some(&both), &both),
        (None, &both),
        (Some(&one), &one),
        (Some(&Value::Null), &Value::Null),
        (Some(&both), &both),
        (Some(&json!({})), &Value::Null),
    ] {
        let mut body = create_link();
        if let Some(objective) = objective {
            body["objective"] = objective.clone();
        }
        let version = fixture.cluster.view_now().links[&name("dr")].version.to_string();
        let ask = Ask(Method::PUT, DR, Some(body), &[("If-Match", &version)]);
        let (status, _, changed) = run(&fixture, vec![ask]).await.remove(0);
        assert_eq!((status, &changed["objective"]), (StatusCode::OK, expected), "{objective:?}: {changed}");
    }
}

#[actix_web::test]
async fn streams_of_a_link_stop_and_go_on_with_it_and_belong_to_it() {
    let fixture = Fixture::with_a_link();
    let delete = Ask(Method::DELETE, "/v1/streams/dr.refunds", None, &[]);
    let answers = run(
        &fixture,
        vec![
            Ask(Method::GET, "/v1/streams/dr.refunds", None, &[]),
            delete,
            Ask(Method::POST, "/v1/links/dr:pause?dry_run=true", None, &[]),
            Ask(Method::POST, "/v1/links/dr:pause", None, &[]),
            Ask(Method::GET, "/v1/streams/dr.refunds", None, &[]),
            Ask(Method::POST, "/v1/links/dr:resume", None, &[]),
            Ask(Method::DELETE, "/v1/links/dr?keep_streams=true", None, &[]),
            Ask(Method::GET, "/v1/streams/dr.refunds", None, &[]),
        ],
    )
    .await;
    assert_eq!((&answers[0].2["link"], &answers[0].2["desired"]), (&json!("dr"), &json!("running")));
    assert_eq!((answers[1].0, &answers[1].2["error"]["code"]), (StatusCode::CONFLICT, &json!("CWY-0122")));
    assert_eq!(answers[2].2["effects"][0], "1 stream of link dr would stop after the sends in flight");
    assert_eq!((&answers[3].2["state"], &answers[4].2["desired"]), (&json!("paused"), &json!("paused")));
    assert_eq!(answers[5].2["figures"]["streams"], 1);
    assert_eq!((&answers[7].2["link"], &answers[7].2["desired"]), (&Value::Null, &json!("running")));
}

fn comparing() -> Fixture {
    let fixture = Fixture::with_a_link();
    let stream = fixture.cluster.view_now().streams[&name("dr.refunds")].id;
    fixture.cluster.apply(Command::Recovery(RecoveryCommand::Compare { stream }));
    fixture
}

#[actix_web::test]
async fn streams_are_not_kept_before_their_topics_are_compared() {
    let fixture = comparing();
    let delete = || Ask(Method::DELETE, "/v1/links/dr?keep_streams=true", None, &[]);
    assert_eq!(run(&fixture, vec![delete()]).await[0].2["error"]["code"], "CWY-0125");

    fixture.cluster.alter(|state| state.links.get_mut(&name("dr")).unwrap().spec.topics.include.clear());
    let effects = &run(&fixture, vec![delete()]).await[0].2["effects"];
    assert_eq!(
        effects[3],
        "these streams cannot be kept, because their topics were excluded before a comparison: dr.refunds"
    );
    assert!(!fixture.cluster.view_now().streams.contains_key(&name("dr.refunds")));
}

#[actix_web::test]
async fn nothing_is_decided_about_a_lost_instance_that_cannot_be_compared() {
    let fixture = comparing();
    fixture.cluster.apply(Command::BeginOperation {
        link: name("dr"),
        kind: OperationKind::Failover,
        to: name("hohhot"),
        route_seconds: 0,
        lost_seconds: None,
        fenced: [].into(),
    });
    let answers = run(&fixture, vec![Ask(Method::POST, "/v1/links/dr/divergence:drop", None, &[])]).await;
    assert_eq!(answers[0].2["error"]["code"], "CWY-0305");
    assert!(fixture.cluster.view_now().links[&name("dr")].undecided);
}

#[actix_web::test]
async fn what_cannot_be_followed_is_reported() {
    let fixture = Fixture::with_a_link();
    let context = fixture.context();
    let view = fixture.cluster.view_now();
    let link = &view.links[&name("dr")];
    let failure = RequestError { code: ErrorCode::Unreachable, why: "qingdao:9876 is unreachable".to_owned() };
    let left_out = [("orders".to_owned(), "stream orders copies it already".to_owned())].into();
    context.links.note(link.id, Findings { failure: Some(failure.clone()), left_out, ..Findings::default() });
    let seen = shown(Audience::Operators, &context.dr(), &view, link);
    assert!(
        seen.condition.why.as_ref().is_some_and(|why| why.contains("this node cannot look for topics")),
        "{seen:?}"
    );
    assert_eq!(seen.left_out["orders"], "stream orders copies it already");
    let mut scoped = view.clone();
    scoped.streams.remove(&name("orders"));
    let twin = Refusal::DuplicateStream(name("orders")).to_string();
    context.links.note(
        link.id,
        Findings {
            left_out: [("orders".to_owned(), twin)].into(),
            twins: [("orders".to_owned(), name("orders"))].into(),
            ..Findings::default()
        },
    );
    let hidden = shown(Audience::Operators, &context.dr(), &scoped, link).left_out;
    assert!(hidden["orders"].starts_with("another stream already copies"), "{hidden:?}");
    context.links.note(link.id, Findings { failure: Some(failure), ..Findings::default() });
    let alone = shown_with(&context.dr(), &view, link, &[]).condition;
    assert_eq!((alone.state, alone.code), (RunState::Blocked, Some(ErrorCode::Unreachable.to_string())));
}

#[actix_web::test]
async fn a_plan_warns_of_rights_that_a_user_lacks() {
    let fixture = Fixture::with_a_link();
    let mut stubs = Vec::new();
    // The first may only be copied from.
    for (text, needs) in [("qingdao", SOURCE), ("hohhot", LINK)] {
        let access_control = Some(AccessControl::Two(needs.for_topic("refunds")));
        let stub = Stub::start(StubOptions { access_control, ..StubOptions::default() }).await.unwrap();
        let instance = fixture.cluster.view_now().instances[&name(text)].clone();
        let spec = InstanceSpec { name_servers: vec![stub.address()], ..instance.spec };
        fixture.cluster.apply(Command::put_instance(spec, instance.identity, Some(instance.version)));
        stubs.push(stub);
    }
    let view = fixture.cluster.view_now();
    let ends = ["qingdao", "hohhot"].map(|text| Endpoint { instance: name(text), topic: "refunds".to_owned() });
    let warnings = rights::warnings(&fixture.context(), &view, &view.links[&name("dr")], &ends.into()).await;
    assert_eq!(warnings, ["the user of qingdao lacks PUB, CREATE on topic refunds"]);
}
