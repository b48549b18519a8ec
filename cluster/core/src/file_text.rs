//! Text of files as editors save them and people paste them: encodings and characters that cannot be seen.

use zeroize::Zeroizing;

/// Bytes of another encoding, such as GB18030, Windows-1252, or UTF-16 without its mark.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("line {line} is neither UTF-8 nor UTF-16 with a byte-order mark; save the file as UTF-8")]
pub struct NotText {
    /// First line with such bytes, counted from 1.
    pub line: usize,
}

/// Decodes UTF-8, or UTF-16 with a byte-order mark. Removes the mark. The text may be a secret.
///
/// # Errors
/// [`NotText`].
pub fn decode(bytes: &[u8]) -> Result<Zeroizing<String>, NotText> {
    let (text, _, is_damaged) = encoding_rs::UTF_8.decode(bytes);
    let text = Zeroizing::new(text.into_owned());
    // Without its mark, UTF-16 can be valid UTF-8 with zero bytes.
    let is_foreign = |letter| letter == '\0' || is_damaged && letter == char::REPLACEMENT_CHARACTER;
    let line = (1..).zip(text.lines()).find_map(|(number, line)| line.contains(is_foreign).then_some(number));
    line.map_or(Ok(text), |line| Err(NotText { line }))
}

/// Line of a TOML or YAML file without its comment. In doubt, the comment is part of the result.
#[must_use]
pub fn without_comment(line: &str) -> &str {
    let (mut quote, mut before) = (None, ' ');
    for (at, letter) in line.char_indices() {
        match quote {
            None if letter == '#' && before.is_whitespace() => return line.split_at(at).0,
            None if letter == '"' || letter == '\'' => quote = Some(letter),
            Some(open) if letter == open && before != '\\' => quote = None,
            _ => {}
        }
        before = letter;
    }
    line
}

/// True for blanks, line ends, control characters and characters without a width.
#[must_use]
pub fn is_invisible(letter: char) -> bool {
    letter.is_whitespace()
        || letter.is_control()
        || matches!(letter, '\u{ad}' | '\u{180e}' | '\u{200b}'..='\u{200f}' | '\u{202a}'..='\u{202e}')
        || matches!(letter, '\u{2060}'..='\u{206f}' | '\u{feff}')
}

/// Names a character that cannot be seen.
#[must_use]
pub fn name_of(letter: char) -> String {
    let name = match letter {
        ' ' => "a blank",
        '\t' => "a tab",
        '\n' | '\r' => "a line end",
        '\u{a0}' => "a no-break space",
        '\u{3000}' => "a full-width blank",
        '\u{200b}' => "a zero-width space",
        '\u{feff}' => "a byte-order mark",
        _ => "an invisible character",
    };
    format!("{name} (U+{:04X})", u32::from(letter))
}

/// Names the invisible characters at both ends of a text, or the first one inside, except for blanks between words.
/// Shows nothing else of the text, which may be a secret.
#[must_use]
pub fn stray_characters(text: &str) -> Option<String> {
    let ends = [("begins with", text.chars().next()), ("ends with", text.chars().next_back())];
    let ends = ends.into_iter().filter_map(|(verb, letter)| {
        letter.filter(|letter| is_invisible(*letter)).map(|letter| format!("{verb} {}", name_of(letter)))
    });
    let ends: Vec<String> = ends.collect();
    if ends.is_empty() { hidden_character(text) } else { Some(ends.join(" and ")) }
}

/// Names the first invisible character that is not a plain blank.
#[must_use]
pub fn hidden_character(text: &str) -> Option<String> {
    let hidden = text.chars().find(|letter| *letter != ' ' && is_invisible(*letter));
    hidden.map(|letter| format!("contains {}", name_of(letter)))
}

/// True for the beginning of a key or a certificate, which has several lines.
#[must_use]
pub fn is_pem(text: &str) -> bool {
    text.trim_start_matches('\u{feff}').starts_with("-----BEGIN ")
}

/// Removes the byte-order mark and the one line end that editors and `echo` add.
#[must_use]
pub fn without_line_end(text: &str) -> &str {
    let text = text.strip_prefix('\u{feff}').unwrap_or(text);
    match text.strip_suffix('\n') {
        Some(rest) => rest.strip_suffix('\r').unwrap_or(rest),
        None => text,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn utf16(text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(bytes).collect()
    }

    #[test]
    fn one_text_is_read_in_every_encoding_that_editors_mark() {
        let text = "name = \"orders\" # 订单 🚢\r\n";
        let marked = format!("\u{feff}{text}");
        for bytes in [
            text.as_bytes().to_vec(),
            marked.as_bytes().to_vec(),
            utf16(&marked, u16::to_le_bytes),
            utf16(&marked, u16::to_be_bytes),
        ] {
            assert_eq!(*decode(&bytes).unwrap(), text, "{bytes:?}");
        }
        assert_eq!(*decode("\u{fffd}".as_bytes()).unwrap(), "\u{fffd}");
    }

    #[test]
    fn any_other_encoding_is_refused_with_its_first_line() {
        for (bytes, line) in [
            // "名" in GB18030.
            (b"a = 1\r\n# \xc3\xfb\r\nb = \"\xc3\xfb\"".to_vec(), 2),
            (utf16("hunter2", u16::to_le_bytes), 1),
            (utf16("hunter2", u16::to_be_bytes), 1),
            ([utf16("\u{feff}a\nb\n", u16::to_le_bytes), vec![b'c']].concat(), 3),
            // "a" in UTF-32, whose mark begins with that of UTF-16.
            (vec![0xff, 0xfe, 0, 0, b'a', 0, 0, 0], 1),
        ] {
            assert_eq!(decode(&bytes), Err(NotText { line }), "{bytes:?}");
        }
    }

    #[test]
    fn a_comment_begins_outside_of_quotes() {
        for (line, expected) in [
            ("a = 1 # b", "a = 1 "),
            ("# b", ""),
            ("a = \"# b\" # c", "a = \"# b\" "),
            ("a = \"\\\" # b\"", "a = \"\\\" # b\""),
            ("a#b", "a#b"),
        ] {
            assert_eq!(without_comment(line), expected);
        }
    }

    #[test]
    fn characters_that_nobody_sees_are_named() {
        for (text, expected) in [
            ("correct horse", None),
            ("", None),
            ("horse ", Some("ends with a blank (U+0020)")),
            (" horse\n", Some("begins with a blank (U+0020) and ends with a line end (U+000A)")),
            ("\u{feff}horse", Some("begins with a byte-order mark (U+FEFF)")),
            ("correct\u{a0}horse", Some("contains a no-break space (U+00A0)")),
            ("correct\u{200b}horse", Some("contains a zero-width space (U+200B)")),
            ("correct\thorse", Some("contains a tab (U+0009)")),
        ] {
            assert_eq!(stray_characters(text).as_deref(), expected, "{text:?}");
        }
    }

    #[test]
    fn one_line_end_is_removed() {
        for (text, expected) in [("a\n", "a"), ("a\r\n", "a"), ("\u{feff}a", "a"), ("a\n\n", "a\n"), ("a ", "a ")] {
            assert_eq!(without_line_end(text), expected, "{text:?}");
        }
    }
}
