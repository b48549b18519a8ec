//! Credentials of HTTP requests: user and password, a key in a header, or OAuth 2.0 client credentials.

use std::time::Duration;

use causeway_core::bus::Setting;
use http::{Method, StatusCode, Uri};
use serde_json::Value;
use tokio::sync::Mutex;
use tokio::time::Instant;

use crate::Outcome;
use crate::http_client::{HttpClient, HttpRequest, HttpResponse, basic};
use crate::parameters::Parameters;
use crate::settings::{ApiKey, Login, TokenAuthentication, TokenMethod, TokenRequest};

const AUTHORIZATION: &str = "authorization";
/// Life of a token whose server names none.
const USUAL_LIFE: Duration = Duration::from_secs(3_600);
/// A token is not used for longer than this, whatever its server says.
const LONGEST_LIFE: Duration = Duration::from_secs(86_400);

/// An HTTP client that adds credentials.
pub(crate) struct Authenticated {
    client: HttpClient,
    credentials: Credentials,
}

enum Credentials {
    None,
    Header(String, String),
    OAuth(Box<OAuth>),
}

struct OAuth {
    request: HttpRequest,
    /// Value of the header, and the time until which it is used. Locked while a token is fetched.
    token: Mutex<Option<(String, Instant)>>,
}

impl Authenticated {
    /// The parameters that are set decide the kind of credentials.
    pub(crate) fn new(parameters: &mut Parameters) -> Option<Self> {
        let (login, key, token) = (Login::read(parameters), ApiKey::read(parameters), TokenRequest::read(parameters));
        let (client, login, key, token) = (HttpClient::new(parameters), login?, key?, token?);
        let given = [
            login.username.is_some() || login.password.is_some(),
            key.api_key_name.is_some() || key.api_key_value.is_some(),
            token.token_url.is_some() || token.client_id.is_some(),
        ];
        let credentials = match given {
            [false, false, false] => Some(Credentials::None),
            [true, false, false] => parameters.required("username", login.username).map(|user| {
                Credentials::Header(AUTHORIZATION.to_owned(), basic(&user, &login.password.unwrap_or_default()))
            }),
            [false, true, false] => api_key(parameters, key),
            [false, false, true] => OAuth::new(parameters, token).map(|oauth| Credentials::OAuth(Box::new(oauth))),
            _ => parameters.checked("username", None, "give one of username, api_key_name and token_url"),
        };
        Some(Self { client: client?, credentials: credentials? })
    }

    /// Fetches a token if one is needed, and connects.
    pub(crate) async fn reach(&self, uri: &Uri) -> Result<&'static str, Outcome> {
        if let Credentials::OAuth(oauth) = &self.credentials {
            oauth.token(&self.client, None).await?;
        }
        self.client.reach(uri).await
    }

    pub(crate) async fn send(&self, mut request: HttpRequest) -> Result<HttpResponse, Outcome> {
        match &self.credentials {
            Credentials::None => {}
            Credentials::Header(name, value) => request.set_header(name, value).map_err(Outcome::blocked)?,
            Credentials::OAuth(oauth) => {
                let token = oauth.token(&self.client, None).await?;
                request.set_header(AUTHORIZATION, &token).map_err(Outcome::again)?;
                let response = self.send_hiding_credentials(request.clone()).await?;
                if response.status != StatusCode::UNAUTHORIZED {
                    return Ok(response);
                }
                let renewed = oauth.token(&self.client, Some(&token)).await?;
                request.set_header(AUTHORIZATION, &renewed).map_err(Outcome::again)?;
            }
        }
        self.send_hiding_credentials(request).await
    }

    /// A server may repeat the credentials in an error, in a form that no parameter has.
    async fn send_hiding_credentials(&self, request: HttpRequest) -> Result<HttpResponse, Outcome> {
        let header = request.headers.get(AUTHORIZATION).cloned();
        let mut response = self.client.send(request).await?;
        let credentials = header.as_ref().and_then(|header| header.to_str().ok()?.rsplit(' ').next());
        if let Some(credentials) = credentials.filter(|text| !text.is_empty() && !response.status.is_success()) {
            response.body = String::from_utf8_lossy(&response.body).replace(credentials, Setting::MASK).into();
        }
        Ok(response)
    }
}

fn api_key(parameters: &mut Parameters, key: ApiKey) -> Option<Credentials> {
    let (name, value) = (
        parameters.required("api_key_name", key.api_key_name),
        parameters.required("api_key_value", key.api_key_value),
    );
    let (name, value) = (name?, value?);
    if let Err(why) = HttpRequest::new(Method::GET, Uri::default(), "", "").set_header(&name, &value) {
        parameters.refuse("api_key_name", why);
    }
    Some(Credentials::Header(name, value))
}

impl OAuth {
    /// RFC 6749 §2.3.1 allows the client's credentials in the form, and in a header.
    fn new(parameters: &mut Parameters, settings: TokenRequest) -> Option<Self> {
        let url = parameters.required("token_url", settings.token_url);
        let (id, secret) = (
            parameters.required("client_id", settings.client_id),
            parameters.required("client_secret", settings.client_secret),
        );
        let (id, secret) = (id?, secret?);
        let (mut form, mut query, mut headers) =
            (settings.token_body.0, settings.token_query.0, settings.token_header.0);
        let client = if settings.token_authentication == Some(TokenAuthentication::Basic) {
            let encoded = |text: &str| form_urlencoded::byte_serialize(text.as_bytes()).collect::<String>();
            headers.push((AUTHORIZATION.to_owned(), basic(&encoded(&id), &encoded(&secret))));
            None
        } else {
            Some([("client_id".to_owned(), id), ("client_secret".to_owned(), secret)])
        };
        let grant = ("grant_type".to_owned(), "client_credentials".to_owned());
        for (name, value) in client.into_iter().flatten().chain([grant]) {
            if !form.iter().chain(&query).any(|(given, _)| *given == name) {
                form.push((name, value));
            }
        }
        let method: Method = settings.token_method.unwrap_or(TokenMethod::Post).word().parse().ok()?;
        if method == Method::GET {
            query.append(&mut form);
        }
        let uri = parameters.checked("token_url", url?.with_query(&query).ok(), "it is too long")?;
        let body = form_urlencoded::Serializer::new(String::new()).extend_pairs(form).finish();
        let mut request = HttpRequest::new(method, uri, "application/x-www-form-urlencoded", body);
        let accept = ("accept".to_owned(), "application/json".to_owned());
        for (name, value) in [accept].into_iter().chain(headers) {
            if let Err(why) = request.set_header(&name, &value) {
                parameters.refuse(&format!("token_header.{name}"), why);
            }
        }
        Some(Self { request, token: Mutex::default() })
    }

    /// The current token, unless it is the one that was refused.
    async fn token(&self, client: &HttpClient, refused: Option<&str>) -> Result<String, Outcome> {
        let mut kept = self.token.lock().await;
        if let Some((token, until)) = &*kept
            && Instant::now() < *until
            && refused != Some(token)
        {
            return Ok(token.clone());
        }
        let response = client.send(self.request.clone()).await?;
        let answer: Value = serde_json::from_slice(&response.body).unwrap_or_default();
        let Some(token) = answer.get("access_token").and_then(Value::as_str).filter(|_| response.status.is_success())
        else {
            // The body may repeat the request, so only the error code of RFC 6749 is shown.
            let error = answer.get("error").and_then(Value::as_str).unwrap_or("no access_token");
            let why = format!("the token server answered [{}] {error}", response.status.as_u16());
            let is_refused = matches!(response.status.as_u16(), 400 | 401 | 403);
            return Err(if is_refused { Outcome::blocked(why) } else { Outcome::after(response.retry_after, why) });
        };
        let seconds = answer.get("expires_in").and_then(|life| life.as_u64().or_else(|| life.as_str()?.parse().ok()));
        let life = seconds.map_or(USUAL_LIFE, Duration::from_secs).min(LONGEST_LIFE);
        let token = format!("Bearer {token}");
        *kept = Some((token.clone(), Instant::now() + life.mul_f64(0.9)));
        Ok(token)
    }
}
