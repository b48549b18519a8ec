//! The data directories and the backups of releases open whole, before and after the upgrade is finished. No broker
//! or target listens at the addresses in them, so nothing moves on.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use causeway_core::bus::{Setting, Stored};
use causeway_core::command::CURRENT_VERSION;
use causeway_core::instance::SecretReference;
use causeway_core::link::{Link, Protection};
use causeway_core::state::State;
use causeway_secrets::SecretStore;
use causeway_storage::snapshot_file::Snapshot;
use causeway_tests::members::succeeded;
use causeway_tests::released::unpack;
use causeway_tests::scenario::node::{Node, NodeSettings};
use serde_json::{Value, json};
use tempfile::TempDir;

/// The files of the release, and the state in its backup.
struct Release {
    folder: TempDir,
    state: State,
}

fn settings() -> NodeSettings {
    NodeSettings { environment: vec![("SPARE_KEY".to_owned(), "key".to_owned())], ..NodeSettings::default() }
}

fn read_backup(file: &Path) -> (u16, Vec<u8>) {
    let backup = Snapshot::from_bytes(&fs::read(file).unwrap(), file).unwrap();
    (backup.header.command_version, backup.state)
}

/// All sealed secrets as text, sorted.
fn secrets(state: &State, store: &SecretStore) -> Vec<String> {
    let mut all: Vec<_> = state.sealed_secrets().map(|sealed| reveal(sealed, store)).collect();
    all.sort();
    all
}

fn reveal(sealed: &[u8], store: &SecretStore) -> String {
    store.reveal(&SecretReference::Sealed(sealed.to_vec())).unwrap().to_string()
}

/// The objects of buses with opened settings, because a later version may seal more of them.
fn objects(state: &State, store: &SecretStore) -> Vec<String> {
    fn specs<'a, T: Clone + std::fmt::Debug + 'a>(
        all: impl Iterator<Item = &'a Stored<T>>,
        open: impl Fn(&mut T),
    ) -> Vec<String> {
        let opened = |stored: &Stored<T>| {
            let mut spec = T::clone(&stored.spec);
            open(&mut spec);
            format!("{spec:?} {:?}", stored.created_at)
        };
        all.map(opened).collect()
    }
    let open = |setting: &mut Setting| {
        if let Setting::Sealed(sealed) = setting {
            *setting = Setting::Text(reveal(sealed, store));
        }
    };
    let catalog = &state.catalog;
    let rules = specs(catalog.rules.values(), |rule| {
        let parameters = rule.targets.iter_mut().flat_map(|target| &mut target.parameters);
        parameters.filter_map(|parameter| parameter.value.as_mut()).for_each(open);
    });
    let connections = specs(catalog.connections.values(), |connection| {
        connection.parameters.iter_mut().filter_map(|parameter| parameter.value.as_mut()).for_each(open);
    });
    let destinations = specs(catalog.destinations.values(), |destination| open(&mut destination.url));
    let rest =
        format!("{:?}", (&catalog.buses, &catalog.sources, &catalog.secrets, &catalog.allow_list, &catalog.streams));
    [rules, connections, destinations, vec![rest]].concat()
}

impl Release {
    fn unpack(commit: &str) -> Self {
        let folder = tempfile::tempdir().unwrap();
        unpack(&format!("{commit}/data.tar.gz"), "node", folder.path());
        let (version, bytes) = read_backup(&folder.path().join("backup"));
        Self { state: State::from_snapshot(version, &bytes).unwrap(), folder }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    fn token(&self) -> String {
        fs::read_to_string(self.path("token")).unwrap().trim().to_owned()
    }

    /// Checks that a running node has everything that the release stored, in the form of `version`.
    fn check(&self, node: &Node, version: u16) {
        let unfinished = json!({ "from": self.state.cluster_version, "to": CURRENT_VERSION, "waiting_for": [] });
        let upgrade = if version == self.state.cluster_version { unfinished } else { Value::Null };
        node.wait_for("/v1/status", "its start", Duration::from_secs(60), |status| {
            status.is_object() && status["upgrade"] == upgrade
        });
        succeeded(&node.command(&["diff", "-f", self.path("export.yaml").to_str().unwrap()]));
        succeeded(&node.command(&["audit", "verify"]));

        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("backup");
        succeeded(&node.command(&["cluster", "backup", file.to_str().unwrap()]));
        let (written, bytes) = read_backup(&file);
        assert_eq!(written, version);
        let (now, before) = (&State::from_snapshot(written, &bytes).unwrap(), &self.state);
        let store = SecretStore::open(&node.data()).unwrap();
        let opened = secrets(now, &store);
        assert!(secrets(before, &store).iter().all(|secret| opened.contains(secret)));
        assert_eq!(objects(now, &store), objects(before, &store));
        assert_eq!((now.cluster, &now.tokens), (before.cluster, &before.tokens));
        assert!(before.audit.records().zip(now.audit.records()).all(|(before, now)| before == now));
        assert!(now.audit.records().len() >= before.audit.records().len());
        // A restore raises versions and epochs, so they are left out.
        let parts = |state: &State| {
            let instances = state.instances.values().map(|it| format!("{:?}", (&it.spec, it.identity, &it.brokers)));
            let networks = state.networks.values().map(|it| format!("{:?}", it.spec));
            let streams = state.streams.values().map(|it| format!("{:?}", (it.id, &it.spec, it.desired, &it.link)));
            let links =
                state.links.values().map(|it| format!("{:?}", (it.id, it.spec.as_chosen(), &it.primary, &it.homes)));
            let sites = state.sites.values().map(|it| format!("{:?}", (&it.spec, &it.operation)));
            let users = state.users.values().map(|it| format!("{:?}", (&it.spec, it.token, &it.access_keys)));
            let partitions = state.partitions.iter().map(|(id, it)| {
                let place = it.checkpoint.as_ref().map(|at| (at.source_next, at.target_next, at.fingerprint));
                format!("{:?}", (id, &it.target, place))
            });
            let readers = state.readers.iter().map(|(id, it)| {
                // The position of a schedule is the time.
                let queues = it.progress.positions.iter().filter(|(queue, _)| *queue != "schedule");
                let next: Vec<_> = queues.map(|(queue, at)| (queue, at.next)).collect();
                format!("{:?}", (id, next, it.progress.counts.delivered, it.progress.counts.filtered))
            });
            let all = instances.chain(networks).chain(streams).chain(links).chain(sites).chain(users);
            all.chain(partitions).chain(readers).collect::<Vec<_>>()
        };
        assert_eq!(parts(now), parts(before));
        let is_protected = |link: &Link| Protection::ALL.iter().all(|what| link.spec.protects(*what));
        assert!(now.links.values().all(|link| is_protected(link) == (version == CURRENT_VERSION)));
    }

    /// Starts a node with the released data, restarts it, finishes the upgrade and restarts it again.
    fn upgrade(&self, mut node: Node) {
        node.start_again();
        self.check(&node, self.state.cluster_version);
        assert!(node.stop().success());
        node.start_again();
        self.check(&node, self.state.cluster_version);
        let plan = succeeded(&node.command(&["cluster", "finish-upgrade", "--dry-run"]));
        for link in self.state.links.keys() {
            assert!(plan.contains(&format!("link {link} would also copy the dead letters")), "{plan}");
        }
        succeeded(&node.command(&["cluster", "finish-upgrade"]));
        self.check(&node, CURRENT_VERSION);
        // The next start replays a log that has entries of both versions.
        succeeded(&node.command(&["user", "create", "late", "--role", "viewer", "--topics", "payments"]));
        node.kill9();
        node.start_again();
        node.wait_for("/v1/users/late", "the last change", Duration::from_secs(60), |user| user["name"] == "late");
        succeeded(&node.command(&["user", "delete", "late"]));
        self.check(&node, CURRENT_VERSION);
        assert!(node.stop().success());
        node.start_again();
        self.check(&node, CURRENT_VERSION);
    }
}

#[test]
fn the_backup_of_1be1329_is_read_whole_and_written_unchanged() {
    let release = Release::unpack("1be1329");
    let (state, catalog) = (&release.state, &release.state.catalog);
    assert_eq!((state.stored_version(), state.to_snapshot().unwrap()), read_backup(&release.path("backup")));
    assert_eq!(state.stored_version(), 6);
    let counts = [state.instances.len(), state.streams.len(), state.links.len(), state.sites.len(), state.users.len()];
    assert_eq!(counts, [3, 3, 1, 1, 2]);
    assert_eq!([catalog.buses.len(), catalog.sources.len(), catalog.rules.len(), state.readers.len()], [1, 3, 1, 5]);
    let counts = state.readers.values().map(|reader| reader.progress.counts);
    let counts: Vec<_> = counts.map(|counts| (counts.delivered, counts.filtered)).collect();
    assert_eq!(counts, [(120, 0), (0, 0), (100, 20), (0, 0), (0, 0)]);
    let secrets = secrets(state, &SecretStore::open(&release.path("data")).unwrap());
    // The first two are an access key's secret and a webhook's token, which the release drew at random.
    assert_eq!([secrets[0].len(), secrets[1].len()], [40, 128]);
    assert_eq!(secrets[2..], ["old-key", "old-password", "old-password", "old-secret"]);
}

#[test]
fn the_data_directory_of_1be1329_opens_whole_and_its_upgrade_finishes() {
    let release = Release::unpack("1be1329");
    release.upgrade(Node::kept(release.folder.path(), &release.token(), &settings()));
}

#[test]
fn the_backup_of_1be1329_is_restored_whole_and_its_upgrade_finishes() {
    restore_and_upgrade(&Release::unpack("1be1329"));
}

#[test]
fn the_backups_of_7e4d7b4_and_cadf072_are_read_whole_and_written_unchanged() {
    for (commit, version) in [("7e4d7b4", 7), ("cadf072", 8)] {
        let release = Release::unpack(commit);
        let state = &release.state;
        assert_eq!((version, state.to_snapshot().unwrap()), read_backup(&release.path("backup")));
        let switched = state.links.values().filter(|link| link.extensions.moved_at.is_some());
        let teams = state.users.values().filter(|user| !user.spec.extensions.buses.is_empty());
        let counts = [state.links.len(), switched.count(), teams.count(), state.catalog.streams.len()];
        assert_eq!(counts, [2, 1, 1, 1], "{commit}");
    }
}

#[test]
fn the_data_directory_of_7e4d7b4_opens_whole_and_its_upgrade_finishes() {
    let release = Release::unpack("7e4d7b4");
    release.upgrade(Node::kept(release.folder.path(), &release.token(), &settings()));
}

#[test]
fn the_backup_of_7e4d7b4_is_restored_whole_and_its_upgrade_finishes() {
    restore_and_upgrade(&Release::unpack("7e4d7b4"));
}

#[test]
fn the_data_directory_of_cadf072_opens_whole_and_its_upgrade_finishes() {
    let release = Release::unpack("cadf072");
    release.upgrade(Node::kept(release.folder.path(), &release.token(), &settings()));
}

#[test]
fn the_backup_of_cadf072_is_restored_whole_and_its_upgrade_finishes() {
    restore_and_upgrade(&Release::unpack("cadf072"));
}

fn restore_and_upgrade(release: &Release) {
    let mut node = Node::member(&release.path("restored"), "node-1", "default", &settings());
    node.set_token(&release.token());
    let (backup, config) = (release.path("backup"), node.config());
    fs::create_dir(node.data()).unwrap();
    fs::copy(release.path("data/secret.key"), node.data().join("secret.key")).unwrap();
    let restore = ["cluster", "restore", backup.to_str().unwrap(), "--config", config.to_str().unwrap()];
    let printed = succeeded(&node.command(&restore));
    assert!(printed.contains("those of the backup: admin"), "{printed}");
    release.upgrade(node);
}
