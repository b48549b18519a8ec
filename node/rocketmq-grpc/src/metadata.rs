//! Metadata of every request: client identity and signature.
//!
//! The signature is HMAC-SHA1 over the time only, as required by `MQv2-HMAC-SHA1`. It authenticates the client but not
//! the content of a request; only TLS protects that.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::SystemTime;

use causeway_rocketmq::{Credentials, Error};
use jiff::Timestamp;
use tonic::metadata::{Ascii, MetadataMap, MetadataValue};

/// Version of Apache's client whose behaviour this one has. Some servers choose their response by it.
pub(crate) const CLIENT_VERSION: &str = "5.0.8";

/// Number of headers of a request, with credentials and those that gRPC adds.
const HEADERS: usize = 12;

/// Identity of a client, constant for its lifetime.
pub(crate) struct Identity {
    client_id: MetadataValue<Ascii>,
    namespace: MetadataValue<Ascii>,
    requests: AtomicU64,
}

impl Identity {
    /// Creates an identity; the namespace may be empty.
    ///
    /// # Errors
    /// [`Error::Settings`] if the system provides no random bytes, or the namespace is not valid in a header.
    pub(crate) fn new(namespace: &str) -> Result<Self, Error> {
        let mut random = [0; 8];
        getrandom::fill(&mut random).map_err(|error| Error::Settings(format!("no random bytes: {error}")))?;
        Ok(Self {
            client_id: value(&format!("causeway@{}", hex::encode(random)))?,
            namespace: value(namespace)?,
            requests: AtomicU64::new(0),
        })
    }

    /// Adds the identity and the current credentials to a request.
    ///
    /// # Errors
    /// [`Error::Settings`] if the access key or the token is not valid in a header.
    pub(crate) fn put(&self, metadata: &mut MetadataMap, credentials: Option<&Credentials>) -> Result<(), Error> {
        let date_time = date_time(SystemTime::now());
        let request = self.requests.fetch_add(1, Ordering::Relaxed);
        metadata.reserve(HEADERS);
        metadata.insert("x-mq-client-id", self.client_id.clone());
        metadata.insert("x-mq-namespace", self.namespace.clone());
        metadata.insert("x-mq-language", MetadataValue::from_static("RUST"));
        metadata.insert("x-mq-client-version", MetadataValue::from_static(CLIENT_VERSION));
        metadata.insert("x-mq-protocol", MetadataValue::from_static("v2"));
        metadata.insert("x-mq-request-id", request.into());
        metadata.insert("x-mq-date-time", value(&date_time)?);
        if let Some(credentials) = credentials {
            let mut authorization = value(&authorization(credentials, &date_time))?;
            authorization.set_sensitive(true);
            metadata.insert("authorization", authorization);
            if let Some(token) = credentials.security_token() {
                let mut token = value(token)?;
                token.set_sensitive(true);
                metadata.insert("x-mq-session-token", token);
            }
        }
        Ok(())
    }
}

fn authorization(credentials: &Credentials, date_time: &str) -> String {
    let signature = hex::encode_upper(credentials.authenticate(date_time.as_bytes()));
    let key = credentials.access_key();
    format!("MQv2-HMAC-SHA1 Credential={key}, SignedHeaders=x-mq-date-time, Signature={signature}")
}

/// Formats a time in UTC as `20260131T235959Z`.
fn date_time(now: SystemTime) -> String {
    Timestamp::try_from(now).unwrap_or_default().strftime("%Y%m%dT%H%M%SZ").to_string()
}

/// The error does not contain the text, because it may be a secret.
fn value(text: &str) -> Result<MetadataValue<Ascii>, Error> {
    text.parse().map_err(|_| {
        Error::Settings("access key, token and namespace may contain only printable ASCII characters".to_owned())
    })
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn credentials(token: Option<&str>) -> Credentials {
        Credentials::new("ak", &"secret".to_owned().into(), token).unwrap()
    }

    #[test]
    fn times_are_in_utc_without_separators() {
        assert_eq!(date_time(SystemTime::UNIX_EPOCH + Duration::from_secs(1_767_323_045)), "20260102T030405Z");
    }

    /// The expected signature was computed by another implementation.
    #[test]
    fn the_time_is_signed() {
        let expected = "MQv2-HMAC-SHA1 Credential=ak, SignedHeaders=x-mq-date-time, \
                        Signature=B8233E003C697C8C4218A6AFC2BC397A08E8F645";
        assert_eq!(authorization(&credentials(None), "20260102T030405Z"), expected);
    }

    #[test]
    fn credentials_and_token_are_headers_that_are_not_shown() {
        let identity = Identity::new("MQ_INST_1").unwrap();
        let mut metadata = MetadataMap::new();
        identity.put(&mut metadata, Some(&credentials(Some("st-token")))).unwrap();
        assert_eq!(metadata.get("x-mq-session-token").unwrap(), "st-token");
        assert_eq!(metadata.get("x-mq-namespace").unwrap(), "MQ_INST_1");
        let shown = format!("{metadata:?}");
        assert!(!shown.contains("st-token") && !shown.contains("Signature"), "{shown}");
        let refused = identity.put(&mut metadata, Some(&credentials(Some("line\nbreak")))).unwrap_err();
        assert!(!refused.to_string().contains("break"), "{refused}");
    }
}
