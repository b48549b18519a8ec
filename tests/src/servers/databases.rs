//! PostgreSQL and MariaDB with the database `shop`, and Redis.

use std::fs;
use std::os::unix::fs::{PermissionsExt as _, chown};
use std::os::unix::process::CommandExt as _;
use std::process::Command;

use super::{PASSWORD, Server, USER, program, text};
use crate::python::finished;

/// The user `nobody`.
const NOBODY: u32 = 65_534;

fn succeeds(command: &mut Command) -> bool {
    command.output().is_ok_and(|output| output.status.success())
}

fn lines(command: &mut Command) -> Vec<String> {
    finished(command, "its client").lines().map(str::to_owned).collect()
}

#[derive(Debug)]
pub struct Postgresql(pub Server);

impl Postgresql {
    pub fn start() -> Self {
        let server = Server::new("postgresql");
        fs::write(server.path("password"), PASSWORD).unwrap();
        fs::set_permissions(&server.tls.server_key, fs::Permissions::from_mode(0o600)).unwrap();
        if rustix::process::geteuid().is_root() {
            chown(&server.tls.server_key, Some(NOBODY), None).unwrap();
        }
        let mut create = Self::unprivileged(&server, "initdb");
        create.args(["--no-sync", "--encoding=UTF8", "--locale=C", "--auth=scram-sha-256", "--pwfile=password"]);
        finished(create.args(["--username", USER, "data"]), "postgresql");
        let mut started = Self(server);
        started.start_again();
        finished(Self::client(&started.0, "postgres").arg("CREATE DATABASE shop"), "postgresql");
        started
    }

    fn unprivileged(server: &Server, name: &str) -> Command {
        let mut command = program(name, "postgresql");
        if rustix::process::geteuid().is_root() {
            command.uid(NOBODY).gid(NOBODY);
        }
        command.current_dir(server.path(""));
        command
    }

    pub fn start_again(&mut self) {
        let command = |server: &Server| {
            let mut command = Self::unprivileged(server, "postgres");
            command.args(["-D", "data", "-h", "127.0.0.1", "-k", "", "-F", "-l", "-p", &server.port(0).to_string()]);
            // Shared memory of the system would outlast a killed server.
            command.arg("--dynamic_shared_memory_type=mmap");
            command.arg(format!("--ssl_cert_file={}", text(&server.tls.server_certificate)));
            command.arg(format!("--ssl_key_file={}", text(&server.tls.server_key)));
            command
        };
        self.0.start(command, |server| succeeds(Self::client(server, "postgres").arg("SELECT 1")));
    }

    /// Has pgbench insert a text into the table `events` so many times: four connections, each with pipelined
    /// transactions of 1,000 rows.
    pub fn flood(&self, rows: u64, event: &str) {
        let inserts = "INSERT INTO events VALUES (:id, :event);\n".repeat(1_000);
        fs::write(self.0.path("script"), format!("\\startpipeline\nBEGIN;\n{inserts}COMMIT;\n\\endpipeline\n"))
            .unwrap();
        let mut command = program("pgbench", "postgresql");
        command.args([
            "-n",
            "-Mprepared",
            "-c4",
            &format!("-t{}", rows / 4_000),
            "-Did=100000",
            &format!("-Devent={event}"),
            "-f",
        ]);
        command
            .arg(self.0.path("script"))
            .arg(format!("postgresql://{USER}:{PASSWORD}@{}/shop?sslmode=disable", self.0.address()));
        finished(&mut command, "postgresql");
    }

    /// Starts PgBouncer in transaction mode, with one connection to this server for all clients.
    pub fn pooler(&self) -> Server {
        let mut pooler = Server::new("pgbouncer");
        let settings = format!(
            "[databases]\nshop = host=127.0.0.1 port={}\n[pgbouncer]\nlisten_addr = 127.0.0.1\nlisten_port = {}\n\
             unix_socket_dir =\nauth_type = scram-sha-256\nauth_file = users\npool_mode = transaction\ndefault_pool_size = 1\n",
            self.0.port(0),
            pooler.port(0)
        );
        fs::write(pooler.path("settings"), settings).unwrap();
        fs::write(pooler.path("users"), format!("\"{USER}\" \"{PASSWORD}\"\n")).unwrap();
        let command = |server: &Server| {
            let mut command = Self::unprivileged(server, "pgbouncer");
            command.arg("settings");
            command
        };
        pooler.start(command, |_| true);
        pooler
    }

    fn client(server: &Server, database: &str) -> Command {
        let mut command = program("psql", "postgresql");
        command.env("PGPASSWORD", PASSWORD).env("PGCLIENTENCODING", "UTF8");
        command.args(["-XAtq", "-F", "\t", "-P", "null=NULL", "-h", "127.0.0.1", "-U", USER, "-d", database]);
        command.args(["-p", &server.port(0).to_string(), "-c"]);
        command
    }

    /// The rows of a statement, with tabs between their values.
    pub fn query(&self, statement: &str) -> Vec<String> {
        lines(Self::client(&self.0, "shop").arg(statement))
    }
}

#[derive(Debug)]
pub struct Mariadb(pub Server);

impl Mariadb {
    pub fn start() -> Self {
        let server = Server::new("mariadb");
        let mut create = Self::with_data("mariadb-install-db", &server);
        finished(create.args(["--skip-test-db", "--auth-root-authentication-method=normal"]), "mariadb-server");
        let mut started = Self(server);
        started.start_again();
        let grant = format!("CREATE DATABASE shop; GRANT ALL ON shop.* TO {USER} IDENTIFIED BY '{PASSWORD}'");
        finished(Self::client(&started.0).arg(grant), "mariadb-server");
        started
    }

    fn with_data(name: &str, server: &Server) -> Command {
        let mut command = program(name, "mariadb-server");
        command.arg("--no-defaults").arg(format!("--datadir={}", text(&server.path("data"))));
        command.args(rustix::process::geteuid().is_root().then_some("--user=root"));
        command.args(["--innodb-log-file-size=8M", "--skip-name-resolve"]);
        command
    }

    pub fn start_again(&mut self) {
        let command = |server: &Server| {
            let mut command = Self::with_data("mariadbd", server);
            command.args(["--bind-address=127.0.0.1", "--character-set-server=utf8mb4"]);
            command.arg(format!("--port={}", server.port(0))).arg(format!("--socket={}", text(&server.path("socket"))));
            command.arg(format!("--ssl-cert={}", text(&server.tls.server_certificate)));
            command.arg(format!("--ssl-ca={}", text(&server.tls.authority)));
            command.arg(format!("--ssl-key={}", text(&server.tls.server_key)));
            command
        };
        self.0.start(command, |server| succeeds(Self::client(server).arg("SELECT 1")));
    }

    fn client(server: &Server) -> Command {
        let mut command = program("mariadb", "mariadb-server");
        command.args(["--no-defaults", "--default-character-set=utf8mb4", "-uroot", "-BNr", "-S"]);
        command.arg(server.path("socket")).arg("-e");
        command
    }

    /// The rows of a statement, with tabs between their values.
    pub fn query(&self, statement: &str) -> Vec<String> {
        lines(Self::client(&self.0).arg(format!("USE shop; {statement}")))
    }
}

#[derive(Debug)]
pub struct Redis(pub Server);

impl Redis {
    /// What it has acknowledged outlasts a kill.
    pub fn start() -> Self {
        let mut started = Self(Server::new("redis"));
        started.start_again();
        started
    }

    pub fn start_again(&mut self) {
        let command = |server: &Server| {
            let mut command = program("redis-server", "redis-server");
            command.args(["--bind", "127.0.0.1", "--requirepass", PASSWORD, "--save", "", "--appendonly", "yes"]);
            command.args(["--appendfsync", "no", "--auto-aof-rewrite-percentage", "0", "--tls-auth-clients", "no"]);
            command.args(["--port", &server.port(0).to_string(), "--tls-port", &server.port(1).to_string()]);
            command.args(["--tls-cert-file", text(&server.tls.server_certificate)]);
            command.args(["--tls-key-file", text(&server.tls.server_key)]).current_dir(server.path(""));
            command
        };
        self.0.start(command, |server| Self::client(server).arg("PING").output().unwrap().stdout == b"PONG\n");
    }

    fn client(server: &Server) -> Command {
        let mut command = program("redis-cli", "redis-server");
        command.env("REDISCLI_AUTH", PASSWORD).args(["--raw", "-h", "127.0.0.1", "-p", &server.port(0).to_string()]);
        command
    }

    /// The lines of the answer to a command.
    pub fn run(&self, command: &[&str]) -> Vec<String> {
        lines(Self::client(&self.0).args(command))
    }
}
