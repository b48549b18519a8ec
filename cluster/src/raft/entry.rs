//! Encoding of commands in the log, and of the state in snapshots for followers: a version, followed by the value.
//!
//! The version is separate from the value, so that data of a newer version can be distinguished from corrupt data.

use causeway_core::codec;
use causeway_core::command::{CURRENT_VERSION, Envelope};
use causeway_core::outcome::Outcome;
use causeway_core::state::State;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::error::{Error, Fatal};

const VERSION_BYTES: usize = 2;

/// Encodes a command, and verifies that it can be decoded again. A committed entry that cannot be decoded would
/// permanently stop every node.
pub(crate) fn encode(envelope: &Envelope) -> Result<Vec<u8>, Error> {
    let unstorable = |reason: String| Error::Unstorable { reason };
    let bytes = wrap(envelope.version, envelope).map_err(|error| unstorable(error.to_string()))?;
    let back: Envelope = unwrap(&bytes, "the command").map_err(|error| unstorable(error.to_string()))?;
    if back != *envelope {
        return Err(unstorable("decoding it gives a different command".to_owned()));
    }
    Ok(bytes)
}

/// Encodes a value with a version in front.
pub(super) fn wrap<T: Serialize>(version: u16, value: &T) -> Result<Vec<u8>, codec::Error> {
    let mut bytes = version.to_be_bytes().to_vec();
    bytes.extend_from_slice(&codec::encode(value)?);
    Ok(bytes)
}

/// Decodes a value whose encoding is the same in all versions. `place` names it in errors.
pub(crate) fn unwrap<T: DeserializeOwned>(bytes: &[u8], place: &str) -> Result<T, Fatal> {
    let (_, value) = split(bytes, place)?;
    codec::decode(value).map_err(|error| undecodable(place, &error))
}

/// Applies a stored entry of any released version.
pub(crate) fn replay(state: &mut State, index: u64, envelope: &Envelope) -> Result<Outcome, Fatal> {
    state.replay(index, envelope).map_err(|error| undecodable(&format!("log entry {index}"), &error))
}

/// Separates the version from the value.
pub(super) fn split<'a>(bytes: &'a [u8], place: &str) -> Result<(u16, &'a [u8]), Fatal> {
    let (version, value) =
        bytes.split_first_chunk::<VERSION_BYTES>().ok_or_else(|| undecodable(place, &"too short"))?;
    let version = u16::from_be_bytes(*version);
    verify_version(version, place)?;
    Ok((version, value))
}

fn undecodable(place: &str, reason: &dyn std::fmt::Display) -> Fatal {
    Fatal::Undecodable { place: place.to_owned(), reason: reason.to_string() }
}

/// Rejects data of a newer version of Causeway.
pub(crate) fn verify_version(found: u16, place: &str) -> Result<(), Fatal> {
    if found > CURRENT_VERSION {
        return Err(Fatal::UnknownVersion { place: place.to_owned(), found, supported: CURRENT_VERSION });
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use causeway_core::command::{CURRENT_VERSION, Command, Envelope};
    use causeway_core::fault::Fault;
    use causeway_core::ids::{Epoch, StreamId, Timestamp};
    use causeway_core::partition::PartitionId;
    use causeway_core::topic::QueueId;
    use proptest::prelude::*;

    use super::{encode, unwrap, wrap};
    use crate::error::Fatal;

    #[test]
    fn a_newer_version_is_distinguished_from_damage() {
        let mut bytes = wrap(CURRENT_VERSION + 1, &"something that this version has never seen").unwrap();
        let newer = unwrap::<Envelope>(&bytes, "entry 7").unwrap_err();
        assert!(matches!(newer, Fatal::UnknownVersion { found, .. } if found == CURRENT_VERSION + 1), "{newer}");
        bytes[1] = 1;
        assert!(matches!(unwrap::<Envelope>(&bytes, "entry 7"), Err(Fatal::Undecodable { .. })));
    }

    #[test]
    fn a_raised_fault_can_be_stored() {
        let source = QueueId { broker: "broker-a".into(), queue: 0 };
        let command = Command::RaiseFault {
            partition: PartitionId { stream: StreamId(1), source: source.into() },
            epoch: Epoch(1),
            fault: Fault::SourceGap { from: 1, to: 9 },
        };
        encode(&Envelope { version: CURRENT_VERSION, request: 1, at: Timestamp(0), command }).unwrap();
    }

    proptest! {
        #[test]
        fn arbitrary_bytes_never_panic(bytes in prop::collection::vec(any::<u8>(), 0..200)) {
            let _ = unwrap::<Envelope>(&bytes, "entry 1");
        }
    }
}
