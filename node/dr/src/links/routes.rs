//! Reads the routes that each name server gives to applications, and compares them with the topics of the brokers.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use causeway_rocketmq::{BrokerRoute, Client, Error, Route, TopicSettings};
use futures::future::join_all;
use futures::{StreamExt as _, TryFutureExt as _, TryStreamExt as _};
use tokio::time::{Instant, timeout};

use crate::links::liveness::{REQUEST_TIMEOUT, silence};
use crate::text::named;

/// A name server that fails within this time costs a client no send.
const AT_ONCE: Duration = Duration::from_secs(2);

/// Settings of topics at one master.
pub(crate) type Table = BTreeMap<String, TopicSettings>;

/// The tables of the masters that answered.
pub(crate) type Tables = BTreeMap<Arc<str>, Table>;

/// Reads the topics of a master. A silent one fails early; a large table gets the usual timeout.
pub(crate) async fn read_table(client: &Client, master: &str, topics: &[String]) -> Result<Table, String> {
    let answers = async { timeout(REQUEST_TIMEOUT, client.answers(master)).await.map_err(|_| silence(&master)) };
    let table = async { client.topics_on(master, topics).await.map_err(|error| error.to_string()) };
    Ok(tokio::try_join!(table, answers)?.0)
}

/// What one name server knows.
#[derive(Debug)]
pub(crate) struct Listing {
    /// Address of each master.
    pub(crate) masters: BTreeMap<Arc<str>, Arc<str>>,
    pub(crate) routes: BTreeMap<Arc<str>, Route>,
}

/// A name server that gave no listing.
#[derive(Debug)]
pub(crate) struct Unanswered {
    pub(crate) why: String,
    /// True if it refuses connections, so that clients turn to the next one at once.
    pub(crate) is_down: bool,
}

/// The answers of all name servers of an instance, by address.
#[derive(Debug, Default)]
pub(crate) struct Routes {
    pub(crate) listings: BTreeMap<Arc<str>, Listing>,
    pub(crate) unanswered: BTreeMap<Arc<str>, Unanswered>,
}

/// A topic that a name server shows otherwise than its broker has it.
#[derive(Debug)]
pub(crate) struct Difference<'a> {
    pub(crate) name_server: &'a str,
    pub(crate) broker: &'a str,
    pub(crate) topic: &'a str,
    shown: Option<&'a BrokerRoute>,
}

impl Difference<'_> {
    /// True if producers get queues.
    pub(crate) fn is_offered(&self) -> bool {
        self.shown.is_some_and(|entry| entry.permission.is_writable())
    }
}

impl Routes {
    /// Asks each name server for each topic.
    pub(crate) async fn read(client: &Client, topics: &[String]) -> Self {
        let client = client.administration();
        let (addresses, mut routes) = (client.name_servers(), Self::default());
        let answers = join_all(addresses.iter().map(|address| listing(client, address, topics))).await;
        for (address, answer) in addresses.into_iter().zip(answers) {
            match answer {
                Ok(listing) => _ = routes.listings.insert(address, listing),
                Err(unanswered) => _ = routes.unanswered.insert(address, unanswered),
            }
        }
        routes
    }

    /// Stale and missing routes at the name servers that list their broker. Another registration repairs them.
    pub(crate) fn differences<'a>(&'a self, tables: &'a Tables) -> impl Iterator<Item = Difference<'a>> {
        self.listings.iter().flat_map(move |(name_server, listing)| {
            let listed = tables.iter().filter(|(broker, _)| listing.masters.contains_key(*broker));
            listed.flat_map(move |(broker, table)| {
                table.iter().filter_map(move |(topic, real)| {
                    let shown = listing.routes.get(topic.as_str()).and_then(|route| route.broker(broker));
                    (!shown.is_some_and(|shown| is_same(shown, real))).then_some(Difference {
                        name_server,
                        broker,
                        topic,
                        shown,
                    })
                })
            })
        })
    }

    /// One sentence for each name server that does not list all masters with topics.
    pub(crate) fn unlisted<'a>(&'a self, tables: &'a Tables) -> impl Iterator<Item = String> {
        self.listings.iter().filter_map(|(address, listing)| {
            let lacking =
                tables.iter().filter(|(broker, table)| !table.is_empty() && !listing.masters.contains_key(*broker));
            let lacking = named(lacking.map(|(broker, _)| broker));
            (!lacking.is_empty()).then(|| format!("name server {address} does not list {lacking}"))
        })
    }

    /// True if a name server gives producers a queue at this master.
    pub(crate) fn leads_to(&self, master: &str) -> bool {
        let routes = self.listings.values().flat_map(|listing| listing.routes.values());
        routes.filter_map(|route| route.broker(master)).any(|entry| entry.permission.is_writable())
    }

    /// Name servers that may be running, and do not answer.
    pub(crate) fn silent(&self) -> impl Iterator<Item = &Arc<str>> {
        self.unanswered.iter().filter(|(_, server)| !server.is_down).map(|(address, _)| address)
    }

    /// Checks that every name server shows the topics as open, or that none does. One that is down starts empty, and
    /// gets all topics. A silent one may have missed a change for good.
    pub(crate) fn expect(&self, tables: &Tables, writable: bool) -> Result<(), String> {
        let is_needed = |server: &&Unanswered| self.listings.is_empty() || !server.is_down;
        if let Some(Unanswered { why, .. }) = self.unanswered.values().find(is_needed) {
            return Err(format!(
                "the routes cannot be read back: {why}; start the name server, or remove it from the instance"
            ));
        }
        match self.differences(tables).find(|found| writable || found.is_offered()) {
            Some(Difference { name_server, broker, topic, .. }) if writable => Err(format!(
                "name server {name_server} does not show topic {topic} as open at {broker}: check brokerPermission"
            )),
            Some(Difference { name_server, broker, topic, .. }) => {
                Err(format!("name server {name_server} still shows topic {topic} as open at {broker}"))
            }
            None => self.unlisted(tables).next().filter(|_| writable).map_or(Ok(()), Err),
        }
    }
}

fn is_same(shown: &BrokerRoute, real: &TopicSettings) -> bool {
    (shown.read_queues, shown.write_queues) == (real.read_queues, real.write_queues)
        && shown.permission.is_readable() == real.permission.is_readable()
        && shown.permission.is_writable() == real.permission.is_writable()
}

async fn listing(client: &Client, address: &Arc<str>, topics: &[String]) -> Result<Listing, Unanswered> {
    let began = Instant::now();
    let failed = |error: Error| Unanswered {
        is_down: matches!(error, Error::Unreachable { .. }) && began.elapsed() < AT_ONCE,
        why: error.to_string(),
    };
    let late = |_| Unanswered { why: silence(address), is_down: false };
    // A request can join an attempt to connect that is about to time out. The next one gets all of its time.
    let brokers = client.brokers_at(address).or_else(|_| client.brokers_at(address));
    let brokers = timeout(REQUEST_TIMEOUT, brokers).await.map_err(late)?.map_err(failed)?;
    let asked = futures::stream::iter(topics).map(|topic| async {
        match client.route_at(address, topic).await {
            // A static topic must not hide the others. Its stream reports it.
            Err(Error::Unsupported { .. }) => Ok(None),
            route => route,
        }
    });
    let routes: Vec<Option<Route>> = asked.buffered(client.concurrency()).try_collect().await.map_err(failed)?;
    Ok(Listing {
        masters: brokers.into_iter().filter_map(|info| Some((info.name, info.master?))).collect(),
        routes: routes.into_iter().flatten().map(|route| (Arc::clone(&route.topic), route)).collect(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn opening_and_closing_wait_for_a_silent_name_server_and_not_for_one_that_is_down() {
        for (writable, is_down) in [(true, true), (true, false), (false, true), (false, false)] {
            let routes = Routes {
                listings: [("first".into(), Listing { masters: BTreeMap::new(), routes: BTreeMap::new() })].into(),
                unanswered: [("second".into(), Unanswered { why: String::new(), is_down })].into(),
            };
            assert_eq!(routes.expect(&Tables::new(), writable).is_ok(), is_down, "writable: {writable}");
        }
    }
}
