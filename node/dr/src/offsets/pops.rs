//! Messages that consumers popped at the source of a link and have not acknowledged.
//!
//! The offset that a broker stores for a group that pops is already past these messages. The group's offset at the
//! target therefore stops before the oldest of them: later messages may be redelivered, and none is skipped. Brokers
//! note each pop and each acknowledgement (`causeway_rocketmq::wire::pop`). `notes` reads the new ones at each check,
//! through `log`, into a `ledger` per broker.

mod ledger;
mod log;
mod notes;

use std::collections::BTreeMap;

use causeway_core::ids::Timestamp;
use causeway_core::time_text::time;
use causeway_rocketmq::Client;
use futures::StreamExt as _;

use crate::offsets::groups::{Offsets, TopicQueue};
use crate::offsets::pops::notes::Notes;

/// Number of brokers, queues and single notes read concurrently.
const CONCURRENCY: usize = 16;

/// Shown if the offset of a group that pops cannot be determined.
const UNKNOWN: &str =
    "a message of it waits to be tried again, and the broker does not tell any more where it was popped";

/// Committed offsets by group.
pub(super) type Committed = BTreeMap<String, Offsets>;

/// Popped and unacknowledged messages of an instance, by broker.
#[derive(Debug, Default)]
pub struct Pops(BTreeMap<String, Notes>);

impl Pops {
    /// Reads the notes that brokers wrote since the last check. `committed` has to be read before this call. Failures
    /// are reported by [`Self::unknown`].
    pub(super) async fn follow(
        &mut self,
        client: &Client,
        brokers: impl Iterator<Item = &String>,
        committed: &Committed,
    ) {
        let mut known = std::mem::take(&mut self.0);
        self.0 = brokers.map(|broker| (broker.clone(), known.remove(broker).unwrap_or_default())).collect();
        let looks = self.0.iter_mut().map(|(broker, notes)| notes.follow(client, broker, committed));
        futures::stream::iter(looks).buffer_unordered(CONCURRENCY).collect::<()>().await;
    }

    /// Groups whose consumed offsets can change while their committed ones do not.
    pub(super) fn groups(&self) -> impl Iterator<Item = &String> {
        self.0.values().flat_map(Notes::groups)
    }

    /// True if the notes of a broker could not all be read.
    pub(super) fn has_gap(&self) -> bool {
        self.0.values().any(Notes::has_gap)
    }

    /// Offsets before which a group that pops has acknowledged everything, to use instead of the committed ones. `None`
    /// for other groups.
    pub(super) fn acknowledged(&self, group: &str, committed: &Offsets) -> Option<Offsets> {
        let of_brokers = self.0.values().filter_map(|notes| notes.acknowledged(group));
        of_brokers.fold(None, |all, of_broker| {
            let mut all = all.unwrap_or_else(|| committed.clone());
            all.extend(of_broker.iter().map(|(place, offset)| (place.clone(), *offset)));
            Some(all)
        })
    }

    /// Reason why the consumed offset of a group in a queue is unknown; `None` if it is known.
    pub(super) fn unknown(&self, group: &str, TopicQueue { topic, queue }: &TopicQueue) -> Option<String> {
        let gap = self.0.get(&queue.broker).and_then(|notes| notes.gap(group));
        let is_unknown = || self.0.values().any(|notes| notes.is_unknown(group, topic));
        gap.or_else(|| is_unknown().then_some(UNKNOWN)).map(str::to_owned)
    }

    /// Reason why a group's offset is held back before the committed one; `None` if everything is acknowledged.
    #[must_use]
    pub fn reported(&self, group: &str) -> Option<String> {
        let (mut count, mut since) = (0_usize, i64::MAX);
        for (messages, at) in self.0.values().flat_map(|notes| notes.in_hand(group)) {
            (count, since) = (count.saturating_add(messages), since.min(at));
        }
        let messages = if count == 1 { "message" } else { "messages" };
        let since = time(Timestamp(since));
        (count > 0).then(|| {
            format!("its consumers popped {count} {messages} that they have not acknowledged, the first at {since}: it goes on there")
        })
    }
}
