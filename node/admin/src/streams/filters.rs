//! Evaluates each filter for a message and explains the result, for users who try rules.

use causeway_api::rule::{RuleFilter, RuleKind, RuleOutcome, RuleVerdict};
use causeway_core::error_code::ErrorCode;
use causeway_rules::event::{Fields, Message};
use causeway_rules::pattern::Pattern;
use causeway_rules::sql92::{self, Expression};
use causeway_rules::tag::TagExpression;

use crate::http::answer::RequestFault;

/// Maximum length of a property value quoted in a reason, in characters.
const MAXIMUM_QUOTED_CHARACTERS: usize = 64;

const TAGS: &[u8] = b"TAGS";

#[derive(Debug, Default)]
pub(crate) struct Filters {
    pub(crate) tag: Option<TagExpression>,
    pub(crate) sql: Option<Expression>,
    pub(crate) pattern: Option<Pattern>,
}

impl Filters {
    /// Compiles the filters, and adds their errors to the faults of a request.
    pub(crate) fn compile(filter: &RuleFilter, faults: &mut Vec<RequestFault>) -> Self {
        Self::compile_for(filter, false, faults)
    }

    /// Like [`Self::compile`]. The pattern for an event of a bus may name any attribute.
    pub(crate) fn compile_for(filter: &RuleFilter, is_event: bool, faults: &mut Vec<RequestFault>) -> Self {
        let RuleFilter { tag, sql, pattern } = filter;
        let mut add = |field: &str, why: String| faults.push(RequestFault::of(ErrorCode::InvalidFilter, field, why));
        let mut filters = Self::default();
        match tag.as_deref().map(TagExpression::parse).transpose() {
            Ok(tag) => filters.tag = tag,
            Err(error) => add("filter.tag", error.to_string()),
        }
        match sql.as_deref().map(Expression::parse).transpose() {
            Ok(sql) => filters.sql = sql,
            Err(error) => add("filter.sql", error.to_string()),
        }
        match pattern.as_deref().map(if is_event { Pattern::compile_for_bus } else { Pattern::compile }).transpose() {
            Ok(pattern) => filters.pattern = pattern,
            Err(all) => all.iter().for_each(|fault| add("filter.pattern", fault.to_string())),
        }
        filters
    }

    /// Results of all filters, in order of evaluation. `event` is the event made from the message.
    pub(crate) fn judge(&self, message: &impl Message, event: &impl Fields) -> Vec<RuleVerdict> {
        let tag = self.tag.as_ref().map(|tag| (RuleKind::Tag, by_tag(tag, message)));
        let sql = self.sql.as_ref().map(|sql| (RuleKind::Sql, by_sql(sql, message)));
        let pattern = self.pattern.as_ref().map(|pattern| (RuleKind::Pattern, by_pattern(pattern, event)));
        let all = [tag, sql, pattern].into_iter().flatten();
        all.map(|(rule, (outcome, why))| RuleVerdict { rule, outcome, why }).collect()
    }
}

fn passes(kept: bool) -> RuleOutcome {
    if kept { RuleOutcome::Kept } else { RuleOutcome::LeftOut }
}

fn by_tag(tag: &TagExpression, message: &impl Message) -> (RuleOutcome, String) {
    let own = message.property(TAGS);
    let kept = tag.matches(own);
    let why = match own {
        _ if tag.matches_all() => "every message is wanted".to_owned(),
        None => "the message has no tag".to_owned(),
        Some(own) => {
            let own = quoted(&String::from_utf8_lossy(own));
            let wanted: Vec<_> = tag.wanted().map(String::from_utf8_lossy).collect();
            if kept {
                format!("its tag {own} is listed")
            } else {
                format!("its tag {own} is not in {}", quoted(&wanted.join(" || ")))
            }
        }
    };
    (passes(kept), why)
}

fn by_sql(sql: &Expression, message: &impl Message) -> (RuleOutcome, String) {
    let property = |name: &str| message.property(name.as_bytes());
    let verdict = sql.explain(property);
    let says = match verdict {
        sql92::Verdict::True => "true".to_owned(),
        sql92::Verdict::False => "false".to_owned(),
        sql92::Verdict::Unknown => "neither true nor false".to_owned(),
        sql92::Verdict::Failed(fault) => fault.to_string(),
    };
    let read = sql.properties().map(|name| match property(name) {
        Some(value) => format!("{name} is {}", quoted(&String::from_utf8_lossy(value))),
        None => format!("there is no {name}"),
    });
    let read = read.collect::<Vec<_>>().join(", ");
    let why = if read.is_empty() { says } else { format!("{says}; {read}") };
    (passes(verdict == sql92::Verdict::True), why)
}

fn by_pattern(pattern: &Pattern, event: &impl Fields) -> (RuleOutcome, String) {
    match pattern.explain(event) {
        Ok(None) if pattern.matches_all() => (RuleOutcome::Kept, "every event is wanted".to_owned()),
        Ok(None) => (RuleOutcome::Kept, "every field that it names matches".to_owned()),
        Ok(Some(mismatch)) => (RuleOutcome::LeftOut, mismatch.to_string()),
        Err(error) => (RuleOutcome::Failed, error.to_string()),
    }
}

/// Quotes the beginning of a text.
pub(crate) fn quoted(text: &str) -> String {
    let beginning: String = text.chars().take(MAXIMUM_QUOTED_CHARACTERS).collect();
    let more = if beginning.len() < text.len() { "..." } else { "" };
    format!("{beginning:?}{more}")
}
