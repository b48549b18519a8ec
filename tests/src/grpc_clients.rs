//! Apache's gRPC clients for Python and Node.js: `tests/python/receive.py` and `tests/node/receive.js` receive the
//! messages of a topic. And a bridge made of its client for Java.

use std::path::Path;
use std::process::Command;

use serde::Deserialize;

use crate::brokers::{Access, grpc_client_jars};
use crate::java;
use crate::npm::{self, NODE_JS};
use crate::python::{self, Steps, finished, steps};

const PYTHON: &str = include_str!("../python/apache.txt");
const NODE: &str = include_str!("../node/package.json");

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum GrpcClient {
    /// `rocketmq-python-client`.
    Python,
    /// `rocketmq-client-nodejs`. It cannot read a body that another client compressed, because it takes zlib streams
    /// for gzip files.
    Node,
}

/// A message as a client returns it.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
pub struct Received {
    pub body: String,
    /// Sorted.
    pub keys: Vec<String>,
    pub tag: Option<String>,
    pub group: Option<String>,
    /// User properties, as the client sees them.
    pub properties: std::collections::BTreeMap<String, String>,
    /// True if the client reports a damaged body.
    pub corrupted: bool,
}

impl GrpcClient {
    /// Receives and acknowledges so many messages of a topic through the gRPC port of a proxy, for at most a minute.
    pub fn receive(self, access: &Access, endpoint: &str, topic: &str, group: &str, messages: usize) -> Vec<Received> {
        let credentials = access.credentials.as_ref();
        let (key, secret) = credentials.map_or(("", ""), |it| (it.access_key.as_str(), it.secret_key.as_str()));
        let messages = messages.to_string();
        let arguments = [endpoint, key, secret, topic, group, &messages];
        let printed: Steps = match self {
            Self::Python => python::run_with(PYTHON, "receive.py", &arguments),
            Self::Node => {
                let mut command = npm::command(NODE, "node/receive.js");
                command.args(arguments);
                steps(&finished(&mut command, NODE_JS))
            }
        };
        printed.into_iter().map(|(_, message)| serde_json::from_value(message).unwrap()).collect()
    }
}

/// Command of `tests/java/GrpcBridge.java`, without its arguments. The client writes its logs below `home`.
pub fn java_bridge(home: &Path) -> Command {
    let (jars, source) = (grpc_client_jars(), include_str!("../java/GrpcBridge.java"));
    let classes = java::compiled("grpc-bridge", &[("GrpcBridge.java", source)], &jars);
    let mut command = Command::new("java");
    // The default compilers, because the small JVM of the other programs would make the comparison unfair.
    command.args(["-Xms512m", "-Xmx512m"]).arg(format!("-Duser.home={}", home.display()));
    command.arg("-cp").arg(format!("{}:{}/*", classes.display(), jars.display())).arg("GrpcBridge");
    command
}
