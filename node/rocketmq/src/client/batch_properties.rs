//! Properties that a broker gives to a single message, and that most releases do not give to those of a batch.
//!
//! Clients need them: a reply to a request is addressed by `CLUSTER`, and Java's client drops the trace of a message
//! without `MSG_REGION`.

use std::ops::Range;

use bytes::{Bytes, BytesMut};

use super::Client;
use super::broker::BrokerSettings;
use crate::error::Error;
use crate::release::Release;
use crate::route::Queue;
use crate::wire::properties;

/// Releases that add the properties to each message of a batch, unless they use DLedger (`MessageExtEncoder`).
const ADDING: Range<Release> = Release::new(4, 8, 0)..Release::new(5, 3, 4);

const CLUSTER: &str = "brokerClusterName";
const REGION: &str = "regionId";
const TRACE: &str = "traceOn";
const DLEDGER: &str = "enableDLegerCommitLog";

/// Maximum length of the result. A broker that is not known to add the properties may add as much again.
const MAXIMUM_BYTES: usize = 160;

impl Client {
    /// Properties to append to each message of a batch for this queue; empty if its broker is known to do that. The
    /// broker is asked once for each connection, because an upgrade ends it. If it hides its settings, the result has
    /// only the cluster.
    pub async fn batch_properties(&self, queue: &Queue) -> Result<Bytes, Error> {
        let (_, session) = self.send_session(queue).await?;
        let route = self.route(&queue.topic).await?;
        let cluster = &self.broker_of(&route, queue)?.broker.cluster;
        let ask = || async {
            let settings = self.broker_settings(&queue.broker, &[CLUSTER, REGION, TRACE, DLEDGER]).await;
            let Ok(Some(settings)) = settings else { return missing(cluster, &BrokerSettings::new(), None) };
            missing(cluster, &settings, self.broker_release(&queue.broker).await.ok().flatten())
        };
        Ok(session.batch_properties.get_or_init(ask).await.clone())
    }
}

fn missing(routed_cluster: &str, settings: &BrokerSettings, release: Option<Release>) -> Bytes {
    let setting = |name: &str| settings.get(name).map(String::as_str);
    if release.is_some_and(|release| ADDING.contains(&release)) && setting(DLEDGER) != Some("true") {
        return Bytes::new();
    }
    let cluster = setting(CLUSTER).or(Some(routed_cluster));
    let mut text = BytesMut::new();
    for (name, value) in [("CLUSTER", cluster), ("MSG_REGION", setting(REGION)), ("TRACE_ON", setting(TRACE))] {
        let before = text.len();
        let appended = properties::append(name, value.unwrap_or_default().as_bytes(), &mut text);
        if appended.is_err() || text.len() > MAXIMUM_BYTES {
            text.truncate(before);
        }
    }
    text.freeze()
}

#[cfg(test)]
mod tests {
    use super::*;

    const ALL: &str = "CLUSTER\x01east\x02MSG_REGION\x01north\x02TRACE_ON\x01true\x02";

    fn settings(more: &[(&'static str, &str)]) -> BrokerSettings {
        let usual = [(CLUSTER, "east"), (REGION, "north"), (TRACE, "true")];
        usual.iter().chain(more).map(|(name, value)| (*name, (*value).to_owned())).collect()
    }

    #[test]
    fn they_are_written_unless_the_broker_is_known_to_add_them() {
        for (release, expected) in [("4.7.1", ALL), ("4.8.0", ""), ("5.3.3", ""), ("5.3.4", ALL), ("?", ALL)] {
            assert_eq!(missing("east", &settings(&[]), Release::parse(release)), expected, "{release}");
        }
        assert_eq!(missing("east", &settings(&[(DLEDGER, "true")]), Release::parse("4.9.7")), ALL);
    }

    #[test]
    fn unknown_and_unusable_values_are_left_out() {
        assert_eq!(missing("west", &BrokerSettings::new(), None), "CLUSTER\x01west\x02");
        for region in ["a\x02DELAY\x013", &"r".repeat(MAXIMUM_BYTES)] {
            assert_eq!(
                missing("east", &settings(&[(REGION, region)]), None),
                "CLUSTER\x01east\x02TRACE_ON\x01true\x02"
            );
        }
    }
}
