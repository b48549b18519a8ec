//! Runs many histories, each in a process of its own, and shrinks those that fail.

use std::io::Write as _;
use std::process::{Command, Stdio};
use std::sync::Mutex;

use crate::Where;
use crate::act::{Act, name_of};
use crate::history::History;
use crate::outcome::{Checker, Outcome, Violation};

/// Seconds after which a history counts as hanging.
const TIMEOUT: &str = "3600";

/// Ends an endless simulation sooner. It counts processor time, because other programs can hold a search up.
const PROCESSOR_LIMIT: [&str; 2] = ["prlimit", "--cpu=300"];

pub(crate) fn attempt(history: &History, place: Where) -> Outcome {
    let mut command = Command::new("timeout");
    command.arg(TIMEOUT).args(PROCESSOR_LIMIT.iter().filter(|_| !place.real));
    // Not by its path, which a build can replace meanwhile.
    command.arg(format!("/proc/{}/exe", std::process::id()));
    command.args(["replay", "/dev/stdin", "--json", "--log=off"]).args(place.real.then_some("--real"));
    command.args(place.defect.map(|defect| format!("--defect={}", name_of(&defect))));
    let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    child.stdin.take().unwrap().write_all(history.to_string().as_bytes()).unwrap();
    let output = child.wait_with_output().unwrap();
    let errors = String::from_utf8_lossy(&output.stderr);
    // A node survives the panic of most of its tasks.
    let panic = errors.find("panicked at").map(|at| Vec::from_iter(errors[at..].lines().take(2)).join(" "));
    serde_json::from_slice(&output.stdout).ok().filter(|_| panic.is_none()).unwrap_or_else(|| Outcome {
        marks: history.steps.iter().map(|step| step.act).enumerate().collect(),
        violation: Some(Violation { checker: Checker::Crash, detail: panic.unwrap_or(output.status.to_string()) }),
    })
}

/// Works on all items with so many threads.
pub(crate) fn in_parallel<T>(items: impl Iterator<Item = T> + Send, jobs: usize, work: impl Fn(T) + Sync) {
    let items = Mutex::new(items);
    std::thread::scope(|scope| {
        for _ in 0..jobs {
            scope.spawn(|| std::iter::from_fn(|| items.lock().unwrap().next()).for_each(&work));
        }
    });
}

/// Removes features and steps for as long as the same checker fails.
pub(crate) fn shrink(
    mut history: History,
    marks: &[(usize, Act)],
    mut violation: Violation,
    place: Where,
) -> (History, Violation) {
    let mut keep = |history: &mut History, change: &dyn Fn(&mut History)| {
        let mut smaller = history.clone();
        change(&mut smaller);
        let found = (smaller != *history).then(|| attempt(&smaller, place).violation).flatten();
        if let Some(found) = found.filter(|found| found.checker == violation.checker) {
            (*history, violation) = (smaller, found);
        }
    };
    keep(&mut history, &|all| all.steps = marks.iter().map(|(index, _)| all.steps[*index].clone()).collect());
    keep(&mut history, &|smaller| smaller.setup.features.clear());
    for length in [3, 1] {
        for start in (0..history.steps.len()).step_by(length).rev() {
            keep(&mut history, &|smaller| drop(smaller.steps.drain(start..smaller.steps.len().min(start + length))));
        }
    }
    for feature in history.setup.features.clone() {
        keep(&mut history, &|smaller| _ = smaller.setup.features.remove(&feature));
    }
    (history, violation)
}
