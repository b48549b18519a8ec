use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use causeway_api::loopback::is_loopback;
use causeway_core::instance::SecretReference;
use ipnet::IpNet;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HttpSection {
    /// Address of API, page and metrics. Port 0 picks a free one.
    pub listen: SocketAddr,
    /// Certificate of the server. None disables TLS.
    pub tls: Option<HttpTls>,
}

impl HttpSection {
    /// URL of one of the server's addresses.
    #[must_use]
    pub fn url(&self, address: SocketAddr) -> String {
        let scheme = if self.tls.is_some() { "https" } else { "http" };
        format!("{scheme}://{address}")
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HttpTls {
    /// PEM file with the certificate and its intermediates.
    pub certificate_file: PathBuf,
    /// PEM file with the private key.
    pub key_file: PathBuf,
    /// PEM file with the authorities that sign users' certificates. None if users have only tokens.
    pub client_authority_file: Option<PathBuf>,
}

/// Settings of the console.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConsoleSettings {
    /// Lifetime of a session.
    pub session: Duration,
    /// PEM file with the authorities of the two services below. None for those of the system.
    pub authority_file: Option<PathBuf>,
    pub prometheus: Option<PrometheusSettings>,
    pub oidc: Option<OidcSettings>,
    /// HTTP proxy through which the provider of single sign-on is reached.
    pub oidc_proxy: Option<String>,
    pub reverse_proxy: ReverseProxy,
}

/// What stands in front of the node.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ReverseProxy {
    /// Scheme and host that users type, as browsers write them in `Origin`.
    pub(crate) origin: Option<String>,
    /// Empty, or a path without a slash at its end.
    pub(crate) path: String,
    /// Senders whose `X-Forwarded-For` counts.
    pub(crate) trusted: Vec<IpNet>,
}

impl ReverseProxy {
    /// Sets the address that users type. False if it is none, or tokens would reach it in clear.
    pub fn set_url(&mut self, url: &str) -> bool {
        let Some(uri) = url.parse::<actix_web::http::Uri>().ok().filter(|_| is_private_url(url)) else { return false };
        let (scheme, host) =
            (uri.scheme_str().unwrap_or_default(), uri.host().unwrap_or_default().to_ascii_lowercase());
        let port = uri
            .port_u16()
            .filter(|port| *port != if scheme == "https" { 443 } else { 80 })
            .map(|port| format!(":{port}"));
        self.origin = Some(format!("{scheme}://{host}{}", port.unwrap_or_default()));
        uri.path().trim_end_matches('/').clone_into(&mut self.path);
        true
    }

    /// Trusts addresses and blocks. False if the list has anything else.
    pub fn trust(&mut self, list: &str) -> bool {
        let block = |text: &str| text.parse().ok().or_else(|| text.parse::<IpAddr>().ok().map(IpNet::from));
        let all: Option<Vec<_>> =
            list.split([',', ';', ' ', '，', '；']).filter(|part| !part.is_empty()).map(block).collect();
        all.map(|all| self.trusted = all).is_some()
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PrometheusSettings {
    pub url: String,
    /// Label matchers that are added to each query.
    pub labels: String,
    /// Value of the header `Authorization`.
    pub credential: Option<SecretReference>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OidcSettings {
    pub issuer: String,
    pub client_id: String,
    pub client_secret: Option<SecretReference>,
    /// Separated by spaces.
    pub scopes: String,
    /// The claim with the name of a user, followed by `user_suffix`.
    pub user_claim: String,
    pub user_suffix: String,
}

/// True if nobody on the way can read or change requests to a URL: it has TLS, or is on this machine.
#[must_use]
pub fn is_private_url(url: &str) -> bool {
    let Ok(uri) = url.parse::<actix_web::http::Uri>() else { return false };
    let is_here = uri.host().is_some_and(|host| is_loopback(host.trim_matches(['[', ']'])));
    uri.scheme_str() == Some("https") || uri.scheme_str() == Some("http") && is_here
}
