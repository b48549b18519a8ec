//! Compares the `message.type` of topics at an instance of 5.x with the messages at one of 4.x, which has no types.
//!
//! Each check samples the messages since the last one, and the node remembers the kinds that it has seen.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use causeway_api::drift::Kind;
use causeway_core::ids::StreamId;
use causeway_core::link::Link;
use causeway_core::state::State;
use causeway_replication::message_kinds::{
    ALLOWS_MIXED, Kinds, MIXED, needed_type, sample_queues, takes, unsampled, waiting_kinds,
};
use causeway_replication::message_types::{MESSAGE_TYPE, is_by_priority};
use causeway_rocketmq::{BrokerSettings, Client, Error, TopicSettings, TopicTable};
use futures::StreamExt as _;
use tokio::time::{Instant, timeout};

use crate::links::board::settings::{Seen, Traffic};
use crate::offsets::groups::Ends;
use crate::settings::align::Change;
use crate::settings::topics::value_of;
use crate::settings::{CONCURRENCY, Difference, Remedy, Setting};
use crate::text::named;

/// Time for the samples of one check. The next check begins with the topics that were left.
const TIME_LIMIT: Duration = Duration::from_secs(4);

type Tables = BTreeMap<Arc<str>, TopicTable>;

/// A topic at both instances.
struct Topic<'a> {
    stream: StreamId,
    /// Name in the link.
    name: &'a str,
    /// Full name at the instance of 4.x.
    untyped: &'a str,
    /// Full name at the instance of 5.x.
    typed: &'a str,
    /// Settings on each broker of 5.x.
    settings: Vec<&'a TopicSettings>,
}

/// Settings that a check has read.
pub(super) struct Read<'a> {
    pub(super) primary: &'a Tables,
    pub(super) standby: &'a Tables,
    pub(super) standby_brokers: &'a [BrokerSettings],
}

/// The instance of 5.x.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Typed {
    Primary,
    /// `allows_mixed` is none if its brokers do not tell.
    Standby {
        allows_mixed: Option<bool>,
    },
}

impl Traffic {
    pub(super) async fn differences(&self, ends: &Ends, view: &State, link: &Link, read: Read<'_>) -> Vec<Difference> {
        let has_types = |tables: &Tables| tables.values().all(|table| table.knows_attributes);
        let allowed = read.standby_brokers.iter().map(|broker| broker.get(ALLOWS_MIXED).is_some_and(|is| is == "true"));
        let (side, tables, client) = match (has_types(read.primary), has_types(read.standby)) {
            (false, true) => (Typed::Standby { allows_mixed: allowed.min() }, read.standby, &ends.source),
            // Topics of a source of 5.x have the types that their owners gave them.
            (true, false) if link.primary != link.spec.source => (Typed::Primary, read.primary, &ends.target),
            _ => return Vec::new(),
        };
        let topics = view.selected_streams_from(link, &link.primary).filter_map(|stream| {
            let (source, target) = (&stream.spec.source.topic, &stream.spec.target.topic);
            let (untyped, typed) = if side == Typed::Primary { (target, source) } else { (source, target) };
            let settings: Vec<_> = tables.values().filter_map(|table| table.topics.get(typed)).collect();
            let is_narrow = settings.iter().any(|settings| value_of(settings, MESSAGE_TYPE) != MIXED);
            let name = &stream.link.as_ref()?.topic;
            is_narrow.then_some(Topic { stream: stream.id, name, untyped, typed, settings })
        });
        let mut topics: Vec<Topic<'_>> = topics.collect();
        if topics.is_empty() {
            return Vec::new();
        }
        topics.sort_by_cached_key(|topic| self.seen().get(&topic.stream).and_then(|seen| seen.sampled));
        let samples = futures::stream::iter(&topics).for_each_concurrent(CONCURRENCY, |topic| async move {
            if let Err(error) = self.sample(client, topic).await {
                tracing::debug!(topic = topic.untyped, %error, "failed to sample a topic");
            }
        });
        let (waiting, _) = tokio::join!(waiting_kinds(client), timeout(TIME_LIMIT, samples));
        let waiting = waiting.unwrap_or_default().by_topic;
        let (mut all, mut found, mut unread) = (self.seen(), Vec::new(), Vec::new());
        for topic in &topics {
            let seen = all.entry(topic.stream).or_default();
            seen.kinds.extend(waiting.get(topic.untyped).into_iter().flatten());
            found.extend(topic.difference(&seen.kinds, side));
            unread.extend(seen.sampled.is_none().then_some(topic.name));
        }
        found.extend((!unread.is_empty()).then(|| Difference {
            setting: Setting { kind: Kind::Topic, of: "*".to_owned(), name: MESSAGE_TYPE.to_owned() },
            at_primary: "unknown".to_owned(),
            at_standby: "unknown".to_owned(),
            why: format!("the messages of {} have not been sampled yet", named(unread)),
            remedy: Remedy::by_hand("compare again: each comparison samples more topics"),
        }));
        found
    }

    async fn sample(&self, client: &Client, topic: &Topic<'_>) -> Result<(), Error> {
        let earlier = self.seen().get(&topic.stream).map(|seen| seen.offsets.clone()).unwrap_or_default();
        let offsets = unsampled(client, topic.untyped, &earlier).await?;
        let sample = sample_queues(client, &offsets).await?;
        let mut all = self.seen();
        let seen = all.entry(topic.stream).or_default();
        *seen = Seen { kinds: &seen.kinds | &sample.kinds, offsets, sampled: Some(Instant::now()) };
        Ok(())
    }
}

impl Topic<'_> {
    fn difference(&self, kinds: &Kinds, side: Typed) -> Option<Difference> {
        let types = self.settings.iter().map(|settings| value_of(settings, MESSAGE_TYPE));
        let wrong: BTreeSet<&str> = types.filter(|present| !takes(present, kinds)).collect();
        let needed = needed_type(kinds).filter(|_| !wrong.is_empty())?;
        // MIXED also takes the kinds that no sample has shown, and those of producers that send there already.
        let is_open = self.settings.iter().any(|settings| settings.permission.is_writable());
        let is_widened = side != Typed::Primary && (is_open || side == Typed::Standby { allows_mixed: Some(true) });
        let wanted = if is_widened { MIXED } else { needed };
        let remedy = if side == Typed::Primary || self.settings.iter().any(|at| is_by_priority(&at.attributes)) {
            let TopicSettings { read_queues, write_queues, permission, order, .. } = self.settings.first()?;
            Remedy::ByHand(format!(
                "at the instance of 5.x: mqadmin updateTopic -c CLUSTER -t {} -r {read_queues} -w {write_queues} -p {} \
                 -o {order} -a +message.type={wanted}; MIXED needs enableMixedMessageType=true",
                self.typed, permission.0
            ))
        } else if wanted == MIXED && side == (Typed::Standby { allows_mixed: Some(false) }) {
            Remedy::by_hand(
                "set enableMixedMessageType=true at the standby's brokers, and sync settings again; if they are too \
                 old for that, set enableTopicMessageTypeCheck=false at its proxies",
            )
        } else {
            let (topic, name) = (self.typed.to_owned(), MESSAGE_TYPE.to_owned());
            Remedy::Align(Change::Attribute { topic, name, value: wanted.to_owned() })
        };
        let refused = kinds.iter().map(|kind| kind.message_type()).filter(|own| wrong.iter().any(|other| other != own));
        let why = format!("proxies of 5.x refuse its messages of type {}", named(refused));
        let (wanted, wrong) = (wanted.to_owned(), named(wrong));
        let (at_primary, at_standby) = if side == Typed::Primary { (wrong, wanted) } else { (wanted, wrong) };
        let setting = Setting { kind: Kind::Topic, of: self.name.to_owned(), name: MESSAGE_TYPE.to_owned() };
        Some(Difference { setting, at_primary, at_standby, why, remedy })
    }
}

#[cfg(test)]
mod tests {
    use causeway_replication::message_kinds::Kind::{Delayed, Normal};
    use causeway_rocketmq::Permission;

    use super::*;

    #[test]
    fn a_type_is_changed_only_to_one_that_refuses_no_known_producer() {
        let [with, without, silent] =
            [Some(true), Some(false), None].map(|allows_mixed| Typed::Standby { allows_mixed });
        for (present, permission, kinds, side, expected) in [
            ("NORMAL", 4, &[Normal][..], with, ""),
            ("FIFO", 4, &[], with, ""),
            ("NORMAL", 4, &[Delayed], with, "MIXED/NORMAL*"),
            ("NORMAL", 4, &[Delayed], without, "DELAY/NORMAL*"),
            ("NORMAL", 6, &[Delayed], without, "MIXED/NORMAL"),
            ("NORMAL", 6, &[Delayed], with, "MIXED/NORMAL*"),
            ("DELAY", 4, &[Normal, Delayed], without, "MIXED/DELAY"),
            ("DELAY", 4, &[Normal, Delayed], silent, "MIXED/DELAY*"),
            ("PRIORITY", 4, &[Delayed], with, "MIXED/PRIORITY"),
            ("NORMAL", 6, &[Delayed], Typed::Primary, "NORMAL/DELAY"),
        ] {
            let attributes = [(MESSAGE_TYPE.to_owned(), present.to_owned())].into();
            let settings =
                TopicSettings { attributes, permission: Permission(permission), ..TopicSettings::with_queues(4) };
            let topic = Topic { stream: StreamId(1), name: "t", untyped: "t", typed: "t", settings: vec![&settings] };
            let found = topic.difference(&kinds.iter().copied().collect(), side).map(|found| {
                let mended = if matches!(found.remedy, Remedy::Align(_)) { "*" } else { "" };
                format!("{}/{}{mended}", found.at_primary, found.at_standby)
            });
            assert_eq!(found.unwrap_or_default(), expected, "{present} {permission} {kinds:?} {side:?}");
        }
    }
}
