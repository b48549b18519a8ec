//! Offsets that consumer groups committed at one broker, and the ends of its queues, over one connection.

use std::collections::{HashMap, HashSet};

use serde_json::{Value, json};

use super::admin::{GET_MAX_OFFSET, offset_of};
use super::remoting::{Line, Remote};

const UPDATE_CONSUMER_OFFSET: i32 = 15;
const GET_ALL_CONSUMER_OFFSET: i32 = 43;
const UPDATE_AND_CREATE_SUBSCRIPTIONGROUP: i32 = 200;
const GET_ALL_SUBSCRIPTIONGROUP_CONFIG: i32 = 201;
const DELETE_SUBSCRIPTIONGROUP: i32 = 207;

/// An open connection to a broker. Every method panics when the broker refuses.
pub struct GroupOffsets {
    line: Line,
    /// Groups that are known to exist.
    groups: HashSet<String>,
}

impl GroupOffsets {
    pub(super) fn new(remote: &Remote, address: &str) -> Self {
        let line = remote.open(address).unwrap_or_else(|error| panic!("{address} cannot be reached: {error}"));
        Self { line, groups: HashSet::new() }
    }

    /// Creates a missing group first, as the heartbeat of a consumer does.
    pub fn commit(&mut self, group: &str, topic: &str, queue: u32, offset: i64) {
        if self.groups.is_empty() {
            let answer = self.line.call(GET_ALL_SUBSCRIPTIONGROUP_CONFIG, &[], &[]).expect("the broker answers");
            let table: Value = serde_json::from_slice(&answer.body).expect("the broker lists its groups");
            self.groups.extend(table["subscriptionGroupTable"].as_object().unwrap().keys().cloned());
        }
        if self.groups.insert(group.to_owned()) {
            let settings = json!({ "groupName": group }).to_string();
            self.line.call(UPDATE_AND_CREATE_SUBSCRIPTIONGROUP, &[], settings.as_bytes()).expect("the broker answers");
        }
        let (queue, offset) = (queue.to_string(), offset.to_string());
        let fields = [("consumerGroup", group), ("topic", topic), ("queueId", &queue), ("commitOffset", &offset)];
        let answer = self.line.call(UPDATE_CONSUMER_OFFSET, &fields, &[]).expect("the broker answers");
        assert_eq!(answer.code, 0, "the broker refuses an offset of {group}: {}", answer.remark);
    }

    /// Deletes a group and leaves its offsets, as `mqadmin deleteSubGroup` does by default.
    pub fn delete_group(&mut self, group: &str) {
        let answer =
            self.line.call(DELETE_SUBSCRIPTIONGROUP, &[("groupName", group)], &[]).expect("the broker answers");
        assert_eq!(answer.code, 0, "the broker does not delete {group}: {}", answer.remark);
        self.groups.remove(group);
    }

    /// Offset that the next message of a queue gets.
    pub fn end(&mut self, topic: &str, queue: u32) -> i64 {
        let fields = [("topic", topic), ("queueId", &queue.to_string())];
        let answer = self.line.call(GET_MAX_OFFSET, &fields, &[]).expect("the broker answers");
        offset_of(&answer).unwrap_or_else(|| panic!("the broker does not tell the end of {topic}: {}", answer.remark))
    }

    /// All committed offsets by topic and group, as `topic@group`, and queue.
    pub fn all(&mut self) -> HashMap<(String, u32), i64> {
        let answer = self.line.call(GET_ALL_CONSUMER_OFFSET, &[], &[]).expect("the broker answers");
        assert_eq!(answer.code, 0, "the broker returns no group offsets: {}", answer.remark);
        parsed(&String::from_utf8_lossy(&answer.body))
    }
}

fn parsed(text: &str) -> HashMap<(String, u32), i64> {
    let table: Value = serde_json::from_str(&with_quoted_keys(text)).expect("offsets are JSON but for their keys");
    let mut offsets = HashMap::new();
    for (place, queues) in table["offsetTable"].as_object().into_iter().flatten() {
        for (queue, offset) in queues.as_object().into_iter().flatten() {
            let queue = queue.parse().expect("a queue has a number");
            offsets.insert((place.clone(), queue), offset.as_i64().expect("an offset is a number"));
        }
    }
    offsets
}

/// Brokers write numbers as keys without quotation marks, which is not valid JSON.
pub(super) fn with_quoted_keys(text: &str) -> String {
    let mut out = String::with_capacity(text.len() * 5 / 4);
    let mut rest = text;
    while let Some(at) = rest.find(['{', ',']) {
        let (before, after) = rest.split_at(at + 1);
        out.push_str(before);
        let digits = after.len() - after.trim_start_matches(|letter: char| letter.is_ascii_digit()).len();
        rest = after;
        if digits > 0 && after[digits..].starts_with(':') {
            out.push('"');
            out.push_str(&after[..digits]);
            out.push('"');
            rest = &after[digits..];
        }
    }
    out + rest
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn offsets_are_parsed_with_and_without_quoted_keys() {
        for text in [r#"{"offsetTable":{"a@g":{0:5,11:7},"b@g":{}}}"#, r#"{"offsetTable":{"a@g":{"0":5,"11":7}}}"#] {
            let wanted = HashMap::from([(("a@g".to_owned(), 0), 5), (("a@g".to_owned(), 11), 7)]);
            assert_eq!(parsed(text), wanted, "{text}");
        }
    }
}
