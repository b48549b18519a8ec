//! Messages between an owner and a relay.
//!
//! An [`Ask`] opens a byte stream. Each message on it is an [`Answer`]: 4 bytes with the length of its head
//! (big-endian), the head, and for a batch its records in the brokers' format, compressed. Both sides belong to the
//! same cluster, but input is still checked: lengths are compared with limits before memory is allocated, and the owner
//! validates records like those of a broker.

use std::time::Duration;

use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};
use causeway_core::codec;
use causeway_core::error_code::ErrorCode;
use causeway_core::ids::InstanceIdentity;
use causeway_core::name::Name;
use causeway_core::rules::Rules;
use causeway_core::stream::SlaveReads;
use causeway_core::topic::QueueId;
use causeway_otlp::SpanContext;
use causeway_replication::Share;
use causeway_replication::ports::Last;
use causeway_replication::ports::{Bounds, LeftOut};
use causeway_replication::request_error::RequestError;
use causeway_replication::traces::{Contexts, Outcome, Sampling};
use causeway_rocketmq::wire::record::{Record, decode_records, encode_record};
use serde::{Deserialize, Serialize};

use crate::relay::compression::{Compression, Packing, pack, unpack};

/// Room for a usual head in front of the records, so that they need not be copied behind it.
const HEAD_ROOM: usize = 128;

/// Maximum head of a reply, in bytes.
const MAXIMUM_HEAD_BYTES: usize = 128 * 1024;

/// Maximum uncompressed size of a batch, in bytes: the largest reply of a broker, and the records collected before it.
const MAXIMUM_BATCH_BYTES: usize = 18 * 1024 * 1024;

/// Maximum number of pieces in a batch. Keeps its head small.
const MAXIMUM_PIECES: usize = 1024;

/// Maximum number of traced messages in a batch, for the same reason.
const MAXIMUM_TRACES: usize = 1024;

/// Maximum length of an error text, in characters.
const MAXIMUM_WORDS: usize = 512;

/// Queue of an instance, as committed by the cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RelayedQueue {
    pub instance: Name,
    /// Connection version of the instance. A node that has another version refuses to relay.
    pub version: u64,
    pub topic: String,
    pub queue: QueueId,
    pub slave_reads: SlaveReads,
}

/// Request to a relay.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Ask {
    pub(crate) place: RelayedQueue,
    /// Do not read from a slave for a while if the master is alive.
    pub(crate) leave_slave: bool,
    pub(crate) wanted: Wanted,
}

/// The order of the variants is part of the format. Add new ones at the end.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Wanted {
    /// Batches from an offset on, without end.
    Follow(Follow),
    /// One read that returns immediately.
    Read { offset: i64, maximum_messages: u32 },
    /// Minimum and maximum offset of the queue.
    Bounds,
    /// First offset stored at or after a time.
    OffsetAt(i64),
    /// Like `Follow`, limited to the messages of one lane.
    FollowLane(Follow, Share),
    /// Like `Follow` and `FollowLane`, limited to messages that pass the rules, which check more than tags. A node that
    /// does not know these rules, or has another [`causeway_rules::REVISION`], refuses it and is asked again without
    /// them. So a relay of another release never drops a message that the owner would copy.
    FollowRules {
        follow: Follow,
        share: Option<Share>,
        region: Name,
        /// Without the namespace of its instance.
        topic: String,
        rules: Box<Rules>,
        revision: u16,
    },
    /// Read limit for history of the queue's broker.
    HistoryLimit,
    /// Like any of the three `Follow` requests, with tracing near the source.
    FollowTraced { follow: Follow, share: Option<Share>, screened: Option<Screened>, sampling: Sampling },
    /// Like any of these, and only messages that have passed the topic with this checksum are loops.
    FollowTo {
        follow: Follow,
        share: Option<Share>,
        screened: Option<Screened>,
        sampling: Option<Sampling>,
        topic: u32,
    },
    /// Like `Read`, with zeros in place of the bodies. Their lengths and checksums stay.
    Digests { offset: i64, maximum_messages: u32 },
}

/// Rules applied by a relay, as in [`Wanted::FollowRules`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Screened {
    pub(crate) region: Name,
    /// Without the namespace of its instance.
    pub(crate) topic: String,
    pub(crate) rules: Box<Rules>,
    pub(crate) revision: u16,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Follow {
    /// First offset.
    pub(crate) from: i64,
    /// Maximum number of messages of the first pull. Doubles with each pull.
    pub(crate) maximum_messages: u32,
    /// Maximum number of messages of any pull.
    pub(crate) pull_messages: u32,
    /// Time for which a pull waits at the end of the queue.
    pub(crate) wait: Duration,
    /// Drop messages that do not match this tag expression.
    pub(crate) tag_expression: String,
    /// Drop messages that have passed this instance.
    pub(crate) target: InstanceIdentity,
    /// Approximate size of a batch.
    pub(crate) batch_bytes: u32,
    /// Allowed compression.
    pub(crate) compression: Compression,
}

/// Reason why a node does not relay.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub(crate) enum Refusal {
    #[error("the relay does not understand the question")]
    NotUnderstood,
    /// The instance is unknown, or has another version.
    #[error("the relay knows another version of the instance")]
    OtherVersion,
    #[error("the relay has no client of the instance: {0}")]
    NoClient(String),
    #[error("the relay serves as many streams as it may")]
    Busy,
}

/// Origin of a relayed read: process, its connection to a broker, and whether that broker is a slave.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Answered {
    pub(crate) process: u128,
    pub(crate) connection: u64,
    pub(crate) from_slave: bool,
}

/// Reply of a relay.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Answer {
    Batch(Batch),
    Bounds(Bounds),
    Offset(i64),
    /// Bytes per five seconds; none without a limit.
    HistoryLimit(Option<u64>),
    /// The source failed, the relay works.
    Failed(RequestError),
    Refused(Refusal),
}

/// Result of one or more reads.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Batch {
    pub(crate) answered: Answered,
    pub(crate) bounds: Bounds,
    /// Empty at the end of the queue.
    pub(crate) pieces: Vec<Piece>,
    /// Traced messages; none if the relay does not trace.
    pub(crate) traces: Option<Contexts>,
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Piece {
    /// At least one.
    Records(Vec<Record>),
    LeftOut(LeftOut),
}

/// `Traced` is `Batch` with traces, for owners that requested them.
#[derive(Debug, Serialize, Deserialize)]
enum Head {
    Batch { answered: Answered, bounds: (i64, i64), pieces: Vec<PieceHead>, packing: Packing },
    Bounds(i64, i64),
    Offset(i64),
    Failed { code: u16, why: String },
    Refused(Refusal),
    HistoryLimit(Option<u64>),
    Traced(Answered, (i64, i64), Vec<PieceHead>, Packing, Vec<Trace>),
}

/// A traced message: its offset, and the span that the owner continues.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
struct Trace {
    offset: i64,
    trace: [u8; 16],
    span: [u8; 8],
    flags: u8,
}

#[derive(Debug, Serialize, Deserialize)]
enum PieceHead {
    Records(u32),
    LeftOut { first: i64, last: i64, fingerprint: u64, store_timestamp: i64, filtered: u64, looped: u64, bytes: u64 },
}

/// The other side sent an invalid reply.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the relay sent what is no answer: {0}")]
pub(crate) struct Malformed(&'static str);

/// A record that cannot be encoded, or exceeds the size of a batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the relay cannot put what it read into a batch")]
pub(crate) struct Unsendable;

/// Not an error of the source: the owner reads the record another way.
impl From<Unsendable> for RequestError {
    fn from(error: Unsendable) -> Self {
        Self::new(ErrorCode::Internal, error.to_string())
    }
}

/// Reason why a record is dropped.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Reason {
    Filtered,
    /// It has passed the target.
    Looped,
    /// Another lane copies it.
    Elsewhere,
}

impl Reason {
    /// Value shown in traces.
    pub(crate) fn outcome(self) -> Outcome {
        Outcome::LeftOut(match self {
            Self::Filtered => "filtered",
            Self::Looped => "looped",
            Self::Elsewhere => "elsewhere",
        })
    }
}

pub(crate) struct BatchWriter {
    pieces: Vec<PieceHead>,
    /// The records, behind [`HEAD_ROOM`].
    raw: BytesMut,
    left_out: u64,
    traces: Option<Vec<Trace>>,
}

impl BatchWriter {
    pub(crate) fn new() -> Self {
        Self { pieces: Vec::new(), raw: BytesMut::zeroed(HEAD_ROOM), left_out: 0, traces: None }
    }

    /// Includes traces in the batch.
    pub(crate) fn traced(self) -> Self {
        Self { traces: Some(Vec::new()), ..self }
    }

    /// Adds the span that the owner continues for a message.
    pub(crate) fn trace(&mut self, offset: i64, context: SpanContext) {
        let SpanContext { trace, span, flags } = context;
        self.traces.get_or_insert_default().push(Trace { offset, trace, span, flags });
    }

    /// Uncompressed size of the records.
    pub(crate) fn bytes(&self) -> usize {
        self.raw.len().saturating_sub(HEAD_ROOM)
    }

    /// Allocates memory for these records at once.
    pub(crate) fn reserve(&mut self, records: &[Record]) {
        self.raw.reserve(Record::total_len(records));
    }

    /// True if another record can be added or dropped.
    pub(crate) fn has_room(&self, record: &Record) -> bool {
        let traces = self.traces.as_ref().map_or(0, Vec::len);
        self.pieces.len() < MAXIMUM_PIECES && traces < MAXIMUM_TRACES && self.bytes_with(record) <= MAXIMUM_BATCH_BYTES
    }

    fn bytes_with(&self, record: &Record) -> usize {
        self.bytes().saturating_add(record.encoded_len())
    }

    /// Number of dropped messages.
    pub(crate) fn left_out(&self) -> u64 {
        self.left_out
    }

    pub(crate) fn add(&mut self, record: &Record) -> Result<(), Unsendable> {
        if self.bytes_with(record) > MAXIMUM_BATCH_BYTES {
            return Err(Unsendable);
        }
        encode_record(record, &mut self.raw).map_err(|_| Unsendable)?;
        match self.pieces.last_mut() {
            Some(PieceHead::Records(count)) => *count = count.saturating_add(1),
            _ => self.pieces.push(PieceHead::Records(1)),
        }
        Ok(())
    }

    /// Records a dropped message, merged with directly preceding ones.
    pub(crate) fn leave_out(&mut self, record: &Record, reason: Reason) {
        let [of_filter, of_loop] = [Reason::Filtered, Reason::Looped].map(|counted| u64::from(counted == reason));
        let size = u64::try_from(record.encoded_len()).unwrap_or(u64::MAX);
        let (added, recognised) = (Last::of(record), record.fingerprint());
        self.left_out = self.left_out.saturating_add(1);
        if let Some(PieceHead::LeftOut { last, fingerprint, store_timestamp, filtered, looped, bytes, .. }) =
            self.pieces.last_mut()
        {
            (*last, *fingerprint, *store_timestamp) = (added.offset, recognised, added.store_timestamp);
            *filtered = filtered.saturating_add(of_filter);
            *looped = looped.saturating_add(of_loop);
            *bytes = bytes.saturating_add(size);
            return;
        }
        self.pieces.push(PieceHead::LeftOut {
            first: added.offset,
            last: added.offset,
            fingerprint: recognised,
            store_timestamp: added.store_timestamp,
            filtered: of_filter,
            looped: of_loop,
            bytes: size,
        });
    }

    /// Encodes the message, compressed if that saves enough. Returns whether it was compressed.
    pub(crate) fn finish(self, answered: Answered, bounds: Bounds, compression: Compression) -> (Bytes, bool) {
        let (packing, packed) = pack(compression, self.raw.get(HEAD_ROOM..).unwrap_or_default()).unzip();
        let packing = packing.unwrap_or(Packing::Plain);
        let bounds = (bounds.minimum, bounds.maximum);
        let pieces = self.pieces;
        let head = match self.traces {
            None => Head::Batch { answered, bounds, pieces, packing },
            Some(traces) => Head::Traced(answered, bounds, pieces, packing, traces),
        };
        match packed {
            Some(packed) => (message(&head, &packed), true),
            None => (in_place(&message(&head, &[]), self.raw), false),
        }
    }
}

/// Puts a head in front of the records of a [`BatchWriter`].
fn in_place(head: &[u8], mut raw: BytesMut) -> Bytes {
    // A batch keeps its whole allocation while it waits, so one that is mostly empty is copied too.
    let is_dense = raw.len() >= raw.capacity() / 4;
    let Some(unused) = HEAD_ROOM.checked_sub(head.len()).filter(|_| is_dense) else {
        return [head, raw.get(HEAD_ROOM..).unwrap_or_default()].concat().into();
    };
    raw.advance(unused);
    raw.iter_mut().zip(head).for_each(|(place, byte)| *place = *byte);
    raw.freeze()
}

fn message(head: &Head, rest: &[u8]) -> Bytes {
    // If encoding fails, the head is empty and the other side refuses it.
    let head = codec::encode(head).unwrap_or_default();
    let mut message = BytesMut::with_capacity(head.len().saturating_add(rest.len()).saturating_add(4));
    message.put_u32(u32::try_from(head.len()).unwrap_or(u32::MAX));
    message.extend_from_slice(&head);
    message.extend_from_slice(rest);
    message.freeze()
}

impl Answer {
    /// Encodes a reply other than a batch.
    pub(crate) fn short(&self) -> Bytes {
        let head = match self {
            Self::Bounds(bounds) => Head::Bounds(bounds.minimum, bounds.maximum),
            Self::Offset(offset) => Head::Offset(*offset),
            Self::HistoryLimit(bytes) => Head::HistoryLimit(*bytes),
            Self::Failed(failure) => Head::Failed { code: failure.code.number(), why: words(&failure.why) },
            Self::Refused(Refusal::NoClient(why)) => Head::Refused(Refusal::NoClient(words(why))),
            Self::Refused(refusal) => Head::Refused(refusal.clone()),
            Self::Batch(_) => Head::Refused(Refusal::NotUnderstood),
        };
        message(&head, &[])
    }

    /// Decodes a message.
    ///
    /// # Errors
    /// [`Malformed`] for any invalid input.
    pub(crate) fn parse(mut message: Bytes) -> Result<Self, Malformed> {
        let length = message.try_get_u32().ok().and_then(|length| usize::try_from(length).ok());
        let length = length.filter(|length| *length <= MAXIMUM_HEAD_BYTES.min(message.len()));
        let head = message.split_to(length.ok_or(Malformed("its head is cut or too long"))?);
        let head: Head = codec::decode(&head).map_err(|_| Malformed("its head cannot be decoded"))?;
        let short = match head {
            Head::Batch { answered, bounds: (minimum, maximum), pieces, packing } => {
                let pieces = read_pieces(pieces, packing, message)?;
                return Ok(Self::Batch(Batch { answered, bounds: Bounds { minimum, maximum }, pieces, traces: None }));
            }
            Head::Traced(answered, (minimum, maximum), pieces, packing, traces) => {
                let pieces = read_pieces(pieces, packing, message)?;
                let context = |Trace { offset, trace, span, flags }| (offset, SpanContext { trace, span, flags });
                let traces = Some(traces.into_iter().map(context).collect());
                return Ok(Self::Batch(Batch { answered, bounds: Bounds { minimum, maximum }, pieces, traces }));
            }
            Head::Bounds(minimum, maximum) => Self::Bounds(Bounds { minimum, maximum }),
            Head::Offset(offset) => Self::Offset(offset),
            Head::HistoryLimit(bytes) => Self::HistoryLimit(bytes),
            Head::Failed { code, why } => {
                let code = ErrorCode::ALL.iter().find(|known| known.number() == code);
                Self::Failed(RequestError::new(code.copied().unwrap_or(ErrorCode::Unreachable), words(&why)))
            }
            Head::Refused(refusal) => Self::Refused(refusal),
        };
        if message.is_empty() { Ok(short) } else { Err(Malformed("something follows it")) }
    }
}

fn read_pieces(heads: Vec<PieceHead>, packing: Packing, packed: Bytes) -> Result<Vec<Piece>, Malformed> {
    if heads.len() > MAXIMUM_PIECES {
        return Err(Malformed("it has too many pieces"));
    }
    let raw = match packing {
        Packing::Plain => packed,
        Packing::Lz4 { .. } | Packing::Zstd { .. } => {
            let unpacked = unpack(packing, &packed, MAXIMUM_BATCH_BYTES).ok_or(Malformed("it cannot be unpacked"))?;
            Bytes::from(unpacked.into_owned())
        }
    };
    let mut records = decode_records(&raw);
    let mut pieces = Vec::with_capacity(heads.len());
    for head in heads {
        pieces.push(match head {
            PieceHead::Records(count) => {
                let wanted = usize::try_from(count).unwrap_or(usize::MAX);
                let mut read = Vec::new();
                for record in records.by_ref().take(wanted) {
                    read.push(record.map_err(|_| Malformed("a record cannot be decoded"))?);
                }
                if read.is_empty() || read.len() != wanted {
                    return Err(Malformed("records are missing"));
                }
                Piece::Records(read)
            }
            PieceHead::LeftOut { first, last, fingerprint, store_timestamp, filtered, looped, bytes } => {
                let offsets = last.checked_sub(first).and_then(|behind| u64::try_from(behind).ok());
                let messages = offsets.and_then(|behind| behind.checked_add(1));
                // Messages of other lanes are in neither count.
                if filtered.checked_add(looped).is_none_or(|counted| messages.is_none_or(|messages| counted > messages))
                {
                    return Err(Malformed("a stretch that was left out is not as long as it says"));
                }
                let last = Last { offset: last, fingerprint: Some(fingerprint), store_timestamp };
                Piece::LeftOut(LeftOut { first, last, filtered, looped, bytes })
            }
        });
    }
    if records.next().is_some() { Err(Malformed("there are more records than it says")) } else { Ok(pieces) }
}

fn words(text: &str) -> String {
    text.chars().filter(|letter| !letter.is_control()).take(MAXIMUM_WORDS).collect()
}

#[cfg(test)]
#[path = "wire_tests.rs"]
mod tests;
