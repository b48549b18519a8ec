//! Commands answer in plain words, and their tables fit 100 columns in a pipe.

use std::ffi::OsString;

use causeway_texts::Language;
use serde_json::{Value, json};

use super::{captured, server};
use crate::cli::table::count;
use crate::cli::{execute, language, paragraph};

/// The output of a command that writes to a pipe.
fn piped(answers: &[Value], command: &str) -> String {
    let (address, _) = server(answers.iter().map(|answer| (200, answer.to_string())).collect());
    let (mut screen, out, err) = captured(usize::MAX);
    screen.text_width = paragraph::WIDTH;
    execute(["causeway", "--address", &address].into_iter().chain(command.split(' ')).map(OsString::from), screen);
    assert_eq!(err.text(), "");
    out.text()
}

fn assert_fits(out: &str) {
    assert_eq!(out.lines().find(|line| count(line) > 100), None, "{out}");
}

#[test]
fn readiness_fits_100_columns_and_keeps_its_commands_whole() {
    let message = "qingdao does not answer: cannot connect to name server 10.0.0.1:9876: Connection refused; cannot \
                   connect to name server 10.0.0.2:9876: Connection refused";
    let advice = "if qingdao is lost: causeway link failover dr --to hohhot";
    let check = |subject: &str, cause: Option<&str>| json!({ "subject": subject, "verdict": "at_risk", "message": message, "advice": advice, "cause": cause });
    let prevented = ["topics", "copies", "settings", "consumers", "clients", "transactions", "delayed", "objective"];
    let checks = [check("copying", None)].into_iter().chain(prevented.map(|one| check(one, Some("primary_away"))));
    let answer = [json!({
        "link": "dr", "at": 0, "primary": "qingdao", "standby": "hohhot", "verdict": "at_risk",
        "checks": Vec::from_iter(checks),
    })];
    let out = piped(&answer, "link readiness dr");
    assert_fits(&out);
    assert!(out.split_whitespace().collect::<Vec<_>>().join(" ").contains(message), "{out}");
    assert!(out.contains(&format!("\n    -> {advice}\n")), "{out}");
    assert!(piped(&answer, "link readiness dr -o wide").contains(message));

    language::choose(Language::Chinese);
    let out = piped(&answer, "link readiness dr");
    assert_fits(&out);
    assert!(out.contains("causeway link failover dr --to hohhot"), "{out}");
}

#[test]
fn a_synced_setting_is_shown_without_the_harm_that_it_no_longer_does() {
    let difference = |name: &str, result: &str| {
        json!({
            "kind": "user", "name": name, "setting": "exists", "at_primary": "true", "at_standby": "false", "since": 0,
            "why": format!("{name} is refused"), "is_alignable": result != "left", "result": result,
        })
    };
    let differences = [difference("shop", "aligned"), difference("web", "would_align"), difference("root", "left")];
    let answer = json!({ "dry_run": false, "standby": "hohhot", "differences": differences, "has_more": false });
    let table = [
        "  OF         SETTING  AT PRIMARY  AT STANDBY  RESULT",
        "  user shop  exists   yes         no          synced",
        "  user web   exists   yes         no          would sync",
        "    until it is synced: web is refused",
        "  user root  exists   yes         no          not synced",
        "    root is refused",
    ];
    assert_eq!(Vec::from_iter(piped(&[answer], "link sync-settings dr").lines()), table);
}

#[test]
fn the_findings_of_a_move_are_worded_and_unknown_ones_are_kept() {
    let plan = json!({ "at": 0, "findings": ["retries_stay", "of_a_later_release"] });
    let record =
        json!({ "kind": "switchover", "from": "a", "to": "b", "began": 0, "ended": 9, "steps": [], "plan": plan });
    let out = piped(&[json!({ "items": [record] })], "link moves dr");
    let findings = "  findings   pending retries stay at the old primary\n             of_a_later_release\n";
    assert!(out.contains(findings), "{out}");
}

#[test]
fn pause_and_resume_say_what_they_did() {
    let view = |version: u64| {
        let settings = causeway_api::event_stream::PutEventStream::new(
            "pay",
            causeway_api::bus_rule::TargetSettings::new("", "http"),
        );
        json!({ "name": "pay", "version": version, "created_at": 0, "settings": settings, "status": [], "warnings": [] })
    };
    for (verb, after, said) in [
        ("pause", 2, "event stream pay is paused\n"),
        ("pause", 1, "event stream pay is paused\n"),
        ("resume", 2, "event stream pay is resumed\n"),
    ] {
        assert_eq!(piped(&[view(1), view(after)], &format!("event-stream {verb} pay")), said);
    }
}

#[test]
fn a_missing_topic_is_named_in_chinese_without_english_words() {
    for english in [
        "cannot read topic tmp at ht: topic tmp has no route in any name server",
        "instance ht has no route for topic tmp",
        "event stream pay is paused",
    ] {
        let chinese = Language::Chinese.translate(english);
        let words = chinese.split(|letter: char| !letter.is_ascii_lowercase());
        assert_eq!(
            words.into_iter().find(|word| ["of", "at", "is", "for", "stream"].contains(word)),
            None,
            "{chinese}"
        );
    }
}
