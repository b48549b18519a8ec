//! HTTP API and console of a node, used by people and by the command line.
//!
//! Each module uses only those above it in this list, which is also the suggested reading order after `causeway_api`
//! (the JSON):
//!
//! 1. [`settings`], [`difference`]
//! 2. [`http`]: requests and responses, credentials, permissions, limits
//! 3. [`validate`], [`yaml`], `audit_record`
//! 4. [`state`]: shared state of the handlers, and the interface to the rest of the node; `given_up`
//! 5. the resources: [`instances`], [`streams`], [`links`], `buses`, [`cluster`], [`users`], `messages`,
//!    `migrations`, `overview`, `sites`
//! 6. [`eventbridge`]: a part of them through the API of Alibaba Cloud EventBridge
//! 7. [`server`]: routes, page, address, and the check of every request
//!
//! The API makes no decisions: it validates requests, proposes commands, and shows committed state and measurements. It
//! never logs a secret, returns a new one only once, and a GET changes nothing but the topic of probes.

mod audit_record;
mod buses;
pub mod cluster;
mod cluster_adapter;
pub mod difference;
pub mod eventbridge;
mod given_up;
pub mod http;
pub mod instances;
pub mod links;
mod messages;
mod migrations;
mod overview;
pub mod server;
pub mod settings;
mod sites;
pub mod state;
pub mod streams;
pub mod users;
pub mod validate;
pub mod yaml;

pub use crate::server::{AdminServer, Error, bind, start};
pub use crate::state::AdminContext;

#[cfg(test)]
mod docs_tests;
#[cfg(test)]
mod openapi_tests;
#[cfg(test)]
mod scope_tests;
#[cfg(test)]
mod secret_tests;
#[cfg(any(test, feature = "testing"))]
pub mod tests;
