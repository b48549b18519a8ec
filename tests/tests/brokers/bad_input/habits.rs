//! Topics, addresses, times and files as people type and save them: taken as they are meant, or refused by their cause.

use std::fs;
use std::io::ErrorKind;
use std::net::{TcpListener, TcpStream};
use std::process::Output;
use std::time::Duration;

use causeway_tests::brokers::{Access, Cluster, ClusterSettings, Version};
use causeway_tests::java::{self, Numbered};
use causeway_tests::members::succeeded;
use causeway_tests::ports::Ports;
use causeway_tests::proxy::FaultProxy;
use causeway_tests::scenario::node::Node;
use causeway_tests::scenario::wait_caught_up;
use causeway_tests::{machine, steps};
use serde_json::json;
use tempfile::TempDir;

use super::{assert_blocked, assert_copied, assert_unharmed, create, fill, node_with, topic};

/// Messages that the topic has before the last step.
const MESSAGES: u64 = 250;

/// Host whose first address does not answer.
const HOST: &str = "names.example";

/// A broker that is source and target, registered as `here`.
struct Scene {
    node: Node,
    cluster: Cluster,
    folder: TempDir,
}

impl Scene {
    /// Path of a file of the test.
    fn path(&self, name: &str) -> String {
        self.folder.path().join(name).display().to_string()
    }
}

/// Reason for which a command was refused.
fn refusal(output: &Output) -> String {
    let why = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(!output.status.success(), "it was accepted: {}", String::from_utf8_lossy(&output.stdout));
    why
}

#[test]
fn what_people_type_and_save_is_taken_as_it_is_meant() {
    let folder = tempfile::tempdir().unwrap();
    let cluster = Cluster::start(ClusterSettings::new(Version::V4_9_7));
    let hosts = format!("{HOST}=127.0.0.1,127.0.0.2");
    let node = node_with(folder.path(), machine::environment(folder.path(), machine::HOST, &hosts));
    node.register("here", &cluster.access());
    let mut scene = Scene { node, cluster, folder };
    steps::run(
        &mut scene,
        &[
            ("a topic that does not exist yet", wait_for_topic),
            ("lists of name servers", take_lists),
            ("a host with several addresses", try_all_addresses),
            ("files for apply", read_yaml),
            ("versions after restores", keep_versions_exact),
            ("files of Windows editors", read_windows_files),
        ],
    );
}

fn wait_for_topic(Scene { node, cluster, folder }: &mut Scene) {
    create(node, ("here", "late"), ("here", "copy"));
    let why = assert_blocked(node, "copy", &["CWY-0303"]);
    assert!(why.contains("late"), "the reason does not name the topic: {why}");
    fill(cluster, "late", MESSAGES);
    assert_copied(node, topic(cluster, "late"), topic(cluster, "copy"), folder.path());
}

fn take_lists(Scene { node, cluster, .. }: &mut Scene) {
    let add =
        |name: &str, typed: &str| node.command(&["instance", "add", name, "--region", "r", "--name-server", typed]);
    let real = cluster.name_servers().remove(0);
    // Nothing listens there.
    let ports = Ports::reserve();
    let silent = format!("127.0.0.1:{}", ports.at(0));
    let (one, both) = (json!([real]), json!([silent, real]));
    for (number, (typed, meant)) in [
        (format!("{silent};{real}"), &both),
        (format!("{silent},{real};"), &both),
        (format!(" http://{real}"), &one),
        (real.replace(':', "："), &one),
    ]
    .into_iter()
    .enumerate()
    {
        let name = format!("typed-{number}");
        succeeded(&add(&name, &typed));
        let shown = node.get(&format!("/v1/instances/{name}"));
        assert_eq!(&shown["rocketmq"]["name_servers"], meant, "{typed:?}");
        let tested = node.test_instance(&name, None);
        assert_eq!(tested["brokers"][0]["name"], "broker-a", "{typed:?}: {tested:#}");
    }
    let why = refusal(&add("typed", "ns-0.invalid;ns-1.invalid:9876"));
    assert!(why.contains("ns-0.invalid has no port; write ns-0.invalid:9876"), "{why}");
}

/// Listens where connecting takes for ever, as at a host that has died: as soon as enough connections wait to be
/// accepted, others get no answer.
fn deaf(address: &str) -> (TcpListener, Vec<TcpStream>) {
    let listener = TcpListener::bind(address).unwrap();
    let address = listener.local_addr().unwrap();
    let connect = || TcpStream::connect_timeout(&address, Duration::from_millis(200));
    let waiting = std::iter::from_fn(|| connect().ok()).collect();
    assert_eq!(connect().unwrap_err().kind(), ErrorKind::TimedOut);
    (listener, waiting)
}

fn try_all_addresses(Scene { node, cluster, .. }: &mut Scene) {
    let ports = Ports::reserve();
    let port = ports.at(0);
    let _dead = deaf(&format!("127.0.0.1:{port}"));
    let _alive = FaultProxy::start(&format!("127.0.0.2:{port}"), &cluster.name_servers()[0]);
    node.register("named", &Access { name_servers: vec![format!("{HOST}:{port}")], credentials: None, tls: None });
    let tested = node.test_instance("named", None);
    assert_eq!(tested["brokers"][0]["name"], "broker-a", "{tested:#}");
}

fn read_yaml(scene: &mut Scene) {
    let file = scene.path("streams.yaml");
    let apply = |text: &str| {
        fs::write(&file, text).unwrap();
        scene.node.command(&["apply", "--file", &file, "--yes"])
    };
    let wrong = "version: 1
links:
  - name: dr
    source: here
    target: there
    topics: {include: [*]}
streams:
  - name: letters
    source: {instance: here, topic: %DLQ%billing}
\ttarget: {instance: here, topic: letters}
";
    let why = refusal(&apply(wrong));
    for cause in ["line 6: a text that begins with *", "line 9: a text that begins with *", "line 10: it is indented"] {
        assert!(why.contains(cause) && why.contains("needs quotes"), "{cause}: {why}");
    }
    let right = "version: 1
streams:
  - name: timed
    source: {instance: here, topic: late, start: 2020-01-01T00:00:00Z}
    target: {instance: here, topic: timed}
";
    succeeded(&apply(right));
    wait_caught_up(&scene.node, "timed", topic(&scene.cluster, "late"), topic(&scene.cluster, "timed"));
}

/// Programs such as `jq` read numbers exactly only up to 2^53, and versions grow with each restore.
fn keep_versions_exact(scene: &mut Scene) {
    let config = scene.node.config();
    for round in 1..=3 {
        let backup = scene.path(&format!("backup-{round}"));
        let lost = scene.path(&format!("lost-{round}"));
        let node = &mut scene.node;
        succeeded(&node.command(&["cluster", "backup", &backup]));
        node.stop();
        fs::rename(node.data(), lost).unwrap();
        let restore = ["cluster", "restore", &backup, "--config", config.to_str().unwrap()];
        let printed = succeeded(&node.command(&restore));
        let id = printed.split_once("node.id = ").and_then(|(_, rest)| rest.split(' ').next()).unwrap();
        let text = fs::read_to_string(&config).unwrap();
        let lines = text.lines().filter(|line| !line.starts_with("id = "));
        let lines: Vec<&str> = lines.collect();
        fs::write(&config, lines.join("\n").replace("[node]", &format!("[node]\nid = {id}")) + "\n").unwrap();
        node.start_again();
    }
    scene.node.register("restored", &scene.cluster.access());
    let version = scene.node.get("/v1/instances/restored")["version"].as_u64().unwrap();
    assert!(version < 1 << 52, "three restores have used more than half of the numbers: {version}");
}

/// UTF-16 with a byte-order mark, and line ends of Windows.
fn saved_by_windows(text: &str) -> Vec<u8> {
    format!("\u{feff}{}", text.replace('\n', "\r\n")).encode_utf16().flat_map(u16::to_le_bytes).collect()
}

fn read_windows_files(scene: &mut Scene) {
    let (config, unclear, token) = (scene.node.config(), scene.path("unclear.toml"), scene.path("token"));
    let text = fs::read_to_string(&config).unwrap();
    let Scene { node, cluster, folder } = scene;
    fs::write(&token, saved_by_windows(&format!("{}\n", node.token()))).unwrap();
    succeeded(&node.command(&["stream", "list", "--token-file", &token]));

    // A name in GB18030.
    fs::write(&unclear, [text.as_bytes(), b"[log]\nlevel = \"\xb6\xcb\"\n"].concat()).unwrap();
    let why = refusal(&node.command(&["check-config", "--offline", "--config", &unclear]));
    let place = format!("unclear.toml line {}", text.lines().count() + 2);
    assert!(why.contains(&place) && why.contains("save the file as UTF-8"), "{place}: {why}");

    let address = node.address().to_owned();
    let quoted = |open: &str, close: &str| format!("{open}{address}{close}");
    let typed = text.replace("[http]", "[HTTP]").replace(&quoted("\"", "\""), &quoted("\u{a0}“", "”"));
    assert!(typed.contains("“127.0.0.1") && typed.contains("[HTTP]"), "{typed}");
    node.stop();
    fs::write(&config, saved_by_windows(&typed)).unwrap();
    node.start_again();
    java::produce_numbered(&cluster.access(), "late", &Numbered { first: MESSAGES, ..Numbered::new(50) });
    assert_copied(node, topic(cluster, "late"), topic(cluster, "copy"), folder.path());
    assert_unharmed(node);
}
