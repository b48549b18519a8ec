//! Finds the requests that modules of the console can send, as `METHOD /path` with `{}` for an unknown value.
//!
//! | code | request |
//! |---|---|
//! | `call("POST /v1/links", …)`, `request("POST /v1/links", …)` | that route |
//! | `{ method: "POST", to }` | POST to each value of `to` |
//! | `read({ to })` | PUT: only forms read a version, and `saving` sends it back |
//!
//! A path is followed through templates, constants, and the arguments of named functions. Anything else is unknown,
//! so that its route counts as missing.

use std::collections::BTreeSet;

use super::tokens::{Kind, Token, Tokens};

const UNKNOWN: &str = "{}";

/// Maximum number of constants and parameters between a request and a part of its path.
const DEPTH: usize = 8;

type Values = BTreeSet<String>;

pub(super) fn find<'a>(modules: impl IntoIterator<Item = &'a str>) -> Values {
    let mut tokens = Tokens::default();
    modules.into_iter().for_each(|source| tokens.add_module(source));
    let code = Code(tokens.0);
    let requests = (0..code.0.len()).flat_map(|at| code.requests(at));
    requests.filter(|request| request.contains(" /v1/")).collect()
}

/// Source of a name's value.
enum Binding<'a> {
    Constant(&'a [usize]),
    /// The name of a function, and the number of its parameter.
    Parameter(usize, usize),
    Unknown,
}

struct Code<'a>(Vec<Token<'a>>);

impl Code<'_> {
    /// True for a word, a sign or a group with this text.
    fn is(&self, at: usize, text: &str) -> bool {
        self.0[at].kind != Kind::Text && self.0[at].text == text
    }

    /// The tokens of the same group before a token, and those behind it.
    fn around(&self, at: usize) -> (&[usize], &[usize]) {
        let all = self.0[at].parent.map_or(&[][..], |parent| self.0[parent].children.as_slice());
        (&all[..all.partition_point(|other| *other < at)], &all[all.partition_point(|other| *other <= at)..])
    }

    fn follows(&self, at: usize, text: &str) -> bool {
        self.around(at).0.last().is_some_and(|before| self.is(*before, text))
    }

    /// The statements, arguments or properties in a group.
    fn items(&self, group: usize) -> impl Iterator<Item = &[usize]> {
        self.0[group].children.split(|at| self.is(*at, ",") || self.is(*at, ";"))
    }

    /// True if a token is this word, or a group with it.
    fn has(&self, at: usize, word: &str) -> bool {
        self.is(at, word) || self.0[at].children.iter().any(|child| self.has(*child, word))
    }

    /// The groups around a token, from the innermost one to its module.
    fn groups(&self, at: usize) -> impl Iterator<Item = usize> {
        std::iter::successors(self.0[at].parent, |group| self.0[*group].parent)
    }

    fn property(&self, object: usize, name: &str) -> Option<&[usize]> {
        self.items(object).find_map(|item| match item {
            [key] if self.is(*key, name) => Some(item),
            [key, colon, value @ ..] if self.is(*key, name) && self.is(*colon, ":") => Some(value),
            _ => None,
        })
    }

    /// The requests that a token stands for: the arguments of a call, or an object.
    fn requests(&self, at: usize) -> Values {
        if self.is(at, "(") && (self.follows(at, "call") || self.follows(at, "request")) {
            return self.values(self.items(at).next().unwrap_or_default(), DEPTH);
        }
        let Some(to) = self.property(at, "to").filter(|_| self.is(at, "{")) else { return Values::new() };
        let methods = match self.property(at, "method") {
            Some(method) => self.values(method, DEPTH),
            None if self.0[at].parent.is_some_and(|call| self.follows(call, "read")) => Values::from(["PUT".into()]),
            None => return Values::new(),
        };
        joined(&joined(&methods, &Values::from([" ".into()])), &self.values(to, DEPTH))
    }

    /// The texts that an expression can be.
    fn values(&self, expression: &[usize], depth: usize) -> Values {
        let unknown = || Values::from([UNKNOWN.to_owned()]);
        let Some(depth) = depth.checked_sub(1) else { return unknown() };
        match *expression.rsplit(|at| self.is(*at, "&&")).next().unwrap_or_default() {
            [text] if self.0[text].kind == Kind::Text => Values::from([self.0[text].text.to_owned()]),
            [template] | [_, template] if self.is(template, "`") => {
                let pieces = self.0[template].children.iter().map(|piece| match self.0[*piece].kind {
                    Kind::Group => self.values(&self.0[*piece].children, depth + 1),
                    _ => Values::from([self.0[*piece].text.to_owned()]),
                });
                pieces.reduce(|before, piece| joined(&before, &piece)).unwrap_or_default()
            }
            [name] if self.0[name].kind == Kind::Word => match self.binding(name) {
                Binding::Constant(value) => self.values(value, depth),
                Binding::Parameter(function, number) => {
                    let arguments = self.calls(function).filter_map(|call| self.items(call).nth(number));
                    let values: Values = arguments.flat_map(|argument| self.values(argument, depth)).collect();
                    if values.is_empty() { unknown() } else { values }
                }
                Binding::Unknown => unknown(),
            },
            [name, arguments] if self.is(arguments, "(") => match self.binding(name) {
                Binding::Constant([_, arrow, result @ ..]) if self.is(*arrow, "=>") => self.values(result, depth),
                _ => unknown(),
            },
            // The names of an object, joined by slashes. A rule has two.
            [.., join, _] if self.is(join, "join") => Values::from([UNKNOWN.into(), format!("{UNKNOWN}/{UNKNOWN}")]),
            _ => unknown(),
        }
    }

    /// Looks for the declaration of a name, from the inside out.
    fn binding(&self, name: usize) -> Binding<'_> {
        let word = self.0[name].text;
        for at in std::iter::once(name).chain(self.groups(name)) {
            let Some(group) = self.0[at].parent else { break };
            for (function, parameters) in self.functions(at) {
                if self.has(parameters, word) {
                    let number = self.items(parameters).position(|item| matches!(item, [one] if self.is(*one, word)));
                    return function
                        .zip(number)
                        .map_or(Binding::Unknown, |(of, number)| Binding::Parameter(of, number));
                }
            }
            for item in self.items(group) {
                let declares =
                    |pair: &[usize]| (self.is(pair[0], "const") || self.is(pair[0], "let")) && self.has(pair[1], word);
                if let Some(start) = item.windows(2).position(declares) {
                    return match &item[start..] {
                        [kind, one, _, value @ ..] if self.is(*kind, "const") && self.is(*one, word) => {
                            Binding::Constant(value)
                        }
                        _ => Binding::Unknown,
                    };
                }
            }
        }
        Binding::Unknown
    }

    /// Names and parameters of the functions of the same group that have a token in their body, the innermost first.
    fn functions(&self, at: usize) -> Vec<(Option<usize>, usize)> {
        let before = self.around(at).0;
        let item = before.rsplit(|at| self.is(*at, ",") || self.is(*at, ";")).next().unwrap_or_default();
        let mut found = Vec::new();
        if let [.., keyword, name, parameters] = *item
            && self.is(keyword, "function")
        {
            found.push((Some(name), parameters));
        }
        for arrow in (1..item.len()).rev().filter(|arrow| self.is(item[*arrow], "=>")) {
            let head: Vec<usize> = item[..arrow - 1].iter().copied().filter(|at| !self.is(*at, "async")).collect();
            let name = match *head.as_slice() {
                [.., keyword, name, _] if self.is(keyword, "const") => Some(name),
                _ => None,
            };
            found.push((name, item[arrow - 1]));
        }
        found
    }

    /// The arguments of each call of a function: in its own group, and in modules that import it.
    fn calls(&self, function: usize) -> impl Iterator<Item = usize> {
        let (name, home) = (self.0[function].text, self.0[function].parent);
        let is_exported = self.around(function).0.iter().rev().take(3).any(|at| self.is(*at, "export"));
        let imports = move |module: usize| {
            self.0[module].children.iter().any(|names| self.follows(*names, "import") && self.has(*names, name))
        };
        let sees = move |at: usize| {
            self.groups(at).any(|group| Some(group) == home)
                || is_exported && self.groups(at).last().is_some_and(imports)
        };
        let uses = (0..self.0.len()).filter(move |at| self.is(*at, name) && *at != function);
        let uses = uses.filter(move |at| !self.follows(*at, ".") && sees(*at));
        uses.filter_map(move |at| self.around(at).1.first().copied()).filter(move |next| self.is(*next, "("))
    }
}

/// Each beginning with each end.
fn joined(beginnings: &Values, ends: &Values) -> Values {
    beginnings.iter().flat_map(|beginning| ends.iter().map(move |end| format!("{beginning}{end}"))).collect()
}
