//! Settings of topics and groups, and the offsets of groups: one at a time, or all together.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::{
    Fields, Frame, Log, Store, Topic, answer_to, missing, named_queue, request, response, unsupported, with_json,
};

impl Store {
    pub(super) fn group(&mut self, asked: &Frame) -> Frame {
        let (topic, queue) = named_queue(asked, "topic", "queueId");
        let group = asked.fields.get("consumerGroup").unwrap_or_default();
        let key = format!("{topic}@{group}");
        if asked.code == request::UPDATE_CONSUMER_OFFSET {
            if asked.fields.get("queueId").is_none() {
                let remark = format!("QueueId is null, topic is {topic}");
                return answer_to(asked, response::INVALID_PARAMETER, Some(remark));
            }
            self.group_offsets.entry(key).or_default().insert(queue, asked.fields.parse("commitOffset").unwrap_or(0));
            return answer_to(asked, response::SUCCESS, None);
        }
        let mut fields = Fields::new();
        match self.group_offsets.get(&key).and_then(|queues| queues.get(&queue)) {
            Some(offset) => fields.push("offset", offset),
            None => return answer_to(asked, response::QUERY_NOT_FOUND, Some("Not found".to_owned())),
        }
        Frame { fields, ..answer_to(asked, response::SUCCESS, None) }
    }

    pub(super) fn create(&mut self, asked: &Frame) -> Frame {
        let topic = asked.fields.get("topic").unwrap_or_default().to_owned();
        if asked.fields.get("topicFilterType").is_none() {
            return answer_to(asked, response::SYSTEM_ERROR, Some("topicFilterType = [null] value invalid".to_owned()));
        }
        let signs = ['+', '-'];
        let mut changes = asked.fields.get("attributes").unwrap_or_default().split(',').filter(|text| !text.is_empty());
        if let Some(change) = changes.find(|change| !change.starts_with(signs)) {
            let remark = format!("delete attribute format is wrong: {change}");
            return answer_to(asked, response::SYSTEM_ERROR, Some(remark));
        }
        let queues: usize = asked.fields.parse("readQueueNums").unwrap_or(0);
        let permission = asked.fields.parse("perm").unwrap_or(6);
        let pairs = asked.fields.get("attributes").unwrap_or_default().split(',');
        let attributes = pairs.filter_map(|pair| pair.strip_prefix('+')?.split_once('='));
        let attributes = attributes.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
        self.put_topic(topic, queues, permission, attributes);
        answer_to(asked, response::SUCCESS, None)
    }

    pub(super) fn settings(&self, asked: &Frame) -> Frame {
        let topic = asked.fields.get("topic").unwrap_or_default();
        let Some(known) = self.topics.get(topic) else { return missing(asked, topic) };
        with_json(asked, &self.described(topic, known))
    }

    fn described(&self, topic: &str, known: &Topic) -> Value {
        let (read, write) = self.counts_of(topic, known);
        json!({"topicName": topic, "readQueueNums": read, "writeQueueNums": write, "perm": known.permission,
               "topicFilterType": "SINGLE_TAG", "topicSysFlag": 0, "order": false, "attributes": known.attributes})
    }

    fn put_topic(&mut self, topic: String, queues: usize, permission: u32, attributes: BTreeMap<String, String>) {
        let known = self.topics.entry(topic).or_insert_with(|| Topic { queues: Vec::new(), attributes, permission });
        known.permission = permission;
        known.queues.resize_with(queues, Log::default);
    }

    pub(super) fn tables(&mut self, asked: &Frame) -> Frame {
        let body: Value = serde_json::from_slice(&asked.body).unwrap_or_default();
        let list = |name| body.get(name).and_then(Value::as_array);
        let done =
            |result: Option<()>| answer_to(asked, result.map_or(response::SYSTEM_ERROR, |()| response::SUCCESS), None);
        match asked.code {
            request::UPDATE_AND_CREATE_TOPIC_LIST => {
                done(list("topicConfigList").and_then(|topics| self.put_topics(topics)))
            }
            request::UPDATE_AND_CREATE_SUBSCRIPTIONGROUP => done(self.put_group(&body)),
            request::UPDATE_AND_CREATE_SUBSCRIPTIONGROUP_LIST => done(
                list("groupConfigList").and_then(|groups| groups.iter().try_for_each(|group| self.put_group(group))),
            ),
            request::GET_ALL_TOPIC_CONFIG => {
                let rows = Vec::from_iter(
                    self.topics.iter().map(|(name, known)| format!("{name:?}:{}", self.described(name, known))),
                );
                Frame { body: format!(r#"{{"topicConfigTable":{{{}}}}}"#, rows.join(",")).into(), ..done(Some(())) }
            }
            request::GET_ALL_SUBSCRIPTIONGROUP_CONFIG => with_table(asked, "subscriptionGroupTable", &self.groups),
            request::GET_ALL_CONSUMER_OFFSET => with_table(asked, "offsetTable", &self.group_offsets),
            request::GET_CONSUMER_CONNECTION_LIST => answer_to(asked, response::CONSUMER_NOT_ONLINE, None),
            _ => unsupported(asked),
        }
    }

    /// Like Apache's brokers, it reports success and changes nothing if one of the topics is as wanted already.
    fn put_topics(&mut self, topics: &[Value]) -> Option<()> {
        let mut changes = Vec::new();
        for topic in topics {
            let (name, number) = (topic.get("topicName")?.as_str()?, |name| topic.get(name)?.as_u64());
            if self.topics.get(name).is_some_and(|known| self.described(name, known) == *topic) {
                return Some(());
            }
            let attributes = topic.get("attributes").and_then(Value::as_object).into_iter().flatten();
            let attributes =
                attributes.map(|(name, value)| Some((name.strip_prefix('+')?.to_owned(), value.as_str()?.to_owned())));
            let (queues, permission) = (number("readQueueNums")?.try_into().ok()?, number("perm")?.try_into().ok()?);
            changes.push((name.to_owned(), queues, permission, attributes.collect::<Option<_>>()?));
        }
        for (name, queues, permission, attributes) in changes {
            self.put_topic(name, queues, permission, attributes);
        }
        Some(())
    }

    fn put_group(&mut self, group: &Value) -> Option<()> {
        let mut settings = group.as_object()?.clone();
        settings.entry("consumeEnable").or_insert(true.into());
        self.groups.insert(group.get("groupName")?.as_str()?.to_owned(), settings.into());
        Some(())
    }
}

fn with_table(asked: &Frame, name: &str, table: &impl serde::Serialize) -> Frame {
    let body = serde_json::to_vec(&BTreeMap::from([(name, table)])).unwrap_or_default();
    Frame { body: body.into(), ..answer_to(asked, response::SUCCESS, None) }
}
