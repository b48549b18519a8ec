//! Redis: one command for each event, pipelined. Its name is a constant, and values never become part of a text.

use redis::aio::MultiplexedConnection;
use redis::{AsyncConnectionConfig, Cmd, ErrorKind, Pipeline, RedisConnectionInfo, RedisError, Value};

use crate::endpoint::Endpoint;
use crate::parameters::Parameters;
use crate::sessions::{self, Protocol};
use crate::settings::{Login, RedisCommand, RedisDatabase, RedisWrite};
use crate::{Event, Outcome, Target, tls};

/// Parts of the errors about an argument. They have no code but `ERR`, which proxies use for their outages too.
const WRONG_VALUES: [&str; 8] = [
    "not an integer",
    "not a valid float",
    "would overflow",
    "invalid expire time",
    "Invalid stream ID",
    "ID specified in XADD",
    "invalid longitude",
    "exceeds maximum allowed size",
];

struct Redis {
    server: Endpoint,
    login: RedisConnectionInfo,
    write: RedisWrite,
}

pub(crate) fn check(parameters: &mut Parameters) {
    drop(server(parameters));
}

pub(crate) fn open(parameters: &mut Parameters) -> Option<Box<dyn Target>> {
    let (server, write) = (server(parameters), RedisWrite::read(parameters)?);
    parameters.try_out("arguments", write.arguments.as_ref(), Event::render_list);
    server.map(|(server, login)| sessions::target(Redis { server, login, write }))
}

fn server(parameters: &mut Parameters) -> Option<(Endpoint, RedisConnectionInfo)> {
    let (server, Login { username, password }) = (Endpoint::new(parameters, 6379, 6379), Login::read(parameters)?);
    let login = RedisConnectionInfo::default()
        .set_db(RedisDatabase::read(parameters)?.database.map_or(0, |number| number.0.into()));
    let login = username.into_iter().fold(login, RedisConnectionInfo::set_username);
    Some((server?, password.into_iter().fold(login, RedisConnectionInfo::set_password)))
}

impl Protocol for Redis {
    type Session = (MultiplexedConnection, sessions::Driver);
    type Item = Cmd;

    const BATCH_SIZE: usize = 256;

    fn place(&self) -> String {
        format!("redis://{}", self.server.address)
    }

    fn prepare(&self, event: &Event) -> Result<Cmd, String> {
        let mut command = redis::cmd(self.write.command.word());
        command.arg(
            &*Some(event.render_bytes(&self.write.key)?)
                .filter(|key| !key.is_empty())
                .ok_or("the key is empty for this event")?,
        );
        match &self.write.arguments {
            None if self.write.command == RedisCommand::Xadd => command.arg(&["*", "event", event.text()]),
            None => command.arg(event.text()),
            Some(arguments) => {
                event.render_list(arguments)?.iter().fold(&mut command, |command, argument| command.arg(&**argument))
            }
        };
        Ok(command)
    }

    async fn test(&self, (mut connection, _driver): Self::Session) -> Result<&'static str, Outcome> {
        match redis::cmd("INFO").arg("replication").query_async::<String>(&mut connection).await {
            Ok(info) if info.contains("role:slave") => Err(Outcome::again("the server is read-only")),
            // Proxies and limited users lack the command.
            Err(error) if !matches!(error.code(), Some("ERR" | "NOPERM")) => Err(failed(error)),
            _ => Ok("the server accepts the login"),
        }
    }

    async fn connect(&self) -> Result<Self::Session, Outcome> {
        let Endpoint { guard, address, tls } = &self.server;
        let stream = tls::secure(guard.connect(address).await?, address, tls.as_ref()).await?;
        // The caller limits the time of a delivery.
        let config = AsyncConnectionConfig::new().set_response_timeout(None).set_connection_timeout(None);
        let (connection, driver) =
            MultiplexedConnection::new_with_config(&self.login, stream, config).await.map_err(failed)?;
        Ok((connection, sessions::Driver::spawn(driver)))
    }

    async fn send(&self, (connection, _): &mut Self::Session, commands: &[Cmd]) -> Result<Vec<Outcome>, Outcome> {
        let mut pipeline = Pipeline::with_capacity(commands.len());
        for command in commands {
            pipeline.add_command(command.clone());
        }
        let answers = connection.send_packed_commands(&pipeline, 0, commands.len()).await.map_err(failed)?;
        let outcome = |answer| match answer {
            Value::ServerError(error) => judge(error.code(), error.details().unwrap_or_default()),
            _ => Outcome::Done("OK".into()),
        };
        Ok(answers.into_iter().map(outcome).collect())
    }
}

fn failed(error: RedisError) -> Outcome {
    let is_login = error.kind() == ErrorKind::AuthenticationFailed || error.code() == Some("NOAUTH");
    if is_login { Outcome::blocked(error) } else { Outcome::again(error) }
}

fn judge(code: &str, details: &str) -> Outcome {
    let why = format!("{code} {details}");
    match code {
        "NOAUTH" | "NOPERM" | "WRONGPASS" => Outcome::blocked(why),
        "MOVED" | "ASK" => Outcome::blocked(format!("{why}: Redis Cluster needs a proxy in front")),
        "WRONGTYPE" => Outcome::never(why),
        "ERR" if WRONG_VALUES.iter().any(|known| details.contains(known)) => Outcome::never(why),
        "ERR" if details.starts_with("wrong number") || details.starts_with("syntax") => Outcome::unclear(why),
        _ => Outcome::again(why),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_known_error_about_a_value_fails_its_event() {
        assert!(judge("ERR", "Connection refused").is_trouble(), "a proxy without its server");
        assert!(matches!(judge("ERR", "value is not an integer or out of range"), Outcome::Never(_)));
    }
}
