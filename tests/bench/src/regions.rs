//! Two regions with distance between them: copying through the relay, and directly.

mod other;
mod report;
mod wan;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;

use super::arena::BODY;
use super::command::Runs;
use causeway_tests::measure::bodies::Content;
use causeway_tests::measure::load::Load;
use causeway_tests::scenario::node::NodeSettings;
use report::{Contender, Findings, page};
use wan::{Relay, Run, Wan};

#[derive(Debug, Args)]
#[command(mut_arg("messages", |messages| messages.default_value("640000")))]
pub(super) struct Options {
    #[command(flatten)]
    pub(super) runs: Runs,
    /// Messages of a run with one queue
    #[arg(long, default_value_t = 160_000)]
    one_queue_messages: u64,
    /// Messages of a run without relay
    #[arg(long, default_value_t = 48_000)]
    direct_messages: u64,
    /// Queues of a run with many
    #[arg(long, default_value_t = 16)]
    queues: u32,
    /// Milliseconds from one region to the other
    #[arg(long, default_value_t = 100)]
    one_way_milliseconds: u64,
    /// MiB that a connection carries in a round trip, in each direction
    #[arg(long, default_value_t = 4)]
    window: usize,
    /// Measure only the relay with random bodies, and write no page: for tuning
    #[arg(long)]
    brief: bool,
    /// Compare the relay with that of this binary instead, and write no page
    #[arg(long, value_name = "FILE")]
    other: Option<PathBuf>,
}

pub(super) fn run(options: &Options) -> Option<String> {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let Runs { messages, rounds } = options.runs;
    let one_way = Duration::from_millis(options.one_way_milliseconds);
    // Batches of about thirty in each queue, a hundred times a second.
    let rate = |queues: u32| Some((u64::from(queues) * 3_000).min(48_000));
    let load = |queues, content, messages| Load { queues, messages, body: BODY, content, rate: rate(queues) };
    let many = load(options.queues, Content::Noise, messages);
    let one = load(1, Content::Noise, options.one_queue_messages);
    let direct = load(options.queues, Content::Noise, options.direct_messages);
    let orders = load(options.queues, Content::Orders, messages);
    eprintln!("starting Apache RocketMQ 5.5.0, twice");
    let mut wan = Wan::start(folder.path(), options.window << 20);
    eprintln!("loading");
    wan.fill(&many);
    if let Some(other) = &options.other {
        println!("{}", other::compare(&mut wan, other, many, (one_way, rounds)));
        return None;
    }
    wan.fill(&one);
    eprintln!("founding the clusters");
    let mut relay = wan.relay("relay", &NodeSettings::default());
    let mut measured = Measured { runs: BTreeMap::new(), one_way };
    for round in 0..rounds {
        measured.relayed(&mut wan, &mut relay, Contender::Queues, many, round);
        measured.relayed(&mut wan, &mut relay, Contender::OneQueue, one, round);
    }
    if options.brief {
        return None;
    }
    eprintln!("starting the source that is read directly");
    wan.fill_far(&direct);
    for round in 0..rounds {
        for one_way in measured.order(round) {
            let run = wan.directly(direct, one_way);
            measured.note(Contender::Direct, one_way, run);
        }
    }
    wan.fill(&orders);
    let mut plain = wan.relay("plain", &NodeSettings::default().text("relay.compression", "none"));
    for round in 0..rounds {
        measured.relayed(&mut wan, &mut relay, Contender::Compressed, orders, round);
        measured.relayed(&mut wan, &mut plain, Contender::Plain, orders, round);
    }
    Some(page(&Findings { runs: measured.runs, queues: options.queues, window: options.window << 20, one_way }))
}

struct Measured {
    runs: BTreeMap<(Contender, Duration), Vec<Run>>,
    one_way: Duration,
}

impl Measured {
    /// Without distance and with it, in reverse order in every other round.
    fn order(&self, round: usize) -> [Duration; 2] {
        if round.is_multiple_of(2) { [Duration::ZERO, self.one_way] } else { [self.one_way, Duration::ZERO] }
    }

    fn relayed(&mut self, wan: &mut Wan, relay: &mut Relay, contender: Contender, load: Load, round: usize) {
        for one_way in self.order(round) {
            let run = wan.relayed(relay, load, one_way);
            self.note(contender, one_way, run);
        }
    }

    fn note(&mut self, contender: Contender, one_way: Duration, run: Run) {
        eprintln!(
            "{contender:<12?} {:>4} ms {:8.1} MB/s {:9.0} msg/s, first after {:5.2} s, {:6.2} CPU-s/M, {:5.0} B/msg",
            one_way.as_millis() * 2,
            run.bytes / 1e6,
            run.rate,
            run.first,
            run.cpu_per_million,
            run.carried_per_message
        );
        self.runs.entry((contender, one_way)).or_default().push(run);
    }
}
