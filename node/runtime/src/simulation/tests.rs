//! Many seeds without a violation, and every injected defect found.

use std::collections::BTreeMap;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;

use causeway_cluster::sim::{Random, number, run_seeds};
use causeway_core::ids::NodeId;
use causeway_replication::conformance::Questions;
use futures::FutureExt as _;

use crate::simulation::broker::{Brokers, CALM};
use crate::simulation::driver::{Defect, Driver, Report, Setup};
use crate::simulation::link::{Fault, Link, Target};

/// Minimum number of seeds in a test run, time per processor in which more seeds are run, and simulated seconds with
/// failures per seed.
const SEEDS: u64 = 24;
const BUDGET: Duration = Duration::from_secs(20);
const SECONDS: u64 = 60;
/// Number of seeds within which every defect is found.
const SEEDS_OF_A_DEFECT: u64 = 200;

fn setup(seed: u64) -> Setup {
    Setup { seed, seconds: number("CAUSEWAY_SIMULATION_SECONDS", SECONDS), defect: None }
}

fn run(setup: Setup, traced: bool) -> (Result<Report, String>, String) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
    runtime.block_on(async {
        let mut driver = Driver::new(setup, traced);
        // raft-rs panics when an invariant is violated.
        let found = AssertUnwindSafe(driver.run()).catch_unwind().await;
        (found.unwrap_or_else(|_| Err("S9: a panic".to_owned())), driver.trace())
    })
}

/// Adds a report to the totals.
fn add(sum: &mut BTreeMap<&'static str, u64>, one: &Report) {
    let (group, brokers) = (&one.group, &one.brokers);
    for (what, times) in [
        ("steps", group.steps),
        ("crashes", group.crashes),
        ("pauses", group.pauses),
        ("cuts", group.cuts),
        ("elections", group.elections),
        ("member changes", group.member_changes),
        ("snapshots installed", group.snapshots),
        ("takeovers", group.takeovers),
        ("sends", brokers.sends),
        ("zombies", brokers.zombies),
        ("broker restarts", brokers.restarts),
        ("losses", brokers.losses),
        ("freezes", brokers.freezes),
        ("stalls", brokers.stalls),
        ("rewinds", one.rewinds),
        ("messages", one.messages),
        ("duplicates", one.duplicates),
        ("reported", one.reported),
        ("asked to end", one.asked_to_end),
        ("ended well", one.ended_well),
    ] {
        *sum.entry(what).or_default() += times;
    }
    *sum.entry("strict").or_default() += u64::from(one.strict);
    let longest = if one.strict { "longest strict recovery" } else { "longest recovery" };
    let longest = sum.entry(longest).or_default();
    *longest = one.recovery.max(*longest);
}

#[test]
fn nothing_breaks_an_invariant() {
    let judge = |seed| {
        run(setup(seed), false).0.map_err(|violation| {
            let trace = run(setup(seed), true).1;
            format!(
                "{trace}seed {seed}: {violation}\nalone: CAUSEWAY_SIMULATION_FIRST={seed} \
                 CAUSEWAY_SIMULATION_SEEDS=1 cargo test -p causeway-runtime --lib simulation::tests::nothing_breaks"
            )
        })
    };
    let (mut sum, mut seen) = (BTreeMap::new(), 0);
    let done = run_seeds(SEEDS, BUDGET, judge, |report| {
        add(&mut sum, &report);
        seen += 1;
        if u64::is_multiple_of(seen, 100) {
            println!("{seen} seeds: {sum:?}");
        }
    });
    let done = done.unwrap_or_else(|violation| panic!("{violation}"));
    println!("{done} seeds: {sum:?}");
    if done >= SEEDS {
        // An event that never happens is not tested.
        for what in [
            "takeovers",
            "zombies",
            "stalls",
            "rewinds",
            "snapshots installed",
            "member changes",
            "duplicates",
            "ended well",
            "strict",
        ] {
            assert!(sum[what] > 0, "no {what}: {sum:?}");
        }
    }
}

#[test]
fn a_seed_is_the_same_run_again() {
    for seed in [3, 4] {
        let setup = Setup { seconds: 15, ..setup(seed) };
        let [one, other] = [run(setup, false), run(setup, true)].map(|(found, _)| found.unwrap());
        assert_eq!(one, other);
    }
}

/// Returns the violation found by the first seed, from `first` on, that reveals a defect.
fn find(defect: Defect, first: u64) -> String {
    let seeds = number("CAUSEWAY_SIMULATION_SEEDS", SEEDS_OF_A_DEFECT);
    let found = (first..first + seeds)
        .find_map(|seed| run(Setup { defect: Some(defect), ..setup(seed) }, false).0.err().map(|found| (seed, found)));
    let (seed, violation) = found.unwrap_or_else(|| panic!("{defect:?} is not found by {seeds} seeds"));
    println!("{defect:?}: seed {seed}, {violation}");
    violation
}

#[test]
fn every_defect_is_found() {
    // Starts at a seed that is known to reveal the defect, to save time. Any other start works too, but later.
    // A change of timing moves these seeds, and the search can take ten minutes. `--nocapture` prints the new ones.
    for (defect, first, broken) in [
        (Defect::NoSettling, 205, ["P2"].as_slice()),
        (Defect::NoTailRead, 1, &["P2"]),
        (Defect::OldCheckpoint, 19, &["P5"]),
        (Defect::NoBarrier, 1, &["S2", "S3", "P5"]),
        (Defect::NoPermit, 131, &["P4"]),
        (Defect::LeaseFromArrival, 11, &["P4"]),
        (Defect::NoReports, 1, &["P6"]),
        (Defect::NotStrict, 143, &["P2"]),
    ] {
        let violation = find(defect, first);
        assert!(broken.iter().any(|invariant| violation.starts_with(invariant)), "{defect:?}: {violation}");
    }
}

/// The failures of these brokers are intended. Otherwise they behave like Apache's.
#[test]
fn the_brokers_conform_to_what_apaches_do() {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
    runtime.block_on(async {
        let brokers = Arc::new(Brokers::new(2, Random::new(1), CALM));
        let (link, hides_from) = (Link::new(NodeId(1), Arc::clone(&brokers)), Arc::default());
        let sink = Target { link, number: 1, fault: Fault::None, hides_from };
        let source = brokers.targets[1].clone();
        let questions = Questions { source, sink, queue: 1 };
        questions.ask(&mut || brokers.restart(Duration::from_millis(300), false)).await.unwrap();
    });
}
