//! Secrets of targets reach their server and nothing else, and viewers read no event in an error.

use std::fs;
use std::thread::sleep;
use std::time::{Duration, Instant};

use causeway_rocketmq::stub::{Stub, StubOptions};
use causeway_tests::events::wait_status;
use causeway_tests::members::succeeded;
use causeway_tests::scenario::node::{Node, NodeSettings};
use causeway_tests::secrets::assert_nowhere;
use causeway_tests::web::{Response, Web};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::runtime::Runtime;

/// Part of every secret, and of every value of an event.
const PLANTED: &str = "planted";

/// A node with the rule `shop/all`, which may deliver to a web server.
struct Shop {
    node: Node,
    web: Web,
    folder: TempDir,
    _broker: (Stub, Runtime),
}

impl Shop {
    fn start(web: Web) -> Self {
        let (folder, runtime) = (tempfile::tempdir().unwrap(), Runtime::new().unwrap());
        let broker = runtime.block_on(Stub::start(StubOptions::default())).unwrap();
        broker.store().create_topic("CAUSEWAY_BUS_shop", 1);
        let node = Node::start(&folder.path().join("node"), &NodeSettings::default());
        let rocketmq = json!({ "name_servers": [broker.address()] });
        node.post("/v1/instances", &json!({ "name": "here", "region": "default", "rocketmq": rocketmq }));
        node.post("/v1/buses", &json!({ "name": "shop", "instance": "here", "queues": 1, "traces": false }));
        node.post("/v1/rules", &json!({ "bus": "shop", "name": "all" }));
        let shop = Self { node, web, folder, _broker: (broker, runtime) };
        shop.shell(&format!("causeway target allow {}", shop.web.address()));
        shop
    }

    /// Returns all output. `$WEB` is the address of the server, `$FOLDER` a place for files.
    fn shell(&self, script: &str) -> String {
        let (web, folder) = (self.web.url(""), self.folder.path().to_str().unwrap());
        succeeded(&self.node.shell(&format!("exec 2>&1\n{script}"), &[("WEB", &web), ("FOLDER", folder)]))
    }

    fn put(&self, id: &str, city: &str) {
        let event = json!({ "id": id, "source": "test", "type": "test", "data": { "city": city } });
        self.node.post("/v1/buses/shop/events", &event);
    }

    /// Path, headers and body with which each of so many targets delivers a new event.
    fn delivered(&self, id: &str, targets: usize) -> Vec<String> {
        self.put(id, "qd");
        let began = Instant::now();
        loop {
            let requests = self.web.requests().into_iter().filter(|each| each.header("x-causeway-event-id") == id);
            let mut all: Vec<String> = requests
                .map(|each| {
                    let headers = ["authorization", "cookie", "x-city"].map(|name| each.header(name)).join("|");
                    format!("{} {headers} {}", each.path, each.text())
                })
                .collect();
            all.sort();
            all.dedup();
            if all.len() >= targets || began.elapsed() > Duration::from_secs(60) {
                return all;
            }
            sleep(Duration::from_millis(50));
        }
    }
}

#[test]
fn secrets_in_addresses_and_headers_are_delivered_and_found_nowhere_else() {
    let mut shop = Shop::start(Web::start(|_| Response::new(200, "")));
    let mut shown = shop.shell(
        r#"printf '%s\n' "$WEB/a/planted-1" '{"x-city":"planted-2"}' planted-3 |
             causeway target create shop/all/a --type http --stdin url --stdin headers --stdin body
           echo 'planted-"4' | causeway secret set crm
           causeway target create shop/all/b --type http --set "url=$WEB/b" --set body=b \
             --template 'headers={"authorization":"Bearer secret:crm","COOKIE":"id=planted-5","x-city":"${$.data.city}"}'
           cat > "$FOLDER/file.yaml" <<END
version: 1
destinations: [{ name: crm, url: "$WEB/c?token=planted-6" }]
rules:
  - bus: shop
    name: filed
    targets: [{ id: c, type: destination, parameters: { destination: crm, body: c, headers: '{"Authorization":"planted-7"}' } }]
END
           causeway apply -f "$FOLDER/file.yaml" --yes
           causeway diff -f "$FOLDER/file.yaml"
           sed -i s/planted-7/planted-8/ "$FOLDER/file.yaml"
           causeway apply -f "$FOLDER/file.yaml" --dry-run -o json
           causeway apply -f "$FOLDER/file.yaml" --yes"#,
    );
    let expected = [
        "/a/planted-1 ||planted-2 planted-3",
        "/b Bearer planted-\"4|id=planted-5|qd b",
        "/c?token=planted-6 planted-8|| c",
    ];
    assert_eq!(shop.delivered("first", 3), expected);

    // Each target is stored anew from its masks. The node then has nothing but the new key.
    let keys = shop.node.data().join("secret.key");
    shown += &shop.shell(
        r#"causeway export > "$FOLDER/export.yaml"
           causeway diff -f "$FOLDER/export.yaml"
           sed -i 's/concurrency: 1/concurrency: 2/' "$FOLDER/export.yaml"
           causeway apply -f "$FOLDER/export.yaml" --yes
           cat "$FOLDER/export.yaml"
           causeway rule show shop/all; causeway destination list; causeway audit export; causeway audit verify
           causeway cluster backup "$FOLDER/node/backup"
           causeway cluster rotate-key"#,
    );
    assert_eq!(shop.node.get("/v1/rules/shop/filed")["settings"]["targets"][0]["concurrency"], 2);
    shop.node.stop();
    fs::write(&keys, &fs::read(&keys).unwrap()[..32]).unwrap();
    shop.node.start_again();
    assert_eq!(shop.delivered("second", 3), expected);

    let refused = shop.shell("causeway secret delete crm || true");
    assert!(refused.contains("rule shop/all"), "{refused}");
    shop.node.stop();
    assert!(shown.contains("secret:crm") && !shown.contains(PLANTED), "{shown}");
    assert_nowhere(&shop.folder.path().join("node"), PLANTED);
}

#[test]
fn an_error_that_quotes_an_event_is_shown_to_operators_only() {
    let web = Web::start(|request| match request.path.as_str() {
        "/hook" => Response::new(422, format!("{} by {}", request.text(), &request.header("authorization")[7..])),
        _ => {
            let error = json!({ "type": "mapper_parsing_exception", "reason": request.text() });
            Response::new(200, json!({ "items": [{ "index": { "status": 400, "error": error } }] }))
        }
    });
    let shop = Shop::start(web);
    shop.shell(
        r#"causeway target create shop/all/hook --type http --set "url=$WEB/hook" --path 'body=$.data' \
             --set 'headers={"Authorization":"Bearer echoed-token"}'
           search="--type elasticsearch --set url=$WEB --set index=i --path body=\$.data"
           causeway target create shop/all/strict $search
           causeway target create shop/all/tolerant $search --errors-tolerance all
           causeway target create shop/all/header --type http --set "url=$WEB/hook" --template 'headers={"${$.data.city}":"a"}'
           causeway user create viewer --role viewer"#,
    );
    shop.put("order-7", "planted city");
    for target in ["hook", "strict", "header"] {
        let status = wait_status(&shop.node, target, "a quote", |status| status["why"].to_string().contains(PLANTED));
        assert!(!status.to_string().contains("echoed-token"), "{status}");
    }
    wait_status(&shop.node, "tolerant", "a dropped event", |status| status["counts"]["dropped"] == 1);

    let token: Value =
        serde_json::from_str(&succeeded(&shop.node.command(&["user", "token", "viewer", "-o", "json"]))).unwrap();
    let log = fs::read_to_string(shop.node.log()).unwrap();
    assert!(log.contains("dropped an event") && log.contains("[422]") && !log.contains(PLANTED), "{log}");
    for command in ["target list", "rule show shop/all", "rule list", "bus show shop", "bus list"] {
        let shown = shop.shell(&format!("CAUSEWAY_TOKEN={} causeway {command} -o json", token["token"]));
        assert!(["CWY-0410", "[422]", "[400]"].iter().all(|cause| shown.contains(cause)), "{shown}");
        assert!(!shown.contains(PLANTED) && !shown.contains("order-7"), "{shown}");
    }
}
