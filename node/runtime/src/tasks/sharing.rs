//! Keeps work that only observes from delaying checkpoints, offsets and copies.

use std::panic::resume_unwind;
use std::time::Duration;

use tokio::runtime::Handle;
use tokio::sync::oneshot;
use tokio::task::{JoinError, spawn_blocking};
use tokio::time::{Instant, sleep_until};

/// A pass is to take no more than one part in so many of the time.
const PARTS: u32 = 10;

/// Longest time between the starts of two passes. A point of a chart needs a sample every ten seconds.
const LONGEST_INTERVAL: Duration = Duration::from_secs(5);

/// Repeats a pass at an interval, and less often while it is slow. Otherwise it could take over a busy machine.
pub async fn repeat_gently(interval: Duration, mut pass: impl FnMut()) {
    loop {
        let began = Instant::now();
        pass();
        let next = began + stretched(interval, began.elapsed());
        sleep_until(next.max(Instant::now() + interval / 2)).await;
    }
}

fn stretched(interval: Duration, took: Duration) -> Duration {
    took.saturating_mul(PARTS).min(LONGEST_INTERVAL).max(interval)
}

/// Polls a future on another thread until this one is dropped. Its timers and connections stay with the caller's
/// runtime, and its panic becomes the caller's.
pub async fn on_own_thread<F: Future<Output = ()>>(make: impl FnOnce() -> F + Send + 'static) {
    if causeway_host::simulation::is_active() {
        return Box::pin(make()).await;
    }
    let (_alive, dropped) = oneshot::channel::<()>();
    let polling = spawn_blocking(move || {
        Handle::current().block_on(async {
            tokio::select! {
                biased;
                _ = dropped => {}
                () = Box::pin(make()) => {}
            }
        });
    });
    if let Err(Ok(panic)) = polling.await.map_err(JoinError::try_into_panic) {
        resume_unwind(panic);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_slow_pass_stretches_the_interval_and_not_without_limit() {
        let after = |took| stretched(Duration::from_secs(1), Duration::from_millis(took)).as_millis();
        assert_eq!([after(20), after(300), after(4_000)], [1_000, 3_000, 5_000]);
    }

    #[tokio::test]
    async fn work_on_its_own_thread_blocks_nobody_and_ends_with_its_caller() {
        let ((began, mut running), (release, released)) = (tokio::sync::mpsc::channel(1), std::sync::mpsc::channel());
        let work = tokio::spawn(on_own_thread(move || async move {
            began.send(()).await.unwrap();
            released.recv_timeout(Duration::from_secs(30)).unwrap();
            std::future::pending::<()>().await;
        }));
        assert_eq!(running.recv().await, Some(()));
        release.send(()).unwrap();
        work.abort();
        assert_eq!(running.recv().await, None);
        assert!(tokio::spawn(on_own_thread(|| async { panic!("a defect") })).await.unwrap_err().is_panic());
    }
}
