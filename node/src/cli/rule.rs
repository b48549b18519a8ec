//! `causeway rule test`: applies rules to one message. Needs no node, because rules are the same everywhere.

use std::collections::BTreeMap;
use std::io::Read;
use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use causeway_admin::http::body::MAXIMUM_BODY_BYTES;
use causeway_admin::streams::rules::try_rules;
use causeway_api::error::ErrorBody;
use causeway_api::rule::{RuleFilter, RuleMessage, RuleOutcome, RuleTest, RuleTestAnswer, RuleVerdict};
use causeway_core::file_text::decode;
use causeway_core::rules::TransformRules;

use crate::cli::args::Format;
use crate::cli::args::rule::RuleTestArguments;
use crate::cli::args::stream::RuleOptions;
use crate::cli::exit::{Exit, Failure};
use crate::cli::language::own;
use crate::cli::preview::message_lines;
use crate::cli::screen::Screen;
use crate::cli::stream_options::parse_transform;
use crate::cli::table::{Cell, Column, Table, Tone};

/// File name that means standard input.
const STANDARD_INPUT: &str = "-";

/// Shows the result of each rule. Fails if a rule cannot be applied to the message.
pub fn test(arguments: RuleTestArguments, format: Format, screen: &mut Screen) -> Exit {
    match tried(arguments, format) {
        Ok(answer) => {
            show(&answer, format, screen);
            if answer.outcome == RuleOutcome::Failed { Exit::Failed } else { Exit::Done }
        }
        Err(failure) => super::complain(&failure, format, screen),
    }
}

fn tried(arguments: RuleTestArguments, format: Format) -> Result<RuleTestAnswer, Failure> {
    let asked = read(arguments)?;
    let answer = try_rules(&asked).map_err(|faults| {
        let bodies = faults.iter().map(|fault| ErrorBody::new(fault.code, &fault.message, fault.field.as_deref()));
        Failure { exit: Exit::Usage, faults: bodies.collect(), advice: None }
    })?;
    // Without a transform, the copy equals the message that was typed, so it is shown only in JSON.
    let is_news = format == Format::Json || asked.transform != TransformRules::default();
    let outgoing = answer.outgoing.filter(|_| is_news);
    Ok(RuleTestAnswer { outgoing, ..answer })
}

fn read(arguments: RuleTestArguments) -> Result<RuleTest, Failure> {
    let RuleTestArguments { rules, event, message_tag, message_keys, properties, body, .. } = arguments;
    let RuleOptions { tag, sql, pattern, transform, body_format } = rules.read()?;
    let filter = RuleFilter { tag, sql: given(sql), pattern: given(pattern) };
    let transform = transform.as_deref().map(parse_transform).transpose()?.unwrap_or_default();
    if let Some(file) = event {
        let event = Some(text_of(file.strip_prefix('@').unwrap_or(&file))?);
        return Ok(RuleTest { filter, transform, message: None, event });
    }
    let mut unique = BTreeMap::new();
    for (name, value) in properties {
        if unique.insert(name.clone(), value).is_some() {
            return Err(Failure::usage(format!("--property {name} is given twice: a message has each property once")));
        }
    }
    let (body, body_is_base64) = body.map(body_of).transpose()?.unwrap_or_default();
    let message = RuleMessage {
        region: arguments.region.unwrap_or_default(),
        instance: arguments.instance.unwrap_or_default(),
        topic: arguments.topic.unwrap_or_default(),
        tag: message_tag,
        keys: message_keys,
        properties: unique,
        body,
        body_is_base64,
        body_format: body_format.unwrap_or_default(),
    };
    Ok(RuleTest { filter, transform, message: Some(message), event: None })
}

/// An empty rule means none, as for a stream.
fn given(rule: Option<String>) -> Option<String> {
    rule.filter(|rule| !rule.trim().is_empty())
}

/// Returns the text of a rule, or the contents of the file named after `@`. Rejects an empty file, because removing the
/// rule by mistake would copy everything.
pub(super) fn rule_text(typed: String) -> Result<String, Failure> {
    let Some(file) = typed.strip_prefix('@') else { return Ok(typed) };
    let text = text_of(file)?;
    if text.trim().is_empty() {
        return Err(Failure::usage(format!("{file} is empty; to take a rule away write '' in place of a file")));
    }
    Ok(text)
}

/// Returns the body as it is sent, and true if that is base64.
fn body_of(typed: String) -> Result<(String, bool), Failure> {
    let Some(file) = typed.strip_prefix('@') else { return Ok((typed, false)) };
    Ok(String::from_utf8(bytes_of(file)?)
        .map_or_else(|error| (STANDARD.encode(error.as_bytes()), true), |text| (text, false)))
}

/// Reads a text file in the encoding that its editor chose.
fn text_of(file: &str) -> Result<String, Failure> {
    decode(&bytes_of(file)?).map(|text| text.to_string()).map_err(|error| unreadable(file, error))
}

/// Reads a file, limited to the maximum size of a request.
fn bytes_of(file: &str) -> Result<Vec<u8>, Failure> {
    let failed = |error: std::io::Error| unreadable(file, error);
    let input: Box<dyn Read> = if file == STANDARD_INPUT {
        Box::new(std::io::stdin())
    } else {
        Box::new(std::fs::File::open(Path::new(file)).map_err(failed)?)
    };
    let limit = u64::try_from(MAXIMUM_BODY_BYTES).unwrap_or(u64::MAX).saturating_add(1);
    let mut bytes = Vec::new();
    if input.take(limit).read_to_end(&mut bytes).map_err(failed)? > MAXIMUM_BODY_BYTES {
        return Err(unreadable(file, format_args!("it is larger than {MAXIMUM_BODY_BYTES} bytes")));
    }
    Ok(bytes)
}

fn unreadable(file: &str, why: impl std::fmt::Display) -> Failure {
    Failure::usage(format!("{file} cannot be read: {why}"))
}

fn show(answer: &RuleTestAnswer, format: Format, screen: &mut Screen) {
    if format == Format::Json {
        return screen.json(&serde_json::to_value(answer).unwrap_or_default());
    }
    if !answer.rules.is_empty() {
        let mut table = Table::new(vec![Column::left("RULE"), Column::left("SAYS"), Column::left("WHY").wrapped()]);
        for RuleVerdict { rule, outcome, why } in &answer.rules {
            let (word, tone) = said(*outcome);
            table.row(vec![rule.word().into(), Cell::toned(word, tone), own(why.as_str()).into()]);
        }
        screen.table(&table);
    }
    screen.line(match answer.outcome {
        RuleOutcome::Kept => "the message would be copied",
        RuleOutcome::LeftOut => "the message would be left out",
        RuleOutcome::Failed => {
            "the message cannot be copied: it would stop its queue, or become a dead letter or parked"
        }
    });
    for line in answer.outgoing.iter().flat_map(|copy| message_lines("as", copy)) {
        screen.verbatim(line);
    }
}

/// Name and tone of an outcome.
pub(super) fn said(outcome: RuleOutcome) -> (&'static str, Tone) {
    match outcome {
        RuleOutcome::Kept => ("kept", Tone::Good),
        RuleOutcome::LeftOut => ("left out", Tone::Plain),
        RuleOutcome::Failed => ("failed", Tone::Bad),
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use super::*;
    use crate::cli::execute;
    use crate::cli::tests::captured;

    fn typed(arguments: &[&str]) -> (Exit, String, String) {
        let (screen, out, err) = captured(120);
        let all = ["causeway", "rule", "test"].iter().chain(arguments).map(Into::into);
        (execute(all, screen), out.text(), err.text())
    }

    #[test]
    fn a_file_that_holds_nothing_is_no_rule() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let typed_file = format!("@{}", file.path().display());
        let (exit, _, err) = typed(&["--pattern", &typed_file]);
        assert_eq!(exit, Exit::Usage);
        assert!(err.contains("is empty; to take a rule away"), "{err}");
    }

    #[test]
    fn a_message_is_tried_and_reported() {
        let (exit, out, err) = typed(&[
            "--tag",
            "paid || shipped",
            "--sql",
            "amount > 100",
            "--message-tag",
            "paid",
            "--property",
            "amount=7",
        ]);
        assert_eq!((exit, err.as_str()), (Exit::Done, ""));
        let lines: Vec<_> = out.lines().map(str::trim).collect();
        assert_eq!(
            lines,
            [
                "RULE  SAYS      WHY",
                "tag   kept      its tag \"paid\" is listed",
                "sql   left out  false; amount is \"7\"",
                "the message would be left out",
            ]
        );
    }

    #[test]
    fn patterns_bodies_and_events_come_from_files() {
        let mut files = Vec::new();
        for text in [r#"{"data":{"body":{"n":[{"numeric":[">",1]}]}}}"#, r#"{"n":2}"#, r#"{"data":{"body":{"n":1}}}"#] {
            let mut file = tempfile::NamedTempFile::new().unwrap();
            file.write_all(text.as_bytes()).unwrap();
            files.push(file);
        }
        let at: Vec<String> = files.iter().map(|file| format!("@{}", file.path().display())).collect();
        let (exit, out, _) = typed(&["--pattern", &at[0], "--body", &at[1], "--body-format", "json"]);
        assert_eq!(exit, Exit::Done);
        assert!(out.contains("would be copied"), "{out}");
        let (_, out, _) = typed(&["--pattern", &at[0], "--event", &at[2], "-o", "json"]);
        let answer: RuleTestAnswer = serde_json::from_str(&out).unwrap();
        assert_eq!(answer.outcome, RuleOutcome::LeftOut);
        let (_, out, _) = typed(&["--tag", "a", "--message-tag", "a", "-o", "json"]);
        let answer: RuleTestAnswer = serde_json::from_str(&out).unwrap();
        assert!(answer.outgoing.is_some(), "scripts always get the copy: {out}");
    }

    #[test]
    fn a_transform_shows_what_would_be_copied() {
        let transform = r#"{"keys":{"form":"JSONPATH","value":"$.data.userProperties.order"}}"#;
        let (exit, out, err) = typed(&["--transform", transform, "--property", "order=7", "--body", "x"]);
        assert_eq!((exit, err.as_str()), (Exit::Done, ""));
        let lines: Vec<_> = out.lines().map(str::trim).collect();
        assert_eq!(lines, ["the message would be copied", "as         KEYS=7  order=7", "x"]);
    }

    #[test]
    fn a_message_that_cannot_be_judged_is_a_failure() {
        let mut body = tempfile::NamedTempFile::new().unwrap();
        body.write_all(&[0xff, 0]).unwrap();
        let body = format!("@{}", body.path().display());
        let pattern = r#"{"data":{"body":["x"]}}"#;
        let (exit, out, _) = typed(&["--pattern", pattern, "--body", &body]);
        assert!(exit == Exit::Failed && out.contains("the body is not UTF-8"), "{out}");
        let (exit, ..) = typed(&["--pattern", pattern, "--body", &body, "--body-format", "binary"]);
        assert_eq!(exit, Exit::Done);
    }

    #[test]
    fn a_file_may_be_saved_by_any_editor() {
        let text = "\u{feff}amount > 5";
        let utf16: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
        for bytes in [text.as_bytes(), &utf16] {
            let mut file = tempfile::NamedTempFile::new().unwrap();
            file.write_all(bytes).unwrap();
            let (exit, out, err) = typed(&["--sql", &format!("@{}", file.path().display()), "--property", "amount=6"]);
            assert!(exit == Exit::Done && out.contains("would be copied"), "{out}{err}");
        }
    }

    #[test]
    fn faults_name_what_was_typed() {
        for (arguments, said) in [
            (&["--message-tag", "x"][..], "--tag, --sql, --pattern, --transform: there is no rule to try"),
            (&["--sql", "", "--pattern", ""], "there is no rule to try"),
            (&["--tag", "a | b"], "--tag: at byte 2: a single | does not join tags"),
            (&["--sql", "a LIKE 'x%'"], "write CONTAINS, STARTSWITH or ENDSWITH"),
            (&["--pattern", "@/nowhere/at/all"], "/nowhere/at/all cannot be read"),
            (&["--tag", "*", "--property", "a"], "write NAME=VALUE"),
            (&["--tag", "*", "--property", "a=1", "--property", "a=2"], "--property a is given twice"),
            (&["--tag", "*", "--event", "x", "--body", "y"], "cannot be used with"),
        ] {
            let (exit, _, err) = typed(arguments);
            assert!(exit == Exit::Usage && err.contains(said), "{arguments:?}: {err}");
        }
    }
}
