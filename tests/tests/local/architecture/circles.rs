//! Modules of one crate depend on each other in one direction.

use std::collections::{BTreeMap, BTreeSet};

use super::{ALLOWED_ARROWS, assert_none, files, read};

type Arrows = BTreeMap<String, BTreeSet<String>>;

fn first_word(text: &str) -> &str {
    text.trim_start().split(|letter: char| !letter.is_alphanumeric() && letter != '_').next().unwrap_or_default()
}

/// Maps each name that `lib.rs` exports from a module to that module.
fn roots(files: &[String], folder: &str) -> BTreeMap<String, String> {
    let lib = format!("{folder}lib.rs");
    let text = if files.contains(&lib) { read(&lib) } else { String::new() };
    let exports = text.split(';').filter_map(|item| item.trim_start().strip_prefix("pub use "));
    let exports = exports.filter_map(|path| path.trim_start_matches("self::").split_once("::"));
    let names = exports.flat_map(|(module, names)| {
        let names = names.rsplit("::").next().unwrap_or_default().split(['{', '}', ',']).map(first_word);
        names.filter(|name| !name.is_empty()).map(|name| (name.to_owned(), module.to_owned()))
    });
    names.collect()
}

/// Maps each top-level module below `folder` to the others that it names by `crate::`, outside of tests.
fn arrows(files: &[String], folder: &str) -> Arrows {
    let (mut arrows, roots) = (Arrows::new(), roots(files, folder));
    for path in files.iter().filter(|path| path.ends_with(".rs")) {
        let Some(inner) = path.strip_prefix(folder) else { continue };
        let module = inner.split(['/', '.']).next().unwrap_or_default();
        if inner.contains("test") || inner.contains("simulation") || ["lib", "main"].contains(&module) {
            continue;
        }
        let text = read(path);
        let product = text.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
        let code: Vec<&str> = product.lines().map(|line| line.split("//").next().unwrap_or_default()).collect();
        let code = code.join("\n");
        for (at, word) in code.match_indices("crate::") {
            let rest = &code[at + word.len()..];
            let group = rest.strip_prefix('{').and_then(|group| group.split('}').next());
            for name in group.unwrap_or(rest).split(',').take(if group.is_some() { usize::MAX } else { 1 }) {
                let name = first_word(name);
                let other = roots.get(name).map_or(name, String::as_str);
                if !other.is_empty() && other != module {
                    arrows.entry(module.to_owned()).or_default().insert(other.to_owned());
                }
            }
        }
    }
    arrows
}

/// Everything that a module reaches by arrows, itself only through a circle.
fn reached(arrows: &Arrows, from: &str) -> BTreeSet<String> {
    let (mut seen, mut next) = (BTreeSet::new(), vec![from.to_owned()]);
    while let Some(module) = next.pop() {
        for other in arrows.get(&module).into_iter().flatten() {
            if seen.insert(other.clone()) {
                next.push(other.clone());
            }
        }
    }
    seen
}

#[test]
fn modules_have_no_circles() {
    let (files, mut findings) = (files(), Vec::new());
    for folder in ALLOWED_ARROWS.iter().map(|(folder, _)| *folder).chain(["node"]) {
        let source = format!("{folder}/src/");
        assert!(files.iter().any(|path| path.starts_with(&source)), "{source} has no files");
        let arrows = arrows(&files, &source);
        let circular = arrows.keys().filter(|module| reached(&arrows, module).contains(*module));
        findings.extend(circular.map(|module| format!("{source}{module}")));
    }
    assert_none(findings, "modules that depend on each other in a circle");
}

#[test]
fn a_circle_is_found() {
    let arrow = |from: &str, to: &str| (from.to_owned(), BTreeSet::from([to.to_owned()]));
    let arrows = Arrows::from([arrow("a", "b"), arrow("b", "c"), arrow("c", "b")]);
    assert!(!reached(&arrows, "a").contains("a"));
    assert!(reached(&arrows, "b").contains("b") && reached(&arrows, "c").contains("c"));
}
