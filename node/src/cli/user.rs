//! `causeway user ...`

use causeway_api::user::{Assume, IdentityView, NewAccessKey, NewToken, PutUser, TemporaryCredentials, UserView};
use causeway_core::format::time;
use causeway_core::name::Name;
use causeway_core::user::TopicPattern;
use serde_json::{Value, json};

use crate::cli::Session;
use crate::cli::args::Format;
use crate::cli::args::user::{AssumeArguments, KeyCommand, UserCommand};
use crate::cli::exit::{Exit, Failure};
use crate::cli::http::segment;
use crate::cli::stream_text::{done, effects, query};
use crate::cli::table::{Column, Table, Tone};

/// Executes the command.
///
/// # Errors
/// [`Failure`].
pub fn execute(session: &mut Session, command: UserCommand) -> Result<Exit, Failure> {
    match command {
        UserCommand::List => list(session),
        UserCommand::Whoami => {
            let answer = session.api.get("/v1/identity")?;
            let who: IdentityView = session.api.read(&answer)?;
            let of = if who.sees_everything { "everything" } else { "some streams or topics only" };
            let mut said = format!("{}: {}, {of}", who.user, who.role);
            said.extend((!who.buses.is_empty()).then(|| format!("\n  owns the buses {}", listed(&who.buses, ""))));
            done(session, &answer, said)
        }
        UserCommand::Create { name, role, streams, buses, topics, change } => {
            let topics = Some(topics).filter(|topics| !topics.is_empty());
            let body = PutUser {
                name: name.clone(),
                role,
                streams,
                topics,
                buses: Some(buses).filter(|buses| !buses.is_empty()),
            };
            let answer = session.api.post(&format!("/v1/users{}", query(change.dry_run)), Some(&body))?;
            if change.dry_run {
                return effects(session, &answer);
            }
            let lines = [
                format!("user {name} is created, and has no credentials yet"),
                format!("  a token for CLI and API: causeway user token {name}"),
                format!("  an access key for Alibaba's SDKs: causeway user key create {name}"),
            ];
            done(session, &answer, lines.join("\n"))
        }
        UserCommand::Update { name, role, streams, all_streams, buses, no_buses, topics, all_topics, change } => {
            let path = path(&name);
            let user: UserView = session.api.get(&path).and_then(|answer| session.api.read(&answer))?;
            if all_streams && !no_buses && !(buses.is_empty() && user.buses.is_empty()) {
                return Err(Failure::usage(
                    "a user with buses has only the streams that are named: write --streams '*'",
                ));
            }
            let streams = if all_streams || !streams.is_empty() { streams } else { user.streams };
            // Without any, a user with streams has only their topics.
            let topics =
                if all_topics && !streams.is_empty() { Vec::from_iter(TopicPattern::new("*")) } else { topics };
            let topics = Some(topics).filter(|topics| all_topics || !topics.is_empty());
            let body = PutUser {
                name: name.clone(),
                role: role.unwrap_or(user.role),
                streams,
                topics,
                buses: Some(buses).filter(|buses| no_buses || !buses.is_empty()),
            };
            let answer = session.api.put(&format!("{path}{}", query(change.dry_run)), user.version, &body)?;
            if change.dry_run {
                return effects(session, &answer);
            }
            done(session, &answer, format!("user {name} is changed, with immediate effect"))
        }
        UserCommand::Delete { name, change } => {
            let answer = session.api.delete(&format!("{}{}", path(&name), query(change.dry_run)))?;
            effects(session, &answer)
        }
        UserCommand::Token { name, revoke: true } => {
            let answer = session.api.delete(&format!("{}:token", path(&name)))?;
            effects(session, &answer)
        }
        UserCommand::Token { name, revoke: false } => {
            let answer = session.api.post(&format!("{}:token", path(&name)), None::<&Value>)?;
            let NewToken { token } = session.api.read(&answer)?;
            done(session, &answer, format!("  token  {token}\n         shown this once"))
        }
        UserCommand::Key(KeyCommand::Create { name }) => {
            let answer = session.api.post(&format!("{}/access-keys", path(&name)), None::<&Value>)?;
            let key: NewAccessKey = session.api.read(&answer)?;
            done(session, &answer, credentials(&key.access_key_id, &key.access_key_secret, None).join("\n"))
        }
        UserCommand::Key(KeyCommand::Delete { name, id }) => {
            let answer = session.api.delete(&format!("{}/access-keys/{}", path(&name), segment(&id)))?;
            effects(session, &answer)
        }
        UserCommand::Assume(AssumeArguments { role, streams, topics, valid_seconds }) => {
            let body = Assume { role, streams, topics, valid_seconds: Some(valid_seconds) };
            let answer = session.api.post("/v1/identity:assume", Some(&body))?;
            let made: TemporaryCredentials = session.api.read(&answer)?;
            let mut lines = credentials(&made.access_key_id, &made.access_key_secret, Some(&made.security_token));
            lines
                .push(format!("  until          {}; the token is good for CLI and API as well", time(made.expires_at)));
            done(session, &answer, lines.join("\n"))
        }
    }
}

fn path(name: &Name) -> String {
    format!("/v1/users/{}", segment(name.as_str()))
}

fn credentials(id: &str, secret: &str, token: Option<&str>) -> Vec<String> {
    let mut lines = vec![format!("  access key id  {id}"), format!("  secret         {secret}")];
    lines.extend(token.map(|token| format!("  token          {token}")));
    lines.push("                 shown this once".to_owned());
    lines
}

fn list(session: &mut Session) -> Result<Exit, Failure> {
    let items = session.api.list("/v1/users")?;
    if session.format == Format::Json {
        session.screen.json(&json!({ "items": items, "next": Value::Null }));
        return Ok(Exit::Done);
    }
    if items.is_empty() {
        session.screen.line("there is no user beside the administrator's token; make one with: causeway user create NAME --role operator");
        return Ok(Exit::Done);
    }
    let mut table = Table::new(vec![
        Column::left("USER"),
        Column::left("ROLE"),
        Column::left("STREAMS").wrapped(),
        Column::left("TOPICS").wrapped(),
        Column::left("TOKEN"),
        Column::left("ACCESS KEYS").wrapped(),
    ]);
    for item in &items {
        let user: UserView = session.api.read(item)?;
        let (no_streams, no_topics) = match (user.buses.is_empty(), user.topics.is_empty()) {
            (false, _) if user.streams.is_empty() => ("none", listed(&user.buses, "")),
            (_, true) if !user.streams.is_empty() => ("", "those of its streams".to_owned()),
            (_, true) => ("everything", "all".to_owned()),
            (_, false) => ("all", String::new()),
        };
        let keys: Vec<&str> = user.access_keys.iter().map(|key| key.id.as_str()).collect();
        table.row(vec![
            user.name.to_string().into(),
            user.role.to_string().into(),
            listed(&user.streams, no_streams).into(),
            listed(&user.topics, &no_topics).into(),
            if user.has_token { "yes" } else { "no" }.into(),
            keys.join(", ").into(),
        ]);
        if !user.buses.is_empty() {
            table.note(format!("owns the buses {}", listed(&user.buses, "")), Tone::Quiet);
        }
    }
    session.screen.table(&table);
    Ok(Exit::Done)
}

/// Patterns of a limit, or the word for none.
fn listed<P: ToString>(patterns: &[P], none: &str) -> String {
    if patterns.is_empty() {
        return none.to_owned();
    }
    patterns.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
}
