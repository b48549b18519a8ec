//! Generates `docs/reference.md` from the code: all commands, requests and actions.

use std::fmt::Write as _;
use std::path::Path;

use causeway_admin::eventbridge::{ACTIONS, BUS_ACTIONS};
use clap::{Command, Id};

use crate::cli::{help, paragraph};

const PAGE: &str = include_str!("../../../docs/reference.md");
const DOCUMENT: &str = include_str!("../../../docs/openapi.json");

const HEAD: &str = "# Reference

Every command, request and action. A test writes this page from the code; what things mean is in the [guides](README.md).
";

/// Appends the help of each command, without the common options.
fn commands(page: &mut String, command: &Command, path: &str, common: &[Id]) {
    for command in command.get_subcommands().filter(|command| command.get_name() != "help") {
        let path = format!("{path} {}", command.get_name());
        if command.has_subcommands() {
            commands(page, command, &path, common);
            continue;
        }
        let own = common
            .iter()
            .fold(command.clone(), |command, option| command.mut_arg(option, |argument| argument.hide(true)));
        let help = help::formatted(&own.bin_name(&path).render_help(), paragraph::WIDTH);
        write!(page, "\n### `{path}`\n\n```\n{help}\n```\n").unwrap();
    }
}

fn page() -> String {
    let mut page = HEAD.to_owned();
    let mut program = help::command(true);
    program.build();
    let common: Vec<_> = program.get_arguments().filter(|argument| argument.is_global_set()).collect();
    page.push_str("\n## Commands\n\nOptions that each of them takes:\n\n| option | variable | |\n|---|---|---|\n");
    for option in common.iter().filter(|option| !option.is_hide_set()) {
        let variable = option.get_env().map(|name| format!("`{}`", name.to_string_lossy())).unwrap_or_default();
        let (name, help) = (option.get_long().unwrap_or_default(), option.get_help().cloned().unwrap_or_default());
        writeln!(page, "| `--{name}` | {variable} | {help} |").unwrap();
    }
    let common: Vec<Id> = common.iter().map(|argument| argument.get_id().clone()).collect();
    commands(&mut page, &program, "causeway", &common);

    page.push_str(
        "\n## Requests\n\nBodies and answers are in [the HTTP API](api.md) and in [openapi.json](openapi.json).\n",
    );
    page.push_str("\n| request | |\n|---|---|\n");
    let document: serde_json::Value = serde_json::from_str(DOCUMENT).unwrap();
    for (path, operations) in document["paths"].as_object().unwrap() {
        for (method, operation) in operations.as_object().unwrap() {
            let (method, what) = (method.to_uppercase(), operation["summary"].as_str().unwrap());
            writeln!(page, "| `{method} {path}` | {what} |").unwrap();
        }
    }

    page.push_str(
        "\n## EventBridge actions\n\n`POST /`, as [From EventBridge to Causeway](guides/eventbridge.md) says.\n",
    );
    page.push_str("\n| action | role | |\n|---|---|---|\n");
    for (action, role, what) in ACTIONS.into_iter().chain(BUS_ACTIONS) {
        writeln!(page, "| `{action}` | {role} | {what} |").unwrap();
    }
    page
}

#[test]
fn the_committed_page_is_that_of_the_code() {
    let written = page();
    if written != PAGE {
        let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/reference.md.tmp");
        std::fs::write(&file, written).unwrap();
        panic!("docs/reference.md is not what the code says; look at docs/reference.md.tmp and put it in its place");
    }
}
