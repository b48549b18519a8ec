//! Splits JavaScript into words, strings, signs and groups. Leaves out comments and regular expressions.

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Word,
    /// A string, or a piece of a template.
    Text,
    Sign,
    /// A module, a template, or what is in brackets. Its text is the sign that opens it.
    Group,
}

pub(super) struct Token<'a> {
    pub(super) kind: Kind,
    pub(super) text: &'a str,
    /// Index of the group around it. None for a module.
    pub(super) parent: Option<usize>,
    pub(super) children: Vec<usize>,
}

/// The tokens of several modules.
#[derive(Default)]
pub(super) struct Tokens<'a>(pub(super) Vec<Token<'a>>);

impl<'a> Tokens<'a> {
    pub(super) fn add_module(&mut self, source: &'a str) {
        let module = self.add(Kind::Group, "", None);
        let rest = self.code(source, module);
        assert!(rest.is_empty(), "a bracket is closed that is not open, before {:?}", rest.lines().next());
    }

    fn add(&mut self, kind: Kind, text: &'a str, parent: Option<usize>) -> usize {
        let index = self.0.len();
        self.0.push(Token { kind, text, parent, children: Vec::new() });
        if let Some(parent) = parent {
            self.0[parent].children.push(index);
        }
        index
    }

    /// Reads up to the end of a group, and returns what follows it.
    fn code(&mut self, mut rest: &'a str, group: usize) -> &'a str {
        let is_letter = |letter: char| letter.is_alphanumeric() || "_$".contains(letter);
        loop {
            rest = rest.trim_start();
            let Some(first) = rest.chars().next() else {
                assert!(self.0[group].parent.is_none(), "a bracket is not closed");
                return rest;
            };
            let (sign, behind) = rest.split_at(first.len_utf8());
            rest = match first {
                ')' | ']' | '}' => return behind,
                '(' | '[' | '{' => {
                    let inner = self.add(Kind::Group, sign, Some(group));
                    self.code(behind, inner)
                }
                '`' => {
                    let inner = self.add(Kind::Group, sign, Some(group));
                    self.template(behind, inner)
                }
                '"' | '\'' => {
                    let length = unescaped(behind, &[sign]);
                    self.add(Kind::Text, &behind[..length], Some(group));
                    &behind[length + 1..]
                }
                '/' if behind.starts_with('/') => behind.split_once('\n').unwrap_or_default().1,
                '/' if behind.starts_with('*') => behind.split_once("*/").unwrap().1,
                '/' if self.expects_value(group) => behind_expression(behind),
                _ => {
                    let (kind, length) = match rest.find(|letter| !is_letter(letter)).unwrap_or(rest.len()) {
                        0 if rest.starts_with("=>") || rest.starts_with("&&") => (Kind::Sign, 2),
                        0 => (Kind::Sign, sign.len()),
                        length => (Kind::Word, length),
                    };
                    self.add(kind, &rest[..length], Some(group));
                    &rest[length..]
                }
            };
        }
    }

    fn template(&mut self, mut rest: &'a str, group: usize) -> &'a str {
        loop {
            let (text, behind) = rest.split_at(unescaped(rest, &["`", "${"]));
            self.add(Kind::Text, text, Some(group));
            let Some(code) = behind.strip_prefix("${") else { return &behind[1..] };
            let inner = self.add(Kind::Group, "${", Some(group));
            rest = self.code(code, inner);
        }
    }

    /// True where a slash begins a regular expression, and is no division.
    fn expects_value(&self, group: usize) -> bool {
        let last = self.0[group].children.last().map(|last| &self.0[*last]);
        last.is_none_or(|last| last.kind == Kind::Sign || last.text == "return")
    }
}

/// Position of the first of some signs that has no backslash before it.
fn unescaped(text: &str, signs: &[&str]) -> usize {
    let mut letters = text.char_indices();
    loop {
        let (at, letter) = letters.next().expect("a string has an end");
        if letter == '\\' {
            letters.next();
        } else if signs.iter().any(|sign| text[at..].starts_with(sign)) {
            return at;
        }
    }
}

/// The text after a regular expression. A slash in square brackets does not end it.
fn behind_expression(text: &str) -> &str {
    let (sign, rest) = text[unescaped(text, &["/", "["])..].split_at(1);
    if sign == "/" { rest } else { behind_expression(&rest[unescaped(rest, &["]"]) + 1..]) }
}
