//! The page about one node.

use std::collections::BTreeMap;

use super::contest::Contender;
use super::memory::Memory;
use crate::arena::{BODY, Cost, QUEUES};
use crate::latency::Latency;
use causeway_tests::measure::page::{median, processor, ratio, rounded, section};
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
    fn median(&self, contender: Contender, figure: fn(&Cost) -> f64) -> f64 {
        median(self.costs[&contender].iter().map(figure))
    }

    /// Median of the rounds' ratios of Causeway's CPU to the floor's. A machine that is slow for a while slows both.
    fn paired_cpu(&self) -> f64 {
        let pairs = self.costs[&Contender::Carried].iter().zip(&self.costs[&Contender::Floor]);
        median(pairs.map(|(run, floor)| run.cpu_per_million / floor.cpu_per_million))
    }
}

pub(super) fn page(findings: &Findings) -> String {
    let Findings { costs, latency: (latency, rate), memory, messages } = findings;
    let mut out = section(
        "One node",
        &format!(
            "One RocketMQ 5.5.0 broker with default settings is source and target ({}). {} messages of {BODY} bytes in {QUEUES} \
             queues, each with a key, a tag and two properties, born timestamps one millisecond apart; single sends of the minimum copy half of them, the replicator a fifth, the bridges a tenth or less.",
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
    let figures: [fn(&Cost) -> f64; 2] = [|cost| cost.cpu_per_million, |cost| cost.rate];
    let [floor_cpu, floor_rate] = figures.map(|figure| findings.median(Contender::Floor, figure));
    for (contender, runs) in costs {
        let resident = runs.iter().map(|cost| cost.resident_mib).fold(0.0, f64::max);
        let [cpu, rate] = figures.map(|figure| findings.median(*contender, figure));
        table.row(&[
            contender.name().to_owned(),
            rounded(cpu),
            ratio(cpu, floor_cpu),
            rounded(rate),
            ratio(rate, floor_rate),
            if resident > 0.0 { format!("{} MiB", rounded(resident)) } else { String::new() },
        ]);
    }
    out += table.text();
    out += &format!(
        "\nThe minimum has binary headers, four pulls in flight for each queue and batches of 1 MiB. It has no \
         checkpoint, provenance, recovery or metrics. As the median of paired rounds, \
         Causeway takes {:.1} times its CPU. `exact` is slow here because every born \
         timestamp differs, so each message is sent alone. The replicator and MirrorMaker 2 have four tasks and a heap of 1 GiB, \
         and count from their first copy, with the warm-up of their JVM. MirrorMaker 2 has another broker, and is here \
         for orientation.\n\n**Latency** added at {} messages/s, between the store times of \
         source and target: median {} ms, 99th percentile {} ms, maximum {} ms.\n\n**Memory** with {} partitions and a backlog \
         of {} messages: {:.0} MiB before, at most {:.0} MiB while copying.\n",
        findings.paired_cpu(),
        grouped(*rate),
        latency.p50,
        latency.p99,
        latency.maximum,
        memory.partitions,
        grouped(memory.messages),
        memory.idle_mib,
        memory.peak_mib,
    );
    out
}
