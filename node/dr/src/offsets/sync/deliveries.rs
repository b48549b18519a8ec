//! Holds a group back at delayed messages that both instances have delivered after a failover.
//!
//! Neither is a copy of the other, so no offset translates them. Their times do: the instance that took over has
//! delivered its message when that was due or during the failover, and the other one no earlier than it was due.

use std::ops::Range;
use std::time::Duration;

use causeway_core::link::Link;

use causeway_core::provenance::{Kind, PROPERTY, Provenance};
use causeway_core::state::State;
use causeway_replication::overlap::born;
use causeway_replication::ports::Queue as _;
use causeway_replication::request_error::RequestError;
use causeway_replication::rocketmq::{TargetQueue, queue_of};
use causeway_rocketmq::wire::record::Record;

use crate::offsets::groups::{Ends, TargetOffsets};

/// Number of target messages that one call reads, and that one request does.
const LONGEST_WALK: i64 = 1_024;
const PULL: u32 = 32;

/// Time by which brokers may differ in delivering the same message, in ms.
const MARGIN: i64 = 5_000;

/// Time from a link's last failover to the end of its deliveries, in ms since 1970; none if there were none.
pub(super) fn period(link: &Link) -> Option<Range<i64>> {
    let lost_at = link.extensions.lost_at.filter(|_| link.spec.delayed)?;
    Some(lost_at.0..link.extensions.delivered_until.unwrap_or_default().max(lost_at).0)
}

/// The target offset in a range at which a group has to stop for now; none if it may pass the whole range.
pub(super) async fn limit(
    (ends, view): (&Ends, &State),
    standing: &TargetOffsets,
    range: Range<i64>,
    period: Range<i64>,
) -> Result<Option<i64>, RequestError> {
    let unconsumed = if range.is_empty() { Vec::new() } else { next_messages(ends, view, standing).await? };
    if unconsumed.is_empty() {
        return Ok(None);
    }
    let queue = TargetQueue { client: ends.target.clone(), queue: standing.place.queue() };
    let mut next = range.start;
    // Earlier messages of the target cannot hold the group back.
    let since = unconsumed.iter().map(|first| born(first).min(first.store_timestamp).saturating_sub(MARGIN)).min();
    if let Some(since) = since.filter(|since| *since > period.end && range.end - next > PULL.into()) {
        next = next.max(ends.target.offset_at(&queue.queue, since).await?);
    }
    let end = range.end.min(next.saturating_add(LONGEST_WALK));
    while next < end {
        let read = queue.read(next, PULL, Duration::ZERO).await?;
        let is_due = |record: &&Record| unconsumed.iter().any(|first| may_follow(record, first, &period));
        let after = read.records.last().map_or(read.bounds.minimum, |last| last.queue_offset.saturating_add(1));
        if let Some(stop) =
            read.records.iter().find(is_due).map(|due| due.queue_offset).or((after <= next).then_some(next))
        {
            return Ok(Some(stop).filter(|stop| *stop < range.end));
        }
        next = after;
    }
    Ok(Some(next).filter(|next| *next < range.end))
}

/// The first unconsumed message of each source queue.
async fn next_messages(ends: &Ends, view: &State, standing: &TargetOffsets) -> Result<Vec<Record>, RequestError> {
    let mut found = Vec::new();
    for (id, offset) in &standing.consumed {
        let Some((stream, partition)) = view.stream_by_id(id.stream).zip(view.partitions.get(id)) else { continue };
        if !partition.queue.phase.is_over() {
            let queue = queue_of(&stream.spec.source.topic, &partition.source(id).queue_id());
            let offset = ends.source.minimum_offset(&queue).await?.max(*offset);
            found.extend(ends.source.pull_one(&queue, offset).await?.message_at(offset).cloned());
        }
    }
    Ok(found)
}

/// True if the source may have delivered a message of the target too, and not before `first`.
fn may_follow(record: &Record, first: &Record, period: &Range<i64>) -> bool {
    let is_earlier = |record| born(record) < period.start;
    let is_later = first.store_timestamp <= record.store_timestamp.max(period.end).saturating_add(MARGIN);
    match record.property(PROPERTY).and_then(|value| Provenance::parse(value).ok()) {
        Some(copy) => copy.kind == Kind::Delayed && (is_later || is_earlier(first)),
        None => {
            is_later
                && is_earlier(record)
                && ["DELAY", "TIMER_OUT_MS"].iter().any(|name| record.property(name).is_some())
        }
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use causeway_core::ids::Timestamp;
    use causeway_replication::memory::{MemoryQueue, message};
    use causeway_test_support::two_streams::{name, with_a_bus};

    use super::*;

    #[test]
    fn a_delayed_message_may_follow_all_that_was_stored_until_the_failover_delivered_it() {
        let mut link = with_a_bus("qingdao").links[&name("dr")].clone();
        (link.spec.delayed, link.extensions.lost_at) = (true, Some(Timestamp(10_000)));
        link.extensions.delivered_until = Some(Timestamp(30_000));
        let queue = MemoryQueue::default();
        queue.append_all([message(0)]);
        let stored = |at| Record { born_timestamp: at, store_timestamp: at, ..queue.record(0) };
        let delayed = Record { properties: Bytes::from("DELAY\x013\x02"), ..stored(1_000) };
        let follows = |at| may_follow(&delayed, &stored(at), &period(&link).unwrap());
        assert_eq!([12_000, 29_000, 36_000].map(follows), [true, true, false]);
    }
}
