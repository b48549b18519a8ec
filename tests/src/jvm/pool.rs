//! Warm JVMs that the tests of one run share.
//!
//! A new JVM spends several times as long on loading and compiling a broker or client as on a test's requests. A pooled
//! one runs `tests/java/Resident.java`, which calls one `main` method after another. It has one program at a time, so
//! signals hit that program alone, and each server has a new store and new ports.
//!
//! The pool is a folder. Each JVM has a folder below `jvms` with its `pid`, its `socket`, and a file `idle` while it is
//! free. A test takes the JVM by removing that file.

use std::fs::{self, File};
use std::io::{BufRead, BufReader, Write};
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::thread::{panicking, sleep};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};

use super::Program;
use crate::checker::hex_digest;
use crate::java::compiled;
use crate::process::{is_paused, is_running, tail};

pub(crate) const RESIDENT: (&str, &str) = ("Resident.java", include_str!("../../java/Resident.java"));

const START_TIMEOUT: Duration = Duration::from_secs(120);

/// The pool that `tests/run` has made. Soaks and benchmarks have none, nor has a [`Host`](crate::host::Host).
pub(crate) fn of_this_run() -> Option<PathBuf> {
    let folder = std::env::var_os("CAUSEWAY_JVM_POOL").filter(|folder| !folder.is_empty())?;
    let network = |task: &str| fs::read_link(format!("/proc/{task}/ns/net")).unwrap();
    (network("thread-self") == network("self")).then(|| folder.into())
}

/// A program in a JVM of the pool. Dropping it makes the JVM stop the program, which takes a broker some seconds, and
/// return to the pool. The JVM of a failed test or a paused program is killed.
#[derive(Debug)]
pub struct Lease {
    id: u32,
    connection: BufReader<UnixStream>,
}

impl Lease {
    /// Starts a program in an idle JVM that has the same options and class path, or in a new one.
    pub fn start(pool: &Path, program: &Program, input: &Path, output: &Path) -> Self {
        let kind = hex_digest(format!("{:?} {}", program.options, program.class_path).as_bytes());
        let folder = pool.join("jvms").join(&kind[..8]);
        fs::create_dir_all(&folder).unwrap();
        let mut lease = Self::take_idle(&folder).unwrap_or_else(|| Self::add(&folder, program));
        let mut lines = vec![input.display().to_string(), output.display().to_string()];
        lines.extend(program.properties.iter().chain([&program.main_class]).chain(&program.arguments).cloned());
        assert!(lines.iter().all(|line| !line.contains(['\n', '\r'])), "an argument has several lines: {lines:?}");
        writeln!(lease.connection.get_mut(), "{}\n{}", lines.len(), lines.join("\n")).unwrap();
        lease
    }

    fn take_idle(folder: &Path) -> Option<Self> {
        let jvms = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
        jvms.filter(|jvm| fs::remove_file(jvm.join("idle")).is_ok()).find_map(|jvm| Self::connect(&jvm))
    }

    fn add(folder: &Path, program: &Program) -> Self {
        let jvm = tempfile::Builder::new().prefix("jvm").tempdir_in(folder).unwrap().keep();
        let resident = Program {
            options: [&program.options[..], &["--add-opens=java.base/java.lang=ALL-UNNAMED".to_owned()]].concat(),
            class_path: format!("{}:{}", program.class_path, compiled("resident", &[RESIDENT], &jvm).display()),
            properties: vec![format!("-Djava.io.tmpdir={}", jvm.display())],
            main_class: "Resident".to_owned(),
            arguments: vec![jvm.display().to_string()],
        };
        let log = jvm.join("output.log");
        let output = File::create(&log).unwrap();
        let mut command = resident.command();
        // Outside the test's process group, because it outlives the test.
        command.process_group(0).stdin(Stdio::null()).stderr(output.try_clone().unwrap()).stdout(output);
        let mut child = command.spawn().unwrap_or_else(|error| panic!("cannot start `java`: {error}"));
        fs::write(jvm.join("pid"), child.id().to_string()).unwrap();
        let reaper = std::thread::spawn(move || child.wait());
        let deadline = Instant::now() + START_TIMEOUT;
        loop {
            if let Some(lease) = Self::connect(&jvm) {
                return lease;
            }
            assert!(!reaper.is_finished() && Instant::now() < deadline, "a JVM does not start:\n{}", tail(&log, 40));
            sleep(Duration::from_millis(20));
        }
    }

    fn connect(jvm: &Path) -> Option<Self> {
        let connection = BufReader::new(UnixStream::connect(jvm.join("socket")).ok()?);
        Some(Self { id: fs::read_to_string(jvm.join("pid")).unwrap().parse().unwrap(), connection })
    }

    /// Process id of the JVM.
    pub fn id(&self) -> u32 {
        self.id
    }

    /// Waits for the `main` method. Returns false if the program fails, or takes longer than `timeout`.
    pub fn has_returned(&mut self, timeout: Duration) -> bool {
        self.connection.get_ref().set_read_timeout(Some(timeout)).unwrap();
        let mut reply = String::new();
        self.connection.read_line(&mut reply).is_ok() && reply == "returned\n"
    }

    pub fn has_ended(&self) -> bool {
        !is_running(self.id)
    }

    pub fn signal(&self, signal: Signal) {
        self.try_signal(signal).unwrap_or_else(|error| panic!("cannot signal the JVM {}: {error}", self.id));
    }

    fn try_signal(&self, signal: Signal) -> rustix::io::Result<()> {
        kill_process(Pid::from_raw(self.id.try_into().unwrap()).unwrap(), signal)
    }

    /// Waits for the end of the JVM.
    pub fn wait_ended(&self, timeout: Duration) {
        let deadline = Instant::now() + timeout;
        while !self.has_ended() {
            assert!(Instant::now() < deadline, "the JVM {} has not ended after {timeout:?}", self.id);
            sleep(Duration::from_millis(10));
        }
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        // The write fails if the JVM has ended. Its process id may then belong to another process.
        let is_reusable = !panicking() && !is_paused(self.id);
        let request = if is_reusable { "end\n" } else { "halt\n" };
        if self.connection.get_mut().write_all(request.as_bytes()).is_ok() && !is_reusable {
            let _ = self.try_signal(Signal::KILL);
        }
    }
}
