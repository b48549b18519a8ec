//! Every configuration that the previous release shows is valid, and means the same.

use causeway::config::{NodeConfig, parse};

use causeway_tests::released::released;
use causeway_tests::repository::assert_none;

fn loaded(text: &str, variables: &[(String, String)]) -> NodeConfig {
    let loaded = parse(text, "released", variables.iter().cloned());
    loaded.unwrap_or_else(|faults| panic!("{faults}\n{text}")).config
}

/// The value in a line of debug text; none in a line of names and brackets. Names of types and variants may change.
fn value(line: &str) -> Option<&str> {
    let line = line.trim().trim_end_matches(',');
    let value = line.split_once(": ").filter(|(name, _)| !name.contains(['"', ':'])).map_or(line, |(_, value)| value);
    let is_name = value.starts_with(|letter: char| letter.is_ascii_uppercase());
    let is_bracket = value.ends_with(['{', '(', '[']) || value.starts_with(['}', ')']) || value == "]";
    (!is_name && !is_bracket).then_some(value)
}

/// The values in the debug text of a configuration.
fn values(text: &str) -> Vec<&str> {
    let mut values: Vec<&str> = text.lines().filter_map(value).collect();
    values.sort_unstable();
    values
}

/// Returns the items that the first list has more often than the second one.
fn beyond<'a>(first: &[&'a str], second: &[&str]) -> Vec<&'a str> {
    let mut second = second.to_vec();
    let is_more = |value: &&'a str| match second.iter().position(|other| other == value) {
        Some(place) => {
            second.remove(place);
            false
        }
        None => true,
    };
    first.iter().copied().filter(is_more).collect()
}

#[test]
fn the_example_is_the_defaults() {
    let example = loaded(&released("cadf072/example.toml"), &[]);
    assert_eq!(format!("{example:#?}"), format!("{:#?}", loaded("version = 1", &[])));
}

#[test]
fn a_file_with_every_key_has_the_same_values() {
    let (file, before) = (released("cadf072/every_key.toml"), released("cadf072/every_key.golden"));
    let config = format!("{:#?}", loaded(&file, &[]));
    let missing = beyond(&values(&before), &values(&config));
    assert_eq!(missing, [""; 0], "values of the released build\n{config}");
}

/// Each line is `SECTION.NAME = VALUE | BEFORE | AFTER`: which value of the defaults becomes which one when this key
/// alone is set. Both are empty where a value is one of several words.
#[test]
fn each_key_alone_changes_what_it_changed_in_the_file_and_as_a_variable() {
    let default = format!("{:#?}", loaded("version = 1", &[]));
    let mut wrong = Vec::new();
    for line in released("cadf072/keys.txt").lines() {
        let [setting, before, after] = line.split(" | ").collect::<Vec<_>>()[..] else { panic!("{line}") };
        let (path, value) = setting.split_once(" = ").unwrap();
        let (section, name) = path.split_once('.').unwrap();
        let file = format!("{:#?}", loaded(&format!("version = 1\n[{section}]\n{name} = {value}\n"), &[]));
        let variable = format!("CAUSEWAY_{}_{}", section.to_uppercase(), name.to_uppercase());
        let variable = (variable, value.trim_matches('"').to_owned());
        assert_eq!(format!("{:#?}", loaded("version = 1", &[variable])), file, "{path} as a variable");
        let (old, new) = (values(&default), values(&file));
        let changes = [beyond(&old, &new).join(" "), beyond(&new, &old).join(" ")];
        if file == default || changes != [before, after] {
            wrong.push(format!("{line}, but now {changes:?}"));
        }
    }
    assert_none(wrong, "keys that meant something else");
}
