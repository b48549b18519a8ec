//! Requests in flight on one connection.
//!
//! Bounded: a full table refuses new requests at once. When the connection is lost, every waiting request fails, and
//! later ones are refused with the same error. Never blocks; the lock is held for one map operation only.

use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::Waker;

use tokio::sync::oneshot;

use crate::error::Error;
use crate::wire::frame::Frame;

/// Maximum number of requests in flight per connection. Each queue holds a pull, so it is above any number of queues.
const MAX_PENDING: usize = if cfg!(test) { 4096 } else { 1 << 22 };

/// Result delivered to a waiting request.
pub(crate) type Answer = Result<Frame, Error>;

/// Shared by a session and its reader task.
pub(crate) struct Pending {
    address: Arc<str>,
    table: Mutex<Table>,
    /// Equals `table.lost.is_some()`, readable without the lock.
    closed: AtomicBool,
    /// Responses received so far. Tells a slow peer from a silent one.
    received: AtomicU64,
    /// Waker of the writer that waits for space in the socket buffer. It must be woken when the connection closes.
    stalled_writer: Mutex<Option<Waker>>,
}

#[derive(Default)]
struct Table {
    waiting: HashMap<i32, oneshot::Sender<Answer>>,
    next: i32,
    lost: Option<Error>,
}

impl Pending {
    pub(crate) fn new(address: Arc<str>) -> Self {
        Self {
            address,
            table: Mutex::default(),
            closed: AtomicBool::new(false),
            received: AtomicU64::new(0),
            stalled_writer: Mutex::default(),
        }
    }

    pub(crate) fn address(&self) -> &Arc<str> {
        &self.address
    }

    /// Reserves an opaque number that no request in flight uses.
    pub(crate) fn register(&self) -> Result<(i32, oneshot::Receiver<Answer>), Error> {
        let mut table = self.lock();
        if let Some(error) = &table.lost {
            return Err(error.clone());
        }
        if table.waiting.len() >= MAX_PENDING {
            return Err(Error::Overloaded { address: self.address.to_string() });
        }
        let opaque = loop {
            let candidate = table.next;
            table.next = if candidate == i32::MAX { 0 } else { candidate + 1 };
            if !table.waiting.contains_key(&candidate) {
                break candidate;
            }
        };
        let (sender, receiver) = oneshot::channel();
        table.waiting.insert(opaque, sender);
        Ok((opaque, receiver))
    }

    /// Delivers a response. Drops it if its request was abandoned.
    pub(crate) fn complete(&self, frame: Frame) {
        self.received.fetch_add(1, Ordering::Relaxed);
        let waiter = self.lock().waiting.remove(&frame.opaque);
        if let Some(waiter) = waiter {
            // The request may have been abandoned just now; the response is then of no use.
            let _unused = waiter.send(Ok(frame));
        }
    }

    /// Releases a reserved number.
    pub(crate) fn forget(&self, opaque: i32) {
        self.lock().waiting.remove(&opaque);
    }

    /// Marks the connection as lost and fails every waiting request. Only the first reason is kept.
    pub(crate) fn lose(&self, reason: Error) {
        let waiting = {
            let mut table = self.lock();
            if table.lost.is_some() {
                return;
            }
            table.lost = Some(reason.clone());
            self.closed.store(true, Ordering::Release);
            std::mem::take(&mut table.waiting)
        };
        for waiter in waiting.into_values() {
            let _unused = waiter.send(Err(reason.clone()));
        }
        if let Some(waker) = lock(&self.stalled_writer).take() {
            waker.wake();
        }
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.closed.load(Ordering::Acquire)
    }

    /// Error that closed the connection.
    pub(crate) fn reason(&self) -> Error {
        self.lock()
            .lost
            .clone()
            .unwrap_or_else(|| Error::ConnectionLost { address: self.address.to_string(), reason: "closed".to_owned() })
    }

    pub(crate) fn received(&self) -> u64 {
        self.received.load(Ordering::Relaxed)
    }

    /// Number of requests in flight.
    pub(crate) fn len(&self) -> usize {
        self.lock().waiting.len()
    }

    /// Registers the writer that waits for space. It must check [`Self::is_closed`] after this call.
    pub(crate) fn stall(&self, waker: &Waker) {
        let mut stalled = lock(&self.stalled_writer);
        if !stalled.as_ref().is_some_and(|known| known.will_wake(waker)) {
            *stalled = Some(waker.clone());
        }
    }

    fn lock(&self) -> MutexGuard<'_, Table> {
        lock(&self.table)
    }
}

/// Ignores poisoning: operations on the guarded map cannot stop half-way, so its content is still valid.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn answer(opaque: i32) -> Frame {
        Frame { opaque, flag: 1, ..Frame::default() }
    }

    #[test]
    fn an_answer_reaches_its_own_waiter_only() {
        let pending = Pending::new("a:1".into());
        let (first, mut first_answer) = pending.register().unwrap();
        let (second, mut second_answer) = pending.register().unwrap();
        assert_ne!(first, second);
        pending.complete(answer(second));
        pending.complete(answer(77));
        assert_eq!(second_answer.try_recv().unwrap().unwrap().opaque, second);
        assert!(first_answer.try_recv().is_err());
        assert_eq!(pending.len(), 1);
    }

    #[test]
    fn the_table_is_bounded() {
        let pending = Pending::new("a:1".into());
        let waiting: Vec<_> = (0..MAX_PENDING).map(|_| pending.register().unwrap()).collect();
        assert!(matches!(pending.register(), Err(Error::Overloaded { .. })));
        pending.forget(waiting[17].0);
        assert!(pending.register().is_ok());
    }

    #[test]
    fn a_lost_connection_fails_all_requests_with_the_first_reason() {
        let pending = Pending::new("a:1".into());
        let (_, mut waiting) = pending.register().unwrap();
        pending.lose(Error::malformed("a:1", "first"));
        pending.lose(Error::Closed);
        assert_eq!(waiting.try_recv().unwrap(), Err(Error::malformed("a:1", "first")));
        assert_eq!(pending.register().unwrap_err(), Error::malformed("a:1", "first"));
        assert!(pending.is_closed() && pending.len() == 0);
    }

    #[test]
    fn opaque_numbers_wrap_and_skip_those_in_use() {
        let pending = Pending::new("a:1".into());
        let (first, _held) = pending.register().unwrap();
        assert_eq!(first, 0);
        lock(&pending.table).next = i32::MAX;
        assert_eq!(pending.register().unwrap().0, i32::MAX);
        assert_eq!(pending.register().unwrap().0, 1);
    }
}
