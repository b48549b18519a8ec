//! Finds out what a move would do, and what stands against it. Dry runs and operations use the same findings.

pub mod failover;
pub mod switchover;

use std::collections::BTreeSet;

use causeway_api::operation::FollowerCost;
use causeway_core::link::Link;
use causeway_core::name::Name;
use causeway_core::state::State;

/// Brokers with topics of the link at an instance that are not among those that answer.
pub(crate) fn silent_brokers(view: &State, link: &Link, at: &Name, answering: &BTreeSet<String>) -> BTreeSet<String> {
    view.brokers_of_link(link, at)
        .into_iter()
        .filter(|broker| !answering.contains(*broker))
        .map(str::to_owned)
        .collect()
}

fn announced(cost: FollowerCost) -> String {
    format!(
        "clients that follow would pause at worst {} s to send, {} s to consume and {} s to retry, and could get the \
         messages of {} s again",
        cost.producer_pause_seconds, cost.consumer_pause_seconds, cost.retry_pause_seconds, cost.repeated_seconds
    )
}
