//! Lists the remainders at the old instance, asks the judge about each, and accounts for each topic and group. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use causeway_api::finding::MoveVerdict;
use causeway_api::migration::{
    GroupAccount, MigrationAccount, Remainder, RemainderKind as Kind, TopicAccount, TopicOutcome,
};
use causeway_core::format::counted;
use causeway_core::ids::Timestamp;
use causeway_core::link::Pattern;
use causeway_core::name::Name;
use causeway_core::state::State;
use causeway_core::topic::DEAD_LETTER_PREFIX;
use causeway_replication::namespace;
use causeway_rocketmq::QueueExtent;

use super::copies::Copied;
use super::finish::{Facts, Options};
use super::obstacles::dead_letter_advice;
use super::survey::Topic;
use super::waiting::{self, remainder};
use crate::judge::{self, Finding, Judgement, Question, Streams, text};
use crate::offsets::skips::length;

pub(super) fn account(view: &State, options: &Options, facts: &Facts, at: Timestamp) -> MigrationAccount {
    let old = &options.old;
    let topics = || facts.old.topics.iter().filter(|(name, _)| facts.includes_topic(name));
    // These groups show the progress of streams, and consume nothing.
    let streams = view.streams.values().filter(|stream| stream.spec.source.instance == *old);
    let shown = |name: &str| namespace::shown(view, old.as_str(), name);
    let of_streams: BTreeSet<_> = streams
        .filter_map(|stream| Some((shown(&stream.spec.source.topic), shown(stream.spec.consumer_group.as_ref()?))))
        .collect();
    let mut found =
        [waiting::in_use(view, options, facts), waiting::clients(old, facts), waiting::messages(old, facts)].concat();
    found.extend(topics().flat_map(|(name, topic)| facts.backlog(old, name, topic, &of_streams)));
    let advice = "check again when all brokers answer, with a user who may read everything";
    let unknown = facts.old.missing.union(&facts.old.unread_transactions).chain(facts.old.too_old.values());
    found.extend(unknown.map(|why| remainder(Kind::Unknown, why.clone(), advice)));
    let names = |patterns: &[Pattern], name: Option<&String>| {
        name.is_some_and(|name| patterns.iter().any(|one| one.matches(name)))
    };
    let (mut abandoned, mut remaining) = (Vec::new(), Vec::new());
    let mut uncovered = Vec::from_iter(facts.old.uncovered.iter().cloned());
    let of_links =
        facts.of_links.iter().filter(|(_, one)| one.topic.as_ref().is_none_or(|name| facts.includes_topic(name)));
    for (kind, one) in found.into_iter().map(|one| (row(one.kind), one)).chain(of_links.cloned()) {
        let is_named =
            names(&options.abandon_topics, one.topic.as_ref()) || names(&options.abandon_groups, one.group.as_ref());
        match kind.verdict(Question::Finish) {
            Some(MoveVerdict::NeedsForce) if is_named => abandoned.push(one),
            Some(verdict) if verdict.stops() => remaining.push(one),
            Some(_) => uncovered.push(one.message),
            None => {}
        }
    }
    for broker in &facts.old.absent {
        let list = if names(&options.abandon_brokers, Some(broker)) { &mut abandoned } else { &mut remaining };
        let message = format!("the master of broker {broker} of {old} is unreachable");
        list.push(remainder(Kind::Unknown, message, "start it, or use --abandon-broker if it is gone for good"));
    }
    remaining.sort_by_key(|one| one.kind);
    let mut outcomes = BTreeMap::new();
    for (list, outcome) in [(&abandoned, TopicOutcome::Abandoned), (&remaining, TopicOutcome::Remaining)] {
        outcomes.extend(list.iter().filter_map(|one| Some((one.topic.clone()?, outcome))));
    }
    uncovered.push("clients that are not connected now, and the offsets of broadcasting consumers".to_owned());
    uncovered.extend((!facts.others.is_empty()).then(|| "topics outside these links, and idle producers".to_owned()));
    MigrationAccount {
        old: old.clone(),
        at,
        links: options.links.clone(),
        finished: remaining.is_empty(),
        until: remaining.iter().filter_map(|one| one.until).max(),
        remaining,
        abandoned,
        topics: topics().map(|(name, topic)| facts.topic(name, topic, outcomes.get(name).copied())).collect(),
        groups: facts.groups(),
        uncovered,
    }
}

/// The row of the judge's table that decides about a remainder.
fn row(kind: Kind) -> judge::Kind {
    match kind {
        Kind::Unknown => judge::Kind::PrimaryUnknown,
        Kind::NotSwitched => judge::Kind::Moving,
        Kind::Delayed => judge::Kind::DelayedUnprotected,
        Kind::Transaction => judge::Kind::TransactionsOpen,
        Kind::Retry => judge::Kind::RetriesStay,
        Kind::Backlog | Kind::DeadLetters => judge::Kind::SkipsNeverCopied,
        Kind::Offsets => judge::Kind::SkipsUnsynced,
        Kind::Client | Kind::Traffic => judge::Kind::ClientsAffected,
    }
}

/// Findings of verification, one for each topic, so that each can be abandoned.
pub(super) fn of_link(Judgement { facts, findings, .. }: &Judgement<'_>) -> Vec<(judge::Kind, Remainder)> {
    let (view, mut found) = (facts.asker.whole, Vec::new());
    for finding in findings {
        let (streams, single): (_, fn(Streams) -> Finding) = match finding {
            Finding::CopiesMissing(streams) => (streams, Finding::CopiesMissing),
            Finding::CopiesDiffer(streams) => (streams, Finding::CopiesDiffer),
            Finding::ComparisonInexact(streams) => (streams, Finding::ComparisonInexact),
            _ => continue,
        };
        let specs = streams.names.iter().filter_map(|name| Some(&view.streams.get(name)?.spec));
        for spec in specs.filter(|spec| spec.source.instance == *facts.from) {
            let one = single(Streams { names: vec![spec.name.clone()], why: None });
            let (message, advice) = text::of(&one, facts, Question::Finish);
            let topic = Some(namespace::shown(view, facts.from.as_str(), &spec.source.topic));
            found.push((
                one.kind(),
                Remainder { topic, ..remainder(Kind::Backlog, message, &advice.unwrap_or_default()) },
            ));
        }
    }
    found
}

impl Facts {
    fn copies_of(&self, extent: &QueueExtent) -> impl Iterator<Item = &Copied> {
        self.copies.get(&extent.queue).into_iter().flat_map(BTreeMap::values)
    }

    /// Number of messages in a part of each queue that even the best stream lacks.
    fn only_here(&self, topic: &Topic, part: impl Fn(&QueueExtent) -> Range<i64>) -> u64 {
        let counts = topic.queues.iter().map(|extent| {
            let offsets = part(extent);
            self.copies_of(extent).map(|copied| copied.lacks(&offsets)).min().unwrap_or(length(&offsets))
        });
        counts.sum()
    }

    fn backlog(
        &self,
        old: &Name,
        name: &str,
        topic: &Topic,
        of_streams: &BTreeSet<(String, String)>,
    ) -> Vec<Remainder> {
        let mut found = Vec::new();
        let mut add = |count: u64, group: Option<&str>, one: Remainder| {
            let (topic, group) = (Some(name.to_owned()), group.map(str::to_owned));
            found.extend((count > 0).then_some(Remainder { topic, group, count: Some(count), ..one }));
        };
        let advice = if topic.queues.iter().any(|extent| self.copies.contains_key(&extent.queue)) {
            "look at the state, start position and parked messages of its stream, or consume them at the old instance"
        } else {
            "add the topic to a link, consume them at the old instance, or use --abandon-topic"
        };
        let groups = topic.groups.iter().filter(|group| !of_streams.contains(&(name.to_owned(), (*group).clone())));
        let groups: Vec<_> = groups.filter_map(|group| self.old.groups.get_key_value(group)).collect();
        if groups.is_empty() {
            let count = self.only_here(topic, |extent| extent.offsets.clone());
            let messages = counted(count, "message");
            let message = format!("only {old} has {messages} of topic {name}, which no group has consumed");
            match name.strip_prefix(DEAD_LETTER_PREFIX) {
                Some(group) => {
                    add(count, Some(group), remainder(Kind::DeadLetters, message, dead_letter_advice(topic)))
                }
                None => add(count, None, remainder(Kind::Backlog, message, advice)),
            }
        }
        let link = topic.queues.iter().flat_map(|extent| self.copies_of(extent)).find_map(|one| one.to_refill.as_ref());
        let refill = link.map(|link| format!("retention has deleted copies: causeway link refill {link}"));
        let advice = refill.as_deref().unwrap_or(advice);
        for (group, known) in groups {
            let count = self.only_here(topic, |extent| known.unconsumed(extent));
            let messages = counted(count, "message");
            let message = format!("only {old} has {messages} of topic {name}, which group {group} has not consumed");
            add(count, Some(group), remainder(Kind::Backlog, message, advice));
            let lacking = topic.queues.iter().filter(|extent| {
                known.offsets.contains_key(&extent.queue)
                    && self.copies_of(extent).any(|copied| !copied.offsets.is_empty())
                    && !self.copies_of(extent).any(|copied| copied.groups.contains_key(group))
            });
            let count = lacking.map(|extent| length(&known.unconsumed(extent))).sum();
            let messages = counted(count, "message");
            let message =
                format!("group {group} has no offset among the copies of topic {name}, and could skip {messages}");
            let advice = "let a link sync the group and see `causeway link groups`, or use --abandon-group";
            add(count, Some(group), remainder(Kind::Offsets, message, advice));
            let passed = topic.queues.iter().filter_map(|extent| {
                let unconsumed = known.unconsumed(extent);
                let skipped = self.copies_of(extent).filter_map(|copied| {
                    Some(length(
                        &(unconsumed.start.max(copied.offsets.start)..unconsumed.end.min(*copied.groups.get(group)?)),
                    ))
                });
                skipped.min()
            });
            let count = passed.sum();
            let messages = counted(count, "message");
            let message =
                format!("group {group} is past the copies of {messages} of topic {name}, and may have skipped them");
            let advice =
                "if its consumers have read these copies, use --abandon-group; otherwise reset its offsets there";
            add(count, Some(group), remainder(Kind::Offsets, message, advice));
        }
        found
    }

    fn topic(&self, name: &str, topic: &Topic, outcome: Option<TopicOutcome>) -> TopicAccount {
        let copies = || topic.queues.iter().flat_map(|extent| self.copies_of(extent));
        let (messages, only_here_messages) = (topic.messages(), self.only_here(topic, |extent| extent.offsets.clone()));
        let is_read = |broker| topic.queues.iter().any(|extent| extent.queue.broker == broker);
        let outcome = outcome.unwrap_or_else(|| match () {
            () if !self.old.missing.is_empty() && !topic.settings.keys().cloned().all(is_read) => {
                TopicOutcome::Remaining
            }
            () if messages == 0 => TopicOutcome::Empty,
            () if only_here_messages > 0 => TopicOutcome::Consumed,
            () if copies().any(|copied| copied.has_rules) => TopicOutcome::Filtered,
            () => TopicOutcome::Copied,
        });
        let copied_to = copies().map(|copied| format!("{}/{}", copied.instance, copied.topic)).collect();
        TopicAccount { name: name.to_owned(), messages, only_here_messages, copied_to, outcome }
    }

    fn groups(&self) -> Vec<GroupAccount> {
        let retries = self.old.retries();
        let groups = self.old.groups.iter().filter(|(name, _)| self.includes_group(name)).map(|(name, group)| {
            let topics = || group.topics.iter().filter_map(|topic| self.old.topics.get(topic));
            let copies = topics().flat_map(|topic| &topic.queues).flat_map(|extent| self.copies_of(extent));
            GroupAccount {
                name: name.clone(),
                topics: &group.topics - &self.others,
                backlog_messages: topics().map(|topic| group.backlog(topic)).sum(),
                retry_messages: retries.get(name.as_str()).map_or(0, |retries| retries.messages),
                continues_at: copies
                    .filter(|copied| copied.groups.contains_key(name))
                    .map(|copied| copied.instance.clone())
                    .collect(),
            }
        });
        groups.collect()
    }
}
