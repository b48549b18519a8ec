//! A client of the nodes' HTTP API.

use std::time::Duration;

use serde_json::Value;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::{sleep, timeout};

use crate::wire::connect;

const TIMEOUT: Duration = Duration::from_secs(90);

/// The body of a response that succeeded, or of one that did not.
pub(crate) type Answer = Result<Value, Value>;

pub(crate) struct Api {
    /// Of a node that works.
    pub(crate) address: String,
    pub(crate) token: String,
}

impl Api {
    /// Null after a failure.
    pub(crate) async fn get(&self, path: &str) -> Value {
        self.call("GET", path, &Value::Null).await.unwrap_or_default()
    }

    pub(crate) async fn post(&self, path: &str) -> Answer {
        self.call("POST", path, &Value::Null).await
    }

    /// Repeats a request that has to succeed once the nodes have a leader.
    pub(crate) async fn insist(&self, method: &str, path: &str, body: &Value) -> Value {
        for _ in 0..30 {
            match self.call(method, path, body).await {
                Ok(answer) => return answer,
                Err(_) => sleep(Duration::from_secs(1)).await,
            }
        }
        self.call(method, path, body).await.unwrap_or_else(|refusal| panic!("{method} {path}: {refusal}"))
    }

    pub(crate) async fn call(&self, method: &str, path: &str, body: &Value) -> Answer {
        let answer = timeout(TIMEOUT, async {
            let mut condition = String::new();
            if method == "PUT"
                && let Ok(current) = self.exchange("GET", path, "", &Value::Null).await?
            {
                condition = format!("If-Match: \"{}\"\r\n", current["version"]);
            }
            self.exchange(method, path, &condition, body).await
        })
        .await;
        let answer = answer.ok().flatten().unwrap_or_else(|| Err("no answer".into()));
        match &answer {
            Err(refusal) => tracing::info!("  {method} {path} is refused: {refusal}"),
            Ok(_) if method != "GET" => tracing::info!("  {method} {path}"),
            Ok(_) => {}
        }
        answer.inspect(|body| tracing::trace!(target: "api", "{path}: {body}"))
    }

    async fn exchange(&self, method: &str, path: &str, headers: &str, body: &Value) -> Option<Answer> {
        let (Self { address, token }, body) = (self, if body.is_null() { String::new() } else { body.to_string() });
        let prefix = if path.starts_with('/') { "" } else { "/v1/" };
        let request = format!(
            "{method} {prefix}{path} HTTP/1.1\r\nHost: {address}\r\nAuthorization: Bearer {token}\r\nConnection: close\r\n\
             {headers}Content-Type: application/json\r\nContent-Length: {}\r\n\r\n{body}",
            body.len()
        );
        let (mut stream, mut received) = (connect(address).await.ok()?, Vec::new());
        stream.write_all(request.as_bytes()).await.ok()?;
        stream.read_to_end(&mut received).await.ok()?;
        let mut headers = [httparse::EMPTY_HEADER; 32];
        let mut response = httparse::Response::new(&mut headers);
        let httparse::Status::Complete(head) = response.parse(&received).ok()? else { return None };
        let body = serde_json::from_slice(&received[head..])
            .unwrap_or_else(|_| String::from_utf8_lossy(&received[head..]).into());
        Some(if response.code? < 300 { Ok(body) } else { Err(body) })
    }
}

/// Empty for anything but a string.
pub(crate) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// Empty for anything but an array.
pub(crate) fn items(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}
