//! Converts failures of HTTP/2 and gRPC to errors of the client. RocketMQ uses its own statuses, so those of gRPC come
//! from the transport, from a gateway in front of a proxy, or from a server that does not know a method.

use std::error::Error as _;
use std::io;
use std::time::Duration;

use causeway_rocketmq::error::cap;
use causeway_rocketmq::{Class, Error, tls};
use tonic::{Code, Status};

/// Converts the status of a call to an error.
pub(crate) fn from_status(address: &str, method: &str, timeout: Duration, status: &Status) -> Error {
    // A status with a cause was created locally, from a connection error.
    if let Some(cause) = status.source() {
        return connection_lost(address, cause);
    }
    let class = match status.code() {
        Code::DeadlineExceeded => {
            return Error::Timeout { address: address.to_owned(), request: method.to_owned(), after: timeout };
        }
        Code::Unauthenticated => Class::Authentication,
        Code::PermissionDenied => Class::NoPermission,
        Code::Unimplemented => Class::NotSupported,
        Code::InvalidArgument | Code::OutOfRange | Code::FailedPrecondition => Class::InvalidParameter,
        Code::ResourceExhausted => Class::Busy,
        Code::Unavailable | Code::Cancelled | Code::Aborted => Class::Unavailable,
        Code::NotFound => Class::NotFound,
        _ => Class::Other,
    };
    let remark = cap(&format!("{}: {}", status.code().description(), status.message()));
    Error::Refused { address: address.to_owned(), code: i32::from(status.code()), class, remark }
}

/// Converts a connection error, including its causes.
pub(crate) fn connection_lost(address: &str, error: &dyn std::error::Error) -> Error {
    let mut reason = error.to_string();
    let mut cause = error.source();
    while let Some(inner) = cause {
        let text = match inner.downcast_ref::<io::Error>() {
            // With TLS 1.3, a refusal of the client certificate arrives only after the handshake.
            Some(error) if error.kind() == io::ErrorKind::InvalidData => tls::explain(error),
            _ => inner.to_string(),
        };
        if !reason.contains(&text) {
            reason = format!("{reason}: {text}");
        }
        cause = inner.source();
    }
    Error::ConnectionLost { address: address.to_owned(), reason: cap(&reason) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_a_gateway_says_is_classified() {
        let cases = [
            (Code::Unauthenticated, Class::Authentication),
            (Code::Unimplemented, Class::NotSupported),
            (Code::Unavailable, Class::Unavailable),
            (Code::ResourceExhausted, Class::Busy),
            (Code::Internal, Class::Other),
        ];
        for (code, expected) in cases {
            let error = from_status("p:8081", "SendMessage", Duration::ZERO, &Status::new(code, "words"));
            assert_eq!(error.class(), Some(expected), "{error}");
            assert!(error.to_string().contains("words"), "{error}");
        }
    }

    #[test]
    fn an_error_of_the_connection_keeps_its_cause() {
        let status = Status::from_error(Box::new(std::io::Error::other("wire cut")));
        let error = from_status("p:8081", "SendMessage", Duration::ZERO, &status);
        assert!(matches!(&error, Error::ConnectionLost { reason, .. } if reason.contains("wire cut")), "{error}");
    }
}
