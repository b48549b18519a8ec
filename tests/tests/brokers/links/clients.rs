//! Applications need more than their own topics after a move: dead letters, replies, TLS, and the lookup of offsets.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;
use std::thread::sleep;
use std::time::{Duration, Instant};

use causeway_tests::brokers::tls::TlsFiles;
use causeway_tests::brokers::{Access, Acl, Cluster, ClusterSettings, Credentials, Version};
use causeway_tests::fixture::{Fixture, ORDERS, SOURCE};
use causeway_tests::java;
use causeway_tests::members::succeeded;
use causeway_tests::ports::Ports;
use causeway_tests::process::Process;
use causeway_tests::scenario::node::Node;
use causeway_tests::soak::follow::regions::name_server;

use super::{LINK, link, wait};

/// A new group gets its queues at a rebalance, and those are 20 s apart.
const TIMEOUT: Duration = Duration::from_secs(150);

/// The program `Services.java`.
struct Services {
    process: Process,
    journal: PathBuf,
}

impl Services {
    /// Numbers in the lines of the journal with this word.
    fn numbers(&self, word: &str) -> BTreeSet<u32> {
        let journal = fs::read_to_string(&self.journal).unwrap_or_default();
        let lines = journal.split_inclusive('\n').filter_map(|line| line.strip_suffix('\n')?.split_once(' '));
        lines.filter(|(said, _)| *said == word).map(|(_, number)| number.parse().unwrap()).collect()
    }

    fn last(&self, word: &str) -> Option<u32> {
        self.numbers(word).last().copied()
    }

    fn wait(&self, what: &str, is_done: impl Fn(&Self) -> bool) {
        let began = Instant::now();
        while !is_done(self) {
            assert!(began.elapsed() < TIMEOUT, "waited in vain for {what}:\n{}", self.process.log_tail(30));
            sleep(Duration::from_millis(300));
        }
    }
}

fn at(address: &str) -> Access {
    Access { name_servers: vec![address.to_owned()], credentials: None, tls: None }
}

#[test]
fn dead_letters_and_replies_arrive_after_a_switchover() {
    let (folder, ports) = (tempfile::tempdir().unwrap(), Ports::reserve());
    let list = [format!("127.0.0.1:{}", ports.at(0))];
    let node = Node::start(&folder.path().join("node"), &name_server(&list[0], &list));
    let [_source, target] = ["source", "target"].map(|name| {
        let cluster =
            Cluster::start(ClusterSettings { name: name.to_owned(), ..ClusterSettings::new(Version::V5_5_0) });
        ["orders", "requests"].into_iter().for_each(|topic| cluster.admin().create_topic(topic, 2));
        node.register(name, &cluster.access());
        cluster
    });
    succeeded(&node.command(&["link", "create", "dr", "--from", "source", "--to", "target"]));
    wait(&node, LINK, "both streams", |link| link["figures"]["stream_states"]["running"] == 2);
    let (mut command, journal) = (java::program("Services", &at(&list[0])), folder.path().join("journal"));
    command.arg("--journal").arg(&journal);
    let services = Services { process: Process::start("Services", command, &folder.path().join("log")), journal };
    services.wait("their start", |services| services.last("dead").and(services.last("answered")).is_some());
    let first = services.last("ordered").unwrap();

    succeeded(&node.command(&["link", "switchover", "dr", "--to", "target", "--route-seconds", "0", "--force"]));
    services.wait("dead letters at the new primary", |_| target.admin().messages("%DLQ%billing", 1) > 0);
    let moved = services.last("ordered");
    services.wait("replies", |services| services.last("answered") > moved);
    fs::write(services.journal.with_extension("stop"), "").unwrap();
    services.wait("the last order", |services| services.last("stopped").is_some());
    let ordered = services.numbers("ordered").split_off(&first);
    services.wait("every dead letter", |services| services.numbers("dead").is_superset(&ordered));
    services
        .wait("replies to copies", |services| services.numbers("replayed").is_superset(&services.numbers("answered")));
}

#[test]
fn clients_with_tls_get_routes_and_plain_ones_too() {
    let (folder, ports) = (tempfile::tempdir().unwrap(), Ports::reserve());
    let cluster = Cluster::start(ClusterSettings::new(Version::V4_9_7));
    cluster.admin().create_topic("orders", 1);
    let files = TlsFiles::create(&folder.path().join("tls"));
    fs::set_permissions(&files.server_key, fs::Permissions::from_mode(0o600)).unwrap();
    let [usual, certified] = [0, 1].map(|place| format!("127.0.0.1:{}", ports.at(place)));
    let with_files = name_server(&certified, std::slice::from_ref(&certified))
        .text("name_server.certificate_file", files.server_certificate.to_str().unwrap())
        .text("name_server.key_file", files.server_key.to_str().unwrap());
    let settings = [("usual", name_server(&usual, std::slice::from_ref(&usual))), ("certified", with_files)];
    let _nodes = settings.map(|(name, settings)| {
        let node = Node::start(&folder.path().join(name), &settings);
        node.register("source", &cluster.access());
        node
    });
    let gets_route = |access: &Access, options: &str| {
        let mut command = java::program("Closed", access);
        let output = command.args(["--topic", "orders"]).env("JAVA_TOOL_OPTIONS", options).output().unwrap();
        output.status.success() && String::from_utf8_lossy(&output.stdout).contains("false")
    };
    let verifying = |address| Access { tls: Some(files.clone()), ..at(address) };
    assert!(gets_route(&at(&usual), "-Dtls.enable=true"));
    assert!(gets_route(&verifying(&certified), ""));
    assert!(!gets_route(&verifying(&usual), ""));
    assert!(!java::is_closed(&at(&certified), "orders"));
}

#[test]
fn a_user_from_access_control_1_can_look_up_offsets() {
    let accounts = "- {accessKey: reports, secretKey: reports-s3cret, defaultTopicPerm: SUB, defaultGroupPerm: SUB}\n";
    let old = Acl { accounts: accounts.to_owned(), ..Acl::default() };
    let fixture = Fixture::with(
        ClusterSettings { acl: Some(old), ..ClusterSettings::new(Version::V4_9_7) },
        ClusterSettings { acl: Some(Acl::default()), ..ClusterSettings::new(Version::V5_5_0) },
    );
    link(&fixture, &[]);
    let file = fixture.folder.path().join("plain_acl.yml");
    fs::write(&file, format!("accounts:\n{accounts}")).unwrap();
    fixture.run(&["link", "sync-settings", "dr", "--with-users", "--acl-file", file.to_str().unwrap()]);
    for cluster in [&fixture.source, &fixture.target] {
        let access = Access { credentials: Some(Credentials::new("reports", "reports-s3cret")), ..cluster.access() };
        let report = java::dump(&access, SOURCE, &fixture.folder.path().join("dump"));
        assert_eq!(report.last().unwrap()["messages"], ORDERS);
    }
}
