//! RabbitMQ, with its management API for the test's own requests.

use std::fs;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use super::{PASSWORD, Server, USER, program, text};
use crate::ports::Ports;
use crate::process::Process;

#[derive(Debug)]
pub struct Rabbitmq {
    pub server: Server,
    /// Erlang's port mapper. Without one, the server starts a daemon that outlasts it.
    mapper: (Process, Ports),
}

impl Rabbitmq {
    pub fn start() -> Self {
        let (server, ports) = (Server::new("rabbitmq"), Ports::reserve());
        let mapper_port = ports.at(0).to_string();
        let mut mapper = program("epmd", "rabbitmq-server");
        mapper.args(["-address", "127.0.0.1", "-port", &mapper_port]);
        let mapper = Process::start("epmd", mapper, &server.path("log"));
        let settings = [
            format!("listeners.tcp.1 = {}\nlisteners.ssl.1 = {}", server.address(), server.tls_address()),
            format!("management.tcp.ip = 127.0.0.1\nmanagement.tcp.port = {}", server.port(2)),
            format!("default_user = {USER}\ndefault_pass = {PASSWORD}\ndistribution.listener.interface = 127.0.0.1"),
            format!("max_message_size = 65536\nssl_options.certfile = {}", text(&server.tls.server_certificate)),
            format!("ssl_options.keyfile = {}\n", text(&server.tls.server_key)),
        ];
        fs::write(server.path("rabbitmq.conf"), settings.join("\n")).unwrap();
        fs::write(server.path("plugins"), "[rabbitmq_management].").unwrap();
        let mut started = Self { server, mapper: (mapper, ports) };
        started.start_again();
        started
    }

    pub fn start_again(&mut self) {
        let mapper_port = self.mapper.1.at(0).to_string();
        let command = |server: &Server| {
            let mut command = program("rabbitmq-server", "rabbitmq-server");
            for (name, file) in [
                ("HOME", ""),
                ("RABBITMQ_CONF_ENV_FILE", "none"),
                ("RABBITMQ_CONFIG_FILE", "rabbitmq.conf"),
                ("RABBITMQ_ENABLED_PLUGINS_FILE", "plugins"),
                ("RABBITMQ_MNESIA_BASE", "data"),
                ("RABBITMQ_LOG_BASE", "logs"),
            ] {
                command.env(name, server.path(file));
            }
            command.env("ERL_EPMD_PORT", &mapper_port).env("RABBITMQ_DIST_PORT", server.port(3).to_string());
            command.env("RABBITMQ_NODENAME", "test@localhost").env("RABBITMQ_LOGS", "-");
            // With input, the script becomes the server instead of starting a child.
            command.env("RABBITMQ_ALLOW_INPUT", "true").env("RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS", "-noinput");
            command
        };
        self.server.start(command, |_| true);
    }

    pub fn request(&self, method: &str, path: &str, body: &Value) -> Value {
        let request = ureq::http::Request::builder()
            .method(method)
            .uri(format!("http://127.0.0.1:{}/api/{path}", self.server.port(2)))
            .header("authorization", format!("Basic {}", STANDARD.encode(format!("{USER}:{PASSWORD}"))));
        let mut answer = ureq::run(request.body(body.to_string()).unwrap()).unwrap();
        answer.body_mut().read_json().unwrap_or_default()
    }

    /// Creates a queue, and binds it to `amq.direct` with its name as the key.
    pub fn declare(&self, queue: &str) {
        self.request("PUT", &format!("queues/%2F/{queue}"), &json!({ "durable": true }));
        self.request("POST", &format!("bindings/%2F/e/amq.direct/q/{queue}"), &json!({ "routing_key": queue }));
    }

    /// Takes the messages out of a queue.
    pub fn take(&self, queue: &str) -> Vec<Value> {
        self.get(queue, "ack_requeue_false")
    }

    /// Number of messages in a queue. The statistics lag behind.
    pub fn length(&self, queue: &str) -> usize {
        self.get(queue, "ack_requeue_true").len()
    }

    fn get(&self, queue: &str, mode: &str) -> Vec<Value> {
        let all = json!({ "count": 1_000, "ackmode": mode, "encoding": "auto" });
        serde_json::from_value(self.request("POST", &format!("queues/%2F/{queue}/get"), &all)).unwrap()
    }
}
