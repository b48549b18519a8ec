//! API of Alibaba Cloud's EventBridge (2020-04-01): `POST /` and `GET /?Action=`, for use with its own SDKs. The
//! actions for event buses are in [`buses`].
//!
//! An event streaming is an ordinary stream, which can be shown and changed through every interface. Differences from
//! the cloud service are described in `docs/guides/eventbridge.md`.
//!
//! Each request is signed with an access key of a user ([`signature`]). Its parameters are parsed ([`parameters`]) and
//! an [`actions::Action`] executes it. [`import`] and [`export`] convert between event streamings and streams.

mod actions;
mod buses;
mod encoding;
mod ends;
mod export;
mod fault;
mod import;
mod instances;
mod model;
mod networks;
pub(crate) mod older_sdk;
mod paging;
mod parameters;
mod progress;
mod signature;

use std::sync::PoisonError;
use std::time::Instant;

use actix_web::http::{StatusCode, header};
use actix_web::web::{Bytes, Data, Payload};
use actix_web::{HttpRequest, HttpResponse};
use causeway_api::json_text::Members;
use causeway_bus::cloud_event::MAXIMUM_REQUEST_BYTES;
use causeway_core::instance::SecretReference;
use causeway_core::state::State;
use causeway_replication::clock;
use causeway_runtime::secrets::SecretStore;
use serde_json::{Map, Value, json};
use tokio::sync::SemaphorePermit;
use zeroize::Zeroizing;

use crate::eventbridge::actions::Action;
use crate::eventbridge::fault::Fault;
use crate::eventbridge::parameters::Parameters;
use crate::eventbridge::signature::{Claim, Received};
use crate::http::answer::random_id;
use crate::http::body::read_bytes;
use crate::http::identity::Identity;
use crate::http::reverse_proxy::{base_url, client};
use crate::http::sessions::Session;
use crate::state::AppState;
use crate::state::nonces::{Seen, TOLERANCE};

pub use crate::eventbridge::actions::ACTIONS;
pub use crate::eventbridge::buses::BUS_ACTIONS;

const VERSION: &str = "2020-04-01";

/// The whole request must be read before its sender can be authenticated, so only a few may be larger than this.
const SMALL_BODY_BYTES: u64 = 256 * 1024;

/// True if a `GET /` is meant for this API, and not for the page.
pub(super) fn is_asked(request: &HttpRequest) -> bool {
    request.headers().contains_key("x-acs-action")
        || request.query_string().split('&').any(|pair| pair.starts_with("Action="))
}

/// Handles a request.
pub(super) async fn handle(site: Data<AppState>, request: HttpRequest, payload: Payload) -> HttpResponse {
    let id = random_id();
    match answer(&site, &request, payload).await {
        Ok((action, Some(Value::String(event)))) if action == "QueryEvent" => {
            joined(&envelope(&id, ("Success", "success"), Some(&action), None), &format!("{{\"Data\":{event}}}"))
        }
        Ok((action, data)) => HttpResponse::Ok().json(envelope(&id, ("Success", "success"), Some(&action), data)),
        Err(Fault { status: StatusCode::OK, code, message }) => {
            HttpResponse::Ok().json(envelope(&id, (&code, &message), None, None))
        }
        // One of the SDKs expects `requestId`, and fails without an error message if it is missing.
        Err(Fault { status, code, message }) => HttpResponse::build(status)
            .json(json!({ "RequestId": id, "requestId": id, "Code": code, "Message": message, "HostId": "causeway" })),
    }
}

/// Answers with the members of two objects. The values of the second, a JSON text, are not parsed.
fn joined(head: &Value, rest: &str) -> HttpResponse {
    let head = head.to_string();
    let [head, mut members] =
        [head.as_str(), rest].map(|text| serde_json::from_str::<Members<'_>>(text).unwrap_or_default());
    members.extend(head);
    HttpResponse::Ok().json(members)
}

/// `succeeded` is the action, unless it failed.
fn envelope(id: &str, (code, message): (&str, &str), succeeded: Option<&str>, data: Option<Value>) -> Value {
    let head = [
        ("RequestId", json!(id)),
        ("Code", json!(code)),
        ("Message", json!(message)),
        ("Success", json!(succeeded.is_some())),
    ];
    let mut members: Map<String, Value> = head.into_iter().map(|(name, value)| (name.to_owned(), value)).collect();
    // A few results stand beside `Data`, or under a misspelt name.
    match (succeeded, data) {
        (_, None) => {}
        (Some("ListTagResources"), Some(data)) => drop(members.insert("TagResources".to_owned(), data)),
        (Some("UpdateApiDestination"), Some(Value::Object(data))) => members.extend(data),
        (Some("CreateApiDestination"), Some(data)) => {
            members.extend(["Date", "Data"].map(|name| (name.to_owned(), data.clone())))
        }
        (_, Some(data)) => drop(members.insert("Data".to_owned(), data)),
    }
    Value::Object(members)
}

async fn answer(site: &AppState, request: &HttpRequest, payload: Payload) -> Result<(String, Option<Value>), Fault> {
    let (body, permit) = read_body(site, request, payload).await?;
    let claim = Claim::read(received(request, &body))?;
    let who = authenticate(site, request, &claim)?;
    drop(permit);
    if claim.version != VERSION {
        return Err(Fault::invalid("Version", format_args!("only {VERSION} is known, not {}", claim.version)));
    }
    let parameters = Parameters::read(request.query_string(), &body);
    let action = Action { site, who: &who, parameters: &parameters, origin_of_request: &base_url(request) };
    let data = action.run(&claim.action).await?;
    Ok((claim.action, data))
}

/// A large body comes with a permit, which is held until its sender is known.
async fn read_body<'s>(
    site: &'s AppState,
    request: &HttpRequest,
    payload: Payload,
) -> Result<(Bytes, Option<SemaphorePermit<'s>>), Fault> {
    let length =
        request.headers().get(header::CONTENT_LENGTH).and_then(|value| value.to_str().ok()?.parse::<u64>().ok());
    let is_large = length > Some(SMALL_BODY_BYTES) || request.headers().contains_key(header::TRANSFER_ENCODING);
    let permit = if is_large { site.large_bodies.acquire().await.ok() } else { None };
    Ok((read_bytes(request, payload, MAXIMUM_REQUEST_BYTES).await?, permit))
}

fn received<'r>(request: &'r HttpRequest, body: &'r [u8]) -> Received<'r> {
    Received {
        method: request.method().as_str(),
        path: request.path(),
        query: request.query_string(),
        headers: request.headers(),
        body,
    }
}

/// Authenticates a request by its signature, and rejects a repeated one.
fn authenticate(site: &AppState, request: &HttpRequest, claim: &Claim) -> Result<Identity, Fault> {
    let now = clock::now();
    if claim.signed_at.0.abs_diff(now.0) > TOLERANCE.unsigned_abs() {
        let message = "Specified time stamp or date value is expired: it differs by more than 15 minutes.";
        return Err(Fault::of("InvalidTimeStamp.Expired", message.to_owned()));
    }
    let context = &site.context;
    let proven = owner(&context.cluster.view(), &context.secrets, claim)
        .filter(|(_, secret)| claim.is_proven_by(secret))
        .map(|(identity, _)| identity.asking_from(client(request)));
    let Some(identity) = proven else {
        let address = crate::http::auth::address_of(request);
        let refused = site.gate.refuse(address, &claim.nonce, Instant::now());
        let message = "Specified signature is not matched with our calculation, or the access key is not known.";
        return Err(match refused {
            crate::http::answer::Error::Unauthenticated => Fault::signature(message.to_owned()),
            locked => locked.into(),
        });
    };
    let puts_events = claim.action == "PutEvents";
    let noted = if puts_events {
        site.event_nonces.lock().unwrap_or_else(PoisonError::into_inner).note(
            &identity.user,
            &claim.nonce,
            claim.signed_at,
            now,
        )
    } else {
        site.nonces.lock().unwrap_or_else(PoisonError::into_inner).note(&identity.user, &claim.nonce, now)
    };
    match noted {
        // The broker limits the rate of events.
        Seen::New if puts_events => Ok(identity),
        Seen::New => Ok(site.gate.admit(identity, Instant::now())?),
        Seen::Before => Err(Fault::of("SignatureNonceUsed", "Specified signature nonce was used already.".to_owned())),
        Seen::TooMany => Err(Fault {
            status: StatusCode::TOO_MANY_REQUESTS,
            ..Fault::of("Throttling.User", "Request was denied due to user flow control.".to_owned())
        }),
    }
}

/// Owner of the request's access key, and the secret that must have signed the request.
fn owner(state: &State, secrets: &SecretStore, claim: &Claim) -> Option<(Identity, Zeroizing<String>)> {
    if let Some(token) = &claim.security_token {
        let session = Session::read(token, secrets, clock::now())?;
        let identity = session.identity(state).filter(|_| session.access_key == claim.access_key)?;
        return Some((identity, Zeroizing::new(session.secret.clone())));
    }
    let mut users = state.users.values();
    let (user, key) = users.find_map(|user| Some((user, user.access_keys.get(&claim.access_key)?)))?;
    let secret = secrets.reveal(&SecretReference::Sealed(key.sealed_secret.clone())).ok()?;
    Some((Identity::of(user), secret))
}

#[cfg(test)]
#[path = "eventbridge_tests.rs"]
pub(crate) mod tests;
