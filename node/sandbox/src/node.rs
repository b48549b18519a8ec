//! The Causeway node of the sandbox, and a client of its HTTP API.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use causeway::app::Node;
use causeway::config::{InstanceConfig, NodeConfig};
use causeway_api::error::ErrorAnswer;
use causeway_api::status::{StatusAnswer, StreamStatus};
use causeway_api::stream::{CreateStream, PlaceSettings};
use causeway_core::instance::InstanceSpec;
use causeway_core::name::Name;
use causeway_core::topic::StartPosition;
use serde_json::{Value, json};
use ureq::Body;
use ureq::http::Response;

/// Name of the stream, and of the topic at both ends.
pub(crate) const ORDERS: &str = "orders";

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
    /// Starts a node that knows both regions, each with its name and name server.
    pub(crate) async fn start(folder: &Path, port: u16, regions: [(&str, SocketAddr); 2]) -> Result<Self, String> {
        let mut config = NodeConfig::with_data_directory(&folder.join("node")).map_err(|faults| faults.to_string())?;
        config.http.listen = SocketAddr::from(([127, 0, 0, 1], port));
        // In the target's region, as in production: writes need more round trips than reads.
        config.node.region = Name::new(regions[1].0).map_err(|error| error.to_string())?;
        for (name, name_server) in regions {
            config.instances.push(InstanceConfig { spec: instance(name, name_server)?, identity: None });
        }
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

fn instance(name: &str, name_server: SocketAddr) -> Result<InstanceSpec, String> {
    let name = Name::new(name).map_err(|error| error.to_string())?;
    Ok(InstanceSpec::new(name.clone(), name, vec![name_server.to_string()]))
}

fn write_private(path: &Path, text: &str) -> std::io::Result<()> {
    use std::io::Write as _;
    use std::os::unix::fs::OpenOptionsExt as _;
    let mut file = std::fs::OpenOptions::new().write(true).create_new(true).mode(0o600).open(path)?;
    file.write_all(text.as_bytes())
}

impl Api {
    /// Creates the stream between the two regions.
    pub(crate) async fn create_stream(&self, source: &str, target: &str) -> Result<(), String> {
        let place = |instance: &str| PlaceSettings { instance: instance.to_owned(), topic: ORDERS.to_owned() };
        let mut request = CreateStream::between(ORDERS, place(source), place(target));
        request.source.start = StartPosition::Earliest;
        self.create("/v1/streams", json!(request)).await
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

    /// Status of the stream.
    pub(crate) async fn stream(&self) -> Result<Option<StreamStatus>, String> {
        let api = self.clone();
        blocking(move || {
            let url = format!("{}/v1/status", api.address);
            let sent = api.agent.get(&url).header("Authorization", api.bearer()).call();
            let mut answer = successful(sent).map_err(|error| format!("the status was not read: {error}"))?;
            let status: StatusAnswer = answer.body_mut().read_json().map_err(|error| error.to_string())?;
            Ok(status.streams.into_iter().find(|stream| stream.name.as_str() == ORDERS))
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
