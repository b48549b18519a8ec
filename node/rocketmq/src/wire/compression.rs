//! Decompresses message bodies for features that inspect them. Copying never does.
//!
//! Supports the formats of Apache's `CompressorFactory`: zlib stream, LZ4 frame, zstd stream. The output is limited,
//! because a small body can expand to a very large one.

use std::borrow::Cow;
use std::io::Read;

use super::sys_flag::{Compression, compression};

/// Reason why a body cannot be decompressed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A compression type that no known version writes.
    #[error("unknown compression type {0}")]
    Unknown(i32),
    /// The body does not match its compression type.
    #[error("decompression failed: {0}")]
    Damaged(#[from] std::io::Error),
    /// The decompressed body exceeds the limit.
    #[error("it exceeds {0} bytes after decompression")]
    TooLarge(usize),
}

/// Returns the body as its producer wrote it, of at most `limit` bytes.
///
/// # Errors
/// [`Error`]; never for an uncompressed body.
pub fn decompress(sys_flag: i32, body: &[u8], limit: usize) -> Result<Cow<'_, [u8]>, Error> {
    let plain = match compression(sys_flag) {
        None => return Ok(Cow::Borrowed(body)),
        Some(Compression::Zlib) => read(flate2::read::ZlibDecoder::new(body), limit)?,
        Some(Compression::Lz4) => read(lz4_flex::frame::FrameDecoder::new(body), limit)?,
        Some(Compression::Zstd) => read(zstd::stream::read::Decoder::new(body)?, limit)?,
        Some(Compression::Unknown(way)) => return Err(Error::Unknown(way)),
    };
    Ok(Cow::Owned(plain))
}

/// Compresses a body with zlib, which is what a message with the flag `COMPRESSED` alone has.
///
/// # Errors
/// Those of the encoder.
pub fn compress(body: &[u8]) -> std::io::Result<Vec<u8>> {
    let mut compressed = Vec::new();
    flate2::read::ZlibEncoder::new(body, flate2::Compression::default()).read_to_end(&mut compressed)?;
    Ok(compressed)
}

fn read(decoder: impl Read, limit: usize) -> Result<Vec<u8>, Error> {
    let mut plain = Vec::new();
    let most = u64::try_from(limit).unwrap_or(u64::MAX).saturating_add(1);
    decoder.take(most).read_to_end(&mut plain)?;
    if plain.len() > limit { Err(Error::TooLarge(limit)) } else { Ok(plain) }
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use proptest::prelude::*;

    use super::*;

    const ZLIB: i32 = 0x301;
    const LZ4: i32 = 0x101;
    const ZSTD: i32 = 0x201;

    fn compressed(sys_flag: i32, plain: &[u8]) -> Vec<u8> {
        match sys_flag {
            ZLIB => {
                let mut encoder = flate2::write::ZlibEncoder::new(Vec::new(), flate2::Compression::default());
                encoder.write_all(plain).unwrap();
                encoder.finish().unwrap()
            }
            LZ4 => {
                let mut encoder = lz4_flex::frame::FrameEncoder::new(Vec::new());
                encoder.write_all(plain).unwrap();
                encoder.finish().unwrap()
            }
            _ => zstd::encode_all(plain, 3).unwrap(),
        }
    }

    #[test]
    fn a_body_of_a_java_client_is_read() {
        // `Deflater` with level 5, as `ZlibCompressor` uses it, for the text "aaaaaaaaaa".
        let zlib = [0x78, 0x5e, 0x4b, 0x4c, 0x84, 0x01, 0x00, 0x14, 0xe1, 0x03, 0xcb];
        assert_eq!(decompress(0x1, &zlib, 100).unwrap(), &b"aaaaaaaaaa"[..], "old clients name no type");
        assert_eq!(decompress(0x300, &zlib, 1).unwrap(), &zlib[..], "without the first bit it is not compressed");
    }

    #[test]
    fn more_than_the_limit_is_refused_and_never_held() {
        let zeros = vec![0; 5_000_000];
        for sys_flag in [ZLIB, LZ4, ZSTD] {
            let small = compressed(sys_flag, &zeros);
            assert!(small.len() < 50_000);
            assert!(matches!(decompress(sys_flag, &small, 4_999_999), Err(Error::TooLarge(4_999_999))));
            assert_eq!(decompress(sys_flag, &small, 5_000_000).unwrap().len(), 5_000_000);
        }
        assert!(matches!(decompress(0x501, &[], 1), Err(Error::Unknown(5))));
    }

    proptest! {
        #[test]
        fn what_was_compressed_is_read_back_and_other_bytes_are_an_error_or_bounded(
            plain in proptest::collection::vec(any::<u8>(), 0..600), cut in 0_usize..600,
        ) {
            for sys_flag in [ZLIB, LZ4, ZSTD] {
                let mut packed = compressed(sys_flag, &plain);
                prop_assert_eq!(decompress(sys_flag, &packed, 600).unwrap(), plain.as_slice());
                packed.truncate(cut);
                if let Ok(read) = decompress(sys_flag, &packed, 600) {
                    prop_assert!(read.len() <= 600);
                }
                if let Ok(read) = decompress(sys_flag, &plain, 600) {
                    prop_assert!(read.len() <= 600);
                }
            }
        }
    }
}
