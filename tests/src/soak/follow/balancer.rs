//! One endpoint for gRPC clients: HAProxy as the guide configures it, before a proxy of each instance.

use std::path::Path;
use std::process::Command;

use crate::brokers::Proxy;
use crate::ports::Ports;
use crate::process::Process;

const GUIDE: &str = include_str!("../../../../docs/guides/following.md");

/// Dropping it ends HAProxy and the proxies.
pub struct Balancer {
    ports: Ports,
    _running: (Process, [Proxy; 2]),
}

impl Balancer {
    /// `proxies` are those of the source and of the target; `nodes` are the addresses of three name servers.
    pub fn start(proxies: [Proxy; 2], nodes: &[String], folder: &Path) -> Self {
        let ports = Ports::reserve();
        let local = |place| format!("127.0.0.1:{}", ports.at(place));
        let block = GUIDE.split("```haproxy\n").nth(1).and_then(|rest| rest.split("```").next());
        let mut configuration = block.expect("the guide configures HAProxy").to_owned();
        for (example, real) in [
            ("9877", ports.at(1).to_string()),
            ("0.0.0.0:8081", local(0)),
            ("10.0.0.1:9876", nodes[0].clone()),
            ("10.1.0.1:9876", nodes[1].clone()),
            ("10.2.0.1:9876", nodes[2].clone()),
            ("10.0.0.9:8081", proxies[0].grpc_address()),
            ("10.1.0.9:8081", proxies[1].grpc_address()),
            ("qingdao", "source".to_owned()),
            ("hohhot", "target".to_owned()),
        ] {
            assert!(configuration.contains(example), "the guide has no {example}");
            configuration = configuration.replace(example, &real);
        }
        assert!(!configuration.contains(" 10."), "an address of the guide is left:\n{configuration}");
        let file = folder.join("haproxy.cfg");
        std::fs::write(&file, configuration).unwrap();
        let mut command = Command::new("haproxy");
        command.args(["-db", "-f"]).arg(file);
        Self { _running: (Process::start("haproxy", command, &folder.join("haproxy.log")), proxies), ports }
    }

    pub fn endpoint(&self) -> String {
        format!("127.0.0.1:{}", self.ports.at(0))
    }
}
