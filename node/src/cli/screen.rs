//! Outputs of a command: results go to standard output, everything else to standard error.
//!
//! A closed output (`| head`) is no error; loops end when [`Screen::closed`] returns true.
//!
//! All output passes here, and its control characters are escaped. Only this module writes escape sequences.

use std::io::{IsTerminal, Write};

use crate::cli::language::translate;
use crate::cli::paragraph;
use crate::cli::table::{Table, Tone, count};
use crate::cli::yaml;
use crate::printable::{one_line, printable};

/// A smaller width of a terminal is taken for a mistake.
const NARROWEST: usize = 20;

/// A line whose parts have colours.
#[derive(Debug, Clone, Default)]
pub struct Line(Vec<(String, Tone)>);

impl Line {
    /// Appends a text.
    #[must_use]
    pub fn text(mut self, text: String, tone: Tone) -> Self {
        self.0.push((text, tone));
        self
    }

    /// Appends blanks.
    #[must_use]
    pub fn gap(self, width: usize) -> Self {
        self.text(" ".repeat(width), Tone::Plain)
    }

    /// The text for a terminal, without a line end.
    #[must_use]
    pub fn painted(&self, colour: bool) -> String {
        let part = |(text, tone): &(String, Tone)| {
            let code = match if colour { *tone } else { Tone::Plain } {
                Tone::Plain => return one_line(text).into_owned(),
                Tone::Good => "32",
                Tone::Busy => "33",
                Tone::Bad => "1;31",
                Tone::Quiet => "2",
            };
            format!("\u{1b}[{code}m{}\u{1b}[0m", one_line(text))
        };
        self.0.iter().map(part).collect()
    }
}

impl From<String> for Line {
    fn from(text: String) -> Self {
        Self::default().text(text, Tone::Plain)
    }
}

/// Formats a label in a column of this width, and a value whose further lines stand below its first.
#[must_use]
pub fn field(label: &str, width: usize, value: &str) -> String {
    let padding = width.saturating_sub(count(label)).max(1);
    let indent = format!("\n  {:width$}", "");
    format!("  {label}{:padding$}{}", "", value.replace('\n', &indent))
}

/// Both outputs and the properties of the terminal.
pub struct Screen {
    out: Box<dyn Write + Send>,
    err: Box<dyn Write + Send>,
    /// Width of a line in characters; unlimited without a terminal.
    pub width: usize,
    /// Width at which sentences are wrapped where `width` is unlimited. Data is never cut for it.
    pub text_width: usize,
    /// Use colour.
    pub colour: bool,
    /// The output is a terminal on which lines can be overwritten.
    pub live: bool,
    /// Write YAML instead of JSON.
    pub yaml: bool,
    closed: bool,
}

impl Screen {
    /// Outputs of this process.
    #[must_use]
    pub fn standard() -> Self {
        let live = std::io::stdout().is_terminal();
        let plain = |name| std::env::var_os(name).is_some_and(|value| !value.is_empty());
        let dumb = std::env::var("TERM").is_ok_and(|terminal| terminal == "dumb");
        Self {
            out: Box::new(std::io::stdout()),
            err: Box::new(std::io::stderr()),
            width: if live { terminal_width() } else { usize::MAX },
            text_width: if live { usize::MAX } else { columns_variable().unwrap_or(paragraph::WIDTH) },
            colour: live && !dumb && !plain("NO_COLOR"),
            live: live && !dumb,
            yaml: false,
            closed: false,
        }
    }

    /// Creates a screen with other outputs, without a terminal.
    #[must_use]
    pub fn new(out: Box<dyn Write + Send>, err: Box<dyn Write + Send>, width: usize) -> Self {
        Self { out, err, width, text_width: usize::MAX, colour: false, live: false, yaml: false, closed: false }
    }

    /// Writes a line of the result, in the user's language.
    pub fn line(&mut self, text: impl AsRef<str>) {
        self.verbatim(translate(text.as_ref()));
    }

    /// Like [`Self::line`], and wraps it.
    pub fn paragraph(&mut self, text: impl AsRef<str>) {
        let width = self.width.min(self.text_width).saturating_sub(2);
        self.verbatim(paragraph::fill(&translate(text.as_ref()), width).join("\n  "));
    }

    /// Writes a line of the result that is data, or translated already.
    pub fn verbatim(&mut self, text: impl AsRef<str>) {
        self.raw(&format!("{}\n", text.as_ref()));
    }

    /// Writes a part of the result, without adding a line end.
    pub fn raw(&mut self, text: &str) {
        self.write(&printable(text));
    }

    /// Writes a label in the user's language, and a value as it is.
    pub fn field(&mut self, label: &str, width: usize, value: &str) {
        self.verbatim(field(&translate(label), width, value));
    }

    /// Shows or hides the cursor.
    pub fn cursor(&mut self, is_visible: bool) {
        self.write(if is_visible { "\u{1b}[?25h" } else { "\u{1b}[?25l" });
    }

    /// Writes lines over the last `drawn` ones, and erases the rest of those.
    pub fn redraw(&mut self, drawn: usize, lines: &[Line]) {
        let up = if drawn > 0 { format!("\u{1b}[{drawn}A") } else { String::new() };
        let lines: String = lines.iter().map(|line| format!("\r\u{1b}[2K{}\n", line.painted(self.colour))).collect();
        self.write(&format!("{up}{lines}\u{1b}[J"));
    }

    fn write(&mut self, text: &str) {
        let written = self.out.write_all(text.as_bytes()).and_then(|()| self.out.flush());
        self.closed |= written.is_err();
    }

    /// Writes a line that is not part of the result.
    pub fn remark(&mut self, text: impl AsRef<str>) {
        self.verbatim_remark(translate(text.as_ref()));
    }

    /// Like [`Self::remark`], for a text that is translated already.
    pub fn verbatim_remark(&mut self, text: impl AsRef<str>) {
        // If standard error is closed, nobody can be informed.
        let _ = writeln!(self.err, "{}", printable(text.as_ref()));
    }

    /// Writes a line with its colours.
    pub fn painted(&mut self, line: &Line) {
        self.write(&format!("{}\n", line.painted(self.colour)));
    }

    /// Writes a table.
    pub fn table(&mut self, table: &Table) {
        let lines = if self.text_width < self.width { table.flow(self.text_width) } else { table.layout(self.width) };
        for line in lines {
            self.write(&format!("{}\n", line.painted(self.colour)));
        }
    }

    /// Writes a value for scripts.
    pub fn json(&mut self, value: &serde_json::Value) {
        self.verbatim(self.written(value));
    }

    /// Formats a value for scripts.
    #[must_use]
    pub fn written(&self, value: &serde_json::Value) -> String {
        let yaml = self.yaml.then(|| yaml::to_string(value).ok()).flatten();
        yaml.map_or_else(|| format!("{value:#}"), |text| text.strip_suffix('\n').unwrap_or(&text).to_owned())
    }

    /// Reads the width of the terminal again, which may have changed.
    pub fn measure(&mut self) {
        if self.live {
            self.width = terminal_width();
        }
    }

    /// Returns true if the result is not read any more.
    #[must_use]
    pub fn closed(&self) -> bool {
        self.closed
    }
}

/// The width in `COLUMNS`.
fn columns_variable() -> Option<usize> {
    std::env::var("COLUMNS").ok()?.parse().ok().filter(|columns| *columns >= NARROWEST)
}

fn terminal_width() -> usize {
    const USUAL: usize = 80;
    let asked = rustix::termios::tcgetwinsize(std::io::stdout()).ok().map(|size| usize::from(size.ws_col));
    asked.filter(|columns| *columns >= NARROWEST).or_else(columns_variable).unwrap_or(USUAL)
}
