//! Every text for people has a Chinese translation, and no translation is left without its text.

use std::collections::{BTreeMap, BTreeSet};

use causeway::cli::args::Arguments;
use clap::{Command, CommandFactory as _};

use super::{assert_none, files, read};

/// Parts of paths whose strings people do not read, or read only in English: tests, the sandbox, the API of
/// EventBridge, the help of metrics, and the example configuration.
const WITHOUT_MESSAGES: &[&str] = &[
    "test",
    "/sim",
    "stub",
    "harness",
    "oracle",
    "strategies",
    "examples/",
    "fixture",
    "raft-proto",
    "protobuf",
    "sandbox",
    "/eventbridge",
    "telemetry",
    "otlp",
    "config/keys",
    "config/example",
    "node/texts",
    "build.rs",
];

/// Macros and attributes with texts for logs and for developers.
const NOT_SHOWN: &[&str] = &[
    "info!(",
    "warn!(",
    "error!(",
    "debug!(",
    "trace!(",
    "unreachable!(",
    "debug_assert!(",
    "assert!(",
    "expect(",
    "allow(",
];

type Catalog = BTreeMap<String, Option<String>>;

/// The string literal at the beginning of Rust code or JavaScript, and the rest.
fn literal(code: &str) -> (String, &str) {
    let (mut text, mut letters) = (String::new(), code[1..].chars());
    while let Some(letter) = letters.next().filter(|letter| *letter != '"') {
        match (letter == '\\').then(|| letters.next().unwrap()) {
            None => text.push(letter),
            Some('\n') => letters = letters.as_str().trim_start().chars(),
            Some('u') => {
                let (digits, rest) = letters.as_str()[1..].split_once('}').unwrap();
                text.extend(char::from_u32(u32::from_str_radix(digits, 16).unwrap()));
                letters = rest.chars();
            }
            Some(escaped) => text.push(
                [('n', '\n'), ('t', '\t'), ('r', '\r'), ('0', '\0')]
                    .into_iter()
                    .find(|(name, _)| *name == escaped)
                    .map_or(escaped, |(_, meant)| meant),
            ),
        }
    }
    (text, letters.as_str())
}

/// A format string with `{}` for each placeholder.
fn plain(mut text: &str) -> String {
    let mut plain = String::new();
    while let Some(at) = text.find('{') {
        let (before, rest) = text.split_at(at);
        let inside = rest[1..].split_once('}').map(|(inside, _)| inside).filter(|inside| !inside.contains(['{', '"']));
        let is_name = |name: &str| name.chars().all(|letter| letter.is_alphanumeric() || "_.".contains(letter));
        let (shown, length) = match inside {
            _ if rest.starts_with("{{") => ("{{", 2),
            Some(inside) if is_name(inside.split(':').next().unwrap()) => ("{}", inside.len() + 2),
            _ => ("{", 1),
        };
        plain.extend([before, shown]);
        text = &rest[length..];
    }
    plain + text
}

/// Lines of string literals that look like sentences or parts of them, and headings of columns.
fn messages(source: &str) -> Vec<String> {
    let source = source.split("#[cfg(test)]\nmod tests {").next().unwrap();
    let (mut found, mut rest, mut hidden_depth) = (Vec::new(), source, 0);
    while let Some(letter) = rest.chars().next() {
        let before = &source[..source.len() - rest.len()];
        let is_in_word = before.ends_with(|letter: char| letter.is_alphanumeric() || letter == '_');
        let hashes =
            rest.trim_start_matches('b').strip_prefix('r').filter(|_| !is_in_word).and_then(|raw| raw.split_once('"'));
        if let Some((hashes, raw)) = hashes.filter(|(hashes, _)| hashes.bytes().all(|byte| byte == b'#')) {
            rest = raw.split_once(&format!("\"{hashes}")).unwrap().1;
        } else if rest.starts_with("//") {
            rest = rest.split_once('\n').unwrap_or_default().1;
        } else if let Some(behind) = ["'\"'", "'\\\"'", "'('", "')'"].iter().find_map(|sign| rest.strip_prefix(sign)) {
            rest = behind;
        } else if letter == '"' {
            let (text, behind) = literal(rest);
            let is_heading = before.ends_with("Column::left(") || before.ends_with("Column::right(");
            let has_word = |line: &str| line.as_bytes().windows(2).any(|pair| pair.iter().all(u8::is_ascii_lowercase));
            let lines = text.split('\n').map(|line| plain(line).trim().to_owned());
            let is_shown = hidden_depth == 0 && !before.ends_with('b');
            found.extend(
                lines.filter(|line| {
                    is_shown && (is_heading && !line.is_empty() || line.contains(' ') && has_word(line))
                }),
            );
            rest = behind;
        } else if let Some(behind) = NOT_SHOWN.iter().find_map(|name| rest.strip_prefix(name)).filter(|_| !is_in_word) {
            (rest, hidden_depth) = (behind, hidden_depth + 1);
        } else {
            hidden_depth += if hidden_depth == 0 { 0 } else { i32::from(letter == '(') - i32::from(letter == ')') };
            rest = &rest[letter.len_utf8()..];
        }
    }
    found
}

fn help(command: &Command, found: &mut BTreeSet<String>) {
    let shown = command.get_arguments().filter(|argument| !argument.is_hide_set());
    let texts = shown.flat_map(|argument| [argument.get_help(), argument.get_long_help()]);
    for text in texts.chain([command.get_about(), command.get_long_about()]).flatten().map(ToString::to_string) {
        found.extend(text.lines().filter(|line| line.contains(' ')).map(str::to_owned));
    }
    command.get_subcommands().filter(|command| !command.is_hide_set()).for_each(|command| help(command, found));
}

/// Compares texts with a catalog. Each placeholder must be in its translation once.
fn compare(texts: &BTreeSet<String>, catalog: &Catalog) {
    let missing = texts.iter().filter(|text| !catalog.contains_key(*text)).map(|text| format!("missing: {text:?}"));
    let unused = catalog.keys().filter(|text| !texts.contains(*text)).map(|text| format!("unused: {text:?}"));
    let wrong = catalog.iter().filter(|(english, chinese)| {
        let count =
            |chinese: &str, number| ["", "-", "+"].map(|mark| chinese.matches(&format!("{{{mark}{number}}}")).count());
        let placeholders = english.replace("{{", "").matches("{}").count();
        let wanted = |number| usize::from(number <= placeholders);
        chinese.as_ref().is_some_and(|chinese| {
            (1..=placeholders + 1).any(|number| count(chinese, number).iter().sum::<usize>() != wanted(number))
        })
    });
    let wrong = wrong.map(|(english, _)| format!("other placeholders: {english:?}"));
    assert_none(
        missing.chain(unused).chain(wrong).collect(),
        "change node/texts/zh; null marks a string that is no message",
    );
}

#[test]
fn every_message_is_translated() {
    let has_messages =
        |path: &&String| path.ends_with(".rs") && !WITHOUT_MESSAGES.iter().any(|part| path.contains(part));
    let mut texts: BTreeSet<String> =
        files().iter().filter(has_messages).flat_map(|path| messages(&read(path))).collect();
    help(&Arguments::command(), &mut texts);
    let mut catalog = Catalog::new();
    for (name, file) in causeway_texts::MESSAGES {
        let entries: Catalog = serde_json::from_str(file).unwrap_or_else(|error| panic!("{name}.json: {error}"));
        texts.extend(entries.keys().filter(|_| *name == "words").cloned());
        catalog.extend(entries);
    }
    compare(&texts, &catalog);
}

#[test]
fn messages_are_found_in_code() {
    let code = r##"
        // "in a comment"
        tracing::warn!(sign = ')', "in a (log) line");
        let (quote, raw) = ('"', r#"a "raw" text"#);
        format!("queue {name:?} has {} \
                 gaps\n  see {{this}}", "single");
        Column::left("LAG");
    "##;
    assert_eq!(messages(code), ["queue {} has {} gaps", "see {{this}}", "LAG"]);
}

#[test]
fn every_text_of_the_console_is_translated() {
    let mut texts = BTreeSet::new();
    for path in files().iter().filter(|path| path.starts_with("node/admin/src/console/")) {
        let code = read(path);
        for (at, _) in code.match_indices("t(").filter(|(at, _)| !code[..*at].ends_with(char::is_alphanumeric)) {
            let argument = code[at + 2..].trim_start();
            assert!(argument.starts_with('"') || argument.starts_with("english"), "{path}: t() takes a literal");
            texts.extend(argument.starts_with('"').then(|| literal(argument).0));
        }
    }
    let catalog: BTreeMap<String, String> = serde_json::from_str(causeway_texts::CONSOLE).unwrap();
    compare(&texts, &catalog.into_iter().map(|(english, chinese)| (english, Some(chinese))).collect());
}

/// What a translation must share with its page: levels of headings, rows of tables, and examples.
fn outline(page: &str) -> Vec<String> {
    let parts = page.split("```").enumerate().flat_map(|(index, part)| {
        let marks =
            part.lines().filter(|line| line.starts_with(['#', '|'])).map(|line| line.split(' ').next().unwrap());
        if index % 2 == 1 {
            vec![part.to_owned()]
        } else {
            marks.map(|mark| mark.chars().take_while(|sign| *sign == '#').collect()).collect()
        }
    });
    parts.collect()
}

#[test]
fn chinese_pages_have_the_sections_tables_and_examples_of_the_english_ones() {
    let files = files();
    let translated: Vec<&str> = files.iter().filter_map(|path| path.strip_prefix("docs/zh/")).collect();
    assert!(translated.contains(&"README.md") && translated.contains(&"guides/first-stream.md"));
    let english = |page: &str| if page == "README.md" { read(page) } else { read(&format!("docs/{page}")) };
    let stale =
        translated.into_iter().filter(|page| outline(&english(page)) != outline(&read(&format!("docs/zh/{page}"))));
    assert_none(stale.map(str::to_owned).collect(), "pages in docs/zh that differ from the English ones");
}
