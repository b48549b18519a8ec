//! The page about two regions.

use std::collections::BTreeMap;
use std::time::Duration;

use super::wan::Run;
use crate::arena::BODY;
use causeway_tests::measure::page::{median, processor, rounded, section};
use causeway_tests::scenario::markdown::Table;

/// Path of the copies, and content of the bodies.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Contender {
    /// Through the relay, all queues, bodies of noise.
    Queues,
    /// Through the relay, one queue, bodies of noise.
    OneQueue,
    /// Directly, all queues, bodies of noise.
    Direct,
    /// Through the relay, all queues, orders, with default compression.
    Compressed,
    /// Through the relay, all queues, orders, not compressed.
    Plain,
}

impl Contender {
    fn name(self) -> &'static str {
        match self {
            Self::Queues => "relay, random bodies",
            Self::OneQueue => "relay, random bodies, one queue",
            Self::Direct => "direct, random bodies",
            Self::Compressed => "relay, JSON orders, LZ4",
            Self::Plain => "relay, JSON orders, uncompressed",
        }
    }
}

pub(super) struct Findings {
    /// Runs of each contender by the length of one way, round by round.
    pub(super) runs: BTreeMap<(Contender, Duration), Vec<Run>>,
    /// Queues of the contenders that have more than one.
    pub(super) queues: u32,
    /// Bytes that a connection carries in a round trip.
    pub(super) window: usize,
    pub(super) one_way: Duration,
}

pub(super) fn page(findings: &Findings) -> String {
    let Findings { runs, queues, window, one_way } = findings;
    let out = section(
        "Between regions",
        &format!(
            "Two RocketMQ 5.5.0 clusters of one broker, each with a node beside it ({}). Simulated lines between the regions delay \
             every byte by {} ms each way and hold at most {} MiB per connection, as a TCP window does. *Direct*: one node beside \
             the target pulls over such a line. Bodies of {BODY} bytes in {queues} queues; MB are 10^6 bytes of bodies.",
            processor(),
            one_way.as_millis(),
            window >> 20,
        ),
    );
    let mut table = Table::new(&[
        "variant",
        "round trip",
        "MB/s",
        "messages/s",
        "first copy after",
        "CPU-seconds per million",
        "bytes per message on the line",
    ]);
    for ((contender, one_way), runs) in runs {
        let figure = |of: fn(&Run) -> f64| median(runs.iter().map(of));
        table.row(&[
            contender.name().to_owned(),
            format!("{} ms", one_way.as_millis() * 2),
            rounded(figure(|run| run.bytes) / 1e6),
            rounded(figure(|run| run.rate)),
            format!("{:.1} s", figure(|run| run.first)),
            rounded(figure(|run| run.cpu_per_million)),
            rounded(figure(|run| run.carried_per_message)),
        ]);
    }
    out + table.text()
}
