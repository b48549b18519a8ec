//! Responses of the API: one error type for every rejected request, with its HTTP status and JSON, and versions as
//! `ETag`.
//!
//! Handlers return [`Error`]; nothing else in the API builds an error body.

use std::io::Write as _;

use actix_web::http::StatusCode;
use actix_web::http::header::{ETAG, IF_MATCH, RETRY_AFTER, WWW_AUTHENTICATE};
use actix_web::{HttpRequest, HttpResponse, ResponseError};
use causeway_api::error::object;
use causeway_api::error::{ErrorAnswer, ErrorBody};
use causeway_core::bus::BusRefusal;
use causeway_core::error_code::ErrorCode;
use causeway_core::ids::NodeId;
use causeway_core::name::Name;
use causeway_core::outcome::Refusal;
use causeway_replication::request_error::RequestError;
use causeway_runtime::secrets;
use flate2::Compression;
use flate2::write::GzEncoder;
use serde::Serialize;

/// One invalid part of a request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RequestFault {
    pub code: ErrorCode,
    /// Path of the field, such as `source.topic`. None if it is not about a single field.
    pub field: Option<String>,
    /// Description of the fault, and the expected value.
    pub message: String,
    /// See [`ErrorBody::objects`].
    pub objects: Vec<String>,
}

impl RequestFault {
    #[must_use]
    pub fn of(code: ErrorCode, field: &str, message: impl Into<String>) -> Self {
        Self { field: Some(field.to_owned()), ..Self::new(code, message) }
    }

    /// A fault of no single field.
    #[must_use]
    pub fn new(code: ErrorCode, message: impl Into<String>) -> Self {
        Self { code, field: None, message: message.into(), objects: Vec::new() }
    }

    #[must_use]
    pub fn about(mut self, kind: &str, name: impl std::fmt::Display) -> Self {
        self.objects.push(object(kind, name));
        self
    }
}

/// Reason why a request was not carried out. Most variants describe what the client can do.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// Correct the listed faults and try again. Never empty.
    #[error("the request has faults")]
    Invalid(Vec<RequestFault>),
    /// The state of the cluster does not allow it.
    #[error(transparent)]
    Refused(#[from] Refusal),
    /// Read the resource again, then decide: its version differs from the one in `If-Match`.
    #[error("the version is {current}, not the one in If-Match: it was changed in between")]
    Precondition { current: u64 },
    /// Send a valid token.
    #[error("there is no token, or none that this node knows; it is sent as \"Authorization: Bearer TOKEN\"")]
    Unauthenticated,
    /// Ask a user with more permissions, or an administrator for them.
    #[error("{0}")]
    Forbidden(String),
    /// Wait.
    #[error("too many different wrong tokens came from this address; wait {seconds} s")]
    LockedOut { seconds: u64 },
    /// Wait, and request more at a time.
    #[error("user {0} sends too many requests; wait a second")]
    TooManyRequests(Name),
    /// Use an address of the node itself: the request came from a foreign page or through a foreign host name.
    #[error("{0}")]
    Foreign(String),
    /// Request an existing path.
    #[error("there is no {0} here")]
    NoSuchPath(String),
    /// Name a node of the cluster.
    #[error("no node is called {0}")]
    NoSuchNode(String),
    /// Use another method.
    #[error("{0} is not possible here")]
    NoSuchMethod(String),
    /// Send a smaller body.
    #[error("the body is larger than {maximum_bytes} bytes")]
    TooLarge { maximum_bytes: usize },
    /// The body did not arrive completely within the timeout.
    #[error("the body did not arrive whole within {seconds} s")]
    Incomplete {
        /// Timeout of the request.
        seconds: u64,
    },
    /// Ask the leader, or try again later.
    #[error("{why}")]
    Unavailable {
        /// Reason why this node cannot do it now.
        why: String,
        /// The leader, if known.
        leader: Option<NodeId>,
        /// True if nothing was changed, so that the request can be repeated. Otherwise the client has to check first.
        nothing_done: bool,
    },
    /// A RocketMQ instance failed, or a secret that it needs is unavailable.
    #[error("{message}")]
    Instance { code: ErrorCode, message: String },
    /// A defect of the node, or a failure of its disk.
    #[error("{message}")]
    Node { code: ErrorCode, message: String },
}

impl From<RequestError> for Error {
    fn from(RequestError { code, why }: RequestError) -> Self {
        Self::Instance { code, message: why }
    }
}

impl From<secrets::Error> for Error {
    fn from(error: secrets::Error) -> Self {
        Self::Node { code: error.code(), message: error.to_string() }
    }
}

impl Error {
    /// A single invalid field.
    #[must_use]
    pub fn field(code: ErrorCode, field: &str, message: impl Into<String>) -> Self {
        Self::Invalid(vec![RequestFault::of(code, field, message)])
    }

    #[must_use]
    pub fn code(&self) -> ErrorCode {
        match self {
            Self::Invalid(faults) => faults.first().map_or(ErrorCode::InvalidRequest, |fault| fault.code),
            Self::Refused(refusal) => refusal.code(),
            Self::Precondition { .. } => ErrorCode::VersionConflict,
            Self::Unauthenticated | Self::LockedOut { .. } => ErrorCode::Unauthenticated,
            Self::Forbidden(_) => ErrorCode::Forbidden,
            Self::TooManyRequests(_) => ErrorCode::TooManyRequests,
            Self::Foreign(_) => ErrorCode::ForeignRequest,
            Self::Incomplete { .. } => ErrorCode::InvalidRequest,
            Self::NoSuchPath(_) | Self::NoSuchMethod(_) => ErrorCode::NoSuchPath,
            Self::NoSuchNode(_) => ErrorCode::NoSuchNode,
            Self::TooLarge { .. } => ErrorCode::RequestTooLarge,
            Self::Unavailable { .. } => ErrorCode::Unavailable,
            Self::Instance { code, .. } | Self::Node { code, .. } => *code,
        }
    }

    fn object(&self) -> Option<String> {
        let Self::Refused(refusal) = self else { return None };
        Some(match refusal {
            Refusal::NoSuchInstance(instance) | Refusal::NetworkInUse { instance, .. } => object("instance", instance),
            Refusal::NoSuchLink(link) => object("link", link),
            Refusal::NetworkUsedByStream { stream, .. } => object("stream", stream),
            Refusal::Bus(refusal) if let BusRefusal::Missing(id) = &**refusal => object(id.kind(), id.name()),
            _ => return None,
        })
    }

    #[must_use]
    pub fn answer(&self) -> ErrorAnswer {
        let several = match self {
            Self::Invalid(faults) => {
                let body = |fault: &RequestFault| ErrorBody {
                    objects: fault.objects.clone(),
                    ..ErrorBody::new(fault.code, &fault.message, fault.field.as_deref())
                };
                ErrorAnswer::of(faults.iter().map(body).collect())
            }
            _ => None,
        };
        several.unwrap_or_else(|| ErrorAnswer {
            error: ErrorBody {
                objects: Vec::from_iter(self.object()),
                ..ErrorBody::new(self.code(), self.to_string(), None)
            },
            faults: Vec::new(),
        })
    }
}

/// HTTP status of an error code.
#[must_use]
pub fn status_of(code: ErrorCode) -> StatusCode {
    use ErrorCode as Code;
    match code {
        Code::InvalidConfiguration
        | Code::InvalidRequest
        | Code::SameTopic
        | Code::InvalidFilter
        | Code::InvalidEvent => StatusCode::BAD_REQUEST,
        Code::Unauthenticated => StatusCode::UNAUTHORIZED,
        Code::ForeignRequest | Code::Forbidden | Code::DestinationNotAllowed => StatusCode::FORBIDDEN,
        Code::TooManyRequests => StatusCode::TOO_MANY_REQUESTS,
        Code::NoSuchInstance
        | Code::NoSuchStream
        | Code::NoSuchPartition
        | Code::NoSuchNode
        | Code::NoSuchUser
        | Code::NoSuchLink
        | Code::NoSuchNetwork
        | Code::NoSuchObject
        | Code::NoSuchPath => StatusCode::NOT_FOUND,
        Code::NameTaken
        | Code::InstanceInUse
        | Code::NetworkInUse
        | Code::ObjectInUse
        | Code::ManagedByLink
        | Code::MigrationUnfinished
        | Code::GroupActive
        | Code::GroupNotSynced
        | Code::CannotSwitch
        | Code::CannotResolve
        | Code::DuplicateStream
        | Code::LinksConflict
        | Code::AlreadyInitialised
        | Code::LastVoter
        | Code::NodeAlive
        | Code::CannotLead
        | Code::NodeTooOld
        | Code::StaleEpoch => StatusCode::CONFLICT,
        Code::VersionConflict => StatusCode::PRECONDITION_FAILED,
        Code::RequestTooLarge => StatusCode::PAYLOAD_TOO_LARGE,
        Code::Unavailable | Code::Busy | Code::NetworkLimited => StatusCode::SERVICE_UNAVAILABLE,
        Code::TimedOut => StatusCode::GATEWAY_TIMEOUT,
        Code::SecretUnavailable
        | Code::Unreachable
        | Code::InstanceDenied
        | Code::TopicMissing
        | Code::Malformed
        | Code::TlsFailed
        | Code::Unsupported
        | Code::InstanceRefused
        | Code::NotAllowed
        | Code::OtherBroker
        | Code::DeliveryFailed
        | Code::CredentialsExpired => StatusCode::BAD_GATEWAY,
        // Other codes never reject a request. If one arrives here, the node has a defect.
        _ => StatusCode::INTERNAL_SERVER_ERROR,
    }
}

impl ResponseError for Error {
    fn status_code(&self) -> StatusCode {
        match self {
            // Several faults have no common code, so the request as a whole is invalid.
            Self::Invalid(faults) if faults.len() != 1 => StatusCode::BAD_REQUEST,
            Self::LockedOut { .. } => StatusCode::TOO_MANY_REQUESTS,
            Self::NoSuchMethod(_) => StatusCode::METHOD_NOT_ALLOWED,
            Self::Incomplete { .. } => StatusCode::REQUEST_TIMEOUT,
            _ => status_of(self.code()),
        }
    }

    fn error_response(&self) -> HttpResponse {
        let mut response = HttpResponse::build(self.status_code());
        match self {
            Self::Unauthenticated => {
                response.insert_header((WWW_AUTHENTICATE, "Bearer realm=\"causeway\""));
            }
            Self::TooManyRequests(_) => {
                response.insert_header((RETRY_AFTER, "1"));
            }
            Self::LockedOut { seconds } => {
                response.insert_header((RETRY_AFTER, seconds.to_string()));
            }
            Self::Unavailable { leader, nothing_done, .. } => {
                if *nothing_done {
                    response.insert_header((RETRY_AFTER, "1"));
                }
                if let Some(leader) = leader {
                    response.insert_header(("Causeway-Leader", leader.to_string()));
                }
            }
            _ => {}
        }
        response.json(self.answer())
    }
}

/// 128 random bits in the format of a UUID.
pub(crate) fn random_id() -> String {
    let mut bytes = [0_u8; 16];
    let _ = getrandom::fill(&mut bytes);
    let text: String = bytes.iter().map(|byte| format!("{byte:02X}")).collect();
    let part = |from: usize, to: usize| text.get(from..to).unwrap_or_default();
    [part(0, 8), part(8, 12), part(12, 16), part(16, 20), part(20, 32)].join("-")
}

/// Result of a handler.
pub type Answer = Result<HttpResponse, Error>;

/// Response 200 with a JSON body.
#[must_use]
pub fn json<T: Serialize>(value: &T) -> HttpResponse {
    HttpResponse::Ok().json(value)
}

/// True if the client accepts a response in gzip.
pub(crate) fn takes_gzip(request: &HttpRequest) -> bool {
    let accepted = request.headers().get("accept-encoding").and_then(|value| value.to_str().ok());
    accepted.unwrap_or_default().split(',').any(|encoding| encoding.trim() == "gzip")
}

/// Compresses a body for such a client.
pub(crate) fn gzip(body: &[u8], level: Compression) -> Option<Vec<u8>> {
    let mut encoder = GzEncoder::new(Vec::new(), level);
    encoder.write_all(body).and_then(|()| encoder.finish()).ok()
}

/// Response with a JSON body and the version of the resource as `ETag`.
#[must_use]
pub fn versioned<T: Serialize>(status: StatusCode, version: u64, value: &T) -> HttpResponse {
    HttpResponse::build(status).insert_header((ETAG, format!("\"{version}\""))).json(value)
}

/// Compares the header `If-Match`, if present, with the version of the resource.
///
/// # Errors
/// [`Error::Precondition`] if none of the listed versions is the current one.
pub fn check_version(request: &HttpRequest, current: u64) -> Result<(), Error> {
    let Some(header) = request.headers().get(IF_MATCH) else {
        return Ok(());
    };
    let wanted = format!("\"{current}\"");
    let matches = header.to_str().is_ok_and(|text| {
        text.split(',').map(str::trim).any(|tag| tag == "*" || tag == wanted || tag == wanted.trim_matches('"'))
    });
    if matches { Ok(()) } else { Err(Error::Precondition { current }) }
}

/// Reads the version from the header `If-Match`, for changes that require it.
///
/// # Errors
/// [`Error::Invalid`] if the header is missing or does not contain a single version.
pub fn required_version(request: &HttpRequest) -> Result<u64, Error> {
    let text = request.headers().get(IF_MATCH).and_then(|header| header.to_str().ok());
    text.and_then(|text| text.trim().trim_matches('"').parse().ok()).ok_or_else(|| {
        let message = "this change needs the header If-Match with the version that GET showed as ETag, as \"3\"";
        Error::field(ErrorCode::InvalidRequest, "If-Match", message)
    })
}

#[cfg(test)]
mod tests {
    use actix_web::ResponseError;
    use actix_web::http::StatusCode;
    use actix_web::test::TestRequest;
    use causeway_core::error_code::ErrorCode;
    use causeway_core::name::Name;
    use causeway_core::outcome::Refusal;

    use super::{Error, RequestFault, check_version, required_version, status_of};

    fn every_error() -> Vec<Error> {
        let name = Name::new("orders").unwrap();
        vec![
            Error::Invalid(vec![RequestFault::of(ErrorCode::InvalidRequest, "name", "x")]),
            Error::Refused(Refusal::NoSuchStream(name)),
            Error::Precondition { current: 3 },
            Error::Unauthenticated,
            Error::LockedOut { seconds: 2 },
            Error::Forbidden("x".to_owned()),
            Error::Foreign("x".to_owned()),
            Error::NoSuchPath("x".to_owned()),
            Error::NoSuchNode("x".to_owned()),
            Error::NoSuchMethod("x".to_owned()),
            Error::TooLarge { maximum_bytes: 1 },
            Error::Incomplete { seconds: 1 },
            Error::Unavailable { why: "x".to_owned(), leader: None, nothing_done: true },
            Error::Instance { code: ErrorCode::Unreachable, message: "x".to_owned() },
            Error::Node { code: ErrorCode::Internal, message: "x".to_owned() },
        ]
    }

    #[test]
    fn every_error_has_a_code_a_message_and_a_page_and_is_no_success() {
        for error in every_error() {
            let answer = error.answer();
            assert!(ErrorCode::ALL.iter().any(|code| code.to_string() == answer.error.code), "{error:?}");
            assert!(!answer.error.message.is_empty(), "{error:?}");
            assert!(answer.error.help == format!("/errors/{}", answer.error.code), "{error:?}");
            assert!(error.status_code().as_u16() >= 400, "{error:?}");
        }
    }

    #[test]
    fn several_faults_are_all_reported_and_one_stands_alone() {
        let fault = |field: &str| RequestFault::of(ErrorCode::NoSuchInstance, field, "x");
        let one = Error::Invalid(vec![fault("a")]);
        assert_eq!((one.status_code(), one.answer().faults.len()), (StatusCode::NOT_FOUND, 0));
        let two = Error::Invalid(vec![fault("a"), fault("b")]);
        assert_eq!((two.status_code(), two.answer().faults.len()), (StatusCode::BAD_REQUEST, 2));
        assert_eq!(two.answer().error.field.as_deref(), Some("a"));
    }

    #[test]
    fn no_code_answers_as_a_success() {
        assert!(ErrorCode::ALL.iter().all(|code| status_of(*code).as_u16() >= 400));
    }

    #[test]
    fn if_match_compares_versions() {
        let with = |value: &str| TestRequest::default().insert_header(("If-Match", value)).to_http_request();
        assert!(check_version(&TestRequest::default().to_http_request(), 3).is_ok());
        for good in ["\"3\"", "3", "*", "\"1\", \"3\""] {
            assert!(check_version(&with(good), 3).is_ok(), "{good}");
        }
        for bad in ["\"2\"", "", "\"33\"", "W/\"3\""] {
            assert!(matches!(check_version(&with(bad), 3), Err(Error::Precondition { current: 3 })), "{bad}");
        }
        assert_eq!(required_version(&with("\"7\"")).unwrap(), 7);
        assert!(required_version(&with("*")).is_err());
        assert!(required_version(&TestRequest::default().to_http_request()).is_err());
    }
}
