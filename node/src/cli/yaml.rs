//! Reads and writes YAML without changing any scalar.
//!
//! YAML libraries guess the type of a plain scalar where the target does not name one: `NO` becomes false, `0532`
//! becomes 532.0, and `1.10` becomes 1.1. Here a scalar keeps its text, and the field that receives it decides. In a
//! field for any JSON, only JSON's own spellings of numbers, `true`, `false` and `null` are not strings.
//!
//! Reading order: [`tree`] (syntax), `read` (types), `write`.

mod read;
#[cfg(test)]
mod tests;
mod write;

use causeway_admin::yaml::{Error, tree};
use serde::de::DeserializeOwned;

pub(super) use self::write::to_string;

/// Maximum size of the aliases of a document when they are expanded, in bytes.
const MAXIMUM_ALIAS_BYTES: usize = 64 * 1024 * 1024;

/// Reads a document.
///
/// # Errors
/// The first fault.
pub(super) fn from_str<T: DeserializeOwned>(text: &str) -> Result<T, Error> {
    let mut alias_bytes = MAXIMUM_ALIAS_BYTES;
    let root = tree::parse(text, &mut alias_bytes)?;
    T::deserialize(read::Reader { node: &root, key: "" }).map_err(|error| error.at(root.line, ""))
}
