//! Every command, argument and value that the previous release shows is still accepted.

use std::process;

use causeway::cli::args::Arguments;
use causeway_tests::members::succeeded;
use causeway_tests::product;
use causeway_tests::scenario::build;
use clap::{Command, CommandFactory as _, Parser as _};

use causeway_tests::released::released;
use causeway_tests::repository::{assert_none, path};

/// A command by its path.
fn find<'a>(program: &'a Command, path: &str) -> Option<&'a Command> {
    path.split(' ').skip(1).try_fold(program, |command, name| command.find_subcommand(name))
}

/// Returns true if a command has an option such as `--file`.
fn has_option(command: &Command, option: &str) -> bool {
    command.get_arguments().any(|argument| argument.get_long().is_some_and(|long| option == format!("--{long}")))
}

#[test]
fn every_command_and_argument_is_there() {
    let mut program = Arguments::command();
    program.build();
    let (text, mut missing) = (released("cadf072/commands.txt"), Vec::new());
    let mut lines = text.lines().peekable();
    while let Some(path) = lines.next() {
        let command = find(&program, path);
        if command.is_none() {
            missing.push(path.to_owned());
        }
        while let Some(line) = lines.next_if(|line| line.starts_with(' ')) {
            if command.is_some_and(|command| !has_option(command, line.trim())) {
                missing.push(format!("{path} {}", line.trim()));
            }
        }
    }
    assert_none(missing, "the released build accepts these");
}

/// The lines have positional arguments, short options, and the words that options know.
#[test]
fn every_line_that_was_accepted_is_accepted() {
    let refused = |line: &str| {
        let error = Arguments::try_parse_from(line.split(' ')).err()?;
        Some(format!("{line}: {}", error.to_string().lines().next().unwrap_or_default()))
    };
    let refused: Vec<String> = released("cadf072/lines.txt").lines().filter_map(refused).collect();
    assert_none(refused, "the released build accepts these lines");
}

#[test]
fn every_variable_of_the_command_line_and_the_file_of_contexts_are_read() {
    build::ensure();
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("contexts.yaml");
    let variables = [
        ("CAUSEWAY_ADDRESS", "https://node-1.example:7500"),
        ("CAUSEWAY_CA_FILE", "/etc/causeway/ca.pem"),
        ("CAUSEWAY_CERTIFICATE_FILE", "/etc/causeway/ann.pem"),
        ("CAUSEWAY_KEY_FILE", "/etc/causeway/ann-key.pem"),
    ];
    let mut set = process::Command::new(product::binary());
    set.args(["context", "set", "prod", "--token-file", "/etc/causeway/token"]);
    succeeded(&set.env("CAUSEWAY_CONTEXTS", &file).envs(variables).output().unwrap());
    assert_eq!(std::fs::read_to_string(&file).unwrap(), released("contexts.yaml"));

    let mut list = process::Command::new(product::binary());
    list.args(["context", "list"]).env("CAUSEWAY_CONTEXTS", path("tests/released/contexts.yaml"));
    let listed = succeeded(&list.output().unwrap());
    assert!(listed.contains("prod") && listed.contains("https://node-1.example:7500"), "{listed}");
}
