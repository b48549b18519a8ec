//! Limits the time for which the failover of a site waits for one stage.
//!
//! The state machine has no clock, so every node measures the time from the moment at which it first sees a stage. The
//! first proposal ends the wait; later ones change nothing.

use std::collections::BTreeMap;
use std::time::Duration;

use causeway_core::command::Command;
use causeway_core::name::Name;
use causeway_core::operation::OperationKind;
use causeway_core::site::{Site, SiteCommand};
use causeway_runtime::proposer::Proposer;
use tokio::time::{Instant, sleep};

/// Time between two checks.
const INTERVAL: Duration = Duration::from_secs(1);

/// Name and version of a site, and a stage of its failover.
type Stage = (Name, u64, u32);

/// Runs until the node stops.
pub async fn end_waits<P: Proposer + Sync>(proposer: P) {
    let mut deadlines: BTreeMap<Stage, Instant> = BTreeMap::new();
    loop {
        sleep(INTERVAL).await;
        let now = Instant::now();
        let deadline = |(stage, limit): (Stage, Duration)| {
            let deadline = deadlines.get(&stage).copied().unwrap_or(now + limit);
            (stage, deadline)
        };
        deadlines = proposer.view().sites.values().filter_map(awaited).map(deadline).collect();
        for ((site, version, stage), _) in deadlines.iter().filter(|(_, deadline)| **deadline <= now) {
            tracing::warn!(%site, stage, "a failover of a site stops waiting for a stage");
            let end = SiteCommand::EndWait { site: site.clone(), version: *version, stage: *stage };
            if let Err(error) = proposer.propose(Command::Site(end)).await {
                tracing::warn!(%site, stage, %error, "failed to start the next stage of a site");
            }
        }
    }
}

/// The stage that holds up later ones in a failover, and the time for which it may.
fn awaited(site: &Site) -> Option<(Stage, Duration)> {
    let operation = site.current().filter(|operation| operation.request.kind == OperationKind::Failover)?;
    let limit = Duration::from_secs(operation.request.stage_seconds.into());
    operation.has_later_stage().then(|| ((site.spec.name.clone(), site.version, operation.stage), limit))
}
