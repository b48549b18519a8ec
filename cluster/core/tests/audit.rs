//! Tests that changes by users leave an audit record, whether they succeed or not.

#![allow(clippy::unwrap_used)] // A helper of a test fails the test.

use causeway_core::audit::Request;
use causeway_core::command::{CURRENT_VERSION, Command, Envelope};
use causeway_core::ids::Timestamp;
use causeway_core::name::Name;
use causeway_core::outcome::Outcome;
use causeway_core::state::State;
use causeway_core::user::{Role, UserSpec};

fn name(text: &str) -> Name {
    Name::new(text).unwrap()
}

fn audited(state: &mut State, index: u64, command: Command) -> Outcome {
    let request = Request {
        user: name("ann"),
        address: "10.0.0.8".to_owned(),
        action: "user.create".to_owned(),
        subject: "bob".to_owned(),
        changes: Vec::new(),
    };
    let command = Command::Audited { request, command: Box::new(command) };
    state.apply(index, &Envelope { version: CURRENT_VERSION, request: 0, at: Timestamp(7), command })
}

#[test]
fn audited_commands_have_the_same_effect_and_leave_a_record() {
    let mut state = State::default();
    let spec = UserSpec {
        name: name("bob"),
        role: Role::Viewer,
        streams: Vec::new(),
        topics: Vec::new(),
        extensions: Default::default(),
    };
    let make = || Command::put_user(spec.clone(), None);
    assert_eq!(audited(&mut state, 4, make()), Outcome::Changed(4));
    assert!(matches!(audited(&mut state, 5, make()), Outcome::Refused(_)));
    assert_eq!(state.users.len(), 1);
    let results: Vec<_> = state.audit.records().map(|record| (record.number, record.result.as_str())).collect();
    assert_eq!(results, [(1, "done"), (2, "CWY-0103")]);

    let stored = state.to_snapshot().unwrap();
    let read = State::from_snapshot(state.stored_version(), &stored).unwrap();
    assert_eq!(read, state);
}
