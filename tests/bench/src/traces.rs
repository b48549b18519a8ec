//! Traces: the same messages through a node that traces none, one in a hundred, or all of them.

use std::collections::BTreeMap;
use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::path::PathBuf;
use std::thread::spawn;

use clap::Args;

use super::arena::{Arena, BODY, Cost, SOURCE, side_by_side, stream};
use super::command::Runs;
use causeway_tests::measure::bodies::Content;
use causeway_tests::measure::page::{median, processor, rounded, section};
use causeway_tests::scenario::markdown::{Table, grouped};
use causeway_tests::scenario::node::NodeSettings;

#[derive(Debug, Args)]
pub(super) struct Options {
    #[command(flatten)]
    runs: Runs,
    /// A `causeway` of a release without traces, to compare with as well
    #[arg(long, value_name = "FILE")]
    before: Option<PathBuf>,
}

/// Messages that are traced.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Traced {
    /// None, by a build without traces.
    Absent,
    /// None.
    Off,
    /// One in a hundred.
    Hundredth,
    All,
}

impl Traced {
    /// Each is compared with [`Self::Off`].
    const COMPARED: [Self; 3] = [Self::Absent, Self::Hundredth, Self::All];

    /// Name on the page.
    fn name(self) -> &'static str {
        match self {
            Self::Absent => "a build without traces",
            Self::Off => "off",
            Self::Hundredth => "1 % of the messages",
            Self::All => "every message",
        }
    }

    fn settings(self, endpoint: &str, before: Option<&PathBuf>) -> NodeSettings {
        let share = match self {
            Self::Absent => return NodeSettings { binary: before.cloned(), ..NodeSettings::default() },
            Self::Off => return NodeSettings::default(),
            Self::Hundredth => 10_000,
            Self::All => 1_000_000,
        };
        let mut settings = NodeSettings::default().text("otlp.endpoint", endpoint).key("otlp.begun_per_million", share);
        settings.keys.insert("otlp.traces".to_owned(), "true".to_owned());
        settings
    }
}

/// Starts a collector that discards everything, until the process ends. Returns its address.
fn start_collector() -> String {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let address = listener.local_addr().expect("an address");
    spawn(move || {
        for stream in listener.incoming().flatten() {
            // The node opens another connection when one breaks.
            spawn(move || discard(&stream));
        }
    });
    format!("http://{address}")
}

fn discard(mut stream: &TcpStream) -> Option<()> {
    let mut reader = BufReader::new(stream);
    loop {
        let mut length = 0;
        loop {
            let mut line = String::new();
            reader.read_line(&mut line).ok().filter(|read| *read > 0)?;
            let line = line.trim_end().to_lowercase();
            if line.is_empty() {
                break;
            }
            length = line.strip_prefix("content-length: ").map_or(Some(length), |value| value.parse().ok())?;
        }
        io::copy(&mut reader.by_ref().take(length), &mut io::sink()).ok()?;
        stream.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n").ok()?;
    }
}

#[derive(Debug, Clone, Copy)]
struct Run {
    cost: Cost,
    /// Share of the spans that were dropped because the queue to the collector was full.
    dropped: f64,
}

/// A run, and the one without traces beside it.
#[derive(Debug, Clone, Copy)]
struct Pair {
    run: Run,
    off: Run,
}

pub(super) fn run(options: &Options) -> String {
    let Runs { messages, rounds } = options.runs;
    let arena = Arena::start(false);
    arena.fill_source(messages, Content::Same);
    let endpoint = start_collector();
    let mut runs: BTreeMap<Traced, Vec<Pair>> = BTreeMap::new();
    let is_given = |traced: &Traced| *traced != Traced::Absent || options.before.is_some();
    for round in 0..rounds {
        for traced in Traced::COMPARED.into_iter().filter(is_given) {
            let [run, off] = side_by_side([traced, Traced::Off], |variant| {
                let settings = variant.settings(&endpoint, options.before.as_ref());
                copy(&arena, &format!("traced-{traced:?}-{variant:?}-{round}").to_lowercase(), &settings, messages)
            });
            let [cpu, off_cpu] = [run, off].map(|run| run.cost.cpu_per_million);
            eprintln!("round {round}: {:<30} {cpu:7.2} CPU-s/M, off {off_cpu:7.2}", traced.name());
            runs.entry(traced).or_default().push(Pair { run, off });
        }
    }
    page(&runs, messages)
}

/// Copies the source through a node with these settings.
fn copy(arena: &Arena, target: &str, settings: &NodeSettings, messages: u64) -> Run {
    let mut node = arena.node(target, settings);
    let cost = arena.copy(&mut node, target, messages, |node| node.create_stream(&stream(SOURCE, target)));
    // Without a collector there are no such series.
    let spans = |kind: &str| node.metric(&format!("causeway_otlp_{kind}_spans_total"), &[]).unwrap_or(0.0);
    let [exported, dropped] = ["exported", "dropped"].map(spans);
    node.stop();
    Run { cost, dropped: dropped / (exported + dropped).max(1.0) }
}

fn page(runs: &BTreeMap<Traced, Vec<Pair>>, messages: u64) -> String {
    let out = section(
        "Traces",
        &format!(
            "{} messages of {BODY} bytes without a producer's trace; one RocketMQ 5.5.0 broker as source and target \
             ({}). A second node copies at the same time, with traces off; ratios are medians of these pairs. \
             Each traced message has three spans, sent to a collector that ignores them. Spans are dropped when the queue to the collector is full.",
            grouped(messages),
            processor()
        ),
    );
    let ratio = |traced: Traced| {
        median(runs[&traced].iter().map(|Pair { run, off }| run.cost.cpu_per_million / off.cost.cpu_per_million))
    };
    let mut table = Table::new(&[
        "traced",
        "CPU-seconds per million",
        "CPU against off",
        "messages/s against off",
        "memory",
        "dropped spans",
    ]);
    for (traced, pairs) in runs {
        table.row(&[
            traced.name().to_owned(),
            rounded(median(pairs.iter().map(|pair| pair.run.cost.cpu_per_million))),
            format!("{:.2} x", ratio(*traced)),
            format!("{:.2} x", median(pairs.iter().map(|pair| pair.run.cost.rate / pair.off.cost.rate))),
            format!("{:.0} MiB", pairs.iter().map(|pair| pair.run.cost.resident_mib).fold(0.0, f64::max)),
            format!("{:.0} %", median(pairs.iter().map(|pair| pair.run.dropped * 100.0))),
        ]);
    }
    out + table.text()
}
