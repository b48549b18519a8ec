//! Lists the remainders at the old instance outside the queues of its topics. Pure.

use std::collections::{BTreeMap, BTreeSet};

use causeway_api::clients::ClientKind;
use causeway_api::migration::{Remainder, RemainderKind as Kind};
use causeway_core::bus::Object;
use causeway_core::format::{counted, time};
use causeway_core::ids::Timestamp;
use causeway_core::link::Direction;
use causeway_core::name::Name;
use causeway_core::state::State;
use causeway_replication::namespace;
use causeway_replication::topic_name::{DEAD_LETTER_PREFIX, RETRY_PREFIX};
use causeway_rocketmq::Undelivered;
use causeway_runtime::connections::known_brokers::aliases;

use super::finish::{Facts, Options};
use super::survey::POPS_PREFIX;
use crate::links::bus_topics;
use crate::text::named;

pub(super) fn remainder(kind: Kind, message: String, advice: &str) -> Remainder {
    Remainder { kind, topic: None, group: None, count: None, until: None, message, advice: advice.to_owned() }
}

fn timed(kind: Kind, message: String, advice: &str, waiting: &Undelivered) -> Remainder {
    let until = waiting.until_ms.map(Timestamp);
    let message = match until {
        Some(until) => [message, format!("the wait ends by {}", time(until))].join("; "),
        None => message,
    };
    Remainder { count: Some(waiting.messages), until, ..remainder(kind, message, advice) }
}

impl Facts {
    /// False for a group that is known to consume only topics outside the check.
    pub(super) fn includes_group(&self, name: &str) -> bool {
        let Some(group) = self.old.groups.get(name) else { return self.others.is_empty() };
        self.others.is_empty() || !group.topics.is_subset(&self.others) || group.topics.is_empty() && group.clients > 0
    }

    /// False for topics of retries, which count for their groups.
    pub(super) fn includes_topic(&self, name: &str) -> bool {
        match name.strip_prefix(DEAD_LETTER_PREFIX) {
            Some(group) => self.includes_group(group),
            None => !name.starts_with(RETRY_PREFIX) && !self.others.contains(name),
        }
    }
}

/// Links, buses, sources, rules and event streams that still depend on the instance.
pub(super) fn in_use(view: &State, Options { old, links, .. }: &Options, facts: &Facts) -> Vec<Remainder> {
    let mut found = Vec::new();
    for (name, link) in view.links.iter().filter(|(name, _)| links.is_empty() || links.contains(name)) {
        let is_primary = link.primary == *old && link.spec.direction == Direction::OneWay && !link.extensions.is_spare;
        if is_primary || link.operation.is_some() && link.has(old) {
            let message = format!("link {name} has not finished moving its producers away from {old}");
            let advice = if view.links_before(link).is_empty() {
                "run `causeway link switchover`, and wait for its end"
            } else {
                "other links have moved its topics: delete it, and create it again from their primary"
            };
            found.push(remainder(Kind::NotSwitched, message, advice));
        }
    }
    let (of_buses, shown) = (bus_topics::at(view, old), |topic: &String| namespace::shown(view, old.as_str(), topic));
    // Buses need no names at a hosted instance.
    let may_exist =
        |topic: &String| facts.old.topics.contains_key(topic) || links.is_empty() && view.named_only(old).is_some();
    let is_included = |topic: &String| may_exist(topic) && facts.includes_topic(topic);
    for topic in of_buses.iter().map(shown).filter(is_included) {
        let message = format!("an event bus uses topic {topic} at {old}");
        found.push(Remainder { topic: Some(topic), ..remainder(Kind::Client, message, "move or delete that bus") });
    }
    let here = aliases(view, old);
    for object in view.catalog.objects().filter(|object| !matches!(object, Object::Bus(_))) {
        // Topics of links are used at their primary.
        let used = BTreeSet::from_iter(object.topics().into_iter().filter(|end| view.link_of(end).is_none()));
        let used = used.into_iter().filter(|end| here.contains(&end.instance) && !of_buses.contains(&end.topic));
        for topic in used.map(|end| shown(&end.topic)).filter(is_included) {
            let message = format!("{} uses topic {topic} at {old}", object.id());
            let advice = "give it a topic of the new instance, or delete it";
            found.push(Remainder { topic: Some(topic), ..remainder(Kind::Client, message, advice) });
        }
    }
    found
}

pub(super) fn clients(old: &Name, facts: &Facts) -> Vec<Remainder> {
    const ADVICE: &str = "stop these clients, or start them with the addresses of the new instance";
    let mut by_group = BTreeMap::<_, Vec<_>>::new();
    for client in &facts.old.clients {
        let produces = client.kind == ClientKind::Producer;
        let is_included = if produces { facts.others.is_empty() } else { facts.includes_group(&client.group) };
        if is_included {
            by_group.entry((&client.group, produces)).or_default().push(&client.id);
        }
    }
    let connected = by_group.into_iter().map(|((group, produces), ids)| {
        let (count, ids) = (ids.len().try_into().ok(), named(ids));
        let message = match produces {
            true => format!("producers of group {group} are connected to {old}: {ids}"),
            false => format!("consumers of group {group} are connected to {old}: {ids}"),
        };
        Remainder { group: Some(group.clone()), count, ..remainder(Kind::Client, message, ADVICE) }
    });
    let sending = facts.quiet_at.iter().map(|(topic, until)| {
        let message = format!("a producer has recently sent to topic {topic} at {old}");
        let waiting = Undelivered { messages: 0, until_ms: Some(*until) };
        Remainder { topic: Some(topic.clone()), count: None, ..timed(Kind::Traffic, message, ADVICE, &waiting) }
    });
    connected.chain(sending).collect()
}

pub(super) fn messages(old: &Name, facts: &Facts) -> Vec<Remainder> {
    let is_included =
        |(topic, _): &(&Option<String>, &Undelivered)| topic.as_ref().is_none_or(|name| facts.includes_topic(name));
    let mut found = Vec::new();
    for (topic, waiting) in facts.old.delayed.iter().filter(is_included) {
        let count = counted(waiting.messages, "delayed message");
        let message = match topic {
            // These notes are of all topics. A link keeps its groups before their unacknowledged messages.
            Some(topic) if topic.starts_with(POPS_PREFIX) => {
                let message = format!("popped messages may still come back for a retry at {old}");
                let one =
                    Remainder { count: None, ..timed(Kind::Retry, message, "check again after that time", waiting) };
                found.extend(facts.others.is_empty().then_some(one));
                continue;
            }
            Some(topic) => format!("{old} still holds {count} for topic {topic}"),
            None => format!("{old} still holds {count} for topics that could not be read"),
        };
        let advice = "keep a link of the topic running until they are due and copied";
        found.push(Remainder { topic: topic.clone(), ..timed(Kind::Delayed, message, advice, waiting) });
    }
    for (topic, open) in facts.old.transactions.iter().filter(is_included) {
        let (count, name) = (counted(open.messages, "open transaction"), topic.as_deref().unwrap_or("*"));
        let message = format!("{old} still holds {count} for topic {name}");
        let advice = "run their producers at the old instance to commit or roll back, or the broker discards them";
        found.push(Remainder { topic: topic.clone(), ..timed(Kind::Transaction, message, advice, open) });
    }
    for (group, retries) in facts.old.retries().into_iter().filter(|(group, _)| facts.includes_group(group)) {
        let message = format!("group {group} has {} to retry at {old}", counted(retries.messages, "message"));
        let advice = "run one of its consumers at the old instance until they are done, or use --abandon-group";
        found.push(Remainder { group: Some(group.to_owned()), ..timed(Kind::Retry, message, advice, &retries) });
    }
    found
}
