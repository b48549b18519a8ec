//! Plans a failover, which opens the standby of a link without waiting for its primary.

use futures::future::join_all;
use std::collections::BTreeSet;
use std::time::Duration;

use causeway_api::link::LinkFigures;
use causeway_api::operation::{FollowerCost, MovePlan};
use causeway_core::command::Command;
use causeway_core::link::Link;
use causeway_core::name::Name;
use causeway_core::operation::OperationKind;
use causeway_core::state::State;
use causeway_core::stream::DesiredState;
use causeway_replication::clock;
use causeway_replication::request_error::RequestError;
use causeway_runtime::status::survey::StreamSurvey;
use tokio::time::timeout;

use super::{announced, silent_brokers};
use crate::clients::name_servers;
use crate::context::{Asker, Committer, Context};
use crate::links::liveness::{REQUEST_TIMEOUT, answering_brokers};
use crate::observe::proof::{Proof, prove};
use crate::readiness::applications::{ROUTE_INTERVAL, noticed_within};
use crate::readiness::buses;
use crate::readiness::other_links;
use crate::summary::{figures, surveys};
use crate::text::joined;

/// Timeout of the proof. An emergency goes on without one.
const PROOF_TIMEOUT: Duration = Duration::from_secs(10);

/// The proof of a standby before a failover; none if it could not be made.
#[derive(Debug)]
pub(crate) struct Standby(pub(crate) Option<Proof>);

impl Standby {
    pub(crate) async fn of(context: &Context, view: &State, link: &Link) -> Self {
        Self(
            timeout(PROOF_TIMEOUT, prove(&context.instances, view, link, link.standby()))
                .await
                .ok()
                .and_then(Result::ok),
        )
    }

    /// True if it is open, and the link does not copy its messages back yet. If that is not known, they are copied back
    /// all the same: reading too much is better than leaving messages behind.
    pub(crate) fn was_open(&self, link: &Link) -> Option<bool> {
        if link.copies_both_ways() { Some(false) } else { self.0.as_ref().map(|proof| !proof.open.is_empty()) }
    }

    /// Reason to fail over only with `force`: no master is known to work.
    pub(crate) fn objection(&self, link: &Link) -> Option<String> {
        let why = self.0.as_ref().filter(|proof| proof.probed == 0)?.problems.first()?;
        Some(format!("{} could not take over: {why}; --force fails over all the same", link.standby()))
    }

    pub(crate) fn warnings(&self, link: &Link) -> Vec<String> {
        match &self.0 {
            Some(proof) => [&*proof.problems, &proof.warnings].concat(),
            None => vec![format!("whether applications could work at {} is not known", link.standby())],
        }
    }
}

/// What both instances of a link show before a failover.
pub struct Findings {
    /// Upper bound for the age of what would be lost, in seconds; none if unknown.
    lost_seconds: Option<u64>,
    lag_messages: Option<u64>,
    /// Brokers of the primary that do not respond; none if no broker does.
    silent_at_primary: Option<BTreeSet<String>>,
    pub silent_at_standby: BTreeSet<String>,
    standby: Standby,
    /// An instance that still answers, and from which other links copy to the primary.
    alive_before: Option<Name>,
}

/// Loss of a failover now: the age of the oldest message in seconds, and the number of known ones.
pub fn loss(context: &Context, view: &State, link: &Link, streams: &[StreamSurvey<'_>]) -> (Option<u64>, Option<u64>) {
    let LinkFigures { rpo_seconds, lag_messages, .. } = figures(context, link, streams, clock::now());
    // The metrics do not include paused streams, which may have a larger lag.
    let is_known =
        view.selected_streams_from(link, &link.primary).all(|stream| stream.desired == DesiredState::Running)
            && !view.is_comparing(link)
            && context.cluster.view().links_before(link).is_empty();
    let lost = rpo_seconds.filter(|_| is_known).map(|seconds| seconds.max(0.0).ceil());
    (lost.and_then(|seconds| Duration::try_from_secs_f64(seconds).ok()).map(|lost| lost.as_secs()), lag_messages)
}

/// Command that has to precede the failover to an open standby. None while an upgrade is not finished, which must not
/// prevent the failover.
pub fn copy_back(view: &State, link: &Name) -> Option<Command> {
    Some(Command::CopyBack { link: link.clone() }).filter(|command| command.since() <= view.cluster_version)
}

/// Reason to leave an instance only with `force`: it answers, except for these brokers.
pub fn objection(from: &Name, silent: &BTreeSet<String>) -> String {
    if silent.is_empty() {
        return format!("{from} answers: a switchover loses nothing; --force fails over all the same");
    }
    let silent = joined(silent);
    format!("{from} answers except for {silent}, for which a switchover would wait; --force fails over now")
}

impl Findings {
    /// Fails if no broker of the standby responds.
    pub async fn of(context: &Context, view: &State, link: &Link) -> Result<Self, RequestError> {
        let silent = async |at| {
            answering_brokers(&context.instances, view, at)
                .await
                .map(|answering| silent_brokers(view, link, at, &answering))
        };
        let (at_standby, at_primary, standby) =
            tokio::join!(silent(link.standby()), silent(&link.primary), Standby::of(context, view, link));
        let streams = surveys(context, view).remove(&link.spec.name).unwrap_or_default();
        let (lost_seconds, lag_messages) = loss(context, view, link, &streams);
        let (silent_at_primary, silent_at_standby) = (at_primary.ok(), at_standby?);
        let whole = context.cluster.view();
        let before = whole.links_before(link);
        let answers =
            join_all(before.iter().map(|before| answering_brokers(&context.instances, &whole, &before.primary))).await;
        let alive_before =
            before.iter().zip(answers).find(|(_, answer)| answer.is_ok()).map(|(before, _)| before.primary.clone());
        Ok(Self { lost_seconds, lag_messages, silent_at_primary, silent_at_standby, standby, alive_before })
    }

    /// Starts the failover.
    pub async fn commit<C: Committer>(&self, committer: &C, view: &State, link: &Link) -> Result<(), C::Error> {
        if let Some(copy_back) = self.copy_back(view, link) {
            committer.commit(copy_back).await?;
        }
        let (name, to, kind) = (&link.spec.name, link.standby(), OperationKind::Failover);
        let begin = Command::BeginOperation {
            link: name.clone(),
            kind,
            to: to.clone(),
            route_seconds: 0,
            lost_seconds: self.lost_seconds,
            fenced: BTreeSet::new(),
        };
        committer.commit(begin).await?;
        tracing::info!(link = %name, %kind, %to, "an operation of a link begins");
        Ok(())
    }

    /// Reason to fail over only with `force`.
    pub fn objection(&self, link: &Link) -> Option<String> {
        let alive = self.silent_at_primary.as_ref().map(|silent| objection(&link.primary, silent));
        let before = || {
            self.alive_before.as_ref().map(|at| {
                format!(
                    "{at} answers, and {} only passes its messages on; --force fails over all the same",
                    link.primary
                )
            })
        };
        alive.or_else(before).or_else(|| self.standby.objection(link))
    }

    pub fn copy_back(&self, view: &State, link: &Link) -> Option<Command> {
        copy_back(view, &link.spec.name).filter(|_| self.standby.was_open(link) != Some(false))
    }

    /// Says what would happen.
    #[must_use]
    pub fn plan(&self, context: &Context, asker: Asker<'_>, link: &Link) -> MovePlan {
        let mut serving = name_servers(context, asker.whole, link);
        if !serving.is_empty() {
            // Lost nodes no longer report that they serve routes.
            let reports = context.nodes.all();
            serving.extend(asker.whole.nodes.iter().filter(|(id, _)| !reports.contains_key(id)).map(|(_, node)| node));
        }
        let noticed = noticed_within(asker.whole, link, &serving);
        let proof = self.standby.0.as_ref().filter(|proof| proof.obstacles().is_empty() && !noticed.is_zero());
        let followers = proof.map(|proof| {
            let producers = (noticed + REQUEST_TIMEOUT + proof.opens_within).as_secs();
            let consumers = producers + 3 * ROUTE_INTERVAL;
            FollowerCost {
                producer_pause_seconds: producers,
                consumer_pause_seconds: consumers,
                retry_pause_seconds: consumers,
                repeated_seconds: 2 * ROUTE_INTERVAL,
            }
        });
        let mut effects = self.effects(asker.view, link);
        effects.extend(followers.map(announced));
        effects.extend((!serving.is_empty()).then(|| {
            "consumers that broadcast would skip or repeat messages, those that pop or assign queues would stay \
             behind, and those of 4.x could pause for minutes"
                .to_owned()
        }));
        effects.extend(self.standby.warnings(link));
        effects.extend(other_links::effects(asker, link, OperationKind::Failover));
        effects.extend(buses::warnings(asker.view, link, asker.sees_everything));
        MovePlan {
            dry_run: true,
            effects,
            route_seconds: 0,
            deadline_seconds: None,
            lost_seconds: self.lost_seconds,
            followers,
        }
    }

    fn effects(&self, view: &State, link: &Link) -> Vec<String> {
        let (from, to) = (&link.primary, link.standby());
        let lost = match (self.lost_seconds, self.lag_messages) {
            (Some(0), _) => "everything that consumers could read is copied".to_owned(),
            (Some(seconds), lag) => {
                let known = lag.map(|lag| format!(", {lag} known ones among them")).unwrap_or_default();
                format!("messages of the last {seconds} s would be lost, or come back with {from}{known}")
            }
            (None, _) => "how much would be lost is not known".to_owned(),
        };
        let opened = if self.silent_at_standby.is_empty() {
            format!("{to} would be opened to producers at once")
        } else {
            let silent = joined(&self.silent_at_standby);
            format!("{to} would be opened to producers, but {silent} only when it answers again")
        };
        let mut effects = vec![
            lost,
            if link.spec.delayed {
                format!("open transactions would be missing until {from} returns")
            } else {
                format!("open transactions, delayed messages and waiting retries would be missing until {from} returns")
            },
            opened,
            format!("{from} would be closed to them as soon as it answers"),
            format!("what only {from} has would wait there: causeway link divergence {}", link.spec.name),
        ];
        if self.standby.was_open(link).is_none() {
            effects.push(format!("whether topics of {to} are open already is not known: they are treated as open"));
        } else if self.copy_back(view, link).is_some() {
            effects.push(format!("topics of {to} are open already: all that was produced there would be copied back"));
        } else if self.standby.was_open(link) == Some(true) {
            effects.push(format!(
                "topics of {to} are open already: what was produced there more than ten minutes ago is copied back \
                 only if you finish the upgrade of the cluster first"
            ));
        }
        match &self.silent_at_primary {
            Some(silent) if silent.is_empty() => effects.push(format!(
                "look at {from}: it answers, so a switchover loses nothing; --force does this all the same"
            )),
            _ => effects.extend(self.objection(link)),
        }
        effects
    }
}
