//! Resolves the sections `[console]` and `[oidc]`.

use std::path::PathBuf;

use causeway_admin::settings::{ConsoleSettings, OidcSettings, PrometheusSettings, ReverseProxy, is_private_url};

use crate::config::fault::Origin;
use crate::config::resolve::Values;

pub(super) fn resolve(values: &mut Values<'_>) -> ConsoleSettings {
    ConsoleSettings {
        session: values.milliseconds("console.session_ms"),
        authority_file: values.optional_text("console.certificate_authority_file").map(PathBuf::from),
        prometheus: prometheus(values),
        oidc: oidc(values),
        oidc_proxy: url(values, "oidc.proxy"),
        reverse_proxy: reverse_proxy(values),
    }
}

fn reverse_proxy(values: &mut Values<'_>) -> ReverseProxy {
    let mut proxy = ReverseProxy::default();
    if url(values, "http.public_url").is_some_and(|url| !proxy.set_url(&url)) {
        values.refuse_unseen("http.public_url", "tokens would cross the network in clear", "use an address with https");
    }
    if values.optional_text("http.trusted_proxies").is_some_and(|list| !proxy.trust(&list)) {
        values.refuse_unseen(
            "http.trusted_proxies",
            "this is no list of IP addresses and blocks",
            "write it as \"127.0.0.1, 10.0.0.0/8\"",
        );
    }
    proxy
}

fn prometheus(values: &mut Values<'_>) -> Option<PrometheusSettings> {
    const PATH: &str = "console.prometheus_url";
    let labels = values.optional_text("console.prometheus_labels").unwrap_or_default();
    let credential = values.secret_reference("console.prometheus_credential");
    if !labels.is_empty() || credential.is_some() {
        require(values, &[PATH]);
    }
    let url = url(values, PATH)?;
    if credential.is_some() && !is_private_url(&url) {
        values.refuse_unseen(PATH, "its credential would cross the network in clear", "use an address with https");
    }
    Some(PrometheusSettings { url, labels: labels.trim_matches(['{', '}', ' ']).to_owned(), credential })
}

fn oidc(values: &mut Values<'_>) -> Option<OidcSettings> {
    const REQUIRED: [&str; 3] = ["oidc.issuer", "oidc.client_id", "oidc.user_claim"];
    let client_secret = values.secret_reference("oidc.client_secret");
    let (scopes, user_suffix) =
        (values.text("oidc.scopes"), values.optional_text("oidc.user_suffix").unwrap_or_default());
    let [issuer, client_id, user_claim] = REQUIRED.map(|path| values.optional_text(path));
    if issuer.is_some()
        || client_id.is_some()
        || user_claim.is_some()
        || client_secret.is_some()
        || !user_suffix.is_empty()
    {
        require(values, &REQUIRED);
    }
    let issuer = issuer.and_then(|_| url(values, "oidc.issuer"))?;
    if !is_private_url(&issuer) {
        values.refuse_unseen(
            "oidc.issuer",
            "without TLS, anybody on the way could sign in",
            "use an address with https",
        );
    }
    Some(OidcSettings { issuer, client_id: client_id?, client_secret, scopes, user_claim: user_claim?, user_suffix })
}

/// Reports keys that are missing although others depend on them.
pub(super) fn require(values: &mut Values<'_>, paths: &[&str]) {
    for path in paths {
        if values.optional_text(path).is_none() {
            values.missing(path, &Origin::Nowhere);
        }
    }
}

fn url(values: &mut Values<'_>, path: &str) -> Option<String> {
    let text = values.optional_text(path)?;
    if is_plain_url(&text) {
        return Some(text);
    }
    values.refuse_unseen(path, "this is not an address of HTTP without credentials", "write it as https://HOST/PATH");
    None
}

/// Returns true for an address of HTTP with a host, and without credentials, query or fragment.
pub(super) fn is_plain_url(text: &str) -> bool {
    let rest = text.strip_prefix("https://").or_else(|| text.strip_prefix("http://")).unwrap_or_default();
    let is_plain = rest.chars().all(|letter| letter.is_ascii_graphic() && !"@?#".contains(letter));
    is_plain && !rest.is_empty() && !rest.starts_with('/')
}
