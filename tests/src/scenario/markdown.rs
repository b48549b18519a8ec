//! Reports as Markdown.

use std::fmt::Write;

use super::node::causeway;

#[derive(Debug, Clone)]
pub struct Table {
    columns: usize,
    text: String,
}

impl Table {
    pub fn new(head: &[&str]) -> Self {
        let mut text = format!("| {} |\n|", head.join(" | "));
        head.iter().for_each(|_| text.push_str("---|"));
        text.push('\n');
        Self { columns: head.len(), text }
    }

    pub fn row(&mut self, cells: &[String]) {
        assert_eq!(cells.len(), self.columns, "a row has as many cells as the head");
        let cells: Vec<String> = cells.iter().map(|cell| cell.replace('|', "\\|").replace('\n', " ")).collect();
        writeln!(self.text, "| {} |", cells.join(" | ")).unwrap();
    }

    pub fn text(&self) -> &str {
        &self.text
    }
}

/// First lines of a report: title, command, build, number of processor cores, and result.
pub fn heading(title: &str, command: &str, passed: bool) -> String {
    let printed = causeway(&["--version"]).stdout;
    let version = String::from_utf8_lossy(&printed);
    let build = match std::env::var_os("CAUSEWAY_BINARY") {
        Some(_) => "from `CAUSEWAY_BINARY`",
        None if cfg!(debug_assertions) => "debug build",
        None => "release build",
    };
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    format!(
        "# {title}\n\n`{command}`, {} ({build}), {cores} processor cores. {}\n\n",
        version.trim(),
        if passed { "**Everything passed.**" } else { "**The run failed.**" }
    )
}

/// A number with a comma between groups of three digits.
pub fn grouped(number: impl TryInto<i64>) -> String {
    let number: i64 = number.try_into().unwrap_or(i64::MAX);
    let digits = number.unsigned_abs().to_string();
    let mut out = if number < 0 { "-".to_owned() } else { String::new() };
    for (place, digit) in digits.chars().enumerate() {
        if place > 0 && (digits.len() - place).is_multiple_of(3) {
            out.push(',');
        }
        out.push(digit);
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_formatted_for_people() {
        assert_eq!([0_i64, 999, 1_000, -1_234_567].map(grouped), ["0", "999", "1,000", "-1,234,567"]);
    }

    #[test]
    fn thousands_are_separated() {
        for (number, text) in [(0_u64, "0"), (999, "999"), (1000, "1,000"), (1_234_567, "1,234,567")] {
            assert_eq!(grouped(number), text);
        }
    }

    #[test]
    fn a_table_keeps_its_columns() {
        let mut table = Table::new(&["a", "b"]);
        table.row(&["1|2".to_owned(), "x\ny".to_owned()]);
        assert_eq!(table.text(), "| a | b |\n|---|---|\n| 1\\|2 | x y |\n");
    }
}
