//! Asks all name servers, and combines their answers.
//!
//! Name servers do not talk to each other. One that has just started knows no broker, and one that has missed a
//! registration keeps old queue counts for good (`RouteInfoManager.isTopicConfigChanged`). So a broker or topic exists
//! if any of them lists it, and the broker decides where they differ.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use tokio::time::{Instant, timeout};

use super::{Client, body_json, with_address};
use crate::error::{Class, Error, cap};
use crate::route::{BrokerInfo, BrokerRoute, Route, brokers_from_json};
use crate::sessions::Purpose;
use crate::wire::code::request::{GET_BROKER_CLUSTER_INFO, GET_ROUTEINFO_BY_TOPIC};
use crate::wire::code::response::{SUCCESS, TOPIC_NOT_EXIST};
use crate::wire::frame::{Fields, Frame};

/// Time after which the next server is asked. Callers would give up before a silent one has timed out.
const FIRST_TURN: Duration = Duration::from_secs(2);

/// Time that further servers get, beyond the time that the first one took.
const GRACE: Duration = Duration::from_millis(750);

/// A successful response, and the address of its server.
type Answer = (Arc<str>, Frame);

impl Client {
    /// Addresses of the name servers, sorted.
    #[must_use]
    pub fn name_servers(&self) -> Vec<Arc<str>> {
        let mut addresses = self.inner.directory.name_servers();
        addresses.sort();
        addresses
    }

    /// The route that one name server gives to clients; `None` if it does not know the topic. Not cached.
    pub async fn route_at(&self, name_server: &Arc<str>, topic: &str) -> Result<Option<Route>, Error> {
        let answer = match self.ask_success(name_server, GET_ROUTEINFO_BY_TOPIC, route_fields(topic)).await {
            Err(error) if error.class() == Some(Class::TopicMissing) => return Ok(None),
            answered => answered?,
        };
        let mut route = read_route(topic, name_server, &answer)?;
        let is_elsewhere = self.cluster().is_some_and(|cluster| route.keep_cluster(&cluster));
        Ok((!is_elsewhere).then_some(route))
    }

    /// Brokers of all clusters that are registered at one name server.
    pub async fn brokers_at(&self, name_server: &Arc<str>) -> Result<Vec<BrokerInfo>, Error> {
        if let Some(hosted) = self.hosted() {
            return self.hosted_brokers(hosted).await;
        }
        read_brokers(name_server, &self.ask_success(name_server, GET_BROKER_CLUSTER_INFO, Fields::new()).await?)
    }

    /// Brokers of all clusters that are registered at any name server, sorted by name.
    pub(super) async fn registered_brokers(&self) -> Result<Vec<BrokerInfo>, Error> {
        let ((address, answer), others) = self.ask_every_name_server(GET_BROKER_CLUSTER_INFO, Fields::new()).await?;
        let mut brokers = read_brokers(&address, &answer)?;
        brokers.extend(others.iter().filter_map(|(address, answer)| read_brokers(address, answer).ok()).flatten());
        brokers.sort_by_key(|info| (Arc::clone(&info.name), info.master.is_none()));
        brokers.dedup_by(|later, first| later.name == first.name);
        Ok(brokers)
    }

    /// The route of a topic with the brokers that any name server lists.
    pub(super) async fn combined_route(&self, topic: &str) -> Result<Route, Error> {
        let ((address, answer), others) =
            self.ask_every_name_server(GET_ROUTEINFO_BY_TOPIC, route_fields(topic)).await?;
        let mut route = read_route(topic, &address, &answer)?;
        let others: Vec<Route> =
            others.iter().filter_map(|(address, answer)| read_route(topic, address, answer).ok()).collect();
        for other in others {
            route.order = route.order.or(other.order);
            for entry in other.brokers {
                match route.brokers.iter_mut().find(|known| known.broker.name == entry.broker.name) {
                    Some(known) => {
                        if self.is_better(topic, &entry, known).await {
                            *known = entry;
                        }
                    }
                    None => route.brokers.push(entry),
                }
            }
        }
        route.brokers.sort_by(|one, other| one.broker.name.cmp(&other.broker.name));
        Ok(route)
    }

    /// True if only `entry` has a master, or if the queues differ and the master confirms those of `entry`.
    async fn is_better(&self, topic: &str, entry: &BrokerRoute, known: &BrokerRoute) -> bool {
        let queues = |entry: &BrokerRoute| (entry.read_queues, entry.write_queues, entry.permission);
        let Some(master) = &entry.broker.master else { return false };
        if known.broker.master.is_none() || queues(entry) == queues(known) {
            return known.broker.master.is_none();
        }
        // Boxed, because every request that needs a route contains this future.
        let Ok(Ok(Some(real))) = timeout(GRACE, Box::pin(self.settings_on(master, topic))).await else { return false };
        (real.read_queues, real.write_queues, real.permission) == queues(entry)
    }

    /// Asks the name servers in turn until one answers with success. One that is slow gets its full time only after the
    /// others have failed. If none succeeds, a refusal takes precedence over a connection error.
    pub(crate) async fn ask_name_servers(&self, code: i32, fields: Fields) -> Result<Answer, Error> {
        let (directory, mut failure) = (&self.inner.directory, None::<Error>);
        let mut turns = VecDeque::from(directory.name_servers());
        let mut first_turns = turns.len();
        while let Some(address) = turns.pop_front() {
            let limit = if first_turns > 0 && !turns.is_empty() { FIRST_TURN } else { Duration::MAX };
            first_turns = first_turns.saturating_sub(1);
            let Ok(answered) = timeout(limit, self.ask_success(&address, code, fields.clone())).await else {
                directory.rest(&address);
                turns.push_back(address);
                continue;
            };
            match answered {
                Ok(answer) => {
                    directory.answered(&address);
                    return Ok((address, answer));
                }
                Err(error) => {
                    if error.is_connection() {
                        directory.rest(&address);
                    }
                    if failure.as_ref().is_none_or(|known| known.class().is_none()) {
                        failure = Some(error);
                    }
                }
            }
        }
        Err(failure.unwrap_or_else(|| Error::Settings("no name server given".to_owned())))
    }

    /// The answer of [`Self::ask_name_servers`], and those of the others that succeed soon after. Proxies name
    /// themselves in their routes, so only one of them is asked.
    pub(super) async fn ask_every_name_server(
        &self,
        code: i32,
        fields: Fields,
    ) -> Result<(Answer, Vec<Answer>), Error> {
        let began = Instant::now();
        let (first, answer) = self.ask_name_servers(code, fields.clone()).await?;
        let limit = GRACE.saturating_add(began.elapsed());
        let mut others = self.name_servers();
        others.retain(|address| *address != first && !is_from_proxy(&answer) && !self.inner.directory.rests(address));
        let mut asked = Vec::new();
        for address in others {
            asked.push(self.ask_further(address, Frame::request(code, fields.clone(), Bytes::new()), limit));
        }
        Ok(((first, answer), join_all(asked).await.into_iter().flatten().collect()))
    }

    async fn ask_further(&self, address: Arc<str>, request: Frame, limit: Duration) -> Option<Answer> {
        let asked = async {
            let session = self.inner.sessions.get(&address, Purpose::Ask).await?;
            self.exchange(&session, &address, request, limit).await
        };
        let Ok(Ok(answer)) = timeout(limit, asked).await else {
            self.inner.directory.rest(&address);
            return None;
        };
        (answer.code == SUCCESS && !is_from_proxy(&answer)).then_some((address, answer))
    }
}

fn route_fields(topic: &str) -> Fields {
    [("topic", topic), ("acceptStandardJsonOnly", "true")].into_iter().collect()
}

/// Proxies add this field to every response, name servers to none.
fn is_from_proxy(answer: &Frame) -> bool {
    answer.fields.get("TRACE_ON").is_some()
}

/// A proxy finds a broker by the route of the topic with its name. It reports a broker that is gone with the code of a
/// missing topic (`ClusterTopicRouteService.getBrokerAddr`).
pub(super) fn expect_forwarded(answer: &Frame) -> Result<(), Error> {
    let remark = answer.remark.as_deref().filter(|_| answer.code == TOPIC_NOT_EXIST).unwrap_or_default();
    let Some((_, rest)) = remark.split_once("No topic route info in name server for the topic: ") else {
        return Ok(());
    };
    Err(Error::BrokerMissing { broker: cap(rest.split_whitespace().next().unwrap_or_default()), role: "master" })
}

fn read_route(topic: &str, address: &str, answer: &Frame) -> Result<Route, Error> {
    let route = Route::from_json(topic, &body_json(address, answer)?).map_err(|error| with_address(error, address))?;
    Ok(Route { is_proxied: is_from_proxy(answer), ..route })
}

fn read_brokers(address: &str, answer: &Frame) -> Result<Vec<BrokerInfo>, Error> {
    brokers_from_json(&body_json(address, answer)?).map_err(|error| with_address(error, address))
}
