//! Finds a temporary folder in which the embedded broker starts.

use std::path::{Path, PathBuf};

use tempfile::TempDir;

/// A file system in memory, on Linux.
const MEMORY: &str = "/dev/shm";

/// The broker deletes messages with less than 15 % of its disk available, and does not start with less than 10 %. Its
/// settings cannot lower that.
const MINIMUM_AVAILABLE_PERCENT: u64 = 15;

/// Containers have only 64 MiB in [`MEMORY`], which one commit log file would fill.
const MINIMUM_AVAILABLE_BYTES: u64 = 1 << 30;

/// Creates a temporary folder: in memory, if the disk of the usual place is too full for a broker.
///
/// # Errors
/// The folder cannot be created.
pub fn temporary_folder() -> std::io::Result<TempDir> {
    let parent = parent(std::env::temp_dir(), |path| {
        let disk = rustix::fs::statvfs(path).ok()?;
        Some((disk.f_bavail.saturating_mul(disk.f_frsize), disk.f_blocks.saturating_mul(disk.f_frsize)))
    });
    tempfile::Builder::new().prefix("causeway-sandbox-").tempdir_in(parent)
}

/// `space` returns the available and the total bytes of a file system.
fn parent(usual: PathBuf, space: impl Fn(&Path) -> Option<(u64, u64)>) -> PathBuf {
    let has_room = |(available, total): (u64, u64)| {
        available >= MINIMUM_AVAILABLE_BYTES.max(total / 100 * MINIMUM_AVAILABLE_PERCENT)
    };
    if space(&usual).is_none_or(has_room) || !space(Path::new(MEMORY)).is_some_and(has_room) {
        usual
    } else {
        MEMORY.into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn memory_is_used_only_if_the_disk_lacks_room_and_memory_has_it() {
        let choose = |disk: u64, memory: Option<u64>| {
            parent("/tmp".into(), |path| {
                if path == MEMORY { memory.map(|mib| (mib << 20, mib << 20)) } else { Some((disk << 30, 250 << 30)) }
            })
        };
        let chosen = [choose(80, Some(8_000)), choose(20, Some(8_000)), choose(20, Some(64)), choose(20, None)];
        assert_eq!(chosen, ["/tmp", MEMORY, "/tmp", "/tmp"].map(PathBuf::from));
    }
}
