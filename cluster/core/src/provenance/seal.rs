//! The seal of a copy: what its broker stores beside the provenance, as Causeway sent it (ADR 47).
//!
//! An application can send all properties again, but its client sets a new born timestamp and mostly a new unique key.
//!
//! ```text
//! 9f3c01aa;5e1d77b0;1763800000000;0;0
//! |        |        |             | doubts
//! |        |        |             reconsume count
//! |        |        born timestamp of the send
//! |        checksum of the unique key, or -
//! checksum of the provenance
//! ```

use super::{hex_digit, push_decimal};

/// Name of the property.
pub const SEAL_PROPERTY: &str = "CAUSEWAY_SEAL";

/// First version of the command set at which copies are sealed.
pub(crate) const SEALED_SINCE: u16 = 9;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Seal {
    /// [`checksum`] of the provenance. Earlier releases pass a seal on with another provenance, which voids it.
    pub provenance: u32,
    /// [`checksum`] of the unique key; none if the copy was sent without one, so that its broker may add one.
    pub unique_key: Option<u32>,
    /// Born timestamp of the send, in ms since 1970.
    pub born_timestamp: i64,
    pub reconsume_times: i32,
    /// Number of times in a row that the message was taken for a new one on weak evidence.
    pub doubts: u8,
}

impl Seal {
    /// Parses a property value; none if it is malformed. Ignores further fields, which later releases may add.
    #[must_use]
    pub fn parse(value: &[u8]) -> Option<Self> {
        let mut fields = str::from_utf8(value).ok()?.split(';');
        let hex = |text: &str| u32::from_str_radix(text, 16).ok();
        Some(Self {
            provenance: hex(fields.next()?)?,
            unique_key: match fields.next()? {
                "-" => None,
                text => Some(hex(text)?),
            },
            born_timestamp: fields.next()?.parse().ok()?,
            reconsume_times: fields.next()?.parse().ok()?,
            doubts: fields.next()?.parse().ok()?,
        })
    }

    /// Appends the property value.
    pub fn write(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&hex(self.provenance));
        out.push(b';');
        match self.unique_key {
            Some(key) => out.extend_from_slice(&hex(key)),
            None => out.push(b'-'),
        }
        for number in [self.born_timestamp, self.reconsume_times.into(), self.doubts.into()] {
            out.push(b';');
            push_decimal(out, number);
        }
    }
}

/// Formats the seals of a queue's copies. Those of a batch differ only in their checksums, so the rest is reused.
#[derive(Debug, Default)]
pub struct SealWriter {
    /// The seal that was last written whole, with checksums of zero.
    pattern: Option<Seal>,
    value: Vec<u8>,
}

impl SealWriter {
    #[inline]
    pub fn set(&mut self, seal: Seal) {
        let pattern = Some(Seal { provenance: 0, unique_key: seal.unique_key.map(|_| 0), ..seal });
        if pattern == self.pattern
            && let Some(key) = seal.unique_key
            && let Some(checksums) = self.value.first_chunk_mut::<17>()
        {
            checksums[..8].copy_from_slice(&hex(seal.provenance));
            checksums[9..].copy_from_slice(&hex(key));
        } else {
            self.pattern = pattern;
            self.value.clear();
            seal.write(&mut self.value);
        }
    }

    /// Property value of the last seal.
    #[must_use]
    pub fn value(&self) -> &[u8] {
        &self.value
    }
}

#[inline]
fn hex(value: u32) -> [u8; 8] {
    [28, 24, 20, 16, 12, 8, 4, 0].map(|shift| hex_digit(u64::from(value >> shift)))
}

/// Checksum in a seal. Takes eight bytes at a time, because each copy needs two. Copies store it, so its definition
/// must never change.
#[inline]
#[must_use]
pub fn checksum(bytes: &[u8]) -> u32 {
    let mix = |state: u64, word: u64| (state.rotate_left(29) ^ word).wrapping_mul(0x9E37_79B9_7F4A_7C15);
    let (words, rest) = bytes.as_chunks::<8>();
    let state = words.iter().fold(1, |state, word| mix(state, u64::from_le_bytes(*word)));
    let last = rest.iter().fold(1, |word: u64, byte| (word << 8) | u64::from(*byte));
    let [high @ .., _, _, _, _] = mix(state, last).to_be_bytes();
    u32::from_be_bytes(high)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn the_form_and_the_checksum_never_change() {
        let seal = Seal {
            provenance: checksum(b"1;c;7f3a9c0011223344-12.0;5;00000000000000aa;b;t;3.0;1042;17"),
            unique_key: Some(checksum(b"7F0000010001")),
            born_timestamp: 1_763_800_000_000,
            reconsume_times: 2,
            doubts: 1,
        };
        let mut out = Vec::new();
        seal.write(&mut out);
        assert_eq!(str::from_utf8(&out), Ok("c962ad9b;5afef869;1763800000000;2;1"));
        assert_eq!(Seal::parse(&[&out[..], b";later"].concat()), Some(seal));
        assert_eq!(Seal::parse(b"00000001;-;5;0"), None);
    }

    proptest! {
        #[test]
        fn a_seal_round_trips(
            provenance: u32, unique_key: Option<u32>, born_timestamp: i64, reconsume_times: i32, doubts: u8,
        ) {
            let (seal, mut out) = (Seal { provenance, unique_key, born_timestamp, reconsume_times, doubts }, Vec::new());
            seal.write(&mut out);
            prop_assert_eq!(Seal::parse(&out), Some(seal));
        }

        #[test]
        fn a_writer_keeps_nothing_wrong_of_earlier_seals(
            seals in proptest::collection::vec((any::<(u32, Option<u32>)>(), 9..11_i64, 0..2_i32, 0..2_u8), 1..60),
        ) {
            let mut writer = SealWriter::default();
            for ((provenance, unique_key), born_timestamp, reconsume_times, doubts) in seals {
                let seal = Seal { provenance, unique_key, born_timestamp, reconsume_times, doubts };
                writer.set(seal);
                prop_assert_eq!(Seal::parse(writer.value()), Some(seal));
            }
        }
    }
}
