//! The commit log and the queues of a broker (`DefaultMessageStore`).

use std::collections::BTreeMap;

use causeway_rocketmq::wire::record::Record;

use crate::wire::now_ms;

/// Every record counts as so many bytes of the commit log.
const RECORD_BYTES: i64 = 256;

#[derive(Clone, Default)]
pub(super) struct Store {
    pub(super) topics: BTreeMap<String, BTreeMap<u32, Queue>>,
    next_position: i64,
    /// The oldest file that retention has left.
    pub(super) oldest: File,
    /// The file behind those that retention deletes next.
    after_closed: Option<File>,
}

#[derive(Clone, Copy, Default)]
pub(super) struct File {
    pub(super) position: i64,
    pub(super) began_at: i64,
}

#[derive(Clone, Default)]
pub(super) struct Queue {
    /// The first offset as the broker reports it.
    pub(super) minimum: i64,
    pub(super) end: i64,
    /// The records that retention has left.
    pub(super) records: Vec<Record>,
}

static EMPTY: Queue = Queue { minimum: 0, end: 0, records: Vec::new() };

impl Queue {
    pub(super) fn from(&self, offset: i64) -> &[Record] {
        &self.records[self.records.partition_point(|record| record.queue_offset < offset)..]
    }

    /// The first offset at or after a time, as 5.5 searches.
    pub(super) fn first_at(&self, time: i64) -> i64 {
        self.records.iter().find(|record| record.store_timestamp >= time).map_or(self.end, |record| record.queue_offset)
    }

    /// An offset with the nearest time, as 4.9 searches.
    pub(super) fn nearest_to(&self, time: i64) -> i64 {
        let (first, behind) = (self.first_at(time), self.first_at(time.saturating_add(1)));
        if first < behind {
            return first.midpoint(behind - 1);
        }
        let neighbours = self.from(first - 1).iter().take_while(|record| record.queue_offset <= first);
        neighbours.min_by_key(|record| record.store_timestamp.abs_diff(time)).map_or(0, |record| record.queue_offset)
    }
}

impl Store {
    pub(super) fn queue(&self, topic: &str, queue: u32) -> &Queue {
        self.topics.get(topic).and_then(|queues| queues.get(&queue)).unwrap_or(&EMPTY)
    }

    pub(super) fn append(&mut self, record: Record) -> Record {
        let queue = self.topics.entry(record.topic.to_string()).or_default().entry(record.queue_id).or_default();
        let stored = Record {
            queue_offset: queue.end,
            physical_offset: self.next_position,
            store_timestamp: now_ms(),
            ..record
        };
        if self.next_position == 0 {
            self.oldest.began_at = stored.store_timestamp;
        }
        (queue.end, self.next_position) = (queue.end + 1, self.next_position + RECORD_BYTES);
        queue.records.push(stored.clone());
        stored
    }

    pub(super) fn close_files(&mut self) {
        self.next_position += RECORD_BYTES;
        self.after_closed = Some(File { position: self.next_position, began_at: now_ms() });
    }

    /// 4.9 keeps the old minimum of a queue that has no message left (`ConsumeQueue.correctMinOffset`).
    pub(super) fn expire(&mut self, is_old: bool) {
        if self.after_closed.is_none() {
            self.close_files();
        }
        self.oldest = self.after_closed.take().unwrap();
        for queue in self.topics.values_mut().flat_map(BTreeMap::values_mut) {
            queue.records.retain(|record| record.physical_offset >= self.oldest.position);
            let if_empty = if is_old { queue.minimum } else { queue.end };
            queue.minimum = queue.records.first().map_or(if_empty, |record| record.queue_offset);
        }
    }

    pub(super) fn clean_expired_queues(&mut self) {
        let ordinary = self
            .topics
            .iter_mut()
            .filter(|(name, _)| ![super::DELAY_TOPIC, super::TIMER_TOPIC].contains(&name.as_str()));
        ordinary.for_each(|(_, queues)| queues.retain(|_, queue| !queue.records.is_empty()));
    }
}
