//! The counts that need no Valgrind. The system tier has the others.

use std::process::Command;

#[test]
fn requests_stay_near_their_recorded_counts() {
    let output = Command::new(env!("CARGO_BIN_EXE_causeway-life")).args(["count", "requests"]).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&[output.stdout, output.stderr].concat()));
}
