//! Requests of applications that Causeway's own client never sends.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use causeway_rocketmq::wire::frame::{self, Fields, Frame, MAX_FRAME_BYTES, Serialization};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use crate::place::{GROUP, ORDERS};

const HEART_BEAT: i32 = 34;
const SET_MESSAGE_REQUEST_MODE: i32 = 401;

/// Apache's clients take 30 s.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(10);

const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// Registers producer and consumer at a broker, so that the console shows them. They leave when the task ends.
pub(crate) async fn send_heartbeats(broker: SocketAddr) {
    let subscription = json!({
        "topic": ORDERS, "subString": "*", "expressionType": "TAG", "subVersion": 1,
        "tagsSet": [], "codeSet": [], "classFilterMode": false,
    });
    let consumer = json!({
        "groupName": GROUP, "consumeType": "CONSUME_PASSIVELY", "messageModel": "CLUSTERING",
        "consumeFromWhere": "CONSUME_FROM_FIRST_OFFSET", "unitMode": false, "subscriptionDataSet": [subscription],
    });
    let heartbeat = json!({
        "clientID": "127.0.0.1@shop", "producerDataSet": [{ "groupName": "shop" }], "consumerDataSet": [consumer],
        "heartbeatFingerprint": 0, "withoutSub": false,
    });
    loop {
        if let Ok(mut stream) = TcpStream::connect(broker).await {
            while ask(&mut stream, HEART_BEAT, &heartbeat).await.is_ok() {
                tokio::time::sleep(HEARTBEAT_INTERVAL).await;
            }
        }
        tokio::time::sleep(HEARTBEAT_INTERVAL).await;
    }
}

/// Stores that the group pulls, which is the default. Without any stored mode, the embedded broker refuses the question
/// which groups pop, and readiness warns of that. Apache's brokers answer with an empty table.
pub(crate) async fn set_pull_mode(broker: SocketAddr) -> io::Result<()> {
    let mode = json!({ "topic": ORDERS, "consumerGroup": GROUP, "mode": "PULL", "popShareQueueNum": 0 });
    ask(&mut TcpStream::connect(broker).await?, SET_MESSAGE_REQUEST_MODE, &mode).await
}

/// Sends a request and waits for its success. Ignores the broker's own requests.
async fn ask(stream: &mut TcpStream, code: i32, body: &Value) -> io::Result<()> {
    let request = Frame::request(code, Fields::new(), body.to_string().into());
    let mut buffer = Default::default();
    frame::encode(&request, Serialization::Json, &mut buffer).map_err(io::Error::other)?;
    let exchange = async {
        stream.write_all_buf(&mut buffer).await?;
        loop {
            while let Some(bytes) = frame::split(&mut buffer, MAX_FRAME_BYTES).map_err(io::Error::other)? {
                match frame::decode(bytes).map_err(io::Error::other)? {
                    request if !request.is_response() => {}
                    Frame { code: 0, .. } => return Ok(()),
                    Frame { code, remark, .. } => {
                        return Err(io::Error::other(format!("code {code}: {}", remark.unwrap_or_default())));
                    }
                }
            }
            if stream.read_buf(&mut buffer).await? == 0 {
                return Err(io::Error::from(io::ErrorKind::UnexpectedEof));
            }
        }
    };
    tokio::time::timeout(REQUEST_TIMEOUT, exchange).await?
}
