//! Fetches the jars of Apache releases once per machine, through Maven as it is configured there.
//!
//! The cache is `$CAUSEWAY_BROKER_CACHE`, else `$XDG_CACHE_HOME/causeway/brokers`, else `~/.cache/causeway/brokers`. A
//! lock file makes parallel test processes wait for the first one. A marker file shows that a download is complete.

use std::fs::{self, File, OpenOptions};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use super::version::Version;

/// Folder with the jars of a broker version. Fetches them the first time.
///
/// # Panics
/// When Maven is missing or fails; the message contains its output.
pub fn broker_jars(version: Version) -> PathBuf {
    fetch(version.number(), version.project())
}

/// Folder with the jars of a proxy version. Fetches them the first time.
pub(super) fn proxy_jars(version: Version) -> PathBuf {
    let project = version.proxy_project().unwrap_or_else(|| panic!("{version} has no proxy"));
    if project == version.project() { broker_jars(version) } else { fetch(&format!("proxy-{version}"), project) }
}

/// Folder with the jars of Apache's Java client 5.5.1. Fetches them the first time.
pub fn client_jars() -> PathBuf {
    fetch("client-5.5.1", include_str!("../../brokers/client-5.5.1.xml"))
}

/// Folder with the jars of Apache's Java client for gRPC. Fetches them the first time.
pub fn grpc_client_jars() -> PathBuf {
    fetch("client-java-5.2.2", include_str!("../../brokers/client-java-5.2.2.xml"))
}

/// Folder with the jars below the Java SDKs of Alibaba Cloud. Fetches them the first time.
pub fn sdk_jars() -> PathBuf {
    fetch("tea-openapi-0.3.20", include_str!("../../brokers/tea-openapi-0.3.20.xml"))
}

/// Folder with the jars of Apache Kafka. Fetches them the first time.
pub fn kafka_jars() -> PathBuf {
    fetch("kafka-4.4.0", include_str!("../../brokers/kafka-4.4.0.xml"))
}

/// Folder for everything that is fetched or compiled.
pub fn cache() -> PathBuf {
    let set = |name: &str| std::env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
    let folder = set("CAUSEWAY_BROKER_CACHE")
        .or_else(|| set("XDG_CACHE_HOME").map(|path| path.join("causeway/brokers")))
        .or_else(|| set("HOME").map(|path| path.join(".cache/causeway/brokers")))
        .unwrap_or_else(|| panic!("set CAUSEWAY_BROKER_CACHE to a folder for the broker jars"));
    fs::create_dir_all(&folder).unwrap_or_else(|error| panic!("cannot create {}: {error}", folder.display()));
    folder
}

/// Runs `build` unless `folder` holds a complete result. Other processes wait meanwhile.
pub fn once(folder: &Path, build: impl FnOnce()) {
    let whole = folder.join(".complete");
    if whole.exists() {
        return;
    }
    let mut path = folder.as_os_str().to_owned();
    path.push(".lock");
    let path = PathBuf::from(path);
    let lock = OpenOptions::new().create(true).truncate(false).write(true).open(&path);
    let lock = lock.unwrap_or_else(|error| panic!("cannot open {}: {error}", path.display()));
    lock.lock().unwrap_or_else(|error| panic!("cannot lock {}: {error}", path.display()));
    if !whole.exists() {
        let _ = fs::remove_dir_all(folder);
        fs::create_dir_all(folder).unwrap();
        build();
        File::create(&whole).unwrap();
    }
}

/// Folder with the jars of a Maven project. Fetches them the first time.
pub fn fetch(name: &str, project: &str) -> PathBuf {
    // A changed project file gets another folder, so a cache never has the jars of an older file.
    let folder = cache().join(format!("{name}-{}", &crate::checker::hex_digest(project.as_bytes())[..8]));
    let jars = folder.join("lib");
    once(&folder, || {
        fs::write(folder.join("pom.xml"), project).unwrap();
        let options = std::env::var("MAVEN_OPTS").unwrap_or_default() + " -XX:TieredStopAtLevel=1";
        let output = Command::new("mvn")
            .args(["-q", "-B", "dependency:copy-dependencies", "-DincludeScope=runtime"])
            .arg(format!("-DoutputDirectory={}", jars.display()))
            .env("MAVEN_OPTS", options)
            .current_dir(&folder)
            .stdin(Stdio::null())
            .output()
            .unwrap_or_else(|error| {
                panic!("the tests run real Apache brokers and need Maven: cannot start `mvn`: {error}. Install a JDK 25 and Maven.")
            });
        assert!(
            output.status.success(),
            "Maven cannot fetch {name} (see {}/pom.xml): {}{}",
            folder.display(),
            String::from_utf8_lossy(&output.stdout),
            String::from_utf8_lossy(&output.stderr)
        );
    });
    jars
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_build_that_panicked_is_built_again() {
        let parent = tempfile::tempdir().unwrap();
        let folder = parent.path().join("jars");
        let broken = folder.clone();
        let first = std::thread::spawn(move || once(&broken, || panic!("no network"))).join();
        assert!(first.is_err());
        let mut built = 0;
        once(&folder, || built += 1);
        once(&folder, || built += 1);
        assert_eq!(built, 1);
    }
}
