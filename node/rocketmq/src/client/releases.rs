//! Fits requests to the release of a broker, which the header of each response tells, even of a refusal.
//!
//! Brokers before 4.9.1 never answer a request that they do not know. The client refuses it in their place, as later
//! ones do, so callers need not know the release. It is kept for each connection, because an upgrade ends that.

use std::future::pending;
use std::time::Duration;

use bytes::Bytes;
use tokio::time::sleep;

use super::Client;
use super::index::UNIQUE_KEY_QUERY;
use crate::budget::RequestKind;
use crate::error::Error;
use crate::release::{Capability, Release};
use crate::session::Session;
use crate::sessions::Purpose;
use crate::wire::code::{request, response};
use crate::wire::frame::Frame;

/// Silence after which a supposed name server is asked whether it is an old broker.
const SUSPICIOUS: Duration = Duration::from_secs(1);

/// Remark for an old broker that was asked like a name server.
pub(super) const IS_A_BROKER: &str = "this is a broker, not a name server";

/// From 4.7.0 until this release, access control leaves [`UNIQUE_KEY_QUERY`] out of the signature. There, the field
/// only replaces the number of results.
const SIGNS_ALL_FIELDS: Release = Release::new(5, 1, 0);

/// True if a request has to take [`Client::exchange_by_release`].
pub(super) fn depends_on_release(code: i32) -> bool {
    matches!(code, request::GET_BROKER_CLUSTER_INFO | request::QUERY_MESSAGE | request::UPDATE_AND_CREATE_TOPIC)
        || (!Release::OLDEST.answers(code) && RequestKind::of(code, false) != RequestKind::Route)
}

/// Notes the release in a broker's response. Fails if it is too old.
pub(super) fn note(session: &Session, address: &str, answer: &Frame) -> Result<(), Error> {
    if let Some(release) = Release::too_old(answer.version) {
        let oldest = Release::OLDEST;
        let feature = format!(
            "broker {address} is RocketMQ {release}, and Causeway needs {oldest} or later; upgrade the broker first"
        );
        return Err(Error::Unsupported { feature });
    }
    let _known_already = session.release.set(Release::from_ordinal(answer.version));
    Ok(())
}

impl Client {
    /// Release of a broker's master; `None` if it does not tell. Needs no right, and usually no request.
    ///
    /// # Errors
    /// [`Error::Unsupported`] before [`Release::OLDEST`].
    pub async fn broker_release(&self, broker: &str) -> Result<Option<Release>, Error> {
        let client = self.administration();
        client.check_open()?;
        let master = client.master_named(broker).await?;
        let asked = async {
            let session = client.inner.sessions.get(&master, Purpose::Ask).await?;
            client.identify(&session, &master, Some(broker)).await?;
            client.release_at(&session, &master, client.inner.settings.request_timeout).await
        };
        asked.await.inspect_err(|_| client.inner.directory.mark_master_stale(broker))
    }

    /// True if a broker's master tells a release that lacks a capability.
    pub async fn broker_lacks(&self, broker: &str, capability: Capability) -> Result<bool, Error> {
        Ok(self.broker_release(broker).await?.is_some_and(|release| !release.has(capability)))
    }

    async fn release_at(&self, session: &Session, address: &str, timeout: Duration) -> Result<Option<Release>, Error> {
        let ask = || async {
            // Every broker knows this request, and it costs nothing.
            let fields = [("statsName", "BROKER_PUT_NUMS"), ("statsKey", "-")].into_iter().collect();
            let asked = Frame::request(request::VIEW_BROKER_STATS_DATA, fields, Bytes::new());
            let answer = self.exchange_unchanged(session, address, asked, timeout).await?;
            Ok(Release::from_ordinal(answer.version))
        };
        // A silent broker ends the connection, so those who wait here do not time out one after the other.
        session.release.get_or_try_init(ask).await.copied()
    }

    pub(super) async fn exchange_by_release(
        &self,
        session: &Session,
        address: &str,
        mut asked: Frame,
        timeout: Duration,
    ) -> Result<Frame, Error> {
        if asked.code == request::GET_BROKER_CLUSTER_INFO {
            return tokio::select! {
                biased;
                answered = self.exchange_unchanged(session, address, asked, timeout) => answered,
                () = self.until_old_broker(session, address, timeout) => Ok(refusal(IS_A_BROKER.to_owned())),
            };
        }
        if let Some(release) = self.release_at(session, address, timeout).await? {
            if !release.answers(asked.code) {
                let code = asked.code.to_string();
                return Ok(refusal(format!("RocketMQ {release} does not know {}", request::name(&code))));
            }
            if asked.code == request::QUERY_MESSAGE && release < SIGNS_ALL_FIELDS {
                asked.fields.remove(UNIQUE_KEY_QUERY);
            }
            // Such a broker responds first and changes the topic then, both under one lock. So the second response
            // proves the first change.
            if asked.code == request::UPDATE_AND_CREATE_TOPIC && !release.has(Capability::ConfirmsTopics) {
                let first = self.exchange_unchanged(session, address, asked.clone(), timeout).await?;
                if first.code != response::SUCCESS {
                    return Ok(first);
                }
            }
        }
        self.exchange_unchanged(session, address, asked, timeout).await
    }

    /// Returns only if the server is a broker that drops unknown requests. Name servers of 4.x drop the question.
    async fn until_old_broker(&self, session: &Session, address: &str, timeout: Duration) {
        sleep(SUSPICIOUS).await;
        match self.release_at(session, address, timeout).await {
            Ok(Some(release)) if !release.has(Capability::RefusesUnknown) => {}
            Err(Error::Unsupported { .. }) => {}
            _ => pending().await,
        }
    }
}

pub(super) fn refusal(remark: String) -> Frame {
    Frame { code: response::REQUEST_CODE_NOT_SUPPORTED, remark: Some(remark), ..Frame::default() }
}
