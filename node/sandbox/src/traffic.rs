//! The producer: sends orders to one region at a steady rate.

use std::sync::Arc;
use std::time::Duration;

use causeway_replication::clock;
use causeway_rocketmq::wire::batch::Batch;
use causeway_rocketmq::{Client, Content, OutgoingBatch, Queue, SendOutcome};
use tokio::sync::watch;
use tokio::time::Instant;

use crate::ledger::Ledger;
use crate::order::{Lane, Order};
use crate::place::{ORDERS, Place};

/// Time between two rounds of batches.
const ROUND: Duration = Duration::from_millis(20);

/// Largest batch. A round is much smaller.
const BATCH_BYTES: usize = 1024 * 1024;

/// Time between two requests for the route. Apache's clients take 30 s.
const ROUTE_INTERVAL: Duration = Duration::from_secs(1);

/// Sends until `stop` changes. Pauses while the route shows the topic closed, as during a switchover.
///
/// # Errors
/// When the broker refused an order, or did not answer: the orders that it holds are unknown then.
pub(crate) async fn produce(
    client: Client,
    origin: Place,
    orders_per_second: u64,
    ledger: Arc<Ledger>,
    mut stop: watch::Receiver<bool>,
) -> Result<(), String> {
    let mut timer = tokio::time::interval(ROUND);
    timer.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Skip);
    let started = Instant::now();
    let (mut queues, mut next_route, mut scheduled) = (Vec::new(), started, 0);
    loop {
        tokio::select! {
            biased;
            _ = stop.changed() => return Ok(()),
            _ = timer.tick() => {}
        }
        if Instant::now() >= next_route {
            queues = writable_queues(&client).await;
            next_route = Instant::now() + ROUTE_INTERVAL;
        }
        let elapsed = u64::try_from(started.elapsed().as_millis()).unwrap_or(u64::MAX);
        let before = std::mem::replace(&mut scheduled, orders_per_second.saturating_mul(elapsed) / 1000);
        // At most one second of orders after a pause.
        let due = (scheduled - before).min(orders_per_second);
        for (position, queue) in (0_u64..).zip(&queues) {
            let (lane, share) = (Lane { origin, queue: queue.id }, share_of(due, position, queues.len()));
            if share > 0 && send(&client, queue, lane, ledger.next_sequence(lane), share).await? {
                ledger.acknowledged(lane, share);
            }
        }
    }
}

async fn writable_queues(client: &Client) -> Vec<Queue> {
    client.refresh_route(ORDERS).await.map(|route| route.writable_queues()).unwrap_or_default()
}

/// Part of `due` for the queue at `position` of `count`.
fn share_of(due: u64, position: u64, count: usize) -> u64 {
    let count = u64::try_from(count).unwrap_or(1).max(1);
    due / count + u64::from(position < due % count)
}

/// Returns true if the broker stored the orders, and false if it is busy or the topic was closed.
async fn send(client: &Client, queue: &Queue, lane: Lane, first: u64, count: u64) -> Result<bool, String> {
    let mut batch = Batch::new(BATCH_BYTES);
    for sequence in first..first + count {
        let order = Order { lane, sequence };
        let properties = format!("KEYS\u{1}{order}\u{2}TAGS\u{1}{}\u{2}", order.tag());
        batch.push(0, &order.body(), properties.as_bytes()).map_err(|error| error.to_string())?;
    }
    match client.send(queue, OutgoingBatch::new(Content::Batch(batch.take()), clock::now().0)).await {
        SendOutcome::Stored { .. } => Ok(true),
        SendOutcome::NotStored(refusal) if !refusal.is_permanent() => Ok(false),
        SendOutcome::NotStored(_) if writable_queues(client).await.is_empty() => Ok(false),
        SendOutcome::NotStored(refusal) => Err(format!("{} refused an order: {refusal:?}", lane.origin)),
        SendOutcome::Unknown(error) => Err(format!("{} did not answer a send: {error}", lane.origin)),
    }
}

#[cfg(test)]
mod tests {
    use super::share_of;

    #[test]
    fn shares_add_up() {
        for due in 0..50 {
            assert_eq!((0..8).map(|position| share_of(due, position, 8)).sum::<u64>(), due);
        }
    }
}
