//! `/readyz`: tells a platform whether this node works as a member, so that the next one may be stopped.

use actix_web::web::Data;
use actix_web::{HttpResponse, web};
use causeway_api::NodeView;
use causeway_api::node_figures::LeaseState;

use crate::cluster::nodes;
use crate::http::routing;
use crate::state::AppState;

pub(crate) const PATH: &str = "/readyz";

pub(crate) fn routes(config: &mut web::ServiceConfig) {
    config.service(routing::resource(PATH).route(web::get().to(ready)));
}

async fn ready(site: Data<AppState>) -> HttpResponse {
    let is_removed = site.context.cluster.raft().removed.is_some();
    let own = nodes::shown(&site.context).into_iter().find(|node| node.answers);
    let (mut response, word) = match obstacle(own.as_ref().filter(|_| !is_removed)) {
        None => (HttpResponse::Ok(), "ok"),
        Some(obstacle) => (HttpResponse::ServiceUnavailable(), obstacle),
    };
    response.content_type("text/plain; charset=utf-8").body(format!("{word}\n"))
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
