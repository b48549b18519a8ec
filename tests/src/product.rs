//! The product as users run it: the `causeway` binary with a configuration file, and its HTTP API.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus};
use std::thread::sleep;
use std::time::{Duration, Instant};

use serde_json::Value;

use crate::process::Process;

/// The variable that keeps each sentence of a table on one line, so that tests can look for it.
pub const UNWRAPPED: (&str, &str) = ("COLUMNS", "100000");

const START_TIMEOUT: Duration = Duration::from_secs(60);

/// The folder `target/PROFILE` of the running program. Tests are in `build` below it.
pub fn profile_folder() -> PathBuf {
    let program = std::env::current_exe().unwrap();
    // target/PROFILE/build/PACKAGE/HASH/out/TEST
    let build = program.ancestors().nth(4).filter(|folder| folder.ends_with("build"));
    build.unwrap_or(&program).parent().expect("a program lies in a folder").to_owned()
}

/// Path of the `causeway` binary: `$CAUSEWAY_BINARY`, else that of the running test's profile.
pub fn binary() -> PathBuf {
    if let Some(path) = std::env::var_os("CAUSEWAY_BINARY") {
        return PathBuf::from(path);
    }
    let binary = profile_folder().join("causeway");
    assert!(binary.is_file(), "{} is missing: build it with `cargo build -p causeway`", binary.display());
    binary
}

/// A node as a process. Dropping it kills it.
#[derive(Debug)]
pub struct Product {
    folder: PathBuf,
    environment: Vec<(String, String)>,
    binary: Option<PathBuf>,
    address: String,
    token: Option<String>,
    process: Option<Process>,
}

/// Response of the API.
#[derive(Debug, Clone)]
pub struct Answer {
    pub status: u16,
    /// Null when it is empty, a string when it is not JSON.
    pub body: Value,
}

impl Product {
    /// Writes `config` to `folder`/causeway.toml. `address` is the `host:port` of the API in the configuration.
    pub fn new(folder: &Path, config: &str, address: &str, environment: &[(&str, &str)]) -> Self {
        fs::create_dir_all(folder).unwrap();
        fs::write(folder.join("causeway.toml"), config).unwrap();
        let environment = environment.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
        let (folder, address) = (folder.to_owned(), address.to_owned());
        Self { folder, environment, binary: None, address, token: None, process: None }
    }

    /// Runs `causeway run` and waits until the API answers.
    pub fn start(&mut self) {
        let first = !self.log().exists();
        self.launch();
        let deadline = Instant::now() + START_TIMEOUT;
        while self.get("/healthz").is_none_or(|answer| answer.status >= 500) {
            let process = self.process.as_mut().unwrap();
            if process.ended().is_some() || Instant::now() > deadline {
                panic!("causeway does not start:\n{}", process.log_tail(60));
            }
            sleep(Duration::from_millis(20));
        }
        // A new node prints its token soon after its first answer.
        while self.token.is_none() {
            self.token = printed_token(&fs::read_to_string(self.log()).unwrap_or_default());
            if !first || Instant::now() > deadline {
                break;
            }
            sleep(Duration::from_millis(20));
        }
    }

    /// Runs `causeway run` without waiting.
    pub fn launch(&mut self) {
        assert!(self.process.as_mut().is_none_or(|process| process.ended().is_some()), "causeway is running already");
        let mut command = self.command();
        command.args(["run", "--config"]).arg(self.folder.join("causeway.toml"));
        self.process = Some(Process::start("causeway", command, &self.log()));
    }

    /// The binary with this node's environment and folder, for other commands.
    pub fn command(&self) -> Command {
        let mut command = Command::new(self.binary.clone().unwrap_or_else(binary));
        command.env(UNWRAPPED.0, UNWRAPPED.1);
        command.current_dir(&self.folder).envs(self.environment.iter().map(|(name, value)| (name, value)));
        command
    }

    /// Sets the binary for the next starts and commands.
    pub fn set_binary(&mut self, binary: &Path) {
        self.binary = Some(binary.to_owned());
    }

    pub fn process(&mut self) -> &mut Process {
        self.process.as_mut().unwrap_or_else(|| panic!("causeway was never started"))
    }

    pub fn kill9(&mut self) -> ExitStatus {
        self.process().kill9()
    }

    /// Sends SIGTERM and waits for the graceful end.
    pub fn stop(&mut self) -> ExitStatus {
        self.process().terminate(START_TIMEOUT)
    }

    /// Log of all starts.
    pub fn log(&self) -> PathBuf {
        self.folder.join("causeway.log")
    }

    /// Token of the administrator, if it is known.
    pub fn token(&self) -> Option<&str> {
        self.token.as_deref()
    }

    /// Sets the token for requests.
    pub fn set_token(&mut self, token: &str) {
        self.token = Some(token.to_owned());
    }

    pub fn url(&self, path: &str) -> String {
        format!("http://{}{path}", self.address)
    }

    /// GET; `None` without a response.
    pub fn get(&self, path: &str) -> Option<Answer> {
        self.read(self.signed(agent().get(self.url(path))).call())
    }

    /// POST with a JSON body; `None` without a response.
    pub fn post(&self, path: &str, body: &Value) -> Option<Answer> {
        self.read(self.signed(agent().post(self.url(path))).send_json(body))
    }

    /// PUT with a JSON body; `None` without a response.
    pub fn put(&self, path: &str, body: &Value) -> Option<Answer> {
        self.read(self.signed(agent().put(self.url(path))).send_json(body))
    }

    /// DELETE; `None` without a response.
    pub fn delete(&self, path: &str) -> Option<Answer> {
        self.read(self.signed(agent().delete(self.url(path))).call())
    }

    fn signed<Body>(&self, request: ureq::RequestBuilder<Body>) -> ureq::RequestBuilder<Body> {
        match &self.token {
            Some(token) => request.header("Authorization", format!("Bearer {token}")),
            None => request,
        }
    }

    fn read(&self, answer: Result<ureq::http::Response<ureq::Body>, ureq::Error>) -> Option<Answer> {
        let mut answer = answer.ok()?;
        let text = answer.body_mut().with_config().limit(u64::MAX).read_to_string().ok()?;
        let body = match text.as_str() {
            "" => Value::Null,
            text => serde_json::from_str(text).unwrap_or_else(|_| Value::String(text.to_owned())),
        };
        Some(Answer { status: answer.status().as_u16(), body })
    }
}

fn agent() -> ureq::Agent {
    ureq::Agent::config_builder()
        .http_status_as_error(false)
        .timeout_global(Some(Duration::from_secs(30)))
        .build()
        .new_agent()
}

/// The token that the first start prints: the longest word of the first line that contains "token" and a long word.
fn printed_token(log: &str) -> Option<String> {
    let word = |line: &str| {
        let words = line.split(|c: char| !(c.is_ascii_alphanumeric() || c == '-' || c == '_'));
        words.filter(|word| word.len() >= 24).max_by_key(|word| word.len()).map(str::to_owned)
    };
    let mut lines = log.lines().skip_while(|line| !line.to_lowercase().contains("token"));
    lines.by_ref().take(4).find_map(word)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_token_is_found_on_its_line_or_below() {
        let token = "cwy_0123456789abcdef0123456789abcdef";
        assert_eq!(printed_token(&format!("started\nadmin token: {token}\n")).as_deref(), Some(token));
        assert_eq!(printed_token(&format!("The token, shown once:\n\n  {token}\n")).as_deref(), Some(token));
        assert_eq!(printed_token("no secret here\n"), None);
    }
}
