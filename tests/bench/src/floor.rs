//! The floor of the benchmarks: the least work that copies topics through a stock broker.
//!
//! Blocking sockets, binary headers and no library of ours. It verifies checksums, and has no checkpoint, provenance,
//! recovery or metrics: the product is compared with it, and nobody should use it.

mod wire;

use std::thread::{JoinHandle, spawn};
use std::time::Instant;

use causeway_tests::estate::{Estate, topic};
use causeway_tests::process::cpu_seconds;

use self::wire::{Answer, Line, PAGE, append};
use crate::arena::Cost;

/// Pulls in flight for each queue with a backlog.
const PULLS: usize = 4;

const BATCH_BYTES: usize = 1024 * 1024;

/// Position of the born timestamp in a stored record.
const BORN: usize = 40;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Sends {
    Batches,
    /// Each message alone, with its born timestamp, and one at a time, which keeps their order.
    Singles,
}

/// Copies so many messages of each queue, with a thread for each, and returns the cost of this process meanwhile.
pub(crate) fn copy(
    broker: &str,
    (source, target): (&str, &str),
    queues: u32,
    messages_per_queue: u64,
    sends: Sends,
) -> Cost {
    let own_cpu = || cpu_seconds(std::process::id());
    let (started, before) = (Instant::now(), own_cpu());
    std::thread::scope(|scope| {
        for queue in 0..u64::from(queues) {
            scope.spawn(move || copy_queue(broker, (source, queue), (target, queue), messages_per_queue, sends));
        }
    });
    let seconds = started.elapsed().as_secs_f64();
    Cost::new(messages_per_queue * u64::from(queues), own_cpu() - before, seconds, 0.0)
}

fn copy_queue(broker: &str, from: (&str, u64), to: (&str, u64), messages: u64, sends: Sends) {
    let (mut source, mut target) = (Line::connect(broker), Line::connect(broker));
    let mut offsets = (0..messages).step_by(PAGE as usize);
    let mut ask = |source: &mut Line| {
        let pages = offsets.by_ref().take(PULLS);
        pages.inspect(|offset| source.pull(*offset, from, *offset, PAGE.min(messages - offset))).count()
    };
    let (mut pages, mut batch, mut copied) = (<[Answer; PULLS]>::default(), Vec::new(), 0);
    let mut asked = ask(&mut source);
    while asked > 0 {
        let pages = &mut pages[..asked];
        pages.iter_mut().for_each(|page| source.read(page));
        asked = ask(&mut source);
        pages.sort_by_cached_key(Answer::number);
        for record in pages.iter().flat_map(Answer::records) {
            append(record, &mut batch);
            copied += 1;
            if sends == Sends::Singles || batch.len() >= BATCH_BYTES || copied == messages {
                target.send(to, i64::from_be_bytes(record[BORN..BORN + 8].try_into().expect("eight bytes")), &batch);
                batch.clear();
            }
        }
    }
    assert_eq!(copied, messages, "the broker returns short pages: the backlog has left its memory");
}

/// Holds a pull for each queue of an estate on one connection, and copies the next `messages` into one topic as they
/// come. The thread returns its processor seconds.
pub(crate) fn follow(
    estate: &Estate,
    source: &str,
    (target, into): (&str, &'static str),
    messages: u64,
) -> JoinHandle<f64> {
    let (mut source, mut target) = (Line::connect(source), Line::connect(target));
    let mut queues: Vec<_> = estate.ends(0).map(|(number, queue, end)| (topic(number), queue, end)).collect();
    for (number, (topic, queue, next)) in (0..).zip(&queues) {
        source.pull(number, (topic, *queue), *next, PAGE);
    }
    spawn(move || {
        let (mut page, mut batch, mut copied) = (Answer::default(), Vec::new(), 0);
        while copied < messages {
            source.read(&mut page);
            let number = page.number();
            let (topic, queue, next) = &mut queues[number as usize];
            for record in page.records() {
                append(record, &mut batch);
                (*next, copied) = (*next + 1, copied + 1);
            }
            source.pull(number, (topic, *queue), *next, PAGE);
            if !batch.is_empty() {
                target.send((into, *queue), 1, &batch);
                batch.clear();
            }
        }
        let used = std::fs::read_to_string("/proc/thread-self/schedstat").expect("Linux counts the time of threads");
        used.split(' ').next().and_then(|time| time.parse::<f64>().ok()).expect("nanoseconds") / 1e9
    })
}
