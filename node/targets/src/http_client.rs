//! HTTP client of the targets. Connects through the guard, follows no redirect, and uses no proxy of the environment.

mod connector;

use std::time::{Duration, SystemTime};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::{Bytes, BytesMut};
use causeway_core::privacy::Reason;
use http::header::{CONTENT_LENGTH, RETRY_AFTER, USER_AGENT};
use http::{HeaderMap, HeaderName, HeaderValue, Method, Request, StatusCode, Uri};
use http_body_util::{BodyExt as _, Full};
use hyper_util::client::legacy::Client;
use hyper_util::rt::{TokioExecutor, TokioTimer};

use self::connector::Connector;
use crate::guard::{self};
use crate::parameters::Parameters;
use crate::{Blame, Outcome, answer, with_causes};

/// Maximum part of a response that is read, in bytes.
pub(crate) const MAXIMUM_RESPONSE_BYTES: usize = 1 << 20;
/// Part of a response that explains a failure, in characters. The caller hides secrets in it, and then shortens it.
const SHOWN_CHARACTERS: usize = 8_192;
/// Idle connections are closed before common servers do so, which is after 5 s. A request on a connection that the
/// server has just closed would cost the event a retry.
const IDLE_TIMEOUT: Duration = Duration::from_secs(4);
/// Time for which an unused response is read, so that its connection can serve the next request.
const DRAIN_TIMEOUT: Duration = Duration::from_millis(500);

pub(crate) struct HttpClient {
    client: Client<Connector, Full<Bytes>>,
    connector: Connector,
}

#[derive(Clone)]
pub(crate) struct HttpRequest {
    pub(crate) method: Method,
    pub(crate) uri: Uri,
    pub(crate) headers: HeaderMap,
    pub(crate) body: Bytes,
    /// True if the body of a successful response is of no use.
    pub(crate) is_status_enough: bool,
}

pub(crate) struct HttpResponse {
    pub(crate) status: StatusCode,
    pub(crate) retry_after: Option<Duration>,
    pub(crate) body: Bytes,
}

impl HttpClient {
    pub(crate) fn new(parameters: &mut Parameters) -> Option<Self> {
        let connector = Connector::new(parameters)?;
        let mut builder = Client::builder(TokioExecutor::new());
        Some(Self {
            client: builder.pool_idle_timeout(IDLE_TIMEOUT).pool_timer(TokioTimer::new()).build(connector.clone()),
            connector,
        })
    }

    /// Connects, and sends nothing.
    pub(crate) async fn reach(&self, uri: &Uri) -> Result<&'static str, Outcome> {
        let is_forwarded = self.connector.clone().connect(uri.clone()).await?.is_forwarded;
        Ok(if is_forwarded {
            "the proxy accepts a connection; no request was sent"
        } else {
            "the server accepts a connection; no request was sent"
        })
    }

    /// Sends a request. Any response is a result.
    pub(crate) async fn send(
        &self,
        HttpRequest { method, uri, headers, body, is_status_enough }: HttpRequest,
    ) -> Result<HttpResponse, Outcome> {
        // The library would leave the length out, which S3 and many gateways refuse.
        let needs_length = body.is_empty() && [Method::POST, Method::PUT, Method::PATCH].contains(&method);
        let mut request = Request::new(Full::new(body));
        (*request.method_mut(), *request.uri_mut(), *request.headers_mut()) = (method, uri, headers);
        let agent = HeaderValue::from_static(concat!("causeway/", env!("CARGO_PKG_VERSION")));
        request.headers_mut().entry(USER_AGENT).or_insert(agent);
        request.headers_mut().extend(needs_length.then(|| (CONTENT_LENGTH, HeaderValue::from(0))));
        self.connector.authorize(&mut request);
        let (head, mut incoming) = self.client.request(request).await.map_err(|error| failed(&error))?.into_parts();
        let mut body = BytesMut::new();
        // The status counts, also if the rest breaks off.
        let read = async {
            while body.len() < MAXIMUM_RESPONSE_BYTES
                && let Some(Ok(frame)) = incoming.frame().await
            {
                body.extend_from_slice(frame.data_ref().map_or(&[], |data| data));
            }
        };
        if is_status_enough && head.status.is_success() {
            _ = tokio::time::timeout(DRAIN_TIMEOUT, read).await;
        } else {
            read.await;
        }
        let retry_after = head.headers.get(RETRY_AFTER).and_then(|value| wait_of(value.to_str().ok()?));
        Ok(HttpResponse { status: head.status, retry_after, body: body.freeze() })
    }
}

fn failed(error: &hyper_util::client::legacy::Error) -> Outcome {
    match std::error::Error::source(error).and_then(|cause| cause.downcast_ref::<guard::Error>()) {
        Some(cause) => cause.clone().into(),
        None => Outcome::again(with_causes(error)),
    }
}

/// Reads seconds or a date.
fn wait_of(text: &str) -> Option<Duration> {
    let until = || httpdate::parse_http_date(text).ok()?.duration_since(SystemTime::now()).ok();
    text.trim().parse().ok().map(Duration::from_secs).or_else(until)
}

impl HttpRequest {
    pub(crate) fn new(method: Method, uri: Uri, content_type: &'static str, body: impl Into<Bytes>) -> Self {
        let mut headers = HeaderMap::new();
        headers.insert(http::header::CONTENT_TYPE, HeaderValue::from_static(content_type));
        Self { method, uri, headers, body: body.into(), is_status_enough: false }
    }

    /// Sets a header. Those that frame or route the request belong to the client.
    pub(crate) fn set_header(&mut self, name: &str, value: &str) -> Result<(), String> {
        const OWN: [&str; 7] = ["host", "content-length", "transfer-encoding", "connection", "upgrade", "te", "expect"];
        let parsed = HeaderName::try_from(name).ok().filter(|name| !OWN.contains(&name.as_str()));
        let parsed = parsed.ok_or_else(|| format!("{name:?} cannot be set as a header"))?;
        let value = HeaderValue::from_bytes(value.as_bytes());
        let value =
            value.map_err(|_| format!("the value of the header {name} has a line break or control character"))?;
        self.headers.try_insert(parsed, value).map(drop).map_err(|_| "there are too many headers".to_owned())
    }
}

impl HttpResponse {
    /// `[200]OK`, as EventBridge writes it; for a failure with the beginning of the body.
    pub(crate) fn summary(&self) -> Reason {
        let (status, name) = (self.status.as_u16(), self.status.canonical_reason().unwrap_or_default());
        if self.status.is_success() || self.body.is_empty() {
            return answer(status, name);
        }
        let shown: String = String::from_utf8_lossy(&self.body).trim().chars().take(SHOWN_CHARACTERS).collect();
        answer(status, format_args!("{name}: {shown}"))
    }

    /// Only a status that is about the request blames its event. A 403 or 404 is often a deployment under way.
    pub(crate) fn outcome(&self) -> Outcome {
        let blame = match self.status.as_u16() {
            status @ 200..300 => {
                let name = self.status.canonical_reason().unwrap_or_default();
                return Outcome::Done(format!("[{status}]{name}").into());
            }
            400 | 409 | 412..=415 | 422 | 431 => Blame::Event,
            300..400 | 401..=408 | 425 | 429 | 502.. => Blame::System,
            _ => Blame::Unknown,
        };
        Outcome::Again { why: self.summary(), after: self.retry_after, blame }
    }
}

/// Value of a header for HTTP Basic.
pub(crate) fn basic(user: &str, password: &str) -> String {
    format!("Basic {}", STANDARD.encode(format!("{user}:{password}")))
}
