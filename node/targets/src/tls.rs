//! TLS to targets. Certificates are always verified.

use std::sync::{Arc, LazyLock};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
pub(crate) use causeway_rocketmq::tls::SYSTEM;
use causeway_rocketmq::tls::{Verifier, client_identity, explain};
use rustls::ClientConfig;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::TlsConnector;

use crate::guard::{Address, Error};
use crate::parameters::Parameters;
use crate::settings::Certificates;

static SYSTEM_ROOTS: LazyLock<Option<Arc<Verifier>>> = LazyLock::new(|| roots(SYSTEM.clone()));

/// A connection with or without TLS.
pub(crate) trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Stream for T {}

/// PEM, also from a text that has lost its line breaks in a form or on standard input, or is in base64 as a whole.
pub(crate) fn pem(text: &str) -> Vec<u8> {
    let decoded = STANDARD.decode(String::from_iter(text.split_whitespace())).ok();
    let text = decoded.as_deref().and_then(|bytes| str::from_utf8(bytes).ok()).unwrap_or(text);
    let line = |part: &str| {
        if part.starts_with("BEGIN ") || part.starts_with("END ") {
            format!("-----{part}-----\n")
        } else {
            part.replace("\\n", "").split_whitespace().chain(["\n"]).collect()
        }
    };
    text.split("-----").map(line).collect::<String>().into()
}

fn certificates(text: &str) -> Option<Vec<CertificateDer<'static>>> {
    CertificateDer::pem_slice_iter(&pem(text)).collect::<Result<Vec<_>, _>>().ok().filter(|all| !all.is_empty())
}

fn roots(certificates: Vec<CertificateDer<'static>>) -> Option<Arc<Verifier>> {
    Verifier::new(certificates).ok().map(Arc::new)
}

impl Certificates {
    /// Trusts `ca_certificate`, or else the authorities of the system.
    pub(crate) fn config(&self, parameters: &mut Parameters) -> Option<Arc<ClientConfig>> {
        let trusted =
            self.ca_certificate.as_ref().map_or_else(|| SYSTEM_ROOTS.clone(), |text| roots(certificates(text)?));
        let trusted = parameters.checked("ca_certificate", trusted, "write the certificate of an authority as PEM");
        let builder = ClientConfig::builder_with_provider(causeway_host::crypto_provider());
        let builder = builder.with_safe_default_protocol_versions().ok()?.dangerous();
        if self.client_certificate.is_none() && self.client_key.is_none() {
            return Some(builder.with_custom_certificate_verifier(trusted?).with_no_client_auth().into());
        }
        let chain = self.client_certificate.as_deref().and_then(certificates);
        let chain = parameters.checked("client_certificate", chain, "write a certificate as PEM");
        let key = self.client_key.as_ref().and_then(|text| PrivateKeyDer::from_pem_slice(&pem(text)).ok());
        let key = parameters.checked("client_key", key, "write a private key as PEM, without a password");
        let builder = builder.with_custom_certificate_verifier(trusted?);
        let config = client_identity(chain?, key?).ok().map(|identity| builder.with_client_cert_resolver(identity));
        parameters.checked("client_key", config.map(Arc::new), "it is not the key of client_certificate")
    }
}

/// Begins TLS on a connection, if there are settings for it.
pub(crate) async fn secure(
    stream: impl Stream + 'static,
    address: &Address,
    tls: Option<&Arc<ClientConfig>>,
) -> Result<Box<dyn Stream>, Error> {
    let Some(tls) = tls else { return Ok(Box::new(stream)) };
    let failed = |why: &dyn std::fmt::Display| Error::Unreachable(format!("TLS with {address} failed: {why}").into());
    let name = ServerName::try_from(address.host.clone()).map_err(|error| failed(&error))?;
    let stream =
        TlsConnector::from(Arc::clone(tls)).connect(name, stream).await.map_err(|error| failed(&explain(&error)))?;
    Ok(Box::new(stream))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn certificates_are_read_in_each_form() {
        let text = "-----BEGIN CERTIFICATE-----\nAAEC\n-----END CERTIFICATE-----\n";
        for form in [text.to_owned(), text.replace('\n', " "), STANDARD.encode(text)] {
            assert_eq!(certificates(&form), Some(vec![vec![0, 1, 2].into()]), "{form}");
        }
    }
}
