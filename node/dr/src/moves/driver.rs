//! Drives switchovers and failovers of links, step by step.
//!
//! A single node drives an operation: the owner of the first partition that is copied to the instance which producers
//! move to. All actions are idempotent, so a node that takes over repeats the current step, and a late action of a
//! finished step changes nothing. The steps are in `causeway_core::operation`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use causeway_core::command::Command;
use causeway_core::ids::{LinkId, NodeId, Timestamp};
use causeway_core::link::Link;
use causeway_core::name::Name;
use causeway_core::operation::{MAXIMUM_WAIT_TEXT, OperationCommand, OperationKind, OperationStep};
use causeway_core::state::State;
use causeway_core::stream::Stream;
use causeway_replication::lease::Lease;
use causeway_runtime::connections::ClientPool;
use causeway_runtime::proposer::Proposer;
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use tokio::sync::watch;
use tokio::time::{Instant, MissedTickBehavior, interval, timeout};

use crate::links::client_with_masters;
use crate::links::content;
use crate::links::fence::Fence;
use crate::links::liveness::{REQUEST_TIMEOUT, if_gone};
use crate::links::scope::topics_at;
use crate::moves::deliver::Delivery;
use crate::moves::draining::{Arrivals, drain, parts};
use crate::moves::opening::{Changed, Shortfall, unusable};
use crate::observe::proof::prove;
use crate::text::named;

/// Time between two checks.
const INTERVAL: Duration = Duration::from_secs(1);

/// Timeout of one attempt at a link's step.
const STEP_TIMEOUT: Duration = Duration::from_secs(60);

/// Added for each topic. An attempt reads all routes and ends, and would never finish for a large link in a far region.
const TOPIC_TIMEOUT: Duration = Duration::from_millis(30);

/// Time after the expiry of routes from which a wait for the last copies needs an explanation.
const OVERDUE: Duration = Duration::from_secs(15);

/// Time for which opening is tried before an abort or a deadline ends it.
const OPENING_GRACE: Duration = Duration::from_secs(10);

/// Dependencies of [`conduct`].
pub struct SwitchoverDriver<P> {
    /// Commits steps.
    pub proposer: P,
    /// This node.
    pub me: NodeId,
    pub lease: Lease,
    pub instances: Arc<ClientPool>,
}

/// State of a link's operation, kept between attempts.
#[derive(Debug, Default)]
struct OperationState {
    arrivals: Option<Arrivals>,
    giving: Option<Delivery>,
    /// Start of the operation whose new primary this node has seen wholly open.
    opened: Option<Timestamp>,
    /// Start of the step, and the time of this node's first attempt at it.
    first_attempt: Option<(Timestamp, Instant)>,
    proof: Option<LastProof>,
}

/// Result of the last look at the standby during an overdue wait.
#[derive(Debug)]
struct LastProof {
    at: Instant,
    obstacle: Option<String>,
}

/// Drives operations until the node stops. An unreachable instance delays its own links only.
pub async fn conduct<P: Proposer + Sync>(driver: SwitchoverDriver<P>) {
    tokio::join!(drive(&driver), driver.keep_opening());
}

async fn drive<P: Proposer + Sync>(driver: &SwitchoverDriver<P>) {
    let mut memories: BTreeMap<LinkId, OperationState> = BTreeMap::new();
    let (mut busy, mut steps) = (BTreeSet::new(), FuturesUnordered::new());
    let mut ticks = interval(INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            biased;
            Some((link, memory)) = steps.next() => {
                let link: Link = link;
                busy.remove(&link.id);
                memories.insert(link.id, memory);
                // Nobody can send between two steps, so the next one begins at once.
                if is_step_over(&driver.proposer.view(), &link) {
                    ticks.reset_immediately();
                }
            }
            _ = ticks.tick() => {
                let view = driver.proposer.view();
                memories.retain(|id, _| view.link_by_id(*id).is_some_and(|link| link.operation.is_some()));
                let is_mine = |link: &&Link| {
                    link.operation.is_some() && conducts(&view, link, driver.me) && !busy.contains(&link.id)
                };
                let mine: Vec<Link> = view.links.values().filter(is_mine).cloned().collect();
                for link in mine.into_iter().filter(|_| driver.lease.is_valid_now()) {
                    busy.insert(link.id);
                    let (memory, view) = (memories.remove(&link.id), Arc::clone(&view));
                    let memory = memory.unwrap_or_default();
                    steps.push(async move {
                        let memory = driver.go_on(&view, &link, memory).await;
                        (link, memory)
                    });
                }
            }
        }
    }
}

/// Current step of a link's operation, and its start.
fn step_of(link: &Link) -> Option<(OperationStep, Timestamp)> {
    link.operation.as_ref().map(|operation| (operation.step, operation.since))
}

fn is_step_over(view: &State, link: &Link) -> bool {
    view.link_by_id(link.id).and_then(step_of) != step_of(link)
}

/// Gives up a check when its step is over, so that an abort or a failover need not wait for it. Not for changes of
/// topics or users: a broker could execute an abandoned one after those of the next step.
pub(super) async fn within_step<T>(
    mut view: watch::Receiver<Arc<State>>,
    link: &Link,
    check: impl Future<Output = T>,
) -> Result<T, String> {
    tokio::select! {
        biased;
        _ = view.wait_for(|view| is_step_over(view, link)) => Err("another node goes on with it".to_owned()),
        checked = check => Ok(checked),
    }
}

/// True if a node drives a link's operation. All do while no partition has an owner.
fn conducts(view: &State, link: &Link, node: NodeId) -> bool {
    (link.operation.is_some() || link.unopened().is_some())
        && conductor(view, link).is_none_or(|conductor| conductor == node)
}

fn conductor(view: &State, link: &Link) -> Option<NodeId> {
    let to = link.operation.as_ref().map_or(&link.primary, |operation| &operation.to);
    let streams: Vec<&Stream> = view.streams_of_link(&link.spec.name).collect();
    let towards = |stream: &&&Stream| stream.spec.target.instance == *to;
    let owner = |stream: &&Stream| view.partitions_of(stream.id).find_map(|(_, partition)| partition.owner);
    streams.iter().filter(towards).find_map(owner).or_else(|| streams.iter().find_map(owner))
}

impl<P: Proposer + Sync> SwitchoverDriver<P> {
    /// Attempts the current step. Reports when it is done, or when the reason for waiting changes.
    async fn go_on(&self, view: &State, link: &Link, mut memory: OperationState) -> OperationState {
        let Some(operation) = &link.operation else { return memory };
        let from = link.other_instance(&operation.to);
        memory.first_attempt.take_if(|(step, _)| *step != operation.since);
        let (_, first_attempt) = *memory.first_attempt.get_or_insert((operation.since, Instant::now()));
        let mut unopened = None;
        let step = async {
            match operation.step {
                OperationStep::Closing if operation.kind == OperationKind::Switchover => {
                    // Time may have passed since the plan, as for a later stage of a site.
                    parts(view, link, from)?;
                    self.expect_proven(view, link, &operation.to).await?;
                    self.close(view, link, from).await
                }
                OperationStep::Closing => {
                    let opened = self.open_returned(view, link, operation, &mut memory.opened);
                    let (opened, closed) = tokio::join!(opened, self.close(view, link, from));
                    opened.and(closed)
                }
                OperationStep::Opening => {
                    let opened = self.open_primary(view, link).await;
                    memory.opened = opened.is_ok().then_some(operation.began);
                    if let Err(Shortfall { rest, suits_failover }) = opened {
                        let goes_on = suits_failover && operation.kind == OperationKind::Failover;
                        // Completing the step would forget the fence at a broker that is away.
                        if !goes_on || link.fences.contains_key(&operation.to) {
                            let why = rest.why.clone();
                            unopened = Some((rest, goes_on));
                            return Err(why);
                        }
                    }
                    if operation.kind == OperationKind::Switchover {
                        let copied = crate::links::bus_topics::wait_for_last_events(
                            &self.instances,
                            self.proposer.watch(),
                            link,
                        );
                        within_step(self.proposer.watch(), link, copied).await?;
                    }
                    Ok(())
                }
                OperationStep::Fencing => {
                    self.close(view, link, from).await?;
                    self.raise_fence(view, link, from).await
                }
                OperationStep::Draining => {
                    // Repeated, because a broker that was offline has to be closed as well.
                    self.close(view, link, from).await?;
                    self.raise_fence(view, link, from).await?;
                    let drained = drain(&self.instances, view, link, operation, from, &mut memory.arrivals);
                    if let Err(why) = within_step(self.proposer.watch(), link, drained).await? {
                        let is_overdue =
                            first_attempt.elapsed().saturating_sub(OVERDUE).as_secs() > operation.route_seconds.into();
                        if !is_overdue {
                            return Err(why);
                        }
                        let explained = self.with_obstacle(view, link, &operation.to, why, &mut memory.proof);
                        return Err(within_step(self.proposer.watch(), link, explained).await?);
                    }
                    // The next step cannot be aborted.
                    self.expect_proven(view, link, &operation.to).await
                }
                OperationStep::Delivering => {
                    // Turns away producers that stayed at the lost instance as soon as it is back.
                    let closing = async {
                        let _repeated_by_next_step = self.close(view, link, from).await;
                        std::future::pending().await
                    };
                    tokio::select! {
                        biased;
                        given = self.give(view, (link, operation), &mut memory.giving) => given,
                        never = closing => never,
                    }
                }
            }
        };
        let late = || Err(format!("{from} or {} answers too slowly", operation.to));
        let topics = u32::try_from(view.streams_from(&link.spec.name, from).count()).unwrap_or(u32::MAX);
        let limit = STEP_TIMEOUT.saturating_add(TOPIC_TIMEOUT.saturating_mul(topics));
        let waits_for = timeout(limit, step).await.unwrap_or_else(|_| late()).err();
        let waits_for: Option<String> = waits_for.map(|why| why.chars().take(MAXIMUM_WAIT_TEXT).collect());
        if let Some(why) = waits_for.as_ref().filter(|_| operation.step == OperationStep::Opening) {
            let now = self.proposer.view();
            // An attempt that timed out may have been opening topics all the time.
            let is_stuck = match unopened {
                Some(_) => true,
                None => {
                    memory.opened != Some(operation.began)
                        && now
                            .link_by_id(link.id)
                            .is_some_and(|now| now.extensions.progress == link.extensions.progress)
                }
            };
            let (rest, goes_on) = unopened.unwrap_or_else(|| (unusable(link, why), false));
            let is_due = link.extensions.stopping.is_some()
                && operation.is_held_up()
                && first_attempt.elapsed() >= OPENING_GRACE;
            if (goes_on || is_due && is_stuck) && self.is_current(link) {
                let give_up = OperationCommand::GiveUp { link: link.id, since: operation.since, rest };
                let is_committed = self.proposer.propose(Command::Operation(give_up)).await.is_ok();
                tracing::warn!(link = %link.spec.name, why, is_committed, "an operation stops waiting for its primary");
                return memory;
            }
        }
        if is_step_over(&self.proposer.view(), link) || (waits_for.is_some() && waits_for == operation.waits_for) {
            return memory;
        }
        let (name, kind, at) = (&link.spec.name, operation.kind, operation.step);
        match &waits_for {
            Some(why) => tracing::warn!(link = %name, %kind, step = ?at, %why, "an operation of a link waits"),
            None => tracing::info!(link = %name, %kind, step = ?at, "a step of an operation of a link is done"),
        }
        let report = Command::ReportStep { link: link.id, step: at, since: operation.since, waits_for };
        if let Err(error) = self.proposer.propose(report).await {
            tracing::warn!(link = %name, %kind, %error, "a step of an operation of a link could not be committed");
        }
        memory
    }

    /// True if the step that an attempt started with is still the current one, and this node still drives it.
    pub(super) fn is_current(&self, link: &Link) -> bool {
        let now = self.proposer.view();
        let current = now.links.get(&link.spec.name).filter(|current| current.id == link.id);
        self.lease.is_valid_now()
            && current.is_some_and(|current| step_of(current) == step_of(link) && conducts(&now, current, self.me))
    }

    /// Succeeds once no broker and no name server offers the link's topics to producers.
    async fn close(&self, view: &State, link: &Link, at: &Name) -> Result<(), String> {
        let Changed { masters, obstacle, .. } = self.set_writable(view, link, at, false).await?;
        obstacle.map_or(Ok(()), Err)?;
        match view.brokers_of_link(link, at).into_iter().find(|name| !masters.contains(*name)) {
            // It would come back with its topics open.
            Some(name) => Err(format!(
                "broker {name} of {at} is away: its topics are closed when it is back; {}",
                if_gone(view, link, at, name)
            )),
            None => Ok(()),
        }
    }

    /// Succeeds if applications could work at an instance, and it is not known to have lost copies.
    async fn expect_proven(&self, view: &State, link: &Link, at: &Name) -> Result<(), String> {
        let looks = futures::future::join(
            prove(&self.instances, view, link, at),
            content::lost(&self.instances, view, link, at),
        );
        let (proof, lost) = within_step(self.proposer.watch(), link, Box::pin(looks)).await?;
        let lost = lost.ok().filter(|topics| !topics.is_empty());
        let obstacle = proof.map_err(|failure| failure.why)?.obstacles().into_iter().next();
        let obstacle = obstacle.map(|why| format!("{at} could not take over: {why}"));
        obstacle.or(lost.map(|topics| format!("{at} has lost messages of {}", named(topics)))).map_or(Ok(()), Err)
    }

    /// Adds to the reason for a wait what is wrong at an instance, so that an operator does not wait in vain.
    /// It looks seldom, because producers wait meanwhile.
    async fn with_obstacle(
        &self,
        view: &State,
        link: &Link,
        at: &Name,
        why: String,
        last: &mut Option<LastProof>,
    ) -> String {
        if last.as_ref().is_none_or(|last| last.at.elapsed() > OVERDUE) {
            let proven = timeout(REQUEST_TIMEOUT, self.expect_proven(view, link, at)).await;
            *last = Some(LastProof { at: Instant::now(), obstacle: proven.ok().and_then(Result::err) });
        }
        match last.as_ref().and_then(|last| last.obstacle.as_ref()) {
            Some(obstacle) => format!("{why}; {obstacle}"),
            None => why,
        }
    }

    /// Blocks users through access control, if the link has a fence for the instance.
    async fn raise_fence(&self, view: &State, link: &Link, at: &Name) -> Result<(), String> {
        let Some(users) = link.fences.get(at) else { return Ok(()) };
        let (client, masters) = client_with_masters(&self.instances, at).await.map_err(|failure| failure.why)?;
        let fence = Fence { link: &link.spec.name, instance: at, users };
        fence.raise((&client, &masters), &topics_at(view, link, at), &|| self.is_current(link)).await
    }

    /// Unblocks them at these masters.
    pub(super) async fn lower_fence(&self, link: &Link, at: &Name, masters: &[Arc<str>]) -> Result<(), String> {
        let Some(users) = link.fences.get(at) else { return Ok(()) };
        let (client, _) = client_with_masters(&self.instances, at).await.map_err(|failure| failure.why)?;
        Fence { link: &link.spec.name, instance: at, users }.lower((&client, masters), &|| self.is_current(link)).await
    }
}

#[cfg(test)]
mod tests {
    use causeway_test_support::replica::{Replica, name};
    use causeway_test_support::two_streams::with_a_link;
    use tokio::time::sleep;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_check_outlasts_other_changes_and_ends_with_its_step() {
        let mut replica = Replica::default();
        (replica.state, replica.index) = (with_a_link(), 100);
        let mut fail_over = || {
            let (link, kind) = (name("dr"), OperationKind::Failover);
            let to = replica.state.links[&link].standby().clone();
            replica.apply(Command::BeginOperation {
                link,
                kind,
                to,
                route_seconds: 0,
                lost_seconds: None,
                fenced: BTreeSet::new(),
            });
            Arc::new(replica.state.clone())
        };
        let (view, began) = (watch::Sender::new(Arc::new(with_a_link())), Instant::now());
        let link = view.borrow().links[&name("dr")].clone();
        let changes = async {
            view.send_modify(|_| {});
            sleep(INTERVAL).await;
            view.send_replace(fail_over());
        };
        let (checked, ()) = tokio::join!(within_step(view.subscribe(), &link, sleep(STEP_TIMEOUT)), changes);
        assert_eq!((checked.is_err(), began.elapsed()), (true, INTERVAL));
    }
}
