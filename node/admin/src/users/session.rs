//! `/v1/session`: signs a browser in with a token, and out. These requests need no credentials of their own.

use std::time::Instant;

use actix_web::http::header::HeaderName;
use actix_web::web::{Data, Payload};
use actix_web::{HttpRequest, HttpResponse};
use causeway_api::session::{SessionView, SignIn};
use causeway_replication::clock;

use crate::http::answer::{Answer, Error, json};
use crate::http::auth::{Credentials, address_of, owner, token_hash};
use crate::http::body::read_json;
use crate::http::cookies::{BrowserSession, Cookie, Proof};
use crate::http::identity::Identity;
use crate::http::permission::Permission;
use crate::http::routing::Route;
use crate::state::AppState;

const PATH: &str = "/v1/session";

pub(crate) fn routes() -> Vec<Route> {
    vec![
        Route::get(PATH, show, Permission::Public).answer::<SessionView>(),
        Route::post(PATH, sign_in, Permission::Public).body::<SignIn>().created::<SessionView>(),
        Route::delete(PATH, sign_out, Permission::Public).answer::<SessionView>(),
    ]
}

async fn show(site: Data<AppState>, request: HttpRequest) -> Answer {
    // Tokens are tried only where wrong ones are counted.
    let credentials = site.credentials(&request).filter(|credentials| !matches!(credentials, Credentials::Token(_)));
    Ok(json(&shown(&site, credentials.and_then(|credentials| site.identity(&credentials)))))
}

async fn sign_in(site: Data<AppState>, request: HttpRequest, payload: Payload) -> Answer {
    let SignIn { user, token } = read_json(&request, payload).await?;
    let token = token.expose().trim();
    let is_named =
        |who: &Identity| user.as_deref().is_none_or(|user| user.trim().eq_ignore_ascii_case(who.user.as_str()));
    let Some(who) = owner(&site.context.cluster.view(), &site.context.secrets, token).filter(is_named) else {
        return Err(site.gate.refuse(address_of(&request), token, Instant::now()));
    };
    let who = site.gate.admit(who, Instant::now())?;
    let proof = if who.is_temporary { Proof::Temporary(token.to_owned()) } else { Proof::Token(token_hash(token)) };
    let (cookie, key) = begin(&site, &request, &who, proof)?;
    Ok(HttpResponse::Created().insert_header(cookie).json(SessionView { key: Some(key), ..shown(&site, Some(who)) }))
}

/// Returns the header with the cookie of a new session, and its key.
pub(super) fn begin(
    site: &AppState,
    request: &HttpRequest,
    who: &Identity,
    proof: Proof,
) -> Result<((HeaderName, String), String), Error> {
    let lifetime = site.context.console.session;
    let view = site.context.cluster.view();
    let session = BrowserSession::new(proof, lifetime, clock::now(), &view)?;
    let cookie = Cookie::SESSION.set(request, (&view, &site.context.secrets), &session, lifetime)?;
    tracing::info!(user = %who.user, address = %address_of(request), "a user signed in to the console");
    Ok((cookie, session.key))
}

async fn sign_out(site: Data<AppState>, request: HttpRequest) -> Answer {
    let mut answer = HttpResponse::Ok();
    if let Some(credentials @ Credentials::Session(session)) = &site.credentials(&request) {
        if let Some(who) = site.identity(credentials) {
            site.sign_out(&who, session.id()).await?;
        }
        answer.insert_header(Cookie::SESSION.delete(&request, &site.context.cluster.view()));
    }
    Ok(answer.json(shown(&site, None)))
}

fn shown(site: &AppState, who: Option<Identity>) -> SessionView {
    let console = &site.context.console;
    SessionView {
        identity: who.map(|who| who.shown()),
        key: None,
        single_sign_on: console.oidc.is_some(),
        long_history: console.prometheus.is_some(),
    }
}

#[cfg(test)]
#[path = "session_tests.rs"]
mod tests;
