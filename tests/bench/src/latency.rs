//! Added latency: the time between a message's store timestamps at source and target, by the same clock.

use causeway_tests::measure::raw::store_timestamps;

/// Delay of copies in milliseconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Latency {
    pub p50: i64,
    pub p99: i64,
    pub maximum: i64,
}

impl Latency {
    /// From at least one delay in milliseconds.
    pub(crate) fn of(mut delays: Vec<i64>) -> Self {
        delays.sort_unstable();
        let at = |share: f64| delays[((delays.len() - 1) as f64 * share) as usize];
        Self { p50: at(0.5), p99: at(0.99), maximum: at(1.0) }
    }
}

/// Compares two topics that hold the same messages at the same offsets.
pub(crate) fn added(source: (&str, &str), target: (&str, &str), queues: u32, per_queue: usize) -> Latency {
    let delays = (0..queues)
        .flat_map(|queue| {
            let before = store_timestamps(source.0, source.1, queue, per_queue);
            let after = store_timestamps(target.0, target.1, queue, per_queue);
            before.into_iter().zip(after).map(|(before, after)| after - before).collect::<Vec<_>>()
        })
        .collect();
    Latency::of(delays)
}
