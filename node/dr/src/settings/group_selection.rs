//! Selects the consumer groups whose settings a link compares, and protects namesakes at the standby.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use causeway_core::link::Link;
use causeway_core::name::Name;
use causeway_core::state::State;
use causeway_replication::request_error::RequestError;
use causeway_rocketmq::Client;
use causeway_runtime::group_names::{GroupNames, is_kept};
use serde_json::Value;

use crate::links::group_settings::is_closed;
use crate::offsets::groups::Ends;
use crate::offsets::stream_groups::named_at;
use crate::settings::groups;
use crate::settings::{Difference, GroupTables, Remedy, unreported};

/// Full names of the topics in which each group has offsets.
type Consumed = BTreeMap<String, BTreeSet<String>>;

/// Compares the groups of the link. `here` and `there` are all groups of the primary and of the standby.
pub(super) async fn differences(
    ends: &Ends,
    view: &State,
    link: &Link,
    here: &GroupTables,
    there: &GroupTables,
) -> Result<Vec<Difference>, RequestError> {
    let streams = || view.selected_streams_from(link, &link.primary).map(|stream| &stream.spec);
    let sources: BTreeSet<&str> = streams().map(|spec| spec.source.topic.as_str()).collect();
    let consumed_here = consumed((&ends.source, &link.primary), &ends.source_names, &ends.source_brokers).await?;
    let of_streams = named_at(view, &link.primary);
    // If brokers of the primary differ, the first by name is the reference, as for new groups and topics.
    let mut wanted: BTreeMap<&String, &Value> = BTreeMap::new();
    for (group, settings) in here.values().flatten().filter(|(group, _)| is_kept(link, group)) {
        let shown = of_streams.get(ends.source_names.full(group).as_str()).filter(|_| is_closed(settings));
        // A stream may have created the group closed on a broker that the application does not use.
        let is_open = |groups: &BTreeMap<String, Value>| groups.get(group).is_some_and(|other| !is_closed(other));
        let is_stand_in = shown.is_some() && here.values().any(is_open);
        if !is_stand_in && is_compared(consumed_here.get(group), &sources, shown) {
            wanted.entry(group).or_insert(settings);
        }
    }
    let (mut differences, mut closed) = (Vec::new(), Vec::new());
    for (group, settings) in wanted {
        let standby: Vec<_> = there.iter().map(|(broker, groups)| (&**broker, groups.get(group))).collect();
        if is_closed(settings) { &mut closed } else { &mut differences }
            .extend(groups::differences(group, settings, &standby));
    }
    if !closed.is_empty() {
        // The group of a deleted stream stays, and its settings would close an application's group of that name.
        let consumed_there = consumed((&ends.target, link.standby()), &ends.target_names, &ends.target_brokers).await?;
        let targets: BTreeSet<&str> = streams().map(|spec| spec.target.topic.as_str()).collect();
        for difference in &mut closed {
            let group = &difference.setting.of;
            if has_other_topics(consumed_there.get(group), &targets, consumed_here.get(group)) {
                difference.remedy = Remedy::by_hand(
                    "it is closed at the primary and consumes other topics at the standby, so it may be another \
                     application's: change it with mqadmin updateSubGroup, or exclude it from the link",
                );
            }
        }
    }
    differences.append(&mut closed);
    Ok(differences)
}

/// True for a group that has consumed a topic of the link. A group that has consumed nothing yet may be meant for any
/// topic, unless it shows the progress of streams. `shown` are the topics of these streams.
fn is_compared(consumed: Option<&BTreeSet<String>>, of_link: &BTreeSet<&str>, shown: Option<&BTreeSet<&str>>) -> bool {
    let topics = || consumed.into_iter().flatten().map(String::as_str);
    topics().any(|topic| of_link.contains(topic) && !shown.is_some_and(|shown| shown.contains(topic)))
        || (shown.is_none() && topics().all(is_of_group))
}

/// True if a group consumes a topic at the standby that is not the link's, and that it does not consume at the primary.
fn has_other_topics(
    there: Option<&BTreeSet<String>>,
    of_link: &BTreeSet<&str>,
    here: Option<&BTreeSet<String>>,
) -> bool {
    let is_known = |topic: &str| of_link.contains(topic) || here.is_some_and(|here| here.contains(topic));
    there.into_iter().flatten().any(|topic| !is_of_group(topic) && !is_known(topic))
}

/// True for retry and dead-letter topics.
fn is_of_group(topic: &str) -> bool {
    topic.starts_with('%')
}

pub(super) async fn consumed(
    (client, instance): (&Client, &Name),
    names: &GroupNames,
    brokers: &[Arc<str>],
) -> Result<Consumed, RequestError> {
    let mut consumed = Consumed::new();
    for broker in brokers {
        for committed in client.committed_offsets(broker).await.map_err(unreported(instance))? {
            consumed.entry(committed.group).or_default().insert(committed.topic);
        }
    }
    Ok(names.of_groups(consumed))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn topics(names: &[&str]) -> BTreeSet<String> {
        names.iter().map(|name| (*name).to_owned()).collect()
    }

    #[test]
    fn a_stream_hides_a_group_only_if_the_link_has_no_other_topic_of_it() {
        let of_link = ["payroll", "payments"].into();
        let compared = |consumed: &[&str], shown: Option<&str>| {
            is_compared(Some(&topics(consumed)), &of_link, shown.map(|topic| [topic].into()).as_ref())
        };
        assert!(compared(&["payroll", "stock"], None) && compared(&["%RETRY%billing"], None));
        assert!(!compared(&["stock"], None));
        assert!(compared(&["payroll", "payments"], Some("payments")));
        assert!(!compared(&["payments"], Some("payments")) && !compared(&[], Some("payments")));
    }

    #[test]
    fn a_group_with_topics_of_its_own_at_the_standby_is_a_namesake() {
        let (of_link, here) = (["payments"].into(), topics(&["payments", "stock"]));
        let is_namesake = |there: &[&str]| has_other_topics(Some(&topics(there)), &of_link, Some(&here));
        assert!(is_namesake(&["payments", "payroll"]));
        assert!(!is_namesake(&["payments", "stock", "%RETRY%billing"]) && !is_namesake(&[]));
    }
}
