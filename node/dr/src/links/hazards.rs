//! Properties of an instance that would harm applications, and that no link can change.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use causeway_rocketmq::{Client, Release};
use futures::future::join_all;

use super::routes::{Routes, Tables};

const DLEDGER: &str = "enableDLegerCommitLog";

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Hazards {
    /// Releases of the brokers that elect their master with DLedger.
    pub dledger: BTreeSet<Release>,
    /// Ranges of queues over which producers spread their keys, for each topic with an `orderTopicConf`.
    pub ordered_queues: BTreeMap<String, Vec<Range<u32>>>,
}

impl Hazards {
    /// Leaves out brokers that do not tell their settings.
    pub(crate) async fn read(client: &Client, tables: &Tables, routes: &Routes) -> Self {
        let releases =
            tables.iter().filter(|(_, table)| !table.is_empty()).map(|(broker, _)| dledger_release(client, broker));
        let dledger = join_all(releases).await.into_iter().flatten().collect();
        let ordered = routes.listings.values().flat_map(|listing| listing.routes.values()).filter_map(|route| {
            Some((route.topic.to_string(), positions(route.order.as_ref().filter(|order| !order.is_empty())?)))
        });
        Self { dledger, ordered_queues: ordered.collect() }
    }
}

async fn dledger_release(client: &Client, broker: &str) -> Option<Release> {
    client.broker_settings(broker, &[DLEDGER]).await.ok()??.get(DLEDGER).filter(|value| *value == "true")?;
    client.broker_release(broker).await.ok()?
}

/// The queues of an `orderTopicConf`, as positions in the order of broker names. Links copy queues by these positions.
fn positions(order: &str) -> Vec<Range<u32>> {
    let parts = order.split(';').filter_map(|part| part.split_once(':'));
    let parts = Vec::from_iter(parts.filter_map(|(broker, count)| Some((broker, count.parse::<u32>().ok()?))));
    let mut ranges = Vec::<Range<u32>>::new();
    for (broker, count) in &parts {
        let start =
            parts.iter().filter(|(other, _)| other < broker).map(|(_, count)| *count).fold(0, u32::saturating_add);
        let joined = ranges.pop_if(|last| last.end == start).map_or(start, |last| last.start);
        ranges.push(joined..start.saturating_add(*count));
    }
    ranges
}

#[cfg(test)]
mod tests {
    use super::positions;

    #[test]
    fn orders_are_equal_if_each_key_keeps_its_position() {
        assert_eq!(positions("a:2;b:2"), positions("x:4;"));
        assert_eq!(positions("b:1;a:3"), [3..4, 0..3]);
        assert_ne!(positions("a:2;b:2"), positions("y:2;x:2"));
    }
}
