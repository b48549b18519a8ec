//! Asks a broker that hides its pops whether a group pops or pulls.

use std::collections::BTreeSet;

use causeway_core::error_code::ErrorCode;
use causeway_replication::request_error::code_of;
use causeway_replication::topic_name::RETRY_PREFIX;
use causeway_rocketmq::{Client, Error};

use crate::offsets::groups::Offsets;
use crate::offsets::pops::hidden::Cause;
use crate::offsets::pops::{SEPARATORS, retried_topic};

/// How a group consumes. A later variant outweighs an earlier one.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Habit {
    #[default]
    Unknown,
    /// Also a group that pops in order: the broker commits its offsets when it acknowledges.
    Pulls,
    Pops,
}

/// Settings of a broker that decide how groups consume.
#[derive(Debug, Default)]
pub(super) struct Modes {
    /// Groups that it tells to pop.
    pub(super) popping: BTreeSet<String>,
    /// True if it may tell any push consumer to pop.
    pub(super) pops_by_default: bool,
    /// Groups that proxies serve in order.
    pub(super) ordered: BTreeSet<String>,
}

/// One group at one broker.
pub(super) struct Question<'a> {
    pub(super) client: &'a Client,
    pub(super) broker: &'a str,
    pub(super) cause: Cause,
    pub(super) modes: &'a Modes,
    pub(super) group: &'a str,
    /// Its committed offsets at this broker.
    pub(super) committed: &'a Offsets,
}

impl Question<'_> {
    /// Adds what the broker shows now to the known habit.
    pub(super) async fn ask(&self, known: Habit) -> Result<Habit, Error> {
        Ok(match () {
            () if self.modes.popping.contains(self.group) || self.has_popped_retries().await? => Habit::Pops,
            () if self.modes.ordered.contains(self.group) && !(self.is_push() && self.modes.pops_by_default) => {
                Habit::Pulls
            }
            () if known == Habit::Pops => known,
            () => self.habit().await?.max(known),
        })
    }

    async fn habit(&self) -> Result<Habit, Error> {
        let Self { client, broker, cause, modes, group, .. } = *self;
        let mut has_pulled = false;
        for topic in self.topics().into_iter().filter(|_| cause != Cause::Hosted) {
            if told(client.has_popped(broker, group, topic).await)? == Some(true) {
                return Ok(Habit::Pops);
            }
            // Elsewhere pops count as well.
            if cause == Cause::RocksDb && !has_pulled {
                has_pulled = told(client.has_read(broker, group, topic).await)? == Some(true);
            }
        }
        let connected = told(client.listed_group(broker, group).await)?.unwrap_or_default();
        Ok(if connected.pops || connected.may_use_grpc() {
            Habit::Pops
        } else if has_pulled
            || connected.pulls
            || !modes.pops_by_default && (self.is_push() || !connected.consumers.is_empty())
        {
            Habit::Pulls
        } else {
            Habit::Unknown
        })
    }

    /// Only push consumers of the remoting protocol have this topic. They pull unless the broker tells them to pop.
    fn is_push(&self) -> bool {
        self.committed.keys().any(|place| place.topic.strip_prefix(RETRY_PREFIX) == Some(self.group))
    }

    fn topics(&self) -> BTreeSet<&str> {
        self.committed
            .keys()
            .map(|place| place.topic.as_str())
            .filter(|topic| !topic.starts_with(RETRY_PREFIX))
            .collect()
    }

    /// True if it has a topic into which the broker puts the popped messages that were not acknowledged.
    async fn has_popped_retries(&self) -> Result<bool, Error> {
        let Self { client, group, .. } = *self;
        // A hosted instance lists only the offsets of named topics.
        for topic in self.topics().into_iter().filter(|_| self.cause == Cause::Hosted) {
            for separator in SEPARATORS {
                if told(client.route(&format!("{RETRY_PREFIX}{group}{separator}{topic}")).await)?.is_some() {
                    return Ok(true);
                }
            }
        }
        Ok(self.committed.keys().any(|place| retried_topic(group, &place.topic).is_some()))
    }
}

/// Maps a refusal to `None`. Only errors that may pass remain.
pub(super) fn told<T>(answer: Result<T, Error>) -> Result<Option<T>, Error> {
    use ErrorCode::{InstanceDenied, InstanceRefused, TopicMissing, Unsupported};
    match answer {
        Err(error) if matches!(code_of(&error), InstanceDenied | InstanceRefused | TopicMissing | Unsupported) => {
            Ok(None)
        }
        answer => answer.map(Some),
    }
}
