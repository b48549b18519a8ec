//! The rules of the house that a compiler does not check: who may name what, how long a file may be, what stands at
//! the top level, what may depend on what, and that every error code has its page.

mod circles;
mod console;
mod docs;
mod texts;

use std::collections::BTreeSet;
use std::process::Command;

use causeway_core::error_code::ErrorCode;
use causeway_tests::members::succeeded;
use causeway_tests::repository::{assert_none, files, read};

const MAXIMUM_LINES: usize = 500;
const MAXIMUM_COLUMNS: usize = 120;
const TOP_LEVEL: &[&str] =
    &["Cargo.lock", "Cargo.toml", "LICENSE", "README.md", "cluster", "deploy", "docs", "node", "storage", "tests"];

/// A word that only the crates below these folders may use in code.
const OWNED_WORDS: &[(&str, &[&str])] = &[
    ("sled::", &["storage/"]),
    ("raft::", &["cluster/src/", "cluster/tests/", "cluster/examples/"]),
    ("rocketmq_protocol", &["node/rocketmq/"]),
    ("rocketmq_broker", &["node/sandbox/region/"]),
    ("rocketmq_namesrv", &["node/sandbox/region/"]),
    ("actix_web", &["node/admin/"]),
    ("tonic", &["node/rocketmq-grpc/"]),
    // Others read and write times with `clock` and `format` of the core.
    ("jiff::", &["cluster/core/", "node/bus/", "node/rocketmq-grpc/", "node/rules/", "node/targets/", "tests/"]),
    ("prost", &["cluster/protobuf/", "cluster/raft-proto/", "node/otlp/", "node/rocketmq-grpc/"]),
    // The sandbox is built without the commands.
    ("causeway::cli", &["node/src/", "node/tests/", "tests/"]),
    ("clap::", &["node/src/", "node/tests/", "node/sandbox/", "tests/"]),
];

/// The crates of the product, each with those of ours that it may depend on. A higher one may name one that
/// stands lower; there are no circles.
const ALLOWED_ARROWS: &[(&str, &[&str])] = &[
    ("cluster/core", &[]),
    ("cluster/host", &[]),
    ("cluster/protobuf", &[]),
    ("cluster/raft-proto", &[]),
    ("storage", &["core"]),
    ("cluster", &["core", "host", "storage"]),
    ("node/rules", &["core"]),
    ("node/rocketmq", &["host"]),
    ("node/rocketmq-grpc", &["rocketmq"]),
    ("node/alibaba", &["core", "rocketmq"]),
    ("node/otlp", &["host"]),
    ("node/texts", &[]),
    ("node/api", &["core", "texts"]),
    ("node/certs", &["cluster", "core", "host"]),
    ("node/replication", &["core", "otlp", "rocketmq", "rocketmq-grpc", "rules"]),
    ("node/secrets", &["core"]),
    (
        "node/runtime",
        &[
            "alibaba",
            "api",
            "cluster",
            "core",
            "host",
            "otlp",
            "replication",
            "rocketmq",
            "rocketmq-grpc",
            "rules",
            "secrets",
        ],
    ),
    ("node/dr", &["api", "cluster", "core", "replication", "rocketmq", "runtime"]),
    ("node/name-server", &["core", "host", "replication", "rocketmq", "runtime"]),
    ("node/targets", &["core", "host", "rocketmq", "rules"]),
    ("node/bus", &["api", "core", "replication", "rocketmq", "rules", "runtime", "targets"]),
    (
        "node/admin",
        &[
            "alibaba",
            "api",
            "bus",
            "certs",
            "cluster",
            "core",
            "dr",
            "host",
            "replication",
            "rocketmq",
            "rocketmq-grpc",
            "rules",
            "runtime",
            "texts",
        ],
    ),
    ("node/sandbox/region", &[]),
];

/// Libraries that a crate must not depend on, so that its rule holds.
const FORBIDDEN_DEPENDENCIES: &[(&str, &[&str])] = &[
    ("cluster/core/Cargo.toml", &["tokio", "actix", "sled", "raft", "rand", "getrandom"]),
    ("node/rules/Cargo.toml", &["tokio", "actix"]),
    ("node/rocketmq/Cargo.toml", &["actix"]),
    ("node/otlp/Cargo.toml", &["actix"]),
    ("node/rocketmq-grpc/Cargo.toml", &["actix"]),
    ("node/api/Cargo.toml", &["tokio", "actix-web"]),
    ("node/replication/Cargo.toml", &["actix", "actix-web", "raft", "sled"]),
    ("node/runtime/Cargo.toml", &["actix-web", "raft", "sled"]),
    ("node/dr/Cargo.toml", &["actix", "actix-web", "raft", "sled"]),
    ("node/targets/Cargo.toml", &["actix", "actix-web", "raft", "sled"]),
    ("node/bus/Cargo.toml", &["actix", "actix-web", "raft", "sled"]),
    ("node/admin/Cargo.toml", &["raft", "sled"]),
    ("node/Cargo.toml", &["rocketmq-broker", "rocketmq-namesrv", "sled", "raft"]),
];

#[test]
fn no_source_file_is_longer_than_the_limit() {
    let source = |path: &&String| [".rs", ".java", ".js", ".css", ".html"].iter().any(|end| path.ends_with(end));
    let lines = |path: &String| read(path).lines().count();
    let long = files().iter().filter(source).filter(|path| lines(path) > MAXIMUM_LINES).cloned().collect();
    assert_none(long, "files above 500 lines");
}

/// Text in strings and tables of a comment may be longer: breaking it helps nobody.
#[test]
fn no_comment_is_wider_than_the_code() {
    let mut findings = Vec::new();
    for path in files().iter().filter(|path| path.ends_with(".rs")) {
        for (number, line) in read(path).lines().enumerate() {
            let comment = line.trim_start().strip_prefix("//").map(|text| text.trim_start_matches(['/', '!', ' ']));
            if comment.is_some_and(|text| !text.starts_with('|')) && line.chars().count() > MAXIMUM_COLUMNS {
                findings.push(format!("{path}:{}", number + 1));
            }
        }
    }
    assert_none(findings, "comments wider than 120 columns");
}

#[test]
fn the_top_level_holds_what_it_should() {
    let found: BTreeSet<String> = files().iter().filter_map(|path| path.split('/').next().map(str::to_owned)).collect();
    let known = |name: &String| name.starts_with('.') || TOP_LEVEL.contains(&name.as_str()) || is_tool_setting(name);
    assert_none(found.into_iter().filter(|name| !known(name)).collect(), "unknown names at the top level");
}

fn is_tool_setting(name: &str) -> bool {
    ["rust-toolchain.toml", "rustfmt.toml", "clippy.toml", "deny.toml"].contains(&name)
}

#[test]
fn only_the_owner_of_a_library_names_it() {
    let mut findings = Vec::new();
    for path in files().iter().filter(|path| path.ends_with(".rs") && !path.contains("tests/local/architecture/")) {
        for (number, line) in read(path).lines().enumerate() {
            let code = line.split("//").next().unwrap_or_default();
            for (word, owners) in OWNED_WORDS {
                if names(code, word) && !owners.iter().any(|owner| path.starts_with(owner)) {
                    findings.push(format!("{path}:{} names {word}", number + 1));
                }
            }
        }
    }
    assert_none(findings, "libraries named outside their crate");
}

/// True if code names a library: the word at the start of a path, not inside an identifier and not a module of ours.
fn names(code: &str, word: &str) -> bool {
    let is_identifier = |text: &str| text.ends_with(|letter: char| letter.is_alphanumeric() || letter == '_');
    code.match_indices(word).any(|(at, _)| {
        let before = &code[..at];
        !is_identifier(before.strip_suffix("::").unwrap_or(before))
    })
}

#[test]
fn a_library_is_named_at_the_start_of_a_path_only() {
    for named in ["use raft::Config;", "let x = ::raft::Config {}", "x:raft::Config", "<raft::Config as T>"] {
        assert!(names(named, "raft::"), "{named}");
    }
    for other in ["use crate::raft::settings;", "draft::new()", "use super::raft::ready;", "raft.turn()"] {
        assert!(!names(other, "raft::"), "{other}");
    }
}

#[test]
fn crates_do_not_depend_on_what_their_rule_forbids() {
    let mut findings = Vec::new();
    for (manifest, forbidden) in FORBIDDEN_DEPENDENCIES {
        let text = read(manifest);
        let product = text.split("[dev-dependencies]").next().unwrap_or_default();
        for line in product.lines() {
            let name = line.split(['.', '=', ' ']).next().unwrap_or_default();
            if forbidden.contains(&name) {
                findings.push(format!("{manifest} depends on {name}"));
            }
        }
    }
    assert_none(findings, "forbidden dependencies");
}

/// Lists the dependencies of a manifest, without those of its tests.
fn dependencies(manifest: &str) -> Vec<String> {
    let text = read(manifest);
    let section = text.split("\n[dependencies]").nth(1).unwrap_or_default();
    let lines = section.split("\n[").next().unwrap_or_default().lines().skip(1);
    lines.map(|line| line.split(['.', '=', ' ']).next().unwrap_or_default().to_owned()).collect()
}

#[test]
fn crates_depend_only_on_those_below_them() {
    let mut findings = Vec::new();
    for (folder, allowed) in ALLOWED_ARROWS {
        for dependency in dependencies(&format!("{folder}/Cargo.toml")) {
            // Fixtures are switched on by tests only.
            let ours = dependency.strip_prefix("causeway-").filter(|name| *name != "test-support");
            if ours.is_some_and(|name| !allowed.contains(&name)) {
                findings.push(format!("{folder} depends on {dependency}"));
            }
        }
    }
    assert_none(findings, "crates that name one above them");
    let crates: BTreeSet<String> =
        files().iter().filter_map(|path| path.strip_suffix("/Cargo.toml").map(str::to_owned)).collect();
    let known = |path: &String| {
        ALLOWED_ARROWS.iter().any(|(folder, _)| folder == path)
            || ["node", "node/sandbox"].contains(&path.as_str())
            || path.starts_with("tests")
            || path.ends_with("fuzz")
    };
    assert_none(crates.into_iter().filter(|path| !known(path)).collect(), "crates without a rule");
}

#[test]
fn nobody_depends_on_the_tests_or_on_a_version_of_its_own() {
    let mut findings = Vec::new();
    for path in
        files().iter().filter(|path| path.ends_with("Cargo.toml") && !path.contains("fuzz") && *path != "Cargo.toml")
    {
        for line in read(path).lines() {
            let is_dependency = line.contains('=') && !line.starts_with(['#', '[']);
            let is_test_program = path == "tests/bench/Cargo.toml" || path == "tests/life/Cargo.toml";
            if is_dependency && line.starts_with("causeway-tests") && !is_test_program {
                findings.push(format!("{path} depends on the tests"));
            }
            if line.contains("version = \"") && line.contains('{') {
                findings.push(format!("{path}: {line}"));
            }
        }
    }
    assert_none(findings, "dependencies that belong into [workspace.dependencies]");
}

#[test]
fn an_installation_has_all_connectors_and_the_sandbox_has_none() {
    let has_connectors = |package: &str| {
        let mut tree = Command::new(env!("CARGO"));
        tree.args(["tree", "--frozen", "--edges", "normal", "--prefix", "none", "--package", package]);
        let tree = succeeded(&tree.output().unwrap());
        ["kafka-protocol", "mysql_async", "tokio-postgres", "lapin", "redis", "rusty-s3"]
            .map(|library| tree.lines().any(|line| line.split(' ').next() == Some(library)))
    };
    assert_eq!(has_connectors("causeway"), [true; 6]);
    assert_eq!(has_connectors("causeway-sandbox"), [false; 6]);
}

#[test]
fn every_workspace_dependency_is_pinned() {
    let manifest = read("Cargo.toml");
    let section = manifest.split("[workspace.dependencies]").nth(1).expect("the section exists");
    let section = section.split("\n[").next().unwrap_or_default();
    let loose = |line: &&str| line.contains('=') && !line.contains("path = ") && !line.contains("\"=");
    assert_none(section.lines().filter(loose).map(str::to_owned).collect(), "dependencies without an exact version");
}

#[test]
fn every_error_code_has_a_page_and_every_page_a_code() {
    let pages: BTreeSet<String> = files()
        .iter()
        .filter_map(|path| path.strip_prefix("docs/errors/CWY-")?.strip_suffix(".md"))
        .map(|number| format!("CWY-{number}"))
        .collect();
    let codes: BTreeSet<String> = ErrorCode::ALL.iter().map(ToString::to_string).collect();
    assert_eq!(codes.difference(&pages).collect::<Vec<_>>(), Vec::<&String>::new(), "codes without a page");
    assert_eq!(pages.difference(&codes).collect::<Vec<_>>(), Vec::<&String>::new(), "pages without a code");
    for page in &pages {
        let text = read(&format!("docs/errors/{page}.md"));
        for heading in ["## What it means", "## What to do"] {
            assert!(text.contains(heading), "{page} has no section {heading}");
        }
    }
}

#[test]
fn product_code_has_no_stubs() {
    let marks = ["todo!(", "unimplemented!(", "#[ignore", "FIXME", "XXX:"];
    let mut findings = Vec::new();
    for path in files().iter().filter(|path| path.ends_with(".rs") && !path.contains("tests/local/architecture/")) {
        let text = read(path);
        findings.extend(marks.iter().filter(|mark| text.contains(**mark)).map(|mark| format!("{path}: {mark}")));
    }
    assert_none(findings, "stubs, ignored tests and left-over marks");
}
