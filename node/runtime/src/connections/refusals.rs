//! Records connections that networks refused in the audit trail.
//!
//! A stream that is not allowed to connect retries every few seconds, so refusals are collected. The first one of an
//! instance is recorded immediately, and further ones under the same rules once an hour. Each node records its own.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use causeway_core::audit::{Change, Request};
use causeway_core::command::Command;
use causeway_core::name::Name;
use causeway_core::state::State;
use causeway_rocketmq::network::{Refusals, Refused};
use tokio::time::{Instant, sleep, timeout};

use crate::connections::ClientPool;
use crate::proposer::Proposer;

/// Interval for collecting refusals.
const POLL_INTERVAL: Duration = Duration::from_secs(5);

/// Time between two records of the same instance and rules.
const RECORD_INTERVAL: Duration = Duration::from_secs(3_600);

/// Timeout for committing a record.
const PROPOSAL_TIMEOUT: Duration = Duration::from_secs(10);

/// Maximum number of records per node and hour, one per instance and rules. The audit trail then has room for months.
const MOST_GROUPS: usize = 32;

/// Maximum number of addresses per record.
const MOST_ADDRESSES: usize = 16;

/// Maximum number of instances whose refusals are kept until they are collected.
const MOST_INSTANCES: usize = 1_024;

/// Refused connections of this node's clients, by instance.
#[derive(Debug, Default)]
pub struct RefusalBook(Mutex<BTreeMap<Name, Refusals>>);

impl RefusalBook {
    /// Counter that the clients of an instance write to.
    pub(super) fn of(&self, instance: &Name) -> Refusals {
        let mut all = self.lock();
        if all.len() >= MOST_INSTANCES && !all.contains_key(instance) {
            return Refusals::default();
        }
        all.entry(instance.clone()).or_default().clone()
    }

    pub(super) fn keep_current(&self, view: &State) {
        self.lock().retain(|name, _| view.instances.contains_key(name));
    }

    fn take(&self) -> Vec<(Name, BTreeMap<Refused, u64>)> {
        self.lock().iter().map(|(name, refusals)| (name.clone(), refusals.take())).collect()
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<Name, Refusals>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Records refused connections until the node stops.
pub async fn keep<P: Proposer>(proposer: P, node: Name, instances: Arc<ClientPool>) {
    let mut ledger = Ledger::default();
    loop {
        sleep(POLL_INTERVAL).await;
        ledger.add(instances.refusals.take());
        for (group, request) in ledger.due(&node, Instant::now()) {
            let command = Command::Audited { request, command: Box::new(Command::Note) };
            if matches!(timeout(PROPOSAL_TIMEOUT, proposer.propose(command)).await, Ok(Ok(_))) {
                ledger.reported(&group, Instant::now());
            }
        }
    }
}

/// Instance, network, and the network's rules.
type Group = (Name, String, String);

/// Refusals that are not recorded yet, and the time of the last record.
#[derive(Debug, Default)]
struct Ledger(BTreeMap<Group, Entry>);

#[derive(Debug, Default)]
struct Entry {
    /// Number of refusals by address.
    refused: BTreeMap<String, u64>,
    reported: Option<Instant>,
}

impl Ledger {
    fn add(&mut self, taken: Vec<(Name, BTreeMap<Refused, u64>)>) {
        for (instance, refused) in taken {
            for (Refused { network, rules, address }, times) in refused {
                let group = (instance.clone(), network, rules);
                if self.0.len() >= MOST_GROUPS && !self.0.contains_key(&group) {
                    tracing::warn!(instance = %group.0, network = group.1, address, "a refusal that is not audited");
                    continue;
                }
                let count = self.0.entry(group).or_default().refused.entry(address).or_default();
                *count = count.saturating_add(times);
            }
        }
    }

    /// Records to write now.
    fn due(&mut self, node: &Name, now: Instant) -> Vec<(Group, Request)> {
        let is_due = |entry: &Entry| {
            entry.reported.is_none_or(|reported| now.saturating_duration_since(reported) >= RECORD_INTERVAL)
        };
        self.0.retain(|_, entry| !entry.refused.is_empty() || !is_due(entry));
        let due = self.0.iter().filter(|(_, entry)| !entry.refused.is_empty() && is_due(entry));
        due.map(|(group, entry)| (group.clone(), request(node, group, &entry.refused))).collect()
    }

    fn reported(&mut self, group: &Group, now: Instant) {
        if let Some(entry) = self.0.get_mut(group) {
            *entry = Entry { refused: BTreeMap::new(), reported: Some(now) };
        }
    }
}

fn request(node: &Name, (instance, network, rules): &Group, refused: &BTreeMap<String, u64>) -> Request {
    let change = |field: &str, after: String| Change { field: field.to_owned(), before: String::new(), after };
    let mut changes =
        vec![change("node", node.to_string()), change("network", network.clone()), change("allow", rules.clone())];
    let addresses = refused.iter().take(MOST_ADDRESSES);
    changes.extend(addresses.map(|(address, times)| change("refused", format!("{address} ({times} times)"))));
    let more = refused.len().saturating_sub(MOST_ADDRESSES);
    changes.extend((more > 0).then(|| change("refused", format!("{more} more addresses"))));
    Request {
        // No user caused this record, so it names the node.
        user: node.clone(),
        address: String::new(),
        action: "connection.refuse".to_owned(),
        subject: instance.to_string(),
        changes,
    }
}

#[cfg(test)]
mod tests {
    use causeway_test_support::replica::name;

    use super::*;

    fn taken(address: &str, rules: &str) -> Vec<(Name, BTreeMap<Refused, u64>)> {
        let (network, rules, address) = ("vpc-1".to_owned(), rules.to_owned(), address.to_owned());
        vec![(name("hohhot"), [(Refused { network, rules, address }, 3)].into())]
    }

    /// Summary of the records that are due at a time.
    fn reported(ledger: &mut Ledger, now: Instant) -> Vec<String> {
        let due = ledger.due(&name("node-1"), now);
        due.into_iter()
            .map(|(group, request)| {
                ledger.reported(&group, now);
                let changes: Vec<String> = request.changes.iter().map(ToString::to_string).collect();
                format!("{} {} {}: {}", request.user, request.action, request.subject, changes.join(", "))
            })
            .collect()
    }

    #[test]
    fn what_goes_on_for_hours_is_written_down_once_an_hour() {
        let (mut ledger, began) = (Ledger::default(), Instant::now());
        let (mut records, mut now) = (Vec::new(), began);
        while now < began + RECORD_INTERVAL * 3 {
            ledger.add(taken("10.0.0.9:9876", "10.1.0.0/16"));
            records.extend(reported(&mut ledger, now));
            now += POLL_INTERVAL;
        }
        let words =
            "node-1 connection.refuse hohhot: node node-1, network vpc-1, allow 10.1.0.0/16, refused 10.0.0.9:9876";
        assert_eq!(records, [3, 2_160, 2_160].map(|times| format!("{words} ({times} times)")));
        assert_eq!(reported(&mut ledger, now).len(), 1, "the last hour");
        assert!(reported(&mut ledger, now + RECORD_INTERVAL).is_empty() && ledger.0.is_empty(), "it is over");
    }

    #[test]
    fn other_rules_are_reported_at_once_and_nobody_fills_the_trail() {
        let (mut ledger, now) = (Ledger::default(), Instant::now());
        for rules in 0..2 * MOST_GROUPS {
            ledger.add(taken("a:1", &rules.to_string()));
        }
        assert_eq!(reported(&mut ledger, now).len(), MOST_GROUPS);
        assert!(reported(&mut ledger, now + RECORD_INTERVAL / 2).is_empty());
        let mut ledger = Ledger::default();
        for port in 0..2 * MOST_ADDRESSES {
            ledger.add(taken(&format!("a:{port}"), "r"));
        }
        assert!(reported(&mut ledger, now)[0].ends_with("refused 16 more addresses"));
    }
}
