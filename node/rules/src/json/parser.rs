//! Splits valid JSON text into values.
//!
//! The grammar was checked before. One error remains, because the grammar allows it: unlimited depth.
//! Invalid JSON causes an error, never a panic.

use super::{Error, Json, MAXIMUM_DEPTH, Number};

/// Parses the whole text as one value.
pub(super) fn parse(text: &str) -> Result<Json, Error> {
    Parser { text, position: 0 }.value(0)
}

struct Parser<'t> {
    text: &'t str,
    /// Position of the next byte.
    position: usize,
}

impl<'t> Parser<'t> {
    fn value(&mut self, depth: usize) -> Result<Json, Error> {
        match self.next_visible() {
            Some(b'{' | b'[') if depth >= MAXIMUM_DEPTH => {
                Err(self.error(self.position, &format!("nested deeper than {MAXIMUM_DEPTH}")))
            }
            Some(b'{') => self.object(depth.saturating_add(1)),
            Some(b'[') => self.array(depth.saturating_add(1)),
            Some(b'"') => self.string().map(Json::Text),
            Some(_) => self.word(),
            None => Err(self.error(self.position, "a value is missing")),
        }
    }

    fn object(&mut self, depth: usize) -> Result<Json, Error> {
        let mut members = Vec::new();
        self.items(b'}', |this| {
            let name = this.string()?;
            this.next_visible();
            // Skip the colon.
            this.advance(1);
            members.push((name, this.value(depth)?));
            Ok(())
        })?;
        Ok(Json::Object(members))
    }

    fn array(&mut self, depth: usize) -> Result<Json, Error> {
        let mut elements = Vec::new();
        self.items(b']', |this| {
            elements.push(this.value(depth)?);
            Ok(())
        })?;
        Ok(Json::Array(elements))
    }

    /// Reads comma-separated items up to the closing bracket.
    fn items(&mut self, closing: u8, mut item: impl FnMut(&mut Self) -> Result<(), Error>) -> Result<(), Error> {
        loop {
            // Skip the opening bracket or the comma.
            self.advance(1);
            if self.next_visible() == Some(closing) {
                break;
            }
            item(self)?;
            if self.next_visible() != Some(b',') {
                break;
            }
        }
        self.advance(1);
        Ok(())
    }

    fn string(&mut self) -> Result<String, Error> {
        let (start, rest) = (self.position, self.rest());
        let mut escaped = false;
        let mut inside = false;
        let mut has_escapes = false;
        let end = rest.bytes().position(|byte| {
            let closes = inside && !escaped && byte == b'"';
            escaped = inside && !escaped && byte == b'\\';
            has_escapes |= escaped;
            inside = true;
            closes
        });
        let quoted = end.and_then(|end| rest.get(..=end));
        let Some(quoted) = quoted else { return Err(self.error(start, "a string is not closed")) };
        self.advance(quoted.len());
        if has_escapes {
            return serde_json::from_str(quoted)
                .ok()
                .or_else(|| with_half_pairs(quoted))
                .ok_or_else(|| self.error(start, "a string has a wrong escape"));
        }
        Ok(quoted.trim_matches('"').to_owned())
    }

    fn word(&mut self) -> Result<Json, Error> {
        let rest = self.rest();
        let ends = |letter: char| matches!(letter, ',' | ']' | '}' | ' ' | '\t' | '\r' | '\n');
        let word = rest.get(..rest.find(ends).unwrap_or(rest.len())).unwrap_or_default();
        let value = match word {
            "null" => Json::Null,
            "true" => Json::Bool(true),
            "false" => Json::Bool(false),
            number if Number::double(number).is_some() => Json::Number(Number(number.into())),
            _ => return Err(self.error(self.position, "a value is missing")),
        };
        self.advance(word.len());
        Ok(value)
    }

    /// Skips white space and returns the next byte.
    fn next_visible(&mut self) -> Option<u8> {
        let rest = self.rest();
        let visible = rest.trim_start_matches([' ', '\t', '\r', '\n']);
        self.advance(rest.len().saturating_sub(visible.len()));
        visible.bytes().next()
    }

    fn advance(&mut self, bytes: usize) {
        self.position = self.position.saturating_add(bytes);
    }

    fn rest(&self) -> &'t str {
        self.text.get(self.position..).unwrap_or_default()
    }

    fn error(&self, position: usize, reason: &str) -> Error {
        let before = self.text.get(..position).unwrap_or(self.text);
        let line_start = before.rfind('\n').map_or(0, |newline| newline.saturating_add(1));
        Error {
            line: before.matches('\n').count().saturating_add(1),
            column: before.len().saturating_sub(line_start).saturating_add(1),
            reason: reason.to_owned(),
        }
    }
}

/// Reads a string in which half of a surrogate pair stands for U+FFFD. JavaScript writes one when it cuts an emoji.
fn with_half_pairs(quoted: &str) -> Option<String> {
    let (mut units, mut rest) = (Vec::new(), quoted.strip_prefix('"')?.strip_suffix('"')?);
    while let Some((plain, escaped)) = rest.split_once('\\') {
        let (escape, later) = escaped.split_at_checked(if escaped.starts_with('u') { 5 } else { 1 })?;
        units.extend(plain.encode_utf16());
        match escape.strip_prefix('u') {
            Some(digits) => units.push(u16::from_str_radix(digits, 16).ok()?),
            None => units.extend(serde_json::from_str::<String>(&format!("\"\\{escape}\"")).ok()?.encode_utf16()),
        }
        rest = later;
    }
    units.extend(rest.encode_utf16());
    Some(String::from_utf16_lossy(&units))
}
#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        /// Even text that was not validated is parsed or refused.
        #[test]
        fn any_text_is_cut_or_refused(text in "[\\[\\]{}:,\"\\\\nul10 x]{0,30}") {
            let _ = parse(&text);
        }
    }
}
