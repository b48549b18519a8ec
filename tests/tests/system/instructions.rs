//! Counts the instructions of the copy loop with Valgrind, so that it does not grow slower unnoticed.
//!
//! The count is that of optimised code, and includes the queues in memory. It does not depend on the machine's load.

use std::process::Command;

use causeway_tests::counts::callgrind;

/// Instructions per message. Raise this only on purpose, and say in the commit what they pay for. Lower it when the
/// test asks for that.
const BOUND: u64 = 6_750;

const MESSAGES: u64 = 10_000;

#[test]
fn the_copy_loop_stays_within_its_instructions_per_message() {
    let program = causeway_tests::product::profile_folder().with_file_name("counted/examples/copy_loop");
    assert!(program.is_file(), "`tests/run system -- --profile soak` builds {}", program.display());
    let parts = callgrind::run(&["--toggle-collect=*::counted_copy"], Command::new(program).arg(MESSAGES.to_string()));
    let count = parts[callgrind::REST].values().sum::<i64>().unsigned_abs() / MESSAGES;
    assert!(count <= BOUND, "a message takes {count} instructions, more than the bound of {BOUND}");
    assert!(count >= BOUND / 10 * 9, "a message takes only {count} instructions: lower the bound to 4 % above that");
}
