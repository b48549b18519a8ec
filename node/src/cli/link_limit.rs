//! The rate limit of a link as options and as text.

use std::collections::BTreeSet;

use causeway_api::link::LinkView;
use causeway_api::rate_limit::RateWindow;
use causeway_core::format::{bytes, grouped};
use causeway_core::rate_limit::{TimeOfDay, UtcOffset, Weekday};

use crate::cli::parse;
use crate::cli::stream_text::word;

/// Parses `[DAYS] FROM-TO OFFSET [messages=COUNT] [bytes=COUNT]`.
///
/// # Errors
/// Message for the user.
pub fn window(text: &str) -> Result<RateWindow, String> {
    let form = || "write a window as 'mon-fri 09:00-18:00 +08:00 messages=500 bytes=1000000'".to_owned();
    let mut words = text.split_whitespace().peekable();
    let days = words.next_if(|first| !first.contains(':')).map(days).transpose()?.unwrap_or_default();
    let (from, to) = words.next().and_then(|times| times.split_once('-')).ok_or_else(form)?;
    let time = |text: &str| text.parse::<TimeOfDay>().map_err(|error| error.to_string());
    let (from, to) = (time(from)?, time(to)?);
    let utc_offset = words.next().unwrap_or_default().parse::<UtcOffset>().map_err(|error| error.to_string())?;
    let mut window = RateWindow { days, from, to, utc_offset, messages_per_second: None, bytes_per_second: None };
    for limit in words {
        match limit.split_once('=') {
            Some(("messages", count)) => window.messages_per_second = Some(count.parse().map_err(|_| form())?),
            Some(("bytes", count)) => window.bytes_per_second = Some(count.parse().map_err(|_| form())?),
            _ => return Err(form()),
        }
    }
    Ok(window)
}

/// Parses days and ranges of days, such as `mon,wed-fri`. A range may cross the end of the week.
fn days(text: &str) -> Result<BTreeSet<Weekday>, String> {
    let mut days = BTreeSet::new();
    for range in text.split(',') {
        let (first, last) = range.split_once('-').unwrap_or((range, range));
        let (first, last): (Weekday, Weekday) = (parse::word(first)?, parse::word(last)?);
        let is_within =
            |day: &Weekday| if first <= last { (first..=last).contains(day) } else { *day >= first || *day <= last };
        days.extend(Weekday::ALL.into_iter().filter(is_within));
    }
    Ok(days)
}

/// The limit that applies now, the usual one and the windows, as titles and texts.
pub(super) fn rows(link: &LinkView) -> Vec<(&'static str, String)> {
    let Some(limit) = &link.rate_limit else { return Vec::new() };
    let now = link.rate_limit_now.unwrap_or_default();
    let now = rates(now.messages_per_second, now.bytes_per_second);
    let usual = rates(limit.messages_per_second, limit.bytes_per_second);
    let mut rows = vec![("limit", if now == usual { usual } else { format!("{now} now, usually {usual}") })];
    for window in &limit.windows {
        let days = window.days.iter().map(word).collect::<Vec<_>>().join(",");
        let times = format!("{days} {}-{} {}", window.from, window.to, window.utc_offset);
        let limits = rates(window.messages_per_second, window.bytes_per_second);
        rows.push(("window", format!("{}: {limits}", times.trim_start())));
    }
    rows
}

fn rates(messages_per_second: Option<u32>, bytes_per_second: Option<u64>) -> String {
    let limits = [
        messages_per_second.map(|count| format!("{} messages/s", grouped(u64::from(count)))),
        bytes_per_second.map(|count| format!("{}/s", bytes(count))),
    ];
    let limits: Vec<String> = limits.into_iter().flatten().collect();
    if limits.is_empty() { "no limit".to_owned() } else { limits.join(", ") }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_window_is_read_with_or_without_days_and_limits() {
        let whole = json!({
            "days": ["mon", "wed", "sat", "sun"], "from": "22:00", "to": "06:00", "utc_offset": "-03:30",
            "messages_per_second": 5, "bytes_per_second": 2000,
        });
        assert_eq!(json!(window("sat-mon,wed 22:00-06:00 -03:30 bytes=2000 messages=5").unwrap()), whole);
        let plain = json!({ "from": "09:00", "to": "18:00", "utc_offset": "+08:00" });
        assert_eq!(json!(window("09:00-18:00 +08:00").unwrap()), plain);
        assert_eq!(window("mon-fri 09:00-18:00 +08:00").unwrap().days.len(), 5);
        for (text, wanted) in [
            ("", "write a window as"),
            ("monday 09:00-18:00 +08:00", "mon"),
            ("09:00-24:00 +08:00", "to 23:59"),
            ("09:00-18:00 bytes=2000", "offset from UTC"),
            ("09:00-18:00 +08:00 bytes=1MB", "write a window as"),
        ] {
            let wrong = window(text).unwrap_err();
            assert!(wrong.contains(wanted), "{text}: {wrong}");
        }
    }
}
