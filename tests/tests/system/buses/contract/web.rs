//! HTTP, API destinations and the robots of chat groups, against a server that answers as their vendors document.

use std::sync::{Arc, Mutex};

use causeway_tests::shop::Shop;
use causeway_tests::web::{Response, Web};
use serde_json::{Value, json};

use super::{BODIES, Case, Cell, NO_POOLER, Row, System};

pub(super) struct Mock<'s> {
    shop: &'s Shop,
    kind: &'static str,
    web: Web,
    trouble: Arc<Mutex<Option<Case>>>,
    taken: Arc<Mutex<Vec<String>>>,
}

impl<'s> Mock<'s> {
    pub(super) fn start(shop: &'s Shop, kind: &'static str) -> Self {
        let (trouble, taken) = (Arc::<Mutex<Option<Case>>>::default(), Arc::<Mutex<Vec<String>>>::default());
        let (now, ids) = (Arc::clone(&trouble), Arc::clone(&taken));
        let web = Web::start(move |request| {
            let (status, code) = match (*now.lock().unwrap(), kind) {
                (Some(Case::Quota), "dingtalk") => (200, 660_026),
                (Some(Case::Quota), "feishu") => (400, 9_499),
                (Some(Case::Quota), "wecom") => (200, -1),
                (Some(Case::Quota), _) => (429, 1),
                (Some(Case::Password), "dingtalk") => (200, 300_001),
                (Some(Case::Password), "feishu") => (200, 19_021),
                (Some(Case::Password), "wecom") => (200, 93_000),
                (Some(Case::Password), _) => (403, 1),
                (Some(Case::ReadOnly), _) => (404, 1),
                _ if request.body.len() > 64 << 10 => (413, 1),
                _ => (200, 0),
            };
            ids.lock().unwrap().extend(
                String::from_utf8_lossy(&request.body).split('#').nth(1).filter(|_| code == 0).map(str::to_owned),
            );
            Response::new(status, json!({ "errcode": code }))
        });
        Self { shop, kind, web, trouble, taken }
    }
}

fn odd_requests(row: &Row<'_>) {
    // Vector 26048, Redpanda Connect 2191: no event could be sent with these.
    for (wrong, why) in [
        (r#"--template 'headers={"Host":"${$.id}"}'"#, "cannot be set as a header"),
        ("--set query=a=1", "no JSON object"),
        ("--set method=GET --set mode=binary --unset body", "this method does not have"),
    ] {
        let output = row.shop.refused(&format!("causeway target update http/all/http-all {wrong}"));
        assert!(output.contains(why), "{wrong}: {output}");
    }
    // This server never ends its response.
    let web = Web::start(|_| Response::new(200, "").header("transfer-encoding", "chunked"));
    assert_eq!(
        row.deliver("empty", &json!({ "url": web.url("/"), "body": { "path": "$.data" } }), &[r#""data":"""#]),
        0
    );
    let [only] = &web.requests()[..] else { panic!("it is sent once") };
    assert_eq!(only.header("content-length"), "0");
}

impl System for Mock<'_> {
    fn address(&self) -> Option<String> {
        Some(self.web.address())
    }

    fn parameters(&self, address: &str) -> Value {
        let (url, body) = (format!("http://{address}/"), json!({ "template": "#${$.id}# ${$.data}" }));
        match self.kind {
            "http" => json!({ "url": url, "body": body, "final_statuses": "413" }),
            "destination" => {
                self.shop.shell(&format!("causeway destination create mock --url {url}"));
                json!({ "destination": "mock", "body": body, "final_statuses": "413" })
            }
            _ => json!({ "url": url, "text": body }),
        }
    }

    fn ids(&mut self) -> Vec<String> {
        self.taken.lock().unwrap().clone()
    }

    fn set(&mut self, row: &mut Row<'_>, case: Case, is_on: bool) -> Cell {
        match case {
            Case::Values if row.parameters["text"].is_null() => {
                if self.kind == "http" {
                    odd_requests(row);
                }
                return row.expect_bodies(&json!({ "body": { "path": "$.data" } }), || {
                    self.web.requests().into_iter().skip(1).map(|request| request.body).collect()
                });
            }
            Case::Values => {
                assert_eq!(
                    row.deliver(
                        "bodies",
                        &json!({ "text": { "path": "$.data" } }),
                        &BODIES.map(|(members, _)| members)
                    ),
                    1,
                    "bytes are no text"
                );
                for (request, (_, bytes)) in self.web.wait(BODIES.len())[1..].iter().zip(BODIES) {
                    let pointer = if self.kind == "feishu" { "/content/text" } else { "/text/content" };
                    assert_eq!(request.json().pointer(pointer).and_then(Value::as_str).map(str::as_bytes), Some(bytes));
                }
                return Cell::Checked;
            }
            Case::Restart if is_on => self.web.stop(),
            Case::Restart => self.web.start_again(),
            Case::ReadOnly | Case::Quota | Case::Password | Case::TooLarge => {
                *self.trouble.lock().unwrap() = is_on.then_some(case)
            }
            Case::Silence | Case::Slowness => unreachable!("the network does that"),
            Case::Pooler => return NO_POOLER,
        }
        Cell::Set
    }
}
