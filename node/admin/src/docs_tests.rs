//! Compares the examples in `docs/api.md` with the API, field by field.

use std::collections::BTreeSet;

use actix_web::http::Method;
use causeway_api::audit::AuditRecord;
use causeway_api::drift::{Alignment, Drift};
use causeway_api::drill::Drill;
use causeway_api::failure::{FailureList, ReplayAnswer, ReplayRequest};
use causeway_api::link::{CreateLink, Divergence, Exposure, GroupView, LinkPlan, LinkView};
use causeway_api::network::{NetworkView, PutNetwork};
use causeway_api::preview::{Preview, PreviewAnswer};
use causeway_api::readiness::Readiness;
use causeway_api::rule::{RuleTest, RuleTestAnswer};
use causeway_api::stream::RuleHistory;
use causeway_api::user::{Assume, PutUser, TemporaryCredentials, UserView};
use causeway_api::verification::{Verification, VerificationNote, VerificationPart};
use causeway_api::{
    ChangePlan, CreateInstance, CreateStream, ErrorAnswer, InstanceTest, InstanceView, MoveView, NodeList, NodeView,
    PartitionView, ResolveAnswer, ResolveRequest, StatusAnswer, StreamPlan, StreamView, VersionAnswer,
};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::server::router_tests::{Ask, run};
use crate::tests::Fixture;

const PAGE: &str = include_str!("../../../docs/api.md");

/// Decodes and encodes an example, which detects missing, unknown and malformed fields.
fn same<T: Serialize + DeserializeOwned>(example: &str) -> Result<(), String> {
    let value: Value = serde_json::from_str(example).map_err(|error| error.to_string())?;
    let typed: T = serde_json::from_value(value.clone()).map_err(|error| error.to_string())?;
    let written = serde_json::to_value(&typed).map_err(|error| error.to_string())?;
    if written == value { Ok(()) } else { Err(format!("the type writes {written}")) }
}

fn check(name: &str, example: &str) -> Result<(), String> {
    match name {
        "ErrorAnswer" => same::<ErrorAnswer>(example),
        "CreateInstance" => same::<CreateInstance>(example),
        "InstanceView" => same::<InstanceView>(example),
        "InstanceTest" => same::<InstanceTest>(example),
        "NodeList" => same::<NodeList>(example),
        "CreateStream" => same::<CreateStream>(example),
        "StreamPlan" => same::<StreamPlan>(example),
        "NodeView" => same::<NodeView>(example),
        "MoveView" => same::<MoveView>(example),
        "StreamView" => same::<StreamView>(example),
        "PutNetwork" => same::<PutNetwork>(example),
        "NetworkView" => same::<NetworkView>(example),
        "CreateLink" => same::<CreateLink>(example),
        "LinkPlan" => same::<LinkPlan>(example),
        "LinkView" => same::<LinkView>(example),
        "PutSite" => same::<causeway_api::site::PutSite>(example),
        "SiteView" => same::<causeway_api::site::SiteView>(example),
        "SitePreview" => same::<causeway_api::site::SitePreview>(example),
        "GroupView" => same::<GroupView>(example),
        "Readiness" => same::<Readiness>(example),
        "TranslateOffsets" => same::<causeway_api::own_offsets::TranslateOffsets>(example),
        "MoveList" => same::<causeway_api::moves::MoveList>(example),
        "ClientList" => same::<causeway_api::clients::ClientList>(example),
        "MovePlan" => same::<causeway_api::operation::MovePlan>(example),
        "Exposure" => same::<Exposure>(example),
        "Drift" => same::<Drift>(example),
        "Alignment" => same::<Alignment>(example),
        "Drill" => same::<Drill>(example),
        "Divergence" => same::<Divergence>(example),
        "ChangePlan" => same::<ChangePlan>(example),
        "PartitionView" => same::<PartitionView>(example),
        "RuleHistory" => same::<RuleHistory>(example),
        "Preview" => same::<Preview>(example),
        "PreviewAnswer" => same::<PreviewAnswer>(example),
        "Verification" => same::<Verification>(example),
        "VerificationPart" => same::<VerificationPart>(example),
        "VerificationNote" => same::<VerificationNote>(example),
        "FailureList" => same::<FailureList>(example),
        "ReplayRequest" => same::<ReplayRequest>(example),
        "ReplayAnswer" => same::<ReplayAnswer>(example),
        "ResolveRequest" => same::<ResolveRequest>(example),
        "ResolveAnswer" => same::<ResolveAnswer>(example),
        "RuleTest" => same::<RuleTest>(example),
        "RuleTestAnswer" => same::<RuleTestAnswer>(example),
        "PutRule" => same::<causeway_api::bus_rule::PutRule>(example),
        "ReaderStatus" => same::<causeway_api::bus::ReaderStatus>(example),
        "PutUser" => same::<PutUser>(example),
        "UserView" => same::<UserView>(example),
        "Assume" => same::<Assume>(example),
        "TemporaryCredentials" => same::<TemporaryCredentials>(example),
        "AuditRecord" => same::<AuditRecord>(example),
        "StatusAnswer" => same::<StatusAnswer>(example),
        "VersionAnswer" => same::<VersionAnswer>(example),
        _ => Err("no such type is checked".to_owned()),
    }
}

#[test]
fn every_example_is_its_type() {
    let mut seen = BTreeSet::new();
    for block in PAGE.split("```json ").skip(1) {
        let (name, rest) = block.split_once('\n').unwrap();
        let example = rest.split("```").next().unwrap();
        assert_eq!(check(name, example), Ok(()), "{name}");
        seen.insert(name);
    }
    assert_eq!(seen.len(), 53, "{seen:?}");
    assert!(!PAGE.contains("```json\n"), "a block without a type is not checked");
}

/// Requests in the tables of the page: method and path, without the query.
fn requests_of_the_page() -> BTreeSet<(String, String)> {
    let rows = PAGE.lines().filter_map(|line| line.strip_prefix("| `")).map(|row| row.split(" |").next().unwrap());
    let requests = rows.flat_map(|cell| cell.split('`').filter_map(|part| part.split_once(' ')));
    requests
        .filter(|(_, path)| path.starts_with('/'))
        .map(|(method, path)| (method.to_owned(), path.split('?').next().unwrap().to_owned()))
        .collect()
}

/// `openapi_tests` checks the other direction: the page has each route.
#[actix_web::test]
async fn every_request_of_the_page_is_served() {
    let wanted = requests_of_the_page();
    let paths: Vec<_> = wanted
        .iter()
        .map(|(method, path)| {
            let name = match path.split('/').nth(2) {
                Some("instances") => "qingdao",
                Some("links") => "dr",
                _ => "orders",
            };
            let method: Method = method.parse().unwrap();
            // A valid request would get an endless response.
            let path = path.replace("/v1/watch", "/v1/watch?figures=x");
            (
                method,
                path.replace("NAME", name).replace("BUS", "shop").replace("BROKER", "broker-a").replace("QUEUE", "0"),
            )
        })
        .collect();
    let asks = paths.iter().map(|(method, path)| Ask(method.clone(), path, None, &[])).collect();
    for ((method, path), (status, _, body)) in paths.iter().zip(run(&Fixture::with_a_link(), asks).await) {
        assert_ne!(body["error"]["code"], "CWY-0112", "{method} {path} is on the page and answers {status}");
    }
}
