//! Limits the time for which a switchover keeps producers waiting.
//!
//! Every node measures the time, whether or not it drives the operation. The first proposal counts. Clocks of nodes are
//! compared only for the time before a node's start.

use std::collections::BTreeMap;
use std::time::Duration;

use causeway_core::command::Command;
use causeway_core::error_code::ErrorCode;
use causeway_core::ids::{LinkId, Timestamp};
use causeway_core::link::Link;
use causeway_core::operation::OperationCommand;
use causeway_core::state::State;
use causeway_replication::request_error::RequestError;
use causeway_runtime::proposer::Proposer;
use tokio::time::{Instant, sleep};

/// Time between two checks.
const INTERVAL: Duration = Duration::from_millis(500);

const MAXIMUM_SECONDS: u32 = 86_400;

/// The deadline for a switchover of these links, in seconds; none without links.
///
/// # Errors
/// [`RequestError`] if the one that was asked for cannot be kept.
pub fn choose<'a>(
    view: &State,
    links: impl IntoIterator<Item = &'a Link>,
    route_seconds: u32,
    asked: Option<u32>,
) -> Result<Option<u32>, RequestError> {
    match asked {
        Some(seconds) if seconds <= route_seconds || seconds > MAXIMUM_SECONDS => Err(RequestError::new(
            ErrorCode::InvalidRequest,
            format!(
                "the deadline must exceed the {route_seconds} s of --route-seconds, and be at most {MAXIMUM_SECONDS} s"
            ),
        )),
        Some(_) => Ok(asked),
        None => Ok(links.into_iter().map(|link| view.usual_deadline(link, route_seconds)).max()),
    }
}

/// The sentence for a plan.
#[must_use]
pub fn effect(seconds: u32) -> String {
    format!("if the standby is not open after {seconds} s, the primary would be reopened (--deadline-seconds)")
}

/// Runs until the node stops. `started` is the present time.
pub async fn enforce<P: Proposer + Sync>(proposer: P, started: Timestamp) {
    let mut deadlines: BTreeMap<(LinkId, Timestamp), Instant> = BTreeMap::new();
    loop {
        sleep(INTERVAL).await;
        let (view, now) = (proposer.view(), Instant::now());
        let deadline = |link: &Link| {
            let operation = link.advancing_switchover().filter(|_| link.extensions.stopping.is_none())?;
            let first = || {
                let usual = || view.usual_deadline(link, operation.route_seconds);
                let whole = Duration::from_secs(link.extensions.deadline_seconds.unwrap_or_else(usual).into());
                let missed = u64::try_from(started.0.saturating_sub(operation.began.0)).unwrap_or(0);
                now + whole.saturating_sub(Duration::from_millis(missed))
            };
            let key = (link.id, operation.began);
            Some((key, deadlines.get(&key).copied().unwrap_or_else(first)))
        };
        deadlines = view.links.values().filter_map(deadline).collect();
        for (&(link, began), _) in deadlines.iter().filter(|(_, deadline)| **deadline <= now) {
            let name = view.link_by_id(link).map(|link| link.spec.name.as_str());
            match proposer.propose(Command::Operation(OperationCommand::Expire { link, began })).await {
                Ok(_) => tracing::warn!(link = name, "a switchover has missed its deadline"),
                Err(error) => tracing::warn!(link = name, %error, "failed to turn a late switchover back"),
            }
        }
    }
}
