//! PostgreSQL: one transaction for each batch, with a prepared statement for each event or for several.
//!
//! Nothing outlasts a transaction, not even the prepared statement: behind a pooler, the next one runs in another
//! session of the server, where the same name may stand for another statement.

use std::borrow::Cow;
use std::error::Error;
use std::time::Duration;

use bytes::BytesMut;
use futures::future::join_all;
use rustls::ClientConfig;
use serde_json::value::RawValue;
use tokio_postgres::config::SslMode;
use tokio_postgres::tls::MakeTlsConnect;
use tokio_postgres::types::{Format, IsNull, Kind, ToSql, Type, to_sql_checked};
use tokio_postgres::{Client, Config, NoTls, SimpleQueryMessage};
use tokio_postgres_rustls::MakeRustlsConnect;

use crate::endpoint::Endpoint;
use crate::parameters::Parameters;
use crate::sessions::{self, Protocol};
use crate::settings::SqlLogin;
use crate::sql::{self, Database, Dialect, Failure, Row, Statement, Value};
use crate::{Event, Outcome, Target, with_causes};

const PORT: u16 = 5432;
const MAXIMUM_DIMENSIONS: u8 = 6;
/// Number of rows that a plain `INSERT` writes at once. A table has at most 1,600 columns, and a statement 65,535
/// parameters.
const JOINED_ROWS: usize = 16;

struct Postgresql {
    server: Endpoint,
    login: SqlLogin,
    statement: Statement,
    timeout: Duration,
}

struct Session {
    client: Client,
    begin: String,
    sql: String,
    /// The statement for [`JOINED_ROWS`] rows, if there is one.
    joined_sql: Option<String>,
    _connection: sessions::Driver,
}

pub(crate) fn check(parameters: &mut Parameters) {
    drop((Endpoint::new(parameters, PORT, PORT), SqlLogin::read(parameters)));
}

pub(crate) fn open(parameters: &mut Parameters) -> Option<Box<dyn Target>> {
    let (server, login) = (Endpoint::new(parameters, PORT, PORT), SqlLogin::read(parameters));
    let statement = Statement::new(parameters, Dialect::Postgresql);
    Some(sessions::target(Postgresql {
        server: server?,
        login: login?,
        statement: statement?,
        timeout: parameters.timeout,
    }))
}

impl Protocol for Postgresql {
    type Session = Session;
    type Item = Row;

    const BATCH_SIZE: usize = 64 * JOINED_ROWS;

    fn place(&self) -> String {
        format!("postgresql://{}/{}", self.server.address, self.login.database)
    }

    fn prepare(&self, event: &Event) -> Result<Row, String> {
        self.statement.row(event)
    }

    async fn connect(&self) -> Result<Session, Outcome> {
        let (Endpoint { guard, address, tls }, SqlLogin { database, username, password }) = (&self.server, &self.login);
        let mut config = Config::new();
        config.dbname(database).user(username).application_name("causeway");
        config.password(password.as_deref().unwrap_or_default());
        let stream = guard.connect(address).await?;
        let (client, connection) = match tls {
            Some(tls) => {
                let mut tls = MakeRustlsConnect::new(ClientConfig::clone(tls));
                let tls = MakeTlsConnect::<tokio::net::TcpStream>::make_tls_connect(&mut tls, &address.host);
                let tls = tls.map_err(Outcome::blocked)?;
                let (client, connection) =
                    config.ssl_mode(SslMode::Require).connect_raw(stream, tls).await.map_err(without_event)?;
                (client, sessions::Driver::spawn(connection))
            }
            None => {
                let (client, connection) = config.connect_raw(stream, NoTls).await.map_err(without_event)?;
                (client, sessions::Driver::spawn(connection))
            }
        };
        // The server does not notice a client that has given up while a statement waits.
        let begin = format!("BEGIN; SET LOCAL statement_timeout = {}", self.timeout.as_millis());
        Ok(Session {
            client,
            begin,
            sql: self.statement.sql(marker),
            joined_sql: self.statement.sql_for_rows(JOINED_ROWS, marker),
            _connection: connection,
        })
    }

    async fn test(&self, session: Session) -> Result<&'static str, Outcome> {
        drop(session.begin(&session.sql).await?);
        let answer =
            session.client.simple_query("SHOW transaction_read_only; ROLLBACK").await.map_err(without_event)?;
        if answer
            .iter()
            .any(|message| matches!(message, SimpleQueryMessage::Row(row) if matches!(row.try_get(0), Ok(Some("on")))))
        {
            return Err(Outcome::again("the server is read-only"));
        }
        Ok("the server accepts the login, and can prepare the statement")
    }

    async fn send(&self, session: &mut Session, rows: &[Row]) -> Result<Vec<Outcome>, Outcome> {
        let joined = rows.get(..rows.len() - rows.len() % JOINED_ROWS).filter(|joined| !joined.is_empty());
        if let Some((joined, sql)) = joined.zip(session.joined_sql.as_ref()) {
            match session.execute(sql, joined, JOINED_ROWS).await {
                Ok(()) => return Ok(Outcome::Done("committed".into()).for_all(joined.len())),
                Err(Failure { row: None, outcome }) if !matches!(outcome, Outcome::Never(_)) => return Err(outcome),
                // Single statements find the row that is at fault.
                Err(_) => {}
            }
        }
        sql::write(session, rows).await
    }
}

fn marker(index: usize) -> String {
    format!("${}", index + 1)
}

impl Database for Session {
    async fn transaction(&mut self, rows: &[Row]) -> Result<(), Failure> {
        self.execute(&self.sql, rows, 1).await
    }
}

impl Session {
    /// The statement has to be dropped before the transaction ends.
    async fn begin(&self, sql: &str) -> Result<tokio_postgres::Statement, Outcome> {
        self.client.batch_execute(&self.begin).await.map_err(without_event)?;
        self.client.prepare(sql).await.map_err(without_event)
    }

    /// One transaction, in which the statement takes so many rows at a time.
    async fn execute(&self, sql: &str, rows: &[Row], at_once: usize) -> Result<(), Failure> {
        let failed = |row, error| Failure { row, outcome: judge(error) };
        let statement = self.begin(sql).await.map_err(|outcome| Failure { row: None, outcome })?;
        let mut executions = Vec::with_capacity(rows.len() / at_once);
        for rows in rows.chunks(at_once) {
            let values: Vec<Text<'_>> = rows.iter().flatten().map(|value| Text(value.as_ref())).collect();
            // The client sends a request when it is first polled. `unconstrained` keeps that in the order of the rows.
            executions.push(tokio::task::unconstrained(self.client.execute_raw(&statement, values)));
        }
        let results = join_all(executions).await;
        drop(statement);
        match results.into_iter().enumerate().find_map(|(number, result)| Some((number, result.err()?))) {
            None => self.client.batch_execute("COMMIT").await.map_err(|error| failed(None, error)),
            Some((number, error)) => {
                self.client.batch_execute("ROLLBACK").await.map_err(|error| failed(None, error))?;
                Err(failed(Some(number * at_once), error))
            }
        }
    }
}

fn judge(error: tokio_postgres::Error) -> Outcome {
    let Some(refusal) = error.as_db_error() else { return Outcome::again(with_causes(&error)) };
    let why = format!("[{}]{}", refusal.code().code(), refusal.message());
    // These share their states with errors of the other kind. Messages are translated, names of routines are not.
    match refusal.routine().unwrap_or_default() {
        // Row-level security.
        "ExecWithCheckOptions" => Outcome::Never(why),
        // A missing partition, a sequence at its end, no more transaction ids.
        "ExecFindPartition" | "nextval_internal" | "GetNewTransactionId" | "GetNewMultiXactId" => Outcome::again(why),
        _ => sql::judge(refusal.code().code(), why),
    }
}

fn without_event(error: tokio_postgres::Error) -> Outcome {
    sql::without_event(judge(error))
}

/// The text that stands for a value in a type. The server refuses one that does not fit.
fn convert<'v>(value: &'v Value, to: &Type) -> Cow<'v, [u8]> {
    let converted = match (to.kind(), to, value) {
        (Kind::Domain(base), ..) => return convert(value, base),
        (_, _, Value::Literal(_)) => None,
        (Kind::Array(element), _, Value::Json(json)) => array(json, element, MAXIMUM_DIMENSIONS),
        (_, &Type::BYTEA, Value::Text(text))
            if text.strip_prefix("\\x").is_some_and(|digits| hex::decode(digits).is_ok()) =>
        {
            None
        }
        (_, &Type::BYTEA, _) => Some(format!("\\x{}", hex::encode(value.bytes()))),
        (_, &Type::INT2 | &Type::INT4 | &Type::INT8, Value::Number(text)) if text.contains(['.', 'e', 'E']) => {
            value.decimal()
        }
        (_, &Type::JSON | &Type::JSONB, _) => value.json_string(),
        // The server would ignore the offset.
        (_, &Type::TIMESTAMP, _) => value.time().map(|time| time.naive_utc().to_string()),
        _ => None,
    };
    converted.map_or(value.bytes().into(), |text| text.into_bytes().into())
}

fn array(json: &str, of: &Type, dimensions: u8) -> Option<String> {
    let (inner, is_json) = (dimensions.checked_sub(1)?, [Type::JSON, Type::JSONB].contains(of));
    let element = |raw: &RawValue| match Value::of(raw.get()) {
        None => Some("NULL".to_owned()),
        Some(Value::Json(json)) if json.starts_with('[') && !is_json => array(&json, of, inner),
        Some(value) => Some(format!(
            "\"{}\"",
            String::from_utf8_lossy(&convert(&value, of)).replace('\\', "\\\\").replace('"', "\\\"")
        )),
    };
    let elements: Option<Vec<_>> =
        serde_json::from_str::<Vec<&RawValue>>(json).ok()?.into_iter().map(element).collect();
    Some(format!("{{{}}}", elements?.join(",")))
}

/// A value in text format, which the server converts to the type of its parameter as it would a quoted constant.
#[derive(Debug)]
struct Text<'a>(Option<&'a Value>);

impl ToSql for Text<'_> {
    fn to_sql(&self, to: &Type, out: &mut BytesMut) -> Result<IsNull, Box<dyn Error + Sync + Send>> {
        let Some(value) = self.0 else { return Ok(IsNull::Yes) };
        out.extend_from_slice(&convert(value, to));
        Ok(IsNull::No)
    }

    fn accepts(_: &Type) -> bool {
        true
    }

    fn encode_format(&self, _: &Type) -> Format {
        Format::Text
    }

    to_sql_checked!();
}
