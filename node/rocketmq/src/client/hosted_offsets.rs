//! Reads the offsets of groups at a hosted instance, with one request for each queue of each of their topics.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures::StreamExt as _;
use serde_json::{Value, json};

use super::Client;
use super::hosted::CONCURRENCY;
use crate::error::{Class, Error};
use crate::hosted::Hosted;
use crate::route::{BrokerRoute, Queue};

/// A group and a topic at one broker.
struct Pair<'a> {
    group: String,
    topic: &'a Arc<str>,
    entry: &'a BrokerRoute,
    /// True if it is not known whether the group consumes the topic.
    is_guess: bool,
}

impl Client {
    /// Refuses an offset that [`Self::hosted_offsets`] would not read back.
    pub(super) fn expect_named(&self, group: &str, topic: &str) -> Result<(), Error> {
        match self.hosted().filter(|_| group != self.own_group()) {
            Some(_) if self.is_managed() => _ = self.note_subscription(group, topic),
            Some(hosted) if !hosted.consumes(group, topic) => {
                return Err(Error::NotNamed(format!("group {group} in topic {topic}")));
            }
            _ => {}
        }
        Ok(())
    }

    /// Offsets of the groups at a broker, in the form of its table.
    pub(super) async fn hosted_offsets(&self, hosted: &Hosted, broker: &str) -> Result<Value, Error> {
        let routes = self.named_routes(hosted).await?;
        Box::pin(self.follow_subscriptions()).await;
        let topics = Vec::from_iter(routes.iter().filter_map(|route| Some((&route.topic, route.broker(broker)?))));
        if topics.is_empty() {
            // An empty table would say that the groups have lost their offsets.
            self.ping(broker).await?;
        }
        let pairs = Vec::from_iter(topics.into_iter().flat_map(|(topic, entry)| self.pairs(hosted, topic, entry)));
        let reads = Vec::from_iter(pairs.iter().map(|pair| self.offsets_of(pair)));
        let mut rows = futures::stream::iter(reads).buffered(CONCURRENCY).zip(futures::stream::iter(&pairs));
        let mut table = BTreeMap::new();
        while let Some((offsets, Pair { group, topic, .. })) = rows.next().await {
            table.extend(Some(offsets?).filter(|row| !row.is_empty()).map(|row| (format!("{topic}@{group}"), row)));
        }
        Ok(json!({ "offsetTable": table }))
    }

    fn pairs<'a>(&self, hosted: &Hosted, topic: &'a Arc<str>, entry: &'a BrokerRoute) -> Vec<Pair<'a>> {
        let pair = |group: &String, is_guess| Pair { group: group.clone(), topic, entry, is_guess };
        if !self.is_managed() {
            let groups = hosted.groups.keys().filter(|group| hosted.consumes(group, topic));
            return groups.map(|group| pair(group, false)).collect();
        }
        let (known, place) = (self.managed().known(), (Arc::clone(topic), Arc::clone(&entry.broker.name)));
        let is_named = |group| hosted.groups.get(group).is_some_and(|own| own.is_empty() || own.contains(&**topic));
        let pairs = known.groups.iter().filter_map(|(group, known)| {
            let is_known = known.topics.contains(&**topic) || is_named(group);
            let is_open = || known.searched.as_ref().is_some_and(|searched| !searched.contains(&place));
            (is_known || is_open()).then(|| pair(group, !is_known))
        });
        pairs.collect()
    }

    async fn offsets_of(&self, Pair { group, topic, entry, is_guess }: &Pair<'_>) -> Result<BTreeMap<u32, i64>, Error> {
        let (broker, mut offsets) = (&entry.broker.name, BTreeMap::new());
        let reads = (0..entry.read_queues.max(entry.write_queues)).map(|id| async move {
            (id, self.group_offset(&Queue { topic: Arc::clone(topic), broker: Arc::clone(broker), id }, group).await)
        });
        let mut reads = futures::stream::iter(reads).buffered(CONCURRENCY / 2);
        while let Some((id, offset)) = reads.next().await {
            match offset {
                Err(error) if error.class() == Some(Class::GroupMissing) => return Ok(BTreeMap::new()),
                offset => offsets.extend(offset?.map(|offset| (id, offset))),
            }
        }
        // Brokers of 4.x answer 0 in place of none.
        if *is_guess && offsets.values().all(|offset| *offset == 0) {
            let mut known = self.managed().known();
            let searched = known.groups.get_mut(group).and_then(|known| known.searched.as_mut());
            searched.into_iter().for_each(|searched| _ = searched.insert((Arc::clone(topic), Arc::clone(broker))));
            offsets.clear();
        } else if *is_guess {
            self.note_subscription(group, topic);
        }
        Ok(offsets)
    }
}
