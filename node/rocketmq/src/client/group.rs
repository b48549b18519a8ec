//! Consumer groups: their offsets (QUERY_CONSUMER_OFFSET, GET_ALL_CONSUMER_OFFSET, UPDATE_CONSUMER_OFFSET,
//! GET_CONSUME_STATS), their settings (GET_ALL_SUBSCRIPTIONGROUP_CONFIG, UPDATE_AND_CREATE_SUBSCRIPTIONGROUP,
//! DELETE_SUBSCRIPTIONGROUP) and their consumers (GET_CONSUMER_CONNECTION_LIST).
//!
//! An offset is the next one to consume. A broker may acknowledge an offset and ignore it while a server-side reset is
//! pending, so read it back after a write.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use serde_json::{Value, json};

use super::offset_table::OffsetTable;
use super::topic::TopicSettings;
use super::{Client, body_json, field, queue_fields};
use crate::error::{Class, Error};
use crate::release::Capability;
use crate::route::Queue;
use crate::wire::code::{request, response};
use crate::wire::frame::{Fields, Frame};

/// Prefix of the topic for a group's retries.
pub(crate) const RETRY_TOPIC: &str = "%RETRY%";

/// Group settings that are specific to one broker.
const SETTINGS_OF_A_BROKER: [&str; 2] = ["brokerId", "whichBrokerWhenConsumeSlowly"];

/// Precedes the name of an attribute that a broker does not know (`AttributeUtil`).
const UNKNOWN_ATTRIBUTE: &str = "unsupported key: ";

/// Offset that a group committed at a broker.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct CommittedOffset {
    pub group: String,
    pub topic: String,
    /// Queue id at that broker.
    pub queue: u32,
    /// Next offset to consume.
    pub offset: i64,
}

/// Progress of a group in one queue.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConsumedQueue {
    pub topic: String,
    /// Queue id at that broker.
    pub queue: u32,
    /// One past the last offset.
    pub end: i64,
    /// Store time of the message before the group's offset, in ms since 1970 by the broker's clock; `None` if that
    /// message is gone.
    pub consumed_to_ms: Option<i64>,
}

/// Accessibility of a group for consumers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum GroupUse {
    /// Open to consumers.
    Open,
    /// Closed to consumers; it only stores offsets.
    Closed,
}

impl Client {
    /// Committed offset of a group in one queue; `None` if there is none.
    ///
    /// Brokers of 4.9 ignore `setZeroIfNotFound`, so a 0 from them may also mean that there is none.
    pub async fn group_offset(&self, queue: &Queue, group: &str) -> Result<Option<i64>, Error> {
        let mut fields = queue_fields(queue);
        fields.push("consumerGroup", group);
        // Without this field a broker returns 0 for an unknown group.
        fields.push("setZeroIfNotFound", false);
        match self.ask_master(queue, request::QUERY_CONSUMER_OFFSET, fields).await {
            Ok((address, answer)) => {
                let offset: i64 = field(&address, &answer, "offset")?;
                Ok((offset >= 0).then_some(offset))
            }
            Err(error) if error.class() == Some(Class::NotFound) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Groups of a broker.
    ///
    /// Reads all of them, because brokers of 5.x create a missing group, open to consumers, when they are asked for a
    /// single one (`SubscriptionGroupManager.findSubscriptionGroupConfig`).
    pub async fn groups(&self, broker: &str) -> Result<BTreeMap<String, GroupUse>, Error> {
        let groups = self.group_settings(broker).await?.into_iter().map(|(group, settings)| {
            let is_open = settings.get("consumeEnable").and_then(Value::as_bool);
            let is_open = is_open.ok_or_else(|| Error::malformed(broker, "group settings"))?;
            Ok((group, if is_open { GroupUse::Open } else { GroupUse::Closed }))
        });
        groups.collect()
    }

    /// All offsets that groups committed at a broker, in no order. Needs admin rights.
    pub async fn committed_offsets(&self, broker: &str) -> Result<Vec<CommittedOffset>, Error> {
        let mut table = OffsetTable::default();
        Ok(self.refresh_offsets(broker, &mut table).await?.written)
    }

    /// True if consumers of a group are connected to a broker, or to any proxy in cluster mode.
    pub async fn has_consumers(&self, broker: &str, group: &str) -> Result<bool, Error> {
        if self.is_hosted() {
            return Ok(!self.consumers(broker, group).await?.is_empty());
        }
        Ok(!self.connections(broker, group).await?.is_empty() || !self.proxied_consumers(group).await?.is_empty())
    }

    /// Client ids of the consumers of a group at a broker and at all proxies in cluster mode.
    pub async fn consumers(&self, broker: &str, group: &str) -> Result<BTreeSet<String>, Error> {
        if self.is_hosted() {
            let connected = Box::pin(self.hosted_consumers(broker, group, false)).await?;
            return Ok(connected.consumers.into_iter().map(|one| one.id).collect());
        }
        let mut names = self.proxied_consumers(group).await?;
        for (server, answer) in self.connections(broker, group).await? {
            let body = body_json(&server, &answer)?;
            let connections = body.get("connectionSet").and_then(Value::as_array);
            let connections = connections.ok_or_else(|| Error::malformed(&server, "consumers of the group"))?;
            let name = |connection: &Value| Some(connection.get("clientId")?.as_str()?.to_owned());
            names.extend(connections.iter().filter_map(name));
        }
        Ok(names)
    }

    /// Connection lists of a group, from the broker and, if this client goes through proxies, from the proxies. A
    /// broker does not see the clients of a proxy. Empty if no consumer is connected.
    async fn connections(&self, broker: &str, group: &str) -> Result<Vec<(Arc<str>, Frame)>, Error> {
        const CODE: i32 = request::GET_CONSUMER_CONNECTION_LIST;
        let fields: Fields = [("consumerGroup", group)].into_iter().collect();
        let mut answers = vec![self.ask_master_named(broker, CODE, fields.clone()).await];
        if self.other_administration().is_some() {
            answers.push(self.ask_name_servers(CODE, fields).await);
        }
        let connected = answers.into_iter().filter_map(|answered| match answered {
            Err(Error::Refused { code: response::CONSUMER_NOT_ONLINE, .. }) => None,
            answered => Some(answered),
        });
        connected.collect()
    }

    /// Queues of a broker in which a group has offsets. Once the group has consumers, only the topics that they
    /// subscribe to.
    pub async fn consumed_queues(&self, broker: &str, group: &str) -> Result<Vec<ConsumedQueue>, Error> {
        let fields = [("consumerGroup", group)].into_iter().collect();
        let (master, answer) = self.ask_master_named(broker, request::GET_CONSUME_STATS, fields).await?;
        consumed_queues(&body_json(&master, &answer)?).ok_or_else(|| Error::malformed(&master, "progress of the group"))
    }

    /// Settings of all groups of a broker, as the broker's JSON.
    pub async fn group_settings(&self, broker: &str) -> Result<BTreeMap<String, Value>, Error> {
        if let Some(hosted) = self.hosted() {
            return self.hosted_groups(hosted).await;
        }
        let code = request::GET_ALL_SUBSCRIPTIONGROUP_CONFIG;
        let (master, answer) = self.ask_master_named(broker, code, Fields::new()).await?;
        match body_json(&master, &answer)?.get_mut("subscriptionGroupTable").map(Value::take) {
            Some(Value::Object(table)) => Ok(table.into_iter().collect()),
            _ => Err(Error::malformed(&master, "group settings")),
        }
    }

    /// Creates a group at a broker with the settings that it has at another broker, without attributes that this one
    /// refuses.
    pub async fn create_group(&self, broker: &str, mut settings: Value) -> Result<(), Error> {
        if let Some(api) = self.management() {
            return Box::pin(self.create_managed_group(api, &settings)).await;
        }
        for_another_broker(&mut settings);
        while let Err(error) = self.put_group(broker, &settings).await {
            let Some(given_up) = give_up_attributes(&mut settings, &error) else { return Err(error) };
            let group = settings.get("groupName").and_then(Value::as_str).unwrap_or_default();
            tracing::warn!(%broker, %group, ?given_up, %error, "group attributes refused, fewer are tried");
        }
        Ok(())
    }

    /// Replaces the settings of an existing group at a broker. Attributes stay as they are.
    pub async fn change_group(&self, broker: &str, mut settings: Value) -> Result<(), Error> {
        if let Some(settings) = settings.as_object_mut() {
            // Attributes that are not named stay as they are.
            settings.remove("attributes");
        }
        self.put_group(broker, &settings).await
    }

    async fn put_group(&self, broker: &str, settings: &Value) -> Result<(), Error> {
        if self.is_hosted() {
            let group = settings.get("groupName").and_then(Value::as_str).unwrap_or_default();
            let refusal = if self.is_managed() { Error::NotChanged } else { Error::NotNamed };
            return Err(refusal(format!("group {group}")));
        }
        let master = self.master_named(broker).await?;
        let (code, body) = (request::UPDATE_AND_CREATE_SUBSCRIPTIONGROUP, Bytes::from(settings.to_string()));
        self.ask_broker(broker, &master, code, Fields::new(), body).await.map(drop)
    }

    /// Deletes a group with its offsets from a broker; succeeds if there is none. The group's topics stay.
    pub async fn delete_group(&self, broker: &str, group: &str) -> Result<(), Error> {
        // Brokers of 4.9 read `removeOffset`, those of 5.x `cleanOffset`.
        let fields = [("groupName", group), ("removeOffset", "true"), ("cleanOffset", "true")].into_iter().collect();
        self.ask_master_named(broker, request::DELETE_SUBSCRIPTIONGROUP, fields).await?;
        if self.broker_lacks(broker, Capability::DeletesOffsets).await? {
            for left in self.committed_offsets(broker).await?.into_iter().filter(|left| left.group == group) {
                let queue = Queue { topic: left.topic.into(), broker: broker.into(), id: left.queue };
                self.write_offset_by_name(&queue, group, -1).await?;
            }
        }
        Ok(())
    }

    /// Creates a group that is closed to consumers at a broker; it only stores offsets.
    pub async fn create_closed_group(&self, broker: &str, group: &str) -> Result<(), Error> {
        self.create_group(broker, json!({ "groupName": group, "consumeEnable": false })).await
    }

    /// Creates the topic for a group's retries at a broker if it is missing, or adds queues if it has too few. Brokers
    /// spread retries over as many queues as the group's settings say, and retries in missing queues are never
    /// consumed. Consumers create a missing topic when they connect; `mqadmin consumerProgress` uses it to find the
    /// brokers of a group.
    pub async fn create_retry_topic(&self, broker: &str, group: &str, queues: u32) -> Result<(), Error> {
        if self.is_hosted() {
            // The vendor does that.
            return Ok(());
        }
        let (master, topic) = (self.master_named(broker).await?, format!("{RETRY_TOPIC}{group}"));
        let wanted = match self.settings_on(&master, &topic).await? {
            Some(present) if present.read_queues.min(present.write_queues) >= queues => return Ok(()),
            Some(present) => present.with_at_least(queues),
            None => TopicSettings::with_queues(queues),
        };
        self.create_topic_with_others(broker, &topic, &wanted).await
    }

    /// True if name servers know the topic for a group's retries, which brokers create for its first consumer.
    pub async fn has_retry_topic(&self, group: &str) -> Result<bool, Error> {
        match self.refresh_route(&format!("{RETRY_TOPIC}{group}")).await {
            Err(Error::TopicMissing { .. }) => Ok(false),
            route => route.map(|_| true),
        }
    }

    /// Sets the committed offset of a group in one queue. Group and topic must exist.
    ///
    /// The last writer wins: a running consumer of the group will overwrite the offset. A broker that reset the offset
    /// shortly before acknowledges the write but ignores it, so read it back.
    pub async fn write_group_offset(&self, queue: &Queue, group: &str, offset: i64) -> Result<(), Error> {
        self.expect_named(group, &queue.topic)?;
        match self.ask_master(queue, request::UPDATE_CONSUMER_OFFSET, offset_fields(queue, group, offset)).await {
            Err(error) if error.class() == Some(Class::GroupMissing) && self.is_hosted() && !self.is_managed() => {
                Err(Error::NotCreated(format!("group {group}")))
            }
            written => written.map(drop),
        }
    }

    /// The same for a topic that may have no route.
    pub async fn write_offset_by_name(&self, queue: &Queue, group: &str, offset: i64) -> Result<(), Error> {
        self.expect_named(group, &queue.topic)?;
        let fields = offset_fields(queue, group, offset);
        self.ask_master_named(&queue.broker, request::UPDATE_CONSUMER_OFFSET, fields).await.map(drop)
    }

    /// Like [`Client::write_group_offset`], and verifies the offset by reading it back.
    pub async fn set_group_offset(&self, queue: &Queue, group: &str, offset: i64) -> Result<(), Error> {
        self.write_group_offset(queue, group, offset).await?;
        let found = self.group_offset(queue, group).await?;
        if found == Some(offset) { Ok(()) } else { Err(Error::NotApplied { written: offset, found }) }
    }
}

fn offset_fields(queue: &Queue, group: &str, offset: i64) -> Fields {
    let mut fields = queue_fields(queue);
    fields.push("consumerGroup", group);
    fields.push("commitOffset", offset);
    fields
}

/// Removes the attribute that a broker refused, or all if its remark names none. Returns their names; `None` if fewer
/// attributes cannot help.
fn give_up_attributes(settings: &mut Value, error: &Error) -> Option<Vec<String>> {
    if !matches!(error.class(), Some(Class::InvalidParameter | Class::NotSupported | Class::Other)) {
        return None;
    }
    let attributes = settings.get_mut("attributes")?.as_object_mut()?;
    let Error::Refused { remark, .. } = error else { return None };
    let named = remark.split_once(UNKNOWN_ATTRIBUTE).map(|(_, named)| named);
    let is_named = |name: &&String| named.is_some_and(|named| named.starts_with(name.trim_start_matches('+')));
    let refused = attributes.keys().filter(is_named).max_by_key(|name| name.len()).cloned();
    let given_up: Vec<String> = refused.map_or_else(|| attributes.keys().cloned().collect(), |name| vec![name]);
    attributes.retain(|name, _| !given_up.contains(name));
    (!given_up.is_empty()).then_some(given_up)
}

/// Parses a GET_CONSUME_STATS response. Its keys are objects, one per queue.
fn consumed_queues(body: &Value) -> Option<Vec<ConsumedQueue>> {
    let queues = body.get("offsetTable")?.as_object()?.iter().map(|(key, progress)| {
        let queue: Value = serde_json::from_str(key).ok()?;
        Some(ConsumedQueue {
            topic: queue.get("topic")?.as_str()?.to_owned(),
            queue: queue.get("queueId")?.as_u64()?.try_into().ok()?,
            end: progress.get("brokerOffset")?.as_i64()?,
            consumed_to_ms: progress.get("lastTimestamp").and_then(Value::as_i64).filter(|time| *time > 0),
        })
    });
    queues.collect()
}

/// Turns the settings of a group at one broker into a request for another one.
pub(super) fn for_another_broker(settings: &mut Value) {
    if let Some(settings) = settings.as_object_mut() {
        settings.retain(|name, _| !SETTINGS_OF_A_BROKER.contains(&name.as_str()));
        // As with topics, a plus sign adds an attribute.
        if let Some(attributes) = settings.get_mut("attributes").and_then(Value::as_object_mut) {
            let named = std::mem::take(attributes).into_iter();
            attributes.extend(named.map(|(name, value)| (format!("+{name}"), value)));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::json::parse;

    #[test]
    fn attributes_are_given_up_as_the_broker_refuses_them() {
        let refusal = |remark: &str| Error::refused("b:1", response::SYSTEM_ERROR, Some(remark));
        let unknown = refusal("java.lang.RuntimeException: unsupported key: lite.bind.topic, org.apache...");
        let attributes = json!({ "+lite.bind.topic": "a", "+lite.bind": "b", "+priority.factor": "2" });
        let mut settings = json!({ "groupName": "billing", "attributes": attributes });
        assert_eq!(give_up_attributes(&mut settings, &unknown), Some(vec!["+lite.bind.topic".to_owned()]));
        assert_eq!(settings["attributes"], json!({ "+lite.bind": "b", "+priority.factor": "2" }));
        assert_eq!(give_up_attributes(&mut settings, &refusal("value is invalid")).map(|names| names.len()), Some(2));
        assert_eq!(give_up_attributes(&mut settings, &refusal("value is invalid")), None, "none is left");
        let mut plain = json!({ "groupName": "billing", "attributes": null });
        assert_eq!(give_up_attributes(&mut plain, &unknown), None);
        let away = Error::ConnectionLost { address: "b:1".to_owned(), reason: "reset".to_owned() };
        let mut settings = json!({ "attributes": { "+priority.factor": "2" } });
        assert_eq!(give_up_attributes(&mut settings, &away), None);
    }

    #[test]
    fn progress_is_read_as_fastjson_writes_it() {
        let text = br#"{"consumeTps":0.0,"offsetTable":{{"brokerName":"a","queueId":1,"topic":"orders"}:
            {"brokerOffset":9,"consumerOffset":4,"lastTimestamp":1700000000000,"pullOffset":4},
            {"brokerName":"a","queueId":0,"topic":"orders"}:{"brokerOffset":7,"consumerOffset":0,"lastTimestamp":0}}}"#;
        let queue =
            |queue, end, consumed_to_ms| ConsumedQueue { topic: "orders".to_owned(), queue, end, consumed_to_ms };
        let expected = vec![queue(0, 7, None), queue(1, 9, Some(1_700_000_000_000))];
        assert_eq!(consumed_queues(&parse(text).unwrap()), Some(expected));
        assert_eq!(consumed_queues(&parse(br#"{"offsetTable":{"x":{}}}"#).unwrap()), None);
        assert_eq!(consumed_queues(&parse(b"{}").unwrap()), None);
    }
}
