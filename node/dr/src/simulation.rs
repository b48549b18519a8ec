//! Simulation of switchovers and failovers, in one thread and on a paused clock. Everything follows from one seed.
//!
//! Real code: the state machine, the driver with the proof, and the RocketMQ client down to its frames. Simulated: two
//! instances with two masters and two name servers each ([`servers`]), producers and copying, and two nodes that lose
//! proposals, restart and take over from each other ([`world`]). Raft and copying have simulations of their own.
//!
//! | id | invariant |
//! |---|---|
//! | D1 | a switchover closes nothing while the standby has been unfit since it began |
//! | D2 | it makes the standby the primary only when the old one is closed and copied to its end |
//! | D3 | when a move is complete, the old primary is closed, and no name server shows a closed topic at the new one |
//! | D4 | every move ends once the faults do |
//! | D5 | an instance with a broker that answers is never taken for lost |

mod servers;
mod shapes;
mod world;

use std::collections::BTreeMap;
use std::time::Duration;

use causeway_cluster::sim::run_seeds;
use causeway_host::simulation::set_network;
use tokio::task::LocalSet;

/// Minimum number of seeds, and the time per processor in which more are run.
const SEEDS: u64 = 24;
const BUDGET: Duration = Duration::from_secs(3);

/// Returns the events of a run.
fn run(seed: u64) -> Vec<String> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
    let events = LocalSet::new().block_on(&runtime, world::run(seed));
    set_network(None);
    events
}

#[test]
fn no_move_breaks_an_invariant() {
    let judge = |seed| {
        let events = run(seed);
        match events.iter().position(|event| event.contains("breaks")) {
            Some(at) => Err(format!(
                "{}\nalone: CAUSEWAY_SIMULATION_FIRST={seed} CAUSEWAY_SIMULATION_SEEDS=1",
                events[..=at].join("\n")
            )),
            None => Ok(events),
        }
    };
    let words = [
        "Stale",
        "Empty",
        "Down",
        "Silent",
        "Full",
        "takeover",
        "abort",
        "deadline",
        "failover",
        "repair",
        "could not take over",
        "does not list",
    ];
    let mut seen = BTreeMap::from(words.map(|word| (word, 0)));
    let count = |events: Vec<String>| {
        seen.iter_mut().for_each(|(word, times)| *times += events.iter().filter(|event| event.contains(word)).count())
    };
    let done = run_seeds(SEEDS, BUDGET, judge, count).unwrap_or_else(|violation| panic!("{violation}"));
    println!("{done} seeds: {seen:?}");
    assert!(done < SEEDS || seen.values().all(|times| *times > 0), "what never happens is not tested: {seen:?}");
}

#[test]
fn a_seed_repeats_its_run() {
    for seed in 1..=2 {
        assert_eq!(run(seed), run(seed));
    }
}
