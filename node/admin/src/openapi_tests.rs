//! Creates the OpenAPI document of the API from the declared routes, with descriptions from the tables of
//! `docs/api.md`.

mod schemas;

use std::collections::BTreeMap;
use std::path::Path;

use actix_web::http::Method;
use causeway_api::ErrorAnswer;
use schemars::SchemaGenerator;
use serde_json::{Map, Value, json};

use crate::http::routing::Route;
use crate::http::routing::schema::{JSON, Part};
use crate::server::declared;

const PAGE: &str = include_str!("../../../docs/api.md");
const DOCUMENT: &str = include_str!("../../../docs/openapi.json");

/// Requests on the page that do not belong to the JSON API: health check, pages of error codes, EventBridge API.
const OTHERS: [&str; 4] = ["GET /healthz", "GET /readyz", "GET /errors/CWY-0104", "POST /"];

/// Requests on the page with their descriptions. `?dry_run=true` belongs to the request beside it.
fn requests() -> BTreeMap<String, String> {
    let mut found = BTreeMap::new();
    for row in PAGE.lines().filter_map(|line| line.strip_prefix("| `")) {
        let (cell, reported) = row.split_once(" | ").unwrap();
        let reported = reported.trim_end_matches([' ', '|']);
        for request in cell.split('`').filter(|part| part.contains(" /") && !part.contains('?')) {
            found.insert(request.to_owned(), reported.to_owned());
        }
    }
    found.retain(|request, _| !OTHERS.contains(&request.as_str()));
    found
}

/// Routes outside of the JSON API: health checks and single sign-on.
const LEFT_OUT: [&str; 4] = ["/healthz", "/readyz", "/sign-on", "/sign-on/callback"];

/// The path without its regular expressions, and the names in it.
fn template(route: &Route) -> (String, Vec<&str>) {
    let (mut path, mut names) = (route.path.clone(), Vec::new());
    for inside in route.path.split(['{', '}']).skip(1).step_by(2) {
        let name = inside.split(':').next().unwrap();
        path = path.replace(inside, name);
        names.push(name);
    }
    (path, names)
}

fn parameters(route: &Route, names: &[&str], schemas: &mut SchemaGenerator) -> Vec<Value> {
    let mut all = Vec::new();
    for part in &route.parts {
        let Part::Query(of) = part else { continue };
        let query = json!((of.definition)(schemas));
        let fields = query["properties"].as_object().unwrap();
        all.extend(fields.iter().map(|(name, schema)| json!({ "name": name, "in": "query", "schema": schema })));
    }
    let text = json!({ "type": "string", "minLength": 1 });
    all.extend(names.iter().map(|name| json!({ "name": name, "in": "path", "required": true, "schema": text })));
    let is_declared = route.parts.iter().any(|part| matches!(part, Part::IfMatch));
    if is_declared || [Method::PUT, Method::DELETE].contains(&route.method) {
        all.push(json!({
            "name": "If-Match", "in": "header", "required": route.method == Method::PUT,
            "description": "the version that the resource has, as its `ETag` tells it",
            "schema": { "type": "string" },
        }));
    }
    all
}

fn responses(route: &Route, schemas: &mut SchemaGenerator) -> Value {
    let error = json!({ JSON: { "schema": schemas.subschema_for::<ErrorAnswer>() } });
    let mut all = json!({
        "4XX": { "description": "the request was refused", "content": error },
        "5XX": { "description": "the node, the cluster or an instance cannot do it now", "content": error },
    });
    for part in &route.parts {
        let (of, status, media_type, description) = match *part {
            Part::Answer { of, status, media_type } => (of, status, media_type, "done"),
            Part::Plan(of) => (of, 200, JSON, "planned"),
            _ => continue,
        };
        let response = &mut all[status.to_string()];
        if response.is_null() {
            response["description"] = json!(description);
        }
        let (schema, new) = (&mut response["content"][media_type]["schema"], json!((of.reference)(schemas)));
        *schema = if schema.is_null() { new } else { json!({ "anyOf": [schema.take(), new] }) };
    }
    assert!(all.get("200").or(all.get("201")).is_some(), "{} {} declares no answer", route.method, route.path);
    all
}

pub(crate) fn document() -> Value {
    let (mut schemas, mut reported) = (schemas::generator(), requests());
    let mut paths: BTreeMap<String, Map<String, Value>> = BTreeMap::new();
    for route in declared().iter().filter(|route| !LEFT_OUT.contains(&route.path.as_str())) {
        let (path, names) = template(route);
        // The page writes `{name}` as `NAME`.
        let capitalize = |request: String, name: &&str| request.replace(&format!("{{{name}}}"), &name.to_uppercase());
        let request = names.iter().fold(format!("{} {path}", route.method), capitalize);
        let mut operation = json!({
            "summary": reported.remove(&request).unwrap_or_else(|| panic!("{request} is not on the page")),
            "operationId": request.replace(['/', ':', ' '], "_").replace("_v1_", "_").to_lowercase(),
            "parameters": parameters(route, &names, &mut schemas),
            "responses": responses(route, &mut schemas),
        });
        for part in &route.parts {
            let Part::Body { of, is_required } = part else { continue };
            let content = json!({ JSON: { "schema": (of.reference)(&mut schemas) } });
            operation["requestBody"] = json!({ "required": is_required, "content": content });
        }
        if route.is_public() {
            operation["security"] = json!([]);
        }
        paths.entry(path).or_default().insert(route.method.as_str().to_lowercase(), operation);
    }
    assert!(reported.is_empty(), "requests of the page without a route: {:?}", reported.keys());
    json!({
        "openapi": "3.1.0",
        "info": {
            "title": "Causeway",
            "version": env!("CARGO_PKG_VERSION"),
            "description": "Copies Apache RocketMQ topics between regions. `docs/api.md` has conventions and examples.",
        },
        "security": [{ "token": [] }],
        "paths": paths,
        "components": {
            "securitySchemes": { "token": { "type": "http", "scheme": "bearer" } },
            "schemas": schemas.definitions(),
        },
    })
}

#[test]
fn the_committed_document_is_that_of_the_code() {
    let written = format!("{:#}\n", document());
    if written != DOCUMENT {
        let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/openapi.json.tmp");
        std::fs::write(&file, written).unwrap();
        panic!("docs/openapi.json is not what the code says; look at docs/openapi.json.tmp and put it in its place");
    }
}
