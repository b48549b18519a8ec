//! The one judge of every move. Pure.
//!
//! ```text
//! facts --> findings, one for each cause --> table: kind x question --> verdicts --> text
//! ```
//!
//! A new check takes a fact in [`observe`](crate::observe), a row in the `table`, a line that finds it, and its `text`
//! in English and Chinese.

mod applications;
pub(crate) mod buses;
pub mod cluster;
mod copying;
mod hosted;
mod meaning;
mod other_links;
mod standby;
mod table;
#[cfg(test)]
pub(crate) mod tests;
pub(crate) mod text;

use std::cmp::Reverse;
use std::time::Duration;

use causeway_api::finding::{FindingView, GroupLoss, MoveLoss, MoveVerdict};

pub use self::table::{Counts, Finding, Goal, Kind, Private, Question, Streams, Subject};
use crate::loss::Loss;
use crate::observe::Facts;
use crate::offsets::skips::{Skips, SkipsByGroup};
use crate::topics::primary::Primary;

/// Risks that the operator has agreed to.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Consent {
    pub force: bool,
    /// Maximum number of messages that groups may skip. Force does not raise it.
    pub skipped: u64,
    /// Deadline that the operator has chosen: producers may wait that long.
    pub deadline_seconds: Option<u32>,
}

/// The findings of a link. They are the same for every question.
#[derive(Debug)]
pub struct Judgement<'a> {
    pub facts: Facts<'a>,
    /// In the order of the table.
    pub findings: Vec<Finding>,
    /// Findings that were left out, each with its cause.
    pub(crate) symptoms: Vec<(Kind, Kind)>,
    pub loss: Loss,
    /// Time from a failover until producers can send; none if the standby is not proven.
    pub rto: Option<Duration>,
}

#[must_use]
pub fn judge(facts: Facts<'_>) -> Judgement<'_> {
    let loss = loss(&facts);
    let proof = facts.instances.proof.known().filter(|proof| proof.obstacles().is_empty());
    let noticed = cluster::noticed_within(facts.asker.whole, facts.link, &facts.node.name_servers);
    let rto = proof.map(|proof| proof.opens_within + noticed);
    let mut findings = other_links::find(&facts);
    if !facts.link.extensions.is_spare {
        for find in [copying::find, standby::find, applications::find, cluster::find, buses::find, hosted::find] {
            findings.extend(find(&facts));
        }
        let [rpo, rto] = goals(&facts, &loss, rto).map(|goal| goal.filter(|goal| !goal.is_met()));
        findings.extend(rpo.map(Finding::RpoMissed).into_iter().chain(rto.map(Finding::RtoMissed)));
    }
    findings.sort_by_key(Finding::kind);
    let kinds = Vec::from_iter(findings.iter().map(Finding::kind));
    let cause = |symptom: Kind| kinds.iter().copied().find(|cause| cause.explains(symptom));
    let symptoms = kinds.iter().filter_map(|kind| Some((*kind, cause(*kind)?))).collect();
    findings.retain(|finding| cause(finding.kind()).is_none());
    Judgement { facts, findings, symptoms, loss, rto }
}

fn skips<'a>(facts: &'a Facts<'_>) -> Option<&'a SkipsByGroup> {
    facts.instances.groups.known()?.skips.as_ref().ok()
}

fn loss(facts: &Facts<'_>) -> Loss {
    let uncounted = facts.instances.primary.known().map_or(0, Primary::uncounted);
    let groups = facts.instances.groups.known().filter(|groups| groups.list.missing.is_empty());
    // Offsets are translated by checkpoints, which say nothing about an instance that has lost messages.
    let losses = [&facts.instances.lost_at_standby, &facts.instances.lost_at_primary];
    let has_lost = losses.iter().any(|lost| lost.known().is_some_and(|topics| !topics.is_empty()));
    let is_counted = !has_lost && groups.is_some_and(|groups| groups.untranslated.is_none());
    Loss {
        skipped: skips(facts).filter(|_| is_counted).map(|skips| skips.values().map(Skips::total).sum()),
        repeated: groups.and_then(|groups| groups.list.items.iter().map(|group| group.repeated_messages).sum()),
        ..Loss::of(facts.link, &facts.node.streams, facts.now).with_uncounted(uncounted)
    }
}

/// RPO and RTO, where the link has an objective for them.
pub(crate) fn goals(facts: &Facts<'_>, loss: &Loss, rto: Option<Duration>) -> [Option<Goal>; 2] {
    let objective = facts.link.spec.objective;
    [(objective.rpo_seconds, loss.rpo_seconds), (objective.rto_seconds, rto.as_ref().map(Duration::as_secs_f64))]
        .map(|(objective, measured)| Some(Goal { measured, objective: objective?.into() }))
}

impl Goal {
    fn is_met(&self) -> bool {
        self.measured.is_some_and(|measured| measured <= self.objective)
    }
}

/// A finding about some things; none if there are none.
fn any<T>(things: impl IntoIterator<Item = T>, finding: impl FnOnce(Vec<T>) -> Finding) -> Option<Finding> {
    Some(Vec::from_iter(things)).filter(|things| !things.is_empty()).map(finding)
}

impl Judgement<'_> {
    /// The findings that matter to a question, worst first. Those with the operator's consent are warnings.
    #[must_use]
    pub fn answer(&self, question: Question, consent: Consent) -> Vec<(MoveVerdict, &Finding)> {
        let deadline = f64::from(consent.deadline_seconds.unwrap_or(0));
        let is_in_time = |finding: &Finding| matches!(finding, Finding::LongBacklog(_, seconds) if *seconds < deadline);
        let verdict = |finding: &Finding| match finding.kind().verdict(question)? {
            MoveVerdict::NeedsForce if consent.force || is_in_time(finding) => Some(MoveVerdict::Warning),
            MoveVerdict::NeedsAcceptance if self.known_skips() <= consent.skipped => Some(MoveVerdict::Warning),
            verdict => Some(verdict),
        };
        let mut found = Vec::from_iter(self.findings.iter().filter_map(|finding| Some((verdict(finding)?, finding))));
        found.sort_by_key(|(verdict, _)| Reverse(*verdict));
        found
    }

    /// The findings that stop a move, worst first.
    pub fn objections(&self, question: Question, consent: Consent) -> impl Iterator<Item = &Finding> {
        self.answer(question, consent).into_iter().filter(|(verdict, _)| verdict.stops()).map(|(_, finding)| finding)
    }

    /// The answer in words.
    #[must_use]
    pub fn worded(&self, question: Question, consent: Consent) -> Vec<FindingView> {
        let worded = self.answer(question, consent).into_iter().map(|(verdict, finding)| {
            let (message, advice) = text::of(finding, &self.facts, question);
            FindingView {
                kind: finding.kind().name(),
                subject: finding.kind().subject().name(),
                verdict,
                message,
                advice,
            }
        });
        worded.collect()
    }

    #[must_use]
    pub fn has(&self, kind: Kind) -> bool {
        self.findings.iter().any(|finding| finding.kind() == kind)
    }

    /// Number of messages that groups are known to skip.
    #[must_use]
    pub fn known_skips(&self) -> u64 {
        skips(&self.facts).into_iter().flatten().map(|(_, skips)| skips.total()).sum()
    }

    #[must_use]
    pub fn shown_loss(&self) -> MoveLoss {
        let groups = skips(&self.facts).into_iter().flatten();
        MoveLoss {
            not_copied_messages: self.loss.not_copied,
            skipped_messages: self.loss.skipped,
            repeated_messages: self.loss.repeated,
            groups: groups
                .map(|(name, skips)| GroupLoss { name: name.clone(), skipped_messages: skips.total() })
                .collect(),
        }
    }
}
