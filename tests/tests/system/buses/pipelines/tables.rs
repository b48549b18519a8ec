//! Change records into tables, rows once through kills, and a table that gets a new column.

use causeway_tests::events::{wait_count, wait_status};
use causeway_tests::java::{self, Outgoing};
use causeway_tests::servers::{Mariadb, Postgresql, USER};
use causeway_tests::shop::Shop;
use serde_json::{Value, json};

use super::{message, stream};

type Query<'q> = &'q dyn Fn(&str) -> Vec<String>;

fn target(shop: &Shop, kind: &str, address: &str) -> String {
    shop.shell(&format!("causeway target allow {address}"));
    format!("--type {kind} --set address={address} --set database=shop --set username={USER} --stdin password")
}

pub(super) fn postgresql(shop: &mut Shop) {
    let database = Postgresql::start();
    let (query, target) = (|sql: &str| database.query(sql), target(shop, "postgresql", &database.0.address()));
    query("CREATE TABLE goods (id bigint PRIMARY KEY, picture bytea, facts jsonb)");
    canal(shop, "canal-postgresql", &target, &query, "encode(picture, 'hex'), facts ->> 'a'");
    large_columns(shop, "large-postgresql", &target, &query);
    once(shop, "once-postgresql", &target, &query);

    query("CREATE TABLE grown (n int, city text NOT NULL)");
    let insert = "--template 'statement=INSERT INTO grown (n) VALUES (${$.data.body})' --errors-tolerance all";
    stream(shop, "grown", &Vec::from_iter((0..40).map(message)), &format!("{target} {insert}"));
    assert_eq!(shop.wait_state("grown", "blocked", "city")["counts"]["dropped"], 0);
    query("ALTER TABLE grown ALTER city SET DEFAULT ''");
    shop.wait_delivered("grown", 40);

    let logged = || database.0.log().matches("ERROR").count();
    let before = logged();
    java::send(&shop.cluster.access(), "grown", &vec![message("no number"); 300]);
    wait_count(&shop.node, "grown", "dropped", 300);
    assert!(logged() - before < 1_000, "{} errors", logged() - before);
}

pub(super) fn mariadb(shop: &mut Shop) {
    let database = Mariadb::start();
    let (query, target) = (|sql: &str| database.query(sql), target(shop, "mysql", &database.0.address()));
    query("CREATE TABLE goods (id bigint PRIMARY KEY, picture blob, facts json)");
    canal(shop, "canal-mysql", &target, &query, "lower(hex(picture)), json_value(facts, '$.a')");
    large_columns(shop, "large-mysql", &target, &query);
    once(shop, "once-mysql", &target, &query);

    query("CREATE TABLE days (day date)");
    let insert = r#"--template 'statement=INSERT INTO days VALUES (STR_TO_DATE(${$.data.body}, "%d.%m.%Y"))'"#;
    let days = ["01.02.2026", "yesterday", "02.02.2026"].map(message);
    stream(shop, "days", &days, &format!("{target} {insert} --dead-letters qingdao/no-days"));
    assert_eq!(shop.wait_delivered("days", 2)["dead_letters"], 1);
}

/// `shown` are the last two columns as text.
fn canal(shop: &Shop, name: &str, target: &str, query: Query<'_>, shown: &str) {
    let row = |id: &str, a: u8| json!({ "id": id, "picture": "\u{0}\u{ff}", "facts": json!({ "a": a }).to_string() });
    let record = |kind: &str, data: Value, old: Value| {
        let types = json!({ "id": "bigint", "picture": "blob", "facts": "json" });
        message(
            json!({ "type": kind, "isDdl": kind == "ALTER", "table": "goods", "mysqlType": types, "data": data, "old": old }),
        )
    };
    let mut wider = row("5", 5);
    wider["price"] = json!("1.50");
    let records = [
        record("INSERT", json!([row("1", 1), row("2", 2), row("9007199254740993", 3)]), Value::Null),
        record("UPDATE", json!([row("4", 1), row("2", 7)]), json!([{ "id": "1" }, { "facts": "{\"a\":2}" }])),
        record("DELETE", json!([row("4", 1)]), Value::Null),
        record("ALTER", Value::Null, Value::Null),
        record("INSERT", json!([wider]), Value::Null),
    ];
    stream(shop, name, &records, &format!("{target} --set changes=canal"));
    shop.wait_state(name, "blocked", "has no column price");
    wait_status(&shop.node, name, "a position behind the rows that are written", |status| status["lag_events"] == 1);
    query("ALTER TABLE goods ADD price decimal(5, 2)");
    assert_eq!(shop.wait_delivered(name, 4)["filtered"], 1);
    let rows = query(&format!("SELECT id, {shown} FROM goods ORDER BY id"));
    assert_eq!(rows, ["2\t00ff\t7", "5\t00ff\t5", "9007199254740993\t00ff\t3"]);
}

fn large_columns(shop: &Shop, name: &str, target: &str, query: Query<'_>) {
    query("CREATE TABLE notes (id int PRIMARY KEY, note text)");
    let record = |(op, id, note): (&str, u8, &str)| {
        message(json!({ "op": op, "after": { "id": id, "note": note }, "source": { "table": "notes" } }))
    };
    let left_out = "__debezium_unavailable_value";
    let records = [("c", 1, "long"), ("u", 1, left_out), ("c", 2, left_out), ("c", 3, "last")].map(record);
    stream(shop, name, &records, &format!("{target} --set changes=debezium --dead-letters qingdao/no-rows"));
    assert_eq!(shop.wait_delivered(name, 3)["dead_letters"], 1);
    assert_eq!(query("SELECT id, note FROM notes ORDER BY id"), ["1\tlong", "3\tlast"]);
}

fn once(shop: &mut Shop, name: &str, target: &str, query: Query<'_>) {
    const ROWS: usize = 2_000;
    query("CREATE TABLE numbers (n int)");
    let numbers = Vec::from_iter((0..ROWS).map(|number| Outgoing { queue: number % 4, ..message(number) }));
    let insert = "--template 'statement=INSERT INTO numbers VALUES (${$.data.body})' --set once=true";
    stream(shop, name, &numbers, &format!("{target} {insert} --events-per-second 400 --concurrency 4"));
    let count = |what: &str| query(&format!("SELECT count({what}) FROM numbers"))[0].parse::<usize>().unwrap();
    for rows in [300, 900] {
        wait_status(&shop.node, name, "rows", |_| count("n") >= rows);
        shop.node.kill9();
        shop.node.start_again();
    }
    wait_status(&shop.node, name, "the end", |status| status["lag_events"] == 0 && count("DISTINCT n") == ROWS);
    assert_eq!(count("n"), ROWS);
    shop.shell(&format!("causeway event-stream delete {name}"));
}

/// Not in the default profile of nextest.
mod soak {
    use causeway_tests::servers::Debezium;

    use super::*;

    /// Random changes, also of keys, and a large column that PostgreSQL leaves out of the records of most updates.
    const CHANGES: &str = "DO $$ BEGIN FOR step IN 1..600 LOOP
        INSERT INTO origin VALUES (floor(random() * 300), round((random() * 2000 - 1000)::numeric, 2),
            '2026-01-01'::timestamp - random() * interval '80 years', '1970-01-01'::date + (random() * 200 - 100)::int,
            decode(md5(random()::text), 'hex'), to_jsonb(step::text),
            (SELECT string_agg(md5(random()::text), '') FROM generate_series(1, step % 7 * 30))) ON CONFLICT DO NOTHING;
        UPDATE origin SET price = price / 2 WHERE id % 97 = step % 97;
        UPDATE origin SET id = id + 1000 + step * 300, note = 'moved'
            WHERE id = step % 300 AND step % 5 = 0 AND NOT EXISTS (SELECT FROM origin WHERE id = step % 300 + 1000 + step * 300);
        DELETE FROM origin WHERE id = (step * 7) % 600;
    END LOOP; END $$";

    #[test]
    fn tables_end_equal_behind_a_real_debezium_while_the_node_is_killed() {
        let (mut shop, mut origin, mariadb) = (Shop::start(), Postgresql::start(), Mariadb::start());
        let columns =
            "id int PRIMARY KEY, price numeric(9, 2), at timestamp(6), day date, picture bytea, facts json, note text";
        origin.query(&format!("CREATE TABLE origin ({columns}); CREATE TABLE copied ({columns})"));
        mariadb.query(&format!(
            "CREATE TABLE origin ({})",
            columns.replace("timestamp", "datetime").replace("bytea", "blob")
        ));
        let mut debezium = Debezium::start(&mut origin, "origin");
        origin.query("INSERT INTO origin (id) VALUES (-1)");
        let changes = "--set changes=debezium --set once=true";
        let target_of_origin =
            format!("{} {changes} --set table=copied", target(&shop, "postgresql", &origin.0.address()));
        let mut sent = debezium.records_until(-1);
        let as_messages = |records: &[String]| Vec::from_iter(records.iter().map(message));
        stream(&shop, "changes", &as_messages(&sent), &target_of_origin);
        shop.shell(&format!(
            r#"echo "$PASSWORD" | causeway event-stream create second --rocketmq qingdao/changes --start earliest {} {changes}"#,
            target(&shop, "mysql", &mariadb.0.address())
        ));
        for round in 2..6 {
            origin.query(CHANGES);
            origin.query(&format!("INSERT INTO origin (id) VALUES (-{round})"));
            let records = debezium.records_until(-round);
            java::send(&shop.cluster.access(), "changes", &as_messages(&records));
            shop.node.kill9();
            shop.node.start_again();
            sent.extend(records);
        }
        let last = "SELECT id FROM TABLE WHERE id = -5";
        wait_status(&shop.node, "changes", "the last row", |_| {
            origin.query(&last.replace("TABLE", "copied")) == ["-5"]
        });
        wait_status(&shop.node, "second", "the last row", |_| {
            mariadb.query(&last.replace("TABLE", "origin")) == ["-5"]
        });
        let shown = "SELECT concat_ws(' ', id, price, to_char(at, 'YYYY-MM-DD HH24:MI:SS.US'), day, md5(picture), facts, md5(note))";
        let [expected, copied] =
            ["origin", "copied"].map(|table| origin.query(&format!("{shown} FROM {table} ORDER BY id")));
        println!("{} records, {} rows", sent.len(), expected.len());
        assert!(sent.iter().any(|record| record.contains("__debezium_unavailable_value")));
        assert_eq!(copied, expected);
        let shown = "SELECT concat_ws(' ', id, price, at, day, md5(picture), facts, md5(note)) FROM origin ORDER BY id";
        assert_eq!(mariadb.query(shown), expected);
    }
}
