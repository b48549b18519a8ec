//! Finds what a customer has to create at a hosted instance, and what its vendor refuses. Pure.

use causeway_api::instance_kind::InstanceKind;
use causeway_api::migration::ObstacleSeverity::Problem;
use causeway_api::migration::{AssessedTopic, ObstacleKind as Kind};
use causeway_core::instance::InstanceSpec;
use causeway_replication::message_kinds::Kind as MessageKind;

use super::Found;
use crate::migration::assess::Facts;

/// Limits from a vendor's documentation.
struct Limits {
    name: usize,
    body: u64,
    /// Largest body of a delayed or transactional message.
    waiting_body: u64,
    /// Beginnings that no topic may have.
    reserved: &'static [&'static str],
}

fn limits(kind: InstanceKind) -> Option<Limits> {
    match kind {
        InstanceKind::SelfBuilt => None,
        InstanceKind::Cloud4 => {
            Some(Limits { name: 64, body: 4 << 20, waiting_body: 64 << 10, reserved: &["CID", "GID"] })
        }
        InstanceKind::Cloud5 => Some(Limits {
            name: 60,
            body: 4 << 20,
            waiting_body: 4 << 20,
            reserved: &["rocketmq-broker-", "rocketmq-proxy-"],
        }),
    }
}

impl Limits {
    fn name_fault(&self, name: &str) -> Option<String> {
        let is_plain = name.bytes().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'-'));
        (name.len() > self.name || !is_plain)
            .then(|| format!("the cloud takes names of up to {} letters, digits, '_' and '-'", self.name))
    }
}

impl Found {
    pub(super) fn at_hosted(&mut self, facts: &Facts, new: &InstanceSpec, topics: &[AssessedTopic]) {
        let Some(there) = facts.new.as_ref().filter(|there| there.is_hosted) else { return };
        let limits = limits(InstanceKind::of(new));
        for AssessedTopic { name, needed_type, .. } in topics.iter().filter(|topic| !topic.unused) {
            if let Some(limits) = &limits {
                self.beyond_limits(facts, name, limits);
            }
            if facts.kinds(name).len() > 1 {
                let message = "the topic has several kinds of messages, and clouds give a topic one type";
                self.add(Problem, Kind::MixedKinds, name, message, "send each kind to a topic of its own");
            }
            if new.named_only().is_some() && !there.topics.contains_key(name) {
                let kind = needed_type.as_deref().unwrap_or("NORMAL");
                let message =
                    format!("these topics of type {kind} are not named at the new instance, or are missing there");
                let advice = "create them, and name them with `causeway instance update INSTANCE --topic TOPIC`";
                self.add(Problem, Kind::NotCreated, name, &message, advice);
            }
        }
        for (name, group) in &facts.old.groups {
            if let Some(why) = limits.as_ref().and_then(|limits| limits.name_fault(name)) {
                let advice = "move its consumers to a group with a valid name first, with `mqadmin cloneGroupOffset`";
                self.add(Problem, Kind::GroupName, name, &why, advice);
            }
            let used = group.topics.iter().filter(|topic| topics.iter().any(|one| one.name == **topic && !one.unused));
            for topic in used.filter(|topic| new.named_only().is_some_and(|hosted| !hosted.consumes(name, topic))) {
                let message = "the new instance does not name these groups with their topics, so they get no offsets";
                let advice = "create them, and name them with `causeway instance update INSTANCE --group GROUP:TOPIC`";
                self.add(Problem, Kind::NotCreated, &format!("{name}:{topic}"), message, advice);
            }
        }
    }

    fn beyond_limits(&mut self, facts: &Facts, topic: &str, limits: &Limits) {
        let reserved = limits.reserved.iter().find(|prefix| topic.starts_with(**prefix));
        let reserved = reserved.map(|prefix| format!("the cloud reserves names that begin with {prefix}"));
        if let Some(why) = limits.name_fault(topic).or(reserved) {
            self.add(Problem, Kind::TopicName, topic, &why, "copy it to another name with --rename");
        }
        let kinds = facts.kinds(topic);
        let waits = kinds.contains(&MessageKind::Delayed) || kinds.contains(&MessageKind::Transactional);
        let most = if waits { limits.waiting_body } else { limits.body };
        if facts.traffic.get(topic).is_some_and(|traffic| traffic.sample.largest_body > most) {
            let message = format!("messages are larger than the {most} bytes that the cloud takes of their kind");
            self.add(Problem, Kind::MessageSize, topic, &message, "let producers send smaller messages first");
        }
    }
}
