//! Faults of one of three nodes: the operator gets an error code or sees it in `cluster nodes`, the other nodes
//! continue, and the node comes back after the repair. No brokers are needed.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use causeway_tests::certificates::{Authority, NodeFiles};
use causeway_tests::members::{Members, name, succeeded};
use causeway_tests::scenario::node::{Node, NodeSettings};
use causeway_tests::scenario::view::Member;
use rustix::process::{Pid, Resource, Rlimit, prlimit};
use tempfile::TempDir;

const REGIONS: [&str; 3] = ["hohhot", "hohhot", "qingdao"];

/// Limit for a node without data to become a voter again after `cluster rejoin`.
const REJOIN_LIMIT: Duration = Duration::from_secs(30);

fn found(folder: &TempDir) -> Members {
    Members::found(folder.path(), &REGIONS, &NodeSettings::default())
}

fn follower(members: &Members) -> usize {
    let leader = members.wait_whole();
    (0..REGIONS.len()).rev().find(|place| *place != leader).unwrap()
}

/// Waits until the leader reports that the node is down, with this reason.
fn wait_lost(members: &Members, place: usize, reason: &str) {
    members.wait(&format!("{} to be down: {reason}", name(place)), |members| {
        let is_lost = |member: &&Member| {
            member.name == name(place)
                && member.liveness.as_deref() == Some("down")
                && member.connection.as_deref().is_some_and(|connection| connection.contains(reason))
        };
        members.members_from(members.leader()?)?.iter().find(is_lost).map(drop)
    });
    let shown = succeeded(&members.command(&["nodes"], Some(place)));
    assert!(shown.contains(reason), "cluster nodes does not show why {} is lost:\n{shown}", name(place));
}

/// Log of a node from this byte on.
fn log_from(node: &Node, place: usize) -> String {
    fs::read_to_string(node.log()).unwrap_or_default().split_off(place)
}

#[track_caller]
fn assert_contains(text: &str, wanted: &[&str]) {
    for words in wanted {
        assert!(text.contains(words), "missing: {words}\n{text}");
    }
}

/// No file of the process can grow beyond a limit. The write fails as on a full disk.
#[test]
fn the_leader_s_disk_is_full() {
    const ROOM: u64 = 32 << 10;
    let folder = tempfile::tempdir().unwrap();
    let mut members = found(&folder);
    let leader = members.wait_whole();
    let pid = Pid::from_raw(i32::try_from(members.node_mut(leader).process().id()).unwrap()).unwrap();
    prlimit(Some(pid), Resource::Fsize, Rlimit { current: Some(ROOM), maximum: None }).unwrap();
    let deadline = Instant::now() + Duration::from_secs(120);
    let mut number = 0;
    while members.node_mut(leader).process().ended().is_none() {
        assert!(Instant::now() < deadline, "{number} instances and still room");
        let address = ["--region", "hohhot", "--name-server", "127.0.0.1:9"];
        // The last one fails when the node ends.
        let _ = members.node(leader).command(&[&["instance", "add", &format!("i{number}")], &address[..]].concat());
        number += 1;
    }
    let status = members.wait_ended(leader);
    assert_eq!(status.code(), Some(1), "{status}");
    assert_contains(&log_from(members.node(leader), 0), &["File too large", "causeway explain CWY-0504"]);
    members.carry_on("without-the-full-one");
    wait_lost(&members, leader, "cannot be reached");
    members.start(leader);
    members.wait_whole();
}

/// Overwrites a part of a stopped node's database.
fn tear(database: &Path, tear: impl FnOnce(&mut Vec<u8>)) {
    let file = database.join("db");
    let mut bytes = fs::read(&file).unwrap();
    tear(&mut bytes);
    fs::write(file, bytes).unwrap();
}

/// The node reports the damage, does not start again, and `cluster rejoin` makes it a voter.
fn rejoins(members: &mut Members, place: usize) {
    let data = members.node(place).data();
    let (status, log) = members.start_in_vain(place);
    assert_eq!(status.code(), Some(1), "{log}");
    assert_contains(&log, &["has been moved to", "database.quarantined-1", "causeway explain CWY-0504"]);
    assert!(!log.contains("panicked at"), "{log}");
    assert!(data.join("database.quarantined-1").is_dir());
    let (status, log) = members.start_in_vain(place);
    assert_eq!(status.code(), Some(1), "{log}");
    assert_contains(&log, &["causeway cluster rejoin", "causeway explain CWY-0505"]);
    members.carry_on("without-the-torn-one");
    let began = Instant::now();
    members.rejoin(place);
    members.wait_whole();
    let took = began.elapsed();
    println!("a voter again {took:.1?} after cluster rejoin");
    assert!(took < REJOIN_LIMIT, "a voter again only after {took:?}");
    let known = members.node(place).get("/v1/instances").to_string();
    assert_contains(&known, &["without-the-torn-one"]);
}

#[test]
fn a_damaged_database() {
    let folder = tempfile::tempdir().unwrap();
    let mut members = found(&folder);
    let place = follower(&members);
    members.carry_on("before");
    members.kill9(place);
    tear(&members.node(place).data().join("database"), |bytes| bytes[512..8_192].fill(0xa5));
    rejoins(&mut members, place);
}

/// The rest is a complete older database, so only the other nodes can know that something is missing.
#[test]
fn a_database_without_its_last_writes() {
    let folder = tempfile::tempdir().unwrap();
    let mut members = found(&folder);
    let place = follower(&members);
    for number in 0..20 {
        members.carry_on(&format!("lost-{number}"));
    }
    members.wait("the instances to be everywhere", |members| {
        members.node(place).try_get("/v1/instances")?.to_string().contains("lost-19").then_some(())
    });
    members.kill9(place);
    tear(&members.node(place).data().join("database"), |bytes| {
        let first = bytes.windows(7).position(|word| word == b"lost-10").expect("the log has the instance");
        bytes[first - 64..].fill(0);
    });
    rejoins(&mut members, place);
}

#[test]
fn the_data_of_another_cluster() {
    let (folder, elsewhere) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let mut members = found(&folder);
    let place = follower(&members);
    let mut others = Members::found(elsewhere.path(), &REGIONS, &NodeSettings::default());
    let foreign = others.node(place).data();
    for other in 0..others.count() {
        assert!(others.stop(other).success());
    }
    assert!(members.stop(place).success());
    let (data, own) = (members.node(place).data(), folder.path().join("own"));
    fs::rename(&data, &own).unwrap();
    copy(&foreign, &data);
    members.start(place);
    members.carry_on("without-the-foreign-one");
    wait_lost(&members, place, "belongs to cluster");
    assert_contains(&log_from(members.node(place), 0), &["belongs to cluster"]);
    members.stop(place);
    fs::remove_dir_all(&data).unwrap();
    fs::rename(&own, &data).unwrap();
    members.start(place);
    members.wait_whole();
}

#[test]
fn two_processes_with_one_id() {
    let folder = tempfile::tempdir().unwrap();
    let mut members = found(&folder);
    let place = follower(&members);
    let data = members.node(place).data();
    // A directory cannot be opened twice.
    let mut second =
        Node::member(&folder.path().join("second"), &name(place), REGIONS[place], &NodeSettings::default());
    let config = fs::read_to_string(second.config()).unwrap();
    let shared = config.replace(second.data().to_str().unwrap(), data.to_str().unwrap());
    fs::write(second.config(), shared).unwrap();
    second.launch();
    assert_eq!(second.process().wait(Duration::from_secs(30)).code(), Some(1));
    assert_contains(&log_from(&second, 0), &["is in use by another process", "causeway explain CWY-0505"]);
    // A copy of it can. The other nodes keep their connections to the old process.
    let mut copied = Node::member(&folder.path().join("copy"), &name(place), REGIONS[place], &NodeSettings::default());
    members.kill9(place);
    copy(&data, &copied.data());
    members.start(place);
    members.wait_whole();
    copied.set_token(members.any().token());
    copied.start_again();
    let refused = "another running process is node";
    let deadline = Instant::now() + Duration::from_secs(30);
    let nodes = loop {
        let shown = succeeded(&copied.command(&["cluster", "nodes"]));
        if shown.matches(refused).count() == 2 {
            break shown;
        }
        assert!(Instant::now() < deadline, "the copy is not reported:\n{shown}");
    };
    assert_contains(&nodes, &["out of reach"]);
    members.carry_on("beside-a-copy");
    members.wait_whole();
    assert!(copied.stop().success());
}

/// Three nodes with TLS, the files of each, and their authority.
fn found_with_certificates(folder: &Path) -> (Members, Vec<NodeFiles>, Authority) {
    let authority = Authority::create(&folder.join("certs"));
    let files: Vec<NodeFiles> =
        (0..REGIONS.len()).map(|place| NodeFiles::new(&folder.join(format!("tls-{place}")), &name(place))).collect();
    for of_node in &files {
        authority.issue(of_node);
        authority.trust(of_node);
    }
    let members = Members::found_each(&folder.join("nodes"), &REGIONS, |place, _| files[place].settings());
    (members, files, authority)
}

#[test]
fn a_certificate_of_another_authority() {
    let folder = tempfile::tempdir().unwrap();
    let (mut members, files, authority) = found_with_certificates(folder.path());
    let stranger = Authority::create(&folder.path().join("other"));
    let place = follower(&members);
    assert!(members.stop(place).success());
    // The node does not start with a certificate that its own authorities do not know.
    stranger.issue(&files[place]);
    let (status, log) = members.start_in_vain(place);
    assert_eq!(status.code(), Some(1), "{log}");
    assert_contains(&log, &["was not signed by a trusted authority", "causeway explain CWY-0205"]);
    // With its own authority it starts, and the other nodes refuse it.
    stranger.trust(&files[place]);
    members.start(place);
    members.carry_on("without-the-stranger");
    wait_lost(&members, place, "not signed by a trusted authority");
    let seen = succeeded(&members.node(place).command(&["cluster", "nodes"]));
    assert_contains(&seen, &["out of reach"]);
    // A node with such a certificate cannot join either.
    let joining = NodeFiles::new(&folder.path().join("joining"), "node-9");
    stranger.issue(&joining);
    stranger.trust(&joining);
    let node = Node::member(&folder.path().join("node-9"), "node-9", "hohhot", &joining.settings());
    let token = members.join_token((place + 1) % REGIONS.len(), 9);
    let (at, config) = (members.any().peer_address(), node.config());
    let [config, token] = [&config, &token].map(|path| path.to_str().unwrap());
    let output = node.command(&["cluster", "join", "--peer", &at, "--join-token-file", token, "--config", config]);
    assert!(!output.status.success());
    assert_contains(&String::from_utf8_lossy(&output.stderr), &["not signed by a trusted authority", "CWY-0306"]);
    assert!(members.stop(place).success());
    authority.issue(&files[place]);
    authority.trust(&files[place]);
    members.start(place);
    members.wait_whole();
}

#[test]
fn an_expired_certificate() {
    let folder = tempfile::tempdir().unwrap();
    let (mut members, files, authority) = found_with_certificates(folder.path());
    let place = follower(&members);
    assert!(members.stop(place).success());
    authority.issue_expired(&files[place]);
    let (status, log) = members.start_in_vain(place);
    assert_eq!(status.code(), Some(1), "{log}");
    assert_contains(&log, &["expired", "causeway explain CWY-0205"]);
    members.carry_on("without-the-expired-one");
    wait_lost(&members, place, "cannot be reached");
    authority.issue(&files[place]);
    members.start(place);
    members.wait_whole();
}

fn copy(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for entry in fs::read_dir(from).unwrap() {
        let entry: PathBuf = entry.unwrap().path();
        let there = to.join(entry.file_name().unwrap());
        if entry.is_dir() { copy(&entry, &there) } else { fs::copy(&entry, &there).map(drop).unwrap() }
    }
}
