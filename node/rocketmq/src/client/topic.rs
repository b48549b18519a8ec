//! Topics: reads their settings, creates and changes them (UPDATE_AND_CREATE_TOPIC, GET_TOPIC_CONFIG,
//! GET_ALL_TOPIC_CONFIG). Deletes only the topics of consumer groups (DELETE_TOPIC_IN_BROKER, DELETE_TOPIC_IN_NAMESRV).
//!
//! There is no cluster-wide topic: each master has its own settings, and changes go to one master after the other.
//! Slaves get only changes of the write permission. Clusters other than the one in the settings are never changed.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use serde_json::Value;
use tokio::time::timeout;

use super::{Client, body_json, with_address};
use crate::error::{Class, Error};
use crate::route::{BrokerInfo, Permission, topics_from_json};
use crate::wire::code::request;
use crate::wire::frame::{Fields, Frame};
use crate::wire::json;

/// Attribute with the type of a topic's messages.
pub const MESSAGE_TYPE: &str = "message.type";

/// Required by the request but not used by the broker.
const AUTO_CREATE_KEY: &str = "TBW102";

/// Prefixes of the topics that brokers keep for a consumer group: retries and dead letters.
const GROUP_TOPICS: [&str; 2] = ["%RETRY%", "%DLQ%"];

/// Timeout for changing one topic at a slave. It is short, because a failover waits for it.
pub(super) const SLAVE_TIMEOUT: Duration = Duration::from_secs(3);

/// Maximum number of topics that are read one by one.
const SINGLE_READS: usize = 4;

/// Settings of a topic on one broker.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TopicSettings {
    /// Number of readable queues.
    pub read_queues: u32,
    /// Number of writable queues.
    pub write_queues: u32,
    pub permission: Permission,
    /// True for an order topic.
    pub order: bool,
    pub topic_sys_flag: i32,
    /// `SINGLE_TAG` or `MULTI_TAG`.
    pub filter_type: String,
    /// Attributes by name, without sign: `message.type`, `queue.type`, `cleanup.policy`, `reserve.time`. Brokers before
    /// 5.0 have none.
    pub attributes: BTreeMap<String, String>,
}

/// Settings of a topic and the broker that has them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BrokerTopic {
    pub broker: Arc<str>,
    pub settings: TopicSettings,
}

/// Topics of one broker.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TopicTable {
    /// Settings by topic name.
    pub topics: BTreeMap<String, TopicSettings>,
    /// False for brokers without attributes. A topic without attributes then proves nothing.
    pub knows_attributes: bool,
}

impl TopicSettings {
    /// A plain topic that may be read and written.
    pub fn with_queues(count: u32) -> Self {
        Self {
            read_queues: count,
            write_queues: count,
            permission: Permission::READ_WRITE,
            order: false,
            topic_sys_flag: 0,
            filter_type: "SINGLE_TAG".to_owned(),
            attributes: BTreeMap::new(),
        }
    }

    /// Raises the number of queues to at least `queues`. Drops the attributes: a change keeps those that it does not
    /// name, and some brokers refuse even the same value.
    #[must_use]
    pub fn with_at_least(self, queues: u32) -> Self {
        let (read_queues, write_queues) = (self.read_queues.max(queues), self.write_queues.max(queues));
        Self { read_queues, write_queues, attributes: BTreeMap::new(), ..self }
    }

    /// The change that shows or hides the queues to producers. It names no attributes, like [`Self::with_at_least`].
    pub(super) fn with_writable(self, writable: bool) -> Self {
        Self { permission: self.permission.writable(writable), attributes: BTreeMap::new(), ..self }
    }

    fn from_json(value: &Value) -> Option<Self> {
        let number = |name: &str| value.get(name).and_then(Value::as_u64).and_then(|number| u32::try_from(number).ok());
        let mut attributes = BTreeMap::new();
        if let Some(Value::Object(known)) = value.get("attributes") {
            for (name, text) in known {
                attributes.insert(name.clone(), text.as_str()?.to_owned());
            }
        }
        Some(Self {
            read_queues: number("readQueueNums")?,
            write_queues: number("writeQueueNums")?,
            permission: Permission(number("perm")?),
            order: value.get("order").and_then(Value::as_bool).unwrap_or(false),
            topic_sys_flag: value.get("topicSysFlag").and_then(Value::as_i64).unwrap_or(0).try_into().ok()?,
            filter_type: value.get("topicFilterType").and_then(Value::as_str).unwrap_or("SINGLE_TAG").to_owned(),
            attributes,
        })
    }

    pub(super) fn fields(&self, topic: &str) -> Result<Fields, Error> {
        let mut fields = Fields::new();
        fields.push("topic", topic);
        fields.push("defaultTopic", AUTO_CREATE_KEY);
        fields.push("readQueueNums", self.read_queues);
        fields.push("writeQueueNums", self.write_queues);
        fields.push("perm", self.permission.0);
        fields.push("topicFilterType", &self.filter_type);
        fields.push("topicSysFlag", self.topic_sys_flag);
        fields.push("order", self.order);
        let mut attributes = Vec::new();
        for (name, value) in &self.attributes {
            if [name, value].iter().any(|text| text.is_empty() || text.contains([',', '=', '+'])) {
                return Err(Error::Settings(format!("topic attribute `{name}` is empty or contains `,`, `=` or `+`")));
            }
            attributes.push(format!("+{name}={value}"));
        }
        fields.push("attributes", attributes.join(","));
        Ok(fields)
    }
}

impl Client {
    /// All topics that the name servers know, including system topics, sorted. If other clusters are registered there
    /// as well, only those of the client's cluster.
    pub async fn topics(&self) -> Result<Vec<String>, Error> {
        if let Some(hosted) = self.hosted() {
            return self.hosted_topics(hosted).await;
        }
        let administration = self.administration();
        let (mut code, mut fields) = (request::GET_ALL_TOPIC_LIST_FROM_NAMESERVER, Fields::new());
        if let Some(cluster) = administration.cluster()
            && let Ok(registered) = administration.registered_brokers().await
            && registered.iter().any(|broker| broker.cluster != cluster)
        {
            code = request::GET_TOPICS_BY_CLUSTER;
            fields.push("cluster", cluster);
        }
        let (first, others) = administration.ask_every_name_server(code, fields).await?;
        let read = |(address, answer): &(Arc<str>, Frame)| {
            topics_from_json(&body_json(address, answer)?).map_err(|error| with_address(error, address))
        };
        let topics: BTreeSet<String> =
            read(&first)?.into_iter().chain(others.iter().flat_map(read).flatten()).collect();
        Ok(topics.into_iter().collect())
    }

    /// Settings of a topic on every master that has it; `None` if no master has it.
    pub async fn topic_settings(&self, topic: &str) -> Result<Option<Vec<BrokerTopic>>, Error> {
        if self.is_hosted() {
            return self.hosted_topic(topic).await;
        }
        let mut found = Vec::new();
        for (broker, master) in self.masters().await? {
            if let Some(settings) = self.settings_on(&master, topic).await? {
                found.push(BrokerTopic { broker, settings });
            }
        }
        Ok((!found.is_empty()).then_some(found))
    }

    /// Settings of a topic on a broker's master; `None` if it does not have the topic.
    pub async fn topic_settings_on(&self, broker: &str, topic: &str) -> Result<Option<TopicSettings>, Error> {
        if self.is_hosted() {
            return self.hosted_topic_on(broker, topic).await;
        }
        self.settings_on(&self.master_named(broker).await?, topic).await
    }

    /// Creates a topic, or changes its settings, on every master. After an error some masters may be done; repeating
    /// the call is safe.
    pub async fn create_topic(&self, topic: &str, settings: &TopicSettings) -> Result<(), Error> {
        if let Some(api) = self.management() {
            return Box::pin(self.create_managed_topic(api, topic, settings)).await;
        } else if self.is_hosted() {
            return Err(Error::NotCreated(format!("topic {topic}")));
        }
        for (broker, _) in self.masters().await? {
            self.create_topic_with_others(&broker, topic, settings).await?;
        }
        Ok(())
    }

    /// Settings of the given topics on a broker's master, in one request.
    pub async fn topic_table(&self, broker: &str, topics: &BTreeSet<&str>) -> Result<TopicTable, Error> {
        if self.is_hosted() {
            let topics = self.hosted_table(broker, topics.iter().copied()).await?;
            return Ok(TopicTable { topics, knows_attributes: false });
        }
        self.table_of(&self.master_named(broker).await?, |topic| topics.contains(topic)).await
    }

    /// Shows or hides the queues of topics to producers on a broker's master, and then on its slaves. Returns the
    /// number of topics that changed on the master. Stops changing topics once `goes_on` returns false.
    pub async fn set_writable(
        &self,
        broker: &str,
        topics: &[String],
        writable: bool,
        goes_on: impl Fn() -> bool,
    ) -> Result<usize, Error> {
        let mut changed = Vec::new();
        for (topic, present) in self.each_topic_on(broker, topics).await? {
            if present.permission.is_writable() == writable || !goes_on() {
                continue;
            }
            self.create_topic_on(broker, &topic, &present.with_writable(writable)).await?;
            changed.push(topic);
        }
        self.administration().set_writable_on_slaves(broker, &changed, writable, goes_on).await;
        Ok(changed.len())
    }

    /// Slaves copy the topics of their master only every 10 to 60 seconds. One that is elected before that would undo
    /// the change, for good. A slave is given up at its first failure; those of 4.x take no changes.
    pub(super) async fn set_writable_on_slaves(
        &self,
        broker: &str,
        topics: &[String],
        writable: bool,
        goes_on: impl Fn() -> bool,
    ) {
        let Some(info) = self.inner.directory.broker(broker) else { return };
        for slave in info.slaves.values() {
            for topic in topics {
                if !goes_on() {
                    return;
                }
                let error = match timeout(SLAVE_TIMEOUT, self.set_writable_on(broker, slave, topic, writable)).await {
                    Ok(Ok(())) => continue,
                    Ok(Err(error)) if error.class() == Some(Class::NotSupported) => break,
                    Ok(Err(error)) => error.to_string(),
                    Err(late) => late.to_string(),
                };
                tracing::warn!(broker, %slave, topic, writable, error, "failed to change topics at a slave");
                break;
            }
        }
    }

    /// Changes a topic on a slave that has it. A new one would lack the attributes.
    async fn set_writable_on(&self, broker: &str, slave: &Arc<str>, topic: &str, writable: bool) -> Result<(), Error> {
        let Some(present) = self.settings_alone(slave, topic).await? else { return Ok(()) };
        let fields = present.with_writable(writable).fields(topic)?;
        self.ask_broker(broker, slave, request::UPDATE_AND_CREATE_TOPIC, fields, Bytes::new()).await.map(drop)
    }

    /// Topics that exist on a broker's master, and whether producers see their queues.
    pub async fn writable_topics(&self, broker: &str, topics: &[String]) -> Result<BTreeMap<String, bool>, Error> {
        let found = self.each_topic_on(broker, topics).await?.into_iter();
        Ok(found.map(|(topic, settings)| (topic, settings.permission.is_writable())).collect())
    }

    /// Settings of the given topics on a broker's master. Many are read in one request.
    pub async fn topics_on(&self, broker: &str, topics: &[String]) -> Result<BTreeMap<String, TopicSettings>, Error> {
        if topics.len() > SINGLE_READS {
            match self.topic_table(broker, &topics.iter().map(String::as_str).collect()).await {
                // From 5.5.1 on, the table needs a right of its own.
                Err(error) if error.class() == Some(Class::NoPermission) => {}
                table => return Ok(table?.topics),
            }
        }
        self.each_topic_on(broker, topics).await
    }

    async fn each_topic_on(&self, broker: &str, topics: &[String]) -> Result<BTreeMap<String, TopicSettings>, Error> {
        if self.is_hosted() {
            return self.hosted_table(broker, topics.iter().map(String::as_str)).await;
        }
        self.settings_of(&self.master_named(broker).await?, topics).await
    }

    /// Makes a master register a topic at the name servers again, while `goes_on` returns true. Brokers of 5.x skip an
    /// update that changes nothing, so this changes the filter type, on which no delivery depends, and sets it back.
    pub async fn register_again(&self, broker: &str, topic: &str, goes_on: impl Fn() -> bool) -> Result<(), Error> {
        let Some(present) = self.topic_settings_on(broker, topic).await? else { return Ok(()) };
        let present = TopicSettings { attributes: BTreeMap::new(), ..present };
        let other = if present.filter_type == "MULTI_TAG" { "SINGLE_TAG" } else { "MULTI_TAG" };
        for settings in [&TopicSettings { filter_type: other.to_owned(), ..present.clone() }, &present] {
            if goes_on() {
                self.create_topic_on(broker, topic, settings).await?;
            }
        }
        Ok(())
    }

    /// Settings of the given topics on a master. Brokers of 4.x return only the full table.
    async fn settings_of(
        &self,
        master: &Arc<str>,
        topics: &[String],
    ) -> Result<BTreeMap<String, TopicSettings>, Error> {
        let mut found = BTreeMap::new();
        for topic in topics {
            match self.settings_alone(master, topic).await {
                Ok(settings) => found.extend(settings.map(|settings| (topic.clone(), settings))),
                Err(error) if error.class() == Some(Class::NotSupported) => {
                    let is_wanted = |topic: &str| topics.iter().any(|wanted| wanted == topic);
                    return Ok(self.table_of(master, is_wanted).await?.topics);
                }
                Err(error) => return Err(error),
            }
        }
        Ok(found)
    }

    /// Creates a topic, or changes its settings, on a broker's master.
    pub async fn create_topic_on(&self, broker: &str, topic: &str, settings: &TopicSettings) -> Result<(), Error> {
        if self.is_hosted() {
            return Box::pin(self.change_hosted_topic(broker, topic, settings)).await;
        }
        let fields = settings.fields(topic)?;
        self.ask_master_named(broker, request::UPDATE_AND_CREATE_TOPIC, fields).await.map(drop)
    }

    /// Deletes a topic of a consumer group, with its messages, from every master and name server. Refuses all other
    /// topics. Other clusters that share the name servers keep theirs. After an error some servers may be done;
    /// repeating the call is safe.
    pub async fn delete_group_topic(&self, topic: &str) -> Result<(), Error> {
        if !GROUP_TOPICS.iter().any(|prefix| topic.starts_with(prefix)) {
            return Err(Error::Settings(format!("topic {topic} does not belong to a consumer group")));
        }
        let clusters: BTreeSet<String> = self.brokers().await?.into_iter().map(|info| info.cluster).collect();
        let fields: Fields = [("topic", topic)].into_iter().collect();
        for (broker, _) in self.masters().await? {
            self.ask_master_named(&broker, request::DELETE_TOPIC_IN_BROKER, fields.clone()).await?;
        }
        let (mut is_done, mut failure) = (false, None);
        for address in self.administration().inner.directory.name_servers() {
            for cluster in &clusters {
                // Without a cluster, name servers forget the topic in all of them.
                let fields: Fields = [("topic", topic), ("clusterName", cluster.as_str())].into_iter().collect();
                match self.ask_success(&address, request::DELETE_TOPIC_IN_NAMESRV, fields).await {
                    Ok(_) => is_done = true,
                    Err(error) => failure = Some(error),
                }
            }
        }
        // A name server that is down forgets the topic anyway, because routes are not kept on disk.
        failure.filter(|_| !is_done).map_or(Ok(()), Err)
    }

    async fn masters(&self) -> Result<Vec<(Arc<str>, Arc<str>)>, Error> {
        let with_master = |info: BrokerInfo| info.master.map(|master| (info.name, master));
        let masters: Vec<_> = self.brokers().await?.into_iter().filter_map(with_master).collect();
        if masters.is_empty() {
            return Err(Error::BrokerMissing { broker: "*".to_owned(), role: "master" });
        }
        Ok(masters)
    }

    pub(crate) async fn settings_on(&self, master: &Arc<str>, topic: &str) -> Result<Option<TopicSettings>, Error> {
        Ok(self.settings_of(master, &[topic.to_owned()]).await?.remove(topic))
    }

    /// Reads the settings of one topic. Brokers of 4.x do not support this request.
    pub(super) async fn settings_alone(&self, master: &Arc<str>, topic: &str) -> Result<Option<TopicSettings>, Error> {
        let fields: Fields = [("topic", topic)].into_iter().collect();
        match self.ask_success(master, request::GET_TOPIC_CONFIG, fields).await {
            Ok(answer) => {
                let settings = TopicSettings::from_json(&body_json(master, &answer)?);
                settings.map(Some).ok_or_else(|| Error::malformed(master, "topic settings"))
            }
            Err(error) if error.class() == Some(Class::TopicMissing) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Reads the full table. Brokers return it in parts only on request.
    pub(super) async fn table_of(
        &self,
        master: &Arc<str>,
        is_wanted: impl Fn(&str) -> bool,
    ) -> Result<TopicTable, Error> {
        let answer = self.ask_success(master, request::GET_ALL_TOPIC_CONFIG, Fields::new()).await?;
        let table = table_from_json(&answer.body, is_wanted);
        table.ok_or_else(|| Error::malformed(master, "topic settings"))
    }
}

/// Parses topic by topic, because a tree of the whole table takes ten times its size.
pub(super) fn table_from_json(text: &[u8], is_wanted: impl Fn(&str) -> bool) -> Option<TopicTable> {
    let mut table = None;
    let read = json::read_object(text, |name, parser| {
        if name != "topicConfigTable" {
            return parser.pass();
        }
        let TopicTable { topics, knows_attributes } = table.insert(TopicTable::default());
        parser.members(&mut |topic, parser| {
            if *knows_attributes && !is_wanted(topic) {
                return parser.pass();
            }
            let entry = parser.any()?;
            *knows_attributes |= entry.get("attributes").is_some();
            if is_wanted(topic) {
                topics.insert(topic.to_owned(), TopicSettings::from_json(&entry).ok_or_else(|| parser.malformed())?);
            }
            Ok(())
        })
    });
    read.ok().and(table)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn settings_survive_the_way_through_both_forms() {
        let value = json!({"topicName": "t", "readQueueNums": 8, "writeQueueNums": 4, "perm": 6, "order": true,
            "topicSysFlag": 1, "topicFilterType": "SINGLE_TAG", "attributes": {"message.type": "FIFO", "queue.type": "SimpleCQ"}});
        let settings = TopicSettings::from_json(&value).unwrap();
        let fields = settings.fields("t").unwrap();
        for (name, expected) in [
            ("readQueueNums", "8"),
            ("writeQueueNums", "4"),
            ("perm", "6"),
            ("order", "true"),
            ("attributes", "+message.type=FIFO,+queue.type=SimpleCQ"),
        ] {
            assert_eq!(fields.get(name), Some(expected), "{name}");
        }
    }

    #[test]
    fn an_attribute_that_would_read_as_two_is_refused() {
        let mut settings = TopicSettings::with_queues(1);
        settings.attributes.insert("message.type".into(), "FIFO,+queue.type=BatchCQ".into());
        assert!(matches!(settings.fields("t"), Err(Error::Settings(_))));
    }

    #[tokio::test]
    async fn a_topic_of_an_application_is_never_removed() {
        let client = Client::new(crate::ClientSettings::new(vec!["127.0.0.1:1".to_owned()])).unwrap();
        for topic in ["orders", "RETRY-orders", ""] {
            assert!(matches!(client.delete_group_topic(topic).await, Err(Error::Settings(_))), "{topic}");
        }
    }

    #[test]
    fn brokers_before_5_know_no_attributes() {
        let table = |topic: Value| {
            let answer = json!({"topicConfigTable": {"t": topic, "other": 1}, "dataVersion": {}});
            table_from_json(answer.to_string().as_bytes(), |topic| topic == "t").unwrap()
        };
        let old = json!({"topicName": "t", "readQueueNums": 8, "writeQueueNums": 4, "perm": 6, "order": false});
        let mut new = old.clone();
        new["attributes"] = json!({});
        assert_eq!([table(old).knows_attributes, table(new.clone()).knows_attributes], [false, true]);
        assert_eq!(table(new).topics["t"].write_queues, 4);
        assert_eq!(table_from_json(br#"{"topicConfigTable": {"t": 1}}"#, |_| true), None);
    }

    #[test]
    fn settings_of_a_wrong_shape_are_refused() {
        assert!(TopicSettings::from_json(&json!({"readQueueNums": -1, "writeQueueNums": 1, "perm": 6})).is_none());
        assert!(TopicSettings::from_json(&json!([])).is_none());
    }
}
