//! Requests to the services in the node's configuration: the provider of OpenID Connect, and Prometheus. No user
//! chooses their addresses. Follows no redirect, and uses no proxy of the environment.

use std::path::Path;
use std::time::Duration;

use actix_web::web;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use serde_json::Value;
use ureq::tls::{Certificate, RootCerts, TlsConfig, TlsProvider};
use zeroize::Zeroizing;

const TIMEOUT: Duration = Duration::from_secs(10);
const MAXIMUM_ANSWER_BYTES: u64 = 1 << 20;
/// Part of a refusal that is shown, in characters.
const SHOWN_CHARACTERS: usize = 300;

pub(crate) struct Request {
    pub(crate) url: String,
    /// Value of the header `Authorization`.
    pub(crate) authorization: Option<Zeroizing<String>>,
    /// Makes it a POST.
    pub(crate) form: Option<Vec<(&'static str, String)>>,
}

impl Request {
    /// Returns the JSON of a successful answer, or the reason why there is none. Trusts the authorities in a PEM file,
    /// or else those of the system.
    pub(crate) async fn send(self, authorities: Option<&Path>, proxy: Option<&str>) -> Result<Value, String> {
        let authorities = authorities.map(Path::to_owned);
        let proxy = proxy.map(ureq::Proxy::new).transpose().map_err(|error| error.to_string())?;
        web::block(move || self.exchange(&agent(authorities.as_deref(), proxy)?))
            .await
            .map_err(|error| error.to_string())?
    }

    fn exchange(self, agent: &ureq::Agent) -> Result<Value, String> {
        let Self { url, authorization, form } = self;
        let answer = match (form, authorization) {
            (Some(form), Some(value)) => agent.post(&url).header("Authorization", value.as_str()).send_form(form),
            (Some(form), None) => agent.post(&url).send_form(form),
            (None, Some(value)) => agent.get(&url).header("Authorization", value.as_str()).call(),
            (None, None) => agent.get(&url).call(),
        };
        let failed = |error: ureq::Error| format!("{url} does not answer: {error}");
        let mut answer = answer.map_err(failed)?;
        let bytes = answer.body_mut().with_config().limit(MAXIMUM_ANSWER_BYTES).read_to_vec().map_err(failed)?;
        let (status, json) = (answer.status(), serde_json::from_slice::<Value>(&bytes).ok());
        if status.is_success() {
            return json.ok_or_else(|| format!("{url} answers with something else than JSON"));
        }
        // Only these fields: a page of errors may repeat the request with its credentials.
        let reason = ["error_description", "error"].iter().find_map(|field| json.as_ref()?.get(field)?.as_str());
        let reason = reason.or(status.canonical_reason()).unwrap_or_default();
        let reason: String = reason.chars().filter(|letter| !letter.is_control()).take(SHOWN_CHARACTERS).collect();
        Err(format!("{url} answers with status {}: {reason}", status.as_u16()))
    }
}

fn agent(authorities: Option<&Path>, proxy: Option<ureq::Proxy>) -> Result<ureq::Agent, String> {
    let trusted: Vec<CertificateDer<'_>> = match authorities {
        Some(file) => CertificateDer::pem_file_iter(file)
            .and_then(Iterator::collect)
            .map_err(|error| format!("the authorities in {} cannot be read: {error}", file.display()))?,
        None => rustls_native_certs::load_native_certs().certs,
    };
    let trusted: Vec<_> = trusted.iter().map(|certificate| Certificate::from_der(certificate).to_owned()).collect();
    let tls = TlsConfig::builder()
        .provider(TlsProvider::Rustls)
        .unversioned_rustls_crypto_provider(causeway_host::crypto_provider())
        .root_certs(RootCerts::new_with_certs(&trusted));
    let config = ureq::Agent::config_builder()
        .tls_config(tls.build())
        .http_status_as_error(false)
        .timeout_global(Some(TIMEOUT))
        .proxy(proxy)
        .max_redirects(0)
        .user_agent(concat!("causeway/", env!("CARGO_PKG_VERSION")));
    Ok(config.build().new_agent())
}
