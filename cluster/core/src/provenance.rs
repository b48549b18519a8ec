//! Provenance: a property on every copied message that says where it was copied from.
//!
//! It makes copying effectively once: after a crash, the end of the target queue is read, and the copies found there
//! tell where to continue. It also distinguishes streams that write to the same topic, and prevents loops, because a
//! message is not copied to a topic that it has already passed.
//!
//! ```text
//! 1;c;7f3a9c0011223344-12.0;5;00000000000000aa,00000000000000bb;broker-a;orders;3.0;1042;1763800000123
//! | |                |  | | |                                 |        |      | |    |
//! | kind      stream id | | instance chain, origin first      broker   topic  | |    born timestamp at the origin
//! version   of cluster  | epoch                                        queue.incarnation   source offset
//!                generation
//! ```
//!
//! The source offset is written as `1042.3` if the 3 records before it were skipped (filtered, looped or skipped by an
//! operator). Each copy thereby identifies the copy before it. If that one is missing at the target, the target has a
//! gap, regardless of its own offsets.
//!
//! In names, every byte other than an ASCII letter or digit, `_`, `-`, `.`, `%` and `|` is escaped as `~XX`.
//!
//! Others can send the property again, so a stored message with provenance is a copy only if its [`seal`] holds.

pub mod seal;

use std::borrow::Cow;
use std::ops::RangeInclusive;

use crate::ids::{ClusterId, Epoch, Generation, Incarnation, InstanceIdentity, StreamId};

/// Name of the property.
pub const PROPERTY: &str = "CAUSEWAY";

/// Property that preserves other properties which had to be removed before sending (delay, timer, transaction).
pub const ORIGINAL_PROPERTY: &str = "CAUSEWAY_ORIGINAL";

/// Property with the checksum of the original body, present if the stream's transform changed the body: the lowest 31
/// bits of its CRC-32 in hexadecimal, a dot, and its length.
pub const SOURCE_BODY_PROPERTY: &str = "CAUSEWAY_SOURCE_BODY";

/// Property of a copy of a copy: for each instance of the chain but the last, the checksum of the topic there in
/// hexadecimal, or `-` if that is unknown, joined by commas.
pub const TOPICS_PROPERTY: &str = "CAUSEWAY_TOPICS";

/// Property of a dead letter with the reason why the message could not be copied.
pub const REASON_PROPERTY: &str = "CAUSEWAY_REASON";

/// Properties that each copy sets anew. Their names all start with [`PROPERTY`].
pub const HOP_PROPERTIES: [&str; 5] =
    [PROPERTY, ORIGINAL_PROPERTY, SOURCE_BODY_PROPERTY, TOPICS_PROPERTY, seal::SEAL_PROPERTY];

/// Maximum number of instances that a message may have passed. A longer chain is a loop that was not detected by
/// identity.
pub const HOP_LIMIT: usize = 8;

/// Longest property value that is parsed, in bytes.
pub const MAXIMUM_BYTES: usize = 2048;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// Regular copy; the only kind that recovery considers.
    Copy,
    /// Sent again by an operator.
    Replay,
    /// Pending delayed message, delivered on failover.
    Delayed,
    /// Original of a message that could not be copied.
    DeadLetter,
}

impl Kind {
    /// Code in the text form.
    const fn letter(self) -> u8 {
        match self {
            Self::Copy => b'c',
            Self::Replay => b'r',
            Self::Delayed => b'd',
            Self::DeadLetter => b'l',
        }
    }
}

/// Globally unique id of a stream.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct StreamKey {
    pub cluster: ClusterId,
    pub stream: StreamId,
    /// Number of times that the stream was restarted as a whole.
    pub generation: Generation,
}

/// Reason why a property value is not valid provenance.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    #[error("provenance of {0} bytes is longer than {MAXIMUM_BYTES}")]
    TooLong(usize),
    #[error("provenance has an unknown version")]
    Version,
    /// A field is missing or malformed.
    #[error("provenance has a malformed field: {0}")]
    Field(&'static str),
}

/// Parsed provenance of a copy.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Provenance<'a> {
    pub kind: Kind,
    /// The stream that made the copy.
    pub stream: StreamKey,
    /// Ownership epoch in which the copy was made.
    pub epoch: Epoch,
    /// Instances that the message passed before this copy, origin first; never empty.
    pub chain: Vec<InstanceIdentity>,
    /// Broker from which the message was copied.
    pub broker: Cow<'a, str>,
    /// Topic from which the message was copied.
    pub topic: Cow<'a, str>,
    /// Queue from which the message was copied.
    pub queue: u32,
    /// Incarnation of that queue.
    pub incarnation: Incarnation,
    /// First source offset that the copy accounts for. The records from there up to `offset` were skipped.
    pub accounts_from: i64,
    /// Source offset of the message.
    pub offset: i64,
    /// Born timestamp at the origin, in ms since 1970.
    pub born_timestamp: i64,
}

impl Provenance<'_> {
    /// Parses a property value. Fails for anything that [`ProvenanceWriter`] does not write.
    pub fn parse(value: &[u8]) -> Result<Provenance<'_>, Error> {
        if value.len() > MAXIMUM_BYTES {
            return Err(Error::TooLong(value.len()));
        }
        let text = std::str::from_utf8(value).map_err(|_| Error::Field("text"))?;
        let mut fields = text.split(';');
        let mut next = |name: &'static str| fields.next().ok_or(Error::Field(name));
        if next("version")? != "1" {
            return Err(Error::Version);
        }
        let kind = match next("kind")? {
            "c" => Kind::Copy,
            "r" => Kind::Replay,
            "d" => Kind::Delayed,
            "l" => Kind::DeadLetter,
            _ => return Err(Error::Field("kind")),
        };
        let stream = parse_stream(next("stream")?)?;
        let epoch = Epoch(number(next("epoch")?, "epoch")?);
        let chain = parse_chain(next("chain")?)?;
        let broker = unescape(next("broker")?)?;
        let topic = unescape(next("topic")?)?;
        let (queue, incarnation) = next("queue")?.split_once('.').ok_or(Error::Field("queue"))?;
        let (accounts_from, offset) = parse_offset(next("offset")?)?;
        let provenance = Provenance {
            kind,
            stream,
            epoch,
            chain,
            broker,
            topic,
            queue: number(queue, "queue")?,
            incarnation: Incarnation(number(incarnation, "incarnation")?),
            accounts_from,
            offset,
            born_timestamp: number(next("born")?, "born")?,
        };
        if fields.next().is_some() {
            return Err(Error::Field("end"));
        }
        Ok(provenance)
    }
}

/// Writes the provenance of one partition's records. The parts that are the same for all records are prepared once.
#[derive(Debug, Clone)]
pub struct ProvenanceWriter {
    before_chain: Vec<u8>,
    /// The source instance, which is last in the chain, and the fields up to the queue.
    after_passed: Vec<u8>,
    /// `before_chain` and `after_passed` in one piece, for messages without earlier copies, which are the most
    /// frequent.
    produced: Vec<u8>,
    is_sealed: bool,
}

impl ProvenanceWriter {
    /// Prepares the provenance for messages from the instance `source`.
    #[must_use]
    pub fn new(
        stream: StreamKey,
        epoch: Epoch,
        source: InstanceIdentity,
        broker: &str,
        topic: &str,
        queue: u32,
        incarnation: Incarnation,
    ) -> Self {
        let before = format!("1;c;{}-{}.{};{};", stream.cluster, stream.stream, stream.generation, epoch);
        let mut after_passed = Vec::new();
        push_hex(&mut after_passed, source.0);
        let after = format!(";{};{};{}.{};", escape(broker), escape(topic), queue, incarnation);
        after_passed.extend_from_slice(after.as_bytes());
        let before_chain = before.into_bytes();
        let produced = [before_chain.as_slice(), after_passed.as_slice()].concat();
        Self { before_chain, after_passed, produced, is_sealed: false }
    }

    /// Sets whether the copies get a [`seal`]. The cluster's version decides that.
    #[must_use]
    pub fn sealed(self, is_sealed: bool) -> Self {
        Self { is_sealed, ..self }
    }

    #[must_use]
    pub fn is_sealed(&self) -> bool {
        self.is_sealed
    }

    /// Changes the kind.
    #[must_use]
    pub fn with_kind(mut self, kind: Kind) -> Self {
        // The kind follows the version and a separator.
        for prepared in [&mut self.before_chain, &mut self.produced] {
            if let Some(letter) = prepared.get_mut(2) {
                *letter = kind.letter();
            }
        }
        self
    }

    /// Appends the property value. The record has the last offset of `accounts_for`; the others were skipped. `passed`
    /// is the chain in the message's own provenance, empty if it was produced at the source, which is appended.
    #[inline]
    pub fn write(
        &self,
        out: &mut Vec<u8>,
        passed: &[InstanceIdentity],
        accounts_for: RangeInclusive<i64>,
        born_timestamp: i64,
    ) {
        if passed.is_empty() {
            out.extend_from_slice(&self.produced);
        } else {
            out.extend_from_slice(&self.before_chain);
            for identity in passed {
                push_hex(out, identity.0);
                out.push(b',');
            }
            out.extend_from_slice(&self.after_passed);
        }
        push_decimal(out, *accounts_for.end());
        let left_out = accounts_for.end().saturating_sub(*accounts_for.start());
        if left_out > 0 {
            out.push(b'.');
            push_decimal(out, left_out);
        }
        out.push(b';');
        push_decimal(out, born_timestamp);
    }
}

fn parse_stream(text: &str) -> Result<StreamKey, Error> {
    let malformed = Error::Field("stream");
    let (cluster, rest) = text.split_once('-').ok_or(malformed)?;
    let (stream, generation) = rest.split_once('.').ok_or(malformed)?;
    Ok(StreamKey {
        cluster: ClusterId(hex(cluster).ok_or(malformed)?),
        stream: StreamId(number(stream, "stream")?),
        generation: Generation(number(generation, "generation")?),
    })
}

/// First source offset that a copy accounts for, and its own source offset.
fn parse_offset(text: &str) -> Result<(i64, i64), Error> {
    let Some((offset, left_out)) = text.split_once('.') else {
        let offset = number(text, "offset")?;
        return Ok((offset, offset));
    };
    let offset: i64 = number(offset, "offset")?;
    let left_out: i64 = number(left_out, "offset")?;
    let first = offset.checked_sub(left_out).filter(|_| left_out > 0);
    Ok((first.ok_or(Error::Field("offset"))?, offset))
}

fn parse_chain(text: &str) -> Result<Vec<InstanceIdentity>, Error> {
    // Above the hop limit, so that a chain that reached the limit is parsed and rejected with a specific error.
    let chain: Option<Vec<_>> =
        text.split(',').take(HOP_LIMIT + 2).map(|item| hex(item).map(InstanceIdentity)).collect();
    chain.filter(|chain| chain.len() <= HOP_LIMIT + 1).ok_or(Error::Field("chain"))
}

fn hex(text: &str) -> Option<u64> {
    let well_formed = text.len() == 16 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
    well_formed.then(|| u64::from_str_radix(text, 16).ok()).flatten()
}

fn number<T: std::str::FromStr>(text: &str, name: &'static str) -> Result<T, Error> {
    text.parse().map_err(|_| Error::Field(name))
}

const HEX_DIGITS: [u8; 16] = *b"0123456789abcdef";

#[inline]
fn hex_digit(value: u64) -> u8 {
    usize::try_from(value & 0xf).ok().and_then(|index| HEX_DIGITS.get(index)).copied().unwrap_or(b'0')
}

fn push_hex(out: &mut Vec<u8>, value: u64) {
    for shift in (0..16).rev() {
        out.push(hex_digit(value >> (shift * 4)));
    }
}

#[inline]
fn push_decimal(out: &mut Vec<u8>, value: i64) {
    out.extend_from_slice(itoa::Buffer::new().format(value).as_bytes());
}

fn is_plain(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'-' | b'.' | b'%' | b'|')
}

fn escape(text: &str) -> Cow<'_, str> {
    if text.bytes().all(is_plain) {
        return Cow::Borrowed(text);
    }
    let mut out = String::with_capacity(text.len() + 8);
    for byte in text.bytes() {
        if is_plain(byte) {
            out.push(char::from(byte));
        } else {
            out.push('~');
            out.push(char::from(hex_digit(u64::from(byte >> 4))));
            out.push(char::from(hex_digit(u64::from(byte))));
        }
    }
    Cow::Owned(out)
}

fn unescape(text: &str) -> Result<Cow<'_, str>, Error> {
    if !text.contains('~') {
        return Ok(Cow::Borrowed(text));
    }
    let malformed = Error::Field("name");
    let mut out = Vec::with_capacity(text.len());
    let mut rest = text.bytes();
    while let Some(byte) = rest.next() {
        if byte != b'~' {
            out.push(byte);
            continue;
        }
        let high = rest.next().and_then(|byte| char::from(byte).to_digit(16)).ok_or(malformed)?;
        let low = rest.next().and_then(|byte| char::from(byte).to_digit(16)).ok_or(malformed)?;
        out.push(u8::try_from(high * 16 + low).map_err(|_| malformed)?);
    }
    String::from_utf8(out).map(Cow::Owned).map_err(|_| malformed)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn key() -> StreamKey {
        StreamKey { cluster: ClusterId(0x7f3a_9c00_1122_3344), stream: StreamId(12), generation: Generation(0) }
    }

    #[test]
    fn writes_the_documented_form() {
        let writer =
            ProvenanceWriter::new(key(), Epoch(5), InstanceIdentity(0xbb), "broker-a", "orders", 3, Incarnation(0));
        let mut out = Vec::new();
        writer.write(&mut out, &[InstanceIdentity(0xaa)], 1042..=1042, 1_763_800_000_123);
        let expected =
            "1;c;7f3a9c0011223344-12.0;5;00000000000000aa,00000000000000bb;broker-a;orders;3.0;1042;1763800000123";
        assert_eq!(String::from_utf8(out.clone()).unwrap(), expected);
        for kind in [Kind::Copy, Kind::Replay, Kind::Delayed, Kind::DeadLetter] {
            for passed in [&[][..], &[InstanceIdentity(0xaa)]] {
                let mut out = Vec::new();
                writer.clone().with_kind(kind).write(&mut out, passed, 1042..=1042, 0);
                assert_eq!(Provenance::parse(&out).unwrap().kind, kind);
            }
        }
        out.clear();
        writer.write(&mut out, &[InstanceIdentity(0xaa)], 1039..=1042, 1_763_800_000_123);
        assert_eq!(String::from_utf8(out).unwrap(), expected.replace(";1042;", ";1042.3;"));
    }

    #[test]
    fn malformed_provenance_is_rejected() {
        let good = "1;c;7f3a9c0011223344-12.0;5;00000000000000aa;b;t;3.0;1042;17";
        assert!(Provenance::parse(good.as_bytes()).is_ok());
        assert_eq!(Provenance::parse(good.replacen('1', "2", 1).as_bytes()), Err(Error::Version));
        for bad in [
            good.replace(";c;", ";x;"),
            good.replace("3.0", "3"),
            format!("{good};extra"),
            good.replace("aa;", ";"),
            good.replace(";17", ""),
            good.replace(";b;", ";~4;"),
            good.replace("1042", "1042."),
            good.replace("1042", "1042.0"),
            good.replace("1042", "1042.-1"),
            good.replace("1042", "-9223372036854775808.1"),
        ] {
            assert!(Provenance::parse(bad.as_bytes()).is_err(), "{bad}");
        }
        assert!(matches!(Provenance::parse(&vec![b'1'; MAXIMUM_BYTES + 1]), Err(Error::TooLong(_))));
    }

    proptest! {
        #[test]
        fn provenance_round_trips(
            broker in "\\PC{0,40}", topic in "[%|a-zA-Z0-9_-]{1,127}", queue: u32, incarnation: u32, offset: i64,
            left_out in 0..i64::MAX, born: i64, epoch: u64, chain in proptest::collection::vec(any::<u64>(), 0..HOP_LIMIT),
        ) {
            let passed: Vec<_> = chain.into_iter().map(InstanceIdentity).collect();
            let source = InstanceIdentity(1);
            let (epoch, incarnation) = (Epoch(epoch), Incarnation(incarnation));
            let writer = ProvenanceWriter::new(key(), epoch, source, &broker, &topic, queue, incarnation);
            let mut out = Vec::new();
            let accounts_from = offset.saturating_sub(left_out);
            prop_assume!(offset.checked_sub(accounts_from).is_some());
            writer.write(&mut out, &passed, accounts_from..=offset, born);
            prop_assert!(!out.iter().any(|byte| matches!(byte, 1 | 2)));
            let read = Provenance::parse(&out).unwrap();
            let mut expected_chain = passed;
            expected_chain.push(source);
            prop_assert_eq!(read, Provenance {
                kind: Kind::Copy, stream: key(), epoch, chain: expected_chain, broker: Cow::Owned(broker),
                topic: Cow::Owned(topic), queue, incarnation, accounts_from, offset,
                born_timestamp: born,
            });
        }

        #[test]
        fn arbitrary_bytes_never_panic(bytes in proptest::collection::vec(any::<u8>(), 0..300)) {
            let _ = Provenance::parse(&bytes);
        }
    }
}
