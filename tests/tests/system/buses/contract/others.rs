//! Redis, RabbitMQ, OpenSearch, S3, and the targets on registered instances.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use causeway_tests::brokers::{Cluster, ClusterSettings, Version};
use causeway_tests::events::stored;
use causeway_tests::servers::{Minio, OpenSearch, PASSWORD, Rabbitmq, Redis, USER};
use causeway_tests::shop::Shop;
use serde_json::{Value, json};

use super::{BODIES, Case, Cell, NO_POOLER, Row, System, row};

impl System for Redis {
    fn address(&self) -> Option<String> {
        Some(self.0.address())
    }

    fn parameters(&self, address: &str) -> Value {
        let arguments = json!({ "template": r#"["${$.id}", "${$.data}"]"# });
        json!({ "address": address, "password": PASSWORD, "command": "HSET", "key": "events", "arguments": arguments })
    }

    fn ids(&mut self) -> Vec<String> {
        self.run(&["HKEYS", "events"])
    }

    fn set(&mut self, row: &mut Row<'_>, case: Case, is_on: bool) -> Cell {
        match case {
            Case::Values => {
                assert_eq!(row.deliver("bodies", &json!({ "key": "bodies" }), &BODIES.map(|(members, _)| members)), 0);
                for (id, (_, bytes)) in BODIES.iter().enumerate() {
                    let read = self.run(&[
                        "EVAL",
                        "return {redis.call('HGET', 'bodies', ARGV[1]):byte(1, -1)}",
                        "0",
                        &id.to_string(),
                    ]);
                    // A template writes JSON without blanks.
                    assert_eq!(read, Vec::from_iter(bytes.iter().filter(|byte| **byte != b' ').map(u8::to_string)));
                }
                assert!(!row.command("update", "--set arguments=word"), "every event would fail");
                let list = json!({ "command": "RPUSH", "key": "list", "arguments": { "template": r#"["${$.id}"]"# } });
                assert_eq!(row.deliver("list", &list, &[BODIES[0].0; 3]), 0);
                assert_eq!(self.run(&["LRANGE", "list", "0", "-1"]), ["0", "1", "2"]);
                return Cell::Checked;
            }
            Case::Restart if is_on => self.0.kill9(),
            Case::Restart => self.start_again(),
            // Its own port for TLS, where replication never begins.
            Case::ReadOnly if is_on => {
                drop(self.run(&["REPLICAOF", "127.0.0.1", self.0.tls_address().split_once(':').unwrap().1]));
            }
            Case::ReadOnly => drop(self.run(&["REPLICAOF", "NO", "ONE"])),
            Case::Quota => drop(self.run(&["CONFIG", "SET", "maxmemory", if is_on { "1" } else { "0" }])),
            Case::Password if is_on => drop(self.run(&["CONFIG", "SET", "requirepass", "other"])),
            Case::Password => drop(self.run(&["-a", "other", "CONFIG", "SET", "requirepass", PASSWORD])),
            Case::TooLarge => return Cell::Empty("it takes 512 MiB, more than any event"),
            Case::Silence | Case::Slowness => unreachable!("the network does that"),
            Case::Pooler => return NO_POOLER,
        }
        Cell::Set
    }
}

impl System for Rabbitmq {
    fn address(&self) -> Option<String> {
        Some(self.server.address())
    }

    fn parameters(&self, address: &str) -> Value {
        ["events", "bodies"].into_iter().for_each(|queue| self.declare(queue));
        set_password(self, PASSWORD);
        set_writable(self, ".*");
        json!({ "address": address, "username": "app", "password": PASSWORD, "queue": "events" })
    }

    fn ids(&mut self) -> Vec<String> {
        self.take("events")
            .iter()
            .map(|message| message["properties"]["message_id"].as_str().unwrap().to_owned())
            .collect()
    }

    fn set(&mut self, row: &mut Row<'_>, case: Case, is_on: bool) -> Cell {
        match case {
            Case::Values => {
                let bytes = |message: &Value| match message["payload"].as_str().unwrap() {
                    text if message["payload_encoding"] == "base64" => STANDARD.decode(text).unwrap(),
                    text => text.into(),
                };
                // Redpanda Connect 562.
                row.deliver(
                    "typed",
                    &json!({ "queue": "bodies", "body": { "path": "$.data.a" } }),
                    &[r#""data":{"a":{}}"#],
                );
                assert_eq!(self.take("bodies")[0]["properties"]["content_type"], "application/json; charset=utf-8");
                return row.expect_bodies(&json!({ "queue": "bodies", "body": { "path": "$.data" } }), || {
                    self.take("bodies").iter().map(bytes).collect()
                });
            }
            Case::Restart if is_on => self.server.kill9(),
            Case::Restart => self.start_again(),
            Case::ReadOnly => set_writable(self, if is_on { "" } else { ".*" }),
            Case::Quota => {
                // A lower limit would delete messages.
                let definition = json!({ "max-length": if is_on { self.length("events") } else { 100_000 }, "overflow": "reject-publish" });
                self.request("PUT", "policies/%2F/full", &json!({ "pattern": "events", "definition": definition }));
            }
            Case::Password => set_password(self, if is_on { "other" } else { PASSWORD }),
            Case::TooLarge => {}
            Case::Silence | Case::Slowness => unreachable!("the network does that"),
            Case::Pooler => return NO_POOLER,
        }
        Cell::Set
    }
}

fn set_password(broker: &Rabbitmq, password: &str) {
    broker.request("PUT", "users/app", &json!({ "password": password, "tags": "" }));
}

fn set_writable(broker: &Rabbitmq, names: &str) {
    broker.request("PUT", "permissions/%2F/app", &json!({ "configure": "", "write": names, "read": "" }));
}

fn documents(row: &Row<'_>, search: &OpenSearch) -> Cell {
    let types = ["long", "double", "date", "boolean", "keyword", "object", "binary"]
        .map(|name| (name, json!({ "type": name })));
    search.request("PUT", "/values", &json!({ "mappings": { "properties": Value::from_iter(types) } }).to_string());
    let document = r#"{"long":9007199254740993,"double":1.10,"date":"2026-01-02T03:04:05+08:00","boolean":null,"keyword":["呼"],"object":{},"binary":"AP8="}"#;
    let events = [
        &format!(r#""data":{document}"#),
        r#""data":{"long":"x"}"#,
        r#""data":{"date":"soon"}"#,
        BODIES[0].0,
        BODIES[6].0,
    ];
    let changes = json!({ "index": "values", "body": { "path": "$.data" } });
    assert_eq!(row.deliver("values", &changes, &events), 4);

    // The same id from another source is another event.
    let target = row.add("other", &changes);
    row.shop.shell("causeway bus put opensearch --id 0 --source other --type other --data '{}'");
    row.shop.wait_delivered(&target, 1);
    assert_eq!(
        ["s", "other"].map(|source| search.request("GET", &format!("/values/_source/{source}%230"), "")),
        [document, "{}"]
    );
    Cell::Checked
}

/// The numbers are those of reports about kafka-connect-elasticsearch.
fn odd_documents(row: &Row<'_>, search: &OpenSearch) {
    // 380: a late event for an index that is closed for good.
    search.request("PUT", "/day-old", "{}");
    search.request("POST", "/day-old/_close", "");
    let days = row.add("days", &json!({ "index": { "template": "day-${$.data}" } }));
    row.shop.shell(&format!("causeway target update opensearch/days/{days} --dead-letters qingdao/unsent"));
    row.put("days", [("0".to_owned(), r#""data":"old""#), ("1".to_owned(), r#""data":"new""#)]);

    search.request("PUT", "/keyed", r#"{"mappings":{"properties":{"word":{"type":"keyword"}}}}"#);
    let keyed = json!({
        "index": "keyed", "document_id": { "path": "$.data.key" }, "body": { "path": "$.data.value" }, "delete_on_null": "true",
    });
    let events = [
        r#""data":{"key":"kept","value":{}}"#,
        // 230: tombstones.
        r#""data":{"key":"gone","value":{}}"#,
        r#""data":{"key":"gone","value":null}"#,
        r#""data":{"key":"unknown","value":null}"#,
        r#""data":{"key":"kept"}"#,
        // 372: no key. 219: a value that no retry mends.
        r#""data":{"value":{}}"#,
        &format!(r#""data":{{"key":"long","value":{{"word":"{}"}}}}"#, "x".repeat(40_000)),
    ];
    assert_eq!(row.deliver("keyed", &keyed, &events), 3);
    search.request("POST", "/keyed/_refresh", "");
    let found = search.request("GET", "/keyed/_search?filter_path=hits.hits._id", "");
    assert_eq!(found, r#"{"hits":{"hits":[{"_id":"kept"}]}}"#);
}

impl System for OpenSearch {
    fn address(&self) -> Option<String> {
        Some(self.0.address())
    }

    fn parameters(&self, address: &str) -> Value {
        json!({ "url": format!("http://{address}"), "index": "events" })
    }

    fn ids(&mut self) -> Vec<String> {
        self.request("POST", "/events/_refresh", "");
        let found: Value =
            serde_json::from_str(&self.request("GET", "/events/_search?size=1000&_source=id", "")).unwrap();
        found["hits"]["hits"]
            .as_array()
            .unwrap()
            .iter()
            .map(|hit| hit["_source"]["id"].as_str().unwrap().to_owned())
            .collect()
    }

    fn set(&mut self, row: &mut Row<'_>, case: Case, is_on: bool) -> Cell {
        match case {
            Case::Values => {
                odd_documents(row, self);
                return documents(row, self);
            }
            Case::Restart if is_on => self.0.kill9(),
            Case::Restart => self.start_again(),
            Case::ReadOnly => drop(self.request("POST", if is_on { "/events/_close" } else { "/events/_open" }, "")),
            // What a full disk sets.
            Case::Quota => drop(self.request(
                "PUT",
                "/events/_settings",
                &json!({ "index.blocks.read_only_allow_delete": is_on.then_some(true) }).to_string(),
            )),
            Case::Password => return Cell::Empty("logins need a plugin; the HTTP row has the same client"),
            // The event for the closed index has had its retries by now.
            Case::TooLarge => assert_eq!(row.shop.wait_delivered("opensearch-days", 1)["dead_letters"], 1),
            Case::Silence | Case::Slowness => unreachable!("the network does that"),
            Case::Pooler => return NO_POOLER,
        }
        Cell::Set
    }
}

impl System for Minio {
    fn address(&self) -> Option<String> {
        Some(self.0.address())
    }

    fn parameters(&self, address: &str) -> Value {
        let key = json!({ "template": "${$.type}/${$.id}" });
        json!({ "url": format!("http://{address}"), "bucket": "shop", "access_key": USER, "secret_key": PASSWORD, "key": key })
    }

    fn ids(&mut self) -> Vec<String> {
        String::from_utf8(self.get(""))
            .unwrap()
            .split("<Key>all/")
            .skip(1)
            .map(|rest| rest.split_once('<').unwrap().0.to_owned())
            .collect()
    }

    fn set(&mut self, row: &mut Row<'_>, case: Case, is_on: bool) -> Cell {
        match case {
            Case::Values => {
                assert!(!row.command("update", "--template 'key=/paid/${$.id}'"), "Vector 517: every event would fail");
                return row.expect_bodies(&json!({ "body": { "path": "$.data" } }), || {
                    (0..BODIES.len()).map(|id| self.get(&format!("bodies/{id}"))).collect()
                });
            }
            Case::Restart if is_on => self.0.kill9(),
            Case::Restart => self.start_again(PASSWORD),
            Case::ReadOnly => return Cell::Empty("it has no primary"),
            Case::Quota => return Cell::Empty("MinIO measures quotas minutes later; web_targets has SlowDown"),
            Case::Password => {
                self.0.kill9();
                self.start_again(if is_on { "another-password" } else { PASSWORD });
            }
            Case::TooLarge => return Cell::Empty("it takes 5 GiB, more than any event"),
            Case::Silence | Case::Slowness => unreachable!("the network does that"),
            Case::Pooler => return NO_POOLER,
        }
        Cell::Set
    }
}

/// A topic of another instance, which may be that of a bus.
struct Instance<'c> {
    cluster: &'c mut Cluster,
    parameters: Value,
    topic: &'static str,
}

pub(super) fn on_instance(shop: &Shop) -> Vec<String> {
    let mut cluster = Cluster::start(ClusterSettings::new(Version::V5_5_0));
    shop.node.register("hohhot", &cluster.access());
    shop.shell("causeway bus create far --instance hohhot --topic far");
    let both = [
        ("rocketmq", "events", json!({ "instance": "hohhot", "topic": "events" })),
        ("bus", "far", json!({ "bus": "far" })),
    ];
    both.map(|(kind, topic, parameters)| row(shop, kind, Instance { cluster: &mut cluster, parameters, topic })).into()
}

impl System for Instance<'_> {
    fn address(&self) -> Option<String> {
        None
    }

    fn parameters(&self, _: &str) -> Value {
        self.parameters.clone()
    }

    fn ids(&mut self) -> Vec<String> {
        stored(self.cluster, self.topic)
            .iter()
            .map(|message| message.property("KEYS").to_owned())
            .filter(|id| id.starts_with('e'))
            .collect()
    }

    fn set(&mut self, row: &mut Row<'_>, case: Case, is_on: bool) -> Cell {
        match case {
            Case::Values if row.kind == "bus" => {
                row.deliver("bodies", &json!({}), &BODIES.map(|(members, _)| members));
                let all = stored(self.cluster, self.topic);
                assert!(BODIES.iter().all(|(members, _)| all.iter().any(|message| message.text().contains(members))));
                return Cell::Checked;
            }
            Case::Values => {
                let read = || stored(self.cluster, "bodies").iter().map(|message| message.body.clone()).collect();
                return row.expect_bodies(&json!({ "topic": "bodies", "body": { "path": "$.data" } }), read);
            }
            Case::Restart if is_on => self.cluster.brokers[0].kill9(),
            Case::Restart => self.cluster.brokers[0].start(),
            Case::Silence => self.cluster.set_paused(is_on),
            Case::ReadOnly => return Cell::Empty("a switchover: see links::buses"),
            Case::Slowness | Case::Quota => return Cell::Empty("the client of streams: see push_back"),
            Case::Password => return Cell::Empty("the instance has it: see bad_input::access"),
            Case::TooLarge => return Cell::Empty("only a source makes such events: see buses::engine"),
            Case::Pooler => return NO_POOLER,
        }
        Cell::Set
    }
}
