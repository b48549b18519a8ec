//! Finds out what an operation would do to each link of a site.
//!
//! An instance that does not answer is asked once, however many links use it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use causeway_api::site::LinkPreview;
use causeway_core::link::Link;
use causeway_core::name::Name;
use causeway_core::operation::OperationKind;
use causeway_core::site::{MoveAction, MoveState, Obstacle};
use causeway_core::state::State;
use futures::StreamExt as _;
use futures::future::join_all;
use tokio::time::sleep;

use crate::context::{Asker, Committer, Context};
use crate::links::liveness::answering_brokers;
use crate::plan::failover::{Standby, copy_back, loss, objection};
use crate::plan::{silent_brokers, switchover};
use crate::summary::surveys;
use crate::text::joined;

/// Number of links whose topics are read concurrently.
const CONCURRENCY: usize = 8;

/// Time after which a failover goes on without the remaining proofs.
const FAILOVER_TIMEOUT: Duration = Duration::from_secs(15);

/// Expected results for some links.
#[derive(Debug, Default)]
pub struct Findings {
    pub links: BTreeMap<Name, LinkPreview>,
    /// Links whose new primary does not answer.
    pub unreachable: BTreeSet<Name>,
    /// Links whose standby has open topics, and that have to copy back from their start.
    open: BTreeSet<Name>,
    /// Objections to leaving instances that answer.
    alive: BTreeSet<String>,
    /// Reason why a switchover has to wait for all producers.
    pub reason_to_wait: Option<String>,
    /// Warnings of the links' checks.
    pub warnings: BTreeSet<String>,
}

impl Findings {
    /// Examines links, each with its new primary.
    pub async fn of(context: &Context, asker: Asker<'_>, kind: OperationKind, moves: &[(&Link, &Name)]) -> Self {
        let view = asker.view;
        let instances: BTreeSet<&Name> = moves.iter().flat_map(|(link, _)| [&link.primary, link.standby()]).collect();
        let probes = instances
            .into_iter()
            .map(|name| async move { Some((name, answering_brokers(&context.instances, view, name).await.ok()?)) });
        let answering: BTreeMap<&Name, _> = join_all(probes).await.into_iter().flatten().collect();
        let begins = |(link, to): &&(&Link, &Name)| {
            matches!(view.move_action(link, kind, to), Ok(MoveAction::Begin)) && answering.contains_key(to)
        };
        let beginning = |wanted| moves.iter().filter(begins).filter(move |_| kind == wanted).map(|(link, _)| *link);
        let proofs = futures::stream::iter(beginning(OperationKind::Failover))
            .map(|link| async { (link.id, Standby::of(context, view, link).await) });
        let proofs: BTreeMap<_, _> =
            proofs.buffer_unordered(CONCURRENCY).take_until(sleep(FAILOVER_TIMEOUT)).collect().await;
        let switching = beginning(OperationKind::Switchover).filter(|link| answering.contains_key(&link.primary));
        let checks = futures::stream::iter(switching)
            .map(|link| async { (link.id, switchover::Findings::of(context, asker, link).await) });
        let mut checks: BTreeMap<_, _> = checks.buffer_unordered(CONCURRENCY).collect().await;
        let (mut findings, mut surveys) = (Self::default(), surveys(context, view));
        for (link, to) in moves {
            let (name, from) = (&link.spec.name, &link.primary);
            let silent = |at| Some(silent_brokers(view, link, at, answering.get(at)?));
            let (mut why, mut lost_seconds) = (None, None);
            let state = match view.move_action(link, kind, to) {
                Ok(MoveAction::Stay) => Ok(MoveState::AlreadyThere),
                Ok(MoveAction::Join | MoveAction::TurnBack) => Ok(MoveState::Moved),
                Ok(MoveAction::Begin) if !answering.contains_key(to) => {
                    findings.unreachable.insert(name.clone());
                    Err(Obstacle::NoAnswer((*to).clone()).to_string())
                }
                Ok(MoveAction::Begin) if kind == OperationKind::Failover => {
                    let standby = proofs.get(&link.id).unwrap_or(&Standby(None));
                    findings.open.extend((standby.was_open(link) != Some(false)).then(|| name.clone()));
                    findings.alive.extend(silent(from).map(|silent| objection(from, &silent)));
                    findings.warnings.extend(standby.warnings(link));
                    lost_seconds = loss(context, view, link, &surveys.remove(name).unwrap_or_default()).0;
                    why = silent(to).filter(|silent| !silent.is_empty()).map(|silent| {
                        format!("{to} would be opened to producers, but {} only when it answers again", joined(&silent))
                    });
                    Ok(MoveState::Moved)
                }
                Ok(MoveAction::Begin) => match checks.remove(&link.id) {
                    None => Err(Obstacle::NoAnswer(from.clone()).to_string()),
                    Some(Err(failure)) => Err(failure.why),
                    Some(Ok(checked)) => {
                        findings.reason_to_wait = findings.reason_to_wait.or(checked.reason_to_wait);
                        findings.warnings.extend(checked.warnings);
                        (why, lost_seconds) = (checked.delays.into_iter().next(), checked.is_whole.then_some(0));
                        Ok(MoveState::Moved)
                    }
                },
                Err(obstacle) => Err(obstacle.to_string()),
            };
            let why = state.clone().err().or(why);
            let (state, topics) = (state.unwrap_or(MoveState::Blocked), topics(view, link));
            findings.links.insert(name.clone(), LinkPreview { link: name.clone(), topics, state, why, lost_seconds });
        }
        findings
    }

    /// Commits what has to precede the failover of links whose standby is open.
    pub async fn prepare<C: Committer>(&self, committer: &C, view: &State) -> Result<(), C::Error> {
        for command in self.open.iter().filter_map(|link| copy_back(view, link)) {
            committer.commit(command).await?;
        }
        Ok(())
    }

    /// One sentence for each blocked link.
    pub fn blocked(&self) -> impl Iterator<Item = String> {
        let blocked = self.links.values().filter(|link| link.state == MoveState::Blocked);
        blocked.filter_map(|LinkPreview { link, why, .. }| Some(format!("link {link} is blocked: {}", why.as_ref()?)))
    }

    /// One sentence for each instance that a failover would leave although it answers.
    pub fn alive(&self) -> impl Iterator<Item = String> {
        self.alive.iter().cloned()
    }
}

/// Number of topics that a link copies from its source.
pub fn topics(view: &State, link: &Link) -> usize {
    view.selected_streams_from(link, &link.spec.source).count()
}
