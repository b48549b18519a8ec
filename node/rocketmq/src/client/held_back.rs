//! Topics for which a broker has lately held messages back: until a delay level was over, or a transaction decided.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Mutex;
use tokio::time::{Instant, timeout};

use super::Client;
use super::pull::{Pull, PullRequest};
use crate::error::Error;
use crate::route::Queue;

const DELAY_LEVEL_TOPIC: &str = "SCHEDULE_TOPIC_XXXX";
const HALF_TOPIC: &str = "RMQ_SYS_TRANS_HALF_TOPIC";

/// Brokers serve no more queues of delay levels, however many levels they have.
const LEVELS: u32 = 18;

/// Number of messages that are read at the end of each queue.
const NEWEST: i64 = 256;

const TIMEOUT: Duration = Duration::from_secs(3);

/// A result is kept this many times as long as it took, which limits the load on the broker.
const REST: u32 = 3;

/// Full names of topics.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct HeldBack {
    pub delayed: BTreeSet<String>,
    pub transactional: BTreeSet<String>,
    /// False if there are older messages than those read, or if a queue could not be read.
    pub is_complete: bool,
}

/// The last result, and the time until which it is kept.
pub(super) type Kept = Mutex<Option<(Instant, Arc<HeldBack>)>>;

impl Client {
    /// Reads the newest delayed and half messages of a broker's master, for at most three seconds. Brokers before 4.7.1
    /// do not serve delayed ones.
    pub async fn held_back(&self, broker: &str) -> Arc<HeldBack> {
        let kept = self.inner.held_back.of(broker);
        let mut kept = kept.lock().await;
        let began = Instant::now();
        if let Some((_, found)) = kept.as_ref().filter(|(until, _)| began < *until) {
            return Arc::clone(found);
        }
        let mut found = HeldBack { is_complete: true, ..HeldBack::default() };
        let read = async {
            // Messages of the longest delays are the last to show in their topics.
            let levels = (0..LEVELS).rev().map(|id| (DELAY_LEVEL_TOPIC, id));
            for (topic, id) in [(HALF_TOPIC, 0)].into_iter().chain(levels).collect::<Vec<_>>() {
                let topics = if topic == HALF_TOPIC { &mut found.transactional } else { &mut found.delayed };
                let queue = Queue { topic: topic.into(), broker: broker.into(), id };
                found.is_complete &= self.administration().real_topics(&queue, topics).await == Ok(true);
            }
        };
        let is_in_time = timeout(TIMEOUT, Box::pin(read)).await.is_ok();
        found.is_complete &= is_in_time;
        Arc::clone(&kept.insert((Instant::now() + began.elapsed() * REST, Arc::new(found))).1)
    }

    /// Adds the topics to which the newest messages were sent. Returns true if the whole queue was read.
    async fn real_topics(&self, queue: &Queue, topics: &mut BTreeSet<String>) -> Result<bool, Error> {
        let (first, end) = self.bounds_by_name(queue).await?;
        let start = end.saturating_sub(NEWEST).max(first).max(0);
        let mut offset = start;
        while offset < end {
            let request = PullRequest { offset, maximum_messages: 32, wait: Duration::ZERO };
            let Pull::Found { records, next_offset, .. } = self.pull_from_master(queue, &request).await? else {
                return Ok(false);
            };
            let names = records.iter().filter_map(|record| record.property("REAL_TOPIC"));
            topics.extend(names.map(|name| String::from_utf8_lossy(name).into_owned()));
            offset = next_offset.max(offset + 1);
        }
        Ok(start <= first.max(0))
    }
}
