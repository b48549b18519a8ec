//! Holds the plan of a move against the ledger.

use std::ops::Range;

use serde_json::Value;

use super::Ledger;
use super::book::Cost;

/// Time between two checks of open transactions, in seconds.
pub(super) const CHECK_SECONDS: i64 = 10;

/// A figure of a plan in milliseconds.
pub(super) fn announced(plan: &Value, pointer: &str) -> i64 {
    plan.pointer(pointer).and_then(Value::as_i64).unwrap_or_else(|| panic!("no {pointer} in {plan:#}")) * 1000
}

impl Ledger {
    /// Time from a send to its delivery without any move, in milliseconds.
    fn usual_delay(&self, group: &str) -> i64 {
        1000 * match group {
            "transactional" => i64::from(self.settings.open_seconds) + CHECK_SECONDS,
            "timed" => 20,
            "retried" => 10,
            _ => 0,
        }
    }

    /// Checks the pauses and repeats of each group in this time. `outage` is the time from the loss of the primary to
    /// the command, in milliseconds.
    pub fn expect_as_planned(&self, plan: &Value, time: &Range<i64>, outage: i64) {
        let book = self.book();
        let limit = |figure: &str| announced(plan, &format!("/followers/{figure}_seconds"));
        for group in &self.groups {
            let cost @ Cost { pause, delay, repeated, .. } = book.cost(group, time);
            let late = limit(if *group == "retried" { "retry_pause" } else { "consumer_pause" });
            let is_kept = pause <= limit("producer_pause") + outage
                && delay <= late + outage + self.usual_delay(group)
                && repeated <= book.most_sent_within(group, limit("repeated"));
            assert!(is_kept, "{group}: {cost:?} exceeds {plan:#}");
        }
    }
}
