//! The pool of JVMs: a program gets nothing of the one before it, and a JVM that failed is not used again.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use causeway_tests::jvm::Program;
use causeway_tests::jvm::pool::Lease;
use causeway_tests::members::succeeded;

const TIMEOUT: Duration = Duration::from_secs(60);

/// Fails without an argument.
const ECHO: &str = r#"
public class Echo {
    public static void main(String[] args) {
        System.out.println(args[0] + " " + System.getProperty("user"));
        Runtime.getRuntime().addShutdownHook(new Thread(() -> System.out.println("stopped")));
    }
}"#;

fn entries(folder: PathBuf) -> impl Iterator<Item = PathBuf> {
    fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path())
}

/// Ends a program, and waits until its JVM is idle.
fn give_back(pool: &Path, lease: Lease) {
    drop(lease);
    let began = Instant::now();
    while !entries(pool.join("jvms")).flat_map(entries).any(|jvm| jvm.join("idle").exists()) {
        assert!(began.elapsed() < TIMEOUT, "the JVM does not return to the pool");
        std::thread::sleep(Duration::from_millis(20));
    }
}

#[test]
fn a_jvm_runs_one_program_after_another_until_one_fails() {
    let folder = tempfile::tempdir().unwrap();
    let pool = folder.path();
    fs::write(pool.join("Echo.java"), ECHO).unwrap();
    succeeded(&Command::new("javac").arg(pool.join("Echo.java")).output().unwrap());
    let run = |output: &str, argument: Option<&str>, property: Option<&str>| {
        let program = Program {
            class_path: pool.display().to_string(),
            main_class: "Echo".to_owned(),
            properties: property.into_iter().map(str::to_owned).collect(),
            arguments: argument.into_iter().map(str::to_owned).collect(),
            ..Program::default()
        };
        let mut lease = Lease::start(pool, &program, Path::new("/dev/null"), &pool.join(output));
        assert_eq!(lease.has_returned(TIMEOUT), argument.is_some(), "{output}");
        lease
    };
    let printed = |output| fs::read_to_string(pool.join(output)).unwrap();

    let first = run("first", Some("青岛"), Some("-Duser=ann"));
    let (id, beside) = (first.id(), run("beside", Some("two"), None));
    assert_ne!(beside.id(), id, "a JVM has one program at a time");
    give_back(pool, first);
    let next = run("next", Some("three"), None);
    assert_eq!(next.id(), id);
    give_back(pool, next);
    assert_eq!([printed("first"), printed("next")], ["青岛 ann\nstopped\n", "three null\nstopped\n"]);

    let failed = run("failed", None, None);
    assert!(printed("failed").contains("ArrayIndexOutOfBoundsException"), "{}", printed("failed"));
    failed.wait_ended(TIMEOUT);

    assert!(!beside.has_ended());
    fs::remove_dir_all(pool.join("jvms")).unwrap();
    beside.wait_ended(TIMEOUT);
}
