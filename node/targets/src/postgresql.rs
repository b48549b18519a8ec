//! PostgreSQL: one transaction for each batch, with a prepared statement for each event or for several.
//!
//! Nothing outlasts a transaction, not even the prepared statement: behind a pooler, the next one runs in another
//! session of the server, where the same name may stand for another statement.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use futures::future::join_all;
use rustls::ClientConfig;
use serde_json::value::RawValue;
use tokio_postgres::config::SslMode;
use tokio_postgres::error::SqlState;
use tokio_postgres::tls::MakeTlsConnect;
use tokio_postgres::types::{Format, IsNull, Kind, ToSql, Type, to_sql_checked};
use tokio_postgres::{Client, Config, NoTls, SimpleQueryMessage};
use tokio_postgres_rustls::MakeRustlsConnect;

use crate::endpoint::Endpoint;
use crate::parameters::Parameters;
use crate::sessions::{self, Protocol};
use crate::settings::SqlLogin;
use crate::sql::{self, Column, Database, Dialect, Failure, Item, Statement, Step, Value, Writer};
use crate::{Event, Outcome, Target, with_causes};

const PORT: u16 = 5432;
const MAXIMUM_DIMENSIONS: u8 = 6;
/// Number of rows that a plain `INSERT` writes at once. A table has at most 1,600 columns, and a statement 65,535
/// parameters.
const JOINED_ROWS: usize = 16;

struct Postgresql {
    server: Endpoint,
    login: SqlLogin,
    writer: Writer,
    timeout: Duration,
}

struct Session {
    client: Client,
    begin: String,
    statement: Option<Arc<Statement>>,
    /// Empty without a statement.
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
    let writer = Writer::new(parameters, Dialect::Postgresql);
    Some(sessions::target(Postgresql { server: server?, login: login?, writer: writer?, timeout: parameters.timeout }))
}

impl Protocol for Postgresql {
    type Session = Session;
    type Item = Item;

    const BATCH_SIZE: usize = 64 * JOINED_ROWS;

    fn place(&self) -> String {
        format!("postgresql://{}/{}", self.server.address, self.login.database)
    }

    fn prepare(&self, event: &Event) -> Result<Item, String> {
        self.writer.prepare(event)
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
        let statement = self.writer.statement().cloned();
        let sql = statement.as_ref().map(|statement| statement.sql(marker)).unwrap_or_default();
        let joined_sql = statement.as_ref().and_then(|statement| statement.sql_for_rows(JOINED_ROWS, marker));
        Ok(Session { client, begin, statement, sql, joined_sql, _connection: connection })
    }

    async fn test(&self, mut session: Session) -> Result<&'static str, Outcome> {
        session.begin().await?;
        drop(session.client.prepare(&session.sql).await.map_err(without_event)?);
        let answer =
            session.client.simple_query("SHOW transaction_read_only; ROLLBACK").await.map_err(without_event)?;
        if answer
            .iter()
            .any(|message| matches!(message, SimpleQueryMessage::Row(row) if matches!(row.try_get(0), Ok(Some("on")))))
        {
            return Err(Outcome::again("the server is read-only"));
        }
        Ok(self.writer.tested())
    }

    async fn send(&self, session: &mut Session, items: &[Item]) -> Result<Vec<Outcome>, Outcome> {
        self.writer.write(session, items).await
    }
}

fn marker(index: usize) -> String {
    format!("${}", index + 1)
}

impl Database for Session {
    async fn begin(&mut self) -> Result<(), Outcome> {
        self.client.batch_execute(&self.begin).await.map_err(without_event)
    }

    async fn query(&mut self, sql: &str) -> Result<Vec<String>, Outcome> {
        Ok(self.rows(sql).await?.into_iter().map(|[first]| first).collect())
    }

    async fn columns(&mut self, table: &str) -> Result<Vec<Column>, Outcome> {
        let sql = format!(
            "SELECT attname, typname, attnum = ANY (indkey), to_jsonb(a) ->> 'attgenerated' <> '' FROM pg_attribute a \
             JOIN pg_type t ON t.oid = atttypid LEFT JOIN pg_index ON indrelid = attrelid AND indisprimary \
             WHERE attrelid = to_regclass('{table}') AND attnum > 0 AND NOT attisdropped"
        );
        let column = |[name, kind, key, generated]: [String; 4]| Column {
            name,
            kind,
            is_key: key == "t",
            is_generated: generated == "t",
        };
        Ok(self.rows(&sql).await?.into_iter().map(column).collect())
    }

    async fn execute(&mut self, steps: &[Step<'_>]) -> Result<(), Failure> {
        let (calls, mut prepared) = (self.calls(steps), BTreeMap::new());
        // They have to be dropped before the transaction ends.
        for (sql, _) in &calls {
            if !prepared.contains_key(&**sql) {
                prepared.insert(&**sql, self.client.prepare(sql).await.map_err(without_event)?);
            }
        }
        let mut executions = Vec::with_capacity(calls.len());
        for (statement, steps) in calls.iter().filter_map(|(sql, steps)| Some((prepared.get(&**sql)?, steps))) {
            let values = Vec::from_iter(steps.iter().flat_map(Step::row).map(|value| Text(value.as_ref())));
            // The client sends a request when it is first polled. `unconstrained` keeps that in the order of the rows.
            executions.push(tokio::task::unconstrained(self.client.execute_raw(statement, values)));
        }
        let mut before = 0;
        for (result, (_, steps)) in join_all(executions).await.into_iter().zip(&calls) {
            let result = result.map_err(|error| self.refusal(error, steps));
            if let Err(outcome) = result.and_then(|found| steps.iter().try_for_each(|step| step.expect(found))) {
                // Without its last row, the first call is made of single statements, which find the row at fault.
                let at = if before == 0 { steps.len() - 1 } else { before };
                return Err(Failure { at: Some(at), outcome });
            }
            before += steps.len();
        }
        Ok(())
    }
}

impl Session {
    /// The first columns of an answer. NULL is empty.
    async fn rows<const COLUMNS: usize>(&self, sql: &str) -> Result<Vec<[String; COLUMNS]>, Outcome> {
        let row = |message| {
            let SimpleQueryMessage::Row(row) = message else { return None };
            Some(std::array::from_fn(|index| row.try_get(index).ok().flatten().unwrap_or_default().to_owned()))
        };
        Ok(self.client.simple_query(sql).await.map_err(judge)?.into_iter().filter_map(row).collect())
    }

    /// The statements to execute, each with the steps whose values it takes.
    fn calls<'s, 'i>(&'s self, steps: &'s [Step<'i>]) -> Vec<(Cow<'s, str>, &'s [Step<'i>])> {
        let joined = self.joined_sql.as_ref().map_or(0, |_| steps.len() - steps.len() % JOINED_ROWS);
        let (joined, single) = steps.split_at(joined);
        let joined = joined.chunks(JOINED_ROWS).filter_map(|steps| Some((self.joined_sql.as_ref()?.into(), steps)));
        let single = single.iter().map(|step| {
            let sql = if let Step::Bound(bound) = step { bound.sql(marker).into() } else { Cow::from(&self.sql) };
            (sql, std::slice::from_ref(step))
        });
        joined.chain(single).collect()
    }

    /// A column that needs a value and gets none from the statement would fail every event.
    fn refusal(&self, error: tokio_postgres::Error, steps: &[Step<'_>]) -> Outcome {
        let refusal = error.as_db_error().filter(|refusal| *refusal.code() == SqlState::NOT_NULL_VIOLATION);
        let is_left_out = refusal.and_then(|refusal| refusal.column()).is_some_and(|column| match steps.first() {
            Some(Step::Bound(bound)) => !bound.sql(marker).contains(&format!("\"{column}\"")),
            Some(Step::Row(row)) => self.statement.as_ref().is_some_and(|statement| statement.leaves_out(column, row)),
            None => false,
        });
        if is_left_out { without_event(error) } else { judge(error) }
    }
}

fn judge(error: tokio_postgres::Error) -> Outcome {
    let Some(refusal) = error.as_db_error() else { return Outcome::again(with_causes(&error)) };
    let why = crate::answer(refusal.code().code(), refusal.message());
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
        (_, &Type::TIMESTAMP, _) => value.utc(),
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
