//! Messages that consumers popped at the source of a link and have not acknowledged.
//!
//! The offset that a broker stores for a group that pops is already past these messages. The group's offset at the
//! target therefore stops before the oldest of them: later messages may be redelivered, and none is skipped. Brokers
//! note each pop and each acknowledgement (`causeway_rocketmq::wire::pop`). `notes` reads the new ones at each check,
//! through `log`, into a `ledger` per broker.
//!
//! Where the notes are `hidden`, by a broker's `settings` or for lack of rights, a group advances only if the
//! `signs` show that it pulls.

mod hidden;
mod ledger;
mod log;
mod notes;
mod settings;
mod signs;

use std::collections::{BTreeMap, BTreeSet};

use causeway_core::format::time;
use causeway_core::ids::Timestamp;
use causeway_replication::topic_name::RETRY_PREFIX;
use causeway_rocketmq::Client;
use futures::StreamExt as _;
use tokio::time::Instant;

use crate::offsets::groups::{Comparison, Offsets, TopicQueue};
use crate::offsets::pops::hidden::{Cause, Hidden, Hold, Veil};
use crate::offsets::pops::notes::Notes;

/// Number of brokers, queues and single notes read concurrently.
const CONCURRENCY: usize = 16;

/// Characters between group and topic in the name of a retry topic, depending on the broker's settings.
const SEPARATORS: [char; 2] = ['_', '+'];

/// Shown if the offset of a group that pops cannot be determined.
const UNKNOWN: &str =
    "a message of it waits to be tried again, and the broker does not tell any more where it was popped";

/// Committed offsets by group.
pub(super) type Committed = BTreeMap<String, Offsets>;

/// Popped and unacknowledged messages of an instance, by broker.
#[derive(Debug, Default)]
pub struct Pops {
    notes: BTreeMap<String, Notes>,
    /// Kept while a broker is away, because signs do not last.
    hidden: BTreeMap<String, Hidden>,
    /// Groups that are known to pop from earlier checks.
    popping: BTreeSet<String>,
}

impl Pops {
    /// Records that a group pops, which a single check may not see. Takes its full name.
    pub fn note_popping(&mut self, group: String) {
        self.popping.insert(group);
    }

    /// Reads what has happened at the brokers since the last check. `committed` has to be read before this call.
    /// Failures are reported by [`Self::unknown`].
    pub(super) async fn follow(
        &mut self,
        client: &Client,
        brokers: impl Iterator<Item = &String>,
        committed: &Committed,
        is_selected: &(dyn Fn(&String) -> bool + Sync),
    ) {
        let mut known = std::mem::take(&mut self.notes);
        self.notes = brokers.map(|broker| (broker.clone(), known.remove(broker).unwrap_or_default())).collect();
        self.notes.keys().for_each(|broker| _ = self.hidden.entry(broker.clone()).or_default());
        let hidden = self.hidden.iter_mut().filter(|(broker, _)| self.notes.contains_key(*broker));
        let (hidden, popping) = (Vec::from_iter(hidden.map(|(_, hidden)| hidden)), &self.popping);
        let looks = Vec::from_iter(self.notes.iter_mut().zip(hidden).map(|((broker, notes), hidden)| async move {
            let veil = if client.is_hosted() {
                Some(Veil { cause: Cause::Hosted, pops_by_default: false, is_late: false })
            } else {
                notes.follow(client.administration(), broker, committed).await;
                if notes.has_failed() {
                    return;
                }
                notes.veil()
            };
            let Some(veil) = veil else {
                *hidden = Hidden::default();
                return;
            };
            let groups = committed.iter().filter(|(group, _)| !notes.shows(group) && is_selected(group));
            let groups = groups.map(|(group, offsets)| (group, at_broker(offsets, broker)));
            let groups = BTreeMap::from_iter(groups.filter(|(_, offsets)| !offsets.is_empty()));
            let is_popping = |group: &str| popping.contains(group) || notes.has_popped(group);
            let client = if client.is_hosted() { client } else { client.administration() };
            Box::pin(hidden.follow((client, broker, veil), &groups, is_popping, Instant::now())).await;
        }));
        futures::stream::iter(looks).buffer_unordered(CONCURRENCY).collect::<()>().await;
    }

    /// Groups whose consumed offsets can change while their committed ones do not.
    pub(super) fn groups(&self) -> impl Iterator<Item = &String> {
        self.notes.values().flat_map(Notes::groups).chain(self.hidden.values().flat_map(Hidden::groups))
    }

    /// True if the notes of a broker could not all be read.
    pub(super) fn has_gap(&self) -> bool {
        self.notes.values().any(Notes::has_gap)
    }

    /// Offsets before which a group that pops has acknowledged everything, to use instead of the committed ones. `None`
    /// for other groups.
    pub(super) fn acknowledged(&self, group: &str, committed: &Offsets) -> Option<Offsets> {
        let mut all = None;
        for of_broker in self.notes.values().filter_map(|notes| notes.acknowledged(group)) {
            all.get_or_insert_with(|| committed.clone()).extend(of_broker.clone());
        }
        for (broker, _) in self.hidden.iter().filter(|(_, hidden)| hidden.hold(group).is_some()) {
            let own = all.get_or_insert_with(|| committed.clone()).iter_mut();
            own.filter(|(place, _)| place.queue.broker == *broker).for_each(|(_, offset)| *offset = 0);
        }
        all
    }

    /// True if a group may pop at a broker that hides it.
    pub(super) fn is_hidden(&self, group: &str) -> bool {
        self.hidden.values().any(|hidden| hidden.hold(group).is_some())
    }

    /// True if such a group may keep the offsets that were written for the queues of a broker.
    pub(super) fn may_stay(&self, group: &str, broker: &str) -> bool {
        self.hidden.get(broker).and_then(|hidden| hidden.hold(group)) == Some(Hold::Stay)
    }

    /// Records that the target has no offset of a group that is ahead of [`Self::acknowledged`].
    pub(super) fn note_rewound(&mut self, group: &str) {
        self.hidden.values_mut().for_each(|hidden| hidden.note_rewound(group));
    }

    /// Reason why the consumed offset of a group in a queue is unknown; `None` if it is known.
    pub(super) fn unknown(&self, group: &str, TopicQueue { topic, queue }: &TopicQueue) -> Option<String> {
        let gap = self.notes.get(&queue.broker).and_then(|notes| notes.gap(group));
        let gap = gap.or_else(|| self.hidden.get(&queue.broker)?.gap(group));
        let is_unknown = || self.notes.values().any(|notes| notes.is_unknown(group, topic));
        gap.or_else(|| is_unknown().then_some(UNKNOWN)).map(str::to_owned)
    }

    /// Reason why a group's offset is held back before the committed one; `None` if everything is acknowledged.
    #[must_use]
    pub fn reported(&self, group: &str) -> Option<String> {
        if let Some(why) = self.hidden.iter().find_map(|(broker, hidden)| hidden.reported(broker, group)) {
            return Some(why);
        }
        let (mut count, mut since) = (0_usize, i64::MAX);
        for (messages, at) in self.notes.values().flat_map(|notes| notes.in_hand(group)) {
            (count, since) = (count.saturating_add(messages), since.min(at));
        }
        let messages = if count == 1 { "message" } else { "messages" };
        let since = time(Timestamp(since));
        (count > 0).then(|| {
            format!("its consumers popped {count} {messages} that they have not acknowledged, the first at {since}: it goes on there")
        })
    }
}

/// Those of these groups that are known to be nowhere ahead of their wanted offsets at the target.
pub(super) fn rewound<'a>(
    comparison: &'a Comparison,
    among: &BTreeSet<String>,
) -> impl Iterator<Item = &'a String> + use<'a> {
    let mut groups = BTreeMap::new();
    for (place, look) in comparison.groups.iter().filter(|(place, _)| among.contains(&place.group)) {
        let is_behind = look.failure.is_none() && look.standings.iter().all(|at| at.found <= Some(at.wanted));
        *groups.entry(&place.group).or_insert(comparison.missing.is_empty()) &= is_behind;
    }
    groups.into_iter().filter_map(|(group, is_rewound)| is_rewound.then_some(group))
}

fn at_broker(offsets: &Offsets, broker: &str) -> Offsets {
    offsets.iter().filter(|(place, _)| place.queue.broker == broker).map(|(place, at)| (place.clone(), *at)).collect()
}

/// The topic whose popped messages a retry topic of a group holds; `None` for other topics.
fn retried_topic<'a>(group: &str, topic: &'a str) -> Option<&'a str> {
    topic.strip_prefix(RETRY_PREFIX)?.strip_prefix(group)?.strip_prefix(SEPARATORS)
}

fn not_known(broker: &str, why: &str) -> String {
    format!("what consumers popped at {broker} and have not acknowledged is not known: {why}")
}
