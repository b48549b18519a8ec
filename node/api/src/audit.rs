//! The audit trail.

use causeway_core::audit::{Change, Hash, Record, Request};
use causeway_core::ids::Timestamp;
use causeway_core::name::Name;
use serde::{Deserialize, Serialize};

/// A request of a user, and its result. A line of an export has the same fields.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct AuditRecord {
    /// Counts all records from 1 on.
    pub number: u64,
    /// When.
    pub at: Timestamp,
    /// Who.
    pub user: Name,
    /// From which address; empty where that is not known.
    pub address: String,
    /// Requested action, as `stream.pause`.
    pub action: String,
    /// With what.
    pub subject: String,
    /// Requested changes; empty texts for nothing. Secrets are never among them.
    pub changes: Vec<Change>,
    /// `done`, or the code of the refusal.
    pub result: String,
    /// `hash` of the record before, 64 hexadecimal digits; zeros for the first.
    pub previous: String,
    /// SHA-256 over the record and `previous`.
    pub hash: String,
    /// True if `******` stands for a credential that an earlier release recorded. The node has checked `hash`, which
    /// covers the record as it is stored.
    #[serde(default, skip_serializing_if = "crate::change::is_default")]
    pub redacted: bool,
}

impl AuditRecord {
    /// A record behind another one.
    #[must_use]
    pub fn new(record: &Record, previous: &Hash) -> Self {
        let Record { number, at, request, result, hash } = record.clone();
        let Request { user, address, action, subject, changes } = request;
        let (previous, hash) = (hex::encode(previous), hex::encode(hash));
        Self { number, at, user, address, action, subject, changes, result, previous, hash, redacted: false }
    }

    /// True if the hash belongs to what the record says.
    #[must_use]
    pub fn is_intact(&self) -> bool {
        let Self { number, at, user, address, action, subject, changes, result, previous, hash, .. } = self.clone();
        let request = Request { user, address, action, subject, changes };
        let record = Record { number, at, request, result, hash: Hash::default() };
        read(&previous).is_some_and(|previous| hex::encode(record.digest(&previous)) == hash)
    }
}

fn read(digits: &str) -> Option<Hash> {
    let mut hash = Hash::default();
    hex::decode_to_slice(digits, &mut hash).ok().map(|()| hash)
}
