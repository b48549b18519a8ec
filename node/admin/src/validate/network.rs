use causeway_api::network::{NetworkPath, NetworkProxy, PutNetwork};
use causeway_core::error_code::ErrorCode;
use causeway_core::ids::SealingKeyId;
use causeway_core::instance::SecretReference;
use causeway_core::name::Name;
use causeway_core::network::{MAXIMUM_NETWORK_ENTRIES, NetworkLimits, NetworkSpec, PathSpec, ProxyProtocol, ProxySpec};
use causeway_rocketmq::AllowRule;
use causeway_rocketmq::network::{MAXIMUM_LOGIN_BYTES, is_host_and_port};
use causeway_runtime::secrets::SecretStore;

use crate::http::answer::RequestFault;
use crate::validate::{Faults, reference};

/// Maximum length of an alias, in bytes.
const MAXIMUM_ALIAS_BYTES: usize = 128;

/// Maximum length of an interface name in Linux, in bytes.
const MAXIMUM_INTERFACE_BYTES: usize = 15;

/// Minimum bandwidth limit, in bytes per second. At this rate, a response with messages takes seconds.
const SLOWEST_BYTES: u64 = 64 * 1024;

/// Checks a network, then seals the passwords given as values. `registered` contains the passwords that a change may
/// keep.
///
/// # Errors
/// All faults, in the order of the fields. They never contain a password.
pub fn network(
    request: &PutNetwork,
    registered: Option<&NetworkSpec>,
    secrets: &SecretStore,
    committed: Option<SealingKeyId>,
) -> Result<NetworkSpec, Vec<RequestFault>> {
    let PutNetwork { name, aliases, paths, address_map, allow, limits } = request;
    let mut faults = Faults(Vec::new());
    let name = faults.name("name", name);
    let sizes = [
        ("aliases", aliases.len()),
        ("paths", paths.len()),
        ("address_map", address_map.len()),
        ("allow", allow.len()),
    ];
    for (field, size) in sizes.into_iter().filter(|(_, size)| *size > MAXIMUM_NETWORK_ENTRIES) {
        let message = format!("at most {MAXIMUM_NETWORK_ENTRIES}; {size} were given");
        faults.add(ErrorCode::InvalidRequest, field, message);
    }
    let is_alias = |alias: &&String| {
        (1..=MAXIMUM_ALIAS_BYTES).contains(&alias.len())
            && alias.chars().all(|letter| letter.is_ascii_graphic() && letter != ',')
    };
    if let Some(alias) = aliases.iter().find(|alias| !is_alias(alias)) {
        let message = format!(
            "{alias:?} cannot be one: it is 1 to {MAXIMUM_ALIAS_BYTES} letters, digits and signs without spaces and commas"
        );
        faults.add(ErrorCode::InvalidRequest, "aliases", message);
    }
    if paths.is_empty() {
        faults.add(ErrorCode::InvalidRequest, "paths", "name at least one; {} is that of the node's machine");
    }
    let registered = registered.map_or(&[][..], |spec| &spec.paths);
    let paths = paths.iter().enumerate().map(|(position, path)| {
        let mut refer = |field: &str, proxy: &NetworkProxy| {
            let given = proxy.password.as_ref()?;
            let referred = reference(given, kept(registered, position, path), secrets, committed);
            referred.map_err(|(code, why)| faults.add(code, field, why)).ok()
        };
        let password = path.proxy.as_ref().and_then(|proxy| refer(&format!("paths[{position}].proxy.password"), proxy));
        checked_path(&mut faults, &format!("paths[{position}]"), path, password)
    });
    let paths: Vec<PathSpec> = paths.collect();
    for (from, to) in address_map {
        let are_both = |is: fn(&str) -> bool| is(from) && is(to);
        if !are_both(is_host_and_port) && !are_both(is_host) {
            let message = format!("{from:?} and {to:?} are either both host:port, or both a host");
            faults.add(ErrorCode::InvalidRequest, "address_map", message);
        }
    }
    for (position, rule) in allow.iter().enumerate() {
        if let Err(invalid) = rule.parse::<AllowRule>() {
            faults.add(ErrorCode::InvalidRequest, &format!("allow[{position}]"), invalid);
        }
    }
    check_limits(&mut faults, *limits);
    let (aliases, address_map, allow, limits) = (aliases.clone(), address_map.clone(), allow.clone(), *limits);
    faults.end(name.map(|name| NetworkSpec {
        name,
        aliases,
        paths,
        address_map,
        allow,
        limits,
        extensions: Default::default(),
    }))
}

fn check_limits(faults: &mut Faults, limits: NetworkLimits) {
    let NetworkLimits { connections_per_host, new_connections_per_second, bytes_per_second } = limits;
    for (field, least, given) in [
        ("connections_per_host", 1, connections_per_host.map(u64::from)),
        ("new_connections_per_second", 1, new_connections_per_second.map(u64::from)),
        ("bytes_per_second", SLOWEST_BYTES, bytes_per_second),
    ] {
        if given.is_some_and(|given| given < least) {
            let message = format!("write at least {least}, or leave it out for no limit");
            faults.add(ErrorCode::InvalidRequest, &format!("limits.{field}"), message);
        }
    }
}

/// Password that a path keeps: that of the same user at the same proxy. The same address may belong to different
/// machines in two regions, so if there are several candidates, the region decides, then the position.
fn kept<'a>(registered: &'a [PathSpec], position: usize, path: &NetworkPath) -> Option<&'a SecretReference> {
    let wanted = path.proxy.as_ref()?;
    let same = registered.iter().enumerate().filter_map(|(at, known)| {
        let proxy =
            known.proxy.as_ref().filter(|proxy| proxy.address == wanted.address && proxy.user == wanted.user)?;
        let is_same_region = known.region.as_ref().map(Name::as_str) == path.region.as_deref();
        Some(((is_same_region, at == position), proxy))
    });
    same.max_by_key(|(fit, _)| *fit)?.1.password.as_ref()
}

fn checked_path(faults: &mut Faults, field: &str, path: &NetworkPath, password: Option<SecretReference>) -> PathSpec {
    let NetworkPath { region, proxy, source_address, interface } = path;
    let region = region.as_ref().and_then(|region| faults.name(&format!("{field}.region"), region));
    let is_interface = |name: &&String| {
        (1..=MAXIMUM_INTERFACE_BYTES).contains(&name.len())
            && name.bytes().all(|byte| byte.is_ascii_graphic() && byte != b'/')
    };
    if interface.as_ref().is_some_and(|name| !is_interface(&name)) {
        faults.add(ErrorCode::InvalidRequest, &format!("{field}.interface"), "name one of the machine's, as eth1");
    }
    let proxy = proxy.as_ref().map(|NetworkProxy { protocol, address, user, password: given }| {
        if !is_host_and_port(address) {
            faults.add(ErrorCode::InvalidRequest, &format!("{field}.proxy.address"), "write it as host:port");
        }
        if user.is_some() != given.is_some() {
            let missing = if user.is_some() { "password" } else { "user" };
            let message = "a user and a password come together";
            faults.add(ErrorCode::InvalidRequest, &format!("{field}.proxy.{missing}"), message);
        }
        let is_user = |user: &String| {
            (1..=MAXIMUM_LOGIN_BYTES).contains(&user.len())
                && (*protocol == ProxyProtocol::Socks5 || !user.contains(':'))
        };
        if user.as_ref().is_some_and(|user| !is_user(user)) {
            let message = format!("it is 1 to {MAXIMUM_LOGIN_BYTES} bytes long, and has no colon for HTTP");
            faults.add(ErrorCode::InvalidRequest, &format!("{field}.proxy.user"), message);
        }
        ProxySpec { protocol: *protocol, address: address.clone(), user: user.clone(), password }
    });
    PathSpec { region, proxy, source_address: *source_address, interface: interface.clone() }
}

fn is_host(text: &str) -> bool {
    is_host_and_port(&format!("{text}:1"))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::tests::secret_store;

    fn checked(request: serde_json::Value, registered: Option<&NetworkSpec>) -> Result<NetworkSpec, Vec<String>> {
        let (_directory, secrets) = secret_store();
        let request: PutNetwork = serde_json::from_value(request).unwrap();
        let checked = network(&request, registered, &secrets, None);
        checked.map_err(|faults| faults.into_iter().filter_map(|fault| fault.field).collect())
    }

    #[test]
    fn everything_that_is_wrong_is_reported_at_once() {
        let wrong = json!({
            "name": "a b", "aliases": ["a,b"],
            "paths": [
                { "region": "", "interface": "a/b", "proxy": { "protocol": "http", "address": "x", "user": "a:b" } },
                { "proxy": { "protocol": "socks5", "address": "x:1", "password": { "kept": {} } } },
            ],
            "address_map": { "a:1": "b" }, "allow": ["10.0.0.0/8", "10.0.0.0/99"],
            "limits": { "connections_per_host": 0, "new_connections_per_second": 1, "bytes_per_second": 65_535 },
        });
        let expected = [
            "name",
            "aliases",
            "paths[0].region",
            "paths[0].interface",
            "paths[0].proxy.address",
            "paths[0].proxy.password",
            "paths[0].proxy.user",
            "paths[1].proxy.password",
            "paths[1].proxy.user",
            "address_map",
            "allow[1]",
            "limits.connections_per_host",
            "limits.bytes_per_second",
        ];
        assert_eq!(checked(wrong, None).unwrap_err(), expected);
        assert_eq!(checked(json!({ "name": "n", "paths": [] }), None).unwrap_err(), ["paths"]);
    }

    #[test]
    fn a_password_is_sealed_and_kept_for_the_same_user_of_the_same_proxy() {
        let body = |address: &str, password: serde_json::Value| {
            json!({ "name": "n", "paths": [{ "proxy": {
                "protocol": "socks5", "address": address, "user": "ann", "password": password,
            } }] })
        };
        let made = checked(body("p:1", json!({ "value": "s3cret" })), None).unwrap();
        assert!(matches!(made.passwords().next(), Some(SecretReference::Sealed(_))));
        assert_eq!(checked(body("p:1", json!({ "kept": {} })), Some(&made)), Ok(made.clone()));
        assert_eq!(checked(body("other:1", json!({ "kept": {} })), Some(&made)).unwrap_err().len(), 1);
        assert_eq!(PutNetwork::from(&made).paths[0].proxy.as_ref().unwrap().user.as_deref(), Some("ann"));
    }

    #[test]
    fn one_address_in_two_regions_keeps_two_passwords() {
        let path = |region: Option<&str>, password: &str| {
            let password = if password.is_empty() { json!({ "kept": {} }) } else { json!({ "env": password }) };
            let proxy = json!({ "protocol": "http", "address": "p:1", "user": "ann", "password": password });
            json!({ "region": region, "proxy": proxy })
        };
        let body = |paths: &[serde_json::Value]| json!({ "name": "n", "paths": paths });
        let made = checked(body(&[path(Some("here"), "HERE"), path(Some("there"), "THERE")]), None).unwrap();
        let kept = |paths: &[serde_json::Value]| {
            let spec = checked(body(paths), Some(&made)).unwrap();
            spec.passwords().map(ToString::to_string).collect::<Vec<_>>()
        };
        assert_eq!(kept(&[path(Some("here"), ""), path(Some("there"), "")]), ["env:HERE", "env:THERE"]);
        assert_eq!(kept(&[json!({}), path(Some("there"), ""), path(Some("here"), "")]), ["env:THERE", "env:HERE"]);
        assert_eq!(kept(&[path(Some("here"), ""), path(Some("elsewhere"), "")]), ["env:HERE", "env:THERE"]);
    }
}
