//! Reads whole tables once for all callers on a node, and from another region through a node that is nearby.
//!
//! Each caller gets a response that the server has given after its call. So a table is never older than if the caller
//! had asked itself, and nothing has to notice that a node nearby is lost.

use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use tokio::time::{Instant, timeout};

use super::{Client, Peer};
use crate::error::Error;
use crate::session::Session;
use crate::sessions::Purpose;
use crate::tables::{Nearby, Reading, Table};
use crate::wire::code::request;
use crate::wire::frame::{self, Frame, MAX_FRAME_BYTES, Serialization};
use crate::wire::pop::{NOTES, TIMER_TOPIC};

/// Size from which a table is worth saving on a line between regions.
const LARGE_BYTES: usize = 16 * 1024;

/// Time in which callers gather for a request to another region, and for a large table that crosses as a whole. All
/// links of a node begin their rounds together.
const GATHERING: Duration = Duration::from_millis(20);
const LONG_GATHERING: Duration = Duration::from_millis(50);

/// Timeout of a node nearby, and the time for which the server is asked directly after a failure.
const NEARBY_TIMEOUT: Duration = Duration::from_secs(3);
const AFTER_FAILURE: Duration = Duration::from_secs(5);

const CLUSTER: &str = "cluster";

pub(super) fn is_table(code: i32) -> bool {
    matches!(
        code,
        request::GET_ALL_CONSUMER_OFFSET
            | request::GET_BROKER_CONFIG
            | request::GET_ALL_TOPIC_CONFIG
            | request::GET_ALL_SUBSCRIPTIONGROUP_CONFIG
            | request::GET_ALL_TOPIC_LIST_FROM_NAMESERVER
            | request::GET_TOPICS_BY_CLUSTER
    )
}

impl Client {
    /// True for the small requests that each link makes in each round: for the brokers, and for their notes of pops.
    pub(super) fn is_repeated(&self, Frame { code, fields, .. }: &Frame) -> bool {
        let is_of_timers = || fields.get("topic") == Some(TIMER_TOPIC);
        !self.inner.settings.copies
            && match *code {
                request::GET_BROKER_CLUSTER_INFO => true,
                request::GET_ROUTEINFO_BY_TOPIC => is_of_timers(),
                request::PULL_MESSAGE => is_of_timers() && fields.get("subscription") == Some(NOTES),
                _ => false,
            }
    }

    pub(super) async fn exchange_repeated(
        &self,
        session: &Session,
        address: &str,
        request: Frame,
        timeout: Duration,
    ) -> Result<Frame, Error> {
        let Some(tables) = self.inner.settings.tables.as_ref().filter(|tables| tables.nearby.is_far()) else {
            return self.exchange_unshared(session, address, request, timeout).await;
        };
        let key = (address.to_owned(), request.code, format!("{:?}", request.fields));
        tables.repeated.get(key, GATHERING, || self.exchange_unshared(session, address, request, timeout)).await
    }

    /// Reads a table for a node in another region, and returns the encoded response.
    pub async fn read_table(&self, Table { address, broker, code, cluster }: &Table) -> Result<Bytes, Error> {
        if !is_table(*code) {
            return Err(Error::Unsupported { feature: format!("request {code} as a table") });
        }
        let fields = cluster.iter().map(|cluster| (CLUSTER, cluster.as_str())).collect();
        let peer = Peer { address: &Arc::from(address.as_str()), broker: broker.as_deref(), purpose: Purpose::Ask };
        let answer = self.administration().ask_peer(peer, Frame::request(*code, fields, Bytes::new())).await?;
        let mut bytes = BytesMut::new();
        let encoded = frame::encode(&Frame { opaque: 0, ..answer }, Serialization::RocketMq, &mut bytes);
        encoded.map(|()| bytes.freeze()).map_err(|error| Error::malformed(address, error))
    }

    pub(super) async fn exchange_table(
        &self,
        session: &Session,
        address: &str,
        request: Frame,
        timeout: Duration,
    ) -> Result<Frame, Error> {
        let Some(tables) = self.inner.settings.tables.as_ref().filter(|_| !self.is_hosted()) else {
            return self.exchange_unchanged(session, address, request, timeout).await;
        };
        let (broker, cluster) = (session.identity.get().cloned().flatten(), request.fields.get(CLUSTER));
        let table = Table { address: address.to_owned(), broker, code: request.code, cluster: cluster.map(Into::into) };
        let (reading, is_far) = (tables.reading(&table), tables.nearby.is_far());
        let read = || async {
            if is_far && let Some(answer) = from_nearby(&*tables.nearby, &table, &reading).await {
                return Ok(answer);
            }
            let answer = self.exchange_unchanged(session, address, request, timeout).await?;
            reading.last().is_costly = is_far && answer.body.len() >= LARGE_BYTES;
            Ok(answer)
        };
        let gathering = match (reading.last().is_costly, is_far) {
            (true, _) => LONG_GATHERING,
            (_, true) => GATHERING,
            _ => Duration::ZERO,
        };
        reading.request.get_after(gathering, read).await
    }
}

async fn from_nearby(nearby: &dyn Nearby, table: &Table, reading: &Reading) -> Option<Frame> {
    if reading.last().failed_at.is_some_and(|at| at.elapsed() < AFTER_FAILURE) {
        return None;
    }
    // Also if the caller gives up first. Otherwise one with little time would never get to ask the server.
    reading.last().failed_at = Some(Instant::now());
    let known = reading.last().version.clone();
    let version = timeout(NEARBY_TIMEOUT, nearby.read(table, known)).await.ok().flatten();
    let answer = version.as_ref().and_then(|version| decode(&version.bytes));
    let mut last = reading.last();
    (last.version, last.failed_at) = (version, answer.is_none().then(Instant::now));
    last.is_costly &= answer.is_none();
    answer
}

fn decode(bytes: &[u8]) -> Option<Frame> {
    frame::decode(frame::split(&mut BytesMut::from(bytes), MAX_FRAME_BYTES).ok()??).ok()
}
