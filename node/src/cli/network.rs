//! `causeway network ...`

use std::io::BufRead;

use causeway_api::SecretInput;
use causeway_api::network::{NetworkPath, NetworkProxy, NetworkView, PutNetwork};
use causeway_core::format::time;
use causeway_core::network::{NetworkLimits, ProxyProtocol};
use serde_json::{Value, json};

use crate::cli::Session;
use crate::cli::args::Format;
use crate::cli::args::network::{LimitArguments, NetworkArguments, NetworkCommand, NetworkRemovals};
use crate::cli::exit::{Exit, Failure};
use crate::cli::http::segment;
use crate::cli::instance::secrets;
use crate::cli::language::own;
use crate::cli::stream_text::{done, effects, query};
use crate::cli::table::{Column, Table};

/// Executes the command.
///
/// # Errors
/// [`Failure`].
pub fn execute(session: &mut Session, command: NetworkCommand) -> Result<Exit, Failure> {
    let input = &mut std::io::stdin().lock();
    match command {
        NetworkCommand::Add { name, settings, change } => {
            let nothing = PutNetwork {
                name,
                aliases: [].into(),
                paths: Vec::new(),
                address_map: [].into(),
                allow: Vec::new(),
                limits: NetworkLimits::default(),
            };
            let mut body = changed(nothing, settings, NetworkRemovals::default(), input)?;
            if body.paths.is_empty() {
                body.paths.push(NetworkPath::default());
            }
            let answer = session.api.post(&format!("/v1/networks{}", query(change.dry_run)), Some(&body))?;
            if change.dry_run {
                return effects(session, &answer);
            }
            let name = &body.name;
            let next = format!("  an instance takes it with: causeway instance update INSTANCE --network {name}");
            done(session, &answer, format!("network {name} is added\n{next}"))
        }
        NetworkCommand::Update { name, settings, removals, change } => {
            if settings == NetworkArguments::default() && removals == NetworkRemovals::default() {
                return Err(Failure::usage("say what changes, for example --path socks5://HOST:PORT"));
            }
            let path = path(&name);
            let before: NetworkView = session.api.get(&path).and_then(|answer| session.api.read(&answer))?;
            let (version, was_limited) = (before.version, !before.allow.is_empty());
            let body = changed(before.into_request(), settings, removals, input)?;
            let answer = session.api.put(&format!("{path}{}", query(change.dry_run)), version, &body)?;
            if change.dry_run {
                return effects(session, &answer);
            }
            let after: NetworkView = session.api.read(&answer)?;
            let is = if after.version == version { "is like that already" } else { "is changed" };
            let open = if was_limited && after.allow.is_empty() { "; all addresses are allowed now" } else { "" };
            done(session, &answer, format!("network {name} {is}{open}"))
        }
        NetworkCommand::List => list(session),
        NetworkCommand::Show { name } => show(session, &name),
        NetworkCommand::Delete { name, change } => {
            let answer = session.api.delete(&format!("{}{}", path(&name), query(change.dry_run)))?;
            effects(session, &answer)
        }
    }
}

fn path(name: &str) -> String {
    format!("/v1/networks/{}", segment(name))
}

/// Applies the options to a network and keeps all other settings.
fn changed(
    mut network: PutNetwork,
    typed: NetworkArguments,
    removals: NetworkRemovals,
    input: &mut dyn BufRead,
) -> Result<PutNetwork, Failure> {
    let NetworkArguments { paths, password, address_map, allow, aliases, limits } = typed;
    let [password, ..] = secrets([password, None, None], input)?;
    expect_there(&network, &removals)?;
    let known: Vec<String> = proxies(&mut network).filter_map(|proxy| proxy.user.clone()).collect();
    if !paths.is_empty() {
        if network.paths.iter().any(|path| path.region.is_some() || is_of_the_machine(path)) {
            return Err(Failure::usage(format!(
                "network {} has paths by region, source address or interface, and these are said in a file only",
                network.name
            ))
            .advise("causeway export > FILE, and then: causeway apply -f FILE"));
        }
        network.paths = paths.iter().map(|path| typed_path(path)).collect::<Result<_, _>>()?;
    }
    let mut has_user = false;
    for proxy in proxies(&mut network) {
        let Some(user) = &proxy.user else { continue };
        has_user = true;
        if password.is_none() && !known.contains(user) {
            return Err(Failure::usage(format!("user {user} needs a password: say where it is with --password")));
        }
        proxy.password = password.clone().or(Some(SecretInput::Kept {}));
    }
    if password.is_some() && !has_user {
        return Err(Failure::usage("a password needs a user: write --path socks5://USER@HOST:PORT"));
    }
    network.address_map.retain(|from, _| !removals.addresses.contains(from));
    network.address_map.extend(address_map);
    network.allow.retain(|rule| !removals.rules.contains(rule) && !allow.contains(rule));
    network.allow.extend(allow);
    network.aliases.retain(|alias| !removals.names.contains(alias));
    network.aliases.extend(aliases);
    network.limits = changed_limits(network.limits, limits);
    Ok(network)
}

fn proxies(network: &mut PutNetwork) -> impl Iterator<Item = &mut NetworkProxy> {
    network.paths.iter_mut().filter_map(|path| path.proxy.as_mut())
}

/// Rejects the removal of something that does not exist: after a typing error, an address would stay allowed.
fn expect_there(network: &PutNetwork, removals: &NetworkRemovals) -> Result<(), Failure> {
    let missing = [
        removals.addresses.iter().find(|from| !network.address_map.contains_key(*from)).map(|from| ("address", from)),
        removals.rules.iter().find(|rule| !network.allow.contains(rule)).map(|rule| ("rule", rule)),
        removals.names.iter().find(|alias| !network.aliases.contains(*alias)).map(|alias| ("alias", alias)),
    ];
    let Some((what, name)) = missing.into_iter().flatten().next() else { return Ok(()) };
    let failure = Failure::usage(format!("network {} has no {what} {name}", network.name));
    Err(failure.advise(format!("see what it has: causeway network show {}", network.name)))
}

/// Applies the limits that were typed; 0 removes a limit.
fn changed_limits(before: NetworkLimits, typed: LimitArguments) -> NetworkLimits {
    fn changed<T: Default + PartialEq>(before: Option<T>, typed: Option<T>) -> Option<T> {
        typed.map_or(before, |typed| Some(typed).filter(|typed| *typed != T::default()))
    }
    NetworkLimits {
        connections_per_host: changed(before.connections_per_host, typed.connections_per_host),
        new_connections_per_second: changed(before.new_connections_per_second, typed.new_connections_per_second),
        bytes_per_second: changed(before.bytes_per_second, typed.bytes_per_second),
    }
}

fn is_of_the_machine(path: &NetworkPath) -> bool {
    path.source_address.is_some() || path.interface.is_some()
}

/// Parses a path. Never repeats it in a failure, because it may contain a password.
fn typed_path(text: &str) -> Result<NetworkPath, Failure> {
    if text == "direct" {
        return Ok(NetworkPath::default());
    }
    let (protocol, rest) = match text.split_once("://") {
        Some(("socks5", rest)) => (ProxyProtocol::Socks5, rest),
        Some(("http", rest)) => (ProxyProtocol::Http, rest),
        _ => return Err(Failure::usage("write --path as direct, socks5://HOST:PORT or http://HOST:PORT")),
    };
    let (user, address) = rest.rsplit_once('@').map_or((None, rest), |(user, address)| (Some(user), address));
    if user.is_some_and(|user| user.contains(':')) {
        let why = "a password is not typed in --path, where others can see it: say where it is with --password";
        return Err(Failure::usage(why));
    }
    let (address, user) = (address.trim_end_matches('/').to_owned(), user.map(str::to_owned));
    let proxy = Some(NetworkProxy { protocol, address, user, password: None });
    Ok(NetworkPath { proxy, ..NetworkPath::default() })
}

fn list(session: &mut Session) -> Result<Exit, Failure> {
    let items = session.api.list("/v1/networks")?;
    if session.format == Format::Json {
        session.screen.json(&json!({ "items": items, "next": Value::Null }));
        return Ok(Exit::Done);
    }
    if items.is_empty() {
        session.screen.line("there is no network: nodes reach instances as their machines do");
        return Ok(Exit::Done);
    }
    let mut table = Table::new(vec![
        Column::left("NETWORK"),
        Column::left("PATHS").wrapped(),
        Column::left("ALLOWS").wrapped(),
        Column::left("INSTANCES").wrapped(),
    ]);
    for item in &items {
        let network: NetworkView = session.api.read(item)?;
        table.row(vec![
            network.name.to_string().into(),
            own(network.paths.iter().map(path_text).collect::<Vec<_>>().join(", ")).into(),
            allowed(&network).into(),
            instances(&network).into(),
        ]);
    }
    session.screen.table(&table);
    Ok(Exit::Done)
}

fn show(session: &mut Session, name: &str) -> Result<Exit, Failure> {
    let answer = session.api.get(&path(name))?;
    if session.format == Format::Json {
        session.screen.json(&answer);
        return Ok(Exit::Done);
    }
    let network: NetworkView = session.api.read(&answer)?;
    let aliases: Vec<&str> = network.aliases.iter().map(String::as_str).collect();
    let mut rows = vec![("network", network.name.to_string())];
    rows.extend((!aliases.is_empty()).then(|| ("also called", aliases.join(", "))));
    rows.extend(network.paths.iter().map(|path| ("path", own(path_text(path)))));
    rows.extend(network.address_map.iter().map(|(from, to)| ("address", own(format!("{from} is at {to}")))));
    rows.extend([
        ("allows", allowed(&network)),
        ("each node", own(limits_text(&network.limits))),
        ("instances", instances(&network)),
        ("version", network.version.to_string()),
        ("made", time(network.created_at)),
    ]);
    rows.iter().for_each(|(what, value)| session.screen.field(what, 13, value));
    Ok(Exit::Done)
}

/// Formats a path as it is typed, followed by settings that only a file can contain.
fn path_text(path: &NetworkPath) -> String {
    let mut text = path.proxy.as_ref().map_or("direct".to_owned(), |proxy| {
        let protocol = match proxy.protocol {
            ProxyProtocol::Socks5 => "socks5",
            ProxyProtocol::Http => "http",
        };
        let user = proxy.user.as_ref().map(|user| format!("{user}@")).unwrap_or_default();
        format!("{protocol}://{user}{}", proxy.address)
    });
    let from = [
        path.source_address.map(|address| format!(" from {address}")),
        path.interface.as_ref().map(|interface| format!(" by {interface}")),
        path.region.as_ref().map(|region| format!(" in {region}")),
    ];
    text.extend(from.into_iter().flatten());
    text
}

fn allowed(network: &NetworkView) -> String {
    if network.allow.is_empty() { "everything".to_owned() } else { network.allow.join(", ") }
}

fn limits_text(limits: &NetworkLimits) -> String {
    let NetworkLimits { connections_per_host, new_connections_per_second, bytes_per_second } = limits;
    let all = [
        connections_per_host.map(|most| format!("at most {most} connections to a host")),
        new_connections_per_second.map(|most| format!("at most {most} new connections a second")),
        bytes_per_second.map(|most| format!("at most {most} bytes a second each way")),
    ];
    let all: Vec<String> = all.into_iter().flatten().collect();
    if all.is_empty() { "no limit".to_owned() } else { all.join(", ") }
}

fn instances(network: &NetworkView) -> String {
    let names: Vec<&str> = network.instances.iter().map(causeway_core::name::Name::as_str).collect();
    if names.is_empty() { "none".to_owned() } else { names.join(", ") }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::tests::run_against;

    fn network(change: impl FnOnce(&mut Value)) -> String {
        let mut network = json!({
            "name": "office", "aliases": ["vsw-1"], "address_map": { "a:1": "b:1" }, "allow": ["10.0.0.0/8"],
            "paths": [{ "proxy": {
                "protocol": "socks5", "address": "p:1080", "user": "ann", "password": { "kept": {} },
            } }],
            "limits": { "connections_per_host": 8, "new_connections_per_second": null, "bytes_per_second": null },
            "instances": [], "version": 3, "created_at": 1,
        });
        change(&mut network);
        network.to_string()
    }

    fn change(typed: &[&str]) -> (Exit, String, String, Value) {
        let after = network(|network| network["version"] = json!(4));
        let command = [&["network", "update", "office"], typed].concat();
        let (exit, out, err, sent) = run_against(vec![(200, network(|_| ())), (200, after)], &command);
        let body = sent.rsplit("\r\n\r\n").next().and_then(|body| serde_json::from_str(body).ok());
        (exit, out, err, body.unwrap_or_default())
    }

    #[test]
    fn what_is_not_given_stays_and_what_is_given_is_added_or_taken_away() {
        let (exit, out, err, sent) = change(&["--alias", "sg-1", "--allow", "h:1", "--map-address", "c:1=d:1"]);
        assert_eq!((exit, out.as_str()), (Exit::Done, "network office is changed\n"), "{err}");
        assert_eq!(sent["aliases"], json!(["sg-1", "vsw-1"]));
        assert_eq!(sent["allow"], json!(["10.0.0.0/8", "h:1"]));
        assert_eq!(sent["address_map"], json!({ "a:1": "b:1", "c:1": "d:1" }));
        assert_eq!(sent["paths"][0]["proxy"]["user"], "ann");
        assert_eq!(sent["limits"]["connections_per_host"], 8);
        let (.., sent) = change(&["--connections-per-host", "0", "--bytes-per-second", "1000000"]);
        let limits = json!({
            "connections_per_host": null, "new_connections_per_second": null, "bytes_per_second": 1_000_000,
        });
        assert_eq!(sent["limits"], limits);
        let (.., sent) = change(&["--no-alias", "vsw-1", "--no-allow", "10.0.0.0/8", "--no-map-address", "a:1"]);
        assert_eq!([&sent["aliases"], &sent["allow"], &sent["address_map"]], [&Value::Null; 3]);
        let (.., sent) = change(&["--path", "direct", "--path", "http://ann@p:3128/", "--password", "env:P"]);
        let proxy = json!({ "protocol": "http", "address": "p:3128", "user": "ann", "password": { "env": "P" } });
        assert_eq!(sent["paths"], json!([{}, { "proxy": proxy }]));
    }

    #[test]
    fn a_password_is_replaced_alone() {
        let (.., sent) = change(&["--password", "env:NEW"]);
        assert_eq!(sent["paths"][0]["proxy"]["password"], json!({ "env": "NEW" }));
    }

    #[test]
    fn a_change_that_holds_already_is_no_failure() {
        let answers = vec![(200, network(|_| ())), (200, network(|_| ()))];
        let (exit, out, ..) = run_against(answers, &["network", "update", "office", "--alias", "vsw-1"]);
        assert_eq!((exit, out.as_str()), (Exit::Done, "network office is like that already\n"));
    }

    #[test]
    fn what_cannot_be_meant_is_refused_and_no_password_repeated() {
        for (typed, reported) in [
            (&["--path", "http://ann:s3cret@p:1"][..], "say where it is with --password"),
            (&["--path", "ftp://ann:s3cret@p:1"], "write --path as"),
            (&["--path", "socks5://ann@p:1", "--password", "s3cret"], "write env:NAME"),
            (&["--path", "socks5://p:1", "--password", "env:P"], "a password needs a user"),
            (&["--path", "socks5://bob@p:1"], "user bob needs a password"),
            (&["--no-allow", "10.0.0.0"], "network office has no rule 10.0.0.0"),
            (&["--no-map-address", "b:1"], "has no address b:1"),
            (&["--no-alias", "vsw-2"], "has no alias vsw-2"),
            (&[], "say what changes"),
        ] {
            let (exit, _, err, _) = change(typed);
            assert!(exit == Exit::Usage && err.contains(reported) && !err.contains("s3cret"), "{typed:?}: {err}");
        }
        let by_region = network(|network| network["paths"][0]["region"] = json!("hohhot"));
        let command = ["network", "update", "office", "--path", "direct"];
        let (exit, _, err, _) = run_against(vec![(200, by_region)], &command);
        assert!(exit == Exit::Usage && err.contains("said in a file only"), "{err}");
    }
}
