//! `POST /v1/cluster/upgrade:finish`: raises the cluster's version of the command set.
//!
//! Until then, all nodes write their log, snapshots and backups in the forms of the previous version, so that each of
//! them can go back to the previous build.

use actix_web::HttpRequest;
use actix_web::web::Data;
use causeway_api::change::{ChangePlan, ChangeQuery};
use causeway_api::node::Upgrade;
use causeway_core::command::{CURRENT_VERSION, Command};
use causeway_core::link::Link;
use causeway_core::outcome::Refusal;
use causeway_core::state::State;

use crate::cluster::node_changes::would_be_refused;
use crate::http::answer::{Answer, json};
use crate::http::body::read_query;
use crate::http::identity::Identity;
use crate::http::permission::Permission;
use crate::http::routing::Route;
use crate::links::defaults;
use crate::state::AppState;

pub(crate) fn routes() -> Vec<Route> {
    vec![
        Route::post("/v1/cluster/upgrade:finish", finish, Permission::Admin)
            .query::<ChangeQuery>()
            .answer::<ChangePlan>(),
    ]
}

/// Upgrade that has begun: a node supports a later version than the cluster uses.
pub(crate) fn unfinished(view: &State) -> Option<Upgrade> {
    let to = view.nodes.values().map(|node| node.supports).max().filter(|to| *to > view.cluster_version)?;
    let behind = view.nodes.values().filter(|node| node.supports < to);
    Some(Upgrade { from: view.cluster_version, to, waiting_for: behind.map(|node| node.name.clone()).collect() })
}

async fn finish(site: Data<AppState>, who: Identity, request: HttpRequest) -> Answer {
    let ChangeQuery { dry_run } = read_query(&request)?;
    let view = site.context.cluster.view();
    let plan = |effects| Ok(json(&ChangePlan { dry_run, effects }));
    let Some(Upgrade { from, to, .. }) = unfinished(&view) else {
        let used = view.cluster_version;
        return plan(vec![format!(
            "none: the cluster uses version {used} of the command set, and no node has a later one"
        )]);
    };
    let command = Command::RaiseVersion { to };
    if dry_run {
        let mut effects = vec![
            format!("the cluster would use version {to} of the command set instead of {from}"),
            "no node could go back to its previous version; take a backup first, which that version can restore"
                .to_owned(),
        ];
        effects.extend(new_protection(&view, to));
        return plan(would_be_refused(&view, command).map_or(effects, |refused| vec![refused]));
    }
    // This node may have gone back so recently that the state does not show it yet.
    if to > CURRENT_VERSION {
        let node = site.context.node.name.clone();
        return Err(Refusal::BuildTooOld { node, knows: CURRENT_VERSION, needed: to }.into());
    }
    site.change(&who, command).await?;
    tracing::info!(user = %who.user, from, to, "the upgrade is finished");
    plan(vec![format!("the cluster uses version {to} of the command set; no node can go back to its previous version")])
}

/// Names the links that get a protection by default from this version on.
fn new_protection(view: &State, version: u16) -> Vec<String> {
    let mut after = view.clone();
    after.cluster_version = version;
    let changes = |link: &Link| defaults::changes(&link.spec, &after.with_defaults(link.spec.clone()));
    view.links.values().flat_map(changes).collect()
}

#[cfg(test)]
mod tests {
    use causeway_core::ids::NodeId;
    use causeway_core::node::{NodeSpec, ProcessId};

    use super::*;
    use crate::state::expect_version;
    use crate::tests::{Fixture, name};

    /// State of a cluster that uses version 8, with one node.
    fn at_version_8(supports: u16) -> State {
        let fixture = Fixture::with_two_streams();
        let spec = NodeSpec { name: name("node-1"), region: name("hohhot"), address: None, supports: CURRENT_VERSION };
        fixture.cluster.apply(Command::StartNode { node: NodeId(1), spec, process: ProcessId(u128::MAX) });
        let mut view = State { cluster_version: 8, ..fixture.cluster.view_now() };
        view.nodes.values_mut().for_each(|node| node.supports = supports);
        view
    }

    #[test]
    fn a_newer_command_is_refused_with_the_next_step() {
        let refused = |view: &State| expect_version(view, 9).unwrap_err().to_string();
        let (old, new) = (at_version_8(8), at_version_8(9));
        assert!(expect_version(&old, 8).is_ok());
        assert!(refused(&old).contains("node node-1 supports version 8: upgrade all nodes"), "{}", refused(&old));
        assert!(refused(&new).ends_with("version 8: run `causeway cluster finish-upgrade`"), "{}", refused(&new));
        assert!(expect_version(&State { cluster_version: 9, ..new }, 9).is_ok());
    }

    #[test]
    fn an_upgrade_is_unfinished_while_a_node_supports_more_than_the_cluster_uses() {
        assert_eq!(unfinished(&at_version_8(8)), None);
        let mut view = at_version_8(9);
        assert_eq!(unfinished(&view), Some(Upgrade { from: 8, to: 9, waiting_for: Vec::new() }));
        let mut old = view.nodes[&NodeId(1)].clone();
        (old.name, old.supports) = (name("node-2"), 8);
        view.nodes.insert(NodeId(2), old);
        assert_eq!(unfinished(&view).unwrap().waiting_for, [name("node-2")]);
    }
}
