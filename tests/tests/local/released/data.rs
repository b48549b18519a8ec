//! The data directories and the backups of releases open whole, before and after the upgrade is finished. No broker
//! or target listens at the addresses in them, so nothing moves on.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use causeway_core::bus::{Setting, Stored};
use causeway_core::command::{CURRENT_VERSION, OLDEST_VERSION};
use causeway_core::ids::NodeId;
use causeway_core::instance::SecretReference;
use causeway_core::link::{Link, Protection};
use causeway_core::state::State;
use causeway_secrets::SecretStore;
use causeway_storage::db::{self, DEFAULT_CACHE_BYTES, Db};
use causeway_storage::raft_log::{EntryKind, Position};
use causeway_storage::snapshot_file::{Snapshot, SnapshotHeader};
use causeway_tests::members::succeeded;
use causeway_tests::released::{released, unpack};
use causeway_tests::scenario::node::{Node, NodeSettings};
use serde_json::{Value, json};
use tempfile::TempDir;

/// The files of the release, and the state in its backup.
struct Release {
    folder: TempDir,
    state: State,
}

fn settings() -> NodeSettings {
    let environment = ["QD_AK", "SPARE_KEY"].map(|name| (name.to_owned(), "key".to_owned())).to_vec();
    NodeSettings { environment, ..NodeSettings::default() }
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
        Self::of(&format!("{commit}/data.tar.gz"))
    }

    fn of(archive: &str) -> Self {
        let folder = tempfile::tempdir().unwrap();
        unpack(archive, "node", folder.path());
        Self::read(folder)
    }

    /// The archive of that commit has no backup, so one is made of the state as the release encoded it.
    fn edc43e9() -> Self {
        let folder = tempfile::tempdir().unwrap();
        unpack("data.tar.gz", "node", folder.path());
        let digits = causeway_tests::repository::read("cluster/core/src/testdata/state_v5.txt");
        let byte = |pair: &[u8]| u8::from_str_radix(str::from_utf8(pair).unwrap(), 16).unwrap();
        let (position, membership) = (Position { index: 1_000, term: 1 }, Default::default());
        let header = SnapshotHeader { position, membership, command_version: 5, made_here: false };
        let backup = Snapshot { header, state: digits.trim().as_bytes().chunks(2).map(byte).collect() };
        fs::write(folder.path().join("backup"), backup.to_bytes().unwrap()).unwrap();
        ["token", "export.yaml"].iter().for_each(|name| fs::write(folder.path().join(name), released(name)).unwrap());
        Self::read(folder)
    }

    fn read(folder: TempDir) -> Self {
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
        let unfinished = json!({ "from": OLDEST_VERSION, "to": CURRENT_VERSION, "waiting_for": [] });
        let upgrade = if version == OLDEST_VERSION { unfinished } else { Value::Null };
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
        self.check(&node, OLDEST_VERSION);
        assert!(node.stop().success());
        node.start_again();
        self.check(&node, OLDEST_VERSION);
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
fn the_backup_of_1be1329_is_read_whole() {
    let release = Release::unpack("1be1329");
    let (state, catalog) = (&release.state, &release.state.catalog);
    assert_eq!(state.cluster_version, 6);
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
fn the_backups_of_7e4d7b4_and_cadf072_are_read_whole_and_the_later_is_written_unchanged() {
    for (commit, version) in [("7e4d7b4", 7), ("cadf072", 8)] {
        let release = Release::unpack(commit);
        let state = &release.state;
        assert_eq!(state.cluster_version, version);
        if version == OLDEST_VERSION {
            assert_eq!((version, state.to_snapshot().unwrap()), read_backup(&release.path("backup")));
        }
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

#[test]
fn the_data_directory_of_edc43e9_opens_whole_and_its_upgrade_finishes() {
    let release = Release::edc43e9();
    release.upgrade(Node::kept(release.folder.path(), &release.token(), &settings()));
}

#[test]
fn a_backup_of_edc43e9_is_restored_whole_and_its_upgrade_finishes() {
    restore_and_upgrade(&Release::edc43e9());
}

#[test]
fn the_data_directory_of_a_killed_node_of_7e4d7b4_opens_whole_and_its_upgrade_finishes() {
    let release = Release::of("7e4d7b4/killed.tar.gz");
    release.upgrade(Node::kept(release.folder.path(), &release.token(), &settings()));
}

/// These directories have only the first, empty snapshot, so all of their state comes from old log entries.
#[test]
fn the_log_of_each_release_leads_to_the_state_in_its_backup() {
    let releases = ["1be1329", "7e4d7b4", "cadf072"].map(Release::unpack);
    for release in releases.into_iter().chain([Release::of("7e4d7b4/killed.tar.gz")]) {
        let (directory, file) = (release.path("data"), release.path("backup"));
        let db = Db::open(&db::Settings { directory, node: NodeId(1), cache_bytes: DEFAULT_CACHE_BYTES }).unwrap();
        // The node ran on after its backup.
        let last = Snapshot::from_bytes(&fs::read(&file).unwrap(), &file).unwrap().header.position.index;
        let mut state = State::default();
        for entry in (2..=last.min(db.raft.last_index())).map(|index| db.raft.read(index).unwrap().unwrap()) {
            if let (EntryKind::Normal, Some((_version, envelope))) = (entry.kind, entry.data.split_first_chunk::<2>()) {
                state.replay(entry.position.index, &causeway_core::codec::decode(envelope).unwrap()).unwrap();
            }
        }
        assert_eq!(state, release.state);
    }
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
