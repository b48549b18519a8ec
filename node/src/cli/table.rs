//! Text tables: aligned, without lines, and no wider than the terminal.
//!
//! If a table is too wide, the least important columns are left out first. Then the longest texts are cut with `…`, or
//! wrapped if their end matters. Without a terminal nothing is left out or cut, and only such texts are wrapped. Colour
//! only repeats information that the text contains.
//!
//! `comfy-table` has neither columns that are left out by importance nor notes below a row.

use unicode_width::{UnicodeWidthChar, UnicodeWidthStr as _};

use crate::cli::language::{current, own};
use crate::cli::paragraph::fill;
use crate::cli::screen::Line;
use crate::printable::one_line;

/// Alignment of a column.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Side {
    /// For words.
    Left,
    /// For numbers.
    Right,
}

#[derive(Debug, Clone, Copy)]
pub struct Column {
    title: &'static str,
    side: Side,
    /// Columns with the highest number are left out first; 0 always stays.
    spare: u8,
    /// Long texts are wrapped instead of cut.
    wraps: bool,
}

impl Column {
    /// Creates a column of words that always stays.
    #[must_use]
    pub const fn left(title: &'static str) -> Self {
        Self { title, side: Side::Left, spare: 0, wraps: false }
    }

    /// Creates a column of numbers that always stays.
    #[must_use]
    pub const fn right(title: &'static str) -> Self {
        Self { title, side: Side::Right, spare: 0, wraps: false }
    }

    /// Allows the column to be left out if the table is too wide; the highest number first.
    #[must_use]
    pub const fn spare(mut self, order: u8) -> Self {
        self.spare = order;
        self
    }

    /// Wraps long texts.
    #[must_use]
    pub const fn wrapped(mut self) -> Self {
        self.wraps = true;
        self
    }

    /// Width below which other columns are shortened first.
    fn readable(&self) -> usize {
        if self.wraps { READABLE } else { SHORTEST }
    }
}

/// Meaning of a colour.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Tone {
    #[default]
    Plain,
    Good,
    /// In progress.
    Busy,
    /// Needs attention.
    Bad,
    Quiet,
}

/// A field of a table. One that is made from a text is data, and is not translated.
#[derive(Debug, Clone)]
pub struct Cell {
    text: String,
    tone: Tone,
}

impl Cell {
    /// A state in our words, which are translated.
    pub fn toned(words: impl AsRef<str>, tone: Tone) -> Self {
        Self::data(&own(words), tone)
    }

    #[must_use]
    pub fn data(text: &str, tone: Tone) -> Self {
        // Escapes take room, so they are made before the layout.
        Self { text: one_line(text).into_owned(), tone }
    }
}

impl<T: Into<String>> From<T> for Cell {
    fn from(text: T) -> Self {
        Self::data(&text.into(), Tone::Plain)
    }
}

/// A row with the notes below it.
#[derive(Debug, Clone, Default)]
struct Row {
    cells: Vec<Cell>,
    notes: Vec<Cell>,
}

#[derive(Debug, Clone)]
pub struct Table {
    columns: Vec<Column>,
    rows: Vec<Row>,
}

/// Width before each line, and between two columns.
const INDENT: usize = 2;
const GAP: usize = 2;

/// Minimum widths of columns that are cut, and of columns that are wrapped.
const SHORTEST: usize = 6;
const READABLE: usize = 28;

impl Table {
    #[must_use]
    pub fn new(columns: Vec<Column>) -> Self {
        Self { columns, rows: Vec::new() }
    }

    /// Adds a row. Cells beyond the last column are ignored.
    pub fn row(&mut self, cells: Vec<Cell>) {
        self.rows.push(Row { cells, notes: Vec::new() });
    }

    /// Adds a message of ours below the last row.
    pub fn note(&mut self, text: impl Into<String>, tone: Tone) {
        if let Some(row) = self.rows.last_mut() {
            row.notes.push(Cell::toned(text.into(), tone));
        }
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.rows.is_empty()
    }

    /// Formats the table as texts.
    #[must_use]
    pub fn lines(&self, width: usize, colour: bool) -> Vec<String> {
        self.layout(width).iter().map(|line| line.painted(colour)).collect()
    }

    /// Lays out the table. No line is wider than `width`.
    #[must_use]
    pub fn layout(&self, width: usize) -> Vec<Line> {
        self.lines_of(&self.fit(width), width, wrap)
    }

    /// Lays out the table without losing a letter. It fits `width` unless its data is wider.
    #[must_use]
    pub fn flow(&self, width: usize) -> Vec<Line> {
        let kept = self.narrowed(width);
        match self.columns.split_last() {
            Some((last, others)) if last.wraps && !others.is_empty() && total(&kept) > width => {
                let table = self.with_notes_for(others);
                table.lines_of(&table.narrowed(width), width, fill)
            }
            _ => self.lines_of(&kept, width, fill),
        }
    }

    /// Widths of all columns, of which only wrapped ones give way.
    fn narrowed(&self, width: usize) -> Vec<Option<usize>> {
        let mut kept = self.natural_widths();
        while total(&kept) > width {
            let wrapped = self.columns.iter().zip(&mut kept).filter(|(column, _)| column.wraps);
            let widest = wrapped.filter_map(|(_, width)| width.as_mut()).max().filter(|width| **width > READABLE);
            let Some(widest) = widest else { break };
            *widest = widest.saturating_sub(1);
        }
        kept
    }

    /// The table with only these first columns. The texts of the others stand below their rows.
    fn with_notes_for(&self, columns: &[Column]) -> Self {
        let rows = self.rows.iter().cloned().map(|Row { mut cells, notes }| {
            let moved = cells.split_off(columns.len().min(cells.len()));
            Row { cells, notes: moved.into_iter().filter(|cell| !cell.text.is_empty()).chain(notes).collect() }
        });
        Self { columns: columns.to_vec(), rows: rows.collect() }
    }

    fn lines_of(&self, kept: &[Option<usize>], width: usize, wrap: Wrap) -> Vec<Line> {
        let mut lines = Vec::new();
        let titles: Vec<Cell> =
            self.columns.iter().map(|column| Cell::data(current().heading(column.title), Tone::Quiet)).collect();
        lines.extend(self.row_lines(&titles, kept, wrap));
        for row in &self.rows {
            lines.extend(self.row_lines(&row.cells, kept, wrap));
            for Cell { text: note, tone } in &row.notes {
                let lead = INDENT.saturating_add(GAP);
                for part in wrap(note, width.saturating_sub(lead)) {
                    lines.push(Line::default().gap(lead).text(part, *tone));
                }
            }
        }
        lines
    }

    fn natural_widths(&self) -> Vec<Option<usize>> {
        let natural = self.columns.iter().enumerate().map(|(position, column)| {
            let cells = self.rows.iter().filter_map(|row| row.cells.get(position));
            cells.map(|cell| count(&cell.text)).chain([count(current().heading(column.title))]).max()
        });
        natural.collect()
    }

    /// Width of each column; none for columns that are left out.
    fn fit(&self, width: usize) -> Vec<Option<usize>> {
        let mut kept = self.natural_widths();
        loop {
            let excess = total(&kept).saturating_sub(width);
            if excess == 0 {
                return kept;
            }
            let columns = self.columns.iter().zip(kept.iter_mut());
            let spare = columns.filter(|(column, width)| column.spare > 0 && width.is_some());
            if let Some((_, width)) = spare.max_by_key(|(column, _)| column.spare) {
                *width = None;
                continue;
            }
            let widest = |minimum: fn(&Column) -> usize| {
                let columns = self.columns.iter().zip(&kept).enumerate();
                let shown = columns.filter_map(|(at, (column, width))| Some((at, (*width)?, minimum(column))));
                shown.filter(|(_, width, minimum)| width > minimum).max_by_key(|(_, width, _)| *width)
            };
            let Some((at, width, minimum)) = widest(Column::readable).or_else(|| widest(|_| SHORTEST)) else {
                return kept;
            };
            if let Some(kept) = kept.get_mut(at) {
                *kept = Some(width.saturating_sub(excess).max(minimum));
            }
        }
    }

    /// Formats a row, as several lines if a column is wrapped.
    fn row_lines(&self, cells: &[Cell], kept: &[Option<usize>], wrap: Wrap) -> Vec<Line> {
        let fields = self.columns.iter().zip(kept).zip(cells).filter_map(|((column, width), cell)| {
            let width = (*width)?;
            let parts = if column.wraps { wrap(&cell.text, width) } else { vec![cut(&cell.text, width)] };
            Some((column.side, width, cell.tone, parts))
        });
        let fields = Vec::from_iter(fields);
        let height = fields.iter().map(|(.., parts)| parts.len()).max().unwrap_or(1);
        let line_at = |index: usize| {
            // Blanks are written only before a field, so that the last one is not padded.
            let (mut line, mut blanks) = (Line::default(), INDENT);
            for (side, width, tone, parts) in &fields {
                let Some(text) = parts.get(index) else {
                    blanks = blanks.saturating_add(*width).saturating_add(GAP);
                    continue;
                };
                let padding = width.saturating_sub(count(text));
                let (before, behind) = if *side == Side::Right { (padding, 0) } else { (0, padding) };
                line = line.gap(blanks.saturating_add(before)).text(text.clone(), *tone);
                blanks = behind.saturating_add(GAP);
            }
            line
        };
        (0..height).map(line_at).collect()
    }
}

/// Breaks a text into lines of a width.
type Wrap = fn(&str, usize) -> Vec<String>;

/// Width of a table with these columns.
fn total(kept: &[Option<usize>]) -> usize {
    kept.iter().flatten().map(|width| width.saturating_add(GAP)).fold(INDENT.saturating_sub(GAP), usize::saturating_add)
}

/// Columns of the terminal that a text takes. Chinese characters take two.
#[must_use]
pub fn count(text: &str) -> usize {
    text.width()
}

/// Cuts a text to a width.
#[must_use]
pub fn cut(text: &str, width: usize) -> String {
    let text = one_line(text);
    if count(&text) <= width {
        return text.into_owned();
    }
    let mut left = width.saturating_sub(1);
    let mut fits = |letter: &char| {
        let rest = left.checked_sub(letter.width().unwrap_or(0));
        left = rest.unwrap_or(left);
        rest.is_some()
    };
    let mut out: String = text.chars().take_while(|letter| fits(letter)).collect();
    out.push('…');
    out
}

/// Wraps a text at spaces. Words that are longer than `width` are cut.
#[must_use]
pub fn wrap(text: &str, width: usize) -> Vec<String> {
    let cut = |line: String| if count(&line) > width { cut(&line, width.max(1)) } else { line };
    fill(text, width).into_iter().map(cut).collect()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn sample() -> Table {
        let columns = vec![Column::left("NAME"), Column::left("WHERE").spare(1), Column::right("COUNT")];
        let mut table = Table::new(columns);
        table.row(vec!["orders".into(), "qingdao".into(), "1,204".into()]);
        table.note("a note that is longer than the narrow table", Tone::Bad);
        table.row(vec![Cell::toned("a-name-that-is-quite-long", Tone::Good), "x".into(), "7".into()]);
        table
    }

    #[test]
    fn columns_are_aligned_then_given_up_then_cut() {
        let wide = [
            "  NAME                       WHERE    COUNT",
            "  orders                     qingdao  1,204",
            "    a note that is longer than the narrow table",
            "  a-name-that-is-quite-long  x            7",
        ];
        assert_eq!(sample().lines(80, false), wide);
        let narrow = [
            "  NAME           COUNT",
            "  orders         1,204",
            "    a note that is",
            "    longer than the",
            "    narrow table",
            "  a-name-that-…      7",
        ];
        assert_eq!(sample().lines(22, false), narrow);
    }

    #[test]
    fn a_wrapped_column_loses_nothing_and_stays_readable() {
        let columns = vec![Column::left("WHAT"), Column::left("FOUND").wrapped()];
        let mut table = Table::new(columns);
        table.row(vec!["a-name-that-is-quite-long".into(), "connection refused by the far end".into()]);
        let narrow =
            ["  WHAT             FOUND", "  a-name-that-is…  connection refused by the", "                   far end"];
        assert_eq!(table.lines(47, false), narrow);
        assert!(table.lines(20, false).iter().all(|line| count(line) <= 20));
        assert_eq!(table.lines(200, false).len(), 2);
    }

    #[test]
    fn without_a_terminal_sentences_are_wrapped_or_go_below_and_data_stays() {
        let flowed = |name: &str| {
            let columns =
                [Column::left("NAME").spare(1), Column::left("TOPICS").wrapped(), Column::left("WHY").wrapped()];
            let mut table = Table::new(columns.into());
            table.row(
                [name, "orders, payments, refunds, stock", "connection refused by the far end"].map(Cell::from).into(),
            );
            Vec::from_iter(table.flow(66).iter().map(|line| line.painted(false)))
        };
        let beside = [
            "  NAME  TOPICS                        WHY",
            "  dr    orders, payments, refunds,    connection refused by the",
            "        stock                         far end",
        ];
        assert_eq!(flowed("dr"), beside);
        let below = [
            "  NAME                       TOPICS",
            "  a-name-that-is-quite-long  orders, payments, refunds, stock",
            "    connection refused by the far end",
        ];
        assert_eq!(flowed("a-name-that-is-quite-long"), below);
    }

    #[test]
    fn chinese_characters_take_two_columns() {
        let mut table = Table::new(vec![Column::left("NAME"), Column::left("ABOUT"), Column::right("COUNT")]);
        table.row(vec!["orders".into(), "华东订单".into(), "1".into()]);
        table.row(vec!["refunds".into(), "returns".into(), "2".into()]);
        let lines = ["  NAME     ABOUT     COUNT", "  orders   华东订单      1", "  refunds  returns       2"];
        assert_eq!(table.lines(80, false), lines);
        assert_eq!(cut("华东订单", 6), "华东…");
        assert_eq!(wrap("华东订单 paid 已支付", 6), ["华东订", "单", "paid", "已支付"]);
    }

    #[test]
    fn colour_is_there_only_when_it_is_wanted() {
        let lines = sample().lines(80, true).join("\n");
        assert!(lines.contains("\u{1b}[32ma-name-that-is-quite-long\u{1b}[0m"));
        assert!(!sample().lines(80, false).join("").contains('\u{1b}'));
    }

    proptest! {
        #[test]
        fn no_line_is_longer_than_the_terminal(
            rows in proptest::collection::vec(proptest::collection::vec("[a-zß中文 ]{0,30}", 3), 0..5),
            note in "[a-z中文 ]{0,60}",
            width in 24_usize..130,
        ) {
            let mut table = sample();
            for cells in rows {
                table.row(cells.into_iter().map(Cell::from).collect());
                table.note(note.clone(), Tone::Plain);
            }
            for line in table.lines(width, false) {
                prop_assert!(count(&line) <= width, "{line:?}");
            }
        }
    }
}
