//! Requests on behalf of applications that follow a link: unparsed routes, and recalls of timers.

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE;
use bytes::Bytes;

use super::Client;
use super::pull::{Pull, PullRequest, Subscription};
use crate::error::Error;
use crate::route::Queue;
use crate::wire::code::request;
use crate::wire::properties::UNIQUE_KEY;
use crate::wire::record::Record;

/// `RequestCode.RECALL_MESSAGE`.
const RECALL_MESSAGE: i32 = 370;

/// A broker stores a recall among its timers, with this tag (`RecallMessageProcessor`).
const RECALL_TAG: &str = "_RECALL_TAG_";

/// Producer group of our own recalls.
const RECALL_GROUP: &str = "CAUSEWAY_RECALL";

/// A producer's request to drop a timed message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Recall {
    pub topic: String,
    /// Unique key of the message.
    pub key: String,
    /// Time at which it is due, in ms since 1970.
    pub due_ms: i64,
}

/// Result of one read of a broker's timers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Recalls {
    pub found: Vec<Recall>,
    pub next_offset: i64,
    pub has_more: bool,
}

impl Recall {
    /// The queue in which a broker stores timers and recalls.
    #[must_use]
    pub fn queue(broker: &str) -> Queue {
        Queue { topic: "rmq_sys_wheel_timer".into(), broker: broker.into(), id: 0 }
    }

    fn of(record: &Record) -> Option<Self> {
        let text = |name| std::str::from_utf8(record.property(name)?).ok();
        text("TIMER_DEL_UNIQKEY").filter(|_| text("PGROUP") != Some(RECALL_GROUP))?;
        let due_ms = text("TIMER_DELIVER_MS")?.parse().ok()?;
        Some(Self { topic: text("REAL_TOPIC")?.to_owned(), key: text(UNIQUE_KEY)?.to_owned(), due_ms })
    }
}

impl Client {
    /// The route of a topic as a name server wrote it. Also serves static topics.
    pub async fn route_body(&self, topic: &str) -> Result<Bytes, Error> {
        let fields = [("topic", topic), ("acceptStandardJsonOnly", "true")].into_iter().collect();
        Ok(self.ask_name_servers(request::GET_ROUTEINFO_BY_TOPIC, fields).await?.1.body)
    }

    /// Reads the recalls of applications from an offset of [`Recall::queue`] on.
    pub async fn recalls(&self, broker: &str, offset: i64) -> Result<Recalls, Error> {
        let request = PullRequest { offset, maximum_messages: 32, wait: Duration::ZERO };
        let tag = Subscription::Tags(RECALL_TAG.to_owned());
        let (pulled, _) = self.pull_matching(&Recall::queue(broker), &request, Some(&tag)).await?;
        let (found, next_offset) = match &pulled {
            Pull::Found { records, next_offset, .. } => (records.iter().filter_map(Recall::of).collect(), *next_offset),
            Pull::AtTail { next_offset, .. }
            | Pull::OffsetMoved { next_offset, .. }
            | Pull::RetryNow { next_offset, .. } => (Vec::new(), *next_offset),
        };
        Ok(Recalls { found, next_offset, has_more: next_offset != offset && next_offset < pulled.bounds().1 })
    }

    /// Recalls a timed message. Also succeeds if the broker does not have it.
    pub async fn recall(&self, broker: &str, Recall { topic, key, due_ms }: &Recall) -> Result<(), Error> {
        let handle = URL_SAFE.encode(format!("v1 {topic} {broker} {due_ms} {key}"));
        let fields = [("producerGroup", RECALL_GROUP), ("topic", topic), ("recallHandle", &handle), ("bname", broker)];
        self.ask_master_named(broker, RECALL_MESSAGE, fields.into_iter().collect()).await.map(drop)
    }
}
