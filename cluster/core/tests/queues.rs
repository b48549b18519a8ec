//! Tests of commands for brokers, source queues and the consumer group offsets that links write.

#![allow(clippy::unwrap_used, clippy::panic, clippy::indexing_slicing)] // A helper of a test fails the test.

mod replica;

use std::collections::BTreeSet;

use causeway_core::checkpoint::Checkpoint;
use causeway_core::command::{
    BrokerChange, Command, GroupOffsets, NewPartition, Progress, QueueChange, RenamedBroker, SeenQueue,
};
use causeway_core::group_offset::{MAXIMUM_GROUP_OFFSETS_PER_COMMAND, WrittenOffset};
use causeway_core::ids::{Epoch, Incarnation, InstanceIdentity, NodeId, RuleVersion, StreamId, Timestamp};
use causeway_core::instance::{InstanceSpec, KnownBroker, StoreMark};
use causeway_core::name::Name;
use causeway_core::outcome::{Limit, Outcome, Refusal};
use causeway_core::partition::{Partition, PartitionId};
use causeway_core::queue_part::QueuePart;
use causeway_core::source_queue::{QueueEnd, QueuePhase, SourceQueue};
use causeway_core::state::State;
use causeway_core::stream::StreamSpec;
use causeway_core::topic::{Endpoint, QueueId, StartPosition};
use proptest::prelude::*;

use replica::Replica;

const ME: NodeId = NodeId(1);
const SOURCE: InstanceIdentity = InstanceIdentity(1);
const TARGET: InstanceIdentity = InstanceIdentity(2);
const STREAM: StreamId = StreamId(3);

fn name(text: &str) -> Name {
    Name::new(text).unwrap()
}

fn queue(broker: &str) -> QueueId {
    QueueId { broker: broker.to_owned(), queue: 0 }
}

/// The partition that is named after queue 0 of a broker.
fn id(broker: &str) -> PartitionId {
    PartitionId { stream: STREAM, source: queue(broker).into() }
}

/// A broker whose store has messages at these positions.
fn known(positions: &[i64]) -> KnownBroker {
    let mark = |position: &i64| StoreMark {
        topic: "orders".to_owned(),
        queue: 0,
        offset: 7,
        position: *position,
        stored_at: Timestamp(9),
    };
    KnownBroker { cluster: "DefaultCluster".to_owned(), marks: positions.iter().map(mark).collect() }
}

fn renamed(from: &str, to: &str, positions: &[i64]) -> RenamedBroker {
    RenamedBroker { from: from.to_owned(), to: to.to_owned(), known: known(positions) }
}

/// Stream 3 copies queue 0 of `broker-a` and `broker-b`, each to the broker of the same name. Progress is 10.
fn copying() -> Replica {
    let mut replica = Replica::default();
    for (text, identity) in [("qingdao", SOURCE), ("hohhot", TARGET)] {
        let spec = InstanceSpec::new(name(text), name(text), vec!["127.0.0.1:9876".to_owned()]);
        replica.apply(Command::put_instance(spec, identity, None));
    }
    let end = |instance: &str| Endpoint { instance: name(instance), topic: "orders".to_owned() };
    let spec = StreamSpec::new(name("orders"), end("qingdao"), end("hohhot"), StartPosition::Earliest);
    assert_eq!(replica.apply(Command::create_stream(spec)), Outcome::StreamCreated(STREAM));
    for broker in ["broker-a", "broker-b"] {
        replica.find(broker);
        replica.apply(Command::Assign { partition: id(broker), node: ME, epoch: Epoch(1) });
        assert_eq!(replica.record(broker, 1, 10), Outcome::Recorded { refused: 0 });
    }
    replica
}

impl Replica {
    fn find(&mut self, broker: &str) {
        let partitions = vec![NewPartition { source: queue(broker), target: queue(broker) }];
        assert_eq!(self.apply(Command::AddPartitions { stream: STREAM, partitions }), Outcome::Done);
    }

    fn record(&mut self, broker: &str, epoch: u64, next: i64) -> Outcome {
        let checkpoint = Checkpoint {
            epoch: Epoch(epoch),
            rule_version: RuleVersion(0),
            source_next: next,
            target_next: next,
            source_incarnation: Incarnation(0),
            target_incarnation: Incarnation(0),
            fingerprint: None,
            last_copy: None,
        };
        self.apply(Command::RecordProgress { node: ME, progress: vec![Progress { partition: id(broker), checkpoint }] })
    }

    fn note_broker(&mut self, broker: &str, before: Option<KnownBroker>, after: Option<KnownBroker>) -> bool {
        self.note_broker_of(SOURCE, broker, before, after)
    }

    fn note_broker_of(
        &mut self,
        instance: InstanceIdentity,
        broker: &str,
        before: Option<KnownBroker>,
        after: Option<KnownBroker>,
    ) -> bool {
        let brokers = vec![BrokerChange { name: broker.to_owned(), before, after }];
        match self.apply(Command::NoteBrokers { instance, brokers }) {
            Outcome::Recorded { refused } => refused == 0,
            other => panic!("{other:?}"),
        }
    }

    fn rename(&mut self, brokers: Vec<RenamedBroker>) -> Outcome {
        self.apply(Command::RenameBrokers { instance: SOURCE, brokers })
    }

    /// Reports a phase of the queue of `broker-a`.
    fn note_phase(&mut self, before: &SourceQueue, phase: QueuePhase) -> bool {
        let queues = vec![QueueChange { partition: id("broker-a"), before: before.clone(), phase }];
        self.apply(Command::NoteQueues { queues }) == Outcome::Recorded { refused: 0 }
    }

    fn partition(&self, broker: &str) -> &Partition {
        &self.state.partitions[&id(broker)]
    }

    /// Queues that partitions read, by the broker in their id.
    fn sources(&self) -> Vec<(&str, QueuePart)> {
        let partitions = self.state.partitions.iter();
        partitions.map(|(id, partition)| (id.source.broker.as_str(), partition.source(id))).collect()
    }

    fn survives_a_snapshot(&self) {
        let stored = self.state.to_snapshot().unwrap();
        assert_eq!(State::from_snapshot(self.state.stored_version(), &stored).unwrap(), self.state);
    }
}

#[test]
fn a_broker_is_known_by_its_store() {
    let mut replica = copying();
    assert!(replica.note_broker("broker-a", None, Some(known(&[]))), "it is empty");
    assert!(!replica.note_broker("broker-a", None, Some(known(&[1]))), "another look was faster");
    assert!(replica.note_broker("broker-a", Some(known(&[])), Some(known(&[1, 2]))), "it stores messages");
    assert!(replica.note_broker("broker-a", Some(known(&[1, 2])), Some(known(&[2, 3]))), "the first one expired");
    assert!(!replica.note_broker("broker-a", Some(known(&[2, 3])), Some(known(&[4]))), "another store");
    assert!(!replica.note_broker("broker-c", None, Some(known(&[3]))), "the same store under another name");
    assert!(!replica.note_broker("broker-a", Some(known(&[2, 3])), Some(known(&[3, 4, 5, 6, 7]))), "too many");
    assert!(!replica.note_broker_of(InstanceIdentity(9), "broker-a", None, Some(known(&[4]))), "no such instance");
    replica.survives_a_snapshot();
    assert!(replica.note_broker("broker-a", Some(known(&[2, 3])), None), "an operator decides");
    assert!(replica.note_broker("broker-a", None, Some(known(&[4]))));
}

#[test]
fn a_renamed_broker_keeps_its_partitions_and_their_progress() {
    let mut replica = copying();
    replica.note_broker("broker-a", None, Some(known(&[1])));
    let unknown = replica.rename(vec![renamed("broker-a", "new", &[2])]);
    assert_eq!(unknown, Outcome::Refused(Refusal::BrokerChanged("broker-a".to_owned())));
    let unnamed = replica.rename(vec![renamed("broker-a", "", &[1])]);
    assert_eq!(unnamed, Outcome::Refused(Refusal::BrokerChanged(String::new())));
    assert_eq!(replica.rename(vec![renamed("broker-a", "new", &[1])]), Outcome::Done);
    let again = replica.rename(vec![renamed("broker-a", "new", &[1])]);
    assert_eq!(again, Outcome::Refused(Refusal::BrokerChanged("broker-a".to_owned())));
    assert_eq!(replica.state.instances[&name("qingdao")].brokers.keys().collect::<Vec<_>>(), ["new"]);
    let partition = replica.partition("broker-a");
    let progress = partition.checkpoint.as_ref().map(|checkpoint| checkpoint.source_next);
    assert_eq!((partition.epoch, progress, &partition.target), (Epoch(2), Some(10), &queue("broker-a")));

    // Discovery finds the queue under its new name, and another broker under the old one.
    replica.find("new");
    replica.find("broker-a");
    replica.find("broker-a");
    let expected = [("broker-a", "new"), ("broker-a.2", "broker-a"), ("broker-b", "broker-b")];
    assert_eq!(replica.sources(), expected.map(|(id, broker)| (id, QueuePart::from(queue(broker)))));
    replica.survives_a_snapshot();
}

#[test]
fn brokers_can_swap_their_names() {
    let mut replica = copying();
    replica.note_broker("broker-a", None, Some(known(&[1])));
    replica.note_broker("broker-b", None, Some(known(&[2])));
    let taken = replica.rename(vec![renamed("broker-a", "broker-b", &[1])]);
    assert_eq!(taken, Outcome::Refused(Refusal::BrokerChanged("broker-b".to_owned())));
    let swap = |one, other| vec![renamed("broker-a", "broker-b", &[one]), renamed("broker-b", "broker-a", &[other])];
    assert_eq!(replica.rename(swap(1, 2)), Outcome::Done);
    let sources = |replica: &Replica| replica.sources().into_iter().map(|(_, queue)| queue.broker).collect::<Vec<_>>();
    assert_eq!(sources(&replica), ["broker-b", "broker-a"]);
    assert_eq!(replica.rename(swap(2, 1)), Outcome::Done);
    assert_eq!(sources(&replica), ["broker-a", "broker-b"]);
    assert_eq!(replica.partition("broker-a").queue.broker, None);
}

#[test]
fn a_renamed_target_broker_keeps_its_queues() {
    let mut replica = copying();
    replica.note_broker_of(TARGET, "broker-a", None, Some(known(&[1])));
    let brokers = vec![renamed("broker-a", "new", &[1])];
    assert_eq!(replica.apply(Command::RenameBrokers { instance: TARGET, brokers }), Outcome::Done);
    assert_eq!(replica.partition("broker-a").target, queue("new"));
    assert_eq!((replica.partition("broker-a").epoch, replica.partition("broker-b").epoch), (Epoch(2), Epoch(1)));
    assert_eq!(replica.partition("broker-a").queue, SourceQueue::default());
}

#[test]
fn no_queue_is_copied_by_two_partitions_after_a_broker_was_renamed() {
    let mut replica = copying();
    replica.note_broker("broker-a", None, Some(known(&[1])));
    // `broker-b` is the same broker, found under its new name before anybody compared the stores.
    let rename = || vec![renamed("broker-a", "broker-b", &[1])];
    let in_use = Refusal::BrokerInUse { broker: "broker-b".to_owned(), stream: name("orders") };
    assert_eq!(replica.rename(rename()), Outcome::Refused(in_use));
    let queues = vec![SeenQueue { partition: id("broker-b"), queue: SourceQueue::default() }];
    assert_eq!(replica.apply(Command::RetireQueues { queues }), Outcome::Done);
    assert_eq!(replica.rename(rename()), Outcome::Done);
    let sources = [("broker-a", "broker-b"), ("broker-b", "")];
    assert_eq!(replica.sources(), sources.map(|(id, broker)| (id, QueuePart::from(queue(broker)))));
    assert!(replica.partition("broker-b").queue.is_replaced());
}

#[test]
fn a_queue_that_ends_tells_what_was_not_copied() {
    let mut replica = copying();
    let open = SourceQueue::default();
    assert!(replica.note_phase(&open, QueuePhase::Closed));
    assert!(!replica.note_phase(&open, QueuePhase::Open), "reported before it was closed");
    let closed = replica.partition("broker-a").queue.clone();
    assert_eq!((closed.phase, closed.since), (QueuePhase::Closed, Timestamp(5)));
    assert_eq!(replica.partition("broker-a").uncopied(), None);
    let ended = QueuePhase::Ended(QueueEnd { begin: 0, end: 25 });
    assert!(replica.note_phase(&closed, ended));
    assert_eq!(replica.partition("broker-a").uncopied(), Some(15));
    // Sent before the queue ended.
    assert_eq!(replica.record("broker-a", 1, 12), Outcome::Recorded { refused: 0 });
    assert_eq!(replica.partition("broker-a").uncopied(), Some(13));
    replica.survives_a_snapshot();
}

#[test]
fn a_retired_queue_continues_only_if_it_takes_messages_again() {
    let mut replica = copying();
    let end = QueueEnd { begin: 0, end: 25 };
    assert!(replica.note_phase(&SourceQueue::default(), QueuePhase::Ended(end)));
    let ended = replica.partition("broker-a").queue.clone();
    let retire = |seen: &SourceQueue| {
        let of = |broker: &str, queue: &SourceQueue| SeenQueue { partition: id(broker), queue: queue.clone() };
        Command::RetireQueues { queues: vec![of("broker-b", &SourceQueue::default()), of("broker-a", seen)] }
    };
    let stale = replica.apply(retire(&SourceQueue::default()));
    assert_eq!(stale, Outcome::Refused(Refusal::QueueChanged("3:broker-a/0".to_owned())));
    assert_eq!(replica.partition("broker-b").queue, SourceQueue::default(), "all of them or none");
    assert_eq!(replica.apply(retire(&ended)), Outcome::Done);
    let retired = replica.partition("broker-a").queue.clone();
    assert_eq!(retired.phase, QueuePhase::Retired(Some(end)));
    assert_eq!(replica.partition("broker-b").queue.phase, QueuePhase::Retired(None));

    assert!(!replica.note_phase(&retired, QueuePhase::Ended(end)), "that is known");
    assert_eq!(replica.partition("broker-a").epoch, Epoch(1));
    assert!(replica.note_phase(&retired, QueuePhase::Open));
    assert_eq!(replica.partition("broker-a").epoch, Epoch(2));
    let open = replica.partition("broker-a").queue.clone();
    assert!(!replica.note_phase(&open, QueuePhase::Retired(None)), "only an operator retires a queue");
}

fn offsets(broker: &str, epoch: u64, offsets: &[(&str, Option<i64>)]) -> GroupOffsets {
    let written = |offset| WrittenOffset { offset, replaced: None };
    let offsets = offsets.iter().map(|(group, offset)| ((*group).to_owned(), offset.map(written)));
    GroupOffsets { partition: id(broker), epoch: Epoch(epoch), offsets: offsets.collect() }
}

#[test]
fn only_the_owner_records_group_offsets() {
    let mut replica = copying();
    let mut note = |node, written| replica.apply(Command::NoteGroupOffsets { node, written });
    let first = offsets("broker-a", 1, &[("billing", Some(4)), ("audit", Some(5))]);
    assert_eq!(note(NodeId(2), vec![first.clone()]), Outcome::Recorded { refused: 2 });
    let stale = offsets("broker-b", 0, &[("billing", Some(9))]);
    assert_eq!(note(ME, vec![stale, first]), Outcome::Recorded { refused: 1 });
    let next = offsets("broker-a", 1, &[("billing", Some(6)), ("audit", None)]);
    assert_eq!(note(ME, vec![next]), Outcome::Recorded { refused: 0 });
    let noted = &replica.partition("broker-a").group_offsets;
    assert_eq!(noted.iter().map(|(group, noted)| (group.as_str(), noted.offset)).collect::<Vec<_>>(), [("billing", 6)]);
    assert!(replica.partition("broker-b").group_offsets.is_empty());
    replica.survives_a_snapshot();
}

#[test]
fn an_offset_is_explained_before_and_after_it_is_written() {
    let written = WrittenOffset { offset: 8, replaced: Some(20) };
    assert_eq!([8, 20, 9].map(|found| written.explains(found)), [true, true, false]);
    assert!(!WrittenOffset { offset: 8, replaced: None }.explains(20));
}

#[test]
fn many_group_offsets_are_spread_over_several_commands() {
    let mut replica = copying();
    let count = MAXIMUM_GROUP_OFFSETS_PER_COMMAND + 3;
    let many = |broker| {
        let offsets =
            (0..count).map(|group| (format!("group-{group}"), Some(WrittenOffset { offset: 1, replaced: None })));
        GroupOffsets { partition: id(broker), epoch: Epoch(1), offsets: offsets.collect() }
    };
    let whole = Command::NoteGroupOffsets { node: ME, written: vec![many("broker-a")] };
    let maximum = MAXIMUM_GROUP_OFFSETS_PER_COMMAND;
    let too_many = Refusal::LimitReached { what: Limit::GroupOffsets, maximum };
    assert_eq!(replica.apply(whole), Outcome::Refused(too_many));
    let commands = Command::note_group_offsets(ME, [many("broker-a"), many("broker-b")]);
    assert_eq!(commands.len(), 3);
    for command in commands {
        assert_eq!(replica.apply(command), Outcome::Recorded { refused: 0 });
    }
    let noted = ["broker-a", "broker-b"].map(|broker| replica.partition(broker).group_offsets.len());
    assert_eq!(noted, [count, count]);
    assert_eq!(Command::note_group_offsets(ME, []), []);
}

fn any_change() -> impl Strategy<Value = Command> {
    let broker = || prop_oneof![Just("broker-a"), Just("broker-b"), Just("broker-c")];
    let position = || 1_i64..4;
    prop_oneof![
        broker().prop_map(|broker| Command::AddPartitions {
            stream: STREAM,
            partitions: vec![NewPartition { source: queue(broker), target: queue(broker) }],
        }),
        (broker(), position(), any::<bool>()).prop_map(|(broker, position, is_forgotten)| {
            let (none, some) = (None, Some(known(&[position])));
            let (before, after) = if is_forgotten { (some, none) } else { (none, some) };
            let brokers = vec![BrokerChange { name: broker.to_owned(), before, after }];
            Command::NoteBrokers { instance: SOURCE, brokers }
        }),
        proptest::collection::vec((broker(), broker(), position()), 1..3).prop_map(|brokers| {
            let brokers = brokers.into_iter().map(|(from, to, position)| renamed(from, to, &[position]));
            Command::RenameBrokers { instance: SOURCE, brokers: brokers.collect() }
        }),
        broker().prop_map(|broker| Command::RetireQueues {
            queues: vec![SeenQueue { partition: id(broker), queue: SourceQueue::default() }],
        }),
    ]
}

proptest! {
    #[test]
    fn whatever_happens_to_brokers_no_queue_belongs_to_two_partitions(
        log in proptest::collection::vec(any_change(), 1..60),
    ) {
        let mut replica = copying();
        for command in log {
            let before = replica.state.clone();
            if let Outcome::Refused(_) = replica.apply(command) {
                prop_assert_eq!(&before, &replica.state, "a refusal changes nothing");
            }
            let sources = replica.sources().into_iter().map(|(_, source)| source);
            let sources: Vec<QueuePart> = sources.filter(|source| !source.broker.is_empty()).collect();
            let different: BTreeSet<&QueuePart> = sources.iter().collect();
            prop_assert_eq!(different.len(), sources.len(), "{:?}", sources);
            for (id, old) in &before.partitions {
                let new = &replica.state.partitions[id];
                let is_same = new.queue.broker == old.queue.broker || new.queue.is_replaced();
                prop_assert!(new.epoch > old.epoch || is_same, "another broker needs another epoch");
            }
        }
        replica.survives_a_snapshot();
    }
}
