//! The commands of the guides against real servers: with odd text, with an event that the server refuses, and with TLS.

use std::collections::BTreeSet;
use std::time::Duration;

use causeway_tests::events::{stored, wait_count, wait_status};
use causeway_tests::java;
use causeway_tests::orders::{Order, messages};
use causeway_tests::servers::{Kafka, Mariadb, Postgresql, Rabbitmq, Redis, Server, USER};
use causeway_tests::shop::{FIRST_BUS, ODD, ROBOT_TOKEN, Shop, TARGETS, accepting, block, order};
use causeway_tests::web::{Response, Web};
use serde_json::{Value, json};

/// Has a target trust the authority of a server, with further changes.
fn use_tls(shop: &Shop, target: &str, server: &Server, more: &str) {
    shop.shell(&format!(
        r#"causeway target allow {}
        echo "$PASSWORD" | causeway target update shop/paid/{target} --set "ca_certificate=$(cat {})" --stdin password {more}"#,
        server.tls_address(),
        server.tls.authority.display()
    ));
}

pub(crate) fn first_bus(shop: &mut Shop) {
    let (hook, database) = (accepting(), Postgresql::start());
    let robot = Web::start(|_| Response::new(200, r#"{"errcode":0,"errmsg":"ok"}"#));
    shop.robot = robot.url(&format!("/robot/send?access_token={ROBOT_TOKEN}"));
    database.query(block(FIRST_BUS, "CREATE TABLE"));
    let places = [
        ("hooks.example.com:443", &*hook.address()),
        ("https://hooks.example.com", &hook.url("")),
        ("db.example.com:5432", &database.0.address()),
        ("oapi.dingtalk.com:443", &robot.address()),
    ];
    for step in ["bus create", "--type http", "--type postgresql", "--type dingtalk", "bus put", "source create"] {
        shop.follow(FIRST_BUS, step, &places);
    }
    // One of these three is paid.
    java::send(&shop.cluster.access(), "orders", &messages(3..6));
    shop.wait_delivered("table", 2);
    wait_count(&shop.node, "table", "filtered", 2);
    assert_eq!(database.query("SELECT number, city FROM paid ORDER BY 1"), ["1\tHohhot", "3\tBerlin"]);
    assert_eq!(hook.wait(2)[1].text(), Order(3).body());
    assert_eq!(robot.wait(2)[1].json()["text"]["content"], "Order 3 from Berlin is paid");
    let is_recorded = |trace: &Value| trace.to_string().matches(r#""state":"delivered""#).count() == 6;
    shop.node.wait_for("/v1/buses/shop/events?id=first", "three attempts", Duration::from_secs(60), is_recorded);
    let trace = shop.shell("causeway bus trace shop first");
    assert_eq!(trace.matches("delivered").count(), 3, "{trace}");
    assert!(shop.shell("causeway status").contains("shop/paid/chat"));
    shop.shell("causeway source delete orders");
}

/// The row in the middle is no number. It stops the target, with the row before it written, until it is skipped.
fn rows(shop: &Shop, target: &str, query: impl Fn(&str) -> Vec<String>) {
    let mut without_city = order(3, "");
    without_city["data"]["body"] = json!({ "order": 3 });
    shop.put(&[order(1, ODD), order("x", "Berlin"), without_city, order(1, ODD)]);
    assert_eq!(shop.wait_state(target, "faulted", "integer")["stop"]["event"], "order-x");
    assert_eq!(query("SELECT id FROM paid"), ["order-1"]);
    shop.shell(&format!("causeway target skip shop/paid/{target}"));
    shop.wait_delivered(target, 3);
    assert_eq!(query("SELECT * FROM paid ORDER BY 1"), [format!("order-1\t1\t{ODD}"), "order-3\t3\tNULL".to_owned()]);

    // A wrong password costs the event no retry.
    shop.shell(&format!("echo wrong | causeway target update shop/paid/{target} --stdin password"));
    shop.put(&[order(4, "Berlin")]);
    assert_eq!(shop.wait_state(target, "blocked", USER)["counts"]["retries"], 0);
}

pub(crate) fn postgresql(shop: &mut Shop) {
    let database = Postgresql::start();
    database.query(block(FIRST_BUS, "CREATE TABLE"));
    shop.new_rule();
    shop.follow(TARGETS, "--type postgresql", &[("db.example.com:5432", &database.0.address())]);
    rows(shop, "postgresql", |statement| database.query(statement));
    use_tls(shop, "postgresql", &database.0, "");
    shop.wait_delivered("postgresql", 4);
    let secure = "SELECT ssl FROM pg_stat_ssl JOIN pg_stat_activity USING (pid) WHERE application_name = 'causeway'";
    assert_eq!(database.query(secure), ["t"]);
}

pub(crate) fn mariadb(shop: &mut Shop) {
    let database = Mariadb::start();
    database.query(block(FIRST_BUS, "CREATE TABLE"));
    shop.new_rule();
    shop.follow(TARGETS, "--type mysql", &[("db.example.com:3306", &database.0.address())]);
    rows(shop, "mysql", |statement| database.query(statement));
    database.query(&format!("ALTER USER {USER} REQUIRE SSL"));
    use_tls(shop, "mysql", &database.0, "");
    shop.wait_delivered("mysql", 4);

    database.query(&format!("ALTER USER {USER} REQUIRE X509"));
    shop.refused("causeway target test shop/paid/mysql");
    let [certificate, key] =
        [&database.0.tls.client_certificate, &database.0.tls.client_key].map(|file| file.display());
    shop.shell(&format!(r#"causeway target update shop/paid/mysql --set "client_certificate=$(cat {certificate})" --stdin client_key <{key}
        causeway target test shop/paid/mysql"#));
}

pub(crate) fn redis(shop: &mut Shop) {
    let redis = Redis::start();
    shop.new_rule();
    shop.follow(TARGETS, "--type redis", &[("cache.example.com:6379", &redis.0.address())]);
    redis.run(&["SET", "order:2", "no hash"]);
    shop.put(&[order(1, ODD), order(2, "Berlin")]);
    shop.wait_state("redis", "faulted", "WRONGTYPE");
    assert_eq!(redis.run(&["HGET", "order:1", "city"]), [ODD]);
    redis.run(&["DEL", "order:2"]);
    use_tls(shop, "redis", &redis.0, &format!("--set address={}", redis.0.tls_address()));
    shop.wait_delivered("redis", 2);
    assert_eq!(redis.run(&["HGET", "order:2", "city"]), ["Berlin"]);
    assert!(shop.refused("causeway target update shop/paid/redis --set command=EVAL").contains("XADD"));
}

pub(crate) fn rabbitmq(shop: &mut Shop) {
    let broker = Rabbitmq::start();
    broker.declare("Hohhot");
    shop.new_rule();
    shop.follow(TARGETS, "--type rabbitmq", &[("mq.example.com:5672", &broker.server.address())]);
    shop.put(&[order(1, "Hohhot"), order(2, "Berlin")]);
    shop.wait_state("rabbitmq", "blocked", "NO_ROUTE");
    let [message] = &broker.take("Hohhot")[..] else { panic!("the queue has one message") };
    assert_eq!(
        (&message["properties"]["message_id"], &message["properties"]["delivery_mode"]),
        (&json!("order-1"), &json!(2))
    );
    let event: Value = serde_json::from_str(message["payload"].as_str().unwrap()).unwrap();
    assert_eq!(event["data"], order(1, "Hohhot")["data"]);
    use_tls(shop, "rabbitmq", &broker.server, &format!("--set address={}", broker.server.tls_address()));
    broker.declare("Berlin");
    shop.wait_delivered("rabbitmq", 2);
    assert_eq!(broker.take("Berlin").len(), 1);
}

pub(crate) fn kafka(shop: &mut Shop) {
    let kafka = Kafka::start(&["paid-orders", "streamed", "payments"]);
    let (address, cities) = (kafka.0.address(), ["Hohhot", "Berlin", "Qingdao", "Paris", "Lima", ODD]);
    shop.new_rule();
    shop.follow(TARGETS, "--type kafka", &[("kafka.example.com:9092", &address)]);
    shop.put(&cities.iter().zip(0..).map(|(city, number)| order(number, city)).collect::<Vec<_>>());
    shop.wait_delivered("kafka", 6);
    for (mechanism, number) in [("PLAIN", 6), ("SCRAM-SHA-512", 7)] {
        let login = format!("--set security_protocol=SASL_SSL --set sasl_mechanism={mechanism} --set username={USER}");
        use_tls(shop, "kafka", &kafka.0, &format!("{login} --set bootstrap_servers={}", kafka.0.tls_address()));
        shop.put(&[order(number, "Hohhot")]);
        shop.wait_delivered("kafka", number + 1);
    }
    kafka.produce("paid-orders", "zstd", &cities.map(|city| (city, "from Apache's producer")));
    let records = kafka.read("paid-orders");
    let places: BTreeSet<_> = records.iter().map(|record| (&record.key, record.partition)).collect();
    assert_eq!((records.len(), places.len()), (14, 6), "each key has one partition: {records:?}");
    let odd = records.iter().find(|record| record.id.as_deref() == Some("order-5")).unwrap();
    assert_eq!(serde_json::from_str::<Value>(&odd.value).unwrap(), json!({ "order": 5, "city": ODD }));

    // The same topic as a source.
    let hook = accepting();
    shop.shell("causeway bus create from-kafka --instance qingdao; causeway rule create from-kafka/all");
    shop.hook("from-kafka/all/records", &hook, "--path 'body=$.data'");
    shop.shell(&format!(
        "causeway connection create kafka --type kafka --set bootstrap_servers={address}
        causeway source create records --bus from-kafka --kafka kafka/paid-orders --start earliest"
    ));
    kafka.produce("paid-orders", "snappy", &[("Hohhot", r#"{"last":true}"#)]);
    let of_hohhot =
        hook.wait(15).iter().map(|request| request.json()).filter(|data| data["key"] == "Hohhot").collect::<Vec<_>>();
    let values: Vec<&Value> =
        of_hohhot.iter().map(|data| data["value"].get("order").unwrap_or(&data["value"])).collect();
    assert_eq!(json!(values), json!([0, 6, 7, "from Apache's producer", { "last": true }]));
    // It also passes the ends of the transactions.
    wait_status(&shop.node, "records", "the end", |status| {
        status["counts"]["delivered"] == 15 && status["lag_events"] == 0
    });
    shop.shell("causeway source delete records; causeway rule delete from-kafka/all");
    super::sdks::event_streams(shop, &kafka);
}

pub(crate) fn rocketmq(shop: &mut Shop) {
    shop.new_rule();
    shop.follow(TARGETS, "--type rocketmq", &[]);
    shop.follow(TARGETS, "--type bus", &[]);
    shop.put(&[order(1, "Hohhot"), order(1, "Hohhot")]);
    shop.wait_delivered("copy", 2);
    let [first, again] = &stored(&shop.cluster, "paid-orders")[..] else { panic!("the topic has two messages") };
    assert_eq!(serde_json::from_str::<Value>(first.text()).unwrap(), order(1, "Hohhot")["data"]["body"]);
    assert_eq!((first.property("TAGS"), first.property("KEYS")), ("Hohhot", "order-1"));
    assert_eq!((first.property("UNIQ_KEY").len(), first.property("UNIQ_KEY")), (32, again.property("UNIQ_KEY")));
    shop.wait_delivered("archive", 2);

    // Two buses that feed each other.
    shop.shell("causeway rule create archive/back; causeway target create archive/back/back --type bus --set bus=shop");
    shop.put(&[order(2, "Hohhot")]);
    shop.wait_state("archive", "faulted", "loop");
    shop.shell("causeway rule delete archive/back");
}
