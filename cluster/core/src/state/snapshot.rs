//! Stored form of the state, by version of the command set. [`crate::compat`] decodes it.

use super::State;
use crate::version::{CURRENT_VERSION, OLDEST_VERSION};
use crate::{codec, extension};

impl State {
    /// Version of the form that [`State::to_snapshot`] writes. It follows the cluster's version, so that nodes of older
    /// builds can read snapshots during an upgrade, also if they are downgraded in the middle of it.
    #[must_use]
    pub fn stored_version(&self) -> u16 {
        self.cluster_version.clamp(OLDEST_VERSION, CURRENT_VERSION)
    }

    /// Encodes the state in the form of [`State::stored_version`]. Fails if the state needs a later version.
    pub fn to_snapshot(&self) -> Result<Vec<u8>, codec::Error> {
        let version = self.stored_version();
        if version < CURRENT_VERSION && extension::since(self) > version {
            return Err(codec::Error::Newer);
        }
        codec::encode(self)
    }
}
