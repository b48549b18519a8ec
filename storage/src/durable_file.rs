//! Replaces small files atomically: after a crash, either the old or the new contents are complete.

use std::fs::{self, File};
use std::io::{Read, Write};
use std::path::{Path, PathBuf};

use causeway_core::codec;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::error::Error;

/// Suffix of incomplete files.
pub(crate) const UNFINISHED: &str = "unfinished";

/// Replaces `path` by the concatenated `parts`: writes a temporary file, then fsync, rename, and fsync of the
/// directory.
///
/// # Errors
/// The step that failed, with its path.
pub fn replace(path: &Path, parts: &[&[u8]]) -> Result<(), Error> {
    let unfinished = unfinished(path);
    let mut file = File::create(&unfinished).map_err(Error::io("create", &unfinished))?;
    for part in parts {
        file.write_all(part).map_err(Error::io("write", &unfinished))?;
    }
    file.sync_all().map_err(Error::io("sync", &unfinished))?;
    drop(file);
    fs::rename(&unfinished, path).map_err(Error::io("rename", &unfinished))?;
    sync_parent(path)
}

/// Makes changes in the parent directory of `path` durable.
pub(crate) fn sync_parent(path: &Path) -> Result<(), Error> {
    path.parent().map_or(Ok(()), sync_directory)
}

/// Makes created, renamed and removed files in a directory durable.
pub(crate) fn sync_directory(directory: &Path) -> Result<(), Error> {
    let directory = if directory.as_os_str().is_empty() { Path::new(".") } else { directory };
    let handle = File::open(directory).map_err(Error::io("open", directory))?;
    handle.sync_all().map_err(Error::io("sync", directory))
}

/// Reads a file of at most `maximum` bytes; none if it does not exist.
pub(crate) fn read(path: &Path, maximum: u64) -> Result<Option<Vec<u8>>, Error> {
    let file = match File::open(path) {
        Ok(file) => file,
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(Error::io("open", path)(error)),
    };
    let mut bytes = Vec::new();
    file.take(maximum.saturating_add(1)).read_to_end(&mut bytes).map_err(Error::io("read", path))?;
    if u64::try_from(bytes.len()).unwrap_or(u64::MAX) > maximum {
        return Err(Error::corrupt(path.display().to_string(), format!("longer than {maximum} bytes")));
    }
    Ok(Some(bytes))
}

/// Replaces `path` by a CRC-32 (little endian) and the encoded value.
pub(crate) fn write_value(path: &Path, value: &impl Serialize) -> Result<(), Error> {
    let content = codec::encode(value).map_err(|error| Error::unstorable(path.display().to_string(), error))?;
    replace(path, &[&crc32fast::hash(&content).to_le_bytes(), &content])
}

/// Reads a file of [`write_value`] with at most `maximum` bytes; none if it does not exist.
pub(crate) fn read_value<T: DeserializeOwned>(path: &Path, maximum: u64) -> Result<Option<T>, Error> {
    let Some(bytes) = read(path, maximum)? else { return Ok(None) };
    let damaged = |reason: &str| Error::corrupt(path.display().to_string(), reason);
    let (stored, content) = bytes.split_first_chunk::<4>().ok_or_else(|| damaged("too short"))?;
    if crc32fast::hash(content) != u32::from_le_bytes(*stored) {
        return Err(damaged("the checksum does not match"));
    }
    codec::decode(content).map(Some).map_err(|error| damaged(&error.to_string()))
}

fn unfinished(path: &Path) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(".");
    name.push(UNFINISHED);
    PathBuf::from(name)
}

#[cfg(test)]
mod tests {
    use super::{read, replace};
    use crate::error::Error;

    #[test]
    fn replaces_whole_files_and_leaves_no_other() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("file");
        assert!(read(&path, 10).unwrap().is_none());
        replace(&path, &[b"one"]).unwrap();
        replace(&path, &[b"tw", b"o!"]).unwrap();
        assert_eq!(read(&path, 4).unwrap().unwrap(), b"two!");
        assert_eq!(std::fs::read_dir(directory.path()).unwrap().count(), 1);
        assert!(matches!(read(&path, 3), Err(Error::Corrupt { .. })));
    }
}
