//! Permissions that each request requires: a role, and for some requests a scope that includes everything. Handlers
//! check whether the streams, links and topics of a request are in scope (`http::scope`).
//!
//! | request | role | sees everything |
//! |---|---|---|
//! | own identity, temporary credentials for oneself | viewer | no |
//! | show links, streams, instances, networks, nodes and status; try rules on a message in the request | viewer | no |
//! | metrics | viewer | yes |
//! | create, change, pause, resume and delete links and streams; resolve faults | operator | no |
//! | show topics and messages (searches, previews, failures); test an instance | operator | no |
//! | show sites | viewer | no |
//! | create, change, switch and delete sites | operator | no |
//! | assess and finish migrations | operator | yes |
//! | put events | operator | no |
//! | show buses and their objects | viewer | or owns buses |
//! | change and test them; show and replay events; dead letters | operator | or owns buses |
//! | secrets of the own buses | operator | owns buses |
//! | instances, networks, nodes, users, backups, secrets, the allow-list | admin | yes |

use actix_web::http::Method;
use causeway_core::user::Role;

use crate::http::answer::Error;
use crate::http::identity::Identity;

/// Checks whether a user may send a request. `path` must be the decoded one that routes are matched with.
///
/// # Errors
/// [`Error::Forbidden`] with the missing permission.
pub fn check(identity: &Identity, method: &Method, path: &str) -> Result<(), Error> {
    let Needed { role, everything } = needed(method, path, identity.is_team());
    if identity.is_temporary && makes_credentials(method, path) {
        return Err(Error::Forbidden("temporary credentials make no others".to_owned()));
    }
    if everything { expect_whole(identity, role) } else { expect_role(identity, role) }
}

/// Requires a role, for any scope.
///
/// # Errors
/// [`Error::Forbidden`].
pub fn expect_role(identity: &Identity, role: Role) -> Result<(), Error> {
    let Identity { user, role: own, .. } = identity;
    if *own >= role {
        return Ok(());
    }
    Err(Error::Forbidden(format!("this needs the role {role}, and user {user} has the role {own}")))
}

/// Requires a role and a scope that includes everything.
///
/// # Errors
/// [`Error::Forbidden`].
pub fn expect_whole(identity: &Identity, role: Role) -> Result<(), Error> {
    expect_role(identity, role)?;
    if identity.sees_everything() {
        return Ok(());
    }
    let user = &identity.user;
    let message = format!("this is about the whole cluster, and user {user} is limited to some streams or topics");
    Err(Error::Forbidden(message))
}

/// Requires a role, and a user who has all buses or some.
pub(crate) fn expect_buses(identity: &Identity, role: Role) -> Result<(), Error> {
    if identity.is_team() { expect_role(identity, role) } else { expect_whole(identity, role) }
}

struct Needed {
    role: Role,
    everything: bool,
}

/// Requirements of a request. Anything not listed here requires an administrator.
fn needed(method: &Method, path: &str, is_team: bool) -> Needed {
    let of_buses = |role| Needed { role, everything: !is_team };
    let of_streams = |role| Needed { role, everything: false };
    let of_cluster = |role| Needed { role, everything: true };
    let looks = [Method::GET, Method::HEAD].contains(method);
    let resource = path.strip_prefix("/v1/").unwrap_or_default();
    let (resource, rest) = resource.split_at(resource.find(['/', ':']).unwrap_or(resource.len()));
    let parts: Vec<&str> = rest.split('/').skip(1).collect();
    match (resource, looks, parts.as_slice()) {
        ("identity", ..) | ("target-types", true, []) => of_streams(Role::Viewer),
        ("rules", false, []) if rest == ":test" => of_streams(Role::Viewer),
        ("buses", false, [_, "events"]) => of_streams(Role::Operator),
        ("secrets", false, _) if is_team => of_buses(Role::Operator),
        ("buses", true, [_, "events"]) | ("dead-letters", ..) | ("targets", false, _) => of_buses(Role::Operator),
        (
            "buses" | "event-streams" | "sources" | "rules" | "targets" | "connections" | "destinations" | "secrets"
            | "allow-list",
            true,
            _,
        ) => of_buses(Role::Viewer),
        ("buses" | "event-streams" | "sources" | "rules" | "connections" | "destinations", false, _) => {
            of_buses(Role::Operator)
        }
        ("streams", true, [_, "failures"]) | ("instances", true, [_, "topics" | "messages" | "message"]) => {
            of_streams(Role::Operator)
        }
        (
            "streams" | "links" | "instances" | "networks" | "nodes" | "status" | "overview" | "watch" | "version",
            true,
            _,
        ) => of_streams(Role::Viewer),
        ("migrations", false, _) => of_cluster(Role::Operator),
        ("sites", true, _) => of_streams(Role::Viewer),
        ("sites", false, _) => of_streams(Role::Operator),
        ("cluster", true, ["moves"]) => of_streams(Role::Viewer),
        ("streams" | "links", false, _) => of_streams(Role::Operator),
        ("instances", false, [one]) if one.ends_with(":test") => of_streams(Role::Operator),
        ("", true, _) if path == "/metrics" => of_cluster(Role::Viewer),
        _ => of_cluster(Role::Admin),
    }
}

/// True if the request puts events on a bus.
#[must_use]
pub fn puts_events(method: &Method, path: &str) -> bool {
    *method == Method::POST && path.starts_with("/v1/buses/") && path.ends_with("/events")
}

/// True if the request creates credentials for a user or a node.
fn makes_credentials(method: &Method, path: &str) -> bool {
    *method != Method::GET && (path.starts_with("/v1/users") || path == "/v1/cluster/join-tokens")
}

#[cfg(test)]
#[path = "permission_tests.rs"]
mod tests;
