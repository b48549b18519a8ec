//! The file `SETTLED`: ownerships of partitions that a process ended with every send answered.
//!
//! A node writes it when it stops, and takes it when it starts. Without it, partitions wait for requests in flight, so
//! losing it costs only time. Layout: a CRC-32 (little endian), then the encoded [`Settled`].

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use causeway_core::ids::Epoch;
use causeway_core::partition::PartitionId;

use crate::codec::MAXIMUM_VALUE_BYTES;
use crate::durable_file;
use crate::error::Error;

const FILE: &str = "SETTLED";

/// Epoch of each ownership.
pub type Settled = BTreeMap<PartitionId, Epoch>;

/// Records ownerships. The process must not send under them any more.
pub fn write(directory: &Path, settled: &Settled) -> Result<(), Error> {
    durable_file::write_value(&directory.join(FILE), settled)
}

/// Returns what the last process recorded, and removes the file, also if it is damaged.
pub fn take(directory: &Path) -> Result<Settled, Error> {
    let path = directory.join(FILE);
    let maximum = u64::try_from(MAXIMUM_VALUE_BYTES).unwrap_or(u64::MAX);
    let Some(read) = durable_file::read_value(&path, maximum).transpose() else { return Ok(Settled::new()) };
    fs::remove_file(&path).map_err(Error::io("remove", &path))?;
    durable_file::sync_parent(&path)?;
    read
}

#[cfg(test)]
mod tests {
    use causeway_core::ids::StreamId;

    use super::*;

    fn settled() -> Settled {
        [(PartitionId::first_of(StreamId(3)), Epoch(7))].into()
    }

    #[test]
    fn only_the_next_start_gets_the_ownerships() {
        let directory = tempfile::tempdir().unwrap();
        write(directory.path(), &settled()).unwrap();
        assert_eq!(take(directory.path()).unwrap(), settled());
        assert_eq!(take(directory.path()).unwrap(), Settled::new());
    }

    #[test]
    fn a_damaged_file_is_reported_once() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join(FILE);
        write(directory.path(), &settled()).unwrap();
        let whole = fs::read(&path).unwrap();
        for place in 0..whole.len() {
            let mut flipped = whole.clone();
            flipped[place] ^= 1;
            for damaged in [&flipped, &whole[..place]] {
                fs::write(&path, damaged).unwrap();
                assert!(matches!(take(directory.path()), Err(Error::Corrupt { .. })), "{damaged:?}");
                assert!(!path.exists());
            }
        }
    }
}
