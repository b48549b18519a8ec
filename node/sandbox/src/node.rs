//! The Causeway node of the sandbox, and a client of its HTTP API.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use causeway::app::Node;
use causeway::config::NodeConfig;
use causeway_api::error::ErrorAnswer;
use causeway_core::name::Name;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use ureq::Body;
use ureq::http::Response;

use crate::place::{LINK, Place};
use crate::regions::Regions;

/// A third region, so that the node survives the loss of either other one.
const NODE_REGION: &str = "beijing";

/// The network that leads the node through the lines.
const NETWORK: &str = "lines";

const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

pub(crate) struct SandboxNode {
    node: Node,
    api: Api,
    pub(crate) token_file: PathBuf,
}

/// Client of the node's HTTP API.
#[derive(Clone)]
pub(crate) struct Api {
    agent: ureq::Agent,
    /// URL in front of every path.
    pub(crate) address: String,
    pub(crate) token: String,
}

impl SandboxNode {
    pub(crate) async fn start(folder: &Path, port: u16) -> Result<Self, String> {
        let mut config = NodeConfig::with_data_directory(&folder.join("node")).map_err(|faults| faults.to_string())?;
        config.http.listen = SocketAddr::from(([127, 0, 0, 1], port));
        config.node.region = Name::new(NODE_REGION).map_err(|error| error.to_string())?;
        let node = Node::start(config).await.map_err(|error| error.to_string())?;
        let token = node.first_token().ok_or("the node printed no token: its folder is not new")?;
        let token_file = folder.join("token");
        write_private(&token_file, &token).map_err(|error| format!("the token cannot be written: {error}"))?;
        let agent = ureq::Agent::config_builder().timeout_global(Some(REQUEST_TIMEOUT)).http_status_as_error(false);
        let api = Api { agent: agent.build().into(), address: format!("http://{}", node.address()), token };
        Ok(Self { node, api, token_file })
    }

    pub(crate) fn api(&self) -> Api {
        self.api.clone()
    }

    /// Stops the node gracefully.
    pub(crate) async fn stop(self) -> Result<(), String> {
        self.node.stop().await.map_err(|error| error.to_string())
    }
}

fn write_private(path: &Path, text: &str) -> std::io::Result<()> {
    use std::io::Write as _;
    use std::os::unix::fs::OpenOptionsExt as _;
    let mut file = std::fs::OpenOptions::new().write(true).create_new(true).mode(0o600).open(path)?;
    file.write_all(text.as_bytes())
}

impl Api {
    /// Adds the instance of each region.
    pub(crate) async fn add_instances(&self, regions: &Regions) -> Result<(), String> {
        let entries = BTreeMap::from_iter(Place::BOTH.into_iter().flat_map(|place| regions.get(place).entries()));
        self.create("/v1/networks", json!({ "name": NETWORK, "address_map": entries })).await?;
        for place in Place::BOTH {
            let rocketmq = json!({ "name_servers": [regions.get(place).servers.name_server], "network": NETWORK });
            let instance = json!({ "name": place.name(), "region": place.name(), "rocketmq": rocketmq });
            self.create("/v1/instances", instance).await?;
        }
        Ok(())
    }

    /// Creates the link, for all topics and groups.
    pub(crate) async fn create_link(&self) -> Result<(), String> {
        let [source, target] = Place::BOTH.map(Place::name);
        self.create("/v1/links", json!({ "name": LINK, "source": source, "target": target })).await
    }

    pub(crate) async fn create(&self, path: &'static str, request: Value) -> Result<(), String> {
        let api = self.clone();
        blocking(move || {
            let post = api.agent.post(format!("{}{path}", api.address)).header("Authorization", api.bearer());
            successful(post.send_json(&request)).map(drop).map_err(|error| format!("POST {path} failed: {error}"))
        })
        .await
    }

    /// Makes an address the only one that targets may connect to.
    pub(crate) async fn allow(&self, address: SocketAddr) -> Result<(), String> {
        let api = self.clone();
        blocking(move || {
            let put = api.agent.put(format!("{}/v1/allow-list", api.address)).header("Authorization", api.bearer());
            let sent = put.header("If-Match", "\"0\"").send_json(json!({ "allow": [address] }));
            successful(sent).map(drop).map_err(|error| format!("the allow-list was not set: {error}"))
        })
        .await
    }

    /// Sends a `POST` without a body.
    pub(crate) async fn act(&self, path: String) -> Result<(), String> {
        let api = self.clone();
        blocking(move || {
            let post = api.agent.post(format!("{}{path}", api.address)).header("Authorization", api.bearer());
            successful(post.send_empty()).map(drop)
        })
        .await
    }

    pub(crate) async fn get<T: DeserializeOwned + Send + 'static>(&self, path: String) -> Result<T, String> {
        let api = self.clone();
        blocking(move || {
            let sent = api.agent.get(format!("{}{path}", api.address)).header("Authorization", api.bearer()).call();
            successful(sent)?.body_mut().read_json().map_err(|error| error.to_string())
        })
        .await
    }

    fn bearer(&self) -> String {
        format!("Bearer {}", self.token)
    }
}

/// The response to a successful request, or else the node's error code and message.
fn successful(sent: Result<Response<Body>, ureq::Error>) -> Result<Response<Body>, String> {
    let mut response = sent.map_err(|error| error.to_string())?;
    if response.status().is_success() {
        return Ok(response);
    }
    Err(match response.body_mut().read_json() {
        Ok(ErrorAnswer { error, .. }) => format!("{}: {}", error.code, error.message),
        Err(_) => response.status().to_string(),
    })
}

async fn blocking<T: Send + 'static>(work: impl FnOnce() -> Result<T, String> + Send + 'static) -> Result<T, String> {
    tokio::task::spawn_blocking(work).await.map_err(|error| error.to_string())?
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failed_request_reports_the_code_and_message_of_the_node() {
        let error = |body: &str| {
            let response = Response::builder().status(502).body(Body::builder().data(body)).unwrap();
            successful(Ok(response)).unwrap_err()
        };
        let body = r#"{"error":{"code":"CWY-0303","message":"topic t has no route","help":"/errors/CWY-0303"}}"#;
        assert_eq!(error(body), "CWY-0303: topic t has no route");
        assert_eq!(error("<html>"), "502 Bad Gateway");
    }
}
