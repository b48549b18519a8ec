//! Files of the repository, for tests that check them.

use std::fs;
use std::path::{Path, PathBuf};

/// A file or folder of the repository.
pub fn path(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("the tests live below the root").join(name)
}

pub fn read(name: &str) -> String {
    fs::read_to_string(path(name)).unwrap_or_else(|error| panic!("{name}: {error}"))
}

/// Paths of all files, without those that a `.gitignore` names. Needs neither git nor its history.
pub fn files() -> Vec<String> {
    let mut files = Vec::new();
    list(&path(""), "", &["/.git".to_owned()], &mut files);
    files.sort();
    files
}

/// Adds the files below `folder`, which is empty or ends with a slash.
fn list(root: &Path, folder: &str, ignored: &[String], files: &mut Vec<String>) {
    let own = fs::read_to_string(root.join(folder).join(".gitignore")).unwrap_or_default();
    let anchored = |line: &str| line.strip_prefix('/').map_or(line.to_owned(), |rest| format!("/{folder}{rest}"));
    let ignored: Vec<String> = ignored.iter().cloned().chain(own.lines().map(anchored)).collect();
    for entry in fs::read_dir(root.join(folder)).unwrap().map(Result::unwrap) {
        let name = entry.file_name().to_string_lossy().into_owned();
        let path = format!("{folder}{name}");
        let is_named = |pattern: &String| match pattern.strip_prefix('/') {
            Some(pattern) => matches(pattern, &path),
            None => matches(pattern, &name),
        };
        if ignored.iter().any(is_named) {
            continue;
        }
        if entry.file_type().unwrap().is_dir() {
            list(root, &format!("{path}/"), &ignored, files);
        } else {
            files.push(path);
        }
    }
}

/// Matches a path against a pattern in which `*` stands for any part of one name.
fn matches(pattern: &str, path: &str) -> bool {
    let Some((before, after)) = pattern.split_once('*') else { return pattern == path };
    let Some(rest) = path.strip_prefix(before) else { return false };
    let name = rest.find('/').unwrap_or(rest.len());
    (0..=name).any(|skipped| rest.get(skipped..).is_some_and(|rest| matches(after, rest)))
}

/// Fails with all findings.
#[track_caller]
pub fn assert_none(findings: Vec<String>, what: &str) {
    assert!(findings.is_empty(), "{what}:\n  {}", findings.join("\n  "));
}

/// Fails unless an error code has its page.
pub fn assert_documented(code: &str) {
    let text = read(&format!("docs/errors/{code}.md"));
    assert!(text.starts_with(&format!("# {code}: ")), "the page of {code} is about something else");
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ignored_files_are_left_out() {
        let root = tempfile::tempdir().unwrap();
        let kept = ["a/certs/deep/one.pem", "a/target", "b/corpus"];
        for name in kept.iter().chain(&["target/x", "a/b/c.tmp", "a/certs/one.pem", "a/b/corpus/x"]) {
            fs::create_dir_all(root.path().join(name).parent().unwrap()).unwrap();
            fs::write(root.path().join(name), "").unwrap();
        }
        fs::write(root.path().join(".gitignore"), "/target\n*.tmp\n.gitignore\n").unwrap();
        fs::write(root.path().join("a/.gitignore"), "corpus\n/*/*.pem\n").unwrap();
        let mut files = Vec::new();
        list(root.path(), "", &[], &mut files);
        files.sort();
        assert_eq!(files, kept);
    }
}
