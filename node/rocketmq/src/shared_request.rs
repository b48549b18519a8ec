//! Shares one request among many concurrent callers.
//!
//! A caller never gets the result of a request that was started before its call, because that result may not reflect
//! what the caller did just before. A caller that arrives while a request is in flight waits for the next one and
//! shares it with all others that arrived in the meantime. So any number of concurrent callers wait for two requests at
//! most.

use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, PoisonError};
use std::time::Duration;

use tokio::sync::Mutex;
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
    async fn a_cancelled_request_is_started_by_the_next_caller() {
        let (look, requests) = (SharedRequest::default(), AtomicUsize::new(0));
        let gives_up = timeout(TIME / 2, asked(&look, &requests));
        let (given_up, answered) = tokio::join!(gives_up, asked(&look, &requests));
        assert!(given_up.is_err());
        assert_eq!(requests.load(Ordering::SeqCst), 2);
        assert!(answered.elapsed() >= TIME);
    }
}
