//! Adds security headers to every response, and rejects requests from foreign pages before anything else is checked.
//!
//! Without TLS the API is bound to loopback, but a browser on the same machine also runs pages of other sites. Such a
//! page could use a host name of its own that resolves to this machine (DNS rebinding), which the header `Host`
//! reveals, or send requests from its own origin, which the header `Origin` reveals.

use std::net::{IpAddr, Ipv6Addr};

use actix_web::body::{EitherBody, MessageBody};
use actix_web::dev::{ServiceRequest, ServiceResponse};
use actix_web::http::header::{self, HeaderMap, HeaderName, HeaderValue};
use actix_web::middleware::Next;
use actix_web::{HttpResponse, ResponseError};

use super::reverse_proxy;
use crate::http::answer::Error;

/// Allows the page to load its own files and to use its own API, nothing else.
const CONTENT_SECURITY_POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; \
     connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; \
     require-trusted-types-for 'script'";

/// Middleware: checks `Host` and `Origin`, then adds the security headers to any response.
pub(crate) async fn protect<B: MessageBody>(
    mut request: ServiceRequest,
    next: Next<B>,
) -> Result<ServiceResponse<EitherBody<B>>, actix_web::Error> {
    if let Some(location) = reverse_proxy::strip_path(&mut request) {
        return Ok(request
            .into_response(HttpResponse::TemporaryRedirect().insert_header((header::LOCATION, location)).finish())
            .map_into_right_body());
    }
    // A webhook is meant for other sites. Its token is in the request, so a foreign page gains nothing.
    let checked = if request.path() == causeway_bus::source::webhook::PATH || is_public(&request) {
        Ok(())
    } else if request.app_config().secure() {
        check_encrypted(request.headers())
    } else {
        check(request.headers(), request.uri().host())
    };
    let mut response = match checked {
        Ok(()) => next.call(request).await?.map_into_left_body(),
        Err(error) => request.into_response(error.error_response()).map_into_right_body(),
    };
    add_headers(response.headers_mut());
    Ok(response)
}

/// True for a request from a page at the public address, and for one to that host from no page.
fn is_public(request: &ServiceRequest) -> bool {
    let Some(public) = reverse_proxy::public_origin(request.request()) else { return false };
    let text = |name| request.headers().get(name).map(|value| value.to_str().unwrap_or_default());
    let host = |text: &str| Some(text.parse::<actix_web::http::Uri>().ok()?.host()?.to_ascii_lowercase());
    text(header::ORIGIN).map_or_else(|| text(header::HOST).and_then(host) == host(public), |origin| origin == public)
}

/// Checks only the origin. With TLS a browser accepts only host names of the certificate, so no page can reach this
/// node through another name.
fn check_encrypted(headers: &HeaderMap) -> Result<(), Error> {
    let text = |name| headers.get(name).map(|value| value.to_str().unwrap_or_default());
    match text(header::ORIGIN) {
        Some(origin) if origin.strip_prefix("https://") != text(header::HOST) => {
            Err(Error::Foreign(format!("a page of another origin, {}, may not use this API", shown(origin))))
        }
        _ => Ok(()),
    }
}

fn check(headers: &HeaderMap, host_of_target: Option<&str>) -> Result<(), Error> {
    // EventBridge's Python SDK sends its endpoint in `Host` as configured, including the scheme.
    let host = headers.get(header::HOST).map(|value| value.to_str().unwrap_or_default());
    let host = host.map(|host| host.strip_prefix("http://").unwrap_or(host));
    if let Some(named) = host.or(host_of_target).filter(|named| !is_loopback(named)) {
        let message = format!("this API answers only to loopback names such as localhost, not to {}", shown(named));
        return Err(Error::Foreign(message));
    }
    let Some(origin) = headers.get(header::ORIGIN).map(|value| value.to_str().unwrap_or_default()) else {
        return Ok(());
    };
    if origin.strip_prefix("http://").is_some_and(|from| host == Some(from)) {
        return Ok(());
    }
    Err(Error::Foreign(format!("a page of another origin, {}, may not use this API", shown(origin))))
}

/// Shortens a foreign text and removes non-printable characters, so that a response can quote it.
fn shown(text: &str) -> String {
    text.chars().filter(char::is_ascii_graphic).take(80).collect()
}

/// True if a `Host` value names a loopback address, with any port, because a tunnel changes the port.
fn is_loopback(host: &str) -> bool {
    let name = match host.strip_prefix('[') {
        Some(rest) => {
            let Some((address, port)) = rest.split_once(']') else { return false };
            if !(port.is_empty() || port.strip_prefix(':').is_some_and(is_port)) {
                return false;
            }
            return address.parse() == Ok(Ipv6Addr::LOCALHOST);
        }
        None => match host.split_once(':') {
            Some((name, port)) if is_port(port) => name,
            Some(_) => return false,
            None => host,
        },
    };
    name.eq_ignore_ascii_case("localhost") || name.parse().is_ok_and(|address: IpAddr| address.is_loopback())
}

fn is_port(text: &str) -> bool {
    text.parse::<u16>().is_ok()
}

fn add_headers(headers: &mut HeaderMap) {
    let fixed: [(HeaderName, &'static str); 6] = [
        (header::CONTENT_SECURITY_POLICY, CONTENT_SECURITY_POLICY),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (header::X_FRAME_OPTIONS, "DENY"),
        (header::REFERRER_POLICY, "no-referrer"),
        (HeaderName::from_static("cross-origin-opener-policy"), "same-origin"),
        (HeaderName::from_static("cross-origin-resource-policy"), "same-origin"),
    ];
    for (name, value) in fixed {
        headers.insert(name, HeaderValue::from_static(value));
    }
    if !headers.contains_key(header::CACHE_CONTROL) {
        headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
    }
}

#[cfg(test)]
mod tests {
    use actix_web::http::header::{HOST, HeaderMap, HeaderValue, ORIGIN};

    use super::{check, is_loopback};

    #[test]
    fn only_loopback_names_pass() {
        for good in ["localhost", "localhost:7500", "LOCALHOST:1", "127.0.0.1", "127.0.0.9:80", "[::1]", "[::1]:7500"] {
            assert!(is_loopback(good), "{good}");
        }
        for bad in [
            "",
            "evil.example",
            "localhost.evil.example",
            "127.0.0.1.evil.example",
            "10.0.0.1:7500",
            "[::2]",
            "[::1",
            "[::1]evil",
            "localhost:",
            "localhost:x",
            "localhost@evil",
            "2130706433",
            "0.0.0.0",
        ] {
            assert!(!is_loopback(bad), "{bad}");
        }
    }

    #[test]
    fn with_tls_any_name_will_do_and_only_the_own_page() {
        for (host, origin, good) in [
            ("causeway.example", None, true),
            ("causeway.example:7500", Some("https://causeway.example:7500"), true),
            ("causeway.example", Some("http://causeway.example"), false),
            ("causeway.example", Some("https://evil.example"), false),
        ] {
            assert_eq!(super::check_encrypted(&headers(host, origin)).is_ok(), good, "{host} {origin:?}");
        }
    }

    fn headers(host: &'static str, origin: Option<&'static str>) -> HeaderMap {
        let mut headers = HeaderMap::new();
        headers.insert(HOST, HeaderValue::from_static(host));
        if let Some(origin) = origin {
            headers.insert(ORIGIN, HeaderValue::from_static(origin));
        }
        headers
    }

    #[test]
    fn only_the_own_page_may_ask() {
        for origin in [None, Some("http://localhost:7500")] {
            assert!(check(&headers("localhost:7500", origin), None).is_ok(), "{origin:?}");
        }
        for origin in ["null", "http://localhost:3000", "https://localhost:7500", "http://evil.example", ""] {
            assert!(check(&headers("localhost:7500", Some(origin)), None).is_err(), "{origin}");
        }
        assert!(check(&headers("evil.example:7500", None), None).is_err());
        assert!(check(&HeaderMap::new(), Some("evil.example")).is_err());
    }
}
