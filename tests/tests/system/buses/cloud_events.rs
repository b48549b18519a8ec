//! Events arrive as they were sent.

use causeway_tests::ports::Ports;
use causeway_tests::python;
use causeway_tests::shop::{Shop, accepting};
use causeway_tests::web::Web;
use serde_json::json;

/// A new bus whose events go to a web server.
fn hooked(shop: &Shop, bus: &str, pattern: &str, options: &str) -> Web {
    let web = accepting();
    shop.shell(&format!(
        "causeway bus create {bus} --instance qingdao --queues 1; causeway rule create {bus}/all --pattern '{pattern}'"
    ));
    shop.hook(&format!("{bus}/all/{bus}"), &web, options);
    web
}

pub(crate) fn sdk(shop: &mut Shop) {
    let ports = Ports::reserve();
    let port = ports.at(0).to_string();
    shop.shell(&format!("causeway target allow 127.0.0.1:{port}; causeway bus create sdk --instance qingdao; causeway rule create sdk/all"));
    for mode in ["binary", "structured"] {
        shop.shell(&format!(
            "causeway target create sdk/all/{mode} --type http --set url=http://127.0.0.1:{port} --set mode={mode}"
        ));
    }
    python::run_with(
        include_str!("../../../python/cloud_events.txt"),
        "cloud_events.py",
        &[shop.node.address(), shop.node.token(), &port],
    );
    // The next server gets the same port.
    shop.shell("causeway rule delete sdk/all");
}

pub(crate) fn odd_events(shop: &mut Shop) {
    let (whole, data) = (hooked(shop, "odd", "{}", ""), hooked(shop, "data", "{}", "--path 'body=$.data'"));
    let picky = hooked(shop, "picky", r#"{"data":{"a":[2]}}"#, "");
    let curl =
        format!("curl -fsS -H 'authorization: Bearer {}' http://{}/v1/buses", shop.node.token(), shop.node.address());
    let put = |bus, members| {
        shop.shell(&format!(r#"{curl}/{bus}/events --json '{{"id":"1","source":"s","type":"t",{members}}}'"#))
    };
    assert!(put("odd", r#""data":null,"time":"yesterday""#).contains("receivers may refuse time"));
    assert!(whole.wait(1)[0].text().contains(r#""data":null,"time":"yesterday""#));
    assert!(shop.shell("causeway bus trace odd 1").contains("receivers may refuse time"));

    let binary =
        r#"-H ce-specversion:1.0 -H ce-source:s -H ce-type:t -H 'ce-id: "a \"b\"%25"' -H content-type:text/xml"#;
    shop.shell(&format!("echo '<a/>' | gzip | {curl}/data/events {binary} -H content-encoding:gzip --data-binary @-"));
    let request = &data.wait(1)[0];
    assert_eq!(
        [request.text(), request.header("content-type"), request.header("x-causeway-event-id")],
        ["<a/>\n", "text/xml", "a%20%22b%22%25"]
    );

    // The example of the console's forms, for a stream.
    let transform = json!({ "body": { "form": "TEMPLATE", "template": "Order ${$.data.body.order}" } });
    let tried = shop.node.post(
        "/v1/rules:test",
        &json!({ "transform": transform, "message": { "body": r#"{"order":7}"#, "body_format": "json" } }),
    );
    assert!(tried["outgoing"].to_string().contains("Order 7"), "{tried}");

    // Half of an emoji.
    put("picky", r#""data":{"a":1,"n":"\ud83d"}"#);
    put("picky", r#""data":{"a":2,"n":"\ud83d"}"#);
    assert!(picky.wait(1)[0].text().contains(r#"{"a":2,"n":"\ud83d"}"#));
}

pub(crate) fn webhooks(shop: &mut Shop) {
    let web = hooked(shop, "forms", "{}", "--path 'body=$.data'");
    let source = shop.node.post("/v1/sources", &json!({ "name": "forms", "bus": "forms", "webhook": {} }));
    shop.shell(&format!(
        "curl -fsS 'http://{}{}&a=1&a=2&b=3' -d 'text=a+%26&to=1&to=2'",
        shop.node.address(),
        source["webhook_path"].as_str().unwrap()
    ));
    let data = web.wait(1)[0].json();
    assert_eq!(data["queryString"], json!({ "a": ["1", "2"], "b": "3" }));
    assert_eq!(data["form"], json!({ "text": "a &", "to": ["1", "2"] }));
    assert_eq!(data["body"], "text=a+%26&to=1&to=2");
}
