//! Access control of a stub, by the rules of Apache's brokers.

use crate::client::group::RETRY_TOPIC;
use crate::client::rights::{Action, Resource, Right};
use crate::wire::code::{request, response};
use crate::wire::frame::Frame;

/// Version of access control, with the rights of the client's user.
#[derive(Debug, Clone)]
pub enum AccessControl {
    /// `plain_acl.yml`. A right to create makes the user an administrator.
    One(Vec<Right>),
    /// Policies of RocketMQ 5.3 and later.
    Two(Vec<Right>),
}

/// A resource, and actions of which one is enough.
type Needed = (Resource, &'static [Action]);

impl AccessControl {
    /// Code and remark for a request that the user has no right to.
    pub(super) fn refusal(&self, asked: &Frame) -> Option<(i32, String)> {
        match self {
            Self::One(rights) => {
                let denied = |text: &str| {
                    Some((response::SYSTEM_ERROR, format!("org.apache.rocketmq.acl.common.AclException: {text}")))
                };
                let is_admin = rights.iter().any(|right| right.action == Action::Create);
                if asked.code == request::UPDATE_AND_CREATE_TOPIC && !is_admin {
                    return denied("Need admin permission for request code=17, but accessKey=stub is not");
                }
                // The last one first: brokers check them in the order of a hash table.
                match needed_in_one(asked).into_iter().rfind(|needed| !is_admin && !is_permitted(rights, needed))?.0 {
                    Resource::Topic(topic) => denied(&format!("No default permission for topic:{topic}")),
                    Resource::Group(group) => denied(&format!("No default permission for group:{group}")),
                    Resource::Cluster => None,
                }
            }
            Self::Two(rights) => {
                if asked.code == request::UPDATE_AND_CREATE_TOPIC && asked.fields.get("topicFilterType").is_none() {
                    return Some((response::NO_PERMISSION, "parse authorization context error.".to_owned()));
                }
                let (resource, _) = needed_in_two(asked).into_iter().find(|needed| !is_permitted(rights, needed))?;
                let key = match resource {
                    Resource::Topic(topic) => format!("Topic:{topic}"),
                    Resource::Group(group) => format!("Group:{group}"),
                    Resource::Cluster => "Cluster:stub".to_owned(),
                };
                let remark =
                    format!("User:stub has no permission to access {key} from 127.0.0.1, no matched policies.");
                Some((response::NO_PERMISSION, remark))
            }
        }
    }
}

fn is_permitted(rights: &[Right], (resource, actions): &Needed) -> bool {
    rights.iter().any(|right| right.resource == *resource && actions.contains(&right.action))
}

fn field<'a>(asked: &'a Frame, name: &str) -> &'a str {
    asked.fields.get(name).unwrap_or_default()
}

fn group(asked: &Frame, name: &str) -> Resource {
    Resource::Group(field(asked, name).to_owned())
}

/// Resource of a send. For topics of retries, the producer group counts, as before RocketMQ 5.5.
fn sent(asked: &Frame) -> Needed {
    match field(asked, "b") {
        topic if topic.starts_with(RETRY_TOPIC) => (group(asked, "a"), &[Action::Sub]),
        topic => (Resource::Topic(topic.to_owned()), &[Action::Pub]),
    }
}

fn needed_in_one(asked: &Frame) -> Vec<Needed> {
    const SUB: &[Action] = &[Action::Sub];
    let topic = || Resource::of_topic(field(asked, "topic"));
    match asked.code {
        request::PULL_MESSAGE | request::UPDATE_CONSUMER_OFFSET => {
            vec![(topic(), SUB), (group(asked, "consumerGroup"), SUB)]
        }
        request::QUERY_MESSAGE => vec![(topic(), SUB)],
        request::SEND_MESSAGE_V2 | request::SEND_BATCH_MESSAGE => vec![sent(asked)],
        _ => Vec::new(),
    }
}

fn needed_in_two(asked: &Frame) -> Vec<Needed> {
    let both = |actions: &'static [Action]| {
        vec![(Resource::of_topic(field(asked, "topic")), actions), (group(asked, "consumerGroup"), actions)]
    };
    let topic = |actions: &'static [Action]| vec![(Resource::of_topic(field(asked, "topic")), actions)];
    match asked.code {
        request::PULL_MESSAGE => both(&[Action::Sub]),
        request::QUERY_CONSUMER_OFFSET => both(&[Action::Sub, Action::Get]),
        request::UPDATE_CONSUMER_OFFSET => both(&[Action::Sub, Action::Update]),
        request::QUERY_MESSAGE => topic(&[Action::Sub, Action::Get]),
        request::UPDATE_AND_CREATE_TOPIC => topic(&[Action::Create]),
        request::GET_MIN_OFFSET
        | request::GET_MAX_OFFSET
        | request::SEARCH_OFFSET_BY_TIMESTAMP
        | request::GET_TOPIC_CONFIG => topic(&[Action::Get]),
        request::SEND_MESSAGE_V2 | request::SEND_BATCH_MESSAGE => vec![sent(asked)],
        _ => Vec::new(),
    }
}
