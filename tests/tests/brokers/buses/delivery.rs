//! Retries, dead letters, decisions, replay, and what a trace says about them.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use causeway_tests::events::{stored, wait_count, wait_status};
use causeway_tests::scenario::node::{Node, NodeSettings};
use causeway_tests::servers::PASSWORD;
use causeway_tests::shop::{Shop, accepting, block, ids, order, trace};
use causeway_tests::web::{Response, Web};
use serde_json::json;

const BUSES: &str = include_str!("../../../../docs/guides/buses.md");

pub(crate) fn retries_then_a_dead_letter(shop: &mut Shop) {
    let broken = Web::start(|request| match request.header("x-causeway-event-id") {
        "order-1" => Response::new(500, "no database"),
        _ => Response::new(200, ""),
    });
    let healthy = accepting();
    shop.new_rule();
    shop.shell(r#"causeway rule create shop/refunds --pattern '{"type":["refund"]}'"#);
    shop.hook(
        "shop/paid/broken",
        &broken,
        "--retry backoff-retry --dead-letters qingdao/failed --path 'body=$.data.body'",
    );
    shop.hook("shop/paid/healthy", &healthy, "--events-per-second 10");
    let began = Instant::now();
    shop.put(&(1..=11).map(|number| order(number, "Hohhot")).collect::<Vec<_>>());

    let paced = healthy.wait(11);
    assert!(paced[10].at - began > Duration::from_millis(900), "the rate is not limited");
    assert_eq!(shop.wait_state("broken", "blocked", "[500]")["code"], "CWY-0314");
    let attempts = broken.wait(14);
    assert!(paced[10].at < attempts[1].at, "one target waits for another");
    assert_eq!(ids(&broken, 14)[..6], ["order-1", "order-1", "order-1", "order-1", "order-2", "order-3"]);
    let waits: Vec<u64> = attempts[..4].windows(2).map(|pair| (pair[1].at - pair[0].at).as_secs()).collect();
    assert!(waits.iter().all(|seconds| (10..=22).contains(seconds)), "{waits:?}");

    let found = trace(shop, "order-1", "/rules/0/targets/0/state", "dead_letter");
    let [letter] = &stored(&shop.cluster, "failed")[..] else { panic!("there is one dead letter") };
    assert_eq!((letter.text(), letter.text()), (paced[0].text(), found["event"].as_str().unwrap()));
    assert_eq!(letter.property("CAUSEWAY_TARGET"), "target shop/paid/broken");
    let attempts = found["rules"][0]["targets"][0]["attempts"].as_array().unwrap();
    assert_eq!((attempts.len(), &attempts[0]["answer"]), (4, &json!("[500]Internal Server Error: no database")));
    assert_eq!(found["rules"][0]["targets"][1]["state"], "delivered");
    assert!(found["rules"][1]["why"].as_str().unwrap().contains("type"), "{found}");
    wait_count(&shop.node, "broken", "dead_letters", 1);
    let letters = shop.node.metric("causeway_bus_events_total", &[r#"name="broken""#, r#"result="dead_letter""#]);
    let dropped = shop.node.metric("causeway_bus_events_total", &[r#"name="broken""#, r#"result="dropped""#]);
    let stopped = shop.node.metric("causeway_bus_state", &[r#"name="broken""#, r#"state="faulted""#]);
    assert_eq!([letters, dropped, stopped], [Some(1.0), Some(0.0), Some(0.0)]);
}

pub(crate) fn stop_and_decide(shop: &mut Shop) {
    let web = accepting();
    shop.new_rule();
    // A header cannot have a line break.
    shop.hook("shop/paid/strict", &web, r#"--template 'headers={"x-city":"${$.data.body.city}"}'"#);
    shop.put(&[order(21, "Hohhot"), order(22, "a\r\nb"), order(23, "Berlin"), order(24, "c\nd")]);
    let stopped = shop.wait_state("strict", "faulted", "line break");
    assert_eq!((&stopped["stop"]["event"], &stopped["code"]), (&json!("order-22"), &json!("CWY-0410")));
    trace(shop, "order-23", "/rules/0/targets/0/state", "waiting");

    shop.node.kill9();
    shop.node.start_again();
    assert!(shop.shell("causeway target list").contains("causeway target skip shop/paid/strict"));
    shop.shell("causeway target retry shop/paid/strict");
    wait_status(&shop.node, "strict", "the same stop", |now| {
        now["stop"] == stopped["stop"] && now["since"] != stopped["since"]
    });
    shop.shell("causeway target skip shop/paid/strict");
    wait_status(&shop.node, "strict", "the next stop", |status| status["stop"]["event"] == "order-24");
    let stale = json!({ "target": "strict", "stop": stopped["stop"], "skip": true });
    assert_eq!(shop.node.refused("/v1/rules/shop/paid:decide", &stale), "CWY-0111");
    shop.shell("causeway target update shop/paid/strict --unset headers");
    assert_eq!(shop.wait_delivered("strict", 3)["dropped"], 1);
    assert_eq!(ids(&web, 3), ["order-21", "order-23", "order-24"]);
}

pub(crate) fn disable_and_replay(shop: &mut Shop) {
    let is_up = Arc::new(AtomicBool::new(false));
    let (state, count) = (Arc::clone(&is_up), |web: &Web| web.requests().len());
    let web = Web::start(move |_| Response::new(if state.load(Ordering::SeqCst) { 200 } else { 503 }, ""));
    shop.new_rule();
    shop.hook("shop/paid/paused", &web, "");
    shop.put(&[order(31, "")]);
    shop.wait_state("paused", "blocked", "[503]");
    shop.shell("causeway rule disable shop/paid");
    shop.put(&[order(32, "")]);
    let missed = trace(shop, "order-32", "/rules/0/targets/0/why", "it was stored while the rule was disabled");
    let failed = count(&web);
    is_up.store(true, Ordering::SeqCst);
    shop.shell("causeway rule enable shop/paid");
    shop.put(&[order(33, "")]);
    assert_eq!(ids(&web, failed + 2)[failed..], ["order-31", "order-33"]);

    let replay = json!({ "rules": ["paid"], "from": missed["stored_at"] });
    assert!(shop.node.post("/v1/buses/shop:replay", &replay)["effects"][0].as_str().unwrap().contains("2 events"));
    assert_eq!(ids(&web, failed + 4)[failed + 2..], ["order-32", "order-33"]);
    assert!(web.requests()[failed + 2].json()["replayname"].is_string());
    wait_status(&shop.node, "paused", "the end of the replay", |status| status["replay_events"] == 0);
    let listed = shop.shell("causeway bus events shop --since 1h --rule paid");
    assert!(listed.find("order-31").unwrap() < listed.find("order-33").unwrap(), "{listed}");
}

pub(crate) fn allow_list(shop: &mut Shop) {
    let web = accepting();
    let (address, port) = (web.address(), web.address().rsplit_once(':').unwrap().1.to_owned());
    shop.new_rule();
    // Earlier servers may have had this port.
    for rule in shop.node.get("/v1/allow-list")["allow"].as_array().unwrap() {
        shop.shell(&format!("causeway target disallow {rule}"));
    }
    let create = format!("causeway target create shop/paid/guarded --type http --set url=http://localhost:{port}");
    assert!(shop.refused(&create).contains("CWY-0315"));
    // Neither a name nor a block of everything opens loopback.
    shop.shell(&format!("causeway target allow localhost:{port} 0.0.0.0/0:{port}; {create}"));
    shop.put(&[order(41, "")]);
    assert_eq!(shop.wait_state("guarded", "blocked", "not public")["code"], "CWY-0315");
    assert!(web.requests().is_empty());
    shop.shell(&format!("causeway target allow {address}"));
    shop.wait_delivered("guarded", 1);
    shop.shell(&format!("causeway target disallow {address}"));
    shop.put(&[order(42, "")]);
    assert_eq!(shop.wait_state("guarded", "blocked", "not public")["counts"]["retries"], 0);
    assert_eq!(ids(&web, 1), ["order-41"]);
}

pub(crate) fn outage_of_the_broker(shop: &mut Shop) {
    let web = accepting();
    shop.new_rule();
    shop.hook("shop/paid/patient", &web, "");
    shop.put(&[order(51, "")]);
    shop.wait_delivered("patient", 1);
    shop.cluster.brokers[0].kill9();
    assert!(shop.node.refused("/v1/buses/shop/events", &order(52, "")).starts_with("CWY-03"));
    shop.wait_state("patient", "blocked", "");
    shop.cluster.brokers[0].start();
    shop.wait_state("patient", "running", "");
    shop.put(&[order(53, "")]);
    assert_eq!(ids(&web, 2), ["order-51", "order-53"]);
}

pub(crate) fn files(shop: &mut Shop) {
    let (web, file) = (accepting(), shop.folder.path().join("buses.yaml"));
    let example = block(BUSES, "rules:").replace("hooks.example.com:443", &web.address());
    std::fs::write(&file, example.replace("https://hooks.example.com", &web.url(""))).unwrap();
    let file = file.display();
    shop.shell(&format!("causeway apply --yes -f {file}; causeway diff -f {file}"));
    shop.shell(r#"causeway bus put billing --type invoice.sent --data '{"number":7}'"#);
    assert_eq!(web.wait(1)[0].text(), r#"{"number":7}"#);
    let exported = shop.shell(&format!("causeway export | tee {file}"));
    shop.shell(&format!(
        "causeway diff -f {file}; causeway rule delete billing/invoices; causeway apply --yes -f {file}"
    ));
    assert_eq!(shop.shell("causeway export"), exported);
    let plan = shop.shell(&format!("sed -i 's/id: accounting/id: other/' {file}; causeway apply --dry-run -f {file}"));
    assert!(plan.contains(r#"deletes target "accounting""#), "{plan}");
}

/// The node of a restored cluster has another number, and the secret is sealed with a later key.
pub(crate) fn restore(shop: &mut Shop) {
    let web = accepting();
    shop.new_rule();
    shop.hook("shop/paid/restored", &web, "");
    shop.shell(r#"echo "$PASSWORD" | causeway target update shop/paid/restored --stdin token"#);
    shop.put(&[order(61, "")]);
    shop.wait_delivered("restored", 1);
    let (folder, backup) = (shop.folder.path().join("restored"), shop.folder.path().join("backup"));
    shop.shell(&format!("causeway cluster rotate-key; causeway cluster backup {}", backup.display()));
    shop.node.kill9();
    let node = Node::kept(&folder, shop.node.token(), &NodeSettings::default());
    let (old, new, config) = (shop.node.data(), node.data(), node.config());
    let [old, new, config, backup] = [&old, &new, &config, &backup].map(|path| path.display());
    shop.shell(&format!(
        r#"mkdir -m 700 {new}; cp -p {old}/secret.key {new}
        id=$(causeway cluster restore {backup} --config {config} | grep -o 'id = [0-9]*')
        sed -i "/^.node.$/a $id" {config}"#
    ));
    shop.node = node;
    shop.node.start_again();
    shop.put(&[order(62, "")]);
    assert_eq!(ids(&web, 2), ["order-61", "order-62"]);
    assert_eq!(web.requests()[1].header("x-eventbridge-signature-token"), PASSWORD);
}
