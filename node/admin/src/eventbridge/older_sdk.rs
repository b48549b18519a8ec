//! `/openapi/...`: the API of EventBridge's older SDKs, with which applications put their events.
//!
//! Requests are JSON, and answers are flat. Besides `putEvents`, it serves the actions that mean the same as one of the
//! newer API.

use actix_web::http::StatusCode;
use actix_web::web::{Data, Path, Payload};
use actix_web::{HttpRequest, HttpResponse};
use causeway_core::user::Role;
use serde_json::{Map, Value, json};

use super::actions::Action;
use super::buses::put_events;
use super::fault::Fault;
use super::parameters::Parameters;
use super::signature::Claim;
use super::{authenticate, base_url, read_body, received};
use crate::http::answer::random_id;
use crate::http::permission;
use crate::state::AppState;

/// Begins the paths.
pub(crate) const PREFIX: &str = "/openapi/";

pub(crate) async fn handle(
    site: Data<AppState>,
    request: HttpRequest,
    action: Path<String>,
    payload: Payload,
) -> HttpResponse {
    let id = random_id();
    match answer(&site, &request, action.trim_start_matches("v2/"), payload).await {
        Ok(members) => {
            let account = site.context.cluster.view().cluster.map(|cluster| cluster.to_string());
            super::joined(&json!({ "RequestId": id, "ResourceOwnerAccountId": account }), &members)
        }
        Err(Fault { status, code, message }) => {
            // These SDKs see a failure by its status alone.
            let status = if status == StatusCode::OK { StatusCode::NOT_FOUND } else { status };
            HttpResponse::build(status).json(json!({ "requestId": id, "code": code, "message": message }))
        }
    }
}

/// Returns the JSON of an object.
async fn answer(site: &AppState, request: &HttpRequest, action: &str, payload: Payload) -> Result<String, Fault> {
    let (body, permit) = read_body(site, request, payload).await?;
    let name = match action {
        "createTargets" => "PutTargets".to_owned(),
        "queryEventByEventId" => "QueryTracedEventByEventId".to_owned(),
        other => other.get(..1).unwrap_or_default().to_ascii_uppercase() + other.get(1..).unwrap_or_default(),
    };
    let who = authenticate(site, request, &Claim::of_older_sdk(received(request, &body), &name)?)?;
    drop(permit);
    let parameters = if name == "PutEvents" { Parameters::read("", b"") } else { Parameters::of_json(&body)? };
    let action = Action { site, who: &who, parameters: &parameters, origin_of_request: &base_url(request) };
    let data = if name == "PutEvents" {
        permission::expect_role(&who, Role::Operator)?;
        put_events(&action, &body).await?
    } else {
        action.run(&name).await?.unwrap_or_default()
    };
    let members = match (name.as_str(), data) {
        ("QueryEvent", Value::String(event)) => return Ok(event),
        (_, Value::Object(members)) => members,
        ("QueryEventTraces", steps) => Map::from_iter([("EventTraceList".to_owned(), steps)]),
        ("QueryTracedEventByEventId", pages) => {
            let member = |name: &str| pages.pointer(&format!("/0/{name}")).cloned().unwrap_or_default();
            Map::from_iter([("TracedEvents".to_owned(), member("Events")), ("Total".to_owned(), member("Total"))])
        }
        _ => Map::new(),
    };
    Ok(Value::Object(members).to_string())
}
