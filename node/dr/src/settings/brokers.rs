//! Compares those settings of brokers on which applications depend. Pure.

use std::collections::BTreeSet;

use causeway_api::drift::Kind;
use causeway_replication::message_kinds::ALLOWS_MIXED;
use causeway_rocketmq::BrokerSettings;

use crate::settings::{Difference, Remedy, Setting};
use crate::text::named;

/// What the standby needs.
#[derive(Debug, Clone, Copy)]
enum Needs {
    /// No smaller number.
    AtLeast,
    /// The same words.
    Same,
    /// This value, if the primary has it. A broker without the setting lacks the feature.
    Feature(&'static str),
    /// Not this value, unless the primary has it.
    Not(&'static str),
}

/// Settings, each with the consequence of a difference.
const SETTINGS: [(&str, Needs, &str); 18] = [
    ("maxMessageSize", Needs::AtLeast, "larger messages are refused"),
    ("fileReservedTime", Needs::AtLeast, "messages are deleted earlier, also unconsumed ones"),
    ("enablePropertyFilter", Needs::Feature("true"), "consumers with SQL filters are refused"),
    ("messageDelayLevel", Needs::Same, "delayed messages and retries come at other times"),
    ("timerWheelEnable", Needs::Feature("true"), "timed messages are refused or come at once"),
    ("timerMaxDelaySec", Needs::AtLeast, "messages with a longer delay are refused"),
    ("timerStopEnqueue", Needs::Not("true"), "timed messages are not delivered"),
    ("recallMessageEnable", Needs::Feature("true"), "timed messages cannot be recalled"),
    ("rejectTransactionMessage", Needs::Not("true"), "transactions are refused"),
    ("transactionCheckMax", Needs::AtLeast, "open transactions are discarded earlier"),
    ("litePullMessageEnable", Needs::Not("false"), "lite pull consumers are refused"),
    ("autoCreateSubscriptionGroup", Needs::Not("false"), "consumers of new groups are refused"),
    ("autoCreateTopicEnable", Needs::Not("false"), "sends to new topics are refused"),
    ("messageIndexEnable", Needs::Not("false"), "messages cannot be found by their keys"),
    ("traceTopicEnable", Needs::Feature("true"), "traces of messages are lost"),
    ("flushDiskType", Needs::Feature("SYNC_FLUSH"), "a power failure loses acknowledged messages"),
    ("aclEnable", Needs::Not("true"), "applications without a user there are refused"),
    ("authenticationEnabled", Needs::Not("true"), "applications without a user there are refused"),
];

/// Switches of access control 1.0 and 2.0.
pub(crate) const ACCESS: [&str; 2] = ["aclEnable", "authenticationEnabled"];

/// Names of the settings to read.
pub(crate) fn names() -> Vec<&'static str> {
    SETTINGS.into_iter().map(|(name, ..)| name).chain([ALLOWS_MIXED]).collect()
}

/// Settings in which a broker of the standby offers less than every broker of the primary. They concern all topics.
pub(crate) fn differences(primary: &[BrokerSettings], standby: &[BrokerSettings]) -> Vec<Difference> {
    // Applications that sign at the primary can do so with either version of access control.
    let checks = |broker: &BrokerSettings| ACCESS.iter().any(|name| broker.get(name).is_some_and(|is| is == "true"));
    let compared = SETTINGS.into_iter().filter(|(name, ..)| !(ACCESS.contains(name) && primary.iter().any(checks)));
    let found = compared.filter_map(|(name, needs, why)| {
        let here: BTreeSet<Option<&str>> = primary.iter().map(|broker| broker.get(name).map(String::as_str)).collect();
        let there = standby.iter().map(|broker| broker.get(name).map(String::as_str));
        let worse: BTreeSet<_> = there.filter(|there| here.iter().all(|here| needs.lacks(*here, *there))).collect();
        let shown = |values: &BTreeSet<Option<&str>>| named(values.iter().map(|value| value.unwrap_or("none")));
        (!here.is_empty() && !worse.is_empty()).then(|| Difference {
            setting: Setting { kind: Kind::Topic, of: "*".to_owned(), name: name.to_owned() },
            at_primary: shown(&here),
            at_standby: shown(&worse),
            why: why.to_owned(),
            remedy: Remedy::by_hand("change it in the configuration of the standby's brokers"),
        })
    });
    found.collect()
}

impl Needs {
    fn lacks(self, here: Option<&str>, there: Option<&str>) -> bool {
        let number = |value: Option<&str>| value?.parse::<u64>().ok();
        match self {
            Self::AtLeast => number(here).zip(number(there)).is_some_and(|(here, there)| there < here),
            Self::Same => {
                here.zip(there).is_some_and(|(here, there)| here.split_whitespace().ne(there.split_whitespace()))
            }
            Self::Feature(value) => here == Some(value) && there != here,
            Self::Not(value) => there == Some(value) && there != here,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_applications_would_miss_is_a_difference() {
        for (name, here, there, differs) in [
            ("maxMessageSize", "4194304", "65536", true),
            ("maxMessageSize", "65536", "4194304", false),
            ("messageDelayLevel", "1s 5s", "1s  5s", false),
            ("messageDelayLevel", "1s 5s", "1s 6s", true),
            ("timerWheelEnable", "true", "", true),
            ("timerWheelEnable", "", "true", false),
            ("litePullMessageEnable", "true", "", false),
            ("litePullMessageEnable", "", "false", true),
            ("rejectTransactionMessage", "true", "true", false),
        ] {
            let broker = |value: &str| BrokerSettings::from_iter((!value.is_empty()).then(|| (name, value.to_owned())));
            let found = differences(&[broker(here)], &[broker(here), broker(there)]);
            assert_eq!(found.len(), usize::from(differs), "{name}: {here} and {there}");
        }
    }
}
