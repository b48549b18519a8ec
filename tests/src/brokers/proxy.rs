//! One RocketMQ proxy: a stateless server before a cluster, which speaks remoting and gRPC.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use super::class_archive;
use super::fetch::proxy_jars;
use super::server_files::{self, Shared};
use super::tls::TlsFiles;
use crate::ports::Ports;
use crate::process::{Process, tail};

/// Line that a proxy prints when it serves.
const STARTED: &str = "rocketmq-proxy startup successfully";

/// A proxy of a cluster. After its end it can start again on the same ports.
#[derive(Debug)]
pub struct Proxy {
    home: PathBuf,
    jars: PathBuf,
    ports: Ports,
    shared: Arc<Shared>,
    process: Option<Process>,
}

impl Proxy {
    pub(super) fn start(shared: &Arc<Shared>, name_servers: &[String], folder: &Path) -> Self {
        let ports = Ports::reserve();
        let home = folder.join(format!("proxy-{}", ports.at(0)));
        let jars = proxy_jars(shared.settings.version);
        let mut proxy = Self { home, jars, ports, shared: Arc::clone(shared), process: None };
        fs::create_dir_all(&proxy.home).unwrap();
        fs::write(proxy.configuration(), proxy.settings(name_servers).to_string()).unwrap();
        proxy.restart();
        proxy
    }

    /// gRPC address, `host:port`.
    pub fn grpc_address(&self) -> String {
        format!("127.0.0.1:{}", self.ports.at(0))
    }

    /// Remoting address, `host:port`.
    pub fn remoting_address(&self) -> String {
        format!("127.0.0.1:{}", self.ports.at(1))
    }

    pub fn kill9(&mut self) {
        if let Some(mut process) = self.process.take() {
            process.kill9();
        }
    }

    /// Starts it again after [`Proxy::kill9`], and waits until it serves.
    pub fn restart(&mut self) {
        assert!(self.process.is_none(), "the proxy is running already");
        // A new JVM on a busy machine can miss the three seconds of the proxy's first request, which ends the proxy.
        let process = (0..3).find_map(|_| self.try_start());
        let process = process.unwrap_or_else(|| panic!("the proxy does not start:\n{}", self.log_tail(60)));
        class_archive::write(&self.jars, process.id());
        self.process = Some(process);
    }

    /// Returns `None` if the proxy ends before it serves.
    fn try_start(&self) -> Option<Process> {
        let log = self.home.join("output.log");
        let started = || fs::read_to_string(&log).unwrap_or_default().matches(STARTED).count();
        let before = started();
        let mut command = server_files::proxy(&self.shared, &self.jars, &self.home, &self.configuration()).command();
        command.env("ROCKETMQ_HOME", &self.home);
        let mut process = Process::start("proxy", command, &log);
        let deadline = Instant::now() + Duration::from_secs(120);
        while started() == before {
            if process.ended().is_some() {
                return None;
            }
            assert!(Instant::now() < deadline, "the proxy does not start:\n{}", self.log_tail(60));
            std::thread::sleep(Duration::from_millis(50));
        }
        Some(process)
    }

    /// The last lines that the proxy printed and logged.
    pub fn log_tail(&self, lines: usize) -> String {
        tail(&self.home.join("output.log"), lines)
    }

    fn configuration(&self) -> PathBuf {
        self.home.join("rmq-proxy.json")
    }

    fn settings(&self, name_servers: &[String]) -> Value {
        let settings = &self.shared.settings;
        let mut text = json!({
            "rocketMQClusterName": settings.name,
            "proxyClusterName": settings.name,
            "proxyName": "proxy",
            "localServeAddr": "127.0.0.1",
            "namesrvAddr": name_servers.join(";"),
            "grpcServerPort": self.ports.at(0),
            "remotingListenPort": self.ports.at(1),
        });
        let mut set = |name: &str, value: Value| text[name] = value;
        // Otherwise its routes lead past a load balancer with another port.
        set("useEndpointPortFromRequest", json!(true));
        // Without certificates, a proxy makes two at its start, for several seconds of processor time.
        let tls = self.shared.tls.clone().unwrap_or_else(|| TlsFiles::create(&self.home.join("tls")));
        set("tlsTestModeEnable", json!(false));
        set("tlsKeyPath", json!(tls.server_key));
        set("tlsCertPath", json!(tls.server_certificate));
        if let Some(acl) = &settings.acl {
            let (key, secret) = (&acl.admin.access_key, &acl.admin.secret_key);
            let provider = |name: &str| json!(format!("org.apache.rocketmq.{name}"));
            set("authenticationEnabled", json!(true));
            set("authenticationProvider", provider("auth.authentication.provider.DefaultAuthenticationProvider"));
            set("authenticationMetadataProvider", provider("proxy.auth.ProxyAuthenticationMetadataProvider"));
            set("authorizationEnabled", json!(true));
            set("authorizationProvider", provider("auth.authorization.provider.DefaultAuthorizationProvider"));
            set("authorizationMetadataProvider", provider("proxy.auth.ProxyAuthorizationMetadataProvider"));
            // Credentials for its requests to the brokers.
            set("enableAclRpcHookForClusterMode", json!(true));
            let inner = json!({ "accessKey": key, "secretKey": secret }).to_string();
            set("innerClientAuthenticationCredentials", json!(inner));
        }
        text
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("--- proxy {}\n{}", self.grpc_address(), self.log_tail(40));
        }
    }
}
