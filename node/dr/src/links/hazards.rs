//! Properties of an instance that would harm applications, and that no link can change.

use std::collections::{BTreeMap, BTreeSet};

use causeway_rocketmq::{Client, Release};
use futures::future::join_all;

use super::routes::{Routes, Tables};

const DLEDGER: &str = "enableDLegerCommitLog";

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Hazards {
    /// Releases of the brokers that elect their master with DLedger.
    pub dledger: BTreeSet<Release>,
    /// Number of queues over which producers spread their keys, for each topic with an `orderTopicConf`.
    pub ordered_queues: BTreeMap<String, u32>,
}

impl Hazards {
    /// Leaves out brokers that do not tell their settings.
    pub(crate) async fn read(client: &Client, tables: &Tables, routes: &Routes) -> Self {
        let releases =
            tables.iter().filter(|(_, table)| !table.is_empty()).map(|(broker, _)| dledger_release(client, broker));
        let dledger = join_all(releases).await.into_iter().flatten().collect();
        let ordered = routes.listings.values().flat_map(|listing| listing.routes.values()).filter_map(|route| {
            let counts = route.order.as_ref()?.split(';').filter_map(|part| part.split_once(':')?.1.parse().ok());
            Some((route.topic.to_string(), counts.reduce(u32::saturating_add)?))
        });
        Self { dledger, ordered_queues: ordered.collect() }
    }
}

async fn dledger_release(client: &Client, broker: &str) -> Option<Release> {
    client.broker_settings(broker, &[DLEDGER]).await.ok()??.get(DLEDGER).filter(|value| *value == "true")?;
    client.broker_release(broker).await.ok()?
}
