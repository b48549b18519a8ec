//! Estimates what a link needs of the line between two regions. The sizing guide has the same figures.

use causeway_api::migration::{AssessedTopic, Bandwidth};

use super::waves::Load;

/// Bytes a second without traffic: in all with a relay; without one, in all and for each queue.
const IDLE_WITH_RELAY: u64 = 25_000;
const IDLE_WITHOUT_RELAY: u64 = 5_000;
const IDLE_QUEUE: u64 = 45;

/// Bytes that a relayed batch and a direct read add to their messages.
const BATCH: u64 = 300;
const READ: u64 = 2_500;

/// Reads of one queue in an hour, at a round trip of 60 ms. More messages share them.
const READS: u64 = 60_000;

/// None if the traffic of a topic is not known.
pub(super) fn needed(topics: &[AssessedTopic]) -> Option<Bandwidth> {
    let (mut queues, mut reads) = (0_u64, 0_u64);
    for topic in topics {
        let (own, messages) = (u64::try_from(topic.queues).ok()?, topic.size_bytes.and(topic.messages_last_hour)?);
        queues = queues.saturating_add(own);
        reads = reads.saturating_add(messages.min(own.saturating_mul(READS)));
    }
    let messages = Load::of(topics).bytes_per_second();
    let sum = |idle: u64, hourly: u64| idle.saturating_add(messages).saturating_add(hourly / 3_600);
    Some(Bandwidth {
        with_relay: sum(IDLE_WITH_RELAY, reads.saturating_mul(BATCH)),
        without_relay: sum(
            queues.saturating_mul(IDLE_QUEUE).saturating_add(IDLE_WITHOUT_RELAY),
            reads.saturating_mul(READ),
        ),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quiet_queues_cost_without_a_relay_and_busy_ones_share_their_reads() {
        let topic = |queues, per_second: u64| AssessedTopic {
            queues,
            messages: 10,
            size_bytes: Some(10_000),
            messages_last_hour: Some(per_second * 3_600),
            ..AssessedTopic::default()
        };
        let kilobytes = |topic| needed(&[topic]).map(|line| [line.with_relay / 1_000, line.without_relay / 1_000]);
        assert_eq!(kilobytes(topic(4_000, 0)), Some([25, 185]));
        assert_eq!(kilobytes(topic(4_000, 100)), Some([155, 535]));
        assert_eq!(kilobytes(topic(6, 1_000)), Some([1_055, 1_255]));
        assert_eq!(kilobytes(AssessedTopic { size_bytes: None, ..topic(8, 1) }), None);
    }
}
