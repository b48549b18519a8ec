//! Formats times as in CloudEvents (RFC 3339, UTC, milliseconds).

use causeway_core::clock;
use causeway_core::ids::Timestamp;
use jiff::fmt::temporal::DateTimePrinter;

/// Formats milliseconds since 1970 as `2021-04-08T06:01:20.766Z`; `None` outside the years 0 to 9999.
#[must_use]
pub fn rfc3339(milliseconds: i64) -> Option<String> {
    const PRINTER: DateTimePrinter = DateTimePrinter::new().precision(Some(3));
    Some(PRINTER.datetime_to_string(&clock::utc(Timestamp(milliseconds))?) + "Z")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_have_milliseconds_and_years_four_digits() {
        for (milliseconds, expected) in [
            (1_617_861_680_766, Some("2021-04-08T06:01:20.766Z")),
            (0, Some("1970-01-01T00:00:00.000Z")),
            (-1, Some("1969-12-31T23:59:59.999Z")),
            (951_782_400_000, Some("2000-02-29T00:00:00.000Z")),
            (253_402_300_799_999, Some("9999-12-31T23:59:59.999Z")),
            (253_402_300_800_000, None),
            (-62_167_219_200_000, Some("0000-01-01T00:00:00.000Z")),
            (-62_167_219_200_001, None),
            (i64::MAX, None),
            (i64::MIN, None),
        ] {
            assert_eq!(rfc3339(milliseconds).as_deref(), expected, "{milliseconds}");
        }
    }
}
