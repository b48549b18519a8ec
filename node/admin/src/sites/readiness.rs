//! `/v1/sites/NAME/readiness`: the failover readiness of all links of a site.

use actix_web::web::{Data, Path};
use causeway_api::site::SiteReadiness;
use causeway_dr::sites::readiness::assess;

use super::find;
use crate::http::answer::{Answer, json};
use crate::http::identity::Identity;
use crate::http::permission::Permission;
use crate::http::routing::Route;
use crate::state::AppState;

pub(super) fn routes() -> Vec<Route> {
    vec![Route::get("/v1/sites/{name}/readiness", show, Permission::Viewer).answer::<SiteReadiness>()]
}

async fn show(app: Data<AppState>, who: Identity, path: Path<String>) -> Answer {
    let whole = app.context.cluster.view();
    let view = who.view(whole.clone());
    let site = find(&view, &path)?;
    let _permit = app.probe_permit()?;
    Ok(json(&assess(&app.context.dr(), who.asker(&whole, &view), site).await))
}
