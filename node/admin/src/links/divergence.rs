//! `/v1/links/NAME/divergence`: messages that exist only at the instance that a failover replaced.

use std::sync::Arc;

use actix_web::HttpRequest;
use actix_web::web::{Data, Path};
use causeway_api::change::{ChangePlan, ChangeQuery};
use causeway_api::link::Divergence;
use causeway_core::link::Link;
use causeway_core::state::State;
use causeway_dr::moves::divergence::{
    Stranded, discarded_transactions, expect_compared, open_transactions, wait_for_comparison,
};

use crate::http::answer::{Answer, Error, json};
use crate::http::body::read_query;
use crate::http::identity::Identity;
use crate::http::permission::Permission;
use crate::http::routing::Route;
use crate::instances;
use crate::instances::clusters::with_cluster;
use crate::links::find;
use crate::state::{AdminContext, AppState};
use crate::streams::copy_plan::{connect, unreachable, within_time};

pub(crate) fn routes() -> Vec<Route> {
    vec![
        Route::get("/v1/links/{name}/divergence", show, Permission::Viewer).answer::<Divergence>(),
        Route::post("/v1/links/{name}/divergence:drop", drop_all, Permission::Operator)
            .query::<ChangeQuery>()
            .answer::<ChangePlan>(),
        Route::post("/v1/links/{name}/divergence:copy", copy_all, Permission::Operator)
            .query::<ChangeQuery>()
            .answer::<ChangePlan>(),
    ]
}

async fn show(app: Data<AppState>, who: Identity, path: Path<String>) -> Answer {
    let view = settled_view(&app.context, &who, &path).await?;
    let link = find(&view, &path)?;
    let _permit = app.probe_permit()?;
    let Stranded { queues, has_more } = within_time(look(&app.context, &view, link)).await?;
    let queues = queues.into_iter().map(|(_, queue)| queue).filter(|queue| queue.messages > 0).collect();
    let (dr, instance) = (app.context.dr(), link.standby().clone());
    // In this order, because an open transaction may be discarded meanwhile.
    let counts =
        async { Ok((open_transactions(&dr, &view, link).await, discarded_transactions(&dr, &view, link).await)) };
    let (open_transactions, discarded_transactions) = within_time(counts).await.unwrap_or_default();
    Ok(json(&Divergence { instance, queues, has_more, open_transactions, discarded_transactions }))
}

async fn drop_all(app: Data<AppState>, who: Identity, request: HttpRequest, path: Path<String>) -> Answer {
    decide(&app, &who, &request, &path, true).await
}

async fn copy_all(app: Data<AppState>, who: Identity, request: HttpRequest, path: Path<String>) -> Answer {
    decide(&app, &who, &request, &path, false).await
}

/// Skips or copies the waiting messages, and resumes the streams after them.
async fn decide(app: &AppState, who: &Identity, request: &HttpRequest, name: &str, drops: bool) -> Answer {
    let ChangeQuery { dry_run } = read_query(request)?;
    let view = settled_view(&app.context, who, name).await?;
    let link = find(&view, name)?;
    let _permit = app.probe_permit()?;
    // Reads the messages again, so that the decision covers only what a user can see.
    let stranded = within_time(look(&app.context, &view, link)).await?;
    let (messages, (effects, command)) = (stranded.messages(), stranded.decide(link, drops, dry_run));
    if let Some(command) = command {
        app.change(who, command).await?;
        let link = &link.spec.name;
        tracing::info!(%link, messages, left_out = drops, "it is decided what becomes of messages of a lost instance");
    }
    Ok(json(&ChangePlan { dry_run, effects }))
}

/// The user's view after a short wait for the comparison of the link's topics.
async fn settled_view(context: &AdminContext, who: &Identity, name: &str) -> Result<Arc<State>, Error> {
    wait_for_comparison(&context.dr(), find(&who.view(context.cluster.view()), name)?).await?;
    Ok(who.view(context.cluster.view()))
}

async fn look(context: &AdminContext, view: &State, link: &Link) -> Result<Stranded, Error> {
    if !link.undecided {
        return Ok(Stranded::default());
    }
    expect_compared(view, link)?;
    let primary = instances::find(view, link.primary.as_str())?.identity;
    let client = connect(context, with_cluster(instances::find(view, link.standby().as_str())?)).await?;
    let stranded = Stranded::read(&client, view, link, primary).await;
    client.close().await;
    stranded.map_err(|error| unreachable(link.standby(), &error))
}
