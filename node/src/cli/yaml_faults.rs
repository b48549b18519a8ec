//! Explains a YAML file that cannot be read: all faults with their lines, and what to write instead.
//!
//! Never shows a part of the file, because it may contain a secret.

use std::collections::BTreeMap;

use causeway_core::file_text::{is_invisible, name_of, without_comment};
use serde::de::DeserializeOwned;

use crate::cli::yaml;

/// Maximum number of faults that are searched for.
const MAXIMUM_FAULTS: usize = 20;

/// Reads a text.
///
/// # Errors
/// All faults that can be found, by line.
pub(super) fn read<T: DeserializeOwned>(text: &str) -> Result<T, Vec<String>> {
    let first = match yaml::from_str(text) {
        Ok(read) => return Ok(read),
        Err(error) => error,
    };
    let mut faults = misread_signs(text);
    let (mut rest, mut next) = (text.to_owned(), Some(first));
    // A parser stops at the first fault. The entry with that fault is left out to find those of the others.
    for _ in 0..MAXIMUM_FAULTS {
        let Some(error) = next else { break };
        let number = error.line;
        faults.entry(number).or_insert_with(|| {
            let line = number.checked_sub(1).and_then(|before| text.lines().nth(before));
            line.and_then(unusual_sign).map_or_else(|| error.to_string(), |cause| format!("line {number}: {cause}"))
        });
        next = without_entry(&rest, number).and_then(|shorter| {
            rest = shorter;
            yaml::from_str::<T>(&rest).err()
        });
    }
    Err(faults.into_values().collect())
}

/// Lines with tabs, and with signs that mean something else in YAML where a text begins.
fn misread_signs(text: &str) -> BTreeMap<usize, String> {
    let has_anchors = text.contains(": &") || text.contains("- &");
    let mut found = BTreeMap::new();
    // Indentation of the key whose text fills the next lines.
    let mut block: Option<usize> = None;
    for (number, line) in (1_usize..).zip(text.lines()) {
        let indentation = line.chars().take_while(|letter| *letter == ' ').count();
        let is_text = block.is_some_and(|outer| indentation > outer);
        if is_text || line.trim().is_empty() || line.trim_start().starts_with('#') {
            continue;
        }
        let begins_block = [" |", " >", " |-", " >-", " |+", " >+"].iter().any(|end| line.trim_end().ends_with(end));
        block = begins_block.then_some(indentation);
        let is_misread = |letter: char| matches!(letter, '%' | '@' | '`') || (letter == '*' && !has_anchors);
        let stray = line.chars().take_while(|letter| is_invisible(*letter)).find(|letter| *letter != ' ');
        let cause = if let Some(letter) = stray {
            Some(format!("it is indented with {}; write plain blanks", name_of(letter)))
        } else if line.starts_with("```") {
            Some("it marks where a page shows a file; remove it".to_owned())
        } else if first_letters(line).into_iter().any(is_misread) {
            Some("a text that begins with *, %, @ or ` needs quotes, as \"*-prod\"".to_owned())
        } else {
            unusual_colon(line)
        };
        found.extend(cause.map(|cause| (number, format!("line {number}: {cause}"))));
        if found.len() >= MAXIMUM_FAULTS {
            break;
        }
    }
    found
}

/// Explains a line that the parser refuses, if people see another sign than it does.
fn unusual_sign(line: &str) -> Option<String> {
    let code = without_comment(line);
    let unusual = |letter: &char| is_invisible(*letter) && !matches!(letter, ' ' | '\t');
    if first_letters(line).into_iter().any(|letter| matches!(letter, '“' | '”' | '„' | '‘' | '’')) {
        return Some("it has typographic quotes; write plain ones (\")".to_owned());
    }
    code.chars().find(unusual).map(|letter| format!("it has {}; write a plain blank", name_of(letter)))
}

/// Explains `key：value`, and a key whose colon an unusual blank follows. YAML takes both for a text.
fn unusual_colon(line: &str) -> Option<String> {
    let key = line.trim_start_matches([' ', '-']);
    let rest = key.trim_start_matches(|letter: char| letter.is_ascii_lowercase() || letter == '_');
    let mut signs = rest.chars();
    match (signs.next(), signs.next()) {
        _ if rest.len() == key.len() => None,
        (Some('：'), _) => Some("it has a full-width colon; write a plain one (:) and a blank".to_owned()),
        (Some(':'), Some(letter)) if is_invisible(letter) && !matches!(letter, ' ' | '\t') => {
            Some(format!("{} follows the colon; write a plain blank", name_of(letter)))
        }
        _ => None,
    }
}

/// First letter of each key and value outside of quotes and comments.
fn first_letters(line: &str) -> Vec<char> {
    let mut found = Vec::new();
    let (mut begins, mut is_item, mut depth) = (true, false, 0_usize);
    let (mut quote, mut before) = (None, ' ');
    for letter in line.chars() {
        let previous = std::mem::replace(&mut before, letter);
        if let Some(open) = quote {
            if letter == open && previous != '\\' {
                quote = None;
            }
            continue;
        }
        match letter {
            ' ' | '\t' => begins |= previous == ':' || is_item,
            '#' if matches!(previous, ' ' | '\t') => break,
            _ => {
                if begins {
                    found.push(letter);
                    quote = Some(letter).filter(|letter| matches!(letter, '"' | '\''));
                }
                is_item = begins && letter == '-';
                let opens = begins && matches!(letter, '[' | '{');
                if opens {
                    depth = depth.saturating_add(1);
                } else if matches!(letter, ']' | '}') {
                    depth = depth.saturating_sub(1);
                }
                begins = opens || (depth > 0 && letter == ',');
            }
        }
    }
    found
}

/// Text without the entry that contains a line, in a list at the top. All lines keep their numbers.
fn without_entry(text: &str, number: usize) -> Option<String> {
    let lines: Vec<&str> = text.lines().collect();
    let indentation = |line: &str| line.len().saturating_sub(line.trim_start().len());
    let is_entry = |line: &str| line.trim_start().starts_with("- ");
    let is_section = |line: &str| line.starts_with(|first: char| first.is_ascii_alphabetic());
    let position = number.checked_sub(1)?;
    let section = lines.iter().take(number).rposition(|line| is_section(line))?;
    let next_section = lines.iter().skip(number).position(|line| is_section(line));
    let end = next_section.map_or(lines.len(), |at| at.saturating_add(number));
    let entries = || (0_usize..).zip(&lines).take(end).skip(section).filter(move |(_, line)| is_entry(line));
    let depth = entries().next().map(|(_, line)| indentation(line))?;
    let starts: Vec<usize> = entries().filter(|(_, line)| indentation(line) == depth).map(|(at, _)| at).collect();
    let first = starts.iter().copied().rfind(|start| *start <= position)?;
    let last = starts.iter().copied().find(|start| *start > position).unwrap_or(end);
    let kept = (0_usize..).zip(&lines).map(|(at, line)| match line.split_once(':') {
        _ if (first..last).contains(&at) => String::new(),
        // A section without entries is an empty list.
        Some((name, _)) if at == section && starts.len() == 1 => format!("{name}: []"),
        _ => (*line).to_owned(),
    });
    Some(kept.collect::<Vec<_>>().join("\n"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn first_letters_are_those_of_keys_and_values() {
        for (line, expected) in [
            ("    topics: {include: [orders, *-prod]} # *", "t{i[o*"),
            ("  - name: 'a: *b' ", "-n'"),
            ("description: 5 * 3, *x", "d5"),
            ("- \"*\"", "-\""),
        ] {
            assert_eq!(first_letters(line).into_iter().collect::<String>(), expected, "{line}");
        }
    }

    #[test]
    fn an_entry_is_left_out_and_lines_keep_their_numbers() {
        let text = "a: 1\nb:\n  - x: 1\n    y: [\n  - z: 2\nc:\n- u: 3\n";
        assert_eq!(without_entry(text, 4).unwrap(), "a: 1\nb:\n\n\n  - z: 2\nc:\n- u: 3");
        assert_eq!(without_entry(text, 7).unwrap(), "a: 1\nb:\n  - x: 1\n    y: [\n  - z: 2\nc: []\n");
        assert_eq!((without_entry(text, 1), without_entry(text, 6), without_entry(text, 0)), (None, None, None));
    }
}
