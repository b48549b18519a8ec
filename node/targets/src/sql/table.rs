//! Makes the statements that apply the change of a row. Their names come from the database, never from an event.

use super::changes::{self, Cell, Cells, Change};
use super::{Dialect, Row, Value};
use crate::Outcome;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Column {
    pub(crate) name: String,
    /// Its type without a length, such as `bigint`.
    pub(crate) kind: String,
    pub(crate) is_key: bool,
    pub(crate) is_generated: bool,
}

pub(crate) struct Table {
    /// As it is written in a statement.
    name: String,
    dialect: Dialect,
    columns: Vec<Column>,
}

/// A statement with its values.
#[derive(Debug, Default)]
pub(crate) struct Bound {
    /// The SQL before each value, and after the last one.
    before: Vec<String>,
    end: String,
    pub(crate) row: Row,
    /// Type of the column of each value.
    pub(crate) kinds: Vec<Option<String>>,
    /// True if it lacks a column, so that it cannot insert its row.
    pub(crate) needs_row: bool,
}

type Values<'t> = Vec<(&'t Column, Option<Value>)>;

impl Bound {
    fn text(mut self, text: &str) -> Self {
        self.end.push_str(text);
        self
    }

    /// Appends values, each after the text that `label` makes of its column.
    fn list(mut self, values: Values<'_>, separator: &str, label: impl Fn(&Column) -> String) -> Self {
        for (place, (column, value)) in values.into_iter().enumerate() {
            self.before.push(std::mem::take(&mut self.end) + if place == 0 { "" } else { separator } + &label(column));
            self.row.push(value);
            self.kinds.push(Some(column.kind.clone()));
        }
        self
    }

    pub(crate) fn sql(&self, marker: impl Fn(usize) -> String) -> String {
        super::with_markers(&self.before, &self.end, marker)
    }
}

impl Dialect {
    fn quoted(self, name: &str) -> String {
        let quote = if self == Self::Mysql { "`" } else { "\"" };
        format!("{quote}{}{quote}", name.replace(quote, &quote.repeat(2)))
    }

    /// `TABLE` or `SCHEMA.TABLE` as it is written in a statement. None for a name that needs an escape in a string.
    pub(crate) fn table_name(self, name: &str) -> Option<String> {
        let is_plain = !name.is_empty() && !name.contains(|letter: char| letter.is_control() || "'\\".contains(letter));
        is_plain.then(|| Vec::from_iter(name.splitn(2, '.').map(|part| self.quoted(part))).join("."))
    }
}

impl Table {
    /// `name` is from [`Dialect::table_name`]. A table without columns does not exist.
    pub(crate) fn new(name: String, dialect: Dialect, columns: Vec<Column>) -> Result<Self, Outcome> {
        match columns.iter().any(|column| column.is_key) {
            true => Ok(Self { name, dialect, columns }),
            false if columns.is_empty() => Err(Outcome::blocked(format!("there is no table {name}: create it"))),
            false => Err(Outcome::blocked(format!("table {name} has no primary key: add one"))),
        }
    }

    fn column(&self, name: &str) -> Option<&Column> {
        let find = |is_same: fn(&str, &str) -> bool| self.columns.iter().find(|column| is_same(&column.name, name));
        find(|one, other| one == other).or_else(|| find(str::eq_ignore_ascii_case))
    }

    fn values<'c>(&self, cells: impl Iterator<Item = (&'c String, &'c Cell)>) -> Result<Values<'_>, Outcome> {
        let mut values = Vec::new();
        for (name, cell) in cells {
            let missing = || Outcome::blocked(format!("table {} has no column {name}: add it", self.name));
            let column = self.column(name).ok_or_else(missing)?;
            match cell {
                _ if column.is_generated && !column.is_key => {}
                Cell::Unchanged => {}
                Cell::Null => values.push((column, None)),
                Cell::Typed(value) => values.push((column, Some(value.clone()))),
                Cell::Untyped(value) => values.push((column, Some(guess(value, column)?))),
            }
        }
        Ok(values)
    }

    /// None if the row lacks a part of it.
    fn key(&self, row: &Cells) -> Result<Option<Values<'_>>, Outcome> {
        let key = self.values(row.iter().filter(|(name, _)| self.column(name).is_some_and(|column| column.is_key)))?;
        let is_whole = key.iter().filter(|(_, value)| value.is_some()).count() == self.keys().count();
        Ok(is_whole.then_some(key))
    }

    fn keys(&self) -> impl Iterator<Item = &Column> {
        self.columns.iter().filter(|column| column.is_key)
    }

    /// Applying them again leaves the row as it is.
    pub(crate) fn statements(&self, Change { before, after }: &Change) -> Result<Vec<Bound>, Outcome> {
        let key = |row: &Option<Cells>| Ok::<_, Outcome>(row.as_ref().map(|row| self.key(row)).transpose()?.flatten());
        let (old, new) = (key(before)?, key(after)?);
        let keyless = || Outcome::blocked(format!("the change record lacks the primary key of table {}", self.name));
        let assign = |column: &Column| format!("{} =", self.dialect.quoted(&column.name));
        let at = |statement: Bound, key| statement.text(" WHERE ").list(key, " AND ", assign);
        let delete = |key| at(Bound::default().text(&format!("DELETE FROM {}", self.name)), key);
        let Some(after) = after else { return Ok(vec![delete(old.ok_or_else(keyless)?)]) };
        let (new, values) = (new.ok_or_else(keyless)?, self.values(after.iter())?);
        if after.values().any(|cell| *cell == Cell::Unchanged) {
            let update = Bound::default().text(&format!("UPDATE {} SET ", self.name)).list(values, ", ", assign);
            return Ok(vec![Bound { needs_row: true, ..at(update, old.unwrap_or(new)) }]);
        }
        Ok(old.filter(|old| *old != new).map(delete).into_iter().chain([self.upsert(values)]).collect())
    }

    fn upsert(&self, values: Values<'_>) -> Bound {
        let names = Vec::from_iter(values.iter().map(|(column, _)| self.dialect.quoted(&column.name)));
        let each = |write: fn(&String) -> String| Vec::from_iter(names.iter().map(write)).join(", ");
        let key = Vec::from_iter(self.keys().map(|column| self.dialect.quoted(&column.name))).join(", ");
        let (overriding, conflict) = match self.dialect {
            Dialect::Mysql => {
                ("", format!("ON DUPLICATE KEY UPDATE {}", each(|name| format!("{name} = VALUES({name})"))))
            }
            Dialect::Postgresql => (
                " OVERRIDING SYSTEM VALUE",
                match values
                    .iter()
                    .filter(|(column, _)| !column.is_key)
                    .map(|(column, _)| self.dialect.quoted(&column.name))
                    .map(|name| format!("{name} = EXCLUDED.{name}"))
                    .collect::<Vec<_>>()
                    .join(", ")
                {
                    others if others.is_empty() => format!("ON CONFLICT ({key}) DO NOTHING"),
                    others => format!("ON CONFLICT ({key}) DO UPDATE SET {others}"),
                },
            ),
        };
        let head = format!("INSERT INTO {} ({}){overriding} VALUES (", self.name, names.join(", "));
        Bound::default().text(&head).list(values, ",", |_| String::new()).text(&format!(") {conflict}"))
    }
}

/// Decodes a value of Debezium by its column, where that leaves no doubt.
fn guess(value: &Value, Column { name, kind, .. }: &Column) -> Result<Value, Outcome> {
    let wrong = || Outcome::never(format!("the value of {name} does not fit its type {kind}"));
    match (value, kind.as_str()) {
        (Value::Text(text), _) if kind == "bytea" || kind.ends_with("blob") || kind.ends_with("binary") => {
            changes::bytes(text).ok_or_else(wrong)
        }
        (Value::Text(text), "json" | "jsonb") => Ok(Value::Literal(text.clone())),
        (Value::Number(days), "date") => changes::date(days).map(Value::Literal).ok_or_else(wrong),
        (Value::Number(_), _) if kind.contains("time") => Err(Outcome::blocked(format!(
            "the unit of {name} is unknown: let Debezium write schemas, or set time.precision.mode=isostring"
        ))),
        (Value::Number(_), "interval") => Err(Outcome::blocked(format!(
            "the unit of {name} is unknown: let Debezium write schemas, or set interval.handling.mode=string"
        ))),
        (Value::Text(text), "numeric" | "decimal") if text.parse::<f64>().is_err() => Err(Outcome::blocked(format!(
            "the scale of {name} is unknown: let Debezium write schemas, or set decimal.handling.mode=string"
        ))),
        _ => Ok(value.clone()),
    }
}

#[cfg(all(feature = "mysql", feature = "postgresql"))]
#[cfg(test)]
mod tests {
    use super::*;

    fn statements(dialect: Dialect, before: &[(&str, Cell)], after: &[(&str, Cell)]) -> Result<String, Outcome> {
        let column = |name: &str, kind: &str| Column {
            name: name.to_owned(),
            kind: kind.to_owned(),
            is_key: name == "id",
            is_generated: name == "sum",
        };
        let columns = vec![column("id", "int"), column("at", "timestamp"), column("sum", "int")];
        let table = Table::new(dialect.table_name("t").unwrap(), dialect, columns)?;
        let row = |cells: &[(&str, Cell)]| {
            (!cells.is_empty()).then(|| cells.iter().map(|(name, cell)| ((*name).to_owned(), cell.clone())).collect())
        };
        let all = table.statements(&Change { before: row(before), after: row(after) })?;
        let shown = |bound: &Bound| {
            bound.sql(|index| {
                bound.row[index]
                    .as_ref()
                    .map_or("NULL".into(), |value| String::from_utf8_lossy(value.bytes()))
                    .into_owned()
            })
        };
        Ok(Vec::from_iter(Vec::from_iter(all.iter().map(shown)).join("; ").replace(['`', '"'], "").split_whitespace())
            .join(" "))
    }

    fn number(number: u8) -> Cell {
        Cell::Untyped(Value::Number(number.to_string()))
    }

    #[test]
    fn a_changed_key_deletes_the_old_row_and_an_unchanged_column_stays() {
        let (old, new) = ([("id", number(1))], [("ID", number(2)), ("at", Cell::Null), ("sum", number(9))]);
        assert_eq!(
            statements(Dialect::Postgresql, &old, &new).unwrap(),
            "DELETE FROM t WHERE id = 1 ; INSERT INTO t (id, at) OVERRIDING SYSTEM VALUE VALUES ( 2 , NULL ) ON \
             CONFLICT (id) DO UPDATE SET at = EXCLUDED.at"
        );
        let same = statements(Dialect::Mysql, &old, &old).unwrap();
        assert_eq!(same, "INSERT INTO t (id) VALUES ( 1 ) ON DUPLICATE KEY UPDATE id = VALUES(id)");
        let partial = statements(Dialect::Mysql, &old, &[("id", number(2)), ("at", Cell::Unchanged)]).unwrap();
        assert_eq!(partial, "UPDATE t SET id = 2 WHERE id = 1");
    }

    #[test]
    fn a_record_that_does_not_fit_the_table_waits() {
        for (after, why) in [
            (vec![("id", number(1)), ("new", Cell::Null)], "has no column new"),
            (vec![("at", Cell::Null)], "lacks the primary key"),
            (vec![("id", number(1)), ("at", number(5))], "the unit of at is unknown"),
        ] {
            let outcome = statements(Dialect::Mysql, &[], &after).unwrap_err();
            assert!(outcome.is_trouble() && outcome.text().contains(why), "{outcome:?}");
        }
        assert_eq!(Dialect::Mysql.table_name("s.a`b").as_deref(), Some("`s`.`a``b`"));
        assert_eq!(Dialect::Postgresql.table_name("a'b"), None);
    }
}
