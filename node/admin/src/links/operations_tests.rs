use actix_web::http::Method;
use causeway_core::command::Command;
use causeway_core::operation::OperationKind;
use serde_json::json;

use crate::server::router_tests::{Ask, run};
use crate::tests::{Fixture, name};

#[actix_web::test]
async fn a_link_whose_instances_do_not_answer_is_not_switched() {
    let fixture = Fixture::with_a_link();
    let answers = run(
        &fixture,
        vec![
            Ask(Method::POST, "/v1/links/dr:switchover?to=hohhot", None, &[]),
            Ask(Method::POST, "/v1/links/dr:failover?to=hohhot&force=true", None, &[]),
            Ask(Method::POST, "/v1/links/dr:switchover?to=hohhot&route_seconds=4000", None, &[]),
            Ask(Method::POST, "/v1/links/dr:abort", None, &[]),
            Ask(Method::POST, &format!("/v1/links/dr:switchover?to=hohhot&fence_users={}", "x".repeat(200)), None, &[]),
            Ask(Method::POST, "/v1/links/dr:switchover?to=qingdao", None, &[]),
            Ask(Method::GET, "/v1/links/dr", None, &[]),
        ],
    )
    .await;
    let codes: Vec<_> = answers.iter().map(|answer| answer.2["error"]["code"].clone()).collect();
    assert_eq!(
        codes,
        ["CWY-0301", "CWY-0301", "CWY-0102", "CWY-0125", "CWY-0102", "CWY-0125", ""]
            .map(|code| { if code.is_empty() { json!(null) } else { json!(code) } })
    );
    assert_eq!(answers[6].2["primary"], "qingdao");
}

#[actix_web::test]
async fn an_operation_is_shown_and_can_be_taken_back() {
    let fixture = Fixture::with_a_link();
    let (link, to) = (name("dr"), name("hohhot"));
    let (kind, route_seconds, lost_seconds) = (OperationKind::Switchover, 60, None);
    let fenced = ["shop".to_owned()].into();
    fixture.cluster.apply(Command::BeginOperation { link, kind, to, route_seconds, lost_seconds, fenced });
    let answers = run(
        &fixture,
        vec![
            Ask(Method::GET, "/v1/links/dr", None, &[]),
            Ask(Method::POST, "/v1/links/dr:abort?dry_run=true", None, &[]),
            Ask(Method::POST, "/v1/links/dr:abort", None, &[]),
            Ask(Method::POST, "/v1/links/dr:abort", None, &[]),
        ],
    )
    .await;
    assert_eq!(answers[0].2["operation"]["step"], "closing");
    assert_eq!(answers[0].2["fences"], json!({ "qingdao": ["shop"] }));
    let effects = ["qingdao would be opened to producers again", "shop could send there as before"];
    assert_eq!(answers[1].2["effects"], json!(effects));
    assert_eq!(
        (&answers[2].2["operation"]["step"], &answers[2].2["operation"]["to"]),
        (&json!("opening"), &json!("qingdao"))
    );
    assert_eq!(answers[3].2["operation"], answers[2].2["operation"], "it is being opened");
    assert_eq!(answers[3].2["unfinished"]["why"], "the move to hohhot was aborted");
}
