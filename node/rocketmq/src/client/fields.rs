//! Writes and reads the fields that many requests have.

use std::collections::hash_map::DefaultHasher;
use std::hash::{Hash as _, Hasher as _};

use serde_json::Value;

use crate::error::Error;
use crate::route::Queue;
use crate::wire::frame::{Fields, Frame};
use crate::wire::json;

/// Initial capacity for the fields of a pull, the most frequent request.
const LIKELY_FIELDS: usize = 16;
const LIKELY_BYTES: usize = 512;

/// Spreads queues over connections.
pub(crate) fn hash(queue: &Queue) -> u64 {
    let mut hasher = DefaultHasher::new();
    queue.hash(&mut hasher);
    hasher.finish()
}

/// Fields that name a queue. Proxies need `bname`, because they have no queues of their own.
pub(crate) fn queue_fields(queue: &Queue) -> Fields {
    let mut fields = Fields::with_capacity(LIKELY_BYTES, LIKELY_FIELDS);
    fields.push("topic", &queue.topic);
    fields.push("queueId", queue.id);
    fields.push("bname", &queue.broker);
    fields
}

/// Parses a body as JSON, including the non-standard forms that fastjson writes.
pub(crate) fn body_json(address: &str, answer: &Frame) -> Result<Value, Error> {
    json::parse(&answer.body).map_err(|error| Error::malformed(address, error))
}

/// Parses a required header field.
pub(crate) fn field<T: std::str::FromStr>(address: &str, answer: &Frame, name: &'static str) -> Result<T, Error> {
    answer.fields.parse(name).map_err(|error| Error::malformed(address, error))
}

/// Adds the address to an error from a parser that does not know it.
pub(crate) fn with_address(error: Error, address: &str) -> Error {
    match error {
        Error::Malformed { reason, .. } => Error::Malformed { address: address.to_owned(), reason },
        other => other,
    }
}
