//! Writes offsets of consumer groups to an instance, and finds out whether consumers move them.
//!
//! Brokers accept one offset per request, and may report success without storing it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use causeway_rocketmq::{Client, CommittedOffset, Error};
use causeway_runtime::supervisor::group_progress::rounds;
use futures::{StreamExt as _, TryStreamExt as _};
use tokio::time::{Instant, sleep};

use crate::offsets::groups::TopicQueue;

/// Number of offsets of one group written, and of brokers asked for its consumers, concurrently.
const CONCURRENCY: usize = 16;

/// Time in which consumers that receive messages commit an offset. Apache's clients do so every 5 s.
const COMMIT_INTERVAL: Duration = Duration::from_secs(6);

/// Pause between two looks at moving offsets.
const PAUSE: Duration = Duration::from_millis(500);

/// Check that a broker stored an offset.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Proof {
    /// Reads it back immediately, which takes as long as writing it.
    ReadBack,
    /// Leaves the check to the next comparison, which reads all offsets in one reply.
    NextLook,
}

/// Writes offsets of a group while `may` returns true. Returns the written offsets and the last error.
pub async fn write_offsets(
    client: &Client,
    group: &str,
    due: Vec<(TopicQueue, i64)>,
    proof: Proof,
    may: impl Fn() -> bool,
) -> (Vec<(TopicQueue, i64)>, Option<String>) {
    let (mut written, mut why) = (Vec::new(), None);
    for due in rounds(due, |place| (place.topic.clone(), place.queue.broker.clone())) {
        let (done, failed) = write_together(client, group, due, proof, &may).await;
        written.extend(done);
        why = failed.or(why);
    }
    (written, why)
}

async fn write_together(
    client: &Client,
    group: &str,
    due: Vec<(TopicQueue, i64)>,
    proof: Proof,
    may: &impl Fn() -> bool,
) -> (Vec<(TopicQueue, i64)>, Option<String>) {
    let (mut written, mut why) = (Vec::new(), None);
    let writes = futures::stream::iter(due).map(|(place, offset)| async move {
        let queue = place.queue();
        let done = match proof {
            _ if !may() => None,
            Proof::ReadBack => Some(client.set_group_offset(&queue, group, offset).await),
            Proof::NextLook => Some(client.write_group_offset(&queue, group, offset).await),
        };
        (place, offset, done)
    });
    let mut writes = writes.buffer_unordered(CONCURRENCY);
    while let Some((place, offset, done)) = writes.next().await {
        match done {
            Some(Ok(())) => written.push((place, offset)),
            Some(Err(error)) => why = Some(format!("{} {}: {error}", place.topic, place.queue)),
            None => {}
        }
    }
    (written, why)
}

/// True if consumers of the group are connected to any of these brokers.
///
/// # Errors
/// [`Error`] if a broker does not answer.
pub async fn is_consumed(client: &Client, brokers: &[Arc<str>], group: &str) -> Result<bool, Error> {
    let asked = brokers.iter().map(|broker| client.has_consumers(broker, group));
    // Ordered, so that the error is the same at each attempt.
    let mut asked = futures::stream::iter(asked).buffered(CONCURRENCY);
    while let Some(is_consumed) = asked.next().await {
        if is_consumed? {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Client ids of the consumers of a group at these brokers.
pub(super) async fn consumers(client: &Client, brokers: &[Arc<str>], group: &str) -> Result<BTreeSet<String>, Error> {
    let asked = brokers.iter().map(|broker| client.consumers(broker, group));
    futures::stream::iter(asked).buffered(CONCURRENCY).try_concat().await
}

/// Groups among these whose offsets change within a few seconds. They have consumers, even if no broker knows any:
/// proxies can hide them.
///
/// # Errors
/// [`Error`] if a broker does not answer.
pub async fn moving_groups(
    client: &Client,
    brokers: &[Arc<str>],
    groups: &BTreeSet<String>,
) -> Result<BTreeSet<String>, Error> {
    let until = Instant::now() + COMMIT_INTERVAL;
    let before = committed(client, brokers, groups).await?;
    let mut moving = BTreeSet::new();
    while moving.len() < groups.len() && Instant::now() < until {
        sleep(PAUSE).await;
        moving.extend(changed(&before, &committed(client, brokers, groups).await?));
    }
    Ok(moving)
}

/// Offsets of groups by broker.
type Committed = BTreeMap<String, BTreeSet<(Arc<str>, CommittedOffset)>>;

async fn committed(client: &Client, brokers: &[Arc<str>], groups: &BTreeSet<String>) -> Result<Committed, Error> {
    let mut all = Committed::new();
    for broker in brokers.iter().filter(|_| !groups.is_empty()) {
        for offset in client.committed_offsets(broker).await? {
            if groups.contains(&offset.group) {
                all.entry(offset.group.clone()).or_default().insert((Arc::clone(broker), offset));
            }
        }
    }
    Ok(all)
}

fn changed(before: &Committed, now: &Committed) -> BTreeSet<String> {
    now.iter().filter(|(group, offsets)| before.get(*group) != Some(offsets)).map(|(group, _)| group.clone()).collect()
}

#[cfg(test)]
mod tests {
    use causeway_test_support::replica::queue;

    use super::*;

    #[test]
    fn a_group_whose_offsets_change_has_consumers() {
        let committed = |offsets: &[(&str, i64)]| {
            let offsets = offsets.iter().map(|(group, offset)| {
                let (group, topic) = ((*group).to_owned(), "orders".to_owned());
                (group.clone(), [("a".into(), CommittedOffset { group, topic, queue: 0, offset: *offset })].into())
            });
            offsets.collect::<Committed>()
        };
        let before = committed(&[("rests", 4), ("moves", 4)]);
        let now = committed(&[("rests", 4), ("moves", 5), ("begins", 0)]);
        assert_eq!(changed(&before, &now), ["begins", "moves"].map(str::to_owned).into());
    }

    #[test]
    fn the_first_offset_of_a_topic_is_written_alone() {
        let place = |topic: &str, number| TopicQueue { topic: topic.to_owned(), queue: queue(number) };
        let due = vec![(place("a", 0), 1), (place("a", 1), 2), (place("b", 1), 3), (place("a", 2), 4)];
        let [first, others] = rounds(due, |place| place.topic.clone());
        assert_eq!(first, [(place("a", 0), 1), (place("b", 1), 3)]);
        assert_eq!(others, [(place("a", 1), 2), (place("a", 2), 4)]);
    }
}
