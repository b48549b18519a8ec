//! The report at the end of a run.

use serde::Serialize;

use crate::comparison::Verdict;
use crate::ledger::Account;

/// Printed as it is with `--json`.
#[derive(Debug, Clone, Default, Serialize)]
pub(crate) struct Report {
    /// True if every order was copied once, in order and unaltered, and was consumed.
    pub(crate) ok: bool,
    /// Seconds of traffic.
    pub(crate) seconds: f64,
    #[serde(flatten)]
    pub(crate) account: Account,
    /// Failovers and switchovers.
    pub(crate) moves: u64,
    /// Largest number of orders that were stranded at a time.
    pub(crate) most_stranded: u64,
    /// Sum of the offsets at which the group started the last time.
    pub(crate) resumed_after: u64,
    /// Seconds from the start until the ledger was whole and the link protected again, after the first move.
    pub(crate) whole_after_seconds: Option<f64>,
    /// Restarts of the standby's broker.
    pub(crate) target_restarts: u64,
    /// Events that the webhook of the bus received while orders were sent.
    pub(crate) webhook_events: u64,
}

impl Report {
    /// The report for people.
    #[must_use]
    pub(crate) fn sentence(&self) -> String {
        let Account { sent, verdict, stranded, consumed, not_consumed_yet, skipped, repeated } = &self.account;
        let if_any =
            |count: u64, words: &str| if count > 0 { format!(", {} {words}", grouped(count)) } else { String::new() };
        let examples: String = verdict.examples.iter().map(|example| format!("\n  {example}")).collect();
        format!(
            "{} orders sent in {:.0} s, {} copies verified byte by byte{}{}: {}.{examples}\n\
             {} consumed{}: {} skipped, {} repeated. The ledger is {}.",
            grouped(*sent),
            self.seconds,
            grouped(verdict.verified),
            if_any(verdict.not_copied_yet, "not copied yet"),
            if_any(*stranded, "stranded"),
            differences(verdict),
            grouped(*consumed),
            if_any(*not_consumed_yet, "not consumed yet"),
            grouped(*skipped),
            grouped(*repeated),
            if self.ok { "whole" } else { "NOT whole" },
        )
    }
}

/// Numbers of all kinds of differences.
fn differences(verdict: &Verdict) -> String {
    let Verdict { missing, doubled, out_of_order, altered, .. } = verdict;
    let [missing, doubled, out_of_order, altered] = [missing, doubled, out_of_order, altered].map(|n| grouped(*n));
    format!("{missing} missing, {doubled} doubled, {out_of_order} out of order, {altered} altered")
}

/// A number with a comma between groups of three digits.
#[must_use]
pub(crate) fn grouped(number: u64) -> String {
    let digits = number.to_string();
    let mut out = String::with_capacity(digits.len() + digits.len() / 3);
    for (position, digit) in digits.chars().enumerate() {
        if position > 0 && (digits.len() - position).is_multiple_of(3) {
            out.push(',');
        }
        out.push(digit);
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn digits_are_grouped() {
        assert_eq!((grouped(0), grouped(999), grouped(1000)), ("0".into(), "999".into(), "1,000".into()));
        assert_eq!(grouped(1_234_567), "1,234,567");
    }

    #[test]
    fn orders_that_are_still_on_their_way_are_not_missing() {
        let verdict = Verdict { verified: 3_504, not_copied_yet: 8_496, ..Verdict::default() };
        let account = Account { sent: 12_000, verdict, consumed: 12_000, ..Account::default() };
        let mut report = Report { seconds: 6.0, account, ..Report::default() };
        let expected = "12,000 orders sent in 6 s, 3,504 copies verified byte by byte, 8,496 not copied yet: 0 missing, \
                        0 doubled, 0 out of order, 0 altered.\n\
                        12,000 consumed: 0 skipped, 0 repeated. The ledger is NOT whole.";
        assert_eq!(report.sentence(), expected);
        report.account.verdict.not_copied_yet = 0;
        assert!(report.sentence().contains("3,504 copies verified byte by byte: 0 missing"));
    }
}
