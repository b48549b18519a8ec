//! Tests of the state machine: single commands, and properties of arbitrary logs.

#![allow(clippy::unwrap_used, clippy::panic)] // A helper of a test fails the test.

use causeway_core::checkpoint::{Checkpoint, LastCopy};
use causeway_core::codec;
use causeway_core::command::{CURRENT_VERSION, Command, Envelope, NewPartition, Progress};
use causeway_core::fault::{Fault, Resolution};
use causeway_core::ids::{ClusterId, Epoch, Incarnation, InstanceIdentity, NodeId, RuleVersion, StreamId, Timestamp};
use causeway_core::instance::InstanceSpec;
use causeway_core::name::Name;
use causeway_core::network::{NetworkLimits, NetworkSpec, PathSpec};
use causeway_core::outcome::{Outcome, Refusal};
use causeway_core::partition::{PartitionId, RaisedFault};
use causeway_core::rules::Rules;
use causeway_core::state::State;
use causeway_core::stream::StreamSpec;
use causeway_core::topic::{Endpoint, QueueId, StartPosition};
use proptest::prelude::*;

const ME: NodeId = NodeId(1);

fn name(text: &str) -> Name {
    Name::new(text).unwrap()
}

fn queue(number: u32) -> QueueId {
    QueueId { broker: "broker-a".into(), queue: number }
}

fn instance(text: &str) -> Command {
    let spec = InstanceSpec::new(name(text), name(text), vec!["127.0.0.1:9876".into()]);
    let identity = InstanceIdentity(u64::try_from(text.len()).unwrap());
    Command::put_instance(spec, identity, None)
}

fn stream(text: &str, start: StartPosition) -> Command {
    let end = |instance: &str| Endpoint { instance: name(instance), topic: text.into() };
    Command::create_stream(StreamSpec::new(name(text), end("qingdao"), end("hohhot"), start))
}

fn checkpoint(epoch: u64, source_next: i64) -> Checkpoint {
    Checkpoint {
        epoch: Epoch(epoch),
        rule_version: RuleVersion(0),
        source_next,
        target_next: source_next,
        source_incarnation: Incarnation(0),
        target_incarnation: Incarnation(0),
        fingerprint: Some(1),
        last_copy: Some(LastCopy { source_offset: source_next - 1, target_offset: source_next - 1 }),
    }
}

/// A replica, together with the log that was applied.
#[derive(Default)]
struct Replica {
    state: State,
    index: u64,
}

impl Replica {
    fn apply(&mut self, command: Command) -> Outcome {
        self.index += 1;
        let at = Timestamp(i64::try_from(self.index).unwrap());
        self.state.apply(self.index, &Envelope { version: CURRENT_VERSION, request: 0, at, command })
    }

    /// A replica with the stream `orders` and one partition, which this node owns at epoch 1.
    fn with_partition() -> (Self, PartitionId) {
        let mut replica = Self::default();
        replica.apply(Command::Initialise { cluster: ClusterId(9) });
        replica.apply(instance("qingdao"));
        replica.apply(instance("hohhot"));
        let Outcome::StreamCreated(id) = replica.apply(stream("orders", StartPosition::Latest)) else {
            panic!("the stream is created");
        };
        let partitions = vec![NewPartition { source: queue(0), target: queue(0) }];
        assert_eq!(replica.apply(Command::AddPartitions { stream: id, partitions }), Outcome::Done);
        let partition = PartitionId { stream: id, source: queue(0).into() };
        let assigned = replica.apply(Command::Assign { partition: partition.clone(), node: ME, epoch: Epoch(1) });
        assert_eq!(assigned, Outcome::NewEpoch(Epoch(1)));
        (replica, partition)
    }

    fn record(&mut self, partition: &PartitionId, checkpoint: Checkpoint) -> Outcome {
        let progress = vec![Progress { partition: partition.clone(), checkpoint }];
        self.apply(Command::RecordProgress { node: ME, progress })
    }
}

#[test]
fn progress_from_another_epoch_node_or_incarnation_is_rejected_and_never_goes_back() {
    let (mut replica, partition) = Replica::with_partition();
    assert_eq!(replica.record(&partition, checkpoint(1, 10)), Outcome::Recorded { refused: 0 });
    for stale in [checkpoint(0, 20), checkpoint(2, 20), checkpoint(1, 9)] {
        assert_eq!(replica.record(&partition, stale), Outcome::Recorded { refused: 1 });
    }
    let other_life = Checkpoint { source_incarnation: Incarnation(1), ..checkpoint(1, 20) };
    assert_eq!(replica.record(&partition, other_life), Outcome::Recorded { refused: 1 });
    let other_node = Command::RecordProgress {
        node: NodeId(2),
        progress: vec![Progress { partition: partition.clone(), checkpoint: checkpoint(1, 20) }],
    };
    assert_eq!(replica.apply(other_node), Outcome::Recorded { refused: 1 });
    assert_eq!(replica.state.partitions[&partition].checkpoint, Some(checkpoint(1, 10)));
}

#[test]
fn a_restarted_node_gets_new_epochs_for_its_partitions() {
    let (mut replica, partition) = Replica::with_partition();
    replica.apply(Command::NodeStarted { node: ME, name: name("node-1"), region: name("hohhot") });
    assert_eq!(replica.state.partitions[&partition].epoch, Epoch(2));
    assert_eq!(replica.record(&partition, checkpoint(1, 10)), Outcome::Recorded { refused: 1 });
    assert_eq!(replica.record(&partition, checkpoint(2, 10)), Outcome::Recorded { refused: 0 });
}

#[test]
fn an_assignment_requires_exactly_the_next_epoch() {
    let (mut replica, partition) = Replica::with_partition();
    for epoch in [0, 1, 3] {
        let refused = replica.apply(Command::Assign { partition: partition.clone(), node: ME, epoch: Epoch(epoch) });
        assert!(matches!(refused, Outcome::Refused(Refusal::StaleEpoch { .. })), "{epoch}");
    }
}

#[test]
fn a_fault_stops_progress_until_its_range_is_skipped() {
    let (mut replica, partition) = Replica::with_partition();
    replica.record(&partition, checkpoint(1, 10));
    let fault = Fault::SourceGap { from: 10, to: 15 };
    replica.apply(Command::RaiseFault { partition: partition.clone(), epoch: Epoch(1), fault });
    assert_eq!(replica.record(&partition, checkpoint(1, 11)), Outcome::Recorded { refused: 1 });
    let resolved = replica.apply(Command::ResolveFault { partition: partition.clone(), resolution: Resolution::Skip });
    assert_eq!(resolved, Outcome::NewEpoch(Epoch(2)));
    let now = &replica.state.partitions[&partition];
    assert_eq!(now.fault, None);
    assert_eq!(now.checkpoint.as_ref().map(|c| (c.source_next, c.fingerprint)), Some((15, None)));
    assert_eq!(now.resolved.len(), 1);
}

#[test]
fn a_resolution_applies_only_to_the_fault_that_the_operator_saw() {
    let (mut replica, partition) = Replica::with_partition();
    replica.record(&partition, checkpoint(1, 10));
    let raise = |replica: &mut Replica, epoch, from, to| {
        let fault = Fault::SourceGap { from, to };
        replica.apply(Command::RaiseFault { partition: partition.clone(), epoch: Epoch(epoch), fault });
        replica.state.partitions[&partition].fault.clone().unwrap()
    };
    let decide = |replica: &mut Replica, raised: &RaisedFault, resolution| {
        replica.apply(Command::DecideFault { partition: partition.clone(), raised: raised.clone(), resolution })
    };
    let first = raise(&mut replica, 1, 10, 15);
    assert_eq!(decide(&mut replica, &first, Resolution::Retry), Outcome::NewEpoch(Epoch(2)));
    let second = raise(&mut replica, 2, 10, 99);
    let late = decide(&mut replica, &first, Resolution::Skip);
    assert_eq!(late, Outcome::Refused(Refusal::FaultChanged(second.fault.clone())));
    // The same range, raised again: the earlier decision may not apply.
    assert_eq!(decide(&mut replica, &second, Resolution::Retry), Outcome::NewEpoch(Epoch(3)));
    let third = raise(&mut replica, 3, 10, 99);
    assert!(matches!(decide(&mut replica, &second, Resolution::Skip), Outcome::Refused(Refusal::FaultChanged(_))));
    assert_eq!(decide(&mut replica, &third, Resolution::Skip), Outcome::NewEpoch(Epoch(4)));
    assert!(matches!(decide(&mut replica, &third, Resolution::Skip), Outcome::Refused(Refusal::NotFaulted(_))));
}

#[test]
fn skipping_a_record_that_was_already_copied_drops_nothing_and_clears_the_fingerprint() {
    let (mut replica, partition) = Replica::with_partition();
    let last_copy = Some(LastCopy { source_offset: 9, target_offset: 9 });
    replica.record(&partition, Checkpoint { last_copy, fingerprint: Some(7), ..checkpoint(1, 10) });
    let fault = Fault::DamagedRecord { offset: 9, reason: "bad size".into() };
    replica.apply(Command::RaiseFault { partition: partition.clone(), epoch: Epoch(1), fault });
    replica.apply(Command::ResolveFault { partition: partition.clone(), resolution: Resolution::Skip });
    let now = replica.state.partitions[&partition].checkpoint.clone();
    assert_eq!(now.map(|c| (c.source_next, c.fingerprint, c.last_copy)), Some((10, None, last_copy)));
}

#[test]
fn a_skip_never_drops_messages_without_committed_progress() {
    let (mut replica, partition) = Replica::with_partition();
    replica.record(&partition, checkpoint(1, 10));
    let fault = Fault::BadRecord { offset: 15, reason: "too large".into() };
    replica.apply(Command::RaiseFault { partition: partition.clone(), epoch: Epoch(1), fault });
    let skip = replica.apply(Command::ResolveFault { partition, resolution: Resolution::Skip });
    assert_eq!(skip, Outcome::Refused(Refusal::ProgressBehindFault { committed: 10, fault: 15 }));
}

#[test]
fn a_diverged_source_can_be_restarted_in_a_new_incarnation_but_not_skipped() {
    let (mut replica, partition) = Replica::with_partition();
    replica.record(&partition, checkpoint(1, 10));
    let fault = Fault::SourceDiverged { offset: 9 };
    replica.apply(Command::RaiseFault { partition: partition.clone(), epoch: Epoch(1), fault: fault.clone() });
    let skip = replica.apply(Command::ResolveFault { partition: partition.clone(), resolution: Resolution::Skip });
    assert_eq!(skip, Outcome::Refused(Refusal::CannotSkip(fault)));
    let start = StartPosition::Earliest;
    replica.apply(Command::ResolveFault { partition: partition.clone(), resolution: Resolution::Restart { start } });
    let now = &replica.state.partitions[&partition];
    assert_eq!((now.source_incarnation, now.start, now.checkpoint.clone()), (Incarnation(1), start, None));
}

#[test]
fn a_rewind_goes_back_under_a_new_epoch_and_target_incarnation() {
    let (mut replica, partition) = Replica::with_partition();
    replica.record(&partition, checkpoint(1, 10));
    let forward = Command::Rewind { partition: partition.clone(), epoch: Epoch(1), checkpoint: checkpoint(1, 11) };
    assert_eq!(replica.apply(forward), Outcome::Refused(Refusal::NotARewind));
    let back = Command::Rewind { partition: partition.clone(), epoch: Epoch(1), checkpoint: checkpoint(1, 6) };
    assert_eq!(replica.apply(back.clone()), Outcome::NewEpoch(Epoch(2)));
    assert!(matches!(replica.apply(back), Outcome::Refused(Refusal::StaleEpoch { .. })));
    let now = &replica.state.partitions[&partition];
    assert_eq!((now.target_incarnation, now.rewinds), (Incarnation(1), 1));
    assert_eq!(now.checkpoint.as_ref().map(|c| (c.epoch, c.source_next)), Some((Epoch(2), 6)));
}

#[test]
fn queues_discovered_later_lose_no_new_messages_and_copy_none_from_before_the_start() {
    let minutes = |minutes: i64| minutes * 60_000;
    for (version, start, late) in [
        (CURRENT_VERSION, StartPosition::Earliest, StartPosition::Earliest),
        (CURRENT_VERSION, StartPosition::Latest, StartPosition::Latest),
        (8, StartPosition::Latest, StartPosition::Timestamp(minutes(1_000) - minutes(10))),
        (CURRENT_VERSION, StartPosition::Timestamp(77), StartPosition::Timestamp(77)),
        (CURRENT_VERSION, StartPosition::Offset(9), StartPosition::Earliest),
    ] {
        let mut state = State::default();
        let mut index = 0;
        let mut apply = |command, at| {
            index += 1;
            state.apply(index, &Envelope { version, request: 0, at: Timestamp(at), command })
        };
        apply(instance("qingdao"), 0);
        apply(instance("hohhot"), 0);
        let Outcome::StreamCreated(id) = apply(stream("orders", start), minutes(1_000)) else { panic!("created") };
        let found = |queues: &[(u32, u32)]| Command::AddPartitions {
            stream: id,
            partitions: queues.iter().map(|(s, t)| NewPartition { source: queue(*s), target: queue(*t) }).collect(),
        };
        apply(found(&[(0, 0)]), minutes(1_001));
        apply(found(&[(0, 5), (1, 1)]), minutes(9_000));
        let partition = |number| &state.partitions[&PartitionId { stream: id, source: queue(number).into() }];
        assert_eq!((partition(0).start, &partition(0).target), (start, &queue(0)), "a known queue is left as it is");
        assert_eq!((partition(1).start, &partition(1).target), (late, &queue(1)), "{start:?}");
        let stream = state.stream_by_id(id).unwrap();
        let by_own_clock = [0, 1].map(|number| state.starts_by_own_clock(stream, partition(number)));
        assert_eq!(by_own_clock, [false, version == 8], "{start:?}");
    }
}

#[test]
fn partitions_of_returns_exactly_those_of_the_stream() {
    let (mut replica, _) = Replica::with_partition();
    let mut expected = Vec::new();
    for text in ["before", "between", "behind"] {
        let Outcome::StreamCreated(id) = replica.apply(stream(text, StartPosition::Earliest)) else { panic!("{text}") };
        let queues = [("", 0), ("broker-a", 0), ("broker-a", u32::MAX), ("broker-b", 0)]
            .map(|(broker, queue)| QueueId { broker: broker.into(), queue });
        let partitions = queues.iter().map(|it| NewPartition { source: it.clone(), target: it.clone() }).collect();
        assert_eq!(replica.apply(Command::AddPartitions { stream: id, partitions }), Outcome::Done);
        expected.push((id, queues));
    }
    for (id, queues) in expected {
        let found: Vec<_> = replica.state.partitions_of(id).map(|(partition, _)| partition.clone()).collect();
        assert_eq!(found, queues.map(|source| PartitionId { stream: id, source: source.into() }));
    }
    assert_eq!(replica.state.partitions_of(StreamId(u64::MAX)).count(), 0);
}

#[test]
fn a_recreated_stream_has_another_id() {
    let (mut replica, partition) = Replica::with_partition();
    assert_eq!(replica.apply(Command::DeleteStream { name: name("orders") }), Outcome::Done);
    assert!(replica.state.partitions.is_empty());
    let Outcome::StreamCreated(again) = replica.apply(stream("orders", StartPosition::Earliest)) else {
        panic!("the stream is created again");
    };
    assert!(again > partition.stream);
    let late = Command::RaiseFault { partition, epoch: Epoch(1), fault: Fault::SourceGap { from: 0, to: 1 } };
    assert!(matches!(replica.apply(late), Outcome::Refused(Refusal::NoSuchPartition(_))));
}

#[test]
fn a_recreated_object_never_reuses_a_version() {
    let mut replica = Replica::default();
    let changed =
        |outcome: Outcome| if let Outcome::Changed(version) = outcome { version } else { panic!("{outcome:?}") };
    let first = changed(replica.apply(instance("qingdao")));
    let Command::SetInstance { spec, identity, .. } = instance("qingdao") else { panic!("an instance") };
    let second = changed(replica.apply(Command::put_instance(spec, identity, Some(first))));
    assert!(second > first);
    replica.apply(Command::DeleteInstance { name: name("qingdao") });
    assert!(changed(replica.apply(instance("qingdao"))) > second);

    replica.apply(instance("hohhot"));
    replica.apply(stream("orders", StartPosition::Latest));
    let before = changed(replica.apply(Command::PauseStream { name: name("orders") }));
    replica.apply(Command::DeleteStream { name: name("orders") });
    replica.apply(stream("orders", StartPosition::Latest));
    assert!(replica.state.streams[&name("orders")].version > before);
}

#[test]
fn a_stream_that_duplicates_another_one_is_rejected() {
    let (mut replica, _) = Replica::with_partition();
    let Command::PutStream { spec, .. } = stream("orders", StartPosition::Earliest) else { panic!("a stream") };
    let mut create = |text: &str, tags: &str, topic: &str| {
        let mut spec = StreamSpec { name: name(text), rules: Rules::of_tags(tags).into(), ..spec.clone() };
        spec.target.topic = topic.into();
        replica.apply(Command::create_stream(spec))
    };
    let duplicate_of = |text| Outcome::Refused(Refusal::DuplicateStream(name(text)));
    assert_eq!(create("again", "*", "orders"), duplicate_of("orders"));
    assert_eq!(create("again", "paid", "orders"), duplicate_of("orders"));
    assert!(matches!(create("aside", "paid || sent", "aside"), Outcome::StreamCreated(_)));
    assert_eq!(create("again", "sent||lost", "aside"), duplicate_of("aside"));
    assert_eq!(create("again", "", "aside"), duplicate_of("aside"));
    assert!(matches!(create("rest", "lost || late", "aside"), Outcome::StreamCreated(_)));
}

#[test]
fn instance_identities_are_unique() {
    let mut replica = Replica::default();
    replica.apply(instance("qingdao"));
    let Command::SetInstance { spec, .. } = instance("hohhot") else { panic!("an instance") };
    let put = |identity| Command::put_instance(spec.clone(), InstanceIdentity(identity), None);
    let taken = replica.state.instances[&name("qingdao")].identity.0;
    assert_eq!(replica.apply(put(taken)), Outcome::Refused(Refusal::IdentityTaken(name("qingdao"))));
    assert!(matches!(replica.apply(put(taken + 1)), Outcome::Changed(_)));
}

#[test]
fn an_instance_in_use_cannot_be_removed() {
    let (mut replica, _) = Replica::with_partition();
    let refused = replica.apply(Command::DeleteInstance { name: name("hohhot") });
    assert!(matches!(refused, Outcome::Refused(Refusal::InstanceInUse { .. })));
}

#[test]
fn skipping_a_lost_target_tail_discards_a_last_copy_in_it() {
    for (from, to, last_copy, target_next) in [(9, 10, None, 20), (15, 30, Some(9), 30), (20, 25, Some(9), 25)] {
        let (mut replica, partition) = Replica::with_partition();
        let last = LastCopy { source_offset: 9, target_offset: 9 };
        let known = Checkpoint { target_next: 20, last_copy: Some(last), ..checkpoint(1, 10) };
        let progress = vec![Progress { partition: partition.clone(), checkpoint: known }];
        replica.apply(Command::RecordProgress { node: ME, progress });
        let fault = Fault::TargetTailGone { from, to };
        replica.apply(Command::RaiseFault { partition: partition.clone(), epoch: Epoch(1), fault });
        replica.apply(Command::ResolveFault { partition: partition.clone(), resolution: Resolution::Skip });
        let now = replica.state.partitions[&partition].checkpoint.clone().unwrap();
        assert_eq!((now.last_copy.map(|copy| copy.target_offset), now.target_next), (last_copy, target_next));
        assert_eq!(now.source_next, 10);
    }
}

fn any_command() -> impl Strategy<Value = Command> {
    let id = || (0_u64..12, 0_u32..3).prop_map(|(s, q)| PartitionId { stream: StreamId(s), source: queue(q).into() });
    let names = prop_oneof![Just("a"), Just("b")];
    let fault = prop_oneof![
        (0_i64..20, 0_i64..20).prop_map(|(from, to)| Fault::SourceGap { from, to }),
        (0_i64..20).prop_map(|offset| Fault::SourceDiverged { offset }),
        (0_i64..20, 0_i64..20).prop_map(|(from, to)| Fault::TargetTailGone { from, to }),
    ];
    let resolution = prop_oneof![
        Just(Resolution::Retry),
        Just(Resolution::Skip),
        Just(Resolution::Restart { start: StartPosition::Earliest }),
    ];
    let network = |changes: u64| Command::PutNetwork {
        spec: NetworkSpec {
            name: name("office"),
            aliases: [format!("vsw-{}", changes % 2)].into(),
            paths: vec![PathSpec::default()],
            address_map: [].into(),
            allow: vec![format!("10.0.0.{}", changes / 2)],
            limits: NetworkLimits::default(),
            extensions: Default::default(),
        },
        expected: changes.checked_sub(1),
    };
    prop_oneof![
        (0_u64..12).prop_map(network),
        Just(Command::DeleteNetwork { name: name("office") }),
        prop_oneof![Just("qingdao"), Just("hohhot")].prop_map(instance),
        names.prop_map(|text| stream(text, StartPosition::Latest)),
        prop_oneof![Just("a"), Just("b")].prop_map(|text| Command::DeleteStream { name: name(text) }),
        (0_u64..12, 0_u32..3).prop_map(|(s, q)| Command::AddPartitions {
            stream: StreamId(s),
            partitions: vec![NewPartition { source: queue(q), target: queue(q) }],
        }),
        (id(), 1_u64..3, 0_u64..6).prop_map(|(partition, node, epoch)| Command::Assign {
            partition,
            node: NodeId(node),
            epoch: Epoch(epoch),
        }),
        (id(), 1_u64..3, 0_u64..6, 0_i64..20).prop_map(|(partition, node, epoch, next)| Command::RecordProgress {
            node: NodeId(node),
            progress: vec![Progress { partition, checkpoint: checkpoint(epoch, next) }],
        }),
        (id(), 0_u64..6, 0_i64..20).prop_map(|(partition, epoch, next)| Command::Rewind {
            partition,
            epoch: Epoch(epoch),
            checkpoint: checkpoint(epoch, next),
        }),
        (id(), 0_u64..6, fault).prop_map(|(partition, epoch, fault)| Command::RaiseFault {
            partition,
            epoch: Epoch(epoch),
            fault,
        }),
        (id(), resolution).prop_map(|(partition, resolution)| Command::ResolveFault { partition, resolution }),
        Just(Command::NodeStarted { node: ME, name: name("node-1"), region: name("hohhot") }),
    ]
}

proptest! {
    #[test]
    fn any_log_is_deterministic_survives_a_snapshot_and_never_reuses_an_epoch(
        log in proptest::collection::vec(any_command(), 1..80), cut in 0_usize..80,
    ) {
        let mut straight = Replica::default();
        let mut interrupted = Replica::default();
        for (position, command) in log.into_iter().enumerate() {
            let before = straight.state.clone();
            let outcome = straight.apply(command.clone());
            if let Outcome::Refused(_) = outcome {
                prop_assert_eq!(&before, &straight.state, "a refusal changes nothing");
            }
            if position == cut {
                let stored = codec::encode(&interrupted.state).unwrap();
                interrupted.state = codec::decode(&stored).unwrap();
            }
            prop_assert_eq!(outcome, interrupted.apply(command));
            for (id, old) in &before.partitions {
                let Some(new) = straight.state.partitions.get(id) else { continue };
                prop_assert!(new.epoch >= old.epoch);
                prop_assert!(new.owner == old.owner || new.epoch > old.epoch);
                let went_back = matches!((&old.checkpoint, &new.checkpoint), (Some(o), Some(n)) if n.source_next < o.source_next);
                prop_assert!(!went_back || new.epoch > old.epoch, "progress goes back only under a new epoch");
            }
        }
        prop_assert_eq!(straight.state, interrupted.state);
    }
}

#[test]
fn a_stream_is_found_by_its_id_in_each_copy_of_a_state() {
    let old = Replica::with_partition().0.state;
    let first = old.streams.values().next().unwrap().clone();
    assert_eq!(old.stream_by_id(first.id), Some(&first));
    // The same name with another id, as after a deletion.
    let (mut new, id) = (old.clone(), StreamId(u64::MAX));
    new.streams.get_mut(&first.spec.name).unwrap().id = id;
    assert_eq!(new.stream_by_id(id).map(|stream| &stream.spec.name), Some(&first.spec.name));
    assert_eq!((new.stream_by_id(first.id), old.stream_by_id(id)), (None, None));
    assert_eq!(old.stream_by_id(first.id), Some(&first));
}
