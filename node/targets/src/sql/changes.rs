//! Reads the change records of Canal and Debezium. Pure.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use causeway_core::clock::EPOCH;
use jiff::SignedDuration;
use serde::Deserialize;
use serde_json::value::RawValue;

use super::Value;
use super::value::{fraction, timestamp};
use crate::Event;
use crate::event::{ROCKETMQ_TYPE, plain};
use crate::settings::ChangeFormat;

/// Debezium's value for a large column that an update has not changed. Then the same in base64, and as a UUID.
const UNAVAILABLE: [&str; 3] = [
    "__debezium_unavailable_value",
    "X19kZWJleml1bV91bmF2YWlsYWJsZV92YWx1ZQ==",
    "b68a35a7-17ad-35b3-af2a-ae46edb4545a",
];
/// Debezium's values for PostgreSQL's infinite timestamps.
const INFINITY: &str = "9223372036825200000";
const MINUS_INFINITY: &str = "-9223372036832400000";

const NO_ROWS: &str = "it changes no row";
const DDL: &str = "DDL is not applied";

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Cell {
    Null,
    Typed(Value),
    /// Of Debezium without a schema, so its meaning depends on the column.
    Untyped(Value),
    /// The record lacks it, because it has not changed.
    Unchanged,
}

/// By column.
pub(crate) type Cells = BTreeMap<String, Cell>;

/// The change of one row.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Change {
    /// None if the record does not have it.
    pub(crate) before: Option<Cells>,
    /// None for a deleted row.
    pub(crate) after: Option<Cells>,
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Record {
    Rows {
        table: String,
        changes: Vec<Change>,
    },
    /// Nothing is written, for this reason.
    Other(&'static str),
}

type Members<'j> = BTreeMap<String, &'j RawValue>;

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Canal<'j> {
    #[serde(rename = "type")]
    kind: String,
    is_ddl: bool,
    table: Option<String>,
    #[serde(borrow)]
    data: Option<Vec<Members<'j>>>,
    /// The changed columns of each row.
    old: Option<Vec<Members<'j>>>,
    mysql_type: Option<BTreeMap<String, String>>,
}

#[derive(Deserialize)]
struct Debezium<'j> {
    /// With `payload`, which has the other members then.
    schema: Option<Schema>,
    #[serde(borrow)]
    payload: Option<&'j RawValue>,
    op: Option<String>,
    before: Option<Members<'j>>,
    after: Option<Members<'j>>,
    source: Option<Source>,
    ddl: Option<String>,
}

#[derive(Deserialize)]
struct Source {
    table: Option<String>,
}

/// A schema of Kafka Connect.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Schema {
    field: String,
    #[serde(rename = "type")]
    kind: String,
    /// The logical type.
    name: String,
    fields: Vec<Schema>,
    parameters: BTreeMap<String, String>,
}

impl Schema {
    fn of(&self, field: &str) -> Option<&Self> {
        self.fields.iter().find(|schema| schema.field == field)
    }
}

/// Reads the body of a message, the value of a Kafka record, or else the data of an event.
pub(crate) fn read(event: &Event, format: ChangeFormat) -> Result<Record, String> {
    let path = match event.attribute("type").as_deref() {
        Some(ROCKETMQ_TYPE) => vec!["data".into(), "body".into()],
        _ if event.is_kafka_record() => vec!["data".into(), "value".into()],
        _ => vec!["data".into()],
    };
    let Some(bytes) = event.bytes_at(&path)? else { return Ok(Record::Other(NO_ROWS)) };
    let read = match format {
        ChangeFormat::Canal => canal(&bytes),
        ChangeFormat::Debezium => debezium(&bytes, None),
    };
    read.map_err(|why| format!("it is no change record of {}: {why}", format.word()))
}

fn parse<'j, T: Deserialize<'j>>(json: &'j [u8]) -> Result<T, String> {
    serde_json::from_slice(json).map_err(|error| error.to_string())
}

fn cells(members: &Members<'_>, read: impl Fn(&str, Value) -> Option<Cell>) -> Result<Cells, String> {
    let cell = |(column, raw): (&String, &&RawValue)| {
        let cell = Value::of(raw.get()).map_or(Some(Cell::Null), |value| read(column, value));
        Ok((column.clone(), cell.ok_or_else(|| format!("the value of {column} does not have its type"))?))
    };
    members.iter().map(cell).collect()
}

fn canal(json: &[u8]) -> Result<Record, String> {
    let Canal { kind, is_ddl, table, data, old, mysql_type } = parse(json)?;
    if is_ddl || !["INSERT", "UPDATE", "DELETE"].contains(&kind.as_str()) {
        return Ok(Record::Other(if is_ddl { DDL } else { NO_ROWS }));
    }
    let read = |column: &str, value: Value| {
        let kind = mysql_type.as_ref().and_then(|all| all.get(column)).map(|kind| kind.to_ascii_lowercase());
        let is_binary =
            |kind: &str| kind.split('(').next().is_some_and(|kind| kind.ends_with("blob") || kind.ends_with("binary"));
        Some(Cell::Typed(match value {
            // Each byte is a character of ISO 8859-1.
            Value::Text(text) if kind.as_deref().is_some_and(is_binary) => {
                Value::Bytes(text.chars().map(|letter| u8::try_from(letter).ok()).collect::<Option<_>>()?)
            }
            Value::Text(text) => Value::Literal(text),
            other => other,
        }))
    };
    let (mut old, mut changes) = (old.into_iter().flatten(), Vec::new());
    for row in data.ok_or("it has no data")? {
        let row = cells(&row, read)?;
        changes.push(match (kind.as_str(), old.next()) {
            ("DELETE", _) => Change { before: Some(row), after: None },
            (_, Some(old)) => {
                Change { before: Some(row.clone().into_iter().chain(cells(&old, read)?).collect()), after: Some(row) }
            }
            (_, None) => Change { before: None, after: Some(row) },
        });
    }
    Ok(Record::Rows { table: table.ok_or("it names no table")?, changes })
}

fn debezium(json: &[u8], outer: Option<&Schema>) -> Result<Record, String> {
    let Debezium { schema, payload, op, before, after, source, ddl } = parse(json)?;
    if let Some(payload) = payload.filter(|_| outer.is_none()) {
        return debezium(payload.get().as_bytes(), Some(&schema.unwrap_or_default()));
    }
    match op.as_deref() {
        Some("c" | "r" | "u") if after.is_some() => {}
        Some("d") if before.is_some() => {}
        Some("t") => return Ok(Record::Other(DDL)),
        None if ddl.is_some() => return Ok(Record::Other(DDL)),
        Some("m") => return Ok(Record::Other(NO_ROWS)),
        _ => return Err("it has no op with its row".to_owned()),
    }
    let columns = outer.and_then(|schema| schema.of("after"));
    let read = |column: &str, value: Value| match (&value, columns.and_then(|columns| columns.of(column))) {
        _ if is_unavailable(&value) => Some(Cell::Unchanged),
        (_, Some(schema)) => typed(value, schema).map(Cell::Typed),
        (_, None) => Some(Cell::Untyped(value)),
    };
    let [before, after] = [before, after].map(|row| row.map(|row| cells(&row, read)).transpose());
    let table = source.and_then(|source| source.table).ok_or("it names no table")?;
    Ok(Record::Rows { table, changes: vec![Change { before: before?, after: after? }] })
}

/// An array holds the placeholder, or its bytes as numbers. A map has it as key and value.
fn is_unavailable(value: &Value) -> bool {
    let [text, ..] = UNAVAILABLE;
    match value {
        Value::Text(found) if UNAVAILABLE.contains(&found.as_str()) => true,
        Value::Text(json) | Value::Json(json) if json.len() < 256 && json.starts_with(['[', '{']) => {
            let is_list = |list: Vec<String>| matches!(&*list, [only] if UNAVAILABLE.contains(&only.as_str()));
            parse(json.as_bytes()).is_ok_and(is_list)
                || parse::<Vec<u8>>(json.as_bytes()).is_ok_and(|bytes| bytes == text.as_bytes())
                || parse::<BTreeMap<&str, &str>>(json.as_bytes()).is_ok_and(|map| map == [(text, text)].into())
        }
        _ => false,
    }
}

/// Decodes a value by its schema.
fn typed(value: Value, schema: &Schema) -> Option<Value> {
    let name = schema.name.rsplit('.').next().unwrap_or_default();
    let text = match (&value, name) {
        (Value::Number(days), "Date") => date(days)?,
        (Value::Number(number), _) if name.ends_with("Timestamp") && number == INFINITY => "infinity".to_owned(),
        (Value::Number(number), _) if name.ends_with("Timestamp") && number == MINUS_INFINITY => "-infinity".to_owned(),
        (Value::Number(number), _) if name.ends_with("Timestamp") => timestamp(span(number, name)?)?,
        (Value::Number(number), _) if name.ends_with("Time") || name.ends_with("Duration") => time(span(number, name)?),
        (Value::Text(digits), "Decimal") => decimal(digits, schema.parameters.get("scale")?.parse().ok()?)?,
        (Value::Json(json), "VariableScaleDecimal") => {
            let members: Members<'_> = parse(json.as_bytes()).ok()?;
            decimal(&plain(members.get("value")?.get()), members.get("scale")?.get().parse().ok()?)?
        }
        (Value::Text(bits), "Bits") => {
            let bytes = STANDARD.decode(bits).ok()?;
            bytes
                .iter()
                .rev()
                .try_fold(0_u64, |sum, byte| sum.checked_mul(256)?.checked_add((*byte).into()))?
                .to_string()
        }
        (Value::Text(json), "Json") => json.clone(),
        (Value::Text(text), _) if schema.kind == "bytes" => return bytes(text),
        _ => return Some(value),
    };
    Some(Value::Literal(text))
}

pub(super) fn bytes(base64: &str) -> Option<Value> {
    Some(Value::Bytes(STANDARD.decode(base64).ok()?.into()))
}

/// From days since 1970.
pub(super) fn date(days: &str) -> Option<String> {
    let span = SignedDuration::from_hours(24).checked_mul(days.parse().ok()?)?;
    Some(EPOCH.checked_add(span).ok()?.strftime("%F").to_string())
}

/// A number in the unit that the name of its type begins with.
fn span(number: &str, name: &str) -> Option<SignedDuration> {
    let number = number.parse().ok()?;
    Some(match name {
        _ if name.starts_with("Nano") => SignedDuration::from_nanos(number),
        _ if name.starts_with("Micro") => SignedDuration::from_micros(number),
        _ => SignedDuration::from_millis(number),
    })
}

/// A time of MySQL can be negative, and longer than a day.
fn time(span: SignedDuration) -> String {
    let (sign, span) = (if span.is_negative() { "-" } else { "" }, span.unsigned_abs());
    let (seconds, fraction) = (span.as_secs(), fraction(span.subsec_nanos()));
    format!("{sign}{:02}:{:02}:{:02}{fraction}", seconds / 3_600, seconds / 60 % 60, seconds % 60)
}

/// From an integer of any length in two's complement, and the number of its digits after the point.
fn decimal(base64: &str, scale: i16) -> Option<String> {
    let unscaled = num_bigint::BigInt::from_signed_bytes_be(&STANDARD.decode(base64).ok()?).to_string();
    let (sign, digits) = unscaled.split_at(usize::from(unscaled.starts_with('-')));
    let Ok(scale @ 1..) = usize::try_from(scale) else {
        return Some(format!("{unscaled}{}", "0".repeat(scale.unsigned_abs().into())));
    };
    let digits = format!("{digits:0>width$}", width = scale + 1);
    let (whole, fraction) = digits.split_at(digits.len() - scale);
    Some(format!("{sign}{whole}.{fraction}"))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn record(data: &serde_json::Value, format: ChangeFormat) -> Result<Record, String> {
        read(&Event::read(json!({ "id": "1", "data": data }).to_string().as_bytes()).unwrap(), format)
    }

    fn literal(text: &str) -> Cell {
        Cell::Typed(Value::Literal(text.to_owned()))
    }

    #[test]
    fn canal_has_several_rows_with_their_old_keys_and_bytes() {
        let update = json!({
            "type": "UPDATE", "isDdl": false, "table": "t", "mysqlType": { "id": "int", "b": "varbinary(4)" },
            "data": [{ "id": "2", "b": "\u{0}\u{ff}" }, { "id": "3", "b": null }], "old": [{ "id": "1" }, { "b": "a" }],
        });
        let Ok(Record::Rows { changes, .. }) = record(&update, ChangeFormat::Canal) else { panic!() };
        let row = |id, b| Some([("id".to_owned(), literal(id)), ("b".to_owned(), b)].into());
        let bytes = |bytes: &'static [u8]| Cell::Typed(Value::Bytes(bytes.into()));
        let expected = [
            Change { before: row("1", bytes(b"\0\xff")), after: row("2", bytes(b"\0\xff")) },
            Change { before: row("3", bytes(b"a")), after: row("3", Cell::Null) },
        ];
        assert_eq!(changes, expected);
    }

    #[test]
    fn debeziums_values_are_decoded_by_their_schema() {
        for (name, value, expected) in [
            ("io.debezium.time.Date", json!(-1), "1969-12-31"),
            ("io.debezium.time.Timestamp", json!(1_500), "1970-01-01 00:00:01.500"),
            ("io.debezium.time.MicroTimestamp", json!(-1), "1969-12-31 23:59:59.999999"),
            ("io.debezium.time.MicroTime", json!(-90_061_000_001_i64), "-25:01:01.000001"),
            ("io.debezium.time.MicroTimestamp", json!(9_223_372_036_825_200_000_i64), "infinity"),
            ("io.debezium.time.MicroTimestamp", json!(-9_223_372_036_832_400_000_i64), "-infinity"),
            ("io.debezium.time.MicroTimestamp", json!(253_402_300_799_999_999_i64), "9999-12-31 23:59:59.999999"),
            ("io.debezium.time.NanoTimestamp", json!(i64::MIN), "1677-09-21 00:12:43.145224192"),
            ("io.debezium.time.Date", json!(2_932_896), "9999-12-31"),
            ("io.debezium.time.Date", json!(-719_528), "0000-01-01"),
            ("io.debezium.time.Date", json!(-719_529), "-0001-12-31"),
            ("io.debezium.time.Time", json!(-500), "-00:00:00.500"),
            ("io.debezium.time.Time", json!(3_020_399_000_i64), "838:59:59"),
            ("io.debezium.time.MicroDuration", json!(3_600_000_000_i64), "01:00:00"),
            ("org.apache.kafka.connect.data.Decimal", json!("+w=="), "-0.05"),
            ("org.apache.kafka.connect.data.Decimal", json!("AQAAAAAAAAAA"), "184467440737095516.16"),
            ("io.debezium.data.VariableScaleDecimal", json!({ "scale": -2, "value": "Bw==" }), "700"),
            ("io.debezium.data.Bits", json!("AQI="), "513"),
            ("io.debezium.data.Json", json!("\"a\""), "\"a\""),
        ] {
            let column = json!({ "field": "c", "name": name, "parameters": { "scale": "2" } });
            let schema = json!({ "fields": [{ "field": "after", "fields": [column] }] });
            let payload = json!({ "op": "c", "before": null, "after": { "c": value }, "source": { "table": "t" } });
            let found = record(&json!({ "schema": schema, "payload": payload }), ChangeFormat::Debezium);
            let changes = vec![Change { before: None, after: Some([("c".to_owned(), literal(expected))].into()) }];
            assert_eq!(found, Ok(Record::Rows { table: "t".to_owned(), changes }), "{name}");
        }
    }

    #[test]
    fn dates_out_of_range_are_refused() {
        for (name, first) in [("Date", 2_932_897), ("Timestamp", 253_402_300_800_000)] {
            let numbers = [first, i64::MAX, i64::MIN];
            let schema = Schema { name: name.to_owned(), ..Schema::default() };
            assert_eq!(numbers.map(|number| typed(Value::Number(number.to_string()), &schema)), [None, None, None]);
        }
    }

    #[test]
    fn the_placeholder_is_found_in_each_type() {
        let [text, _, uuid] = UNAVAILABLE;
        let is_found = |value: serde_json::Value| is_unavailable(&Value::of(&value.to_string()).unwrap());
        let map = json!({ text: text });
        assert!(
            [json!([text]), json!([uuid]), json!(text.as_bytes()), json!(map.to_string()), map]
                .into_iter()
                .all(is_found)
        );
        assert!(![json!([text, "a"]), json!([]), json!([95]), json!("{}")].into_iter().any(is_found));
    }

    #[test]
    fn records_without_rows_are_passed_and_other_json_is_refused() {
        use ChangeFormat::{Canal, Debezium};
        assert_eq!(record(&json!({ "type": "ALTER", "isDdl": true, "data": null }), Canal), Ok(Record::Other(DDL)));
        assert_eq!(record(&json!({ "payload": { "ddl": "DROP TABLE t" } }), Debezium), Ok(Record::Other(DDL)));
        assert_eq!(record(&json!(null), Debezium), Ok(Record::Other(NO_ROWS)));
        for format in [Canal, Debezium] {
            assert!(record(&json!({ "id": 1, "op": "u" }), format).unwrap_err().starts_with("it is no change record"));
        }
    }
}
