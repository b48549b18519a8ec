//! Lets the kernel combine the wake-ups of a broker's threads.
//!
//! A dozen of them poll, one every millisecond. On a virtual machine, that costs an idle broker a tenth of a core, and
//! a test has up to six brokers.

use std::fs;
use std::num::NonZeroU64;

use rustix::thread::set_current_timer_slack;

/// Time by which a sleep may end late, in nanoseconds.
const SLACK: Option<NonZeroU64> = NonZeroU64::new(10_000_000);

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

/// Threads that may sleep much longer, by the 15 characters of their names that the kernel keeps, with their slack in
/// milliseconds. Work wakes them, or it is due in seconds.
const POLLERS: [(&str, u64); 11] = [
    ("BrokerFastFailu", 200),
    ("ClientHouseKeep", 500),
    ("GroupTransferSe", 200),
    ("PopBufferMergeS", 200),
    ("PopLiteLongPoll", 500),
    ("PopLongPollingS", 100),
    ("ScheduleMessage", 500),
    ("ServerHouseKeep", 500),
    ("TimerDequeuePut", 500),
    ("TimerEnqueuePut", 100),
    ("TransactionFlus", 10_000),
];

/// Raises the slack of the pollers of a running server. That needs root; for other users, tests only take longer.
pub(super) fn slow_down_pollers(process: u32) {
    if !cfg!(debug_assertions) {
        return;
    }
    for thread in fs::read_dir(format!("/proc/{process}/task")).into_iter().flatten().flatten() {
        let name = fs::read_to_string(thread.path().join("comm")).unwrap_or_default();
        if let Some((_, slack)) = POLLERS.iter().find(|(poller, _)| *poller == name.trim_end()) {
            let file = format!("/proc/{}/timerslack_ns", thread.file_name().display());
            let _ = fs::write(file, (slack * 1_000_000).to_string());
        }
    }
}
