//! The relay of this tree beside that of another build.

use std::path::Path;
use std::time::Duration;

use causeway_tests::measure::load::Load;
use causeway_tests::measure::page::{median, processor, rounded, section};
use causeway_tests::scenario::markdown::Table;
use causeway_tests::scenario::node::NodeSettings;

use super::wan::{Run, Wan};
use crate::latency::Latency;

/// Messages a second, and seconds, for the latency.
const LIVE: (u64, u64) = (1_000, 10);

pub(super) fn compare(wan: &mut Wan, other: &Path, backlog: Load, (one_way, rounds): (Duration, usize)) -> String {
    let other = other.canonicalize().unwrap_or_else(|error| panic!("{}: {error}", other.display()));
    let mut relays = [("other", Some(other)), ("this", None)]
        .map(|(name, binary)| wan.relay(name, &NodeSettings { binary, ..NodeSettings::default() }));
    let mut results: [Vec<(Run, Latency)>; 2] = Default::default();
    for round in 0..rounds {
        let mut runs = [round % 2, (round + 1) % 2].map(|at| (at, wan.relayed(&mut relays[at], backlog, one_way)));
        runs.sort_by_key(|(at, _)| *at);
        let live = Load { messages: LIVE.0 * LIVE.1, rate: Some(LIVE.0), ..backlog };
        for ((at, run), latency) in runs.into_iter().zip(wan.latencies(&relays, live)) {
            results[at].push((run, latency));
        }
    }
    let conditions = format!(
        "Two nodes of each build, with a round trip of {} ms ({}). They take turns with a backlog of random bodies, \
         and copy {} live messages a second at the same time. Ratios are medians of {rounds} pairs.",
        one_way.as_millis() * 2,
        processor(),
        LIVE.0
    );
    let mut table = Table::new(&["", "other build", "this build", "ratio"]);
    let mut row = |name: &str, figure: fn(&(Run, Latency)) -> f64| {
        let ratio = median(results[1].iter().zip(&results[0]).map(|(this, other)| figure(this) / figure(other)));
        let [other, this] = results.each_ref().map(|rounds| rounded(median(rounds.iter().map(figure))));
        table.row(&[name.to_owned(), other, this, format!("{ratio:.2} x")]);
    };
    row("backlog: messages/s", |(run, _)| run.rate);
    row("backlog: CPU-seconds per million", |(run, _)| run.cpu_per_million);
    row("added latency, median, ms", |(_, latency)| latency.p50 as f64);
    row("added latency, 99th percentile, ms", |(_, latency)| latency.p99 as f64);
    section("Relay against another build", &conditions) + table.text()
}
