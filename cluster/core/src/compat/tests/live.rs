//! Golden bytes of the live types, with every tag and variant. The files of version 7 hold those of release 0.2.0, and
//! never change.

use super::samples::{Variants, samples_within};
use super::*;

fn read(name: &str) -> String {
    std::fs::read_to_string(format!("{}/src/testdata/{name}", env!("CARGO_MANIFEST_DIR"))).unwrap()
}

fn released_variants() -> Variants {
    read("variants_v7.txt").lines().map(str::to_owned).collect()
}

/// One line for each sample of commands, their outcomes, and states.
fn lines(version: u16, variants: Option<&Variants>) -> Vec<String> {
    fn of<T: Serialize + DeserializeOwned>(version: u16, variants: Option<&Variants>) -> Vec<String> {
        let line = |(value, _): (T, _)| {
            let bytes = codec::encode(&value).unwrap();
            assert_eq!(codec::encode(&codec::decode::<T>(&bytes).unwrap()).unwrap(), bytes);
            hex(&bytes)
        };
        samples_within(version, variants.cloned()).0.into_iter().map(line).collect()
    }
    [of::<Command>(version, variants), of::<Outcome>(version, variants), of::<State>(version, variants)].concat()
}

fn first_difference(golden: &str, lines: &[String]) -> Option<usize> {
    let golden = Vec::from_iter(golden.lines());
    (0..golden.len().max(lines.len())).find(|at| golden.get(*at).copied() != lines.get(*at).map(String::as_str))
}

#[test]
fn every_tag_and_variant_of_version_7_has_the_released_bytes() {
    let golden = &read("everything_v7.txt");
    assert_eq!(first_difference(golden, &lines(7, Some(&released_variants()))), None);
}

#[test]
fn every_tag_and_variant_of_the_current_version_has_its_bytes() {
    let file = format!("{}/src/testdata/everything_v{CURRENT_VERSION}.txt", env!("CARGO_MANIFEST_DIR"));
    let lines = lines(CURRENT_VERSION, None);
    if first_difference(&std::fs::read_to_string(&file).unwrap_or_default(), &lines).is_some() {
        std::fs::write(format!("{file}.tmp"), lines.join("\n") + "\n").unwrap();
        panic!("the stored form has changed: if no release has this version, put {file}.tmp in its place");
    }
}

#[test]
fn a_command_needs_version_8_exactly_if_it_has_a_new_variant() {
    let released = released_variants();
    for (command, variants) in samples_within::<Command>(7, None).0 {
        let new = &variants - &released;
        assert_eq!(command.since() > 7, !new.is_empty(), "{new:?} in {command:?}");
    }
}
