//! Starts a Java program, in a JVM of its own or in a warm one of the [`pool`].

pub mod pool;

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use rustix::process::Signal;

use self::pool::Lease;
use crate::process::{Process, cpu_seconds};

/// A Java program with its command line.
#[derive(Debug, Clone, Default)]
pub struct Program {
    /// Options of the JVM.
    pub options: Vec<String>,
    pub class_path: String,
    /// System properties that differ from run to run, as `-DNAME=VALUE`.
    pub properties: Vec<String>,
    pub main_class: String,
    pub arguments: Vec<String>,
}

impl Program {
    /// Command that runs it in a JVM of its own.
    pub fn command(&self) -> Command {
        let mut command = Command::new("java");
        command.args(&self.options).args(&self.properties).args(["-cp", &self.class_path]);
        command.arg(&self.main_class).args(&self.arguments);
        command
    }
}

/// The process of one server. Dropping it ends the server.
#[derive(Debug)]
pub(crate) enum Jvm {
    Own(Process),
    Pooled(Lease),
}

impl Jvm {
    /// Starts a server, in this pool if there is one. Its output is appended to `log`.
    pub(crate) fn start(program: &Program, pool: Option<&Path>, log: &Path) -> Self {
        match pool {
            Some(pool) => Self::Pooled(Lease::start(pool, program, Path::new("/dev/null"), log)),
            None => Self::Own(Process::start(&program.main_class, program.command(), log)),
        }
    }

    pub(crate) fn id(&self) -> u32 {
        match self {
            Self::Own(process) => process.id(),
            Self::Pooled(lease) => lease.id(),
        }
    }

    pub(crate) fn has_ended(&mut self) -> bool {
        match self {
            Self::Own(process) => process.ended().is_some(),
            Self::Pooled(lease) => lease.has_ended(),
        }
    }

    pub(crate) fn signal(&self, signal: Signal) {
        match self {
            Self::Own(process) => process.signal(signal),
            Self::Pooled(lease) => lease.signal(signal),
        }
    }

    /// Sends a signal that ends the process, and waits for that.
    pub(crate) fn end(mut self, signal: Signal) {
        const TIMEOUT: Duration = Duration::from_secs(60);
        if !self.has_ended() {
            self.signal(signal);
        }
        match &mut self {
            Self::Own(process) => drop(process.wait(TIMEOUT)),
            Self::Pooled(lease) => lease.wait_ended(TIMEOUT),
        }
    }

    /// Processor seconds of the JVM. Those of a pooled one include its earlier programs.
    pub(crate) fn cpu_seconds(&self) -> f64 {
        cpu_seconds(self.id())
    }
}
