//! Permissions that routes require: a role, and for some a scope that includes everything. Each route names its own
//! (`http::routing`). Handlers check whether the streams, links and topics of a request are in scope (`http::scope`).

pub(super) mod unrouted;

use causeway_core::user::Role;

use crate::http::answer::Error;
use crate::http::identity::Identity;

/// Users who may send a request. Each role includes the lower ones.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Permission {
    /// Anyone, without credentials. Another spelling of the path requires an administrator.
    Public,
    /// A viewer with any scope.
    Viewer,
    /// An operator with any scope.
    Operator,
    /// A viewer who sees everything or owns buses.
    BusViewer,
    /// An operator who sees everything or owns buses.
    BusOperator,
    /// An operator who owns buses, or else an administrator who sees everything.
    Secrets,
    /// A viewer who sees everything.
    ClusterViewer,
    /// An operator who sees everything.
    ClusterOperator,
    /// An administrator who sees everything.
    Admin,
    /// Like `Admin`, but not with temporary credentials: the request changes users or makes credentials.
    Credentials,
}

impl Permission {
    /// Checks whether an authenticated user has the permission.
    ///
    /// # Errors
    /// [`Error::Forbidden`] with the missing permission.
    pub(crate) fn check(self, identity: &Identity) -> Result<(), Error> {
        match self {
            Self::Viewer => expect_role(identity, Role::Viewer),
            Self::Operator => expect_role(identity, Role::Operator),
            Self::BusViewer => expect_buses(identity, Role::Viewer),
            Self::BusOperator => expect_buses(identity, Role::Operator),
            Self::Secrets if identity.is_team() => expect_role(identity, Role::Operator),
            Self::ClusterViewer => expect_whole(identity, Role::Viewer),
            Self::ClusterOperator => expect_whole(identity, Role::Operator),
            Self::Credentials if identity.is_temporary => {
                Err(Error::Forbidden("temporary credentials make no others".to_owned()))
            }
            Self::Public | Self::Secrets | Self::Admin | Self::Credentials => expect_whole(identity, Role::Admin),
        }
    }
}

/// Requirements of a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Needs {
    pub(crate) permission: Permission,
    /// True if the request does not count for the user's rate limit.
    pub(crate) puts_events: bool,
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

#[cfg(test)]
#[path = "permission_tests.rs"]
mod tests;
