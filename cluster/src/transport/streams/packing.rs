//! Compresses the small messages of all streams of a connection together, because each alone has little to repeat.

use std::io::{self, Cursor, Write as _};

use bytes::{Bytes, BytesMut};
use zstd::stream::write::{Decoder, Encoder};

use super::super::error::ConnectionError;
use super::super::frame::{Frame, Taken, take};

/// Messages below this size are packed, and overtake larger ones of other streams.
pub(super) const SMALL_BYTES: usize = 16 * 1024;

/// Size from which no further message is added to a frame, and the limit of a frame before compression.
const FULL_BYTES: usize = 64 * 1024;
const MAXIMUM_BYTES: usize = 2 * FULL_BYTES;

const LEVEL: i32 = 1;

/// Each side keeps the last 512 KiB.
const WINDOW_LOG: u32 = 19;

#[derive(Default)]
pub(super) struct Packer {
    /// Made for the first message.
    encoder: Option<Encoder<'static, Vec<u8>>>,
    /// Bytes since the last frame.
    added: usize,
}

impl Packer {
    /// Returns true if the frame is full.
    pub(super) fn add(&mut self, frame: &Frame) -> Result<bool, ConnectionError> {
        let encoder = match &mut self.encoder {
            Some(encoder) => encoder,
            none => {
                let encoder = none.insert(Encoder::new(Vec::new(), LEVEL)?);
                encoder.window_log(WINDOW_LOG)?;
                encoder
            }
        };
        let (head, body) = frame.parts()?;
        encoder.write_all(&head)?;
        encoder.write_all(&body)?;
        self.added = self.added.saturating_add(head.len()).saturating_add(body.len());
        Ok(self.added >= FULL_BYTES)
    }

    /// The frame with everything that was added since the last one.
    pub(super) fn finish(&mut self) -> io::Result<Option<Frame>> {
        let Some(encoder) = self.encoder.as_mut().filter(|_| std::mem::take(&mut self.added) > 0) else {
            return Ok(None);
        };
        encoder.flush()?;
        Ok(Some(Frame::Packed(std::mem::take(encoder.get_mut()).into())))
    }
}

#[derive(Default)]
pub(super) struct Unpacker(Option<Decoder<'static, Cursor<Box<[u8]>>>>);

impl Unpacker {
    /// Returns the messages with the ids of their streams. After an error, nothing more can be read.
    pub(super) fn unpack(&mut self, packed: &[u8]) -> Result<Vec<(u64, Bytes)>, ConnectionError> {
        let decoder = match &mut self.0 {
            Some(decoder) => decoder,
            none => {
                let decoder = none.insert(Decoder::new(Cursor::new(vec![0; MAXIMUM_BYTES].into()))?);
                decoder.window_log_max(WINDOW_LOG)?;
                decoder
            }
        };
        decoder.write_all(packed)?;
        decoder.flush()?;
        let unpacked = decoder.get_mut();
        let length = usize::try_from(unpacked.position()).unwrap_or(usize::MAX);
        let (mut rest, mut messages) =
            (BytesMut::from(unpacked.get_ref().get(..length).unwrap_or_default()), Vec::new());
        unpacked.set_position(0);
        while !rest.is_empty() {
            let Taken::Frame(Frame::Data { stream, bytes }) = take(&mut rest, MAXIMUM_BYTES)? else {
                return Err(ConnectionError::Unexpected { kind: "packed" });
            };
            messages.push((stream, bytes));
        }
        Ok(messages)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::{any, prop, proptest};

    use super::*;

    fn packed(packer: &mut Packer, messages: &[(u64, Bytes)]) -> Bytes {
        for (stream, bytes) in messages.iter().cloned() {
            packer.add(&Frame::Data { stream, bytes }).unwrap();
        }
        let Some(Frame::Packed(bytes)) = packer.finish().unwrap() else { panic!("no frame") };
        bytes
    }

    #[test]
    fn a_message_like_one_of_an_earlier_frame_takes_few_bytes() {
        let (mut packer, mut unpacker) = (Packer::default(), Unpacker::default());
        let body = Bytes::from_iter((0..300_u32).flat_map(|number| number.wrapping_mul(2_654_435_761).to_be_bytes()));
        let sizes = [1, 2].map(|stream| {
            let bytes = packed(&mut packer, &[(stream, body.clone())]);
            assert_eq!(unpacker.unpack(&bytes).unwrap(), [(stream, body.clone())]);
            bytes.len()
        });
        assert!(sizes[0] > 1_000 && sizes[1] < 40, "{sizes:?}");
        assert_eq!(packer.finish().unwrap(), None);
    }

    #[test]
    fn a_frame_that_unpacks_to_too_much_is_refused() {
        let messages = vec![(1, Bytes::from(vec![0; SMALL_BYTES])); 9];
        assert!(Unpacker::default().unpack(&packed(&mut Packer::default(), &messages)).is_err());
    }

    proptest! {
        #[test]
        fn any_bytes_are_refused(bytes in prop::collection::vec(any::<u8>(), 20..200)) {
            assert!(Unpacker::default().unpack(&bytes).is_err());
        }
    }
}
