//! Record batches, as Kafka writes them since 0.11. Those of `kafka-protocol` lose headers whose name repeats.

use std::io::{Read, Write as _};

use bytes::{Buf, BufMut, Bytes};
use integer_encoding::VarInt;
use lz4_flex::frame::{BlockMode, BlockSize, FrameDecoder, FrameEncoder, FrameInfo};

use crate::event::Headers;
use crate::settings::Compression;

const FORMAT: u8 = 2;
/// Bits of a batch's attributes.
const CODEC: u16 = 0x07;
const APPEND_TIME: u16 = 0x08;
const TRANSACTIONAL: u16 = 0x10;
const CONTROL: u16 = 0x20;
/// Maximum size of a batch after decompression, in bytes.
const MAXIMUM_BYTES: usize = 256 << 20;
/// Begins the framing that Java's Snappy library adds. Two versions of four bytes follow.
const SNAPPY_FRAMES: &[u8] = b"\x82SNAPPY\0";

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct KafkaRecord {
    pub offset: i64,
    /// Milliseconds since 1970.
    pub timestamp: i64,
    pub key: Option<Bytes>,
    pub value: Option<Bytes>,
    pub headers: Headers,
}

impl KafkaRecord {
    /// At least its size in a batch, in bytes.
    pub(super) fn size(&self) -> usize {
        let length = |bytes: &Option<Bytes>| bytes.as_ref().map_or(0, Bytes::len) + 10;
        16 + length(&self.key)
            + length(&self.value)
            + self.headers.iter().map(|(name, value)| name.len() + length(value)).sum::<usize>()
    }
}

/// Writes one batch.
pub(super) fn encode(records: &[&KafkaRecord], compression: Compression) -> Option<Bytes> {
    let (first, count) = (records.first()?.timestamp, i32::try_from(records.len()).ok()?);
    let (mut plain, mut one) = (Vec::with_capacity(records.iter().map(|record| record.size()).sum()), Vec::new());
    for (record, offset) in records.iter().zip(0..) {
        one.clear();
        [0, record.timestamp.wrapping_sub(first), offset].into_iter().for_each(|number| put_number(&mut one, number));
        put_sized(&mut one, record.key.as_deref());
        put_sized(&mut one, record.value.as_deref());
        put_number(&mut one, record.headers.len().try_into().ok()?);
        for (name, value) in &record.headers {
            put_sized(&mut one, Some(name.as_bytes()));
            put_sized(&mut one, value.as_deref());
        }
        put_sized(&mut plain, Some(&one));
    }
    let (codec, compressed) = compress(compression, plain).ok()?;
    let mut head = Vec::with_capacity(40);
    head.put_u16(codec);
    head.put_i32(count - 1);
    head.put_i64(first);
    head.put_i64(records.iter().map(|record| record.timestamp).max()?);
    // No id, epoch and sequence of a producer.
    head.put_bytes(0xff, 14);
    head.put_i32(count);
    let length = i32::try_from(9 + head.len() + compressed.len()).ok()?.to_be_bytes();
    let checksum = crc32c::crc32c_append(crc32c::crc32c(&head), &compressed).to_be_bytes();
    // The broker sets the first offset and the epoch of the leader.
    Some([[0; 8].as_slice(), &length, &[0xff; 4], &[FORMAT], &checksum, &head, &compressed].concat().into())
}

/// Returns the number of the codec too.
fn compress(compression: Compression, plain: Vec<u8>) -> std::io::Result<(u16, Vec<u8>)> {
    Ok(match compression {
        Compression::None => (0, plain),
        Compression::Gzip => {
            let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::default());
            encoder.write_all(&plain)?;
            (1, encoder.finish()?)
        }
        Compression::Snappy => (2, snap::raw::Encoder::new().compress_vec(&plain)?),
        Compression::Lz4 => {
            // Kafka reads no linked blocks.
            let frame = FrameInfo::new().block_mode(BlockMode::Independent).block_size(BlockSize::Max64KB);
            let mut encoder = FrameEncoder::with_frame_info(frame, Vec::new());
            encoder.write_all(&plain)?;
            (3, encoder.finish()?)
        }
        Compression::Zstd => (4, zstd::bulk::compress(&plain, 0)?),
    })
}

fn put_number(out: &mut Vec<u8>, number: i64) {
    let mut bytes = [0; 10];
    let length = number.encode_var(&mut bytes);
    out.extend(bytes.iter().take(length));
}

fn put_sized(out: &mut Vec<u8>, bytes: Option<&[u8]>) {
    put_number(out, bytes.and_then(|bytes| bytes.len().try_into().ok()).unwrap_or(-1));
    out.extend_from_slice(bytes.unwrap_or_default());
}

pub(super) struct Batch {
    /// Offset behind the batch. Compaction may have removed its last records, or all.
    pub(super) next: i64,
    /// Epoch of the leader that has stored it.
    pub(super) epoch: i32,
    /// The producer, if the batch belongs to a transaction.
    pub(super) transaction: Option<i64>,
    /// True if it ends a transaction, and has no data.
    pub(super) is_marker: bool,
    pub(super) records: Vec<KafkaRecord>,
}

/// Takes the next batch. None at the end of a response, which may cut the last one off.
pub(super) fn decode(bytes: &mut Bytes) -> Option<Result<Batch, String>> {
    let (first, length) = (bytes.try_get_i64().ok()?, bytes.try_get_u32().ok()?);
    let batch = take(bytes, length.into())?;
    Some(match batch.get(4) {
        Some(0 | 1) => {
            Err(format!("the batch at offset {first} has a format from before Kafka 0.11, which is not supported"))
        }
        _ => read_batch(first, batch)
            .ok_or_else(|| format!("the batch at offset {first} is damaged, or larger than {MAXIMUM_BYTES} bytes")),
    })
}

fn read_batch(first: i64, mut bytes: Bytes) -> Option<Batch> {
    let mut head = take(&mut bytes, 9)?;
    let epoch = head.get_i32();
    if (head.get_u8(), head.get_u32()) != (FORMAT, crc32c::crc32c(&bytes)) {
        return None;
    }
    let mut head = take(&mut bytes, 40)?;
    let (attributes, last, first_time, last_time, producer) =
        (head.get_u16(), head.get_i32(), head.get_i64(), head.get_i64(), head.get_i64());
    let (mut bytes, mut records) = (decompress(attributes & CODEC, bytes)?, Vec::new());
    for _ in 0..head.slice(6..).get_i32() {
        let record = &mut sized(&mut bytes)??;
        let (_attributes, time, offset) =
            (take(record, 1)?, first_time.wrapping_add(number(record)?), first.checked_add(number(record)?)?);
        let (key, value) = (sized(record)?, sized(record)?);
        let headers = (0..number(record)?)
            .map(|_| Some((String::from_utf8_lossy(&sized(record)??).into_owned(), sized(record)?)));
        let timestamp = if attributes & APPEND_TIME == 0 { time } else { last_time };
        records.push(KafkaRecord { offset, timestamp, key, value, headers: headers.collect::<Option<_>>()? });
    }
    let transaction = (attributes & TRANSACTIONAL != 0).then_some(producer);
    Some(Batch {
        next: first.checked_add(i64::from(last) + 1)?,
        epoch,
        transaction,
        is_marker: attributes & CONTROL != 0,
        records,
    })
}

fn take(bytes: &mut Bytes, length: i64) -> Option<Bytes> {
    usize::try_from(length).ok().filter(|length| *length <= bytes.len()).map(|length| bytes.split_to(length))
}

fn number(bytes: &mut Bytes) -> Option<i64> {
    let (number, length) = i64::decode_var(bytes)?;
    bytes.advance(length);
    Some(number)
}

/// The inner value is none for null.
fn sized(bytes: &mut Bytes) -> Option<Option<Bytes>> {
    match number(bytes)? {
        -1 => Some(None),
        length => take(bytes, length).map(Some),
    }
}

fn decompress(codec: u16, bytes: Bytes) -> Option<Bytes> {
    let reader: Box<dyn Read> = match codec {
        _ if codec == 0 || bytes.is_empty() => return Some(bytes),
        1 => Box::new(flate2::read::MultiGzDecoder::new(bytes.reader())),
        2 => return snappy(bytes),
        3 => Box::new(FrameDecoder::new(bytes.reader())),
        4 => Box::new(zstd::Decoder::new(bytes.reader()).ok()?),
        _ => return None,
    };
    let mut plain = Vec::new();
    (reader.take(MAXIMUM_BYTES.try_into().ok()?).read_to_end(&mut plain).ok()? < MAXIMUM_BYTES).then(|| plain.into())
}

fn snappy(mut bytes: Bytes) -> Option<Bytes> {
    let (has_frames, mut plain) = (bytes.starts_with(SNAPPY_FRAMES), Vec::new());
    take(&mut bytes, if has_frames { 16 } else { 0 })?;
    while !bytes.is_empty() {
        let length = if has_frames { bytes.try_get_u32().ok()?.into() } else { bytes.len().try_into().ok()? };
        let block = take(&mut bytes, length)?;
        if plain.len() + snap::raw::decompress_len(&block).ok()? > MAXIMUM_BYTES {
            return None;
        }
        plain.append(&mut snap::raw::Decoder::new().decompress_vec(&block).ok()?);
    }
    Some(plain.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_batch_is_read_whole_or_not_at_all() {
        let headers = vec![("a".to_owned(), None), ("a".to_owned(), Some(Bytes::new()))];
        let records = [
            KafkaRecord { timestamp: 9, headers, ..KafkaRecord::default() },
            KafkaRecord { offset: 1, key: Some("k".into()), ..KafkaRecord::default() },
        ];
        for compression in [Compression::Gzip, Compression::Snappy, Compression::Lz4, Compression::Zstd] {
            assert_eq!(
                decode(&mut encode(&records.each_ref(), compression).unwrap()).unwrap().unwrap().records,
                records
            );
        }
        let batch = encode(&records.each_ref(), Compression::None).unwrap();
        assert_eq!(decode(&mut batch.clone()).unwrap().unwrap().records, records);
        assert!((0..batch.len()).all(|length| decode(&mut batch.slice(..length)).is_none()));
        for place in 16..batch.len() {
            let mut damaged = batch.to_vec();
            damaged[place] ^= 0x40;
            assert!(decode(&mut damaged.into()).unwrap().is_err(), "{place}");
        }
    }
}
