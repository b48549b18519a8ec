//! Evaluates the limits, version and clock reported by a broker.
//!
//! Brokers show these only to administrators, so missing values are normal.

use causeway_api::instance::{BrokerFacts, Finding, FindingKind, TimeSpan, Verdict};
use causeway_core::ids::Timestamp;
use causeway_dr::text::counted;
use causeway_replication::clock;
use causeway_rocketmq::{BrokerInfo, BrokerLimits, BrokerRuntime, Client, ClockDifference};

use crate::instances::probe::{failure, row};
use crate::instances::releases;

/// Minimum certain clock difference for a warning, in seconds. Lags are shown in whole seconds.
const NOTABLE_SECONDS: f64 = 2.0;

/// Maximum length of a version, in characters. The longest one of Apache has 19.
const MAXIMUM_VERSION: usize = 40;

/// Queries the master of a broker. Returns no facts if there is no master or it does not respond.
pub(crate) async fn look(client: &Client, broker: &BrokerInfo) -> (Option<BrokerFacts>, Vec<Finding>) {
    let subject = format!("broker {}", broker.name);
    let Some(master) = &broker.master else {
        let message = format!("is down: no master registered, only {}", counted(broker.slaves.len(), "slave"));
        return (None, vec![row(FindingKind::Reachable, subject, Verdict::Warning, message)]);
    };
    let limits = match client.broker_limits(&broker.name).await {
        Ok(limits) => limits,
        Err(error) => return (None, vec![failure(FindingKind::Reachable, subject, Verdict::Failed, &error)]),
    };
    let slaves = counted(broker.slaves.len(), "slave");
    let message = format!("answers at {master}, cluster {}, {slaves}", broker.cluster);
    let mut rows = vec![row(FindingKind::Reachable, subject.clone(), Verdict::Ok, message)];
    // The connection already exists, so the time between these two moments covers a single request.
    let asked = clock::now();
    let runtime = client.broker_runtime(&broker.name).await;
    let answered = clock::now();
    let mut facts = BrokerFacts { name: broker.name.to_string(), version: None, clock_ahead_seconds: None };
    match runtime {
        Ok(reported) => {
            let BrokerRuntime { version, clock_ms, .. } = reported.unwrap_or_default();
            facts.version = version.as_deref().map(shown);
            facts.clock_ahead_seconds = clock_ms.map(|reported| ahead(reported, asked, answered));
            rows.push(version_finding(&subject, facts.version.as_deref()));
            rows.push(clock_finding(&subject, facts.clock_ahead_seconds));
        }
        Err(error) => rows.push(failure(FindingKind::Version, subject.clone(), Verdict::Warning, &error)),
    }
    match releases::limits(client, &broker.name).await {
        Ok(found) => rows
            .extend(found.into_iter().map(|(_, limit)| row(FindingKind::Version, &subject, Verdict::Warning, limit))),
        Err(error) => rows.push(failure(FindingKind::Version, &subject, Verdict::Warning, &error)),
    }
    rows.extend(limit_findings(&subject, limits));
    (Some(facts), rows)
}

/// Formats `V5_3_3` as `5.3.3`. Names of other forms stay unchanged.
fn shown(reported: &str) -> String {
    let reported: String = reported.chars().filter(char::is_ascii_graphic).take(MAXIMUM_VERSION).collect();
    let release = reported.strip_prefix('V').filter(|rest| rest.starts_with(|first: char| first.is_ascii_digit()));
    let Some(release) = release else { return reported };
    let parts = release.split('_').enumerate().map(|(position, part)| match part.parse::<u32>() {
        _ if position == 0 => part.to_owned(),
        Ok(_) => format!(".{part}"),
        Err(_) => format!("-{part}"),
    });
    parts.collect()
}

fn version_finding(subject: &str, version: Option<&str>) -> Finding {
    let (verdict, message) = match version {
        None => (Verdict::Unknown, "does not tell its version: it is shown to administrators only".to_owned()),
        Some(version) => (Verdict::Ok, format!("is RocketMQ {version}")),
    };
    row(FindingKind::Version, subject, verdict, message)
}

/// Range of the clock difference to a broker. `reported_ms` is the broker's time, truncated to a second, at some moment
/// between `asked` and `answered`.
fn ahead(reported_ms: i64, asked: Timestamp, answered: Timestamp) -> TimeSpan {
    let ClockDifference { at_least, at_most } = ClockDifference::between(reported_ms, asked.0, answered.0);
    TimeSpan { at_least: seconds(at_least), at_most: seconds(at_most) }
}

fn seconds(milliseconds: i64) -> f64 {
    let span = std::time::Duration::from_millis(milliseconds.unsigned_abs()).as_secs_f64();
    if milliseconds < 0 { -span } else { span }
}

fn clock_finding(subject: &str, ahead: Option<TimeSpan>) -> Finding {
    let Some(TimeSpan { at_least, at_most }) = ahead else {
        let message = "does not tell its clock, by which start positions by time go";
        return row(FindingKind::Clock, subject, Verdict::Unknown, message);
    };
    let (near, far) = (at_least.abs().min(at_most.abs()), at_least.abs().max(at_most.abs()));
    if at_least <= 0.0 && at_most >= 0.0 {
        let message = format!("its clock and this node's differ by less than {far:.1} s");
        return row(FindingKind::Clock, subject, Verdict::Ok, message);
    }
    let side = if at_least > 0.0 { "ahead of" } else { "behind" };
    let message = format!("its clock is {near:.1} to {far:.1} s {side} this node's");
    if near < NOTABLE_SECONDS {
        return row(FindingKind::Clock, subject, Verdict::Ok, message);
    }
    let message = format!("{message}: start positions by time go by the broker's clock");
    row(FindingKind::Clock, subject, Verdict::Warning, message)
}

/// Evaluates a broker's configuration with regard to copying.
fn limit_findings(subject: &str, limits: Option<BrokerLimits>) -> Vec<Finding> {
    let limits_row = |verdict, message: String| row(FindingKind::Limits, subject, verdict, message);
    let Some(limits) = limits else {
        let message = "does not tell its limits: its configuration is shown to administrators only".to_owned();
        return vec![limits_row(Verdict::Unknown, message)];
    };
    let pulls = match (limits.pull_messages_in_memory, limits.pull_messages_on_disk) {
        (None, None) => limits_row(Verdict::Unknown, "does not tell how many messages one pull returns".to_owned()),
        (memory, disk) => {
            let reported =
                |value: Option<u64>| value.map_or_else(|| "it does not tell how many".to_owned(), |n| n.to_string());
            let message = format!("messages per pull: {} from memory, {} from disk", reported(memory), reported(disk));
            limits_row(if memory.is_some() { Verdict::Ok } else { Verdict::Unknown }, message)
        }
    };
    let mut rows = vec![
        pulls,
        match limits.maximum_message_bytes {
            Some(bytes) => limits_row(Verdict::Ok, format!("takes messages and batches of up to {bytes} bytes")),
            None => limits_row(Verdict::Unknown, "does not tell the largest message that it takes".to_owned()),
        },
    ];
    if let (Some(flush), Some(role)) = (&limits.flush, &limits.role) {
        let durable = flush == "SYNC_FLUSH" || role == "SYNC_MASTER";
        let message = format!("runs as {role} with {flush}");
        let lossy = format!(
            "{message}: a crash can lose acknowledged messages; if copies are lost, Causeway copies them again"
        );
        rows.push(if durable { limits_row(Verdict::Ok, message) } else { limits_row(Verdict::Warning, lossy) });
    }
    rows
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limits_that_are_not_reported_are_unknown_and_weak_durability_is_a_warning() {
        let verdicts =
            |limits| limit_findings("b", limits).iter().map(|row| (row.kind, row.verdict)).collect::<Vec<_>>();
        assert_eq!(verdicts(None), [(FindingKind::Limits, Verdict::Unknown)]);
        let silent = limit_findings("b", Some(BrokerLimits::default()));
        assert!(silent.iter().all(|row| row.verdict == Verdict::Unknown));
        let weak = BrokerLimits {
            flush: Some("ASYNC_FLUSH".to_owned()),
            role: Some("ASYNC_MASTER".to_owned()),
            maximum_message_bytes: Some(4 << 20),
            pull_messages_in_memory: Some(32),
            ..BrokerLimits::default()
        };
        assert!(verdicts(Some(weak.clone())).contains(&(FindingKind::Limits, Verdict::Warning)));
        let strong = BrokerLimits { role: Some("SYNC_MASTER".to_owned()), ..weak };
        assert!(!verdicts(Some(strong)).contains(&(FindingKind::Limits, Verdict::Warning)));
    }

    #[test]
    fn a_version_is_shown_as_people_write_it() {
        for (reported, shown) in [
            ("V5_3_3", "5.3.3"),
            ("V4_9_0", "4.9.0"),
            ("V5_3_1_SNAPSHOT", "5.3.1-SNAPSHOT"),
            ("V4_8_0", "4.8.0"),
            ("V3_5_9", "3.5.9"),
            ("HIGHER_VERSION", "HIGHER_VERSION"),
            ("V", "V"),
            ("\u{1b}[2J5.0", "[2J5.0"),
        ] {
            assert_eq!(super::shown(reported), shown);
            assert_eq!(version_finding("b", Some(shown)).verdict, Verdict::Ok, "{reported}");
        }
        assert_eq!(super::shown(&"9".repeat(1_000)).len(), MAXIMUM_VERSION);
        assert_eq!(version_finding("b", None).verdict, Verdict::Unknown);
    }

    #[test]
    fn a_difference_of_clocks_is_reported_with_both_its_bounds() {
        let reported = |reported| ahead(reported, Timestamp(10_000), Timestamp(10_199));
        assert_eq!(reported(10_000), TimeSpan { at_least: -0.2, at_most: 1.0 });
        for (clock, verdict, words) in [
            (10_000, Verdict::Ok, "differ by less than 1.0 s"),
            (9_000, Verdict::Ok, "differ by less than 1.2 s"),
            (10_300, Verdict::Ok, "0.1 to 1.3 s ahead of"),
            (8_000, Verdict::Ok, "1.0 to 2.2 s behind"),
            (12_199, Verdict::Ok, "2.0 to 3.2 s ahead of"),
            (12_200, Verdict::Warning, "2.0 to 3.2 s ahead of"),
            (0, Verdict::Warning, "9.0 to 10.2 s behind"),
        ] {
            let finding = clock_finding("b", Some(reported(clock)));
            assert_eq!((finding.verdict, finding.message.contains(words)), (verdict, true), "{clock}: {finding:?}");
        }
        assert_eq!(clock_finding("b", None).verdict, Verdict::Unknown);
        let extreme = ahead(i64::MAX, Timestamp(i64::MIN), Timestamp(i64::MIN));
        assert!(extreme.at_least > 0.0 && extreme.at_most >= extreme.at_least);
    }
}
