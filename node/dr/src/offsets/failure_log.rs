//! Logs when the offsets of a group cease to be synced, and when they are synced again.
//!
//! Some problems show only in comparisons that find an offset to write. So one counts as gone after [`QUIET`].

use std::collections::BTreeMap;
use std::time::Duration;

use causeway_core::name::Name;
use tokio::time::Instant;

const QUIET: Duration = Duration::from_secs(10);

/// The logged problem of each group, and when it was last seen.
#[derive(Debug, Default)]
pub(super) struct FailureLog(BTreeMap<String, (String, Instant)>);

impl FailureLog {
    /// Takes the problems of a comparison. Returns the number of lines logged.
    pub(super) fn note(&mut self, link: &Name, failures: &BTreeMap<String, String>) -> usize {
        let mut lines = 0;
        for (group, why) in failures {
            if self.0.insert(group.clone(), (why.clone(), Instant::now())).is_none_or(|(known, _)| known != *why) {
                tracing::warn!(%link, group, %why, "failed to sync consumer group offsets");
                lines += 1;
            }
        }
        for (group, _) in self.0.extract_if(.., |_, (_, seen)| seen.elapsed() >= QUIET) {
            tracing::info!(%link, group, "consumer group offsets are synced again");
            lines += 1;
        }
        lines
    }
}

#[cfg(test)]
mod tests {
    use causeway_test_support::two_streams::name;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_problem_that_comes_and_goes_is_logged_once() {
        let (mut log, link, none) = (FailureLog::default(), name("dr"), BTreeMap::new());
        let failing = |why: &str| BTreeMap::from([("billing".to_owned(), why.to_owned())]);
        let lines = [failing("a"), none.clone(), failing("a"), failing("b")].map(|failures| log.note(&link, &failures));
        assert_eq!(lines, [1, 0, 0, 1]);
        tokio::time::advance(QUIET).await;
        assert_eq!([log.note(&link, &none), log.note(&link, &none)], [1, 0]);
    }
}
