//! Archives of loaded classes, one beside the jars of each release. With it, a server does not read and verify its
//! classes again, which is a third to a half of the processor time of its start.
//!
//! The first broker or proxy of a release writes the archive once it serves. Without an archive, or with one of another
//! JDK or other jars, a server only starts more slowly.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use super::fetch::once;

/// Options for the JVM of a server with these jars: either to use their archive, or to be able to write it.
pub(super) fn options(jars: &Path) -> [String; 2] {
    let archive = archive(jars);
    let option = if archive.exists() {
        format!("-XX:SharedArchiveFile={}", archive.display())
    } else {
        "-XX:+RecordDynamicDumpInfo".to_owned()
    };
    // Warnings about single classes would fill the output.
    [option, "-Xlog:cds*=off".to_owned()]
}

/// Lets the server with this process id write the archive of its jars, unless there was an attempt before.
pub(super) fn write(jars: &Path, server: u32) {
    let archive = archive(jars);
    once(archive.parent().expect("an archive lies in a folder"), || {
        // A JVM crashes with half an archive, so it gets its name when it is whole.
        let new = archive.with_extension("new");
        let mut command = Command::new("jcmd");
        command.arg(server.to_string()).args(["VM.cds", "dynamic_dump"]).arg(&new).stdin(Stdio::null());
        if command.output().is_ok_and(|output| output.status.success()) {
            let _ = fs::rename(new, &archive);
        }
    });
}

pub(super) fn exists(jars: &Path) -> bool {
    archive(jars).exists()
}

fn archive(jars: &Path) -> PathBuf {
    jars.with_file_name("classes").join("archive.jsa")
}
