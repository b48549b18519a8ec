//! Property string of a message: `name \x01 value \x02` for each property.
//!
//! [`iter`], [`get`] and [`Mark`] read it as tolerantly as Apache's parser (`MessageDecoder.string2messageProperties`).
//! [`reserved`] lists the properties that a replicator must not forward; [`splice`] and [`append`] write the new
//! string, and [`Remembered`] encodes the removed values. A written string always ends with \x02, because brokers of
//! 4.9 and 5.3 append their own properties directly to it.

use bytes::{BufMut as _, BytesMut};
use memchr::memchr2;
use memchr::memmem::Finder;

pub use remembered::Remembered;
pub use reserved::{Disposition, reserved};

pub mod remembered;
mod reserved;

/// Property that holds the unique key.
pub const UNIQUE_KEY: &str = "UNIQ_KEY";

/// Terminates the name of a property.
pub const NAME_END: u8 = 1;
/// Terminates a property.
pub const END: u8 = 2;

/// Reason why a property cannot be written.
#[derive(Debug, thiserror::Error, Clone, Copy, PartialEq, Eq)]
pub enum Error {
    /// The name or value is empty or contains a separator, so it could not be read back.
    #[error("property name or value is empty or contains a separator")]
    NotAProperty,
}

/// The (name, value) pairs in order, as a broker reads them. Entries without a name, a value or \x01 are skipped, a
/// missing final \x02 is accepted, and a value may contain \x01.
pub fn iter(properties: &[u8]) -> impl Iterator<Item = (&[u8], &[u8])> {
    entries(properties).filter_map(|entry| pair(entry))
}

/// Value of a property; the last one if it is repeated.
#[must_use]
pub fn get<'a>(properties: &'a [u8], name: &str) -> Option<&'a [u8]> {
    iter(properties).filter(|pair| pair.0 == name.as_bytes()).last().map(|pair| pair.1)
}

/// Detects in one pass that a message lacks a property, as most do.
#[derive(Debug, Clone)]
pub struct Mark(Finder<'static>);

impl Mark {
    /// Prepares the search for a name.
    #[must_use]
    pub fn new(name: &'static str) -> Self {
        Self(Finder::new(name))
    }

    /// True if the name occurs anywhere, even in a value or as part of another name. If not, [`get`] finds nothing.
    #[must_use]
    pub fn occurs_in(&self, properties: &[u8]) -> bool {
        self.0.find(properties).is_some()
    }
}

/// The stretches between \x02 separators.
fn entries(properties: &[u8]) -> impl Iterator<Item = &[u8]> {
    let mut rest = properties;
    std::iter::from_fn(move || {
        if rest.is_empty() {
            return None;
        }
        let (entry, after) = match position(END, rest).and_then(|end| rest.split_at_checked(end)) {
            Some((entry, after)) => (entry, after.get(1..).unwrap_or_default()),
            None => (rest, Default::default()),
        };
        rest = after;
        Some(entry)
    })
}

/// First position of a byte, eight at a time. Properties are so short that a call to memchr costs more than the search.
fn position(wanted: u8, bytes: &[u8]) -> Option<usize> {
    const ONES: u64 = u64::from_le_bytes([1; 8]);
    let (words, tail) = bytes.as_chunks::<8>();
    let mut before = 0_usize;
    for word in words {
        let zeroed = u64::from_le_bytes(*word) ^ ONES.wrapping_mul(wanted.into());
        // The lowest bit that is set belongs to the first zero byte.
        let marks = zeroed.wrapping_sub(ONES) & !zeroed & (ONES << 7);
        if marks != 0 {
            return before.checked_add(usize::try_from(marks.trailing_zeros() / 8).ok()?);
        }
        before = before.saturating_add(8);
    }
    before.checked_add(tail.iter().position(|byte| *byte == wanted)?)
}

fn pair(entry: &[u8]) -> Option<(&[u8], &[u8])> {
    let name_length = position(NAME_END, entry)?;
    let (name, value) = entry.split_at_checked(name_length)?;
    let value = value.get(1..)?;
    (!name.is_empty() && !value.is_empty()).then_some((name, value))
}

/// Appends the properties that the target may receive to `out`, in order and in one pass. Removes the properties listed
/// by [`reserved`], those named in `private` (the caller's own of an earlier hop), and entries that no reader sees
/// anyway. Removed values that must be kept are added to `remembered`. The appended text ends with \x02 or is empty.
///
/// Returns the unique key, which a second pass would have to find.
pub fn splice<'a>(
    properties: &'a [u8],
    private: &[&str],
    remembered: &mut Remembered,
    out: &mut BytesMut,
) -> Option<&'a [u8]> {
    out.reserve(properties.len().saturating_add(1));
    // Usually almost everything is kept, so copy whole stretches: from `kept` to the next removed property.
    let (mut kept, mut position, mut unique_key) = (0_usize, 0_usize, None);
    for entry in entries(properties) {
        let begin = position;
        position = position.saturating_add(entry.len()).saturating_add(1);
        let disposition = match pair(entry) {
            None => Disposition::Strip,
            Some((name, _)) if private.iter().any(|own| own.as_bytes() == name) => Disposition::Strip,
            Some((name, value)) if name == UNIQUE_KEY.as_bytes() => {
                unique_key = Some(value);
                Disposition::Keep
            }
            Some((name, value)) => {
                let disposition = reserved(name, value);
                if disposition == Disposition::StripAndRemember {
                    remembered.add(name, value);
                }
                disposition
            }
        };
        if disposition != Disposition::Keep {
            out.extend_from_slice(properties.get(kept..begin).unwrap_or_default());
            kept = position;
        }
    }
    let last = properties.get(kept..).unwrap_or_default();
    out.extend_from_slice(last);
    if last.last().is_some_and(|byte| *byte != END) {
        out.put_u8(END);
    }
    unique_key
}

/// Appends the properties whose name passes the test, unchanged and in order.
pub fn retain(properties: &[u8], keeps: impl Fn(&[u8]) -> bool, out: &mut BytesMut) {
    out.reserve(properties.len().saturating_add(1));
    for (name, value) in iter(properties).filter(|(name, _)| keeps(name)) {
        out.extend_from_slice(name);
        out.put_u8(NAME_END);
        out.extend_from_slice(value);
        out.put_u8(END);
    }
}

/// Appends one property.
///
/// # Errors
/// [`Error::NotAProperty`]; nothing is appended then.
pub fn append(name: &str, value: &[u8], out: &mut BytesMut) -> Result<(), Error> {
    let bad_name = name.is_empty() || memchr2(NAME_END, END, name.as_bytes()).is_some();
    if bad_name || value.is_empty() || memchr2(NAME_END, END, value).is_some() {
        return Err(Error::NotAProperty);
    }
    append_valid(name, value, out);
    Ok(())
}

/// Like [`append`], for a name and a value that cannot be empty or contain a separator.
// With a constant name, three of the four copies become plain stores.
#[inline(always)]
pub fn append_valid(name: &str, value: &[u8], out: &mut BytesMut) {
    out.reserve(name.len().saturating_add(value.len()).saturating_add(2));
    out.extend_from_slice(name.as_bytes());
    out.extend_from_slice(&[NAME_END]);
    out.extend_from_slice(value);
    out.extend_from_slice(&[END]);
}

#[cfg(test)]
mod tests {
    use super::*;

    proptest::proptest! {
        #[test]
        fn a_byte_is_found_where_a_plain_search_finds_it(
            bytes in proptest::collection::vec(proptest::sample::select(&[0, 1, 2, 3, b'a', b'b', 0x81, 0x82][..]), 0..40),
        ) {
            for wanted in [NAME_END, END] {
                proptest::prop_assert_eq!(position(wanted, &bytes), bytes.iter().position(|byte| *byte == wanted));
            }
        }
    }

    const STORED: &[u8] =
        b"TAGS\x01a\x02DELAY\x013\x02mine\x01x\x02WAIT\x01false\x02color\x01red\x01ish\x02TRAN_MSG\x01true\x02CLUSTER\x01c";

    #[test]
    fn reads_as_tolerantly_as_a_broker() {
        let text = b"a\x011\x02\x02\x01v\x02n\x01\x02junk\x02a\x012\x01x\x02z\x01last";
        let pairs: Vec<_> = iter(text).collect();
        assert_eq!(pairs, [(&b"a"[..], &b"1"[..]), (b"a", b"2\x01x"), (b"z", b"last")]);
        assert_eq!(get(text, "a"), Some(&b"2\x01x"[..]));
        assert_eq!(get(text, "n"), None);
        for name in ["a", "n", "z", "nowhere"] {
            assert!(Mark::new(name).occurs_in(text) || get(text, name).is_none(), "{name}");
        }
        assert!(!Mark::new("nowhere").occurs_in(text));
        assert_eq!(iter(b"").count(), 0);
    }

    #[test]
    fn a_splice_finds_the_unique_key_that_a_reader_finds() {
        for text in [&b"a\x011\x02"[..], b"UNIQ_KEY\x01k", b"UNIQ_KEY\x01k\x02UNIQ_KEY\x01l\x02UNIQ_KEY\x01\x02"] {
            let mut out = BytesMut::new();
            let found = splice(text, &[], &mut Remembered::default(), &mut out);
            assert_eq!((found, found), (get(text, UNIQUE_KEY), get(&out, UNIQUE_KEY)));
        }
    }

    #[test]
    fn splice_takes_off_what_the_target_must_not_get() {
        let (mut remembered, mut out) = (Remembered::default(), BytesMut::new());
        splice(STORED, &["mine"], &mut remembered, &mut out);
        assert_eq!(out.as_ref(), b"TAGS\x01a\x02color\x01red\x01ish\x02");
        assert_eq!(remembered.encoded(), b"DELAY=3;WAIT=false;TRAN_MSG=true;");
        append("mine", b"new", &mut out).unwrap();
        assert!(out.ends_with(b"mine\x01new\x02"));
        remembered.clear();
        assert!(remembered.is_empty());
    }

    #[test]
    fn the_last_property_of_an_unclosed_string_is_closed() {
        let mut out = BytesMut::new();
        splice(b"k\x01v", &[], &mut Remembered::default(), &mut out);
        assert_eq!(out.as_ref(), b"k\x01v\x02");
    }

    #[test]
    fn impossible_properties_are_not_appended() {
        let mut out = BytesMut::new();
        for (name, value) in
            [("", &b"v"[..]), ("n", b""), ("n\x01", b"v"), ("\x02", b"v"), ("n", b"\x01"), ("n", b"v\x02")]
        {
            assert_eq!(append(name, value, &mut out), Err(Error::NotAProperty));
        }
        assert!(out.is_empty());
    }
}
