//! Body of SEND_BATCH_MESSAGE: concatenated inner messages, each copied once into one growing buffer.
//!
//! Layout of an inner message (Apache `MessageDecoder.encodeMessage`): total size i32, magic i32 and CRC i32 (both 0,
//! brokers ignore them), flag i32, body (i32 length), properties (i16 length). Topic, queue, sysFlag, born timestamp
//! and reconsume times are part of the request, so all inner messages share them. The body of an "inner batch" record
//! has the same layout ([`super::sys_flag::is_inner_batch`]). A batch never exceeds its byte limit, and a refused
//! message leaves no partial data.

use bytes::{Bytes, BytesMut};

use super::reader::Reader;

/// Size of an inner message without body and properties, in bytes.
pub const OVERHEAD_BYTES: usize = 4 * 5 + 2;

/// Maximum length of the property string of an inner message. The broker adds its own properties within the same limit,
/// about 60 bytes on 5.3 and older.
pub const MAX_PROPERTIES_BYTES: usize = 32_767;

/// Reason why a message cannot be added or read.
#[derive(Debug, thiserror::Error, Clone, Copy, PartialEq, Eq)]
pub enum Error {
    /// The message does not fit: send the batch first. If the batch is empty, the message alone exceeds the limit.
    #[error("message of {needed} bytes does not fit, {left} bytes are left")]
    Full {
        /// Encoded length of the message.
        needed: usize,
        /// Number of bytes left up to the limit.
        left: usize,
    },
    /// The properties are longer than any broker accepts.
    #[error("properties of {0} bytes, limit {MAX_PROPERTIES_BYTES}")]
    PropertiesLength(usize),
    /// The bytes are not a batch.
    #[error("malformed inner message at byte {0}")]
    Malformed(usize),
}

/// Encoded length of an inner message.
#[must_use]
pub fn encoded_len(body_length: usize, properties_length: usize) -> usize {
    OVERHEAD_BYTES.saturating_add(body_length).saturating_add(properties_length)
}

#[derive(Debug)]
pub struct Batch {
    buffer: BytesMut,
    count: usize,
    limit: usize,
}

impl Batch {
    /// Creates an empty batch of at most `limit` encoded bytes. A broker accepts at most its `maxMessageSize`.
    #[must_use]
    pub fn new(limit: usize) -> Self {
        Self { buffer: BytesMut::new(), count: 0, limit }
    }

    /// Adds a message and returns its encoded length.
    ///
    /// # Errors
    /// [`Error::Full`] and [`Error::PropertiesLength`]; nothing is added then.
    pub fn push(&mut self, flag: i32, body: &[u8], properties: &[u8]) -> Result<usize, Error> {
        let needed = encoded_len(body.len(), properties.len());
        if needed <= self.left() {
            self.buffer.reserve(needed);
        }
        self.push_with(flag, body, properties.len(), |out| out.extend_from_slice(properties))
    }

    /// Adds a message whose properties `write` appends directly to the batch. `expected` is an estimate of their length
    /// for the first size check; the exact length is checked after writing.
    ///
    /// # Errors
    /// Same as [`Batch::push`].
    pub fn push_with(
        &mut self,
        flag: i32,
        body: &[u8],
        expected: usize,
        write: impl FnOnce(&mut BytesMut),
    ) -> Result<usize, Error> {
        let left = self.left();
        let needed = encoded_len(body.len(), expected);
        if needed > left {
            return Err(Error::Full { needed, left });
        }
        let start = self.buffer.len();
        let body_length = i32::try_from(body.len()).map_err(|_| Error::Full { needed, left })?;
        self.buffer.extend_from_slice([0, 0, 0, flag, body_length].map(i32::to_be_bytes).as_flattened());
        self.buffer.extend_from_slice(body);
        let place = self.buffer.len();
        self.buffer.extend_from_slice(&[0; 2]);
        write(&mut self.buffer);
        let written = self.close(start, place, left);
        match written {
            Ok(_) => self.count = self.count.saturating_add(1),
            Err(_) => self.buffer.truncate(start),
        }
        written
    }

    /// Checks the message that starts at `start` and fills in its lengths: the total size there, the length of the
    /// properties at `place`.
    fn close(&mut self, start: usize, place: usize, left: usize) -> Result<usize, Error> {
        let needed = self.buffer.len().saturating_sub(start);
        let properties = self.buffer.len().saturating_sub(place).saturating_sub(2);
        let full = Error::Full { needed, left };
        let wrong = Error::PropertiesLength(properties);
        let short = u16::try_from(properties).map_err(|_| wrong)?;
        if properties > MAX_PROPERTIES_BYTES {
            return Err(wrong);
        }
        let size = i32::try_from(needed).ok().filter(|_| needed <= left).ok_or(full)?;
        put_at(&mut self.buffer, start, size.to_be_bytes());
        put_at(&mut self.buffer, place, short.to_be_bytes());
        Ok(needed)
    }

    /// Starts a new batch in `buffer`. Discards the content of the buffer and of the current batch.
    pub fn begin(&mut self, mut buffer: BytesMut) {
        buffer.clear();
        self.buffer = buffer;
        self.count = 0;
    }

    /// Changes the maximum number of encoded bytes.
    pub fn set_limit(&mut self, limit: usize) {
        self.limit = limit;
    }

    /// Capacity of the buffer in bytes.
    #[must_use]
    pub fn capacity(&self) -> usize {
        self.buffer.capacity()
    }

    /// Number of encoded bytes.
    #[must_use]
    pub fn len(&self) -> usize {
        self.buffer.len()
    }

    /// Number of bytes left up to the limit.
    #[must_use]
    pub fn left(&self) -> usize {
        self.limit.saturating_sub(self.buffer.len())
    }

    #[must_use]
    pub fn count(&self) -> usize {
        self.count
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// Returns the encoded messages together with the buffer; the batch is empty afterwards.
    pub fn take(&mut self) -> Bytes {
        self.count = 0;
        std::mem::take(&mut self.buffer).freeze()
    }
}

fn put_at<const N: usize>(buffer: &mut [u8], position: usize, bytes: [u8; N]) {
    if let Some(place) = buffer.get_mut(position..).and_then(<[u8]>::first_chunk_mut) {
        *place = bytes;
    }
}

/// One inner message; a slice of the batch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InnerMessage {
    /// Flag set by the producer.
    pub flag: i32,
    /// Body, compressed if the sysFlag of the request says so.
    pub body: Bytes,
    pub properties: Bytes,
}

/// Parses the messages of a batch. Ends after the first error.
pub fn decode(batch: &Bytes) -> impl Iterator<Item = Result<InnerMessage, Error>> + use<> {
    let mut batch = batch.clone();
    let mut position = 0_usize;
    std::iter::from_fn(move || {
        if batch.is_empty() {
            return None;
        }
        let Some((size, message)) = inner(&batch) else {
            batch.clear();
            return Some(Err(Error::Malformed(position)));
        };
        batch = batch.slice(size..);
        position = position.saturating_add(size);
        Some(Ok(message))
    })
}

/// Number of messages in a batch, by their lengths alone.
pub fn count(batch: &[u8]) -> u32 {
    let (mut rest, mut count) = (batch, 0_u32);
    while let Some(size @ 1..) = rest.first_chunk().and_then(|size| usize::try_from(u32::from_be_bytes(*size)).ok()) {
        (rest, count) = (rest.get(size..).unwrap_or_default(), count.saturating_add(1));
    }
    count
}

fn inner(batch: &Bytes) -> Option<(usize, InnerMessage)> {
    let size = usize::try_from(Reader::new(batch).i32()?).ok()?;
    let mut reader = Reader::new(batch.get(..size)?);
    reader.take(12)?;
    let flag = reader.i32()?;
    let body = reader.long_slice()?;
    let properties = reader.short_slice()?;
    let whole = reader.remaining() == 0;
    whole.then(|| (size, InnerMessage { flag, body: batch.slice_ref(body), properties: batch.slice_ref(properties) }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    const BY_HAND: &[u8] =
        b"\x00\x00\x00\x1f\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x05\x00\x00\x00\x02hi\x00\x07KEYS\x01k\x02";

    #[test]
    fn a_batch_has_these_very_bytes() {
        let mut batch = Batch::new(1000);
        assert_eq!(batch.push(5, b"hi", b"KEYS\x01k\x02"), Ok(BY_HAND.len()));
        assert_eq!(batch.push(-1, b"", b""), Ok(OVERHEAD_BYTES));
        assert_eq!((batch.count(), batch.len(), batch.left()), (2, 53, 947));
        let bytes = batch.take();
        assert_eq!(&bytes[..BY_HAND.len()], BY_HAND);
        assert_eq!((batch.count(), batch.len()), (0, 0));
        let messages: Vec<_> = decode(&bytes).map(Result::unwrap).collect();
        assert_eq!((messages[0].flag, messages[0].body.as_ref()), (5, &b"hi"[..]));
        assert_eq!(messages[1], InnerMessage { flag: -1, body: Bytes::new(), properties: Bytes::new() });
    }

    #[test]
    fn the_limit_holds_and_a_refusal_leaves_nothing() {
        let mut batch = Batch::new(BY_HAND.len() + 30);
        batch.push(5, b"hi", b"KEYS\x01k\x02").unwrap();
        assert_eq!(batch.push(0, b"123456789", b""), Err(Error::Full { needed: 31, left: 30 }));
        let late = batch.push_with(0, b"", 0, |out| out.extend_from_slice(&[b'x'; 9]));
        assert_eq!(late, Err(Error::Full { needed: 31, left: 30 }));
        assert_eq!(batch.push(0, b"12345678", b""), Ok(30));
        assert_eq!(batch.left(), 0);
        let mut batch = Batch::new(usize::MAX);
        let long = vec![b'x'; MAX_PROPERTIES_BYTES + 1];
        assert_eq!(batch.push(0, b"", &long), Err(Error::PropertiesLength(MAX_PROPERTIES_BYTES + 1)));
        assert_eq!((batch.count(), batch.len()), (0, 0));
        assert!(batch.push(0, b"", &long[1..]).is_ok());
    }

    #[test]
    fn what_is_not_a_batch_is_an_error_with_its_place() {
        for length in 1..BY_HAND.len() {
            let bytes = Bytes::from([BY_HAND, &BY_HAND[..length]].concat());
            let read: Vec<_> = decode(&bytes).collect();
            assert_eq!(read.last(), Some(&Err(Error::Malformed(BY_HAND.len()))));
            assert_eq!(read.len(), 2);
        }
    }

    proptest! {
        #[test]
        fn messages_read_back(messages in prop::collection::vec((any::<i32>(), any::<Vec<u8>>(), any::<Vec<u8>>()), 0..8)) {
            let mut batch = Batch::new(usize::MAX);
            let mut size = 0;
            for (flag, body, properties) in &messages {
                size += encoded_len(body.len(), properties.len());
                batch.push_with(*flag, body, 0, |out| out.extend_from_slice(properties)).unwrap();
            }
            prop_assert_eq!(batch.len(), size);
            let again: Vec<_> = decode(&batch.take())
                .map(|message| message.map(|message| (message.flag, message.body.to_vec(), message.properties.to_vec())).unwrap())
                .collect();
            prop_assert_eq!(again, messages);
        }
    }
}
