//! The journeys of `tests/browser` in Chromium, against three nodes, two RocketMQ clusters and Prometheus. Each view is
//! checked by axe-core, and must leave no error in the browser's log.
//!
//! With `CAUSEWAY_PICTURES=1`, the pictures of the guide are taken again.

use std::collections::BTreeSet;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use causeway_tests::brokers::{Cluster, ClusterSettings, Version};
use causeway_tests::browser;
use causeway_tests::java::{self, Outgoing};
use causeway_tests::members::Members;
use causeway_tests::ports::Ports;
use causeway_tests::prometheus::Prometheus;
use causeway_tests::scenario::node::NodeSettings;
use causeway_tests::web::{Response, Web};
use serde_json::{Value, json};

const QUEUES: u32 = 2;
const TIMEOUT: Duration = Duration::from_secs(90);
/// Has characters that must be escaped in a header.
const CLIENT_SECRET: &str = "s3cret+/: of the client";

/// Every second order is paid.
fn orders(numbers: Range<usize>) -> Vec<Outgoing> {
    let order = |number: usize| Outgoing {
        queue: number / 2 % 2,
        tag: ["paid", "created"][number % 2].to_owned(),
        keys: format!("order-{number} customer-{}", number % 10),
        body: format!(r#"{{"order":{number},"customer":9007199254740993,"name":"<b>Li</b>","city":"Hohhot"}}"#).into(),
        properties: vec![("number".to_owned(), number.to_string())],
        ..Outgoing::default()
    };
    numbers.map(order).collect()
}

struct World {
    nodes: Members,
    qingdao: Cluster,
    hohhot: Cluster,
    webhook: Web,
}

impl World {
    fn answer(&mut self, what: &str, with: &Value) -> Value {
        let Self { nodes, qingdao, hohhot, webhook } = self;
        match what {
            "get" => return nodes.node(0).get(with.as_str().unwrap()),
            "post" => return nodes.node(0).post(with[0].as_str().unwrap(), &with[1]),
            "copies" => return json!(messages(hohhot, with[0].as_str().unwrap(), with[1].as_i64().unwrap())),
            "webhook" => {
                let requests = webhook.wait(usize::try_from(with.as_u64().unwrap()).unwrap());
                return requests.iter().map(|request| request.json()).collect();
            }
            "last webhook body" => return json!(String::from_utf8_lossy(&webhook.wait(1).last().unwrap().body)),
            "at qingdao" => {
                let is_closed = java::is_closed(&qingdao.access(), "payments");
                return json!({ "messages": messages(qingdao, "payments", 50), "is_closed": is_closed });
            }
            "send too large" => {
                let [large, behind] = [40, 44].map(|number| orders(number..number + 1).remove(0));
                java::send(&qingdao.access(), "orders", &[Outgoing { body: vec![b'x'; 100_000], ..large }, behind]);
            }
            "send a delayed message" => {
                let properties = vec![("DELAY".to_owned(), "18".to_owned())];
                java::send(&qingdao.access(), "payments", &[Outgoing { properties, ..orders(0..1).remove(0) }]);
            }
            "consume" => drop(java::consume(&qingdao.access(), "payments", "billing", "number", Some(40))),
            "raise the limit" => hohhot.admin().set_broker_property(0, "maxMessageSize", "4194304"),
            "change a group" => qingdao.admin().put_group(0, &json!({ "groupName": "billing", "retryMaxTimes": 3 })),
            "lose qingdao" => {
                // The last messages reach only the instance that is lost.
                (0..nodes.count()).for_each(|place| nodes.kill9(place));
                java::send(&qingdao.access(), "payments", &orders(40..46));
                qingdao.brokers[0].kill9();
                (0..nodes.count()).for_each(|place| nodes.start(place));
                nodes.wait_whole();
            }
            "produce at hohhot" => java::send(&hohhot.access(), "payments", &orders(46..50)),
            "return qingdao" => qingdao.brokers[0].start(),
            "kill node" => nodes.kill9(0),
            "start node" => nodes.start(0),
            other => panic!("the journeys ask for {other}"),
        }
        Value::Null
    }
}

/// Number of messages in a topic, once it has at least so many.
fn messages(cluster: &Cluster, topic: &str, wanted: i64) -> i64 {
    let began = Instant::now();
    while cluster.admin().messages(topic, QUEUES) < wanted && began.elapsed() < TIMEOUT {
        std::thread::sleep(Duration::from_millis(200));
    }
    cluster.admin().messages(topic, QUEUES)
}

fn pictures_in(folder: &Path) -> BTreeSet<String> {
    std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect()
}

#[test]
fn operators_do_their_work_in_the_console() {
    let (folder, ports) = (tempfile::tempdir().unwrap(), Ports::reserve());
    let (prometheus, issuer) = (format!("127.0.0.1:{}", ports.at(0)), format!("http://127.0.0.1:{}", ports.at(1)));
    let settings = ClusterSettings::with_timers(Version::V5_5_0);
    let qingdao = Cluster::start(settings.clone());
    let hohhot = Cluster::start(settings.property("maxMessageSize", "65536"));
    for topic in ["orders", "payments"] {
        qingdao.admin().create_topic(topic, QUEUES);
        java::send(&qingdao.access(), topic, &orders(0..40));
    }
    let mut settings = NodeSettings::default()
        .text("console.prometheus_url", &format!("http://{prometheus}"))
        .text("console.prometheus_labels", "job=\"causeway\"")
        .text("oidc.issuer", &issuer)
        .text("oidc.client_id", "causeway")
        .text("oidc.client_secret", "env:CLIENT_SECRET")
        .text("oidc.user_claim", "email")
        .text("oidc.user_suffix", "@example.com");
    settings.environment.push(("CLIENT_SECRET".to_owned(), CLIENT_SECRET.to_owned()));
    let nodes = Members::found(&folder.path().join("nodes"), &["hohhot"; 3], &settings);
    let _prometheus = Prometheus::start(folder.path(), &prometheus, &[0, 1, 2].map(|place| nodes.node(place)));
    let webhook = Web::start(|_| Response::new(200, "ok"));

    let docs = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../docs");
    let taken = folder.path().join("pictures");
    let settings = json!({
        "url": format!("http://{}", nodes.node(0).address()),
        "token": nodes.node(0).token(),
        "qingdao": qingdao.name_servers()[0],
        "hohhot": hohhot.name_servers()[0],
        "webhook": webhook.url("/orders"),
        "issuer": issuer,
        "client_secret": CLIENT_SECRET,
        "pictures": taken,
    });
    let mut world = World { nodes, qingdao, hohhot, webhook };
    browser::run("journeys.js", &settings, |what, with| world.answer(what, with));

    let log = std::fs::read_to_string(world.nodes.node(0).log()).unwrap();
    assert!(![CLIENT_SECRET, "not-for-the-page", "panicked"].iter().any(|text| log.contains(text)));
    let guides = ["guides/console.md", "zh/guides/console.md"].map(|page| std::fs::read_to_string(docs.join(page)));
    let guides = guides.map(Result::unwrap).concat();
    for picture in pictures_in(&taken) {
        if std::env::var_os("CAUSEWAY_PICTURES").is_some() {
            std::fs::copy(taken.join(&picture), docs.join("pictures").join(&picture)).unwrap();
        }
        assert!(guides.contains(&format!("pictures/{picture})")), "no guide shows {picture}");
    }
    assert_eq!(pictures_in(&taken), pictures_in(&docs.join("pictures")), "run this test with CAUSEWAY_PICTURES=1");
}
