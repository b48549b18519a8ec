//! Escapes the characters that command a terminal or reorder a line.
//!
//! The escapes are those of JSON and of YAML in double quotes. Both formats therefore keep their values.

use std::borrow::Cow;
use std::fmt::Write as _;

/// True for control characters (C0, DEL, C1), marks and overrides of the writing direction, and Unicode's line ends.
fn is_control(letter: char) -> bool {
    letter.is_control()
        || matches!(letter, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// Escapes all control characters but line feeds and tabs.
#[must_use]
pub fn printable(text: &str) -> Cow<'_, str> {
    escaped(text, |letter| is_control(letter) && !matches!(letter, '\n' | '\t'))
}

/// Escapes all control characters.
#[must_use]
pub fn one_line(text: &str) -> Cow<'_, str> {
    escaped(text, is_control)
}

fn escaped(text: &str, needs_escape: fn(char) -> bool) -> Cow<'_, str> {
    if !text.contains(needs_escape) {
        return Cow::Borrowed(text);
    }
    let mut shown = String::with_capacity(text.len());
    for letter in text.chars() {
        match letter {
            _ if !needs_escape(letter) => shown.push(letter),
            '\n' | '\r' | '\t' => shown.extend(letter.escape_default()),
            _ => _ = write!(shown, "\\u{:04x}", u32::from(letter)),
        }
    }
    Cow::Owned(shown)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn control_characters_are_escaped_and_all_others_stay() {
        let text = "\u{1b}[2J\u{9b}\r\u{7}\u{8}\u{7f}\u{202e}\u{2066}\n\t订单👩‍💻\\";
        let escapes = r"\u001b[2J\u009b\r\u0007\u0008\u007f\u202e\u2066";
        assert_eq!(printable(text), format!("{escapes}\n\t订单👩‍💻\\"));
        assert_eq!(one_line(text), format!("{escapes}\\n\\t订单👩‍💻\\"));
    }
}
