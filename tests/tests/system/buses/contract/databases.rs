//! PostgreSQL and MariaDB.

use std::thread::scope;

use causeway_tests::servers::{Mariadb, PASSWORD, Postgresql, USER};
use serde_json::{Value, json};

use super::{BODIES, Case, Cell, Row, System};

/// Type of a column, JSON of a value, and what the database's client shows. `BINARY` stands for bytes, and an empty
/// text for a missing value.
type Values = [(&'static str, &'static str, &'static str)];

const REFUSED: &str = "refused";

const COMMON: &Values = &[
    ("bigint", "9007199254740993", "9007199254740993"),
    ("bigint", "-9223372036854775808", "-9223372036854775808"),
    ("bigint", "9223372036854775808", REFUSED),
    ("bigint", "7.0", "7"),
    ("bigint", "1e3", "1000"),
    ("bigint", "7.5", REFUSED),
    ("bigint", r#""12""#, "12"),
    ("bigint", r#""x""#, REFUSED),
    ("bigint", "[1]", REFUSED),
    ("bigint", "null", "NULL"),
    ("decimal(30,2)", "12345678901234567890.10", "12345678901234567890.10"),
    ("double precision", "0.1", "0.1"),
    ("text", r#""呼'\\😀""#, r"呼'\😀"),
    ("text", r#""""#, ""),
    ("text", "1.10", "1.10"),
    ("text", "true", "true"),
    ("text", r#"{"a":[1]}"#, r#"{"a":[1]}"#),
    ("text", "", "NULL"),
    ("text", "BINARY", REFUSED),
    ("varchar(2)", r#""abc""#, REFUSED),
    ("date", r#""2026-01-02""#, "2026-01-02"),
    ("date", r#""soon""#, REFUSED),
    ("json", r#""paid""#, r#""paid""#),
    ("json", r#""7""#, r#""7""#),
    ("json", "[9007199254740993]", "[9007199254740993]"),
    ("json", "false", "false"),
    ("uuid", r#""123e4567-e89b-12d3-a456-426614174000""#, "123e4567-e89b-12d3-a456-426614174000"),
];

const TIME: &str = r#""2026-01-02T03:04:05.678+08:00""#;
/// See kafka-connect-jdbc 522.
const JAVA_TIME: &str = r#""2026-01-02T03:04:05.678+0800""#;

const OF_POSTGRESQL: &Values = &[
    ("boolean", "true", "t"),
    ("timestamp", TIME, "2026-01-01 19:04:05.678"),
    ("timestamp", JAVA_TIME, "2026-01-01 19:04:05.678"),
    ("timestamp", r#""2026-01-02 03:04:05.678+08""#, "2026-01-01 19:04:05.678"),
    ("timestamptz", TIME, "2026-01-01 19:04:05.678+00"),
    ("int[]", "[1,2.0,null]", "{1,2,NULL}"),
    ("text[]", r#"["a,\"b","NULL"]"#, r#"{"a,\"b","NULL"}"#),
    ("jsonb", r#""paid""#, r#""paid""#),
    ("bytea", "BINARY", r"\x00fffe275c"),
    ("bytea", r#""a\\b""#, r"\x615c62"),
    ("varchar", r#""a\u0000""#, REFUSED),
];

const OF_MARIADB: &Values = &[
    ("boolean", "true", "1"),
    ("datetime(3)", TIME, "2026-01-01 19:04:05.678"),
    ("datetime(3)", JAVA_TIME, "2026-01-01 19:04:05.678"),
    ("datetime(3)", "20260102030405", "2026-01-02 03:04:05.000"),
    // Seconds and days since 1970 (kafka-connect-jdbc 1190).
    ("datetime(3)", "1701011200", REFUSED),
    ("date", "20101", REFUSED),
    ("timestamp(3)", TIME, "2026-01-01 19:04:05.678"),
    ("bigint unsigned", "18446744073709551615", "18446744073709551615"),
    ("blob", "BINARY", "00FFFE275C"),
    ("enum('a')", r#""b""#, REFUSED),
];

fn statement(text: &str) -> Value {
    json!({ "statement": { "template": text } })
}

fn parameters(address: &str) -> Value {
    let statement = json!({ "template": "INSERT INTO events VALUES (${$.id}, ${$.data})" });
    json!({ "address": address, "database": "shop", "username": "app", "password": PASSWORD, "statement": statement })
}

fn expect_values(row: &Row<'_>, own: &Values, query: impl Fn(&str) -> Vec<String> + Sync) -> Cell {
    let check = |table: String, values: &Values| {
        let column = values[0].0;
        query(&format!("CREATE TABLE {table} (id int, v {column})"));
        let members = Vec::from_iter(values.iter().map(|(_, json, _)| match *json {
            "BINARY" => BODIES[6].0.to_owned(),
            "" => r#""subject":"none""#.to_owned(),
            json => format!(r#""data":{json}"#),
        }));
        let insert = statement(&format!("INSERT INTO {table} VALUES (${{$.id}}, '${{$.data}}')"));
        let refused = row.deliver(&table, &insert, &Vec::from_iter(members.iter().map(String::as_str)));
        let expected = Vec::from_iter(
            values
                .iter()
                .enumerate()
                .filter(|(_, value)| value.2 != REFUSED)
                .map(|(id, value)| format!("{id}\t{}", value.2)),
        );
        let read =
            query(&format!("SELECT id, {} FROM {table} ORDER BY id", if column == "blob" { "hex(v)" } else { "v" }));
        assert_eq!((read, refused), (expected.clone(), values.len() - expected.len()), "{} {column}", row.kind);
    };
    let (all, check) = ([COMMON, own].concat(), &check);
    scope(|scope| {
        for (number, values) in all.chunk_by(|one, other| one.0 == other.0).enumerate() {
            scope.spawn(move || check(format!("t{number}"), values));
        }
    });
    query("CREATE TABLE sums (v bigint); INSERT INTO sums VALUES (0)");
    row.deliver("sums", &statement("UPDATE sums SET v = v + ${$.data}"), &[BODIES[0].0]);
    assert_eq!(query("SELECT v FROM sums"), ["9007199254740993"]);
    Cell::Checked
}

/// A table changes under a running target (kafka-connect-jdbc 1193), and one row does not fit (721).
fn odd_tables(row: &Row<'_>, database: &Mariadb) {
    database.query("CREATE TABLE altered (v int)");
    let target = row.add("altered", &statement("INSERT INTO altered VALUES (${$.data})"));
    row.put("altered", [("0".to_owned(), r#""data":7"#)]);
    row.shop.wait_delivered(&target, 1);
    database.query("ALTER TABLE altered MODIFY v decimal(5,1)");
    row.put("altered", [("1".to_owned(), r#""data":7.5"#)]);
    row.shop.wait_delivered(&target, 2);
    assert_eq!(database.query("SELECT v FROM altered"), ["7.0", "7.5"]);

    let columns = Vec::from_iter((0..12).map(|number| format!("c{number} text"))).join(",");
    database.query(&format!("SET innodb_strict_mode = 0; CREATE TABLE wide ({columns}) ROW_FORMAT = COMPACT"));
    let insert = statement(&format!("INSERT INTO wide VALUES ({})", ["${$.data}"; 12].join(",")));
    assert_eq!(row.deliver("wide", &insert, &[&format!(r#""data":"{}""#, "x".repeat(1_000)), r#""data":"a""#]), 1);
    assert_eq!(database.query("SELECT c0 FROM wide"), ["a"]);
}

/// Rows that share a statement keep their types and their order, and one of them fails alone.
fn many_rows(row: &Row<'_>, database: &Postgresql) {
    database.query("CREATE TABLE many (id int PRIMARY KEY, v int[], place serial)");
    let members = Vec::from_iter(
        (0..200).map(|id| if id == 70 { r#""data":"x""#.to_owned() } else { format!(r#""data":[{id}.0]"#) }),
    );
    let insert = statement("INSERT INTO many (id, v) VALUES (${$.id}, ${$.data}) ON CONFLICT DO NOTHING");
    assert_eq!(row.deliver("many", &insert, &Vec::from_iter(members.iter().map(String::as_str))), 1);
    let expected = Vec::from_iter((0..200).filter(|id| *id != 70).map(|id| format!("{id}\t{{{id}}}")));
    assert_eq!(database.query("SELECT id, v FROM many ORDER BY place"), expected);
    assert_eq!(
        database.query("SELECT count(DISTINCT (xmin::text, cmin::text)) < 150 FROM many"),
        ["t"],
        "none is joined"
    );
}

/// Two targets and another client share one session of the server.
fn pooler(row: &Row<'_>, database: &Postgresql) -> Cell {
    let (pooler, tables) = (database.pooler(), ["payments", "refunds"]);
    let targets = tables.map(|table| {
        database.query(&format!("CREATE TABLE {table} (id text)"));
        let mut changes = statement(&format!("INSERT INTO {table} VALUES (${{$.id}})"));
        (changes["address"], changes["username"]) = (json!(pooler.address()), json!(USER));
        row.add(table, &changes)
    });
    for round in 1..=3 {
        tables.into_iter().for_each(|table| row.put(table, [(table.to_owned(), r#""data":1"#)]));
        targets.iter().for_each(|target| drop(row.shop.wait_delivered(target, round)));
        // A statement that stayed could be taken for that of another node.
        let left = format!(
            r#"PGPASSWORD="$PASSWORD" psql -XAt postgresql://{USER}@{}/shop -c 'TABLE pg_prepared_statements'"#,
            pooler.address()
        );
        assert_eq!(row.shop.shell(&left), "");
        database.query(&format!("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = '{USER}' AND datname = 'shop' AND pid <> pg_backend_pid()"));
    }
    for table in tables {
        assert_eq!(database.query(&format!("TABLE {table}")), [table; 3]);
    }
    Cell::Checked
}

impl System for Postgresql {
    fn address(&self) -> Option<String> {
        Some(self.0.address())
    }

    fn parameters(&self, address: &str) -> Value {
        self.query(&format!(
            "CREATE USER app PASSWORD '{PASSWORD}' IN ROLE {USER}; CREATE TABLE events (id text, data text)"
        ));
        parameters(address)
    }

    fn ids(&mut self) -> Vec<String> {
        self.query("SELECT id FROM events")
    }

    fn set(&mut self, row: &mut Row<'_>, case: Case, is_on: bool) -> Cell {
        match case {
            Case::Values => {
                many_rows(row, self);
                return expect_values(row, OF_POSTGRESQL, |statement| {
                    self.query(&format!("SET timezone = 'UTC'; {statement}"))
                });
            }
            Case::Restart if is_on => self.0.kill9(),
            Case::Restart => self.start_again(),
            // Open sessions stay read-only, like those at a demoted server.
            Case::ReadOnly => drop(self.query(&format!("ALTER USER app SET default_transaction_read_only = {is_on}"))),
            Case::Quota => drop(self.query(&format!("ALTER USER app CONNECTION LIMIT {}", if is_on { 0 } else { -1 }))),
            Case::Password => {
                drop(self.query(&format!("ALTER USER app PASSWORD '{}'", if is_on { "other" } else { PASSWORD })))
            }
            Case::TooLarge => return Cell::Empty("it takes 1 GiB, more than any event"),
            Case::Pooler => return pooler(row, self),
            Case::Silence | Case::Slowness => unreachable!("the network does that"),
        }
        Cell::Set
    }
}

impl System for Mariadb {
    fn address(&self) -> Option<String> {
        Some(self.0.address())
    }

    fn parameters(&self, address: &str) -> Value {
        self.query(&format!(
            "GRANT ALL ON shop.* TO app IDENTIFIED BY '{PASSWORD}'; CREATE TABLE events (id text, data longtext)"
        ));
        self.query("SET GLOBAL sql_mode = '', GLOBAL time_zone = '+08:00', GLOBAL max_connect_errors = 100000");
        parameters(address)
    }

    fn ids(&mut self) -> Vec<String> {
        self.query("SELECT id FROM events")
    }

    fn set(&mut self, row: &mut Row<'_>, case: Case, is_on: bool) -> Cell {
        match case {
            Case::Values => {
                odd_tables(row, self);
                return expect_values(row, OF_MARIADB, |statement| {
                    self.query(&format!("SET time_zone = '+00:00'; {statement}"))
                });
            }
            Case::Restart if is_on => self.0.kill9(),
            Case::Restart => self.start_again(),
            Case::ReadOnly => drop(self.query(&format!("SET GLOBAL tx_read_only = {is_on}"))),
            Case::Quota => drop(self.query(&format!("ALTER USER app WITH MAX_USER_CONNECTIONS {}", -i8::from(is_on)))),
            Case::Password => {
                drop(self.query(&format!("ALTER USER app IDENTIFIED BY '{}'", if is_on { "other" } else { PASSWORD })))
            }
            Case::TooLarge => drop(self.query("SET GLOBAL max_allowed_packet = 65536")),
            Case::Pooler => return Cell::Empty("Debian has neither ProxySQL nor MaxScale"),
            Case::Silence | Case::Slowness => unreachable!("the network does that"),
        }
        Cell::Set
    }
}
