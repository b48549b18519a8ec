//! Golden bytes of the types that nodes exchange or store besides commands and the state.
//!
//! Each line of `golden_v6.txt` is a kind, the bytes that the types of commit 1be1329 give for a value, and the debug
//! text of that value. Together the lines of a kind contain every variant.

use std::fmt::Debug;

use causeway_core::codec;
use serde::Serialize;
use serde::de::DeserializeOwned;

/// Checks that all values of a kind are read with the same meaning, and written with the same bytes.
pub fn check<T: Serialize + DeserializeOwned + Debug>(kind: &str) {
    let lines = include_str!("golden_v6.txt").lines();
    let lines: Vec<_> = lines.filter_map(|line| line.strip_prefix(kind)?.strip_prefix(' ')?.split_once(' ')).collect();
    assert!(!lines.is_empty(), "no golden bytes of {kind}");
    for (hex, text) in lines {
        let byte = |at| u8::from_str_radix(&hex[at..at + 2], 16).unwrap();
        let bytes: Vec<u8> = (0..hex.len()).step_by(2).map(byte).collect();
        let value: T = codec::decode(&bytes).unwrap_or_else(|error| panic!("{text}: {error}"));
        assert_eq!(format!("{value:?}"), text);
        assert_eq!(codec::encode(&value).unwrap(), bytes, "{text}");
    }
}
