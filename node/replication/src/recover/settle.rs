//! Waits until a target has made all stored messages readable. Otherwise recovery would take hidden copies for lost and
//! send them again.
//!
//! A broker makes a message readable when it is dispatched to its queue; some brokers wait until it is flushed or
//! replicated. If the broker reports its progress, everything stored when the wait began must be readable. Otherwise,
//! the end of the queue must stop moving, or `settle_own` must pass. If the broker reports messages as dispatched
//! before they are readable, all three are required.
//!
//! Before that, a run waits until no request of earlier runs is in flight. [`InFlightWait`] determines how long.

use std::time::Duration;

use causeway_core::error_code::ErrorCode;
use tokio::time::{Instant, sleep};

use crate::in_flight::{InFlight, OnItsWay};
use crate::ports::Sink;
use crate::request_error::RequestError;
use crate::settings::{ReplicateSettings, Takeover};

/// Time after which brokers close idle connections (`serverChannelMaxIdleTimeSeconds`), and discard incomplete frames
/// received over them.
const BROKER_IDLE_CLOSE: Duration = Duration::from_secs(120);

/// Wait before a run reads the tail. It starts when the target answers. The first run of a partition does not wait.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum InFlightWait {
    /// No wait. The run's checkpoint covers everything that was sent, so a queue that reaches it is complete.
    Covered,
    /// No wait, but copies acknowledged after the checkpoint must become readable first.
    Answered,
    /// Until everything that the old owner handed to its kernel has arrived or was dropped.
    Usual,
    /// Also until brokers have closed the old owner's silent connections, so that a suspended owner cannot continue on
    /// one.
    Strict,
}

impl InFlightWait {
    /// Determines the wait for a run. For sends of this process, the short wait is enough: the run that made them has
    /// ended, and its connection was closed with a reset.
    pub(crate) fn before(in_flight: &InFlight, takeover: Takeover) -> Self {
        match (in_flight.now(), takeover) {
            (OnItsWay::Nothing, _) if in_flight.is_covered_by_the_checkpoint() => Self::Covered,
            (OnItsWay::Nothing | OnItsWay::Uncovered, _) => Self::Answered,
            (OnItsWay::Own, _) | (OnItsWay::Earlier, Takeover::Usual) => Self::Usual,
            (OnItsWay::Earlier, Takeover::Strict) => Self::Strict,
        }
    }

    pub(crate) fn duration(self, settings: &ReplicateSettings) -> Option<Duration> {
        match self {
            Self::Covered | Self::Answered => None,
            Self::Usual => Some(settings.in_flight_timeout),
            Self::Strict => Some(settings.in_flight_timeout.saturating_add(BROKER_IDLE_CLOSE)),
        }
    }

    /// Explanation to show during a long wait.
    pub(crate) fn why(self) -> Option<&'static str> {
        match self {
            Self::Covered | Self::Answered | Self::Usual => None,
            Self::Strict => Some("it waits until brokers have closed the connections of the owner before"),
        }
    }
}

/// Returns the end of the queue once everything that is stored by now can be read.
///
/// A queue that ends before `expected`, an acknowledged offset, has lost messages. But if the target answers over the
/// connection that acknowledged them (`must_show`), they are probably just not readable yet. In this case it waits up
/// to the retry timeout. If they are still missing then, although the target reports that everything is readable, they
/// count as lost. `report` gets the reason once they are overdue.
pub(crate) async fn wait_until_readable<K: Sink>(
    sink: &K,
    expected: i64,
    must_show: bool,
    settings: &ReplicateSettings,
    report: impl FnOnce(&RequestError),
) -> Result<i64, RequestError> {
    let began = Instant::now();
    let mut report = Some(report);
    let mut stored = None;
    let mut before = None;
    let mut shown_before = false;
    loop {
        let dispatched = sink.dispatched().await?;
        let end = sink.maximum().await?;
        let waited = began.elapsed();
        let waited_enough = waited >= settings.settle_own;
        // Confirmed by a second poll if the broker's report consists of numbers that were read one after the other.
        let (shown, is_certain) = match dispatched {
            Some(now) if now.deferred => {
                let is_dispatched = now.shown >= *stored.get_or_insert(now.stored);
                (is_dispatched && waited_enough && before == Some(end), false)
            }
            Some(now) => (now.shown >= *stored.get_or_insert(now.stored), now.exact),
            None => (before == Some(end) || waited_enough, false),
        };
        let is_over = waited >= settings.settle_own.saturating_add(settings.retry_timeout);
        if shown && (is_certain || shown_before) && (end >= expected || is_over || (waited_enough && !must_show)) {
            return Ok(end);
        }
        if is_over {
            return Err(not_shown(end, expected));
        }
        if let Some(report) = report.take_if(|_| must_show && waited_enough && end < expected) {
            report(&not_shown(end, expected));
        }
        shown_before = shown;
        before = Some(end);
        sleep(settings.settle_poll).await;
    }
}

fn not_shown(end: i64, expected: i64) -> RequestError {
    let missing = if end < expected {
        format!("its queue ends at {end}, and copies up to {expected} were acknowledged")
    } else {
        format!("its queue ends at {end}, and its log goes on")
    };
    RequestError::new(ErrorCode::Busy, format!("the target does not show what it has stored: {missing}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::memory_sink::MemorySink;

    #[tokio::test(start_paused = true)]
    async fn dispatched_messages_of_a_broker_that_defers_them_are_awaited() {
        let sink = MemorySink::default();
        sink.append_foreign(3);
        sink.queue.show_later(Duration::from_millis(1_500));
        sink.append_foreign(2);
        sink.defer();
        let end = wait_until_readable(&sink, 0, false, &ReplicateSettings::default(), |_| ()).await;
        assert_eq!(end, Ok(5), "the messages are dispatched from the beginning");
    }
}
