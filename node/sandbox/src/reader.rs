//! Reads queues: all messages for the ledger, and as the consumer group.

use std::sync::Arc;
use std::time::Duration;

use causeway_rocketmq::wire::record::Record;
use causeway_rocketmq::{Client, Pull, PullRequest, Queue};
use tokio::time::{Instant, sleep};

use crate::ledger::Ledger;
use crate::place::{GROUP, Place};

/// Messages of one answer.
const PAGE: u32 = 32;

/// Time for which the broker may hold a request while there is no message.
const LONG_POLL: Duration = Duration::from_secs(2);

/// Pause at the end of a queue and after an error. Without it, each batch of the producer would cause a pull.
const PAUSE: Duration = Duration::from_millis(200);

/// Apache's consumers take 5 s.
const COMMIT_INTERVAL: Duration = Duration::from_secs(1);

/// Position in a queue.
struct Cursor {
    offset: i64,
    pauses: bool,
}

impl Cursor {
    /// The next messages. None at the end of the queue, or while the broker is away.
    async fn read(&mut self, client: &Client, queue: &Queue) -> Vec<Record> {
        if std::mem::replace(&mut self.pauses, true) {
            sleep(PAUSE).await;
        }
        let request = PullRequest { offset: self.offset, maximum_messages: PAGE, wait: LONG_POLL };
        let Ok(Pull::Found { mut records, maximum_offset, .. }) = client.pull(queue, &request).await else {
            return Vec::new();
        };
        records.retain(|record| record.queue_offset >= self.offset);
        if let Some(last) = records.last() {
            self.offset = last.queue_offset + 1;
            self.pauses = self.offset >= maximum_offset;
        }
        records
    }
}

/// Passes every message of a queue to the ledger.
pub(crate) async fn verify(client: Client, place: Place, queue: Queue, ledger: Arc<Ledger>) {
    let mut cursor = Cursor { offset: 0, pauses: false };
    loop {
        for record in cursor.read(&client, &queue).await {
            ledger.stored(place, &record.body);
        }
    }
}

/// Consumes a queue from this offset, and commits at intervals.
pub(crate) async fn consume(client: Client, queue: Queue, offset: i64, ledger: Arc<Ledger>) {
    let mut cursor = Cursor { offset, pauses: false };
    let (mut committed, mut due) = (offset, Instant::now());
    loop {
        for record in cursor.read(&client, &queue).await {
            ledger.consumed(&record.body);
        }
        if cursor.offset != committed && Instant::now() >= due {
            due = Instant::now() + COMMIT_INTERVAL;
            if client.write_group_offset(&queue, GROUP, cursor.offset).await.is_ok() {
                committed = cursor.offset;
            }
        }
    }
}
