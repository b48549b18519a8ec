//! `/v1/links/NAME/readiness`, `/clients` and `/moves`: whether the standby could take over now, who would have to
//! move, and who has arrived.

use actix_web::web::{Data, Path};
use causeway_api::clients::ClientList;
use causeway_api::moves::MoveList;
use causeway_api::readiness::Readiness;
use causeway_dr::clients::Clients;
use causeway_dr::readiness::assess;
use causeway_dr::roll_call::report;
use causeway_replication::clock;

use crate::http::answer::{Answer, json};
use crate::http::identity::Identity;
use crate::http::permission::Permission;
use crate::http::routing::Route;
use crate::links::find;
use crate::state::AppState;

pub(crate) fn routes() -> Vec<Route> {
    vec![
        Route::get("/v1/links/{name}/readiness", show, Permission::Viewer).answer::<Readiness>(),
        Route::get("/v1/links/{name}/clients", clients, Permission::Viewer).answer::<ClientList>(),
        Route::get("/v1/links/{name}/moves", moves, Permission::Viewer).answer::<MoveList>(),
    ]
}

async fn show(app: Data<AppState>, who: Identity, path: Path<String>) -> Answer {
    let whole = app.context.cluster.view();
    let view = who.view(whole.clone());
    let link = find(&view, &path)?;
    let _permit = app.probe_permit()?;
    Ok(json(&assess(&app.context.dr(), who.asker(&whole, &view), link).await))
}

async fn clients(app: Data<AppState>, who: Identity, path: Path<String>) -> Answer {
    let whole = app.context.cluster.view();
    let view = who.view(whole.clone());
    let link = find(&view, &path)?;
    let _permit = app.probe_permit()?;
    Ok(json(&Clients::of(&app.context.dr(), who.asker(&whole, &view), link).await.list()))
}

async fn moves(app: Data<AppState>, who: Identity, path: Path<String>) -> Answer {
    let view = who.view(app.context.cluster.view());
    Ok(json(&report::moves(find(&view, &path)?, clock::now())))
}

#[cfg(test)]
mod tests {
    use actix_web::http::Method;
    use serde_json::json;

    use crate::server::router_tests::{Ask, run};
    use crate::tests::Fixture;

    #[actix_web::test]
    async fn a_link_whose_instances_do_not_answer_is_not_ready_and_says_why() {
        let fixture = Fixture::with_a_link();
        let ask = Ask(Method::GET, "/v1/links/dr/readiness", None, &[]);
        let (status, _, body) = run(&fixture, vec![ask]).await.remove(0);
        assert_eq!((status.as_u16(), &body["verdict"], &body["rto_seconds"]), (200, &json!("not_ready"), &json!(null)));
        let reported = |subject: &str| {
            let checks = body["checks"].as_array().unwrap();
            checks.iter().find(|check| check["subject"] == subject).unwrap().clone()
        };
        assert_eq!(reported("standby")["verdict"], "not_ready", "{body:#}");
        assert_eq!(reported("topics")["verdict"], "at_risk");
        assert_eq!(reported("rehearsal")["verdict"], "at_risk");
    }
}
