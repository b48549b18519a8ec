//! Tests of streams with rules and delivery options, and of parked records.

#![allow(clippy::unwrap_used, clippy::panic)] // A helper of a test fails the test.

use std::sync::Arc;

use causeway_core::about::About;
use causeway_core::checkpoint::Checkpoint;
use causeway_core::codec;
use causeway_core::command::{CURRENT_VERSION, Command, Envelope, ExpectedStream, NewPartition, Progress};
use causeway_core::delivery::{Delivery, ErrorsTolerance, MAXIMUM_PARKED};
use causeway_core::fault::{Fault, Resolution};
use causeway_core::ids::{ClusterId, Epoch, Incarnation, InstanceIdentity, NodeId, RuleVersion, Timestamp};
use causeway_core::instance::InstanceSpec;
use causeway_core::name::Name;
use causeway_core::outcome::{ImmutablePart, Outcome, Refusal};
use causeway_core::partition::{Partition, PartitionId};
use causeway_core::rules::{Activation, MAXIMUM_PAST_RULES, Rules, RulesUntil};
use causeway_core::state::State;
use causeway_core::stream::{DesiredState, FilterAt, QueueMapping, RunOptions, Stream, StreamNetworks, StreamSpec};
use causeway_core::topic::{Endpoint, QueueId, StartPosition};

const ME: NodeId = NodeId(1);

fn name(text: &str) -> Name {
    Name::new(text).unwrap()
}

fn end(instance: &str, topic: &str) -> Endpoint {
    Endpoint { instance: name(instance), topic: topic.into() }
}

fn spec() -> StreamSpec {
    StreamSpec {
        name: name("orders"),
        source: end("qingdao", "orders"),
        target: end("hohhot", "orders"),
        start: StartPosition::Earliest,
        rules: Arc::new(Rules::of_tags("paid")),
        run: RunOptions::default(),
        delivery: Delivery { errors_tolerance: ErrorsTolerance::All, ..Delivery::default() },
        mapping: QueueMapping::default(),
        filter_at: FilterAt::default(),
        consumer_group: None,
        about: Arc::default(),
        networks: StreamNetworks::default(),
        extensions: Default::default(),
    }
}

fn with_sql(sql: &str) -> StreamSpec {
    StreamSpec { rules: Arc::new(Rules { sql: Some(sql.to_owned()), ..Rules::default() }), ..spec() }
}

struct Replica {
    state: State,
    index: u64,
    partition: PartitionId,
}

impl Replica {
    /// A stream with one partition, which this node owns.
    fn new(spec: StreamSpec) -> Self {
        let source = QueueId { broker: "broker-a".into(), queue: 0 };
        let partition = PartitionId { stream: causeway_core::ids::StreamId(4), source: source.clone().into() };
        let mut replica = Self { state: State::default(), index: 0, partition };
        replica.apply(Command::Initialise { cluster: ClusterId(9) });
        for (text, identity) in [("qingdao", 1), ("hohhot", 2)] {
            let (name, region) = (name(text), name(text));
            let name_servers = vec!["127.0.0.1:9876".into()];
            let spec = InstanceSpec::new(name, region, name_servers);
            replica.apply(Command::put_instance(spec, InstanceIdentity(identity), None));
        }
        let created = replica.apply(Command::create_stream(spec));
        assert_eq!(created, Outcome::StreamCreated(replica.partition.stream));
        let partitions = vec![NewPartition { source: source.clone(), target: source }];
        replica.apply(Command::AddPartitions { stream: replica.partition.stream, partitions });
        replica.apply(Command::Assign { partition: replica.partition.clone(), node: ME, epoch: Epoch(1) });
        replica
    }

    fn apply(&mut self, command: Command) -> Outcome {
        self.index += 1;
        let (before, at) = (self.state.clone(), Timestamp(i64::try_from(self.index).unwrap()));
        let envelope = Envelope { version: CURRENT_VERSION, request: 0, at, command };
        let envelope = codec::decode(&codec::encode(&envelope).unwrap()).unwrap();
        let outcome = self.state.apply(self.index, &envelope);
        if matches!(outcome, Outcome::Refused(_)) {
            assert_eq!(before, self.state, "a refusal changes nothing");
        }
        let stored = self.state.to_snapshot().unwrap();
        assert_eq!(State::from_snapshot(self.state.stored_version(), &stored).unwrap(), self.state);
        outcome
    }

    fn stream(&self) -> &Stream {
        self.state.streams.get(&name("orders")).unwrap()
    }

    fn now(&self) -> &Partition {
        self.state.partitions.get(&self.partition).unwrap()
    }

    fn change(&mut self, spec: StreamSpec) -> Outcome {
        let expected = self.stream().version;
        self.apply(Command::PutStream { spec, before: ExpectedStream::Version(expected) })
    }

    fn record(&mut self, source_next: i64, version: u32) {
        let checkpoint = Checkpoint {
            epoch: self.now().epoch,
            rule_version: RuleVersion(version),
            source_next,
            target_next: source_next,
            source_incarnation: self.now().source_incarnation,
            target_incarnation: Incarnation(0),
            fingerprint: Some(1),
            last_copy: None,
        };
        let progress = vec![Progress { partition: self.partition.clone(), checkpoint }];
        assert_eq!(self.apply(Command::RecordProgress { node: ME, progress }), Outcome::Recorded { refused: 0 });
    }

    fn fail(&mut self, offset: i64) -> Outcome {
        let fault = Fault::BadRecord { offset, reason: "it is no JSON".into() };
        self.apply(Command::RaiseFault { partition: self.partition.clone(), epoch: self.now().epoch, fault })
    }
}

fn refused(outcome: &Outcome) -> &Refusal {
    let Outcome::Refused(refusal) = outcome else { panic!("{outcome:?}") };
    refusal
}

#[test]
fn a_change_keeps_immutable_parts_and_previous_rules() {
    let mut replica = Replica::new(spec());
    let first = replica.stream().clone();
    assert_eq!(replica.change(with_sql("a = 1")), Outcome::Changed(first.version + 1));
    let changed = replica.stream();
    assert_eq!((changed.rule_version, changed.past_rules.len()), (RuleVersion(1), 1));
    assert_eq!(changed.rules_of(RuleVersion(0)), Some(&first.spec.rules));
    assert_eq!(changed.rules_of(RuleVersion(1)), Some(&changed.spec.rules));
    assert_eq!(changed.rules_of(RuleVersion(2)), None);
    let stale = replica.apply(Command::PutStream { spec: spec(), before: ExpectedStream::Version(first.version) });
    assert!(matches!(refused(&stale), Refusal::VersionConflict { .. }));
    let other_start = StreamSpec { start: StartPosition::Latest, ..spec() };
    let other_target = StreamSpec { target: end("hohhot", "copies"), ..spec() };
    for (other, what) in [(other_start, ImmutablePart::Start), (other_target, ImmutablePart::Target)] {
        let outcome = replica.change(other);
        assert_eq!(refused(&outcome), &Refusal::FixedAtCreation { stream: name("orders"), what });
    }
    let mut options = with_sql("a = 1");
    options.delivery.maximum_tasks = Some(2);
    replica.change(options);
    assert_eq!(replica.stream().rule_version, RuleVersion(1), "options are no rules");
    for number in 0..40 {
        replica.change(with_sql(&format!("a = {number}")));
    }
    assert_eq!(replica.stream().past_rules.len(), MAXIMUM_PAST_RULES);
    assert_eq!(replica.stream().rules_of(RuleVersion(1)), None, "only so many are remembered");
}

#[test]
fn a_stream_with_lanes_has_one_for_each_target_queue_of_its_first_discovery() {
    let mut replica = Replica::new(spec());
    let scattered = StreamSpec { name: name("keyed"), mapping: QueueMapping::ShardingKey, ..spec() };
    let scattered = StreamSpec { target: end("hohhot", "keyed"), ..scattered };
    let Outcome::StreamCreated(stream) = replica.apply(Command::create_stream(scattered.clone())) else { panic!() };
    let queue = |queue| QueueId { broker: "broker-a".into(), queue };
    let new = |source, target| NewPartition { source: queue(source), target: queue(target) };
    replica.apply(Command::AddPartitions { stream, partitions: vec![new(0, 5), new(0, 4), new(1, 5), new(1, 4)] });
    // Another node discovered more target queues, and one more source queue.
    replica.apply(Command::AddPartitions { stream, partitions: vec![new(0, 6), new(2, 4), new(2, 5), new(2, 6)] });
    let found =
        replica.state.partitions_of(stream).map(|(id, committed)| format!("{}>{}", id.source, committed.target));
    let expected = [0, 1, 2].map(|source| [(1, 4), (2, 5)].map(|(lane, target)| (source, lane, target))).concat();
    let expected = expected.iter().map(|(source, lane, target)| format!("broker-a/{source}.{lane}>broker-a/{target}"));
    assert_eq!(found.collect::<Vec<_>>(), expected.collect::<Vec<_>>());
    let restored = State::from_snapshot(CURRENT_VERSION, &replica.state.to_snapshot().unwrap()).unwrap();
    assert_eq!(restored, replica.state);
    let version = replica.state.streams[&name("keyed")].version;
    let other = StreamSpec { mapping: QueueMapping::RoundRobin, ..scattered };
    let changed = replica.apply(Command::PutStream { spec: other, before: ExpectedStream::Version(version) });
    assert!(matches!(refused(&changed), Refusal::FixedAtCreation { what: ImmutablePart::Mapping, .. }));
}

#[test]
fn latest_is_the_first_start_for_all_lanes_and_for_late_queues() {
    let mut replica = Replica::new(spec());
    let queue = |queue| QueueId { broker: "broker-a".into(), queue };
    let (later, start, mapping) = (name("later"), StartPosition::Latest, QueueMapping::RoundRobin);
    let waits = StreamSpec { name: later.clone(), target: end("hohhot", "later"), start, mapping, ..spec() };
    replica.apply(Command::PutStream { spec: waits, before: ExpectedStream::Missing(DesiredState::Ready) });
    for end in [7, 9] {
        let begin = Box::new(Command::ResumeStream { name: later.clone() });
        replica.apply(Command::WithEnds { stream: later.clone(), ends: [(queue(0), end)].into(), begin });
    }
    let stream = replica.state.streams[&later].clone();
    let partitions = [0, 1].map(|number| NewPartition { source: queue(number), target: queue(number) }).into();
    replica.apply(Command::AddPartitions { stream: stream.id, partitions });
    let found = replica.state.partitions_of(stream.id).map(|(id, lane)| (lane.start, stream.latest_in(id, lane)));
    assert_eq!(Vec::from_iter(found), [Some(7), Some(7), None, None].map(|end| (start, (stream.started_at, end))));
}

#[test]
fn an_instance_for_dead_letters_has_to_exist_and_is_used() {
    let mut replica = Replica::new(spec());
    let letters = |instance| {
        let dead_letters = Some(end(instance, "dead"));
        StreamSpec { delivery: Delivery { dead_letters, ..spec().delivery }, ..spec() }
    };
    assert_eq!(refused(&replica.change(letters("beijing"))), &Refusal::NoSuchInstance(name("beijing")));
    let region = name("x");
    let server = vec!["127.0.0.1:9876".into()];
    let beijing = InstanceSpec::new(name("beijing"), region, server);
    replica.apply(Command::put_instance(beijing, InstanceIdentity(3), None));
    replica.change(letters("beijing"));
    let deleted = replica.apply(Command::DeleteInstance { name: name("beijing") });
    assert!(matches!(refused(&deleted), Refusal::InstanceInUse { .. }));
}

#[test]
fn a_stream_remembers_its_dead_letter_topics_from_version_9_on() {
    let with = |topic: &str| {
        let mut spec = spec();
        spec.delivery.dead_letters = Some(end("hohhot", topic));
        spec
    };
    let topics = |stream: &Stream| {
        let topics = stream.letter_topics();
        Vec::from_iter(topics.map(|(end, replayed)| format!("{} {}", end.topic, replayed.values().sum::<i64>())))
    };
    let mut replica = Replica::new(with("a"));
    let (mut old, before) = (replica.state.clone(), ExpectedStream::Version(replica.stream().version));
    let command = Command::PutStream { spec: with("b"), before };
    old.apply(99, &Envelope { version: 8, request: 0, at: Timestamp(99), command });
    assert_eq!(topics(&old.streams[&name("orders")]), ["b 0"]);

    replica.change(with("b"));
    let (stream, letters) = (replica.stream().id, QueueId { broker: "broker-a".into(), queue: 0 });
    replica.apply(Command::NoteReplayedIn { stream, topic: end("hohhot", "a"), letters, next: 7 });
    replica.change(spec());
    assert_eq!(topics(replica.stream()), ["b 0", "a 7"]);
    replica.change(with("a"));
    assert_eq!(topics(replica.stream()), ["a 7", "b 0"]);
    (0..20).for_each(|number| _ = replica.change(with(&format!("t{number}"))));
    assert_eq!(topics(replica.stream()).len(), 17);
}

#[test]
fn two_streams_between_the_same_topics_are_rejected_only_if_they_certainly_overlap() {
    let mut replica = Replica::new(spec());
    let named = |text, spec: StreamSpec| StreamSpec { name: name(text), ..spec };
    let twin = replica.apply(Command::create_stream(named("twin", spec())));
    assert_eq!(refused(&twin), &Refusal::DuplicateStream(name("orders")));
    let other = replica.apply(Command::create_stream(named("other", with_sql("a = 1"))));
    assert!(matches!(other, Outcome::StreamCreated(_)));
    let becomes_twin = replica.apply(Command::PutStream {
        before: ExpectedStream::Version(replica.state.streams[&name("other")].version),
        spec: named("other", spec()),
    });
    assert_eq!(refused(&becomes_twin), &Refusal::DuplicateStream(name("orders")));
}

#[test]
fn changing_descriptions_does_not_restart_a_stream() {
    let mut replica = Replica::new(spec());
    let before = replica.stream().clone();
    let about = About { description: "orders of the day".to_owned(), ..About::default() };
    replica.change(StreamSpec { about: Arc::new(about), ..spec() });
    let described = replica.stream();
    assert_eq!((described.version, described.run_version), (before.version + 1, before.run_version));
    replica.change(with_sql("a = 1"));
    assert_eq!(replica.stream().run_version, replica.stream().version);
}

#[test]
fn a_stream_can_wait_for_its_first_start() {
    let mut replica = Replica::new(spec());
    let waits = StreamSpec { name: name("later"), target: end("hohhot", "later"), ..spec() };
    replica.apply(Command::PutStream { spec: waits, before: ExpectedStream::Missing(DesiredState::Ready) });
    let stream = |replica: &Replica| replica.state.streams[&name("later")].clone();
    assert_eq!(
        (stream(&replica).desired, stream(&replica).started_at),
        (DesiredState::Ready, stream(&replica).created_at)
    );
    let later = Timestamp(stream(&replica).created_at.0 + 1_000_000);
    for command in [Command::ResumeStream { name: name("later") }, Command::PauseStream { name: name("later") }] {
        let envelope = Envelope { version: CURRENT_VERSION, request: 0, at: later, command };
        replica.state.apply(99, &envelope);
    }
    assert_eq!(stream(&replica).started_at, later);
}

#[test]
fn a_partition_records_the_offset_from_which_rules_apply() {
    let mut replica = Replica::new(spec());
    replica.record(10, 0);
    replica.record(20, 0);
    replica.change(with_sql("a = 1"));
    replica.record(20, 1);
    replica.record(35, 1);
    let activation = |version, from| Activation { version: RuleVersion(version), from };
    assert_eq!(replica.now().activations, [activation(0, 10), activation(1, 20)]);
    assert_eq!(replica.stream().earlier_rules(replica.now()), [], "everything that they decided about is copied");
    let partition = replica.partition.clone();
    let lost = Checkpoint { source_next: 15, ..replica.now().checkpoint.clone().unwrap() };
    replica.apply(Command::Rewind { partition: partition.clone(), epoch: Epoch(1), checkpoint: lost });
    let earlier = [RulesUntil { until: 20, rules: Arc::clone(&replica.stream().past_rules[0].rules) }];
    assert_eq!(replica.stream().earlier_rules(replica.now()), earlier, "what is copied again is judged as it was");
    let fault = Fault::SourceDiverged { offset: 14 };
    replica.apply(Command::RaiseFault { partition: partition.clone(), epoch: Epoch(2), fault });
    let resolution = Resolution::Restart { start: StartPosition::Earliest };
    replica.apply(Command::ResolveFault { partition, resolution });
    assert_eq!(replica.now().activations, [], "offsets of another life mean nothing");
}

#[test]
fn rules_changed_during_a_rewind_apply_after_the_lost_copies() {
    let mut replica = Replica::new(spec());
    replica.record(1500, 0);
    let partition = replica.partition.clone();
    let lost = Checkpoint { source_next: 500, ..replica.now().checkpoint.clone().unwrap() };
    replica.apply(Command::Rewind { partition, epoch: Epoch(1), checkpoint: lost });
    replica.change(with_sql("a = 1"));
    let judged_again = [RulesUntil { until: 1500, rules: Arc::clone(&spec().rules) }];
    assert_eq!(replica.stream().earlier_rules(replica.now()), judged_again);
    let at = |replica: &Replica, source_next| Checkpoint {
        target_incarnation: replica.now().target_incarnation,
        rule_version: RuleVersion(1),
        source_next,
        ..replica.now().checkpoint.clone().unwrap()
    };
    for source_next in [500, 900] {
        let progress = vec![Progress { partition: replica.partition.clone(), checkpoint: at(&replica, source_next) }];
        assert_eq!(replica.apply(Command::RecordProgress { node: ME, progress }), Outcome::Recorded { refused: 0 });
        assert_eq!(replica.stream().earlier_rules(replica.now()), judged_again);
    }
    assert_eq!(replica.now().activations.last(), Some(&Activation { version: RuleVersion(1), from: 1500 }));
}

#[test]
fn a_record_is_parked_once_and_until_its_offset_becomes_invalid() {
    let mut replica = Replica::new(spec());
    replica.record(5, 0);
    replica.fail(5);
    let before = Checkpoint { source_next: 5, ..replica.now().checkpoint.clone().unwrap() };
    let (partition, epoch) = (replica.partition.clone(), replica.now().epoch);
    replica.apply(Command::Rewind { partition: partition.clone(), epoch, checkpoint: before });
    replica.fail(5);
    assert_eq!(replica.now().parked.len(), 1);
    let (epoch, fault) = (replica.now().epoch, Fault::SourceDiverged { offset: 5 });
    replica.apply(Command::RaiseFault { partition: partition.clone(), epoch, fault });
    replica
        .apply(Command::ResolveFault { partition, resolution: Resolution::Restart { start: StartPosition::Earliest } });
    assert_eq!(replica.now().parked, []);
}

#[test]
fn a_tolerant_stream_parks_records_until_the_list_is_full() {
    let mut replica = Replica::new(spec());
    replica.record(5, 0);
    assert_eq!(replica.fail(7), Outcome::Done, "what stands before it is not copied yet: it waits for a decision");
    let partition = replica.partition.clone();
    replica.apply(Command::ResolveFault { partition: partition.clone(), resolution: Resolution::Retry });
    for offset in 5..5 + i64::try_from(MAXIMUM_PARKED).unwrap() {
        assert_eq!(replica.fail(offset), Outcome::NewEpoch(replica.now().epoch));
        assert_eq!(replica.now().checkpoint.as_ref().map(|it| it.source_next), Some(offset + 1));
        assert_eq!(replica.now().fault, None);
    }
    let next = replica.now().checkpoint.as_ref().unwrap().source_next;
    assert_eq!(replica.fail(next), Outcome::Done, "nothing is dropped in silence");
    assert!(replica.now().fault.is_some());
    replica.apply(Command::Unpark { partition, offsets: vec![5, 6, 99_999] });
    assert_eq!(replica.now().parked.first().map(|record| record.offset), Some(7));

    let mut strict = Replica::new(StreamSpec { delivery: Delivery::default(), ..spec() });
    strict.record(5, 0);
    assert_eq!(strict.fail(5), Outcome::Done);
    assert_eq!(strict.now().parked, []);
}
