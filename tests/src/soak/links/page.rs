//! The report: figures, and each broken promise with examples.

use std::fmt::{Debug, Write};

use super::copies::Differences;
use super::fixture::Size;
use crate::measure::page::processor;
use crate::scenario::markdown::{Table, grouped};
use crate::scenario::node::causeway;

/// Start of the page, before any part.
pub const HEAD: &str = "# Links at scale\n\nWhat a link promises, judged by what Apache's producers and consumers saw: \
                        each part says how and with how much it was tried.\n";

/// Examples of a broken promise.
const EXAMPLES: usize = 5;

/// Result of a scenario.
#[derive(Debug, Clone, Default)]
pub struct Part {
    title: String,
    description: String,
    figures: Vec<[String; 2]>,
    broken: Vec<String>,
}

impl Part {
    pub fn new(title: String, description: String) -> Self {
        Self { title, description, ..Self::default() }
    }

    pub fn figure(&mut self, name: &str, value: impl ToString) {
        self.figures.push([name.to_owned(), value.to_string()]);
    }

    /// Adds a promise, which is broken when there is evidence against it.
    pub fn promise<T: Debug>(&mut self, name: &str, against: &[T]) {
        self.figure(name, grouped(i64::try_from(against.len()).unwrap()));
        if !against.is_empty() {
            let examples: Vec<String> = against.iter().take(EXAMPLES).map(|example| format!("`{example:?}`")).collect();
            self.broken.push(format!("{name}: {}, such as {}", against.len(), examples.join(", ")));
        }
    }

    /// Adds a promise whose evidence is a sentence.
    pub fn expect(&mut self, is_kept: bool, evidence: impl FnOnce() -> String) {
        if !is_kept {
            self.broken.push(evidence());
        }
    }

    /// Adds the promise that two instances hold the same messages.
    pub fn same(&mut self, differences: &Differences) {
        let Differences { only_source, only_target, doubled, elsewhere, disordered } = differences;
        self.promise("messages missing at the target", only_source);
        self.promise("messages missing at the source", only_target);
        self.promise("messages doubled", doubled);
        self.promise("copies in another queue", elsewhere);
        self.promise("copies out of order", disordered);
    }

    /// Text for the page.
    pub fn text(&self, size: Size, command: &str, remark: &str) -> String {
        let Self { title, description, .. } = self;
        let printed = causeway(&["--version"]).stdout;
        format!(
            "## {title}\n\n`{command}`, {}, {}, load average {}. {remark}\n\n{} topics with {} queues on two masters, {} consumer groups. {description}\n\n{}",
            String::from_utf8_lossy(&printed).trim(),
            processor(),
            load(),
            size.topics,
            grouped(size.all_queues()),
            size.groups,
            self.results()
        )
    }

    /// The figures, and the broken promises.
    pub fn results(&self) -> String {
        let Self { figures, broken, .. } = self;
        let mut table = Table::new(&["", "found"]);
        figures.iter().for_each(|row| table.row(row));
        let mut text = format!("{}\n", table.text());
        if broken.is_empty() {
            text.push_str("**Every promise was kept.**\n");
        } else {
            text.push_str("**Broken promises:**\n\n");
            broken.iter().for_each(|broken| writeln!(text, "- {broken}").unwrap());
        }
        text
    }

    /// All broken promises.
    pub fn broken(&self) -> impl Iterator<Item = String> {
        self.broken.iter().map(|broken| format!("{}: {broken}", self.title))
    }
}

/// Load average of the last five minutes.
fn load() -> String {
    let text = std::fs::read_to_string("/proc/loadavg").unwrap_or_default();
    text.split_whitespace().nth(1).unwrap_or("unknown").to_owned()
}

pub fn seconds(milliseconds: i64) -> String {
    format!("{:.1} s", milliseconds as f64 / 1000.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_promise_with_evidence_against_it_is_broken_and_shows_examples() {
        let mut part = Part::new("failover".to_owned(), String::new());
        part.promise::<i64>("lost", &[]);
        assert_eq!(part.broken().count(), 0);
        part.promise("doubled", &(0..9).collect::<Vec<_>>());
        part.expect(false, || "it took too long".to_owned());
        let found: Vec<String> = part.broken().collect();
        assert_eq!(found, ["failover: doubled: 9, such as `0`, `1`, `2`, `3`, `4`", "failover: it took too long"]);
        assert_eq!(part.figures, [["lost", "0"], ["doubled", "9"]]);
    }
}
