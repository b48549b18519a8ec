//! Counts the instructions of a program with Valgrind, which shows it the same processor on every machine with AVX2.

use std::collections::BTreeMap;
use std::fs;
use std::process::Command;

use super::Tally;

/// Name of the part after the program's last dump.
pub const REST: &str = "Program termination";

/// Runs a program, and returns the instructions of each part that it has dumped, by the part's name.
pub fn run(options: &[&str], program: &Command) -> BTreeMap<String, Tally> {
    let folder = tempfile::tempdir().unwrap();
    let output = Command::new("valgrind")
        .args(["--tool=callgrind", "--quiet", "--compress-strings=no"])
        .arg(format!("--callgrind-out-file={}/part", folder.path().display()))
        .args(options)
        .arg(program.get_program())
        .args(program.get_args())
        .envs(program.get_envs().filter_map(|(name, value)| Some((name, value?))))
        .output()
        .expect("counting instructions needs valgrind");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&[output.stderr, output.stdout].concat()));
    let files = fs::read_dir(folder.path()).unwrap();
    files.map(|file| parse(&fs::read_to_string(file.unwrap().path()).unwrap())).collect()
}

/// The name of a dump, and the instructions of each function without those that it calls.
fn parse(dump: &str) -> (String, Tally) {
    let (mut name, mut function, mut tally, mut lines) = ("", "", Tally::new(), dump.lines());
    while let Some(line) = lines.next() {
        if let Some(trigger) = line.strip_prefix("desc: Trigger: ") {
            name = trigger.trim_start_matches("Client Request: ");
        } else if let Some(next) = line.strip_prefix("fn=") {
            function = next;
        } else if line.starts_with("calls=") {
            let _cost_of_the_callee = lines.next();
        } else if line.starts_with(|first: char| first.is_ascii_digit() || "+-*".contains(first)) {
            let cost = line.split_whitespace().nth(1).map_or(0, |cost| cost.parse::<i64>().unwrap());
            *tally.entry(function.to_owned()).or_default() += cost;
        }
    }
    let total = dump.lines().find_map(|line| line.strip_prefix("totals:")?.trim().parse().ok());
    assert_eq!(Some(tally.values().sum::<i64>()), total, "the functions of {name} add up to its total");
    (name.to_owned(), tally)
}
