//! OpenSearch and MinIO. Both are read with curl.

use std::process::Command;

use super::{PASSWORD, Server, USER, program, text};
use crate::brokers::{cache, fetch, once};
use crate::java::{SMALL_JVM, compiled};
use crate::python::finished;

fn curl(server: &Server, method: &str, path: &str) -> Command {
    let mut command = program("curl", "curl");
    command.args([
        "-sS",
        "--fail-with-body",
        "--noproxy",
        "*",
        "-m",
        "60",
        "-X",
        method,
        &format!("http://{}{path}", server.address()),
    ]);
    command
}

fn answers(server: &Server, path: &str) -> bool {
    curl(server, "GET", path).output().unwrap().status.success()
}

/// Takes requests of up to 64 KiB, from anybody.
#[derive(Debug)]
pub struct OpenSearch(pub Server);

impl OpenSearch {
    pub fn start() -> Self {
        let mut started = Self(Server::new("opensearch"));
        started.start_again();
        started
    }

    pub fn start_again(&mut self) {
        let jars = fetch("opensearch-3.10.1", include_str!("../../brokers/opensearch-3.10.1.xml"));
        let classes =
            compiled("search-node", &[("SearchNode.java", include_str!("../../java/SearchNode.java"))], &jars);
        let command = |server: &Server| {
            let mut command = Command::new("java");
            command.args(SMALL_JVM).args(["-cp", &format!("{}:{}/*", text(&classes), text(&jars)), "SearchNode"]);
            command.arg(server.path("")).args([0, 1].map(|index| server.port(index).to_string()));
            command
        };
        self.0.start(command, |server| answers(server, "/_cluster/health?wait_for_status=yellow"));
    }

    pub fn request(&self, method: &str, path: &str, body: &str) -> String {
        finished(curl(&self.0, method, path).args(["-H", "content-type: application/json", "-d", body]), "curl")
    }
}

/// Has the bucket `shop`, with Object Lock.
#[derive(Debug)]
pub struct Minio(pub Server);

impl Minio {
    pub fn start() -> Self {
        let mut started = Self(Server::new("minio"));
        started.start_again(PASSWORD);
        finished(started.signed("PUT", "").args(["-H", "x-amz-bucket-object-lock-enabled: true"]), "curl");
        started
    }

    pub fn start_again(&mut self, password: &str) {
        let folder = cache().join("minio-2025.01.20");
        once(&folder, || {
            let mut install = Command::new("micromamba");
            install.args([
                "create",
                "--quiet",
                "--yes",
                "--channel",
                "conda-forge",
                "minio-server=2025.01.20",
                "--prefix",
            ]);
            finished(install.arg(folder.join("installed")), "micromamba");
        });
        let command = |server: &Server| {
            let mut command = Command::new(folder.join("installed/bin/minio"));
            command.envs([
                ("MINIO_ROOT_USER", USER),
                ("MINIO_ROOT_PASSWORD", password),
                ("MINIO_UPDATE", "off"),
                ("MINIO_BROWSER", "off"),
            ]);
            command
                .env("HOME", server.path(""))
                .args(["server", "--quiet", "--address", &server.address()])
                .arg(server.path("data"));
            command
        };
        self.0.start(command, |server| answers(server, "/minio/health/cluster"));
    }

    fn signed(&self, method: &str, path: &str) -> Command {
        let mut command = curl(&self.0, method, &format!("/shop{path}"));
        command.args([
            "--aws-sigv4",
            "aws:amz:us-east-1:s3",
            "-u",
            &format!("{USER}:{PASSWORD}"),
            "-H",
            "x-amz-content-sha256: UNSIGNED-PAYLOAD",
        ]);
        command
    }

    /// An object; for an empty key the list of all.
    pub fn get(&self, key: &str) -> Vec<u8> {
        self.signed("GET", &format!("/{key}")).output().unwrap().stdout
    }
}
