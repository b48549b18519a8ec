//! The connections of simulated servers.

use std::cell::RefCell;
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;

use bytes::BytesMut;
use causeway_host::simulation::{Incoming, Stream};
use causeway_rocketmq::wire::code::{request, response};
use causeway_rocketmq::wire::frame::{self, FLAG_RESPONSE, Frame, MAX_FRAME_BYTES, Serialization};
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::{interval, timeout};

use super::Defect;
use super::broker::Broker;
use super::meter::count_request;
use super::name_server::NameServer;
use super::network::NODE_HOST;

/// Flag of a pull that waits for messages.
const SUSPEND: i32 = 2;

pub(super) async fn name_server(server: Rc<RefCell<NameServer>>, incoming: Incoming) {
    accept(incoming, async |stream, from| {
        converse(stream, from, async |asked| server.borrow_mut().answer(&asked)).await
    })
    .await;
}

pub(super) async fn broker(broker: Rc<RefCell<Broker>>, incoming: Incoming, defect: Option<Defect>) {
    let clients = accept(incoming, async |stream, from| {
        converse(stream, from, async |mut asked| {
            if let Some(defect) = defect.filter(|_| from.ip() == NODE_HOST) {
                defect.inject(&broker, &mut asked, from);
            }
            answer(&broker, &asked, from).await
        })
        .await;
        broker.borrow_mut().disconnect(from);
    });
    let timers = async {
        let mut seconds = interval(Duration::from_secs(1));
        for second in 0..=u64::MAX {
            seconds.tick().await;
            broker.borrow_mut().tick(second);
        }
    };
    tokio::join!(clients, timers);
}

async fn answer(broker: &RefCell<Broker>, asked: &Frame, from: SocketAddr) -> Frame {
    let answer = broker.borrow_mut().answer(asked, from);
    let is_empty_pull = asked.code == request::PULL_MESSAGE && answer.code == response::PULL_NOT_FOUND;
    if !is_empty_pull || asked.fields.parse("sysFlag").unwrap_or(0) & SUSPEND == 0 {
        return answer;
    }
    let arrivals = broker.borrow_mut().arrivals(asked);
    let wait = Duration::from_millis(asked.fields.parse("suspendTimeoutMillis").unwrap());
    let _either = timeout(wait, async {
        // A broker wakes a pull only when the queue has outgrown its offset.
        while !broker.borrow().has_outgrown(asked) {
            arrivals.notified().await;
        }
    })
    .await;
    broker.borrow_mut().answer(asked, from)
}

async fn accept(mut incoming: Incoming, serve: impl AsyncFn(Box<dyn Stream>, SocketAddr)) {
    let mut connections = FuturesUnordered::new();
    loop {
        tokio::select! {
            Some((stream, from)) = incoming.recv() => connections.push(serve(stream, from)),
            Some(()) = connections.next() => {}
            else => return,
        }
    }
}

/// Executes requests in the order of their arrival. One that waits holds up no other.
async fn converse(mut stream: Box<dyn Stream>, from: SocketAddr, answer: impl AsyncFn(Frame) -> Frame) {
    let (mut received, mut sent, mut answers) = (BytesMut::new(), BytesMut::new(), FuturesUnordered::new());
    let respond = async |asked: Frame| Frame { opaque: asked.opaque, flag: FLAG_RESPONSE, ..answer(asked).await };
    loop {
        received.reserve(1_024);
        tokio::select! {
            biased;
            Some(answer) = answers.next() => {
                frame::encode(&answer, Serialization::RocketMq, &mut sent).unwrap();
                stream.write_all_buf(&mut sent).await.unwrap();
            }
            read = stream.read_buf(&mut received) => {
                if read.unwrap() == 0 {
                    return;
                }
                while let Some(bytes) = frame::split(&mut received, MAX_FRAME_BYTES).unwrap() {
                    let asked = frame::decode(bytes).unwrap();
                    count_request(asked.code, from);
                    answers.push(respond(asked));
                }
            }
        }
    }
}

pub(super) fn refusal(code: i32, remark: impl Into<String>) -> Frame {
    Frame { code, remark: Some(remark.into()), ..Frame::default() }
}

pub(super) fn unsupported(asked: &Frame) -> Frame {
    refusal(response::REQUEST_CODE_NOT_SUPPORTED, format!(" request type {} not supported", asked.code))
}

pub(super) fn with_body(body: impl ToString) -> Frame {
    Frame { body: body.to_string().into(), ..Frame::default() }
}

pub(super) fn with_numbers(numbers: &[(&str, i64)]) -> Frame {
    let mut answer = Frame::default();
    numbers.iter().for_each(|(name, number)| answer.fields.push(name, number));
    answer
}

/// A field of a request; empty if it is missing.
pub(super) fn field<'a>(asked: &'a Frame, name: &str) -> &'a str {
    asked.fields.get(name).unwrap_or_default()
}
