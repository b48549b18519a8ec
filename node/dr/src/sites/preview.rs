//! Folds the plans of a site's links into one.

use std::collections::{BTreeMap, BTreeSet};

use causeway_api::site::{LinkPreview, SitePlan, SitePreview};
use causeway_core::command::Command;
use causeway_core::link::Link;
use causeway_core::name::Name;
use causeway_core::operation::OperationKind;
use causeway_core::site::{MoveAction, MoveState, Side, Site, SiteCommand};
use causeway_core::state::State;
use causeway_replication::request_error::RequestError;

use super::links_of;
use crate::context::{Asker, Committer, Context};
use crate::judge::{Consent, Kind};
use crate::moves::deadline;
use crate::moves::plan::failover::copied_until;
use crate::moves::plan::switchover::{handed_over, reason_to_wait, waits_because};
use crate::moves::plan::{Accepted, Move, failover, known_skips, refusal, with_advice};
use crate::offsets::skips::lasting;
use crate::text::counted;

/// Signs that a site is not lost. They stop its whole failover; other findings block only their link.
const ALIVE: [Kind; 3] = [Kind::PrimaryAnswers, Kind::PrimaryBrokersAway, Kind::OriginAnswers];

/// Expected results for some links.
#[derive(Debug, Default)]
pub struct LinkPlans {
    pub links: BTreeMap<Name, LinkPreview>,
    /// Links that the judge stops. The state machine finds the obstacles of other blocked links itself.
    pub stopped: BTreeSet<Name>,
    /// Objections to leaving instances that answer.
    pub alive: BTreeSet<String>,
    /// Commands that have to precede the operation.
    preparations: Vec<Command>,
    accepted: Vec<Accepted>,
    reason_to_wait: Option<String>,
    /// Warnings and side effects. Links between the same instances have many in common.
    remarks: BTreeSet<String>,
}

impl LinkPlans {
    /// Examines links, each with its new primary.
    pub async fn of(
        context: &Context,
        asker: Asker<'_>,
        kind: OperationKind,
        consent: Consent,
        moves: &[(&Link, &Name)],
    ) -> Self {
        let (mut plans, mut beginning) = (Self::default(), Vec::new());
        for (link, to) in moves {
            let (state, why) = match asker.whole.move_action(link, kind, to) {
                Ok(MoveAction::Stay) => (MoveState::AlreadyThere, None),
                Ok(MoveAction::Join | MoveAction::TurnBack) => (MoveState::Moved, None),
                Err(obstacle) => (MoveState::Blocked, Some(obstacle.to_string())),
                Ok(MoveAction::Begin) => {
                    beginning.push(*link);
                    continue;
                }
            };
            plans.links.insert(link.spec.name.clone(), LinkPreview { why, ..plain(asker.view, link, state) });
        }
        let moves = Move::all(context, asker, &beginning, kind, consent).await;
        let skipped = known_skips(&moves);
        moves.iter().for_each(|one| plans.add(one, skipped));
        plans
    }

    /// `skipped` is the number of messages that the groups of all links would skip.
    fn add(&mut self, one: &Move<'_>, skipped: u64) {
        let (facts, name, findings) = (&one.judgement.facts, &one.link().spec.name, one.findings());
        let is_failover = one.kind == OperationKind::Failover;
        let mut shown = plain(facts.asker.view, one.link(), MoveState::Moved);
        if one.objections().any(|finding| !(is_failover && ALIVE.contains(&finding.kind()))) {
            (shown.state, shown.why) = (MoveState::Blocked, Some(refusal(&findings, skipped)));
            self.stopped.insert(name.clone());
        } else {
            (shown.why, shown.lost_seconds) = (failover::opened_in_part(facts), one.lost_seconds());
            self.alive.extend(one.objections().next().map(|_| refusal(&findings, skipped)));
            let warnings = findings.iter().filter(|finding| !finding.verdict.stops());
            self.remarks.extend(warnings.map(|finding| format!("warning: {}", with_advice(finding))));
            self.remarks.extend(one.side_effects());
            self.accepted.extend(one.accepted());
            self.preparations.extend(failover::copy_back(facts).filter(|_| is_failover));
            let own = facts.instances.groups.known().and_then(|groups| groups.skips.as_ref().ok()).map_or(0, lasting);
            if !is_failover && own != one.link().extensions.accepted_skips {
                self.preparations.push(Command::Site(SiteCommand::Accept { link: name.clone(), skipped: own }));
            }
        }
        if !is_failover && self.reason_to_wait.is_none() {
            self.reason_to_wait = reason_to_wait(facts);
        }
        self.links.insert(name.clone(), LinkPreview { findings, loss: one.judgement.shown_loss(), ..shown });
    }

    /// Commits the records and commands that have to precede the operation.
    pub async fn prepare<C: Committer>(&self, committer: &C) -> Result<(), C::Error> {
        for accepted in &self.accepted {
            accepted.record(committer).await?;
        }
        for command in &self.preparations {
            committer.commit(command.clone()).await?;
        }
        Ok(())
    }

    /// One sentence for each blocked link.
    pub fn blocked(&self) -> impl Iterator<Item = String> {
        let blocked = self.links.values().filter(|link| link.state == MoveState::Blocked);
        blocked.filter_map(|LinkPreview { link, why, .. }| Some(format!("link {link} is blocked: {}", why.as_ref()?)))
    }
}

fn plain(view: &State, link: &Link, state: MoveState) -> LinkPreview {
    let topics = view.selected_streams_from(link, &link.spec.source).count();
    let (why, lost_seconds, findings, loss) = Default::default();
    LinkPreview { link: link.spec.name.clone(), topics, state, why, lost_seconds, findings, loss }
}

/// Examines all links that a plan does not skip. With `chooses_wait`, it waits only if a client needs that.
///
/// # Errors
/// [`RequestError`] if its deadline cannot be kept.
pub async fn preview(
    context: &Context,
    asker: Asker<'_>,
    site: &Site,
    mut plan: SitePlan,
    chooses_wait: bool,
) -> Result<(SitePreview, LinkPlans), RequestError> {
    let (view, is_switchover) = (asker.view, plan.kind == OperationKind::Switchover);
    let included = links_of(view, site).filter(|(_, link)| !plan.skip.contains(&link.spec.name));
    let moves = Vec::from_iter(included.map(|(_, link)| (link, site.spec.instance(link, plan.to))));
    let consent = Consent {
        force: plan.force,
        skipped: plan.accept_skipped.unwrap_or(0),
        deadline_seconds: plan.deadline_seconds,
    };
    let plans = LinkPlans::of(context, asker, plan.kind, consent, &moves).await;
    if chooses_wait && is_switchover && plans.reason_to_wait.is_none() {
        plan.route_seconds = 0;
    }
    if is_switchover {
        let links = moves.iter().map(|(link, _)| *link);
        plan.deadline_seconds = deadline::choose(view, links, plan.route_seconds, plan.deadline_seconds)?;
    }
    let links = Vec::from_iter(links_of(view, site).map(|(_, link)| {
        plans.links.get(&link.spec.name).cloned().unwrap_or_else(|| plain(view, link, MoveState::Skipped))
    }));
    let moves_any = links.iter().any(|link| link.state == MoveState::Moved);
    let busy = view.expect_idle_site(&plan.site).err().filter(|_| is_switchover);
    let mut warnings = Vec::from_iter(busy.map(|refusal| refusal.to_string()));
    // In an emergency, one link must not keep the others from moving.
    warnings.extend(plans.blocked().filter(|_| is_switchover || !moves_any));
    warnings.extend(plans.alive.iter().cloned());
    if warnings.is_empty() && !moves_any {
        let (name, is_away) = (&plan.site, links.iter().any(|link| link.state == MoveState::AlreadyThere));
        warnings.push(match (plan.to, plan.kind) {
            (Side::Away, OperationKind::Failover) if is_away => {
                format!("site {name} is away already; the way back is causeway site failover {name} --to-home")
            }
            _ => format!("no link of site {name} has to move"),
        });
    }
    let mut effects = Vec::new();
    if moves_any {
        effects = steps(site, &plan, &links, plans.reason_to_wait.is_some());
        effects.extend(plans.reason_to_wait.clone().map(|why| if chooses_wait { waits_because(&why) } else { why }));
        effects.extend(plan.deadline_seconds.filter(|_| is_switchover).map(deadline::effect));
        effects.extend(plans.remarks.iter().cloned());
    }
    Ok((SitePreview { plan, links, warnings, effects }, plans))
}

fn steps(site: &Site, plan: &SitePlan, links: &[LinkPreview], has_to_wait: bool) -> Vec<String> {
    let moving = || links.iter().filter(|link| link.state == MoveState::Moved);
    let topics = counted(moving().map(|link| link.topics).sum::<usize>(), "topic");
    let mut effects = vec![format!("{} with {topics} would move, stage by stage", counted(moving().count(), "link"))];
    match (plan.kind, plan.route_seconds) {
        (OperationKind::Switchover, 0) if !has_to_wait => effects.push(handed_over()),
        (OperationKind::Switchover, seconds) => {
            effects.push(format!("each link would wait {seconds} s for producers, and until everything is copied"));
            effects.push("until then its producers cannot send; later stages keep running".to_owned());
        }
        (OperationKind::Failover, _) => {
            effects.push(match moving().try_fold(0, |most, link| Some(link.lost_seconds?.max(most))) {
                Some(seconds) => {
                    let since = causeway_core::format::time(copied_until(causeway_replication::clock::now(), seconds));
                    format!("messages that were stored after {since} would be missing until their instance returns")
                }
                None => "the number of messages at risk is not known".to_owned(),
            });
            effects.push(format!("a stage would hold up the next one for at most {} s", plan.stage_seconds));
            effects.extend(site.current().map(|_| "this would replace the operation that is in progress".to_owned()));
        }
    }
    effects
}
