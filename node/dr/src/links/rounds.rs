//! Repeats a round of work for each link. A link never waits for another one, unless too many are at work.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use causeway_core::ids::LinkId;
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use tokio::sync::Semaphore;
use tokio::time::{MissedTickBehavior, interval};

/// Starts a round for each of the links at every tick, unless its previous round is still running. Each round gets the
/// state that the previous one returned. Slots are given in order, so that links that hang cannot keep others out.
pub(crate) async fn repeat<S: Default, F: Future<Output = S>>(
    pause: Duration,
    concurrency: usize,
    links: impl Fn() -> BTreeSet<LinkId>,
    round: impl Fn(LinkId, S) -> F,
) {
    let slots = Semaphore::new(concurrency);
    let mut states: BTreeMap<LinkId, S> = BTreeMap::new();
    let mut busy: BTreeSet<LinkId> = BTreeSet::new();
    let mut rounds = FuturesUnordered::new();
    let mut ticks = interval(pause);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            _ = ticks.tick() => {
                let current = links();
                states.retain(|link, _| current.contains(link));
                for link in current {
                    if busy.insert(link) {
                        let next = round(link, states.remove(&link).unwrap_or_default());
                        let slots = &slots;
                        rounds.push(async move {
                            let _slot = slots.acquire().await;
                            (link, next.await)
                        });
                    }
                }
            }
            Some((link, state)) = rounds.next() => {
                busy.remove(&link);
                states.insert(link, state);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;

    use tokio::time::{sleep, timeout};

    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    /// Number of rounds that each of three links began within ten seconds. The first two hang.
    async fn begun(concurrency: usize) -> [usize; 3] {
        let links = [LinkId(1), LinkId(2), LinkId(3)];
        let begun = &Mutex::new(Vec::new());
        let round = |link: LinkId, earlier: usize| async move {
            begun.lock().unwrap().push((link, earlier));
            if link != links[2] {
                sleep(SECOND * 13 / 2).await;
            }
            earlier + 1
        };
        let rounds = repeat(SECOND, concurrency, || links.into(), round);
        timeout(SECOND * 10 + SECOND / 2, rounds).await.unwrap_err();
        links.map(|link| {
            let begun = begun.lock().unwrap();
            let earlier: Vec<usize> = begun.iter().filter(|(of, _)| *of == link).map(|(_, earlier)| *earlier).collect();
            assert!(
                earlier.iter().copied().eq(0..earlier.len()),
                "a round begins with the state of the last: {earlier:?}"
            );
            earlier.len()
        })
    }

    #[tokio::test(start_paused = true)]
    async fn a_link_that_hangs_delays_only_itself() {
        assert_eq!(begun(3).await, [2, 2, 11]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_free_slot_goes_to_the_link_that_waits() {
        assert_eq!(begun(2).await[2], 1);
    }
}
