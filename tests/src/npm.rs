//! Runs programs for Node.js. Their packages are installed once per machine, in folders of the broker cache that are
//! named by the hash of their `package.json`.

use std::fs;
use std::path::Path;
use std::process::Command;

use crate::brokers::{cache, once};
use crate::checker::hex_digest;
use crate::python::finished;

pub(crate) const NODE_JS: &str = "Node.js 26 and npm";

/// The command for a program below `tests/`, with the packages of a `package.json`.
pub(crate) fn command(packages: &str, program: &str) -> Command {
    let folder = cache().join(format!("node-{}", &hex_digest(packages.as_bytes())[..16]));
    once(&folder, || {
        fs::write(folder.join("package.json"), packages).unwrap();
        let install = ["install", "--no-audit", "--no-fund", "--no-package-lock", "--loglevel=error"];
        finished(Command::new("npm").args(install).current_dir(&folder), NODE_JS);
    });
    let mut command = Command::new("node");
    command.env("NODE_PATH", folder.join("node_modules")).arg(Path::new(env!("CARGO_MANIFEST_DIR")).join(program));
    command
}
