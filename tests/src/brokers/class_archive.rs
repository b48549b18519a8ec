//! Archives of loaded classes, one beside the jars of each release. With it, a server does not read and verify its
//! classes again, which is a third to a half of the processor time of its start.
//!
//! The first broker or proxy of a release writes the archive once it serves. Without an archive, or with one of another
//! JDK or other jars, a server only starts more slowly.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use super::fetch::once;

/// Options for the JVM of a server with these jars, to use their archive if there is one.
pub(super) fn options(jars: &Path) -> Vec<String> {
    let archive = exists(jars).then(|| format!("-XX:SharedArchiveFile={}", archive(jars).display()));
    // Warnings about single classes would fill the output.
    archive.into_iter().chain(["-Xlog:cds*=off".to_owned()]).collect()
}

/// Lets the server with this process id write the archive of its jars, unless there was an attempt before.
pub(super) fn write(jars: &Path, server: u32) {
    let archive = archive(jars);
    once(archive.parent().expect("an archive lies in a folder"), || {
        // A JVM crashes with half an archive, so it gets its name when it is whole.
        let new = archive.with_extension("new");
        let mut command = Command::new("jcmd");
        // After a dynamic dump, the server's JVM crashes when it links a lambda.
        command.arg(server.to_string()).args(["VM.cds", "static_dump"]).arg(&new).stdin(Stdio::null());
        if command.output().is_ok_and(|output| output.status.success()) {
            let _ = fs::rename(new, &archive);
        }
        // The dump leaves its output in the server's working folder, which is ours.
        let files = fs::read_dir(".").into_iter().flatten().flatten();
        for output in files.filter(|file| file.file_name().to_string_lossy().starts_with("java_pid")) {
            let _ = fs::remove_file(output.path());
        }
    });
}

pub(super) fn exists(jars: &Path) -> bool {
    archive(jars).exists()
}

fn archive(jars: &Path) -> PathBuf {
    jars.with_file_name("classes").join("archive.jsa")
}
