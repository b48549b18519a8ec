//! Sessions of browsers, through all middleware.

use std::time::Duration;

use actix_web::http::{Method, StatusCode};
use causeway_core::command::{CURRENT_VERSION, Command};
use causeway_core::ids::Timestamp;
use causeway_core::state::State;
use causeway_replication::clock;
use serde_json::{Value, json};

use crate::http::auth::{Credentials, token_hash};
use crate::http::cookies::{BrowserSession, Proof};
use crate::http::identity::Identity;
use crate::server::router_tests::{Ask, run};
use crate::state::{AppState, ProposeError};
use crate::tests::{Fixture, TOKEN, name};

const NO_TOKEN: (&str, &str) = ("Authorization", "");

fn sign_in(body: Value) -> Ask<'static> {
    Ask(Method::POST, "/v1/session", Some(body), &[NO_TOKEN])
}

/// Cookie and key of a new session.
async fn signed_in(fixture: &Fixture, token: &str) -> (String, String) {
    let (status, headers, body) = run(fixture, vec![sign_in(json!({ "token": token }))]).await.remove(0);
    assert_eq!(status, StatusCode::CREATED, "{body}");
    assert!(headers.contains("HttpOnly;SameSite=Strict") && !headers.contains(token), "{headers}");
    let cookie = headers[headers.find("causeway-session-").unwrap()..].split(';').next().unwrap();
    (format!("other=ü; {cookie}"), body["key"].as_str().unwrap().to_owned())
}

async fn statuses(fixture: &Fixture, asks: Vec<Ask<'_>>) -> Vec<u16> {
    run(fixture, asks).await.iter().map(|(status, ..)| status.as_u16()).collect()
}

#[actix_web::test]
async fn a_cookie_counts_only_with_its_key_and_until_its_user_signs_out() {
    let fixture = Fixture::with_two_streams();
    let ((cookie, key), (_, other_key)) = (signed_in(&fixture, TOKEN).await, signed_in(&fixture, TOKEN).await);
    let whole = [NO_TOKEN, ("Cookie", cookie.as_str()), ("Causeway-Session", key.as_str())];
    let (only_key, mixed) = ([NO_TOKEN, whole[2]], [NO_TOKEN, whole[1], ("Causeway-Session", other_key.as_str())]);
    let forged = [whole[0], whole[1], whole[2], ("Origin", "http://localhost:8080")];
    let pause = |headers| Ask(Method::POST, "/v1/streams/orders:pause", None, headers);
    let asks = vec![
        pause(&whole[..2]),
        pause(&only_key),
        pause(&mixed),
        pause(&forged),
        pause(&whole),
        Ask(Method::POST, "/v1/identity:assume", Some(json!({})), &whole),
        Ask(Method::DELETE, "/v1/session", None, &whole),
        pause(&whole),
    ];
    assert_eq!(statuses(&fixture, asks).await, [401, 401, 401, 403, 200, 403, 200, 401]);
    let state = fixture.cluster.view_now();
    assert_eq!(state.audit.records().map(|record| record.request.user.as_str()).collect::<Vec<_>>(), ["admin"]);
}

#[actix_web::test]
async fn a_session_that_was_signed_out_is_refused_by_other_nodes() {
    let fixture = Fixture::with_two_streams();
    let ((cookie, key), (other_cookie, other_key)) =
        (signed_in(&fixture, TOKEN).await, signed_in(&fixture, TOKEN).await);
    let ended = [NO_TOKEN, ("Cookie", cookie.as_str()), ("Causeway-Session", key.as_str())];
    let open = [NO_TOKEN, ("Cookie", other_cookie.as_str()), ("Causeway-Session", other_key.as_str())];
    assert_eq!(statuses(&fixture, vec![Ask(Method::DELETE, "/v1/session", None, &ended)]).await, [200]);
    // Each run has a node of its own.
    fixture
        .cluster
        .alter(|state| *state = State::from_snapshot(CURRENT_VERSION, &state.to_snapshot().unwrap()).unwrap());
    let list = |headers| Ask(Method::GET, "/v1/streams", None, headers);
    assert_eq!(statuses(&fixture, vec![list(&ended[..]), list(&open[..])]).await, [401, 200]);
}

#[actix_web::test]
async fn sign_outs_and_records_wait_for_a_majority_and_for_the_upgrade() {
    let fixture = Fixture::with_two_streams();
    let (site, admin) = (AppState::new(fixture.context()), Identity::administrator(name("admin")));
    let (proof, view) = (Proof::Token(token_hash(TOKEN)), fixture.cluster.view_now());
    let session = BrowserSession::new(proof, Duration::from_secs(600), clock::now(), &view).unwrap();
    let accepts = |site: &AppState| site.identity(&Credentials::Session(session.clone())).is_some();
    let both_accept = || (accepts(&site), accepts(&AppState::new(fixture.context())));
    let why = "no leader".to_owned();
    *fixture.cluster.down.lock().unwrap() = Some(ProposeError { why, leader: None, outcome_is_unknown: false });
    assert!(site.sign_out(&admin, session.id()).await.is_err());
    site.record_disclosure(&admin, "cluster.backup", &Value::Null).await.unwrap();
    assert!(site.commit_deferred().await.is_err());
    assert_eq!(both_accept(), (false, true));

    *fixture.cluster.down.lock().unwrap() = None;
    fixture.cluster.alter(|state| state.cluster_version = 8);
    site.commit_deferred().await.unwrap();
    assert_eq!(both_accept(), (false, true), "version 8 has no such command");
    fixture.cluster.alter(|state| state.cluster_version = CURRENT_VERSION);
    site.commit_deferred().await.unwrap();
    assert_eq!(both_accept(), (false, false));
    assert_eq!(fixture.cluster.view_now().audit.records().len(), 1);
}

#[actix_web::test]
async fn a_session_ends_with_its_token_and_is_no_token_itself() {
    let fixture = Fixture::with_two_streams();
    let (cookie, key) = signed_in(&fixture, TOKEN).await;
    let headers = [NO_TOKEN, ("Cookie", cookie.as_str()), ("Causeway-Session", key.as_str())];
    let bearer = format!("Bearer cwyt_{}", cookie.rsplit('=').next().unwrap());
    let as_token = [("Authorization", bearer.as_str())];
    let list = |headers| Ask(Method::GET, "/v1/streams", None, headers);
    assert_eq!(statuses(&fixture, vec![list(&headers[..]), list(&as_token[..])]).await, [200, 401]);
    fixture.cluster.apply(Command::PutToken { name: name("admin"), hash: token_hash("another") });
    assert_eq!(statuses(&fixture, vec![list(&headers[..])]).await, [401]);
}

#[actix_web::test]
async fn a_session_of_temporary_credentials_keeps_their_limits() {
    let fixture = Fixture::with_two_streams();
    let assume = Ask(Method::POST, "/v1/identity:assume", Some(json!({ "role": "viewer" })), &[]);
    let temporary = run(&fixture, vec![assume]).await.remove(0).2;
    let (cookie, key) = signed_in(&fixture, temporary["security_token"].as_str().unwrap()).await;
    let headers = [NO_TOKEN, ("Cookie", cookie.as_str()), ("Causeway-Session", key.as_str())];
    let asks = vec![
        Ask(Method::GET, "/v1/streams", None, &headers),
        Ask(Method::DELETE, "/v1/streams/orders", None, &headers),
    ];
    assert_eq!(statuses(&fixture, asks).await, [200, 403]);
}

#[actix_web::test]
async fn wrong_tokens_and_names_are_refused_and_counted() {
    let fixture = Fixture::with_two_streams();
    let mut asks = vec![sign_in(json!({ "user": "ann", "token": TOKEN }))];
    asks.extend((0..9).map(|number| sign_in(json!({ "token": format!("wrong-{number}") }))));
    asks.push(sign_in(json!({ "user": " Admin", "token": format!("{TOKEN}\n") })));
    let found = statuses(&fixture, asks).await;
    assert_eq!((found[0], found[9], found[10]), (401, 429, 201), "{found:?}");
}

#[test]
fn a_session_expires() {
    let fixture = Fixture::with_two_streams();
    let site = AppState::new(fixture.context());
    let is_valid = |expires_at| {
        let session = BrowserSession { proof: Proof::Token(token_hash(TOKEN)), key: String::new(), expires_at };
        site.identity(&Credentials::Session(session)).is_some()
    };
    assert!(is_valid(Timestamp(i64::MAX)) && !is_valid(Timestamp(1)));
}

#[actix_web::test]
async fn sessions_and_temporary_credentials_end_with_a_restore_and_not_with_a_join() {
    let fixture = Fixture::with_two_streams();
    let accepted = async |(cookie, key): &(String, String), bearer: &str| {
        let session = [NO_TOKEN, ("Cookie", cookie.as_str()), ("Causeway-Session", key.as_str())];
        let temporary = [("Authorization", bearer)];
        let asks = [&session[..], &temporary[..]].map(|headers| Ask(Method::GET, "/v1/identity", None, headers));
        statuses(&fixture, asks.into()).await
    };
    let issue = async || {
        let ask = Ask(Method::POST, "/v1/identity:assume", Some(json!({})), &[]);
        let (.., made) = run(&fixture, vec![ask]).await.remove(0);
        (signed_in(&fixture, TOKEN).await, format!("Bearer {}", made["security_token"].as_str().unwrap()))
    };
    let (session, bearer) = issue().await;
    fixture.cluster.alter(|state| state.highest_node.0 += 1);
    assert_eq!(accepted(&session, &bearer).await, [200, 200]);
    fixture.cluster.alter(|state| _ = state.reset_for_restore(0, clock::now()));
    assert_eq!(accepted(&session, &bearer).await, [401, 401]);
    let (session, bearer) = issue().await;
    assert_eq!(accepted(&session, &bearer).await, [200, 200]);
}
