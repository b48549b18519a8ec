//! The language of a command's messages and help.
//!
//! `CAUSEWAY_LANGUAGE` decides. Without it, the locale does, but only on a terminal: scripts that read the output keep
//! working wherever they run. JSON, YAML and logs are always English.

use std::borrow::Cow;
use std::cell::Cell;
use std::io::IsTerminal as _;

use causeway_texts::Language;
use clap::Command;

thread_local! {
    /// Tables and lines are formatted in many places that have no screen. A command writes from one thread.
    static CURRENT: Cell<Language> = const { Cell::new(Language::English) };
}

/// The language that the environment asks for.
#[must_use]
pub fn of_environment() -> Language {
    let set = |name| std::env::var(name).ok().filter(|value| !value.is_empty());
    let locale =
        || ["LC_ALL", "LC_MESSAGES", "LANG"].into_iter().find_map(set).filter(|_| std::io::stdout().is_terminal());
    set("CAUSEWAY_LANGUAGE").or_else(locale).map(|tag| Language::of(&tag)).unwrap_or_default()
}

pub fn choose(language: Language) {
    CURRENT.set(language);
}

#[must_use]
pub fn current() -> Language {
    CURRENT.get()
}

/// Translates a message. Data of users in it must be single words, or [`causeway_texts::literal`].
#[must_use]
pub fn translate(message: &str) -> Cow<'_, str> {
    current().translate(message)
}

/// Translates words of ours for a cell or a field. These show all other texts as they are.
#[must_use]
pub fn own(words: impl AsRef<str>) -> String {
    translate(words.as_ref()).into_owned()
}

/// Translates a phrase that has no digit of its own, and then fills in data of users.
#[must_use]
pub fn own_around(data: [&str; 2], phrase: impl FnOnce([&str; 2]) -> String) -> String {
    let [first, second] = data;
    let filled = |sign| match sign {
        '1' => first.to_owned(),
        '2' => second.to_owned(),
        _ => sign.to_string(),
    };
    own(phrase(["1", "2"])).chars().map(filled).collect()
}

/// A command with its help, and that of all below it, in the current language.
#[must_use]
pub fn with_help(mut command: Command) -> Command {
    if current() == Language::English {
        return command;
    }
    let translated =
        |text: Option<&clap::builder::StyledStr>| text.map(|text| translate(&text.to_string()).into_owned());
    if let Some(about) = translated(command.get_about()) {
        command = command.about(about);
    }
    if let Some(about) = translated(command.get_long_about()) {
        command = command.long_about(about);
    }
    if let Some(after) = translated(command.get_after_help()) {
        command = command.after_help(after);
    }
    command.mut_subcommands(with_help).mut_args(|mut argument| {
        if let Some(help) = translated(argument.get_help()) {
            argument = argument.help(help);
        }
        match translated(argument.get_long_help()) {
            Some(help) => argument.long_help(help),
            None => argument,
        }
    })
}
