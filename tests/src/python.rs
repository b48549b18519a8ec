//! Runs the Python programs of `tests/python` with Alibaba Cloud's SDK, and tools that check the API.
//!
//! Packages are installed once per machine into separate environments in the broker cache, in folders named by the hash
//! of the requirements.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use serde_json::Value;

use crate::brokers::{cache, once};
use crate::checker::hex_digest;
use crate::process::Process;

const SDK: &str = include_str!("../python/requirements.txt");
const PYTHON: &str = "Python 3.15";

const TOOLS: &str = include_str!("../python/tools.txt");

/// Output of a program: a value for each step.
pub type Steps = Vec<(String, Value)>;

/// Runs a program, which has to succeed.
pub fn run(program: &str, arguments: &[&str]) -> Steps {
    run_with(SDK, program, arguments)
}

/// The same with other packages than Alibaba Cloud's SDK.
pub fn run_with(packages: &str, program: &str, arguments: &[&str]) -> Steps {
    steps(&finished(command(program, packages).args(arguments), PYTHON))
}

/// Finds the steps in the output of a program.
pub(crate) fn steps(printed: &str) -> Steps {
    let lines = printed.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
    lines.map(|line| (line["step"].as_str().unwrap_or_default().to_owned(), line["value"].clone())).collect()
}

/// Runs a tool that is written in Python. Returns its output.
pub fn tool(name: &str, arguments: &[&str]) -> String {
    let folder = environment(TOOLS);
    // Some write files into the current folder.
    finished(Command::new(folder.join("bin").join(name)).args(arguments).current_dir(&folder), PYTHON)
}

/// Starts a program in the background, with its packages. Its output goes to `log`.
pub(crate) fn start(program: &str, packages: &str, arguments: &[&str], log: &Path) -> Process {
    let mut command = command(program, packages);
    command.args(arguments);
    Process::start(program, command, log)
}

/// Command of a program with its packages, without arguments.
pub(crate) fn command(program: &str, packages: &str) -> Command {
    let mut command = Command::new(environment(packages).join("bin/python"));
    command.args(["-u", "-B"]).arg(Path::new(env!("CARGO_MANIFEST_DIR")).join("python").join(program));
    command
}

fn environment(wanted: &str) -> PathBuf {
    let folder = cache().join(format!("python-{}", &hex_digest(wanted.as_bytes())[..16]));
    once(&folder, || {
        let requirements = folder.join("requirements.txt");
        fs::write(&requirements, wanted).unwrap();
        finished(Command::new("python3").args(["-m", "venv"]).arg(&folder), PYTHON);
        let install = ["-m", "pip", "install", "--quiet", "--no-compile", "--disable-pip-version-check", "-r"];
        finished(Command::new(folder.join("bin/python")).args(install).arg(requirements), PYTHON);
    });
    folder
}

/// Output of a command, which has to succeed. `missing` is the software that it needs.
pub fn finished(command: &mut Command, missing: &str) -> String {
    let output = command.stdin(Stdio::null()).output();
    let output = output.unwrap_or_else(|error| panic!("cannot start {command:?}: {error}. Install {missing}."));
    let printed = String::from_utf8_lossy(&output.stdout).into_owned();
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{command:?} failed:\n{printed}\n{errors}");
    printed
}
