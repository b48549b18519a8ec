//! Compares the settings of a consumer group at two instances. Pure.

use causeway_api::drift::Kind;
use serde_json::Value;

use crate::links::group_settings::{MAY_CONSUME, RETRY_QUEUES};
use crate::settings::align::Change;
use crate::settings::{Difference, Remedy, Setting, absence};

/// Settings that brokers and proxies use, with the consequence of a difference. The others concern a single broker or
/// are unused.
const SETTINGS: [(&str, &str); 7] = [
    (MAY_CONSUME, "its consumers get nothing where this is false"),
    ("consumeBroadcastEnable", "consumers that broadcast are refused where this is false"),
    ("consumeMessageOrderly", "consumers behind proxies get messages in order only if this is true"),
    ("groupRetryPolicy", "failed messages are retried at different intervals"),
    ("notifyConsumerIdsChangedEnable", "rebalancing after a consumer stops is slower if this is false"),
    (RETRY_QUEUES, "retries go to fewer queues, so fewer consumers take part in them"),
    ("retryMaxTimes", "failed messages get a different number of retries before they become dead letters"),
];

/// Differences between a group's settings at the primary and those on each broker of the standby that needs the group.
#[must_use]
pub fn differences(group: &str, primary: &Value, standby: &[(&str, Option<&Value>)]) -> Vec<Difference> {
    let difference = |name: &str, at_primary: String, at_standby: String, why: &str, change| Difference {
        setting: Setting { kind: Kind::Group, of: group.to_owned(), name: name.to_owned() },
        at_primary,
        at_standby,
        why: why.to_owned(),
        remedy: Remedy::Align(change),
    };
    let mut found = Vec::new();
    if let Some(there) = absence(standby) {
        let why = "its consumers are refused, or get the default settings of the broker";
        found.push(difference("exists", "true".to_owned(), there, why, Change::CreateGroup(primary.clone())));
    }
    for (name, why) in SETTINGS {
        // Brokers of older releases lack some settings.
        let Some(here) = primary.get(name).map(reported) else { continue };
        let there = standby.iter().filter_map(|(_, settings)| settings.as_ref()?.get(name).map(reported));
        let is_enough = |value: &Value| name == RETRY_QUEUES && value.as_u64() >= here.as_u64();
        let mut others: Vec<String> =
            there.filter(|value| *value != here && !is_enough(value)).map(|value| value.to_string()).collect();
        others.sort();
        others.dedup();
        if !others.is_empty() {
            let change = Change::SetGroup { name, value: here.clone() };
            found.push(difference(name, here.to_string(), others.join(", "), why, change));
        }
    }
    found
}

/// Removes null fields: only some releases write them.
fn reported(value: &Value) -> Value {
    match value {
        Value::Object(fields) => {
            let said = fields.iter().filter(|(_, value)| !value.is_null());
            Value::Object(said.map(|(name, value)| (name.clone(), reported(value))).collect())
        }
        _ => value.clone(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::links::group_settings::retry_queues;

    fn found(primary: &Value, standby: &[Option<&Value>]) -> Vec<String> {
        let standby: Vec<_> = ["a", "b"].into_iter().zip(standby.iter().copied()).collect();
        let found = differences("billing", primary, &standby).into_iter();
        found.map(|found| format!("{} {}/{}", found.setting.name, found.at_primary, found.at_standby)).collect()
    }

    #[test]
    fn settings_that_both_know_and_brokers_use_are_compared() {
        let here = json!({"groupName": "billing", "consumeEnable": true, "retryMaxTimes": 3, "retryQueueNums": 2,
            "brokerId": 0, "groupRetryPolicy": {"type": "CUSTOMIZED", "customizedRetryPolicy": null}});
        let mut there = json!({"groupName": "billing", "consumeEnable": true, "retryMaxTimes": 3, "retryQueueNums": 4,
            "brokerId": 1, "consumeMessageOrderly": true, "groupRetryPolicy": {"type": "CUSTOMIZED"}});
        assert!(found(&here, &[Some(&there)]).is_empty());
        there["consumeEnable"] = json!(false);
        there["retryMaxTimes"] = json!(16);
        there["retryQueueNums"] = json!(1);
        let expected = ["consumeEnable true/false", "retryQueueNums 2/1", "retryMaxTimes 3/16"];
        assert_eq!(found(&here, &[Some(&there), Some(&here)]), expected);
    }

    #[test]
    fn a_group_is_needed_at_every_broker_that_has_topics() {
        let here = json!({"groupName": "billing", "consumeEnable": true});
        assert_eq!(found(&here, &[None, None]), ["exists true/false"]);
        assert_eq!(found(&here, &[Some(&here), None]), ["exists true/not at b"]);
        assert!(found(&here, &[]).is_empty(), "nothing is copied yet");
    }

    #[test]
    fn retries_have_a_queue_whatever_the_settings_say() {
        let of = |settings: Value| retry_queues(&settings);
        assert_eq!([of(json!({})), of(json!({RETRY_QUEUES: 0})), of(json!({RETRY_QUEUES: 3}))], [1, 1, 3]);
    }
}
