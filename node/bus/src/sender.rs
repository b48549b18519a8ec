//! Makes single attempts at a target, and finds the size of batches that it takes in time.

use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use causeway_core::error_code::ErrorCode;
use causeway_targets::{Event, Outcome};
use tokio::time::Instant;

use crate::open::{Opened, hide_secrets, no_answer};
use crate::pacing::Pacer;

const FIRST_SIZE: usize = 16;

/// Time for which batches do not grow after one was too large.
const HOLD: Duration = Duration::from_secs(60);

/// After so many attempts in a row with trouble, each further one is followed by a pause. Batches wait by themselves
/// too, but a backlog has thousands of them.
const TROUBLES: u32 = 8;
const TROUBLE_PAUSE: Duration = Duration::from_millis(100);

pub(crate) struct Sender {
    pub(crate) opened: Opened,
    pub(crate) pacer: Pacer,
    /// The size of the next batch, and the time from which it may grow.
    size: Mutex<(usize, Instant)>,
    troubles: AtomicU32,
}

impl Sender {
    pub(crate) fn new(mut opened: Opened, events_per_second: Option<u32>) -> Self {
        let pacer = Pacer::new(opened.target.interval(), events_per_second);
        opened.batch_size = opened.batch_size.min(pacer.batch_size());
        // Whoever lets batches wait wants them whole.
        let size = if opened.linger.is_zero() { FIRST_SIZE.min(opened.batch_size) } else { opened.batch_size };
        Self { size: Mutex::new((size, Instant::now())), troubles: 0.into(), opened, pacer }
    }

    fn size(&self) -> MutexGuard<'_, (usize, Instant)> {
        self.size.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn batch_size(&self) -> usize {
        self.size().0
    }

    /// A target may repeat its secrets in an answer.
    pub(crate) fn hide_secrets(&self, text: &str) -> String {
        hide_secrets(&self.opened.secrets, text)
    }

    pub(crate) fn place(&self) -> String {
        self.hide_secrets(&self.opened.target.place())
    }

    /// Returns the outcomes of the first events. After [`Outcome::Split`] the next batch is smaller.
    pub(crate) async fn send(&self, events: &[Event]) -> Vec<Outcome> {
        let (Opened { target, timeout, batch_size, .. }, began) = (&self.opened, Instant::now());
        let mut outcomes = match tokio::time::timeout(*timeout, target.deliver(events)).await {
            Ok(outcomes) if !outcomes.is_empty() => outcomes,
            Ok(_) => vec![Outcome::Blocked { code: ErrorCode::Internal, why: "the target gave no outcome".into() }],
            Err(_) => vec![no_answer(*timeout)],
        };
        if !outcomes.iter().all(Outcome::is_trouble) {
            self.troubles.store(0, Ordering::Relaxed);
        } else if self.troubles.fetch_add(1, Ordering::Relaxed) >= TROUBLES {
            self.pacer.pause(TROUBLE_PAUSE);
        }
        let ((size, grows_at), took, now) = (&mut *self.size(), began.elapsed(), Instant::now());
        match outcomes.iter().find(|outcome| matches!(outcome, Outcome::Split(_))) {
            Some(split) if events.len() == 1 => (outcomes, *grows_at) = (vec![Outcome::Never(split.reason())], now),
            Some(_) => (*size, *grows_at) = (events.len() / 2, now + HOLD),
            None if took >= *timeout => *size = 1,
            None if took > *timeout / 2 => *size = events.len().div_ceil(2),
            None if took < *timeout / 4 && now >= *grows_at && !outcomes.iter().any(Outcome::is_trouble) => {
                *size = (events.len() * 2).clamp(*size, *batch_size)
            }
            None => {}
        }
        outcomes
    }
}

#[cfg(test)]
mod tests {
    use causeway_targets::Target;
    use futures::FutureExt as _;
    use futures::future::BoxFuture;

    use super::*;

    /// Takes 150 ms for each event, and refuses more than so many at once.
    struct Slow(usize);

    impl Target for Slow {
        fn place(&self) -> String {
            String::new()
        }

        fn test(&self) -> BoxFuture<'_, Result<&'static str, Outcome>> {
            async { Ok("") }.boxed()
        }

        fn deliver<'a>(&'a self, events: &'a [Event]) -> BoxFuture<'a, Vec<Outcome>> {
            async move {
                if events.len() > self.0 {
                    return Outcome::Split("too large".into()).for_all(events.len());
                }
                tokio::time::sleep(Duration::from_millis(150) * u32::try_from(events.len()).unwrap()).await;
                Outcome::Done("".into()).for_all(events.len())
            }
            .boxed()
        }
    }

    fn sender(target: Slow, seconds: u64) -> (Sender, Event) {
        let opened = Opened {
            target: Box::new(target),
            batch_size: 1_000,
            linger: Duration::ZERO,
            order_by: None,
            retries: crate::pacing::Retries {
                strategy: causeway_core::delivery::RetryStrategy::BackoffRetry,
                most: None,
                longest: None,
            },
            timeout: Duration::from_secs(seconds),
            secrets: Vec::new(),
        };
        (Sender::new(opened, None), Event::read(br#"{"id":"1"}"#).unwrap())
    }

    /// The sizes of the first batches.
    async fn sizes(target: Slow, seconds: u64) -> Vec<usize> {
        let ((sender, event), mut sizes) = (sender(target, seconds), Vec::new());
        while sizes.len() < 6 {
            sizes.push(sender.batch_size());
            sender.send(&vec![event.clone(); sender.batch_size()]).await;
        }
        sizes
    }

    #[tokio::test(start_paused = true)]
    async fn a_system_that_keeps_failing_gets_pauses_until_it_takes_an_event() {
        let (sender, event) = sender(Slow(usize::MAX), 1);
        let pause_after = async |events| {
            sender.send(&vec![event.clone(); events]).await;
            sender.pacer.reserve(1)
        };
        // Ten events take longer than the timeout.
        for _ in 0..TROUBLES {
            assert_eq!(pause_after(10).await, Duration::ZERO);
        }
        assert_eq!(pause_after(10).await, TROUBLE_PAUSE);
        assert_eq!([pause_after(1).await, pause_after(10).await], [Duration::ZERO; 2]);
    }

    #[tokio::test(start_paused = true)]
    async fn batches_settle_at_a_size_that_the_system_takes_in_time() {
        assert_eq!(sizes(Slow(usize::MAX), 30).await, [16, 32, 64, 64, 64, 64]);
        assert_eq!(sizes(Slow(usize::MAX), 2).await, [16, 1, 2, 4, 4, 4]);
        assert_eq!(sizes(Slow(5), 30).await, [16, 8, 4, 4, 4, 4]);
    }
}
