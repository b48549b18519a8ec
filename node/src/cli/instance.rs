//! `causeway instance ...`

mod capabilities;

use std::io::BufRead;

use causeway_api::address::AddressProbe;
use causeway_api::hosted::Capability;
use causeway_api::instance::{CredentialsView, RocketmqSettings, TlsSettings};
use causeway_api::instance_kind::InstanceKind;
use causeway_api::{
    CreateInstance, Finding, FindingKind, InstanceTest, InstanceView, SecretInput, SecretText, Verdict,
};
use causeway_core::error_code::ErrorCode;
use causeway_core::file_text::is_pem;
use causeway_core::format::{counted, seconds, time};
use causeway_core::instance::Protocol;
use serde_json::{Value, json};
use zeroize::Zeroizing;

use crate::cli::Session;
use crate::cli::args::{
    AcceptBroker, AddInstance, ConnectionOptions, Format, InstanceCommand, RenameBroker, ServerProtocol,
};
use crate::cli::exit::{Exit, Failure, read};
use crate::cli::http::segment;
use crate::cli::instance_change;
use crate::cli::language::own;
use crate::cli::parse::SecretArgument;
use crate::cli::stream_text::{effects, query};
use crate::cli::table::{Cell, Column, Table, Tone};

/// Maximum length of a secret on standard input, in bytes.
const MAXIMUM_SECRET_BYTES: u64 = 4 * 1024;

/// Executes the command.
///
/// # Errors
/// [`Failure`].
pub fn execute(session: &mut Session, command: InstanceCommand) -> Result<Exit, Failure> {
    match command {
        InstanceCommand::Add(add) => self::add(session, *add, &mut std::io::stdin().lock()),
        InstanceCommand::Update(change) => instance_change::execute(session, *change, &mut std::io::stdin().lock()),
        InstanceCommand::List => list(session),
        InstanceCommand::Show { name } => show(session, &name),
        InstanceCommand::Test { name, topic, round_trip } => test(session, &name, topic.as_deref(), round_trip),
        InstanceCommand::Probe { server, connection } => {
            probe(session, server, *connection, &mut std::io::stdin().lock())
        }
        InstanceCommand::RenameBroker(RenameBroker { instance, broker, to, change }) => {
            let path = format!("/v1/instances/{}/brokers/{}:rename", segment(&instance), segment(&broker));
            let dry_run = if change.dry_run { "&dry_run=true" } else { "" };
            let answer = session.api.post(&format!("{path}?to={}{dry_run}", segment(&to)), None::<&Value>)?;
            effects(session, &answer)
        }
        InstanceCommand::AcceptBroker(AcceptBroker { instance, broker, change }) => {
            let path = format!("/v1/instances/{}/brokers/{}:accept", segment(&instance), segment(&broker));
            let answer = session.api.post(&format!("{path}{}", query(change.dry_run)), None::<&Value>)?;
            effects(session, &answer)
        }
        InstanceCommand::Replace { name, with, change } => {
            let path =
                format!("/v1/instances/{}:replace?with={}&dry_run={}", segment(&name), segment(&with), change.dry_run);
            let answer = session.api.post(&path, None::<&Value>)?;
            effects(session, &answer)
        }
        InstanceCommand::Delete { name, change } => {
            let path = format!("/v1/instances/{}{}", segment(&name), query(change.dry_run));
            let answer = session.api.delete(&path)?;
            effects(session, &answer)
        }
    }
}

/// Connection settings from the command line.
fn settings(
    (name_servers, protocol, administration): (Vec<String>, Protocol, Vec<String>),
    options: ConnectionOptions,
    input: &mut dyn BufRead,
) -> Result<RocketmqSettings, Failure> {
    let typed = [options.access_key, options.secret, options.security_token];
    let [access_key, secret, security_token] = secrets(typed, input)?;
    let tls = options.tls_ca_file.map(|certificate_authority_file| TlsSettings {
        certificate_authority_file,
        certificate_file: options.tls_certificate_file,
        key_file: options.tls_key_file,
        server_name: options.tls_server_name,
    });
    let (credentials, network) = (options.credentials, options.network);
    Ok(RocketmqSettings {
        name_servers,
        protocol,
        administration,
        cluster: None,
        hosted: None,
        alibaba: None,
        access_key,
        secret,
        security_token,
        credentials,
        tls,
        network,
    })
}

fn add(session: &mut Session, add: AddInstance, input: &mut dyn BufRead) -> Result<Exit, Failure> {
    let protocol = match add.protocol {
        ServerProtocol::Remoting => Protocol::Remoting,
        ServerProtocol::Grpc => Protocol::Grpc,
    };
    let rocketmq = settings((add.name_servers, protocol, add.admin_name_servers), add.connection, input)?;
    let (alibaba, hosted) = (add.hosted.alibaba(), add.hosted.added_to(None));
    let rocketmq = RocketmqSettings { cluster: add.cluster, hosted, alibaba, ..rocketmq };
    let body = CreateInstance { name: add.name, region: add.region, identity: add.identity, rocketmq };
    let answer = session.api.post(&format!("/v1/instances{}", query(add.change.dry_run)), Some(&body));
    let answer = answer.map_err(|failure| {
        let change = || format!("change it with: causeway instance update {}", body.name);
        if failure.has(ErrorCode::NameTaken) { failure.advise(change()) } else { failure }
    })?;
    if add.change.dry_run {
        return effects(session, &answer);
    }
    if session.format == Format::Json {
        session.screen.json(&answer);
        return Ok(Exit::Done);
    }
    let instance: InstanceView = session.api.read(&answer)?;
    session.screen.line(format!("instance {} is registered in region {}", instance.name, instance.region));
    if let Some(other) = same_cluster(session, &instance) {
        session.screen.line(format!(
            "  instance {other} has the same name servers: one cluster has two names now; if that is a mistake: causeway \
             instance delete {}",
            instance.name
        ));
    }
    if body.rocketmq.hosted.is_some_and(|hosted| !hosted.topics.is_empty()) {
        warn_of_missing_topics(session, &body.name);
    }
    session.screen.line(format!("  try it: causeway instance test {}", instance.name));
    Ok(Exit::Done)
}

/// Warns of named topics that a hosted instance does not have. It is only a hint, so errors are ignored.
pub(super) fn warn_of_missing_topics(session: &mut Session, name: &str) {
    let answer = session.api.post(&format!("/v1/instances/{}:test", segment(name)), None::<&Value>);
    let Ok(test) = answer.and_then(|answer| session.api.read::<InstanceTest>(&answer)) else { return };
    for found in
        test.findings.iter().filter(|found| (found.kind, found.verdict) == (FindingKind::Topic, Verdict::Failed))
    {
        session.screen.line(format!("  warning: {}: {}", found.subject, found.message));
    }
}

/// Another instance with a name server of this one. It is only a hint, so errors are ignored.
fn same_cluster(session: &Session, new: &InstanceView) -> Option<String> {
    let known = session.api.list("/v1/instances").ok()?;
    let mut known = known.iter().filter_map(|item| session.api.read::<InstanceView>(item).ok());
    let shares = |other: &InstanceView| {
        other.name != new.name
            && other.rocketmq.cluster == new.rocketmq.cluster
            && other.rocketmq.name_servers.iter().any(|server| new.rocketmq.name_servers.contains(server))
    };
    known.find(shares).map(|other| other.name.to_string())
}

/// Reads access key, secret and security token, as far as they were given.
pub(super) fn secrets(
    parts: [Option<SecretArgument>; 3],
    input: &mut dyn BufRead,
) -> Result<[Option<SecretInput>; 3], Failure> {
    if parts.iter().filter(|part| **part == Some(SecretArgument::StandardInput)).count() > 1 {
        return Err(Failure::usage("only one secret can be read from standard input; put the others into files"));
    }
    let mut given = |argument: Option<SecretArgument>| match argument {
        Some(SecretArgument::Reference(reference)) => Ok(Some(reference)),
        Some(SecretArgument::StandardInput) => read_secret(input).map(SecretInput::Value).map(Some),
        Some(SecretArgument::Unfit) => Err(Failure::usage(
            "write env:NAME, file:/path or stdin for a secret; it is not taken from the command line itself, where \
             other processes can see it",
        )),
        None => Ok(None),
    };
    let [access_key, secret, security_token] = parts;
    Ok([given(access_key)?, given(secret)?, given(security_token)?])
}

fn read_secret(input: &mut dyn BufRead) -> Result<SecretText, Failure> {
    use std::io::Read;
    // The buffer has its final size from the start: one that grows would leave copies of the secret in memory.
    let capacity = usize::try_from(MAXIMUM_SECRET_BYTES).unwrap_or(usize::MAX);
    let mut line = Zeroizing::new(String::with_capacity(capacity));
    let mut limited = input.take(MAXIMUM_SECRET_BYTES);
    let unread = |error| Failure::usage(format!("standard input cannot be read: {error}"));
    while limited.read_line(&mut line).map_err(unread)? > 0 && is_pem(&line) && !line.contains("-----END ") {}
    let secret = line.trim_end_matches(['\r', '\n']);
    if secret.is_empty() {
        return Err(Failure::usage("standard input holds no secret; write it as one line"));
    }
    Ok(SecretText::new(secret.to_owned()))
}

fn list(session: &mut Session) -> Result<Exit, Failure> {
    let items = session.api.list("/v1/instances")?;
    if session.format == Format::Json {
        session.screen.json(&json!({ "items": items, "next": Value::Null }));
        return Ok(Exit::Done);
    }
    let instances: Vec<InstanceView> = items.iter().map(|item| session.api.read(item)).collect::<Result<_, _>>()?;
    if instances.is_empty() {
        session.screen.line(
            "no instance is registered; add one with: causeway instance add NAME --region R --name-server HOST:PORT",
        );
        return Ok(Exit::Done);
    }
    let table = table(&instances, session.format == Format::Wide);
    session.screen.table(&table);
    Ok(Exit::Done)
}

fn table(instances: &[InstanceView], wide: bool) -> Table {
    let mut columns = vec![
        Column::left("INSTANCE"),
        Column::left("REGION"),
        Column::left("NAME SERVERS"),
        Column::left("CREDENTIALS").spare(1),
        Column::left("STREAMS").spare(2),
    ];
    if wide {
        columns.extend([
            Column::left("TLS"),
            Column::left("NETWORK"),
            Column::left("IDENTITY"),
            Column::right("VERSION"),
            Column::left("REGISTERED"),
        ]);
    }
    let mut table = Table::new(columns);
    for instance in instances {
        let rocketmq = &instance.rocketmq;
        let credentials = match (&rocketmq.access_key, &rocketmq.secret) {
            (Some(key), Some(secret)) => format!("{key} {secret}"),
            _ => rocketmq.credentials.clone().unwrap_or_else(|| "none".to_owned()),
        };
        let streams: Vec<&str> = instance.streams.iter().map(causeway_core::name::Name::as_str).collect();
        let mut cells: Vec<Cell> = vec![
            instance.name.to_string().into(),
            instance.region.to_string().into(),
            rocketmq.name_servers.join(" ").into(),
            credentials.into(),
            if streams.is_empty() { Cell::from("none") } else { streams.join(" ").into() },
        ];
        if wide {
            cells.extend([
                Cell::from(if rocketmq.tls.is_some() { "yes" } else { "no" }),
                rocketmq.network.as_ref().map_or("none".to_owned(), ToString::to_string).into(),
                instance.identity.to_string().into(),
                instance.version.to_string().into(),
                time(instance.created_at).into(),
            ]);
        }
        table.row(cells);
    }
    table
}

fn show(session: &mut Session, name: &str) -> Result<Exit, Failure> {
    let answer = session.api.get(&format!("/v1/instances/{}", segment(name)))?;
    if session.format == Format::Json {
        session.screen.json(&answer);
        return Ok(Exit::Done);
    }
    let instance: InstanceView = session.api.read(&answer)?;
    let rocketmq = &instance.rocketmq;
    let tls = rocketmq.tls.as_ref().map_or(own("none, plain connections"), |tls| {
        let name = tls.server_name.as_ref().map(|name| own(format!(", as {name}"))).unwrap_or_default();
        format!("{}{name}", tls.certificate_authority_file)
    });
    let none = || "none".to_owned();
    let some = |text: String| if text.is_empty() { none() } else { text };
    let streams: Vec<&str> = instance.streams.iter().map(causeway_core::name::Name::as_str).collect();
    let is_of_other_vendor = rocketmq.hosted.is_some() && instance.kind == InstanceKind::SelfBuilt;
    for (what, value) in [
        ("instance", instance.name.to_string()),
        ("region", instance.region.to_string()),
        ("run by", own(if is_of_other_vendor { "a vendor" } else { instance.kind.words() })),
        ("name servers", rocketmq.name_servers.join(", ")),
        ("protocol", if rocketmq.protocol == Protocol::Grpc { "gRPC" } else { "remoting" }.to_owned()),
        ("administration", some(rocketmq.administration.join(", "))),
        ("cluster", rocketmq.cluster.clone().unwrap_or_else(|| own("the only one"))),
        ("access key", rocketmq.access_key.clone().unwrap_or_else(none)),
        ("secret", rocketmq.secret.clone().unwrap_or_else(none)),
        ("security token", rocketmq.security_token.clone().unwrap_or_else(none)),
        ("credentials", rocketmq.credentials.clone().unwrap_or_else(none)),
        ("signs with", own(signs_with(instance.signs_with.as_ref()))),
        ("TLS", tls),
        ("network", rocketmq.network.as_ref().map_or_else(none, ToString::to_string)),
        ("identity", instance.identity.to_string()),
        ("streams", some(streams.join(", "))),
        ("version", instance.version.to_string()),
        ("registered", time(instance.created_at)),
    ] {
        session.screen.field(what, 16, &value);
    }
    if let Some(alibaba) = &rocketmq.alibaba {
        session.screen.field("instance id", 16, &alibaba.instance_id);
        session.screen.field("management API", 16, alibaba.endpoint.as_deref().unwrap_or_default());
    }
    if let Some(hosted) = &rocketmq.hosted {
        session.screen.field("own group", 16, &hosted.own_group);
        session.screen.field("named topics", 16, &some(hosted.topics.join(", ")));
        session.screen.field("named groups", 16, &some(hosted.groups.join(", ")));
    }
    Ok(Exit::Done)
}

/// State of the credentials on the answering node.
fn signs_with(credentials: Option<&CredentialsView>) -> String {
    let Some(CredentialsView { since, expires_at, error }) = credentials else { return "nothing yet".to_owned() };
    let end = expires_at.map(|at| format!(", good until {}", time(at))).unwrap_or_default();
    let failure = error.as_ref().map(|error| format!("; none newer: {} ({})", error.message, error.code));
    format!("credentials found {}{end}{}", time(*since), failure.unwrap_or_default())
}

fn test(session: &mut Session, name: &str, topic: Option<&str>, round_trip: bool) -> Result<Exit, Failure> {
    let round_trip = if round_trip { "&round_trip=true" } else { "" };
    let topic = topic.map_or(String::new(), |topic| format!("?topic={}{round_trip}", segment(topic)));
    let path = format!("/v1/instances/{}:test{topic}", segment(name));
    let answer = session.api.post(&path, None::<&Value>)?;
    let test: InstanceTest = session.api.read(&answer)?;
    if session.format == Format::Json {
        session.screen.json(&answer);
    } else {
        session.screen.table(&findings(&test.findings));
        if !test.capabilities.is_empty() {
            session.screen.table(&capabilities::table(&test.capabilities));
        }
        session.screen.line(conclusion(&test));
        if let Some(address) = unanswered(&test) {
            session.screen.line(format!("  what is at this address: causeway instance probe {address}"));
        }
    }
    Ok(if test.passed { Exit::Done } else { Exit::Failed })
}

fn probe(
    session: &mut Session,
    address: String,
    options: ConnectionOptions,
    input: &mut dyn BufRead,
) -> Result<Exit, Failure> {
    let body = settings((vec![address], Protocol::Remoting, Vec::new()), options, input)?;
    let answer = session.api.post("/v1/instances:probe", Some(&body))?;
    let probe: AddressProbe = session.api.read(&answer)?;
    if session.format == Format::Json {
        session.screen.json(&answer);
    } else {
        session.screen.table(&findings(&probe.findings));
        if probe.kind != InstanceKind::SelfBuilt {
            session.screen.line(format!("  Run by {}.", probe.kind.words()));
        }
        session.screen.line(format!("  {}", probe.advice));
    }
    Ok(if probe.serves.is_empty() { Exit::Failed } else { Exit::Done })
}

/// Table of findings.
#[must_use]
pub fn findings(findings: &[Finding]) -> Table {
    let columns =
        vec![Column::left("WHAT"), Column::left("RESULT"), Column::left("OF"), Column::left("FOUND").wrapped()];
    let mut table = Table::new(columns);
    for finding in findings {
        let kind = match finding.kind {
            FindingKind::Reachable => "reachable",
            FindingKind::Permitted => "permitted",
            FindingKind::Limits => "limits",
            FindingKind::Clock => "clock",
            FindingKind::Topic => "topic",
            FindingKind::Version => "version",
        };
        let (verdict, tone) = match finding.verdict {
            Verdict::Ok => ("ok", Tone::Good),
            Verdict::Warning => ("warning", Tone::Busy),
            Verdict::Unknown => ("unknown", Tone::Quiet),
            Verdict::Failed => ("failed", Tone::Bad),
        };
        let cells = [
            Cell::from(kind),
            Cell::toned(verdict, tone),
            own(finding.subject.as_str()).into(),
            own(finding.message.as_str()).into(),
        ];
        table.row(cells.into());
        if let Some(error) = &finding.error {
            table.note(read(&error.code), Tone::Quiet);
        }
    }
    table
}

/// Address of a name server that does not respond as one.
fn unanswered(test: &InstanceTest) -> Option<&str> {
    let unanswered = |finding: &&Finding| finding.kind == FindingKind::Reachable && finding.verdict == Verdict::Failed;
    test.findings.iter().filter(unanswered).find_map(|finding| finding.name_server.as_deref())
}

/// Result of a test in one line.
#[must_use]
pub fn conclusion(test: &InstanceTest) -> String {
    let count = |verdict| test.findings.iter().filter(|finding| finding.verdict == verdict).count();
    let failed = u64::try_from(count(Verdict::Failed)).unwrap_or(u64::MAX);
    let took = seconds(test.took_seconds);
    let has = |capability, verdict| {
        test.capabilities.iter().any(|one| (one.capability, one.verdict) == (capability, verdict))
    };
    if test.passed && has(Capability::List, Verdict::Failed) && has(Capability::Pull, Verdict::Unknown) {
        format!("  {} answers, and whether it can be read is not known: name a topic with --topic", test.instance)
    } else if test.passed {
        format!("  {} can be used; tested in {took}", test.instance)
    } else {
        format!("  {} cannot be used yet: {} failed; tested in {took}", test.instance, counted(failed, "check"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::tests::{error, run_against};

    #[test]
    fn a_name_that_is_taken_can_be_changed() {
        let command = ["instance", "add", "qd", "--region", "r", "--name-server", "h:1"];
        let (exit, _, err, _) = run_against(vec![(409, error(ErrorCode::NameTaken, "qd exists already"))], &command);
        assert_eq!(exit, Exit::Conflict);
        assert!(err.ends_with("\n  -> change it with: causeway instance update qd\n"), "{err}");
        let (_, _, err, _) = run_against(vec![(400, error(ErrorCode::InvalidRequest, "no region"))], &command);
        assert!(!err.contains("instance update"), "{err}");
    }

    #[test]
    fn how_credentials_are_is_one_line() {
        use causeway_api::error::ErrorBody;
        let at = causeway_core::ids::Timestamp;
        let mut view = CredentialsView { since: at(0), expires_at: None, error: None };
        assert_eq!(signs_with(None), "nothing yet");
        assert_eq!(signs_with(Some(&view)), "credentials found 1970-01-01 00:00:00 UTC");
        view.expires_at = Some(at(60_000));
        view.error = Some(ErrorBody::new(ErrorCode::SecretUnavailable, "the file is gone", None));
        assert!(
            signs_with(Some(&view))
                .ends_with("UTC, good until 1970-01-01 00:01:00 UTC; none newer: the file is gone (CWY-0202)")
        );
    }

    #[test]
    fn a_secret_on_the_command_line_is_refused_and_not_repeated() {
        for typed in ["hunter2", "value:hunter2", "env:hunter 2", "file:hunter2"] {
            let command = ["instance", "add", "qd", "--region", "r", "--name-server", "h:1", "--access-key", "env:AK"];
            let command = [&command[..], &["--secret", typed]].concat();
            let (exit, _, err, _) = run_against(Vec::new(), &command);
            assert!(exit == Exit::Usage && err.contains("env:NAME") && !err.contains("hunter"), "{err}");
        }
    }

    #[test]
    fn a_secret_is_one_line_of_bounded_length() {
        let secret = read_secret(&mut "correct horse\nnext line".as_bytes()).expect("a secret");
        assert_eq!(secret.expose(), "correct horse");
        assert!(read_secret(&mut "\n".as_bytes()).is_err());
        let long = "x".repeat(10_000);
        assert_eq!(read_secret(&mut long.as_bytes()).expect("cut").expose().len(), 4_096);
    }
}
