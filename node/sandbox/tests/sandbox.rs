//! The sandbox as a newcomer plays it: the test types each key that the next step names.

use std::io::{BufRead as _, BufReader, Write as _};
use std::process::{Command, Stdio};

#[test]
fn a_region_is_lost_and_returns_and_the_ledger_ends_whole() {
    // The duration only ends a run that is stuck.
    let mut sandbox = Command::new(env!("CARGO_BIN_EXE_causeway-sandbox"))
        .args(["--duration", "3m", "--rate", "100", "--queues", "4", "--json"])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("the sandbox starts");
    let mut keyboard = sandbox.stdin.take().expect("its input is piped");
    let (mut steps, mut keys, mut is_done) = (String::new(), Vec::new(), false);
    for line in BufReader::new(sandbox.stderr.take().expect("its steps are piped")).lines().map_while(Result::ok) {
        steps.push_str(&format!("{line}\n"));
        let Some((_, step)) = line.split_once("NEXT ") else { continue };
        match Vec::from_iter(step.split_whitespace()).as_slice() {
            ["Type", key, ..] => {
                writeln!(keyboard, "{key}").expect("the sandbox reads keys");
                keys.push((*key).to_owned());
            }
            ["Done:", ..] if !is_done => {
                is_done = true;
                let interrupt = Command::new("sh").args(["-c", &format!("kill -INT {}", sandbox.id())]).status();
                assert!(interrupt.expect("the shell starts").success());
            }
            _ => {}
        }
    }
    let output = sandbox.wait_with_output().expect("the sandbox ends");
    let printed = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success() && is_done, "{steps}\n{printed}");
    // A step is named again after a key that came too early.
    keys.dedup();
    assert_eq!(keys, ["l", "f", "r", "c"], "{steps}");

    let report: serde_json::Value = serde_json::from_str(&printed).unwrap_or_else(|error| panic!("{error}: {printed}"));
    let count = |name: &str| report[name].as_u64().unwrap_or_else(|| panic!("no {name} in {report}"));
    assert_eq!(report["ok"], true, "{report}");
    assert_eq!([count("verified"), count("consumed")], [count("sent"); 2], "{report}");
    assert_eq!([count("moves"), count("stranded"), count("missing"), count("skipped")], [1, 0, 0, 0], "{report}");
    assert!(count("most_stranded") > 0, "the failover left orders behind: {report}");
    assert!(count("resumed_after") > 0, "the group found synced offsets at the standby: {report}");
    assert!(count("webhook_events") > 0, "{report}");
}
