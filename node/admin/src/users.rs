//! `/v1/users` and `/v1/identity`: users, their credentials, and the identity of a request.

pub(crate) mod audit;
pub(crate) mod session;
pub(crate) mod sign_on;

use std::ops::RangeInclusive;

use actix_web::http::StatusCode;
use actix_web::web::{Data, Path, Payload};
use actix_web::{HttpRequest, HttpResponse};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use causeway_api::List;
use causeway_api::change::{ChangePlan, ChangeQuery, ListQuery};
use causeway_api::user::{Assume, IdentityView, NewAccessKey, NewToken, PutUser, TemporaryCredentials, UserView};
use causeway_core::command::Command;
use causeway_core::error_code::ErrorCode;
use causeway_core::ids::Timestamp;
use causeway_core::instance::SecretReference;
use causeway_core::name::Name;
use causeway_core::outcome::Refusal;
use causeway_core::state::State;
use causeway_core::user::{MAXIMUM_PATTERNS, User, UserSpec};
use causeway_replication::clock;
use zeroize::Zeroizing;

use crate::http::answer::{Answer, Error, check_version, json, required_version, versioned};
use crate::http::auth;
use crate::http::auth::{draw_token, token_hash};
use crate::http::body::{read_json, read_query};
use crate::http::cookies::no_random_bytes;
use crate::http::generation;
use crate::http::identity::Identity;
use crate::http::paging;
use crate::http::permission::Permission;
use crate::http::routing::Route;
use crate::http::sessions::Session;
use crate::state::AppState;

/// Valid lifetimes of temporary credentials, in seconds.
const SESSION_SECONDS: RangeInclusive<u64> = 900..=43_200;

/// Default lifetime of temporary credentials, in seconds.
const USUAL_SESSION_SECONDS: u64 = 3_600;

pub(crate) fn routes() -> Vec<Route> {
    vec![
        Route::get("/v1/identity", who, Permission::Viewer).answer::<IdentityView>(),
        Route::post("/v1/identity:assume", assume, Permission::Viewer)
            .body::<Assume>()
            .created::<TemporaryCredentials>(),
        Route::get("/v1/users", list, Permission::Admin).query::<ListQuery>().answer::<List<UserView>>(),
        Route::post("/v1/users", create, Permission::Credentials)
            .query::<ChangeQuery>()
            .body::<PutUser>()
            .created::<UserView>()
            .plan::<ChangePlan>(),
        Route::get("/v1/users/{name}", show, Permission::Admin).answer::<UserView>(),
        Route::put("/v1/users/{name}", change, Permission::Credentials)
            .query::<ChangeQuery>()
            .body::<PutUser>()
            .answer::<UserView>()
            .plan::<ChangePlan>(),
        Route::delete("/v1/users/{name}", delete, Permission::Credentials)
            .query::<ChangeQuery>()
            .answer::<ChangePlan>(),
        Route::post("/v1/users/{name}:token", give_token, Permission::Credentials).created::<NewToken>(),
        Route::delete("/v1/users/{name}:token", take_token, Permission::Credentials).answer::<ChangePlan>(),
        Route::post("/v1/users/{name}/access-keys", give_key, Permission::Credentials).created::<NewAccessKey>(),
        Route::delete("/v1/users/{name}/access-keys/{id}", take_key, Permission::Credentials).answer::<ChangePlan>(),
    ]
}

async fn who(identity: Identity) -> Answer {
    Ok(json(&identity.shown()))
}

async fn assume(site: Data<AppState>, identity: Identity, request: HttpRequest, payload: Payload) -> Answer {
    let Assume { role, streams, topics, valid_seconds } = read_json(&request, payload).await?;
    let seconds = valid_seconds.unwrap_or(USUAL_SESSION_SECONDS);
    if !SESSION_SECONDS.contains(&seconds) {
        let (least, most) = (SESSION_SECONDS.start(), SESSION_SECONDS.end());
        let message = format!("temporary credentials are good for {least} to {most} seconds, not {seconds}");
        return Err(Error::field(ErrorCode::InvalidRequest, "valid_seconds", message));
    }
    // The restrictions of temporary credentials would not apply to others made from them.
    if identity.is_temporary {
        return Err(Error::Forbidden("temporary credentials make no others".to_owned()));
    }
    // Temporary credentials end together with the token that they were made with.
    let made_with = auth::token_of(&request).map(token_hash);
    let made_with = made_with.ok_or_else(|| {
        Error::Forbidden("temporary credentials are made with a token, and this request came without one".to_owned())
    })?;
    let milliseconds = i64::try_from(seconds.saturating_mul(1_000)).unwrap_or(i64::MAX);
    let (id, secret) = draw_key("STS.")?;
    let session = Session {
        made_with,
        role: role.unwrap_or(identity.role),
        streams,
        topics,
        access_key: id.clone(),
        secret: String::clone(&secret),
        expires_at: Timestamp(clock::now().0.saturating_add(milliseconds)),
        generation: Some(generation::of(&site.context.cluster.view())),
    };
    let committed = site.context.cluster.view().sealing_key;
    let security_token = session.to_token(&site.context.secrets, committed).map_err(|error| {
        Error::field(ErrorCode::InvalidRequest, "streams", format!("no token can tell of all that: {error}"))
    })?;
    let details = serde_json::json!({
        "access_key": id, "role": session.role.min(identity.role), "streams": session.streams, "topics": session.topics,
        "valid_seconds": seconds,
    });
    site.record_disclosure(&identity, "user.assume", &details).await?;
    let expires_at = session.expires_at;
    let answer = TemporaryCredentials {
        access_key_id: id,
        access_key_secret: String::clone(&secret),
        security_token,
        expires_at,
    };
    Ok(HttpResponse::build(StatusCode::CREATED).json(&answer))
}

async fn list(site: Data<AppState>, request: HttpRequest) -> Answer {
    let query: ListQuery = read_query(&request)?;
    Ok(json(&paging::page_of(site.context.cluster.view().users.iter(), &query, UserView::new)?))
}

async fn show(site: Data<AppState>, path: Path<String>) -> Answer {
    let view = site.context.cluster.view();
    let user = find(&view, &path)?;
    Ok(versioned(StatusCode::OK, user.version, &UserView::new(user)))
}

async fn create(site: Data<AppState>, who: Identity, request: HttpRequest, payload: Payload) -> Answer {
    let query: ChangeQuery = read_query(&request)?;
    let spec = checked(read_json::<PutUser>(&request, payload).await?)?;
    if query.dry_run {
        site.dry_run(&who, Command::put_user(spec.clone(), None))?;
        let effects = vec![format!("user {} would be made with the role {}", spec.name, spec.role)];
        return Ok(json(&ChangePlan { dry_run: true, effects }));
    }
    put(&site, &who, spec, None, StatusCode::CREATED).await
}

async fn change(
    site: Data<AppState>,
    who: Identity,
    request: HttpRequest,
    path: Path<String>,
    payload: Payload,
) -> Answer {
    let query: ChangeQuery = read_query(&request)?;
    let asked: PutUser = read_json(&request, payload).await?;
    let view = site.context.cluster.view();
    let user = find(&view, &path)?;
    // A client that does not know of topics must not remove their limit.
    let topics = asked.topics.unwrap_or_else(|| user.spec.topics.clone());
    let buses = asked.buses.or_else(|| Some(user.spec.extensions.buses.clone()));
    let spec = checked(PutUser { topics: Some(topics), buses, ..asked })?;
    if !user.spec.extensions.buses.is_empty()
        && spec.extensions.buses.is_empty()
        && spec.streams.is_empty()
        && user.spec.streams.is_empty()
    {
        let message = "without buses and streams the user would have all streams: name some, or delete the user";
        return Err(Error::field(ErrorCode::InvalidRequest, "buses", message));
    }
    if spec.name != user.spec.name {
        return Err(Error::field(ErrorCode::InvalidRequest, "name", "a user keeps the name"));
    }
    check_version(&request, user.version)?;
    let expected = required_version(&request)?;
    if query.dry_run {
        site.dry_run(&who, Command::put_user(spec.clone(), Some(expected)))?;
        let effects = vec![format!("user {} would have the role {}", spec.name, spec.role)];
        return Ok(json(&ChangePlan { dry_run: true, effects }));
    }
    put(&site, &who, spec, Some(expected), StatusCode::OK).await
}

fn checked(asked: PutUser) -> Result<UserSpec, Error> {
    let names = [("streams", asked.streams.len()), ("buses", asked.buses.as_ref().map_or(0, Vec::len))];
    if let Some((field, _)) = names.into_iter().find(|(_, count)| *count > MAXIMUM_PATTERNS) {
        let message = format!("a user has at most {MAXIMUM_PATTERNS} name patterns; write a * into some");
        return Err(Error::field(ErrorCode::InvalidRequest, field, message));
    }
    if names.iter().all(|(_, count)| *count > 0) && asked.topics.as_ref().is_none_or(Vec::is_empty) {
        let message = "a user with buses and streams could copy the buses of others: name the topics of the user";
        return Err(Error::field(ErrorCode::InvalidRequest, "topics", message));
    }
    if asked.topics.as_ref().is_some_and(|topics| topics.len() > MAXIMUM_PATTERNS) {
        let message = format!("a user has at most {MAXIMUM_PATTERNS} patterns for topics; write a * into some");
        return Err(Error::field(ErrorCode::InvalidRequest, "topics", message));
    }
    Ok(asked.into())
}

async fn put(site: &AppState, who: &Identity, spec: UserSpec, expected: Option<u64>, status: StatusCode) -> Answer {
    let name = spec.name.clone();
    site.change(who, Command::put_user(spec, expected)).await?;
    tracing::info!(user = %name, new = expected.is_none(), "a user was made or changed");
    let view = site.context.cluster.view();
    let user = find(&view, name.as_str())?;
    Ok(versioned(status, user.version, &UserView::new(user)))
}

async fn delete(site: Data<AppState>, who: Identity, request: HttpRequest, path: Path<String>) -> Answer {
    let query: ChangeQuery = read_query(&request)?;
    let view = site.context.cluster.view();
    let user = find(&view, &path)?;
    check_version(&request, user.version)?;
    let name = user.spec.name.clone();
    let command = Command::DeleteUser { name: name.clone() };
    if query.dry_run {
        site.dry_run(&who, command)?;
    } else {
        site.change(&who, command).await?;
        tracing::info!(user = %name, "a user was removed");
    }
    let would = if query.dry_run { "would be removed" } else { "was removed" };
    let effects = vec![format!("user {name} {would}, with the token, the access keys and all temporary credentials")];
    Ok(json(&ChangePlan { dry_run: query.dry_run, effects }))
}

async fn give_token(site: Data<AppState>, who: Identity, path: Path<String>) -> Answer {
    let user = find(&site.context.cluster.view(), &path)?.spec.name.clone();
    let token = draw_token().map_err(no_random_bytes)?;
    site.change(&who, Command::PutUserToken { user: user.clone(), hash: Some(token_hash(&token)) }).await?;
    tracing::info!(%user, "a user got a token");
    Ok(HttpResponse::build(StatusCode::CREATED).json(&NewToken { token: String::clone(&token) }))
}

async fn take_token(site: Data<AppState>, who: Identity, path: Path<String>) -> Answer {
    let user = find(&site.context.cluster.view(), &path)?.spec.name.clone();
    site.change(&who, Command::PutUserToken { user: user.clone(), hash: None }).await?;
    tracing::info!(%user, "a user's token was taken away");
    Ok(json(&ChangePlan {
        dry_run: false,
        effects: vec![format!("the token of user {user} is worth nothing any more")],
    }))
}

async fn give_key(site: Data<AppState>, who: Identity, path: Path<String>) -> Answer {
    let user = find(&site.context.cluster.view(), &path)?.spec.name.clone();
    let (id, secret) = draw_key("CWY")?;
    let committed = site.context.cluster.view().sealing_key;
    let SecretReference::Sealed(sealed_secret) = site.context.secrets.seal(&secret, committed)? else {
        let message = "the secret of an access key cannot be sealed".to_owned();
        return Err(Error::Node { code: ErrorCode::Internal, message });
    };
    site.change(&who, Command::PutAccessKey { user: user.clone(), id: id.clone(), sealed_secret }).await?;
    tracing::info!(%user, key = %id, "a user got an access key");
    let answer = NewAccessKey { access_key_id: id, access_key_secret: String::clone(&secret) };
    Ok(HttpResponse::build(StatusCode::CREATED).json(&answer))
}

async fn take_key(site: Data<AppState>, who: Identity, path: Path<(String, String)>) -> Answer {
    let user = find(&site.context.cluster.view(), &path.0)?.spec.name.clone();
    let id = path.1.clone();
    site.change(&who, Command::DeleteAccessKey { user: user.clone(), id: id.clone() }).await?;
    tracing::info!(%user, key = %id, "a user's access key was taken away");
    Ok(json(&ChangePlan { dry_run: false, effects: vec![format!("access key {id} is worth nothing any more")] }))
}

fn find<'a>(view: &'a State, name: &str) -> Result<&'a User, Error> {
    let missing = || Error::NoSuchPath(format!("user with the name {name:?}"));
    let name = Name::new(name).map_err(|_| missing())?;
    view.users.get(&name).ok_or(Error::Refused(Refusal::NoSuchUser(name)))
}

/// Generates the id and the secret of an access key.
fn draw_key(prefix: &str) -> Result<(String, Zeroizing<String>), Error> {
    let mut bytes = Zeroizing::new([0_u8; 42]);
    getrandom::fill(bytes.as_mut()).map_err(no_random_bytes)?;
    let (id, secret) = bytes.split_at(12);
    let id = id.iter().map(|byte| format!("{byte:02X}")).collect::<String>();
    Ok((format!("{prefix}{id}"), Zeroizing::new(URL_SAFE_NO_PAD.encode(secret))))
}
