//! `/v1/audit`: changes made by users.

use std::collections::BTreeMap;

use actix_web::HttpRequest;
use actix_web::web::Data;
use causeway_api::List;
use causeway_api::audit::AuditRecord;
use causeway_api::change::ListQuery;
use causeway_bus::credentials::is_in_clear;
use causeway_core::audit::{Change, Trail};
use causeway_core::bus::Setting;
use causeway_core::error_code::ErrorCode;

use crate::http::answer::{Answer, Error, json};
use crate::http::body::read_query;
use crate::http::paging;
use crate::http::permission::Permission;
use crate::http::routing::Route;
use crate::state::AppState;

pub(crate) fn routes() -> Vec<Route> {
    vec![Route::get("/v1/audit", list, Permission::Admin).query::<ListQuery>().answer::<List<AuditRecord>>()]
}

async fn list(site: Data<AppState>, request: HttpRequest) -> Answer {
    let query: ListQuery = read_query(&request)?;
    let after = query.after.as_deref().map_or(Ok(0), str::parse::<u64>).map_err(|_| {
        Error::field(ErrorCode::InvalidRequest, "after", "write the number of a record, as `next` of an answer has it")
    })?;
    let view = site.context.cluster.view();
    let rest = records(&view.audit).filter(|record| record.number > after);
    Ok(json(&paging::first_of(rest.map(|record| (record.number, record)), query.limit, |record| record)?))
}

/// Records together with the hash of the previous one.
fn records(trail: &Trail) -> impl Iterator<Item = AuditRecord> {
    trail.records().scan((*trail.before(), Templates::new()), |(previous, templates), record| {
        let shown = redacted(AuditRecord::new(record, previous), templates);
        *previous = record.hash;
        Some(shown)
    })
}

/// The latest template of each parameter, by subject and field. It tells which variables are credentials.
type Templates = BTreeMap<(String, String), String>;

/// Masks the credentials of targets, connections and API destinations that version 6 recorded.
fn redacted(record: AuditRecord, templates: &mut Templates) -> AuditRecord {
    if !["rule.", "connection.", "destination."].iter().any(|kind| record.action.starts_with(kind)) {
        return record;
    }
    for Change { field, before, after } in &record.changes {
        if let Some(parameter) = field.strip_suffix(".template") {
            let template = if after.is_empty() { before } else { after };
            templates.insert((record.subject.clone(), parameter.to_owned()), template.clone());
        }
    }
    let mut changes = record.changes.clone();
    for Change { field, before, after } in &mut changes {
        let (parameter, member) = match field.rsplit_once('.') {
            Some((parameter, member @ ("value" | "template"))) => (parameter, member),
            _ => (field.as_str(), ""),
        };
        let key = parameter.rsplit('.').next().unwrap_or_default();
        let template = templates.get(&(record.subject.clone(), parameter.to_owned())).map_or("", String::as_str);
        for text in [before, after] {
            let whole = text.rsplit_once("... (").map_or(text.as_str(), |(beginning, _)| beginning);
            let has_credential = match member {
                "template" => is_in_clear(key, "", Some(whole)),
                "value" => is_in_clear(key, whole, Some(template)),
                // A change between a constant and another form has the JSON of that form.
                _ if whole.starts_with(r#"{"form":"#) => {
                    let [value, template] = ["value", "template"].map(|name| string_member(whole, name));
                    is_in_clear(key, "", Some(&template)) || is_in_clear(key, &value, Some(&template))
                }
                _ => is_in_clear(key, whole, None),
            };
            if has_credential {
                Setting::MASK.clone_into(text);
            }
        }
    }
    // A record that was tampered with stays one that does not match its hash.
    let redacted = changes != record.changes && record.is_intact();
    AuditRecord { changes, redacted, ..record }
}

/// A string in a JSON object that may be cut off.
fn string_member(json: &str, name: &str) -> String {
    let rest = json.split_once(&format!("\"{name}\":\"")).unwrap_or_default().1.replace("\\\"", "\0");
    rest.split('"').next().unwrap_or_default().replace('\0', "\"")
}

#[cfg(test)]
mod tests {
    use actix_web::http::Method;
    use causeway_api::audit::AuditRecord;
    use serde_json::Value;

    use crate::server::router_tests::{Ask, run};
    use crate::tests::Fixture;

    #[actix_web::test]
    async fn what_is_proposed_leaves_a_record_and_what_the_node_turns_away_does_not() {
        let fixture = Fixture::with_two_streams();
        let ask = async |method: Method, path: &str| {
            let (status, _, body) = run(&fixture, vec![Ask(method, path, None, &[])]).await.remove(0);
            (status.as_u16(), body)
        };
        assert_eq!(ask(Method::GET, "/v1/audit").await.1["items"], Value::Array(Vec::new()));
        ask(Method::POST, "/v1/streams/orders:pause").await;
        ask(Method::POST, "/v1/streams/orders:pause?dry_run=true").await;
        assert_eq!(ask(Method::DELETE, "/v1/nodes/node-1").await.0, 404);
        ask(Method::DELETE, "/v1/streams/orders").await;
        let (_, first) = ask(Method::GET, "/v1/audit?limit=1").await;
        assert_eq!(first["next"], "1");
        let (_, rest) = ask(Method::GET, "/v1/audit?after=1").await;
        let all = [&first["items"], &rest["items"]].map(|items| items.as_array().unwrap().clone()).concat();
        let all: Vec<AuditRecord> = all.into_iter().map(|item| serde_json::from_value(item).unwrap()).collect();
        let reported: Vec<_> = all.iter().map(|record| (record.action.as_str(), record.result.as_str())).collect();
        assert_eq!(reported, [("stream.pause", "done"), ("stream.delete", "done")]);
        assert_eq!((all[0].user.as_str(), all[0].subject.as_str()), ("admin", "orders"));
        assert_eq!(all[1].previous, all[0].hash);
        assert!(all.iter().all(AuditRecord::is_intact));
        assert_eq!(ask(Method::GET, "/v1/audit?after=x").await.0, 400);
    }
}
