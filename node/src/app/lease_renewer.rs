//! Renews the node's lease, and returns it when the node stops.
//!
//! After an interruption, the lease takes effect only once the local state includes everything that was committed when
//! it was granted. So the node knows which partitions have moved to other nodes meanwhile.

use std::sync::Arc;
use std::time::Duration;

use causeway_cluster::{Error, Group, LeaseGrant, clock};
use causeway_replication::lease::{Lease, LeaseKeeper, MARGIN};
use causeway_runtime::debounce::Debounce;
use causeway_runtime::tasks::{Tasks, table};
use tokio::sync::{Mutex, mpsc, watch};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep_until, timeout};

/// Interval between requests while none succeeds.
const RETRY: Duration = Duration::from_millis(100);

/// Timeout for returning the lease. Without it, the other nodes wait until the lease expires.
const GIVE_BACK: Duration = Duration::from_secs(1);

/// Time for which the node's own thread may be busy. After that the lease is left to expire, so that others take over.
const STUCK: Duration = Duration::from_secs(10);

/// Background task that renews the lease.
pub(super) struct LeaseRenewer {
    stop: watch::Sender<bool>,
    holding: JoinHandle<()>,
}

impl LeaseRenewer {
    /// Starts to renew once the node's start is committed. Before that, the cluster cannot distinguish this process
    /// from an earlier one of the same node. If the start is rejected, the error is sent to `faults`.
    pub(super) fn begin(
        tasks: &Tasks,
        group: Group,
        introduced: impl Future<Output = Result<(), crate::app::Error>> + 'static,
        keeper: LeaseKeeper,
        faults: mpsc::Sender<crate::app::Error>,
    ) -> Self {
        let (stop, stopped) = watch::channel(false);
        let keeper = Arc::new(Mutex::new(keeper));
        let holding = tasks.spawn(table::LEASE_RENEWAL, hold(group, introduced, keeper, stopped, faults));
        Self { stop, holding }
    }

    /// Revokes the lease, so that this node writes nothing any more, and returns it to the leader.
    pub(super) async fn end(self) {
        self.stop.send_replace(true);
        // The task limits its own duration.
        let _ended = self.holding.await;
    }
}

pub(super) fn keeper() -> (LeaseKeeper, Lease) {
    let keeper = LeaseKeeper::new(clock::system(), MARGIN);
    let lease = keeper.lease();
    (keeper, lease)
}

async fn hold(
    group: Group,
    introduced: impl Future<Output = Result<(), crate::app::Error>>,
    keeper: Arc<Mutex<LeaseKeeper>>,
    mut stop: watch::Receiver<bool>,
    faults: mpsc::Sender<crate::app::Error>,
) {
    let introduced = tokio::select! {
        _ = stop.wait_for(|stop| *stop) => None,
        introduced = introduced => Some(introduced),
    };
    match introduced {
        // If the channel is full, the node is already ending.
        Some(Err(error)) => return drop(faults.try_send(error)),
        Some(Ok(())) if !renew_until(&mut stop, group.clone(), Arc::clone(&keeper)).await => return,
        _ => keeper.lock().await.revoke(),
    }
    let giving_back = async {
        // A leader accepts only leases that it has granted itself, and this one may be new. The lease granted here is
        // not used.
        group.lease().await?;
        group.return_lease().await
    };
    match timeout(GIVE_BACK, giving_back).await {
        Ok(Ok(())) => {}
        Ok(Err(error)) => tracing::debug!(%error, "the lease was not given back; the others wait for its end"),
        Err(_) => tracing::debug!("the lease was not given back in time; the others wait for its end"),
    }
}

/// Renews on a thread of its own, because one pass over a hundred thousand partitions can outlast a lease. Returns
/// false if that thread has failed.
async fn renew_until(stop: &mut watch::Receiver<bool>, group: Group, keeper: Arc<Mutex<LeaseKeeper>>) -> bool {
    let (pulse, mut pulses) = watch::channel(Instant::now());
    let renewing = causeway_host::spawn_thread("lease", async move || {
        let (mut keeper, last_pulse) = (keeper.lock().await, pulses.clone());
        tokio::select! {
            biased;
            _ = pulses.wait_for(|_| false) => {}
            () = renew(&group, &mut keeper, last_pulse) => {}
        }
    });
    let Ok(mut renewing) = renewing else { return false };
    loop {
        tokio::select! {
            _ = stop.wait_for(|stop| *stop) => return true,
            _ = &mut renewing => return false,
            () = tokio::time::sleep(STUCK / 10) => pulse.send_modify(|at| *at = Instant::now()),
        }
    }
}

async fn renew(group: &Group, keeper: &mut LeaseKeeper, mut pulses: watch::Receiver<Instant>) {
    let (terms, clock) = (group.lease_terms(), clock::system());
    let mut warning = MissingLeaseWarning::default();
    while pulses.wait_for(|pulse| pulse.elapsed() < STUCK).await.is_ok() {
        let asked = Instant::now();
        let answer = timeout(terms.length, group.lease()).await;
        let again = match answer {
            Ok(Ok(LeaseGrant { until, applied_at_least })) => {
                let held = keeper.extend(until)
                    || group.wait_for(applied_at_least, until.saturating_since(clock.now())).await && {
                        keeper.renew(until);
                        true
                    };
                warning.over(held);
                terms.renew_every
            }
            Ok(Err(error)) => {
                warning.go_on(&error, terms.down_after(), || why(group, &error));
                RETRY
            }
            Err(_) => {
                let error = Error::Timeout { waited: terms.length };
                warning.go_on(&error, terms.down_after(), || why(group, &error));
                RETRY
            }
        };
        sleep_until(asked + again).await;
        if again == RETRY {
            // Prevents a busy loop if requests are rejected immediately.
            tokio::time::sleep(RETRY).await;
        }
    }
}

/// Reason why no lease is granted. None for a removed node, which logs its removal separately.
fn why(group: &Group, error: &Error) -> Option<String> {
    group.removed().is_none().then(|| group.explainer().explain(error))
}

/// Warns once if no lease has been granted for longer than a lease lasts.
#[derive(Default)]
struct MissingLeaseWarning(Debounce);

impl MissingLeaseWarning {
    fn go_on(&mut self, error: &Error, time_limit: Duration, why: impl FnOnce() -> Option<String>) {
        if self.0.see(time_limit)
            && let Some(why) = why()
        {
            tracing::warn!(why, "no lease is granted: this node copies nothing until one is");
        } else {
            tracing::debug!(%error, "no lease yet");
        }
    }

    fn over(&mut self, held: bool) {
        if held && self.0.end() {
            tracing::info!("a lease is granted again");
        }
    }
}

#[cfg(test)]
mod tests {
    use causeway_test_support::captured::Lines;

    use super::*;

    #[test]
    fn that_no_lease_is_granted_is_reported_once_and_not_by_a_node_that_was_removed() {
        let lines = Lines::default();
        let _listening = lines.listen();
        let error = Error::NotLeader { leader: None };
        for (removed, reported) in [(true, 0), (false, 1)] {
            let mut warning = MissingLeaseWarning::default();
            for _ in 0..3 {
                warning.go_on(&error, Duration::ZERO, || (!removed).then(|| "no majority".to_owned()));
            }
            assert_eq!(lines.about("no lease is granted").len(), reported, "removed: {removed}");
        }
    }
}
