//! Converts a network of the committed state into the settings of a client.

use std::sync::Arc;

use causeway_core::error_code::ErrorCode;
use causeway_core::instance::SecretReference;
use causeway_core::name::Name;
use causeway_core::network::{NetworkSpec, ProxyProtocol, ProxySpec};
use causeway_rocketmq::{Login, Network, NetworkPath, Proxy};
use zeroize::Zeroizing;

use crate::secrets;

/// Paths of a network for nodes of a region, with the passwords of their proxies. Fails if a password cannot be found
/// or a rule is invalid.
pub(super) fn network(
    spec: &NetworkSpec,
    region: &Name,
    reveal: impl Fn(&SecretReference) -> Result<Zeroizing<String>, secrets::Error> + Clone + Send + Sync + 'static,
) -> Result<Network, (ErrorCode, String)> {
    let login = |proxy: &ProxySpec| {
        let (Some(user), Some(password)) = (&proxy.user, &proxy.password) else { return Ok(None) };
        let reported = |error: secrets::Error| (error.code(), format!("password of proxy {}: {error}", proxy.address));
        // Checked now, so that a missing password is reported before the first connection.
        reveal(password).map_err(reported)?;
        let (reveal, reference) = (reveal.clone(), password.clone());
        let password = Arc::new(move || reveal(&reference).map_err(|error| error.to_string()));
        Ok(Some(Login { user: user.clone(), password }))
    };
    let proxy = |proxy: &ProxySpec| {
        let protocol = match proxy.protocol {
            ProxyProtocol::Socks5 => causeway_rocketmq::ProxyProtocol::Socks5,
            ProxyProtocol::Http => causeway_rocketmq::ProxyProtocol::HttpConnect,
        };
        Ok(Proxy { protocol, address: proxy.address.clone(), login: login(proxy)? })
    };
    let here = spec.paths.iter().filter(|path| path.region.as_ref().is_none_or(|only| only == region));
    let paths = here.map(|path| {
        let proxy = path.proxy.as_ref().map(proxy).transpose()?;
        Ok(NetworkPath { proxy, source_address: path.source_address, interface: path.interface.clone() })
    });
    let rules = spec.allow.iter().map(|rule| {
        rule.parse()
            .map_err(|invalid| (ErrorCode::InvalidRequest, format!("rule {rule:?} of {}: {invalid}", spec.name)))
    });
    Ok(Network {
        name: spec.name.to_string(),
        paths: paths.collect::<Result<_, _>>()?,
        address_map: spec.address_map.clone(),
        allow: rules.collect::<Result<_, _>>()?,
        ..Network::default()
    })
}

#[cfg(test)]
mod tests {
    use causeway_core::network::{NetworkLimits, PathSpec};
    use causeway_test_support::replica::name;

    use super::*;

    #[test]
    fn a_node_takes_the_paths_of_its_region_and_those_of_all() {
        let path = |region: Option<&str>, place: &str| {
            let password = SecretReference::Environment(place.to_owned());
            let (address, user, password) = (format!("{place}:1"), Some("ann".to_owned()), Some(password));
            let proxy = Some(ProxySpec { protocol: ProxyProtocol::Http, address, user, password });
            PathSpec { region: region.map(name), proxy, ..PathSpec::default() }
        };
        let mut spec = NetworkSpec {
            name: name("vpc-1"),
            aliases: [].into(),
            paths: vec![path(Some("hohhot"), "near"), path(Some("qingdao"), "far"), path(None, "any")],
            address_map: [].into(),
            allow: Vec::new(),
            limits: NetworkLimits::default(),
            extensions: Default::default(),
        };
        let reveal = |reference: &SecretReference| Ok(Zeroizing::new(format!("that of {reference}")));
        let taken = |spec: &NetworkSpec, region: &str| -> Vec<String> {
            let made = network(spec, &name(region), reveal).unwrap();
            let proxies = made.paths.into_iter().filter_map(|path| path.proxy);
            proxies
                .map(|Proxy { address, login, .. }| format!("{address} {}", *(login.unwrap().password)().unwrap()))
                .collect()
        };
        assert_eq!(taken(&spec, "hohhot"), ["near:1 that of env:near", "any:1 that of env:any"]);
        assert_eq!(taken(&spec, "xian"), ["any:1 that of env:any"]);
        spec.paths.pop();
        assert!(taken(&spec, "xian").is_empty(), "it has a client all the same, and reads through relays");
    }
}
