//! Clock for leases. It includes the time in which the machine was suspended, and is independent of the wall clock.

use std::time::Duration;

pub use causeway_core::clock::{BootClock, BootInstant};
use rustix::time::{ClockId, clock_gettime};

/// The system clock. In a virtual machine, it does not notice when the host stops the guest's clock.
#[must_use]
pub fn system() -> BootClock {
    if causeway_host::simulation::is_active() {
        // A simulation drives the clocks of the C library, which rustix bypasses.
        let since_epoch = || std::time::UNIX_EPOCH.elapsed().unwrap_or_default();
        return BootClock::driven_by(move || BootInstant::from_nanos(0).saturating_add(since_epoch()));
    }
    BootClock::driven_by(|| {
        // Never negative, because the clock starts at boot.
        let since_boot = Duration::try_from(clock_gettime(ClockId::Boottime)).unwrap_or(Duration::MAX);
        BootInstant::from_nanos(0).saturating_add(since_boot)
    })
}

#[cfg(test)]
mod tests {
    use std::time::Instant;

    use super::*;

    #[test]
    fn the_wall_clock_runs_as_fast_as_the_monotonic_one() {
        let clock = system();
        let outer = Instant::now();
        let began = clock.now();
        let inner = Instant::now();
        std::thread::sleep(Duration::from_millis(20));
        let at_least = inner.elapsed();
        let measured = clock.now().saturating_since(began);
        assert!((at_least..=outer.elapsed()).contains(&measured), "{measured:?}");
    }
}
