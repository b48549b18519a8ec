//! Every command, argument and value is still accepted.

use std::process;

use causeway::cli::args::Arguments;
use causeway_tests::members::succeeded;
use causeway_tests::product;
use causeway_tests::scenario::build;
use clap::{Arg, Command, CommandFactory as _, Parser as _};

use causeway_tests::released::{of_each_release, released};
use causeway_tests::repository::{assert_none, path};

/// A command by its path, with hidden aliases.
fn find<'a>(program: &'a Command, path: &str) -> Option<&'a Command> {
    path.split(' ').skip(1).try_fold(program, |command, name| command.find_subcommand(name))
}

/// Returns true if an option has this name, shown or hidden.
fn is_called(argument: &Arg, word: &str) -> bool {
    if let Some(long) = word.strip_prefix("--") {
        return argument.get_long() == Some(long)
            || argument.get_all_aliases().is_some_and(|names| names.contains(&long));
    }
    let short = word.chars().nth(1);
    argument.get_short() == short
        || argument.get_all_short_aliases().is_some_and(|names| names.into_iter().any(|name| Some(name) == short))
}

/// Returns true if a command accepts what a line of its help names: `-f --file`, or at its place `<NAME>` or `[NAME]`.
fn accepts(command: &Command, line: &str, positionals: &mut impl Iterator<Item = Arg>) -> bool {
    if line.starts_with('-') {
        return command.get_arguments().any(|argument| line.split(' ').all(|word| is_called(argument, word)));
    }
    let may_be_left_out = line.starts_with('[');
    positionals.next().is_some_and(|argument| !(may_be_left_out && argument.is_required_set()))
}

#[test]
fn every_command_and_argument_is_there() {
    let mut program = Arguments::command();
    program.build();
    let (text, mut missing) = (of_each_release("commands.txt").concat(), Vec::new());
    let mut lines = text.lines().peekable();
    while let Some(path) = lines.next() {
        let command = find(&program, path);
        let mut positionals = command.into_iter().flat_map(Command::get_positionals).cloned();
        if command.is_none() {
            missing.push(path.to_owned());
        }
        while let Some(line) = lines.next_if(|line| line.starts_with(' ')) {
            if command.is_some_and(|command| !accepts(command, line.trim(), &mut positionals)) {
                missing.push(format!("{path} {}", line.trim()));
            }
        }
    }
    assert_none(missing, "the released build accepts these");
}

/// The lines use every option at least once, and each word that an option knows.
#[test]
fn every_line_that_was_accepted_is_accepted() {
    let refused = |line: &str| {
        let error = Arguments::try_parse_from(line.split(' ')).err()?;
        Some(format!("{line}: {}", error.to_string().lines().next().unwrap_or_default()))
    };
    let refused: Vec<String> = released("lines.txt").lines().filter_map(refused).collect();
    assert_none(refused, "the released build accepts these lines");
}

#[test]
fn every_variable_of_the_command_line_and_the_file_of_contexts_are_read() {
    build::ensure();
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("contexts.yaml");
    let variables = [
        ("CAUSEWAY_ADDRESS", "https://node-1.example:7500"),
        ("CAUSEWAY_AUTHORITY_FILE", "/etc/causeway/ca.pem"),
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
