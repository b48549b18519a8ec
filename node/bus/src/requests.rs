//! Limits the requests in flight to a target, and finds the number that it takes without slowing down.
//!
//! The limit changes after each round of requests. It doubles at first, and later grows by 3 %. It falls by a tenth
//! when answers take longer than usual, and by half on trouble.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use tokio::sync::{Semaphore, SemaphorePermit};

const FIRST_LIMIT: usize = 4;
/// Fewest requests of a round.
const SHORTEST_ROUND: usize = 8;
/// Difference between times of answers that is taken for noise.
const NOISE: Duration = Duration::from_millis(5);

pub(crate) struct Requests {
    permits: Semaphore,
    /// None for a fixed limit.
    control: Option<Mutex<Control>>,
}

#[derive(Debug)]
struct Control {
    limit: usize,
    most: usize,
    /// Permits that exist; more than the limit while requests from before a decrease are in flight.
    permits: usize,
    has_fallen: bool,
    usual: Option<Duration>,
    /// Mean time of the last round, if that was slow.
    slow: Option<Duration>,
    round: Round,
}

#[derive(Debug, Default)]
struct Round {
    requests: usize,
    time: Duration,
    was_full: bool,
    had_trouble: bool,
}

impl Requests {
    pub(crate) fn new(most: usize, adapts: bool) -> Self {
        let limit = if adapts { most.min(FIRST_LIMIT) } else { most };
        let (usual, slow, round) = Default::default();
        let control = Control { limit, most, permits: limit, has_fallen: false, usual, slow, round };
        Self { permits: Semaphore::new(limit), control: adapts.then(|| control.into()) }
    }

    pub(crate) async fn begin(&self) -> Option<SemaphorePermit<'_>> {
        self.permits.acquire().await.ok()
    }

    pub(crate) fn end(&self, permit: SemaphorePermit<'_>, took: Duration, is_trouble: bool) {
        let Some(control) = &self.control else { return };
        let mut control = control.lock().unwrap_or_else(PoisonError::into_inner);
        control.note(took, is_trouble, self.permits.available_permits() == 0);
        if control.permits > control.limit {
            control.permits -= 1;
            permit.forget();
        } else {
            self.permits.add_permits(control.limit - control.permits);
            control.permits = control.limit;
        }
    }
}

impl Control {
    fn note(&mut self, took: Duration, is_trouble: bool, is_full: bool) {
        if is_trouble && !self.round.had_trouble {
            (self.limit, self.has_fallen) = (self.limit.div_ceil(2), true);
        }
        let round = &mut self.round;
        (round.requests, round.time) = (round.requests + 1, round.time + took);
        (round.was_full, round.had_trouble) = (round.was_full || is_full, round.had_trouble || is_trouble);
        if round.requests < self.limit.max(SHORTEST_ROUND) {
            return;
        }
        let Round { requests, time, was_full, had_trouble } = std::mem::take(round);
        if had_trouble {
            return;
        }
        let mean = time / u32::try_from(requests).unwrap_or(u32::MAX);
        let usual = *self.usual.get_or_insert(mean);
        let is_slow = mean > usual * 3 / 2 + NOISE;
        if is_slow {
            (self.limit, self.has_fallen) = ((self.limit * 9 / 10).max(1), true);
        } else if was_full {
            self.limit =
                (self.limit + if self.has_fallen { self.limit.div_ceil(32) } else { self.limit }).min(self.most);
        }
        // Times that our own load has raised must not become the usual ones, unless less load does not help.
        let before = std::mem::replace(&mut self.slow, is_slow.then_some(mean));
        if is_slow && before.is_some_and(|before| mean >= before * 19 / 20) {
            self.usual = Some(mean);
        } else if mean < usual {
            self.usual = Some((usual * 3 + mean) / 4);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The limit after 20,000 requests. A system returns the milliseconds for so many in flight; none for trouble.
    fn settled(system: impl Fn(usize, u32) -> Option<usize>) -> usize {
        let mut control = Requests::new(256, true).control.unwrap().into_inner().unwrap();
        for request in 0..20_000 {
            let took = system(control.limit, request);
            control.note(Duration::from_millis(took.unwrap_or(1).try_into().unwrap()), took.is_none(), true);
        }
        control.limit
    }

    #[test]
    fn the_limit_settles_near_what_the_system_takes() {
        assert_eq!(settled(|_, _| Some(100)), 256);
        assert_eq!(settled(|_, request| Some(if request < 3_000 { 100 } else { 300 })), 256, "it has become slower");
        assert_eq!(settled(|_, request| Some(if request < 8 { 100 } else { 135 })), 256, "its first round was fast");
        assert!((16..=40).contains(&settled(|limit, _| Some(100 * limit.max(16) / 16))), "it has 16 workers");
        assert!((10..=21).contains(&settled(|limit, _| (limit <= 20).then_some(100))), "it refuses more than 20");
        assert_eq!(settled(|_, _| None), 1);
    }

    #[tokio::test]
    async fn permits_follow_the_limit() {
        let requests = Requests::new(8, true);
        let mut begun = Vec::from_iter(std::iter::from_fn(|| requests.permits.try_acquire().ok()));
        assert_eq!(begun.len(), 4);
        for _ in 0..SHORTEST_ROUND {
            requests.end(begun.pop().unwrap(), NOISE, false);
            begun.extend(requests.begin().await);
        }
        assert_eq!(requests.permits.available_permits(), 4);
        begun.into_iter().for_each(|permit| requests.end(permit, NOISE, true));
        assert_eq!(requests.permits.available_permits(), 4);
        assert_eq!(Requests::new(8, false).permits.available_permits(), 8);
    }
}
