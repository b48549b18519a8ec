//! Times of clocks, and their text. Nothing here reads a clock: the caller passes in the time, or a function that
//! returns it.

use std::fmt;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use jiff::SignedDuration;
use jiff::civil::{Date, DateTime, Time};
use jiff::fmt::temporal::DateTimeParser;
use jiff::tz::{Offset, TimeZoneDatabase};

use crate::ids::Timestamp;

/// Start of 1970 in UTC. Times are counted from it as civil ones, because jiff's `Timestamp` lacks 9999-12-31, which
/// tables use for "never".
pub const EPOCH: DateTime = DateTime::constant(1970, 1, 1, 0, 0, 0, 0);

/// Converts a time to milliseconds since 1970; 0 for earlier times.
#[must_use]
pub fn timestamp(at: SystemTime) -> Timestamp {
    let since_epoch = at.duration_since(UNIX_EPOCH).unwrap_or_default();
    Timestamp(i64::try_from(since_epoch.as_millis()).unwrap_or(i64::MAX))
}

/// Converts a time to its date and time of day in UTC; `None` outside the years 0 to 9999.
#[must_use]
pub fn utc(at: Timestamp) -> Option<DateTime> {
    EPOCH.checked_add(SignedDuration::from_millis(at.0)).ok().filter(|time| time.year() >= 0)
}

/// Parses a [`WrittenTime`] whose fields have all their digits. Truncates it to milliseconds.
#[must_use]
pub fn parse_time(text: &str) -> Option<Timestamp> {
    let time = WrittenTime::parse(text).filter(|time| time.is_padded)?;
    time.since_epoch.as_nanos().div_euclid(1_000_000).try_into().ok().map(Timestamp)
}

/// A time with its offset from UTC, as people and programs write it.
#[derive(Debug, Clone, Copy)]
pub struct WrittenTime {
    /// As written, not in UTC.
    pub date: Date,
    pub since_epoch: SignedDuration,
    /// The year has four digits, and the other fields have two.
    pub is_padded: bool,
}

impl WrittenTime {
    /// Parses RFC 3339 and its dialects: `2026-11-20T08:00:05Z`, `2026-11-20 08:00:05 UTC`, Java's `16:00:05,123+0800`,
    /// PostgreSQL's `16:00:05+08`. Refuses a time without a zone. A leap second counts as the next one.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let (day, rest) = text.split_once(['T', 't', ' ']).map(|(day, rest)| (day, rest.trim_start()))?;
        let (clock, zone) = rest.split_at(rest.find(['Z', 'z', '+', '-', ' '])?);
        let (clock, fraction) = clock.split_once(['.', ',']).unwrap_or((clock, "0"));
        let (date, time) = (Date::strptime("%F", day).ok()?, Time::strptime("%T", clock).ok()?);
        let offset = match zone.trim_start() {
            "Z" | "z" | "UTC" => Offset::UTC,
            zone => {
                let zone = DateTimeParser::new().parse_time_zone_with(&TimeZoneDatabase::none(), zone).ok()?;
                zone.to_fixed_offset().ok().filter(|offset| offset.seconds().abs() < 86_400)?
            }
        };
        if fraction.is_empty() || !fraction.bytes().all(|digit| digit.is_ascii_digit()) {
            return None;
        }
        let digits = fraction.bytes().chain([b'0'; 8]).take(9);
        let nanoseconds = digits.fold(0, |sum, digit| sum * 10 + i32::from(digit - b'0'));
        let whole = date.to_datetime(time).duration_since(EPOCH).as_secs() + i64::from(clock.ends_with(":60"));
        Some(Self {
            date,
            since_epoch: SignedDuration::new(whole - i64::from(offset.seconds()), nanoseconds),
            is_padded: day.len() == 10 && !day.starts_with(['+', '-']) && clock.len() == 8,
        })
    }
}

/// Time on a machine's boot clock (`CLOCK_BOOTTIME`), in nanoseconds. The clock continues while the machine is
/// suspended, and is independent of the wall clock. Times of different machines or boots are not comparable.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct BootInstant(u64);

impl BootInstant {
    #[must_use]
    pub const fn from_nanos(nanoseconds: u64) -> Self {
        Self(nanoseconds)
    }

    #[must_use]
    pub const fn as_nanos(self) -> u64 {
        self.0
    }

    #[must_use]
    pub fn saturating_add(self, time: Duration) -> Self {
        Self(self.0.saturating_add(u64::try_from(time.as_nanos()).unwrap_or(u64::MAX)))
    }

    /// Duration since an earlier time; zero if `earlier` is later.
    #[must_use]
    pub fn saturating_since(self, earlier: Self) -> Duration {
        Duration::from_nanos(self.0.saturating_sub(earlier.0))
    }
}

/// Source of boot time: the system clock, or a simulated one for tests.
#[derive(Clone)]
pub struct BootClock(Arc<dyn Fn() -> BootInstant + Send + Sync>);

impl BootClock {
    /// A clock that returns the result of `now`, which must never decrease.
    #[must_use]
    pub fn driven_by(now: impl Fn() -> BootInstant + Send + Sync + 'static) -> Self {
        Self(Arc::new(now))
    }

    #[must_use]
    pub fn now(&self) -> BootInstant {
        (self.0)()
    }
}

impl fmt::Debug for BootClock {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_tuple("BootClock").field(&self.now()).finish()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::format::time;

    #[test]
    fn points_saturate_and_never_wrap() {
        let last = BootInstant::from_nanos(u64::MAX);
        assert_eq!(last.saturating_add(Duration::MAX), last);
        let early = BootInstant::from_nanos(5);
        assert_eq!(early.saturating_since(last), Duration::ZERO);
        assert_eq!(early.saturating_add(Duration::from_nanos(3)).saturating_since(early), Duration::from_nanos(3));
    }

    #[test]
    fn times_known_by_heart() {
        assert_eq!(time(Timestamp(0)), "1970-01-01 00:00:00 UTC");
        assert_eq!(time(Timestamp(951_782_400_000)), "2000-02-29 00:00:00 UTC");
        assert_eq!(time(Timestamp(-1)), "1969-12-31 23:59:59 UTC");
        assert_eq!(time(Timestamp(253_402_300_799_999)), "9999-12-31 23:59:59 UTC");
        assert_eq!(time(Timestamp(i64::MAX)), "timestamp:9223372036854775807");
        assert_eq!(time(Timestamp(i64::MIN)), "timestamp:-9223372036854775808");
        let day = 951_782_400_000;
        for (text, at) in [
            ("2000-02-29T00:00:00Z", day),
            ("2000-02-29 00:00:00 UTC", day),
            ("2000-02-29t00:00:00z", day),
            ("2000-02-29T00:00:00.5Z", day + 500),
            ("2000-02-29T00:00:00.988Z", day + 988),
            ("2000-02-29T00:00:00,04 UTC", day + 40),
            ("2000-02-29T00:00:00.123999999Z", day + 123),
            ("2000-02-29T08:00:00+08:00", day),
            ("2000-02-29T08:00:00.001+0800", day + 1),
            ("2000-02-28 18:30:00 -05:30", day),
            ("2000-02-29T00:00:00-00:00", day),
            ("2000-02-29T08:00:00.1234567891234+08", day + 123),
            ("2000-02-28T23:59:60Z", day),
            ("1969-12-31T23:59:59.9995Z", -1),
            ("0000-01-01T00:00:00Z", -62_167_219_200_000),
            ("9999-12-31T23:59:59.999Z", 253_402_300_799_999),
            ("9999-12-31T23:59:59-08:00", 253_402_329_599_000),
        ] {
            assert_eq!(parse_time(text), Some(Timestamp(at)), "{text}");
        }
        for bad in [
            "2001-02-29T00:00:00Z",
            "2000-13-01T00:00:00Z",
            "2000-01-01T24:00:00Z",
            "2000-01-01",
            "now",
            "",
            "Z",
            "é+08:00",
            "2000-1-01T00:00:00Z",
            "2000-01-01T00:00:00",
            "2000-01-01T00:00:00.Z",
            "2000-01-01T00:00:00.1x3Z",
            "2000-01-01T00:00:00+8",
            "2000-01-01T00:00:00+24:00",
            "2000-01-01T00:00:00+08:60",
            "2000-01-01T00:00:00+08:00Z",
            "2000-01-01T00:00:61Z",
            "2000-01-01T00:00Z",
            "26-01-01T00:00:00Z",
            "2000-01-01 00:00:00 ",
            "2000-01-01 00:00:00 EST5",
            "2000-01-01 00:00:00 Asia/Shanghai",
            "2000-01-01T00:00:00+08:00[Asia/Shanghai]",
        ] {
            assert_eq!(parse_time(bad), None, "{bad}");
        }
    }

    proptest! {
        #[test]
        fn every_time_is_read_back(second in 0_i64..253_402_300_800) {
            let at = Timestamp(second * 1_000);
            prop_assert_eq!(parse_time(&time(at)), Some(at));
        }
    }
}
