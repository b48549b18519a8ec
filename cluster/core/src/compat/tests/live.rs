//! Golden bytes of the live types, with every tag and variant. The files of versions 7 and 8 hold those of releases
//! 0.2.0 and 0.3.0, and never change.

use super::samples::{Variants, samples_within};
use super::*;

fn read(name: &str) -> String {
    std::fs::read_to_string(format!("{}/src/testdata/{name}", env!("CARGO_MANIFEST_DIR"))).unwrap()
}

const RELEASED: [u16; 2] = [7, 8];

fn released_variants(version: u16) -> Variants {
    read(&format!("variants_v{version}.txt")).lines().map(str::to_owned).collect()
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
fn every_tag_and_variant_of_a_release_has_the_released_bytes() {
    for version in RELEASED {
        let golden = &read(&format!("everything_v{version}.txt"));
        assert_eq!(first_difference(golden, &lines(version, Some(&released_variants(version)))), None, "{version}");
    }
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
fn a_command_needs_a_later_version_than_the_previous_release_exactly_if_it_has_a_new_variant() {
    let released = released_variants(OLDEST_VERSION);
    for (command, variants) in samples_within::<Command>(OLDEST_VERSION, None).0 {
        let new = &variants - &released;
        assert_eq!(command.since() > OLDEST_VERSION, !new.is_empty(), "{new:?} in {command:?}");
    }
}
