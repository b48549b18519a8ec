//! Checks that the links, paths and tests named in the documentation exist.

use std::collections::BTreeSet;
use std::path::Path;

use causeway_tests::repository::{self, files, read};

use super::assert_none;

/// Prefixes that make a word in code font a path of the repository.
const FOLDERS: [&str; 7] = [".ci/", "cluster/", "deploy/", "docs/", "node/", "storage/", "tests/"];

/// Paths and texts of all pages for readers.
fn pages() -> Vec<(String, String)> {
    let is_page = |path: &String| path.ends_with(".md") && !path.starts_with("tests/");
    let pages: Vec<_> = files().iter().filter(|path| is_page(path)).map(|path| (path.clone(), read(path))).collect();
    assert!(pages.iter().any(|(path, _)| path == "README.md"), "the pages are found");
    pages
}

/// The page without its examples.
fn prose(page: &str) -> String {
    page.split("```").step_by(2).collect()
}

/// Targets of the links and pictures that stay in the repository.
fn links(page: &str) -> Vec<String> {
    let text: String = prose(page).split('`').step_by(2).collect();
    let targets = text.split("](").skip(1).filter_map(|rest| Some(rest.split_once(')')?.0));
    targets.filter(|target| !target.contains("://")).map(str::to_owned).collect()
}

/// Anchors of the headings, as GitHub forms them.
fn anchors(page: &str) -> BTreeSet<String> {
    let anchor = |heading: &str| {
        let heading = heading.trim_start_matches('#').trim().to_lowercase().replace(' ', "-");
        heading.chars().filter(|sign| sign.is_alphanumeric() || "-_".contains(*sign)).collect()
    };
    prose(page).lines().filter(|line| line.starts_with('#')).map(anchor).collect()
}

/// Words in code font, of examples too. Patterns such as `deploy/*.json` are cut after their folder.
fn code_words(page: &str) -> Vec<&str> {
    let code = page.split("```").enumerate().flat_map(|(index, part)| match index % 2 {
        0 => part.split('`').skip(1).step_by(2).collect(),
        _ => vec![part],
    });
    let words = code.flat_map(|code| code.split(|sign: char| !sign.is_ascii_alphanumeric() && !"/._-$".contains(sign)));
    words.map(|word| word.trim_end_matches('.')).collect()
}

#[test]
fn links_anchors_and_words_are_found_in_a_page() {
    let page = "# At 3 a.m.: `run`\n\n[a](b.md#c), [web](https://example.com), `[x](y)`, `node/src/a.rs`.\n\n\
                ```\n# comment [x](z)\ncat deploy/*.json\n```\n\n## 切回？\n\n![picture](../p.png)\n";
    assert_eq!(links(page), ["b.md#c", "../p.png"]);
    assert_eq!(anchors(page), ["at-3-am-run", "切回"].map(str::to_owned).into());
    let paths: Vec<&str> = code_words(page).into_iter().filter(|word| word.contains('/')).collect();
    assert_eq!(paths, ["node/src/a.rs", "deploy/"]);
}

#[test]
fn every_link_leads_to_a_file_and_its_heading() {
    let mut broken = Vec::new();
    for (path, page) in pages() {
        for link in links(&page) {
            let (file, anchor) = link.split_once('#').unwrap_or((&link, ""));
            let file = if file.is_empty() { path.clone().into() } else { Path::new(&path).with_file_name(file) };
            let file = file.to_str().expect("paths are text");
            let has_anchor = || anchors(&read(file)).contains(anchor);
            if !repository::path(file).exists() || !(anchor.is_empty() || has_anchor()) {
                broken.push(format!("{path}: {link}"));
            }
        }
    }
    assert_none(broken, "links that lead nowhere");
}

/// mdBook leaves out a page that its table of contents does not list.
#[test]
fn every_page_is_in_the_summary_once() {
    let listed = links(&read("docs/SUMMARY.md"));
    let pages = pages().into_iter().filter_map(|(path, _)| Some(path.strip_prefix("docs/")?.to_owned()));
    let is_wrong = |page: &String| page != "SUMMARY.md" && listed.iter().filter(|link| *link == page).count() != 1;
    assert_none(pages.filter(is_wrong).collect(), "pages that docs/SUMMARY.md does not list exactly once");
}

#[test]
fn every_named_path_exists() {
    let (files, mut gone) = (files(), Vec::new());
    for (path, page) in pages() {
        for word in code_words(&page) {
            let exists = if FOLDERS.iter().any(|folder| word.starts_with(folder)) {
                repository::path(word).exists()
            } else {
                !word.ends_with(".rs") || files.iter().any(|file| file.ends_with(&format!("/{word}")))
            };
            if !exists {
                gone.push(format!("{path}: {word}"));
            }
        }
    }
    assert_none(gone, "paths that do not exist");
}

/// The page names most tests by their file, which [`every_named_path_exists`] checks, and some by their function.
#[test]
fn every_test_named_by_an_invariant_exists() {
    let page = read("docs/invariants.md");
    let is_test = |word: &&str| {
        word.matches('_').count() >= 3 && word.chars().all(|sign| sign.is_ascii_lowercase() || sign == '_')
    };
    let mut names: BTreeSet<&str> = code_words(&page).into_iter().filter(is_test).collect();
    assert!(!names.is_empty(), "the page names tests");
    for path in files().iter().filter(|path| path.ends_with(".rs")) {
        let code = read(path);
        for function in code.lines().filter_map(|line| line.split_once("fn ")?.1.split('(').next()) {
            names.retain(|name| !function.contains(name));
        }
    }
    assert_none(names.into_iter().map(str::to_owned).collect(), "tests that do not exist");
}

/// The crates turn doctests off, because the search for them takes seconds in each.
#[test]
fn no_comment_has_an_example_that_would_be_a_doctest() {
    let has_example = |path: &&String| {
        let text = read(path);
        let comments = text.lines().map(str::trim_start).filter(|line| line.starts_with("//"));
        let fences = comments.filter_map(|line| line.trim_start_matches(['/', '!', ' ']).strip_prefix("```"));
        fences.step_by(2).any(|language| !["text", "json"].contains(&language))
    };
    let found = files().iter().filter(|path| path.ends_with(".rs")).filter(has_example).cloned().collect();
    assert_none(found, "examples that no test compiles");
}
