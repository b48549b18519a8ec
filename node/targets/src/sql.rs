//! SQL statements whose values are bound, never pasted: an event cannot change what a statement does.
//!
//! EventBridge fills its templates as text, so people write `'${name}'`. Such a string becomes one parameter, with the
//! constant text in it. A placeholder that stands alone is NULL if it has no value, with or without quotes.

mod changes;
mod table;
mod value;
mod writer;

use std::cell::LazyCell;
use std::fmt::Write as _;

use causeway_core::privacy::Reason;
use causeway_rules::path::Path;
use causeway_rules::transform::Expression;

use crate::{Event, Outcome};

pub(crate) use self::table::Column;
pub(crate) use self::value::Value;
pub(crate) use self::writer::{Database, Failure, Item, Step, Writer};

/// Values of the parameters of a statement; none for NULL.
pub(crate) type Row = Vec<Option<Value>>;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Dialect {
    Mysql,
    #[cfg_attr(not(feature = "postgresql"), expect(dead_code))]
    Postgresql,
}

pub(crate) struct Statement {
    /// The SQL before each marker, and after the last one.
    before: Vec<String>,
    end: String,
    /// For each marker, the constant text around the placeholders in its string; empty for one without quotes.
    pub(crate) markers: Vec<Vec<String>>,
    /// For each placeholder, the path whose value it takes unchanged.
    paths: Vec<Option<Path>>,
    /// True if the statement decodes base64 itself, so that it wants bytes in that form.
    decodes: bool,
    template: Expression,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Inside {
    Code,
    /// A string, which this quote ends.
    Text(char),
    /// A quoted name or a comment, which this text ends.
    Other(&'static str),
}

impl Statement {
    pub(crate) fn compile(template: Expression, dialect: Dialect) -> Result<Self, &'static str> {
        let texts =
            template.texts().ok_or("write it as a TEMPLATE: an event may give values, but not the statement")?;
        let written = texts.concat().to_ascii_lowercase();
        let (paths, decodes) =
            (template.placeholders(), written.contains("'base64'") || written.contains("from_base64"));
        let mut statement =
            Self { before: Vec::new(), end: String::new(), markers: Vec::new(), paths, decodes, template };
        // Parts of the string that is being read, as they are written.
        let (mut inside, mut parts) = (Inside::Code, Vec::<String>::new());
        for (number, text) in texts.iter().enumerate() {
            match inside {
                _ if number == 0 => {}
                Inside::Code => statement.mark(Vec::new())?,
                Inside::Text(_) => parts.push(String::new()),
                Inside::Other(_) => return Err("a placeholder stands for a value, not for a name or a comment"),
            }
            let mut rest = text.as_str();
            while let Some(first) = rest.chars().next() {
                let mut length = first.len_utf8();
                match inside {
                    Inside::Text(quote) => {
                        let second = rest.chars().nth(1);
                        let is_escape = first == '\\' && dialect == Dialect::Mysql;
                        if is_escape || (first == quote && second == Some(quote)) {
                            length += second.map_or(0, char::len_utf8);
                        } else if first == quote {
                            statement.end_text(std::mem::take(&mut parts), quote, dialect)?;
                            inside = Inside::Code;
                        }
                        if let Some(part) = parts.last_mut() {
                            part.push_str(rest.get(..length).unwrap_or_default());
                        }
                    }
                    Inside::Other(end) => {
                        if rest.starts_with(end) {
                            (inside, length) = (Inside::Code, end.len());
                        }
                        statement.end.push_str(rest.get(..length).unwrap_or_default());
                    }
                    Inside::Code => {
                        inside = begun_by(rest, dialect);
                        match inside {
                            Inside::Text(_) => parts.push(String::new()),
                            _ => statement.end.push(first),
                        }
                    }
                }
                rest = rest.get(length..).unwrap_or_default();
            }
        }
        match inside {
            Inside::Code | Inside::Other("\n") => Ok(statement),
            _ => Err("a quote or a comment is not closed"),
        }
    }

    fn end_text(&mut self, parts: Vec<String>, quote: char, dialect: Dialect) -> Result<(), &'static str> {
        if let [constant] = parts.as_slice() {
            let _ = write!(self.end, "{quote}{constant}{quote}");
            return Ok(());
        }
        if dialect == Dialect::Mysql && parts.iter().any(|part| part.contains('\\')) {
            return Err("a string with a placeholder cannot have a backslash: join the parts with CONCAT");
        }
        let (single, doubled) = (quote.to_string(), format!("{quote}{quote}"));
        self.mark(parts.iter().map(|part| part.replace(&doubled, &single)).collect())
    }

    fn mark(&mut self, parts: Vec<String>) -> Result<(), &'static str> {
        if self.end.ends_with(|last: char| last.is_alphanumeric() || last == '_') && parts.is_empty() {
            return Err("a placeholder stands for a value, not for a part of a name");
        }
        self.markers.push(parts);
        self.before.push(std::mem::take(&mut self.end));
        Ok(())
    }

    /// The statement with a marker for each parameter, by its index.
    pub(crate) fn sql(&self, marker: impl Fn(usize) -> String) -> String {
        with_markers(&self.before, &self.end, marker)
    }

    /// The statement for several rows at once, if that means the same: it is an `INSERT` of one row that has nothing
    /// but parameters, and changes no other row.
    #[cfg(feature = "postgresql")]
    pub(crate) fn sql_for_rows(&self, rows: usize, marker: impl Fn(usize) -> String) -> Option<String> {
        let words = |sql: &str| Vec::from_iter(sql.to_ascii_uppercase().split_whitespace()).join(" ");
        let (first, between) = self.before.split_first()?;
        let (head, tail) = (first.trim_end().strip_suffix('(')?, self.end.trim_start().strip_prefix(')')?);
        let (begin, end) = (words(head), words(tail.trim_end().trim_end_matches(';')));
        let is_plain = begin.starts_with("INSERT INTO ")
            && (begin.ends_with(" VALUES") || begin.ends_with(")VALUES"))
            && !begin.contains("SELECT")
            && between.iter().all(|sql| sql.trim() == ",")
            && (end.is_empty() || (end.starts_with("ON CONFLICT") && end.ends_with("DO NOTHING")));
        let width = self.before.len();
        let row = |row: usize| format!("({})", Vec::from_iter((row * width..).take(width).map(&marker)).join(","));
        is_plain.then(|| format!("{head} {}{tail}", Vec::from_iter((0..rows).map(row)).join(",")))
    }

    /// True if no value of the statement can be for this column: it does not name it, and either lists the columns that
    /// it fills, or has a value for each parameter.
    #[cfg(feature = "postgresql")]
    pub(crate) fn leaves_out(&self, column: &str, row: &Row) -> bool {
        let sql = self.sql(|_| String::new()).to_lowercase();
        let is_named = sql
            .split(|letter: char| !letter.is_alphanumeric() && letter != '_')
            .any(|word| word == column.to_lowercase());
        let lists_columns = sql.split_once("values").is_some_and(|(head, _)| head.trim_end().ends_with(')'));
        !is_named && (lists_columns || row.iter().all(Option::is_some))
    }

    pub(crate) fn row(&self, event: &Event) -> Result<Row, String> {
        // Needed only for defaults, functions and joined texts.
        let texts = LazyCell::new(|| self.template.values(event).map_err(|error| error.to_string()));
        let text = |index: usize| Ok::<_, String>(texts.as_ref()?.get(index).cloned().flatten());
        let (mut row, mut next) = (Vec::with_capacity(self.markers.len()), 0);
        for parts in &self.markers {
            let value = if parts.len() <= 2 && parts.iter().all(String::is_empty) {
                let path = self.paths.get(next).and_then(Option::as_ref);
                match path.map_or(Ok(None), |path| Value::at(event, path, !self.decodes))? {
                    None => text(next)?.map(Value::Literal),
                    found => found,
                }
            } else {
                let mut joined = parts.first().cloned().unwrap_or_default();
                for (part, index) in parts.iter().skip(1).zip(next..) {
                    joined = joined + &text(index)?.unwrap_or_default() + part;
                }
                Some(Value::Literal(joined))
            };
            row.push(value);
            next += parts.len().saturating_sub(1).max(1);
        }
        Ok(row)
    }
}

/// The part of a statement that begins here.
fn begun_by(rest: &str, dialect: Dialect) -> Inside {
    match (rest.chars().next(), dialect) {
        (Some('\''), _) => Inside::Text('\''),
        (Some('"'), Dialect::Mysql) => Inside::Text('"'),
        (Some('"'), Dialect::Postgresql) => Inside::Other("\""),
        (Some('`'), Dialect::Mysql) => Inside::Other("`"),
        (Some('#'), Dialect::Mysql) => Inside::Other("\n"),
        _ if rest.starts_with("--") => Inside::Other("\n"),
        _ if rest.starts_with("/*") => Inside::Other("*/"),
        _ => Inside::Code,
    }
}

fn with_markers(before: &[String], end: &str, marker: impl Fn(usize) -> String) -> String {
    before.iter().enumerate().map(|(index, sql)| format!("{sql} {} ", marker(index))).collect::<String>() + end
}

/// The outcome of a step that involves no event.
pub(crate) fn without_event(outcome: Outcome) -> Outcome {
    if let Outcome::Never(why) = outcome { Outcome::blocked(why) } else { outcome }
}

/// Classifies an error by its SQLSTATE.
pub(crate) fn judge(state: &str, why: Reason) -> Outcome {
    match state.get(..2).unwrap_or_default() {
        // Cardinality, data, constraints, check options, limits, and errors that a trigger raises.
        "21" | "22" | "23" | "44" | "45" | "54" | "P0" => Outcome::Never(why),
        // Login, database, schema, syntax and rights.
        "28" | "3D" | "3F" | "42" => Outcome::blocked(why),
        _ => Outcome::again(why),
    }
}

#[cfg(all(feature = "mysql", feature = "postgresql"))]
#[cfg(test)]
mod tests {
    use causeway_rules::transform::FieldSpecification;

    use super::*;

    fn compile(template: &str, dialect: Dialect) -> Result<(String, Row), &'static str> {
        let value = Some(r#"{"v":"$.data.v","none":"$.data.none"}"#);
        let specification = FieldSpecification { form: Some("TEMPLATE"), value, template: Some(template) };
        let statement = Statement::compile(Expression::compile(&specification).unwrap(), dialect)?;
        let event = Event::read(br#"{"id":"1","data":{"v":"'); DROP TABLE t; --"}}"#).unwrap();
        Ok((
            statement
                .sql(|number| if dialect == Dialect::Mysql { "?".to_owned() } else { format!("${}", number + 1) })
                .split_whitespace()
                .collect::<Vec<_>>()
                .join(" "),
            statement.row(&event).unwrap(),
        ))
    }

    #[test]
    fn values_become_parameters_with_and_without_quotes() {
        let value = |text: &str| {
            Some(if text == "V" { Value::Text } else { Value::Literal }(text.replace('V', "'); DROP TABLE t; --")))
        };
        let template = "INSERT INTO \"it's\" VALUES (${v}, '${v}', 'it''s ${v}${none}!', 'a''b', ${none}) -- it's";
        let (sql, row) = compile(template, Dialect::Postgresql).unwrap();
        assert_eq!(sql, "INSERT INTO \"it's\" VALUES ( $1 , $2 , $3 , 'a''b', $4 ) -- it's");
        assert_eq!(row, [value("V"), value("V"), value("it's V!"), None]);
        let (sql, row) =
            compile(r#"INSERT INTO `a'b` /* ' */ VALUES ("${v}", 'it\'s', '${none}')"#, Dialect::Mysql).unwrap();
        assert_eq!(sql, r"INSERT INTO `a'b` /* ' */ VALUES ( ? , 'it\'s', ? )");
        assert_eq!(row, [value("V"), None]);
    }

    #[test]
    fn only_a_plain_insert_is_joined() {
        let joined = |template: &str| {
            let template = template.replace('X', "${$.id}");
            let template = FieldSpecification { form: Some("TEMPLATE"), value: None, template: Some(&template) };
            let statement = Statement::compile(Expression::compile(&template).unwrap(), Dialect::Postgresql).unwrap();
            statement.sql_for_rows(2, |index| format!("${}", index + 1))
        };
        assert_eq!(
            joined("insert into t(a, b) values( X, 'X' ) on conflict (a) do nothing;").unwrap(),
            "insert into t(a, b) values ($1,$2),($3,$4) on conflict (a) do nothing;"
        );
        for other in [
            "INSERT INTO t VALUES (X) ON CONFLICT (a) DO UPDATE SET b = 1",
            "INSERT INTO t VALUES (X, (SELECT max(a) FROM t))",
            "INSERT INTO t VALUES (X), (X)",
            "INSERT INTO t VALUES (lower(X))",
            "INSERT INTO t SELECT 1 UNION VALUES (X)",
            "WITH d AS (DELETE FROM t) INSERT INTO t VALUES (X)",
            "CALL p(X)",
        ] {
            assert_eq!(joined(other), None, "{other}");
        }
    }

    #[test]
    fn names_cannot_come_from_events() {
        for (template, dialect, why) in [
            ("INSERT INTO \"${v}\" VALUES (1)", Dialect::Postgresql, "not for a name"),
            ("INSERT INTO `${v}` VALUES (1)", Dialect::Mysql, "not for a name"),
            ("INSERT INTO orders_${v} VALUES (1)", Dialect::Mysql, "a part of a name"),
            ("SELECT 1 -- ${v}", Dialect::Mysql, "or a comment"),
            ("SELECT '${v}", Dialect::Mysql, "not closed"),
            (r"SELECT '\n${v}'", Dialect::Mysql, "backslash"),
        ] {
            assert!(compile(template, dialect).unwrap_err().contains(why), "{template}");
        }
        assert!(Statement::compile(Expression::original(), Dialect::Mysql).is_err());
    }
}
