//! Finds faults by living through random histories of a cluster. `docs/architecture/histories.md` is its manual.
//!
//! ```text
//!   seed -> history -> life --HTTP API, RocketMQ's protocol--> world: simulated or real
//!              ^         '--> ledger -> outcome
//!              '------------- search: shrinks
//! ```

mod act;
mod api;
mod counts;
mod growth;
mod history;
mod ledger;
mod life;
mod marks;
mod outcome;
mod real;
mod scenario;
mod search;
mod simulated;
mod store;
mod wire;
mod world;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::str::FromStr;
use std::sync::Mutex;
use std::time::Instant;

use clap::builder::RangedU64ValueParser;
use clap::{Args, Parser};
use tempfile::TempDir;

use crate::act::Act;
use crate::history::{Feature, History, Setup};
use crate::marks::Marks;
use crate::outcome::Outcome;
use crate::scenario::Scenario;
use crate::search::{attempt, in_parallel, shrink};
use crate::simulated::Defect;
use crate::world::World;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Number of histories after which `--pairs` gives up.
const PAIR_TRIES: u64 = 2_000;

/// Test a cluster with random histories. Exits with 1 if a checker fails.
#[derive(Parser)]
enum Command {
    /// Draw histories from seeds, and print those that fail
    Search {
        #[arg(long, default_value_t = 1)]
        first: u64,
        #[arg(long, default_value_t = 100)]
        seeds: u64,
        /// Start no history after this time
        #[arg(long)]
        seconds: Option<u64>,
        /// Draw only these acts
        #[arg(long, value_delimiter = ',', hide_possible_values = true)]
        acts: Vec<Act>,
        /// Give every setup these features
        #[arg(long, value_delimiter = ',', value_name = "FEATURES")]
        with: Vec<Feature>,
        /// Draw only steps of these saved histories
        #[arg(long, value_name = "FILE", num_args = 1.., conflicts_with_all = ["acts", "pairs"])]
        like: Vec<PathBuf>,
        /// Draw only histories of these scenarios
        #[arg(long, value_name = "FILE", num_args = 1.., conflicts_with_all = ["acts", "like", "pairs"])]
        scenarios: Vec<PathBuf>,
        /// Then go on until each ordered pair of acts has taken place
        #[arg(long, conflicts_with = "acts")]
        pairs: bool,
        #[command(flatten)]
        batch: Batch,
    },
    /// Run saved histories, and print those that fail
    Check {
        #[arg(required = true)]
        files: Vec<PathBuf>,
        #[command(flatten)]
        batch: Batch,
    },
    /// Run one saved history, and print its log
    Replay {
        file: PathBuf,
        /// Filter of the log. `broker=trace` adds the requests to simulated brokers, `api=trace` the API's answers
        #[arg(long, default_value = "warn,causeway_life=info,causeway_dr=info")]
        log: String,
        /// Print the outcome as JSON
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        place: Where,
    },
    /// Create and delete topics, groups and clients, and check that the nodes do not grow
    Churn {
        #[arg(long, default_value_t = 10, value_parser = RangedU64ValueParser::<usize>::new().range(2..))]
        rounds: usize,
        /// Topics of each round
        #[arg(long, default_value_t = 300)]
        topics: usize,
        #[command(flatten)]
        place: Where,
    },
    /// Count the requests and instructions of nodes, and compare them with tests/counts.txt
    Count {
        only: Option<counts::Kind>,
        /// Print the largest parts of each count, also if it passes
        #[arg(long)]
        parts: bool,
    },
    #[command(hide = true)]
    CountedWork,
    /// Write entries to a data directory, and check that it does not grow
    Store {
        #[arg(long, default_value_t = 10_000_000)]
        entries: usize,
    },
}

#[derive(Args, Clone, Copy)]
struct Where {
    /// Use Apache's brokers, and the binary of CAUSEWAY_BINARY or the one beside this program
    #[arg(long)]
    real: bool,
    /// Inject a defect into the simulated world
    #[arg(long, conflicts_with = "real")]
    defect: Option<Defect>,
}

#[derive(Args)]
struct Batch {
    /// Shrink each history that fails
    #[arg(long)]
    shrink: bool,
    /// Save each history that fails in this folder
    #[arg(long)]
    save: Option<PathBuf>,
    /// Histories at a time; by default one for each core
    #[arg(long)]
    jobs: Option<usize>,
    #[command(flatten)]
    place: Where,
}

fn main() -> ExitCode {
    let marks = Mutex::<Marks>::default();
    let has_passed = match Command::parse() {
        Command::Search { first, seeds, seconds, acts, with, like, scenarios, pairs, batch } => {
            let (began, end) = (Instant::now(), first + seeds);
            let like = Vec::from_iter(like.iter().map(|file| read(file)));
            let scenarios = Vec::from_iter(scenarios.iter().map(|file| read(file)));
            let draw = |seed| match () {
                () if !like.is_empty() => History::draw_like(seed, &like),
                () if !scenarios.is_empty() => Scenario::draw(seed, &scenarios),
                () => History::draw(seed, &acts),
            };
            let drawn = (first..end).map(draw);
            let drawn = drawn.map(|history| History { setup: history.setup.with(with.iter().copied()), ..history });
            let aimed =
                (end..end + PAIR_TRIES).filter(|_| pairs).map_while(|seed| marks.lock().unwrap().draw_missing(seed));
            let histories =
                drawn.chain(aimed).take_while(|_| seconds.is_none_or(|limit| began.elapsed().as_secs() < limit));
            let has_passed = batch.run(histories.map(|history| (history.setup.seed.to_string(), history)), &marks);
            let missing = if pairs { marks.lock().unwrap().missing() } else { Vec::new() };
            missing.iter().for_each(|(first, second)| println!("never after {first}: {second}"));
            has_passed && missing.is_empty()
        }
        Command::Check { files, batch } => {
            batch.run(files.iter().map(|file| (file.file_stem().unwrap().display().to_string(), read(file))), &marks)
        }
        Command::Count { only, parts } => counts::check(only, parts),
        Command::CountedWork => {
            counts::work();
            true
        }
        Command::Store { entries } => store::run(entries),
        Command::Churn { rounds, topics, place } => {
            let setup = Setup { seed: 1, features: [Feature::OldPrimary].into() };
            place.run(setup.clone(), move |world| life::churn::run(world, setup, rounds, topics)).0
        }
        Command::Replay { file, log, json, place } => {
            tracing_subscriber::fmt().with_env_filter(log).with_ansi(false).with_target(false).init();
            let outcome = replay(read(&file), place);
            match &outcome.violation {
                _ if json => println!("{}", serde_json::json!(outcome)),
                Some(violation) => println!("{violation}"),
                None => println!("no checker failed"),
            }
            outcome.violation.is_none()
        }
    };
    ExitCode::from(u8::from(!has_passed))
}

fn read<T: FromStr<Err = String>>(file: &Path) -> T {
    let parsed = fs::read_to_string(file).map_err(|error| error.to_string()).and_then(|text| text.parse());
    parsed.unwrap_or_else(|error| {
        eprintln!("{}: {error}", file.display());
        std::process::exit(2)
    })
}

fn replay(history: History, place: Where) -> Outcome {
    let (mut outcome, folder) = place.run(history.setup.clone(), |world| life::live(world, history));
    if let Some((violation, folder)) = outcome.violation.as_mut().zip(folder) {
        violation.detail += &format!(" (logs: {})", folder.keep().display());
    }
    outcome
}

impl Where {
    /// Also returns the folder of real nodes.
    fn run<F>(
        self,
        setup: Setup,
        main: impl FnOnce(Box<dyn World>) -> F + Send + 'static,
    ) -> (F::Output, Option<TempDir>)
    where
        F: Future<Output: Send> + 'static,
    {
        if !self.real {
            return (simulated::run(setup, self.defect, main), None);
        }
        let folder = tempfile::Builder::new().prefix("causeway-life-").tempdir().unwrap();
        (real::run(setup, folder.path(), main), Some(folder))
    }
}

impl Batch {
    /// Returns true if all histories pass.
    fn run(&self, histories: impl Iterator<Item = (String, History)> + Send, marked: &Mutex<Marks>) -> bool {
        let (began, tally) = (Instant::now(), Mutex::new((0, 0)));
        let jobs = self.jobs.unwrap_or_else(|| std::thread::available_parallelism().map_or(1, usize::from));
        in_parallel(histories, jobs, |(name, history)| {
            let Outcome { marks, violation } = attempt(&history, self.place);
            {
                let (all, failed) = &mut *tally.lock().unwrap();
                (*all, *failed) = (*all + 1, *failed + usize::from(violation.is_some()));
            }
            marked.lock().unwrap().add(&marks);
            let Some(violation) = violation else { return };
            let (history, violation) =
                if self.shrink { shrink(history, &marks, violation, self.place) } else { (history, violation) };
            let text = format!("# {name}: {violation}\n{history}\n");
            println!("{text}");
            if let Some(folder) = &self.save {
                fs::create_dir_all(folder).and_then(|()| fs::write(folder.join(format!("{name}.txt")), text)).unwrap();
            }
        });
        let (all, failed) = tally.into_inner().unwrap();
        println!("{failed} of {all} histories failed, in {} s", began.elapsed().as_secs());
        marked.lock().unwrap().print();
        failed == 0
    }
}
