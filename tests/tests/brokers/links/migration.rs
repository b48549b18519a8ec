//! The commands of the migration guide move an application with every kind of producer and consumer: from 4.7.1 with
//! access control 1.0 to a proxy of 5.5 with 2.0.

use std::collections::BTreeSet;
use std::fs;
use std::process::Output;
use std::thread::{scope, sleep};
use std::time::{Duration, Instant};

use causeway_tests::brokers::{Access, Acl, Cluster, ClusterSettings, Credentials, Version};
use causeway_tests::members::succeeded;
use causeway_tests::orders::messages;
use causeway_tests::scenario::node::{Node, NodeSettings};
use causeway_tests::soak::ledger::Ledger;
use causeway_tests::soak::ledger::book::TOPICS;
use causeway_tests::{guide, java};
use serde_json::Value;
use tempfile::TempDir;

use super::{STATUS_TIMEOUT, wait};

/// The guide's name of a wave.
const WAVE: &str = "old-wave-1";

/// Level 5 outlasts the switchover.
const DELAY_LEVELS: &str = "1s 5s 10s 30s 2m 3m";

const ACCOUNTS: &str = "\
- accessKey: ledger-app
  secretKey: 7305518842
  defaultTopicPerm: PUB|SUB
  defaultGroupPerm: SUB
  topicPerms: [salaries=SUB]
- accessKey: reporting
  secretKey: reporting-s3cret
  admin: true
  whiteRemoteAddress: 203.0.113.*
  topicPerms: [plain=SUB, 'sal*=PUB']
";

const FILE: &str = "\u{feff}globalWhiteRemoteAddresses: [203.0.113.7]\r\naccounts:\r\n\
                    - {accessKey: payroll, secretKey: payroll-s3cret, topicPerms: [salaries=PUB]}\r\n";

fn application() -> Credentials {
    Credentials::new("ledger-app", "7305518842")
}

fn expect_no_secret(text: &[u8]) {
    let text = String::from_utf8_lossy(text);
    assert!(!["s3cret", "7305518842", "secret-key"].iter().any(|secret| text.contains(secret)), "{text}");
}

fn json(output: &Output) -> Value {
    serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{output:?}"))
}

/// A field of each item of a list.
fn each(list: &Value, field: &str) -> BTreeSet<String> {
    list.as_array().unwrap().iter().map(|item| item[field].as_str().unwrap().to_owned()).collect()
}

struct Migration {
    node: Node,
    old: Cluster,
    new: Cluster,
    folder: TempDir,
    waves: BTreeSet<String>,
    began: Instant,
}

impl Migration {
    fn start() -> Self {
        let (folder, began) = (tempfile::tempdir().unwrap(), Instant::now());
        let acl = Some(Acl { accounts: guide::account("administrator") + ACCOUNTS, ..Acl::default() });
        let old = ClusterSettings { acl, ..ClusterSettings::new(Version::V4_7_1) }
            .property("messageDelayLevel", DELAY_LEVELS)
            .property("maxMessageSize", "16777216");
        let new = ClusterSettings { acl: Some(Acl::default()), proxied: true, ..ClusterSettings::new(Version::V5_5_0) };
        let [old, new] = [old, new].map(|settings| {
            Cluster::start(settings.property("transactionCheckInterval", "5000").property("transactionCheckMax", "45"))
        });
        TOPICS.iter().chain(&["salaries"]).for_each(|topic| old.admin().create_topic(topic, 4));
        java::send(&old.access(), "salaries", &messages(0..10));
        let user = guide::user();
        new.admin().create_user(&user);
        ["link", "users"].into_iter().for_each(|rights| guide::grant(&new, rights));
        let variables = |side| {
            [(format!("{side}_KEY"), user.access_key.clone()), (format!("{side}_SECRET"), user.secret_key.clone())]
        };
        let environment = ["OLD", "NEW"].into_iter().flat_map(variables).collect();
        let node = Node::start(&folder.path().join("node"), &NodeSettings { environment, ..NodeSettings::default() });
        Self { node, old, new, folder, waves: BTreeSet::new(), began }
    }

    /// Runs the block of the guide that contains `word`. `more` follows its last command.
    fn run(&self, word: &str, wave: &str, more: &str) -> Output {
        let commands = guide::migration(word)
            .replace("10.0.0.5:9876", &self.old.name_servers()[0])
            .replace("10.0.8.5:9876", &self.new.name_servers()[0])
            .replace("--timeout-seconds 7500", "--timeout-seconds 240")
            .replace(WAVE, wave);
        let output = self.node.shell(&format!("cd '{}'\n{commands} {more}", self.folder.path().display()), &[]);
        let printed = [&output.stdout[..], &output.stderr].concat();
        println!("after {:.0?}: {commands}\n{}", self.began.elapsed(), String::from_utf8_lossy(&printed));
        expect_no_secret(&printed);
        output
    }

    fn for_each_wave(&self, word: &str) -> String {
        self.waves.iter().map(|wave| succeeded(&self.run(word, wave, ""))).collect()
    }

    fn assess(&mut self) {
        let output = self.run("assess", WAVE, "-o json");
        assert_eq!(output.status.code(), Some(1));
        let report = json(&output);
        for (kind, subject) in [
            ("mixed_kinds", "timed"),
            ("mixed_kinds", "ordered"),
            ("mixed_kinds", "transactional"),
            ("broker_setting", "maxMessageSize"),
            ("broker_setting", "messageDelayLevel"),
            ("broadcasting", "broadcasting"),
            ("delayed", "timed"),
            ("transaction", "transactional"),
            ("retry", "retried"),
            ("access_control", ""),
        ] {
            let is_it = |found: &Value| found["kind"] == kind && found["subjects"].to_string().contains(subject);
            assert!(report["obstacles"].as_array().unwrap().iter().any(is_it), "{kind} {subject}");
        }
        self.waves = each(&report["waves"], "name");
        assert!(self.waves.contains(WAVE));
        self.new.admin().set_broker_property(0, "enableMixedMessageType", "true");
        println!("{}", succeeded(&self.node.command(&["migration", "assess", "old", "new"])));
    }

    fn carry_users(&self) {
        let mut printed = self.for_each_wave("drift");
        let utf16: Vec<u8> = FILE.encode_utf16().flat_map(u16::to_le_bytes).collect();
        fs::write(self.folder.path().join("plain_acl.yml"), utf16).unwrap();
        let file = self.folder.path().join("plain_acl.yml");
        let drift = ["link", "drift", WAVE, "--with-users", "--acl-file", file.to_str().unwrap()];
        assert!(succeeded(&self.node.command(&drift)).contains("user payroll"));
        assert!(!self.new.admin().users().contains_key("payroll"));
        printed += &self.for_each_wave("--acl-file");
        for left in ["whiteRemoteAddress", "globalWhiteRemoteAddresses", "Topic:sal*", "defaultTopicPerm", "-t Super"] {
            assert!(printed.contains(left), "{left}");
        }
        let users = self.new.admin().users();
        assert_eq!(users["reporting"].1, ["allow Topic:plain Get,Sub"]);
        assert_eq!(users["payroll"].1, ["allow Topic:salaries Pub"]);
    }

    /// Kinds of things that keep the waves from being finished.
    fn remaining(&self) -> BTreeSet<String> {
        let of = |wave: &String| each(&json(&self.run("--dry-run", wave, "-o json"))["remaining"], "kind");
        self.waves.iter().flat_map(of).collect()
    }

    fn expect_refused(&self, kinds: &[&str]) {
        let output = self.node.command(&["migration", "finish", "old", "-o", "json"]);
        let remaining = each(&json(&output)["remaining"], "kind");
        assert!(
            output.status.code() == Some(4) && kinds.iter().all(|kind| remaining.contains(*kind)),
            "{:#}",
            json(&output)
        );
    }

    fn switch_over(&self) {
        // Waves wait for routes side by side, but a node makes only a few checks at once.
        scope(|threads| {
            for wave in &self.waves {
                let moving = threads.spawn(|| succeeded(&self.run("switchover", wave, "")));
                let has_begun = |link: &Value| !link["operation"].is_null() || moving.is_finished();
                wait(&self.node, &format!("/v1/links/{wave}"), "a switchover", has_begun);
            }
        });
    }
}

#[test]
fn the_guide_moves_an_application_from_4_7_to_a_proxy_of_5_5() {
    let mut migration = Migration::start();
    let as_application = |access| Access { credentials: Some(application()), ..access };
    let mut ledger = Ledger::start_of_4(&as_application(migration.old.access()), migration.folder.path(), 5);
    succeeded(&migration.run("instance add", WAVE, ""));
    migration.assess();
    succeeded(&migration.run("apply", WAVE, ""));
    for wave in &migration.waves {
        let is_copied = |link: &Value| link["figures"]["stream_states"]["running"].as_u64() > Some(0);
        wait(&migration.node, &format!("/v1/links/{wave}"), "its streams", is_copied);
    }
    migration.carry_users();
    migration.expect_refused(&["not_switched", "client", "delayed", "retry", "transaction"]);
    migration.switch_over();

    let end = Instant::now() + STATUS_TIMEOUT;
    while migration.remaining().iter().any(|kind| kind == "retry" || kind == "transaction") {
        assert!(Instant::now() < end, "retries or transactions remain");
        sleep(Duration::from_secs(2));
    }
    let before = ledger.book();
    drop(ledger);
    migration.expect_refused(&["delayed"]);
    ledger = Ledger::start_of_4(&as_application(migration.new.entrance()), migration.folder.path(), 2);
    assert!(!migration.new.admin().sends(&application(), "salaries"), "the default right does not apply");
    assert!(!migration.new.admin().sends(&Credentials::new("reporting", "reporting-s3cret"), "salaries"));
    assert!(migration.new.admin().sends(&Credentials::new("payroll", "payroll-s3cret"), "salaries"));

    succeeded(&migration.run("--account", WAVE, ""));
    let account: Value =
        serde_json::from_slice(&fs::read(migration.folder.path().join("account.json")).unwrap()).unwrap();
    for list in ["topics", "groups"] {
        assert!(each(&account[list], "name").is_superset(&TOPICS.map(str::to_owned).into()), "{account:#}");
    }
    migration.for_each_wave("link delete");
    migration.old.brokers[0].kill9();

    ledger.finish();
    ledger.expect_sound();
    println!("{}", ledger.report(&(0..i64::MAX)));
    assert!(!before.missing("timed", &(0..i64::MAX)).is_empty(), "delayed messages waited during the restart");
    let book = ledger.book();
    for topic in TOPICS {
        assert!(book.entries('S', topic).count() > before.entries('S', topic).count(), "the proxy takes {topic}");
    }
    let repeated = book.cost("plain", &(0..i64::MAX)).repeated;
    assert!(repeated < before.entries('S', "plain").count() / 2, "the group moved without its offsets");
    expect_no_secret(&fs::read(migration.node.log()).unwrap());
    expect_no_secret(migration.node.get("/v1/audit").to_string().as_bytes());
}
