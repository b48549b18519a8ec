//! `/v1/migrations/NAME:assess` and `:finish`: the checks before and after leaving an instance.

use std::time::Instant;

use actix_web::HttpRequest;
use actix_web::web::{Data, Path, Payload};
use causeway_api::change::ChangeQuery;
use causeway_api::migration::{
    AssessRequest, Assessment, FinishRequest, MigrationAccount, Reading, USUAL_BYTES_PER_SECOND, USUAL_QUIET_SECONDS,
};
use causeway_core::error_code::ErrorCode;
use causeway_core::link::MAXIMUM_LINK_ENTRIES;
use causeway_dr::migration::{assess, finish};
use causeway_runtime::connections::known_brokers::are_one_cluster;
use serde_json::{Value, json};

use crate::audit_record::record_by;
use crate::http::answer::{Answer, Error, RequestFault, json};
use crate::http::body::{read_json, read_query};
use crate::http::identity::Identity;
use crate::http::permission::Permission;
use crate::http::routing::Route;
use crate::state::AppState;
use crate::{instances, links};

pub(crate) fn routes() -> Vec<Route> {
    vec![
        Route::post("/v1/migrations/{name}:assess", assess, Permission::ClusterOperator)
            .body::<AssessRequest>()
            .answer::<Reading<Assessment>>(),
        Route::post("/v1/migrations/{name}:finish", finish, Permission::ClusterOperator)
            .query::<ChangeQuery>()
            .body::<FinishRequest>()
            .answer::<Reading<MigrationAccount>>(),
    ]
}

fn invalid(field: &str, message: impl Into<String>) -> RequestFault {
    RequestFault::of(ErrorCode::InvalidRequest, field, message)
}

async fn assess(
    app: Data<AppState>,
    who: Identity,
    request: HttpRequest,
    path: Path<String>,
    payload: Payload,
) -> Answer {
    let AssessRequest { id, new, bytes_per_second, without_tls } = read_json(&request, payload).await?;
    let view = app.context.cluster.view();
    let old = instances::find(&view, &path)?.spec.name.clone();
    let mut faults = Vec::new();
    let new = new.and_then(|name| {
        let found = instances::find(&view, &name).map(|instance| instance.spec.name.clone());
        found.map_err(|error| faults.push(RequestFault::of(error.code(), "new", error.to_string()))).ok()
    });
    if new.as_ref().is_some_and(|new| *new == old || are_one_cluster(&view, &old, new)) {
        faults.push(invalid("new", "the old and the new instance are the same cluster: name another one"));
    }
    if bytes_per_second == Some(0) {
        faults.push(invalid("bytes_per_second", "name a rate above 0"));
    }
    if !faults.is_empty() {
        return Err(Error::Invalid(faults));
    }
    let bytes_per_second = bytes_per_second.unwrap_or(USUAL_BYTES_PER_SECOND);
    let (context, options) = (app.context.dr(), assess::Options { old, new, bytes_per_second, without_tls });
    let reading = app.assessments.ask(id, format!("{}/{options:?}", who.user), |progress| async move {
        assess::assess(&context, &options, &progress).await
    });
    Ok(json(&reading.await?))
}

async fn finish(
    app: Data<AppState>,
    who: Identity,
    request: HttpRequest,
    path: Path<String>,
    payload: Payload,
) -> Answer {
    let query: ChangeQuery = read_query(&request)?;
    let FinishRequest { id, links: named, abandon_topics, abandon_groups, abandon_brokers, quiet_seconds } =
        read_json(&request, payload).await?;
    let view = app.context.cluster.view();
    let old = instances::find(&view, &path)?.spec.name.clone();
    let (mut links, mut faults) = (Vec::new(), Vec::new());
    for name in named.iter().take(MAXIMUM_LINK_ENTRIES) {
        match links::find(&view, name) {
            Ok(link) if link.has(&old) => links.push(link.spec.name.clone()),
            Ok(_) => faults.push(invalid("links", format!("link {name} has no end at {old}: name one that has"))),
            Err(error) => faults.push(RequestFault::of(error.code(), "links", error.to_string())),
        }
    }
    let lists = [
        ("links", named.len()),
        ("abandon_topics", abandon_topics.len()),
        ("abandon_groups", abandon_groups.len()),
        ("abandon_brokers", abandon_brokers.len()),
    ];
    let too_long = lists.into_iter().filter(|(_, length)| *length > MAXIMUM_LINK_ENTRIES);
    faults.extend(too_long.map(|(field, _)| invalid(field, format!("name at most {MAXIMUM_LINK_ENTRIES} of them"))));
    if !faults.is_empty() {
        return Err(Error::Invalid(faults));
    }
    let quiet_seconds = quiet_seconds.unwrap_or(USUAL_QUIET_SECONDS);
    let asked = json!({
        "links": links, "quiet_seconds": quiet_seconds,
        "abandon_topics": abandon_topics, "abandon_groups": abandon_groups, "abandon_brokers": abandon_brokers,
    });
    let options = finish::Options { old, links, abandon_topics, abandon_groups, abandon_brokers, quiet_seconds };
    let context = app.context.dr();
    let reading = app.accounts.ask(id, format!("{}/{options:?}", who.user), |progress| async move {
        finish::check(&context, &options, &progress).await
    });
    let reading = reading.await?;
    if let Some(account) = reading.result.as_ref().filter(|account| account.finished && !query.dry_run) {
        app.gate.admit_change(&who, Instant::now())?;
        app.note(&who, record_by(&who, ("migration.finish", &account.old), (&Value::Null, &asked))).await?;
    }
    Ok(json(&reading))
}

#[cfg(test)]
mod tests {
    use actix_web::http::Method;
    use serde_json::json;

    use crate::server::router_tests::{Ask, run};
    use crate::tests::Fixture;

    #[actix_web::test]
    async fn all_faults_of_a_request_are_named_at_once() {
        let ask = |path, body| Ask(Method::POST, path, Some(body), &[]);
        let asks = vec![
            ask("/v1/migrations/qingdao:assess", json!({ "new": "qingdao", "bytes_per_second": 0 })),
            ask("/v1/migrations/qingdao:finish", json!({ "links": ["dr", "nope"], "abandon_topics": vec!["a"; 257] })),
        ];
        let expected = [["the same cluster", "a rate above 0"], ["nope", "at most 256"]];
        for ((status, _, body), words) in run(&Fixture::with_a_link(), asks).await.into_iter().zip(expected) {
            assert!(status.is_client_error() && words.iter().all(|word| body.to_string().contains(word)), "{body}");
        }
    }
}
