//! Applies edits of `[[instances]]` to instances that are registered already.
//!
//! The API and the files of other nodes change instances too, so a difference alone does not tell which side is newer.
//! Each start therefore remembers both sides of every setting. The next start applies a setting that has changed in the
//! file and not in the cluster. Any other difference is logged, and the cluster's value holds.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;
use std::{fs, io};

use causeway_cluster::{Group, replace_file};
use causeway_core::audit::{Change, Request};
use causeway_core::command::Command;
use causeway_core::error_code::ErrorCode;
use causeway_core::instance::{Instance, InstanceSpec};
use causeway_core::name::Name;
use causeway_host::spawn_blocking;
use serde_json::json;
use sha2::{Digest as _, Sha256};

use super::first_start::agree;
use crate::config::{InstanceConfig, NodeConfig};

/// In the data directory. Without it, no difference counts as an edit.
const FILE: &str = "instances-seen.json";

const CREDENTIALS: &str = "credentials";

/// Hashes of each setting of an instance: in the file, and in the cluster.
type Seen = BTreeMap<String, [String; 2]>;

/// A setting that the file can have.
struct Setting {
    key: &'static str,
    text: fn(&InstanceSpec) -> String,
    copy: fn(&mut InstanceSpec, &InstanceSpec),
}

macro_rules! settings {
    ($($field:ident),*) => {
        &[$(Setting {
            key: stringify!($field),
            text: |spec| json!(spec.$field).to_string(),
            copy: |to, from| to.$field.clone_from(&from.$field),
        }),*]
    };
}

const SETTINGS: &[Setting] = settings![region, name_servers, administration, credentials, tls];

fn seen(file: &InstanceSpec, registered: &InstanceSpec) -> Seen {
    let hash = |text: String| hex::encode(Sha256::digest(text));
    SETTINGS.iter().map(|one| (one.key.to_owned(), [file, registered].map(one.text).map(hash))).collect()
}

/// Settings that differ, and that only the file has changed since the last start.
fn edits(before: &Seen, now: &Seen) -> Vec<&'static Setting> {
    let is_edit = |setting: &&Setting| match (before.get(setting.key), now.get(setting.key)) {
        (Some([old_file, old_cluster]), Some([file, cluster])) => {
            file != cluster && file != old_file && cluster == old_cluster
        }
        _ => false,
    };
    SETTINGS.iter().filter(is_edit).collect()
}

/// Applies the edits since the last start. Never keeps the node from starting.
pub(super) async fn follow(cluster: &Group, config: &NodeConfig, time_limit: Option<Duration>) {
    let path = config.node.data_directory.join(FILE);
    let read = spawn_blocking({
        let path = path.clone();
        move || serde_json::from_slice::<BTreeMap<Name, Seen>>(&fs::read(path).ok()?).ok()
    });
    let (before, mut after) = (read.await.ok().flatten().unwrap_or_default(), BTreeMap::new());
    for file in &config.instances {
        let name = &file.spec.name;
        let Some(registered) = cluster.view().instances.get(name).cloned() else { continue };
        let known = before.get(name).cloned().unwrap_or_default();
        let edits = edits(&known, &seen(&file.spec, &registered.spec));
        let mut is_done = true;
        if !edits.is_empty() {
            let command = change(&config.node.name, &file.spec, &registered, &edits);
            match agree(cluster, "register an instance", command, time_limit).await {
                Ok(_) => tracing::info!(instance = %name, "instance changed from the configuration"),
                Err(error) => {
                    is_done = false;
                    tracing::warn!(instance = %name, ?error, "failed to change an instance from the configuration");
                }
            }
        }
        let registered = cluster.view().instances.get(name).cloned().unwrap_or(registered);
        report(file, &registered);
        // An edit that failed is still one at the next start.
        after.insert(name.clone(), if is_done { seen(&file.spec, &registered.spec) } else { known });
    }
    if after != before
        && let Ok(Err(error)) = spawn_blocking(move || store(&path, &after)).await
    {
        tracing::warn!(%error, file = FILE, "failed to remember the instances of the configuration");
    }
}

fn change(node: &Name, file: &InstanceSpec, registered: &Instance, edits: &[&Setting]) -> Command {
    let mut spec = registered.spec.clone();
    edits.iter().for_each(|setting| (setting.copy)(&mut spec, file));
    let changes = edits.iter().map(|setting| Change {
        field: setting.key.to_owned(),
        // They may be sealed, which no record shows.
        before: if setting.key == CREDENTIALS { String::new() } else { (setting.text)(&registered.spec) },
        after: (setting.text)(file),
    });
    let request = Request {
        user: node.clone(),
        address: String::new(),
        action: "instance.change".to_owned(),
        subject: file.name.to_string(),
        changes: changes.collect(),
    };
    let command = Command::put_instance(spec, registered.identity, Some(registered.version));
    Command::Audited { request, command: Box::new(command) }
}

fn report(file: &InstanceConfig, registered: &Instance) {
    let differing = SETTINGS.iter().filter(|one| (one.text)(&file.spec) != (one.text)(&registered.spec));
    let identity = file.identity.filter(|identity| *identity != registered.identity).map(|_| "identity");
    let settings = Vec::from_iter(differing.map(|one| one.key).chain(identity)).join(", ");
    if !settings.is_empty() {
        tracing::warn!(
            code = %ErrorCode::InvalidConfiguration, instance = %file.spec.name, settings,
            "the cluster has other settings for an instance than the configuration, and uses its own: correct or \
             remove the entry in the file, or change the instance with `causeway instance update`"
        );
    }
}

fn store(path: &Path, all: &BTreeMap<Name, Seen>) -> io::Result<()> {
    replace_file(path, &[&serde_json::to_vec(all)?]).map_err(io::Error::other)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::app::Node;

    /// Starts a node with this region in its file, and returns the registered one. Then changes it, as the API does.
    async fn run(directory: &Path, in_file: &str, through_api: Option<&str>) -> String {
        let name = |text: &str| Name::new(text).unwrap();
        let mut config = NodeConfig::with_data_directory(directory).unwrap();
        config.http.listen = "127.0.0.1:0".parse().unwrap();
        // Nothing answers there.
        let spec = InstanceSpec::new(name("qd"), name(in_file), vec!["127.0.0.1:1".to_owned()]);
        config.instances = vec![InstanceConfig { spec, identity: None }];
        let node = Node::start(config).await.unwrap();
        let Instance { spec, identity, version, .. } = node.cluster().view().instances[&name("qd")].clone();
        if let Some(region) = through_api {
            let changed = InstanceSpec { region: name(region), ..spec.clone() };
            node.cluster().propose(Command::put_instance(changed, identity, Some(version))).await.unwrap();
        }
        node.stop().await.unwrap();
        spec.region.to_string()
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn an_edit_of_the_file_is_applied_and_undoes_no_change_through_the_api() {
        let folder = tempfile::tempdir().unwrap();
        let data = folder.path().join("data");
        assert_eq!(run(&data, "first", None).await, "first");
        assert_eq!(run(&data, "edited", Some("api")).await, "edited");
        assert_eq!(run(&data, "edited", None).await, "api", "the file has not changed");
        assert_eq!(run(&data, "later", Some("api")).await, "later");
        assert_eq!(run(&data, "both", None).await, "api", "nobody knows which is newer");
        fs::remove_file(data.join(FILE)).unwrap();
        assert_eq!(run(&data, "upgraded", None).await, "api", "an earlier release remembered nothing");
    }
}
