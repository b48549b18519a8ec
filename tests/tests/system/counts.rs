//! The counts that need Valgrind: instructions of a simulated node, as the test profile builds it.

use std::process::Command;

#[test]
fn instructions_stay_near_their_recorded_counts() {
    let program = causeway_tests::product::profile_folder().join("causeway-life");
    assert!(program.is_file(), "`tests/run system` builds {}", program.display());
    let output = Command::new(program).args(["count", "instructions"]).output().unwrap();
    let printed = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert!(output.status.success(), "{printed}");
    println!("{printed}");
}
