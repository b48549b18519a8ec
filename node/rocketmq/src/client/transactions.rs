//! Transactions that a broker has neither committed nor rolled back.
//!
//! A broker stores half messages in one queue, and the offsets of decided ones in another. Its checker commits how far
//! it has come in both, and stores an undecided message again when it passes it (`TransactionalMessageServiceImpl`).

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use tokio::time::Instant;

use super::Client;
use super::broker::if_supported;
use super::pull::{Pull, PullRequest};
use crate::error::Error;
use crate::route::Queue;
use crate::wire::properties::UNIQUE_KEY;
use crate::wire::record::Record;

const HALF_TOPIC: &str = "RMQ_SYS_TRANS_HALF_TOPIC";
const DECISION_TOPIC: &str = "RMQ_SYS_TRANS_OP_HALF_TOPIC";
const DISCARDED_TOPIC: &str = "TRANS_CHECK_MAX_TIME_TOPIC";
const CHECKER_GROUP: &str = "CID_RMQ_SYS_TRANS";

/// Time for reading, unless the caller has more.
const USUAL_TIME: Duration = Duration::from_secs(3);

/// Messages that one read asks for. By default brokers return 32.
const READ_MESSAGES: u32 = 1_024;

/// Maximum number of decisions in memory, and of open transactions.
const MAXIMUM_DECISIONS: usize = 1 << 20;

/// Undecided half messages of one broker.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct OpenTransactions {
    /// Numbers by the full name of the topic that they were sent to.
    pub by_topic: BTreeMap<String, u64>,
    /// True if not everything was read. The numbers can then be too low or too high.
    pub is_cut_off: bool,
}

impl Client {
    /// Open transactions at a broker's master; `None` if it does not permit reading them. Brokers of 5.x record a
    /// decision up to three seconds late, and it counts as open until then. At those of 4.x it counts until their
    /// next check, by default for up to a minute.
    ///
    /// # Errors
    /// [`Error`] if the broker does not respond.
    pub async fn open_transactions(&self, broker: &str) -> Result<Option<OpenTransactions>, Error> {
        self.open_transactions_within(broker, USUAL_TIME).await
    }

    /// Like [`Self::open_transactions`]. The count is cut off if reading the messages takes longer than `time`.
    pub async fn open_transactions_within(
        &self,
        broker: &str,
        time: Duration,
    ) -> Result<Option<OpenTransactions>, Error> {
        if self.is_hosted() {
            return Ok(None);
        }
        if_supported(self.administration().count_transactions(broker, time).await)
    }

    /// Transactions that a broker has given up since a time, in ms since 1970, because no producer answered its checks.
    /// `None` if it does not permit reading them.
    ///
    /// # Errors
    /// [`Error`] if the broker does not respond.
    pub async fn discarded_transactions(&self, broker: &str, since: i64) -> Result<Option<OpenTransactions>, Error> {
        if self.is_hosted() {
            return Ok(None);
        }
        let (client, queue) =
            (self.administration(), Queue { topic: DISCARDED_TOPIC.into(), broker: broker.into(), id: 0 });
        let count = async {
            let (mut tally, (first, end)) = (Tally::default(), client.bounds_by_name(&queue).await?);
            if end > first.max(0) {
                let from = client.offset_at(&queue, since.saturating_add(client.clock_ahead(broker).await?)).await?;
                client.read_into(&mut tally, &queue, from..end, Instant::now() + USUAL_TIME).await?;
            }
            Ok(tally.open)
        };
        if_supported(count.await)
    }

    async fn count_transactions(&self, broker: &str, time: Duration) -> Result<OpenTransactions, Error> {
        let [halves, decisions] =
            [HALF_TOPIC, DECISION_TOPIC].map(|topic| Queue { topic: topic.into(), broker: broker.into(), id: 0 });
        let unchecked = self.unchecked(&halves).await?;
        let (mut tally, until) = (Tally::default(), Instant::now() + time);
        if !unchecked.is_empty() {
            // Brokers of 4.x store decisions without creating their topic, and so do not serve them.
            if self.broker_release(broker).await?.is_none_or(|release| release.major() > 4) {
                self.read_into(&mut tally, &decisions, self.unchecked(&decisions).await?, until).await?;
            }
            self.read_into(&mut tally, &halves, unchecked, until).await?;
        }
        Ok(tally.open)
    }

    /// Offsets that the broker's checker has not passed.
    async fn unchecked(&self, queue: &Queue) -> Result<Range<i64>, Error> {
        // By name, because brokers of 4.9 create these topics late.
        let (first, end) = self.bounds_by_name(queue).await?;
        if end <= first.max(0) {
            return Ok(0..0);
        }
        let checked = self.group_offset(queue, CHECKER_GROUP).await?.unwrap_or(first);
        // Read again, because the checker may have stored messages again since.
        Ok(checked.max(first)..self.maximum_offset(queue).await?)
    }

    async fn read_into(
        &self,
        tally: &mut Tally,
        queue: &Queue,
        mut unread: Range<i64>,
        until: Instant,
    ) -> Result<(), Error> {
        let is_half = &*queue.topic != DECISION_TOPIC;
        while Instant::now() < until && tally.counted.len() < MAXIMUM_DECISIONS {
            let Some(offset) = unread.clone().find(|offset| !is_half || !tally.decided.contains(offset)) else {
                return Ok(());
            };
            let request = PullRequest { offset, maximum_messages: READ_MESSAGES, wait: Duration::ZERO };
            let Pull::Found { records, next_offset, .. } = self.pull_from_master(queue, &request).await? else { break };
            for record in records.iter().filter(|record| unread.contains(&record.queue_offset)) {
                if is_half { tally.count(record) } else { tally.decide(&record.body) }
            }
            unread.start = next_offset;
        }
        tally.open.is_cut_off |= !unread.is_empty();
        Ok(())
    }
}

#[derive(Default)]
struct Tally {
    decided: BTreeSet<i64>,
    /// Unique keys of the counted messages. One that is being checked is stored twice.
    counted: BTreeSet<Vec<u8>>,
    open: OpenTransactions,
}

impl Tally {
    /// Takes offsets that are separated by commas.
    fn decide(&mut self, body: &[u8]) {
        let room = MAXIMUM_DECISIONS.saturating_sub(self.decided.len());
        let mut offsets = body.split(|byte| *byte == b',').filter_map(number);
        self.decided.extend(offsets.by_ref().take(room));
        self.open.is_cut_off |= offsets.next().is_some();
    }

    fn count(&mut self, half: &Record) {
        // A message that is immune to checks is stored again, and decided under its first offset.
        let first = half.property("TRAN_PREPARED_QUEUE_OFFSET").and_then(number);
        let is_decided = first.into_iter().chain([half.queue_offset]).any(|offset| self.decided.contains(&offset));
        if !is_decided && half.property(UNIQUE_KEY).is_none_or(|key| self.counted.insert(key.to_vec())) {
            let topic = String::from_utf8_lossy(half.property("REAL_TOPIC").unwrap_or_default());
            *self.open.by_topic.entry(topic.into_owned()).or_default() += 1;
        }
    }
}

fn number(text: &[u8]) -> Option<i64> {
    std::str::from_utf8(text).ok()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn half(queue_offset: i64, properties: &str) -> Record {
        let host = ([127, 0, 0, 1], 1).into();
        Record {
            queue_id: 0,
            flag: 0,
            queue_offset,
            physical_offset: 0,
            sys_flag: 0,
            born_timestamp: 0,
            born_host: host,
            store_timestamp: 0,
            store_host: host,
            reconsume_times: 0,
            prepared_transaction_offset: 0,
            body_crc: 0,
            body: bytes::Bytes::new(),
            topic: HALF_TOPIC.into(),
            properties: properties.replace('=', "\x01").replace(';', "\x02").into(),
        }
    }

    #[tokio::test]
    async fn the_transactions_of_a_busy_broker_are_read_to_the_end() {
        let stub = crate::stub::Stub::start(Default::default()).await.unwrap();
        [HALF_TOPIC, DECISION_TOPIC].into_iter().for_each(|topic| stub.store().create_topic(topic, 1));
        for topic in ["orders"; 5_000].into_iter().chain(["stock"]) {
            stub.store().append(HALF_TOPIC, 0, b"x", format!("REAL_TOPIC\x01{topic}\x02").as_bytes());
        }
        let client = Client::new(crate::ClientSettings::new(vec![stub.address()])).unwrap();
        let read = async |seconds| client.open_transactions_within("stub", Duration::from_secs(seconds)).await.unwrap();
        let by_topic = [("orders".to_owned(), 5_000), ("stock".to_owned(), 1)].into();
        assert_eq!(read(120).await, Some(OpenTransactions { by_topic, is_cut_off: false }));
        assert!(read(0).await.unwrap().is_cut_off);
    }

    #[test]
    fn each_undecided_transaction_counts_once() {
        let mut tally = Tally::default();
        tally.decide(b"0,2,");
        tally.decide(b"3");
        for (offset, properties) in [
            (1, "UNIQ_KEY=A;REAL_TOPIC=orders;"),
            (2, "UNIQ_KEY=B;REAL_TOPIC=orders;"),
            (3, "UNIQ_KEY=C;REAL_TOPIC=stock;"),
            (4, "UNIQ_KEY=A;REAL_TOPIC=orders;"),
            (5, "UNIQ_KEY=D;REAL_TOPIC=orders;TRAN_PREPARED_QUEUE_OFFSET=0;"),
            (6, "UNIQ_KEY=E;REAL_TOPIC=refunds;"),
        ] {
            tally.count(&half(offset, properties));
        }
        let by_topic = [("orders".to_owned(), 1), ("refunds".to_owned(), 1)].into();
        assert_eq!(tally.open, OpenTransactions { by_topic, is_cut_off: false });
    }
}
