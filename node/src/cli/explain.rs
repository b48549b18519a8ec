//! `causeway explain`: shows the page of an error code, or lists all codes. Needs no node, because the program contains
//! the pages.

use causeway_api::error_pages::{page, title};
use causeway_core::error_code::ErrorCode;
use serde_json::json;

use crate::cli::args::Format;
use crate::cli::exit::{Exit, Failure};
use crate::cli::language::current;
use crate::cli::paragraph::{self, fill, hanging};
use crate::cli::screen::Screen;
use crate::cli::table::{Column, Table};

/// Indentation of paragraphs.
const INDENT: &str = "  ";

/// Shows one page, or all codes with their titles.
pub fn explain(code: Option<&str>, format: Format, screen: &mut Screen) -> Exit {
    let Some(text) = code else {
        list(format, screen);
        return Exit::Done;
    };
    let Some(code) = code_of(text) else {
        let missing = Failure::usage(format!("this release has no error code {text}")).exit(Exit::NotFound);
        return super::complain(&missing.advise("causeway explain lists every code"), format, screen);
    };
    if format == Format::Json {
        screen.json(&json!({ "code": code, "title": title(code, current()), "page": page(code, current()) }));
    } else {
        paragraphs(page(code, current()), screen);
    }
    Exit::Done
}

fn list(format: Format, screen: &mut Screen) {
    if format == Format::Json {
        let items = ErrorCode::ALL.iter().map(|code| json!({ "code": code, "title": title(*code, current()) }));
        return screen.json(&json!({ "items": items.collect::<Vec<_>>() }));
    }
    let mut table = Table::new(vec![Column::left("CODE"), Column::left("MEANS")]);
    for code in ErrorCode::ALL {
        table.row(vec![code.to_string().into(), title(*code, current()).into()]);
    }
    screen.table(&table);
}

/// Parses `CWY-0301` in any case. The prefix and leading zeros are optional.
fn code_of(text: &str) -> Option<ErrorCode> {
    let upper = text.trim().to_ascii_uppercase();
    let digits = upper.strip_prefix("CWY").unwrap_or(&upper).trim_start_matches('-');
    let number: u16 = digits.parse().ok()?;
    ErrorCode::ALL.iter().copied().find(|code| code.number() == number)
}

/// Formats a page for a terminal: headings without marks, and wrapped paragraphs.
fn paragraphs(page: &str, screen: &mut Screen) {
    let width = screen.width.min(paragraph::WIDTH);
    for block in blocks(page).iter().map(|block| without_links(block)) {
        let lines = if block.starts_with('#') {
            fill(block.trim_start_matches(['#', ' ']), width)
        } else {
            hanging(&[INDENT, &block].concat(), INDENT.len().saturating_add(marker(&block)), width)
        };
        lines.iter().for_each(|line| screen.verbatim(line.trim_end()));
    }
}

/// Joins the lines of each paragraph and each item of a list.
fn blocks(page: &str) -> Vec<String> {
    let mut blocks = Vec::<String>::new();
    for line in page.lines().map(str::trim) {
        let continues = !line.is_empty() && !line.starts_with('#') && marker(line) == 0;
        match blocks.last_mut().filter(|block| continues && !block.is_empty() && !block.starts_with('#')) {
            Some(block) => {
                let has_blank =
                    block.ends_with(|last: char| last.is_ascii()) || line.starts_with(|first: char| first.is_ascii());
                block.extend([if has_blank { " " } else { "" }, line]);
            }
            None => blocks.push(line.to_owned()),
        }
    }
    blocks
}

/// Length of the `- ` or `1. ` before an item of a list; 0 for other lines.
fn marker(line: &str) -> usize {
    let is_number = |word: &str| word.strip_suffix('.').is_some_and(|digits| digits.parse::<u8>().is_ok());
    let first = line.split_once(' ').map(|(first, _)| first);
    first.filter(|first| *first == "-" || is_number(first)).map_or(0, |first| first.len().saturating_add(1))
}

/// Replaces each link with its text.
fn without_links(line: &str) -> String {
    let mut out = String::with_capacity(line.len());
    let mut rest = line;
    while let Some((before, text, after)) = next_link(rest) {
        out.extend([before, text]);
        rest = after;
    }
    out.push_str(rest);
    out
}

/// Text before the first `[text](target)`, the text of the link, and the rest.
fn next_link(line: &str) -> Option<(&str, &str, &str)> {
    let (before, target) = line.split_once("](")?;
    let (before, text) = before.rsplit_once('[')?;
    let (_, after) = target.split_once(')')?;
    Some((before, text, after))
}

#[cfg(test)]
mod tests {
    use std::ffi::OsString;

    use super::*;
    use crate::cli::execute;
    use crate::cli::tests::captured;

    fn explained(arguments: &[&str], width: usize) -> (Exit, String, String) {
        let (screen, out, err) = captured(width);
        let line = ["causeway", "explain"].iter().chain(arguments);
        (execute(line.map(OsString::from), screen), out.text(), err.text())
    }

    #[test]
    fn every_code_is_explained_in_the_width_of_the_terminal() {
        for code in ErrorCode::ALL {
            let (exit, out, _) = explained(&[&code.to_string()], 60);
            assert_eq!(exit, Exit::Done);
            assert!(out.starts_with(&format!("{code}: ")), "{out}");
            assert!(out.contains("\nWhat to do\n"), "{out}");
            assert_eq!(out.lines().find(|line| line.chars().count() > 60), None);
            let words = |text: &str| text.split_whitespace().map(|word| word.replace('#', "")).collect::<String>();
            let page: String = page(*code, current()).lines().map(|line| without_links(line) + "\n").collect();
            assert_eq!(words(&out), words(&page), "nothing is lost");
            assert!(!out.contains("]("), "{out}");
        }
    }

    #[test]
    fn an_item_is_one_paragraph_that_hangs_below_its_text_and_keeps_commands_whole() {
        let page = "## What to do\n\n- Another broker answers here: correct the name servers of\n  the instance.\n\
                    1. Allow it: `causeway network update NAME`.\n- 复制会等待，\n  之后继续。\n";
        let (mut screen, out, _) = captured(44);
        paragraphs(page, &mut screen);
        let lines = [
            "What to do",
            "",
            "  - Another broker answers here: correct the",
            "    name servers of the instance.",
            "  1. Allow it:",
            "     `causeway network update NAME`.",
            "  - 复制会等待，之后继续。",
        ];
        assert_eq!(Vec::from_iter(out.text().lines()), lines);
    }

    #[test]
    fn of_a_link_only_its_text_is_shown() {
        for (line, shown) in [
            ("ends with [CWY-0505](CWY-0505.md), then ([Backup](../backup.md)).", "ends with CWY-0505, then (Backup)."),
            ("[a](b)[c](d)", "ac"),
            ("`list[0]` and [half](open", "`list[0]` and [half](open"),
            ("no link](here)", "no link](here)"),
        ] {
            assert_eq!(without_links(line), shown);
        }
    }

    #[test]
    fn a_code_is_read_as_people_type_it() {
        for text in ["CWY-0301", "cwy-0301", "cwy301", "0301", " 301 "] {
            assert_eq!(code_of(text), Some(ErrorCode::Unreachable), "{text}");
        }
        for text in ["", "CWY-", "999", "CWY-0301x", "-301x"] {
            assert_eq!(code_of(text), None, "{text}");
        }
        let (exit, _, err) = explained(&["CWY-0999"], 80);
        assert_eq!(exit, Exit::NotFound);
        assert!(err.contains("no error code CWY-0999") && err.contains("causeway explain lists"), "{err}");
    }

    #[test]
    fn without_a_code_all_are_listed() {
        let (_, out, _) = explained(&[], 100);
        assert!(
            ErrorCode::ALL.iter().all(|code| out.contains(&format!("{code}  {}", title(*code, current())))),
            "{out}"
        );
        let (_, out, _) = explained(&["-o", "json"], 100);
        let value: serde_json::Value = serde_json::from_str(&out).expect("JSON");
        assert_eq!(value["items"].as_array().map(Vec::len), Some(ErrorCode::ALL.len()));
        let (_, out, _) = explained(&["301", "-o", "json"], 100);
        let value: serde_json::Value = serde_json::from_str(&out).expect("JSON");
        assert_eq!(
            (&value["code"], value["page"].as_str()),
            (&"CWY-0301".into(), Some(page(ErrorCode::Unreachable, current())))
        );
    }
}
