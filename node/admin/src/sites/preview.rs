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
use futures::future::join_all;

use crate::http::answer::Error;
use crate::links::operations::{delays, expect_answer, loss};
use crate::links::surveys;
use crate::state::AppState;

/// Expected results for some links.
#[derive(Debug, Default)]
pub(super) struct Findings {
    pub(super) links: BTreeMap<Name, LinkPreview>,
    /// Links whose new primary does not answer.
    pub(super) unreachable: BTreeSet<Name>,
    /// Instances that a failover would leave although they answer.
    alive: BTreeSet<Name>,
}

impl Findings {
    /// Examines links, each with its new primary.
    pub(super) async fn of(
        app: &AppState,
        view: &State,
        kind: OperationKind,
        moves: &[(&Link, &Name)],
    ) -> Result<Self, Error> {
        let (context, _permit) = (&app.context, app.probe_permit()?);
        let instances: BTreeSet<&Name> = moves.iter().flat_map(|(link, _)| [&link.primary, link.standby()]).collect();
        let probes = instances.into_iter().map(|name| async move { expect_answer(context, name).await.map(|()| name) });
        let answering: BTreeSet<&Name> = join_all(probes).await.into_iter().flatten().collect();
        let (mut findings, mut surveys) = (Self::default(), surveys(context, view));
        for (link, to) in moves {
            let (name, from) = (&link.spec.name, &link.primary);
            let streams = surveys.remove(name).unwrap_or_default();
            let (mut why, mut lost_seconds) = (None, None);
            let state = match view.move_action(link, kind, to) {
                Ok(MoveAction::Stay) => Ok(MoveState::AlreadyThere),
                Ok(MoveAction::Join | MoveAction::TurnBack) => Ok(MoveState::Moved),
                Ok(MoveAction::Begin) if !answering.contains(to) => {
                    findings.unreachable.insert(name.clone());
                    Err(Obstacle::NoAnswer((*to).clone()))
                }
                Ok(MoveAction::Begin) if kind == OperationKind::Failover => {
                    findings.alive.extend(answering.contains(from).then(|| from.clone()));
                    lost_seconds = loss(context, view, link, &streams).0;
                    Ok(MoveState::Moved)
                }
                Ok(MoveAction::Begin) if !answering.contains(from) => Err(Obstacle::NoAnswer(from.clone())),
                Ok(MoveAction::Begin) => {
                    why = delays(&streams, from).into_iter().next();
                    Ok(MoveState::Moved)
                }
                Err(obstacle) => Err(obstacle),
            };
            let why = state.as_ref().err().map(ToString::to_string).or(why);
            let (state, topics) = (state.unwrap_or(MoveState::Blocked), topics(view, link));
            findings.links.insert(name.clone(), LinkPreview { link: name.clone(), topics, state, why, lost_seconds });
        }
        Ok(findings)
    }

    /// One sentence for each blocked link.
    pub(super) fn blocked(&self) -> impl Iterator<Item = String> {
        let blocked = self.links.values().filter(|link| link.state == MoveState::Blocked);
        blocked.filter_map(|LinkPreview { link, why, .. }| Some(format!("link {link} is blocked: {}", why.as_ref()?)))
    }

    /// One sentence for each instance that a failover would leave although it answers.
    pub(super) fn alive(&self) -> impl Iterator<Item = String> {
        let sentence = |from| format!("{from} answers: a switchover loses nothing; --force fails over all the same");
        self.alive.iter().map(sentence)
    }
}

/// Number of topics that a link copies from its source.
pub(super) fn topics(view: &State, link: &Link) -> usize {
    view.selected_streams_from(link, &link.spec.source).count()
}
