//! Counts the instructions of the copy loop with Valgrind, so that it does not grow slower unnoticed.
//!
//! The count is that of the test build, and includes the queues in memory. It does not depend on the machine's load.

use std::process::Command;

use bytes::Bytes;
use causeway_replication::memory::{Message, message};
use causeway_replication::scene::Scene;

/// Instructions per message. Raise this only on purpose, and say in the commit what they pay for. Lower it when the
/// test asks for that.
const BOUND: u64 = 53_700;

const MESSAGES: u64 = 10_000;

/// Is set in the process that Valgrind runs.
const COUNTED: &str = "CAUSEWAY_COUNTED";

#[inline(never)]
fn counted_copy(scene: &Scene) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
    runtime.block_on(scene.play_for(10));
}

#[test]
fn the_copy_loop_stays_within_its_instructions_per_message() {
    if std::env::var_os(COUNTED).is_some() {
        let scene = Scene::new(0);
        let usual = |number| Message {
            body: Bytes::from(vec![b'x'; 1024]),
            properties: format!("KEYS\x01{number}\x02UNIQ_KEY\x01{number:032X}\x02WAIT\x01true\x02TAGS\x01paid\x02")
                .into(),
            ..message(number)
        };
        scene.source.append_all((0..MESSAGES).map(usual));
        counted_copy(&scene);
        return assert_eq!(scene.run.gauge.figures().written_messages, MESSAGES);
    }
    let output = Command::new("valgrind")
        .args(["--tool=callgrind", "--callgrind-out-file=/dev/null", "--toggle-collect=*::counted_copy"])
        .arg(std::env::current_exe().unwrap())
        .args(["--exact", "instructions::the_copy_loop_stays_within_its_instructions_per_message"])
        .env(COUNTED, "1")
        .output()
        .expect("this test needs valgrind");
    let printed = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{printed}\n{}", String::from_utf8_lossy(&output.stdout));
    let collected = printed.lines().find_map(|line| line.split_once("Collected :")?.1.trim().parse::<u64>().ok());
    let count = collected.expect("Valgrind prints its count") / MESSAGES;
    assert!(count <= BOUND, "a message takes {count} instructions, more than the bound of {BOUND}");
    assert!(count >= BOUND / 10 * 9, "a message takes only {count} instructions: lower the bound to 4 % above that");
}
