//! Passwords change while topics are copied. Brokers refuse the old one at once. The node finds the new one in a file
//! for the source, and by a program for the target.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread::sleep;
use std::time::Duration;

use serde_json::json;
use tempfile::TempDir;

use crate::brokers::{Acl, Cluster, ClusterSettings, Credentials, Version};
use crate::checker::dump::{Line, Lines};
use crate::java::{self, Numbered};
use crate::members::succeeded;
use crate::scenario::markdown::{Table, grouped, heading};
use crate::scenario::node::{Node, NodeSettings};
use crate::scenario::{NAME, Scenario, Verdict};

/// Time between two changes.
const PAUSE: Duration = Duration::from_secs(10);

/// Longest time between two retries of a stream, so also the longest accepted stop.
const LONGEST_RETRY: Duration = Duration::from_secs(5);

/// Start of every password, to search for it.
const PASSWORD: &str = "rotated-password-";

const QUEUES: u32 = 4;

#[derive(Debug, Clone, Copy)]
pub struct RotationPlan {
    /// Changes of the passwords of both instances.
    pub rotations: usize,
    /// Messages a second.
    pub rate: u64,
}

impl RotationPlan {
    /// The short form: forty seconds.
    pub fn short() -> Self {
        Self { rotations: 3, rate: 1_000 }
    }

    /// The long form: for so many minutes.
    pub fn long(minutes: u64) -> Self {
        let rotations = usize::try_from(minutes * 60 / PAUSE.as_secs()).unwrap();
        Self { rotations, rate: 2_000 }
    }
}

#[derive(Debug)]
pub struct RotationReport {
    plan: RotationPlan,
    /// Number of times that the node signed with new credentials.
    renewals: usize,
    /// Longest time without a new copy, while messages arrived all the time.
    longest_stop: Duration,
    /// Files of the node that contain a password.
    exposed: String,
    verdict: Verdict,
}

/// Credentials for the node.
#[derive(Debug)]
pub struct Keys(TempDir);

impl Keys {
    /// Creates a folder with a credential program. Its credentials are valid for twelve seconds.
    #[expect(clippy::new_without_default, reason = "it writes files")]
    pub fn new() -> Self {
        let keys = Self(tempfile::tempdir().unwrap());
        let folder = keys.0.path().display();
        let end = "end=$(date -u -d '+12 seconds' +%Y-%m-%dT%H:%M:%SZ)";
        let script = format!("#!/bin/sh\nset -e\n{end}\nsed \"s/END/$end/\" \"{folder}/$CAUSEWAY_INSTANCE.json\"\n");
        fs::write(keys.program(), script).unwrap();
        fs::set_permissions(keys.program(), fs::Permissions::from_mode(0o700)).unwrap();
        keys
    }

    fn program(&self) -> PathBuf {
        self.0.path().join("credentials")
    }

    /// File with the credentials of an instance.
    pub fn file(&self, instance: &str) -> PathBuf {
        self.0.path().join(format!("{instance}.json"))
    }

    /// Replaces the credentials of an instance. The program replaces `END` in the expiration with the time in twelve
    /// seconds.
    pub fn give(&self, instance: &str, user: &Credentials, expiration: &str) {
        let text = json!({
            "AccessKeyId": user.access_key, "AccessKeySecret": user.secret_key, "Expiration": expiration,
        });
        let beside = self.0.path().join("unfinished");
        fs::write(&beside, text.to_string()).unwrap();
        fs::rename(&beside, self.file(instance)).unwrap();
    }
}

/// Sets the credential provider of an instance.
pub fn change_credentials(node: &Node, instance: &str, provider: &str) {
    succeeded(&node.command(&["instance", "update", instance, "--credentials", provider]));
}

pub fn run(plan: RotationPlan, progress: &mut dyn FnMut(&str)) -> RotationReport {
    let guarded = || ClusterSettings { acl: Some(Acl::default()), ..ClusterSettings::new(Version::V5_5_0) };
    let keys = Keys::new();
    let program = format!("command:{}", keys.program().display());
    let settings = NodeSettings::default().text("node.credential_providers", &program);
    let scenario = Scenario::start(guarded(), guarded(), QUEUES, &settings);
    let ends = [("source", &scenario.source, ""), ("target", &scenario.target, "END")];
    let mut user = Acl::default().user;
    ends.iter().for_each(|(name, _, expiration)| keys.give(name, &user, expiration));
    change_credentials(&scenario.node, "source", &format!("file:{}", keys.file("source").display()));
    change_credentials(&scenario.node, "target", &program);

    let seconds = PAUSE.as_secs() * u64::try_from(plan.rotations + 1).unwrap();
    let numbered = Numbered { rate: plan.rate, batch: 8, deadline: 3_600, ..Numbered::new(plan.rate * seconds) };
    let log = scenario.folder().join("producer.log");
    let mut producer = java::start_numbered(&scenario.source.access(), NAME, &numbered, &log);
    for rotation in 1..=plan.rotations {
        sleep(PAUSE);
        let next = Credentials::new(&user.access_key, &format!("{PASSWORD}{rotation}"));
        for (name, cluster, expiration) in ends {
            // The node and the broker get the new password first in turn.
            if rotation % 2 == 0 {
                keys.give(name, &next, expiration);
                change_password(cluster, &user, &next);
            } else {
                change_password(cluster, &user, &next);
                keys.give(name, &next, expiration);
            }
        }
        progress(&format!("{rotation}/{}: both passwords changed", plan.rotations));
        user = next;
    }
    let status = producer.wait(Duration::from_secs(3_600));
    assert!(status.success(), "the producer failed:\n{}", producer.log_tail(40));
    scenario.wait_caught_up();
    let verdict = scenario.judge();
    let longest_stop = longest_stop(&scenario.folder().join("dumps/target.jsonl"));
    progress(&format!("the longest time without a copy was {longest_stop:?}; {verdict}"));
    let log = fs::read_to_string(scenario.node.log()).unwrap();
    RotationReport {
        plan,
        renewals: log.matches("signed with other credentials").count(),
        longest_stop,
        exposed: files_with(PASSWORD, &scenario.folder().join("node")),
        verdict,
    }
}

/// Changes the password at the broker, which refuses the old one from now on.
fn change_password(cluster: &Cluster, old: &Credentials, new: &Credentials) {
    cluster.admin().change_user(new, true);
    assert_eq!([old, new].map(|user| cluster.admin().authenticates(user)), [false, true]);
}

/// Longest time between two messages of a dump over all queues, by the broker's clock.
fn longest_stop(dump: &Path) -> Duration {
    let stored = Lines::open(dump).unwrap().filter_map(|line| match line.unwrap().1 {
        Line::Message(message) => Some(message.store_timestamp),
        Line::Header(_) => None,
    });
    let mut stored: Vec<i64> = stored.collect();
    stored.sort_unstable();
    let longest = stored.windows(2).map(|pair| pair[1] - pair[0]).max().unwrap_or_default();
    Duration::from_millis(u64::try_from(longest).unwrap())
}

/// Files below a folder that contain a text.
fn files_with(text: &str, folder: &Path) -> String {
    let found = Command::new("grep").args(["-rlF", text]).arg(folder).output().unwrap();
    assert!(found.status.code().is_some_and(|code| code < 2), "{found:?}");
    String::from_utf8_lossy(&found.stdout).into_owned()
}

impl RotationReport {
    pub fn failures(&self) -> Vec<String> {
        let mut failures = Vec::new();
        if !self.verdict.is_good() {
            failures.push(self.verdict.to_string());
        }
        if self.longest_stop > LONGEST_RETRY {
            failures.push(format!("nothing was copied for {:?}", self.longest_stop));
        }
        let expected = self.plan.rotations * 2;
        if self.renewals != expected {
            failures.push(format!("credentials were renewed {} times, not {expected}", self.renewals));
        }
        if !self.exposed.is_empty() {
            failures.push(format!("a password is in {}", self.exposed));
        }
        failures
    }

    /// The report for the documentation.
    pub fn markdown(&self, command: &str) -> String {
        let report = &self.verdict.report;
        let mut table = Table::new(&[
            "messages",
            "messages a second",
            "passwords changed",
            "longest time without a copy",
            "lost",
            "doubled",
            "out of order",
        ]);
        table.row(&[
            grouped(i64::try_from(report.source_messages).unwrap()),
            grouped(self.plan.rate),
            self.renewals.to_string(),
            format!("{:.2} s", self.longest_stop.as_secs_f64()),
            report.lost.to_string(),
            report.duplicated.to_string(),
            report.out_of_order.to_string(),
        ]);
        let failures = self.failures();
        format!(
            "{}Two brokers 5.5.0 with access control. Every ten seconds the password of the node's user changes at both, and the \
             old one is refused. The node reads new ones from a file (source) and a program (target).\n\n{}\n{}",
            heading("Passwords that change", command, failures.is_empty()),
            table.text(),
            failures.iter().map(|failure| format!("```\n{failure}\n```\n")).collect::<String>()
        )
    }
}
