//! Decides which route a client gets for a topic.

pub(crate) mod consumers;
mod uncopied;

use std::time::Duration;

use bytes::Bytes;
use causeway_core::link::Link;
use causeway_core::name::Name;
use causeway_core::operation::OperationKind;
use causeway_core::state::State;
use causeway_replication::clock;
use tokio::time::{Instant, sleep, timeout};

use self::consumers::STANDBY_TIMEOUT;
use crate::body::{Body, Part, Queues};
use crate::client::{Client, Peer, Told};
use crate::instances::{Failure, Instances};
use crate::placement::{Phase, Placement, RETRY_PREFIX, phase, place};
use crate::relocation::{Relocation, Stage};
use crate::roster::Roster;

/// Time after a step of an operation in which a name server may not show all masters open yet.
const SETTLING_MILLISECONDS: u64 = 30_000;

/// The same once the operation has seen all routes open. After it, a closed master is one that an operator drains.
const LATE_ROUTE_MILLISECONDS: u64 = 3_000;

/// Maximum time for which a client keeps its old route while the kind of its consumers is unknown.
const UNKNOWN_TIMEOUT: Duration = Duration::from_secs(20);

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

/// One attempt at the route of a link's topic.
#[derive(Clone, Copy)]
struct Request<'a> {
    view: &'a State,
    link: &'a Link,
    topic: &'a str,
    /// Time until which the answer may be put off.
    until: Instant,
}

impl Request<'_> {
    fn may_wait(&self) -> bool {
        Instant::now() + PAUSE <= self.until
    }

    /// True if an operation has opened or closed only some masters. Producers would shard their keys over fewer queues.
    fn is_half_open(&self, part: &Part, told: &Told) -> bool {
        let link = self.link;
        let is_switching = link.operation.as_ref().is_some_and(|operation| operation.kind == OperationKind::Switchover);
        let is_opening = phase(link) == Phase::Opening || link.unopened().is_some();
        let limit = if is_opening { SETTLING_MILLISECONDS } else { LATE_ROUTE_MILLISECONDS };
        let is_recent = link.copies_both_ways() && clock::now().0.abs_diff(link.changed_at.0) < limit;
        let is_closed = part.route.brokers.iter().any(|entry| !entry.permission.is_writable());
        is_closed && (is_switching || is_recent && told.sends_to.as_ref() != Some(&part.instance))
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

    pub(crate) async fn answer(&self, client: &mut Client, peer: &mut impl Peer, topic: &str) -> Answer {
        let is_name = |group: &&str| group.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"%|_-".contains(&byte));
        if client.groups.len() < MAXIMUM_GROUPS {
            client.groups.extend(topic.strip_prefix(RETRY_PREFIX).filter(is_name).map(str::to_owned));
        }
        let answer = self.route(client, peer, topic).await;
        if matches!(answer, Answer::Route(_)) {
            client.routed_at = Some(Instant::now());
        }
        self.roster.put(client);
        answer
    }

    async fn route(&self, client: &mut Client, peer: &mut impl Peer, topic: &str) -> Answer {
        let until = Instant::now() + HOLD;
        loop {
            match self.attempt(client, peer, topic, until).await {
                Ok(Some(body)) => return Answer::Route(body.write(&self.source)),
                Ok(None) => sleep(PAUSE).await,
                Err(answer) => return answer,
            }
        }
    }

    /// Returns `None` to be called again, but only before `until`.
    async fn attempt(
        &self,
        client: &mut Client,
        peer: &mut impl Peer,
        topic: &str,
        until: Instant,
    ) -> Result<Option<Body>, Answer> {
        let view = self.instances.view();
        let has_moved = client
            .topics
            .get(topic)
            .is_some_and(|told| told.reads.iter().chain(&told.sends_to).any(|at| *at != self.source));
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
                let mut told = client.topics.remove(topic).unwrap_or_default();
                let (reads, is_paused) = (told.reads.clone(), told.is_paused);
                let body = self.linked(client, peer, &mut told, Request { view: &view, link, topic, until }).await;
                client.must_rebalance |= reads.is_some() && (reads != told.reads || is_paused != told.is_paused);
                if told.reads.is_some() && client.topics.len() < MAXIMUM_TOPICS {
                    client.topics.insert(topic.to_owned(), told);
                }
                return body;
            }
            Placement::Retries(links) if !client.stays => return self.retries(client, &links, topic).await.map(Some),
            // The offsets of a listener hold at each instance by themselves.
            Placement::DeadLetters(links) => return self.dead_letters(&links, topic).await.map(Some),
            Placement::System(links) if !client.stays => {
                return Ok(Some(Body::of(vec![self.of_brokers(&links, topic).await?])));
            }
            Placement::Replies(links) if !client.stays => {
                return Ok(Some(Body::of(vec![self.replies(&links, topic).await?])));
            }
            _ => {}
        }
        Ok(Some(Body::of(vec![self.part(&self.source, topic).await?])))
    }

    async fn linked(
        &self,
        client: &Client,
        peer: &mut impl Peer,
        told: &mut Told,
        request: Request<'_>,
    ) -> Result<Option<Body>, Answer> {
        let (Request { view, link, topic, .. }, phase) = (request, phase(request.link));
        if !self.instances.is_current() && !self.is_confirmed(link, topic).await {
            return Err(Answer::Refused(Refusal::Outdated));
        }
        match phase {
            Phase::Passing if request.may_wait() => return Ok(None),
            // A client that got closed queues would keep them until its next request, long after the switchover.
            Phase::Passing if told.reads.is_some() => return Err(Answer::Refused(Refusal::Switching)),
            _ => {}
        }
        if !self.examine(client, peer, told, request).await {
            // Leaves time for the questions of another attempt.
            if Instant::now() + HOLD / 2 < request.until {
                return Ok(None);
            }
            let waited = told.unknown_since.get_or_insert_with(Instant::now).elapsed();
            if told.reads.is_some() && !told.is_paused && phase != Phase::Pausing && waited < UNKNOWN_TIMEOUT {
                return Err(Answer::Refused(Refusal::Switching));
            }
        }
        if let Some(body) = self.relocate(client, peer, told, request).await {
            return Ok(Some(body));
        }
        // After a failover, the last messages at the lost instance are not copied.
        let keeps_order = client.asks_again() && !link.undecided && phase != Phase::Pausing;
        if let Some(begun) = &mut told.handover {
            if !keeps_order || begun.is_done(&self.instances, view, link, topic).await {
                told.handover = None;
            } else if request.may_wait() {
                return Ok(None);
            }
        }
        if told.relocation.as_ref().is_some_and(Relocation::awaits_heartbeat) && request.may_wait() {
            return Ok(None);
        }
        self.compose(client, told, request, keeps_order).await
    }

    /// The queues of the primary, and the brokers of the standby.
    async fn compose(
        &self,
        client: &Client,
        told: &mut Told,
        request: Request<'_>,
        keeps_order: bool,
    ) -> Result<Option<Body>, Answer> {
        let (Request { link, topic, .. }, phase) = (request, phase(request.link));
        let (part, old) = tokio::join!(self.at_primary(link, topic), self.at_standby(link, topic));
        let mut part = part?;
        let is_half_open = request.is_half_open(&part, told);
        let is_leaving = keeps_order && told.sends_to.as_ref().is_some_and(|instance| *instance != part.instance);
        if !is_leaving && phase == Phase::Opening && (is_half_open || !part.is_writable()) && request.may_wait() {
            return Ok(None);
        }
        let stays = part.instance == link.primary && Self::stays_at_standby(client, told, request, old.is_none())?;
        if keeps_order {
            told.hand_over(&part.instance);
        }
        told.is_paused = phase == Phase::Pausing && !client.needs_real_queues() && !told.keeps_offsets;
        let may_send = phase != Phase::Pausing && told.handover.is_none() && !is_half_open;
        part.queues = match (!told.is_paused && !stays, may_send) {
            (true, true) => Queues::All,
            (true, false) => Queues::Readable,
            (false, true) => Queues::Writable,
            (false, false) => Queues::None,
        };
        told.sends_to = part.is_writable().then(|| part.instance.clone());
        told.reads = Some(if stays { link.standby() } else { &part.instance }.clone());
        told.unknown_since = None;
        told.relocation.iter_mut().for_each(|moving| moving.stage = Stage::Committing);
        // Clients keep the addresses and the heartbeats of the brokers in their routes. Open transactions need that,
        // and consumers that pop or assign their queues.
        let old = old.filter(|old| old.instance != part.instance).map(|old| match stays {
            true => Part { queues: Queues::Readable, ..old },
            false => Part { queues: Queues::None, ..self.answering(&old) },
        });
        told.has_read |= !told.is_paused;
        // A Java consumer that starts now would assign the placeholder, and never get a message.
        let has_placeholder = told.has_read || !client.is_java() || !client.groups.is_empty();
        Ok(Some(Body { has_placeholder, ..Body::of([part].into_iter().chain(old).collect()) }))
    }

    /// Without a majority, the standby shows whether the state is still right: every operation opens it.
    async fn is_confirmed(&self, link: &Link, topic: &str) -> bool {
        let is_vouched = self.instances.serves_alone();
        // A failover lasts until the lost instance is back.
        if link.operation.is_some() && !(is_vouched && phase(link) == Phase::Serving) {
            return false;
        }
        match timeout(if is_vouched { STANDBY_TIMEOUT } else { HOLD }, self.part(link.standby(), topic)).await {
            Ok(Ok(part)) => !part.is_writable(),
            Ok(Err(Answer::Missing)) => true,
            _ => is_vouched,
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

    async fn part(&self, instance: &Name, topic: &str) -> Result<Part, Answer> {
        match self.instances.route(instance, topic).await {
            Ok(route) if route.is_proxied && *instance != self.source => Err(Answer::Refused(Refusal::Proxied)),
            Ok(route) => Ok(Part { instance: instance.clone(), route, queues: Queues::All }),
            Err(Failure::TopicMissing) => Err(Answer::Missing),
            // No link copies a static topic, so it stays at the source.
            Err(Failure::Static(body)) if *instance == self.source => Err(Answer::Route(body)),
            Err(Failure::Static(_)) => Err(Answer::Missing),
            Err(Failure::Unavailable) => Err(Answer::Refused(Refusal::Away)),
        }
    }
}
