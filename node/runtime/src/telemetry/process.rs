//! Memory, CPU time, files and disk space of this process, read from Linux. Unknown on other systems.

use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

/// Ticks per second of the times in `/proc/self/stat` (proc(5): `sysconf(_SC_CLK_TCK)`), 100 on every Linux platform
/// that Rust supports.
const TICKS_PER_SECOND: f64 = 100.0;

/// Resident memory in bytes.
#[must_use]
pub fn resident_bytes() -> Option<u64> {
    parse_resident(&std::fs::read_to_string("/proc/self/status").ok()?)
}

/// CPU time since the start of the process, user and system, in seconds.
#[must_use]
pub fn cpu_seconds() -> Option<f64> {
    parse_cpu(&std::fs::read_to_string("/proc/self/stat").ok()?)
}

/// Number of open file descriptors.
#[must_use]
pub fn open_files() -> Option<u64> {
    std::fs::read_dir("/proc/self/fd").ok()?.count().try_into().ok()
}

/// Disk space of a directory in bytes, as `du` counts it. Links are not followed.
#[must_use]
pub fn directory_bytes(directory: &Path) -> Option<u64> {
    let sizes = std::fs::read_dir(directory).ok()?.flatten().filter_map(|entry| match entry.metadata().ok()? {
        found if found.is_dir() => directory_bytes(&entry.path()),
        found => found.blocks().checked_mul(512),
    });
    Some(sizes.fold(0, u64::saturating_add))
}

fn parse_resident(status: &str) -> Option<u64> {
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"))?;
    let kibibytes: u64 = line.trim().strip_suffix("kB")?.trim().parse().ok()?;
    kibibytes.checked_mul(1024)
}

fn parse_cpu(stat: &str) -> Option<f64> {
    // The second field is the program name in parentheses, and may contain spaces and parentheses.
    let (_, fields) = stat.rsplit_once(')')?;
    let mut times = fields.split_whitespace().skip(11);
    let user: u32 = times.next()?.parse().ok()?;
    let system: u32 = times.next()?.parse().ok()?;
    Some((f64::from(user) + f64::from(system)) / TICKS_PER_SECOND)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_directory_counts_its_folders_without_holes_and_links() {
        let folder = tempfile::tempdir().unwrap();
        let inner = folder.path().join("inner");
        std::fs::create_dir(&inner).unwrap();
        std::fs::write(inner.join("data"), vec![7; 1 << 20]).unwrap();
        std::fs::File::create(inner.join("hole")).unwrap().set_len(1 << 30).unwrap();
        std::os::unix::fs::symlink(&inner, folder.path().join("link")).unwrap();
        assert_eq!(directory_bytes(folder.path()).unwrap() >> 20, 1);
        assert_eq!(directory_bytes(&inner.join("none")), None);
    }

    #[test]
    fn the_kernels_texts_are_read() {
        assert_eq!(parse_resident("Name:\tx\nVmRSS:\t   1234 kB\nThreads:\t3\n"), Some(1_263_616));
        assert_eq!(parse_resident("Name:\tx\n"), None);
        let stat = "7 (a) b) S 1 7 7 0 -1 4194304 100 0 0 0 150 50 0 0 20 0 3 0 100 1000 200";
        assert_eq!(parse_cpu(stat), Some(2.0));
        assert_eq!(parse_cpu("nothing"), None);
    }
}
