//! Connects to the first of several addresses that answers, similar to RFC 8305.

use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use tokio::time::timeout;

/// Head start of an address before the next one is tried as well.
const HEAD_START: Duration = Duration::from_millis(250);

/// Maximum number of addresses of one name that are tried.
const MAXIMUM_ADDRESSES: usize = 16;

type Attempt<'a, T> = Pin<Box<dyn Future<Output = io::Result<T>> + Send + 'a>>;

/// Starts an attempt for each address, shortly after the previous one or as soon as one has failed. Returns the first
/// success, or the last failure. All attempts begin within half of `time`, so that an address that does not answer
/// leaves time to the others.
///
/// # Errors
/// That of the last attempt, if all have failed.
pub async fn race<'a, T, F>(
    addresses: Vec<SocketAddr>,
    time: Duration,
    connect: impl Fn(SocketAddr) -> F,
) -> io::Result<T>
where
    F: Future<Output = io::Result<T>> + Send + 'a,
{
    let count = u32::try_from(addresses.len().clamp(1, MAXIMUM_ADDRESSES)).unwrap_or(1);
    let head_start = HEAD_START.min(time / count.saturating_mul(2));
    let mut waiting = addresses.into_iter().take(MAXIMUM_ADDRESSES).peekable();
    let mut attempts: Vec<Attempt<'a, T>> = Vec::new();
    let mut failure = io::Error::new(io::ErrorKind::NotFound, "it has no address");
    loop {
        if let Some(address) = waiting.next() {
            attempts.push(Box::pin(connect(address)));
        } else if attempts.is_empty() {
            return Err(failure);
        }
        let first = poll_fn(|context| poll_first(&mut attempts, context));
        // Without another address, the caller's timeout is the only one.
        let ended = if waiting.peek().is_some() { timeout(head_start, first).await.ok() } else { Some(first.await) };
        match ended {
            Some(Ok(connected)) => return Ok(connected),
            Some(Err(error)) => failure = error,
            None => {}
        }
    }
}

/// Ready with the result of the first attempt that has ended, which is removed.
fn poll_first<T>(attempts: &mut Vec<Attempt<'_, T>>, context: &mut Context<'_>) -> Poll<io::Result<T>> {
    let mut all = attempts.iter_mut().enumerate();
    let ended = all.find_map(|(position, attempt)| match attempt.as_mut().poll(context) {
        Poll::Ready(result) => Some((position, result)),
        Poll::Pending => None,
    });
    match ended {
        Some((position, result)) => {
            drop(attempts.swap_remove(position));
            Poll::Ready(result)
        }
        None => Poll::Pending,
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use tokio::time::Instant;

    use super::*;

    const TIME: Duration = Duration::from_secs(3);

    /// Port 1 never answers, port 2 refuses at once, all others answer after 100 ms.
    async fn connect(address: SocketAddr) -> io::Result<SocketAddr> {
        match address.port() {
            1 => pending().await,
            2 => Err(io::ErrorKind::ConnectionRefused.into()),
            _ => {
                tokio::time::sleep(Duration::from_millis(100)).await;
                Ok(address)
            }
        }
    }

    /// Port that was connected to, and the time until then in milliseconds, without what timers round.
    async fn tried(ports: &[u16]) -> (Option<u16>, u128) {
        let addresses = ports.iter().map(|port| SocketAddr::from(([127, 0, 0, 1], *port))).collect();
        let began = Instant::now();
        let connected = timeout(TIME, race(addresses, TIME, connect)).await;
        (connected.ok().and_then(Result::ok).map(|address| address.port()), began.elapsed().as_millis() / 10 * 10)
    }

    #[tokio::test(start_paused = true)]
    async fn a_dead_address_leaves_time_to_the_next_one() {
        assert_eq!(tried(&[3]).await, (Some(3), 100));
        assert_eq!(tried(&[1, 3]).await, (Some(3), 350));
        assert_eq!(tried(&[2, 3]).await, (Some(3), 100), "a refusal is no reason to wait");
        assert_eq!(tried(&[1, 2, 3]).await, (Some(3), 350));
        assert_eq!(tried(&[3, 4]).await, (Some(3), 100), "the first one is preferred");
        let (connected, took) = tried(&[&[1; 15][..], &[3]].concat()).await;
        assert!(connected == Some(3) && took < 1_700, "{took}");
    }

    #[tokio::test(start_paused = true)]
    async fn without_an_answer_the_last_failure_is_returned() {
        assert_eq!(tried(&[2, 2]).await, (None, 0));
        assert_eq!(tried(&[1, 2]).await.0, None);
        let none = race(Vec::new(), TIME, connect).await.expect_err("no address");
        assert_eq!(none.to_string(), "it has no address");
    }
}
