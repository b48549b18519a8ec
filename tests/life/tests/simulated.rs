//! Histories in the simulated world.

use std::fs;
use std::path::Path;
use std::process::Command;

/// Returns the output, as an error if a checker has failed.
fn life<'a>(arguments: impl IntoIterator<Item = &'a str>) -> Result<String, String> {
    let output = Command::new(env!("CARGO_BIN_EXE_causeway-life")).args(arguments).output().unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    if output.status.success() { Ok(text) } else { Err(text) }
}

fn with_history(history: &str, command: &str) -> Result<String, String> {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, history).unwrap();
    life(command.split(' ').chain(file.path().to_str()))
}

fn with_files(command: &str, folder: &str, step: usize) -> Result<String, String> {
    let folder = fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join(folder)).unwrap();
    let mut files = Vec::from_iter(folder.map(|file| file.unwrap().path().display().to_string()));
    assert!(!files.is_empty());
    files.sort();
    life(command.split(' ').chain(files.iter().step_by(step).map(String::as_str)))
}

#[track_caller]
fn passed(result: Result<String, String>) -> String {
    result.unwrap_or_else(|output| panic!("{output}"))
}

#[test]
fn random_histories_pass() {
    println!("{}", passed(life("search --seeds 6 --seconds 60".split(' '))));
}

/// Without optimisation, all of them take 25 minutes. So this checks every ninth, and in CI's build every third.
#[test]
fn histories_of_mended_faults_pass() {
    let step = std::env::var("CAUSEWAY_HISTORY_STEP").map_or(9, |step| step.parse().unwrap());
    passed(with_files("check", "histories", step));
}

#[test]
fn histories_of_the_scenarios_pass() {
    passed(with_files("search --seeds 2 --scenarios", "scenarios", 1));
}

/// Passes only if every step takes place. Returns the log.
#[track_caller]
fn lived(history: &str) -> String {
    let log = passed(with_history(history, "replay --log=causeway_life=info,causeway_dr::moves=debug"));
    assert!(!log.contains("did not take place"), "{log}");
    log
}

#[test]
fn a_switchover_repairs_stale_routes_after_the_standby_returned_from_a_backup() {
    let log = lived(
        "seed 1 two-name-servers
         back-up standby +0
         send orders 12 +2
         restore-backup standby +0
         stale-name-server primary first +0
         stale-name-server standby second +0",
    );
    assert!(log.contains("a name server has a stale route"), "{log}");
}

#[test]
fn a_switchover_to_a_full_broker_turns_back_at_its_deadline() {
    let log = lived(
        "seed 1 two-name-servers
         switchover-until draining +0
         fill-disk standby broker-a +12
         cut-broker primary broker-b +0
         await-end +0
         repair +0
         await-end +0",
    );
    assert!(log.contains("broker-a stores no message") && log.contains("ends at qingdao"), "{log}");
}

#[test]
fn a_failover_ends_while_name_servers_fail() {
    let log = lived(
        "seed 1 two-name-servers
         cut-name-server primary first +0
         empty-name-server primary second +0
         kill-name-server standby first +0
         failover first +0
         await-end +0",
    );
    assert!(log.contains("ends at hohhot"), "{log}");
}

#[test]
fn a_failover_ends_only_when_a_silent_name_server_has_shown_the_old_primary_closed() {
    let log = lived(
        "seed 308 two-name-servers
         cut-name-server primary second +0
         failover first +40
         repair +0
         await-end +1",
    );
    let (before, after) = log.split_once("STEP repair").unwrap();
    assert!(before.contains("the routes cannot be read back") && after.contains("ends at hohhot"), "{log}");
}

#[test]
fn a_scenario_keeps_the_order_of_its_paragraphs_and_the_arguments_that_it_gives() {
    let scenario = "rule\n\nsend 40, traffic | send 40, traffic\n-\n\nquiet";
    let found = with_history(scenario, "search --seeds 1 --defect=copy-twice --scenarios").unwrap_err();
    let history = Vec::from_iter(found.lines().skip(1).take_while(|line| !line.is_empty()));
    let [setup, send, traffic, quiet] = history[..] else { panic!("{found}") };
    assert!(setup.ends_with(" rule") && send.starts_with("send ") && send.contains(" 40 +"), "{found}");
    assert!(traffic.starts_with("traffic +") && quiet.starts_with("quiet +"), "{found}");
}

#[test]
fn a_bad_scenario_gets_all_its_faults() {
    let found = with_history("moon\n\nsend 4 orders\nquiet | nap\nquiet", "search --scenarios").unwrap_err();
    assert!(["line 1: ", "line 3: ", "line 4: "].iter().all(|line| found.contains(line)), "{found}");
    assert!(!found.contains("line 5"), "{found}");
}

#[test]
fn each_checker_finds_its_defect() {
    for (defect, checker) in [
        ("offset-one-ahead", "skipped"),
        ("copy-without-body", "missing"),
        ("copy-twice", "twice"),
        ("batch-reversed", "order"),
        ("open-never", "pause"),
        ("standby-created-open", "primary"),
        ("close-never", "ready"),
        ("copy-never", "advice"),
    ] {
        let found = with_history("seed 1", &format!("replay --log=off --defect={defect}")).unwrap_err();
        assert!(found.starts_with(checker), "{defect}: {found}");
    }
}

#[test]
fn a_history_repeats_every_request() {
    let replay = || passed(with_history("seed 2\ntraffic +1\nkill-node node-1 +5", "replay --log=broker=trace"));
    let first = replay();
    assert!(first.lines().count() > 1_000 && first == replay());
}

#[test]
fn a_failing_history_loses_what_it_does_not_need() {
    let found = with_history("seed 1 rule\nsend stock 4 +0\nquiet +0", "check --shrink --defect=copy-without-body");
    assert!(found.as_ref().unwrap_err().contains("\nseed 1\n\n"), "{found:?}");
}

#[test]
fn nodes_forget_deleted_topics_and_groups() {
    passed(life("churn --rounds 2 --topics 5".split(' ')));
}

#[test]
fn a_bad_history_gets_all_its_faults() {
    let found = with_history("\u{feff}seed 1\r\nsend milk 4 +0\n\nquiet", "replay").unwrap_err();
    assert!(found.contains("line 2: ") && found.contains("line 4: ") && !found.contains("line 1"), "{found}");
}
