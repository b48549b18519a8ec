//! Encodes and decodes a single request and its response, in buffers of their size.
//!
//! By default, tonic allocates 8 KiB for each of the two. Every copy is a request, and most need far less.

use std::marker::PhantomData;

use tonic::codec::{BufferSettings, Codec};
use tonic_prost::{ProstDecoder, ProstEncoder};

/// Compression flag and length, which precede each message.
const PREFIX_BYTES: usize = 5;

/// Room for the response to a send. The buffer grows for larger ones.
const RESPONSE_BYTES: usize = 256;

pub(super) struct UnaryCodec<Q, A> {
    request_bytes: usize,
    messages: PhantomData<(Q, A)>,
}

impl<Q: prost::Message, A> UnaryCodec<Q, A> {
    pub(super) fn new(request: &Q) -> Self {
        Self { request_bytes: request.encoded_len().saturating_add(PREFIX_BYTES), messages: PhantomData }
    }
}

impl<Q, A> Codec for UnaryCodec<Q, A>
where
    Q: prost::Message + 'static,
    A: prost::Message + Default + 'static,
{
    type Encode = Q;
    type Decode = A;
    type Encoder = ProstEncoder<Q>;
    type Decoder = ProstDecoder<A>;

    fn encoder(&mut self) -> Self::Encoder {
        ProstEncoder::new(BufferSettings::new(self.request_bytes, self.request_bytes))
    }

    fn decoder(&mut self) -> Self::Decoder {
        ProstDecoder::new(BufferSettings::new(RESPONSE_BYTES, RESPONSE_BYTES))
    }
}
