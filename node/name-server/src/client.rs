//! Everything known about the client at the other end of a connection.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use causeway_core::name::Name;
use causeway_core::topic::QueueId;
use causeway_rocketmq::wire::frame::Language;
use causeway_runtime::status::node::Follower;
use tokio::time::Instant;

use crate::handover::Handover;
use crate::relocation::Relocation;

/// Asks a Java client over its connection.
pub(crate) trait Peer {
    /// Queues of a topic in which its consumer of a group has offsets; `None` after a failure.
    async fn queues(&mut self, group: &str, topic: &str) -> Option<BTreeSet<QueueId>>;

    /// The kind of its consumer of a group; `None` after a failure.
    async fn assignment(&mut self, group: &str, topic: &str) -> Option<Assignment>;
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Assignment {
    /// The client has no consumer of the group, or one that subscribes.
    None,
    /// It has chosen these queues of the topic, or none so far.
    Queues(BTreeSet<QueueId>),
}

#[derive(Debug)]
pub(crate) struct Client {
    pub(crate) address: SocketAddr,
    /// Language of its last request; none before the first.
    pub(crate) language: Option<Language>,
    /// True if an answer changed the queues of its consumers.
    pub(crate) must_rebalance: bool,
    /// True if it consumes with a group that has no offsets at the standby.
    pub(crate) stays: bool,
    /// Groups whose retry topics it has asked for.
    pub(crate) groups: BTreeSet<String>,
    pub(crate) topics: BTreeMap<String, Told>,
    /// Time at which it last got a route.
    pub(crate) routed_at: Option<Instant>,
}

/// The last route that a client got for a topic of a link.
#[derive(Debug, Default)]
pub(crate) struct Told {
    /// Instance of its consumers; `None` before the first route.
    pub(crate) reads: Option<Name>,
    /// True if it has no readable queue.
    pub(crate) is_paused: bool,
    /// Instance of its writable queues.
    pub(crate) sends_to: Option<Name>,
    pub(crate) handover: Option<Handover>,
    pub(crate) relocation: Option<Relocation>,
    /// True once it has had a route with readable queues.
    pub(crate) has_read: bool,
    /// True if it has a consumer of the topic that broadcasts or assigns its queues.
    pub(crate) keeps_offsets: bool,
    /// Time since which the instance of that consumer is away.
    pub(crate) away_since: Option<Instant>,
    /// Time since which its move waits, because the kind of its consumers is unknown.
    pub(crate) unknown_since: Option<Instant>,
}

impl Told {
    /// Takes its writable queues away, if they are at another instance.
    pub(crate) fn hand_over(&mut self, to: &Name) {
        if let Some(left) = self.sends_to.take_if(|instance| instance != to) {
            self.handover = Some(Handover::begin(left));
        }
    }
}

impl Client {
    pub(crate) fn new(address: SocketAddr) -> Self {
        let (groups, topics) = Default::default();
        Self { address, language: None, must_rebalance: false, stays: false, groups, topics, routed_at: None }
    }

    pub(crate) fn follower(&self) -> Follower {
        let language = match self.language {
            Some(Language::Java) => "JAVA",
            Some(Language::Cpp) => "CPP",
            _ => "OTHER",
        };
        let ip = self.address.ip().to_canonical();
        Follower { ip, language: language.to_owned(), groups: self.groups.clone(), stays: self.stays, is_idle: false }
    }

    /// Only Java's client takes requests from a name server.
    pub(crate) fn is_java(&self) -> bool {
        self.language == Some(Language::Java)
    }

    /// True if its producers ask for the route at each send while it has no writable queue.
    pub(crate) fn asks_again(&self) -> bool {
        matches!(self.language, Some(Language::Java | Language::Cpp))
    }

    /// True if its consumers must not get a queue without an address: those of C++ 1.x then deadlock, because they
    /// update their routes while they rebalance.
    pub(crate) fn needs_real_queues(&self) -> bool {
        self.language == Some(Language::Cpp)
    }
}
