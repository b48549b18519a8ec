//! Outcome of a send. The only place that decides whether a response proves that nothing was stored.
//!
//! It is a whitelist: only responses that a broker provably gives before it appends count as not stored. Everything
//! else that is not a success is unknown, however clear it sounds. Some brokers send `[PC_SYNCHRONIZED]`, "in-sync
//! replicas not enough" and code 14 after an append.

use crate::error::{Class, Error, FLOW_CONTROL, cap, classify};
use crate::wire::code::response;
use crate::wire::frame::Frame;

/// Outcome of a send.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SendOutcome {
    /// Stored on the master.
    Stored {
        /// Queue that holds it.
        queue_id: u32,
        /// Queue offset of the first message.
        offset: i64,
        durability: Durability,
    },
    /// Provably not stored: it may be sent again.
    NotStored(Refusal),
    /// May or may not have been stored, now or soon. Read the end of the queue before sending anything again.
    Unknown(Error),
}

/// Durability of a stored message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Durability {
    /// All guarantees that the broker is configured for are met.
    Full,
    FlushDiskTimeout,
    /// Stored, but not replicated to a slave in time.
    FlushSlaveTimeout,
    /// Stored, but no slave is available for replication.
    SlaveNotAvailable,
}

/// Reason why nothing was stored.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Refusal {
    /// The broker is overloaded; retry later.
    Busy(String),
    /// Unknown access key or wrong signature.
    Authentication(String),
    /// Refused credentials that could not be renewed.
    Expired(Error),
    NoPermission(String),
    /// The topic does not exist on this broker.
    TopicMissing(String),
    /// The consumer group of a retry topic does not exist on this broker.
    GroupMissing(String),
    /// The message or batch exceeds the broker's limit.
    TooLarge(String),
    /// The broker, or this client, never accepts such a message.
    Illegal(String),
    /// The broker rejects the queue id or the topic name.
    InvalidParameter(String),
    /// The server does not support the request.
    NotSupported(String),
    /// The request never left completely: no route, no master, no connection, or the connection ended before the last
    /// bytes.
    NotConnected(Error),
    /// The connection is not the one that the caller verified. Holds the generation of the present one.
    ConnectionChanged(u64),
    /// The write permit was withdrawn before the last bytes left.
    PermitWithdrawn,
}

impl Refusal {
    /// True if the broker will refuse the same message again until somebody changes something. False for an outage or
    /// overload, which passes.
    pub fn is_permanent(&self) -> bool {
        match self {
            Self::Busy(_) | Self::NotConnected(_) | Self::ConnectionChanged(_) | Self::PermitWithdrawn => false,
            Self::Authentication(_)
            | Self::Expired(_)
            | Self::NoPermission(_)
            | Self::TopicMissing(_)
            | Self::GroupMissing(_)
            | Self::TooLarge(_)
            | Self::Illegal(_)
            | Self::InvalidParameter(_)
            | Self::NotSupported(_) => true,
        }
    }
}

/// SYSTEM_BUSY remarks of requests that were rejected before execution or removed from the waiting queue
/// (`NettyRemotingAbstract`, `BrokerFastFailure`).
const BUSY_BEFORE_EXECUTION: [&str; 4] =
    ["[REJECTREQUEST]", "[OVERLOAD]", "[TIMEOUT_CLEAN_QUEUE]", "[PCBUSY_CLEAN_QUEUE]"];

/// SYSTEM_ERROR remarks of a batch that is too large. Thrown while it is encoded, before any append
/// (`MessageExtEncoder`, `DLedgerCommitLog`).
const TOO_LARGE_BEFORE_APPEND: [&str; 2] =
    ["java.lang.RuntimeException: message body size exceeded", "java.lang.RuntimeException: message size exceeded"];

/// SYSTEM_ERROR remark of a broker that does not accept sends yet (`SendMessageProcessor.preSend`).
const NOT_YET_IN_SERVICE: &str = "broker unable to service, until";

/// SYSTEM_ERROR remarks of 4.9 for a wrong queue id or topic name, checked before anything else (`msgCheck`). 5.x uses
/// INVALID_PARAMETER.
const INVALID_BEFORE_APPEND: [&str; 2] = ["request queueId[", "The specified topic "];

/// Refusal that a broker's remark proves without its response code, as received through a proxy. `None` if the message
/// may have been stored.
#[must_use]
pub fn refusal_in(remark: &str) -> Option<Refusal> {
    let judged = [response::SYSTEM_BUSY, response::SYSTEM_ERROR].map(|code| classify_refusal("", code, remark));
    judged
        .into_iter()
        .find_map(|outcome| if let SendOutcome::NotStored(refusal) = outcome { Some(refusal) } else { None })
}

/// Classifies a broker's response to a send.
pub(crate) fn classify_response(address: &str, reply: &Frame) -> SendOutcome {
    let durability = match reply.code {
        response::SUCCESS => Durability::Full,
        response::FLUSH_DISK_TIMEOUT => Durability::FlushDiskTimeout,
        response::SLAVE_NOT_AVAILABLE => Durability::SlaveNotAvailable,
        response::FLUSH_SLAVE_TIMEOUT => Durability::FlushSlaveTimeout,
        code => return classify_refusal(address, code, reply.remark.as_deref().unwrap_or_default()),
    };
    let place = reply.fields.parse::<u32>("queueId").and_then(|id| Ok((id, reply.fields.parse::<i64>("queueOffset")?)));
    match place {
        Ok((queue_id, offset)) if offset >= 0 => SendOutcome::Stored { queue_id, offset, durability },
        Ok((_, offset)) => SendOutcome::Unknown(Error::malformed(address, format!("stored at queue offset {offset}"))),
        Err(error) => SendOutcome::Unknown(Error::malformed(address, error)),
    }
}

fn classify_refusal(address: &str, code: i32, remark: &str) -> SendOutcome {
    let starts = |texts: &[&str]| texts.iter().any(|text| remark.starts_with(text));
    let shown = cap(remark);
    let class = classify(code, remark);
    let refusal = match code {
        response::SYSTEM_ERROR | response::NO_PERMISSION if class == Class::Authentication => {
            Refusal::Authentication(shown)
        }
        response::SYSTEM_ERROR | response::NO_PERMISSION if class == Class::NoPermission => {
            Refusal::NoPermission(shown)
        }
        response::SYSTEM_ERROR if class == Class::NotSupported => Refusal::NotSupported(shown),
        response::SYSTEM_ERROR if class == Class::GroupMissing => Refusal::GroupMissing(shown),
        FLOW_CONTROL => Refusal::Busy(shown),
        response::SYSTEM_ERROR if starts(&TOO_LARGE_BEFORE_APPEND) => Refusal::TooLarge(shown),
        response::SYSTEM_ERROR if starts(&INVALID_BEFORE_APPEND) => Refusal::InvalidParameter(shown),
        response::SYSTEM_ERROR if remark.starts_with(NOT_YET_IN_SERVICE) => Refusal::Busy(shown),
        response::SYSTEM_BUSY if starts(&BUSY_BEFORE_EXECUTION) => Refusal::Busy(shown),
        response::REQUEST_CODE_NOT_SUPPORTED | response::VERSION_NOT_SUPPORTED => Refusal::NotSupported(shown),
        response::MESSAGE_ILLEGAL => Refusal::Illegal(shown),
        response::TOPIC_NOT_EXIST => Refusal::TopicMissing(shown),
        response::SUBSCRIPTION_GROUP_NOT_EXIST => Refusal::GroupMissing(shown),
        response::INVALID_PARAMETER => Refusal::InvalidParameter(shown),
        _ => return SendOutcome::Unknown(Error::refused(address, code, Some(remark))),
    };
    SendOutcome::NotStored(refusal)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::frame::Fields;

    fn reply(code: i32, remark: &str, fields: &[(&str, &str)]) -> Frame {
        let fields: Fields = fields.iter().copied().collect();
        Frame { code, flag: 1, remark: (!remark.is_empty()).then(|| remark.to_owned()), fields, ..Frame::default() }
    }

    #[test]
    fn stored_replies_keep_place_and_durability() {
        let cases = [
            (0, Durability::Full),
            (10, Durability::FlushDiskTimeout),
            (11, Durability::SlaveNotAvailable),
            (12, Durability::FlushSlaveTimeout),
        ];
        for (code, durability) in cases {
            let outcome =
                classify_response("b:1", &reply(code, "", &[("queueId", "3"), ("queueOffset", "41"), ("msgId", "x")]));
            assert_eq!(outcome, SendOutcome::Stored { queue_id: 3, offset: 41, durability });
        }
    }

    #[test]
    fn a_success_without_a_usable_place_is_unknown() {
        for fields in [
            &[("queueId", "3")][..],
            &[("queueOffset", "41")],
            &[("queueId", "3"), ("queueOffset", "-1")],
            &[("queueId", "x"), ("queueOffset", "1")],
        ] {
            assert!(matches!(classify_response("b:1", &reply(0, "", fields)), SendOutcome::Unknown(_)), "{fields:?}");
        }
    }

    #[test]
    fn provable_refusals_are_not_stored() {
        type Check = fn(&Refusal) -> bool;
        let cases: &[(i32, &str, Check)] = &[
            (2, "[REJECTREQUEST]system busy, start flow control for a while", |r| matches!(r, Refusal::Busy(_))),
            (2, "[OVERLOAD]system busy, start flow control for a while", |r| matches!(r, Refusal::Busy(_))),
            (2, "[TIMEOUT_CLEAN_QUEUE]broker busy, period in queue: 201ms", |r| matches!(r, Refusal::Busy(_))),
            (2, "[PCBUSY_CLEAN_QUEUE]broker busy, period in queue: 3ms", |r| matches!(r, Refusal::Busy(_))),
            (215, "messages flow control", |r| matches!(r, Refusal::Busy(_))),
            (1, "broker unable to service, until 2026-01-01 00:00:00", |r| matches!(r, Refusal::Busy(_))),
            (1, "java.lang.RuntimeException: message body size exceeded, org.apache", |r| {
                matches!(r, Refusal::TooLarge(_))
            }),
            (1, "org.apache.rocketmq.acl.common.AclException: Check signature failed", |r| {
                matches!(r, Refusal::Authentication(_))
            }),
            (1, "org.apache.rocketmq.acl.common.AclException: No default permission", |r| {
                matches!(r, Refusal::NoPermission(_))
            }),
            (3, " request type 320 not supported", |r| matches!(r, Refusal::NotSupported(_))),
            (15, "Request doesn't have field bname", |r| matches!(r, Refusal::NotSupported(_))),
            (13, "the message is illegal", |r| matches!(r, Refusal::Illegal(_))),
            (16, "check signature failed.", |r| matches!(r, Refusal::Authentication(_))),
            (16, "the broker[a] sending message is forbidden", |r| matches!(r, Refusal::NoPermission(_))),
            (17, "topic[t] not exist", |r| matches!(r, Refusal::TopicMissing(_))),
            (26, "subscription group not exist", |r| matches!(r, Refusal::GroupMissing(_))),
            (1, "request queueId[9] is illegal, TopicConfig [", |r| matches!(r, Refusal::InvalidParameter(_))),
            (1, "The specified topic contains illegal characters", |r| matches!(r, Refusal::InvalidParameter(_))),
            (29, "request queueId[9] is illegal", |r| matches!(r, Refusal::InvalidParameter(_))),
        ];
        for (code, remark, expected) in cases {
            match classify_response("b:1", &reply(*code, remark, &[])) {
                SendOutcome::NotStored(refusal) => {
                    assert!(expected(&refusal), "{code} {remark}: {refusal:?}");
                    assert_eq!(refusal.is_permanent(), !matches!(refusal, Refusal::Busy(_)));
                }
                other => panic!("{code} {remark}: {other:?}"),
            }
        }
    }

    #[test]
    fn a_remark_alone_proves_what_only_refusals_say() {
        assert!(matches!(refusal_in("[REJECTREQUEST]system busy"), Some(Refusal::Busy(_))));
        let too_large = "java.lang.RuntimeException: message body size exceeded, org.apache";
        assert!(matches!(refusal_in(too_large), Some(Refusal::TooLarge(_))));
        for remark in ["", "[PC_SYNCHRONIZED]broker busy", "in-sync replicas not enough", "system busy [REJECTREQUEST]"]
        {
            assert_eq!(refusal_in(remark), None, "{remark}");
        }
    }

    #[test]
    fn everything_else_is_unknown() {
        let cases = [
            (2, "[PC_SYNCHRONIZED]broker busy, start flow control for a while"),
            (2, "system busy [REJECTREQUEST]"),
            (2, ""),
            (1, "in-sync replicas not enough"),
            (1, "UNKNOWN_ERROR"),
            (1, "java.lang.NullPointerException"),
            (1, "create mapped file failed, server is busy or broken."),
            (1, ""),
            (14, "service not available now"),
            (501, "not leader"),
            (1500, "please go away"),
            (-1, ""),
            (19, ""),
            (i32::MAX, ""),
        ];
        for (code, remark) in cases {
            assert!(
                matches!(classify_response("b:1", &reply(code, remark, &[])), SendOutcome::Unknown(_)),
                "{code} {remark}"
            );
        }
    }
}
