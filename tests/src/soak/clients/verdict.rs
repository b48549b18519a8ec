//! Holds what Causeway says about a topic and its group against the ledger.

use serde_json::Value;

use crate::soak::ledger::book::Book;

/// Time before a look at the ledger in which a working producer has sent, in ms.
const RECENT: i64 = 20_000;

/// Time from a send to its delivery by a working service, in ms. It includes a check or a retry.
const DELIVERY: i64 = 70_000;

/// Messages that a consumer of the gRPC protocol may have taken when it is restarted. They stay invisible for minutes.
const POPPED: usize = 16;

/// Time for which messages wait before the roll call takes their group for stuck, in ms.
const STALL: i64 = 40_000;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Verdict {
    /// True if the ledger has recent sends, and deliveries of all older ones since `since`.
    pub works: bool,
    /// True if a message has waited for long enough that the roll call may have named its group.
    pub has_stalled: bool,
    /// True if the list of clients had a warning about its group or its producers before the move.
    pub was_warned_of: bool,
    /// States in the roll call that mean "left behind".
    pub named: Vec<String>,
}

impl Verdict {
    /// `since` is the opening, and `clients` the link's list from before the move.
    pub fn of(topic: &str, book: &Book, (since, now): (i64, i64), clients: &Value, roll_call: &Value) -> Self {
        let items = |list: &Value| list["items"].as_array().cloned().unwrap_or_default().into_iter();
        let is_recent = |kind| book.entries(kind, topic).any(|entry| entry.at > now - RECENT);
        let popped = if topic.ends_with("-grpc") { POPPED } else { 0 };
        let is_its = |client: &Value| client["group"] == topic || client["group"] == format!("{topic}-producer");
        let left = items(roll_call).filter(|item| item["topic"] == topic).filter_map(|item| {
            let state = item["state"].as_str().filter(|state| ["stayed", "silent"].contains(state))?;
            Some(format!("{} {state}", if item["group"].is_null() { "producers" } else { "consumers" }))
        });
        Self {
            works: is_recent('S') && is_recent('C') && book.missing(topic, &(since..now - DELIVERY)).len() <= popped,
            has_stalled: book.cost(topic, &(now - DELIVERY - RECENT..now)).delay >= STALL
                || !book.missing(topic, &(since..now - STALL)).is_empty(),
            was_warned_of: items(clients).any(|client| is_its(&client) && client["kind"] == "assigned"),
            named: left.collect(),
        }
    }

    /// None if the promise is kept.
    pub fn fault(&self) -> Option<&'static str> {
        match (self.works, self.was_warned_of, self.named.is_empty()) {
            (false, false, true) => Some("does not work, and was not named"),
            (true, false, false) if !self.has_stalled => Some("works, and was named"),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_missed_service_and_a_false_alarm_are_faults() {
        let sent = "S go 2 0 1000\nS go 4 0 99000\nC go 4 0 99000\n";
        let named = json!({ "items": [{ "topic": "go", "group": "go", "state": "silent" }] });
        let fault = |ledger: &str, roll_call: &Value| {
            Verdict::of("go", &Book::parse(ledger), (0, 100_000), &Value::Null, roll_call).fault()
        };
        let whole = format!("{sent}C go 2 0 2000\n");
        assert_eq!([fault(sent, &named), fault(&whole, &Value::Null)], [None, None]);
        assert_eq!(fault(sent, &Value::Null), Some("does not work, and was not named"));
        assert_eq!(fault(&whole, &named), Some("works, and was named"));
    }
}
