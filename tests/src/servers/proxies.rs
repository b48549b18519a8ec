//! Servers of a company's network.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::process::Command;

use super::{PASSWORD, Server, USER, program, text};
use crate::brokers::fetch;
use crate::python::finished;

/// nginx with TLS, and with these directives in its `server`. `$AUTHORITY` is the file of its authority.
pub fn nginx(directives: impl FnOnce(&Server) -> String) -> Server {
    let mut server = Server::new("nginx");
    let folders =
        ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map(|name| format!("{name}_temp_path {name};")).concat();
    let (certificate, key) = (text(&server.tls.server_certificate), text(&server.tls.server_key));
    let settings = format!(
        "daemon off; master_process off; pid pid; events {{}} http {{ access_log off; {folders}
         server {{ listen {} ssl; ssl_certificate {certificate}; ssl_certificate_key {key}; {} }} }}",
        server.address(),
        directives(&server).replace("$AUTHORITY", text(&server.tls.authority))
    );
    fs::write(server.path("settings"), settings).unwrap();
    let command = |server: &Server| {
        let mut command = program("nginx", "nginx-light");
        command.args(["-e", "stderr", "-c", "settings", "-p"]).arg(server.path(""));
        command
    };
    server.start(command, |_| true);
    server
}

/// An outgoing proxy that logs each request.
pub fn tinyproxy(needs_login: bool) -> Server {
    let mut server = Server::new("tinyproxy");
    let login = if needs_login { format!("BasicAuth {USER} {PASSWORD}") } else { String::new() };
    let settings = format!("Port {}\nListen 127.0.0.1\nTimeout 60\nLogLevel Connect\n{login}\n", server.port(0));
    fs::write(server.path("settings"), settings).unwrap();
    let command = |server: &Server| {
        let mut command = program("tinyproxy", "tinyproxy-bin");
        command.args(["-d", "-c"]).arg(server.path("settings"));
        command
    };
    server.start(command, |_| true);
    server
}

/// Keycloak with one realm, which is called `ops`.
pub fn keycloak(realm: &serde_json::Value) -> Server {
    let archive = fetch("keycloak-26.7.3", include_str!("../../brokers/keycloak-26.7.3.xml"))
        .join("keycloak-quarkus-dist-26.7.3.tar.gz");
    let mut server = Server::new("keycloak");
    finished(
        Command::new("tar").args(["--strip-components=1", "-xzf", text(&archive), "-C"]).arg(server.path("")),
        "tar",
    );
    fs::create_dir_all(server.path("data/import")).unwrap();
    fs::write(server.path("data/import/ops-realm.json"), realm.to_string()).unwrap();
    // The script starts Java as a child, which would outlive it.
    fs::write(server.path("java"), "#!/bin/sh\nexec setpriv --pdeathsig KILL java \"$@\"\n").unwrap();
    fs::set_permissions(server.path("java"), fs::Permissions::from_mode(0o755)).unwrap();
    let script = |server: &Server| {
        let mut command = Command::new(server.path("bin/kc.sh"));
        command.env("JAVA", server.path("java")).env("JAVA_OPTS_APPEND", "-XX:TieredStopAtLevel=1");
        command
    };
    finished(script(&server).args(["build", "--db=dev-file"]), "a JDK 25");
    let command = |server: &Server| {
        let mut command = script(server);
        command.args([
            "start",
            "--optimized",
            "--import-realm",
            "--cache=local",
            "--hostname-strict=false",
            "--http-enabled=true",
        ]);
        command.args(["--http-host=127.0.0.1", &format!("--http-port={}", server.port(0))]);
        command
    };
    server.start(command, |_| true);
    server
}
