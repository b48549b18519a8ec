//! Old log entries have the effect that they had in release 0.3.0, so that replicas stay equal.
//!
//! `old_logs.bin` has random logs of versions 5 to 7, chosen so that each has an entry whose effect depends on a guard
//! of `compat/replay.rs`. In some, entries of version 7 follow the upgrade to 8. With each entry comes the start of the
//! SHA-256 of the state that the code of commit cadf072 had after it, in the live form.

#![allow(clippy::unwrap_used)] // A helper of a test fails the test.

use causeway_core::codec;
use causeway_core::command::Envelope;
use causeway_core::state::State;
use sha2::{Digest as _, Sha256};

/// Encoded entries, each with the hash of the state after it.
type Log = Vec<(Vec<u8>, [u8; 4])>;

#[test]
fn each_old_entry_leads_to_the_state_of_the_previous_release() {
    let logs: Vec<Log> = codec::decode(include_bytes!("../src/testdata/old_logs.bin")).unwrap();
    assert!(logs.len() > 10);
    for (number, log) in logs.into_iter().enumerate() {
        let mut state = State::default();
        for (index, (entry, hash)) in (1..).zip(log) {
            let envelope: Envelope = codec::decode(&entry).unwrap();
            state.replay(index, &envelope).unwrap();
            let found = Sha256::digest(codec::encode(&state).unwrap());
            assert!(found.starts_with(&hash), "log {number}, entry {index}: {envelope:?}");
        }
    }
}
