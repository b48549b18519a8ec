//! Stored form of the state, by version of the command set. The forms up to version 6 are in [`frozen`].

use super::{State, frozen};
use crate::version::{CURRENT_VERSION, LAST_FROZEN_VERSION};
use crate::{codec, extension};

/// Oldest version whose form is still written.
const OLDEST_WRITTEN: u16 = 3;

impl State {
    /// Version of the form that [`State::to_snapshot`] writes. It follows the cluster's version, so that nodes of older
    /// builds can read snapshots during an upgrade, also if they are downgraded in the middle of it.
    #[must_use]
    pub fn stored_version(&self) -> u16 {
        self.cluster_version.clamp(OLDEST_WRITTEN, CURRENT_VERSION)
    }

    /// Encodes the state in the form of [`State::stored_version`]. Fails if the state needs a later version.
    pub fn to_snapshot(&self) -> Result<Vec<u8>, codec::Error> {
        match self.stored_version() {
            version @ ..=LAST_FROZEN_VERSION => frozen::encode_state(version, self),
            version if version < CURRENT_VERSION && extension::since(self) > version => Err(codec::Error::Newer),
            _ => codec::encode(self),
        }
    }

    /// Decodes a snapshot that was written with `version`.
    pub fn from_snapshot(version: u16, bytes: &[u8]) -> Result<Self, codec::Error> {
        if version <= LAST_FROZEN_VERSION { frozen::decode_state(version, bytes) } else { codec::decode(bytes) }
    }
}
