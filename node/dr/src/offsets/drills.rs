//! Drills: consumer groups at the offsets where the real ones would continue if their instance were lost now. A copy of
//! an application can use one to prove that it would continue.
//!
//! Nothing about drills is committed. A group whose name starts with [`DRILL_PREFIX`] is a drill, and all other work on
//! groups ignores it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use causeway_core::error_code::ErrorCode;
use causeway_core::link::Link;
use causeway_core::name::Name;
use causeway_core::state::State;
use causeway_core::topic::QueueId;
use causeway_replication::request_error::RequestError;
use causeway_replication::topic_name::{DEAD_LETTER_PREFIX, RETRY_PREFIX, is_ordinary};
use causeway_rocketmq::{Client, ConsumedQueue};
use causeway_runtime::connections::ClientPool;
use causeway_runtime::group_names::{DRILL_PREFIX, GroupNames};
use serde_json::{Value, json};

use crate::links::client_with_masters;
use crate::offsets::groups::{Offsets, TopicQueue, offsets};
use crate::offsets::write::{Proof, moving_groups, write_offsets};

/// Largest lag of a drill that has caught up, in ms. Consumers commit every five seconds, and clocks differ.
const LEVEL_MILLISECONDS: i64 = 15_000;

/// Name of the drill of a group.
#[must_use]
pub fn drill_of(group: &str) -> String {
    format!("{DRILL_PREFIX}{group}")
}

/// Instance where a group would continue: the standby, or the primary if the link is two-way and the group is consumed
/// at the standby.
#[must_use]
pub fn instance_of<'a>(link: &'a Link, group: &str) -> &'a Name {
    let standby = link.standby();
    let mut homes = link.homes.iter().filter(|(place, _)| place.group == group).map(|(_, home)| home);
    if link.copies_both_ways() && homes.any(|home| home == standby) { &link.primary } else { standby }
}

/// Progress of a drill's consumers.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Progress {
    /// Number of connected consumers.
    pub consumers: usize,
    /// Number of queues in which the drill has an offset. With connected consumers, only those that they subscribe to.
    pub queues: usize,
    /// Number of messages not consumed yet.
    pub messages_left: u64,
    /// Time at which the newest consumed message was stored there, in ms since 1970.
    pub consumed_to_ms: Option<i64>,
    /// True if only messages that have just arrived are left.
    pub is_level: bool,
}

/// Consumer groups of an instance, by their names without the namespace.
pub struct Grounds {
    client: Client,
    names: GroupNames,
    instance: Name,
    topics: BTreeSet<String>,
    /// Settings by broker and group.
    settings: BTreeMap<Arc<str>, BTreeMap<String, Value>>,
    offsets: BTreeMap<String, Offsets>,
    /// Drills of the link, with the full names of the retry and dead-letter topics that brokers created for them.
    drills: BTreeMap<String, Vec<String>>,
}

impl Grounds {
    /// Reads all groups of an instance of a link.
    ///
    /// # Errors
    /// [`RequestError`] if any broker does not answer, because its groups would be missed.
    pub async fn look(
        instances: &Arc<ClientPool>,
        view: &State,
        link: &Link,
        instance: &Name,
    ) -> Result<Self, RequestError> {
        let (client, brokers) = client_with_masters(instances, instance).await?;
        let names = brokers.iter().map(ToString::to_string).collect();
        let (offsets, missing) = offsets(&client, instance, &names).await?;
        if let Some(failure) = missing.into_values().next() {
            return Err(failure);
        }
        let names = GroupNames::of(instances.spec(instance));
        let offsets: BTreeMap<String, Offsets> = names.of_groups(offsets);
        let reported = |error| RequestError::at(instance, &error);
        let mut settings = BTreeMap::new();
        for broker in brokers {
            let groups = client.group_settings(&broker).await.map_err(reported)?;
            settings.insert(broker, names.of_groups(groups));
        }
        let topics = client.topics().await.map_err(reported)?.into_iter().collect();
        let groups = settings.values().flat_map(BTreeMap::keys).chain(offsets.keys());
        let drills = drills_among(groups.map(String::as_str).collect(), &topics, &names);
        let mut grounds = Self { client, names, instance: instance.clone(), topics, settings, offsets, drills };
        // A drill without any offset was only partly started or ended. It is listed for every link, so that it can be
        // ended.
        let of_link = topics_of(view, link, instance);
        let is_meant = |drill: &str| {
            let mut places = grounds.places(drill).peekable();
            places.peek().is_none() || places.any(|(place, _)| of_link.contains(place.topic.as_str()))
        };
        let foreign: Vec<String> = grounds.drills.keys().filter(|drill| !is_meant(drill)).cloned().collect();
        grounds.drills.retain(|drill, _| !foreign.contains(drill));
        Ok(grounds)
    }

    /// Offsets of a group in application topics that still exist.
    fn places(&self, group: &str) -> impl Iterator<Item = (&TopicQueue, i64)> {
        let places = self.offsets.get(group).into_iter().flatten();
        let is_there = |topic: &str| is_ordinary(topic) && self.topics.contains(topic);
        places.filter(move |(place, _)| is_there(&place.topic)).map(|(place, offset)| (place, *offset))
    }

    /// Drills of the link, with the retry and dead-letter topics that brokers created for them.
    #[must_use]
    pub fn drills(&self) -> &BTreeMap<String, Vec<String>> {
        &self.drills
    }

    /// True if a group of this name exists, even outside the link.
    #[must_use]
    pub fn has(&self, group: &str) -> bool {
        self.settings.values().any(|groups| groups.contains_key(group)) || self.offsets.contains_key(group)
    }

    /// True if a group has an offset in a topic of the link.
    #[must_use]
    pub fn has_place(&self, view: &State, link: &Link, group: &str) -> bool {
        let topics = topics_of(view, link, &self.instance);
        self.places(group).any(|(place, _)| topics.contains(place.topic.as_str()))
    }

    /// Creates the drill of a group with the group's settings and offsets. Includes topics outside the link, because
    /// the application consumes them as well, as far as `is_included` allows.
    ///
    /// # Errors
    /// [`RequestError`]; the drill may be partly created.
    pub async fn begin(&self, group: &str, is_included: &(dyn Fn(&str) -> bool + Sync)) -> Result<(), RequestError> {
        let drill = self.names.full(&drill_of(group));
        let places = self.places(group).filter(|(place, _)| is_included(&place.topic));
        let places: Vec<(TopicQueue, i64)> = places.map(|(place, offset)| (place.clone(), offset)).collect();
        for (broker, groups) in &self.settings {
            let is_placed = || places.iter().any(|(place, _)| *place.queue.broker == **broker);
            let mut settings = match groups.get(group) {
                Some(settings) => settings.clone(),
                // Brokers keep offsets of groups that they no longer know.
                None if is_placed() => json!({}),
                None => continue,
            };
            if let Some(settings) = settings.as_object_mut() {
                settings.insert("groupName".to_owned(), json!(drill));
            }
            self.client
                .create_group(broker, settings)
                .await
                .map_err(|error| RequestError::at(&self.instance, &error))?;
        }
        match write_offsets(&self.client, &drill, places, Proof::ReadBack, || true).await.1 {
            Some(why) => {
                Err(RequestError { code: ErrorCode::InstanceRefused, why: format!("{}: {why}", self.instance) })
            }
            None => Ok(()),
        }
    }

    /// Progress of a drill at the time `now_ms`.
    ///
    /// # Errors
    /// [`RequestError`] if a broker does not answer.
    pub async fn progress(&self, drill: &str, now_ms: i64) -> Result<Progress, RequestError> {
        let reported = |error| RequestError::at(&self.instance, &error);
        let (mut consumers, mut queues) = (BTreeSet::new(), Vec::new());
        let full = self.names.full(drill);
        for broker in self.settings.keys() {
            consumers.extend(self.client.consumers(broker, &full).await.map_err(reported)?);
            let ahead = self.client.clock_ahead(broker).await.map_err(reported)?;
            for mut queue in self.client.consumed_queues(broker, &full).await.map_err(reported)? {
                queue.consumed_to_ms = queue.consumed_to_ms.map(|stored| stored.saturating_sub(ahead));
                let id = QueueId { broker: broker.to_string(), queue: queue.queue };
                let place = TopicQueue { topic: queue.topic.clone(), queue: id };
                // Without an offset, the start of consumption is unknown.
                let offset = self.offsets.get(drill).and_then(|offsets| offsets.get(&place));
                queues.extend(offset.map(|offset| (*offset, queue)));
            }
        }
        Ok(Progress { consumers: consumers.len(), ..sum(&queues, now_ms) })
    }

    /// Drills whose offsets move, so that they have consumers even if no broker knows any.
    ///
    /// # Errors
    /// [`RequestError`] if a broker does not answer.
    pub async fn moving(&self) -> Result<BTreeSet<String>, RequestError> {
        let brokers: Vec<Arc<str>> = self.settings.keys().cloned().collect();
        let drills = self.drills.keys().map(|drill| self.names.full(drill)).collect();
        let moving = moving_groups(&self.client, &brokers, &drills).await;
        let moving = moving.map_err(|error| RequestError::at(&self.instance, &error))?;
        Ok(moving.iter().filter_map(|full| self.names.own(full)).collect())
    }

    /// Removes a drill. Deletes its topics first, so that the drill is still found if that fails.
    ///
    /// # Errors
    /// [`RequestError`]; the drill may be partly removed. Repeating the call removes the rest.
    pub async fn end(&self, drill: &str) -> Result<(), RequestError> {
        let reported = |error| RequestError::at(&self.instance, &error);
        for topic in self.drills.get(drill).into_iter().flatten() {
            self.client.delete_group_topic(topic).await.map_err(reported)?;
        }
        for broker in self.settings.keys() {
            self.client.delete_group(broker, &self.names.full(drill)).await.map_err(reported)?;
        }
        Ok(())
    }
}

/// Selects the drills among groups, with the topics that brokers created for them. If consumers pop messages, there is
/// a retry topic per topic: its name follows the group's after a separator. Late retries can recreate a topic after its
/// group is deleted; that counts as a drill as well.
fn drills_among(
    mut groups: BTreeSet<&str>,
    topics: &BTreeSet<String>,
    names: &GroupNames,
) -> BTreeMap<String, Vec<String>> {
    groups.retain(|group| group.starts_with(DRILL_PREFIX));
    let mut drills: BTreeMap<String, Vec<String>> =
        groups.iter().map(|drill| ((*drill).to_owned(), Vec::new())).collect();
    for topic in topics {
        let named = topic.strip_prefix(RETRY_PREFIX).or_else(|| topic.strip_prefix(DEAD_LETTER_PREFIX));
        let named = named.and_then(|full| names.own(full)).filter(|named| named.starts_with(DRILL_PREFIX));
        let Some(named) = named.as_deref() else { continue };
        let is_of = |drill: &&&str| {
            named.strip_prefix(**drill).is_some_and(|rest| rest.is_empty() || rest.starts_with(['_', '+']))
        };
        let owner = groups.iter().filter(is_of).max_by_key(|drill| drill.len());
        drills.entry(owner.map_or(named, |owner| *owner).to_owned()).or_default().push(topic.clone());
    }
    drills
}

/// Topics that a link copies from or to an instance.
fn topics_of<'a>(view: &'a State, link: &'a Link, instance: &'a Name) -> BTreeSet<&'a str> {
    let ends = view.streams_of_link(&link.spec.name).flat_map(|stream| [&stream.spec.source, &stream.spec.target]);
    ends.filter(|end| end.instance == *instance).map(|end| end.topic.as_str()).collect()
}

/// Adds up queues, each with the offset of the group.
fn sum(queues: &[(i64, ConsumedQueue)], now_ms: i64) -> Progress {
    let left = |(offset, queue): &(i64, ConsumedQueue)| u64::try_from(queue.end.saturating_sub(*offset)).unwrap_or(0);
    let level_from = now_ms.saturating_sub(LEVEL_MILLISECONDS);
    let is_level = |queue: &(i64, ConsumedQueue)| left(queue) == 0 || queue.1.consumed_to_ms >= Some(level_from);
    Progress {
        consumers: 0,
        queues: queues.len(),
        messages_left: queues.iter().map(left).sum(),
        consumed_to_ms: queues.iter().filter_map(|(_, queue)| queue.consumed_to_ms).max(),
        is_level: queues.iter().all(is_level),
    }
}

#[cfg(test)]
mod tests {
    use causeway_core::link::GroupTopic;
    use causeway_test_support::two_streams::{name, with_a_link};

    use super::*;

    #[test]
    fn a_drill_takes_place_where_the_group_does_not_consume() {
        let view = with_a_link();
        let mut link = view.links[&name("dr")].clone();
        let place = GroupTopic { group: "billing".to_owned(), topic: "orders".to_owned() };
        link.homes.insert(place, name("hohhot"));
        assert_eq!(instance_of(&link, "billing"), &name("hohhot"), "nothing is kept the other way");
        link.both_ways_since = Some(causeway_core::ids::Timestamp(1));
        assert_eq!(instance_of(&link, "billing"), &name("qingdao"));
        assert_eq!(instance_of(&link, "shipping"), &name("hohhot"));
        link.primary = name("hohhot");
        assert_eq!(instance_of(&link, "billing"), &name("qingdao"), "it moved with the producers");
    }

    #[test]
    fn each_topic_of_retries_and_dead_letters_belongs_to_one_drill() {
        let topics = [
            "%DLQ%DRILL-billing",
            "%DLQ%billing",
            "%RETRY%DRILL-billing",
            "%RETRY%DRILL-billing+orders",
            "%RETRY%DRILL-billing_eu",
            "%RETRY%DRILL-billing_eu_orders",
            "%RETRY%DRILL-old",
            "DRILL-billing",
        ];
        let groups = ["DRILL-billing", "DRILL-billing_eu", "billing"].into();
        let found = drills_among(groups, &topics.map(str::to_owned).into(), &GroupNames::default());
        let expected = [
            ("DRILL-billing", vec![topics[0], topics[2], topics[3]]),
            ("DRILL-billing_eu", vec![topics[4], topics[5]]),
            ("DRILL-old", vec![topics[6]]),
        ];
        let expected =
            expected.map(|(drill, topics)| (drill.to_owned(), topics.into_iter().map(str::to_owned).collect()));
        assert_eq!(found, BTreeMap::from(expected));
    }

    #[test]
    fn what_has_just_arrived_keeps_no_drill_from_being_level() {
        let queue = |offset, end, consumed_to_ms| {
            (offset, ConsumedQueue { topic: "orders".to_owned(), queue: 0, end, consumed_to_ms })
        };
        let now = 1_000_000;
        let level = [queue(5, 9, Some(now - 4_000)), queue(3, 3, Some(1)), queue(0, 0, None)];
        let expected =
            Progress { consumers: 0, queues: 3, messages_left: 4, consumed_to_ms: Some(now - 4_000), is_level: true };
        assert_eq!(sum(&level, now), expected);
        assert!(!sum(&[queue(5, 9, Some(now - 60_000))], now).is_level, "it stands still");
        assert!(!sum(&[queue(0, 9, None)], now).is_level, "it has not begun");
        assert_eq!(sum(&[queue(9, 7, None)], now).messages_left, 0, "the topic was created again");
    }
}
