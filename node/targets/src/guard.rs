//! Decides which addresses targets and sources may connect to.
//!
//! Everybody who may write a rule can make a node call an address. So a host must be on the administrator's
//! allow-list, its name is resolved once, and the connection goes to an address that was checked. An address that is
//! not public must be listed itself: neither a name nor a block such as `0.0.0.0/0` opens it.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use causeway_core::error_code::ErrorCode;
use causeway_core::privacy::Reason;
use causeway_rocketmq::AllowRule;
use causeway_rocketmq::network::race;
use ipnet::IpNet;
use tokio::net::{TcpStream, lookup_host};
use tokio::time::timeout;

use crate::Outcome;

/// Timeout for resolving a name, and for connecting.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// Blocks that are not public, by IANA's registries of special-purpose addresses. `100.64.0.0/10` holds Alibaba Cloud's
/// metadata service, `169.254.0.0/16` that of other clouds.
static RESERVED: LazyLock<Vec<IpNet>> = LazyLock::new(|| {
    let ipv4 = "0.0.0.0/8 10.0.0.0/8 100.64.0.0/10 127.0.0.0/8 169.254.0.0/16 172.16.0.0/12 192.0.0.0/24 192.0.2.0/24 \
                192.88.99.0/24 192.168.0.0/16 198.18.0.0/15 198.51.100.0/24 203.0.113.0/24 224.0.0.0/3";
    // Everything outside 2000::/3, and inside it Teredo, documentation and 6to4.
    let ipv6 = "::/3 4000::/2 8000::/1 2001::/23 2001:db8::/32 2002::/16 3fff::/20";
    ipv4.split_whitespace().chain(ipv6.split_whitespace()).filter_map(|block| block.parse().ok()).collect()
});

/// A host, by name or address, and a port.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Address {
    /// An IPv6 address has no brackets.
    pub host: String,
    pub port: u16,
}

impl Address {
    /// Parses `HOST`, `HOST:PORT` or `[IPv6]:PORT`.
    #[must_use]
    pub fn parse(text: &str, default_port: u16) -> Option<Self> {
        let authority: http::uri::Authority = text.trim().parse().ok().filter(|_| !text.contains('@'))?;
        let host = authority.host().trim_matches(['[', ']']).to_ascii_lowercase();
        let has_port = authority.as_str().len() > authority.host().len();
        let port = if has_port { authority.port_u16()? } else { default_port };
        (!host.is_empty() && port > 0).then_some(Self { host, port })
    }
}

impl fmt::Display for Address {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { host, port } = self;
        if host.contains(':') { write!(formatter, "[{host}]:{port}") } else { write!(formatter, "{host}:{port}") }
    }
}

/// Reason why there is no connection.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Error {
    NotAllowed(String),
    Unreachable(Reason),
}

impl fmt::Display for Error {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Self::NotAllowed(why) => why,
            Self::Unreachable(why) => why.whole(),
        })
    }
}

impl std::error::Error for Error {}

impl From<Error> for Outcome {
    fn from(error: Error) -> Self {
        match error {
            Error::NotAllowed(why) => Self::Blocked { code: ErrorCode::DestinationNotAllowed, why: why.into() },
            Error::Unreachable(why) => Self::again(why),
        }
    }
}

/// The allow-list. Cheap to clone; the default allows nothing.
#[derive(Debug, Clone, Default)]
pub struct Guard(Arc<[AllowRule]>);

impl Guard {
    /// Rules that this build cannot read allow nothing.
    #[must_use]
    pub fn new(rules: &[String]) -> Self {
        Self(rules.iter().filter_map(|rule| rule.parse().ok()).collect())
    }

    /// Checks what is known without resolving a name.
    ///
    /// # Errors
    /// [`Error::NotAllowed`] if no address of this host can be allowed.
    pub fn check(&self, address: &Address) -> Result<(), Error> {
        let could_hold_it =
            |rule: &AllowRule| rule.block().is_some_and(|block| rule.allows(&block.addr().to_string(), address.port));
        let is_possible = match address.host.parse() {
            Ok(ip) => self.allows(address, ip),
            Err(_) => self.0.iter().any(|rule| rule.allows(&address.host, address.port) || could_hold_it(rule)),
        };
        if is_possible { Ok(()) } else { Err(not_listed(address)) }
    }

    /// True if a connection may go to `ip`, which is an address of the host.
    #[must_use]
    pub fn allows(&self, address: &Address, ip: IpAddr) -> bool {
        let ip = embedded_ipv4(ip).map_or(ip, IpAddr::V4);
        let mut listing = self.0.iter().filter(|rule| rule.allows(&ip.to_string(), address.port));
        match RESERVED.iter().find(|reserved| reserved.contains(&ip)) {
            Some(reserved) => listing.any(|rule| rule.block().is_some_and(|block| reserved.contains(&block))),
            None => listing.next().is_some() || self.0.iter().any(|rule| rule.allows(&address.host, address.port)),
        }
    }

    /// Resolves a host, and returns those of its addresses that are allowed: at least one.
    ///
    /// # Errors
    /// [`Error`].
    pub async fn resolve(&self, address: &Address) -> Result<Vec<SocketAddr>, Error> {
        self.check(address)?;
        let unknown =
            |why: &dyn fmt::Display| Error::Unreachable(format!("{} is not found: {why}", address.host).into());
        let found = timeout(CONNECT_TIMEOUT, lookup_host((address.host.as_str(), address.port))).await;
        let found = found.map_err(|_| unknown(&"no answer in time"))?.map_err(|error| unknown(&error))?;
        let (allowed, refused): (Vec<_>, Vec<_>) = found.partition(|found| self.allows(address, found.ip()));
        match refused.first() {
            _ if !allowed.is_empty() => Ok(allowed),
            Some(refused) if RESERVED.iter().any(|reserved| reserved.contains(&refused.ip())) => {
                Err(Error::NotAllowed(format!(
                    "{} is at {refused}, which is not public, so the allow-list must have that address: causeway target \
                     allow {refused}",
                    address.host
                )))
            }
            Some(_) => Err(not_listed(address)),
            None => Err(unknown(&"it has no address")),
        }
    }

    /// Checks a host to which a proxy connects. A name that only the proxy can resolve must be listed as a name.
    pub(crate) async fn check_for_proxy(&self, address: &Address) -> Result<(), Error> {
        match self.resolve(address).await {
            Err(Error::Unreachable(_)) if self.0.iter().any(|rule| rule.allows(&address.host, address.port)) => Ok(()),
            resolved => resolved.map(drop),
        }
    }

    /// Connects to the first allowed address of a host that answers.
    ///
    /// # Errors
    /// [`Error`].
    pub async fn connect(&self, address: &Address) -> Result<TcpStream, Error> {
        let stream = connect_to_any(address, self.resolve(address).await?).await?;
        // Only costs time if it fails.
        let _ = stream.set_nodelay(true);
        Ok(stream)
    }

    /// An allowed address of a host, for libraries that connect by themselves and would wait for a silent one. Of
    /// several, it is the first that accepts a connection.
    ///
    /// # Errors
    /// [`Error`].
    pub async fn choose(&self, address: &Address) -> Result<SocketAddr, Error> {
        choose_among(address, self.resolve(address).await?).await
    }
}

async fn choose_among(address: &Address, allowed: Vec<SocketAddr>) -> Result<SocketAddr, Error> {
    if let [only] = allowed.as_slice() {
        return Ok(*only);
    }
    connect_to_any(address, allowed).await?.peer_addr().map_err(|error| unreachable(address, error))
}

async fn connect_to_any(address: &Address, allowed: Vec<SocketAddr>) -> Result<TcpStream, Error> {
    match timeout(CONNECT_TIMEOUT, race(allowed, CONNECT_TIMEOUT, TcpStream::connect)).await {
        Ok(connected) => connected.map_err(|error| unreachable(address, error)),
        Err(_) => Err(unreachable(address, format!("no answer within {} s", CONNECT_TIMEOUT.as_secs()))),
    }
}

pub(crate) fn unreachable(address: &Address, why: impl fmt::Display) -> Error {
    let public = Reason::public(format!("{address} is unreachable"));
    Error::Unreachable(public.with_private(format!("{address} is unreachable: {why}")))
}

fn not_listed(address: &Address) -> Error {
    Error::NotAllowed(format!(
        "{address} is not on the allow-list; an administrator adds it with: causeway target allow {address}"
    ))
}

/// The IPv4 address that an IPv6 address stands for: mapped, or translated by NAT64.
fn embedded_ipv4(ip: IpAddr) -> Option<Ipv4Addr> {
    let IpAddr::V6(ip) = ip else { return None };
    match ip.octets() {
        [0, 0x64, 0xff, 0x9b, 0, 0, 0, 0, 0, 0, 0, 0, a, b, c, d] => Some(Ipv4Addr::new(a, b, c, d)),
        _ => ip.to_ipv4_mapped(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn guard(rules: &str) -> Guard {
        let rules: Vec<String> = rules.split_whitespace().map(str::to_owned).collect();
        let guard = Guard::new(&rules);
        assert_eq!(guard.0.len(), rules.len(), "{rules:?}");
        guard
    }

    /// The check is a pure function: nothing here opens a connection.
    #[test]
    fn addresses_are_allowed_as_the_table_says() {
        const EVERYTHING: &str = "0.0.0.0/0 [::/0] *.example.com";
        assert_eq!(RESERVED.len(), 21);
        for (rules, host, ip, expected) in [
            ("", "hooks.example.com:443", "93.184.216.34", false),
            ("hooks.example.com", "hooks.example.com:443", "93.184.216.34", true),
            ("hooks.example.com:443", "hooks.example.com:80", "93.184.216.34", false),
            ("*.example.com", "hooks.example.org:443", "93.184.216.34", false),
            ("93.184.216.0/24", "hooks.example.org:443", "93.184.216.34", true),
            (EVERYTHING, "hooks.example.org:443", "93.184.216.34", true),
            (EVERYTHING, "hooks.example.org:443", "2606:2800:220:1::1", true),
            (EVERYTHING, "hooks.example.com:80", "64:ff9b::5db8:d822", true),
            (EVERYTHING, "hooks.example.com:80", "127.0.0.1", false),
            (EVERYTHING, "hooks.example.com:80", "0.0.0.0", false),
            (EVERYTHING, "hooks.example.com:80", "10.1.2.3", false),
            (EVERYTHING, "hooks.example.com:80", "172.31.255.255", false),
            (EVERYTHING, "hooks.example.com:80", "172.32.0.1", true),
            (EVERYTHING, "hooks.example.com:80", "192.168.0.1", false),
            (EVERYTHING, "hooks.example.com:80", "169.254.169.254", false),
            (EVERYTHING, "hooks.example.com:80", "100.100.100.200", false),
            (EVERYTHING, "hooks.example.com:80", "224.0.0.1", false),
            (EVERYTHING, "hooks.example.com:80", "255.255.255.255", false),
            (EVERYTHING, "hooks.example.com:80", "::1", false),
            (EVERYTHING, "hooks.example.com:80", "::", false),
            (EVERYTHING, "hooks.example.com:80", "fd00:ec2::254", false),
            (EVERYTHING, "hooks.example.com:80", "fe80::1", false),
            (EVERYTHING, "hooks.example.com:80", "::ffff:127.0.0.1", false),
            (EVERYTHING, "hooks.example.com:80", "64:ff9b::a9fe:a9fe", false),
            (EVERYTHING, "hooks.example.com:80", "2002:7f00:1::", false),
            ("db.internal", "db.internal:5432", "10.0.0.5", false),
            ("10.0.0.0/8:5432", "db.internal:5432", "10.0.0.5", true),
            ("10.0.0.0/8:5432", "db.internal:22", "10.0.0.5", false),
            ("10.0.0.0/7", "db.internal:5432", "10.0.0.5", false),
            ("127.0.0.1:8080", "localhost:8080", "127.0.0.1", true),
            ("127.0.0.1:8080", "localhost:8080", "127.0.0.2", false),
            ("[fd00::/8]", "db.internal:5432", "fd00::5", true),
        ] {
            let allowed = guard(rules).allows(&Address::parse(host, 0).unwrap(), ip.parse().unwrap());
            assert_eq!(allowed, expected, "{host} at {ip} with {rules:?}");
        }
    }

    #[test]
    fn a_host_that_cannot_be_allowed_is_refused_without_a_lookup() {
        let check = |rules, host| guard(rules).check(&Address::parse(host, 443).unwrap()).is_ok();
        assert!(check("*.example.com", "a.example.com") && !check("*.example.com", "example.org"));
        assert!(check("10.0.0.0/8:443", "db.internal") && !check("10.0.0.0/8:5432", "db.internal"));
        assert!(check("10.0.0.0/8", "10.0.0.5") && !check("0.0.0.0/0", "10.0.0.5") && !check("", "example.org"));
    }

    #[test]
    fn addresses_are_parsed_with_and_without_a_port() {
        let parse = |text| Address::parse(text, 5432).map(|address| address.to_string());
        assert_eq!(parse(" DB.example ").as_deref(), Some("db.example:5432"));
        assert_eq!(parse("[::1]:1").as_deref(), Some("[::1]:1"));
        for wrong in ["", "a:b", "a:70000", "a:0", "user:password@a", "a/b", "http://a"] {
            assert_eq!(parse(wrong), None, "{wrong}");
        }
    }

    #[tokio::test]
    async fn a_silent_address_leaves_time_to_the_next_one() {
        let socket = tokio::net::TcpSocket::new_v4().unwrap();
        socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
        let full = socket.listen(0).unwrap();
        let silent = full.local_addr().unwrap();
        // The kernel drops further attempts once the queue of accepted connections is full.
        let mut waiting = Vec::new();
        while let Ok(stream) = timeout(Duration::from_millis(200), TcpStream::connect(silent)).await {
            waiting.push(stream.unwrap());
        }
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (host, second) = (Address::parse("two", 1).unwrap(), listener.local_addr().unwrap());
        assert_eq!(choose_among(&host, vec![silent, second]).await, Ok(second));
    }
}
