//! Formats of requests and responses, credentials, permissions and limits, for all handlers.

pub mod answer;
pub mod auth;
pub mod body;
pub(crate) mod cookies;
pub(crate) mod generation;
pub mod guard;
pub mod identity;
pub(crate) mod language;
pub mod lockout;
pub(crate) mod outbound;
pub(crate) mod paging;
pub mod permission;
pub(crate) mod quota;
pub mod rate_limit;
pub(crate) mod reverse_proxy;
pub(crate) mod routing;
pub mod scope;
pub mod sessions;
pub mod tls;
