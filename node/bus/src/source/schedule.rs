//! A schedule as a source. Its position is the next time to consider, and an event's id is made from its time, so a
//! time that two nodes serve has one id.

use std::time::Duration;

use causeway_core::bus::{OnLoss, Position, ScheduleSource};
use causeway_core::error_code::ErrorCode;
use causeway_core::name::Name;
use causeway_replication::clock;
use causeway_runtime::readers::run::{Ended, Run, WHOLE};
use croner::Cron;
use croner::parser::{CronParser, Seconds, Year};
use jiff::Timestamp;
use jiff::tz::{Offset, TimeZone, TimeZoneDatabase};

use super::{Attributes, Outlet};
use crate::Account;
use crate::cloud_event::{NewEvent, quoted};

const TYPE: &str = "eventbridge:Events:ScheduledEvent";
const LANE: &str = "schedule";
/// Missed times are always made up for if they are at most this old, in milliseconds.
const LATEST_MAKE_UP: i64 = 60 * 60_000;
/// Maximum number of older times that are made up for. More would flood the target, so an operator decides.
const MOST_MADE_UP: usize = 10_000;
/// Maximum number of older times that are counted.
const MOST_COUNTED: usize = 100_000;
/// The clock is read again after this time, because it may be set.
const LONGEST_SLEEP: Duration = Duration::from_secs(10);

pub(crate) struct Schedule {
    cron: Cron,
    zone: TimeZone,
}

pub(crate) fn cron(text: &str) -> Result<Cron, String> {
    let parser = CronParser::builder().seconds(Seconds::Optional).year(Year::Disallowed).sloppy_ranges(true).build();
    parser
        .parse(text.trim())
        .map_err(|error| format!("{error}; write second, minute, hour, day, month and weekday, as 0 30 8 * * MON-FRI"))
}

/// Reads an offset, or a name in any letter case. The rules are those in the binary, so that all nodes agree.
pub(crate) fn zone(text: &str) -> Option<TimeZone> {
    // IANA's `Factory` stands for a zone that is not set.
    let is_known = |zone: &TimeZone| !zone.is_unknown() && zone.iana_name() != Some("Factory");
    offset(text).map(TimeZone::fixed).or_else(|| TimeZoneDatabase::bundled().get(text.trim()).ok().filter(is_known))
}

/// Reads `GMT+8:00`, `UTC+08`, `+05:30` and `UTC`.
fn offset(text: &str) -> Option<Offset> {
    let text = text.trim().to_ascii_uppercase();
    let offset = text.strip_prefix("GMT").or_else(|| text.strip_prefix("UTC")).unwrap_or(&text);
    let (sign, amount) = match offset.split_at_checked(1) {
        None if !text.is_empty() => return Some(Offset::UTC),
        Some(("+", amount)) => (1, amount),
        Some(("-", amount)) => (-1, amount),
        _ => return None,
    };
    let (hours, minutes) = amount.split_once(':').unwrap_or((amount, "0"));
    let (hours, minutes) = (hours.parse::<u8>().ok()?, minutes.parse::<u8>().ok()?);
    Offset::from_seconds(sign * (i32::from(hours) * 3_600 + i32::from(minutes) * 60))
        .ok()
        .filter(|_| hours <= 14 && minutes < 60)
}

impl Schedule {
    pub(crate) fn new(origin: &ScheduleSource) -> Option<Self> {
        Some(Self { cron: cron(&origin.cron).ok()?, zone: zone(&origin.time_zone)? })
    }

    /// The first time of the schedule at or after another one, in milliseconds.
    pub(crate) fn next(&self, from: i64) -> Option<i64> {
        let first = from.saturating_add(999).div_euclid(1_000);
        // In the hour that a clock repeats, the library also returns times of the first pass.
        for second in first..first + 2 * 3_600 {
            let start = Timestamp::from_second(second).ok()?.to_zoned_datetime(self.zone.clone());
            let found = self.cron.find_next_occurrence(&start, true).ok()?.timestamp();
            if found.as_second() >= first {
                return Some(found.as_millisecond());
            }
        }
        None
    }
}

pub(super) async fn run(run: &Run, outlet: Outlet<'_>, name: &Name, origin: &ScheduleSource) -> Result<(), Ended> {
    let subject = match outlet {
        Outlet::Bus(_, bus) => Account::of_bus(&outlet.buses().view(), &bus.name).source_arn(&bus.name, name),
        Outlet::Target(..) => name.to_string(),
    };
    let data = format!(
        "{{\"TimeZone\":{},\"Schedule\":{},\"UserData\":{}}}",
        quoted(&origin.time_zone),
        quoted(&origin.cron),
        origin.data.as_deref().unwrap_or("{}"),
    );
    let schedule = Schedule::new(origin);
    let next = |from| schedule.as_ref()?.next(from);
    // A reader that was reset keeps its time of creation.
    let began = run.reader.created_at.0.max(run.reader.from.0);
    let mut from = run.position(LANE).map_or(began, |position| position.next);
    // Times before this one are being made up for.
    let mut owed_until = i64::MIN;
    while let Some(time) = next(from) {
        run.advance(LANE, Position::at(from));
        run.set_end(LANE, Some(0));
        let now = clock::now().0;
        if time > now {
            // Moves once an hour, so that a changed schedule does not owe the times since the last event.
            from = from.max(now - now % LATEST_MAKE_UP);
            run.sleep(Duration::from_millis(time.abs_diff(now)).min(LONGEST_SLEEP)).await?;
        } else if (owed_until..now - LATEST_MAKE_UP).contains(&time) {
            let until = now - LATEST_MAKE_UP;
            let missed = std::iter::successors(Some(time), |time| next(time + 1)).take_while(|time| *time < until);
            let missed = missed.take(MOST_COUNTED).count();
            let count = u64::try_from(missed).unwrap_or(0);
            // Until the upgrade is finished, nobody can choose to pass a loss.
            if !run.stops_at_loss() || outlet.buses().view().cluster_version < OnLoss::SINCE {
                tracing::warn!(reader = %run.id, missed, "scheduled times passed while the source did not run");
                run.count(|counts| counts.missing += count);
                from = until;
            } else if missed <= MOST_MADE_UP {
                owed_until = until;
            } else {
                run.pass_missed_times(time, count)?;
                from = until;
            }
        } else {
            from = time + 1;
            let attributes = Attributes {
                id: &format!("{name}-{time}"),
                source: name.as_str(),
                kind: TYPE,
                subject: &subject,
                time,
            };
            let event = NewEvent::write(&attributes.with_data(data.clone()), &outlet.stamp());
            let events = if run.skipped_until(LANE, time).is_some() { Vec::new() } else { vec![(time, event)] };
            outlet.take(run, LANE, super::Made::new(events, Position::at(from))).await?;
        }
    }
    run.set_problem(WHOLE, ErrorCode::InvalidRequest, "the schedule has no further time");
    run.unless_ended(std::future::pending()).await
}

#[cfg(test)]
mod tests {
    use causeway_core::clock::parse_time;

    use super::*;

    fn next(cron: &str, time_zone: &str, from: &str) -> Option<String> {
        let schedule =
            Schedule::new(&ScheduleSource { cron: cron.to_owned(), time_zone: time_zone.to_owned(), data: None })?;
        causeway_rules::event::rfc3339(schedule.next(parse_time(from).unwrap().0)?)
    }

    #[test]
    fn times_follow_the_fields_and_the_zone() {
        // 2026-11-20 is a Friday.
        for (cron, zone, from, expected) in [
            ("0 30 8 * * MON-FRI", "GMT+8:00", "2026-11-20T00:30:00Z", "2026-11-20T00:30:00.000Z"),
            ("0 30 8 * * MON-FRI", "GMT+8:00", "2026-11-20T00:30:00.001Z", "2026-11-23T00:30:00.000Z"),
            ("0 0 0 ? * 1", "utc", "2026-11-20T00:00:00Z", "2026-11-23T00:00:00.000Z"),
            ("0 0 0 * * 7", "GMT-3:30", "2026-11-20T00:00:00Z", "2026-11-22T03:30:00.000Z"),
            ("0/15 * * * * ?", "+00", "2026-11-20T00:00:01Z", "2026-11-20T00:00:15.000Z"),
            ("*/5 * * * *", "GMT", "2026-11-20T00:00:01Z", "2026-11-20T00:05:00.000Z"),
        ] {
            assert_eq!(next(cron, zone, from).as_deref(), Some(expected), "{cron} {zone}");
        }
        for (cron, zone) in
            [("0 0 0 30 2 *", "GMT"), ("every day", "GMT"), ("* * * * * *", "Asia/Atlantis"), ("* * * * * *", "GMT+15")]
        {
            assert_eq!(next(cron, zone, "2026-11-20T00:00:00Z"), None, "{cron} {zone}");
        }
    }

    #[test]
    fn a_named_zone_follows_its_summer_time_and_a_daily_time_comes_once() {
        let times = |name: &str, from: &str| {
            let schedule = Schedule { cron: cron("0 30 2 * * *").unwrap(), zone: zone(name).unwrap() };
            let first = schedule.next(parse_time(from).unwrap().0).unwrap();
            [first, schedule.next(first + 1).unwrap()]
                .map(|at| Timestamp::from_millisecond(at).unwrap().strftime("%F %T").to_string())
        };
        assert_eq!(times("asia/shanghai", "2026-01-01T00:00:00Z"), ["2026-01-01 18:30:00", "2026-01-02 18:30:00"]);
        assert_eq!(times("Europe/Berlin", "2026-03-29T00:00:00Z"), ["2026-03-29 01:00:00", "2026-03-30 00:30:00"]);
        assert_eq!(times("Europe/Berlin", "2026-10-25T00:00:00Z"), ["2026-10-25 00:30:00", "2026-10-26 01:30:00"]);
        assert_eq!(times("Europe/Berlin", "2026-10-25T01:10:00Z")[0], "2026-10-26 01:30:00");
    }

    #[test]
    fn a_frequent_time_comes_in_both_passes_of_a_repeated_hour() {
        let schedule = Schedule { cron: cron("0 */30 * * * *").unwrap(), zone: zone("Europe/Berlin").unwrap() };
        for night in ["2026-03-29T00:00:00Z", "2026-10-25T00:00:00Z"] {
            let start = parse_time(night).unwrap().0;
            let times = std::iter::successors(schedule.next(start), |time| schedule.next(time + 1));
            let minutes: Vec<_> = times.take(6).map(|time| (time - start) / 60_000).collect();
            assert_eq!(minutes, [0, 30, 60, 90, 120, 150], "{night}");
        }
    }

    #[test]
    fn old_names_of_zones_are_known_and_time_ends() {
        for (name, hour) in [(" prc ", 16), ("US/PACIFIC", 8), ("Etc/GMT+5", 5), ("EST5EDT", 5), ("Zulu", 0)] {
            let expected = format!("2026-01-01T{hour:02}:00:00.000Z");
            assert_eq!(next("0 0 0 * * *", name, "2026-01-01T00:00:00Z"), Some(expected), "{name}");
        }
        assert!(["", "Etc/Unknown", "factory", "../UTC"].into_iter().all(|name| zone(name).is_none()));
        let schedule = Schedule { cron: cron("* * * * * *").unwrap(), zone: TimeZone::UTC };
        assert_eq!([i64::MIN, i64::MAX].map(|from| schedule.next(from)), [None, None]);
    }
}
