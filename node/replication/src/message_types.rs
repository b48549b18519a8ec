//! Types of topics and messages of RocketMQ 4.9 to 5.5, and how far they are copied.
//!
//! [`TYPES`] decides for streams and links, for new ones and for dry runs. `docs/guides/message-types.md` has the same
//! table; a test compares them.

use std::collections::BTreeMap;

pub use causeway_rocketmq::MESSAGE_TYPE;

use crate::topic_name::LIGHT_QUEUE_PREFIX;

/// Attribute with the format of a topic's queues.
pub const QUEUE_TYPE: &str = "queue.type";
/// Attribute that controls the removal of old messages.
pub const CLEANUP_POLICY: &str = "cleanup.policy";

/// Priority of a message. Brokers derive the queue from it, but only if the message is sent alone.
pub const PRIORITY: &str = "_SYS_MSG_PRIORITY_";
/// Light queues of a message. Brokers fill them only if the message is sent alone.
pub const LIGHT_QUEUES: &str = "INNER_MULTI_DISPATCH";
/// Lite topic of a message. Brokers derive a light queue from it.
pub const LITE_TOPIC: &str = "__LITE_TOPIC";

/// Value of [`MESSAGE_TYPE`] for messages with priorities.
const BY_PRIORITY: &str = "PRIORITY";

/// Reason against values that no release up to 5.5 has.
const UNKNOWN: &str = "this version of Causeway does not know that type, nor what brokers derive from it";

/// Extent to which a type is copied.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Support {
    /// With everything that brokers derive from it.
    Copied,
    /// With this limit.
    Limited(&'static str),
    /// Not at all, for this reason.
    Refused(&'static str),
}

/// Feature by which brokers recognise a type.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mark {
    /// Attribute of the topic, and its value.
    Attribute(&'static str, &'static str),
    /// Property of the message.
    Property(&'static str),
    /// Logical queues in the route of the topic.
    LogicalQueues,
}

/// Type of topics or messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TypeEntry {
    pub mark: Mark,
    /// First release that has it.
    pub since: &'static str,
    /// Between name servers, or remoting ports of proxies.
    pub remoting: Support,
    /// With a gRPC port at one end.
    pub grpc: Support,
}

const fn entry(mark: Mark, since: &'static str, remoting: Support, grpc: Support) -> TypeEntry {
    TypeEntry { mark, since, remoting, grpc }
}

const AS_SEEN: Support = Support::Limited("as consumers and producers see it");
const LITE: Support = Support::Refused(
    "a broker serves only the lite topics that a hash over the topic's queues gives it, and the queues of the target are \
     others",
);

/// All types, as the guide lists them.
pub const TYPES: &[TypeEntry] = &[
    entry(Mark::Attribute(MESSAGE_TYPE, "NORMAL"), "5.0", Support::Copied, Support::Copied),
    entry(
        Mark::Attribute(MESSAGE_TYPE, "UNSPECIFIED"),
        "5.0",
        Support::Copied,
        Support::Refused("proxies show it like a topic whose broker is away"),
    ),
    entry(
        Mark::Attribute(MESSAGE_TYPE, "FIFO"),
        "5.0",
        Support::Copied,
        Support::Limited("order is kept within a message group"),
    ),
    entry(Mark::Attribute(MESSAGE_TYPE, "DELAY"), "5.0", Support::Copied, Support::Copied),
    entry(
        Mark::Attribute(MESSAGE_TYPE, "TRANSACTION"),
        "5.0",
        Support::Copied,
        Support::Limited("as a source only, because copies are no transactions"),
    ),
    entry(Mark::Attribute(MESSAGE_TYPE, "MIXED"), "5.1.4", Support::Copied, Support::Copied),
    entry(
        Mark::Attribute(MESSAGE_TYPE, BY_PRIORITY),
        "5.4",
        Support::Limited("queues keep their numbers, so the target needs as many on one of its brokers as the source"),
        Support::Refused("a proxy shows no queues, and the queue of a message is its priority"),
    ),
    entry(Mark::Attribute(MESSAGE_TYPE, "LITE"), "5.5", LITE, LITE),
    entry(Mark::Attribute(QUEUE_TYPE, "SimpleCQ"), "5.0", Support::Copied, Support::Copied),
    entry(
        Mark::Attribute(QUEUE_TYPE, "BatchCQ"),
        "5.0",
        Support::Refused(
            "one record holds a whole batch, whose messages have no records of their own; publish to a topic with \
             queue.type=SimpleCQ as well, and copy that",
        ),
        AS_SEEN,
    ),
    entry(Mark::Attribute(CLEANUP_POLICY, "DELETE"), "5.0", Support::Copied, Support::Copied),
    entry(
        Mark::Attribute(CLEANUP_POLICY, "COMPACTION"),
        "5.1",
        Support::Refused(
            "brokers remove messages from the middle of its queues, and those cannot be told from lost ones; publish to a \
             topic with cleanup.policy=DELETE as well, and copy that",
        ),
        AS_SEEN,
    ),
    entry(
        Mark::LogicalQueues,
        "5.0",
        Support::Refused("its queues are put together from queues of several brokers"),
        AS_SEEN,
    ),
    entry(
        Mark::Property("__SHARDINGKEY"),
        "4.4",
        Support::Copied,
        Support::Limited("a message group that proxies refuse, such as one of 64 bytes, becomes a hash"),
    ),
    entry(
        Mark::Property("DELAY"),
        "4.4",
        Support::Limited("when it is due; a link can store it earlier"),
        Support::Limited("when it is due"),
    ),
    entry(
        Mark::Property("TIMER_DELIVER_MS"),
        "5.0",
        Support::Limited("when it is due; a link can store it earlier"),
        Support::Limited("when it is due"),
    ),
    entry(
        Mark::Property("TRAN_MSG"),
        "4.4",
        Support::Limited("when it is committed"),
        Support::Limited("when it is committed"),
    ),
    entry(
        Mark::Property(PRIORITY),
        "5.4",
        Support::Limited("a message too large for a batch has it in `CAUSEWAY_ORIGINAL` only"),
        Support::Limited("without its priority"),
    ),
    entry(
        Mark::Property(LIGHT_QUEUES),
        "4.9.3",
        Support::Limited("each message in a request of its own; offsets of light queues are not replicated"),
        Support::Limited("without its light queues"),
    ),
    entry(
        Mark::Property(LITE_TOPIC),
        "5.5",
        Support::Limited("outside LITE topics, like `INNER_MULTI_DISPATCH`"),
        Support::Limited("without its lite topic"),
    ),
    entry(
        Mark::Property("REPLY_TO_CLIENT"),
        "4.6",
        Support::Limited("a reply from the target arrives only if the requester follows a switched link"),
        Support::Limited("without the properties of request and reply"),
    ),
];

/// Attribute for which a topic cannot be copied.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{attribute}={value}: {why}")]
pub struct RefusedType {
    pub attribute: &'static str,
    pub value: String,
    pub why: &'static str,
}

/// Checks the attributes of a topic that is reached by name servers. Returns the first one that is refused.
#[must_use]
pub fn refused(attributes: &BTreeMap<String, String>) -> Option<RefusedType> {
    [MESSAGE_TYPE, QUEUE_TYPE, CLEANUP_POLICY].into_iter().find_map(|attribute| {
        let value = attributes.get(attribute)?;
        let why = match of_attribute(attribute, value).map(|entry| entry.remoting) {
            Some(Support::Copied | Support::Limited(_)) => return None,
            Some(Support::Refused(why)) => why,
            None => UNKNOWN,
        };
        Some(RefusedType { attribute, value: value.clone(), why })
    })
}

/// Checks a value of [`MESSAGE_TYPE`] at a gRPC port. Returns the reason if it is refused. `None` stands for a type
/// without a known name.
#[must_use]
pub fn refused_by_grpc(message_type: Option<&str>) -> Option<&'static str> {
    match message_type.and_then(|value| of_attribute(MESSAGE_TYPE, value)).map(|entry| entry.grpc) {
        Some(Support::Copied | Support::Limited(_)) => None,
        Some(Support::Refused(why)) => Some(why),
        None => Some(UNKNOWN),
    }
}

fn of_attribute(attribute: &str, value: &str) -> Option<&'static TypeEntry> {
    TYPES.iter().find(|entry| matches!(entry.mark, Mark::Attribute(name, known) if (name, known) == (attribute, value)))
}

/// Returns true if brokers deliver the queues of a topic by their numbers, the highest first.
#[must_use]
pub fn is_by_priority(attributes: &BTreeMap<String, String>) -> bool {
    attributes.get(MESSAGE_TYPE).is_some_and(|value| value == BY_PRIORITY)
}

/// Returns true if a value of [`LIGHT_QUEUES`] has nothing but light queues. Brokers also accept ordinary topics there,
/// which have streams of their own.
#[must_use]
pub fn names_light_queues(value: &[u8]) -> bool {
    value.split(|byte| *byte == b',').all(|name| name.starts_with(LIGHT_QUEUE_PREFIX.as_bytes()))
}

#[cfg(test)]
mod tests {
    use super::*;

    const GUIDE: &str = include_str!("../../../docs/guides/message-types.md");

    fn row(entry: &TypeEntry) -> String {
        let mark = match entry.mark {
            Mark::Attribute(name, value) => format!("`{name}={value}`"),
            Mark::Property(name) => format!("`{name}`"),
            Mark::LogicalQueues => "static topic".to_owned(),
        };
        let cell = |support| match support {
            Support::Copied => "copied".to_owned(),
            Support::Limited(limit) => format!("copied: {limit}"),
            Support::Refused(why) => format!("**refused**: {why}"),
        };
        format!("| {mark} | {} | {} | {} |", entry.since, cell(entry.remoting), cell(entry.grpc))
    }

    #[test]
    fn the_guide_has_the_same_types() {
        let is_entry = |line: &&str| line.starts_with("| `") || line.starts_with("| static");
        let reported: Vec<&str> = GUIDE.lines().filter(is_entry).collect();
        let expected: Vec<String> = TYPES.iter().map(row).collect();
        assert_eq!(reported, expected, "the guide should have:\n{}", expected.join("\n"));
    }

    fn attributes(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
        pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
    }

    #[test]
    fn a_topic_is_refused_for_each_attribute_that_cannot_be_copied_or_is_unknown() {
        let refused = |pairs: &[(&str, &str)]| refused(&attributes(pairs)).map(|refused| refused.value);
        assert_eq!(refused(&[]), None);
        for fine in ["NORMAL", "UNSPECIFIED", "FIFO", "DELAY", "TRANSACTION", "MIXED", "PRIORITY"] {
            let others = [("queue.type", "SimpleCQ"), ("cleanup.policy", "DELETE"), ("reserve.time", "5")];
            assert_eq!(refused(&[&[(MESSAGE_TYPE, fine)][..], &others].concat()), None, "{fine}");
        }
        for (name, value) in [
            ("message.type", "LITE"),
            ("queue.type", "BatchCQ"),
            ("cleanup.policy", "COMPACTION"),
            ("message.type", "OF_6_0"),
            ("queue.type", "OtherCQ"),
        ] {
            assert_eq!(refused(&[("message.type", "NORMAL"), (name, value)]).as_deref(), Some(value));
        }
    }

    #[test]
    fn a_grpc_port_copies_no_priorities_no_lite_topics_and_nothing_unknown() {
        for fine in ["NORMAL", "FIFO", "DELAY", "TRANSACTION", "MIXED"] {
            assert_eq!(refused_by_grpc(Some(fine)), None, "{fine}");
        }
        for other in [Some("PRIORITY"), Some("LITE"), Some("OF_6_0"), None] {
            assert!(refused_by_grpc(other).is_some(), "{other:?}");
        }
    }

    #[test]
    fn light_queues_are_distinguished_from_ordinary_topics() {
        assert!(names_light_queues(b"%LMQ%a") && names_light_queues(b"%LMQ%a,%LMQ%$orders$b"));
        assert!(!names_light_queues(b"%LMQ%a,orders") && !names_light_queues(b"orders") && !names_light_queues(b""));
    }
}
