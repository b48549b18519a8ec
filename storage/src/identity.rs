//! Identity of a data directory, stored both in a separate file and in the database.
//!
//! The file is written last when a directory is first used, and is never removed. So if it exists without a database,
//! the database was lost. This cannot be detected if the whole directory is missing.

use std::path::{Path, PathBuf};

use causeway_core::ids::{ClusterId, NodeId};
use serde::{Deserialize, Serialize};

use crate::durable_file;
use crate::error::Error;

/// Latest supported format of the data directory, which is also the one that is written.
pub(crate) const FORMAT: u32 = 1;
const MAXIMUM_FILE_BYTES: u64 = 4096;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Identity {
    /// Format of the directory's contents.
    pub format: u32,
    pub node: NodeId,
    /// None until the node knows its cluster.
    pub cluster: Option<ClusterId>,
}

impl Identity {
    pub(crate) fn new(node: NodeId) -> Self {
        Self { format: FORMAT, node, cluster: None }
    }

    /// Rejects a newer format, and another node.
    pub(crate) fn verify(&self, directory: &Path, node: NodeId) -> Result<(), Error> {
        self.verify_format(directory)?;
        if self.node != node {
            return Err(Error::WrongNode { directory: directory.into(), found: self.node, expected: node });
        }
        Ok(())
    }

    pub(crate) fn verify_format(&self, directory: &Path) -> Result<(), Error> {
        if self.format > FORMAT {
            return Err(Error::NewerFormat { path: directory.into(), found: self.format, supported: FORMAT });
        }
        Ok(())
    }
}

fn path(directory: &Path) -> PathBuf {
    directory.join("IDENTITY")
}

/// Reads the file; none if the directory was never used.
pub(crate) fn read(directory: &Path) -> Result<Option<Identity>, Error> {
    durable_file::read_value(&path(directory), MAXIMUM_FILE_BYTES)
}

pub(crate) fn write(directory: &Path, identity: &Identity) -> Result<(), Error> {
    durable_file::write_value(&path(directory), identity)
}
