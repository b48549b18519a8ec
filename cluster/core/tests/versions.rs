//! What the release of commit edc43e9 wrote is read.

#![allow(clippy::unwrap_used, clippy::panic)] // A helper of a test fails the test.

use causeway_core::codec;
use causeway_core::command::{Command, Envelope};
use causeway_core::ids::StreamId;
use causeway_core::instance::InstanceSpec;
use causeway_core::link::LinkSpec;
use causeway_core::name::Name;
use causeway_core::source_queue::SourceQueue;
use causeway_core::state::State;
use causeway_core::stream::DesiredState;
use causeway_core::user::{Role, UserSpec};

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

#[test]
fn a_snapshot_of_the_released_version_is_read() {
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
    assert!(state.needs_conversion());
}

#[test]
fn commands_of_the_released_version_are_read() {
    let subject = |line| {
        let envelope: Envelope = codec::decode(&golden(line)).unwrap();
        let Command::Audited { command, .. } = envelope.command else { panic!("{envelope:?}") };
        match *command {
            Command::PutInstance { spec, .. } => InstanceSpec::from(spec).name,
            Command::PutLink { spec, .. } => LinkSpec::from(spec).name,
            Command::PutUser { spec, .. } => UserSpec::from(spec).name,
            other => panic!("{other:?}"),
        }
    };
    assert_eq!(Vec::from_iter(COMMANDS_V5.lines().map(subject)), ["qd", "dr", "team"].map(name));
}

#[test]
fn of_the_formats_before_the_first_release_only_the_empty_state_is_read() {
    assert_eq!(State::from_snapshot(3, &[0; 9]).unwrap(), State::default());
    assert!(matches!(State::from_snapshot(4, &golden(STATE_V5)), Err(codec::Error::Unreleased(4))));
}
