//! Verifies which broker answers, once per connection (GET_BROKER_CONFIG, PULL_MESSAGE).
//!
//! An address does not identify a broker: a pod gets that of an earlier one, and name servers list it for a while. So
//! each new connection is asked for the name and the cluster of its broker, and for a message that this broker is known
//! to store, before it carries anything else. Brokers from 4.9 on answer both to clients that may only read their own
//! topics. Proxies have no configuration to show, and are accepted.

use std::sync::Arc;

use bytes::Bytes;

use super::broker::value_of;
use super::pull::Pull;
use super::{Client, body_json};
use crate::error::{Class, Error};
use crate::known_brokers::StoredMessage;
use crate::route::Queue;
use crate::session::Session;
use crate::sessions::Purpose;
use crate::wire::code::{request, response};
use crate::wire::frame::{Fields, Frame};

impl Client {
    /// Name of the cluster whose brokers are used; `None` for all registered ones.
    pub(crate) fn cluster(&self) -> Option<String> {
        let settings = &self.inner.settings;
        // A vendor may spread the topics of a customer over its clusters.
        settings.cluster.clone().or_else(|| settings.known_brokers.as_ref().filter(|_| !self.is_hosted())?.cluster())
    }

    /// Fails if another broker than the expected one answers on a connection. `broker` is `None` where only the address
    /// is known: then it must be one that is listed there. Asks nothing if the settings know no brokers, and name
    /// servers never.
    pub(crate) async fn identify(
        &self,
        session: &Session,
        address: &Arc<str>,
        broker: Option<&str>,
    ) -> Result<(), Error> {
        if self.inner.settings.known_brokers.is_none() {
            return Ok(());
        }
        if session.identity.get().is_none() {
            let expected = match broker {
                Some(broker) => vec![Arc::from(broker)],
                None => self.inner.directory.names_at(address),
            };
            if expected.is_empty() {
                return Ok(());
            }
            // Boxed, because every request contains this future.
            let verify = || Box::pin(self.verify(session, address, &expected));
            if let Err(error) = session.identity.get_or_try_init(verify).await {
                if matches!(error, Error::OtherBroker { .. }) {
                    self.inner.sessions.retire(address);
                }
                return Err(error);
            }
        }
        let found = session.identity.get().and_then(Option::as_deref);
        match found.zip(broker) {
            Some((found, broker)) if found != broker => {
                Err(other_broker(address, format!("broker {found}"), format!("broker {broker}")))
            }
            _ => Ok(()),
        }
    }

    /// The message at an offset of a queue, from the master that the broker has by the cluster list. Works without a
    /// route of the topic.
    pub async fn pull_one(&self, queue: &Queue, offset: i64) -> Result<Pull, Error> {
        if let Some(administration) = self.other_administration() {
            return Box::pin(administration.pull_one(queue, offset)).await;
        }
        let master = self.master_named(&queue.broker).await?;
        let session = self.inner.sessions.get(&master, Purpose::Ask).await?;
        self.identify(&session, &master, Some(&queue.broker)).await?;
        self.read_over(&session, &master, queue, offset).await
    }

    /// Asks a broker who it is, and returns its name if it tells. Only the first caller of a connection does.
    async fn verify(
        &self,
        session: &Session,
        address: &Arc<str>,
        expected: &[Arc<str>],
    ) -> Result<Option<String>, Error> {
        let asked = Frame::request(request::GET_BROKER_CONFIG, Fields::new(), Bytes::new());
        let answer = self.exchange(session, address, asked, self.inner.settings.request_timeout).await?;
        let (mut name, mut cluster) = (None, None);
        if answer.code == response::SUCCESS {
            let text = String::from_utf8_lossy(&answer.body);
            (name, cluster) = (value_of(&text, "brokerName"), value_of(&text, "brokerClusterName"));
        } else {
            let refused = Error::refused(address, answer.code, answer.remark.as_deref());
            match refused.class() {
                Some(Class::NoPermission) => {}
                // Temporary, or the same for every other request.
                Some(Class::Busy | Class::Unavailable | Class::Authentication) => return Err(refused),
                _ => return Ok(None),
            }
        }
        let all = expected.join(" or ");
        let broker = match (&name, expected) {
            (Some(name), _) if expected.iter().any(|expected| **expected == **name) => name.clone(),
            (Some(name), _) => return Err(other_broker(address, format!("broker {name}"), format!("broker {all}"))),
            (None, [only]) => only.to_string(),
            // Several brokers at one address, and nothing says which: a proxy.
            (None, _) => return Ok(None),
        };
        let listed = self.inner.directory.broker(&broker).map(|info| info.cluster).filter(|listed| !listed.is_empty());
        if let (Some(listed), Some(cluster)) = (listed, cluster)
            && listed != cluster
            && !self.is_registered_in(&cluster, &broker).await
        {
            let of = |cluster: &str| format!("broker {broker} of cluster {cluster}");
            return Err(other_broker(address, of(&cluster), of(&listed)));
        }
        if self.holds_other_messages(session, address, &broker).await? {
            let found = format!("a broker {broker} with other messages");
            return Err(other_broker(address, found, format!("the known broker {broker}")));
        }
        Ok(name)
    }

    /// True if the name servers list a broker in a cluster. Routes and broker lists show its previous cluster for as
    /// long as a slave of it stays registered (`RouteInfoManager.registerBroker`).
    async fn is_registered_in(&self, cluster: &str, broker: &str) -> bool {
        for address in self.inner.directory.name_servers() {
            let Ok(session) = self.inner.sessions.get(&address, Purpose::Ask).await else { continue };
            let asked = Frame::request(request::GET_BROKER_CLUSTER_INFO, Fields::new(), Bytes::new());
            let answered = self.exchange(&session, &address, asked, self.inner.settings.request_timeout).await;
            let Some(body) = answered.ok().and_then(|answer| body_json(&address, &answer).ok()) else { continue };
            let brokers = body.get("clusterAddrTable").and_then(|clusters| clusters.get(cluster)?.as_array());
            return brokers.is_some_and(|brokers| brokers.iter().any(|name| name.as_str() == Some(broker)));
        }
        false
    }

    /// True if no known message is in its place, and another one in the place of one proves another store.
    async fn holds_other_messages(&self, session: &Session, address: &Arc<str>, broker: &str) -> Result<bool, Error> {
        let Some(known) = &self.inner.settings.known_brokers else { return Ok(false) };
        let mut is_other = false;
        for message in known.stored(broker) {
            let queue = Queue { topic: message.topic.as_str().into(), broker: broker.into(), id: message.queue };
            let read = match self.read_over(session, address, &queue, message.offset).await {
                Ok(read) => read.message_at(message.offset).map(StoredMessage::of),
                Err(error) if error.is_connection() => return Err(error),
                // The topic is gone, or may not be read here, as at most slaves.
                Err(_) => None,
            };
            match read {
                Some(read) if read == message => return Ok(false),
                Some(read) => is_other |= message.excludes(&read),
                None => {}
            }
        }
        Ok(is_other)
    }
}

fn other_broker(address: &str, found: String, expected: String) -> Error {
    Error::OtherBroker { address: address.to_owned(), found, expected }
}
