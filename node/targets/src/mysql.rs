//! MySQL and MariaDB: one prepared statement for each event, and one transaction for each batch.

use mysql_async::prelude::Queryable as _;
use mysql_async::{Conn, OptsBuilder, Params, SslOpts, Value};

use crate::guard::Guard;
use crate::parameters::Parameters;
use crate::sessions::{self, Protocol};
use crate::sql::{self, Database, Dialect, Failure, Login, Row, Statement};
use crate::{Event, Outcome, Target};

const PORT: u16 = 3306;

struct Mysql {
    guard: Guard,
    login: Login,
    tls: Option<SslOpts>,
    statement: Statement,
}

struct Session {
    connection: Conn,
    statement: mysql_async::Statement,
}

pub(crate) fn check(parameters: &mut Parameters) {
    drop((Login::new(parameters, PORT), parameters.optional_tls()));
}

pub(crate) fn open(parameters: &mut Parameters) -> Option<Box<dyn Target>> {
    let login = Login::new(parameters, PORT);
    // The library makes its own settings. Without a certificate it trusts the public authorities that it contains.
    let tls = parameters.optional_tls().map(|_| match parameters.optional("ca_certificate") {
        Some(pem) => {
            SslOpts::default().with_disable_built_in_roots(true).with_root_certs(vec![pem.into_bytes().into()])
        }
        None => SslOpts::default(),
    });
    let statement = Statement::new(parameters, Dialect::Mysql);
    Some(sessions::target(Mysql { guard: parameters.guard.clone(), login: login?, tls, statement: statement? }))
}

impl Protocol for Mysql {
    type Session = Session;
    type Item = Row;

    const BATCH_SIZE: usize = 128;

    fn place(&self) -> String {
        format!("mysql://{}/{}", self.login.address, self.login.database)
    }

    fn prepare(&self, event: &Event) -> Result<Row, String> {
        self.statement.row(event)
    }

    async fn connect(&self) -> Result<Session, Outcome> {
        let Login { address, database, user, password } = &self.login;
        let checked = vec![self.guard.choose(address).await?.ip()];
        // The library takes the process's default, and panics without one if the build has two providers. This fails
        // only when there is a default already.
        let _ = rustls::crypto::ring::default_provider().install_default();
        let options = OptsBuilder::default()
            .ip_or_hostname(&address.host)
            .tcp_port(address.port)
            .resolved_ips(Some(checked))
            // Otherwise the library asks the server for a Unix socket, and connects to that.
            .prefer_socket(false)
            .db_name(Some(database))
            .user(Some(user))
            .pass(password.as_ref())
            .ssl_opts(self.tls.clone());
        let mut connection = Conn::new(options).await.map_err(judge)?;
        let statement = connection.prep(self.statement.sql.as_str()).await.map_err(|error| match judge(error) {
            // Preparing involves no event.
            Outcome::Never(why) => Outcome::blocked(why),
            other => other,
        })?;
        Ok(Session { connection, statement })
    }

    async fn send(&self, session: &mut Session, rows: &[Row]) -> Result<Vec<Outcome>, Outcome> {
        sql::write(session, rows).await
    }
}

impl Database for Session {
    async fn transaction(&mut self, rows: &[Row]) -> Result<(), Failure> {
        let failed = |row, error| Failure { row, outcome: judge(error) };
        self.connection.query_drop("BEGIN").await.map_err(|error| failed(None, error))?;
        for (number, row) in rows.iter().enumerate() {
            let values: Vec<Value> = row.iter().map(|value| Value::from(value.as_deref())).collect();
            let values = if values.is_empty() { Params::Empty } else { Params::Positional(values) };
            if let Err(error) = self.connection.exec_drop(&self.statement, values).await {
                self.connection.query_drop("ROLLBACK").await.map_err(|error| failed(None, error))?;
                return Err(failed(Some(number), error));
            }
        }
        self.connection.query_drop("COMMIT").await.map_err(|error| failed(None, error))
    }
}

fn judge(error: mysql_async::Error) -> Outcome {
    match error {
        mysql_async::Error::Server(refusal) => {
            let why = format!("[{}]{}", refusal.code, refusal.message);
            match refusal.code {
                // Truncated data, a wrong value and a violated check, whose states are general ones.
                1265 | 1366 | 3819 => Outcome::Never(why),
                _ => sql::judge(&refusal.state, why),
            }
        }
        mysql_async::Error::Driver(error @ mysql_async::DriverError::StmtParamsMismatch { .. }) => {
            Outcome::blocked(error)
        }
        other => Outcome::again(other),
    }
}
