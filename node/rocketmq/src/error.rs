//! Errors of the client, one variant per reaction of the caller.
//!
//! [`Class`] classifies refusals of a broker. No error holds a credential, nor more than [`MAX_REMARK_BYTES`] of
//! a text from a broker.

use std::time::Duration;

use crate::wire::code::request::name;
use crate::wire::code::response;
use crate::wire::pull_reason::PullReason;

/// Maximum length of a broker's remark that is kept, in bytes.
pub const MAX_REMARK_BYTES: usize = 512;

/// A failed request. Cheap to clone, because one lost connection fails every request in flight.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The settings are invalid; change them.
    #[error("settings: {0}")]
    Settings(String),
    /// Certificates or the TLS handshake failed; check the TLS settings of both ends.
    #[error("TLS with {address}: {reason}")]
    Tls {
        /// The server, or the file that could not be used.
        address: String,
        reason: String,
    },
    /// No connection; nothing was sent. Retry later.
    #[error("{address} is unreachable: {reason}")]
    Unreachable {
        address: String,
        /// Reason from the operating system.
        reason: String,
    },
    /// The allow-list of the network forbids this address; no connection was tried.
    #[error("network {network} allows no connection to {address}, only to {rules}")]
    NotAllowed {
        address: String,
        network: String,
        /// The first rules of the allow-list.
        rules: String,
    },
    /// A connection limit of the network was reached; no connection was tried.
    #[error("network {network} allows {limit}: no further connection to {address} for now")]
    LimitReached {
        address: String,
        network: String,
        /// The limit, in words.
        limit: String,
    },
    /// A proxy on the path requires a login or rejected it; check user and password.
    #[error("cannot reach {address}: {reason}")]
    ProxyDenied {
        address: String,
        /// The proxy and its answer.
        reason: String,
    },
    /// The connection ended while the request was in flight. It may or may not have been executed.
    #[error("connection to {address} lost: {reason}")]
    ConnectionLost { address: String, reason: String },
    /// No response in time. The request may or may not have been executed.
    #[error("{address} did not answer {} within {after:?}", name(.request))]
    Timeout {
        address: String,
        /// Code of the request, or its gRPC method.
        request: String,
        /// The timeout.
        after: Duration,
    },
    /// The peer sent bytes that no RocketMQ server sends. It is probably not a RocketMQ port.
    #[error("{address} answered with malformed data: {reason}")]
    Malformed { address: String, reason: String },
    /// The server refused the request.
    #[error("{address} refused with code {code} ({class}): {remark}")]
    Refused {
        address: String,
        code: i32,
        /// Meaning of code and remark.
        class: Class,
        /// Text from the server, at most [`MAX_REMARK_BYTES`].
        remark: String,
    },
    /// The server refuses the credentials, and renewing them failed.
    #[error("{address} refused the credentials ({remark}), and renewing them failed: {reason}")]
    Expired {
        address: String,
        /// Text from the server, at most [`MAX_REMARK_BYTES`].
        remark: String,
        /// Reason why there are no newer credentials.
        reason: String,
    },
    /// No name server knows the topic.
    #[error("topic {topic} has no route in any name server")]
    TopicMissing { topic: String },
    /// The route has no usable address for this broker: no master, or only one that must not be used.
    #[error("broker {broker} {}", absence(.role))]
    BrokerMissing {
        broker: String,
        /// Missing role.
        role: &'static str,
    },
    /// The address belongs to another broker by now. Nothing but the question who it is was sent there.
    #[error("{address} belongs to {found}, not to {expected}")]
    OtherBroker {
        address: String,
        /// The broker that answers.
        found: String,
        expected: String,
    },
    /// Only a slave could be read, and it does not hold the offset: it lags, or never had it. Wait for the master; this
    /// says nothing about the queue itself.
    #[error("slave {address} cannot serve the offset ({reason}): it holds {minimum_offset}..{maximum_offset}")]
    SlaveCannotServe {
        address: String,
        reason: PullReason,
        /// First offset on the slave.
        minimum_offset: i64,
        /// One past the last offset on the slave.
        maximum_offset: i64,
    },
    /// Only a slave could be read, and it refuses. A slave without `slaveReadEnable` responds as if it were overloaded.
    /// Wait for the master, or enable reads on the slave.
    #[error("slave {address} refuses reads ({remark}): it is overloaded, or slaveReadEnable is not true there")]
    SlaveRefuses {
        address: String,
        /// Text from the slave, at most [`MAX_REMARK_BYTES`].
        remark: String,
    },
    /// Only a slave could be read, and its response is malformed. Wait for the master, whose response may be fine.
    #[error("slave {address} answered with malformed data: {reason}")]
    SlaveUnreadable { address: String, reason: String },
    /// The request exceeds a limit of the protocol; split it.
    #[error("{what} of {size} bytes exceeds the limit of {limit}")]
    TooLarge { what: &'static str, size: usize, limit: usize },
    /// The cluster uses a feature that this client does not support.
    #[error("not supported: {feature}")]
    Unsupported { feature: String },
    /// Only the customer can create this at a hosted instance.
    #[error("{0} does not exist, and Causeway creates nothing at a hosted instance: create it there")]
    NotCreated(String),
    /// Only the customer can change this at a hosted instance.
    #[error("Causeway cannot create or change {0} at a hosted instance: do that there")]
    NotChanged(String),
    /// The settings of a hosted instance lack a topic or group.
    #[error(
        "the hosted instance does not name {0}: create it there, and name it with `causeway instance update INSTANCE \
         --topic TOPIC --group GROUP`"
    )]
    NotNamed(String),
    /// The broker does not have the group that this client pulls with.
    #[error(
        "consumer group {0} does not exist: create it, or name another group for Causeway with `causeway instance \
         update INSTANCE --own-group GROUP`"
    )]
    OwnGroupMissing(String),
    /// The route says that the topic, or the whole broker, accepts no messages.
    #[error("topic {topic} is read-only at broker {broker}")]
    ReadOnly { topic: String, broker: String },
    /// The broker acknowledged a write, but returns another value.
    #[error("group offset was not applied: wrote {written}, read back {found:?}")]
    NotApplied { written: i64, found: Option<i64> },
    /// Too many requests are in flight on this connection; retry.
    #[error("too many requests in flight on the connection to {address}")]
    Overloaded { address: String },
    /// The write permit was withdrawn before the last bytes of the frame left, so it was never executed.
    #[error("the write permit was withdrawn")]
    PermitWithdrawn,
    /// The client is closed.
    #[error("the client is closed")]
    Closed,
}

/// Meaning of a refusal.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, thiserror::Error)]
pub enum Class {
    /// Unknown access key or wrong signature.
    #[error("authentication failed")]
    Authentication,
    /// Authenticated but not allowed; or the topic, group or broker forbids the action.
    #[error("not permitted")]
    NoPermission,
    /// The topic does not exist on this server.
    #[error("no such topic")]
    TopicMissing,
    /// The consumer group does not exist on this server.
    #[error("no such group")]
    GroupMissing,
    #[error("not found")]
    NotFound,
    /// Overloaded; retry later.
    #[error("busy")]
    Busy,
    /// Running but unable to serve now: a slave, not writable, or shutting down.
    #[error("not available")]
    Unavailable,
    #[error("not supported")]
    NotSupported,
    /// Parameters that this server rejects.
    #[error("wrong parameter")]
    InvalidParameter,
    /// The message itself is refused.
    #[error("illegal message")]
    MessageIllegal,
    #[error("no known reason")]
    Other,
}

impl Error {
    pub(crate) fn unreachable(address: &str, reason: impl ToString) -> Self {
        Self::Unreachable { address: address.to_owned(), reason: reason.to_string() }
    }

    /// Builds a refusal from a response and truncates the remark.
    pub(crate) fn refused(address: &str, code: i32, remark: Option<&str>) -> Self {
        let remark = remark.unwrap_or_default();
        Self::Refused { address: address.to_owned(), code, class: classify(code, remark), remark: cap(remark) }
    }

    pub(crate) fn malformed(address: &str, reason: impl ToString) -> Self {
        Self::Malformed { address: address.to_owned(), reason: cap(&reason.to_string()) }
    }

    /// Class of a refusal; `None` for other errors.
    pub fn class(&self) -> Option<Class> {
        match self {
            Self::Refused { class, .. } => Some(*class),
            Self::Expired { .. } => Some(Class::Authentication),
            Self::TopicMissing { .. } => Some(Class::TopicMissing),
            Self::NotCreated(_) | Self::NotChanged(_) | Self::NotNamed(_) => Some(Class::NotSupported),
            Self::OwnGroupMissing(_) => Some(Class::GroupMissing),
            _ => None,
        }
    }

    /// True if no usable connection to the peer exists, so another address of the same broker is worth a try.
    pub fn is_connection(&self) -> bool {
        matches!(
            self,
            Self::Unreachable { .. }
                | Self::NotAllowed { .. }
                | Self::LimitReached { .. }
                | Self::ProxyDenied { .. }
                | Self::ConnectionLost { .. }
                | Self::Timeout { .. }
                | Self::Tls { .. }
                | Self::OtherBroker { .. }
        )
    }
}

/// Truncates a text from a server to [`MAX_REMARK_BYTES`] at a character boundary and replaces control characters, so
/// that it can be logged and shown.
#[must_use]
pub fn cap(text: &str) -> String {
    let mut kept = String::with_capacity(text.len().min(MAX_REMARK_BYTES));
    for character in text.chars() {
        if kept.len() + character.len_utf8() > MAX_REMARK_BYTES {
            break;
        }
        kept.push(if character.is_control() { ' ' } else { character });
    }
    kept
}

/// Maps a response code and remark to a class.
///
/// The codes are those of Apache's `ResponseCode` and `RemotingSysResponseCode`. Access control of 4.9 responds with
/// code 1 and the text of its `AclException`. Access control of 5.x responds with 16 and its own sentence for a failed
/// authentication (`DefaultAuthenticationHandler`).
pub(crate) fn classify(code: i32, remark: &str) -> Class {
    match code {
        response::SYSTEM_ERROR if remark.starts_with(ACL_EXCEPTION) => classify_acl(remark),
        response::SYSTEM_ERROR if ALIBABA_ACCESS_CONTROL.iter().any(|text| remark.contains(text)) => {
            classify_alibaba(remark)
        }
        response::SYSTEM_ERROR if remark.contains(UNSIGNED) => Class::Authentication,
        response::SYSTEM_ERROR if remark.contains(NO_RIGHTS_LISTED) => Class::NoPermission,
        // Proxies use this code when their own access control refuses, before they ask a broker.
        response::SYSTEM_ERROR if is_stranger(remark) => Class::Authentication,
        response::SYSTEM_ERROR if remark.starts_with("User:") && remark.contains(" has no permission to access ") => {
            Class::NoPermission
        }
        // 4.9 uses this code where 5.x uses INVALID_PARAMETER.
        response::SYSTEM_ERROR if remark.starts_with("queueId[") || remark.starts_with("request queueId[") => {
            Class::InvalidParameter
        }
        response::SYSTEM_BUSY | FLOW_CONTROL => Class::Busy,
        response::REQUEST_CODE_NOT_SUPPORTED | response::VERSION_NOT_SUPPORTED => Class::NotSupported,
        response::MESSAGE_ILLEGAL => Class::MessageIllegal,
        response::SERVICE_NOT_AVAILABLE | response::GO_AWAY => Class::Unavailable,
        response::NO_PERMISSION if is_stranger(remark) => Class::Authentication,
        response::NO_PERMISSION => Class::NoPermission,
        response::TOPIC_NOT_EXIST => Class::TopicMissing,
        response::QUERY_NOT_FOUND => Class::NotFound,
        response::SUBSCRIPTION_NOT_EXIST | response::SUBSCRIPTION_GROUP_NOT_EXIST => Class::GroupMissing,
        response::INVALID_PARAMETER => Class::InvalidParameter,
        _ => Class::Other,
    }
}

/// True if access control of 5.x could not authenticate the client.
fn is_stranger(remark: &str) -> bool {
    ["check signature failed", "username cannot be null", "Authentication failed"]
        .iter()
        .any(|text| remark.contains(text))
        || (remark.starts_with("User:") && (remark.ends_with("not found.") || remark.ends_with("is disabled.")))
}

/// `ResponseCode.FLOW_CONTROL`. Vendors refuse a request with it that exceeds the customer's quota.
pub(crate) const FLOW_CONTROL: i32 = 215;

/// Packages in the remarks with which Alibaba Cloud 4.0 refuses a request before executing it.
const ALIBABA_ACCESS_CONTROL: [&str; 2] = ["com.alibaba.ons.open.auth.", "ons.api.impl.authority.exception."];

/// The remarks are those of public reports, such as alibaba/canal 3540 and 3596, and apache/rocketmq-exporter 27.
fn classify_alibaba(remark: &str) -> Class {
    let has = |texts: &[&str]| texts.iter().any(|text| remark.contains(text));
    match () {
        // It finds no topic or group in a request of administrators.
        () if has(&["AccessResource.parseAccessResource"]) => Class::NotSupported,
        () if has(&["signature validate failed", "accessKey is blank"]) => Class::Authentication,
        () if has(&["not created"]) && has(&["%GID_", "%GID-", " GID_", " GID-", "CID_RMQ_SYS_"]) => {
            Class::GroupMissing
        }
        () => Class::NoPermission,
    }
}

/// Start of the remark of a 4.9 broker whose access control refused the request before executing it.
pub(crate) const ACL_EXCEPTION: &str = "org.apache.rocketmq.acl.common.AclException";

/// Places where access control of 4.4.0 throws a `NullPointerException`: for a request without any field, and for an
/// account that names no topic or group.
const UNSIGNED: &str = "acl.plain.PlainAccessValidator.parse(";
pub(crate) const NO_RIGHTS_LISTED: &str = "acl.plain.PlainPermissionLoader.checkPerm(";

fn classify_acl(remark: &str) -> Class {
    let authentication =
        ["Check signature failed", "No acl config for", "No accessKey is configured", "No PlainAccess"];
    if authentication.iter().any(|text| remark.contains(text)) { Class::Authentication } else { Class::NoPermission }
}

/// Describes a broker that cannot be used, by the role that is missing.
fn absence(role: &str) -> &'static str {
    match role {
        "master" => "is down: no master registered",
        _ => "is not in the route of the topic",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refusals_are_classified_by_code_and_remark() {
        let cases = [
            (
                1,
                "org.apache.rocketmq.acl.common.AclException: Check signature failed for accessKey=a",
                Class::Authentication,
            ),
            (1, "org.apache.rocketmq.acl.common.AclException: No default permission for topic", Class::NoPermission),
            (1, "java.lang.NullPointerException, AclException", Class::Other),
            (1, "NullPointerException, rocketmq.acl.plain.PlainAccessValidator.parse(", Class::Authentication),
            (1, "NullPointerException, rocketmq.acl.plain.PlainPermissionLoader.checkPerm(", Class::NoPermission),
            (1, "queueId[99] is illegal, topic:[t]", Class::InvalidParameter),
            (1, "check signature failed.", Class::Authentication),
            (1, "User:app has no permission to access Topic:t from 127.0.0.1", Class::NoPermission),
            (
                1,
                "NullPointerException, com.alibaba.ons.open.auth.resource.AccessResource.parseAccessResource(",
                Class::NotSupported,
            ),
            (1, "signature validate failed., com.alibaba.ons.open.auth.service.", Class::Authentication),
            (1, "maybe the resource MQ_INST_1_a%pay not created, com.alibaba.ons.open.auth.", Class::NoPermission),
            (1, "maybe the resource MQ_INST_1_a%GID_x not created, com.alibaba.ons.open.auth.", Class::GroupMissing),
            (215, "messages flow control", Class::Busy),
            (2, "[REJECTREQUEST]system busy", Class::Busy),
            (3, " request type 43 not supported", Class::NotSupported),
            (16, "check signature failed.", Class::Authentication),
            (16, "User:nobody is not found.", Class::Authentication),
            (16, "User:app has no permission to access Topic:t from 127.0.0.1", Class::NoPermission),
            (16, "the topic[t] pulling message is forbidden", Class::NoPermission),
            (17, "", Class::TopicMissing),
            (26, "", Class::GroupMissing),
            (9999, "", Class::Other),
        ];
        for (code, remark, expected) in cases {
            assert_eq!(classify(code, remark), expected, "{code} {remark}");
        }
    }

    #[test]
    fn errors_are_readable() {
        let refused = Error::refused("b:1", 16, Some("no way"));
        assert_eq!(refused.to_string(), "b:1 refused with code 16 (not permitted): no way");
        let (address, request, after) = ("b:1".to_owned(), "30".to_owned(), Duration::from_secs(10));
        let silent = Error::Timeout { address, request, after };
        assert_eq!(silent.to_string(), "b:1 did not answer GET_MAX_OFFSET within 10s");
        let missing = |role| Error::BrokerMissing { broker: "b".to_owned(), role }.to_string();
        assert_eq!(missing("master"), "broker b is down: no master registered");
        assert_eq!(missing("entry"), "broker b is not in the route of the topic");
        let (address, reason) = ("b:1".to_owned(), PullReason::OffsetTooSmall);
        let slave = Error::SlaveCannotServe { address, reason, minimum_offset: 4, maximum_offset: 9 };
        assert_eq!(slave.to_string(), "slave b:1 cannot serve the offset (retention passed it): it holds 4..9");
    }

    #[test]
    fn a_remark_is_capped_at_a_character_boundary_and_made_printable() {
        let capped = cap(&"é\n".repeat(MAX_REMARK_BYTES));
        assert!(capped.len() <= MAX_REMARK_BYTES);
        assert!(capped.starts_with("é é "));
    }
}
