//! Lists the brokers of an instance that have a master.

use std::sync::Arc;

use causeway_core::name::Name;
use causeway_replication::request_error::{RequestError, code_of};
use causeway_rocketmq::Client;

/// Names of the brokers that have a master.
///
/// # Errors
/// [`RequestError`] if the instance does not list its brokers.
pub async fn client_masters(client: &Client, name: &Name) -> Result<Vec<Arc<str>>, RequestError> {
    let brokers = client.brokers().await.map_err(|error| {
        let why = format!("instance {name} does not answer: {error}");
        RequestError { code: code_of(&error), why }
    })?;
    Ok(brokers.into_iter().filter(|broker| broker.master.is_some()).map(|broker| broker.name).collect())
}
