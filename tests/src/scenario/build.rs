//! Builds the binary under test when it is older than its sources.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Once;
use std::time::SystemTime;

use crate::product;

static BUILT: Once = Once::new();

/// The manifest of the workspace, which names the crates.
const MANIFEST: &str = include_str!("../../../Cargo.toml");

/// Other files that the build depends on.
const OTHERS: [&str; 4] = ["Cargo.lock", "Cargo.toml", "rust-toolchain.toml", "docs/errors"];

/// Prefixes of variables that cargo gives to a test. Build scripts watch them, so cargo would compile most
/// libraries again, and once more in the next build without them.
const SET_FOR_TESTS: [&str; 3] = ["CARGO_PKG_", "CARGO_MANIFEST_", "OUT_DIR"];

/// Builds the product in the profile and target folder of the running test, unless its binary is up to date: `cargo
/// test` does not build binaries of other packages. Does nothing where `CAUSEWAY_BINARY` names one.
///
/// # Panics
/// When the build fails; the message contains cargo's output.
pub fn ensure() {
    BUILT.call_once(|| {
        if std::env::var_os("CAUSEWAY_BINARY").is_none() {
            build("causeway");
            assert!(product::binary().is_file(), "cargo built no causeway");
        }
    });
}

fn build(name: &str) {
    let profile = product::profile_folder();
    let target = profile.parent().expect("a profile lies in a target folder");
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("the tests live below the root");
    let binary = profile.join(name);
    if is_current(&binary, &sources(root)) {
        return;
    }
    let profile = profile.file_name().and_then(|name| name.to_str()).expect("a profile has a name");
    // Features as in earlier builds: for a release, or for `cargo test --workspace`. The latter include the features of
    // dev-dependencies, which cargo adds only when it builds a test as well; any test will do.
    let (profile, scope) = if profile == "debug" {
        ("test", &["--workspace", "--test", "local"][..])
    } else {
        (profile, &["--package", "causeway"][..])
    };
    let cargo = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    let mut command = Command::new(cargo);
    command.arg("build").args(scope).args(["--bin", name, "--locked", "--quiet", "--profile", profile]);
    command.arg("--target-dir").arg(target).current_dir(root);
    for (name, _) in std::env::vars_os() {
        if SET_FOR_TESTS.iter().any(|prefix| name.as_encoded_bytes().starts_with(prefix.as_bytes())) {
            command.env_remove(name);
        }
    }
    let output = command.output().unwrap_or_else(|error| panic!("cannot start cargo: {error}"));
    assert!(output.status.success(), "the product does not build:\n{}", String::from_utf8_lossy(&output.stderr));
    assert!(binary.is_file(), "cargo built no {}", binary.display());
}

/// Files and folders of the product. Without the sandbox, and without tests, examples and fuzz targets of its crates:
/// cargo does not build the binary again for them, so it would look old for ever.
fn sources(root: &Path) -> Vec<PathBuf> {
    let of_crate = |path: &str| [root.join(path).join("src"), root.join(path).join("Cargo.toml")];
    let crates = MANIFEST.lines().filter_map(|line| line.split_once("path = \"")?.1.split('"').next());
    let product = crates.filter(|path| !path.starts_with("tests") && !path.starts_with("node/sandbox"));
    product.flat_map(of_crate).chain(OTHERS.iter().map(|path| root.join(path))).collect()
}

/// Returns true if a binary exists and none of its sources is newer. When a source is missing, the list is wrong or
/// something was moved, and cargo has to decide.
fn is_current(binary: &Path, sources: &[PathBuf]) -> bool {
    let Ok(built) = fs::metadata(binary).and_then(|data| data.modified()) else { return false };
    sources.iter().all(|source| newest(source).is_some_and(|changed| changed <= built))
}

/// Time of the last change of a file, or of the newest file in a folder.
fn newest(path: &Path) -> Option<SystemTime> {
    let data = fs::metadata(path).ok()?;
    if !data.is_dir() {
        return data.modified().ok();
    }
    // Without the folder's own time, which changes with every temporary file, and without hidden files, which belong to
    // editors.
    let entries = fs::read_dir(path).ok()?.flatten();
    let seen = entries.filter(|entry| !entry.file_name().as_encoded_bytes().starts_with(b"."));
    seen.filter_map(|entry| newest(&entry.path())).max()
}

#[cfg(test)]
mod tests {
    use std::fs::{self, File};
    use std::path::{Path, PathBuf};
    use std::time::{Duration, SystemTime};

    use super::{is_current, sources};

    /// Writes a file with this modification time in seconds after 1970.
    fn write(path: &Path, second: u64) {
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        let file = File::create(path).unwrap();
        file.set_modified(SystemTime::UNIX_EPOCH + Duration::from_secs(second)).unwrap();
    }

    /// A root with all sources, changed at second 100, and a binary that was built at second 200.
    fn built() -> (tempfile::TempDir, PathBuf) {
        let folder = tempfile::tempdir().unwrap();
        for source in sources(folder.path()) {
            let is_file = source.extension().is_some();
            write(&if is_file { source } else { source.join("deep/down.rs") }, 100);
        }
        let binary = folder.path().join("target/debug/causeway");
        write(&binary, 200);
        (folder, binary)
    }

    #[test]
    fn only_a_newer_source_of_the_product_makes_its_binary_old() {
        let (folder, binary) = built();
        let root = folder.path();
        let current = || is_current(&binary, &sources(root));
        assert!(current());
        for foreign in
            ["node/sandbox/src/main.rs", "node/rocketmq/tests/new.rs", "tests/src/lib.rs", "node/src/.main.rs"]
        {
            write(&root.join(foreign), 300);
            assert!(current(), "{foreign}");
        }
        write(&root.join("node/src/deep/down.rs"), 200);
        assert!(current(), "built in the same instant");
        for own in [
            "node/src/deep/down.rs",
            "cluster/core/src/new.rs",
            "storage/Cargo.toml",
            "Cargo.lock",
            "docs/errors/new.md",
        ] {
            write(&root.join(own), 201);
            assert!(!current(), "{own}");
            write(&root.join(own), 100);
        }
        assert!(current());
    }

    #[test]
    fn without_a_binary_or_a_source_cargo_decides() {
        let (folder, binary) = built();
        let sources = sources(folder.path());
        assert!(!is_current(&folder.path().join("target/release/causeway"), &sources));
        fs::remove_dir_all(folder.path().join("node/rules/src")).unwrap();
        assert!(!is_current(&binary, &sources));
    }

    #[test]
    fn all_sources_exist() {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap();
        let missing: Vec<PathBuf> = sources(root).into_iter().filter(|source| !source.exists()).collect();
        assert_eq!(missing, Vec::<PathBuf>::new());
        assert!(sources(root).contains(&root.join("node/src")));
    }
}
