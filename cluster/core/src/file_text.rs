//! Text of files as editors save them and people paste them: encodings and characters that cannot be seen.

/// Text of a file, without its byte-order mark.
#[derive(Clone, PartialEq, Eq)]
pub struct FileText {
    /// Bytes that are not text are replaced by U+FFFD.
    pub text: String,
    /// True if there were such bytes, as in files of a legacy code page (GB18030, Windows-1252).
    pub is_damaged: bool,
}

impl FileText {
    /// Lines, counted from 1, whose content is not certain. Comments do not count. In a legacy code page, also bytes
    /// that look like UTF-8 mean something else.
    #[must_use]
    pub fn uncertain_lines(&self) -> Vec<usize> {
        if !self.is_damaged {
            return Vec::new();
        }
        let lines = (1_usize..).zip(self.text.lines());
        lines.filter(|(_, line)| !without_comment(line).is_ascii()).map(|(number, _)| number).collect()
    }
}

/// Decodes UTF-8 and UTF-16, with or without a byte-order mark. Allocates once, so that no copy of a secret is left
/// behind.
#[must_use]
pub fn decode(bytes: &[u8]) -> FileText {
    // Three bytes are the longest replacement of one.
    let text = String::with_capacity(bytes.len().saturating_mul(3));
    match bytes {
        [0xff, 0xfe, rest @ ..] => decode_utf16(rest, u16::from_le_bytes, text),
        [0xfe, 0xff, rest @ ..] => decode_utf16(rest, u16::from_be_bytes, text),
        [0xef, 0xbb, 0xbf, rest @ ..] => decode_utf8(rest, text),
        [1..=255, 0, ..] => decode_utf16(bytes, u16::from_le_bytes, text),
        [0, 1..=255, ..] => decode_utf16(bytes, u16::from_be_bytes, text),
        _ => decode_utf8(bytes, text),
    }
}

fn decode_utf8(bytes: &[u8], mut text: String) -> FileText {
    let mut is_damaged = false;
    for chunk in bytes.utf8_chunks() {
        text.push_str(chunk.valid());
        if !chunk.invalid().is_empty() {
            text.push(char::REPLACEMENT_CHARACTER);
            is_damaged = true;
        }
    }
    FileText { text, is_damaged }
}

fn decode_utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16, mut text: String) -> FileText {
    let (pairs, rest) = bytes.as_chunks::<2>();
    let mut is_damaged = !rest.is_empty();
    for letter in char::decode_utf16(pairs.iter().map(|pair| unit(*pair))) {
        is_damaged |= letter.is_err();
        text.push(letter.unwrap_or(char::REPLACEMENT_CHARACTER));
    }
    FileText { text, is_damaged }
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
    use proptest::prelude::*;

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
            utf16(text, u16::to_le_bytes),
            utf16(text, u16::to_be_bytes),
        ] {
            let found = decode(&bytes);
            assert_eq!((found.text.as_str(), found.is_damaged), (text, false), "{bytes:?}");
        }
    }

    #[test]
    fn a_legacy_code_page_is_certain_only_in_comments() {
        // GB18030: "名" is c3 fb, and "联通" is c1 aa cd a8, which is also valid UTF-8 in part.
        let bytes = b"a = 1 # \xc3\xfb\n# \xc3\xfb\nb = \"\xc3\xfb\"\nc = \"x#\xcd\xa8\"\nd = 2\n";
        let found = decode(bytes);
        assert!(found.is_damaged);
        assert_eq!(found.uncertain_lines(), [3, 4]);
        assert_eq!(decode("b = \"名\"\n".as_bytes()).uncertain_lines(), Vec::<usize>::new());
        assert!(decode(&[0xff, 0xfe, b'a']).is_damaged);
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

    proptest! {
        #[test]
        fn any_bytes_are_decoded_without_growing(bytes in proptest::collection::vec(any::<u8>(), 0..200)) {
            let text = decode(&bytes).text;
            prop_assert!(text.len() <= bytes.len() * 3);
        }
    }
}
