//! Tests files that declare a cluster, and the resulting audit trail, against the real API.

use std::net::SocketAddr;
use std::path::PathBuf;

use causeway_admin::http::auth::token_hash;
use causeway_admin::settings::HttpSection;
use causeway_admin::tests::{Fixture, TOKEN};
use causeway_admin::{AdminServer, bind, start};
use causeway_core::command::Command;
use causeway_core::user::MAXIMUM_USERS;
use causeway_runtime::tasks::Tasks;
use causeway_texts::Language;

use crate::cli::tests::*;

const FILE: &str = "
version: 1
instances:
  - {name: xian, region: xian, rocketmq: {name_servers: ['127.0.0.1:3']}}
links:
  - {name: dr, source: qingdao, target: hohhot, topics: {include: ['pay*']}}
streams:
  - name: orders
    source: {instance: qingdao, topic: orders, filter: {tag: paid}}
    target: {instance: hohhot, topic: orders}
  - name: refunds
    source: {instance: xian, topic: refunds}
    target: {instance: hohhot, topic: refunds}
users:
  - {name: ann, role: viewer, topics: ['pay*']}
";

pub(super) struct Workspace {
    pub(super) server: AdminServer,
    pub(super) folder: tempfile::TempDir,
    pub(super) language: Language,
}

impl Workspace {
    pub(super) fn new(fixture: &Fixture) -> Self {
        let listen: SocketAddr = "127.0.0.1:0".parse().unwrap();
        let bound = bind(&HttpSection { listen, tls: None }).unwrap();
        let server = start(fixture.context(), bound, &Tasks::default()).unwrap();
        let folder = tempfile::tempdir().unwrap();
        std::fs::write(folder.path().join("token"), TOKEN).unwrap();
        Self { server, folder, language: Language::English }
    }

    pub(super) fn write(&self, name: &str, text: &str) -> PathBuf {
        let path = self.folder.path().join(name);
        std::fs::write(&path, text).unwrap();
        path
    }

    /// Runs a command with a file as its last argument, and returns its output.
    pub(super) async fn run(&self, command: &'static str, file: &Path) -> (Exit, String) {
        let (address, token) = (self.server.address.to_string(), self.folder.path().join("token"));
        let (file, chosen) = (file.to_owned(), self.language);
        let run = move || {
            language::choose(chosen);
            let (screen, out, err) = captured(200);
            let words = ["causeway", "--address", &address, "--token-file"].map(OsString::from).into_iter();
            let words = words.chain([token.into_os_string()]).chain(command.split(' ').map(OsString::from));
            let exit =
                execute(words.chain([file.into_os_string()].into_iter().filter(|file| !file.is_empty())), screen);
            (exit, out.text() + &err.text())
        };
        tokio::task::spawn_blocking(run).await.unwrap()
    }
}

#[actix_rt::test]
async fn a_file_is_applied_once_and_leaves_a_whole_trail() {
    let fixture = Fixture::with_two_streams();
    let place = Workspace::new(&fixture);
    let nothing = Path::new("");
    let (exit, exported) = place.run("export", nothing).await;
    assert_eq!(exit, Exit::Done, "{exported}");
    let exported = place.write("exported.yaml", &exported);
    let (exit, same) = place.run("diff -f", &exported).await;
    assert_eq!((exit, same.trim()), (Exit::Done, "the cluster is as the file says"));

    let file = place.write("file.yaml", FILE);
    let (exit, differences) = place.run("diff -f", &file).await;
    assert_eq!(exit, Exit::Failed);
    assert!(differences.contains("source.filter.tag * -> paid"), "{differences}");
    let (exit, done) = place.run("apply --yes -f", &file).await;
    assert_eq!(exit, Exit::Done, "{done}");
    assert!(done.contains("stream refunds created") && done.contains("stream orders changed"), "{done}");
    let (_, again) = place.run("apply --yes -f", &file).await;
    assert_eq!(again.lines().next(), Some("the cluster is as the file says"));
    let without_topics = place.write("without.yaml", &FILE.replace(", topics: ['pay*']", ""));
    assert_eq!(place.run("diff -f", &without_topics).await.1.lines().next(), Some("the cluster is as the file says"));
    let state = fixture.cluster.view_now();
    assert_eq!((state.streams.len(), state.links.len(), state.instances.len(), state.users.len()), (3, 1, 3, 1));

    let (exit, trail) = place.run("audit export", nothing).await;
    assert_eq!((exit, trail.lines().count()), (Exit::Done, 5), "{trail}");
    let trail = place.write("trail.jsonl", &trail);
    let (exit, deleted) = place.run("delete --yes -f", &file).await;
    assert_eq!(exit, Exit::Done, "{deleted}");
    let state = fixture.cluster.view_now();
    assert_eq!((state.streams.len(), state.links.len(), state.instances.len(), state.users.len()), (1, 0, 2, 0));
    let (exit, verified) = place.run("audit verify", &trail).await;
    assert_eq!(exit, Exit::Done, "{verified}");
    assert!(verified.contains("10 records are kept") && verified.contains("continue those of the file"), "{verified}");
    let (_, listed) = place.run("audit list --last 1", nothing).await;
    assert!(listed.contains("user.delete ann") && listed.contains("127.0.0.1"), "{listed}");
    place.server.stop().await;
}

#[actix_rt::test]
async fn what_a_file_leaves_out_or_an_option_removes_is_gone() {
    let fixture = Fixture::with_two_streams();
    let place = Workspace::new(&fixture);
    let without = "
version: 1
instances:
  - {name: xian, region: xian, rocketmq: {name_servers: ['127.0.0.1:3']}}
links:
  - {name: dr, source: qingdao, target: hohhot}
";
    let with = without.replace("servers: ['127.0.0.1:3']", "servers: ['127.0.0.1:3'], cluster: second");
    let with = with.replace("target: hohhot", "target: hohhot, dead_letters: {include: ['bill*']}");
    let (with, without) = (place.write("with.yaml", &with), place.write("without.yaml", without));
    let present = || {
        let state = fixture.cluster.view_now();
        let letters = state.links[&name("dr")].spec.as_chosen().dead_letters;
        (state.instances[&name("xian")].spec.cluster.is_some(), !letters.include.is_empty())
    };
    for (file, is_declared) in [(&with, true), (&without, false), (&with, true)] {
        let (exit, done) = place.run("apply --yes -f", file).await;
        assert_eq!((exit, present()), (Exit::Done, (is_declared, is_declared)), "{done}");
        assert_eq!(place.run("diff -f", file).await.1.lines().next(), Some("the cluster is as the file says"));
    }
    for (command, expected) in [
        ("link update dr --exclude tests", (true, true)),
        ("instance update xian --region hohhot", (true, true)),
        ("link update dr --no-dead-letters", (true, false)),
    ] {
        let (exit, done) = place.run(command, Path::new("")).await;
        assert_eq!((exit, present()), (Exit::Done, expected), "{command}: {done}");
    }
    place.server.stop().await;
}

#[actix_rt::test]
async fn an_objective_is_declared_exported_changed_and_removed() {
    let fixture = Fixture::with_two_streams();
    let place = Workspace::new(&fixture);
    let without = "version: 1\nlinks:\n  - {name: dr, source: qingdao, target: hohhot}\n";
    let with = without.replace("hohhot", "hohhot, objective: {rpo_seconds: 30}");
    let (with, without) = (place.write("with.yaml", &with), place.write("without.yaml", without));
    let present = || {
        let objective = fixture.cluster.view_now().links[&name("dr")].spec.objective;
        (objective.rpo_seconds, objective.rto_seconds)
    };
    for (file, rpo) in [(&with, Some(30)), (&without, None), (&with, Some(30))] {
        let (exit, done) = place.run("apply --yes -f", file).await;
        assert_eq!((exit, present()), (Exit::Done, (rpo, None)), "{done}");
        assert_eq!(place.run("diff -f", file).await.1.lines().next(), Some("the cluster is as the file says"));
    }
    for (command, expected, words) in [
        ("export", (Some(30), None), "rpo_seconds: 30"),
        ("link update dr --rto-seconds 10", (Some(30), Some(10)), "is changed"),
        ("link update dr --exclude tests", (Some(30), Some(10)), "is changed"),
        ("link show dr", (Some(30), Some(10)), "objective    RPO 30 s, RTO 10 s"),
        ("link update dr --rpo-seconds 0", (Some(30), Some(10)), "--rpo-seconds"),
        ("link update dr --rpo-seconds none", (None, Some(10)), "is changed"),
        ("link update dr --rto-seconds none", (None, None), "is changed"),
    ] {
        let (_, done) = place.run(command, Path::new("")).await;
        assert!(present() == expected && done.contains(words), "{command}: {:?}\n{done}", present());
    }
    place.server.stop().await;
}

#[actix_rt::test]
async fn a_file_with_faults_changes_nothing_and_tells_all_of_them() {
    let fixture = Fixture::with_two_streams();
    let place = Workspace::new(&fixture);
    let wrong = FILE.replace("tag: paid", "tag: a | b").replace("'127.0.0.1:3'", "nowhere");
    let (exit, reported) = place.run("apply --yes -f", &place.write("wrong.yaml", &wrong)).await;
    assert_eq!(exit, Exit::Usage, "{reported}");
    assert!(
        reported.contains("stream orders: source.filter.tag: ") && reported.contains("instance xian: "),
        "{reported}"
    );
    assert!(!reported.contains("stream refunds"), "it only lacks the instance: {reported}");
    assert_eq!(fixture.cluster.view_now().instances.len(), 2);
    place.server.stop().await;
}

#[actix_rt::test]
async fn a_file_that_would_be_refused_halfway_changes_nothing() {
    let fixture = Fixture::with_two_streams();
    let place = Workspace::new(&fixture);
    let twin = "  - {name: twin, source: {instance: xian, topic: refunds}, target: {instance: hohhot, topic: refunds}}";
    let mut file = FILE.replace("users:", &format!("{twin}\nusers:"));
    file.extend((1..=MAXIMUM_USERS + 1).map(|number| format!("  - {{name: u{number}, role: viewer}}\n")));
    let (file, before) = (place.write("file.yaml", &file), fixture.cluster.view_now());
    for (command, expected) in
        [("diff -f", Exit::Failed), ("apply --dry-run -f", Exit::Conflict), ("apply --yes -f", Exit::Conflict)]
    {
        let (exit, reported) = place.run(command, &file).await;
        let faults = ["stream twin: ", "user u1000: ", "user u1001: "];
        assert_eq!(exit, expected, "{command}: {reported}");
        assert!(faults.iter().all(|fault| reported.contains(fault)), "{command}: {reported}");
        assert!(!reported.contains("user u999: ") && fixture.cluster.view_now() == before, "{command}: {reported}");
    }
    place.server.stop().await;
}

#[actix_rt::test]
async fn a_file_takes_away_the_rights_of_its_own_user_last() {
    let fixture = Fixture::with_two_streams();
    let place = Workspace::new(&fixture);
    place.run("user create ann --role admin", Path::new("")).await;
    fixture.cluster.apply(Command::PutUserToken { user: name("ann"), hash: Some(token_hash("cwy_ann")) });
    place.write("token", "cwy_ann");
    let file = "version: 1\nusers: [{name: ann, role: viewer}, {name: bob, role: admin}]";
    let (exit, done) = place.run("apply --yes -f", &place.write("file.yaml", file)).await;
    assert_eq!((exit, fixture.cluster.view_now().users.len()), (Exit::Done, 2), "{done}");
    let (exit, differences) =
        place.run("diff -f", &place.write("more.yaml", FILE.split("users:").next().unwrap())).await;
    assert!(exit == Exit::Failed && differences.contains("stream refunds"), "a viewer may compare: {differences}");
    place.server.stop().await;
}

#[actix_rt::test]
async fn a_network_and_its_instances_change_and_go_in_one_step() {
    let fixture = Fixture::with_two_streams();
    let place = Workspace::new(&fixture);
    let file = "
version: 1
networks:
  - {name: office, allow: ['10.0.0.0/8']}
instances:
  - {name: xian, region: xian, rocketmq: {name_servers: ['127.0.0.1:3'], network: office}}
";
    let (exit, done) = place.run("apply --yes -f", &place.write("file.yaml", file)).await;
    assert_eq!(exit, Exit::Done, "{done}");
    let changed = file.replace("10.0.0.0/8", "10.0.0.0/16").replace("region: xian", "region: hohhot");
    let (exit, done) = place.run("apply --yes -f", &place.write("changed.yaml", &changed)).await;
    assert!(exit == Exit::Done && done.contains("instance xian changed"), "{done}");

    let elsewhere = file.replace("network: office", "network: elsewhere").replace("10.0.0.0/8", "10.0.0.0/24");
    let (exit, reported) = place.run("apply --yes -f", &place.write("elsewhere.yaml", &elsewhere)).await;
    assert!(exit == Exit::NotFound && reported.contains("instance xian: "), "{reported}");
    let (network, _) = file.split_once("instances:").unwrap();
    let (exit, reported) = place.run("delete --yes -f", &place.write("network.yaml", network)).await;
    assert_eq!(exit, Exit::Conflict, "{reported}");
    assert!(reported.contains("network office: ") && reported.contains("xian"), "{reported}");
    assert_eq!(fixture.cluster.view_now().networks[&name("office")].spec.allow, ["10.0.0.0/16"], "nothing was done");
    let (exit, deleted) = place.run("delete --yes -f", &place.write("file.yaml", file)).await;
    assert_eq!(exit, Exit::Done, "{deleted}");
    assert!(fixture.cluster.view_now().networks.is_empty());
    place.server.stop().await;
}

#[test]
fn programs_are_answered_in_yaml_and_shells_get_completions() {
    let (_, out, ..) = run_against(vec![(200, "ok\n".to_owned())], &["health", "-o", "yaml"]);
    assert_eq!(out, "answers: true\nremoved: false\n");
    let (screen, out, _) = captured(100);
    assert_eq!(execute(["causeway", "completions", "bash"].map(OsString::from), screen), Exit::Done);
    assert!(out.text().contains("complete -F _causeway"), "{}", out.text());
}
