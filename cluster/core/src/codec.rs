//! Binary encoding of everything that is stored or proposed: bincode 2, standard configuration, with a size limit.

use serde::Serialize;
use serde::de::DeserializeOwned;

/// Largest encoded value that is decoded, in bytes. A snapshot of 100,000 partitions is far smaller.
pub const MAXIMUM_DECODED_BYTES: usize = 256 * 1024 * 1024;

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("the value cannot be encoded: {0}")]
    Encode(#[from] bincode::error::EncodeError),
    #[error("the bytes cannot be decoded: {0}")]
    Decode(#[from] bincode::error::DecodeError),
    #[error("{0} unexpected bytes follow the value")]
    Trailing(usize),
    /// The value uses a feature that the requested older version does not have.
    #[error("the value cannot be stored in the format of the cluster's version")]
    Newer,
    #[error("no release has written format {0}")]
    Unreleased(u16),
}

fn configuration() -> impl bincode::config::Config {
    bincode::config::standard().with_limit::<MAXIMUM_DECODED_BYTES>()
}

pub fn encode<T: Serialize>(value: &T) -> Result<Vec<u8>, Error> {
    Ok(bincode::serde::encode_to_vec(value, configuration())?)
}

/// Decodes a value, which must use up all bytes.
pub fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, Error> {
    let (value, used) = bincode::serde::decode_from_slice(bytes, configuration())?;
    match bytes.len().checked_sub(used) {
        Some(0) | None => Ok(value),
        Some(left) => Err(Error::Trailing(left)),
    }
}
