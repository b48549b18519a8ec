//! Requests with binary headers over a blocking socket, written by hand.

use std::fmt::Display;
use std::io::{BufReader, IoSlice, Read as _, Write as _};
use std::net::TcpStream;

use causeway_tests::measure::raw::{connect, integer};

/// Most messages that a broker returns for one pull.
pub(super) const PAGE: u64 = 32;

/// Bytes of a stored record in front of its body, with IPv4 hosts.
const BEFORE_BODY: usize = 88;

/// Bits of sysFlag for IPv6 hosts; the benchmark's producer connects over IPv4.
const IPV6_BITS: i32 = 0x30;

/// Bytes of a request in front of its fields.
const BEFORE_FIELDS: usize = 29;

pub(super) struct Line {
    stream: BufReader<TcpStream>,
    head: Vec<u8>,
}

/// A response, without its length.
#[derive(Default)]
pub(super) struct Answer(Vec<u8>);

impl Line {
    pub(super) fn connect(broker: &str) -> Self {
        Self { stream: BufReader::with_capacity(2048, connect(broker)), head: Vec::new() }
    }

    pub(super) fn pull(&mut self, number: u64, (topic, queue): (&str, u64), offset: u64, messages: u64) {
        let fields: [(&str, &dyn Display); 11] = [
            ("consumerGroup", &"CID_RMQ_SYS_FLOOR"),
            ("topic", &topic),
            ("queueId", &queue),
            ("queueOffset", &offset),
            ("maxMsgNums", &messages),
            ("sysFlag", &6),
            ("commitOffset", &0),
            ("suspendTimeoutMillis", &15_000),
            ("subscription", &"*"),
            ("subVersion", &0),
            ("expressionType", &"TAG"),
        ];
        self.request(11, number, &fields, &[]);
    }

    /// Sends a batch, and again while the broker is busy.
    pub(super) fn send(&mut self, (topic, queue): (&str, u64), born: i64, batch: &[u8]) {
        let fields: [(&str, &dyn Display); 9] = [
            ("a", &"FLOOR"),
            ("b", &topic),
            ("c", &"TBW102"),
            ("d", &4),
            ("e", &queue),
            ("f", &0),
            ("g", &born),
            ("h", &0),
            ("m", &true),
        ];
        let mut answer = Answer::default();
        for _ in 0..100 {
            self.request(320, 0, &fields, batch);
            self.read(&mut answer);
            if answer.code() != 2 {
                break;
            }
        }
        assert_eq!(answer.code(), 0, "the target refused a batch: {}", String::from_utf8_lossy(&answer.0));
    }

    pub(super) fn read(&mut self, Answer(frame): &mut Answer) {
        let mut length = [0; 4];
        self.stream.read_exact(&mut length).expect("the broker answers");
        frame.resize(u32::from_be_bytes(length) as usize, 0);
        self.stream.read_exact(frame).expect("the broker answers");
    }

    fn request(&mut self, code: u16, number: u64, fields: &[(&str, &dyn Display)], body: &[u8]) {
        let set = |head: &mut Vec<u8>, at: usize, value: usize| {
            head[at..at + 4].copy_from_slice(&(value as u32).to_be_bytes())
        };
        let head = &mut self.head;
        head.clear();
        head.resize(BEFORE_FIELDS, 0);
        for (name, value) in fields {
            head.extend((name.len() as u16).to_be_bytes());
            head.extend(name.as_bytes());
            head.extend([0; 4]);
            let start = head.len();
            write!(head, "{value}").expect("memory takes it");
            set(head, start - 4, head.len() - start);
        }
        // Length, format and header length, code, language, version, number, flag, remark, length of fields.
        let length = head.len();
        set(head, 0, length - 4 + body.len());
        set(head, 4, 1 << 24 | (length - 8));
        head[8..10].copy_from_slice(&code.to_be_bytes());
        head[11..13].copy_from_slice(&401_u16.to_be_bytes());
        set(head, 13, number as usize);
        set(head, BEFORE_FIELDS - 4, length - BEFORE_FIELDS);
        let mut parts = &mut [IoSlice::new(head), IoSlice::new(body)][..];
        while !parts.is_empty() {
            let written = self.stream.get_mut().write_vectored(parts).expect("the broker takes the request");
            IoSlice::advance_slices(&mut parts, written);
        }
    }
}

impl Answer {
    /// Brokers answer in the format of their own setting, which is JSON by default.
    fn header(&self, json_name: &str, binary: std::ops::Range<usize>) -> u64 {
        if self.0[0] == 1 {
            return self.0[binary].iter().fold(0, |value, byte| value << 8 | u64::from(*byte));
        }
        let header = std::str::from_utf8(&self.0[4..self.body_at()]).expect("a JSON header");
        let digits = header.split_once(json_name).expect("a whole header").1.bytes().take_while(u8::is_ascii_digit);
        digits.fold(0, |value, digit| value * 10 + u64::from(digit - b'0'))
    }

    fn body_at(&self) -> usize {
        4 + (integer(&self.0, 0) & 0x00ff_ffff) as usize
    }

    fn code(&self) -> u64 {
        self.header("\"code\":", 4..6)
    }

    /// Number of the request.
    pub(super) fn number(&self) -> u64 {
        self.header("\"opaque\":", 9..13)
    }

    pub(super) fn records(&self) -> impl Iterator<Item = &[u8]> {
        let mut rest = &self.0[self.body_at()..];
        std::iter::from_fn(move || {
            let size = rest.first_chunk().map(|size| u32::from_be_bytes(*size))?;
            rest.split_off(..size as usize)
        })
    }
}

/// Verifies the checksum of a record, and appends its flag, body and properties to a batch.
pub(super) fn append(record: &[u8], batch: &mut Vec<u8>) {
    assert_eq!(integer(record, 36) & IPV6_BITS, 0, "the floor knows IPv4 hosts only");
    let topic_at = BEFORE_BODY + integer(record, BEFORE_BODY - 4) as usize;
    let checksum = crc32fast::hash(&record[BEFORE_BODY..topic_at]) & 0x7fff_ffff;
    assert_eq!(checksum, integer(record, 8) as u32, "a body is damaged");
    // Both with their lengths.
    let (body, properties) =
        (&record[BEFORE_BODY - 4..topic_at], &record[topic_at + 1 + usize::from(record[topic_at])..]);
    batch.extend(((16 + body.len() + properties.len()) as u32).to_be_bytes());
    batch.extend([0; 8]);
    for part in [&record[16..20], body, properties] {
        batch.extend_from_slice(part);
    }
}
