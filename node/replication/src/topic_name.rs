//! Validates topic names for sources and targets of streams.
//!
//! The rules are those of Apache RocketMQ: `TopicValidator` (characters, length, system topics) and `MixAll`
//! (prefixes). Topics named like a broker or a cluster are system topics too, but only the instance knows these names.

use causeway_core::delayed::DELAYED_TOPIC_PREFIX;
pub use causeway_core::topic::DEAD_LETTER_PREFIX;

/// Maximum length of a topic name, in bytes.
pub const MAXIMUM_TOPIC_BYTES: usize = 127;

/// Topics for internal use by brokers and proxies. With the last one, proxies notify each other of their consumers
/// (`ProxyConfig.heartbeatSyncerTopicName`).
const SYSTEM_TOPICS: [&str; 13] = [
    "TBW102",
    "SELF_TEST_TOPIC",
    "BenchmarkTest",
    "OFFSET_MOVED_EVENT",
    "RMQ_SYS_TRACE_TOPIC",
    "CHECKPOINT_TOPIC",
    "SCHEDULE_TOPIC_XXXX",
    "RMQ_SYS_TRANS_HALF_TOPIC",
    "RMQ_SYS_TRANS_OP_HALF_TOPIC",
    "RMQ_SYS_ROCKSDB_TRANS_HALF_TOPIC",
    "RMQ_SYS_ROCKSDB_TRANS_OP_HALF_TOPIC",
    "TRANS_CHECK_MAX_TIME_TOPIC",
    "DefaultHeartBeatSyncerTopic",
];

/// Prefix of further internal topics.
const SYSTEM_PREFIX: &str = "rmq_sys_";

/// Prefix of a consumer group's retry topic.
pub const RETRY_PREFIX: &str = "%RETRY%";

/// Follows the name of a cluster in that of the topic for its replies.
pub const REPLY_SUFFIX: &str = "_REPLY_TOPIC";

/// Prefix of a light queue.
pub(crate) const LIGHT_QUEUE_PREFIX: &str = "%LMQ%";

/// Use of a topic by a stream.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Access {
    Read,
    Write,
}

/// Reason why a topic cannot be used by a stream.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    #[error("name a topic")]
    Empty,
    #[error("a topic name has at most {MAXIMUM_TOPIC_BYTES} bytes; this one has {0}")]
    TooLong(usize),
    /// It has a character that brokers refuse.
    #[error("a topic name has letters, digits, '%', '|', '_' and '-' only; {0:?} is none of them")]
    Character(char),
    /// It is for internal use by brokers.
    #[error("{0} is a system topic: brokers use it for themselves, and a copy would mean nothing there")]
    System(String),
    #[error("{0} is a light queue, which lives inside another topic; copy that topic")]
    LightQueue(String),
    /// It is the retry topic of a consumer group.
    #[error(
        "{0} takes no copies: brokers treat what is written there as a retry of its consumer group; name a topic of \
         another kind"
    )]
    Retries(String),
}

/// Maximum length of a consumer group's name, in bytes: the name of its retry topic contains it.
const MAXIMUM_GROUP_BYTES: usize = 120;

/// Prefix of groups for internal use by brokers.
const SYSTEM_GROUP_PREFIX: &str = "CID_RMQ_SYS_";

/// Validates the name of a consumer group, by the rules of Apache's `Validators.checkGroup`.
///
/// # Errors
/// Description of the problem.
pub fn check_group(group: &str) -> Result<(), String> {
    let allowed = |character: char| character.is_ascii_alphanumeric() || matches!(character, '%' | '|' | '_' | '-');
    match () {
        () if group.is_empty() => Err("name a group, or leave it out".to_owned()),
        () if group.len() > MAXIMUM_GROUP_BYTES => {
            Err(format!("a group name has at most {MAXIMUM_GROUP_BYTES} bytes; this one has {}", group.len()))
        }
        () if !group.chars().all(allowed) => {
            Err("a group name has letters, digits, '%', '|', '_' and '-' only".to_owned())
        }
        () if group.starts_with(SYSTEM_GROUP_PREFIX) => {
            Err(format!("{group} is a group that brokers use for themselves"))
        }
        () => Ok(()),
    }
}

/// Returns true if a topic is for internal use by brokers or links.
#[must_use]
pub fn is_system(topic: &str) -> bool {
    SYSTEM_TOPICS.contains(&topic)
        || topic == causeway_rocketmq::PROBE_TOPIC
        || topic.starts_with(SYSTEM_PREFIX)
        || topic.starts_with(DELAYED_TOPIC_PREFIX)
}

/// Returns true if a topic can be used by any stream and does not belong to a consumer group.
#[must_use]
pub fn is_ordinary(topic: &str) -> bool {
    check(topic, Access::Write).is_ok() && !topic.starts_with(DEAD_LETTER_PREFIX)
}

/// Validates a topic name. The retry topic of a consumer group can only be a source; its dead-letter topic can be
/// source or target.
///
/// # Errors
/// [`Error`] with the problem.
pub fn check(topic: &str, access: Access) -> Result<(), Error> {
    if topic.is_empty() {
        return Err(Error::Empty);
    }
    if topic.len() > MAXIMUM_TOPIC_BYTES {
        return Err(Error::TooLong(topic.len()));
    }
    let allowed = |character: &char| character.is_ascii_alphanumeric() || matches!(character, '%' | '|' | '_' | '-');
    if let Some(character) = topic.chars().find(|character| !allowed(character)) {
        return Err(Error::Character(character));
    }
    if topic.starts_with(LIGHT_QUEUE_PREFIX) {
        return Err(Error::LightQueue(topic.to_owned()));
    }
    if topic.starts_with(RETRY_PREFIX) && access == Access::Write {
        return Err(Error::Retries(topic.to_owned()));
    }
    if is_system(topic) {
        return Err(Error::System(topic.to_owned()));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::{Access, Error, SYSTEM_TOPICS, check as check_for, check_group, is_ordinary};

    fn check(topic: &str) -> Result<(), Error> {
        check_for(topic, Access::Write)
    }

    #[test]
    fn accepts_what_brokers_accept() {
        for good in ["orders", "MQ_INST_1%orders", "a|b", "-", "_x-9", "tbw102", &"x".repeat(127)] {
            assert_eq!(check(good), Ok(()), "{good}");
        }
    }

    #[test]
    fn refuses_what_brokers_refuse_or_keep_for_themselves() {
        assert_eq!(check(""), Err(Error::Empty));
        assert_eq!(check(&"x".repeat(128)), Err(Error::TooLong(128)));
        for bad in ["a.b", "a b", "../../etc", "ä", "a/b", "a\0"] {
            assert!(matches!(check(bad), Err(Error::Character(_))), "{bad}");
        }
        for system in SYSTEM_TOPICS.into_iter().chain(["rmq_sys_wheel_timer", "rmq_sys_"]) {
            assert!(matches!(check(system), Err(Error::System(_))), "{system}");
        }
        assert!(matches!(check("%LMQ%x"), Err(Error::LightQueue(_))));
        assert!(matches!(check_for("%LMQ%x", Access::Read), Err(Error::LightQueue(_))));
    }

    #[test]
    fn a_group_is_named_as_brokers_accept_it() {
        for good in ["GID_orders", "MQ_INST_1%GID-1", &"x".repeat(120)] {
            assert_eq!(check_group(good), Ok(()), "{good}");
        }
        for bad in ["", "a.b", "a b", &"x".repeat(121), "CID_RMQ_SYS_TRANS"] {
            assert!(check_group(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn what_failed_for_a_consumer_group_can_be_copied_but_not_into_its_retries() {
        assert!(matches!(check("%RETRY%billing"), Err(Error::Retries(_))));
        assert_eq!(check_for("%RETRY%billing", Access::Read), Ok(()));
        assert_eq!((check("%DLQ%billing"), check_for("%DLQ%billing", Access::Read)), (Ok(()), Ok(())));
        assert!(is_ordinary("billing") && !is_ordinary("%DLQ%billing") && !is_ordinary("%RETRY%billing"));
    }
}
