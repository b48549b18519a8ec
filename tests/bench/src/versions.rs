//! This tree beside another build of Causeway: the cost of copying, and of a scrape.

use std::path::PathBuf;
use std::time::Instant;

use clap::{Args, ValueEnum};

use super::arena::{Arena, BODY, Cost, SOURCE, side_by_side, stream};
use super::command::Runs;
use super::connections::Connection;
use causeway_tests::measure::bodies::Content;
use causeway_tests::measure::page::{median, processor, rounded, section};
use causeway_tests::scenario::markdown::{Table, grouped};
use causeway_tests::scenario::node::{NewStream, NodeSettings};

/// Partitions of the node that is scraped.
const PARTITIONS: u32 = 100;

/// Scrapes in each round.
const SCRAPES: usize = 200;

#[derive(Debug, Args)]
pub(super) struct Options {
    #[command(flatten)]
    runs: Runs,
    /// Binary to compare with, such as that of the last release
    #[arg(long, value_name = "FILE")]
    other: PathBuf,
    /// Stream that both builds run
    #[arg(long, value_enum, default_value_t = Stream::Plain)]
    stream: Stream,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Stream {
    /// With default settings
    Plain,
    /// With exact born timestamps
    Exact,
    /// With both ends at the gRPC port of a proxy
    Grpc,
}

impl Stream {
    fn copy(self, arena: &Arena, name: &str, settings: &NodeSettings, messages: u64) -> Cost {
        if self == Self::Grpc {
            return Connection::Grpc.copy(arena, name, settings, messages);
        }
        let stream = NewStream { exact_born_timestamps: self == Self::Exact, ..stream(SOURCE, name) };
        let mut node = arena.node(name, settings);
        let cost = arena.copy(&mut node, name, messages, |node| node.create_stream(&stream));
        node.stop();
        cost
    }
}

/// Results of one build in one round.
struct Round {
    copying: Cost,
    scrape_ms: f64,
}

pub(super) fn run(options: &Options) -> String {
    let Runs { messages, rounds } = options.runs;
    let other = options.other.canonicalize().unwrap_or_else(|error| panic!("{}: {error}", options.other.display()));
    let arena = Arena::start(options.stream == Stream::Grpc);
    arena.fill_source(messages, Content::Same);
    for topic in ["wide", "wide-copy"] {
        arena.cluster.admin().create_topic(topic, PARTITIONS);
    }
    let builds = [("other", Some(other)), ("this", None)];
    let builds = builds.map(|(name, binary)| (name, NodeSettings { binary, ..NodeSettings::default() }));
    let mut results = [Vec::new(), Vec::new()];
    for round in 0..rounds {
        let builds = builds.each_ref().map(|(name, settings)| (format!("{name}-{round}"), settings));
        let costs =
            side_by_side(builds.each_ref(), |(name, settings)| options.stream.copy(&arena, name, settings, messages));
        // Each is scraped first in turn.
        for index in [round % 2, (round + 1) % 2] {
            let ((name, settings), copying) = (&builds[index], costs[index]);
            let scrape_ms = scrape_ms(&arena, name, settings);
            let Cost { cpu_per_million, rate, .. } = copying;
            eprintln!("{name:<10} {cpu_per_million:5.2} CPU-s/M {rate:9.0} msg/s, scrape {scrape_ms:.2} ms");
            results[index].push(Round { copying, scrape_ms });
        }
    }
    let [other, this] = results;
    page(&other, &this, messages)
}

fn scrape_ms(arena: &Arena, name: &str, settings: &NodeSettings) -> f64 {
    let mut node = arena.node(&format!("{name}-scraped"), settings);
    node.create_stream(&stream("wide", "wide-copy"));
    node.wait_condition("bench", "running", None);
    let scrape = |_| {
        let began = Instant::now();
        node.get("/metrics");
        began.elapsed().as_secs_f64() * 1e3
    };
    let scrape_ms = median((0..SCRAPES).map(scrape));
    node.stop();
    scrape_ms
}

fn page(other: &[Round], this: &[Round], messages: u64) -> String {
    let conditions = format!(
        "{} messages of {BODY} bytes; one RocketMQ 5.5.0 broker as source and target ({}). Both builds copy at \
         the same time; ratios are medians of these pairs. The scraped node has {PARTITIONS} idle partitions.",
        grouped(messages),
        processor()
    );
    let mut table = Table::new(&["", "other build", "this build", "ratio"]);
    let mut row = |name: &str, figure: fn(&Round) -> f64| {
        let ratio = median(this.iter().zip(other).map(|(this, other)| figure(this) / figure(other)));
        let [other, this] = [other, this].map(|rounds| rounded(median(rounds.iter().map(figure))));
        table.row(&[name.to_owned(), other, this, format!("{ratio:.2} x")]);
    };
    row("CPU-seconds per million messages", |round| round.copying.cpu_per_million);
    row("messages/s", |round| round.copying.rate);
    row("memory while copying, MiB", |round| round.copying.resident_mib);
    row("`GET /metrics`, ms", |round| round.scrape_ms);
    section("Against another build", &conditions) + table.text()
}
