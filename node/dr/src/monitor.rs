//! Checks the readiness of links in the background, so that a scrape never waits for a broker.
//!
//! Only the leader checks, only while it holds a lease, and only after its metrics were read once. So the load on
//! brokers does not grow with the number of nodes, and a cluster without monitoring causes none.

pub mod metrics;
pub mod results;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use causeway_core::ids::LinkId;
use causeway_core::link::Link;
use causeway_core::state::State;
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use tokio::time::MissedTickBehavior;

use self::results::{LinkMonitor, Measurement};
use crate::context::{Asker, Context};
use crate::judge::judge;
use crate::observe::Facts;
use crate::offsets::sync::keeps_groups;
use crate::readiness;

/// On average, at most one check starts in this time.
const TICK: Duration = Duration::from_secs(1);

/// Age up to which the list of an instance's clients is used again.
const CLIENTS_AGE: Duration = Duration::from_secs(60);

/// Maximum number of checks in flight. Each request of a check has a timeout.
const CONCURRENCY: usize = 16;

/// Checks links until it is dropped.
pub async fn keep_checking(context: Context, monitor: Arc<LinkMonitor>) {
    let mut ticks = tokio::time::interval(TICK);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let (mut checks, mut running, mut paused_until) = (FuturesUnordered::new(), BTreeSet::new(), Instant::now());
    loop {
        tokio::select! {
            Some((link, measurement)) = checks.next() => {
                running.remove(&link);
                monitor.note(link, measurement);
            }
            _ = ticks.tick() => {
                if !monitor.is_wanted() || !context.acts() {
                    checks.clear();
                    running.clear();
                    monitor.clear();
                } else if paused_until <= Instant::now() {
                    let (view, mut pause) = (context.cluster.view(), Duration::ZERO);
                    let room = CONCURRENCY.saturating_sub(running.len());
                    for link in monitor.due(&view, &running, Instant::now()).into_iter().take(room) {
                        running.insert(link.id);
                        checks.push(measure(&context, Arc::clone(&view), link.clone()));
                        pause = pause.saturating_add(TICK);
                    }
                    paused_until = Instant::now() + pause.saturating_sub(TICK / 2);
                }
            }
        }
    }
}

async fn measure(context: &Context, view: Arc<State>, link: Link) -> (LinkId, Measurement) {
    let began = Instant::now();
    let asker = Asker::now(&view, &view, true);
    let asker = Asker { since: asker.since.checked_sub(CLIENTS_AGE).unwrap_or(asker.since), ..asker };
    let judgement = judge(Facts::of(context, asker, &link).await);
    let groups = judgement.facts.instances.groups.known().filter(|_| keeps_groups(&link));
    let (readiness, groups) = (readiness::shown(&judgement), groups.map(|groups| groups.list.clone()));
    (link.id, Measurement { version: link.version, began, took: began.elapsed(), readiness, groups })
}
