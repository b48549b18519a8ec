//! Finds the brokers of an instance that answer.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use causeway_core::error_code::ErrorCode;
use causeway_core::link::Link;
use causeway_core::name::Name;
use causeway_core::state::State;
use causeway_replication::request_error::RequestError;
use causeway_runtime::connections::ClientPool;
use futures::future::join_all;
use tokio::time::{Instant, timeout_at};

use crate::links::client_and_masters;
use crate::links::switchover_driver::brokers_at;

/// Time within which an instance must respond.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// Brokers with topics of the link that do not respond. Fails if none does.
pub async fn silent_brokers(
    instances: &Arc<ClientPool>,
    (view, link): (&State, &Link),
    name: &Name,
) -> Result<BTreeSet<String>, RequestError> {
    Ok(brokers_without(&answering_brokers(instances, name).await?, (view, link), name))
}

/// Brokers with topics of the link at an instance, except these.
pub fn brokers_without(others: &BTreeSet<String>, (view, link): (&State, &Link), name: &Name) -> BTreeSet<String> {
    brokers_at(view, link, name).into_iter().filter(|broker| !others.contains(*broker)).map(str::to_owned).collect()
}

/// Brokers of an instance that respond. Fails if none does. The name servers are no proof, because they list brokers
/// for a while after their end.
pub async fn answering_brokers(instances: &Arc<ClientPool>, name: &Name) -> Result<BTreeSet<String>, RequestError> {
    let unreachable = |why| RequestError { code: ErrorCode::Unreachable, why };
    let late = |_| unreachable(format!("{name} does not answer within {} s", REQUEST_TIMEOUT.as_secs()));
    let deadline = Instant::now() + REQUEST_TIMEOUT;
    let (client, masters) = timeout_at(deadline, client_and_masters(instances, name)).await.map_err(late)??;
    let answers = join_all(masters.iter().map(|master| timeout_at(deadline, client.broker_runtime(master)))).await;
    let answered = masters.iter().zip(answers).filter(|(_, answer)| matches!(answer, Ok(Ok(_))));
    let answered: BTreeSet<String> = answered.map(|(master, _)| master.to_string()).collect();
    if answered.is_empty() {
        return Err(unreachable(format!("no broker of {name} answers")));
    }
    Ok(answered)
}
