//! Lets the kernel combine the wake-ups of a broker's threads.
//!
//! A dozen of them poll, one every millisecond. On a virtual machine, that costs an idle broker a tenth of a core, and
//! a test has up to six brokers.

use std::num::NonZeroU64;

use rustix::thread::set_current_timer_slack;

/// Time by which a sleep may end late, in nanoseconds.
const SLACK: Option<NonZeroU64> = NonZeroU64::new(5_000_000);

/// Starts a process that inherits the slack. Release builds leave it out, because they measure latency.
pub(super) fn with_timer_slack<T>(start: impl FnOnce() -> T) -> T {
    if !cfg!(debug_assertions) {
        return start();
    }
    set_current_timer_slack(SLACK).expect("a thread may set its timer slack");
    let started = start();
    set_current_timer_slack(None).expect("a thread may reset its timer slack");
    started
}
