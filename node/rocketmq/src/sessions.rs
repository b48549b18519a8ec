//! Connection pool of one client: one connection per address and purpose, opened on first use.
//!
//! Each slot has at most one connection attempt at a time; all requests that waited for a failed attempt get its error.
//! There is no other back-off: callers wait between their retries. Pulls and sends never share a connection, so a long
//! poll with a large response never delays a send. At a proxy each queue is pulled over its own connection. A
//! connection that the broker is about to close as idle is never reused.

use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

use crate::error::Error;
use crate::session::Session;
use crate::socket::SocketOptions;

/// Brokers close a connection after 120 s without traffic; ours are replaced earlier.
const IDLE_LIMIT: Duration = Duration::from_secs(100);

/// Number of connections that this process has opened.
static OPENED: AtomicU64 = AtomicU64::new(0);

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Purpose {
    /// Idempotent requests: pulls, offsets, routes, topics.
    Ask,
    /// Pulls of one queue at a proxy, by the hash of the queue. A proxy drops a response while more than 64 KiB of
    /// others wait for the same connection (Apache `AbstractRemotingActivity.writeResponse`, 5.5.0), and the client
    /// would run into its timeout. With one pull at a time per connection nothing piles up.
    Pull(u64),
    /// Sends. Each stripe has its own connection.
    Send(usize),
}

pub(crate) struct Sessions {
    ask: SocketOptions,
    send: SocketOptions,
    slots: Mutex<HashMap<Key, Arc<Slot>>>,
}

#[derive(Clone, PartialEq, Eq, Hash)]
struct Key {
    address: Arc<str>,
    purpose: Purpose,
}

#[derive(Default)]
struct Slot {
    live: Mutex<Option<Arc<Session>>>,
    /// Held while connecting; keeps time and error of the last failed attempt.
    opening: tokio::sync::Mutex<Option<(Instant, Error)>>,
}

impl Sessions {
    /// Starts without connections. `options` apply to `Ask` and `Pull`; connections for sends are also reset on close.
    pub(crate) fn new(options: SocketOptions) -> Self {
        let send = SocketOptions { abort_on_close: true, ..options.clone() };
        Self { ask: options, send, slots: Mutex::default() }
    }

    /// Returns the live connection or opens a new one.
    pub(crate) async fn get(&self, address: &Arc<str>, purpose: Purpose) -> Result<Arc<Session>, Error> {
        let asked = Instant::now();
        let slot = self.slot(address, purpose);
        if let Some(session) = slot.usable() {
            return Ok(session);
        }
        let mut last_failure = slot.opening.lock().await;
        if let Some(session) = slot.usable() {
            return Ok(session);
        }
        if let Some((at, error)) = last_failure.as_ref()
            && *at > asked
        {
            return Err(error.clone());
        }
        let options = match purpose {
            Purpose::Ask | Purpose::Pull(_) => &self.ask,
            Purpose::Send(_) => &self.send,
        };
        let generation = OPENED.fetch_add(1, Ordering::Relaxed).saturating_add(1);
        // Boxed, because every request contains this future.
        match Box::pin(Session::open(Arc::clone(address), options, generation)).await {
            Ok(session) => {
                let session = Arc::new(session);
                *lock(&slot.live) = Some(Arc::clone(&session));
                *last_failure = None;
                Ok(session)
            }
            Err(error) => {
                *last_failure = Some((Instant::now(), error.clone()));
                Err(error)
            }
        }
    }

    /// Generation of the live connection, if there is one. Unique for every connection ever opened.
    pub(crate) fn generation(&self, address: &Arc<str>, purpose: Purpose) -> Option<u64> {
        self.live(address, purpose).map(|session| session.generation())
    }

    /// The live connection, if there is one.
    pub(crate) fn live(&self, address: &Arc<str>, purpose: Purpose) -> Option<Arc<Session>> {
        let key = Key { address: Arc::clone(address), purpose };
        let slot = lock(&self.slots).get(&key).cloned()?;
        slot.usable()
    }

    /// Removes every connection to an address from the pool. Requests in flight still get their responses.
    pub(crate) fn retire(&self, address: &str) {
        lock(&self.slots).retain(|key, _| &*key.address != address);
    }

    /// Number of sends in flight.
    pub(crate) fn sends_in_flight(&self) -> usize {
        let sends = |(key, slot): (&Key, &Arc<Slot>)| matches!(key.purpose, Purpose::Send(_)).then(|| Arc::clone(slot));
        let slots: Vec<_> = lock(&self.slots).iter().filter_map(sends).collect();
        slots.iter().filter_map(|slot| lock(&slot.live).clone()).map(|session| session.waiting()).sum()
    }

    /// Closes every connection.
    pub(crate) fn close_all(&self) {
        let slots = std::mem::take(&mut *lock(&self.slots));
        for slot in slots.into_values() {
            if let Some(session) = lock(&slot.live).take() {
                session.close(Error::Closed);
            }
        }
    }

    fn slot(&self, address: &Arc<str>, purpose: Purpose) -> Arc<Slot> {
        let key = Key { address: Arc::clone(address), purpose };
        Arc::clone(lock(&self.slots).entry(key).or_default())
    }
}

impl Slot {
    fn usable(&self) -> Option<Arc<Session>> {
        let mut live = lock(&self.live);
        let session = live.as_ref()?;
        if session.is_closed() || (session.waiting() == 0 && session.idle() > IDLE_LIMIT) {
            live.take();
            return None;
        }
        Some(Arc::clone(session))
    }
}

/// Ignores poisoning: operations on the guarded map cannot stop half-way, so its content is still valid.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
