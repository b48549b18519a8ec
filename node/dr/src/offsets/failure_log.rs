//! Logs when the offsets of a group cease to be synced, and when they are synced again.
//!
//! Some problems show only in comparisons that find an offset to write. So one counts as gone after [`QUIET`].

use std::collections::BTreeMap;
use std::time::Duration;

use causeway_core::ids::Timestamp;
use causeway_core::link::Link;
use tokio::time::Instant;

const QUIET: Duration = Duration::from_secs(10);

/// Time after a move in which a problem of one group is no warning, in ms: each group is at both instances for a while.
const CONSUMERS_MOVE: i64 = 120_000;

/// The logged problem of each group with whether it was expected, and when it was last seen.
#[derive(Debug, Default)]
pub(super) struct FailureLog(BTreeMap<String, ((String, bool), Instant)>);

impl FailureLog {
    /// Takes the problems of a comparison. Returns the number of lines logged.
    pub(super) fn note(&mut self, link: &Link, failures: &BTreeMap<String, String>, now: Timestamp) -> usize {
        let is_recent = |moved: Timestamp| now.0.saturating_sub(moved.0) < CONSUMERS_MOVE;
        let (has_moved, link, mut lines) = (link.extensions.moved_at.is_some_and(is_recent), &link.spec.name, 0);
        for (group, why) in failures {
            let is_expected = has_moved && !group.is_empty();
            let problem = (why.clone(), is_expected);
            if self.0.insert(group.clone(), (problem.clone(), Instant::now())).is_none_or(|(known, _)| known != problem)
            {
                if is_expected {
                    tracing::info!(%link, group, %why, "consumer group offsets are not synced while the group moves");
                } else {
                    tracing::warn!(%link, group, %why, "failed to sync consumer group offsets");
                }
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
    use causeway_test_support::two_streams::{name, with_a_link};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_problem_that_comes_and_goes_is_logged_once() {
        let (mut log, link, none) = (FailureLog::default(), &with_a_link().links[&name("dr")], BTreeMap::new());
        let failing = |why: &str| BTreeMap::from([("billing".to_owned(), why.to_owned())]);
        let lines = [failing("a"), none.clone(), failing("a"), failing("b")]
            .map(|failures| log.note(link, &failures, Timestamp(0)));
        assert_eq!(lines, [1, 0, 0, 1]);
        tokio::time::advance(QUIET).await;
        assert_eq!([(); 2].map(|()| log.note(link, &none, Timestamp(0))), [1, 0]);
    }

    #[test]
    fn a_problem_that_outlasts_a_move_is_logged_again() {
        let (mut log, mut link) = (FailureLog::default(), with_a_link().links[&name("dr")].clone());
        link.extensions.moved_at = Some(Timestamp(0));
        let failures = BTreeMap::from([("billing".to_owned(), "a".to_owned())]);
        assert_eq!([1, 2, CONSUMERS_MOVE].map(|now| log.note(&link, &failures, Timestamp(now))), [1, 0, 1]);
    }
}
