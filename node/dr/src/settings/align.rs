//! Aligns topics, consumer groups and users of the standby with the primary.
//!
//! Queue counts are only raised: partitions keep their target queues, so running streams are not affected. Groups with
//! connected consumers at the standby are left alone. Every write contains all settings of a topic or group as they
//! were read, with one change, so the caller has to compare again afterwards.

use std::collections::{BTreeMap, BTreeSet};

use causeway_api::drift::Kind;
use causeway_core::link::Link;
use causeway_rocketmq::{Error, TopicSettings};
use futures::StreamExt as _;
use serde_json::Value;

use crate::links::group_settings::{RETRY_QUEUES, retry_queues};
use crate::offsets::groups::Ends;
use crate::offsets::write::moving_groups;
use crate::settings::access;
use crate::settings::access::AccessChange;
use crate::settings::topics::value_of;
use crate::settings::{Difference, DriftReport, Remedy, Setting};

/// Number of topics or groups changed concurrently.
const CONCURRENCY: usize = 8;

/// Change that resolves a difference, at each broker that needs it.
#[derive(Debug, Clone, PartialEq)]
pub enum Change {
    /// Minimum number of queues on each broker that has the topic.
    Queues {
        /// Full name.
        topic: String,
        each: u32,
    },
    /// Marks the topic as ordered or not.
    Order {
        /// Full name.
        topic: String,
        order: bool,
    },
    Attribute {
        /// Full name.
        topic: String,
        name: String,
        value: String,
    },
    /// Contains the settings of the group.
    CreateGroup(Value),
    /// Changes a setting of an existing group.
    SetGroup { name: &'static str, value: Value },
    /// Changes a user or its rights.
    Access(AccessChange),
}

/// Differences that remain, with the reason.
pub type Left = BTreeMap<Setting, String>;

/// Changes to one topic, group or user.
pub(super) type Changes<'a> = Vec<(&'a Setting, &'a Change)>;

/// Changes by topic, group or user.
fn alignable(look: &DriftReport) -> BTreeMap<(Kind, &str), Changes<'_>> {
    let mut by_name: BTreeMap<(Kind, &str), Changes<'_>> = BTreeMap::new();
    for Difference { setting, remedy, .. } in &look.differences {
        if let Remedy::Align(change) = remedy {
            by_name.entry((setting.kind, &setting.of)).or_default().push((setting, change));
        }
    }
    by_name
}

/// Differences that are not aligned now, because consumers of the group are connected and would be affected.
pub async fn in_use(ends: &Ends, look: &DriftReport, link: &Link) -> Left {
    let standby = link.standby();
    let connected = || format!("its consumers are connected to {standby}: end them there, and sync settings again");
    let unknown = |error: Error| format!("cannot list its consumers at {standby}: {error}");
    let groups = alignable(look).into_iter().filter(|((kind, _), _)| *kind == Kind::Group);
    let groups: BTreeMap<&str, Changes<'_>> = groups.map(|((_, group), changes)| (group, changes)).collect();
    let asked = futures::stream::iter(groups.keys().copied()).map(|group| async move {
        let why = match ends.is_used_at_standby(link, group).await {
            Ok(is_consumed) => is_consumed.then(connected),
            Err(error) => Some(unknown(error)),
        };
        (group, why)
    });
    let asked: Vec<(&str, Option<String>)> = asked.buffer_unordered(CONCURRENCY).collect().await;
    let mut found: BTreeMap<&str, String> = asked.into_iter().filter_map(|(group, why)| Some((group, why?))).collect();
    // Where the link writes no offsets, those that move show consumers that no broker knows.
    let own = link.homes.iter().filter(|(_, home)| *home == standby).map(|(place, _)| place.group.as_str());
    let own = own.filter(|group| groups.contains_key(group) && !found.contains_key(group));
    let own: BTreeMap<String, &str> = own.map(|group| (ends.target_names.full(group), group)).collect();
    match moving_groups(&ends.target, &ends.target_brokers, &own.keys().cloned().collect()).await {
        Ok(moving) => found.extend(moving.iter().filter_map(|full| Some((*own.get(full)?, connected())))),
        Err(error) => {
            let why = unknown(error);
            found.extend(own.values().map(|group| (*group, why.clone())));
        }
    }
    let left = groups.into_iter().filter_map(|(group, changes)| Some((found.get(group)?, changes)));
    left.flat_map(|(why, changes)| changes.into_iter().map(move |(setting, _)| (setting.clone(), why.clone())))
        .collect()
}

/// Applies the changes while `goes_on` returns true. Returns the differences that remain.
pub async fn write(ends: &Ends, look: &DriftReport, left: Left, goes_on: &(dyn Fn() -> bool + Sync)) -> Left {
    let mut due = alignable(look);
    due.values_mut().for_each(|changes| changes.retain(|(setting, _)| !left.contains_key(*setting)));
    // Users have to exist before their policies.
    let policies = due.split_off(&(Kind::Policy, ""));
    let mut all = left;
    for due in [due, policies] {
        let writes = futures::stream::iter(due).map(|((kind, name), changes)| async move {
            match kind {
                Kind::Topic => write_topic(ends, look, changes, goes_on).await,
                Kind::Group => write_group(ends, look, name, changes, goes_on).await,
                Kind::User | Kind::Policy => access::write(ends, look, name, changes, goes_on).await,
            }
        });
        all.extend(writes.buffer_unordered(CONCURRENCY).collect::<Vec<Left>>().await.into_iter().flatten());
    }
    all
}

/// Opens or closes the topics that alignment may have changed, for producers.
///
/// # Errors
/// [`Error`] if a broker refuses.
pub async fn set_writable(ends: &Ends, look: &DriftReport, writable: bool) -> Result<(), Error> {
    let topics = alignable(look).into_values().flatten().filter_map(|(_, change)| topic_of(change).cloned());
    let topics: Vec<String> = topics.collect::<BTreeSet<String>>().into_iter().collect();
    for broker in look.topics.keys() {
        ends.target.set_writable(broker, &topics, writable, || true).await?;
    }
    Ok(())
}

/// Full name of the topic that a change is about.
fn topic_of(change: &Change) -> Option<&String> {
    match change {
        Change::Queues { topic, .. } | Change::Order { topic, .. } | Change::Attribute { topic, .. } => Some(topic),
        Change::CreateGroup(_) | Change::SetGroup { .. } | Change::Access(_) => None,
    }
}

pub(super) fn interrupted() -> String {
    "the sync timed out, or the link changed meanwhile: sync settings again".to_owned()
}

/// Applies changes one by one, so that a refused one does not block the others.
async fn write_topic(
    ends: &Ends,
    look: &DriftReport,
    changes: Changes<'_>,
    goes_on: &(dyn Fn() -> bool + Sync),
) -> Left {
    let mut left = Left::new();
    for (broker, table) in &look.topics {
        let mut present: BTreeMap<&str, TopicSettings> = BTreeMap::new();
        for (setting, change) in &changes {
            let Some((topic, known)) = topic_of(change).and_then(|topic| Some((topic, table.topics.get(topic)?)))
            else {
                continue;
            };
            let known = present.entry(topic).or_insert_with(|| known.clone());
            let Some(wanted) = changed(known, change) else { continue };
            if !goes_on() {
                left.insert((*setting).clone(), interrupted());
                continue;
            }
            match ends.target.create_topic_on(broker, topic, &wanted).await {
                Ok(()) => {
                    tracing::info!(%setting, %broker, "a topic of the standby is aligned");
                    *known = TopicSettings { attributes: std::mem::take(&mut known.attributes), ..wanted };
                }
                Err(error) => {
                    left.insert((*setting).clone(), refused(broker, &error));
                }
            }
        }
    }
    left
}

pub(super) fn refused(broker: &str, error: &Error) -> String {
    format!("broker {broker} refused the change: {error}")
}

/// Settings to write; `None` if they are already in place.
fn changed(present: &TopicSettings, change: &Change) -> Option<TopicSettings> {
    // Attributes that are not listed keep their values.
    let wanted = TopicSettings { attributes: BTreeMap::new(), ..present.clone() };
    match change {
        Change::Queues { each, .. } => {
            let is_due = present.read_queues.min(present.write_queues) < *each;
            is_due.then(|| wanted.with_at_least(*each))
        }
        Change::Order { order, .. } => (present.order != *order).then_some(TopicSettings { order: *order, ..wanted }),
        Change::Attribute { name, value, .. } => {
            let attributes = [(name.clone(), value.clone())].into();
            (value_of(present, name) != value).then_some(TopicSettings { attributes, ..wanted })
        }
        Change::CreateGroup(_) | Change::SetGroup { .. } | Change::Access(_) => None,
    }
}

async fn write_group(
    ends: &Ends,
    look: &DriftReport,
    group: &str,
    changes: Changes<'_>,
    goes_on: &(dyn Fn() -> bool + Sync),
) -> Left {
    let (mut left, full) = (Left::new(), ends.target_names.full(group));
    for (broker, groups) in &look.groups {
        let present = groups.get(group);
        let mut settings = present.cloned().unwrap_or_default();
        let mut due = Vec::new();
        for (setting, change) in &changes {
            match change {
                Change::CreateGroup(wanted) if present.is_none() => settings = wanted.clone(),
                Change::SetGroup { name, value } if present.is_some() => raise_or_set(&mut settings, name, value),
                _ => continue,
            }
            due.push(*setting);
        }
        if due.is_empty() || present == Some(&settings) {
            continue;
        }
        if let Some(settings) = settings.as_object_mut() {
            settings.insert("groupName".to_owned(), full.as_str().into());
        }
        let why = if goes_on() {
            let written = async {
                // Created before the group, because its retries use all of these queues immediately.
                ends.target.create_retry_topic(broker, &full, retry_queues(&settings)).await?;
                match present {
                    Some(_) => ends.target.change_group(broker, settings).await,
                    None => ends.target.create_group(broker, settings).await,
                }
            };
            written.await.err().map(|error| refused(broker, &error))
        } else {
            Some(interrupted())
        };
        match why {
            Some(why) => left.extend(due.into_iter().map(|setting| (setting.clone(), why.clone()))),
            None => tracing::info!(group, %broker, "a consumer group of the standby is aligned"),
        }
    }
    left
}

/// Never lowers the number of retry queues.
fn raise_or_set(settings: &mut Value, name: &str, value: &Value) {
    let Some(present) = settings.get_mut(name) else { return };
    if name != RETRY_QUEUES || present.as_u64() < value.as_u64() {
        *present = value.clone();
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_change_names_one_attribute_at_most_and_lowers_nothing() {
        let mut present = TopicSettings { read_queues: 8, ..TopicSettings::with_queues(2) };
        present.attributes.insert("queue.type".to_owned(), "SimpleCQ".to_owned());
        let topic = || "t".to_owned();
        let raised = changed(&present, &Change::Queues { topic: topic(), each: 4 }).unwrap();
        assert_eq!((raised.read_queues, raised.write_queues, raised.attributes.len()), (8, 4, 0));
        assert_eq!(changed(&present, &Change::Queues { topic: topic(), each: 2 }), None);
        assert_eq!(changed(&present, &Change::Order { topic: topic(), order: false }), None);
        let typed = |value: &str| {
            let (name, value) = ("message.type".to_owned(), value.to_owned());
            changed(&present, &Change::Attribute { topic: topic(), name, value }).map(|settings| settings.attributes)
        };
        assert_eq!(typed("FIFO"), Some([("message.type".to_owned(), "FIFO".to_owned())].into()));
        assert_eq!(typed("NORMAL"), None);
    }

    #[test]
    fn retries_keep_the_queues_that_they_have() {
        let mut settings = json!({"retryQueueNums": 4, "retryMaxTimes": 16});
        raise_or_set(&mut settings, RETRY_QUEUES, &json!(2));
        raise_or_set(&mut settings, "retryMaxTimes", &json!(3));
        raise_or_set(&mut settings, "unknown", &json!(3));
        assert_eq!(settings, json!({"retryQueueNums": 4, "retryMaxTimes": 3}));
    }
}
