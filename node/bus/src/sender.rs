//! Makes single attempts at a target, and finds the size of batches that it takes in time.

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

pub(crate) struct Sender {
    pub(crate) opened: Opened,
    pub(crate) pacer: Pacer,
    /// The size of the next batch, and the time from which it may grow.
    size: Mutex<(usize, Instant)>,
}

impl Sender {
    pub(crate) fn new(mut opened: Opened, events_per_second: Option<u32>) -> Self {
        let pacer = Pacer::new(opened.target.interval(), events_per_second);
        opened.batch_size = opened.batch_size.min(pacer.batch_size());
        // Whoever lets batches wait wants them whole.
        let size = if opened.linger.is_zero() { FIRST_SIZE.min(opened.batch_size) } else { opened.batch_size };
        Self { size: Mutex::new((size, Instant::now())), opened, pacer }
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
            Ok(_) => vec![Outcome::Blocked { code: ErrorCode::Internal, why: "the target gave no outcome".to_owned() }],
            Err(_) => vec![no_answer(*timeout)],
        };
        let ((size, grows_at), took, now) = (&mut *self.size(), began.elapsed(), Instant::now());
        match outcomes.iter().find(|outcome| matches!(outcome, Outcome::Split(_))) {
            Some(split) if events.len() == 1 => {
                (outcomes, *grows_at) = (vec![Outcome::Never(split.text().to_owned())], now)
            }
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
                    return Outcome::Split("too large".to_owned()).for_all(events.len());
                }
                tokio::time::sleep(Duration::from_millis(150) * u32::try_from(events.len()).unwrap()).await;
                Outcome::Done("".into()).for_all(events.len())
            }
            .boxed()
        }
    }

    /// The sizes of the first batches.
    async fn sizes(target: Slow, seconds: u64) -> Vec<usize> {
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
        let (sender, event, mut sizes) =
            (Sender::new(opened, None), Event::read(br#"{"id":"1"}"#).unwrap(), Vec::new());
        while sizes.len() < 6 {
            sizes.push(sender.batch_size());
            sender.send(&vec![event.clone(); sender.batch_size()]).await;
        }
        sizes
    }

    #[tokio::test(start_paused = true)]
    async fn batches_settle_at_a_size_that_the_system_takes_in_time() {
        assert_eq!(sizes(Slow(usize::MAX), 30).await, [16, 32, 64, 64, 64, 64]);
        assert_eq!(sizes(Slow(usize::MAX), 2).await, [16, 1, 2, 4, 4, 4]);
        assert_eq!(sizes(Slow(5), 30).await, [16, 8, 4, 4, 4, 4]);
    }
}
