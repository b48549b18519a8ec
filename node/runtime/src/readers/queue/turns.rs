//! Limits the pages that a run holds, whatever its number of queues: those with a backlog take turns.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;

use super::{Part, QueueReader};

/// Pages of one broker that a run reads or holds at a time.
const PAGES: usize = 16;
/// A page up to this size needs no turn, in bytes. A quiet queue costs as much.
const SMALL_BYTES: usize = 32 << 10;
/// Interval at which a read that has a turn is checked for failure.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// By broker, so that a silent one delays no other.
#[derive(Default)]
pub(in crate::readers) struct Turns(Mutex<BTreeMap<String, Arc<Semaphore>>>);

impl Turns {
    fn at(&self, broker: &str) -> Arc<Semaphore> {
        let mut turns = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        Arc::clone(turns.entry(broker.to_owned()).or_insert_with(|| Arc::new(Semaphore::new(PAGES))))
    }
}

impl QueueReader<'_> {
    /// Like [`Self::next`], but other queues of the run may wait until the part is dropped.
    pub async fn next_in_turn(&mut self) -> Option<Part> {
        let (turns, before) = (self.run.turns.at(&self.queue.1.broker), self.position);
        let mut needs_turn = self.run.unless_ended(self.has_backlog()).await.ok()?;
        let mut may_read_again = true;
        loop {
            let mut turn = if needs_turn { Some(self.wait_for_turn(&turns).await?) } else { None };
            let mut part = self.next_while_it_works(&mut turn).await?;
            part.turn = turn.or_else(|| Arc::clone(&turns).try_acquire_owned().ok());
            let is_small = part.page.as_ref().is_none_or(|page| page.bytes <= SMALL_BYTES);
            if part.turn.is_some() || is_small || !std::mem::take(&mut may_read_again) {
                return Some(part);
            }
            // The backlog has come during a long poll or an outage. It is read again in its turn.
            (self.position, self.feed, needs_turn) = (before, None, true);
        }
    }

    /// True if a read is known to return at once. A long poll must not keep a turn.
    async fn has_backlog(&self) -> bool {
        let Some(position) = self.position else { return false };
        let end = match &self.feed {
            Some(feed) => feed.window.borrow().end,
            None => self.run.feeds.brokers.offset(&self.queue, None).await.ok(),
        };
        let is_open = self.until.is_none_or(|until| position.next < until);
        is_open && end.is_some_and(|end| position.next < end)
    }

    async fn wait_for_turn(&self, turns: &Arc<Semaphore>) -> Option<OwnedSemaphorePermit> {
        if turns.available_permits() == 0 {
            self.feed.iter().for_each(|feed| feed.release());
        }
        self.run.unless_ended(Arc::clone(turns).acquire_owned()).await.ok()?.ok()
    }

    /// Gives the turn up if the read waits with a problem.
    async fn next_while_it_works(&mut self, turn: &mut Option<OwnedSemaphorePermit>) -> Option<Part> {
        let (run, name) = (self.run, self.name.clone());
        let mut next = pin!(self.next());
        while turn.is_some() {
            if let Ok(part) = timeout(CHECK_INTERVAL, &mut next).await {
                return part;
            }
            turn.take_if(|_| run.has_problem(&name));
        }
        next.await
    }
}
