//! Single sign-on by OpenID Connect: the authorization code flow with PKCE.
//!
//! The provider only says who somebody is. Role and scope are those of the user with that name, who must exist. The ID
//! token comes straight from the provider over TLS, which takes the place of its signature (OpenID Connect Core 1.0,
//! section 3.1.3.7). Nothing is stored: the state of a sign-on is in a sealed cookie.

use std::collections::BTreeMap;
use std::time::Duration;

use actix_web::http::header::LOCATION;
use actix_web::web::Data;
use actix_web::{HttpRequest, HttpResponse, HttpResponseBuilder};
use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use causeway_core::ids::Timestamp;
use causeway_core::name::Name;
use causeway_replication::clock;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use sha2::{Digest as _, Sha256};
use zeroize::Zeroizing;

use crate::http::answer::{Answer, Error};
use crate::http::cookies::{Cookie, Proof, later, random_text};
use crate::http::identity::Identity;
use crate::http::outbound::Request;
use crate::http::permission::Permission;
use crate::http::routing::Route;
use crate::http::{language, reverse_proxy};
use crate::settings::{OidcSettings, is_private_url};
use crate::state::AppState;
use crate::users::session;

const START: &str = "/sign-on";
const CALLBACK: &str = "/sign-on/callback";

/// Time that a user has at the provider.
const TIMEOUT: Duration = Duration::from_secs(600);
/// Difference between the clocks of node and provider that is accepted, in seconds.
const CLOCK_SKEW_SECONDS: i64 = 60;

pub(crate) fn routes() -> Vec<Route> {
    vec![Route::post(START, start, Permission::Public), Route::get(CALLBACK, callback, Permission::Public)]
}

/// A sign-on under way.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Attempt {
    state: String,
    nonce: String,
    verifier: String,
    is_chinese: bool,
    expires_at: Timestamp,
}

/// What a provider says about itself.
#[derive(Deserialize)]
struct Provider {
    issuer: String,
    authorization_endpoint: String,
    token_endpoint: String,
    userinfo_endpoint: Option<String>,
    #[serde(default)]
    token_endpoint_auth_methods_supported: Vec<String>,
}

struct SignOn<'a> {
    site: &'a AppState,
    settings: &'a OidcSettings,
    /// Address at which the browser comes back. The provider accepts only those that are registered there.
    callback: String,
}

/// Answers with the address of the provider's page.
async fn start(site: Data<AppState>, request: HttpRequest) -> Answer {
    let sign_on = SignOn::new(&site, &request)?;
    let unavailable = |why| Error::Unavailable { why, leader: None, nothing_done: true };
    let provider = sign_on.provider().await.map_err(unavailable)?;
    let attempt = Attempt {
        state: random_text()?,
        nonce: random_text()?,
        verifier: random_text()?,
        is_chinese: language::of(&request) == causeway_texts::Language::Chinese,
        expires_at: later(clock::now(), TIMEOUT),
    };
    let query = encoded(&[
        ("response_type", "code"),
        ("client_id", &sign_on.settings.client_id),
        ("redirect_uri", &sign_on.callback),
        ("scope", &sign_on.settings.scopes),
        ("state", &attempt.state),
        ("nonce", &attempt.nonce),
        ("code_challenge", &URL_SAFE_NO_PAD.encode(Sha256::digest(&attempt.verifier))),
        ("code_challenge_method", "S256"),
    ]);
    let endpoint = provider.authorization_endpoint;
    let location = format!("{endpoint}{}{query}", if endpoint.contains('?') { '&' } else { '?' });
    let view = site.context.cluster.view();
    let cookie = Cookie::SIGN_ON.set(&request, (&view, &site.context.secrets), &attempt, TIMEOUT)?;
    Ok(HttpResponse::Ok().insert_header(cookie).json(serde_json::json!({ "location": location })))
}

/// Leads the browser to the console, with the key of its session or with the reason why there is none.
async fn callback(site: Data<AppState>, request: HttpRequest) -> Answer {
    let (sign_on, view) = (SignOn::new(&site, &request)?, site.context.cluster.view());
    let query: BTreeMap<_, _> = form_urlencoded::parse(request.query_string().as_bytes()).into_owned().collect();
    let attempt = Cookie::SIGN_ON.read::<Attempt>(&request, &view, &site.context.secrets);
    let attempt =
        attempt.filter(|attempt| query.get("state") == Some(&attempt.state) && clock::now() < attempt.expires_at);
    let mut answer = HttpResponse::SeeOther();
    let Some(attempt) = attempt else { return Ok(lead(&mut answer, "refused", "")) };
    answer.append_header(Cookie::SIGN_ON.delete(&request, &view));
    let user = sign_on.user(&attempt, &query).await.and_then(|name| {
        let named = |name: &str| view.users.get(&Name::new(name).ok()?);
        // Directories keep the capitals with which an address was typed.
        let user = named(&name)
            .or_else(|| named(&name.to_ascii_lowercase()).filter(|_| sign_on.settings.user_claim == "email"));
        user.ok_or_else(|| format!("there is no user {name:?}; an administrator adds one with: causeway user create"))
    });
    match user {
        Ok(user) => {
            let proof = Proof::User { name: user.spec.name.clone(), version: user.version, token: user.token };
            let (cookie, key) = session::begin(&site, &request, &Identity::of(user), proof)?;
            Ok(lead(answer.append_header(cookie), "session", &key))
        }
        Err(why) => {
            tracing::warn!(why, "a single sign-on failed");
            let language = causeway_texts::Language::of(if attempt.is_chinese { "zh" } else { "en" });
            Ok(lead(&mut answer, "refused", &language.translate(&why)))
        }
    }
}

/// Browsers send the fragment of an address to no server.
fn lead(answer: &mut HttpResponseBuilder, name: &str, value: &str) -> HttpResponse {
    answer.insert_header((LOCATION, format!("../#{}", encoded(&[(name, value)])))).finish()
}

fn encoded(pairs: &[(&str, &str)]) -> String {
    form_urlencoded::Serializer::new(String::new()).extend_pairs(pairs).finish()
}

impl<'a> SignOn<'a> {
    fn new(site: &'a AppState, request: &HttpRequest) -> Result<Self, Error> {
        let settings =
            site.context.console.oidc.as_ref().ok_or_else(|| Error::NoSuchPath(request.path().to_owned()))?;
        Ok(Self { site, settings, callback: reverse_proxy::base_url(request) + CALLBACK })
    }

    async fn send(&self, request: Request) -> Result<Value, String> {
        let busy = |_| "too many sign-ons are under way; try again in a moment".to_owned();
        let _permit = self.site.sign_ons.try_acquire().map_err(busy)?;
        let console = &self.site.context.console;
        request.send(console.authority_file.as_deref(), console.oidc_proxy.as_deref()).await
    }

    async fn provider(&self) -> Result<Provider, String> {
        let issuer = self.settings.issuer.trim_end_matches('/');
        let url = format!("{issuer}/.well-known/openid-configuration");
        let document = self.send(Request { url: url.clone(), authorization: None, form: None }).await?;
        let provider: Provider = serde_json::from_value(document)
            .map_err(|error| format!("{url} does not describe a provider of OpenID Connect: {error}"))?;
        if provider.issuer.trim_end_matches('/') != issuer {
            return Err(format!("the provider calls itself {}: write that as oidc.issuer", provider.issuer));
        }
        let endpoints = [&provider.authorization_endpoint, &provider.token_endpoint];
        if let Some(url) = endpoints.into_iter().chain(&provider.userinfo_endpoint).find(|url| !is_private_url(url)) {
            return Err(format!("the provider names {url}, which has no TLS"));
        }
        Ok(provider)
    }

    /// Name of the user who has signed in at the provider.
    async fn user(&self, attempt: &Attempt, query: &BTreeMap<String, String>) -> Result<String, String> {
        let Some(code) = query.get("code") else {
            let reason = query.get("error_description").or(query.get("error")).map_or("", String::as_str);
            return Err(format!("the provider refused: {}", reason.chars().take(300).collect::<String>()));
        };
        let provider = self.provider().await?;
        let tokens = self.send(self.token_request(&provider, attempt, code)?).await?;
        let text = |name: &str| tokens.get(name).and_then(Value::as_str).unwrap_or_default();
        let expected = Expected { issuer: &provider.issuer, client: &self.settings.client_id, nonce: &attempt.nonce };
        let mut claims = expected.claims(text("id_token"), clock::now())?;
        // In this flow, a provider may keep everything but the subject out of the ID token.
        let claim = &self.settings.user_claim;
        let lacks_claim = claims.get(claim).is_none() || (claim == "email" && is_verified(&claims).is_none());
        if let Some(url) = provider.userinfo_endpoint.filter(|_| lacks_claim) {
            let authorization = Some(Zeroizing::new(format!("Bearer {}", text("access_token"))));
            let more = self.send(Request { url, authorization, form: None }).await?;
            if more.get("sub") == claims.get("sub") {
                claims = more;
            }
        }
        name_in(&claims, self.settings)
    }

    fn token_request(&self, provider: &Provider, attempt: &Attempt, code: &str) -> Result<Request, String> {
        let OidcSettings { client_id, client_secret, .. } = self.settings;
        let mut form = vec![
            ("grant_type", "authorization_code".to_owned()),
            ("code", code.to_owned()),
            ("redirect_uri", self.callback.clone()),
            ("code_verifier", attempt.verifier.clone()),
        ];
        let secret = client_secret.as_ref().map(|secret| self.site.context.secrets.reveal_own(secret)).transpose();
        let methods = &provider.token_endpoint_auth_methods_supported;
        let takes_header = methods.is_empty() || methods.iter().any(|method| method == "client_secret_basic");
        let mut authorization = None;
        match secret.map_err(|error| error.to_string())? {
            Some(secret) if takes_header => {
                let escaped = |text: &str| form_urlencoded::byte_serialize(text.as_bytes()).collect::<String>();
                let pair = Zeroizing::new(format!("{}:{}", escaped(client_id), escaped(&secret)));
                authorization = Some(Zeroizing::new(format!("Basic {}", STANDARD.encode(pair.as_bytes()))));
            }
            Some(secret) => form.extend([("client_id", client_id.clone()), ("client_secret", String::clone(&secret))]),
            None => form.push(("client_id", client_id.clone())),
        }
        Ok(Request { url: provider.token_endpoint.clone(), authorization, form: Some(form) })
    }
}

/// What an ID token must say.
struct Expected<'a> {
    issuer: &'a str,
    client: &'a str,
    nonce: &'a str,
}

impl Expected<'_> {
    fn claims(&self, id_token: &str, now: Timestamp) -> Result<Value, String> {
        let payload = id_token.split('.').nth(1).and_then(|payload| URL_SAFE_NO_PAD.decode(payload).ok());
        let claims = payload.and_then(|payload| serde_json::from_slice::<Value>(&payload).ok());
        let claims = claims.ok_or("the provider sent no ID token: oidc.scopes must contain openid")?;
        let text = |name: &str| claims.get(name).and_then(Value::as_str);
        let is_audience = match claims.get("aud") {
            Some(Value::Array(all)) => {
                all.iter().any(|one| one == self.client) && (all.len() == 1 || text("azp") == Some(self.client))
            }
            _ => text("aud") == Some(self.client),
        };
        let expiry =
            claims.get("exp").and_then(Value::as_i64).map(|seconds| seconds.saturating_add(CLOCK_SKEW_SECONDS));
        let checks = [
            ("iss", text("iss") == Some(self.issuer)),
            ("aud", is_audience),
            ("nonce", text("nonce") == Some(self.nonce)),
            ("exp", expiry.is_some_and(|seconds| now.0 < seconds.saturating_mul(1_000))),
            ("sub", text("sub").is_some()),
        ];
        match checks.into_iter().find(|(_, holds)| !holds) {
            Some((claim, _)) => Err(format!("the provider's ID token is not valid here: see its claim {claim}")),
            None => Ok(claims),
        }
    }
}

/// Entra ID says it in `xms_edov`. Some providers write the truth value as a text.
fn is_verified(claims: &Value) -> Option<bool> {
    claims.get("email_verified").or(claims.get("xms_edov")).map(|said| said == true || said == "true" || said == "1")
}

fn name_in(claims: &Value, OidcSettings { user_claim, user_suffix, .. }: &OidcSettings) -> Result<String, String> {
    let value = claims.get(user_claim).and_then(Value::as_str);
    let value = value.ok_or_else(|| format!("the provider sends no claim {user_claim}: see oidc.scopes"))?;
    if user_claim == "email" && is_verified(claims) != Some(true) {
        return Err(format!("the provider has not verified the address {value:?}"));
    }
    let name = value
        .split_at_checked(value.len().saturating_sub(user_suffix.len()))
        .filter(|(_, end)| end == user_suffix || (end.starts_with('@') && end.eq_ignore_ascii_case(user_suffix)))
        .map(|(name, _)| name.to_owned());
    name.ok_or_else(|| format!("the account {value:?} does not end with {user_suffix}"))
}

#[cfg(test)]
mod tests {
    use base64::Engine as _;
    use base64::engine::general_purpose::URL_SAFE_NO_PAD;
    use causeway_core::ids::Timestamp;
    use serde_json::{Value, json};

    use super::{Expected, OidcSettings, name_in};

    fn checked(claim: &str, value: Value) -> Result<Value, String> {
        let mut claims = json!({ "iss": "https://id.example", "aud": "cwy", "nonce": "n", "exp": 1_000, "sub": "7" });
        claims[claim] = value;
        let token = format!("head.{}.signature", URL_SAFE_NO_PAD.encode(claims.to_string()));
        Expected { issuer: "https://id.example", client: "cwy", nonce: "n" }.claims(&token, Timestamp(900_000))
    }

    #[test]
    fn an_id_token_counts_only_for_this_client_and_this_attempt() {
        assert!(checked("aud", json!(["cwy"])).is_ok());
        for (claim, value) in [
            ("iss", json!("https://id.example.org")),
            ("aud", json!("other")),
            ("aud", json!(["cwy", "other"])),
            ("nonce", json!("earlier")),
            ("nonce", Value::Null),
            ("exp", json!(840)),
            ("exp", Value::Null),
            ("sub", Value::Null),
        ] {
            assert!(checked(claim, value).is_err_and(|why| why.ends_with(claim)), "{claim}");
        }
    }

    #[test]
    fn an_address_names_a_user_only_if_it_is_verified_and_of_the_domain() {
        let settings = OidcSettings {
            issuer: String::new(),
            client_id: String::new(),
            client_secret: None,
            scopes: String::new(),
            user_claim: "email".to_owned(),
            user_suffix: "@example.com".to_owned(),
        };
        let name =
            |email: &str, verified: Value| name_in(&json!({ "email": email, "email_verified": verified }), &settings);
        assert_eq!(name("ann@example.com", json!(true)).as_deref(), Ok("ann"));
        assert!(name("ann@example.com", json!(false)).is_err() && name("ann@example.com", Value::Null).is_err());
        assert_eq!(name_in(&json!({ "email": "ann@Example.com", "xms_edov": true }), &settings).as_deref(), Ok("ann"));
        assert!(name_in(&json!({ "email": "ann@example.com", "xms_edov": false }), &settings).is_err());
        assert!(name("ann@example.org", json!(true)).is_err());
    }
}
