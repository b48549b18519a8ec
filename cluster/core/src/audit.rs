//! Audit trail: a hash chain of the changes that users requested.
//!
//! Each record's hash covers the record and the hash of the previous one, so an altered or missing record breaks the
//! chain. Anyone who kept a copy, or only its last hash, can verify that the trail still continues it.

use std::collections::VecDeque;
use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use crate::ids::Timestamp;
use crate::name::Name;

/// Number of records that are kept. Older ones exist only in exports.
pub const MAXIMUM_RECORDS: usize = 10_000;

/// Total text size of the kept records, in bytes.
pub const MAXIMUM_BYTES: usize = 4 << 20;

pub type Hash = [u8; 32];

/// A change that a user requested.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Request {
    pub user: Name,
    /// Client address; empty if unknown.
    pub address: String,
    /// The action, such as `stream.pause`.
    pub action: String,
    /// Name of the object that is changed, such as a stream.
    pub subject: String,
    pub changes: Vec<Change>,
}

impl Request {
    /// All texts, in the order in which [`Record::digest`] hashes them.
    fn texts(&self) -> impl Iterator<Item = &str> {
        let Self { user, address, action, subject, changes } = self;
        let changes = changes.iter().flat_map(|change| [change.field.as_str(), &change.before, &change.after]);
        [user.as_str(), address, action, subject].into_iter().chain(changes)
    }

    #[must_use]
    pub fn text_bytes(&self) -> usize {
        self.texts().map(str::len).sum()
    }
}

/// Old and new value of a field, as the API writes them; empty for none. Secrets are never included.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Change {
    /// Path of the field, such as `source.filter.tag`.
    pub field: String,
    /// Value before the change.
    pub before: String,
    /// Requested value.
    pub after: String,
}

impl fmt::Display for Change {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { field, before, after } = self;
        match (before.as_str(), after.as_str()) {
            ("", after) => write!(formatter, "{field} {after}"),
            (before, "") => write!(formatter, "{field} no longer {before}"),
            (before, after) => write!(formatter, "{field} {before} -> {after}"),
        }
    }
}

/// A request and its result.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Record {
    /// Sequence number, counted from 1.
    pub number: u64,
    /// Wall clock of the node that received the request.
    pub at: Timestamp,
    pub request: Request,
    /// `done`, or the code of the refusal.
    pub result: String,
    /// [`Record::digest`] with the previous record's hash.
    pub hash: Hash,
}

impl Record {
    /// Hash of this record in the chain, given the previous record's hash: SHA-256 of `before`, followed by number,
    /// time in milliseconds, user, address, action, subject, then field, before and after of each change, and the
    /// result. Each is text, prefixed with its length in bytes (8 bytes, big-endian).
    #[must_use]
    pub fn digest(&self, before: &Hash) -> Hash {
        let Self { number, at, request, result, hash: _ } = self;
        let (number, at) = (number.to_string(), at.0.to_string());
        let mut hasher = Sha256::new_with_prefix(before);
        for text in [number.as_str(), &at].into_iter().chain(request.texts()).chain([result.as_str()]) {
            hasher.update(u64::try_from(text.len()).unwrap_or(u64::MAX).to_be_bytes());
            hasher.update(text);
        }
        hasher.finalize().into()
    }

    fn text_bytes(&self) -> usize {
        self.request.text_bytes().saturating_add(self.result.len())
    }
}

/// The latest records.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Trail {
    pub(crate) records: VecDeque<Arc<Record>>,
    pub(crate) bytes: usize,
    /// Hash of the last record that was dropped.
    pub(crate) before: Hash,
}

impl Trail {
    /// The records, oldest first.
    pub fn records(&self) -> impl DoubleEndedIterator<Item = &Record> + ExactSizeIterator {
        self.records.iter().map(|record| &**record)
    }

    /// Hash of the record before the oldest kept one; zeros if that one is the first of all.
    #[must_use]
    pub fn before(&self) -> &Hash {
        &self.before
    }

    /// Appends a record, and drops the oldest ones while a limit is exceeded.
    pub(crate) fn add(&mut self, request: Request, at: Timestamp, result: String) {
        let (number, before) = self.records.back().map_or((0, self.before), |last| (last.number, last.hash));
        let mut record = Record { number: number.saturating_add(1), at, request, result, hash: Hash::default() };
        record.hash = record.digest(&before);
        self.bytes = self.bytes.saturating_add(record.text_bytes());
        self.records.push_back(Arc::new(record));
        while self.records.len() > MAXIMUM_RECORDS || (self.bytes > MAXIMUM_BYTES && self.records.len() > 1) {
            let Some(oldest) = self.records.pop_front() else { break };
            self.bytes = self.bytes.saturating_sub(oldest.text_bytes());
            self.before = oldest.hash;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn request(subject: &str) -> Request {
        Request {
            user: Name::new("ann").unwrap(),
            address: "127.0.0.1".to_owned(),
            action: "stream.pause".to_owned(),
            subject: subject.to_owned(),
            changes: vec![Change { field: "desired".to_owned(), before: "running".to_owned(), after: String::new() }],
        }
    }

    fn is_whole(trail: &Trail) -> bool {
        let mut before = *trail.before();
        trail.records().all(|record| {
            let is_next = record.hash == record.digest(&before);
            before = record.hash;
            is_next
        })
    }

    #[test]
    fn dropping_the_oldest_records_keeps_the_hash_chain_valid() {
        let mut trail = Trail::default();
        for number in 0..MAXIMUM_RECORDS + 3 {
            trail.add(request(&number.to_string()), Timestamp(1), "done".to_owned());
        }
        let numbers: Vec<u64> = trail.records().map(|record| record.number).collect();
        assert_eq!((numbers.len(), numbers[0]), (MAXIMUM_RECORDS, 4));
        assert!(is_whole(&trail));
        for _ in 0..3 {
            trail.add(request(&"x".repeat(MAXIMUM_BYTES)), Timestamp(1), "done".to_owned());
        }
        assert_eq!(trail.records().len(), 1, "one is kept, however long");
        assert!(is_whole(&trail));
    }

    /// Other programs verify exports with this hash, also years later.
    #[test]
    fn the_hash_is_as_documented() {
        let change = |field: &str, after: &str| Change {
            field: field.to_owned(),
            before: String::new(),
            after: after.to_owned(),
        };
        let request = Request {
            user: Name::new("admin").unwrap(),
            address: "127.0.0.1".to_owned(),
            action: "user.create".to_owned(),
            subject: "payments-team".to_owned(),
            changes: vec![change("role", "operator"), change("streams", "[\"payments-*\"]")],
        };
        let (at, result) = (Timestamp(1_797_634_392_714), "done".to_owned());
        let record = Record { number: 4, at, request, result, hash: Hash::default() };
        let hash = record.digest(&[7; 32]).map(|byte| format!("{byte:02x}")).concat();
        assert_eq!(hash, "a19a85edd40d5a1eb7e1adcb31a691c8247fa7658ba523f46702e200dd56ead7");
    }

    #[test]
    fn a_text_that_moves_from_one_field_to_the_next_changes_the_hash() {
        let mut trail = Trail::default();
        trail.add(request("ab"), Timestamp(1), "done".to_owned());
        let record = trail.records().next().unwrap();
        let mut other = record.clone();
        (other.request.action, other.request.subject) = ("stream.pausea".to_owned(), "b".to_owned());
        assert_ne!(other.digest(trail.before()), record.hash);
    }
}
