//! Framing by hand over a blocking socket, for benchmarks that must not use the product's code.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;

/// A connection to a broker.
pub fn connect(broker: &str) -> TcpStream {
    let stream = TcpStream::connect(broker).expect("the broker is reachable");
    stream.set_nodelay(true).expect("nodelay");
    stream
}

/// Writes a request: JSON header and body.
pub fn write_frame(stream: &mut TcpStream, header: &str, body: &[u8]) {
    let header_length = u32::try_from(header.len()).expect("short header");
    let total = 4 + header_length + u32::try_from(body.len()).expect("short body");
    let mut frame = Vec::with_capacity(8 + header.len() + body.len());
    frame.extend_from_slice(&total.to_be_bytes());
    frame.extend_from_slice(&header_length.to_be_bytes());
    frame.extend_from_slice(header.as_bytes());
    frame.extend_from_slice(body);
    stream.write_all(&frame).expect("the broker takes the request");
}

/// Reads a response into `frame`, without its length.
pub fn read_frame(stream: &mut TcpStream, frame: &mut Vec<u8>) {
    let mut length = [0; 4];
    stream.read_exact(&mut length).expect("the broker answers");
    frame.resize(usize::try_from(u32::from_be_bytes(length)).expect("length"), 0);
    stream.read_exact(frame).expect("the broker answers");
}

/// The response code and where the body begins.
pub fn parse(frame: &[u8]) -> (i32, usize) {
    let header_length = (integer(frame, 0) & 0x00ff_ffff) as usize;
    let header = std::str::from_utf8(&frame[4..4 + header_length]).expect("a JSON header");
    let code = header.split_once("\"code\":").expect("a code").1;
    let end = code.find([',', '}']).expect("the code ends");
    (code[..end].trim().parse().expect("the code is a number"), 4 + header_length)
}

/// A big-endian number in a frame.
pub fn integer(bytes: &[u8], at: usize) -> i32 {
    i32::from_be_bytes(bytes[at..at + 4].try_into().expect("four bytes"))
}

/// The header of a send: request 310 for one message, 320 for a batch.
pub fn header(code: i32, topic: &str, queue: u64, born: u64, properties: &str, batch: bool) -> String {
    format!(
        "{{\"code\":{code},\"language\":\"CPP\",\"version\":401,\"opaque\":1,\"flag\":0,\"extFields\":{{\"a\":\"LOAD\",\"b\":\
         \"{topic}\",\"c\":\"TBW102\",\"d\":\"4\",\"e\":\"{queue}\",\"f\":\"0\",\"g\":\"{born}\",\"h\":\"0\",\"i\":\
         \"{properties}\",\"j\":\"0\",\"k\":\"false\",\"l\":\"0\",\"m\":\"{batch}\"}}}}"
    )
}

/// Sends, and sends again while the broker says that it is busy. Returns its answer.
pub fn send(stream: &mut TcpStream, header: &str, body: &[u8]) -> Vec<u8> {
    let mut answer = Vec::new();
    loop {
        write_frame(stream, header, body);
        read_frame(stream, &mut answer);
        match parse(&answer).0 {
            0 => return answer,
            2 => std::thread::sleep(Duration::from_millis(5)),
            _ => panic!("the broker refused: {}", String::from_utf8_lossy(&answer)),
        }
    }
}

/// A message that was sent over IPv4 and is not compressed.
#[derive(Debug, Clone)]
pub struct Stored {
    pub body: Vec<u8>,
    properties: String,
}

impl Stored {
    pub fn text(&self) -> &str {
        std::str::from_utf8(&self.body).expect("the body is text")
    }

    /// Empty if it is missing.
    pub fn property(&self, name: &str) -> &str {
        let mut pairs = self.properties.split('\u{2}').filter_map(|pair| pair.split_once('\u{1}'));
        pairs.find(|(known, _)| *known == name).unwrap_or_default().1
    }
}

/// The first `count` messages of a queue, in the order of their offsets.
pub fn messages(broker: &str, topic: &str, queue: u32, count: usize) -> Vec<Stored> {
    pull(broker, topic, queue, count, |record| {
        let (body, rest) = record[88..].split_at(usize::try_from(integer(record, 84)).expect("a length"));
        let properties = String::from_utf8_lossy(&rest[1 + usize::from(rest[0]) + 2..]).into_owned();
        Stored { body: body.to_vec(), properties }
    })
}

/// The store timestamps (ms) of the first `count` messages of a queue, in the order of their offsets.
pub fn store_timestamps(broker: &str, topic: &str, queue: u32, count: usize) -> Vec<i64> {
    pull(broker, topic, queue, count, |record| i64::from_be_bytes(record[56..64].try_into().expect("eight bytes")))
}

fn pull<T>(broker: &str, topic: &str, queue: u32, count: usize, read: fn(&[u8]) -> T) -> Vec<T> {
    let mut stream = connect(broker);
    let mut page = Vec::new();
    let mut found = Vec::with_capacity(count);
    while found.len() < count {
        let offset = found.len();
        let header = format!(
            "{{\"code\":11,\"language\":\"CPP\",\"version\":401,\"opaque\":1,\"flag\":0,\"extFields\":{{\"consumerGroup\":\
             \"CID_RMQ_SYS_BENCH\",\"topic\":\"{topic}\",\"queueId\":\"{queue}\",\"queueOffset\":\"{offset}\",\
             \"maxMsgNums\":\"32\",\"sysFlag\":\"4\",\"commitOffset\":\"0\",\"suspendTimeoutMillis\":\"0\",\
             \"subscription\":\"*\",\"subVersion\":\"0\",\"expressionType\":\"TAG\"}}}}"
        );
        write_frame(&mut stream, &header, &[]);
        read_frame(&mut stream, &mut page);
        let (code, body) = parse(&page);
        assert_eq!(code, 0, "{topic}/{queue} ends before {count} messages");
        let mut at = body;
        while at < page.len() {
            let size = usize::try_from(integer(&page, at)).expect("a record has a size");
            found.push(read(&page[at..at + size]));
            at += size;
        }
    }
    found.truncate(count);
    found
}
