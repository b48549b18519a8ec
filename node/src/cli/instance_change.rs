//! `causeway instance update`: changes the given settings and keeps the others. The request contains the version that
//! was read.

use std::io::BufRead;

use causeway_api::hosted::{GROUP_AND_TOPIC, HostedSettings};
use causeway_api::instance::{RocketmqSettings, TlsSettings};
use causeway_api::{CreateInstance, InstanceView, SecretInput};
use serde_json::Value;

use crate::cli::Session;
use crate::cli::args::{ChangeInstance, Format};
use crate::cli::exit::{Exit, Failure};
use crate::cli::http::segment;
use crate::cli::instance::{secrets, warn_of_missing_topics};
use crate::cli::stream_text::{effects, query};

/// Executes the command.
///
/// # Errors
/// [`Failure`]; a conflict if the instance was changed meanwhile.
pub fn execute(session: &mut Session, change: ChangeInstance, input: &mut dyn BufRead) -> Result<Exit, Failure> {
    if !change.changes_something() {
        return Err(Failure::usage("say what changes, for example --name-server HOST:PORT or --secret WHERE"));
    }
    let one = format!("/v1/instances/{}", segment(&change.name));
    let answer = session.api.get(&one)?;
    let now: InstanceView = session.api.read(&answer)?;
    let (version, dry_run) = (now.version, change.change.dry_run);
    let has_names = !change.hosted.topics.is_empty();
    let body = changed(now, change, input)?;
    let answer: Value = session.api.put(&format!("{one}{}", query(dry_run)), version, &body)?;
    if dry_run {
        return effects(session, &answer);
    }
    if session.format == Format::Json {
        session.screen.json(&answer);
        return Ok(Exit::Done);
    }
    session.screen.line(format!("instance {} is changed; its streams reconnect", body.name));
    if has_names {
        warn_of_missing_topics(session, &body.name);
    }
    session.screen.line(format!("  try it: causeway instance test {}", body.name));
    Ok(Exit::Done)
}

fn changed(now: InstanceView, change: ChangeInstance, input: &mut dyn BufRead) -> Result<CreateInstance, Failure> {
    let registered = now.rocketmq.into_settings(|_| SecretInput::Kept {});
    let tls = changed_tls(registered.tls.filter(|_| !change.no_tls), &change)?;
    let [new_key, new_secret, new_token] = secrets([change.access_key, change.secret, change.security_token], input)?;
    // Separate secrets replace a provider of complete credentials, and vice versa.
    let has_parts = [&new_key, &new_secret, &new_token].into_iter().any(Option::is_some);
    let is_whole = change.credentials.is_some();
    let part = |typed: Option<SecretInput>, registered: Option<SecretInput>| typed.or(registered.filter(|_| !is_whole));
    let mut alibaba = change.hosted.alibaba();
    let same =
        registered.alibaba.as_ref().filter(|known| Some(&known.instance_id) == change.hosted.alibaba_instance.as_ref());
    if let Some((new, known)) = alibaba.as_mut().zip(same) {
        new.endpoint = new.endpoint.take().or_else(|| known.endpoint.clone());
    }
    // With an id, the node finds the endpoint again.
    let keeps_servers = change.name_servers.is_empty() && alibaba.is_none();
    let rocketmq = RocketmqSettings {
        alibaba: alibaba.or(registered.alibaba).filter(|_| !change.not_hosted),
        name_servers: if keeps_servers { registered.name_servers } else { change.name_servers },
        protocol: registered.protocol,
        administration: match change.admin_name_servers {
            _ if change.no_admin_name_server => Vec::new(),
            typed if typed.is_empty() => registered.administration,
            typed => typed,
        },
        cluster: match change.cluster {
            // Left out of the request, the name would stay as it is.
            Some(cluster) if cluster.is_empty() => registered.cluster.map(|_| cluster),
            typed => typed.or(registered.cluster),
        },
        hosted: match change.hosted.added_to(registered.hosted) {
            // Left out of the request, they would stay as they are.
            Some(_) if change.not_hosted => Some(HostedSettings::default()),
            hosted => without(hosted, &change.forget)?,
        },
        access_key: part(new_key, registered.access_key),
        secret: part(new_secret, registered.secret),
        security_token: part(new_token, registered.security_token),
        credentials: change.credentials.or(registered.credentials.filter(|_| !has_parts)),
        tls,
        network: change.network.or(registered.network.filter(|_| !change.no_network)),
    };
    let region = change.region.unwrap_or_else(|| now.region.to_string());
    Ok(CreateInstance { name: now.name.to_string(), region, identity: None, rocketmq })
}

/// Takes out topics and groups, and the pairs that have one of them.
fn without(mut hosted: Option<HostedSettings>, names: &[String]) -> Result<Option<HostedSettings>, Failure> {
    for name in names {
        let has = |entry: &mut String| entry == name || entry.split(GROUP_AND_TOPIC).any(|part| part == name);
        let lists = hosted.iter_mut().flat_map(|hosted| [&mut hosted.topics, &mut hosted.groups]);
        if lists.map(|list| list.extract_if(.., has).count()).sum::<usize>() == 0 {
            return Err(Failure::usage(format!("the instance names no topic or group {name}")));
        }
    }
    Ok(hosted)
}

fn changed_tls(now: Option<TlsSettings>, change: &ChangeInstance) -> Result<Option<TlsSettings>, Failure> {
    let authority = change.tls_ca_file.clone();
    let certificate_file = change.tls_certificate_file.clone();
    let key_file = change.tls_key_file.clone();
    let server_name = change.tls_server_name.clone();
    let Some(certificate_authority_file) = authority.or(now.as_ref().map(|now| now.certificate_authority_file.clone()))
    else {
        if certificate_file.is_some() || key_file.is_some() || server_name.is_some() {
            return Err(Failure::usage("TLS is off; turn it on with --tls-ca-file FILE"));
        }
        return Ok(None);
    };
    let kept = |part: fn(TlsSettings) -> Option<String>| now.clone().and_then(part);
    Ok(Some(TlsSettings {
        certificate_authority_file,
        certificate_file: certificate_file.or_else(|| kept(|now| now.certificate_file)),
        key_file: key_file.or_else(|| kept(|now| now.key_file)),
        server_name: server_name.or_else(|| kept(|now| now.server_name)),
    }))
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;
    use serde_json::json;

    use super::*;
    use crate::cli::args::{Arguments, Command, InstanceCommand};

    /// Applies the typed options to an instance with these secrets.
    fn change(registered: Value, typed: &[&str]) -> RocketmqSettings {
        let mut view = json!({
            "name": "qd", "region": "r", "identity": "00000000000000aa", "streams": [], "version": 3, "created_at": 0,
            "rocketmq": { "name_servers": ["h:1"] },
        });
        view["rocketmq"].as_object_mut().unwrap().extend(registered.as_object().unwrap().clone());
        let words = [&["causeway", "instance", "update", "qd"], typed].concat();
        let Command::Instance(InstanceCommand::Update(change)) = Arguments::try_parse_from(words).unwrap().command
        else {
            panic!("another command")
        };
        changed(serde_json::from_value(view).unwrap(), *change, &mut "".as_bytes()).unwrap().rocketmq
    }

    #[test]
    fn tls_is_turned_off_as_a_whole() {
        let registered = json!({ "tls": { "certificate_authority_file": "/ca", "server_name": "mq" } });
        assert!(change(registered.clone(), &["--region", "s"]).tls.is_some());
        assert!(change(registered, &["--no-tls"]).tls.is_none());
    }

    #[test]
    fn the_name_of_a_cluster_stays_until_an_empty_one_removes_it() {
        let registered = json!({ "cluster": "second" });
        for (typed, cluster) in
            [(&["--region", "s"][..], "second"), (&["--cluster", "third"], "third"), (&["--cluster", ""], "")]
        {
            assert_eq!(change(registered.clone(), typed).cluster.as_deref(), Some(cluster), "{typed:?}");
        }
        assert_eq!(change(json!({}), &["--cluster", ""]).cluster, None);
    }

    #[test]
    fn parts_and_who_gives_them_all_take_each_other_s_place_and_otherwise_stay() {
        let parts = json!({ "access_key": "env:AK", "secret": "sealed" });
        let whole = json!({ "credentials": "file:/run/qd.json" });
        let kept = Some(SecretInput::Kept {});
        let other = change(parts.clone(), &["--region", "s"]);
        assert_eq!((other.access_key, other.secret, other.credentials), (kept.clone(), kept, None));
        let other = change(whole.clone(), &["--region", "s"]);
        assert_eq!((other.access_key, other.credentials.as_deref()), (None, Some("file:/run/qd.json")));
        let other = change(parts, &["--credentials", "env:QD"]);
        assert_eq!((other.access_key, other.secret, other.credentials.as_deref()), (None, None, Some("env:QD")));
        let other = change(whole, &["--access-key", "env:AK", "--secret", "env:SK"]);
        assert_eq!((other.secret, other.credentials), (Some(SecretInput::Env("SK".to_owned())), None));
    }
}
