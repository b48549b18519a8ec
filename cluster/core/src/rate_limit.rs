//! Total rate limit of a link, which may differ by the time of the week.

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::delivery::Throttle;
use crate::ids::Timestamp;

/// Maximum number of windows of a link.
pub const MAXIMUM_WINDOWS: usize = 32;

const MINUTES_PER_DAY: i64 = 24 * 60;

/// Largest offset of a time zone, in minutes.
const MAXIMUM_OFFSET: u16 = 14 * 60;

/// Limits over all streams and nodes, for each copy direction.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RateLimit {
    /// Limits outside of the windows.
    pub usual: Throttle,
    /// The first window that contains a time applies.
    pub windows: Vec<Window>,
}

impl RateLimit {
    /// Returns true if nothing is ever limited.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.usual == Throttle::default() && self.windows.is_empty()
    }

    /// Limits at a time.
    #[must_use]
    pub fn at(&self, time: Timestamp) -> Throttle {
        self.windows.iter().find(|window| window.contains(time)).map_or(self.usual, |window| window.throttle)
    }
}

/// Times of the week with limits of their own.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Window {
    /// Days on which the window begins; every day if empty.
    pub days: BTreeSet<Weekday>,
    pub from: TimeOfDay,
    /// Exclusive. On the next day, unless it is later than `from`.
    pub to: TimeOfDay,
    pub utc_offset: UtcOffset,
    /// Replaces both usual limits.
    pub throttle: Throttle,
}

impl Window {
    fn contains(&self, time: Timestamp) -> bool {
        let (from, to) = (i64::from(self.from.0), i64::from(self.to.0));
        // Minutes by a clock whose days begin with the window.
        let minutes = time.0.div_euclid(60_000) + i64::from(self.utc_offset.0) - from;
        let length = (to - from - 1).rem_euclid(MINUTES_PER_DAY) + 1;
        // 1970 began on a Thursday.
        let day = usize::try_from((minutes.div_euclid(MINUTES_PER_DAY) + 3).rem_euclid(7)).unwrap_or(0);
        let is_its_day = self.days.is_empty() || Weekday::ALL.get(day).is_some_and(|day| self.days.contains(day));
        is_its_day && minutes.rem_euclid(MINUTES_PER_DAY) < length
    }
}

/// A day of the week.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Weekday {
    Mon,
    Tue,
    Wed,
    Thu,
    Fri,
    Sat,
    Sun,
}

impl Weekday {
    pub const ALL: [Self; 7] = [Self::Mon, Self::Tue, Self::Wed, Self::Thu, Self::Fri, Self::Sat, Self::Sun];
}

/// Minutes since midnight, written as `09:00`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct TimeOfDay(u16);

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("write a time of day as HH:MM, from 00:00 to 23:59")]
pub struct InvalidTimeOfDay;

impl FromStr for TimeOfDay {
    type Err = InvalidTimeOfDay;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let below = |digits: &str, end: u16| {
            let is_plain = digits.len() == 2 && digits.bytes().all(|byte| byte.is_ascii_digit());
            digits.parse::<u16>().ok().filter(|number| is_plain && *number < end).ok_or(InvalidTimeOfDay)
        };
        let (hours, minutes) = text.split_once(':').ok_or(InvalidTimeOfDay)?;
        Ok(Self(below(hours, 24)? * 60 + below(minutes, 60)?))
    }
}

impl TryFrom<String> for TimeOfDay {
    type Error = InvalidTimeOfDay;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        text.parse()
    }
}

impl From<TimeOfDay> for String {
    fn from(time: TimeOfDay) -> Self {
        time.to_string()
    }
}

impl fmt::Display for TimeOfDay {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{:02}:{:02}", self.0 / 60, self.0 % 60)
    }
}

/// Minutes ahead of UTC, written as `+08:00`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct UtcOffset(i16);

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("write an offset from UTC as +HH:MM or -HH:MM, up to 14:00")]
pub struct InvalidUtcOffset;

impl FromStr for UtcOffset {
    type Err = InvalidUtcOffset;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let time = text.strip_prefix(['+', '-']).and_then(|time| time.parse::<TimeOfDay>().ok());
        let time = time.filter(|time| time.0 <= MAXIMUM_OFFSET).ok_or(InvalidUtcOffset)?;
        let minutes = i16::try_from(time.0).map_err(|_| InvalidUtcOffset)?;
        Ok(Self(if text.starts_with('-') { -minutes } else { minutes }))
    }
}

impl TryFrom<String> for UtcOffset {
    type Error = InvalidUtcOffset;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        text.parse()
    }
}

impl From<UtcOffset> for String {
    fn from(offset: UtcOffset) -> Self {
        offset.to_string()
    }
}

impl fmt::Display for UtcOffset {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let sign = if self.0 < 0 { '-' } else { '+' };
        write!(formatter, "{sign}{}", TimeOfDay(self.0.unsigned_abs()))
    }
}

#[cfg(test)]
mod tests {
    use super::Weekday::{Fri, Mon, Sat, Sun, Tue};
    use super::*;

    /// Monday, 1 January 2024, at midnight in UTC.
    const MONDAY: i64 = 1_704_067_200_000;

    fn utc(day: Weekday, time: &str) -> Timestamp {
        let days = i64::try_from(Weekday::ALL.iter().position(|other| *other == day).unwrap()).unwrap();
        Timestamp(MONDAY + (days * MINUTES_PER_DAY + i64::from(time.parse::<TimeOfDay>().unwrap().0)) * 60_000)
    }

    fn window(days: &[Weekday], from: &str, to: &str, offset: &str) -> Window {
        Window {
            days: days.iter().copied().collect(),
            from: from.parse().unwrap(),
            to: to.parse().unwrap(),
            utc_offset: offset.parse().unwrap(),
            throttle: Throttle::default(),
        }
    }

    #[test]
    fn a_window_begins_on_its_days_in_its_zone_and_may_cross_midnight() {
        for (window, times) in [
            (
                window(&[Mon], "09:00", "18:00", "+08:00"),
                [(Mon, "00:59"), (Mon, "01:00"), (Mon, "09:59"), (Mon, "10:00")],
            ),
            (
                window(&[Mon], "06:00", "09:00", "+08:00"),
                [(Sun, "21:59"), (Sun, "22:00"), (Mon, "00:59"), (Mon, "22:00")],
            ),
            (
                window(&[Fri], "22:00", "06:00", "+00:00"),
                [(Fri, "05:00"), (Fri, "22:00"), (Sat, "05:59"), (Sat, "06:00")],
            ),
            (
                window(&[Sun], "00:00", "00:00", "-03:30"),
                [(Sun, "03:29"), (Sun, "03:30"), (Mon, "03:29"), (Mon, "03:30")],
            ),
            (window(&[], "23:00", "00:00", "+00:00"), [(Tue, "22:59"), (Tue, "23:00"), (Sat, "23:59"), (Sun, "00:00")]),
        ] {
            let found = times.map(|(day, time)| window.contains(utc(day, time)));
            assert_eq!(found, [false, true, true, false], "{window:?}");
        }
    }

    #[test]
    fn the_first_window_replaces_the_usual_limits() {
        let messages = |count| Throttle { messages_per_second: Some(count), bytes_per_second: None };
        let lunch = window(&[], "12:00", "13:00", "+00:00");
        let day = Window { throttle: messages(5), ..window(&[], "09:00", "18:00", "+00:00") };
        let limit = RateLimit { usual: messages(100), windows: vec![lunch, day] };
        let found = ["08:00", "10:00", "12:30"].map(|time| limit.at(utc(Tue, time)).messages_per_second);
        assert_eq!(found, [Some(100), Some(5), None]);
    }

    #[test]
    fn times_and_offsets_have_one_form() {
        for text in ["+08:00", "-03:30", "+00:00", "+14:00"] {
            assert_eq!(text.parse::<UtcOffset>().unwrap().to_string(), text);
        }
        for text in ["08:00", "+8", "+14:01", "Z", ""] {
            assert_eq!(text.parse::<UtcOffset>(), Err(InvalidUtcOffset), "{text}");
        }
        for text in ["24:00", "9:00", "09:60", "+9:00", "09:00:00", "0900"] {
            assert_eq!(text.parse::<TimeOfDay>(), Err(InvalidTimeOfDay), "{text}");
        }
    }
}
