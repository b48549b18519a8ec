//! Network paths to a cluster that is not openly reachable: proxies, source addresses or interfaces, address mapping,
//! and an allow-list.
//!
//! A [`Network`] tries its [`NetworkPath`]s in order and takes the first that works. [`allow_rule`] and [`refusals`]
//! hold the allow-list and the connections that it refused; [`limiter`] and [`bandwidth`] hold the limits.

pub mod allow_rule;
mod bandwidth;
pub mod limiter;
mod proxy;
mod race;
mod refusals;
mod silence;

use std::collections::BTreeMap;
use std::fmt;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use tokio::net::{TcpSocket, TcpStream, lookup_host};

pub use self::allow_rule::AllowRule;
pub use self::bandwidth::Held;
pub(crate) use self::bandwidth::Throttle;
pub(crate) use self::limiter::{Admission, ConnectionSlot};
pub use self::limiter::{Limiter, Limits, Tally};
use self::proxy::Failure;
pub use self::proxy::{Login, MAXIMUM_LOGIN_BYTES, Proxy, ProxyProtocol};
pub use self::race::race;
pub use self::refusals::{Refusals, Refused};
pub(crate) use self::silence::FirstAnswer;
use crate::error::Error;

/// Number of allow rules listed in an error message.
const LISTED_RULES: usize = 8;

/// Rules for making connections. The default connects directly to any address.
#[derive(Debug, Clone)]
pub struct Network {
    /// Name used in messages.
    pub name: String,
    /// Paths, tried in this order.
    pub paths: Vec<NetworkPath>,
    /// Replacement for an advertised address: `host:port`, or a host for all of its ports.
    pub address_map: BTreeMap<String, String>,
    /// Allowed addresses; everything if empty. Does not apply to the proxies themselves.
    pub allow: Vec<AllowRule>,
    /// Connection and bandwidth limits, shared by all clients of this network.
    pub limiter: Limiter,
    /// Records connections that the allow-list refused.
    pub refusals: Refusals,
}

/// One path to the cluster.
#[derive(Debug, Clone, Default)]
pub struct NetworkPath {
    /// Proxy to connect through; `None` for a direct connection.
    pub proxy: Option<Proxy>,
    /// Local address to bind to.
    pub source_address: Option<IpAddr>,
    /// Local interface to bind to.
    pub interface: Option<String>,
}

impl Default for Network {
    fn default() -> Self {
        Self {
            name: String::new(),
            paths: vec![NetworkPath::default()],
            address_map: BTreeMap::new(),
            allow: Vec::new(),
            limiter: Limiter::default(),
            refusals: Refusals::default(),
        }
    }
}

impl Network {
    /// All problems of these settings.
    #[must_use]
    pub fn faults(&self) -> Vec<String> {
        let mut faults = Vec::new();
        for Proxy { address, login, .. } in self.paths.iter().filter_map(|path| path.proxy.as_ref()) {
            if !is_host_and_port(address) {
                faults.push(format!("proxy `{address}` is not host:port"));
            }
            if login.as_ref().is_some_and(|login| !login.fits()) {
                faults.push(format!(
                    "user and password of proxy {address} must have 1 to {MAXIMUM_LOGIN_BYTES} bytes each"
                ));
            }
        }
        faults
    }

    /// Maps an advertised address to the one to connect to.
    pub(crate) fn mapped_address(&self, address: &str) -> String {
        if let Some(target) = self.address_map.get(address) {
            return target.clone();
        }
        let host = address.rsplit_once(':').and_then(|(host, port)| Some((self.address_map.get(host)?, port)));
        host.map_or_else(|| address.to_owned(), |(host, port)| format!("{host}:{port}"))
    }

    /// Waits until the limits allow another connection to this address.
    pub(crate) async fn admit(&self, target: &str, timeout: Duration) -> Result<Admission, Error> {
        let host = target.rsplit_once(':').map_or(target, |(host, _)| host);
        self.limiter.admit(host, timeout).await.map_err(|reached| Error::LimitReached {
            address: target.to_owned(),
            network: self.name.clone(),
            limit: reached.to_string(),
        })
    }

    /// Resolves the socket addresses to dial on a path: those of the target, or those of the proxy.
    pub(crate) async fn resolve(&self, path: &NetworkPath, target: &str) -> Result<Vec<SocketAddr>, Error> {
        let (host, port) = split(target)?;
        if let Some(proxy) = &path.proxy {
            // The proxy resolves the name, so only the name can be checked.
            if !self.is_allowed(host, port) {
                return Err(self.not_allowed(target));
            }
            let found = lookup_host(&proxy.address).await;
            return Ok(found.map_err(|error| Error::unreachable(target, proxy_reason(proxy, &error)))?.collect());
        }
        let found = lookup_host(target).await.map_err(|error| Error::unreachable(target, error))?;
        let found: Vec<SocketAddr> = found.collect();
        let may =
            |address: &SocketAddr| self.is_allowed(host, port) || self.is_allowed(&address.ip().to_string(), port);
        let allowed: Vec<SocketAddr> = found.iter().copied().filter(may).collect();
        if allowed.is_empty() && !found.is_empty() { Err(self.not_allowed(target)) } else { Ok(allowed) }
    }

    fn is_allowed(&self, host: &str, port: u16) -> bool {
        self.allow.is_empty() || self.allow.iter().any(|rule| rule.allows(host, port))
    }

    /// Records a refused connection and returns the error.
    fn not_allowed(&self, target: &str) -> Error {
        let mut rules: Vec<String> = self.allow.iter().take(LISTED_RULES).map(ToString::to_string).collect();
        let more = self.allow.len().saturating_sub(LISTED_RULES);
        rules.extend((more > 0).then(|| format!("{more} more")));
        let (address, network, rules) = (target.to_owned(), self.name.clone(), rules.join(", "));
        self.refusals.add(Refused { network: network.clone(), rules: rules.clone(), address: address.clone() });
        Error::NotAllowed { address, network, rules }
    }
}

/// Connects to `target` over a path, using the first socket address that answers. `time` is what the caller waits at
/// most: all addresses are tried within it.
pub(crate) async fn open(
    path: &NetworkPath,
    target: &str,
    mut addresses: Vec<SocketAddr>,
    time: Duration,
) -> Result<(TcpStream, FirstAnswer), Error> {
    silence::put_last(&mut addresses);
    let has_choice = addresses.len() > 1;
    let opened = race(addresses, time, |address| dial(path, address)).await.map(|stream| {
        let answer = FirstAnswer(stream.peer_addr().ok().filter(|_| has_choice));
        (stream, answer)
    });
    let Some(proxy) = &path.proxy else { return opened.map_err(|error| Error::unreachable(target, error)) };
    let (mut stream, mut answer) = opened.map_err(|error| Error::unreachable(target, proxy_reason(proxy, &error)))?;
    let (host, port) = split(target)?;
    match proxy.connect(&mut stream, host, port).await {
        Ok(()) => {
            // The proxy has answered, whatever the server does.
            answer.record(1);
            Ok((stream, answer))
        }
        Err(denied @ Failure::Denied(_)) => {
            Err(Error::ProxyDenied { address: target.to_owned(), reason: proxy_reason(proxy, &denied) })
        }
        Err(other) => Err(Error::unreachable(target, proxy_reason(proxy, &other))),
    }
}

fn proxy_reason(proxy: &Proxy, why: &dyn fmt::Display) -> String {
    format!("proxy {}: {why}", proxy.address)
}

/// True for `host:port`, with IPv6 hosts in brackets. [`crate::address`] reads addresses that people type.
#[must_use]
pub fn is_host_and_port(text: &str) -> bool {
    let Some((host, port)) = text.rsplit_once(':') else { return false };
    let (host, signs) = match host.strip_prefix('[') {
        Some(rest) => match rest.strip_suffix(']') {
            Some(inner) => (inner, ".:%-_"),
            None => return false,
        },
        None => (host, ".-_"),
    };
    !host.is_empty()
        && host.len() <= 255
        && host.chars().all(|letter| letter.is_alphanumeric() || signs.contains(letter))
        && port.bytes().all(|byte| byte.is_ascii_digit())
        && port.parse::<u16>().is_ok_and(|port| port != 0)
}

/// Splits `host:port`. IPv6 hosts lose their brackets; brokers advertise them without any.
fn split(target: &str) -> Result<(&str, u16), Error> {
    let parts = target.rsplit_once(':').filter(|(host, _)| !host.is_empty());
    let parts = parts.and_then(|(host, port)| Some((host, port.parse().ok()?)));
    let (host, port) = parts.ok_or_else(|| Error::unreachable(target, "it is not host:port"))?;
    Ok((host.strip_prefix('[').and_then(|host| host.strip_suffix(']')).unwrap_or(host), port))
}

async fn dial(path: &NetworkPath, address: SocketAddr) -> io::Result<TcpStream> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4()? } else { TcpSocket::new_v6()? };
    if let Some(interface) = &path.interface {
        let with_source = |error: io::Error| io::Error::new(error.kind(), format!("interface {interface}: {error}"));
        socket.bind_device(Some(interface.as_bytes())).map_err(with_source)?;
    }
    if let Some(source) = path.source_address {
        let with_source = |error: io::Error| io::Error::new(error.kind(), format!("source address {source}: {error}"));
        socket.bind(SocketAddr::new(source, 0)).map_err(with_source)?;
    }
    socket.connect(address).await
}

#[cfg(test)]
#[path = "network/tests.rs"]
mod tests;
