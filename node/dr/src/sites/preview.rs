//! Finds out what an operation would do to each link of a site.
//!
//! Each instance is asked once, however many links use it, and the status of all streams is read once.

use std::collections::{BTreeMap, BTreeSet};

use causeway_api::site::LinkPreview;
use causeway_core::link::Link;
use causeway_core::name::Name;
use causeway_core::operation::OperationKind;
use causeway_core::site::{MoveAction, MoveState, Obstacle};
use causeway_core::state::State;
use futures::StreamExt as _;
use futures::future::join_all;

use crate::context::{Committer, Context};
use crate::links::liveness::{answering_brokers, brokers_without};
use crate::links::switchover_driver::lacking_stream_back;
use crate::plan::failover::{copy_back, loss, objection, was_open};
use crate::plan::switchover::delays;
use crate::summary::surveys;
use crate::text::joined;

/// Number of links whose topics are read concurrently.
const CONCURRENCY: usize = 8;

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
}

impl Findings {
    /// Examines links, each with its new primary.
    pub async fn of(context: &Context, view: &State, kind: OperationKind, moves: &[(&Link, &Name)]) -> Self {
        let instances: BTreeSet<&Name> = moves.iter().flat_map(|(link, _)| [&link.primary, link.standby()]).collect();
        let probes = instances
            .into_iter()
            .map(|name| async move { Some((name, answering_brokers(&context.instances, name).await.ok()?)) });
        let answering: BTreeMap<&Name, _> = join_all(probes).await.into_iter().flatten().collect();
        let fails_over = |(link, to): &&(&Link, &Name)| {
            kind == OperationKind::Failover && link.primary != **to && answering.contains_key(to)
        };
        let looks = futures::stream::iter(moves.iter().filter(fails_over)).map(|(link, _)| async {
            (was_open(context, view, link).await != Some(false)).then(|| link.spec.name.clone())
        });
        let open = looks.buffer_unordered(CONCURRENCY).filter_map(std::future::ready).collect().await;
        let (mut findings, mut surveys) = (Self { open, ..Self::default() }, surveys(context, view));
        for (link, to) in moves {
            let (name, from) = (&link.spec.name, &link.primary);
            let streams = surveys.remove(name).unwrap_or_default();
            let silent = |at: &Name| {
                let silent = brokers_without(answering.get(at)?, (view, link), at);
                (!silent.is_empty()).then(|| joined(&silent))
            };
            let (mut why, mut lost_seconds) = (None, None);
            let state = match view.move_action(link, kind, to) {
                Ok(MoveAction::Stay) => Ok(MoveState::AlreadyThere),
                Ok(MoveAction::Join | MoveAction::TurnBack) => Ok(MoveState::Moved),
                Ok(MoveAction::Begin) if !answering.contains_key(to) => {
                    findings.unreachable.insert(name.clone());
                    Err(Obstacle::NoAnswer((*to).clone()))
                }
                Ok(MoveAction::Begin) if kind == OperationKind::Failover => {
                    findings.alive.extend(
                        answering
                            .get(from)
                            .map(|brokers| objection(from, &brokers_without(brokers, (view, link), from))),
                    );
                    lost_seconds = loss(context, view, link, &streams).0;
                    why = silent(to).map(|silent| {
                        format!("{to} would be opened to producers, but {silent} only when it answers again")
                    });
                    Ok(MoveState::Moved)
                }
                Ok(MoveAction::Begin) if !answering.contains_key(from) => Err(Obstacle::NoAnswer(from.clone())),
                Ok(MoveAction::Begin) => {
                    let waits = |at| Some(format!("the switchover would wait for {} of {at}: no answer", silent(at)?));
                    let silent = waits(from).or_else(|| waits(to));
                    why = silent.or_else(|| lacking_stream_back(view, link, from));
                    why = why.or_else(|| delays(&streams, from).into_iter().next());
                    Ok(MoveState::Moved)
                }
                Err(obstacle) => Err(obstacle),
            };
            let why = state.as_ref().err().map(ToString::to_string).or(why);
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
