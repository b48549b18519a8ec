//! MySQL and MariaDB: one prepared statement for each event, and one transaction for each batch.

mod columns;

use std::sync::Arc;
use std::time::Duration;

use mysql_async::prelude::Queryable;
use mysql_async::{ClientIdentity, Conn, OptsBuilder, Params, SslOpts};

use self::columns::Column;
use crate::endpoint::Endpoint;
use crate::parameters::Parameters;
use crate::sessions::{self, Protocol};
use crate::settings::{Certificates, SqlLogin};
use crate::sql::{self, Database, Dialect, Failure, Item, Statement, Step, Value, Writer};
use crate::{Event, Outcome, Target, tls};

const PORT: u16 = 3306;

/// The errors about a time or a number that the server cannot read.
const WRONG_VALUE: [u16; 2] = [1292, 1366];
/// Lengths of `YYYYMMDD` and `YYYYMMDDhhmmss`.
const DATE_DIGITS: [usize; 2] = [8, 14];
/// Room for the head of a request, and for that of each value, in bytes.
const HEAD_BYTES: usize = 32;

struct Mysql {
    server: Endpoint,
    login: SqlLogin,
    tls: Option<SslOpts>,
    writer: Writer,
    timeout: Duration,
}

struct Session {
    connection: Conn,
    statement: Option<Arc<Statement>>,
    /// Type of the column of each parameter, such as `bigint`; none for one in an expression.
    types: Vec<Option<String>>,
    packet_bytes: usize,
}

pub(crate) fn check(parameters: &mut Parameters) {
    drop((Endpoint::new(parameters, PORT, PORT), SqlLogin::read(parameters)));
}

pub(crate) fn open(parameters: &mut Parameters) -> Option<Box<dyn Target>> {
    let (server, login) = (Endpoint::new(parameters, PORT, PORT), SqlLogin::read(parameters));
    let (writer, server) = (Writer::new(parameters, Dialect::Mysql)?, server?);
    let tls = server.tls.as_ref().and(Certificates::read(parameters)).map(tls_options);
    Some(sessions::target(Mysql { server, login: login?, tls, writer, timeout: parameters.timeout }))
}

/// The library makes its own settings. Without `ca_certificate` it trusts the public authorities that it contains too.
fn tls_options(Certificates { ca_certificate, client_certificate, client_key }: Certificates) -> SslOpts {
    let roots = match &ca_certificate {
        Some(text) => vec![tls::pem(text).into()],
        None => tls::SYSTEM.iter().map(|certificate| (&**certificate).into()).collect(),
    };
    let identity = client_certificate
        .zip(client_key)
        .map(|(chain, key)| ClientIdentity::new(tls::pem(&chain).into(), tls::pem(&key).into()));
    SslOpts::default()
        .with_disable_built_in_roots(ca_certificate.is_some())
        .with_root_certs(roots)
        .with_client_identity(identity)
}

impl Protocol for Mysql {
    type Session = Session;
    type Item = Item;

    const BATCH_SIZE: usize = 128;

    fn place(&self) -> String {
        format!("mysql://{}/{}", self.server.address, self.login.database)
    }

    fn prepare(&self, event: &Event) -> Result<Item, String> {
        self.writer.prepare(event)
    }

    async fn connect(&self) -> Result<Session, Outcome> {
        let (Endpoint { guard, address, .. }, SqlLogin { database, username, password }) = (&self.server, &self.login);
        let checked = vec![guard.choose(address).await?.ip()];
        // The library takes the process's default, and panics without one if the build has two providers. This fails
        // only when there is a default already.
        let _ = Arc::unwrap_or_clone(causeway_host::crypto_provider()).install_default();
        let options = OptsBuilder::default()
            .ip_or_hostname(&address.host)
            .tcp_port(address.port)
            .resolved_ips(Some(checked))
            // Otherwise the library asks the server for a Unix socket, and connects to that.
            .prefer_socket(false)
            // An update that changes nothing counts its row too.
            .client_found_rows(true)
            .db_name(Some(database))
            .user(Some(username))
            .pass(password.as_ref())
            .ssl_opts(self.tls.clone());
        let session = async {
            let mut connection = Conn::new(options).await?;
            // A server that is not strict cuts values in silence. A waiting one does not notice a client that is gone.
            let seconds = self.timeout.as_secs();
            let settings = format!(
                "SET sql_mode = CONCAT(@@sql_mode, ',STRICT_ALL_TABLES'), lock_wait_timeout = {seconds}, \
                 innodb_lock_wait_timeout = {seconds} /*M!100101 , max_statement_time = {seconds} */"
            );
            connection.query_drop(settings).await?;
            let (statement, mut types) = (self.writer.statement().cloned(), Vec::new());
            if let Some(statement) = &statement {
                connection.prep(statement.sql(|_| "?".to_owned())).await?;
                types = column_types(&mut connection, statement).await?;
            }
            let packet_bytes = variable(&mut connection, "max_allowed_packet").await?.parse().unwrap_or(usize::MAX);
            Ok(Session { connection, statement, types, packet_bytes })
        };
        session.await.map_err(|error| sql::without_event(judge(error)))
    }

    async fn test(&self, mut session: Session) -> Result<&'static str, Outcome> {
        match &*variable(&mut session.connection, "read_only").await.map_err(judge)? {
            "0" | "OFF" => Ok(self.writer.tested()),
            _ => Err(Outcome::again("the server is read-only")),
        }
    }

    async fn send(&self, session: &mut Session, items: &[Item]) -> Result<Vec<Outcome>, Outcome> {
        self.writer.write(session, items).await
    }
}

fn text_at(row: &mysql_async::Row, index: usize) -> String {
    row.get_opt(index).and_then(Result::ok).unwrap_or_default()
}

async fn variable(connection: &mut Conn, name: &str) -> mysql_async::Result<String> {
    Ok(connection.query_first(format!("SELECT @@{name}")).await?.map(|row| text_at(&row, 0)).unwrap_or_default())
}

async fn show(connection: &mut Conn, what: &str, table: &str) -> mysql_async::Result<Vec<mysql_async::Row>> {
    match connection.query(format!("SHOW {what} {table}")).await {
        // The statement names no table, or the user may not see it.
        Err(mysql_async::Error::Server(refusal)) if refusal.state.starts_with("42") => Ok(Vec::new()),
        rows => rows,
    }
}

async fn describe(connection: &mut Conn, table: &str) -> mysql_async::Result<Vec<sql::Column>> {
    let rows = show(connection, "COLUMNS FROM", table).await?;
    let definition: String = show(connection, "CREATE TABLE", table).await?.iter().map(|row| text_at(row, 1)).collect();
    let column = |row: &mysql_async::Row| {
        let [name, kind, key, extra] = [0, 1, 3, 5].map(|index| text_at(row, index));
        // MariaDB's JSON is text with this check.
        let is_json = definition.contains(&format!("json_valid(`{name}`)"));
        let kind = if is_json { "json" } else { kind.split(['(', ' ']).next().unwrap_or_default() }.to_owned();
        sql::Column { name, kind, is_key: key == "PRI", is_generated: extra.contains(" GENERATED") }
    };
    Ok(rows.iter().map(column).collect())
}

/// A column that is not found counts as text: a number that is compared with text would be rounded.
async fn column_types(connection: &mut Conn, statement: &Statement) -> mysql_async::Result<Vec<Option<String>>> {
    let (table, columns) = columns::of(statement);
    let described = describe(connection, &table).await?;
    let type_of = |column| {
        let found = match column? {
            Column::Named(name) => described.iter().find(|column| column.name.to_lowercase() == name),
            Column::At(index) => described.get(index),
        };
        Some(found.map_or("text", |column| &column.kind).to_owned())
    };
    Ok(columns.into_iter().map(type_of).collect())
}

/// The marker and the text that stand for a value in a column of a type. The server would calculate with a bare text
/// as with a floating-point number, and round a fraction for a column of integers.
fn convert(value: &Value, column: Option<&str>) -> Result<(String, Vec<u8>), Outcome> {
    let plain = |text: String| ("?".to_owned(), text);
    let exact = |text: String| {
        let scale = text.split_once('.').map_or(0, |(_, fraction)| fraction.len());
        (scale <= 30 && text.len() <= 65).then(|| (format!("CAST(? AS DECIMAL(65,{scale}))"), text))
    };
    let is_integer = matches!(column, Some("tinyint" | "smallint" | "mediumint" | "int" | "bigint" | "bit"));
    let converted = match (column, value) {
        (_, Value::Bool(truth)) if is_integer => exact(u8::from(*truth).to_string()),
        _ if is_integer => match value.decimal() {
            Some(number) if number.contains('.') => return Err(Outcome::never(format!("{number} is no integer"))),
            number => number.and_then(exact),
        },
        // The server would read days or seconds since 1970 as the digits of a date.
        (Some("date" | "datetime" | "timestamp"), Value::Number(text))
            if !DATE_DIGITS.contains(&text.find('.').unwrap_or(text.len())) =>
        {
            return Err(Outcome::never(format!("{text} is no time: convert it, for example with FROM_UNIXTIME")));
        }
        (None, Value::Number(text)) if !text.contains(['e', 'E']) => exact(text.clone()),
        (Some("datetime"), _) => value.utc().map(plain),
        (Some("timestamp"), _) => value.utc().map(|time| ("CONVERT_TZ(?, '+00:00', @@time_zone)".to_owned(), time)),
        (Some("date"), _) => value.time().map(|time| plain(time.date.to_string())),
        (Some("json"), _) => value.json_string().map(plain),
        _ => None,
    };
    Ok(converted.map_or_else(|| ("?".to_owned(), value.bytes().to_vec()), |(marker, text)| (marker, text.into())))
}

impl Session {
    /// Times and truth values in expressions are text, because a statement may take them apart. With `as_typed` they
    /// are written as for a `DATETIME` and a `BOOLEAN`.
    fn bind(&self, step: &Step<'_>, as_typed: bool) -> Result<(String, Params), Outcome> {
        let types = if let Step::Bound(bound) = step { &bound.kinds } else { &self.types };
        let is_quoted = |index| {
            self.statement
                .as_ref()
                .and_then(|own| own.markers.get(index))
                .is_some_and(|parts: &Vec<String>| !parts.is_empty())
        };
        let (mut markers, mut values, mut bytes) = (Vec::new(), Vec::new(), HEAD_BYTES);
        for (index, value) in step.row().iter().enumerate() {
            let assumed = match value.as_ref().filter(|_| as_typed) {
                Some(Value::Bool(_)) => Some("tinyint"),
                Some(value) if value.time().is_some() => Some("datetime"),
                _ => is_quoted(index).then_some("text"),
            };
            let column = types.get(index).and_then(Option::as_deref).or(assumed);
            let (marker, value) = value.as_ref().map(|value| convert(value, column)).transpose()?.unzip();
            bytes += value.as_ref().map_or(0, Vec::len) + HEAD_BYTES;
            markers.push(marker);
            values.push(mysql_async::Value::from(value));
        }
        // The server would close the connection, which looks like an outage.
        if bytes > self.packet_bytes {
            return Err(Outcome::never(format!(
                "the row has {bytes} bytes, and max_allowed_packet is {}",
                self.packet_bytes
            )));
        }
        let marker = |index: usize| markers.get(index).cloned().flatten().unwrap_or_else(|| "?".to_owned());
        let sql = match step {
            Step::Bound(bound) => bound.sql(marker),
            Step::Row(_) => self.statement.as_ref().map(|statement| statement.sql(marker)).unwrap_or_default(),
        };
        Ok((sql, if values.is_empty() { Params::Empty } else { Params::Positional(values) }))
    }

    /// A row fails only by the present types of its columns: the table may have been altered.
    async fn execute_one(&mut self, row: &Step<'_>) -> Result<(), Outcome> {
        let result = self.execute_with_known_types(row).await;
        if let (Err(Outcome::Never(_)), Some(statement)) = (&result, &self.statement) {
            let types = column_types(&mut self.connection, statement).await;
            let types = types.map_err(|error| sql::without_event(judge(error)))?;
            if types != self.types {
                self.types = types;
                return self.execute_with_known_types(row).await;
            }
        }
        result
    }

    async fn execute_with_known_types(&mut self, row: &Step<'_>) -> Result<(), Outcome> {
        let (sql, values) = self.bind(row, false)?;
        match self.connection.exec_drop(sql, values).await {
            Err(mysql_async::Error::Server(refusal)) if WRONG_VALUE.contains(&refusal.code) => {
                let (sql, values) = self.bind(row, true)?;
                self.connection.exec_drop(sql, values).await.map_err(judge)
            }
            result => result.map_err(judge),
        }
    }
}

impl Database for Session {
    async fn begin(&mut self) -> Result<(), Outcome> {
        self.query("BEGIN").await.map(drop).map_err(sql::without_event)
    }

    async fn query(&mut self, sql: &str) -> Result<Vec<String>, Outcome> {
        Ok(self.connection.query(sql).await.map_err(judge)?.iter().map(|row| text_at(row, 0)).collect())
    }

    async fn columns(&mut self, table: &str) -> Result<Vec<sql::Column>, Outcome> {
        describe(&mut self.connection, table).await.map_err(judge)
    }

    async fn execute(&mut self, steps: &[Step<'_>]) -> Result<(), Failure> {
        for (number, step) in steps.iter().enumerate() {
            let result = self.execute_one(step).await.and_then(|()| step.expect(self.connection.affected_rows()));
            result.map_err(|outcome| Failure { at: Some(number), outcome })?;
        }
        Ok(())
    }
}

fn judge(error: mysql_async::Error) -> Outcome {
    match error {
        mysql_async::Error::Server(refusal) => {
            let why = crate::answer(refusal.code, &refusal.message);
            match refusal.code {
                // A large row, truncated data, a letter outside a collation, a wrong value, a wrong argument and a
                // violated check, whose states are general ones.
                1118 | 1265 | 1267 | 1300 | 1366 | 1411 | 3819 => Outcome::Never(why),
                // AUTO_INCREMENT is at its end.
                167 => Outcome::again(why),
                _ => sql::judge(&refusal.state, why),
            }
        }
        mysql_async::Error::Driver(error @ mysql_async::DriverError::StmtParamsMismatch { .. }) => {
            Outcome::blocked(error)
        }
        other => Outcome::again(other),
    }
}
