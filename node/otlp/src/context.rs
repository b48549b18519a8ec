//! Trace context of a span in the text form that messages carry (W3C Trace Context, `traceparent`).

use std::fmt;

/// Length of the text form, in bytes; later versions may append more after a `-`.
const LENGTH: usize = 55;

/// Flag of a sampled trace.
const SAMPLED: u8 = 1;

/// Identifies a span across services.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SpanContext {
    /// Trace id; not all zero.
    pub trace: [u8; 16],
    /// Span id; not all zero.
    pub span: [u8; 8],
    pub flags: u8,
}

impl SpanContext {
    /// Context of the first span of a sampled trace.
    #[must_use]
    pub fn first(trace: [u8; 16], span: [u8; 8]) -> Self {
        Self { trace, span, flags: SAMPLED }
    }

    /// Parses the text form; `None` for invalid text, and for ids that are all zero.
    #[must_use]
    pub fn parse(text: &[u8]) -> Option<Self> {
        let (known, later) = text.split_at_checked(LENGTH)?;
        let mut parts = known.split(|byte| *byte == b'-');
        let mut next = |length: usize| parts.next().filter(|part| part.len() == length);
        let (version, trace, span, flags) = (next(2)?, next(32)?, next(16)?, next(2)?);
        let is_whole = later.is_empty() || (version != b"00" && later.starts_with(b"-"));
        if !is_whole || version == b"ff" || known.iter().any(u8::is_ascii_uppercase) {
            return None;
        }
        let mut read = Self { trace: [0; 16], span: [0; 8], flags: 0 };
        let mut byte = [0; 1];
        hex::decode_to_slice(version, &mut byte).ok()?;
        hex::decode_to_slice(trace, &mut read.trace).ok()?;
        hex::decode_to_slice(span, &mut read.span).ok()?;
        hex::decode_to_slice(flags, &mut byte).ok()?;
        [read.flags] = byte;
        (read.trace != [0; 16] && read.span != [0; 8]).then_some(read)
    }

    /// False if no part of the text is a context, because it has no hyphens at the distances of those around the ids.
    #[must_use]
    pub fn may_occur_in(text: &[u8]) -> bool {
        let [first, second, third] = [2, 35, 52].map(|hyphen| text.get(hyphen..).unwrap_or_default());
        let places = first.iter().zip(second).zip(third);
        // Without branches, so that the compiler compares many bytes at once.
        places.fold(false, |found, ((a, b), c)| found | ((*a == b'-') & (*b == b'-') & (*c == b'-')))
    }

    /// True if the trace is sampled.
    #[must_use]
    pub fn is_sampled(&self) -> bool {
        self.flags & SAMPLED != 0
    }

    /// Position of the trace among all traces, from 0 to 999,999. Every service computes the same value, so a trace is
    /// sampled either completely or not at all.
    #[must_use]
    pub fn millionth(&self) -> u32 {
        // At least the last bytes of a trace id are random.
        let [.., first, second, third, last] = self.trace;
        let drawn = u64::from(u32::from_be_bytes([first, second, third, last]));
        u32::try_from(drawn.saturating_mul(1_000_000) >> 32).unwrap_or_default()
    }
}

impl fmt::Display for SpanContext {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (trace, span) = (u128::from_be_bytes(self.trace), u64::from_be_bytes(self.span));
        write!(formatter, "00-{trace:032x}-{span:016x}-{:02x}", self.flags)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";

    #[test]
    fn a_context_is_read_and_written() {
        let read = SpanContext::parse(TEXT.as_bytes()).unwrap();
        assert_eq!((read.to_string().as_str(), read.is_sampled()), (TEXT, true));
        let later = SpanContext::parse(format!("01{}-what-is-to-come", &TEXT[2..]).as_bytes());
        assert_eq!(later, Some(read), "later versions begin as this one does");
        assert!(!SpanContext::parse(TEXT.replace("-01", "-02").as_bytes()).unwrap().is_sampled());
    }

    #[test]
    fn leading_zeros_are_written() {
        let text = "00-00000000000000000000000000000001-0000000000000002-00";
        assert_eq!(SpanContext::parse(text.as_bytes()).unwrap().to_string(), text);
    }

    #[test]
    fn a_context_is_noticed_anywhere_in_a_text() {
        for (before, after) in (0..70).flat_map(|before| [0, 1, 40].map(|after| (before, after))) {
            let text = format!("{}{TEXT}{}", "x".repeat(before), "y".repeat(after));
            assert!(SpanContext::may_occur_in(text.as_bytes()), "{text}");
        }
        for other in ["", &TEXT[..52], "cn-hangzhou broker-a 123e4567-e89b-12d3-a456-426614174000 DefaultCluster"] {
            assert!(!SpanContext::may_occur_in(other.as_bytes()), "{other}");
        }
    }

    #[test]
    fn what_is_no_context_is_none() {
        let zero = |part: &str| TEXT.replace(part, &"0".repeat(part.len()));
        for wrong in [
            "",
            "00-trace-01",
            &TEXT[1..],
            &TEXT.to_uppercase(),
            &format!("{TEXT}-more"),
            &format!("{TEXT}x"),
            &TEXT.replacen("00", "ff", 1),
            &TEXT.replacen("00", "0g", 1),
            &TEXT.replace('a', "g"),
            &zero("0af7651916cd43dd8448eb211c80319c"),
            &zero("b7ad6b7169203331"),
        ] {
            assert_eq!(SpanContext::parse(wrong.as_bytes()), None, "{wrong}");
        }
    }

    #[test]
    fn a_trace_has_one_place_among_all() {
        let at = |last: u32| {
            let mut trace = [7; 16];
            trace[12..].copy_from_slice(&last.to_be_bytes());
            SpanContext::first(trace, [1; 8]).millionth()
        };
        assert_eq!([at(0), at(1 << 31), at(u32::MAX)], [0, 500_000, 999_999]);
    }
}
