//! The page about one node.

use std::collections::BTreeMap;

use super::contest::Contender;
use super::memory::Memory;
use crate::arena::{BODY, Cost, QUEUES};
use crate::latency::Latency;
use causeway_tests::measure::page::{median, missed, processor, section};
use causeway_tests::scenario::markdown::{Table, grouped};

pub(super) struct Findings {
    /// Costs of each contender, round by round.
    pub(super) costs: BTreeMap<Contender, Vec<Cost>>,
    /// Added latency, and the messages a second that it was measured at.
    pub(super) latency: (Latency, u64),
    pub(super) memory: Memory,
    /// Messages of a full run.
    pub(super) messages: u64,
}

impl Findings {
    /// Ratio of a contender's figure to the floor's. Where both ran in each round it is the median of the rounds'
    /// ratios, so a machine that is slow for a while does not matter.
    fn against_floor(&self, contender: Contender, figure: impl Fn(&Cost) -> f64) -> f64 {
        let (floor, runs) = (&self.costs[&Contender::Floor], &self.costs[&contender]);
        if runs.len() == floor.len() {
            return median(runs.iter().zip(floor).map(|(run, floor)| figure(run) / figure(floor)));
        }
        median(runs.iter().map(&figure)) / median(floor.iter().map(&figure))
    }

    /// Ratio of a contender's CPU to Causeway's.
    fn against_causeway(&self, contender: Contender) -> f64 {
        let cpu = |contender| median(self.costs[&contender].iter().map(|cost: &Cost| cost.cpu_per_million));
        cpu(contender) / cpu(Contender::Carried)
    }
}

pub(super) fn page(findings: &Findings) -> String {
    let Findings { costs, latency: (latency, rate), memory, messages } = findings;
    let mut out = section(
        "One node",
        &format!(
            "One RocketMQ 5.5.0 broker with default settings is source and target ({}). {} messages of {BODY} bytes in {QUEUES} \
             queues, born timestamps one millisecond apart; single sends of the minimum copy half of them, the replicator a fifth, the bridges a tenth or less.",
            processor(),
            grouped(*messages)
        ),
    );
    let mut table = Table::new(&[
        "variant",
        "CPU-seconds per million",
        "against the minimum",
        "messages/s",
        "against the minimum",
        "memory",
    ]);
    for (contender, runs) in costs {
        let resident = runs.iter().map(|cost| cost.resident_mib).fold(0.0, f64::max);
        table.row(&[
            contender.name().to_owned(),
            format!("{:.2}", median(runs.iter().map(|cost| cost.cpu_per_million))),
            format!("{:.2} x", findings.against_floor(*contender, |cost| cost.cpu_per_million)),
            grouped(median(runs.iter().map(|cost| cost.rate)) as u64),
            format!("{:.2} x", findings.against_floor(*contender, |cost| cost.rate)),
            if resident > 0.0 { format!("{resident:.0} MiB") } else { String::new() },
        ]);
    }
    out += table.text();
    out += &format!(
        "\nThe minimum has no checkpoint, checksum, provenance, recovery or metrics. `exact` is slow here because every born \
         timestamp differs, so each message is sent alone. The replicator and MirrorMaker 2 have four tasks and a heap of 1 GiB, \
         and count from their first copy, with the warm-up of their JVM. MirrorMaker 2 has another broker, and is here \
         for orientation.\n\n**Latency** added at {} messages/s, between the store times of \
         source and target: median {} ms, 99th percentile {} ms, maximum {} ms.\n\n**Memory** with {} partitions and a backlog \
         of {} messages: {:.0} MiB before, at most {:.0} MiB while copying.\n",
        grouped(*rate),
        latency.p50,
        latency.p99,
        latency.maximum,
        memory.partitions,
        grouped(memory.messages),
        memory.idle_mib,
        memory.peak_mib,
    );
    out + &missed_goals(findings)
}

fn missed_goals(findings: &Findings) -> String {
    let cpu = findings.against_floor(Contender::Carried, |cost| cost.cpu_per_million);
    let rate = findings.against_floor(Contender::Carried, |cost| cost.rate);
    let exact = findings.against_floor(Contender::Exact, |cost| cost.cpu_per_million);
    let singles = findings.against_causeway(Contender::BridgeSingles);
    let batches = findings.against_causeway(Contender::BridgeBatches);
    let resident = findings.memory.peak_mib;
    missed(&[
        ("at most 1.25 x the minimum's CPU", format!("{cpu:.3} x"), cpu <= 1.25),
        ("at least 0.95 of the minimum's throughput", format!("{rate:.2} x"), rate >= 0.95),
        ("at most 5 x the minimum's CPU with exact born timestamps", format!("{exact:.1} x"), exact <= 5.0),
        ("at least 20 x less CPU than the bridge with single sends", format!("{singles:.0} x"), singles >= 20.0),
        ("at least 8 x less CPU than the bridge with batches", format!("{batches:.1} x"), batches >= 8.0),
        ("at most 64 MiB for 100 partitions", format!("{resident:.0} MiB"), resident <= 64.0),
    ])
}
