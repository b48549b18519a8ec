//! A stand-in for an endpoint of Alibaba Cloud 4.0, before a real name server and one real broker.
//!
//! Its refusals have the texts of public reports (alibaba/canal 3596, apache/rocketmq-exporter 27) and of the vendor's
//! page on throttling.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Instant;

use bytes::BytesMut;
use causeway_rocketmq::wire::batch;
use causeway_rocketmq::wire::code::request::{
    GET_CONSUMER_LIST_BY_GROUP, GET_MAX_OFFSET, GET_MIN_OFFSET, GET_ROUTEINFO_BY_TOPIC, PULL_MESSAGE,
    QUERY_CONSUMER_OFFSET, SEARCH_OFFSET_BY_TIMESTAMP, SEND_BATCH_MESSAGE, SEND_MESSAGE_V2, UPDATE_CONSUMER_OFFSET,
};
use causeway_rocketmq::wire::frame::{self, FLAG_RESPONSE, Frame, MAX_FRAME_BYTES, Serialization};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::Runtime;
use tokio::sync::mpsc::{Sender, channel};
use tokio::task::JoinSet;

use crate::brokers::Cluster;

pub const NAMESPACE: &str = "MQ_INST_1234_AbCd";

const UNKNOWN_REQUEST: &str = "java.lang.NullPointerException, \
    com.alibaba.ons.open.auth.resource.AccessResource.parseAccessResource(AccessResource.java:138)";

#[derive(Default)]
pub struct Rules {
    /// Full names of the groups that the customer has created.
    pub groups: BTreeSet<String>,
    pub refuses_batches: bool,
    /// Messages that it accepts in a second.
    pub quota: Option<u32>,
    /// Requests so far by their codes, and those that it has throttled or not known.
    pub codes: BTreeMap<i32, usize>,
    pub throttled: usize,
    pub unknown: usize,
    /// A second since the start, and the messages accepted in it.
    used: (u64, u32),
}

struct Shared {
    rules: Mutex<Rules>,
    began: Instant,
    address: String,
    name_server: String,
    broker: String,
}

pub struct Vendor {
    shared: Arc<Shared>,
    _runtime: Runtime,
}

impl Vendor {
    pub fn start(cluster: &Cluster) -> Self {
        let runtime = Runtime::new().unwrap();
        let listener = runtime.block_on(TcpListener::bind("127.0.0.1:0")).unwrap();
        let shared = Arc::new(Shared {
            rules: Mutex::default(),
            began: Instant::now(),
            address: listener.local_addr().unwrap().to_string(),
            name_server: cluster.name_servers().remove(0),
            broker: cluster.brokers[0].address(),
        });
        let served = Arc::clone(&shared);
        runtime.spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                tokio::spawn(serve(client, Arc::clone(&served)));
            }
        });
        Self { shared, _runtime: runtime }
    }

    pub fn address(&self) -> &str {
        &self.shared.address
    }

    pub fn rules(&self) -> MutexGuard<'_, Rules> {
        self.shared.rules.lock().unwrap()
    }
}

impl Shared {
    fn refusal(&self, request: &Frame) -> Option<(i32, String)> {
        let mut rules = self.rules.lock().unwrap();
        *rules.codes.entry(request.code).or_default() += 1;
        let messages = match request.code {
            SEND_MESSAGE_V2 => 1,
            SEND_BATCH_MESSAGE if !rules.refuses_batches => batch::count(&request.body),
            GET_ROUTEINFO_BY_TOPIC
            | PULL_MESSAGE
            | QUERY_CONSUMER_OFFSET
            | UPDATE_CONSUMER_OFFSET
            | GET_MAX_OFFSET
            | GET_MIN_OFFSET
            | SEARCH_OFFSET_BY_TIMESTAMP
            | GET_CONSUMER_LIST_BY_GROUP => 0,
            _ => {
                rules.unknown += 1;
                return Some((1, UNKNOWN_REQUEST.to_owned()));
            }
        };
        if let Some(group) = request.fields.get("consumerGroup").filter(|group| !rules.groups.contains(*group)) {
            let remark = format!(
                "com.aliyun.openservices.ons.api.impl.authority.exception.AuthenticationException: valid resource owner \
                 failed. maybe the resource {group} not created, com.alibaba.ons.open.auth.validator.PermissionValidator"
            );
            return Some((1, remark));
        }
        let second = self.began.elapsed().as_secs();
        let used = messages + if rules.used.0 == second { rules.used.1 } else { 0 };
        if messages > 0 && rules.quota.is_some_and(|quota| used > quota) {
            rules.throttled += 1;
            return Some((215, "messages flow control".to_owned()));
        }
        rules.used = (second, used);
        None
    }
}

async fn next_frame(read: &mut OwnedReadHalf, buffer: &mut BytesMut) -> Option<Frame> {
    loop {
        if let Some(bytes) = frame::split(buffer, MAX_FRAME_BYTES).unwrap() {
            return Some(frame::decode(bytes).unwrap());
        }
        read.read_buf(buffer).await.ok().filter(|bytes| *bytes > 0)?;
    }
}

async fn write_frame(write: &mut OwnedWriteHalf, frame: &Frame) -> Option<()> {
    let mut bytes = BytesMut::new();
    frame::encode(frame, Serialization::RocketMq, &mut bytes).unwrap();
    write.write_all(&bytes).await.ok()
}

/// Passes the answers of a server on. Routes lead back to the stand-in.
async fn pass_answers(mut read: OwnedReadHalf, answers: Sender<Frame>, routes: Option<Arc<Shared>>) -> Option<()> {
    let mut buffer = BytesMut::new();
    loop {
        let mut answer = next_frame(&mut read, &mut buffer).await?;
        if let Some(shared) = &routes {
            answer.body = String::from_utf8_lossy(&answer.body).replace(&shared.broker, &shared.address).into();
        }
        answers.send(answer).await.ok()?;
    }
}

async fn serve(client: TcpStream, shared: Arc<Shared>) -> Option<()> {
    let split = |stream: TcpStream| stream.set_nodelay(true).ok().map(|()| stream.into_split());
    let ((mut read, mut write), (answers, mut waiting)) = (split(client)?, channel(64));
    let (of_name_server, mut name_server) = split(TcpStream::connect(&shared.name_server).await.ok()?)?;
    let (of_broker, mut broker) = split(TcpStream::connect(&shared.broker).await.ok()?)?;
    let (mut tasks, mut buffer) = (JoinSet::new(), BytesMut::new());
    tasks.spawn(pass_answers(of_name_server, answers.clone(), Some(Arc::clone(&shared))));
    tasks.spawn(pass_answers(of_broker, answers.clone(), None));
    tasks.spawn(async move {
        loop {
            write_frame(&mut write, &waiting.recv().await?).await?;
        }
    });
    loop {
        let request = tokio::select! {
            request = next_frame(&mut read, &mut buffer) => request?,
            _ = tasks.join_next() => return None,
        };
        match shared.refusal(&request) {
            Some((code, remark)) => {
                let (opaque, remark) = (request.opaque, Some(remark));
                answers.send(Frame { code, opaque, remark, flag: FLAG_RESPONSE, ..Frame::default() }).await.ok()?;
            }
            None if request.code == GET_ROUTEINFO_BY_TOPIC => write_frame(&mut name_server, &request).await?,
            None => write_frame(&mut broker, &request).await?,
        }
    }
}
