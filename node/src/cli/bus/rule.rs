//! `causeway rule ...` for the rules of buses.

use causeway_api::bus_rule::{PutRule, every_event};
use serde_json::json;

use super::Noun;
use crate::cli::Session;
use crate::cli::args::Change;
use crate::cli::args::rule::{BusRuleArguments, BusRuleCommand};
use crate::cli::exit::{Exit, Failure};
use crate::cli::rule::rule_text;

/// Splits `BUS/NAME`.
pub(super) fn split(name: &str) -> Result<(&str, &str), Failure> {
    let parts = name.split_once('/').filter(|(bus, rule)| !bus.is_empty() && !rule.is_empty() && !rule.contains('/'));
    parts.ok_or_else(|| {
        Failure::usage(format!("write a rule as BUS/NAME, not {name:?}")).advise("see them with: causeway rule list")
    })
}

/// Executes the command.
///
/// # Errors
/// [`Failure`].
pub fn execute(session: &mut Session, command: BusRuleCommand) -> Result<Exit, Failure> {
    match command {
        BusRuleCommand::Create { name, settings } => {
            let (bus, rule) = split(&name)?;
            let (bus, description, pattern) = (bus.to_owned(), String::new(), every_event());
            let rule = PutRule { name: rule.to_owned(), bus, description, pattern, enabled: true, targets: Vec::new() };
            let next = format!("give it a target with: causeway target create {name}/ID --type http --set url=URL");
            put(session, &name, (rule, None), settings, &next)
        }
        BusRuleCommand::Update { name, settings } => {
            let before = Noun::Rule.get(session, &name)?;
            put(session, &name, (before.settings, Some(before.version)), settings, "")
        }
        BusRuleCommand::Enable { name, change } => enable(session, &name, true, change),
        BusRuleCommand::Disable { name, change } => enable(session, &name, false, change),
        BusRuleCommand::Object(command) => Noun::Rule.execute(session, command),
    }
}

fn put(
    session: &mut Session,
    name: &str,
    (mut rule, version): (PutRule, Option<u64>),
    typed: BusRuleArguments,
    next: &str,
) -> Result<Exit, Failure> {
    rule.pattern = typed.pattern.map(rule_text).transpose()?.unwrap_or(rule.pattern);
    rule.description = typed.description.unwrap_or(rule.description);
    Noun::Rule.put(session, name, (json!(rule), version), typed.change, next)
}

fn enable(session: &mut Session, name: &str, enabled: bool, change: Change) -> Result<Exit, Failure> {
    let before = Noun::Rule.get::<PutRule>(session, name)?;
    let next = if enabled { "" } else { "it never delivers the events that arrive until it is enabled; a replay can" };
    let result = if enabled { format!("rule {name} is enabled") } else { format!("rule {name} is disabled") };
    let rule = (json!(PutRule { enabled, ..before.settings }), Some(before.version));
    Noun::Rule.put_and_say(session, name, rule, change, next, Some(result))
}
