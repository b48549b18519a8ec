//! Numbers as people read them: grouped, in the unit that fits. What is not known says so. Paths as a shell reads them.

use std::ffi::OsStr;
use std::time::Duration;

use crate::clock;
use crate::ids::Timestamp;

/// Text for an unknown figure.
pub const UNKNOWN: &str = "unknown";

/// `1,204,331`.
#[must_use]
pub fn grouped(number: u64) -> String {
    group(&number.to_string())
}

/// `-1,204`.
#[must_use]
pub fn grouped_signed(number: i64) -> String {
    let digits = grouped(number.unsigned_abs());
    if number < 0 { format!("-{digits}") } else { digits }
}

fn group(digits: &str) -> String {
    let length = digits.len();
    let mut out = String::with_capacity(length.saturating_add(length / 3));
    for (position, digit) in digits.chars().enumerate() {
        let left = length.saturating_sub(position);
        if position > 0 && left.is_multiple_of(3) {
            out.push(',');
        }
        out.push(digit);
    }
    out
}

/// `12 messages`, `1 message`.
#[must_use]
pub fn counted(number: u64, noun: &str) -> String {
    format!("{} {noun}{}", grouped(number), if number == 1 { "" } else { "s" })
}

/// A number that may not be known.
#[must_use]
pub fn or_unknown(number: Option<u64>) -> String {
    number.map_or_else(|| UNKNOWN.to_owned(), grouped)
}

/// `58,200/s`, and `0.4/s` where it is slow.
#[must_use]
pub fn rate(per_second: Option<f64>) -> String {
    match per_second {
        None => UNKNOWN.to_owned(),
        Some(value) if value > 0.0 && value < 9.95 => format!("{value:.1}/s"),
        Some(value) => format!("{}/s", group(&format!("{:.0}", value.max(0.0)))),
    }
}

/// A count as a number with a fraction; exact up to 2^53, which no counter of a process reaches.
#[must_use]
pub fn approximate(count: u64) -> f64 {
    let (high, low) = (count >> 32, count & 0xffff_ffff);
    let part = |bits: u64| f64::from(u32::try_from(bits).unwrap_or(u32::MAX));
    part(high).mul_add(4_294_967_296.0, part(low))
}

/// `20 MiB`, `1.5 GiB`.
#[must_use]
pub fn bytes(number: u64) -> String {
    const UNITS: [(&str, u32); 4] = [("TiB", 40), ("GiB", 30), ("MiB", 20), ("KiB", 10)];
    for (unit, shift) in UNITS {
        let one = 1_u64 << shift;
        if number >= one {
            let value = approximate(number) / approximate(one);
            let text = if value < 10.0 { format!("{value:.1}") } else { format!("{value:.0}") };
            return format!("{} {unit}", text.strip_suffix(".0").unwrap_or(&text));
        }
    }
    format!("{number} B")
}

/// `8 ms`, `3.2 s`, `42 s`, `3 min 20 s`, `2 h 3 min`, `5 d 1 h`.
#[must_use]
pub fn seconds(value: f64) -> String {
    let value = value.max(0.0);
    if value < 0.1 {
        return format!("{:.0} ms", value * 1_000.0);
    }
    if value < 9.95 {
        return format!("{value:.1} s");
    }
    let whole = Duration::try_from_secs_f64(value.round()).unwrap_or(Duration::MAX).as_secs();
    let (minutes, hours, days) = (whole / 60, whole / 3_600, whole / 86_400);
    match () {
        () if minutes == 0 => format!("{whole} s"),
        () if hours == 0 => format!("{minutes} min {} s", whole % 60),
        () if days == 0 => format!("{hours} h {} min", minutes % 60),
        () => format!("{} d {} h", grouped(days), hours % 24),
    }
}

/// A span that may not be known.
#[must_use]
pub fn seconds_or_unknown(value: Option<f64>) -> String {
    value.map_or_else(|| UNKNOWN.to_owned(), seconds)
}

/// `2026-11-20 08:00:05 UTC`; outside the years 0 to 9999, `timestamp:` and the milliseconds.
#[must_use]
pub fn time(at: Timestamp) -> String {
    clock::utc(at).map_or_else(|| format!("timestamp:{}", at.0), |time| time.strftime("%F %T UTC").to_string())
}

/// Time since a moment, as text.
#[must_use]
pub fn ago(then: Timestamp, now: Timestamp) -> String {
    let milliseconds = u64::try_from(now.0.saturating_sub(then.0)).unwrap_or(0);
    seconds(Duration::from_millis(milliseconds).as_secs_f64())
}

/// `████████████░░░░░░░░`, never full before 100 percent.
#[must_use]
pub fn bar(percent: f64, cells: u32) -> String {
    let filled = percent.clamp(0.0, 100.0) / 100.0 * f64::from(cells);
    (1..=cells).map(|cell| if f64::from(cell) <= filled { '█' } else { '░' }).collect()
}

/// A path, name or id as it is typed in a shell: in quotes where a shell would take it apart.
#[must_use]
pub fn word(text: &(impl AsRef<OsStr> + ?Sized)) -> String {
    let text = text.as_ref().display().to_string();
    let plain = |letter: char| letter.is_alphanumeric() || "/._-+:@%".contains(letter);
    if !text.is_empty() && text.chars().all(plain) { text } else { format!("'{}'", text.replace('\'', "'\\''")) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_grouped_and_carry_their_unit() {
        let cases = [(0, "0"), (999, "999"), (1_000, "1,000"), (1_204_331, "1,204,331")];
        for (number, text) in cases {
            assert_eq!(grouped(number), text);
        }
        assert_eq!(grouped_signed(-1_204), "-1,204");
        assert_eq!(counted(1, "message"), "1 message");
        assert_eq!(rate(Some(2_000.6)), "2,001/s");
        assert_eq!(rate(Some(0.44)), "0.4/s");
        assert_eq!(rate(Some(0.0)), "0/s");
        assert_eq!(rate(None), "unknown");
        for (number, text) in [(512, "512 B"), (20 << 20, "20 MiB"), (1_610_612_736, "1.5 GiB"), (1_024, "1 KiB")] {
            assert_eq!(bytes(number), text);
        }
    }

    #[test]
    fn spans_use_the_unit_that_fits() {
        let cases = [
            (0.0, "0 ms"),
            (0.0082, "8 ms"),
            (0.41, "0.4 s"),
            (9.96, "10 s"),
            (42.4, "42 s"),
            (200.0, "3 min 20 s"),
            (7_380.0, "2 h 3 min"),
            (435_600.0, "5 d 1 h"),
            (-3.0, "0 ms"),
        ];
        for (value, text) in cases {
            assert_eq!(seconds(value), text);
        }
        assert_eq!(seconds(f64::INFINITY), seconds(f64::MAX));
    }

    #[test]
    fn a_bar_is_full_only_at_the_end() {
        assert_eq!(bar(0.0, 4), "░░░░");
        assert_eq!(bar(61.0, 20), "████████████░░░░░░░░");
        assert_eq!(bar(99.9, 4), "███░");
        assert_eq!(bar(100.0, 4), "████");
        assert_eq!(bar(f64::NAN, 2), "░░");
    }

    #[test]
    fn a_path_is_one_word_of_a_shell() {
        for (path, typed) in [
            ("certs/n1.pem", "certs/n1.pem"),
            ("", "''"),
            ("my certs", "'my certs'"),
            ("a;b", "'a;b'"),
            ("it's", "'it'\\''s'"),
        ] {
            assert_eq!(word(path), typed);
        }
    }
}
