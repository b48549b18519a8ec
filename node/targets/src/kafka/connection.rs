//! One connection to a broker, with one request at a time.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::{Bytes, BytesMut};
use kafka_protocol::messages::{
    self, ApiVersionsRequest, RequestHeader, ResponseHeader, SaslAuthenticateRequest, SaslHandshakeRequest,
};
use kafka_protocol::protocol::{Decodable, Encodable, HeaderVersion};
use rsasl::prelude::{Mechname, SASLClient, SASLConfig};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::{KafkaCluster, judge, malformed};
use crate::Outcome;
use crate::guard::Address;
use crate::settings::SaslMechanism;
use crate::tls::{self, Stream};

/// Brokers take requests of 100 MiB by default, so no batch is larger.
const MAXIMUM_RESPONSE_BYTES: usize = 128 << 20;

/// The library has this trait only together with the code for brokers.
pub(super) trait Request: Encodable + HeaderVersion {
    const KEY: i16;
    type Response: Decodable + HeaderVersion;
}

macro_rules! requests {
    ($($key:literal: $request:ident => $response:ident,)*) => {$(
        impl Request for messages::$request {
            const KEY: i16 = $key;
            type Response = messages::$response;
        }
    )*};
}

requests! {
    0: ProduceRequest => ProduceResponse,
    1: FetchRequest => FetchResponse,
    2: ListOffsetsRequest => ListOffsetsResponse,
    3: MetadataRequest => MetadataResponse,
    9: OffsetFetchRequest => OffsetFetchResponse,
    10: FindCoordinatorRequest => FindCoordinatorResponse,
    17: SaslHandshakeRequest => SaslHandshakeResponse,
    18: ApiVersionsRequest => ApiVersionsResponse,
    23: OffsetForLeaderEpochRequest => OffsetForLeaderEpochResponse,
    36: SaslAuthenticateRequest => SaslAuthenticateResponse,
}

pub(super) struct Sasl {
    pub(super) mechanism: SaslMechanism,
    pub(super) user: String,
    pub(super) password: String,
}

/// Of no use after a request that failed or was dropped.
pub(super) struct Connection {
    stream: Box<dyn Stream>,
    /// The broker's newest version of each request.
    versions: BTreeMap<i16, i16>,
    requests: i32,
    /// Set if the broker ends the session unless it signs in again: the time for that.
    renewal: Option<(Instant, Arc<Sasl>)>,
}

impl Connection {
    pub(super) async fn open(cluster: &KafkaCluster, address: &Address) -> Result<Self, Outcome> {
        let stream = tls::secure(cluster.guard.connect(address).await?, address, cluster.tls.as_ref()).await?;
        let mut connection =
            Self { stream, versions: [(ApiVersionsRequest::KEY, 0)].into(), requests: 0, renewal: None };
        let answer = connection.call(&ApiVersionsRequest::default(), 0).await?;
        judge(answer.error_code)?;
        connection.versions = answer.api_keys.iter().map(|api| (api.api_key, api.max_version)).collect();
        if let Some(sasl) = &cluster.sasl {
            connection.sign_in(sasl).await?;
        }
        Ok(connection)
    }

    async fn sign_in(&mut self, sasl: &Arc<Sasl>) -> Result<(), Outcome> {
        let (Sasl { mechanism, user, password }, began) = (&**sasl, Instant::now());
        judge(
            self.request(&SaslHandshakeRequest::default().with_mechanism(mechanism.word().into()), 1).await?.error_code,
        )?;
        let config = SASLConfig::with_credentials(None, user.clone(), password.clone()).map_err(Outcome::blocked)?;
        let name = Mechname::parse(mechanism.word().as_bytes()).map_err(Outcome::blocked)?;
        let (mut session, mut challenge) =
            (SASLClient::new(config).start_suggested(&[name]).map_err(Outcome::blocked)?, None::<Bytes>);
        loop {
            let mut message = Vec::new();
            let state = session.step(challenge.as_deref(), &mut message).map_err(Outcome::blocked)?;
            if state.has_sent_message() {
                let answer =
                    self.request(&SaslAuthenticateRequest::default().with_auth_bytes(message.into()), 1).await?;
                judge(answer.error_code)?;
                let lifetime = Duration::from_millis(answer.session_lifetime_ms.try_into().unwrap_or(0));
                let due = began.checked_add(lifetime / 2).filter(|_| !lifetime.is_zero());
                (challenge, self.renewal) = (Some(answer.auth_bytes), due.map(|due| (due, Arc::clone(sasl))));
            }
            if state.is_finished() {
                return Ok(());
            }
        }
    }

    /// Sends a request in the newest version that both sides know.
    pub(super) async fn call<R: Request>(&mut self, request: &R, newest: i16) -> Result<R::Response, Outcome> {
        if let Some((_, sasl)) = self.renewal.take_if(|(due, _)| *due <= Instant::now()) {
            self.sign_in(&sasl).await?;
        }
        self.request(request, newest).await
    }

    pub(super) fn knows<R: Request>(&self, version: i16) -> bool {
        self.versions.get(&R::KEY) >= Some(&version)
    }

    async fn request<R: Request>(&mut self, request: &R, newest: i16) -> Result<R::Response, Outcome> {
        let too_old = || Outcome::blocked("the broker is too old: it must be Kafka 1.0 or newer");
        let version = newest.min(*self.versions.get(&R::KEY).ok_or_else(too_old)?);
        self.requests = self.requests.wrapping_add(1);
        let header = RequestHeader::default()
            .with_request_api_key(R::KEY)
            .with_request_api_version(version)
            .with_correlation_id(self.requests)
            .with_client_id(Some("causeway".into()));
        let mut frame = BytesMut::zeroed(4);
        header
            .encode(&mut frame, R::header_version(version))
            .and_then(|()| request.encode(&mut frame, version))
            .map_err(|_| too_old())?;
        let (length, rest) = frame.split_at_mut(4);
        length.copy_from_slice(&u32::try_from(rest.len()).map_err(Outcome::again)?.to_be_bytes());
        let answer = self
            .exchange(&frame)
            .await
            .map_err(|error| Outcome::again(format!("the connection to the broker has ended: {error}")))?;
        let mut answer = answer.ok_or_else(malformed)?;
        let header = ResponseHeader::decode(&mut answer, R::Response::header_version(version)).ok();
        header
            .filter(|header| header.correlation_id == self.requests)
            .and_then(|_| R::Response::decode(&mut answer, version).ok())
            .ok_or_else(malformed)
    }

    async fn exchange(&mut self, frame: &[u8]) -> std::io::Result<Option<Bytes>> {
        self.stream.write_all(frame).await?;
        self.stream.flush().await?;
        let Ok(length @ ..=MAXIMUM_RESPONSE_BYTES) = usize::try_from(self.stream.read_u32().await?) else {
            return Ok(None);
        };
        let mut answer = vec![0; length];
        self.stream.read_exact(&mut answer).await?;
        Ok(Some(answer.into()))
    }
}
