//! Checks the readiness of links in the background, so that a scrape never waits for a broker.
//!
//! Only the leader checks, only while it holds a lease, and only after its metrics were read once. So the load on
//! brokers does not grow with the number of nodes, and a cluster without monitoring causes none.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use actix_web::web::Data;
use causeway_api::link::GroupList;
use causeway_api::node_figures::{LeaseState, NodeFigures};
use causeway_api::readiness::Readiness;
use causeway_core::ids::LinkId;
use causeway_core::link::Link;
use causeway_core::state::State;
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use tokio::time::MissedTickBehavior;

use crate::links::readiness::assess;
use crate::state::AppState;
use crate::state::monitor::Measurement;

/// At most one check starts in this time.
const TICK: Duration = Duration::from_secs(1);

/// Maximum number of checks in flight. Each request of a check has a timeout.
const CONCURRENCY: usize = 4;

/// Readiness of a link, and the consumer groups that were compared for it.
pub(crate) type Assessment = (Readiness, Option<GroupList>);

/// True if this node reports the metrics of links. A leader that lost its majority has no lease.
pub(crate) fn reports(node: &NodeFigures) -> bool {
    node.leads && node.lease != LeaseState::None
}

/// Checks links until it is dropped.
pub(crate) async fn keep_checking(site: Data<AppState>) {
    let monitor = &site.context.monitor;
    let mut ticks = tokio::time::interval(TICK);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let (mut checks, mut running) = (FuturesUnordered::new(), BTreeSet::new());
    loop {
        tokio::select! {
            Some((link, measurement)) = checks.next() => {
                running.remove(&link);
                monitor.note(link, measurement);
            }
            _ = ticks.tick() => {
                if !monitor.is_wanted() || !reports(&site.context.nodes.own().figures) {
                    checks.clear();
                    running.clear();
                    monitor.clear();
                } else if running.len() < CONCURRENCY {
                    let view = site.context.cluster.view();
                    if let Some(link) = monitor.next(&view, &running, Instant::now()) {
                        running.insert(link.id);
                        checks.push(measure(&site, Arc::clone(&view), link.clone()));
                    }
                }
            }
        }
    }
}

async fn measure(site: &AppState, view: Arc<State>, link: Link) -> (LinkId, Measurement) {
    let began = Instant::now();
    let (readiness, groups) = assess(site, &view, &view, &link, true).await;
    (link.id, Measurement { version: link.version, began, took: began.elapsed(), readiness, groups })
}
