//! Errors of TLS in plain words.

use std::io;
use std::sync::Arc;

use rustls::CertificateError::{
    BadEncoding, BadSignature, Expired, ExpiredContext, InvalidPurpose, InvalidPurposeContext, NotValidForNameContext,
    NotValidYet, NotValidYetContext, UnknownIssuer, UnsupportedSignatureAlgorithmContext,
};
use rustls::{AlertDescription as Alert, Error, OtherError};

use crate::error::cap;

/// A certificate that no authority can vouch for, and why.
#[derive(Debug, thiserror::Error)]
#[error("{0}, so it has to be pinned: add this certificate itself to the trusted ones")]
pub(super) struct NeedsPin(pub(super) &'static str);

impl From<NeedsPin> for Error {
    fn from(reason: NeedsPin) -> Self {
        Self::Other(OtherError(Arc::new(reason)))
    }
}

/// Reason why a handshake failed.
pub fn explain(error: &io::Error) -> String {
    match error.get_ref().and_then(|inner| inner.downcast_ref()) {
        Some(error) => in_words(error),
        None if matches!(error.kind(), io::ErrorKind::UnexpectedEof | io::ErrorKind::ConnectionReset) => {
            "the server closed the connection: TLS is off there, or it requires a client certificate".to_owned()
        }
        None => error.to_string(),
    }
}

pub(super) fn in_words(error: &Error) -> String {
    let words = match error {
        Error::InvalidCertificate(NotValidForNameContext { expected, presented }) => {
            let names = cap(&presented.iter().map(|name| bare(name)).collect::<Vec<_>>().join(", "));
            return format!("the server's certificate is not for {}, but for {names}", expected.to_str());
        }
        Error::InvalidCertificate(UnknownIssuer) => {
            "the server's certificate is neither signed by a trusted authority nor pinned"
        }
        Error::InvalidCertificate(Expired | ExpiredContext { .. }) => {
            "the server's certificate has expired: renew it, or check this node's clock"
        }
        Error::InvalidCertificate(NotValidYet | NotValidYetContext { .. }) => {
            "the server's certificate is not valid yet: check this node's clock"
        }
        Error::InvalidCertificate(BadSignature) => {
            "a signature of the server is wrong: another authority or key made it, or RSA below 2048 bits"
        }
        Error::InvalidCertificate(InvalidPurpose | InvalidPurposeContext { .. }) => {
            "the server's certificate is not issued for servers (serverAuth)"
        }
        Error::InvalidCertificate(UnsupportedSignatureAlgorithmContext { .. }) => {
            "the server's certificate is signed with a weak or unknown algorithm: renew it, or pin it"
        }
        Error::InvalidCertificate(BadEncoding) => "the certificate is damaged",
        Error::InconsistentKeys(_) => "the key does not belong to this certificate",
        Error::AlertReceived(Alert::CertificateRequired) => "the server requires a client certificate",
        Error::AlertReceived(Alert::CertificateExpired) => "the server says that the client certificate has expired",
        Error::AlertReceived(Alert::BadCertificate | Alert::CertificateUnknown | Alert::UnknownCA) => {
            "the server requires a client certificate that it trusts"
        }
        Error::AlertReceived(Alert::HandshakeFailure) => {
            "the server ends the handshake: it requires a client certificate, or has only old ciphers"
        }
        Error::AlertReceived(Alert::ProtocolVersion) | Error::PeerIncompatible(_) => {
            "the server offers neither TLS 1.2 nor 1.3 with a current cipher"
        }
        Error::InvalidMessage(_) => "the server's answer is not TLS: check the port, and that TLS is on there",
        Error::Other(reason) => return reason.to_string(),
        other => return other.to_string(),
    };
    words.to_owned()
}

/// The host in `DnsName("host")` or `IpAddress(host)`.
fn bare(name: &str) -> &str {
    name.split_once('(').map_or(name, |(_, host)| host.trim_matches(['"', ')']))
}
