//! `/v1/links/NAME/exposure`: the RPO of a link for every minute of the last day.
//!
//! Measured by the server every 5 to 30 seconds, never by a request. Each node knows only the time since its start.

use std::sync::PoisonError;

use actix_web::web::{Data, Path};
use causeway_api::link::Exposure;
use causeway_core::ids::Timestamp;
use causeway_core::link::Link;
use causeway_core::state::State;
use causeway_dr::summary::{by_link, figures};
use causeway_runtime::status::survey::survey;

use crate::http::answer::{Answer, json};
use crate::http::identity::Identity;
use crate::http::permission::Permission;
use crate::http::routing::Route;
use crate::links::find;
use crate::state::AppState;

pub(crate) fn routes() -> Vec<Route> {
    vec![Route::get("/v1/links/{name}/exposure", show, Permission::Viewer).answer::<Exposure>()]
}

async fn show(site: Data<AppState>, who: Identity, path: Path<String>) -> Answer {
    let view = who.view(site.context.cluster.view());
    let link = find(&view, &path)?;
    let points = site.exposures.lock().unwrap_or_else(PoisonError::into_inner).of(link.id);
    Ok(json(&Exposure { link: link.spec.name.clone(), points }))
}

/// Measures the RPO of all links, unless this was done a moment ago.
pub(crate) fn look(site: &AppState, view: &State, now: Timestamp) {
    let mut exposures = site.exposures.lock().unwrap_or_else(PoisonError::into_inner);
    if view.links.is_empty() || !exposures.is_due(now, view.partitions.len()) {
        return;
    }
    let streams = by_link(survey(view, &site.context.board));
    let rpo_seconds = |link: &Link| {
        let own = streams.get(&link.spec.name).map_or(&[][..], Vec::as_slice);
        figures(&site.context.dr(), link, own, now).rpo_seconds
    };
    exposures.add(now, &view.links.values().map(|link| (link.id, rpo_seconds(link))).collect());
}
