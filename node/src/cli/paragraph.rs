//! Breaks text into lines. Words stay whole, and so do commands that fit on a line.

use std::ops::Range;

use unicode_width::UnicodeWidthChar as _;

use crate::cli::table::count;

/// Maximum width of text that is easy to read, in columns.
pub const WIDTH: usize = 100;

/// Minimum width of text behind an indentation.
const NARROWEST: usize = 20;

/// Chinese punctuation that does not begin a line, and that does not end one.
const CLOSING: &str = "，。；：、）！？”";
const OPENING: &str = "（“";

/// Breaks a text into lines of at most `width` columns. Only a longer word exceeds that.
#[must_use]
pub fn fill(text: &str, width: usize) -> Vec<String> {
    if count(text) <= width {
        return vec![text.to_owned()];
    }
    let whole = pieces(text.trim_end(), &Vec::from_iter(commands(text)));
    let fitting = |piece| if count(str::trim_start(piece)) > width { pieces(piece, &[]) } else { vec![piece] };
    let mut lines = vec![String::new()];
    for piece in whole.into_iter().flat_map(fitting) {
        let (gap, piece) = (if piece.starts_with(' ') { " " } else { "" }, piece.trim_start());
        match lines.last_mut() {
            Some(line) if line.is_empty() => line.push_str(piece),
            Some(line) if count(line).saturating_add(gap.len()).saturating_add(count(piece)) <= width => {
                line.extend([gap, piece]);
            }
            _ => lines.push(piece.to_owned()),
        }
    }
    lines
}

/// Breaks a line whose text begins at the byte `start`. Further lines are indented to that column.
#[must_use]
pub fn hanging(line: &str, start: usize, width: usize) -> Vec<String> {
    let (lead, text) = line.split_at_checked(start).unwrap_or(("", line));
    let indent = " ".repeat(count(lead));
    let parts = fill(text, width.saturating_sub(indent.len()).max(NARROWEST)).into_iter().enumerate();
    parts.map(|(index, part)| [if index == 0 { lead } else { &indent }, &part].concat()).collect()
}

/// Splits a text wherever a line may end, except within commands. Blanks belong to the piece behind them.
fn pieces<'a>(text: &'a str, commands: &[Range<usize>]) -> Vec<&'a str> {
    let (mut pieces, mut start) = (Vec::new(), 0);
    for (before, (at, letter)) in text.chars().zip(text.char_indices().skip(1)) {
        if may_break(before, letter) && !commands.iter().any(|command| command.start < at && at < command.end) {
            pieces.extend(text.get(start..at));
            start = at;
        }
    }
    pieces.extend(text.get(start..));
    pieces
}

/// Chinese has no blanks: a line may end beside any of its characters.
fn may_break(before: char, letter: char) -> bool {
    let is_chinese = [before, letter].iter().any(|letter| letter.width() == Some(2));
    before != ' ' && (letter == ' ' || is_chinese && !CLOSING.contains(letter) && !OPENING.contains(before))
}

/// The places of code in backticks, of commands without them, and of notes such as `[default: 4]`.
fn commands(text: &str) -> impl Iterator<Item = Range<usize>> {
    let mut ticks = text.match_indices('`').map(|(at, _)| at);
    let quoted = std::iter::from_fn(move || Some(ticks.next()?..ticks.next()?.saturating_add(1)));
    let bare = text.match_indices("causeway").filter_map(|(start, _)| {
        let rest = text.get(start..)?;
        let command = rest.split(|letter: char| ";,)[`".contains(letter) || !letter.is_ascii()).next()?;
        Some(start..start.saturating_add(command.split(". ").next()?.trim_end().len()))
    });
    let notes = text.match_indices('[').filter_map(|(start, _)| {
        let length = text.get(start..)?.find(']')?;
        Some(start..start.saturating_add(length))
    });
    quoted.chain(bare).chain(notes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_stays_on_one_line_if_it_fits() {
        let advice = "if qd is lost: causeway link failover dr --to ht; or wait";
        assert_eq!(fill(advice, 40), ["if qd is lost:", "causeway link failover dr --to ht; or", "wait"]);
        assert_eq!(fill("run `mqadmin updateTopic -t a` now", 30), ["run `mqadmin updateTopic -t a`", "now"]);
        assert_eq!(fill("then run `mqadmin updateTopic -t a`", 30), ["then run", "`mqadmin updateTopic -t a`"]);
        assert_eq!(fill("causeway link failover dr", 15), ["causeway link", "failover dr"]);
    }

    #[test]
    fn a_long_word_is_not_cut_and_no_line_begins_with_chinese_punctuation() {
        assert_eq!(fill("see a-very-long-name here", 8), ["see", "a-very-long-name", "here"]);
        assert_eq!(fill("复制中断，正在重试", 8), ["复制中", "断，正在", "重试"]);
    }

    #[test]
    fn further_lines_stand_below_the_text() {
        let lines = hanging("  - one two three four five six seven", 4, 24);
        assert_eq!(lines, ["  - one two three four", "    five six seven"]);
    }
}
