//! Asks the judge about a move. Dry runs and operations, of links and of sites, all begin here.

pub mod failover;
pub mod switchover;

use std::time::Duration;

use causeway_api::finding::{FindingView, MoveVerdict};
use causeway_api::operation::{FollowerCost, MovePlan};
use causeway_core::error_code::ErrorCode;
use causeway_core::link::Link;
use causeway_core::link::moves::RecordedPlan;
use causeway_core::name::Name;
use causeway_core::operation::OperationKind;
use causeway_replication::request_error::RequestError;
use futures::StreamExt as _;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use crate::context::{Asker, Committer, Context};
use crate::judge::{Consent, Finding, Judgement, Kind, Question, buses, judge, text};
use crate::loss::Loss;
use crate::observe::{FAILOVER_TIMEOUT, Facts, Liveness};
use crate::text::counted;

/// Number of links that are examined concurrently.
const CONCURRENCY: usize = 8;

/// Findings that usually end by themselves within seconds. A switchover looks again for a while before it is refused.
const TRANSIENT: [Kind; 3] = [Kind::TopicsInterrupted, Kind::SkipsUnsynced, Kind::SkipsUnknown];
const TRANSIENT_TIMEOUT: Duration = Duration::from_secs(10);
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Refusals that are errors also in a dry run. Scripts rely on these exit codes; other refusals lead its plan.
const DRY_RUN_ERRORS: [Kind; 7] = [
    Kind::PrimaryAway,
    Kind::StandbyAway,
    Kind::StandbyBrokersAway,
    Kind::StandbyUnusable,
    Kind::StandbyImpaired,
    Kind::StandbyLacksTopics,
    Kind::StandbyUnknown,
];

/// A move of one link to its standby, before it begins.
#[derive(Debug)]
pub struct Move<'a> {
    pub kind: OperationKind,
    pub consent: Consent,
    pub judgement: Judgement<'a>,
}

impl<'a> Move<'a> {
    pub async fn of(
        context: &Context,
        asker: Asker<'a>,
        link: &'a Link,
        kind: OperationKind,
        consent: Consent,
    ) -> Self {
        let liveness = Liveness::of(context, asker.whole, &[link]).await;
        Examiner { context, asker, kind, consent, liveness, began: Instant::now() }.examine(link).await
    }

    /// Moves of several links, in their order. The accepted number of skipped messages has to cover all together.
    pub async fn all(
        context: &Context,
        asker: Asker<'a>,
        links: &[&'a Link],
        kind: OperationKind,
        consent: Consent,
    ) -> Vec<Self> {
        let liveness = Liveness::of(context, asker.whole, links).await;
        let examiner = Examiner { context, asker, kind, consent, liveness, began: Instant::now() };
        let moves = futures::stream::iter(links).map(|link| examiner.examine(link));
        let mut moves: Vec<Self> = moves.buffered(CONCURRENCY).collect().await;
        if known_skips(&moves) > consent.skipped {
            moves.iter_mut().for_each(|one| one.consent.skipped = 0);
        }
        moves
    }

    #[must_use]
    pub fn link(&self) -> &'a Link {
        self.judgement.facts.link
    }

    fn question(&self) -> Question {
        match self.kind {
            OperationKind::Switchover => Question::Switchover,
            OperationKind::Failover => Question::Failover,
        }
    }

    pub(crate) fn objections(&self) -> impl Iterator<Item = &Finding> {
        self.judgement.objections(self.question(), self.consent)
    }

    /// Worst first.
    pub(crate) fn findings(&self) -> Vec<FindingView> {
        self.judgement.worded(self.question(), self.consent)
    }

    /// Fails with every finding that stops the move. A dry run fails only for some, and shows the others in its plan.
    ///
    /// # Errors
    /// [`RequestError`] with the code of an instance that does not answer, or else `CannotSwitch`.
    pub fn expect_allowed(&self, is_dry_run: bool) -> Result<(), RequestError> {
        let Some(first) = self.objections().next() else { return Ok(()) };
        let (link, state) = (self.link(), self.judgement.facts.asker.whole);
        let is_error =
            |kind: Kind| DRY_RUN_ERRORS.contains(&kind) && kind.verdict(self.question()) == Some(MoveVerdict::Refused);
        let is_blocked =
            self.kind == OperationKind::Switchover && state.switchover_obstacle(link, &link.primary).is_some();
        if is_dry_run && !is_blocked && !self.objections().map(Finding::kind).any(is_error) {
            return Ok(());
        }
        let code = match first {
            _ if is_blocked => ErrorCode::CannotSwitch,
            Finding::PrimaryAway(failure) | Finding::StandbyAway(failure) | Finding::StandbyUnknown(failure) => {
                failure.code
            }
            _ => ErrorCode::CannotSwitch,
        };
        let why = refusal(&self.findings(), self.judgement.known_skips());
        Err(RequestError::new(code, if is_dry_run { format!("it would be refused now: {why}") } else { why }))
    }

    /// The findings that the operator has overridden for a switchover; none if it needs no consent.
    #[must_use]
    pub fn accepted(&self) -> Option<Accepted> {
        let overridden = self.judgement.objections(self.question(), Consent::default());
        let kinds = Vec::from_iter(overridden.map(|finding| finding.kind().name()));
        let (link, skipped) = (self.link().spec.name.clone(), self.judgement.known_skips());
        (self.kind == OperationKind::Switchover && !kinds.is_empty()).then_some(Accepted { link, kinds, skipped })
    }

    /// Age of the oldest message that would be missing at the new primary, in seconds; none if it is not known.
    #[must_use]
    pub fn lost_seconds(&self) -> Option<u64> {
        let judgement = &self.judgement;
        let has_any = |kinds: &[Kind]| kinds.iter().any(|kind| judgement.has(*kind));
        // These messages can be of any age.
        let has_gaps = has_any(&[
            Kind::CopiesMissing,
            Kind::StandbyLostMessages,
            Kind::StandbyLacksTopics,
            Kind::CopiesFromStandby,
        ]);
        if has_gaps || judgement.has(Kind::QueuesEnded) || judgement.known_skips() > 0 {
            return None;
        }
        match self.kind {
            OperationKind::Switchover => switchover::is_whole(judgement).then_some(0),
            OperationKind::Failover => {
                judgement.loss.rpo().map(|rpo| rpo.as_secs() + u64::from(rpo.subsec_nanos() > 0))
            }
        }
    }

    fn recorded(&self) -> RecordedPlan {
        let findings = self.judgement.answer(self.question(), self.consent);
        let findings = findings.into_iter().map(|(_, finding)| finding.kind().name()).collect();
        let Loss { not_copied, skipped, repeated, .. } = self.judgement.loss;
        RecordedPlan { at: self.judgement.facts.now, findings, not_copied, skipped, repeated }
    }

    /// Effects on other links and on buses.
    pub(crate) fn side_effects(&self) -> Vec<String> {
        let (facts, link) = (&self.judgement.facts, self.link());
        let followers = facts.asker.whole.followers(link, &link.primary, self.kind).into_iter().map(|(other, to)| {
            let other = text::link(facts.asker, &other.spec.name);
            format!("{other} would then copy from {} to {to}", link.standby())
        });
        followers.chain(buses::following(facts)).collect()
    }

    /// The verdict, the findings, and then the effects.
    fn plan(&self, steps: Vec<String>, route_seconds: u32, followers: Option<FollowerCost>) -> MovePlan {
        let findings = self.findings();
        let verdict = findings.first().map_or(MoveVerdict::Allowed, |worst| worst.verdict);
        let mut effects = vec![match verdict {
            MoveVerdict::Allowed => "it would start".to_owned(),
            MoveVerdict::Warning => format!("it would start, with {}", counted(findings.len(), "warning")),
            _ => "it would be refused".to_owned(),
        }];
        let (stopping, warnings): (Vec<_>, Vec<_>) = findings.iter().partition(|finding| finding.verdict.stops());
        effects.extend(stopping.into_iter().map(|finding| format!("problem: {}", with_advice(finding))));
        effects.extend(overrides(&findings, self.judgement.known_skips()));
        effects.extend(warnings.into_iter().map(|finding| format!("warning: {}", with_advice(finding))));
        effects.extend([steps, Vec::from_iter(followers.map(announced)), self.side_effects()].concat());
        let (lost_seconds, loss) = (self.lost_seconds(), self.judgement.shown_loss());
        MovePlan {
            dry_run: true,
            verdict,
            findings,
            loss,
            effects,
            route_seconds,
            deadline_seconds: None,
            lost_seconds,
            followers,
        }
    }
}

/// Risks that an operator has taken for one link.
#[derive(Debug)]
pub struct Accepted {
    link: Name,
    kinds: Vec<String>,
    skipped: u64,
}

impl Accepted {
    /// Writes them into the audit trail.
    pub async fn record<C: Committer>(&self, committer: &C) -> Result<(), C::Error> {
        let taken = json!({ "findings": self.kinds.join(", "), "skipped_messages": self.skipped });
        committer.record("link.accept", &self.link, &Value::Null, &taken).await
    }
}

struct Examiner<'a, 'b> {
    context: &'b Context,
    asker: Asker<'a>,
    kind: OperationKind,
    consent: Consent,
    liveness: Liveness,
    began: Instant,
}

impl<'a> Examiner<'a, '_> {
    async fn examine(&self, link: &'a Link) -> Move<'a> {
        let failover = (self.kind == OperationKind::Failover).then(|| self.began + FAILOVER_TIMEOUT);
        loop {
            let judgement = judge(Facts::with(self.context, self.asker, link, &self.liveness, failover).await);
            let found = Move { kind: self.kind, consent: self.consent, judgement };
            let may_pass = found.objections().map(|finding| TRANSIENT.contains(&finding.kind())).min() == Some(true);
            if !may_pass || self.began.elapsed() >= TRANSIENT_TIMEOUT {
                self.context.links.note_plan(link.id, self.kind, found.recorded());
                return found;
            }
            sleep(RETRY_INTERVAL).await;
        }
    }
}

pub(crate) fn known_skips(moves: &[Move<'_>]) -> u64 {
    moves.iter().map(|one| one.judgement.known_skips()).sum()
}

pub(crate) fn with_advice(FindingView { message, advice, .. }: &FindingView) -> String {
    advice.as_ref().map_or_else(|| message.clone(), |advice| format!("{message} -> {advice}"))
}

/// The findings that stop a move, and the flags that override them.
pub(crate) fn refusal(findings: &[FindingView], skipped: u64) -> String {
    let stopping = findings.iter().filter(|finding| finding.verdict.stops()).map(with_advice);
    Vec::from_iter(stopping.chain(overrides(findings, skipped))).join("; ")
}

/// None if no flag is needed, or none would help.
fn overrides(findings: &[FindingView], skipped: u64) -> Option<String> {
    let has = |verdict| findings.iter().any(|finding| finding.verdict == verdict);
    match (has(MoveVerdict::Refused), has(MoveVerdict::NeedsForce), has(MoveVerdict::NeedsAcceptance)) {
        (true, ..) | (_, false, false) => None,
        (_, true, false) => Some("--force proceeds anyway".to_owned()),
        (_, false, true) => Some(format!("--accept-skipped {skipped} proceeds anyway")),
        (_, true, true) => Some(format!("--force --accept-skipped {skipped} proceeds anyway")),
    }
}

fn announced(cost: FollowerCost) -> String {
    format!(
        "clients that follow would pause at worst {} s to send, {} s to consume and {} s to retry, and could get the \
         messages of {} s again",
        cost.producer_pause_seconds, cost.consumer_pause_seconds, cost.retry_pause_seconds, cost.repeated_seconds
    )
}
