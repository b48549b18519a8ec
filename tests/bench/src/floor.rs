//! The floor of the benchmark: the least work that copies a topic through a stock broker.
//!
//! One thread per queue, blocking sockets, hand-written JSON headers, no library of ours but ten lines of framing. It
//! pulls the 32 messages that a broker returns at most, copies flag, body and properties of each into a batch, sends
//! the batch, and meanwhile the next pull is already on its way. It has no checkpoint, no checksum, no provenance, no
//! recovery and no metrics: the product is compared with it, and nobody should use it.

use std::net::TcpStream;
use std::time::Instant;

use super::arena::Cost;
use causeway_tests::measure::raw::{connect, integer, parse, read_frame, write_frame};
use causeway_tests::process::cpu_seconds;

/// Bytes of a stored record in front of its body, with IPv4 hosts.
const BEFORE_BODY: usize = 88;
/// Bits of sysFlag for IPv6 hosts; the benchmark's producer connects over IPv4.
const IPV6_BITS: i32 = 0x30;

/// Position of the born timestamp in a stored record.
const BORN: usize = 40;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Sends {
    Batches,
    /// Each message alone, with its born timestamp, and one at a time, which keeps their order.
    Singles,
}

/// Copies so many messages of each queue, and returns the cost of this process meanwhile.
pub(crate) fn copy(
    broker: &str,
    (source, target): (&str, &str),
    queues: u32,
    messages_per_queue: u64,
    sends: Sends,
) -> Cost {
    let own_cpu = || cpu_seconds(std::process::id());
    let (started, before) = (Instant::now(), own_cpu());
    let messages = i64::try_from(messages_per_queue).expect("a count");
    std::thread::scope(|scope| {
        for queue in 0..queues {
            scope.spawn(move || Copier::connect(broker, source, target, queue).run(messages, sends));
        }
    });
    let seconds = started.elapsed().as_secs_f64();
    Cost::new(messages_per_queue * u64::from(queues), own_cpu() - before, seconds, 0.0)
}

struct Copier {
    pull: TcpStream,
    send: TcpStream,
    source: String,
    target: String,
    queue: u32,
    opaque: u32,
}

impl Copier {
    fn connect(broker: &str, source: &str, target: &str, queue: u32) -> Self {
        Self {
            pull: connect(broker),
            send: connect(broker),
            source: source.into(),
            target: target.into(),
            queue,
            opaque: 0,
        }
    }

    fn run(mut self, messages: i64, sends: Sends) {
        let mut offset = 0;
        let (mut page, mut answer, mut batch) = (Vec::new(), Vec::new(), Vec::new());
        self.ask(offset);
        while offset < messages {
            read_frame(&mut self.pull, &mut page);
            let (code, body) = parse(&page);
            if code != 0 {
                self.ask(offset);
                continue;
            }
            batch.clear();
            let count = collect(&page[body..], &mut batch);
            offset += count;
            if offset < messages {
                self.ask(offset);
            }
            if sends == Sends::Batches {
                self.send(&batch, 1, &mut answer);
                continue;
            }
            let (mut records, mut copies) = (&page[body..], &batch[..]);
            while !records.is_empty() {
                let born = i64::from_be_bytes(records[BORN..BORN + 8].try_into().expect("eight bytes"));
                let (copy, rest) = copies.split_at(integer(copies, 0) as usize);
                self.send(copy, born, &mut answer);
                (records, copies) = (&records[integer(records, 0) as usize..], rest);
            }
        }
    }

    fn send(&mut self, batch: &[u8], born: i64, answer: &mut Vec<u8>) {
        self.write_batch(batch, born);
        read_frame(&mut self.send, answer);
        assert_eq!(parse(answer).0, 0, "the target refused a batch: {}", String::from_utf8_lossy(answer));
    }

    fn ask(&mut self, offset: i64) {
        self.opaque += 1;
        let header = format!(
            "{{\"code\":11,\"language\":\"CPP\",\"version\":401,\"opaque\":{},\"flag\":0,\"extFields\":{{\"consumerGroup\":\
             \"CID_RMQ_SYS_FLOOR\",\"topic\":\"{}\",\"queueId\":\"{}\",\"queueOffset\":\"{offset}\",\"maxMsgNums\":\"32\",\
             \"sysFlag\":\"6\",\"commitOffset\":\"0\",\"suspendTimeoutMillis\":\"5000\",\"subscription\":\"*\",\
             \"subVersion\":\"0\",\"expressionType\":\"TAG\"}}}}",
            self.opaque, self.source, self.queue
        );
        write_frame(&mut self.pull, &header, &[]);
    }

    fn write_batch(&mut self, batch: &[u8], born: i64) {
        self.opaque += 1;
        let header = format!(
            "{{\"code\":320,\"language\":\"CPP\",\"version\":401,\"opaque\":{},\"flag\":0,\"extFields\":{{\"a\":\"FLOOR\",\
             \"b\":\"{}\",\"c\":\"TBW102\",\"d\":\"4\",\"e\":\"{}\",\"f\":\"0\",\"g\":\"{born}\",\"h\":\"0\",\"i\":\"\",\
             \"j\":\"0\",\"k\":\"false\",\"l\":\"0\",\"m\":\"true\"}}}}",
            self.opaque, self.target, self.queue
        );
        write_frame(&mut self.send, &header, batch);
    }
}

/// Copies every record of a page into a batch body; returns how many.
fn collect(page: &[u8], batch: &mut Vec<u8>) -> i64 {
    let (mut at, mut count) = (0, 0);
    while at < page.len() {
        let size = integer(page, at) as usize;
        let record = &page[at..at + size];
        assert_eq!(integer(record, 36) & IPV6_BITS, 0, "the floor knows IPv4 hosts only");
        let body_length = integer(record, BEFORE_BODY - 4) as usize;
        let body = &record[BEFORE_BODY..BEFORE_BODY + body_length];
        let topic_at = BEFORE_BODY + body_length;
        let properties_at = topic_at + 1 + usize::from(record[topic_at]);
        let properties = &record[properties_at + 2..];
        let total = 22 + body.len() + properties.len();
        batch.extend_from_slice(&u32::try_from(total).expect("short message").to_be_bytes());
        batch.extend_from_slice(&[0; 8]);
        batch.extend_from_slice(&record[16..20]);
        batch.extend_from_slice(&u32::try_from(body.len()).expect("short body").to_be_bytes());
        batch.extend_from_slice(body);
        batch.extend_from_slice(&record[properties_at..properties_at + 2]);
        batch.extend_from_slice(properties);
        at += size;
        count += 1;
    }
    count
}
