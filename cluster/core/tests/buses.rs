//! Buses in the state: references between objects, ownership and fencing of readers, decisions, and the stored form.

#![allow(clippy::unwrap_used, clippy::panic, clippy::indexing_slicing, clippy::arithmetic_side_effects)]

mod replica;

use std::collections::BTreeMap;
use std::sync::Arc;

use causeway_core::bus::{
    BusCommand, BusRefusal, BusSpec, ClosedLetters, Decision, Object, ObjectId, Position, Problem, Progress, Reader,
    ReaderId, Report, RuleId, RuleSpec, Skip, Stop, TargetSpec,
};
use causeway_core::command::{CURRENT_VERSION, Command, RenamedBroker};
use causeway_core::delivery::{ErrorsTolerance, RetryStrategy};
use causeway_core::ids::{ClusterId, InstanceIdentity, NodeId, Timestamp};
use causeway_core::instance::{InstanceSpec, KnownBroker};
use causeway_core::name::Name;
use causeway_core::node::{Liveness, NodeSpec, ProcessId};
use causeway_core::outcome::{Outcome, Refusal};
use causeway_core::plan::{Conditions, Limits, plan};
use causeway_core::state::State;
use causeway_core::topic::Endpoint;

use crate::replica::Replica;

const QUEUE: &str = "broker-a/0";

fn name(text: &str) -> Name {
    Name::new(text).unwrap()
}

fn rule_id() -> RuleId {
    RuleId { bus: name("shop"), name: name("paid") }
}

fn target(id: &str) -> ReaderId {
    ReaderId::Target { rule: rule_id(), target: id.to_owned() }
}

fn topic(topic: &str) -> Endpoint {
    Endpoint { instance: name("qingdao"), topic: topic.to_owned() }
}

fn rule(targets: &[&str]) -> RuleSpec {
    let target = |id: &&str| TargetSpec {
        id: (*id).to_owned(),
        kind: "rocketmq".to_owned(),
        parameters: Vec::new(),
        uses: None,
        topic: Some(topic(id)),
        retry: RetryStrategy::BackoffRetry,
        errors_tolerance: ErrorsTolerance::None,
        dead_letters: None,
        concurrency: 1,
        events_per_second: None,
        annotation: None,
        extensions: Default::default(),
    };
    let (description, pattern) = (String::new(), "{}".to_owned());
    RuleSpec {
        id: rule_id(),
        description,
        pattern,
        enabled: true,
        targets: targets.iter().map(target).collect(),
        extensions: Default::default(),
    }
}

impl Replica {
    /// Two nodes, and the bus `shop`, whose only queue ends at offset 5 when its rule gets these targets.
    fn with_targets(targets: &[&str]) -> Self {
        let mut replica = Self::default();
        replica.apply(Command::Initialise { cluster: ClusterId(1) });
        for node in [1, 2] {
            let own = name(&format!("node-{node}"));
            replica.apply(Command::NodeStarted { node: NodeId(node), name: own, region: name("here") });
        }
        let instance = InstanceSpec::new(name("qingdao"), name("here"), vec!["127.0.0.1:9876".to_owned()]);
        replica.apply(Command::put_instance(instance, InstanceIdentity(1), None));
        let bus = BusSpec {
            name: name("shop"),
            description: String::new(),
            topic: topic("bus"),
            queues: 1,
            traces: true,
            extensions: Default::default(),
        };
        replica.put(Object::Bus(Arc::new(bus)), 0);
        replica.put_rule(rule(targets), 5);
        replica
    }

    fn start(&mut self, node: u64) {
        let spec = NodeSpec {
            name: name(&format!("node-{node}")),
            region: name("here"),
            address: None,
            supports: CURRENT_VERSION,
        };
        self.apply(Command::StartNode { node: NodeId(node), spec, process: ProcessId(u128::from(self.index)) });
    }

    fn put(&mut self, object: Object, end: i64) -> Outcome {
        let expected = self.state.catalog.get(&object.id()).map(|(_, version)| version);
        self.apply(Command::Bus(BusCommand::Put { object, expected, ends: [(QUEUE.to_owned(), end)].into() }))
    }

    fn put_rule(&mut self, rule: RuleSpec, end: i64) -> Outcome {
        self.put(Object::Rule(Arc::new(rule)), end)
    }

    fn reader(&self, id: &str) -> Reader {
        Reader::clone(&self.state.readers[&target(id)])
    }

    /// Applies one plan, and returns the number of its commands.
    fn plan(&mut self, nodes: [Liveness; 2]) -> usize {
        let conditions =
            Conditions { nodes: [NodeId(1), NodeId(2)].into_iter().zip(nodes).collect(), ..Conditions::default() };
        plan(&self.state, &conditions, Limits::default()).into_iter().map(|command| self.apply(command)).count()
    }

    /// Reports as the run that began from `began`. Returns whether that was accepted.
    fn report(&mut self, id: &str, began: &Reader, next: i64, stop: Option<Stop>) -> bool {
        let progress = Progress { positions: [(QUEUE.to_owned(), Position::at(next))].into(), ..Progress::default() };
        let Reader { epoch, revision, revoked: releases, .. } = *began;
        let reports = vec![Report { reader: target(id), epoch, revision, progress, stop, releases }];
        self.apply(Command::Bus(BusCommand::Record { node: began.owner.unwrap(), reports }))
            == Outcome::Recorded { refused: 0 }
    }

    fn loads(&self) -> Vec<usize> {
        let mut loads = BTreeMap::new();
        self.state.readers.values().for_each(|reader| *loads.entry(reader.owner).or_default() += 1);
        loads.into_values().collect()
    }
}

fn stop_at(offset: i64) -> Stop {
    let problem = Problem { code: 410, why: "refused".to_owned(), since: Timestamp(0) };
    Stop { at: Skip { queue: QUEUE.to_owned(), offsets: offset..offset + 1 }, event: None, problem }
}

#[test]
fn nothing_is_removed_while_it_is_needed_and_no_target_writes_into_a_bus() {
    let mut replica = Replica::with_targets(&["a"]);
    let (bus, user) = (ObjectId::Bus(name("shop")), ObjectId::Rule(rule_id()));
    let in_use = Refusal::from(BusRefusal::InUse { object: bus.clone(), user: user.clone() });
    assert_eq!(replica.apply(Command::Bus(BusCommand::Delete { id: bus.clone() })), Outcome::Refused(in_use));
    assert!(matches!(replica.apply(Command::DeleteInstance { name: name("qingdao") }), Outcome::Refused(_)));
    for own in ["bus", "bus_TRACE"] {
        let refusal = BusRefusal::TopicOfBus { object: user.clone(), bus: name("shop") };
        assert_eq!(replica.put_rule(rule(&[own]), 5), Outcome::Refused(refusal.into()));
    }
    for id in [user, bus] {
        assert_eq!(replica.apply(Command::Bus(BusCommand::Delete { id })), Outcome::Done);
    }
    assert!(replica.state.readers.is_empty());
}

#[test]
fn a_target_keeps_its_position_and_is_not_restarted_for_another_one() {
    let mut replica = Replica::with_targets(&["a", "b"]);
    let before = replica.reader("a");
    replica.put_rule(rule(&["c", "a"]), 9);
    assert_eq!(replica.reader("a"), before);
    let positions = ["a", "c"].map(|id| replica.reader(id).progress.positions[QUEUE].next);
    assert_eq!((positions, replica.state.readers.len()), ([5, 9], 2));
}

#[test]
fn only_the_current_process_of_the_owner_moves_a_position() {
    let mut replica = Replica::with_targets(&["a"]);
    replica.plan([Liveness::Up, Liveness::Up]);
    let first = replica.reader("a");
    assert!(replica.report("a", &first, 6, None));
    replica.start(1);
    let second = replica.reader("a");
    assert!(!replica.report("a", &first, 7, None));
    assert_eq!(replica.plan([Liveness::Silent, Liveness::Up]), 0, "a silent node may still deliver");
    replica.plan([Liveness::Down, Liveness::Up]);
    assert!(!replica.report("a", &second, 8, None));
    let third = replica.reader("a");
    assert_eq!((third.owner, third.progress.positions[QUEUE].next), (Some(NodeId(2)), 6));
}

#[test]
fn readers_move_to_a_new_node_when_their_owner_has_released_them() {
    let ids = ["a", "b", "c", "d", "e"];
    let mut replica = Replica::with_targets(&ids);
    replica.plan([Liveness::Up, Liveness::Down]);
    assert_eq!([(); 2].map(|()| replica.plan([Liveness::Up; 2])), [2, 0]);
    for loads in [[4, 1], [3, 2]] {
        let id = ids.into_iter().find(|id| replica.reader(id).revoked).unwrap();
        assert!(replica.report(id, &replica.reader(id), 6, None));
        replica.plan([Liveness::Up; 2]);
        assert_eq!(replica.loads(), loads);
    }
    assert_eq!(replica.plan([Liveness::Up; 2]), 0);
}

#[test]
fn a_decision_is_about_the_event_that_was_seen_and_a_change_ends_a_stop() {
    let mut replica = Replica::with_targets(&["a"]);
    replica.plan([Liveness::Up; 2]);
    let began = replica.reader("a");
    replica.report("a", &began, 7, Some(stop_at(7)));
    let skip = |offset| {
        Command::Bus(BusCommand::Decide { reader: target("a"), at: stop_at(offset).at, decision: Decision::Skip })
    };
    assert!(matches!(replica.apply(skip(6)), Outcome::Refused(_)) && !replica.reader("a").runs());
    assert_eq!(replica.apply(skip(7)), Outcome::Done);
    assert_eq!((replica.reader("a").skips, replica.reader("a").progress.counts.dropped), (vec![stop_at(7).at], 1));

    let began = replica.reader("a");
    replica.put_rule(RuleSpec { pattern: r#"{"type":["t"]}"#.to_owned(), ..rule(&["a"]) }, 9);
    replica.report("a", &began, 8, Some(stop_at(8)));
    assert!(replica.reader("a").runs() && replica.reader("a").skips.is_empty());
}

#[test]
fn one_request_closes_dead_letters_at_a_time_and_uncounted_ones_hide_no_later_ones() {
    let mut replica = Replica::with_targets(&["a"]);
    replica.plan([Liveness::Up; 2]);
    let Reader { owner, epoch, revision, mut progress, .. } = replica.reader("a");
    let mut report = |replica: &mut Replica, dead_letters| {
        progress.counts.dead_letters = dead_letters;
        let report =
            Report { reader: target("a"), epoch, revision, progress: progress.clone(), stop: None, releases: false };
        replica.apply(Command::Bus(BusCommand::Record { node: owner.unwrap(), reports: vec![report] }));
    };
    report(&mut replica, 3);
    let until = Timestamp(i64::MAX);
    let lock = || Command::Bus(BusCommand::LockDeadLetters { reader: target("a"), until });
    assert_eq!(replica.apply(lock()), Outcome::Done);
    assert_eq!(replica.apply(lock()), Outcome::Refused(BusRefusal::LettersLocked(target("a")).into()));
    let closed = ClosedLetters { spans: Vec::new(), count: 6 };
    let close =
        BusCommand::CloseDeadLetters { reader: target("a"), locked_until: until, decision: Decision::Skip, closed };
    replica.apply(Command::Bus(close));
    report(&mut replica, 5);
    assert_eq!((replica.reader("a").open_dead_letters(), replica.apply(lock())), (2, Outcome::Done));
}

#[test]
fn a_rule_skips_exactly_the_time_in_which_it_was_disabled() {
    let mut replica = Replica::with_targets(&["a"]);
    replica.put_rule(RuleSpec { enabled: false, ..rule(&["a"]) }, 8);
    replica.put_rule(RuleSpec { enabled: false, ..rule(&["a", "b"]) }, 10);
    assert!(!replica.reader("a").runs());
    replica.put_rule(rule(&["a", "b"]), 12);
    assert_eq!(["a", "b"].map(|id| replica.reader(id).skips[0].offsets.clone()), [8..12, 10..12]);
}

#[test]
fn offsets_to_skip_are_forgotten_when_their_queue_was_replaced() {
    let mut replica = Replica::with_targets(&["a"]);
    replica.plan([Liveness::Up; 2]);
    replica.put_rule(RuleSpec { enabled: false, ..rule(&["a"]) }, 8);
    replica.put_rule(rule(&["a"]), 12);
    for (next, skips) in [(6, 1), (2, 0)] {
        replica.report("a", &replica.reader("a"), next, None);
        assert_eq!(replica.reader("a").skips.len(), skips);
    }
}

#[test]
fn a_renamed_broker_keeps_positions_and_stops() {
    let mut replica = Replica::with_targets(&["a"]);
    replica.plan([Liveness::Up; 2]);
    let began = replica.reader("a");
    replica.report("a", &began, 7, Some(stop_at(7)));
    let known = KnownBroker::default();
    replica.state.instances.get_mut(&name("qingdao")).unwrap().brokers.insert("broker-a".to_owned(), known.clone());
    let brokers = vec![RenamedBroker { from: "broker-a".to_owned(), to: "new".to_owned(), known }];
    assert_eq!(replica.apply(Command::RenameBrokers { instance: InstanceIdentity(1), brokers }), Outcome::Done);
    assert!(!replica.report("a", &began, 8, None));
    let Reader { progress, stop, .. } = replica.reader("a");
    assert_eq!(
        (progress.positions, stop.unwrap().at.queue),
        ([("new/0".to_owned(), Position::at(7))].into(), "new/0".to_owned())
    );
}

#[test]
fn a_snapshot_keeps_objects_and_readers() {
    let mut replica = Replica::with_targets(&["a"]);
    replica.plan([Liveness::Up; 2]);
    replica.report("a", &replica.reader("a"), 7, Some(stop_at(7)));
    replica.state.cluster_version = CURRENT_VERSION;
    let read = State::from_snapshot(CURRENT_VERSION, &replica.state.to_snapshot().unwrap()).unwrap();
    assert_eq!((&read.catalog, &read.readers), (&replica.state.catalog, &replica.state.readers));
}
