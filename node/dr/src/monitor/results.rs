//! Results of the background checks of links, and which link is due next.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use causeway_api::link::GroupList;
use causeway_api::readiness::Readiness;
use causeway_core::ids::LinkId;
use causeway_core::link::Link;
use causeway_core::state::State;

/// A link rests for this multiple of the time that its check took, within the two limits below.
const REST_FACTOR: u32 = 10;
const SHORTEST_REST: Duration = Duration::from_secs(30);
const LONGEST_REST: Duration = Duration::from_secs(120);

/// Time by which a check may be early, to be made together with another one.
const EARLY: Duration = Duration::from_secs(15);

/// Age from which a result is not reported. Longer than a round over the maximum number of links.
const MAXIMUM_AGE: Duration = Duration::from_secs(360);

/// Result of checking one link.
#[derive(Debug)]
pub struct Measurement {
    /// Version of the link that was checked.
    pub version: u64,
    pub began: Instant,
    pub took: Duration,
    pub readiness: Readiness,
    /// None if no offsets are synced, or no instance answered.
    pub groups: Option<GroupList>,
}

impl Measurement {
    /// False after a change of the link, or a move of its producers.
    fn describes(&self, link: &Link) -> bool {
        self.version == link.version && self.readiness.primary == link.primary
    }

    fn is_due(&self, now: Instant) -> bool {
        let rest = self.took.saturating_mul(REST_FACTOR).clamp(SHORTEST_REST, LONGEST_REST);
        now.saturating_duration_since(self.began) >= self.took.saturating_add(rest)
    }
}

/// Latest results of the checks.
#[derive(Debug, Default)]
pub struct LinkMonitor {
    is_wanted: AtomicBool,
    results: Mutex<BTreeMap<LinkId, Arc<Measurement>>>,
}

impl LinkMonitor {
    fn results(&self) -> MutexGuard<'_, BTreeMap<LinkId, Arc<Measurement>>> {
        self.results.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Notes that metrics are read.
    pub fn want(&self) {
        self.is_wanted.store(true, Ordering::Relaxed);
    }

    pub fn is_wanted(&self) -> bool {
        self.is_wanted.load(Ordering::Relaxed)
    }

    pub fn clear(&self) {
        self.results().clear();
    }

    pub fn note(&self, link: LinkId, measurement: Measurement) {
        self.results().insert(link, Arc::new(measurement));
    }

    /// The latest result; none if it is too old, or the link has changed since.
    pub fn current(&self, link: &Link, now: Instant) -> Option<Arc<Measurement>> {
        let found = self.results().get(&link.id).cloned()?;
        (found.describes(link) && now.saturating_duration_since(found.began) < MAXIMUM_AGE).then_some(found)
    }

    /// The links to check now, those that were checked longest ago first. Once one is due, those that soon will be join
    /// it, and share the tables of their brokers. Drops the results of deleted links.
    pub fn due<'a>(&self, view: &'a State, running: &BTreeSet<LinkId>, now: Instant) -> Vec<&'a Link> {
        let mut results = self.results();
        results.retain(|id, _| view.link_by_id(*id).is_some());
        let is_due =
            |link: &Link, at| results.get(&link.id).is_none_or(|last| !last.describes(link) || last.is_due(at));
        let idle = view.links.values().filter(|link| !running.contains(&link.id));
        let mut due = Vec::from_iter(idle.filter(|link| is_due(link, now + EARLY)));
        due.sort_by_key(|link| (!is_due(link, now), results.get(&link.id).map(|last| last.began)));
        if due.first().is_some_and(|link| is_due(link, now)) { due } else { Vec::new() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::monitor::metrics::tests::measured;
    use causeway_test_support::two_streams::{name, with_a_link};

    #[test]
    fn a_link_rests_longer_after_a_slow_check_and_not_after_a_change() {
        let view = with_a_link();
        let (link, monitor, began) = (&view.links[&name("dr")], LinkMonitor::default(), Instant::now());
        let is_due = |second| !monitor.due(&view, &BTreeSet::new(), began + Duration::from_secs(second)).is_empty();
        assert!(is_due(0));
        assert!(monitor.due(&view, &[link.id].into(), began).is_empty(), "its check is in flight");
        for (took, due) in [(1, 31), (5, 55), (20, 140)] {
            monitor.note(link.id, Measurement { took: Duration::from_secs(took), ..measured(link, began) });
            assert_eq!([is_due(due - 1), is_due(due)], [false, true], "after {took} s");
        }
        monitor.note(link.id, Measurement { version: link.version - 1, ..measured(link, began) });
        assert!(is_due(0));
    }

    #[test]
    fn links_that_are_almost_due_join_one_that_is() {
        let (mut view, monitor, began) = (with_a_link(), LinkMonitor::default(), Instant::now());
        let first = view.links.remove(&name("dr")).unwrap();
        for (number, checked) in [(1, 10), (2, 0), (3, 20)] {
            let link = Link { id: LinkId(number), ..first.clone() };
            let began = began + Duration::from_secs(checked);
            monitor.note(link.id, Measurement { took: Duration::ZERO, ..measured(&link, began) });
            view.links.insert(name(&format!("dr{number}")), link);
        }
        let due = |second| monitor.due(&view, &BTreeSet::new(), began + Duration::from_secs(second));
        assert!(due(29).is_empty());
        assert_eq!(Vec::from_iter(due(30).iter().map(|link| link.id.0)), [2, 1]);
    }

    #[test]
    fn a_result_ends_with_its_age_with_a_change_and_with_a_move_of_producers() {
        let link = with_a_link().links[&name("dr")].clone();
        let (monitor, began) = (LinkMonitor::default(), Instant::now());
        monitor.note(link.id, measured(&link, began));
        assert!(monitor.current(&link, began + MAXIMUM_AGE - Duration::from_secs(1)).is_some());
        assert!(monitor.current(&link, began + MAXIMUM_AGE).is_none());
        assert!(monitor.current(&Link { version: link.version + 1, ..link.clone() }, began).is_none());
        assert!(monitor.current(&Link { primary: name("hohhot"), ..link }, began).is_none());
    }
}
