//! A Prometheus server that scrapes nodes and evaluates `deploy/alerts.yml`, both once a second.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread::sleep;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use crate::process::Process;
use crate::python::finished;
use crate::scenario::node::Node;

/// Timeout for a query to have a result.
const TIMEOUT: Duration = Duration::from_secs(150);

/// Ends the server when it is dropped.
#[derive(Debug)]
pub struct Prometheus {
    process: Process,
    address: String,
}

/// Path of a file in `deploy/`.
pub fn deployed(file: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../deploy").join(file)
}

/// Runs the tests of rules in a file, which have to pass.
pub fn test_rules(file: &Path) {
    finished(Command::new("promtool").args(["test", "rules"]).arg(file), "prometheus");
}

impl Prometheus {
    /// Starts it at `address`, with its files in `folder`.
    pub fn start(folder: &Path, address: &str, nodes: &[&Node]) -> Self {
        let job = json!({
            "job_name": "causeway",
            "scrape_interval": "1s",
            "authorization": { "credentials": nodes[0].token() },
            "static_configs": [{ "targets": nodes.iter().map(|node| node.address()).collect::<Vec<_>>() }],
        });
        let settings = json!({
            "global": { "evaluation_interval": "1s" },
            "rule_files": [deployed("alerts.yml")],
            "scrape_configs": [job],
        });
        let config = folder.join("prometheus.yml");
        std::fs::write(&config, settings.to_string()).unwrap();
        let mut command = Command::new("prometheus");
        command.arg("--config.file").arg(config).arg("--storage.tsdb.path").arg(folder.join("series"));
        command.args(["--web.listen-address", address]);
        let process = Process::start("prometheus", command, &folder.join("prometheus.log"));
        Self { process, address: address.to_owned() }
    }

    /// Data of the answer to a request below `/api/v1/`, or the reason why there is none.
    fn get(&self, path: &str, parameters: &[(&str, &str)]) -> Result<Value, String> {
        let config = ureq::Agent::config_builder().http_status_as_error(false).timeout_global(Some(TIMEOUT));
        let request = config.build().new_agent().get(format!("http://{}/api/v1/{path}", self.address));
        let answer = request.query_pairs(parameters.iter().copied()).call();
        let text =
            answer.and_then(|mut answer| answer.body_mut().read_to_string()).map_err(|error| error.to_string())?;
        serde_json::from_str::<Value>(&text).ok().and_then(|answer| answer.get("data").cloned()).ok_or(text)
    }

    /// Waits until a query has a result. Returns its series.
    pub fn wait(&self, query: &str) -> Vec<Value> {
        let began = Instant::now();
        loop {
            let answer = self.get("query", &[("query", query)]);
            let series = answer.as_ref().ok().and_then(|data| data["result"].as_array());
            if let Some(series) = series.filter(|series| !series.is_empty()) {
                return series.clone();
            }
            if began.elapsed() > TIMEOUT {
                let links = self.get("query", &[("query", "{__name__=~'causeway_link_.*|ALERTS'}")]);
                panic!("waited for {query}: {answer:?}\n{}\n{}", links.unwrap_or_default(), self.process.log_tail(10));
            }
            sleep(Duration::from_millis(200));
        }
    }

    /// Names and errors of the rules whose last evaluation failed.
    pub fn failing_rules(&self) -> Vec<String> {
        let data = self.get("rules", &[]).unwrap();
        let rules = data["groups"].as_array().unwrap().iter().flat_map(|group| group["rules"].as_array().unwrap());
        let failing = rules.filter(|rule| rule["health"] == "err");
        failing.map(|rule| format!("{}: {}", rule["name"], rule["lastError"])).collect()
    }
}
