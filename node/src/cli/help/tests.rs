use std::collections::BTreeSet;
use std::ffi::OsString;

use causeway_texts::Language;
use clap::{Command, CommandFactory as _};

use super::{examples, groups};
use crate::cli::args::Arguments;
use crate::cli::exit::Exit;
use crate::cli::table::count;
use crate::cli::tests::captured;
use crate::cli::{execute, language};

/// Every visible command with its path, the program first.
fn commands() -> Vec<(Vec<String>, Command)> {
    let (mut all, mut next) = (vec![(Vec::new(), Arguments::command())], 0);
    while let Some((path, command)) = all.get(next).cloned() {
        let below = command.get_subcommands().filter(|below| !below.is_hide_set());
        all.extend(below.map(|below| ([path.clone(), vec![below.get_name().to_owned()]].concat(), below.clone())));
        next += 1;
    }
    all
}

fn words(path: &[String]) -> Vec<&str> {
    path.iter().map(String::as_str).collect()
}

/// Exit code, standard output and standard error.
fn printed(line: &str, width: usize) -> (Exit, String, String) {
    let (screen, out, err) = captured(width);
    (execute(line.split_whitespace().map(OsString::from), screen), out.text(), err.text())
}

/// The help of every command, in both forms.
fn pages(width: usize) -> Vec<(String, String)> {
    let mut pages = Vec::new();
    for (flag, is_detailed) in [("-h", false), ("--help", true)] {
        let mut program = super::command(is_detailed);
        for (path, _) in commands() {
            let line = [&["causeway"], &words(&path)[..], &[flag]].concat();
            let help = program.try_get_matches_from_mut(&line).unwrap_err();
            pages.push((line.join(" "), super::formatted(&help.render(), width)));
        }
    }
    pages
}

/// The arguments that a shell would pass.
fn arguments(example: &str) -> Vec<String> {
    let example = example.replace("\\\n", "");
    let parts = example
        .split('\'')
        .enumerate()
        .flat_map(|(index, part)| if index % 2 == 1 { vec![part] } else { part.split_whitespace().collect() });
    parts.take_while(|word| !["<", ">"].contains(word)).map(str::to_owned).collect()
}

#[test]
fn every_example_is_accepted() {
    let mut program = Arguments::command();
    for example in examples::all() {
        let line = arguments(&example.text);
        program.try_get_matches_from_mut(&line).unwrap_or_else(|error| panic!("{}: {error}", example.text));
    }
}

#[test]
fn no_command_or_option_has_a_hidden_name() {
    for (path, command) in commands() {
        assert_eq!(command.get_all_aliases().next(), None, "{path:?}");
        assert!(command.get_arguments().all(|argument| argument.get_all_aliases().is_none()), "{path:?}");
    }
}

#[test]
fn every_noun_and_every_command_with_arguments_has_an_example() {
    let examples = examples::all();
    for (path, command) in commands() {
        let needs_one = command.has_subcommands() || command.get_arguments().next().is_some();
        let has_one = examples.iter().any(|example| example.is_of(&words(&path), command.has_subcommands()));
        assert!(has_one || !needs_one, "{path:?} has no example in examples.txt");
    }
}

#[test]
fn every_command_of_a_long_list_is_in_exactly_one_group() {
    for (path, command) in commands() {
        let mut visible = Vec::from_iter(command.get_subcommands().map(Command::get_name));
        let mut grouped = Vec::from_iter(groups::of(&words(&path)).iter().flat_map(|(_, names)| *names).copied());
        if !grouped.is_empty() || visible.len() > 12 {
            visible.sort_unstable();
            grouped.sort_unstable();
            assert_eq!(grouped, visible, "{path:?}");
        }
    }
}

#[test]
fn the_first_steps_name_commands() {
    let paths = BTreeSet::from_iter(commands().into_iter().map(|(path, _)| path.join(" ")));
    assert_eq!(super::START.into_iter().find(|(_, command)| !paths.contains(*command)), None);
}

#[test]
fn help_fits_100_columns_in_both_languages_and_lists_need_no_wrapping() {
    for language in [Language::English, Language::Chinese] {
        language::choose(language);
        for (line, page) in pages(usize::MAX) {
            assert_eq!(page.lines().find(|line| count(line) > 100), None, "{line}");
        }
        for (path, command) in commands() {
            let names = command.get_subcommands().map(|below| below.get_name().len()).max().unwrap_or(0);
            for below in command.get_subcommands() {
                let about = language::own(below.get_about().unwrap().to_string());
                assert!(2 + names + 2 + count(&about) <= 100, "{path:?}: {about}");
            }
        }
    }
}

#[test]
fn a_narrow_terminal_loses_no_word() {
    let letters = |page: &str| page.split_whitespace().collect::<String>();
    for ((line, narrow), (_, wide)) in pages(60).into_iter().zip(pages(100)) {
        assert_eq!(letters(&narrow), letters(&wide), "{line}");
    }
}

#[test]
fn chinese_help_has_no_english_prose() {
    language::choose(Language::Chinese);
    for (line, page) in pages(100) {
        let prose = page.split("示例：").next().unwrap();
        let english = ["the", "a", "of", "to", "and", "Print", "Usage:", "Options:", "Commands:", "[default:"];
        assert_eq!(prose.split_whitespace().find(|word| english.contains(word)), None, "{line}\n{page}");
        assert_eq!(prose.lines().find(|line| line.ends_with(':') && !line.starts_with(' ')), None, "{line}");
    }
}

#[test]
fn only_the_long_form_has_the_details_and_both_have_examples() {
    let [short, long] = ["-h", "--help"].map(|flag| printed(&format!("causeway link failover {flag}"), 100).1);
    for help in [&short, &long] {
        assert!(help.starts_with("Fail over: open the standby for producers because the primary is lost\n"), "{help}");
        assert!(help.ends_with("\n  causeway link failover dr --to hohhot\n"), "{help}");
    }
    assert!(long.contains("causeway link stranded") && !short.contains("causeway link stranded"), "{short}{long}");
}

#[test]
fn a_noun_without_a_verb_shows_its_groups_as_a_usage_error() {
    let (exit, out, err) = printed("causeway link", 100);
    assert_eq!((exit, out.as_str()), (Exit::Usage, ""));
    assert!(err.contains("\nSwitch over or fail over:\n  switchover "), "{err}");
}
