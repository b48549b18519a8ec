//! HTTP client of one collector, with or without TLS. Classifies failures by whether a retry can help.

use std::time::{Duration, SystemTime};

use prost::Message as _;
use ureq::Agent;
use ureq::http::header::RETRY_AFTER;
use ureq::http::{HeaderMap, HeaderName, HeaderValue};
use ureq::tls::{Certificate, RootCerts, TlsConfig, TlsProvider};
use zeroize::Zeroizing;

use crate::protocol::{Partial, Response};

/// Timeout for connecting.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// Maximum length of a response, in bytes.
const MAXIMUM_ANSWER_BYTES: u64 = 64 * 1024;

/// Longest wait that a collector can ask for.
const MAXIMUM_RETRY_AFTER: Duration = Duration::from_secs(3600);

/// Credentials of a connection. They are read again after each failure, so that rotated ones are picked up.
pub struct Access {
    /// CA certificates (DER) for the collector's certificate; empty without TLS.
    pub authorities: Vec<Vec<u8>>,
    /// Header that authorizes requests, with its value.
    pub header: Option<(String, Zeroizing<String>)>,
}

/// Reason why the collector did not accept a request. Never contains the sent data.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Failure {
    /// A retry may succeed, after the wait that the collector asked for.
    #[error("{why}")]
    Retryable { why: String, after: Option<Duration> },
    /// A retry would be refused again.
    #[error("{0}")]
    Refused(String),
}

impl Failure {
    /// A failure without a wait from the collector.
    pub(crate) fn retryable(why: String) -> Self {
        Self::Retryable { why, after: None }
    }
}

/// Items that the collector rejected from a request that it accepted.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Rejected {
    pub(crate) count: u64,
    /// Reason given by the collector; may be empty.
    pub(crate) why: String,
}

/// Client of a collector.
pub(crate) struct Collector {
    agent: Agent,
    endpoint: String,
    header: Option<(HeaderName, HeaderValue)>,
}

impl Collector {
    /// `endpoint` is the address before `/v1/traces`. Connects on the first request.
    ///
    /// # Errors
    /// [`Failure::Retryable`] for an invalid header, because it may be valid the next time.
    pub(crate) fn new(endpoint: &str, access: &Access) -> Result<Self, Failure> {
        let header = access.header.as_ref().map(|(name, value)| header(name, value)).transpose()?;
        let trusted: Vec<_> = access.authorities.iter().map(|found| Certificate::from_der(found).to_owned()).collect();
        let provider = causeway_host::crypto_provider();
        let tls = TlsConfig::builder()
            .provider(TlsProvider::Rustls)
            .unversioned_rustls_crypto_provider(provider)
            .root_certs(RootCerts::new_with_certs(&trusted))
            .build();
        let config = Agent::config_builder()
            .tls_config(tls)
            .http_status_as_error(false)
            .timeout_connect(Some(CONNECT_TIMEOUT))
            .proxy(None)
            .max_redirects(0)
            .user_agent(concat!("causeway/", env!("CARGO_PKG_VERSION")))
            .build();
        Ok(Self { agent: config.new_agent(), endpoint: endpoint.trim_end_matches('/').to_owned(), header })
    }

    /// Posts a request and returns which of its items the collector rejected.
    pub(crate) fn post(&self, path: &str, body: &[u8], timeout: Duration) -> Result<Rejected, Failure> {
        let mut request = self.agent.post(format!("{}{path}", self.endpoint)).content_type("application/x-protobuf");
        if let Some((name, value)) = &self.header {
            request = request.header(name.clone(), value.clone());
        }
        let sent = request.config().timeout_global(Some(timeout)).build().send(body);
        let mut answer = sent.map_err(|error| Failure::retryable(format!("the request failed: {error}")))?;
        let (status, after) = (answer.status().as_u16(), retry_after(answer.headers(), SystemTime::now()));
        let read = answer.body_mut().with_config().limit(MAXIMUM_ANSWER_BYTES).read_to_vec();
        let said = format!("it responded to {path} with status {status}");
        match status {
            200..300 => {
                // A response in any other form means that everything was accepted.
                let response = read.ok().and_then(|body| Response::decode(&body[..]).ok());
                let partial = response.and_then(|response| response.partial);
                let rejected = |partial: Partial| Rejected {
                    count: u64::try_from(partial.rejected).unwrap_or_default(),
                    why: partial.why,
                };
                Ok(partial.map(rejected).unwrap_or_default())
            }
            // OTLP allows a retry after these only.
            429 | 502 | 503 | 504 => Err(Failure::Retryable { why: said, after }),
            _ => Err(Failure::Refused(said)),
        }
    }
}

/// Wait that a response asks for, in seconds or as a date.
fn retry_after(headers: &HeaderMap, now: SystemTime) -> Option<Duration> {
    let value = headers.get(RETRY_AFTER)?.to_str().ok()?.trim();
    let until = || httpdate::parse_http_date(value).ok().map(|at| at.duration_since(now).unwrap_or_default());
    let wait = value.parse().ok().map(Duration::from_secs).or_else(until)?;
    Some(wait.min(MAXIMUM_RETRY_AFTER))
}

fn header(name: &str, value: &str) -> Result<(HeaderName, HeaderValue), Failure> {
    let wrong =
        |what: &str| Failure::retryable(format!("the {what} of the credential header contains invalid characters"));
    let name = HeaderName::try_from(name).map_err(|_| wrong("name"))?;
    let mut value = HeaderValue::try_from(value).map_err(|_| wrong("value"))?;
    value.set_sensitive(true);
    Ok((name, value))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wait_is_read_in_seconds_or_as_a_date_and_is_bounded() {
        let now = SystemTime::UNIX_EPOCH + Duration::from_secs(1_445_412_480);
        let wait = |value: &str| {
            let headers = HeaderMap::from_iter([(RETRY_AFTER, HeaderValue::from_str(value).unwrap())]);
            retry_after(&headers, now).map(|wait| wait.as_secs())
        };
        assert_eq!(wait("120"), Some(120));
        assert_eq!(wait("Wed, 21 Oct 2015 07:28:30 GMT"), Some(30));
        assert_eq!(wait("Wed, 21 Oct 2015 07:27:00 GMT"), Some(0), "it is over");
        assert_eq!(wait("18446744073709551615"), Some(MAXIMUM_RETRY_AFTER.as_secs()));
        assert_eq!((wait("soon"), wait("-1")), (None, None));
        assert_eq!(retry_after(&HeaderMap::new(), now), None);
    }
}
