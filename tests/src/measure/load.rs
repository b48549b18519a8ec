//! Fills a topic: single sends whose born timestamps are one millisecond apart, or a steady stream of small batches.

use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use super::bodies::Content;
use super::raw::{connect, header, send};
use crate::random::Random;

/// Ten batches a second would hide latency; a hundred are close to what many producers make together.
const ROUNDS_PER_SECOND: u64 = 100;

/// Messages for a topic.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Load {
    /// Queues of the topic; each gets as many messages as the others.
    pub queues: u32,
    /// All messages.
    pub messages: u64,
    /// Bytes of a body.
    pub body: usize,
    /// Content of bodies.
    pub content: Content,
    /// Messages a second over all queues. Without it, each queue gets the next message when the last one is stored.
    pub rate: Option<u64>,
}

impl Load {
    /// Sends all messages, with one connection for each queue.
    pub fn send(&self, broker: &str, topic: &str) {
        let queues = u64::from(self.queues);
        let messages = self.messages / queues;
        std::thread::scope(|scope| {
            for queue in 0..queues {
                let bodies = Bodies::new(self.content, self.body, queue + 1);
                scope.spawn(move || match self.rate {
                    None => fill(broker, topic, queue, messages, bodies),
                    Some(rate) => pace(broker, topic, queue, messages, bodies, (rate / queues).max(1)),
                });
            }
        });
    }
}

/// One body after the other.
pub struct Bodies {
    content: Content,
    size: usize,
    random: Random,
    body: Vec<u8>,
}

impl Bodies {
    /// Bodies of so many bytes; those of another seed differ.
    pub fn new(content: Content, size: usize, seed: u64) -> Self {
        Self { content, size, random: Random(seed), body: Vec::new() }
    }

    fn next(&mut self) -> &[u8] {
        if self.content != Content::Same || self.body.is_empty() {
            self.content.fill(&mut self.body, self.size, &mut self.random);
        }
        &self.body
    }
}

fn now() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).expect("a clock after 1970");
    u64::try_from(since.as_millis()).expect("a time that fits")
}

/// Sends so many messages to a queue, as fast as one request in flight allows.
fn fill(broker: &str, topic: &str, queue: u64, messages: u64, mut bodies: Bodies) {
    let mut stream = connect(broker);
    let first = now() - messages;
    for number in 0..messages {
        let properties = properties(queue, number);
        send(&mut stream, &header(310, topic, queue, first + number, &properties, false), bodies.next());
    }
}

/// Sends so many messages to a queue, `rate` of them a second.
pub fn pace(broker: &str, topic: &str, queue: u64, messages: u64, mut bodies: Bodies, rate: u64) {
    let mut stream = connect(broker);
    let started = Instant::now();
    let mut number = 0;
    let mut round = 0;
    while number < messages {
        round += 1;
        let due = (rate * round / ROUNDS_PER_SECOND).min(messages);
        let mut batch = Vec::new();
        for sequence in number..due {
            let body = bodies.next();
            let properties = format!("KEYS\u{1}{queue}-{sequence}\u{2}TAGS\u{1}load\u{2}");
            let total = 22 + body.len() + properties.len();
            batch.extend_from_slice(&u32::try_from(total).expect("small").to_be_bytes());
            batch.extend_from_slice(&[0; 12]);
            batch.extend_from_slice(&u32::try_from(body.len()).expect("small").to_be_bytes());
            batch.extend_from_slice(body);
            batch.extend_from_slice(&u16::try_from(properties.len()).expect("small").to_be_bytes());
            batch.extend_from_slice(properties.as_bytes());
        }
        if due > number {
            send(&mut stream, &header(320, topic, queue, now(), "", true), &batch);
            number = due;
        }
        let next = started + Duration::from_micros(1_000_000 * round / ROUNDS_PER_SECOND);
        std::thread::sleep(next.saturating_duration_since(Instant::now()));
    }
}

/// A key, a tag and two properties of an application, escaped for a JSON header.
pub fn properties(queue: u64, number: u64) -> String {
    format!(
        "KEYS\\u0001{queue}-{number}\\u0002TAGS\\u0001load\\u0002region\\u0001east\\u0002tenant\\u0001{number}\\u0002"
    )
}
