//! A child process that ends with its owner.
//!
//! Dropping the value kills the process. A shell beside it waits on a pipe that only this process holds open, so the
//! child also dies when the test is killed.

use std::fs::{File, create_dir_all};
use std::io::{Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::thread::sleep;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};

/// A running (or ended) child process with its output in a file.
#[derive(Debug)]
pub struct Process {
    name: String,
    child: Child,
    watchdog: Child,
    log: PathBuf,
    ended: Option<ExitStatus>,
}

impl Process {
    /// Starts `command` with both output streams appended to `log`.
    pub fn start(name: &str, mut command: Command, log: &Path) -> Self {
        if let Some(folder) = log.parent() {
            create_dir_all(folder).unwrap();
        }
        let output = File::options().create(true).append(true).open(log).unwrap();
        command.stdin(Stdio::null()).stderr(output.try_clone().unwrap()).stdout(output);
        let child = command.spawn().unwrap_or_else(|error| panic!("cannot start {name} ({command:?}): {error}"));
        let watchdog = Command::new("sh")
            .args(["-c", "read -r line; kill -9 \"$0\" 2>/dev/null", &child.id().to_string()])
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .unwrap_or_else(|error| panic!("cannot start sh: {error}"));
        Self { name: name.to_owned(), child, watchdog, log: log.to_owned(), ended: None }
    }

    pub fn id(&self) -> u32 {
        self.child.id()
    }

    /// Exit status; `None` while the process runs.
    pub fn ended(&mut self) -> Option<ExitStatus> {
        if self.ended.is_none() {
            self.ended = self.child.try_wait().unwrap();
        }
        self.ended
    }

    pub fn kill9(&mut self) -> ExitStatus {
        if self.ended().is_none() {
            self.signal(Signal::KILL);
        }
        self.wait(Duration::from_secs(30))
    }

    /// Sends SIGTERM and waits for the end.
    pub fn terminate(&mut self, timeout: Duration) -> ExitStatus {
        if self.ended().is_none() {
            self.signal(Signal::TERM);
        }
        self.wait(timeout)
    }

    /// Pauses the process (SIGSTOP). Its sockets stay open.
    pub fn pause(&self) {
        self.signal(Signal::STOP);
    }

    /// Resumes a paused process (SIGCONT).
    pub fn resume(&self) {
        self.signal(Signal::CONT);
    }

    /// Waits for the end of the process. After a timeout it panics with the tail of the log.
    pub fn wait(&mut self, timeout: Duration) -> ExitStatus {
        let deadline = Instant::now() + timeout;
        loop {
            if let Some(status) = self.ended() {
                return status;
            }
            if Instant::now() > deadline {
                panic!("{} has not ended after {timeout:?}; the end of its log:\n{}", self.name, self.log_tail(40));
            }
            sleep(Duration::from_millis(10));
        }
    }

    /// Processor seconds of all threads; 0 after the end.
    pub fn cpu_seconds(&self) -> f64 {
        cpu_seconds(self.id())
    }

    /// Resident memory; 0 after the end.
    pub fn resident_bytes(&self) -> u64 {
        let text = std::fs::read_to_string(format!("/proc/{}/statm", self.id())).unwrap_or_default();
        let pages: u64 = text.split_whitespace().nth(1).and_then(|field| field.parse().ok()).unwrap_or(0);
        pages * u64::try_from(rustix::param::page_size()).unwrap()
    }

    /// Resident memory in MiB; 0 after the end.
    pub fn resident_mib(&self) -> f64 {
        self.resident_bytes() as f64 / f64::from(1 << 20)
    }

    pub fn log(&self) -> &Path {
        &self.log
    }

    /// The last lines of the log.
    pub fn log_tail(&self, lines: usize) -> String {
        tail(&self.log, lines)
    }

    pub(crate) fn signal(&self, signal: Signal) {
        assert!(self.ended.is_none(), "{} has ended: its process id may belong to another process", self.name);
        let pid = Pid::from_child(&self.child);
        kill_process(pid, signal).unwrap_or_else(|error| panic!("cannot signal {}: {error}", self.name));
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // The watchdog ends first: after the wait below, the id could belong to another process.
        let _ = self.watchdog.kill();
        let _ = self.watchdog.wait();
        if self.ended.is_none() {
            let _ = self.child.kill();
            let _ = self.child.wait();
        }
    }
}

/// Fields of `/proc/ID/stat` from the third, which is the state; none when there is no such process.
fn stat(id: u32) -> Vec<String> {
    let text = std::fs::read_to_string(format!("/proc/{id}/stat")).unwrap_or_default();
    // The name in parentheses may contain spaces.
    text.rsplit_once(')').map_or("", |(_, after)| after).split_whitespace().map(str::to_owned).collect()
}

pub(crate) fn is_paused(id: u32) -> bool {
    stat(id).first().is_some_and(|state| state == "T")
}

/// True until all threads of a process have ended, and with them its ports and locks.
pub(crate) fn is_running(id: u32) -> bool {
    let fields = stat(id);
    // Field 20 is the number of threads.
    !fields.is_empty() && (fields[0] != "Z" || fields[17] != "1")
}

/// Processor seconds of all threads of a process; 0 when there is none.
pub fn cpu_seconds(id: u32) -> f64 {
    // Fields 14 and 15 are user and system ticks.
    let ticks: u64 = stat(id).iter().skip(11).take(2).filter_map(|field| field.parse::<u64>().ok()).sum();
    ticks as f64 / rustix::param::clock_ticks_per_second() as f64
}

/// The last lines of a file, from at most its last 64 KiB; empty when it cannot be read.
pub fn tail(path: &Path, lines: usize) -> String {
    let mut bytes = Vec::new();
    if let Ok(mut file) = File::open(path) {
        let length = file.metadata().map_or(0, |data| data.len());
        let _ = file.seek(SeekFrom::Start(length.saturating_sub(64 << 10)));
        let _ = file.read_to_end(&mut bytes);
    }
    let text = String::from_utf8_lossy(&bytes);
    let all: Vec<&str> = text.lines().collect();
    all[all.len().saturating_sub(lines)..].join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn start(script: &str, folder: &Path) -> Process {
        let mut command = Command::new("sh");
        command.args(["-c", script]);
        Process::start("script", command, &folder.join("out.log"))
    }

    #[test]
    fn a_dropped_process_is_gone() {
        let folder = tempfile::tempdir().unwrap();
        let process = start("exec sleep 1000", folder.path());
        let id = process.id();
        drop(process);
        assert!(!Path::new(&format!("/proc/{id}")).exists());
    }

    #[test]
    fn output_and_exit_code_are_kept() {
        let folder = tempfile::tempdir().unwrap();
        let mut process = start("echo one; echo two >&2; exit 3", folder.path());
        assert_eq!(process.wait(Duration::from_secs(30)).code(), Some(3));
        assert_eq!(process.log_tail(1), "two");
        assert_eq!(process.log_tail(9), "one\ntwo");
    }

    #[test]
    fn the_watchdog_kills_when_its_pipe_closes() {
        let folder = tempfile::tempdir().unwrap();
        let mut process = start("exec sleep 1000", folder.path());
        drop(process.watchdog.stdin.take());
        assert!(!process.wait(Duration::from_secs(30)).success());
    }

    #[test]
    fn processor_time_of_a_busy_process_is_seen() {
        let folder = tempfile::tempdir().unwrap();
        let process = start("while :; do :; done", folder.path());
        let deadline = Instant::now() + Duration::from_secs(60);
        while process.cpu_seconds() < 0.05 && Instant::now() < deadline {
            sleep(Duration::from_millis(20));
        }
        assert!(process.cpu_seconds() >= 0.05);
        assert!(process.resident_bytes() > 0);
    }
}
