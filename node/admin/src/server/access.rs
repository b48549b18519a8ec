//! Requires credentials with the needed permissions: a bearer token, a browser's session, or a user's certificate.
//!
//! The console's files, signing in, the pages of error codes and the health check need none. Requests to the
//! EventBridge API are signed, and verified there.

use std::time::Instant;

use actix_web::body::{BoxBody, MessageBody};
use actix_web::dev::{ServiceRequest, ServiceResponse};
use actix_web::http::header::AUTHORIZATION;
use actix_web::middleware::Next;
use actix_web::{HttpMessage as _, ResponseError, web};
use causeway_api::error_pages;
use causeway_bus::source::webhook;

use crate::eventbridge::older_sdk;
use crate::http::answer::Error;
use crate::http::auth::{Credentials, address_of, owner, token_of};
use crate::http::identity::Identity;
use crate::http::permission::Needs;
use crate::http::reverse_proxy;
use crate::http::routing::Permissions;
use crate::server::page;
use crate::state::{AdminContext, AppState};

/// Middleware that authenticates and authorises requests.
pub(crate) async fn require_token<B: MessageBody + 'static>(
    request: ServiceRequest,
    next: Next<B>,
) -> Result<ServiceResponse<BoxBody>, actix_web::Error> {
    let decision = if is_open(&request) { Ok(()) } else { decide(&request) };
    match decision {
        Ok(()) => Ok(next.call(request).await?.map_into_boxed_body()),
        Err(error) => Ok(request.into_response(error.error_response())),
    }
}

/// Middleware that authorises requests which the node sends to itself. They bring their [`Identity`].
pub(super) async fn require_permission<B: MessageBody + 'static>(
    request: ServiceRequest,
    next: Next<B>,
) -> Result<ServiceResponse<BoxBody>, actix_web::Error> {
    let needs = request.app_data::<Permissions>().map(|routes| routes.needs(&request));
    let decision = needs.zip(request.extensions().get::<Identity>()).map(|(needs, who)| needs.permission.check(who));
    match decision.unwrap_or(Err(Error::Unauthenticated)) {
        Ok(()) => Ok(next.call(request).await?.map_into_boxed_body()),
        Err(error) => Ok(request.into_response(error.error_response())),
    }
}

/// True for requests that need no token: public routes, pages, which reveal nothing about streams or instances, and
/// paths that verify a signature or a token of their own.
fn is_open(request: &ServiceRequest) -> bool {
    let path = request.path();
    let has_own_proof = path == webhook::PATH || path.starts_with(older_sdk::PREFIX);
    let is_public = request.app_data::<Permissions>().is_some_and(|routes| routes.is_public(request));
    is_public || has_own_proof || page::is_page(path) || error_pages::is_page(path)
}

fn decide(request: &ServiceRequest) -> Result<(), Error> {
    let (Some(site), Some(routes)) = (request.app_data::<web::Data<AppState>>(), request.app_data::<Permissions>())
    else {
        return Err(Error::Unauthenticated);
    };
    let address = address_of(request.request());
    let header = request.headers().get(AUTHORIZATION).and_then(|value| value.to_str().ok());
    let AdminContext { cluster, secrets, .. } = &site.context;
    let known = |token: &str| owner(&cluster.view(), secrets, token);
    let now = Instant::now();
    let has_token = token_of(request.request()).is_some();
    let identity = match if has_token { None } else { site.credentials(request.request()) } {
        Some(Credentials::Certificate(user)) if header.is_none() => user.identity(&cluster.view())?,
        Some(session @ Credentials::Session(_)) => site.identity(&session).ok_or(Error::Unauthenticated)?,
        _ => site.gate.check(address, header, now, known)?,
    };
    let Needs { permission, puts_events } = routes.needs(request);
    let identity = if puts_events { identity } else { site.gate.admit(identity, now)? }
        .asking_from(reverse_proxy::client(request.request()));
    permission.check(&identity)?;
    request.extensions_mut().insert(identity);
    // A plan would promise a change that cannot be made.
    if request.query_string().split('&').any(|parameter| parameter == "dry_run=true")
        && let Some(why) = cluster.no_majority()
    {
        let why = format!("this change could not be made now: {why}");
        return Err(Error::Unavailable { why, leader: None, nothing_done: true });
    }
    Ok(())
}

#[cfg(test)]
#[path = "access_tests.rs"]
mod tests;
