//! Tries the rules of a planned stream on the newest messages of its source. Valid rules can still leave out or fail
//! every message, for example a JSON path if no body is JSON.

use causeway_api::instance::{Finding, FindingKind, Verdict};
use causeway_api::rule::{RuleFilter, RuleOutcome, RuleVerdict};
use causeway_core::rules::Rules;
use causeway_core::state::State;
use causeway_core::stream::StreamSpec;
use causeway_dr::text::counted;
use causeway_replication::namespace;
use causeway_replication::transform::passed::LoopTarget;
use causeway_rocketmq::Client;
use causeway_rules::event::Names;

use crate::instances::probe::row;
use crate::streams::messages::{Selection, select};
use crate::streams::trial::{Trial, together};

/// Number of messages.
const MESSAGES: usize = 20;

/// Returns a warning if the rules fail for a message, or let none pass. None without rules or messages.
pub(crate) async fn check(source: &Client, view: &State, spec: &StreamSpec) -> Option<Finding> {
    if *spec.rules == Rules::default() {
        return None;
    }
    let registered = &view.instances.get(&spec.source.instance)?.spec;
    let target = view.instances.get(&spec.target.instance)?.identity;
    let found = select(source, &spec.source.topic, Selection::Newest(MESSAGES)).await.ok()?;
    let topic = namespace::bare(registered, &spec.source.topic);
    let (region, instance) = (registered.region.as_str(), registered.name.as_str());
    let names = Names { region, account: "", instance, topic: &topic };
    let Rules { tag_expression, sql, pattern, .. } = &*spec.rules;
    let filter = RuleFilter { tag: Some(tag_expression.clone()), sql: sql.clone(), pattern: pattern.clone() };
    let trial = Trial::new(&spec.rules, &filter, names, LoopTarget::new(target, &spec.target.topic)).ok()?;
    let verdicts: Vec<Vec<RuleVerdict>> = found.iter().map(|found| trial.judge(&found.record).rules).collect();
    finding(&verdicts)
}

/// Summarises the results for each message.
fn finding(verdicts: &[Vec<RuleVerdict>]) -> Option<Finding> {
    let with = |outcome| verdicts.iter().filter(move |rules| together(rules) == outcome);
    let why = |outcome| {
        let deciding = with(outcome).flatten().find(|rule| rule.outcome == outcome);
        deciding.map_or_else(String::new, |rule| format!(": {}: {}", rule.rule.word(), rule.why))
    };
    let (kept, failed) = (with(RuleOutcome::Kept).count(), with(RuleOutcome::Failed).count());
    let tried = format!("the newest {} of the source", counted(verdicts.len(), "message"));
    let message = match (verdicts.len(), kept, failed) {
        (0, ..) => return None,
        (_, _, 1..) => format!("of {tried}, {failed} could not be copied{}", why(RuleOutcome::Failed)),
        (_, 0, 0) => format!("of {tried}, none would be copied{}", why(RuleOutcome::LeftOut)),
        _ => return Some(row(FindingKind::Topic, "rules", Verdict::Ok, format!("of {tried}, {kept} would be copied"))),
    };
    Some(row(FindingKind::Topic, "rules", Verdict::Warning, message))
}
