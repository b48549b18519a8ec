//! Checks what access control permits, without changing anything at the broker.
//!
//! Access control decides before a broker executes a request. So each right is checked with a request that needs it and
//! that no broker can execute: it names a queue that no topic has, or lacks the fields that it is about. The rules are
//! Apache's: `PlainAccessResource` and `Permission` for access control 1.0 (`plain_acl.yml`),
//! `DefaultAuthorizationContextBuilder` and the annotations of the request headers for 2.0 (RocketMQ 5.3 and later).

use std::fmt;

use super::Client;
use super::group::RETRY_TOPIC;
use super::send::NO_DEFAULT_TOPIC;
use super::topic::TopicSettings;
use crate::error::{ACL_EXCEPTION, Class, Error, NO_RIGHTS_LISTED};
use crate::wire::code::request;
use crate::wire::frame::Fields;

/// Number of a queue that no topic has.
const NO_QUEUE: &str = "2147483647";

/// Part of the remark with which access control 2.0 denies a right.
const DENIED: &str = " has no permission to access ";

/// Remark of access control 2.0 for a request that lacks required fields. It reads them before it checks rights.
const UNREADABLE: &str = "parse authorization context error";

/// Part of the remark with which access control 1.0 refuses a request of administrators.
const FOR_ADMINISTRATORS: &str = "Need admin permission";

/// An action that access control 2.0 can permit. Version 1.0 knows the first two. It permits `Get` to everyone and the
/// rest to administrators.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Action {
    Pub,
    Sub,
    Get,
    Create,
    Update,
    Delete,
    /// Of all topics or groups. Checked from RocketMQ 5.5.1 on.
    List,
}

/// Object of an action.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Resource {
    Topic(String),
    /// A consumer group, with the topic of its retries.
    Group(String),
    Cluster,
}

/// Permission to do something.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Right {
    pub resource: Resource,
    pub action: Action,
}

/// A right that the user does not have.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MissingRight {
    pub right: Right,
    /// True if the broker permits it only to administrators (`admin: true`), as access control 1.0 does.
    pub needs_admin: bool,
}

impl fmt::Display for Action {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Self::Pub => "PUB",
            Self::Sub => "SUB",
            Self::Get => "GET",
            Self::Create => "CREATE",
            Self::Update => "UPDATE",
            Self::Delete => "DELETE",
            Self::List => "LIST",
        })
    }
}

impl fmt::Display for Resource {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Topic(name) => write!(formatter, "topic {name}"),
            Self::Group(name) => write!(formatter, "group {name}"),
            Self::Cluster => formatter.write_str("the cluster"),
        }
    }
}

impl Resource {
    /// Resource that access control checks for a topic.
    #[must_use]
    pub fn of_topic(topic: &str) -> Self {
        match topic.strip_prefix(RETRY_TOPIC) {
            Some(group) => Self::Group(group.to_owned()),
            None => Self::Topic(topic.to_owned()),
        }
    }

    /// Topic that stands for the resource in a request.
    fn topic(&self) -> String {
        match self {
            Self::Topic(name) => name.clone(),
            Self::Group(name) => format!("{RETRY_TOPIC}{name}"),
            Self::Cluster => String::new(),
        }
    }
}

impl Client {
    /// Rights that access control at a broker's master denies to the user of this client.
    ///
    /// Topics and groups do not have to exist. `Update`, `Delete`, and `Pub` for topics of retries are left out: only a
    /// change shows them.
    ///
    /// # Errors
    /// [`Error`] if the broker does not respond, is busy, or does not know the user.
    pub async fn missing_rights(&self, broker: &str, rights: &[Right]) -> Result<Vec<MissingRight>, Error> {
        let mut missing = Vec::new();
        for right in rights {
            if let Some(remark) = self.denial(broker, right).await? {
                let needs_admin = remark.contains(FOR_ADMINISTRATORS);
                missing.push(MissingRight { right: right.clone(), needs_admin });
            }
        }
        Ok(missing)
    }

    /// Remark with which a broker denies a right; `None` if it permits it.
    async fn denial(&self, broker: &str, right: &Right) -> Result<Option<String>, Error> {
        let topic = right.resource.topic();
        let read = |code| self.ask_denial(broker, code, Fields::new());
        match (right.action, &right.resource) {
            (Action::Get, Resource::Cluster) => read(request::GET_BROKER_CONFIG).await,
            (_, Resource::Cluster) => Ok(None),
            (Action::List, Resource::Topic(_)) => read(request::GET_ALL_TOPIC_CONFIG).await,
            (Action::List, Resource::Group(_)) => read(request::GET_ALL_SUBSCRIPTIONGROUP_CONFIG).await,
            // Brokers create a missing topic of retries for any send.
            (Action::Pub, Resource::Topic(_)) if !topic.starts_with(RETRY_TOPIC) => {
                let group = &self.inner.settings.producer_group;
                self.ask_denial(broker, request::SEND_MESSAGE_V2, impossible_send(&topic, group)).await
            }
            (Action::Sub, Resource::Topic(_)) => self.denial_of_pulls(broker, &topic).await,
            (Action::Sub, Resource::Group(group)) if *group == self.inner.settings.consumer_group => {
                self.ask_denial(broker, request::PULL_MESSAGE, impossible_pull(&topic, group)).await
            }
            (Action::Sub, Resource::Group(group)) => {
                // A commit without a queue and an offset. A pull would create a missing group.
                let fields = [("topic", &topic), ("consumerGroup", group)].into_iter().collect();
                self.ask_denial(broker, request::UPDATE_CONSUMER_OFFSET, fields).await
            }
            (Action::Get, _) => {
                let fields = [("topic", &topic)].into_iter().collect();
                self.ask_denial(broker, request::GET_TOPIC_CONFIG, fields).await
            }
            (Action::Create, _) => self.denial_of_creation(broker, &topic).await,
            (Action::Update | Action::Delete | Action::Pub, _) => Ok(None),
        }
    }

    /// Checks the right to pull from a topic apart from the right to use the consumer group.
    async fn denial_of_pulls(&self, broker: &str, topic: &str) -> Result<Option<String>, Error> {
        let group = &self.inner.settings.consumer_group;
        match self.ask_denial(broker, request::PULL_MESSAGE, impossible_pull(topic, group)).await? {
            // Access control 1.0 checks both in any order and names the first that fails. A query needs the topic only.
            Some(remark) if remark.contains(&format!("roup:{group}")) => {
                let fields =
                    [("topic", topic), ("key", "-"), ("maxNum", "1"), ("beginTimestamp", "0"), ("endTimestamp", "0")];
                self.ask_denial(broker, request::QUERY_MESSAGE, fields.into_iter().collect()).await
            }
            denial => Ok(denial),
        }
    }

    async fn denial_of_creation(&self, broker: &str, topic: &str) -> Result<Option<String>, Error> {
        let fields = [("topic", topic)].into_iter().collect();
        match self.ask_denial(broker, request::UPDATE_AND_CREATE_TOPIC, fields).await? {
            // Every release with access control 2.0 refuses attributes without a sign.
            Some(remark) if remark.contains(UNREADABLE) => {
                let mut fields = TopicSettings::with_queues(1).fields(topic)?;
                fields.push("attributes", "none");
                self.ask_denial(broker, request::UPDATE_AND_CREATE_TOPIC, fields).await
            }
            denial => Ok(denial),
        }
    }

    /// Sends a request that the broker cannot execute. Returns the remark if access control refuses it, and `None` if
    /// the broker refuses it for another reason.
    async fn ask_denial(&self, broker: &str, code: i32, fields: Fields) -> Result<Option<String>, Error> {
        match self.ask_master_named(broker, code, fields).await {
            Ok(_) => Ok(None),
            Err(Error::Refused { class: Class::NoPermission, remark, .. }) => Ok(is_denial(&remark).then_some(remark)),
            Err(error) => match error.class() {
                None | Some(Class::Authentication | Class::Busy | Class::Unavailable) => Err(error),
                Some(_) => Ok(None),
            },
        }
    }
}

/// True if access control refused the request. Brokers use the same code for topics and groups that are closed.
fn is_denial(remark: &str) -> bool {
    remark.starts_with(ACL_EXCEPTION) || [DENIED, UNREADABLE, NO_RIGHTS_LISTED].iter().any(|text| remark.contains(text))
}

/// Header of a message for a queue that the topic does not have. The message has no body either.
fn impossible_send(topic: &str, group: &str) -> Fields {
    let fields = [
        ("a", group),
        ("b", topic),
        ("c", NO_DEFAULT_TOPIC),
        ("d", "4"),
        ("e", NO_QUEUE),
        ("f", "0"),
        ("g", "0"),
        ("h", "0"),
        ("m", "false"),
    ];
    fields.into_iter().collect()
}

/// Header of a pull from a queue that the topic does not have.
pub(super) fn impossible_pull(topic: &str, group: &str) -> Fields {
    let fields = [
        ("consumerGroup", group),
        ("topic", topic),
        ("queueId", NO_QUEUE),
        ("queueOffset", "0"),
        ("maxMsgNums", "1"),
        // With its own subscription, or a proxy refuses it for a group without consumers.
        ("sysFlag", "4"),
        ("commitOffset", "0"),
        ("suspendTimeoutMillis", "0"),
        ("subscription", "*"),
        ("subVersion", "0"),
    ];
    fields.into_iter().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_closed_topic_or_group_is_no_missing_right() {
        for (remark, expected) in [
            ("User:app has no permission to access Topic:orders from 10.0.0.1, no matched policies.", true),
            ("org.apache.rocketmq.acl.common.AclException: No default permission for topic:orders, org.apache", true),
            ("the topic[orders] pulling message is forbidden", false),
            ("subscription group no permission, billing", false),
        ] {
            assert_eq!(is_denial(remark), expected, "{remark}");
        }
    }

    #[test]
    fn the_topic_of_a_groups_retries_is_the_group() {
        for resource in [Resource::Topic("orders".to_owned()), Resource::Group("billing".to_owned())] {
            assert_eq!(Resource::of_topic(&resource.topic()), resource);
        }
    }
}
