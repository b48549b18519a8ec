//! The bus of the sandbox: shipped orders become events, and one rule sends the large ones to a webhook in this
//! process.

use std::net::Ipv4Addr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use serde_json::json;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};

use crate::node::Api;
use crate::place::ORDERS;

pub(crate) const BUS: &str = "shop";

/// Creates the bus on an instance with the orders. Returns the number of events that the webhook has received.
pub(crate) async fn start(api: &Api, instance: &str) -> Result<Arc<AtomicU64>, String> {
    let failed = |error: std::io::Error| format!("the webhook cannot listen: {error}");
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.map_err(failed)?;
    let (address, received) = (listener.local_addr().map_err(failed)?, Arc::<AtomicU64>::default());
    let count = Arc::clone(&received);
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(serve(stream, Arc::clone(&count)));
        }
    });
    api.allow(address).await?;
    api.create("/v1/buses", json!({ "name": BUS, "instance": instance })).await?;
    let pattern = json!({ "data": { "body": { "amount_cents": [{ "numeric": [">=", 900_000] }] } } });
    let parameters = json!({ "url": format!("http://{address}/orders"), "body": { "path": "$.data.body" } });
    let target = json!({ "id": "webhook", "type": "http", "parameters": parameters });
    api.create("/v1/rules", json!({ "name": "large", "bus": BUS, "pattern": pattern, "targets": [target] })).await?;
    let topic = json!({ "instance": instance, "topic": ORDERS, "tag": "shipped" });
    api.create("/v1/sources", json!({ "name": "shipped-orders", "bus": BUS, "rocketmq": topic })).await?;
    Ok(received)
}

/// Accepts every request of one connection.
async fn serve(stream: TcpStream, received: Arc<AtomicU64>) -> std::io::Result<()> {
    let (mut stream, mut line, mut length) = (BufReader::new(stream), String::new(), 0);
    while (&mut stream).take(8_192).read_line(&mut line).await? > 0 {
        if let Some(value) = line.to_ascii_lowercase().strip_prefix("content-length:") {
            length = value.trim().parse().unwrap_or(0);
        } else if line.trim().is_empty() {
            tokio::io::copy(&mut (&mut stream).take(std::mem::take(&mut length)), &mut tokio::io::sink()).await?;
            received.fetch_add(1, Ordering::Relaxed);
            stream.write_all(b"HTTP/1.1 204 No Content\r\n\r\n").await?;
        }
        line.clear();
    }
    Ok(())
}
