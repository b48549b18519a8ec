use actix_web::http::Method;
use causeway_dr::drills::begun;

use crate::links::drills::*;
use crate::server::router_tests::{Ask, run};
use crate::tests::{Fixture, name};

const DRILL: &str = "/v1/links/dr/drill";

#[actix_web::test]
async fn all_that_is_wrong_with_groups_is_reported_at_once() {
    let long = "x".repeat(115);
    let groups = json!({ "groups": ["DRILL-billing", "a b", "TOOLS_CONSUMER", long] });
    let fixture = Fixture::with_a_link();
    let (status, _, body) = run(&fixture, vec![Ask(Method::POST, DRILL, Some(groups), &[])]).await.remove(0);
    let codes: Vec<&str> =
        body["faults"].as_array().unwrap().iter().map(|fault| fault["code"].as_str().unwrap()).collect();
    assert_eq!((status.as_u16(), codes), (400, vec!["CWY-0102", "CWY-0124", "CWY-0102", "CWY-0102"]), "{body}");
    let none = vec![Ask(Method::POST, DRILL, Some(json!({ "groups": [] })), &[])];
    assert_eq!(run(&fixture, none).await.remove(0).2["error"]["message"], "name a consumer group");
}

#[actix_web::test]
async fn the_trail_says_since_when_there_is_a_drill() {
    let fixture = Fixture::with_a_link();
    let app = AppState::new(fixture.context());
    let view = fixture.cluster.view_now();
    let who = Identity::administrator(name("ann"));
    let link = &view.links[&name("dr")];
    let drill = json!({ "DRILL-billing": "hohhot" });
    note(&app, &who, link, "link.drill.start", [Value::Null, drill.clone()]).await.unwrap();
    let now = fixture.cluster.view_now();
    assert_eq!((&now.links, now.audit.records().len()), (&view.links, view.audit.records().len() + 1));
    let record = now.audit.records().next_back().unwrap();
    assert_eq!((record.result.as_str(), record.request.subject.as_str()), ("done", "dr"));
    assert_eq!(begun(&now, "DRILL-billing", &name("hohhot")), Some(record.at));
    assert_eq!(begun(&now, "DRILL-billing", &name("qingdao")), None);
    assert_eq!(begun(&now, "DRILL-bill", &name("hohhot")), None);
    note(&app, &who, link, "link.drill.end", [drill, Value::Null]).await.unwrap();
    assert_eq!(begun(&fixture.cluster.view_now(), "DRILL-billing", &name("hohhot")), None, "it came back by itself");
}
