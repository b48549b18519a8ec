//! The pause between two polls of a condition.

use std::thread::sleep;
use std::time::{Duration, Instant};

/// Sleeps for a tenth of the time since `began`, from `shortest` to a second: a poll takes an unoptimised node
/// milliseconds, and many waits last a minute. Release builds keep `shortest`, because they measure their waits.
pub fn back_off(began: Instant, shortest: Duration) {
    let longest = if cfg!(debug_assertions) { Duration::from_secs(1) } else { shortest };
    sleep((began.elapsed() / 10).min(longest).max(shortest));
}
