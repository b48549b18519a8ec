//! Retention and damage, as Apache's brokers show them.

use std::ops::Range;

use super::{Bytes, Fields, Frame, Log, Store, answer_to, decode_all, named_queue, response};

impl Log {
    pub(super) fn reported_minimum(&self) -> i64 {
        self.old_minimum.unwrap_or(self.first)
    }

    pub(super) fn readable(&self, offset: i64) -> Option<&Bytes> {
        let Ok(index) = usize::try_from(offset.saturating_sub(self.first)) else {
            return self.stray.as_ref().filter(|_| offset == 0);
        };
        self.records.get(index).filter(|_| !self.damaged.contains(&offset))
    }
}

fn stored_at(record: &Bytes) -> Option<i64> {
    Some(decode_all(record).ok()?.first()?.store_timestamp)
}

impl Store {
    /// Removes the first records of a queue, as retention does.
    pub fn expire(&mut self, topic: &str, queue: usize, count: usize) {
        let keeps_old_minimum = self.keeps_old_minimum;
        let Some(log) = self.log_mut(topic, queue) else { return };
        let count = count.min(log.records.len());
        if log.records.first().and_then(|first| Some(decode_all(first).ok()?.first()?.physical_offset)) == Some(0) {
            log.stray = Some(Bytes::from_static(&[1; 100]));
        }
        let newest = log.records.drain(..count).next_back().as_ref().and_then(stored_at);
        log.old_minimum = (keeps_old_minimum && log.records.is_empty()).then(|| log.reported_minimum());
        log.first = log.first.saturating_add(i64::try_from(count).unwrap_or(0));
        self.retained_since = self.retained_since.max(newest.map(|time| time.saturating_add(1)));
    }

    /// Lets queues without messages begin at offset 0 again, as `mqadmin cleanExpiredCQ` does.
    pub fn clean_expired_queues(&mut self) {
        let logs = self.topics.values_mut().flat_map(|topic| &mut topic.queues);
        logs.filter(|log| log.records.is_empty()).for_each(|log| *log = Log::default());
    }

    /// Leaves these offsets out of pulls, like a broker whose index points nowhere.
    pub fn damage(&mut self, topic: &str, queue: usize, offsets: Range<i64>) {
        if let Some(log) = self.log_mut(topic, queue) {
            log.damaged = offsets;
        }
    }

    pub(super) fn oldest_time(&self, asked: &Frame) -> Frame {
        let (topic, queue) = named_queue(asked, "topic", "queueId");
        let oldest = self.log(topic, queue).and_then(|log| log.readable(log.reported_minimum()));
        let mut fields = Fields::new();
        fields.push("timestamp", oldest.and_then(|record| stored_at(record).or(self.retained_since)).unwrap_or(-1));
        Frame { fields, ..answer_to(asked, response::SUCCESS, None) }
    }
}
