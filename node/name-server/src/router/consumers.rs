//! Decides where the consumers of a client read while producers use the other instance.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use causeway_core::link::{GroupTopic, Link};
use causeway_core::name::Name;
use causeway_core::stream::DesiredState;
use causeway_core::topic::QueueId;
use futures::StreamExt as _;
use futures::future::join_all;
use tokio::time::{Instant, sleep, timeout};

use super::uncopied::any_of;
use super::{Answer, HOLD, Refusal, Request, Router};
use crate::body::{Body, Part, Queues};
use crate::client::{Assignment, Client, Peer, Told};
use crate::instances::Instances;
use crate::placement::{Phase, phase};
use crate::relocation::{Position, Relocation, Stage, WAIT};

/// Timeout for a route of the standby, which may have fallen silent since the last probe.
pub(super) const STANDBY_TIMEOUT: Duration = Duration::from_millis(800);

/// Time for which a consumer with its own offsets waits for its instance, for example during a restart.
pub(crate) const BROADCAST_PATIENCE: Duration = Duration::from_secs(120);

/// Time in which the commits of a consumer reach its brokers, and its heartbeat ends.
const COMMITTED: Duration = Duration::from_millis(500);

/// Timeout for all questions to a client about one topic.
const QUESTION_TIMEOUT: Duration = Duration::from_secs(1);

/// Number of offsets that are translated concurrently.
const CONCURRENCY: usize = 64;

type QueuesByGroup = BTreeMap<String, BTreeSet<QueueId>>;

/// True if the standby gets a copy of every message that is sent to the topic.
fn gets_all_copies(link: &Link, topic: &str) -> bool {
    link.copies_both_ways() && !link.undecided && link.options_for(topic, &link.primary).rules.select_everything()
}

impl<I: Instances> Router<I> {
    /// Finds out whether the consumers of a Java client stay behind. False if that is not known yet.
    pub(super) async fn examine(
        &self,
        client: &Client,
        peer: &mut impl Peer,
        told: &mut Told,
        request @ Request { link, topic, .. }: Request<'_>,
    ) -> bool {
        let is_pausing = phase(link) == Phase::Pausing;
        let left = if is_pausing { &link.primary } else { link.standby() };
        let can_stay = is_pausing || gets_all_copies(link, topic);
        told.relocation.take_if(|moving| is_pausing || !can_stay || moving.from != *left);
        let is_decided = told.keeps_offsets || told.relocation.is_some() || is_pausing && told.is_paused;
        if !client.is_java() || !can_stay || is_decided || told.reads.as_ref().is_some_and(|reads| reads != left) {
            return true;
        }
        let Some(keeps_offsets) = self.keeps_offsets_at(left, client, peer, told, request).await else { return false };
        if keeps_offsets {
            (told.keeps_offsets, told.reads) = (true, Some(left.clone()));
            return true;
        }
        // A fence would refuse the sends of a client that also produces.
        let is_open = link.desired == DesiredState::Running && !link.fences.contains_key(left);
        if is_open && !is_pausing && !told.is_paused && told.reads.is_some() {
            let Some(queues) = self.held_at_standby(client, peer, link, topic).await else { return false };
            // A member without queues waits too, or it would take all of them at brokers that know only it.
            let place = |group: &String| GroupTopic { group: group.clone(), topic: topic.to_owned() };
            let consumes =
                !queues.is_empty() || client.groups.iter().any(|group| link.homes.contains_key(&place(group)));
            let (link, from, began) = (link.spec.name.clone(), left.clone(), Instant::now());
            told.relocation = consumes.then_some(Relocation { stage: Stage::Waiting, began, link, from, queues });
        }
        true
    }

    /// True if a client broadcasts or assigns queues at the instance that producers have left; `None` if unknown.
    async fn keeps_offsets_at(
        &self,
        left: &Name,
        client: &Client,
        peer: &mut impl Peer,
        told: &Told,
        Request { link, topic, .. }: Request<'_>,
    ) -> Option<bool> {
        let survey = self.instances.survey(left);
        if !survey.borrow().is_complete {
            return None;
        }
        let is_reader = |(group, topics): (&String, &BTreeSet<String>)| {
            (topics.contains(topic) && !client.groups.contains(group)).then(|| group.clone())
        };
        let groups = survey.borrow().broadcasts.iter().filter_map(is_reader).collect();
        let held = held(peer, &groups, topic).await?;
        // Offsets of both instances are left from a failover, and do not show where it reads.
        let is_there = |queue: &QueueId| self.real(link, left, queue).is_some();
        let broadcasts = !held.is_empty() && (told.reads.is_some() || held.values().flatten().all(is_there));
        let assigning = survey.borrow().assigning.clone();
        let assigned = assigned(peer, &assigning, topic).await?;
        let assigns_there = |(group, queues): (&String, &BTreeSet<QueueId>)| {
            let home = link.homes.get(&GroupTopic { group: group.clone(), topic: topic.to_owned() });
            // It is starting, or only discovers queues. Its saved offsets are those of the instance that it has read.
            let has_read_there =
                told.reads.is_some() || home.map_or(phase(link) == Phase::Pausing, |home| home == left);
            if queues.is_empty() { has_read_there && client.groups.is_empty() } else { queues.iter().all(is_there) }
        };
        Some(broadcasts || assigned.iter().any(assigns_there))
    }

    async fn held_at_standby(
        &self,
        client: &Client,
        peer: &mut impl Peer,
        link: &Link,
        topic: &str,
    ) -> Option<QueuesByGroup> {
        let mut held = held(peer, &client.groups, topic).await?;
        held.retain(|_, queues| {
            *queues = queues.iter().filter_map(|queue| self.real(link, link.standby(), queue)).collect();
            !queues.is_empty()
        });
        Some(held)
    }

    /// A client's queue with the real name of its broker; `None` if it is at the other instance.
    fn real(&self, link: &Link, instance: &Name, queue: &QueueId) -> Option<QueueId> {
        let broker = match queue.broker.strip_prefix(&format!("{}.", link.spec.target)) {
            Some(broker) if *instance != self.source => broker,
            None if *instance == self.source => &queue.broker,
            _ => return None,
        };
        Some(QueueId { broker: broker.to_owned(), queue: queue.queue })
    }

    /// The route of a consumer that waits for its move or begins it.
    pub(super) async fn relocate(
        &self,
        client: &Client,
        peer: &mut impl Peer,
        told: &mut Told,
        Request { link, topic, .. }: Request<'_>,
    ) -> Option<Body> {
        let moving = told.relocation.as_mut().filter(|moving| moving.stage == Stage::Waiting)?;
        let old = self.at_standby(link, topic).await;
        let Some(old) = old.filter(|old| self.answering(old).route.brokers.len() == old.route.brokers.len()) else {
            told.relocation = None;
            return None;
        };
        if moving.began.elapsed() < WAIT {
            // The new brokers know only some consumers yet, so a rebalance must not ask them. They get heartbeats
            // because the route of the retries names them.
            let queues =
                if told.sends_to.as_ref() == Some(&old.instance) { Queues::Reopened } else { Queues::Readable };
            return Some(Body::of(vec![Part { queues, ..old }]));
        }
        if let Some(queues) = self.held_at_standby(client, peer, link, topic).await {
            moving.queues = queues;
        }
        moving.stage = Stage::Dropping(Instant::now());
        told.is_paused = true;
        told.hand_over(&link.primary);
        Some(Body { has_brokers: false, ..Body::of(Vec::new()) })
    }

    /// True if a consumer goes on at the standby, because its offsets are its own and hold only there.
    pub(super) fn stays_at_standby(
        client: &Client,
        told: &mut Told,
        Request { link, topic, .. }: Request<'_>,
        is_away: bool,
    ) -> Result<bool, Answer> {
        if !told.keeps_offsets || told.reads.as_ref() != Some(link.standby()) {
            return Ok(false);
        }
        told.away_since = is_away.then(|| told.away_since.unwrap_or_else(Instant::now));
        match told.away_since {
            _ if !gets_all_copies(link, topic) => {}
            None => return Ok(true),
            Some(since) if since.elapsed() < BROADCAST_PATIENCE => return Err(Answer::Refused(Refusal::Away)),
            Some(_) => {}
        }
        told.away_since = None;
        tracing::warn!(
            client = %client.address, topic, "a consumer with its own offsets moves: it skips or repeats messages"
        );
        Ok(false)
    }

    /// The route of a group's retries: at each primary, and for reading at the instances that it has left.
    pub(super) async fn retries(&self, client: &mut Client, links: &[&Link], topic: &str) -> Result<Body, Answer> {
        // After a failover, the new primary may have delivered the same retries.
        let ((found, left), ()) = tokio::join!(
            self.at_primaries_and_standbys(links, |link| !link.undecided, topic),
            self.finish_moves(client)
        );
        let mut parts = any_of(found)?;
        parts.extend(left.into_iter().map(|old| Part { queues: Queues::Readable, ..old }));
        let mut moves = client.topics.values().filter_map(|told| told.relocation.as_ref());
        Ok(Body { has_brokers: !moves.any(Relocation::is_imminent), ..Body::of(parts) })
    }

    /// The routes at the primaries of links, and at the answering masters of the instances that some of them have left.
    pub(super) async fn at_primaries_and_standbys(
        &self,
        links: &[&Link],
        wants_standby: impl Fn(&Link) -> bool,
        topic: &str,
    ) -> (Vec<Result<Part, Answer>>, Vec<Part>) {
        let primaries: BTreeSet<&Name> = links.iter().map(|link| &link.primary).collect();
        let left = links.iter().filter(|link| link.copies_both_ways() && wants_standby(link));
        let mut left: BTreeMap<&Name, &Link> = left.map(|link| (link.standby(), *link)).collect();
        left.retain(|instance, _| !primaries.contains(instance));
        let (found, left) = tokio::join!(
            join_all(primaries.iter().map(|instance| self.part(instance, topic))),
            join_all(left.values().map(|link| self.at_standby(link, topic))),
        );
        (found, left.iter().flatten().map(|old| self.answering(old)).collect())
    }

    /// Translates the offsets of the queues that a client has just dropped.
    async fn finish_moves(&self, client: &mut Client) {
        let dropped = client.topics.iter_mut().filter_map(|(topic, told)| {
            Some((topic, told.relocation.take_if(|moving| moving.stage == Stage::Committing)?))
        });
        let dropped: Vec<_> = dropped.collect();
        let mut positions = Vec::new();
        for (topic, Relocation { link, from, queues, .. }) in &dropped {
            for (group, queues) in queues {
                positions.extend(queues.iter().map(|queue| Position { link, from, topic, group, queue }));
            }
        }
        if positions.is_empty() {
            return;
        }
        sleep(COMMITTED).await;
        let results = futures::stream::iter(positions).map(|position| self.instances.translate(position));
        let results = timeout(HOLD, results.buffer_unordered(CONCURRENCY).collect::<Vec<_>>()).await;
        if !results.is_ok_and(|results| results.iter().all(Result::is_ok)) {
            tracing::warn!(client = %client.address, "a consumer moves before its offsets: it repeats messages");
        }
        client.must_rebalance = true;
    }

    /// The route at the standby of a switched link, if any of its brokers answers.
    pub(super) async fn at_standby(&self, link: &Link, topic: &str) -> Option<Part> {
        if !link.copies_both_ways() || self.instances.survey(link.standby()).borrow().answering.is_empty() {
            return None;
        }
        let part = timeout(STANDBY_TIMEOUT, self.part(link.standby(), topic)).await.ok()?.ok()?;
        Some(part).filter(|part| !self.answering(part).route.brokers.is_empty())
    }

    /// The masters of a route that answer. Clients wait for each address in turn.
    pub(super) fn answering(&self, part: &Part) -> Part {
        let (mut part, survey) = (part.clone(), self.instances.survey(&part.instance));
        Arc::make_mut(&mut part.route).brokers.retain_mut(|entry| {
            entry.broker.slaves.clear();
            entry.broker.master.is_some() && survey.borrow().answering.contains(&entry.broker.name)
        });
        part
    }
}

/// Queues of a topic in which a client has offsets; `None` if it does not answer. Consumers that pop have none.
async fn held(peer: &mut impl Peer, groups: &BTreeSet<String>, topic: &str) -> Option<QueuesByGroup> {
    let questions = async {
        let mut held = QueuesByGroup::new();
        for group in groups {
            let queues = peer.queues(group, topic).await?;
            held.extend((!queues.is_empty()).then(|| (group.clone(), queues)));
        }
        Some(held)
    };
    timeout(QUESTION_TIMEOUT, questions).await.ok()?
}

/// The same for those groups of a client that assign their queues.
async fn assigned(peer: &mut impl Peer, groups: &BTreeSet<String>, topic: &str) -> Option<QueuesByGroup> {
    let questions = async {
        let mut assigned = QueuesByGroup::new();
        for group in groups {
            if let Assignment::Queues(queues) = peer.assignment(group, topic).await? {
                assigned.insert(group.clone(), queues);
            }
        }
        Some(assigned)
    };
    timeout(QUESTION_TIMEOUT, questions).await.ok()?
}
