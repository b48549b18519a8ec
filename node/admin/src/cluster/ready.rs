//! `/readyz`: tells a platform whether this node works as a member, so that the next one may be stopped.

use std::sync::atomic::Ordering;

use actix_web::HttpResponse;
use actix_web::web::Data;
use causeway_api::NodeView;
use causeway_api::node_figures::{LeaseState, NodeLiveness};
use causeway_replication::clock;

use crate::cluster::nodes;
use crate::http::permission::Permission;
use crate::http::routing::Route;
use crate::state::AppState;

const PATH: &str = "/readyz";

/// Time after a start for which a node waits until all others reach it, in milliseconds.
const LONGEST_WAIT: i64 = 300_000;

pub(crate) fn routes() -> Vec<Route> {
    vec![Route::get(PATH, ready, Permission::Public)]
}

async fn ready(site: Data<AppState>) -> HttpResponse {
    let is_removed = site.context.cluster.raft().removed.is_some();
    let all = nodes::shown(&site.context);
    let own = all.iter().find(|node| node.answers);
    let (mut response, word) =
        match obstacle(own.filter(|_| !is_removed)).or_else(|| (!was_reached(&site, &all)).then_some("not_reached")) {
            None => (HttpResponse::Ok(), "ok"),
            Some(obstacle) => (HttpResponse::ServiceUnavailable(), obstacle),
        };
    response.content_type("text/plain; charset=utf-8").body(format!("{word}\n"))
}

/// A lease needs only the leader. Another node may still have the old address of this one, and the two would be no
/// majority when the leader stops. Counts only after a start: the trouble of one node must not make the others unready.
fn was_reached(site: &AppState, all: &[NodeView]) -> bool {
    let (me, reports) = (&site.context.node, site.context.nodes.all());
    let is_connected = |node: &NodeView| node.connection.as_deref() == Some("connected");
    let reaches_me = |node: &NodeView| reports.get(&node.id).is_some_and(|report| !report.unreached.contains(&me.id));
    let mut running =
        all.iter().filter(|node| !node.answers && (is_connected(node) || node.liveness != Some(NodeLiveness::Down)));
    let is_reached =
        running.all(|node| is_connected(node) && reaches_me(node)) || clock::now().0 - me.started_at.0 > LONGEST_WAIT;
    site.was_reached.fetch_or(is_reached, Ordering::Relaxed) || is_reached
}

/// A lease proves that a majority is reachable, and that the node has applied what was committed before.
fn obstacle(own: Option<&NodeView>) -> Option<&'static str> {
    match own {
        None => Some("no_member"),
        Some(node) if node.figures.as_ref().is_none_or(|figures| figures.lease == LeaseState::None) => Some("no_lease"),
        Some(node) if node.member != Some(node.role) => Some("changing_role"),
        Some(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use causeway_core::command::Command;
    use causeway_core::ids::NodeId;
    use causeway_core::name::Name;
    use causeway_runtime::status::node::NodeReport;

    use super::*;
    use crate::tests::Fixture;

    #[test]
    fn a_new_process_waits_until_each_running_node_has_found_its_address() {
        let (fixture, name) = (Fixture::with_two_streams(), Name::new("node-1").unwrap());
        fixture.cluster.apply(Command::NodeStarted { node: NodeId(1), name: name.clone(), region: name });
        let mut context = fixture.context();
        context.node.started_at = clock::now();
        let own = nodes::shown(&context).remove(0);
        let other = NodeView { id: NodeId(2), answers: false, connection: Some("connected".to_owned()), ..own.clone() };
        let down = NodeView { id: NodeId(3), connection: None, liveness: Some(NodeLiveness::Down), ..other.clone() };
        let (site, all) = (AppState::new(context), [own, other, down]);
        let found = [None, Some(1), Some(3), Some(1)].map(|unreached| {
            site.context.nodes.set(
                NodeId(2),
                unreached.map(|id| NodeReport { unreached: vec![NodeId(id)], ..NodeReport::default() }),
            );
            was_reached(&site, &all)
        });
        assert_eq!(found, [false, false, true, true]);
    }
}
