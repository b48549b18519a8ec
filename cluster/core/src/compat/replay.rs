//! Gives log entries of older versions exactly the effect that they had.
//!
//! Replicas have their snapshots at different entries, and those of the previous release still apply the old rules. An
//! entry with another effect would make them diverge. So each rule that has changed asks one of the guards here.
//! They are false once a cluster is converted, for every entry that a node can propose. `tests/old_logs.rs` compares
//! the results with those of release 0.3.0.

use crate::codec;
use crate::command::{Envelope, OLDEST_VERSION};
use crate::outcome::Outcome;
use crate::state::{Entry, State};
use crate::version::LAST_FROZEN_VERSION;

/// Version of the first few entries of a cluster, up to release 0.3.0.
const FOUNDING: u16 = 3;
const FIRST_RELEASED: u16 = 5;

impl Entry {
    /// True up to version 7. Such an entry can follow the end of an upgrade, if it was in flight then.
    pub(crate) fn is_old(self) -> bool {
        self.version < OLDEST_VERSION
    }

    /// True for the first entries of a cluster, in which a repeated start of a node counted again.
    pub(crate) fn is_founding(self) -> bool {
        self.version <= FOUNDING
    }
}

impl State {
    /// True if the cluster has to be converted before a node works with it.
    #[must_use]
    pub fn needs_conversion(&self) -> bool {
        (1..OLDEST_VERSION).contains(&self.cluster_version)
    }

    /// True up to version 6, in which links knew nothing of each other, and buses nothing of links.
    pub(crate) fn has_lone_links(&self) -> bool {
        (1..=LAST_FROZEN_VERSION).contains(&self.cluster_version)
    }

    /// Like [`State::apply`], for a stored entry. Fails for a version that no release has copied with.
    pub fn replay(&mut self, index: u64, envelope: &Envelope) -> Result<Outcome, codec::Error> {
        if envelope.version < FIRST_RELEASED && !self.partitions.is_empty() {
            return Err(codec::Error::Unreleased(envelope.version));
        }
        Ok(self.apply(index, envelope))
    }
}
