//! Debezium's engine, which writes the change records of a table of PostgreSQL into a file.

use std::fs;
use std::process::Command;
use std::thread::sleep;
use std::time::{Duration, Instant};

use serde_json::Value;

use super::{PASSWORD, Postgresql, Server, USER, text};
use crate::brokers::fetch;
use crate::java::{SMALL_JVM, compiled};
use crate::process::Process;

const TIMEOUT: Duration = Duration::from_secs(180);

#[derive(Debug)]
pub struct Debezium {
    server: Server,
    /// Number of records that were returned.
    returned: usize,
}

impl Debezium {
    /// Restarts the database with logical decoding. The first records are a snapshot.
    pub fn start(database: &mut Postgresql, table: &str) -> Self {
        database.query("ALTER SYSTEM SET wal_level = logical");
        database.0.kill9();
        database.start_again();
        let jars = fetch("debezium", include_str!("../../brokers/debezium-3.7.1.xml"));
        let classes = compiled("changes", &[("Changes.java", include_str!("../../java/Changes.java"))], &jars);
        let (mut server, port) = (Server::new("debezium"), database.0.port(0).to_string());
        let mut command = Command::new("java");
        command.args(SMALL_JVM).args(["-cp", &format!("{}:{}/*", text(&classes), text(&jars)), "Changes"]);
        command.args([&port, USER, PASSWORD, table]).arg(server.path("records"));
        server.process = Some(Process::start(server.name, command, &server.path("log")));
        Self { server, returned: 0 }
    }

    /// Waits for the record of a new row with this id, and returns the records since the last call.
    pub fn records_until(&mut self, id: i64) -> Vec<String> {
        let began = Instant::now();
        loop {
            let all = fs::read_to_string(self.server.path("records")).unwrap_or_default();
            let last = all.lines().last().and_then(|line| serde_json::from_str::<Value>(line).ok());
            if last.is_some_and(|last| last["payload"]["after"]["id"] == id) {
                let new = Vec::from_iter(all.lines().skip(self.returned).map(str::to_owned));
                self.returned += new.len();
                return new;
            }
            assert!(began.elapsed() < TIMEOUT, "no record of {id}:\n{}", self.server.log());
            sleep(Duration::from_millis(500));
        }
    }
}
