//! Background work and checks for links. Links themselves, and how they change their streams, are in
//! `causeway_core::link`.
//!
//! - Topics: [`topics`] (selects the topics of an instance), [`topic_sync`] (creates a stream for each), [`board`]
//!   (results of these checks), [`bus_topics`] (stay open to event buses), [`size`] (their limit).
//! - Consumer groups: [`groups`] (compares offsets at both ends), `way_back` (messages produced at the target),
//!   [`pops`] (popped but unacknowledged messages), [`offset_translator`], [`offset_sync`] with `offset_policy`,
//!   [`written_offsets`] (committed record), `turns` (order of the groups), `shared_queues`, `group_creation` and
//!   [`offsets`] (writes offsets to the target), `failure_log`, [`drills`] (rehearse a
//!   failover), `idle_groups` (consumers that have left and are still connected), [`stream_groups`] (groups that
//!   show the progress of streams).
//! - Both: `rounds` (repeats the work of each link, independently of the others), [`scope`] (its topics).
//! - After a loss: [`refill`] (notices it, and compares topics).
//! - Checks: [`proof`] (could applications work at the standby?) with `routes`, [`primary`], `liveness` (brokers that
//!   answer), [`drift`] (settings that the standby lacks), [`census`] (connected clients).
//! - Moves: [`switchover_driver`] with `opening` and [`draining`], [`delayed`] (delayed messages), [`fence`] (blocks
//!   producers through access control).

pub mod board;
pub mod bus_topics;
pub mod census;
pub mod delayed;
pub mod draining;
pub mod drift;
pub mod drills;
mod failure_log;
pub mod fence;
mod group_creation;
pub mod groups;
mod idle_groups;
pub mod liveness;
pub(crate) mod offset_policy;
pub mod offset_sync;
pub mod offset_translator;
pub mod offsets;
mod opening;
pub mod pops;
pub mod primary;
pub mod proof;
pub mod recalls;
pub mod refill;
mod rounds;
mod routes;
pub mod scope;
mod shared_queues;
pub mod size;
pub mod stream_groups;
pub mod switchover_driver;
pub mod topic_sync;
pub mod topics;
mod turns;
mod way_back;
pub mod written_offsets;

use std::sync::Arc;

use causeway_core::error_code::ErrorCode;
use causeway_core::name::Name;
use causeway_replication::request_error::RequestError;
use causeway_rocketmq::Client;
use causeway_runtime::connections::masters::client_masters;
use causeway_runtime::connections::{ClientPool, Purpose};

/// Number of concurrent requests to a broker during an operation.
const CONCURRENCY: usize = 16;

/// Like [`client_and_masters`], but fails if no broker has a master.
pub(crate) async fn client_with_masters(
    instances: &Arc<ClientPool>,
    name: &Name,
) -> Result<(Client, Vec<Arc<str>>), RequestError> {
    let (client, masters) = client_and_masters(instances, name).await?;
    if masters.is_empty() {
        return Err(RequestError::new(ErrorCode::Unreachable, format!("no broker of {name} has its master")));
    }
    Ok((client, masters))
}

/// Connects to an instance and returns the names of its brokers that have a master.
///
/// # Errors
/// [`RequestError`] if the instance cannot be used or does not list its brokers.
pub async fn client_and_masters(
    instances: &Arc<ClientPool>,
    name: &Name,
) -> Result<(Client, Vec<Arc<str>>), RequestError> {
    let client = instances.connect(name, Purpose::Lookup).await?;
    let masters = client_masters(&client, name).await?;
    Ok((client, masters))
}
