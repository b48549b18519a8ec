//! A broker, a node, and the commands of the guides.

use std::process::Output;
use std::time::Duration;

use serde_json::{Value, json};
use tempfile::TempDir;

use crate::brokers::{Cluster, ClusterSettings, Version};
use crate::events::{wait_count, wait_status};
use crate::members::succeeded;
use crate::scenario::node::{Node, NodeSettings};
use crate::servers::PASSWORD;
use crate::web::{Response, Web};

pub const FIRST_BUS: &str = include_str!("../../docs/guides/first-bus.md");
pub const EVENT_STREAMS: &str = include_str!("../../docs/guides/event-streams.md");
pub const TARGETS: &str = include_str!("../../docs/guides/targets.md");
/// Text that breaks whatever pastes it into SQL, JSON or an address.
pub const ODD: &str = r#"呼和浩特'); DROP TABLE paid; -- "\ &a=1"#;
/// Part of the address of each robot.
pub const ROBOT_TOKEN: &str = "token-of-a-robot";

/// The instance `qingdao` with the topic `orders`.
pub struct Shop {
    pub node: Node,
    pub cluster: Cluster,
    pub folder: TempDir,
    /// Address of the robot in the next commands.
    pub robot: String,
}

/// The first code block of a page with this text.
pub fn block<'p>(page: &'p str, text: &str) -> &'p str {
    let found = page.split("```").skip(1).step_by(2).find(|block| block.contains(text));
    found.unwrap_or_else(|| panic!("the guide has no {text}")).split_once('\n').unwrap().1
}

/// An event as the guides expect it, with the id `order-NUMBER`.
pub fn order(number: impl Into<Value>, city: &str) -> Value {
    let number = number.into();
    let id = format!("order-{}", number.to_string().replace('"', ""));
    let data = json!({ "systemProperties": { "TAGS": "paid" }, "body": { "order": number, "city": city } });
    json!({ "id": id, "source": "test", "type": "test", "data": data })
}

pub fn accepting() -> Web {
    Web::start(|_| Response::new(200, ""))
}

/// Ids of the events that a webhook has received, once it has so many.
pub fn ids(web: &Web, count: usize) -> Vec<String> {
    web.wait(count).iter().map(|request| request.header("x-causeway-event-id").to_owned()).collect()
}

/// The trace of an event, once a pointer into it has this value.
pub fn trace(shop: &Shop, id: &str, pointer: &str, value: &str) -> Value {
    let wanted = |found: &Value| found["items"][0].pointer(pointer).is_some_and(|found| found == value);
    shop.node.wait_for(&format!("/v1/buses/shop/events?id={id}"), value, Duration::from_secs(60), wanted)["items"][0]
        .clone()
}

impl Shop {
    pub fn start() -> Self {
        Self::on(ClusterSettings::new(Version::V5_5_0))
    }

    pub fn on(settings: ClusterSettings) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let cluster = Cluster::start(settings);
        cluster.admin().create_topic("orders", 2);
        let node = Node::start(&folder.path().join("node"), &NodeSettings::default());
        node.register("qingdao", &cluster.access());
        Self { node, cluster, folder, robot: String::new() }
    }

    pub fn try_shell(&self, script: &str) -> Output {
        self.node.shell(script, &[("PASSWORD", PASSWORD), ("ROBOT_URL", &self.robot)])
    }

    /// Runs commands as a user types them. They have to succeed.
    pub fn shell(&self, script: &str) -> String {
        succeeded(&self.try_shell(script))
    }

    /// Runs a command that has to fail, and returns its message.
    pub fn refused(&self, script: &str) -> String {
        let output = self.try_shell(script);
        assert!(!output.status.success(), "{script} succeeded");
        String::from_utf8_lossy(&output.stderr).into_owned()
    }

    /// Runs the block of a guide that has this text, with servers of the test in place of the guide's.
    pub fn follow(&self, page: &str, text: &str, places: &[(&str, &str)]) -> String {
        let script = places.iter().fold(block(page, text).to_owned(), |script, (from, to)| script.replace(from, to));
        assert!(!script.contains(".com") && !script.contains(".cn"), "this would leave the machine: {script}");
        self.shell(&script)
    }

    /// Creates the rule `shop/paid` anew, without the targets of earlier steps.
    pub fn new_rule(&self) {
        self.try_shell("causeway rule delete shop/paid");
        self.try_shell("causeway bus create shop --instance qingdao");
        self.shell(block(FIRST_BUS, "rule create").lines().nth(1).unwrap());
    }

    /// Adds an HTTP target to a rule.
    pub fn hook(&self, name: &str, web: &Web, options: &str) {
        let (address, url) = (web.address(), web.url("/"));
        self.shell(&format!(
            "causeway target allow {address}; causeway target create {name} --type http --set url={url} {options}"
        ));
    }

    pub fn put(&self, events: &[Value]) {
        assert_eq!(self.node.post("/v1/buses/shop/events", &json!(events))["stored"], events.len());
    }

    pub fn wait_delivered(&self, target: &str, events: usize) -> Value {
        wait_count(&self.node, target, "delivered", events)["counts"].clone()
    }

    /// Waits until a target has this state for a reason with this text.
    pub fn wait_state(&self, target: &str, state: &str, why: &str) -> Value {
        let wanted =
            |status: &Value| status["state"] == state && status["why"].as_str().unwrap_or_default().contains(why);
        wait_status(&self.node, target, &format!("{state}: {why}"), wanted)
    }

    pub fn shows_no_secret(&mut self) {
        let shown = self.shell("causeway export; causeway audit export; causeway connection list -o json");
        assert!(shown.contains("******") && shown.contains("shop/paid"), "{shown}");
        let log = std::fs::read_to_string(self.node.log()).unwrap();
        for secret in [PASSWORD, ROBOT_TOKEN] {
            assert!(!shown.contains(secret) && !log.contains(secret), "{secret} is shown");
            let search = format!("grep -rlF {secret} {}", self.node.data().display());
            assert_eq!(self.try_shell(&search).status.code(), Some(1), "{secret} is stored in clear");
        }
    }
}
