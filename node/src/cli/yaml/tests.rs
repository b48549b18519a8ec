//! Tests that scalars stay as they are typed, in both directions.

use std::collections::BTreeMap;

use causeway_api::bus_rule::{DeadLetterSettings, ParameterSettings, PutRule};
use proptest::prelude::*;

use super::{from_str, to_string};
use crate::cli::declaration::Declaration;
use crate::printable::printable;

/// Plain scalars that YAML libraries change, and that are strings in JSON.
const TEXTS: &str = "Y n NO yes on Off TRUE Null ~ 0532 007 0x1F 0o17 1_000 12:30 +1 .5 1. .inf .nan 2026-01-02";

/// Numbers of JSON that change on their way through a float.
const NUMBERS: &str = "1.10 1e3 1E+3 -0 7.0 1e999 9007199254740993 18446744073709551616 0.1234567890123456789012";

fn rule(rest: &str) -> PutRule {
    from_str(&format!("name: r\nbus: b\n{rest}")).unwrap()
}

#[test]
fn patterns_keep_texts_and_the_literals_of_json() {
    for text in TEXTS.split(' ') {
        assert_eq!(rule(&format!("pattern: {{{text}: [{text}]}}")).pattern, format!(r#"{{"{text}":["{text}"]}}"#));
    }
    for literal in NUMBERS.split(' ').chain(["true", "false", "null", "532", "\"532\"", "\"true\""]) {
        assert_eq!(rule(&format!("pattern: {{a: [{literal}]}}")).pattern, format!(r#"{{"a":[{literal}]}}"#));
    }
    let pattern = rule("pattern: {b: [NO, SE, !!str 7], a: [{exists: no}]}").pattern;
    assert_eq!(pattern, r#"{"a":[{"exists":false}],"b":["NO","SE","7"]}"#);
}

#[test]
fn texts_stay_as_typed_in_every_kind_of_field() {
    for typed in TEXTS.split(' ').chain(NUMBERS.split(' ')) {
        let parameters = format!("{{keys: {typed}, body: {{template: {typed}}}}}");
        let read =
            rule(&format!("description: {typed}\ntargets: [{{id: {typed}, type: http, parameters: {parameters}}}]"));
        let target = &read.targets[0];
        assert_eq!([&read.description, &target.id], [typed; 2]);
        assert!(target.parameters["keys"] == ParameterSettings::Constant(typed.to_owned()), "{typed}");
        assert!(target.parameters["body"] == ParameterSettings::of(Some("TEMPLATE"), None, Some(typed.to_owned())));
        let labels: BTreeMap<String, String> = from_str(&format!("{typed}: {typed}")).unwrap();
        assert_eq!(labels, [(typed.to_owned(), typed.to_owned())].into());
    }
    for bus in ["no", "007", "2026"] {
        assert_eq!(
            from_str::<DeadLetterSettings>(&format!("bus: {bus}")).unwrap(),
            DeadLetterSettings::Bus { bus: bus.into() }
        );
    }
}

#[test]
fn truth_values_and_numbers_take_the_spellings_of_yaml() {
    assert_eq!(from_str::<Vec<bool>>("[yes, Off, Y, TRUE, no]").unwrap(), [true, false, true, true, false]);
    assert_eq!(from_str::<Vec<u32>>("[1_000, 0x1F, 010, '7']").unwrap(), [1_000, 31, 10, 7]);
    assert_eq!(from_str::<Vec<Option<String>>>("- ~\n-\n- '~'").unwrap(), [None, None, Some("~".to_owned())]);
}

#[test]
fn aliases_and_merge_keys_are_resolved_within_bounds() {
    let read = rule("targets:\n- &a {id: a, type: http, parameters: {keys: &k 007}}\n- {<<: *a, id: *k}\n---\n");
    assert_eq!((read.targets[1].id.as_str(), &read.targets[1].parameters), ("007", &read.targets[0].parameters));
    let doubling: String = (1..60).map(|n| format!("- &a{n} [*a{0}, *a{0}]\n", n - 1)).collect();
    for text in [format!("- &a0 x\n{doubling}"), "[".repeat(200) + &"]".repeat(200), "&a [*a]".to_owned()] {
        let fault = from_str::<serde::de::IgnoredAny>(&text).unwrap_err().to_string();
        assert!(fault.contains("nested too deeply"), "{fault}");
    }
}

#[test]
fn faults_name_line_and_key_and_no_type_of_rust() {
    let target = |member: &str| format!("rules: [{{name: r, bus: b, targets: [{{id: a, type: http, {member}}}]}}]");
    for (text, fault) in [
        (target("concurrency: many"), "concurrency: expected a whole number from 0 to 4294967295"),
        (target("concurrency: -1"), "concurrency: expected a whole number from 0 to 4294967295"),
        (target("retry: [a]"), "retry: expected one of backoff"),
        ("rules: [{name: {a: b}}]".to_owned(), "name: expected a text; write it in quotes"),
        ("rules: [{enabled: maybe}]".to_owned(), "enabled: expected true or false"),
        ("rules: [{name: }]".to_owned(), "name: a value is missing"),
        ("rules: [7]".to_owned(), "rules: expected an object"),
        ("rules: 7".to_owned(), "rules: expected a list"),
        ("rules: [{name: ~}]".to_owned(), "rules: missing field `bus`"),
        ("version: 1".to_owned(), "the key \"version\" is there twice; keep one"),
    ] {
        let found = from_str::<Declaration>(&format!("version: 1\n{text}")).unwrap_err().to_string();
        assert!(found.starts_with(&format!("line 2: {fault}")), "{found}");
    }
}

proptest! {
    #[test]
    fn any_text_comes_back_also_from_the_writer_of_earlier_releases(
        text in prop_oneof![
            "[ \n\r\t\u{1b}\u{85}\u{9b}\u{202e}\u{2028}\u{feff}a1.:#'\"\\\\~<{-]{0,6}",
            "[a-z \n]{70,200}",
            proptest::sample::select(TEXTS.split(' ').chain(NUMBERS.split(' ')).chain(["<<", "null"]).collect::<Vec<_>>())
                .prop_map(str::to_owned),
        ],
    ) {
        let value = BTreeMap::from([(text.clone(), vec![Some(text.clone()), None])]);
        let written = to_string(&value).unwrap();
        prop_assert!(printable(&written) == written);
        prop_assert_eq!(&from_str::<BTreeMap<String, Vec<Option<String>>>>(&written).unwrap(), &value, "{}", written);
        let under_plain_key = BTreeMap::from([("a".to_owned(), text.clone())]);
        let written = to_string(&under_plain_key).unwrap();
        prop_assert!(written.starts_with("a:") && printable(&written) == written);
        prop_assert_eq!(from_str::<BTreeMap<String, String>>(&written).unwrap(), under_plain_key, "{}", written);
        let parameters = BTreeMap::from([("body".to_owned(), ParameterSettings::Constant(text))]);
        let earlier = serde_saphyr::to_string(&parameters).unwrap();
        prop_assert!(from_str::<BTreeMap<String, ParameterSettings>>(&earlier).unwrap() == parameters, "{}", earlier);
    }
}
