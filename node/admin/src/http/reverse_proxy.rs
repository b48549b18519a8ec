//! Requests as their senders see them, through a reverse proxy. The address comes from the configuration, never from
//! a header.

use std::net::{IpAddr, SocketAddr};

use actix_web::HttpRequest;
use actix_web::dev::ServiceRequest;
use actix_web::http::Uri;
use actix_web::http::header::{HOST, X_FORWARDED_FOR};

use crate::settings::ReverseProxy;

fn settings(request: &HttpRequest) -> Option<&ReverseProxy> {
    request.app_data()
}

pub(crate) fn public_origin(request: &HttpRequest) -> Option<&str> {
    settings(request)?.origin.as_deref()
}

/// True if browsers reach the node with TLS.
pub(crate) fn is_secure(request: &HttpRequest) -> bool {
    public_origin(request).map_or(request.app_config().secure(), |origin| origin.starts_with("https:"))
}

/// What users type before the paths of the node.
pub(crate) fn base_url(request: &HttpRequest) -> String {
    if let Some(ReverseProxy { origin: Some(origin), path, .. }) = settings(request) {
        return format!("{origin}{path}");
    }
    let named = request.headers().get(HOST).and_then(|host| host.to_str().ok());
    let host = named.or(request.uri().authority().map(|authority| authority.as_str())).unwrap_or_default();
    format!("{}://{}", if is_secure(request) { "https" } else { "http" }, host.rsplit("://").next().unwrap_or(host))
}

/// The last address that no trusted proxy has. Those before it are the client's own words.
pub(crate) fn client(request: &HttpRequest) -> Option<IpAddr> {
    let mut client = request.peer_addr()?.ip();
    let trusted = settings(request).map(|settings| settings.trusted.as_slice()).unwrap_or_default();
    let hops = request.headers().get_all(X_FORWARDED_FOR).flat_map(|line| line.as_bytes().split(|byte| *byte == b','));
    for hop in hops.rev() {
        if !trusted.iter().any(|block| block.contains(&client.to_canonical())) {
            break;
        }
        let text = str::from_utf8(hop).ok()?.trim();
        client = text.parse().or_else(|_| text.parse().map(|with_port: SocketAddr| with_port.ip())).ok()?;
    }
    Some(client)
}

/// Removes the public path, unless the proxy has done so. Returns the address to go to if it lacks its last slash.
pub(crate) fn strip_path(request: &mut ServiceRequest) -> Option<String> {
    let path = &settings(request.request()).filter(|settings| !settings.path.is_empty())?.path;
    let rest = request.uri().path_and_query()?.as_str().strip_prefix(path)?;
    if rest.is_empty() {
        return Some(format!("{path}/"));
    }
    let mut parts = request.uri().clone().into_parts();
    parts.path_and_query = Some(rest.parse().ok().filter(|_| rest.starts_with('/'))?);
    let uri = Uri::from_parts(parts).ok()?;
    request.match_info_mut().get_mut().update(&uri);
    request.head_mut().uri = uri;
    None
}
