//! Chooses the error for a request that has no route: 404 or 405 for users of that part of the API, 403 for others.
//!
//! No handler of the API runs with these permissions, and a new route needs no entry here.

use actix_web::http::Method;

use super::Needs;
use super::Permission::{
    Admin, BusOperator, BusViewer, ClusterOperator, ClusterViewer, Credentials, Operator, Secrets, Viewer,
};

/// Permission to learn that a path or a method does not exist. Anything not listed requires an administrator.
pub(crate) fn needs(method: &Method, path: &str) -> Needs {
    let below = path.strip_prefix("/v1/").unwrap_or_default();
    let (collection, rest) = below.split_at(below.find(['/', ':']).unwrap_or(below.len()));
    let segments: Vec<&str> = rest.split('/').skip(1).collect();
    let (read, change) = match (collection, segments.as_slice()) {
        ("identity", _) => (Viewer, Viewer),
        ("streams", [_, "failures"]) => (Operator, Operator),
        ("streams" | "links" | "sites", _) => (Viewer, Operator),
        ("instances", [_, "topics" | "messages" | "message"]) => (Operator, Admin),
        ("instances", [one]) if one.ends_with(":test") => (Viewer, Operator),
        ("instances" | "networks" | "nodes" | "status" | "overview" | "watch" | "version", _)
        | ("target-types", [])
        | ("cluster", ["moves"]) => (Viewer, Admin),
        ("rules", _) if rest == ":test" => (BusViewer, Viewer),
        ("buses", [_, "events"]) => (BusOperator, Operator),
        ("buses" | "event-streams" | "sources" | "rules" | "targets" | "connections" | "destinations", _) => {
            (BusViewer, BusOperator)
        }
        ("dead-letters", _) => (BusOperator, BusOperator),
        ("secrets", _) => (BusViewer, Secrets),
        ("allow-list", _) => (BusViewer, Admin),
        ("migrations", _) => (Admin, ClusterOperator),
        _ if path == "/metrics" => (ClusterViewer, Admin),
        _ if *method != Method::GET && (path.starts_with("/v1/users") || path == "/v1/cluster/join-tokens") => {
            (Credentials, Credentials)
        }
        _ => (Admin, Admin),
    };
    Needs {
        permission: if [Method::GET, Method::HEAD].contains(method) { read } else { change },
        puts_events: *method == Method::POST && path.starts_with("/v1/buses/") && path.ends_with("/events"),
    }
}
