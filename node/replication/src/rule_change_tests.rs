//! Tests changes of rules while runs crash: each message is processed by the rules that are committed for its offset,
//! and arrives once and in order if they include it.
//!
//! The queues are in memory, and the state machine is the real one. A seeded script cancels runs at any await, before
//! and after new rules are committed, and the target loses copies that were made with earlier rules. Continuous
//! verification runs all the time, and must not report any difference.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use causeway_core::checkpoint::Checkpoint;
use causeway_core::command::{CURRENT_VERSION, Command, Envelope, ExpectedStream, NewPartition, Progress};
use causeway_core::ids::{ClusterId, InstanceIdentity, NodeId, RuleVersion, Timestamp};
use causeway_core::instance::InstanceSpec;
use causeway_core::outcome::Outcome;
use causeway_core::partition::{Partition, PartitionId};
use causeway_core::provenance::StreamKey;
use causeway_core::rules::Rules;
use causeway_core::state::State;
use causeway_core::stream::{Stream, StreamSpec};
use proptest::prelude::*;
use tokio::task::yield_now;

use crate::PartitionJob;
use crate::crash_tests::{Crash, Life, copies, life, step};
use crate::exit::PartitionExit;
use crate::memory::{MemoryQueue, Message};
use crate::memory_sink::{MemorySink, Step};
use crate::pipeline::run;
use crate::progress::ProgressCell;
use crate::scene::a_run;
use crate::scene::earlier;
use crate::verify::compare::tests::rulebook;
use crate::verify::compare::{Subject, verify};
use crate::verify::cursor::VerificationCursor;

const ME: NodeId = NodeId(1);

/// Number of different kinds of messages.
const KINDS: u64 = 5;

/// Kinds of messages that the rules include, as bits.
type Kept = u8;

fn numbered(number: u64) -> Message {
    let kind = number % KINDS;
    Message {
        body: Bytes::from(number.to_string()),
        properties: Bytes::from(format!("kind\x01k{kind}\x02")),
        ..Message::default()
    }
}

fn rules(kept: Kept) -> Rules {
    let kinds: Vec<String> = (0..KINDS).filter(|kind| kept >> kind & 1 == 1).map(|kind| format!("'k{kind}'")).collect();
    let sql = if kinds.is_empty() { "kind IS NULL".to_owned() } else { format!("kind IN ({})", kinds.join(", ")) };
    Rules { sql: Some(sql), ..Rules::default() }
}

/// Committed state.
struct Committed {
    state: State,
    index: u64,
    partition: PartitionId,
    kept: BTreeMap<RuleVersion, Kept>,
}

impl Committed {
    fn new(spec: &StreamSpec, template: &PartitionId) -> Self {
        let mut committed =
            Self { state: State::default(), index: 0, partition: template.clone(), kept: BTreeMap::new() };
        committed.apply(Command::Initialise { cluster: ClusterId(1) });
        for (end, identity) in [(&spec.source, 0xa), (&spec.target, 0xb)] {
            let (name, region) = (end.instance.clone(), end.instance.clone());
            let name_servers = vec!["127.0.0.1:9876".into()];
            let spec = InstanceSpec::new(name, region, name_servers);
            committed.apply(Command::put_instance(spec, InstanceIdentity(identity), None));
        }
        let Outcome::StreamCreated(stream) = committed.apply(Command::create_stream(spec.clone())) else { panic!() };
        committed.partition.stream = stream;
        let queue = committed.partition.source.queue_id();
        let partitions = vec![NewPartition { source: queue.clone(), target: queue }];
        committed.apply(Command::AddPartitions { stream, partitions });
        committed
    }

    fn apply(&mut self, command: Command) -> Outcome {
        self.index += 1;
        let envelope = Envelope { version: CURRENT_VERSION, request: 0, at: Timestamp(1), command };
        self.state.apply(self.index, &envelope)
    }

    fn stream(&self) -> &Stream {
        self.state.stream_by_id(self.partition.stream).unwrap()
    }

    fn partition(&self) -> &Partition {
        &self.state.partitions[&self.partition]
    }

    /// Parameters of a comparison.
    fn seen(&self) -> (Stream, PartitionId, Partition) {
        (self.stream().clone(), self.partition.clone(), self.partition().clone())
    }

    fn change(&mut self, kept: Kept) {
        let stream = self.stream();
        let (spec, expected) = (StreamSpec { rules: Arc::new(rules(kept)), ..stream.spec.clone() }, stream.version);
        let changed = self.apply(Command::PutStream { spec, before: ExpectedStream::Version(expected) });
        assert!(matches!(changed, Outcome::Changed(_)), "{changed:?}");
        let version = self.stream().rule_version;
        self.kept.insert(version, kept);
    }

    /// Creates a new ownership for a run.
    fn begin(&mut self, template: &PartitionJob) -> PartitionJob {
        let epoch = self.partition().epoch.next();
        let partition = self.partition.clone();
        self.apply(Command::Assign { partition, node: ME, epoch });
        let stream = self.stream();
        let mut run = template.clone();
        (run.id, run.stream.stream) = (self.partition.clone(), stream.id);
        (run.rule_version, run.spec) = (stream.rule_version, Arc::new(stream.spec.clone()));
        (run.earlier_rules, run.partition) = (stream.earlier_rules(self.partition()), self.partition().clone());
        run.progress = Arc::default();
        run
    }

    /// Expected content of the target; none until the current rules are active.
    fn wanted(&self, source: &MemoryQueue) -> Option<Vec<Bytes>> {
        let activations = &self.partition().activations;
        activations.last().filter(|last| last.version == self.stream().rule_version)?;
        let is_kept = |offset: i64| {
            let in_force = activations.iter().rev().find(|held| held.from <= offset).unwrap();
            self.kept[&in_force.version] >> (u64::try_from(offset).unwrap() % KINDS) & 1 == 1
        };
        let records = source.records().into_iter().filter(|record| is_kept(record.queue_offset));
        Some(records.map(|record| record.body).collect())
    }
}

async fn keep(cell: Arc<ProgressCell>, committed: Arc<Mutex<Committed>>, slowness: (u32, u32)) {
    loop {
        for _ in 0..=slowness.0 {
            yield_now().await;
        }
        let Some(new) = cell.take_changed() else {
            tokio::time::sleep(Duration::from_millis(20)).await;
            continue;
        };
        for _ in 0..slowness.1 {
            yield_now().await;
        }
        {
            let mut committed = committed.lock().unwrap();
            let progress = vec![Progress { partition: committed.partition.clone(), checkpoint: new.clone() }];
            let recorded = committed.apply(Command::RecordProgress { node: ME, progress });
            assert_eq!(recorded, Outcome::Recorded { refused: 0 }, "{new:?}");
        }
        yield_now().await;
        cell.committed(&new);
    }
}

/// Verifies copies continuously, like the owner of a partition.
async fn cursor(committed: Arc<Mutex<Committed>>, template: PartitionJob, source: MemoryQueue, sink: MemorySink) {
    let mut cursor = VerificationCursor::default();
    loop {
        let (stream, id, partition) = committed.lock().unwrap().seen();
        let (earlier, known_from) = stream.past_rules_in(&partition);
        let rules = rulebook(&stream.spec.rules, &earlier);
        let key = StreamKey { stream: stream.id, ..template.stream };
        let subject =
            Subject { stream: key, id: &id, partition: &partition, lane_filter: None, rules: &rules, known_from };
        // A failed check is repeated.
        let found = cursor.look((&source, &sink.queue), &subject, 60).await.ok().and_then(|look| look.found);
        let is_over = committed.lock().unwrap().partition().epoch != partition.epoch;
        if let Some(found) = found.filter(|_| !is_over) {
            assert_eq!(found.findings.count(), 0, "{found:?}");
        }
        tokio::time::sleep(Duration::from_millis(700)).await;
    }
}

/// Compares all messages.
async fn expect_sound(
    (stream, id, partition): (Stream, PartitionId, Partition),
    template: &PartitionJob,
    source: &MemoryQueue,
    sink: &MemorySink,
) {
    let (earlier, known_from) = stream.past_rules_in(&partition);
    let rules = rulebook(&stream.spec.rules, &earlier);
    let key = StreamKey { stream: stream.id, ..template.stream };
    let subject = Subject { stream: key, id: &id, partition: &partition, lane_filter: None, rules: &rules, known_from };
    // The last copies may become readable later.
    tokio::time::sleep(Duration::from_secs(60)).await;
    let found = verify(source, &sink.queue, &subject, i64::MAX).await.unwrap();
    assert!(found.is_sound() && found.passed_over.is_empty(), "{found:?}: {partition:?}");
    assert_eq!(found.to, subject.end());
}

async fn survive(lives: Vec<(Life, Option<Kept>)>) {
    let (source, sink) = (MemoryQueue::default(), MemorySink::default());
    let mut template = a_run();
    let spec = StreamSpec { rules: Arc::new(rules(0b1_0101)), ..(*template.spec).clone() };
    let committed = Committed::new(&spec, &template.id);
    let committed = Arc::new(Mutex::new(committed));
    committed.lock().unwrap().kept.insert(RuleVersion(0), 0b1_0101);
    let mut verifying = tokio::spawn(cursor(Arc::clone(&committed), template.clone(), source.clone(), sink.clone()));
    let mut numbers = 0_u64..;
    let last = Life { polls: u32::MAX, arriving: 20, keeper: (1, 1), ..Life::default() };
    let mut lives: Vec<_> = lives.into_iter().chain([(last, None)]).rev().collect();
    while let Some((life, change)) = lives.pop() {
        source.append_all(numbers.by_ref().take(usize::try_from(life.arriving).unwrap()).map(numbered));
        source.fail_reads(life.failing);
        if let Some(Step::LoseTail(messages)) = life.meanwhile {
            sink.lose_tail(messages);
        }
        sink.calm();
        sink.play(life.steps.iter().copied());
        if life.is_other_process {
            template.in_flight = earlier();
        }
        let this = {
            let mut committed = committed.lock().unwrap();
            change.into_iter().for_each(|kept| committed.change(kept));
            committed.begin(&template)
        };
        let mut keeper = tokio::spawn(keep(Arc::clone(&this.progress), Arc::clone(&committed), life.keeper));
        let is_done = || committed.lock().unwrap().wanted(&source).is_some_and(|wanted| wanted == copies(&sink));
        let all_copied = async {
            while !lives.is_empty() || !is_done() {
                tokio::time::sleep(Duration::from_secs(1)).await;
            }
        };
        let running = Crash { inner: pin!(run(this, source.clone(), sink.clone())), polls: life.polls };
        let exit = tokio::select! {
            exit = running => exit,
            () = all_copied => None,
            failed = &mut keeper => panic!("{failed:?}"),
            failed = &mut verifying => panic!("{failed:?}"),
            () = tokio::time::sleep(Duration::from_secs(100_000)) => {
                let (committed, copies) = (committed.lock().unwrap(), copies(&sink));
                panic!("{copies:?} instead of {:?}: {:?}", committed.wanted(&source), committed.partition());
            }
        };
        keeper.abort();
        let _cancelled = keeper.await;
        match exit {
            None | Some(PartitionExit::TargetUnavailable { .. }) => {}
            Some(PartitionExit::TargetRewound { checkpoint, .. }) => {
                let mut committed = committed.lock().unwrap();
                let (partition, epoch) = (committed.partition.clone(), committed.partition().epoch);
                let rewound = committed.apply(Command::Rewind { partition, epoch, checkpoint });
                assert!(matches!(rewound, Outcome::NewEpoch(_)), "{rewound:?}");
                lives.push((Life { arriving: 0, meanwhile: None, steps: vec![], ..life }, None));
            }
            Some(other) => panic!("{other:?}"),
        }
    }
    let (wanted, seen) = {
        let committed = committed.lock().unwrap();
        (committed.wanted(&source), committed.seen())
    };
    assert_eq!(Some(copies(&sink)), wanted, "{:?}", seen.2.activations);
    expect_sound(seen, &template, &source, &sink).await;
}

/// Changes the rules while the last report of the old run is in flight. That run has left out so many messages since
/// its committed checkpoint.
async fn change_rules_behind_a_report(left_out: i64) {
    let (source, sink, template) = (MemoryQueue::default(), MemorySink::default(), a_run());
    let spec = StreamSpec { rules: Arc::new(rules(0)), ..(*template.spec).clone() };
    let mut committed = Committed::new(&spec, &template.id);
    committed.kept.insert(RuleVersion(0), 0);
    let record = |committed: &mut Committed, checkpoint| {
        let progress = vec![Progress { partition: committed.partition.clone(), checkpoint }];
        committed.apply(Command::RecordProgress { node: ME, progress });
        committed.partition().checkpoint.clone().unwrap()
    };
    let old = committed.begin(&template);
    let waits = tokio::time::timeout(Duration::from_secs(60), run(old.clone(), source.clone(), sink.clone())).await;
    assert!(waits.is_err(), "{waits:?}");
    let first = record(&mut committed, old.progress.newest().unwrap());

    source.append_all((0..20).map(numbered));
    committed.change(0b1_1111);
    let mut report = Some(Checkpoint { source_next: left_out, ..first });
    // The second run is the restart by the supervisor.
    for _ in 0..2 {
        let new = committed.begin(&template);
        let (cell, epoch) = (Arc::clone(&new.progress), new.partition.epoch);
        let keeper = async {
            for _ in 0..10 {
                tokio::time::sleep(Duration::from_secs(60)).await;
                if let Some(checkpoint) = report.take().or_else(|| cell.take_changed()) {
                    cell.committed(&record(&mut committed, Checkpoint { epoch, ..checkpoint }));
                }
            }
        };
        tokio::select! {
            exit = run(new, source.clone(), sink.clone()) => assert_eq!(exit, PartitionExit::Stopped),
            () = keeper => break,
        }
    }
    let activation = committed.partition().activations.last().unwrap();
    assert_eq!((activation.version, activation.from), (RuleVersion(1), left_out));
    assert_eq!(Some(copies(&sink)), committed.wanted(&source));
}

#[tokio::test(start_paused = true)]
async fn a_commit_of_the_old_rules_at_the_same_offset_does_not_start_the_new_ones() {
    change_rules_behind_a_report(0).await;
}

#[tokio::test(start_paused = true)]
async fn new_rules_start_behind_the_messages_that_the_old_ones_left_out() {
    change_rules_behind_a_report(7).await;
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 150, ..ProptestConfig::default() })]

    #[test]
    fn each_message_is_judged_by_the_rules_in_force_at_its_offset(
        lives in prop::collection::vec((life(step()), prop::option::of(0_u8..32)), 1..8),
    ) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
        runtime.block_on(survive(lives));
    }
}
