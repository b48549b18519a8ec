//! Shares one request among many concurrent callers.
//!
//! A caller never gets the result of a request that was started before its call, because that result may not reflect
//! what the caller did just before. A caller that arrives while a request is in flight waits for the next one and
//! shares it with all others that arrived in the meantime. So any number of concurrent callers wait for two requests at
//! most.

use std::collections::{BTreeMap, HashMap};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, PoisonError, Weak};
use std::time::Duration;

use tokio::sync::{Mutex, OnceCell};
use tokio::time::{Instant, sleep, sleep_until};

/// With more callers than this, the server gets a pause between two requests, in which further callers gather.
const CROWD: u64 = 32;
const PAUSE: Duration = Duration::from_millis(250);

/// One value for each broker that was asked for.
#[derive(Default)]
pub(crate) struct ByBroker<T>(std::sync::Mutex<HashMap<String, Arc<T>>>);

impl<T: Default> ByBroker<T> {
    pub(crate) fn of(&self, broker: &str) -> Arc<T> {
        Arc::clone(self.0.lock().unwrap_or_else(PoisonError::into_inner).entry(broker.to_owned()).or_default())
    }
}

/// Shares the results of one kind of request.
pub(crate) struct SharedRequest<T> {
    /// Number of callers so far.
    callers: AtomicU64,
    latest: Mutex<Option<Latest<T>>>,
}

struct Latest<T> {
    /// Number of callers when the request was started. The result is valid for all of them.
    valid_for: u64,
    /// End of the pause after it.
    pause_ends: Option<Instant>,
    answer: T,
}

impl<T> Default for SharedRequest<T> {
    fn default() -> Self {
        Self { callers: AtomicU64::new(0), latest: Mutex::default() }
    }
}

impl<T: Clone> SharedRequest<T> {
    /// Returns the result of a request that starts after this call. May be cancelled at any time: the next caller then
    /// starts the request.
    pub(crate) async fn get<F: Future<Output = T>>(&self, request: impl FnOnce() -> F) -> T {
        self.get_after(Duration::ZERO, request).await
    }

    /// The same, with a time in which further callers can join before the request starts.
    pub(crate) async fn get_after<F: Future<Output = T>>(&self, gathering: Duration, request: impl FnOnce() -> F) -> T {
        let number = self.callers.fetch_add(1, Ordering::SeqCst);
        let mut latest = self.latest.lock().await;
        if let Some(latest) = latest.as_ref().filter(|latest| number < latest.valid_for) {
            return latest.answer.clone();
        }
        if let Some(end) = latest.as_ref().and_then(|latest| latest.pause_ends) {
            sleep_until(end).await;
        }
        if !gathering.is_zero() {
            sleep(gathering).await;
        }
        let valid_for = self.callers.load(Ordering::SeqCst);
        // Boxed, so that thousands of callers that only wait need no room for it.
        let answer = Box::pin(request()).await;
        let pause_ends = (valid_for.saturating_sub(number) > CROWD).then(|| Instant::now() + PAUSE);
        *latest = Some(Latest { valid_for, pause_ends, answer: answer.clone() });
        answer
    }
}

/// Shares equal requests that are made at almost the same time. Nobody waits for one that is in flight.
pub(crate) struct Gathered<K, T>(std::sync::Mutex<BTreeMap<K, Weak<OnceCell<T>>>>);

impl<K, T> Default for Gathered<K, T> {
    fn default() -> Self {
        Self(std::sync::Mutex::default())
    }
}

impl<K: Ord, T: Clone> Gathered<K, T> {
    /// Returns the result of a request that starts after this call, and at most `gathering` later.
    pub(crate) async fn get<F: Future<Output = T>>(
        &self,
        key: K,
        gathering: Duration,
        request: impl FnOnce() -> F,
    ) -> T {
        let open = || self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let answer = {
            let mut open = open();
            open.retain(|_, answer| answer.strong_count() > 0);
            let answer = open.get(&key).and_then(Weak::upgrade).unwrap_or_default();
            open.insert(key, Arc::downgrade(&answer));
            answer
        };
        let ask = || async {
            sleep(gathering).await;
            open().retain(|_, other| other.as_ptr() != Arc::as_ptr(&answer));
            request().await
        };
        answer.get_or_init(ask).await.clone()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::AtomicUsize;
    use std::time::Duration;

    use tokio::time::{Instant, sleep, timeout};

    use super::*;

    const TIME: Duration = Duration::from_millis(250);

    /// Asks; the answer says when its question was put.
    async fn asked(look: &SharedRequest<Instant>, requests: &AtomicUsize) -> Instant {
        let request = async {
            requests.fetch_add(1, Ordering::SeqCst);
            let put = Instant::now();
            sleep(TIME).await;
            put
        };
        look.get(|| request).await
    }

    #[tokio::test(start_paused = true)]
    async fn concurrent_callers_share_a_response_but_never_an_older_one() {
        let (look, requests) = (Arc::new(SharedRequest::default()), Arc::new(AtomicUsize::new(0)));
        let began = Instant::now();
        let askers = (0..100_u64).map(|number| {
            let (look, requests) = (Arc::clone(&look), Arc::clone(&requests));
            tokio::spawn(async move {
                sleep(Duration::from_millis(number % 10)).await;
                let callers = Instant::now();
                assert!(asked(&look, &requests).await >= callers, "what was asked before may not show what came since");
            })
        });
        for asker in askers.collect::<Vec<_>>() {
            asker.await.unwrap();
        }
        assert_eq!(requests.load(Ordering::SeqCst), 2);
        assert_eq!(began.elapsed(), TIME * 2);
        asked(&look, &requests).await;
        assert_eq!(requests.load(Ordering::SeqCst), 3, "a later asker asks again");
    }

    #[tokio::test(start_paused = true)]
    async fn equal_requests_are_gathered_until_one_has_started() {
        let (gathered, began) = (Gathered::default(), Instant::now());
        let ask = async |key: char, after: u64| {
            sleep(Duration::from_millis(after)).await;
            let request = async {
                let started = began.elapsed().as_millis();
                sleep(TIME).await;
                started
            };
            gathered.get(key, Duration::from_millis(20), || request).await
        };
        assert_eq!(tokio::join!(ask('a', 0), ask('a', 15), ask('b', 15), ask('a', 25)), (20, 20, 35, 45));
        let (given_up, started) = tokio::join!(timeout(TIME / 2, ask('a', 0)), ask('a', 5));
        assert!(given_up.is_err() && started < began.elapsed().as_millis());
    }

    #[tokio::test(start_paused = true)]
    async fn a_cancelled_request_is_started_by_the_next_caller() {
        let (look, requests) = (SharedRequest::default(), AtomicUsize::new(0));
        let gives_up = timeout(TIME / 2, asked(&look, &requests));
        let (given_up, answered) = tokio::join!(gives_up, asked(&look, &requests));
        assert!(given_up.is_err());
        assert_eq!(requests.load(Ordering::SeqCst), 2);
        assert!(answered.elapsed() >= TIME);
    }
}
