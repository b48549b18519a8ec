//! Repeatedly kills a proposing process with SIGKILL. All acknowledged proposals must survive, in order.
//!
//! The program starts itself as the child process: with arguments, it sends proposals from four concurrent callers to
//! the given directory, and prints each acknowledged one. It has its own `main`, because a test harness cannot be
//! started in this way.

#![allow(clippy::unwrap_used, clippy::indexing_slicing)]

use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Command as Process, ExitCode, Stdio};
use std::time::Duration;

use causeway_cluster::{Handle, Settings, start};
use causeway_core::command::Command;
use causeway_core::ids::{InstanceIdentity, NodeId, StreamId};
use causeway_core::instance::InstanceSpec;
use causeway_core::name::Name;
use causeway_core::outcome::{Outcome, Refusal};
use causeway_core::rules::Rules;
use causeway_core::state::State;
use causeway_core::stream::StreamSpec;
use causeway_core::topic::{Endpoint, StartPosition};

const ROUNDS: u64 = 20;
const CALLERS: usize = 4;

#[tokio::main(flavor = "current_thread")]
async fn main() -> ExitCode {
    match std::env::args().skip(1).collect::<Vec<_>>().as_slice() {
        [mode, directory] if mode == "propose" => propose_until_killed(Path::new(directory)).await,
        _ => kill_again_and_again().await,
    }
    ExitCode::SUCCESS
}

async fn open(directory: &Path) -> Handle {
    let settings = Settings { snapshot_every_entries: 40, ..Settings::new(directory, NodeId(1)) };
    start(settings).await.unwrap()
}

fn name(text: &str) -> Name {
    Name::new(text).unwrap()
}

fn stream(caller: usize, number: u64) -> Name {
    name(&format!("caller-{caller}-{number}"))
}

/// Number of a caller's streams. They must be consecutive, and created in order.
fn count(state: &State, caller: usize) -> u64 {
    let mut last = StreamId(0);
    let mut number = 0;
    while let Some(found) = state.streams.get(&stream(caller, number + 1)) {
        assert!(found.id > last, "caller {caller}: {} out of order", number + 1);
        last = found.id;
        number += 1;
    }
    number
}

async fn propose_until_killed(directory: &Path) {
    let handle = open(directory).await;
    for (identity, text) in [(1, "one"), (2, "two")] {
        let spec = InstanceSpec::new(name(text), name("region"), vec!["127.0.0.1:9876".to_owned()]);
        let put = Command::put_instance(spec, InstanceIdentity(identity), None);
        let outcome = handle.propose(put).await.unwrap();
        assert!(matches!(outcome, Outcome::Changed(_) | Outcome::Refused(Refusal::InstanceExists(_))), "{outcome:?}");
    }
    let mut callers = tokio::task::JoinSet::new();
    for caller in 0..CALLERS {
        callers.spawn(propose_in_order(handle.clone(), caller));
    }
    callers.join_all().await;
}

async fn propose_in_order(handle: Handle, caller: usize) {
    let mut number = count(&handle.view(), caller);
    loop {
        number += 1;
        let topic = stream(caller, number).to_string();
        let end = |instance: &str| Endpoint { instance: name(instance), topic: topic.clone() };
        let spec = StreamSpec {
            rules: Rules::of_tags(&"*".repeat(usize::try_from(number * 997 % 9000).unwrap())).into(),
            ..StreamSpec::new(stream(caller, number), end("one"), end("two"), StartPosition::Earliest)
        };
        let outcome = handle.propose(Command::create_stream(spec)).await.unwrap();
        assert!(matches!(outcome, Outcome::StreamCreated(_)), "{outcome:?}");
        println!("{caller} {number}");
    }
}

fn note(line: &str, acknowledged: &mut [u64; CALLERS]) -> Option<()> {
    let (caller, number) = line.split_once(' ')?;
    acknowledged[caller.parse::<usize>().ok()?] = number.parse().ok()?;
    Some(())
}

async fn kill_again_and_again() {
    let directory = tempfile::tempdir().unwrap();
    let mut acknowledged = [0; CALLERS];
    for round in 0..ROUNDS {
        let mut child = Process::new(std::env::current_exe().unwrap())
            .arg("propose")
            .arg(directory.path())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let mut lines = BufReader::new(child.stdout.take().unwrap()).lines();
        for _ in 0..=round * 13 % 90 {
            note(&lines.next().unwrap().unwrap(), &mut acknowledged).unwrap();
        }
        // A turn takes a few milliseconds. The varying delay spreads the kills over all of its steps.
        std::thread::sleep(Duration::from_micros(round * 311 % 4100));
        child.kill().unwrap();
        child.wait().unwrap();
        // Includes the output before the process died.
        for line in lines.map_while(Result::ok) {
            let _ = note(&line, &mut acknowledged);
        }
        let handle = open(directory.path()).await;
        let state = handle.view();
        for (caller, acknowledged) in acknowledged.iter_mut().enumerate() {
            let found = count(&state, caller);
            // Each caller has one proposal in flight, which may have been applied without an acknowledgement.
            assert!(
                (*acknowledged..=*acknowledged + 1).contains(&found),
                "round {round}, caller {caller}: {acknowledged} acknowledged, {found} found"
            );
            // The caller continues from here, and the next kill may come before its first acknowledgement.
            *acknowledged = found;
        }
        handle.stop().await.unwrap();
    }
    println!("{ROUNDS} kills, {} proposals, none lost", acknowledged.iter().sum::<u64>());
}
