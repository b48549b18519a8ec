//! Compares the settings of a topic and its copy. Pure.

use std::collections::BTreeSet;

use causeway_api::drift::Kind;
use causeway_replication::message_types::{CLEANUP_POLICY, MESSAGE_TYPE, QUEUE_TYPE, is_by_priority, refused};
use causeway_replication::queue_mapping::queues_per_master;
use causeway_rocketmq::TopicSettings;
use causeway_runtime::queue_life::unreadable_queues;

use crate::settings::align::Change;
use crate::settings::{Difference, Remedy, Setting};

/// Name of the difference for queues that take messages and cannot be read.
pub(super) const UNREADABLE_QUEUES: &str = "unreadable_queues";

/// Message type of ordered topics.
const ORDERED: &str = "FIFO";

/// Attributes with the brokers' default and the consequence of a difference.
const ATTRIBUTES: [(&str, &str, &str); 4] = [
    (MESSAGE_TYPE, "NORMAL", "proxies refuse messages of another type than the topic's"),
    (CLEANUP_POLICY, "DELETE", "other messages are kept: COMPACTION keeps only the newest of each key"),
    (QUEUE_TYPE, "SimpleCQ", "batches are stored and counted differently"),
    ("reserve.time", "-1", "messages have a different retention time"),
];

/// `mqadmin updateTopic` resets omitted settings to its own defaults.
const UPDATE_TOPIC: &str =
    "run mqadmin updateTopic with the current queue counts and permission, as it resets omitted ones";

#[derive(Debug)]
pub struct TopicPair<'a> {
    /// Name without the instance's namespace.
    pub name: &'a str,
    /// Full name at the standby.
    pub at_standby: &'a str,
    /// Settings on each broker of the instance that takes producers.
    pub primary: Vec<TopicSettings>,
    /// Settings on each broker of the standby.
    pub standby: Vec<TopicSettings>,
    /// True if all brokers support attributes.
    pub has_attributes: bool,
    /// True if the standby is intentionally closed to producers.
    pub is_closed: bool,
}

impl TopicPair<'_> {
    /// Compares the settings. If brokers of the primary differ, the first by name is the reference, as for new topics.
    #[must_use]
    pub fn differences(&self) -> Vec<Difference> {
        // The link itself reports topics that no longer exist at the primary.
        let Some(first) = self.primary.first() else { return Vec::new() };
        if self.standby.is_empty() {
            let by_hand = "create the topic again at the standby, or exclude it from the link";
            let remedy = Remedy::ByHand(by_hand.to_owned());
            return vec![self.difference("exists", ("true", "false"), "producers and consumers find no topic", remedy)];
        }
        let mut found = Vec::new();
        found.extend(self.queues());
        found.extend(self.unreadable_queues());
        found.extend(self.permission());
        let order = self.standby.iter().map(|settings| settings.order.to_string());
        let remedy = || Remedy::Align(Change::Order { topic: self.at_standby.to_owned(), order: first.order });
        let why = "brokers and tools treat only topics with this flag as ordered";
        found.extend(self.compared("order", first.order.to_string(), order, why, remedy));
        if self.has_attributes {
            found.extend(self.attributes(first));
        }
        found
    }

    fn difference(&self, name: &str, (here, there): (&str, &str), why: &str, remedy: Remedy) -> Difference {
        Difference {
            setting: Setting { kind: Kind::Topic, of: self.name.to_owned(), name: name.to_owned() },
            at_primary: here.to_owned(),
            at_standby: there.to_owned(),
            why: why.to_owned(),
            remedy,
        }
    }

    /// Returns a difference if a broker of the standby has another value.
    fn compared(
        &self,
        name: &str,
        here: String,
        there: impl Iterator<Item = String>,
        why: &str,
        remedy: impl FnOnce() -> Remedy,
    ) -> Option<Difference> {
        let there: BTreeSet<String> = there.collect();
        if there.iter().all(|value| *value == here) {
            return None;
        }
        let there = there.into_iter().collect::<Vec<_>>().join(", ");
        Some(self.difference(name, (&here, &there), why, remedy()))
    }

    /// True if producers can send to the topic at the standby. This is the case for two-way links, and for topics that
    /// are older than the link.
    fn is_open(&self) -> bool {
        self.standby.iter().any(|settings| settings.permission.is_writable())
    }

    /// Compares totals over all brokers, because queue counts are per broker and instances may differ in their number.
    /// For topics with priorities, compares single brokers: the number of a queue is a priority.
    fn queues(&self) -> Option<Difference> {
        let usable = |settings: &TopicSettings| settings.read_queues.min(settings.write_queues);
        if self.primary.iter().any(|settings| is_by_priority(&settings.attributes)) {
            let here = self.primary.iter().map(usable).max().unwrap_or_default();
            let there = self.standby.iter().map(usable).min().unwrap_or_default();
            let remedy = Remedy::Align(Change::Queues { topic: self.at_standby.to_owned(), each: here });
            let why = "messages of different priorities share a queue";
            let found = self.difference("queues", (&here.to_string(), &there.to_string()), why, remedy);
            return (there < here).then_some(found);
        }
        let together = |side: &[TopicSettings]| side.iter().map(usable).fold(0_u32, u32::saturating_add);
        let (here, there) = (together(&self.primary), together(&self.standby));
        if there >= here {
            return None;
        }
        let is_ordered = |settings: &TopicSettings| settings.order || value_of(settings, MESSAGE_TYPE) == ORDERED;
        let remedy = if self.is_open() && self.primary.iter().chain(&self.standby).any(is_ordered) {
            Remedy::ByHand(format!(
                "the topic is open for producers there, and more queues would reorder messages of a key: once it has \
                 no backlog, {UPDATE_TOPIC}"
            ))
        } else {
            let each = queues_per_master(usize::try_from(here).unwrap_or(usize::MAX), self.standby.len());
            Remedy::Align(Change::Queues { topic: self.at_standby.to_owned(), each })
        };
        let why = "consumers beyond the number of queues get nothing, and the others have more to do";
        Some(self.difference("queues", (&here.to_string(), &there.to_string()), why, remedy))
    }

    /// Reports queues of the primary that take messages and cannot be read, so that they are not copied either.
    fn unreadable_queues(&self) -> Option<Difference> {
        let together = |side: &[TopicSettings]| side.iter().map(unreadable_queues).fold(0_u32, u32::saturating_add);
        let (here, there) = (together(&self.primary), together(&self.standby));
        let why = "their messages reach no consumer and are not copied";
        let by_hand = "give the topic at the primary as many read queues as write queues, and the read permission: \
                       mqadmin updateTopic";
        let values = (here.to_string(), there.to_string());
        let remedy = Remedy::ByHand(by_hand.to_owned());
        (here > 0).then(|| self.difference(UNREADABLE_QUEUES, (&values.0, &values.1), why, remedy))
    }

    /// Reports missing permissions, except the one removed intentionally. Additional ones are not drift.
    fn permission(&self) -> Option<Difference> {
        let any = |may: fn(&TopicSettings) -> bool| self.primary.iter().any(may);
        let lacks = |may: fn(&TopicSettings) -> bool| any(may) && !self.standby.iter().all(may);
        let (reads, writes) = (
            |settings: &TopicSettings| settings.permission.is_readable(),
            |settings: &TopicSettings| settings.permission.is_writable(),
        );
        let why = match (lacks(reads), lacks(writes) && !self.is_closed) {
            (true, _) => "consumers find no queue",
            (false, true) => "producers find no queue",
            (false, false) => return None,
        };
        let text = |reads: bool, writes: bool| match (reads, writes) {
            (true, true) => "read and write",
            (true, false) => "read",
            (false, true) => "write",
            (false, false) => "none",
        };
        let all = |may: fn(&TopicSettings) -> bool| self.standby.iter().all(may);
        let values = (text(any(reads), any(writes)), text(all(reads), all(writes)));
        let by_hand = "the permission was revoked at the standby: restore it with mqadmin updateTopicPerm";
        Some(self.difference("permission", values, why, Remedy::ByHand(by_hand.to_owned())))
    }

    fn attributes(&self, first: &TopicSettings) -> Vec<Difference> {
        let named = self.standby.iter().chain([first]).flat_map(|settings| settings.attributes.keys());
        let names: BTreeSet<&str> = named.map(String::as_str).collect();
        let differences = names.into_iter().filter_map(|name| {
            let here = value_of(first, name).to_owned();
            let there = self.standby.iter().map(|settings| value_of(settings, name).to_owned());
            let known = ATTRIBUTES.iter().find(|(known, ..)| *known == name);
            let why = known.map_or("the topic behaves differently", |(.., why)| why);
            let remedy = || match name {
                MESSAGE_TYPE if !self.is_open() => {
                    let topic = self.at_standby.to_owned();
                    Remedy::Align(Change::Attribute { topic, name: name.to_owned(), value: here.clone() })
                }
                MESSAGE_TYPE => Remedy::ByHand(format!(
                    "producers may send to it there, and would be refused: when they send messages of the new type, \
                     {UPDATE_TOPIC}"
                )),
                CLEANUP_POLICY | QUEUE_TYPE => {
                    Remedy::ByHand("brokers cannot change it for an existing topic: create the topic again".to_owned())
                }
                _ => Remedy::ByHand(format!("the change can lose messages: if you accept that, {UPDATE_TOPIC}")),
            };
            self.compared(name, here.clone(), there, why, remedy)
        });
        differences.collect()
    }
}

/// Reports a topic whose type no stream copies.
pub(super) fn refused_type(topic: &str, primary: &[TopicSettings]) -> Option<Difference> {
    let found = primary.iter().find_map(|settings| refused(&settings.attributes))?;
    Some(Difference {
        setting: Setting { kind: Kind::Topic, of: topic.to_owned(), name: found.attribute.to_owned() },
        at_primary: found.value,
        at_standby: "not copied".to_owned(),
        why: found.why.to_owned(),
        remedy: Remedy::by_hand("exclude it from the link, and have its messages sent to both instances"),
    })
}

/// Name of the difference that [`light_queues`] reports.
pub(crate) const LIGHT_QUEUES: &str = "enableMultiDispatch";

/// Reports that a broker of the primary fills light queues, and one of the standby does not.
pub(crate) fn light_queues(primary: &[bool], standby: &[bool]) -> Option<Difference> {
    (primary.contains(&true) && standby.contains(&false)).then(|| Difference {
        setting: Setting { kind: Kind::Topic, of: "*".to_owned(), name: LIGHT_QUEUES.to_owned() },
        at_primary: true.to_string(),
        at_standby: false.to_string(),
        why: "consumers of light queues get nothing".to_owned(),
        remedy: Remedy::by_hand("set enableLmq=true and enableMultiDispatch=true at the brokers of the standby"),
    })
}

/// Value of an attribute, or its default.
pub(super) fn value_of<'a>(settings: &'a TopicSettings, name: &str) -> &'a str {
    let usual = || ATTRIBUTES.iter().find(|(known, ..)| *known == name).map_or("", |(_, usual, _)| usual);
    settings.attributes.get(name).map_or_else(usual, String::as_str)
}

#[cfg(test)]
mod tests {
    use causeway_rocketmq::Permission;

    use super::*;

    const CLOSED: Permission = Permission(4);

    fn settings(queues: u32, change: impl FnOnce(&mut TopicSettings)) -> TopicSettings {
        let mut settings = TopicSettings { permission: CLOSED, ..TopicSettings::with_queues(queues) };
        change(&mut settings);
        settings
    }

    fn typed(kind: &str, permission: Permission) -> TopicSettings {
        settings(4, |settings| {
            settings.permission = permission;
            settings.attributes.insert(MESSAGE_TYPE.to_owned(), kind.to_owned());
        })
    }

    /// Differences as `name here/there`, with a star if they can be aligned.
    fn found(primary: &[&TopicSettings], standby: &[&TopicSettings], is_closed: bool) -> Vec<String> {
        let [primary, standby] =
            [primary, standby].map(|side| side.iter().map(|settings| (*settings).clone()).collect());
        let pair = TopicPair { name: "t", at_standby: "qd-t", primary, standby, has_attributes: true, is_closed };
        let text = |Difference { setting, at_primary, at_standby, remedy, .. }: Difference| {
            let mended = if matches!(remedy, Remedy::Align(_)) { "*" } else { "" };
            format!("{} {at_primary}/{at_standby}{mended}", setting.name)
        };
        pair.differences().into_iter().map(text).collect()
    }

    #[test]
    fn what_differs_by_design_is_no_drift() {
        let open = TopicSettings::with_queues(4);
        let none: [&str; 0] = [];
        assert_eq!(found(&[&open], &[&settings(4, |_| {})], true), none, "closed to producers");
        assert_eq!(found(&[&open], &[&settings(3, |_| {}), &settings(3, |_| {})], true), none, "more queues");
        assert_eq!(found(&[&open], &[&typed("NORMAL", CLOSED)], true), none, "the usual type, named");
        assert_eq!(found(&[], &[&open], true), none, "told elsewhere");
        assert_eq!(found(&[&open], &[&settings(4, |_| {})], false), ["permission read and write/read"]);
    }

    #[test]
    fn queues_count_over_all_brokers_and_are_never_lowered() {
        let here = [TopicSettings::with_queues(8), TopicSettings::with_queues(8)];
        let pair = |standby: Vec<TopicSettings>| TopicPair {
            name: "t",
            at_standby: "qd-t",
            primary: here.to_vec(),
            standby,
            has_attributes: false,
            is_closed: true,
        };
        let found = pair(vec![settings(9, |_| {}), settings(1, |_| {}), settings(1, |_| {})]).differences();
        let wanted = Change::Queues { topic: "qd-t".to_owned(), each: 6 };
        assert_eq!((found.len(), &found[0].remedy), (1, &Remedy::Align(wanted)));
        assert_eq!((found[0].at_primary.as_str(), found[0].at_standby.as_str()), ("16", "11"));
    }

    #[test]
    fn a_queue_of_each_priority_is_needed_on_every_broker() {
        let with =
            |queues: u32| TopicSettings { read_queues: queues, write_queues: queues, ..typed("PRIORITY", CLOSED) };
        assert_eq!(found(&[&with(8)], &[&with(8), &with(8)], true), [""; 0]);
        assert_eq!(found(&[&with(8)], &[&with(8), &with(4)], true), ["queues 8/4*"]);
    }

    #[test]
    fn what_is_not_copied_is_reported_with_its_type() {
        let of = |kind: &str| {
            let found = refused_type("t", &[typed(kind, CLOSED)])?;
            Some((found.setting.name, found.at_primary))
        };
        assert_eq!(of("LITE"), Some(("message.type".to_owned(), "LITE".to_owned())));
        assert_eq!((of("FIFO"), of("PRIORITY")), (None, None));
        let reported = |here: &[bool], there: &[bool]| light_queues(here, there).is_some();
        assert_eq!(
            [reported(&[true], &[true, false]), reported(&[true], &[]), reported(&[false], &[false])],
            [true, false, false]
        );
    }

    #[test]
    fn queues_of_the_primary_that_cannot_be_read_are_reported() {
        let whole = TopicSettings::with_queues(4);
        let half = TopicSettings { read_queues: 2, ..whole.clone() };
        assert_eq!(found(&[&half], &[&settings(4, |_| {})], true), ["unreadable_queues 2/0"]);
        let hidden = TopicSettings { permission: Permission(2), ..whole.clone() };
        assert_eq!(found(&[&whole, &hidden], &[&settings(8, |_| {})], true), ["unreadable_queues 4/0"]);
        let closing = TopicSettings { write_queues: 2, ..whole };
        assert!(found(&[&closing], &[&settings(4, |_| {})], true).is_empty(), "they take no more messages");
    }

    #[test]
    fn who_sends_to_the_standby_is_not_disturbed() {
        let fifo = typed(ORDERED, Permission::READ_WRITE);
        assert_eq!(found(&[&fifo], &[&typed("NORMAL", CLOSED)], true), ["message.type FIFO/NORMAL*"]);
        let open = typed("NORMAL", Permission::READ_WRITE);
        assert_eq!(found(&[&fifo], &[&open], false), ["message.type FIFO/NORMAL"]);
        let fewer = TopicSettings { read_queues: 2, ..fifo.clone() };
        assert_eq!(found(&[&fifo], &[&fewer], false), ["queues 4/2"]);
        assert_eq!(found(&[&fifo], &[&TopicSettings { permission: CLOSED, ..fewer }], true), ["queues 4/2*"]);
        let plain = TopicSettings::with_queues(4);
        assert_eq!(found(&[&plain], &[&TopicSettings::with_queues(1)], false), ["queues 4/1*"]);
    }

    #[test]
    fn what_brokers_refuse_or_people_took_away_is_for_people() {
        let plain = TopicSettings::with_queues(4);
        assert_eq!(found(&[&plain], &[], true), ["exists true/false"]);
        let unlike = settings(4, |settings| {
            settings.order = true;
            settings.permission = Permission(0);
            settings.attributes.insert("cleanup.policy".to_owned(), "COMPACTION".to_owned());
            settings.attributes.insert("lite.topic".to_owned(), "1".to_owned());
        });
        let expected = [
            "permission read and write/none",
            "order false/false, true*",
            "cleanup.policy DELETE/COMPACTION, DELETE",
            "lite.topic /, 1",
        ];
        assert_eq!(found(&[&plain], &[&unlike, &settings(4, |_| {})], true), expected);
    }
}
