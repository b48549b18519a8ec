//! A node of three dies while messages flow: the time for which its partitions get no copies.

use std::collections::BTreeMap;
use std::thread::{scope, sleep};
use std::time::Duration;

use clap::Args;

use super::arena::{Arena, BODY, stream};
use causeway_tests::measure::bodies::Content;
use causeway_tests::measure::load::Load;
use causeway_tests::measure::page::{median, processor, ratio, section};
use causeway_tests::members::Members;
use causeway_tests::scenario::markdown::{Table, grouped};
use causeway_tests::scenario::node::NodeSettings;
use causeway_tests::soak::failover::stops::Watch;

const SOURCE: &str = "takeover-source";
const TARGET: &str = "takeover-target";
const NODES: usize = 3;
const QUEUES: u32 = 12;

/// Messages a second over all queues.
const RATE: u64 = 600;

/// Duration of the traffic before and after a fault.
const BEFORE: Duration = Duration::from_secs(1);
const AFTER: Duration = Duration::from_secs(7);

/// Least possible stop with the default settings: lease, margin for clock drift, and the wait for requests in flight.
const FLOOR_SECONDS: f64 = 2.0 + 0.4 + 1.8;

#[derive(Debug, Args)]
pub(super) struct Options {
    /// Rounds, each with every fault
    #[arg(long, default_value_t = 3)]
    rounds: usize,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Fault {
    FollowerKilled,
    LeaderKilled,
    LeaderFrozen,
}

impl Fault {
    const ALL: [Self; 3] = [Self::FollowerKilled, Self::LeaderKilled, Self::LeaderFrozen];

    fn name(self) -> &'static str {
        match self {
            Self::FollowerKilled => "a follower is killed",
            Self::LeaderKilled => "the leader is killed",
            Self::LeaderFrozen => "the leader is frozen, as if its machine were gone",
        }
    }
}

/// Seconds without copies after one fault.
#[derive(Debug, Clone, Copy)]
struct Stops {
    /// Longest among the partitions of the dead node.
    own: f64,
    /// Longest among the other partitions.
    others: f64,
}

pub(super) fn run(options: &Options) -> String {
    let arena = Arena::start(false);
    for topic in [SOURCE, TARGET] {
        arena.cluster.admin().create_topic(topic, QUEUES);
    }
    let mut members = Members::found(arena.folder(), &["target"; NODES], &NodeSettings::default());
    members.any().register("source", &arena.cluster.access());
    members.any().register("target", &arena.cluster.access());
    members.any().create_stream(&stream(SOURCE, TARGET));
    let mut measured: BTreeMap<Fault, Vec<Stops>> = BTreeMap::new();
    for round in 0..options.rounds {
        for fault in Fault::ALL {
            let stops = measure(&arena, &mut members, fault);
            eprintln!("round {round}: {}: {:.2} s, other partitions {:.2} s", fault.name(), stops.own, stops.others);
            measured.entry(fault).or_default().push(stops);
        }
    }
    page(&measured, options.rounds)
}

/// Causes the fault during steady traffic, and brings the node back afterwards.
fn measure(arena: &Arena, members: &mut Members, fault: Fault) -> Stops {
    let leader = members.wait_whole();
    // A node that has returned gets its partitions one after the other.
    let owners = members.wait("partitions on every node, and no further move", |members| {
        let owners = members.owners("bench");
        sleep(BEFORE);
        let is_spread = (0..NODES).all(|place| owners.values().any(|owner| *owner == Some(place)));
        (is_spread && members.owners("bench") == owners).then_some(owners)
    });
    let victim = if fault == Fault::FollowerKilled { (leader + 1) % NODES } else { leader };
    let [source, target] = [SOURCE, TARGET].map(|topic| arena.cluster.end_reader(topic, QUEUES));
    let watch = Watch::start(source, target, owners.keys().map(|queue| (queue.clone(), queue.clone())).collect());
    let messages = RATE * (BEFORE + AFTER).as_secs();
    let load = Load { queues: QUEUES, messages, body: BODY, content: Content::Same, rate: Some(RATE) };
    scope(|scope| {
        let source = arena.cluster.brokers[0].address();
        scope.spawn(move || load.send(&source, SOURCE));
        sleep(BEFORE);
        watch.seen().begin_window();
        match fault {
            Fault::FollowerKilled | Fault::LeaderKilled => members.kill9(victim),
            Fault::LeaderFrozen => members.pause(victim),
        }
    });
    members.wait("a copy of every message", |_| (watch.seen().behind() == 0).then_some(()));
    let stops = watch.seen().longest();
    match fault {
        Fault::FollowerKilled | Fault::LeaderKilled => members.start(victim),
        Fault::LeaderFrozen => members.resume(victim),
    }
    let longest = |is_own| {
        let stops = stops.iter().filter(|(queue, _)| (owners[queue] == Some(victim)) == is_own);
        stops.map(|(_, stop)| stop.as_secs_f64()).fold(0.0, f64::max)
    };
    Stops { own: longest(true), others: longest(false) }
}

fn page(measured: &BTreeMap<Fault, Vec<Stops>>, rounds: usize) -> String {
    let conditions = format!(
        "{NODES} nodes copy {QUEUES} queues with {} messages a second; one RocketMQ 5.5.0 broker as source and target \
         ({}). Figures are the longest time without copies in a queue; median of {rounds} rounds. The floor is the \
         {FLOOR_SECONDS:.1} s of the lease and of the wait for requests in flight.",
        grouped(RATE),
        processor()
    );
    let mut table = Table::new(&["fault", "partitions of that node", "against the floor", "other partitions"]);
    let own = |stops: &[Stops]| median(stops.iter().map(|stops| stops.own));
    for (fault, stops) in measured {
        table.row(&[
            fault.name().to_owned(),
            format!("{:.1} s", own(stops)),
            ratio(own(stops), FLOOR_SECONDS),
            format!("{:.1} s", median(stops.iter().map(|stops| stops.others))),
        ]);
    }
    section("Takeover", &conditions) + table.text()
}
