//! Readiness check: are the topics of the primary open? Brokers that elect another master can undo a switchover.

use std::time::Duration;

use causeway_api::readiness::{Check, Verdict};
use causeway_core::link::Link;
use causeway_core::state::State;
use causeway_runtime::links::standby::closed_at_primary;
use tokio::time::timeout;

use crate::instances::probe::counted;
use crate::links::names::named;
use crate::state::AdminContext;

/// A lost primary must not delay the other checks, which report it.
const TIMEOUT: Duration = Duration::from_secs(3);

/// A warning if topics are closed that a switchover or failover has opened.
pub(super) async fn check(context: &AdminContext, view: &State, link: &Link) -> Option<Check> {
    link.both_ways_since.filter(|_| link.operation.is_none())?;
    let closed = timeout(TIMEOUT, closed_at_primary(&context.instances, view, link)).await.ok()?.ok()?;
    let (topics, primary) = (counted(closed.len(), "topic"), &link.primary);
    (!closed.is_empty()).then(|| Check {
        subject: "topics".to_owned(),
        verdict: Verdict::AtRisk,
        message: format!("producers cannot write to {topics} at {primary}: {}", named(&closed)),
        advice: Some("unless you closed them, give them the write permission: mqadmin updateTopicPerm".to_owned()),
    })
}
