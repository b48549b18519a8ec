//! One node beside a minimal copier, a plain Java bridge, rocketmq-connect and MirrorMaker 2.

mod contest;
mod memory;
mod mirror_maker;
mod replicator;
mod report;

use clap::Args;

use super::arena::{Arena, BODY, QUEUES, stream};
use super::command::Runs;
use super::latency::{self, Latency};
use causeway_tests::measure::bodies::Content;
use causeway_tests::measure::load::Load;
use causeway_tests::scenario::node::NodeSettings;
use contest::{Contender, Contest};
use report::Findings;

#[derive(Debug, Args)]
pub(super) struct Options {
    #[command(flatten)]
    runs: Runs,
    /// Seconds of steady traffic for the latency
    #[arg(long, default_value_t = 20)]
    latency_seconds: u64,
    /// Messages a second for the latency
    #[arg(long, default_value_t = 10_000)]
    latency_rate: u64,
    /// Measure only the minimal copier and Causeway, and write no page: for tuning
    #[arg(long)]
    brief: bool,
}

pub(super) fn run(options: &Options) -> Option<String> {
    let Runs { messages, rounds } = options.runs;
    let arena = Arena::start(false);
    arena.fill_source(messages, Content::Same);
    let mut contest = Contest::new(&arena);
    for round in 0..rounds {
        contest.measure(Contender::Floor, round, messages);
        contest.measure(Contender::Carried, round, messages);
    }
    if options.brief {
        return None;
    }
    contest.measure(Contender::BridgeBatches, 0, messages / 10);
    contest.measure(Contender::BridgeSingles, 0, (messages / 20).max(8000));
    contest.measure(Contender::FloorSingles, 0, messages / 2);
    contest.measure(Contender::Exact, 0, messages);
    contest.measure(Contender::Replicator, 0, messages / 5);
    contest.measure(Contender::MirrorMaker, 0, messages);
    let costs = contest.costs;
    eprintln!("measuring latency");
    let latency = steady(&arena, options);
    eprintln!("measuring memory");
    let memory = memory::measure(&arena);
    let latency = (latency, options.latency_rate);
    Some(report::page(&Findings { costs, latency, memory, messages }))
}

/// Delay of copies while a stream has no backlog.
fn steady(arena: &Arena, options: &Options) -> Latency {
    let (source, target) = ("latency-source", "latency-target");
    for topic in [source, target] {
        arena.cluster.admin().create_topic(topic, QUEUES);
    }
    let mut node = arena.node("latency", &NodeSettings::default());
    node.create_stream(&stream(source, target));
    node.wait_condition("bench", "running", None);
    let per_queue = options.latency_rate * options.latency_seconds / u64::from(QUEUES);
    let messages = per_queue * u64::from(QUEUES);
    let (content, rate) = (Content::Same, Some(options.latency_rate));
    let broker = arena.cluster.brokers[0].address();
    Load { queues: QUEUES, messages, body: BODY, content, rate }.send(&broker, source);
    arena.watch(&mut node, target, QUEUES, messages);
    node.stop();
    let per_queue = usize::try_from(per_queue).expect("a count");
    latency::added((&broker, source), (&broker, target), QUEUES, per_queue)
}
