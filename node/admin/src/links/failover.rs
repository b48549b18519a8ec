//! `/v1/links/NAME:failover`: opens the standby of a link without waiting for its primary.

use std::collections::BTreeSet;
use std::time::Duration;

use actix_web::HttpRequest;
use actix_web::web::{Data, Path};
use causeway_api::change::ChangePlan;
use causeway_api::link::LinkFigures;
use causeway_api::operation::FailoverQuery;
use causeway_core::command::Command;
use causeway_core::error_code::ErrorCode;
use causeway_core::link::Link;
use causeway_core::name::Name;
use causeway_core::operation::OperationKind;
use causeway_core::state::State;
use causeway_core::stream::DesiredState;
use causeway_replication::clock;
use causeway_runtime::links::standby;
use causeway_runtime::status::survey::StreamSurvey;

use crate::http::answer::{Answer, Error, check_version, json};
use crate::http::body::read_query;
use crate::http::identity::Identity;
use crate::links::operations::{begin, joined, silent_brokers};
use crate::links::topic_rights::expect_rights;
use crate::links::{buses, figures, find, surveys};
use crate::state::{AdminContext, AppState};

/// What both instances of a link show before a failover.
pub(super) struct Findings {
    /// Upper bound for the age of what would be lost, in seconds; none if unknown.
    lost_seconds: Option<u64>,
    lag_messages: Option<u64>,
    /// Brokers of the primary that do not respond; none if no broker does.
    silent_at_primary: Option<BTreeSet<String>>,
    pub(super) silent_at_standby: BTreeSet<String>,
    /// Result of [`was_open`].
    was_open: Option<bool>,
}

pub(super) async fn failover(site: Data<AppState>, who: Identity, request: HttpRequest, path: Path<String>) -> Answer {
    let FailoverQuery { to, dry_run, force } = read_query(&request)?;
    let view = who.view(site.context.cluster.view());
    let link = find(&view, &path)?;
    expect_rights(&who, &link.spec)?;
    check_version(&request, link.version)?;
    view.expect_switchable(&link.spec.name, OperationKind::Failover, &to)?;
    if let Some(why) = site.context.cluster.no_majority() {
        return Err(Error::Unavailable { why: format!("{why}; {}", by_hand(link)), leader: None, nothing_done: true });
    }
    let _permit = site.probe_permit()?;
    let findings = Findings::of(&site.context, &view, link).await?;
    if dry_run {
        let effects = [findings.effects(&view, link), buses::warnings(&view, link, who.sees_everything())].concat();
        return Ok(json(&ChangePlan { dry_run, effects }));
    }
    if let Some(message) = findings.objection(link).filter(|_| !force) {
        return Err(Error::Node { code: ErrorCode::CannotSwitch, message });
    }
    findings.commit(&site, &who, (&view, link)).await
}

/// Advice for a failover that cannot be committed.
pub(super) fn by_hand(link: &Link) -> String {
    let (primary, standby) = (&link.primary, link.standby());
    format!("if {primary} is lost, you can open the topics of {standby} by hand: see the guide \"A region is lost\"")
}

/// Loss of a failover now: the age of the oldest message in seconds, and the number of known ones.
pub(crate) fn loss(
    context: &AdminContext,
    view: &State,
    link: &Link,
    streams: &[StreamSurvey<'_>],
) -> (Option<u64>, Option<u64>) {
    let LinkFigures { rpo_seconds, lag_messages, .. } = figures(context, link, streams, clock::now());
    // The metrics do not include paused streams, which may have a larger lag.
    let is_known =
        view.selected_streams_from(link, &link.primary).all(|stream| stream.desired == DesiredState::Running);
    let lost = rpo_seconds.filter(|_| is_known).map(|seconds| seconds.max(0.0).ceil());
    (lost.and_then(|seconds| Duration::try_from_secs_f64(seconds).ok()).map(|lost| lost.as_secs()), lag_messages)
}

/// Returns true if the standby is open, and the link does not copy its messages back yet. If that is not known, copy
/// them back all the same: reading too much is better than leaving messages behind.
pub(crate) async fn was_open(context: &AdminContext, view: &State, link: &Link) -> Option<bool> {
    if link.copies_both_ways() {
        return Some(false);
    }
    standby::look(&context.instances, view, link).await.ok().map(|found| !found.open.is_empty())
}

/// Command that has to precede the failover to an open standby. None while an upgrade is not finished, which must not
/// prevent the failover.
pub(crate) fn copy_back(view: &State, link: &Name) -> Option<Command> {
    Some(Command::CopyBack { link: link.clone() }).filter(|command| command.since() <= view.cluster_version)
}

/// Reason to leave an instance only with `force`: it answers, except for these brokers.
pub(crate) fn objection(from: &Name, silent: &BTreeSet<String>) -> String {
    if silent.is_empty() {
        return format!("{from} answers: a switchover loses nothing; --force fails over all the same");
    }
    let silent = joined(silent);
    format!("{from} answers except for {silent}, for which a switchover would wait; --force fails over now")
}

impl Findings {
    /// Fails if no broker of the standby responds.
    pub(super) async fn of(context: &AdminContext, view: &State, link: &Link) -> Result<Self, Error> {
        let (at_standby, at_primary, was_open) = tokio::join!(
            silent_brokers(context, (view, link), link.standby()),
            silent_brokers(context, (view, link), &link.primary),
            was_open(context, view, link)
        );
        let streams = surveys(context, view).remove(&link.spec.name).unwrap_or_default();
        let (lost_seconds, lag_messages) = loss(context, view, link, &streams);
        let (silent_at_primary, silent_at_standby) = (at_primary.ok(), at_standby?);
        Ok(Self { lost_seconds, lag_messages, silent_at_primary, silent_at_standby, was_open })
    }

    /// Starts the failover.
    pub(super) async fn commit(&self, site: &AppState, who: &Identity, (view, link): (&State, &Link)) -> Answer {
        if let Some(copy_back) = self.copy_back(view, link) {
            site.change(who, copy_back).await?;
        }
        begin(site, who, link, (OperationKind::Failover, link.standby()), (0, self.lost_seconds), BTreeSet::new()).await
    }

    /// Reason to fail over only with `force`.
    pub(super) fn objection(&self, link: &Link) -> Option<String> {
        Some(objection(&link.primary, self.silent_at_primary.as_ref()?))
    }

    pub(super) fn copy_back(&self, view: &State, link: &Link) -> Option<Command> {
        copy_back(view, &link.spec.name).filter(|_| self.was_open != Some(false))
    }

    pub(super) fn effects(&self, view: &State, link: &Link) -> Vec<String> {
        let (from, to) = (&link.primary, link.standby());
        let lost = match (self.lost_seconds, self.lag_messages) {
            (Some(0), _) => "nothing would be lost".to_owned(),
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
            opened,
            format!("{from} would be closed to them as soon as it answers"),
            format!("what only {from} has would wait there: causeway link divergence {}", link.spec.name),
        ];
        if self.was_open.is_none() {
            effects.push(format!("whether topics of {to} are open already is not known: they are treated as open"));
        } else if self.copy_back(view, link).is_some() {
            effects.push(format!("topics of {to} are open already: all that was produced there would be copied back"));
        } else if self.was_open == Some(true) {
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
