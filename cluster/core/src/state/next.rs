//! Stored form of the latest released version, for upgrade-test builds that support one version more.
//!
//! bincode writes fields one after the other, so that form is the one of this build without its last field, the marks.

use super::State;
use crate::codec;

pub(super) fn encode(state: &State) -> Result<Vec<u8>, codec::Error> {
    let mut bytes = codec::encode(state)?;
    bytes.truncate(bytes.len().saturating_sub(codec::encode(&state.marks)?.len()));
    Ok(bytes)
}

pub(super) fn decode(bytes: &[u8]) -> Result<State, codec::Error> {
    codec::decode(&[bytes, &codec::encode(&0_u64)?].concat())
}
