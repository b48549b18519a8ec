//! A format string with its translation.
//!
//! In English every placeholder is `{}`. The translation numbers them from `{1}` on. `{-1}` marks one that holds only
//! English grammar, such as the `s` of a plural, and is left out. `{+1}` marks one that holds a word of
//! ours, such as `is`. In any other placeholder a single word is a name.

use crate::quotes::quoted;

/// Maximum length of a value that may be left out.
const LONGEST_GRAMMAR: usize = 8;
/// A value before one of these is a number: `{} topic{}` must not match "target topic".
const MEASURE_WORDS: [char; 5] = ['个', '条', '项', '次', '处'];

#[derive(Debug)]
pub(crate) struct Template {
    /// The text around the placeholders: one more piece than there are placeholders.
    pieces: Vec<String>,
    translation: Vec<Part>,
    /// Number of letters in the pieces. A match with more of them is less likely to be an accident.
    pub(crate) letters: usize,
    /// Number of punctuation marks in them.
    pub(crate) punctuation: usize,
    /// The format string has quotes of its own.
    pub(crate) has_quotes: bool,
}

#[derive(Debug, PartialEq, Eq)]
enum Part {
    Text(String),
    Value(usize),
    Grammar(usize),
    Word(usize),
}

impl Template {
    pub(crate) fn new(english: &str, translation: &str) -> Self {
        let (mut pieces, mut piece) = (Vec::new(), String::new());
        for part in parts(english) {
            match part {
                Part::Text(text) => piece = text,
                Part::Value(_) | Part::Grammar(_) | Part::Word(_) => pieces.push(std::mem::take(&mut piece)),
            }
        }
        pieces.push(piece);
        let count =
            |is_counted: fn(&u8) -> bool| pieces.iter().flat_map(|piece| piece.bytes()).filter(is_counted).count();
        let [letters, punctuation] = [u8::is_ascii_alphabetic, u8::is_ascii_punctuation].map(count);
        Self {
            pieces,
            translation: parts(translation),
            letters,
            punctuation,
            has_quotes: english.contains('"') || !quoted(english).is_empty(),
        }
    }

    /// The English text, if it has no placeholder.
    pub(crate) fn constant(&self) -> Option<&str> {
        self.pieces.first().filter(|_| self.pieces.len() == 1).map(String::as_str)
    }

    /// True if a single word in this placeholder is ours.
    pub(crate) fn has_word_at(&self, index: usize) -> bool {
        self.translation.contains(&Part::Word(index))
    }

    /// The values of the placeholders, for each way in which the text can have been made from this format string.
    pub(crate) fn matches<'a>(&self, text: &'a str) -> impl Iterator<Item = Vec<&'a str>> {
        let [plain, by_words] = [false, true].map(|by_words| self.values(text, by_words));
        let by_words = by_words.filter(|values| Some(values) != plain.as_ref());
        plain.into_iter().chain(by_words)
    }

    /// Of two placeholders with nothing between them, the first is empty, or one word. Grammar is returned empty.
    fn values<'a>(&self, text: &'a str, by_words: bool) -> Option<Vec<&'a str>> {
        let [first, inner @ .., last] = self.pieces.as_slice() else { return None };
        let mut rest = text.strip_prefix(first.as_str())?.strip_suffix(last.as_str())?;
        let mut values = Vec::new();
        for piece in inner {
            let word = || rest.split_at(rest.find([' ', ',', ';']).unwrap_or(rest.len()));
            let (value, behind) = if by_words && piece.is_empty() { word() } else { rest.split_once(piece.as_str())? };
            values.push(value);
            rest = behind;
        }
        values.push(rest);
        for (position, part) in self.translation.iter().enumerate() {
            let fits = match (part, self.translation.get(position.saturating_add(1))) {
                (Part::Grammar(index), _) => is_grammar(std::mem::take(values.get_mut(*index)?)),
                (Part::Value(index), Some(Part::Text(next))) if next.trim_start().starts_with(MEASURE_WORDS) => {
                    values.get(*index)?.contains(|letter: char| letter.is_ascii_digit())
                }
                _ => true,
            };
            if !fits {
                return None;
            }
        }
        Some(values)
    }

    /// The translation with these values.
    pub(crate) fn fill(&self, values: &[String]) -> String {
        let mut filled = String::new();
        for part in &self.translation {
            match part {
                Part::Text(text) => append(&mut filled, text),
                Part::Value(index) | Part::Word(index) => {
                    append(&mut filled, values.get(*index).map_or("", String::as_str))
                }
                Part::Grammar(_) => {}
            }
        }
        filled
    }
}

fn is_grammar(value: &str) -> bool {
    let is_word = value.bytes().all(|byte| byte.is_ascii_lowercase() || byte == b' ');
    is_word && value.len() <= LONGEST_GRAMMAR && !value.starts_with(' ')
}

/// A translation has spaces around placeholders, for names and numbers. Between two Chinese characters, and before
/// Chinese punctuation, there is none.
fn append(filled: &mut String, next: &str) {
    let is_chinese = |letter: char| !letter.is_ascii();
    let is_punctuation = next.trim_start().starts_with(['，', '；', '：', '。', '（']);
    if is_punctuation || filled.trim_end().ends_with(is_chinese) && next.trim_start().starts_with(is_chinese) {
        filled.truncate(filled.trim_end().len());
        filled.push_str(next.trim_start());
    } else {
        filled.push_str(next);
    }
}

/// Splits a text at its placeholders. No two texts follow each other.
fn parts(mut text: &str) -> Vec<Part> {
    let mut parts = Vec::new();
    while let Some(letter) = text.chars().next() {
        if let Some((part, rest)) = placeholder(text) {
            parts.push(part);
            text = rest;
            continue;
        }
        let length = if text.starts_with("{{") || text.starts_with("}}") { 2 } else { letter.len_utf8() };
        text = text.get(length..).unwrap_or_default();
        match parts.last_mut() {
            Some(Part::Text(last)) => last.push(letter),
            _ => parts.push(Part::Text(letter.to_string())),
        }
    }
    parts
}

/// The placeholder at the beginning of a text, and the rest.
fn placeholder(text: &str) -> Option<(Part, &str)> {
    let (inside, rest) = text.strip_prefix('{')?.split_once('}')?;
    let index = |number: &str| number.parse::<usize>().ok()?.checked_sub(1);
    let part = match inside.strip_prefix('-') {
        _ if inside.is_empty() => Part::Value(0),
        Some(number) => Part::Grammar(index(number)?),
        None if inside.starts_with('+') => Part::Word(index(inside)?),
        None => Part::Value(index(inside)?),
    };
    Some((part, rest))
}
