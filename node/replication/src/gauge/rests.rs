//! Pauses of a partition while it reads history, by reason.

use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use causeway_core::format;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

/// Time for which the reason is shown after a pause, because there are reads between pauses.
const SHOWN: Duration = Duration::from_secs(5);

/// Reason for pausing while reading history, which is what the source stored long ago.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RestReason {
    /// Other partitions of the node read live messages.
    LiveFirst {
        /// Share of the time for which the partition copies, in percent.
        share_percent: u32,
    },
    /// The limit of the source's broker is reached.
    BrokerLimit {
        broker: String,
        /// Limit per five seconds, for all nodes together.
        bytes: u64,
    },
}

impl fmt::Display for RestReason {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::LiveFirst { share_percent } => write!(formatter, "live messages go first (share {share_percent} %)"),
            Self::BrokerLimit { broker, bytes } => {
                write!(formatter, "{broker} allows {} of history in 5 s", format::bytes(*bytes))
            }
        }
    }
}

/// Pauses of one partition.
#[derive(Debug, Default)]
pub struct Rests {
    live_first: Pauses,
    broker_limit: Pauses,
}

/// Pauses for one kind of reason.
#[derive(Debug, Default)]
struct Pauses {
    microseconds: AtomicU64,
    latest: Mutex<Option<(RestReason, Instant)>>,
}

impl Pauses {
    fn recent_reason(&self) -> Option<RestReason> {
        let latest = self.latest.lock().unwrap_or_else(PoisonError::into_inner);
        latest.as_ref().filter(|(_, at)| at.elapsed() < SHOWN).map(|(reason, _)| reason.clone())
    }
}

impl Rests {
    /// Records a pause.
    pub fn add(&self, reason: &RestReason, time: Duration) {
        let pauses = match reason {
            RestReason::LiveFirst { .. } => &self.live_first,
            RestReason::BrokerLimit { .. } => &self.broker_limit,
        };
        pauses.microseconds.fetch_add(u64::try_from(time.as_micros()).unwrap_or(u64::MAX), Ordering::Relaxed);
        *pauses.latest.lock().unwrap_or_else(PoisonError::into_inner) = Some((reason.clone(), Instant::now()));
    }

    #[must_use]
    pub fn figures(&self) -> RestFigures {
        RestFigures {
            live_first_us: self.live_first.microseconds.load(Ordering::Relaxed),
            broker_limit_us: self.broker_limit.microseconds.load(Ordering::Relaxed),
            reason: self.broker_limit.recent_reason().or_else(|| self.live_first.recent_reason()),
        }
    }
}

/// Snapshot of [`Rests`].
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct RestFigures {
    /// Microseconds paused in favour of live messages.
    pub live_first_us: u64,
    /// Microseconds paused because of a broker's limit.
    pub broker_limit_us: u64,
    /// Reason for current pauses. If both kinds alternate, it is the broker's limit, which then sets the rate.
    pub reason: Option<RestReason>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn rests_are_counted_by_reason_and_the_latest_is_shown_for_a_while() {
        let rests = Rests::default();
        let limit = RestReason::BrokerLimit { broker: "broker-a".to_owned(), bytes: 3 << 20 };
        rests.add(&limit, Duration::from_millis(7));
        rests.add(&RestReason::LiveFirst { share_percent: 50 }, Duration::from_millis(2));
        rests.add(&limit, Duration::from_millis(1));
        let RestFigures { live_first_us, broker_limit_us, reason } = rests.figures();
        assert_eq!((live_first_us, broker_limit_us), (2_000, 8_000));
        assert_eq!(reason.unwrap().to_string(), "broker-a allows 3 MiB of history in 5 s");
        tokio::time::advance(SHOWN).await;
        assert_eq!(rests.figures(), RestFigures { live_first_us, broker_limit_us, reason: None });
        let live = RestReason::LiveFirst { share_percent: 20 };
        assert_eq!(live.to_string(), "live messages go first (share 20 %)");
    }

    #[tokio::test(start_paused = true)]
    async fn a_pause_for_live_messages_does_not_hide_the_limit_of_a_broker() {
        let (rests, live) = (Rests::default(), RestReason::LiveFirst { share_percent: 50 });
        let limit = RestReason::BrokerLimit { broker: "broker-a".to_owned(), bytes: 1 };
        rests.add(&limit, Duration::from_millis(400));
        tokio::time::advance(SHOWN / 2).await;
        rests.add(&live, Duration::from_millis(50));
        assert_eq!(rests.figures().reason, Some(limit));
        tokio::time::advance(SHOWN / 2).await;
        assert_eq!(rests.figures().reason, Some(live));
    }
}
