//! Builds and formats the help: groups of commands, examples, the user's language and the width of the terminal.
//!
//! The texts are the comments in [`args`](super::args). `-h` shows their first paragraphs, `--help` all of them.

mod examples;
mod groups;
#[cfg(test)]
mod tests;

use causeway_texts::Language;
use clap::builder::StyledStr;
use clap::{Arg, Command, CommandFactory as _};

use self::examples::Example;
use self::groups::Group;
use crate::cli::args::Arguments;
use crate::cli::language::{current, own, with_help};
use crate::cli::paragraph::{self, hanging};
use crate::cli::table::count;

const USAGE: &str = "Usage:";

/// Start of the examples, which are not wrapped.
const EXAMPLES: &str = "Examples:";

/// The first steps of each job, with their commands.
const START: [(&str, &str); 5] = [
    ("Register each RocketMQ cluster", "instance add"),
    ("Then protect it with a standby", "link create"),
    ("Or plan a migration", "migration assess"),
    ("Or deliver a topic elsewhere", "event-stream create"),
    ("If a region is lost", "link failover"),
];

/// Texts of `list`, `show` and `delete` for the nouns that share these commands.
const OBJECTS: [(&str, [&str; 3]); 7] = [
    ("bus", ["List buses", "Show a bus and its settings", "Delete an unused bus"]),
    ("source", ["List sources", "Show a source with its settings and state", "Delete a source"]),
    ("rule", ["List rules", "Show a rule with its targets and their state", "Delete a rule and its targets"]),
    (
        "event-stream",
        ["List event streams", "Show an event stream with its settings and state", "Delete an event stream"],
    ),
    ("connection", ["List connections", "Show a connection and its settings", "Delete an unused connection"]),
    (
        "destination",
        ["List API destinations", "Show an API destination and its settings", "Delete an unused API destination"],
    ),
    ("secret", ["List secrets", "Show a secret without its value", "Delete an unused secret"]),
];

/// Phrases that the parser adds. Longer ones come before their beginnings.
const PARSER_PHRASES: [&str; 8] = [
    USAGE,
    "Print help (see more with '--help')",
    "Print help (see a summary with '-h')",
    "Print help",
    "Print version",
    "[default:",
    "[env:",
    "[possible values:",
];

/// The command line with its help in the current language; with all paragraphs if `is_detailed`.
#[must_use]
pub fn command(is_detailed: bool) -> Command {
    let named = OBJECTS.into_iter().fold(Arguments::command(), |program, (noun, texts)| {
        let verbs = ["list", "show", "delete"].into_iter().zip(texts);
        let name = |noun: Command, (verb, text)| noun.mut_subcommand(verb, |verb| verb.about(text));
        program.mut_subcommand(noun, |noun| verbs.fold(noun, name))
    });
    decorated(with_help(named), &[], &examples::all(), is_detailed)
}

fn decorated(mut command: Command, path: &[&str], examples: &[Example], is_detailed: bool) -> Command {
    let groups = groups::of(path);
    if !groups.is_empty() {
        let list = grouped(&command, groups);
        let list = if path.is_empty() { [start(), list].join("\n\n") } else { list };
        let template = "{about-with-newline}\n{usage-heading} {usage}\n\n{before-help}Options:\n{options}{after-help}";
        command = command.before_help(list).help_template(template);
    } else if is_detailed && let Some(details) = command.get_long_about().cloned() {
        // The parser's own long form takes three lines for each option.
        let template = "{before-help}{usage-heading} {usage}\n\n{all-args}{after-help}";
        command = command.long_about(None).before_help(details).help_template(template);
    }
    if is_detailed {
        command = command.mut_args(with_details);
    }
    let shown = examples.iter().filter(|example| example.is_of(path, command.has_subcommands()));
    let lines = Vec::from_iter(shown.flat_map(|example| example.text.lines()));
    if !path.is_empty() && !lines.is_empty() {
        command = command.after_help(format!("{EXAMPLES}\n  {}", lines.join("\n  ")));
    }
    command.mut_subcommands(|below| {
        let name = below.get_name().to_owned();
        decorated(below, &[path, &[name.as_str()]].concat(), examples, is_detailed)
    })
}

fn with_details(argument: Arg) -> Arg {
    // The first paragraph has no full stop.
    let stop = if current() == Language::Chinese { "。" } else { ". " };
    match argument.get_long_help().map(ToString::to_string) {
        Some(details) => argument.help(details.replacen("\n\n", stop, 1)).long_help(None),
        None => argument,
    }
}

fn start() -> String {
    let steps = START.map(|(step, command)| (own(step), ["causeway", command, "--help"].join(" ")));
    let width = steps.iter().map(|(step, _)| count(step)).max().unwrap_or(0);
    section("Where to start:", width, steps)
}

fn grouped(command: &Command, groups: &[Group]) -> String {
    let width = command.get_subcommands().map(|below| below.get_name().len()).max().unwrap_or(0);
    let row = |name: &&str| Some(((*name).to_owned(), command.find_subcommand(name)?.get_about()?.to_string()));
    let sections = groups.iter().map(|(heading, names)| section(heading, width, names.iter().filter_map(row)));
    Vec::from_iter(sections).join("\n\n")
}

/// A heading and two columns.
fn section(heading: &str, width: usize, rows: impl IntoIterator<Item = (String, String)>) -> String {
    let row =
        |(name, text): (String, String)| format!("\n  {name}{:1$}  {text}", "", width.saturating_sub(count(&name)));
    [heading.to_owned()].into_iter().chain(rows.into_iter().map(row)).collect()
}

/// Translates the headings of a rendered help, and wraps its lines in their columns.
#[must_use]
pub fn formatted(help: &StyledStr, width: usize) -> String {
    let (help, width) = (help.to_string(), width.min(paragraph::WIDTH));
    let (mut lines, mut is_example) = (Vec::new(), false);
    for line in help.trim_end().lines().map(str::trim_end) {
        let translated = translated(line);
        if is_example {
            lines.push(line.to_owned());
        } else {
            let usage = translated.find("causeway").filter(|_| line.starts_with(USAGE));
            lines.extend(hanging(&translated, usage.unwrap_or_else(|| last_column(&translated)), width));
        }
        is_example |= line == EXAMPLES;
    }
    lines.join("\n")
}

fn translated(line: &str) -> String {
    let known = |english| current().heading(english);
    if line.ends_with(':') && !line.starts_with(' ') {
        // The parser appends the colon to the headings of options.
        let whole = Some(known(line)).filter(|heading| *heading != line).map(str::to_owned);
        let without_colon = line.trim_end_matches(':');
        let part = Some(known(without_colon)).filter(|heading| *heading != without_colon);
        return whole.or_else(|| part.map(|heading| format!("{heading}："))).unwrap_or_else(|| line.to_owned());
    }
    let line = PARSER_PHRASES.into_iter().fold(line.to_owned(), |line, phrase| line.replace(phrase, known(phrase)));
    line.replace("： ", "：")
}

/// The byte at which the last column of a line begins. Columns are two blanks or more apart.
fn last_column(line: &str) -> usize {
    line.rfind("  ").map_or(0, |gap| gap.saturating_add(2))
}
