//! The ways onto a bus.

use causeway_tests::events::wait_count;
use causeway_tests::java::{self, Outgoing};
use causeway_tests::shop::{Shop, accepting, ids};
use causeway_tests::web::{Request, Web};
use serde_json::{Value, json};

/// A new bus whose only rule sends everything to a webhook, as the target with the name of the bus.
pub(super) fn watched(shop: &Shop, bus: &str, options: &str) -> Web {
    let web = accepting();
    shop.shell(&format!("causeway bus create {bus} --instance qingdao; causeway rule create {bus}/all"));
    shop.hook(&format!("{bus}/all/{bus}"), &web, options);
    web
}

/// Status and body of the answer to a POST.
pub(super) fn post(shop: &Shop, path: &str, headers: &[(&str, &str)], body: &[u8]) -> (u16, String) {
    let request =
        ureq::post(format!("http://{}{path}", shop.node.address())).config().http_status_as_error(false).build();
    let request = headers.iter().fold(request, |request, (name, value)| request.header(*name, *value));
    let mut answer = request.send(body).unwrap();
    (answer.status().as_u16(), answer.body_mut().read_to_string().unwrap())
}

pub(crate) fn cloud_events(shop: &mut Shop) {
    let (web, token) = (watched(shop, "doors", ""), format!("Bearer {}", shop.node.token()));
    let put = |kind: &str, more: &[(&str, &str)], body: &[u8]| {
        let headers = [&[("authorization", token.as_str()), ("content-type", kind)], more].concat();
        post(shop, "/v1/buses/doors/events", &headers, body)
    };
    let (status, faults) =
        put("application/cloudevents-batch+json", &[], br#"[{"id":"a","source":"s","type":"t"},{"id":"b"},7]"#);
    assert!(status == 400 && faults.contains("events[1]") && faults.contains("events[2]"), "{status} {faults}");

    let exact = r#"{"z":12345678901234567890.10,"a":1}"#;
    let structured = format!(r#"{{"specversion":"1.0","id":"structured","source":"s","type":"t","data":{exact}}}"#);
    assert_eq!(put("application/cloudevents+json", &[], structured.as_bytes()).0, 200);
    let binary =
        |id| [("ce-specversion", "1.0"), ("ce-id", id), ("ce-source", "s"), ("ce-type", "t"), ("ce-city", "%E5%91%BC")];
    assert_eq!(put("application/json", &binary("json"), exact.as_bytes()).0, 200);
    assert_eq!(put("image/png", &binary("bytes"), &[0xff, 0]).0, 200);
    assert_eq!(ids(&web, 3), ["structured", "json", "bytes"], "a request with a fault stores nothing");
    let received = web.requests();
    assert!(received[..2].iter().all(|request| request.text().contains(exact)), "{received:?}");
    let last = received[2].json();
    assert_eq!(json!([last["data_base64"], last["city"], last["aliyuneventbusname"]]), json!(["/wA=", "呼", "doors"]));
    assert_eq!(post(shop, "/v1/buses/doors/events", &[], structured.as_bytes()).0, 401);
}

pub(crate) fn rocketmq(shop: &mut Shop) {
    let message = |tag: &str, compression, body: &[u8]| Outgoing {
        tag: tag.to_owned(),
        compression,
        body: body.to_vec(),
        properties: vec![("region".to_owned(), "north".to_owned())],
        ..Outgoing::default()
    };
    let web = watched(
        shop,
        "messages",
        r#"--path 'body=$.data.body' --template 'query={"region":"${$.data.userProperties.region}"}'"#,
    );
    java::send(&shop.cluster.access(), "orders", &[message("paid", None, b"before the source")]);
    shop.shell("causeway source create orders --bus messages --rocketmq qingdao/orders --tag 'paid || shipped'");
    let bodies: [&[u8]; 3] = [br#"{"b":1.0,"a":2}"#, "文本".as_bytes(), &[0xff, 0, 1]];
    let sent = [
        message("paid", Some("ZSTD"), bodies[0]),
        message("lost", None, b"another tag"),
        message("shipped", None, bodies[1]),
        message("paid", Some("LZ4"), bodies[2]),
    ];
    java::send(&shop.cluster.access(), "orders", &sent);
    wait_count(&shop.node, "orders", "filtered", 1);
    let received = web.wait(3);
    assert_eq!(received.iter().map(|request| &request.body[..]).collect::<Vec<_>>(), bodies);
    assert_eq!(received[0].query("region"), "north");
}

pub(crate) fn webhook_and_schedule(shop: &mut Shop) {
    let web = watched(shop, "calls", "");
    let created = shop.shell("causeway source create github --bus calls --webhook --method POST -o json");
    let path = serde_json::from_str::<Value>(&created).unwrap()["webhook_path"].as_str().unwrap().to_owned();
    assert_eq!(post(shop, &format!("{path}0"), &[], b"wrong token").0, 403);
    assert_eq!(post(shop, &format!("{path}&a=1"), &[("cookie", "private"), ("x-kind", "push")], br#"{"n":1}"#).0, 200);
    let request = web.wait(1).remove(0);
    let (event, token) = (request.json(), path.split_once('=').unwrap().1);
    let data = &event["data"];
    assert_eq!(
        json!([event["source"], data["body"], data["queryString"]]),
        json!(["github", { "n": 1 }, { "a": "1" }])
    );
    assert!(
        data["headers"]["x-kind"] == "push" && !request.text().contains("private") && !request.text().contains(token)
    );
    shop.shell("causeway source update github --sender 203.0.113.0/24");
    assert_eq!(post(shop, &path, &[], b"wrong sender").0, 403);

    shop.shell(r#"causeway source create clock --bus calls --schedule '* * * * * *' --data '{"job":"sweep"}'"#);
    let ticks: Vec<Value> = web.wait(4)[1..].iter().map(Request::json).collect();
    shop.shell("causeway source delete clock");
    let time = |tick: &Value| tick["id"].as_str().unwrap().strip_prefix("clock-").unwrap().parse::<i64>().unwrap();
    assert!(ticks.windows(2).all(|pair| time(&pair[1]) - time(&pair[0]) == 1_000), "{ticks:?}");
    assert_eq!(ticks[0]["data"]["UserData"]["job"], "sweep");
}
