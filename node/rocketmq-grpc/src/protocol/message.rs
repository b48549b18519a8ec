//! Sent and received messages.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::{Resource, Seconds};

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Message {
    #[prost(message, optional, tag = "1")]
    pub(crate) topic: Option<Resource>,
    /// User properties.
    #[prost(btree_map = "string, string", tag = "2")]
    pub properties: BTreeMap<String, String>,
    #[prost(message, optional, tag = "3")]
    pub(crate) system: Option<SystemProperties>,
    #[prost(bytes = "bytes", tag = "4")]
    pub body: Bytes,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct SystemProperties {
    #[prost(string, optional, tag = "1")]
    pub(crate) tag: Option<String>,
    #[prost(string, repeated, tag = "2")]
    pub(crate) keys: Vec<String>,
    /// Created by producers; UNIQ_KEY in the broker.
    #[prost(string, tag = "3")]
    pub(crate) message_id: String,
    #[prost(message, optional, tag = "4")]
    pub(crate) body_digest: Option<Digest>,
    /// 1 for plain, 2 for a zlib stream, which the protocol calls GZIP.
    #[prost(int32, tag = "5")]
    pub(crate) body_encoding: i32,
    #[prost(int32, tag = "6")]
    pub(crate) message_type: i32,
    #[prost(message, optional, tag = "7")]
    pub(crate) born_timestamp: Option<Seconds>,
    #[prost(string, tag = "8")]
    pub(crate) born_host: String,
    #[prost(message, optional, tag = "9")]
    pub(crate) store_timestamp: Option<Seconds>,
    #[prost(string, tag = "10")]
    pub(crate) store_host: String,
    #[prost(message, optional, tag = "11")]
    pub(crate) delivery_timestamp: Option<Seconds>,
    #[prost(string, optional, tag = "12")]
    pub(crate) receipt_handle: Option<String>,
    #[prost(int32, tag = "13")]
    pub(crate) queue_id: i32,
    #[prost(int64, optional, tag = "14")]
    pub(crate) queue_offset: Option<i64>,
    /// 1 for the first delivery.
    #[prost(int32, optional, tag = "16")]
    pub(crate) delivery_attempt: Option<i32>,
    #[prost(string, optional, tag = "17")]
    pub(crate) message_group: Option<String>,
    #[prost(string, optional, tag = "18")]
    pub(crate) trace_context: Option<String>,
}

#[derive(Clone, PartialEq, Eq, prost::Message)]
pub(crate) struct Digest {
    /// 1 for CRC32, 2 for MD5, 3 for SHA-1.
    #[prost(int32, tag = "1")]
    pub(crate) kind: i32,
    /// Hexadecimal.
    #[prost(string, tag = "2")]
    pub(crate) checksum: String,
}
