//! `causeway stream preview`: applies rules to messages that the source currently contains.

use std::collections::BTreeMap;

use causeway_api::preview::{Preview, PreviewAnswer, PreviewedMessage};
use causeway_api::rule::MessageView;
use causeway_api::rule::RuleOutcome;
use causeway_api::{CreateStream, StreamView};
use causeway_core::format::{counted, time};
use causeway_rocketmq::wire::properties::{Disposition, reserved};
use causeway_texts::literal;

use crate::cli::Session;
use crate::cli::args::Format;
use crate::cli::args::stream::PreviewArguments;
use crate::cli::exit::{Exit, Failure};
use crate::cli::http::segment;
use crate::cli::language::own;
use crate::cli::rule::said;
use crate::cli::screen::field;
use crate::cli::table::{Cell, Column, Table};
use crate::printable::one_line;

/// Shows the result for each message.
///
/// # Errors
/// [`Failure`].
pub fn show(session: &mut Session, arguments: PreviewArguments) -> Result<Exit, Failure> {
    let PreviewArguments { name, from, to, last, since, until, full, rules } = arguments;
    let mut stream = match (name, from) {
        (Some(name), _) => {
            let answer = session.api.get(&format!("/v1/streams/{}", segment(&name)))?;
            session.api.read::<StreamView>(&answer)?.into_request()
        }
        (None, Some(from)) => CreateStream::between("", from, to.unwrap_or_default()),
        (None, None) => return Err(Failure::usage("name a stream, or say with --from where messages come from")),
    };
    rules.put_into(&mut stream)?;
    let CreateStream { source, transform, target, .. } = stream;
    let target = Some(target).filter(|target| !target.instance.is_empty());
    let asked = Preview { source, transform, target, messages: last, since, until };
    let answer = session.api.post("/v1/streams:preview", Some(&asked))?;
    if session.format == Format::Json {
        session.screen.json(&answer);
        return Ok(Exit::Done);
    }
    let PreviewAnswer { messages } = session.api.read(&answer)?;
    if messages.is_empty() {
        session.screen.line("the source holds no such message");
        return Ok(Exit::Done);
    }
    if full {
        for message in &messages {
            in_full(session, message);
        }
    } else {
        session.screen.table(&table(&messages));
    }
    let count = |outcome| messages.iter().filter(|message| message.outcome == outcome).count();
    let reported = |outcome| counted(u64::try_from(count(outcome)).unwrap_or(u64::MAX), "message");
    session.screen.line(format!(
        "{} would be copied, {} left out, {} could not be copied; nothing was changed",
        reported(RuleOutcome::Kept),
        count(RuleOutcome::LeftOut),
        count(RuleOutcome::Failed),
    ));
    Ok(Exit::Done)
}

fn table(messages: &[PreviewedMessage]) -> Table {
    let mut table = Table::new(vec![
        Column::left("MESSAGE"),
        Column::left("STORED").spare(1),
        Column::left("WOULD BE"),
        Column::left("BECAUSE").wrapped(),
    ]);
    for message in messages {
        let (word, tone) = said(message.outcome);
        table.row(vec![
            format!("{} {}", message.source, message.offset).into(),
            time(message.stored_at).into(),
            Cell::toned(if message.outcome == RuleOutcome::Kept { "copied" } else { word }, tone),
            own(why(message)).into(),
        ]);
    }
    table
}

/// Reason of the deciding rule or, for a copied message, the changes.
fn why(message: &PreviewedMessage) -> String {
    let deciding = message.rules.iter().find(|rule| rule.outcome != RuleOutcome::Kept);
    match (deciding, &message.outgoing) {
        (Some(rule), _) => format!("{}: {}", rule.rule.word(), rule.why),
        (None, Some(outgoing)) => changes(&message.original, outgoing),
        (None, None) => String::new(),
    }
}

fn changes(original: &MessageView, outgoing: &MessageView) -> String {
    let mut changed = Vec::new();
    if (&original.body, original.body_bytes) != (&outgoing.body, outgoing.body_bytes) {
        changed.push("body".into());
    }
    let all = original.properties.keys().chain(outgoing.properties.keys());
    let mut differs: Vec<&str> = all
        .filter(|name| match (original.properties.get(*name), outgoing.properties.get(*name)) {
            // Properties that every copy loses, or gets again from its broker, are not changes by a rule.
            (Some(value), None) => reserved(name.as_bytes(), value.as_bytes()) == Disposition::Keep,
            (before, after) => before != after,
        })
        .map(String::as_str)
        .collect();
    differs.sort_unstable();
    differs.dedup();
    changed.extend(differs.into_iter().map(literal));
    if changed.is_empty() { "every rule keeps it".to_owned() } else { format!("changed: {}", changed.join(", ")) }
}

fn in_full(session: &mut Session, message: &PreviewedMessage) {
    let (word, _) = said(message.outcome);
    session.screen.line(format!(
        "{} offset {}, stored {}: {word}",
        message.source,
        message.offset,
        time(message.stored_at)
    ));
    for rule in &message.rules {
        session.screen.line(format!("  {:<10} {}: {}", rule.rule.word(), said(rule.outcome).0, rule.why));
    }
    for (title, view) in [("original", Some(&message.original)), ("copy", message.outgoing.as_ref())] {
        for line in view.into_iter().flat_map(|view| message_lines(title, view)) {
            session.screen.verbatim(line);
        }
    }
    session.screen.line("");
}

/// Formats a message: its properties, then the beginning of its body.
pub fn message_lines(title: &str, message: &MessageView) -> [String; 2] {
    let MessageView { properties, body, body_is_base64, is_cut, .. } = message;
    let more = if *is_cut { "..." } else { "" };
    let form = if *body_is_base64 { " (base64)" } else { "" };
    [field(title, 11, &one_line(&listed(properties))), field("", 11, &format!("{body}{more}{form}"))]
}

fn listed(properties: &BTreeMap<String, String>) -> String {
    properties.iter().map(|(name, value)| format!("{name}={value}")).collect::<Vec<_>>().join("  ")
}
