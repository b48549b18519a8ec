//! Tests of stored forms across versions: what a release wrote is read, and what an older version cannot express is
//! neither proposed nor written in its form.

#![allow(clippy::unwrap_used, clippy::panic)] // A helper of a test fails the test.

mod replica;

use std::sync::Arc;

use causeway_core::codec;
use causeway_core::command::{Command, Envelope};
use causeway_core::ids::{InstanceIdentity, StreamId, Timestamp};
use causeway_core::instance::{InstanceSpec, KnownBroker, Protocol, StoreMark};
use causeway_core::link::{Direction, LinkSpec, Pattern, Selection, TopicMapping};
use causeway_core::name::Name;
use causeway_core::objective::Objective;
use causeway_core::outcome::Outcome;
use causeway_core::settings_sync::SettingsSync;
use causeway_core::source_queue::{QueuePhase, SourceQueue};
use causeway_core::state::State;
use causeway_core::stream::DesiredState;
use causeway_core::topic::StartPosition;
use causeway_core::user::{Role, TopicPattern, UserSpec};

use replica::Replica;

/// State of the released version's data directory, in the form of version 5.
const STATE_V5: &str = include_str!("../src/testdata/state_v5.txt");

/// Commands from the log in that directory: a new instance, link and user.
const COMMANDS_V5: &str = include_str!("../src/testdata/commands_v5.txt");

fn name(text: &str) -> Name {
    Name::new(text).unwrap()
}

fn golden(text: &str) -> Vec<u8> {
    let digits = text.trim().as_bytes().chunks(2);
    digits.map(|pair| u8::from_str_radix(std::str::from_utf8(pair).unwrap(), 16).unwrap()).collect()
}

fn instance() -> InstanceSpec {
    InstanceSpec::new(name("xian"), name("xian"), vec!["127.0.0.1:9876".to_owned()])
}

fn user() -> UserSpec {
    UserSpec {
        name: name("ann"),
        role: Role::Viewer,
        streams: Vec::new(),
        topics: Vec::new(),
        extensions: Default::default(),
    }
}

fn link() -> LinkSpec {
    LinkSpec {
        name: name("back"),
        source: name("ht"),
        target: name("qd"),
        direction: Direction::OneWay,
        topics: Selection { include: vec![Pattern::everything()], exclude: Vec::new() },
        delayed: false,
        groups: Selection::default(),
        mapping: TopicMapping::default(),
        start: StartPosition::Earliest,
        policies: Vec::new(),
        about: Arc::default(),
        dead_letters: Selection::default(),
        objective: Default::default(),
        failover_rule: None,
        rate_limit: Default::default(),
        sync_settings: Default::default(),
        extensions: Default::default(),
    }
}

/// True if the state can still be written for nodes that know version 5 only.
fn fits_version_5(state: &State) -> bool {
    State { cluster_version: 5, ..state.clone() }.to_snapshot().is_ok()
}

#[test]
fn a_snapshot_of_the_released_version_is_read_and_written_unchanged() {
    let bytes = golden(STATE_V5);
    let state = State::from_snapshot(5, &bytes).unwrap();
    let instances: Vec<_> = state.instances.keys().map(Name::as_str).collect();
    assert_eq!(instances, ["ht", "qd", "spare"]);
    let streams: Vec<_> = state.streams.values().map(|stream| (stream.spec.name.as_str(), stream.desired)).collect();
    let (running, paused) = (DesiredState::Running, DesiredState::Paused);
    assert_eq!(streams, [("dr.payments", running), ("orders", running), ("refunds", paused)]);
    let orders = state.partitions_of(StreamId(11)).map(|(id, partition)| {
        assert_eq!((partition.source(id), &partition.queue), (id.source.clone(), &SourceQueue::default()));
        partition.checkpoint.as_ref().unwrap().source_next
    });
    assert_eq!(orders.collect::<Vec<_>>(), [60, 60]);
    let team = &state.users[&name("team")];
    assert_eq!((team.spec.role, team.access_keys.len(), team.spec.topics.len()), (Role::Operator, 1, 0));
    assert_eq!(state.links[&name("dr")].homes.len(), 1);
    assert_eq!((state.stored_version(), state.to_snapshot().unwrap()), (5, bytes));
}

#[test]
fn commands_of_the_released_version_are_read_and_proposed_unchanged() {
    let mut subjects = Vec::new();
    for line in COMMANDS_V5.lines() {
        let bytes = golden(line);
        let envelope: Envelope = codec::decode(&bytes).unwrap();
        assert_eq!(codec::encode(&envelope).unwrap(), bytes);
        let Command::Audited { command, .. } = &envelope.command else { panic!("{envelope:?}") };
        let (subject, again) = match &**command {
            Command::PutInstance { spec, identity, expected } => {
                (spec.name(), Command::put_instance(spec.clone().into(), *identity, *expected))
            }
            Command::PutLink { spec, expected } => (spec.name(), Command::put_link(spec.clone().into(), *expected)),
            Command::PutUser { spec, expected } => (spec.name(), Command::put_user(spec.clone().into(), *expected)),
            other => panic!("{other:?}"),
        };
        assert_eq!(again, **command);
        subjects.push(subject.to_string());
    }
    assert_eq!(subjects, ["qd", "dr", "team"]);
}

#[test]
fn a_command_is_as_old_as_its_specification_allows() {
    let put = |spec| Command::put_instance(spec, InstanceIdentity(9), None).since();
    assert_eq!(put(instance()), 1);
    assert_eq!(put(InstanceSpec { protocol: Protocol::Grpc, ..instance() }), 5);
    assert_eq!(put(InstanceSpec { cluster: Some("DefaultCluster".to_owned()), ..instance() }), 6);
    let topics = vec![TopicPattern::new("qd/payments*").unwrap()];
    let users = [user(), UserSpec { topics, ..user() }].map(|spec| Command::put_user(spec, None).since());
    assert_eq!(users, [5, 6]);
    let dead_letters = Selection { include: vec![Pattern::everything()], exclude: Vec::new() };
    let links = [link(), LinkSpec { dead_letters, ..link() }].map(|spec| Command::put_link(spec, None).since());
    assert_eq!(links, [5, 6]);
    let objective = Objective { rpo_seconds: Some(30), rto_seconds: None };
    assert_eq!(Command::put_link(LinkSpec { objective, ..link() }, None).since(), 6);
    let (mut limited, mut synced) = (link(), link());
    limited.rate_limit.usual.messages_per_second = Some(5);
    synced.sync_settings = SettingsSync::Settings;
    assert_eq!([limited, synced].map(|spec| Command::put_link(spec, None).since()), [6, 6]);
}

#[test]
fn what_version_5_cannot_express_is_not_written_in_its_form() {
    let released = State::from_snapshot(5, &golden(STATE_V5)).unwrap();
    assert!(fits_version_5(&released));
    let everything = || vec![Pattern::everything()];
    let commands = [
        Command::put_instance(
            InstanceSpec { cluster: Some("DefaultCluster".to_owned()), ..instance() },
            InstanceIdentity(9),
            None,
        ),
        Command::put_user(UserSpec { topics: vec![TopicPattern::new("payments*").unwrap()], ..user() }, None),
        Command::put_link(
            LinkSpec { dead_letters: Selection { include: everything(), exclude: Vec::new() }, ..link() },
            None,
        ),
        Command::put_link(
            LinkSpec { objective: Objective { rpo_seconds: None, rto_seconds: Some(9) }, ..link() },
            None,
        ),
    ];
    for command in commands {
        let mut replica = Replica { state: released.clone(), index: 1_000 };
        assert_eq!(replica.apply(command), Outcome::Changed(1_001));
        assert!(!fits_version_5(&replica.state));
        let stored = replica.state.to_snapshot().unwrap();
        assert_eq!(State::from_snapshot(replica.state.stored_version(), &stored).unwrap(), replica.state);
    }
    let mut ended = released.clone();
    ended.partitions.values_mut().next().unwrap().queue.phase = QueuePhase::Closed;
    assert!(!fits_version_5(&ended));
    let mut known = released;
    let mark = StoreMark { topic: "orders".to_owned(), queue: 0, offset: 1, position: 2, stored_at: Timestamp(3) };
    let broker = KnownBroker { cluster: "c".to_owned(), marks: vec![mark] };
    known.instances.values_mut().next().unwrap().brokers.insert("broker-a".to_owned(), broker);
    assert!(!fits_version_5(&known));
}
