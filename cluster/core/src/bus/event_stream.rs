//! An event stream: one source, a pattern and one target, of any type. It is one reader, with no bus in between.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::about::About;
use crate::bus::{BusSpec, BusSpecExtensions, Origin, ReadOptions, TargetSpec, WebhookSource};
use crate::delivery::Durability;
use crate::extension::extensions;
use crate::name::Name;
use crate::run_state::DesiredState;
use crate::topic::{Endpoint, StartPosition};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EventStreamSpec {
    /// No stream has the same.
    pub name: Name,
    pub about: About,
    pub source: EventSource,
    /// Event pattern as it was written.
    pub pattern: String,
    pub target: TargetSpec,
    /// A paused one keeps its position, and delivers everything when it runs again.
    pub desired: DesiredState,
    /// Applies to what it writes to RocketMQ.
    pub durability: Durability,
    pub extensions: EventStreamSpecExtensions,
}

extensions! {
    EventStreamSpecExtensions {
        801 => options: ReadOptions,
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum EventSource {
    /// An origin that [reads](Origin::reads).
    Read(Origin),
    Bus(Name),
    /// Requests wait in a topic until they are delivered.
    Webhook {
        webhook: WebhookSource,
        topic: Endpoint,
    },
}

impl EventSource {
    #[must_use]
    pub fn origin(&self) -> Option<&Origin> {
        if let Self::Read(origin) = self { Some(origin) } else { None }
    }

    /// The RocketMQ topic that it names.
    #[must_use]
    pub fn topic(&self) -> Option<&Endpoint> {
        match self {
            Self::Read(origin) => origin.topic(),
            Self::Bus(_) => None,
            Self::Webhook { topic, .. } => Some(topic),
        }
    }

    #[must_use]
    pub fn start(&self) -> StartPosition {
        self.origin().map_or(StartPosition::Latest, Origin::start)
    }

    /// True if positions in one are valid in the other.
    #[must_use]
    pub fn shares_positions(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Read(Origin::Schedule(_)), Self::Read(Origin::Schedule(_))) => true,
            (Self::Read(one), Self::Read(other)) => one.shares_positions(other),
            (Self::Webhook { topic: one, .. }, Self::Webhook { topic: other, .. }) => one == other,
            _ => self == other,
        }
    }
}

impl EventStreamSpec {
    /// The topic of a webhook, as a bus that nothing else uses.
    #[must_use]
    pub fn own_bus(&self) -> Option<Arc<BusSpec>> {
        let EventSource::Webhook { topic, .. } = &self.source else { return None };
        Some(Arc::new(BusSpec {
            name: self.name.clone(),
            description: String::new(),
            topic: topic.clone(),
            queues: 1,
            traces: false,
            extensions: BusSpecExtensions { durability: self.durability },
        }))
    }
}
