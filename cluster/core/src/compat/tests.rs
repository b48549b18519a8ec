//! Golden bytes. The files `every_*_v5.txt` and `every_*_v6.txt` were written by the code of commit 1be1329, from the
//! [`samples`] of its own types.

mod live;
mod samples;

use std::collections::BTreeSet;
use std::fmt::Debug;

use serde::Serialize;
use serde::de::DeserializeOwned;

use self::samples::samples;
use super::command::Command as CommandV6;
use super::state::{StateV5, StateV6};
use crate::bus::Object;
use crate::codec;
use crate::command::{CURRENT_VERSION, Command, Envelope, OLDEST_VERSION};
use crate::frozen::identifiers::*;
use crate::frozen::{Frozen, v6};
use crate::outcome::Outcome;
use crate::queue_part::QueuePart;
use crate::state::State;

const COMMANDS_V6: &str = include_str!("../testdata/every_command_v6.txt");
const STATES_V6: &str = include_str!("../testdata/every_state_v6.txt");

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Checks that each value is read from its line.
fn check<T: PartialEq + Debug>(golden: &str, values: &[T], read: impl Fn(&[u8]) -> T) {
    assert_eq!(values.len(), golden.lines().count());
    for (value, line) in values.iter().zip(golden.lines()) {
        let byte = |pair: &[u8]| u8::from_str_radix(std::str::from_utf8(pair).unwrap(), 16).unwrap();
        assert_eq!(read(&Vec::from_iter(line.as_bytes().chunks(2).map(byte))), *value);
    }
}

fn commands() -> Vec<Command> {
    samples::<CommandV6>().0.into_iter().map(CommandV6::thaw).collect()
}

/// The live type puts the keys of its maps in order.
fn in_order(command: Command) -> Command {
    match command {
        Command::PutLink { spec, expected } => Command::put_link(spec.into(), expected),
        other => other,
    }
}

fn states<F: Frozen<State> + DeserializeOwned>(cluster_version: u16) -> Vec<State> {
    samples::<F>().0.into_iter().map(|frozen| State { cluster_version, ..frozen.thaw() }).collect()
}

fn check_commands(golden: &str, version: u16) {
    check(golden, &Vec::from_iter(commands().into_iter().map(in_order)), |bytes| {
        let envelope: Envelope = codec::decode(bytes).unwrap();
        assert_eq!((envelope.version, envelope.request, envelope.at), (version, 1, Timestamp(2)));
        in_order(envelope.command)
    });
}

fn check_states<F: Frozen<State> + DeserializeOwned>(golden: &str, version: u16) {
    check(golden, &states::<F>(version), |bytes| State::from_snapshot(version, bytes).unwrap());
}

#[test]
fn every_command_of_version_6_has_the_released_bytes() {
    check_commands(COMMANDS_V6, 6);
    let commands = commands();
    let variants = |prefix: &str| {
        let texts = commands.iter().map(|command| format!("{command:?}"));
        let names = texts.filter_map(|text| Some(text.strip_prefix(prefix)?.split([' ', '(']).next()?.to_owned()));
        names.collect::<BTreeSet<_>>().len()
    };
    assert_eq!([variants(""), variants("Bus("), variants("Site(")], [64, 8, 7]);
    assert!(commands.iter().all(|command| command.since() == OLDEST_VERSION));
}

#[test]
fn states_with_everything_have_the_released_bytes() {
    check_states::<StateV6>(STATES_V6, 6);
    check_states::<StateV5>(include_str!("../testdata/every_state_v5.txt"), 5);
}

/// Fails for a field that was added outside of the extensions, and for a variant that was not added last.
#[test]
fn the_form_of_version_7_grows_only_by_extensions() {
    check_commands(include_str!("../testdata/every_command_v7.txt"), 7);
    check_states::<StateV6>(include_str!("../testdata/every_state_v7.txt"), 7);
}

#[test]
fn the_conversion_changes_the_form_and_keeps_the_state() {
    for mut state in states::<StateV6>(6) {
        // Their operations would advance.
        state.sites.clear();
        let expected = State { cluster_version: OLDEST_VERSION, ..state.clone() };
        let conversion = Envelope { version: OLDEST_VERSION, request: 0, at: Timestamp(0), command: Command::Note };
        assert_eq!(state.replay(1, &conversion).unwrap(), Outcome::Done);
        assert_eq!(State::from_snapshot(OLDEST_VERSION, &state.to_snapshot().unwrap()).unwrap(), expected);
    }
}

/// The size is part of the state and decides refusals, so all releases must agree on it.
#[test]
fn objects_of_buses_keep_the_size_that_version_6_counts() {
    for frozen in samples::<v6::Object>().0 {
        let size = codec::encode(&frozen).unwrap().len();
        let mut object: Object = frozen.thaw();
        assert_eq!(object.size(), size, "{object:?}");
        if let Object::Rule(rule) = &mut object {
            std::sync::Arc::make_mut(rule).targets[0].extensions.keyed_by_source = true;
            assert_eq!(object.size(), codec::encode(&object).unwrap().len());
        }
    }
}

#[test]
fn frozen_forms_share_only_identifiers_whose_bytes_are_pinned() {
    fn pinned<T: Serialize + DeserializeOwned>(bytes: &[u8]) -> &'static str {
        assert_eq!(codec::encode(&codec::decode::<T>(bytes).unwrap()).unwrap(), bytes);
        std::any::type_name::<T>()
    }
    let (small, large) = ([252, 1, 2, 3, 4], [253, 1, 2, 3, 4, 5, 6, 7, 8]);
    let shared = BTreeSet::from([
        pinned::<Generation>(&small),
        pinned::<Incarnation>(&small),
        pinned::<RuleVersion>(&small),
        pinned::<ClusterId>(&large),
        pinned::<Epoch>(&large),
        pinned::<InstanceIdentity>(&large),
        pinned::<LinkId>(&large),
        pinned::<NodeId>(&large),
        pinned::<SealingKeyId>(&large),
        pinned::<StreamId>(&large),
        pinned::<Timestamp>(&large),
        pinned::<ProcessId>(&[254; 17]),
        pinned::<Name>(b"\x07a.B_c-1"),
        pinned::<NamePattern>(b"\x04a.b*"),
        pinned::<Pattern>(b"\x06%DLQ%*"),
        pinned::<TopicPattern>(b"\x05qd/a*"),
        pinned::<TimeOfDay>(b"\x0523:59"),
        pinned::<UtcOffset>(b"\x06-03:30"),
    ]);
    let forms = [samples::<CommandV6>().1, samples::<StateV6>().1, samples::<StateV5>().1];
    let paths = forms.iter().flatten().flat_map(|name| name.split(['<', '>', '(', ')', ',', ' ']));
    let is_frozen = |path: &str| path.contains("::compat::") || path.contains("::frozen::");
    let live = paths.filter(|path| path.starts_with("causeway_core::") && !is_frozen(path));
    assert_eq!(live.collect::<BTreeSet<_>>(), shared);
}

#[test]
fn a_lane_has_the_released_bytes() {
    let lane = QueuePart { broker: "b".to_owned(), queue: 3, lane: 12 };
    let frozen: v6::QueuePart = codec::decode(b"\x04b\x0012\x03").unwrap();
    assert_eq!(codec::encode(&lane).unwrap(), b"\x04b\x0012\x03");
    assert_eq!(frozen.thaw(), lane);
}
