//! `/v1/links/NAME:translate-offsets`.

use actix_web::HttpRequest;
use actix_web::web::{Data, Path, Payload};
use causeway_api::own_offsets::{MAXIMUM_OFFSETS, TranslateOffsets, TranslatedOffsets};
use causeway_core::error_code::ErrorCode;
use causeway_dr::own_offsets::translate;

use super::find;
use crate::http::answer::{Answer, Error, json};
use crate::http::body::read_json;
use crate::http::identity::Identity;
use crate::http::permission::Permission;
use crate::http::routing::Route;
use crate::state::AppState;

pub(super) fn routes() -> Vec<Route> {
    vec![
        Route::post("/v1/links/{name}:translate-offsets", offsets, Permission::Operator)
            .body::<TranslateOffsets>()
            .answer::<TranslatedOffsets>(),
    ]
}

async fn offsets(
    app: Data<AppState>,
    who: Identity,
    request: HttpRequest,
    path: Path<String>,
    body: Payload,
) -> Answer {
    let view = who.view(app.context.cluster.view());
    let link = find(&view, &path)?;
    let TranslateOffsets { from, offsets } = read_json(&request, body).await?;
    if !link.has(&from) {
        let message = format!("the link connects {} and {}", link.spec.source, link.spec.target);
        return Err(Error::field(ErrorCode::InvalidRequest, "from", message));
    }
    if !(1..=MAXIMUM_OFFSETS).contains(&offsets.len()) || offsets.iter().any(|one| one.offset < 0) {
        let message = format!("give 1 to {MAXIMUM_OFFSETS} offsets, none of them negative");
        return Err(Error::field(ErrorCode::InvalidRequest, "offsets", message));
    }
    let _permit = app.probe_permit()?;
    Ok(json(&translate(&app.context.dr(), &view, link, (&from, offsets)).await?))
}
