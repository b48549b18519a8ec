//! Translates whole messages, which consist of format strings inside each other and behind each other.
//!
//! A message can often be read in several ways. The one that leaves the fewest English words wins.

use std::borrow::Cow;
use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap};
use std::sync::{Mutex, PoisonError};

use crate::quotes::masked;
use crate::template::Template;

/// A format string with fewer letters, such as `{} of {}`, also matches texts of others. It counts only if nothing
/// but numbers, known messages or a single name is in its placeholders.
const DISTINCTIVE_LETTERS: usize = 8;
/// Longer lines are not translated, in bytes.
const LONGEST_LINE: usize = 4_096;
/// Maximum number of format strings, and of places of each separator, that are tried on one text.
const CANDIDATES: usize = 4;
/// Maximum number of texts that are tried for one line. The rest of it stays English.
const MAXIMUM_STEPS: usize = 300;
/// Number of translated lines that are kept. The same reasons are shown again every second.
const CACHED_LINES: usize = 1_024;

/// Separators of whole messages, with their Chinese form. A split wins against a format string that is as good.
const STRONG: [(&str, &str); 3] = [("  ", "  "), ("; ", "；"), (" -> ", " -> ")];
/// Separators that also stand inside of messages.
const WEAK: [(&str, &str); 3] = [(": ", "："), (". ", "。"), (", ", "，")];

#[derive(Debug, Default)]
pub(crate) struct Catalog {
    constants: HashMap<String, String>,
    /// Those with the most letters first, then with the most punctuation.
    templates: Vec<Template>,
    cache: Mutex<HashMap<String, String>>,
}

#[derive(Debug, Clone)]
struct Reading {
    text: String,
    /// Number of English words that are left.
    english: usize,
}

impl Catalog {
    /// Reads JSON objects of format strings. `null` marks a string that is no message.
    pub(crate) fn new<'a>(files: impl Iterator<Item = &'a str>) -> Self {
        let mut catalog = Self::default();
        for file in files {
            // A test reads every file.
            let entries: BTreeMap<String, Option<String>> = serde_json::from_str(file).unwrap_or_default();
            for (english, translation) in entries {
                let Some(template) = translation.map(|translation| Template::new(&english, &translation)) else {
                    continue;
                };
                match template.constant() {
                    Some(constant) => _ = catalog.constants.insert(constant.to_owned(), template.fill(&[])),
                    None => catalog.templates.push(template),
                }
            }
        }
        catalog.templates.sort_by_key(|template| Reverse((template.letters, template.punctuation)));
        catalog
    }

    /// The translation of a text without placeholders.
    pub(crate) fn constant(&self, english: &str) -> Option<&str> {
        self.constants.get(english).map(String::as_str)
    }

    pub(crate) fn translate<'a>(&self, message: &'a str) -> Cow<'a, str> {
        // A single word may be a name.
        if !message.contains(' ') {
            return Cow::Borrowed(message);
        }
        Cow::Owned(message.split('\n').map(|line| self.line(line)).collect::<Vec<_>>().join("\n"))
    }

    /// True if a text has a separator, and is not one known message.
    fn is_several(&self, text: &str) -> bool {
        let mut distinctive = self.templates.iter().take_while(|template| template.letters >= DISTINCTIVE_LETTERS);
        STRONG.iter().chain(&WEAK).any(|(separator, _)| text.contains(separator))
            && !self.constants.contains_key(text)
            && !distinctive.any(|template| template.matches(text).next().is_some())
    }

    fn line(&self, line: &str) -> String {
        if line.len() > LONGEST_LINE {
            return line.to_owned();
        }
        let cache = || self.cache.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(known) = cache().get(line) {
            return known.clone();
        }
        let Reading { text, .. } =
            Search { catalog: self, line, masked: &masked(line), tried: HashMap::new(), steps: 0 }.best(line);
        let mut cache = cache();
        if cache.len() >= CACHED_LINES {
            cache.clear();
        }
        cache.insert(line.to_owned(), text.clone());
        text
    }
}

struct Search<'a> {
    catalog: &'a Catalog,
    line: &'a str,
    /// The line without its quoted parts, at the same offsets. Messages and separators are searched here.
    masked: &'a str,
    tried: HashMap<&'a str, Reading>,
    steps: usize,
}

impl<'a> Search<'a> {
    /// The best reading of a text. Indentation and an arrow before it stay.
    fn best(&mut self, whole: &'a str) -> Reading {
        if !aligned(whole, self.line, self.masked).trim().contains(' ') {
            return Reading { text: whole.to_owned(), english: english_words(whole) };
        }
        let inner = whole.trim_start();
        let inner = inner.strip_prefix("-> ").filter(|_| !self.catalog.constants.contains_key(inner)).unwrap_or(inner);
        let before = whole.strip_suffix(inner).unwrap_or_default();
        let text = inner.trim_end();
        let behind = inner.strip_prefix(text).unwrap_or_default();
        let reading = self.tried.get(text).cloned().unwrap_or_else(|| self.search(text));
        let padded = Reading { text: format!("{before}{}{behind}", reading.text), english: reading.english };
        self.tried.insert(text, reading);
        padded
    }

    fn search(&mut self, text: &'a str) -> Reading {
        let mut best = Reading { text: text.to_owned(), english: english_words(text) };
        if !text.contains(' ') {
            return best;
        }
        // Headings are in capitals, and may be names here.
        if let Some(constant) = self.catalog.constants.get(text).filter(|_| text != text.to_ascii_uppercase()) {
            return Reading { text: constant.clone(), english: 0 };
        }
        self.steps = self.steps.saturating_add(1);
        if self.steps > MAXIMUM_STEPS {
            return best;
        }
        self.try_splits(text, &STRONG, &mut best);
        self.try_templates(text, &mut best);
        self.try_splits(text, &WEAK, &mut best);
        best
    }

    fn try_templates(&mut self, text: &'a str, best: &mut Reading) {
        let (catalog, line, masked) = (self.catalog, self.line, self.masked);
        let matching = catalog.templates.iter().flat_map(|template| {
            let searched = if template.has_quotes { line } else { masked };
            let matches = template.matches(aligned(text, line, searched));
            matches.map(move |values| {
                (template, values.into_iter().map(|value| aligned(value, searched, line)).collect::<Vec<_>>())
            })
        });
        for (template, values) in matching.take(CANDIDATES) {
            if best.english == 0 || template.letters == 0 {
                return;
            }
            let is_distinctive = template.letters >= DISTINCTIVE_LETTERS;
            if !is_distinctive && values.iter().any(|value| catalog.is_several(aligned(value, line, masked))) {
                continue;
            }
            let is_one_name = matches!(values.as_slice(), [name] if !aligned(name, line, masked).contains(' '));
            let readings = values.into_iter().enumerate().map(|(index, value)| {
                match catalog.constant(value).filter(|_| template.has_word_at(index)) {
                    Some(word) => Reading { text: word.to_owned(), english: 0 },
                    None => self.best(value),
                }
            });
            let (texts, english): (Vec<_>, Vec<_>) = readings.map(|read| (read.text, read.english)).unzip();
            let english = english.into_iter().sum();
            let counts = is_distinctive || english == 0 || is_one_name;
            if counts && english < best.english {
                *best = Reading { text: template.fill(&texts), english };
            }
        }
    }

    fn try_splits(&mut self, text: &'a str, separators: &[(&str, &str)], best: &mut Reading) {
        for (separator, chinese) in separators {
            for (at, _) in aligned(text, self.line, self.masked).match_indices(separator).take(CANDIDATES) {
                if best.english == 0 {
                    return;
                }
                let (head, rest) = text.split_at(at);
                let head = self.best(head);
                // Some format strings begin with their separator.
                let with_separator = (at > 0 && !separator.starts_with(' ')).then_some(("", rest));
                for (between, tail) in
                    [(*chinese, rest.strip_prefix(separator).unwrap_or(rest))].into_iter().chain(with_separator)
                {
                    let tail = self.best(tail);
                    let english = head.english.saturating_add(tail.english);
                    if english < best.english {
                        *best = Reading { text: format!("{}{between}{}", head.text, tail.text), english };
                    }
                }
            }
        }
    }
}

/// The slice of `other` at the offsets that `part` has in `whole`.
fn aligned<'a>(part: &str, whole: &str, other: &'a str) -> &'a str {
    let start = part.as_ptr().addr().wrapping_sub(whole.as_ptr().addr());
    other.get(start..start.saturating_add(part.len())).unwrap_or_default()
}

fn english_words(text: &str) -> usize {
    let words = text.split(' ').map(|word| word.trim_matches(|letter: char| letter.is_ascii_punctuation()));
    words
        .filter(|word| !word.is_empty() && word.chars().all(|letter| letter.is_ascii_alphabetic() || letter == '\''))
        .count()
}

#[cfg(test)]
mod tests {
    use super::Catalog;

    fn translated(message: &str) -> String {
        let file = r#"{
            "{} of {}": "{2} 中的 {1}",
            "{} queue{}": "{1} 个队列{-2}",
            "topic {} is missing at broker {}": "Broker {2} 上没有 Topic {1}",
            "it is not started": "尚未启动",
            "write {{\"offset\": {}}} there": "请写 {{\"offset\": {1}}}",
            "SELECT {} FROM t": null,
            "led by {}{}": "Leader 为 {1}{2}",
            "{} takes over from {}": "从 {2} 切换到 {1}",
            "{} takes over from {}, {}": "从 {2} 切换到 {1}，有 {3}",
            "in term {}": "，任期 {1}",
            ", so nothing runs": "，因此没有运行",
            "STATE": "状态",
            "is": "已"
        }"#;
        Catalog::new([file].into_iter()).translate(message).into_owned()
    }

    #[test]
    fn messages_are_found_inside_and_behind_each_other() {
        for (english, chinese) in [
            ("topic orders is missing at broker a", "Broker a 上没有 Topic orders"),
            ("2 queues of 8: it is not started", "8 中的 2 个队列：尚未启动"),
            ("topic t is missing at broker b; it is not started", "Broker b 上没有 Topic t；尚未启动"),
            ("source.topic: it is not started\n  -> 1 queue", "source.topic：尚未启动\n  -> 1 个队列"),
            ("write {\"offset\": 7} there", "请写 {\"offset\": 7}"),
            ("led by node-1 in term 2", "Leader 为 node-1，任期 2"),
            ("it is not started, so nothing runs", "尚未启动，因此没有运行"),
            ("west takes over from east, 3 queues", "从 east 切换到 west，有 3 个队列"),
            ("2 queues of 3 queues", "3 个队列中的 2 个队列"),
        ] {
            assert_eq!(translated(english), chinese);
        }
    }

    #[test]
    fn names_and_texts_of_others_stay() {
        for text in [
            "is",
            "STATE",
            "target queue",
            "3 queue list",
            "end of file",
            "SELECT a FROM t",
            "3 queues-are-named-so",
            "",
            "订单 已支付",
        ] {
            assert_eq!(translated(text), text);
        }
        assert_eq!(translated("topic paused is missing at broker STATE"), "Broker STATE 上没有 Topic paused");
    }

    #[test]
    fn a_text_with_many_readings_is_returned_whole() {
        let text = "a of b: c, d; ".repeat(280);
        assert_eq!(translated(&text), text);
    }
}
