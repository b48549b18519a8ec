//! Decides which route a client gets for a topic.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use causeway_core::link::Link;
use causeway_core::name::Name;
use causeway_core::state::State;
use causeway_rocketmq::wire::frame::Language;
use causeway_runtime::status::node::Follower;
use futures::future::join_all;
use tokio::time::{Instant, sleep};

use crate::body::{self, Part, Queues};
use crate::handover::Handover;
use crate::instances::{Failure, Instances};
use crate::placement::{Phase, Placement, RETRY_PREFIX, phase, place};
use crate::roster::Roster;

/// Maximum time that a request waits for queues to open. A send that waits for its route fails after three seconds.
const HOLD: Duration = Duration::from_secs(2);

/// Time between two checks while a request waits.
const PAUSE: Duration = Duration::from_millis(100);

/// Maximum number of topics that are remembered for a connection.
const MAXIMUM_TOPICS: usize = 2_048;

/// Maximum number of groups that are remembered for a connection.
const MAXIMUM_GROUPS: usize = 256;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Answer {
    Route(Bytes),
    Missing,
    /// The client keeps the route that it has.
    Refused(Refusal),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Refusal {
    /// This node may have missed an operation.
    Outdated,
    /// The primary of the topic's link does not answer.
    PrimaryAway,
    /// Another instance does not answer.
    Away,
    /// The standby is a proxy, which needs the real names of its brokers.
    Proxied,
    /// A switchover is about to open the other instance.
    Switching,
    /// The link that moved the topic no longer selects it.
    Unlinked,
}

impl Refusal {
    /// True if another node may know better.
    pub(crate) fn is_local(self) -> bool {
        matches!(self, Self::Outdated | Self::PrimaryAway)
    }
}

/// Everything known about the client at the other end of a connection.
#[derive(Debug)]
pub(crate) struct Client {
    address: SocketAddr,
    /// Language of its last request; none before the first.
    pub(crate) language: Option<Language>,
    /// True if the last answer changed the queues of its consumers.
    pub(crate) must_rebalance: bool,
    /// True if it consumes with a group that has no offsets at the standby.
    stays: bool,
    groups: BTreeSet<String>,
    topics: BTreeMap<String, Told>,
}

/// The last route that a client got for a topic of a link.
#[derive(Debug)]
struct Told {
    instance: Name,
    is_readable: bool,
    is_writable: bool,
    handover: Option<Handover>,
}

impl Client {
    pub(crate) fn new(address: SocketAddr) -> Self {
        Self {
            address,
            language: None,
            must_rebalance: false,
            stays: false,
            groups: BTreeSet::new(),
            topics: BTreeMap::new(),
        }
    }

    fn follower(&self) -> Follower {
        let language = match self.language {
            Some(Language::Java) => "JAVA",
            Some(Language::Cpp) => "CPP",
            _ => "OTHER",
        };
        let ip = self.address.ip().to_canonical();
        Follower { ip, language: language.to_owned(), groups: self.groups.clone(), stays: self.stays }
    }

    /// True if its producers ask for the route at each send while it has no writable queue.
    fn asks_again(&self) -> bool {
        matches!(self.language, Some(Language::Java | Language::Cpp))
    }

    /// True if its consumers must not get a queue without an address: those of C++ 1.x then deadlock, because they
    /// update their routes while they rebalance.
    fn needs_real_queues(&self) -> bool {
        self.language == Some(Language::Cpp)
    }

    fn note(&mut self, topic: &str, part: &Part, handover: Option<Handover>) {
        let (is_readable, is_writable) = (part.queues != Queues::None, part.is_writable());
        let known = self.topics.get(topic);
        self.must_rebalance |=
            known.is_some_and(|told| (&told.instance, told.is_readable) != (&part.instance, is_readable));
        if known.is_some() || self.topics.len() < MAXIMUM_TOPICS {
            let told = Told { instance: part.instance.clone(), is_readable, is_writable, handover };
            self.topics.insert(topic.to_owned(), told);
        }
    }
}

pub(crate) struct Router<I> {
    pub(crate) instances: I,
    /// The instance whose name servers are replaced.
    pub(crate) source: Name,
    pub(crate) roster: Roster,
}

impl<I: Instances> Router<I> {
    pub(crate) fn new(instances: I, source: Name) -> Self {
        Self { instances, source, roster: Roster::default() }
    }

    pub(crate) async fn answer(&self, client: &mut Client, topic: &str) -> Answer {
        let is_name = |group: &&str| group.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"%|_-".contains(&byte));
        if client.groups.len() < MAXIMUM_GROUPS {
            client.groups.extend(topic.strip_prefix(RETRY_PREFIX).filter(is_name).map(str::to_owned));
        }
        let answer = self.route(client, topic).await;
        self.roster.put(client.address, client.follower());
        answer
    }

    async fn route(&self, client: &mut Client, topic: &str) -> Answer {
        let until = Instant::now() + HOLD;
        loop {
            match self.attempt(client, topic, Instant::now() + PAUSE <= until).await {
                Ok(Some(parts)) => return Answer::Route(body::write(&self.source, &parts)),
                Ok(None) => sleep(PAUSE).await,
                Err(answer) => return answer,
            }
        }
    }

    /// Returns `None` to be called again, but only if `may_wait`.
    async fn attempt(&self, client: &mut Client, topic: &str, may_wait: bool) -> Result<Option<Vec<Part>>, Answer> {
        let view = self.instances.view();
        let has_moved = client.topics.get(topic).is_some_and(|told| told.instance != self.source);
        match place(&view, &self.source, topic) {
            Placement::Hidden => return Err(Answer::Missing),
            Placement::Source if has_moved => return Err(Answer::Refused(Refusal::Unlinked)),
            Placement::Unsynced(group) if !client.stays => {
                client.stays = true;
                tracing::warn!(
                    client = %client.address, group,
                    "a client does not follow switchovers, because no link syncs the offsets of its consumer group"
                );
            }
            Placement::Linked(link) if !client.stays => {
                return Ok(self.linked(client, (&view, link), topic, may_wait).await?.map(|part| vec![part]));
            }
            Placement::Retries(instances) if !client.stays => return self.retries(instances, topic).await.map(Some),
            _ => {}
        }
        Ok(Some(vec![self.part(&self.source, topic).await?]))
    }

    async fn linked(
        &self,
        client: &mut Client,
        (view, link): (&State, &Link),
        topic: &str,
        may_wait: bool,
    ) -> Result<Option<Part>, Answer> {
        if !self.instances.is_current() && !self.is_confirmed(link, topic).await {
            return Err(Answer::Refused(Refusal::Outdated));
        }
        let (phase, asks_again, told) = (phase(link), client.asks_again(), client.topics.get_mut(topic));
        match phase {
            Phase::Passing if may_wait => return Ok(None),
            // A client that got closed queues would keep them until its next request, long after the switchover.
            Phase::Passing if told.is_some() => return Err(Answer::Refused(Refusal::Switching)),
            _ => {}
        }
        let (mut handover, mut sends_to) = (None, None);
        // After a failover, the last messages at the lost instance are not copied.
        if let Some(told) = told.filter(|_| asks_again && !link.undecided && phase != Phase::Pausing) {
            if let Some(begun) = &mut told.handover {
                if begun.is_done(&self.instances, view, link, topic).await {
                    told.handover = None;
                } else if may_wait {
                    return Ok(None);
                }
            }
            sends_to = Some(told.instance.clone()).filter(|_| told.is_writable);
            handover = Some(&mut told.handover);
        }
        let mut part = self.at_primary(link, topic).await?;
        let left = sends_to.filter(|instance| *instance != part.instance);
        if left.is_none() && phase == Phase::Opening && !part.is_writable() && may_wait {
            return Ok(None);
        }
        let handover = handover.and_then(Option::take).or_else(|| left.map(Handover::begin));
        part.queues = match phase {
            Phase::Pausing if client.needs_real_queues() => Queues::Readable,
            Phase::Pausing => Queues::None,
            _ if handover.is_some() => Queues::Readable,
            _ => Queues::All,
        };
        client.note(topic, &part, handover);
        Ok(Some(part))
    }

    /// Without a majority, the standby shows whether the state is still right: every operation opens it.
    async fn is_confirmed(&self, link: &Link, topic: &str) -> bool {
        link.operation.is_none()
            && match self.part(link.standby(), topic).await {
                Ok(part) => !part.is_writable(),
                Err(answer) => answer == Answer::Missing,
            }
    }

    /// A topic that is not copied yet exists at one instance only.
    async fn at_primary(&self, link: &Link, topic: &str) -> Result<Part, Answer> {
        match self.part(&link.primary, topic).await {
            Err(Answer::Missing) if link.primary != self.source => self.part(&self.source, topic).await,
            Err(Answer::Refused(Refusal::Away)) => Err(Answer::Refused(Refusal::PrimaryAway)),
            found => found,
        }
    }

    async fn retries(&self, instances: BTreeSet<&Name>, topic: &str) -> Result<Vec<Part>, Answer> {
        let found = join_all(instances.into_iter().map(|instance| self.part(instance, topic))).await;
        let parts: Vec<Part> = found.iter().flatten().cloned().collect();
        match found.into_iter().find_map(Result::err) {
            Some(answer) if parts.is_empty() => Err(answer),
            _ => Ok(parts),
        }
    }

    async fn part(&self, instance: &Name, topic: &str) -> Result<Part, Answer> {
        match self.instances.route(instance, topic).await {
            Ok(route) if route.is_proxied && *instance != self.source => Err(Answer::Refused(Refusal::Proxied)),
            Ok(route) => Ok(Part { instance: instance.clone(), route, queues: Queues::All }),
            Err(Failure::TopicMissing) => Err(Answer::Missing),
            Err(Failure::Unavailable) => Err(Answer::Refused(Refusal::Away)),
        }
    }
}
