//! The commands of the guide for HTTP and its kin, against servers that behave as their vendors document.

use std::sync::atomic::{AtomicU32, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use causeway_tests::brokers::tls::TlsFiles;
use causeway_tests::checker::hex_digest;
use causeway_tests::servers::{PASSWORD, USER};
use causeway_tests::shop::{ODD, ROBOT_TOKEN, Shop, TARGETS, accepting, ids, order};
use causeway_tests::web::{Request, Response, Web};
use hmac::{Hmac, KeyInit as _, Mac as _};
use serde_json::{Value, json};
use sha2::Sha256;

fn hmac(key: &[u8], text: &str) -> Vec<u8> {
    Hmac::<Sha256>::new_from_slice(key).unwrap().chain_update(text).finalize().into_bytes().to_vec()
}

fn basic() -> String {
    format!("Basic {}", STANDARD.encode(format!("{USER}:{PASSWORD}")))
}

pub(crate) fn http(shop: &mut Shop) {
    let (files, elsewhere) = (TlsFiles::create(&shop.folder.path().join("tls")), accepting());
    let (calls, other) = (AtomicUsize::new(0), elsewhere.url("/"));
    let web = Web::with_tls(Some(&files), move |request| match calls.fetch_add(1, Ordering::SeqCst) {
        0 => Response::new(307, "").header("location", &other),
        1 => Response::new(429, request.header("authorization")).header("retry-after", "4"),
        _ => Response::new(204, ""),
    });
    shop.new_rule();
    shop.shell(&format!("causeway target allow {}", elsewhere.address()));
    let places = [("hooks.example.com:443", &*web.address()), ("hooks.example.com", &web.address())];
    shop.follow(TARGETS, "shop/paid/hook --type http", &places);
    shop.put(&[order(1, ODD)]);
    shop.wait_state("hook", "blocked", "certificate");
    shop.shell(&format!(
        r#"echo "$PASSWORD" | causeway target update shop/paid/hook --set "ca_certificate=$(cat {})" --set username={USER} \
        --stdin password --template 'headers={{"x-order":"${{$.data.body.order}}"}}' --template 'query={{"city":"${{$.data.body.city}}"}}'"#,
        files.authority.display()
    ));
    let [_, throttled, last] = &web.wait(3)[..] else { panic!("there are three requests") };
    assert!(last.at - throttled.at >= Duration::from_secs(4), "Retry-After is ignored");
    assert_eq!(last.json(), json!({ "order": 1, "city": ODD }));
    assert_eq!(
        (last.query("city"), last.header("x-order"), last.header("authorization")),
        (ODD.to_owned(), "1", &*basic())
    );
    assert_eq!(last.header("content-type"), "application/json; charset=utf-8");
    assert!(elsewhere.requests().is_empty(), "a redirect is followed");

    let (path, wanted) = ("/v1/buses/shop/events?id=order-1", "[429]Too Many Requests: Basic ******");
    shop.node.wait_for(path, wanted, Duration::from_secs(60), |trace| trace.to_string().contains(wanted));

    // Whoever changes the address has to know the password.
    let moved = shop.refused(&format!("causeway target update shop/paid/hook --set url={}", elsewhere.url("/")));
    assert!(moved.contains("give the secret"), "{moved}");
    assert!(shop.refused("causeway target update shop/paid/hook --set password=typed").contains("--stdin password"));
}

pub(crate) fn destination(shop: &mut Shop) {
    let tokens = AtomicUsize::new(0);
    let login = Web::start(move |request| {
        let form: Vec<String> = request.text().split('&').map(str::to_owned).collect();
        let wanted = [
            "grant_type=client_credentials".to_owned(),
            format!("client_id={USER}"),
            format!("client_secret={PASSWORD}"),
        ];
        if !wanted.iter().all(|pair| form.contains(pair)) {
            return Response::new(401, r#"{"error":"invalid_client"}"#);
        }
        let token = format!("token-{}", tokens.fetch_add(1, Ordering::SeqCst));
        Response::new(200, json!({ "access_token": token, "token_type": "Bearer", "expires_in": 3_600 }))
    });
    // The first token is revoked before the third order.
    let crm = Web::start(|request| {
        let valid = if request.query("order") == "3" { "Bearer token-1" } else { "Bearer token-0" };
        Response::new(if request.header("authorization") == valid { 200 } else { 401 }, "")
    });
    shop.new_rule();
    let places = [
        ("login.example.com:443", &*login.address()),
        ("crm.example.com:443", &crm.address()),
        ("https://login.example.com", &login.url("")),
        ("https://crm.example.com", &crm.url("")),
    ];
    shop.follow(TARGETS, "--type destination", &places);
    shop.put(&[1, 2, 3].map(|number| order(number, "Hohhot")));
    assert_eq!(shop.wait_delivered("crm", 3)["retries"], 0);
    assert_eq!(ids(&crm, 4), ["order-1", "order-2", "order-3", "order-3"]);
    assert_eq!((login.requests().len(), crm.requests()[0].method.as_str()), (2, "PUT"));
    assert!(shop.refused("causeway connection delete crm").contains("CWY-0129"));
}

/// A robot that checks token and signature, refuses the order 13, and closes when it gets more than `limit` messages a
/// minute or the order 99. `codes` are those for a wrong signature, a refused message, and too many.
fn robot(limit: u32, member: &'static str, codes: [i64; 3], is_signed: fn(&Request) -> bool) -> Web {
    let (began, calls) = (Instant::now(), AtomicU32::new(0));
    Web::start(move |request| {
        let is_fast = request.at - began < Duration::from_secs(60) / limit * calls.fetch_add(1, Ordering::SeqCst);
        let code = match request.text() {
            _ if !request.path.contains(ROBOT_TOKEN) || !is_signed(request) => codes[0],
            text if text.contains("Order 13") => codes[1],
            text if is_fast || text.contains("Order 99") => codes[2],
            _ => 0,
        };
        Response::new(200, json!({ member: code, "errmsg": format!("code {code} for {}", request.path) }))
    })
}

pub(crate) fn robots(shop: &mut Shop) {
    let dingtalk = robot(20, "errcode", [310_000, 400_105, 410_100], |request| {
        let signed = hmac(PASSWORD.as_bytes(), &format!("{}\n{PASSWORD}", request.query("timestamp")));
        request.query("timestamp").len() == 13 && request.query("sign") == STANDARD.encode(signed)
    });
    let feishu = robot(100, "code", [19_021, 19_024, 11_232], |request| {
        let (body, seconds) = (request.json(), request.json()["timestamp"].as_str().unwrap_or_default().to_owned());
        seconds.len() == 10 && body["sign"] == STANDARD.encode(hmac(format!("{seconds}\n{PASSWORD}").as_bytes(), ""))
    });
    let wecom = robot(20, "errcode", [93_000, 40_008, 45_009], |_| true);
    let all = [
        ("dingtalk", "oapi.dingtalk.com:443", &dingtalk, "/text/content", "[410100]"),
        ("feishu", "open.feishu.cn:443", &feishu, "/content/text", "[11232]"),
        ("wecom", "qyapi.weixin.qq.com:443", &wecom, "/text/content", "[45009]"),
    ];
    shop.new_rule();
    for (name, host, web, ..) in all {
        shop.robot = web.url(&format!("/send?key={ROBOT_TOKEN}"));
        shop.follow(TARGETS, &format!("--type {name}"), &[(host, &web.address())]);
        shop.shell(&format!("causeway target update shop/paid/{name} --dead-letters qingdao/unsent"));
    }
    shop.put(&[order(ODD, ""), order(13, ""), order(99, "")]);
    for (name, _, web, text, too_many) in all {
        let counts = &shop.wait_state(name, "blocked", too_many)["counts"];
        assert_eq!((&counts["delivered"], &counts["dead_letters"]), (&json!(1), &json!(1)), "{name}");
        assert_eq!(web.requests()[0].json().pointer(text), Some(&json!(format!("Order {ODD} is paid"))));
    }
    assert_eq!(feishu.requests().len(), 3, "it has not paused");
}

pub(crate) fn elasticsearch(shop: &mut Shop) {
    let calls = AtomicUsize::new(0);
    let web = Web::start(move |request| {
        if request.header("authorization") != basic()
            || !request.path.starts_with("/_bulk")
            || !request.text().ends_with('\n')
        {
            return Response::new(400, "");
        }
        let item = |document: &str| match serde_json::from_str::<Value>(document).unwrap()["order"].as_u64() {
            None => json!({ "index": { "status": 400, "error": { "type": "mapper_parsing_exception" } } }),
            Some(3) if calls.fetch_add(1, Ordering::SeqCst) == 0 => {
                json!({ "index": { "status": 429, "error": { "type": "es_rejected_execution_exception" } } })
            }
            Some(_) => json!({ "index": { "status": 201 } }),
        };
        Response::new(200, json!({ "items": request.text().lines().skip(1).step_by(2).map(item).collect::<Value>() }))
    });
    shop.new_rule();
    let places = [("https://search.example.com:9200", &*web.url("")), ("search.example.com:9200", &web.address())];
    shop.follow(TARGETS, "--type elasticsearch", &places);
    shop.shell("causeway target update shop/paid/search --dead-letters qingdao/unsent");
    shop.put(&[order(1, "two\nlines"), order("x", ""), order(3, "")]);
    let counts = shop.wait_delivered("search", 2);
    assert_eq!((&counts["dead_letters"], &counts["retries"]), (&json!(1), &json!(1)));
    let last = web.requests().pop().unwrap();
    let lines: Vec<Value> = last.text().lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    assert_eq!(
        lines,
        [json!({ "index": { "_index": "paid", "_id": "test#order-3" } }), json!({ "order": 3, "city": "" })]
    );
}

/// Signature Version 4 in the query, as Amazon documents it for S3.
fn is_signed_for_s3(request: &Request) -> bool {
    let (path, query) = request.path.split_once('?').unwrap();
    let mut pairs: Vec<&str> = query.split('&').filter(|pair| !pair.starts_with("X-Amz-Signature=")).collect();
    pairs.sort_unstable();
    let canonical = format!(
        "PUT\n{path}\n{}\ncontent-md5:{}\nhost:{}\n\ncontent-md5;host\nUNSIGNED-PAYLOAD",
        pairs.join("&"),
        request.header("content-md5"),
        request.header("host")
    );
    let credential = request.query("X-Amz-Credential");
    let (user, scope) = credential.split_once('/').unwrap();
    let key = scope.split('/').fold(format!("AWS4{PASSWORD}").into_bytes(), |key, part| hmac(&key, part));
    let text =
        format!("AWS4-HMAC-SHA256\n{}\n{scope}\n{}", request.query("X-Amz-Date"), hex_digest(canonical.as_bytes()));
    let signature: String = hmac(&key, &text).iter().map(|byte| format!("{byte:02x}")).collect();
    user == USER && request.query("X-Amz-Signature") == signature
}

pub(crate) fn s3(shop: &mut Shop) {
    let calls = AtomicUsize::new(0);
    let web = Web::start(move |request| match calls.fetch_add(1, Ordering::SeqCst) {
        _ if !is_signed_for_s3(request) => Response::new(403, "<Error><Code>SignatureDoesNotMatch</Code></Error>"),
        1 => Response::new(400, "<Error><Code>AuthorizationQueryParametersError</Code></Error>"),
        0 => Response::new(503, "<Error><Code>SlowDown</Code></Error>"),
        _ => Response::new(200, ""),
    });
    shop.new_rule();
    shop.follow(
        TARGETS,
        "--type s3",
        &[("s3.example.com:443", &web.address()), ("https://s3.example.com", &web.url(""))],
    );
    shop.shell("echo for-an-hour | causeway target update shop/paid/s3 --stdin session_token");
    shop.put(&[order(1, "呼 a?b"), order(2, "../../other")]);
    assert_eq!(shop.wait_state("s3", "faulted", "..")["counts"]["retries"], 1);
    let [_, _, stored] = &web.requests()[..] else { panic!("there are three requests") };
    assert_eq!(stored.query("X-Amz-Security-Token"), "for-an-hour");
    assert!(stored.path.starts_with("/orders/paid/%E5%91%BC%20a%3Fb/test-order-1.json?"), "{}", stored.path);
    assert_eq!(stored.json()["id"], "order-1");
}
