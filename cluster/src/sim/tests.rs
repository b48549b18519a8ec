//! Runs many seeds without a defect, and checks that every intentional defect is detected.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use causeway_core::ids::NodeId;
use tokio::sync::oneshot;

use super::disk::{Medium, SharedMedium, SimulatedDisk, look};
use super::network::RecordingOutbox;
use super::random::Random;
use super::world::{Setup, Stats, World};
use super::{Defect, Violation, number, run_seeds};
use crate::raft::membership::{ChangeMember, MemberChange};
use crate::raft::replica::Replica;
use crate::raft::settings::Settings;
use crate::status::Role;

/// Minimum number of seeds per test run, CPU time per thread for further ones, and simulated seconds of faults per
/// seed.
const SEEDS: u64 = 24;
const BUDGET: Duration = Duration::from_secs(10);
const SECONDS: u64 = 45;
const PARTITIONS: u64 = 6;
/// Maximum number of seeds needed to detect a defect. Most are detected by one of the first ten.
const SEEDS_OF_A_DEFECT: u64 = 400;

fn setup(seed: u64) -> Setup {
    let seconds = number("CAUSEWAY_SIMULATION_SECONDS", SECONDS);
    let partitions = number("CAUSEWAY_SIMULATION_PARTITIONS", PARTITIONS).try_into().unwrap();
    Setup { seed, seconds, defect: None, partitions, judges_promises: true, has_residents: false }
}

/// Runs a simulation. Returns a violation, if any, and the final state. raft-rs panics if a promise is broken.
fn run(setup: Setup, traced: bool) -> (Result<(), Violation>, World) {
    let mut world = World::new(setup, traced);
    let ran = catch_unwind(AssertUnwindSafe(|| world.run()));
    (ran.unwrap_or_else(|_| Err(Violation::new("S9", "a panic"))), world)
}

fn add(sum: &mut Stats, one: Stats) {
    let Stats { recovery, fingerprint, .. } = *sum;
    *sum = Stats {
        steps: sum.steps + one.steps,
        messages: sum.messages + one.messages,
        crashes: sum.crashes + one.crashes,
        forgotten: sum.forgotten + one.forgotten,
        pauses: sum.pauses + one.pauses,
        cuts: sum.cuts + one.cuts,
        elections: sum.elections + one.elections,
        member_changes: sum.member_changes + one.member_changes,
        transfers: sum.transfers + one.transfers,
        snapshots: sum.snapshots + one.snapshots,
        entries: sum.entries + one.entries,
        answered: sum.answered + one.answered,
        reads: sum.reads + one.reads,
        leases: sum.leases + one.leases,
        leases_refused: sum.leases_refused + one.leases_refused,
        takeovers: sum.takeovers + one.takeovers,
        writer_changes: sum.writer_changes + one.writer_changes,
        recovery: recovery.max(one.recovery),
        fingerprint,
    };
}

#[test]
fn nothing_breaks_an_invariant() {
    let judge = |seed| {
        let (found, world) = run(setup(seed), false);
        found.map(|()| world.stats()).map_err(|violation| {
            let trace = run(setup(seed), true).1.trace();
            format!(
                "{trace}seed {seed}: {violation}\nalone: CAUSEWAY_SIMULATION_FIRST={seed} CAUSEWAY_SIMULATION_SEEDS=1 \
                 cargo test -p causeway-cluster --lib nothing_breaks_an_invariant"
            )
        })
    };
    let (mut sum, mut seen) = (Stats::default(), 0);
    let done = run_seeds(SEEDS, BUDGET, judge, |stats| {
        add(&mut sum, stats);
        seen += 1;
        if u64::is_multiple_of(seen, 100) {
            println!("{seen} seeds: {sum:?}");
        }
    });
    let done = done.unwrap_or_else(|violation| panic!("{violation}"));
    println!("{done} seeds: {sum:?}");
    if done >= SEEDS {
        // Whatever never occurs is not tested.
        let kinds = [sum.crashes, sum.forgotten, sum.pauses, sum.cuts, sum.member_changes, sum.transfers];
        let more = [sum.snapshots, sum.reads, sum.leases, sum.leases_refused, sum.takeovers, sum.writer_changes];
        assert!(kinds.into_iter().chain(more).all(|count| count >= 5), "{sum:?}");
    }
}

#[test]
fn the_same_seed_gives_the_same_run() {
    let setup = Setup { seconds: 20, ..setup(7) };
    let stats = [run(setup, false), run(setup, true)].map(|(found, world)| (found, world.stats()));
    assert_eq!(stats[0], stats[1]);
    let other = run(Setup { seed: 8, ..setup }, false).1.stats();
    assert_ne!(stats[0].1.fingerprint, other.fingerprint);
}

/// After a crash, the node must not send different messages as the leader of the same term.
#[test]
fn the_only_voter_sends_nothing_in_a_term_before_storing_it() {
    let (one, two) = (NodeId(1), NodeId(2));
    let medium: SharedMedium = Arc::new(Mutex::new(Medium::new(None)));
    let outbox = RecordingOutbox::new(one, Arc::clone(&medium));
    let start = || {
        let disk = SimulatedDisk(Arc::clone(&medium));
        let mut replica = Replica::load(&Settings::new("simulated", one), disk, Box::new(outbox.clone())).unwrap();
        replica.begin().unwrap();
        replica
    };
    let mut replica = start();
    let (reply, mut added) = oneshot::channel();
    replica.change_member(ChangeMember { change: MemberChange::AddLearner(two), request: 1, reply });
    replica.turn().unwrap();
    replica.answer();
    assert!(added.try_recv().unwrap().is_ok());
    drop(replica);
    look(&medium).crash(&mut Random::new(1));
    outbox.take();
    let replica = start();
    let sent = outbox.take();
    assert_eq!((replica.status().role, sent.packets.is_empty(), sent.broken), (Role::Leader, false, None));
}

/// The first seed that detects a defect, and the violated invariant.
fn find(defect: Defect, judges_promises: bool, first: u64) -> (u64, &'static str) {
    let seeds = number("CAUSEWAY_SIMULATION_SEEDS", SEEDS_OF_A_DEFECT);
    let found = (first..first + seeds).find_map(|seed| {
        let setup = Setup { defect: Some(defect), judges_promises, ..setup(seed) };
        run(setup, false).0.err().map(|violation| (seed, violation))
    });
    let (seed, violation) = found.unwrap_or_else(|| panic!("{defect:?} is not found by {seeds} seeds"));
    println!("{defect:?}: seed {seed}, {violation}");
    (seed, violation.invariant)
}

#[test]
fn a_message_sent_before_its_state_is_stored_is_detected() {
    for defect in [Defect::SkippedBarrier, Defect::LateBarrier, Defect::ForgottenVote] {
        // In a group with a single node, no messages are sent.
        assert!(["S7", "S3"].contains(&find(defect, true, 1).1));
    }
}

#[test]
fn the_effects_of_a_lying_disk_are_detected() {
    // A forgotten vote leads to two leaders in one term only after hundreds of seeds. S7 detects it immediately.
    for defect in [Defect::SkippedBarrier, Defect::LateBarrier, Defect::StaleSnapshot] {
        assert_ne!(find(defect, false, 1).1, "S10");
    }
}

#[test]
fn a_faulty_network_and_a_read_without_confirmation_are_detected() {
    find(Defect::AlteredAppend, true, 1);
    for defect in [Defect::StaleRead, Defect::UnconfirmedRead] {
        assert_eq!(find(defect, true, 1).1, "S6");
    }
}

#[test]
fn wrongly_kept_or_granted_leases_are_detected() {
    // Starts with a seed that is known to detect the defect, to save time.
    for (defect, first) in [
        (Defect::LeaseFromArrival, 8),
        (Defect::LeaseWithoutMargin, 243),
        (Defect::UnconfirmedLease, 98),
        (Defect::LeaseWhileTaking, 38),
        (Defect::LeaseWithoutCatchingUp, 68),
    ] {
        assert_eq!(find(defect, true, first).1, "S8");
    }
}
