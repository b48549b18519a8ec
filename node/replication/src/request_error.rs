//! Failed requests to a source or target, as reported to operators.
//!
//! A [`RequestError`] is temporary or can be fixed outside of Causeway. It blocks a partition but never skips a
//! message. Permanent problems are a [`causeway_core::fault::Fault`].

use causeway_core::error_code::ErrorCode;
use causeway_core::name::Name;
use causeway_core::topic::Endpoint;
use causeway_rocketmq::Class;

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{why}")]
pub struct RequestError {
    pub code: ErrorCode,
    /// Description in one sentence.
    pub why: String,
}

impl RequestError {
    pub fn new(code: ErrorCode, why: impl Into<String>) -> Self {
        Self { code, why: why.into() }
    }

    /// Creates an error of an instance.
    pub fn at(instance: &Name, error: &causeway_rocketmq::Error) -> Self {
        Self::new(code_of(error), format!("instance {instance}: {error}"))
    }

    /// Creates an error for queues of a stream that cannot be determined. Disappears together with its cause.
    #[must_use]
    pub fn of(end: &Endpoint, error: &causeway_rocketmq::Error) -> Self {
        let code = code_of(error);
        let why = match code {
            ErrorCode::TopicMissing => format!("topic {} does not exist at instance {}", end.topic, end.instance),
            _ => format!("instance {}: {error}", end.instance),
        };
        Self { code, why }
    }
}

impl From<causeway_rocketmq::Error> for RequestError {
    fn from(error: causeway_rocketmq::Error) -> Self {
        Self { code: code_of(&error), why: error.to_string() }
    }
}

impl From<causeway_rocketmq::wire::pop::Unreadable> for RequestError {
    fn from(error: causeway_rocketmq::wire::pop::Unreadable) -> Self {
        Self::new(ErrorCode::Unavailable, error.to_string())
    }
}

/// Error code for an error of the client.
#[must_use]
pub fn code_of(error: &causeway_rocketmq::Error) -> ErrorCode {
    use causeway_rocketmq::Error as Failure;
    match error {
        Failure::Settings(_) => ErrorCode::InvalidRequest,
        Failure::Tls { .. } => ErrorCode::TlsFailed,
        // Also if a slave answers, because the requested data is only at its unavailable master.
        Failure::Unreachable { .. }
        | Failure::ConnectionLost { .. }
        | Failure::Closed
        | Failure::BrokerMissing { .. }
        | Failure::SlaveCannotServe { .. }
        | Failure::SlaveRefuses { .. }
        | Failure::SlaveUnreadable { .. } => ErrorCode::Unreachable,
        Failure::OtherBroker { .. } => ErrorCode::OtherBroker,
        Failure::NotAllowed { .. } => ErrorCode::NotAllowed,
        Failure::LimitReached { .. } => ErrorCode::NetworkLimited,
        Failure::Timeout { .. } => ErrorCode::TimedOut,
        Failure::Malformed { .. } => ErrorCode::Malformed,
        Failure::ReadOnly { .. } | Failure::ProxyDenied { .. } => ErrorCode::InstanceDenied,
        Failure::Expired { .. } => ErrorCode::CredentialsExpired,
        Failure::TopicMissing { .. } => ErrorCode::TopicMissing,
        Failure::Unsupported { .. } | Failure::NotCreated(_) | Failure::NotChanged(_) | Failure::NotNamed(_) => {
            ErrorCode::Unsupported
        }
        Failure::Overloaded { .. } => ErrorCode::Busy,
        Failure::Refused { class, .. } => match class {
            Class::Authentication | Class::NoPermission => ErrorCode::InstanceDenied,
            Class::TopicMissing => ErrorCode::TopicMissing,
            Class::Busy | Class::Unavailable => ErrorCode::Busy,
            Class::NotSupported => ErrorCode::Unsupported,
            _ => ErrorCode::InstanceRefused,
        },
        _ => ErrorCode::InstanceRefused,
    }
}
