//! Computes how far a group can move at the target, or why it stays.

use std::collections::BTreeSet;
use std::ops::Range;

use causeway_core::error_code::ErrorCode;
use causeway_core::fault::Fault;
use causeway_core::partition::Partition;
use causeway_core::state::State;
use causeway_core::topic::Endpoint;
use causeway_replication::recover::offset_map::{Advance, OffsetMap, Reach, has_passed_restart};
use causeway_replication::request_error::RequestError;
use causeway_replication::rocketmq::{SourceQueue, TargetQueue};
use causeway_replication::{check_source, clock};
use causeway_runtime::connections::known_brokers::aliases;
use causeway_runtime::proposer::Proposer;
use futures::{StreamExt as _, TryFutureExt as _};

use super::{CONCURRENCY, SyncState, Visitor, deliveries};
use crate::offsets::groups::{Ends, TargetOffsets, TopicQueue, restarted_at};
use crate::offsets::idle_groups::End;
use crate::offsets::leftovers::NOTICED_WITHIN;
use crate::offsets::policy::Judgement;
use crate::offsets::translator::{OffsetTranslator, is_removed};
use crate::offsets::written::written;

/// Result for a group in a topic.
#[derive(Debug, Default)]
pub(super) struct Plan {
    /// Offsets to write.
    pub(super) due: Vec<(TargetOffsets, i64)>,
    /// True if its consumers advance it at the target now.
    pub(super) is_moved: bool,
    /// Reason why some or all offsets are not synced.
    pub(super) why: Option<String>,
}

impl<P: Proposer + Sync> Visitor<'_, P> {
    /// Computes the offsets to write for a group in a topic.
    pub(super) async fn plan(&self, ends: &Ends, memory: &SyncState, group: &str, judgement: Judgement) -> Plan {
        let (source, target) = self.way;
        let leave = |why: String| Plan { why: Some(why), ..Plan::default() };
        if judgement.is_ahead && self.link.is_closed(target) {
            // Nobody produces at this instance, so its consumers are rehearsing. Their offsets do not count for the
            // other one.
            return leave(format!(
                "it is further at {target} than its consumers are at {source}: if that was a rehearsal, `causeway link \
                 resync-group {} {group}` puts it back",
                self.link.spec.name
            ));
        }
        // A reset at the primary counts, and so do commits there that no comparison has seen happen.
        let due_at = |broker| judgement.due.iter().map(|(at, _)| at).filter(move |at| at.place.queue.broker == broker);
        // Offsets also go back with a queue that begins again. A loss at another broker does not explain them.
        let is_reset = judgement.gone_back.iter().any(|broker| !due_at(&**broker).any(|at| self.has_begun_again(at)));
        // Before the first comparison there was no record that would show commits.
        let is_consuming = async || judgement.is_past_unconsumed && ends.is_consumed_at_target(group).await == Ok(true);
        let is_moved = judgement.is_moved
            || self.link.is_closed(source) && (is_reset || judgement.has_advanced || is_consuming().await);
        if is_moved {
            // The way back may have yet to notice such a loss.
            for standing in judgement.gone_back.iter().flat_map(|broker| due_at(broker)) {
                let queue = TargetQueue { client: ends.target.clone(), queue: standing.place.queue() };
                let checked = self.expect_copies(&queue, standing).and_then(|()| self.expect_originals(ends, standing));
                if let Err(RequestError { why, .. }) = Box::pin(checked).await
                    && !is_removed(&queue).await
                {
                    return leave(why);
                }
            }
        }
        let mut at_both = None;
        if is_moved && self.link.copies_both_ways() && !memory.idle.is_idle(group, End::Source) {
            match ends.is_consumed_at_source(group).await {
                Ok(false) => {}
                Ok(true) => at_both = Some(format!("its consumers are connected to {source} and to {target}")),
                Err(error) => return leave(format!("cannot list its consumers at {source}: {error}")),
            }
        }
        // Consumers leave a closed instance one by one, and the others still need their offsets.
        if let Some(why) = at_both.take_if(|_| !self.link.is_closed(source)) {
            return leave(why);
        }
        if is_moved && at_both.is_none() {
            let why = format!("its consumers committed offsets at {target}, which apply from now on");
            return Plan { is_moved: true, ..leave(why) };
        }
        let not_taken = judgement.not_taken.map(|place| {
            let TopicQueue { topic, queue } = place;
            format!("{target} accepted an offset of {topic} {queue} and does not have it: it is written again")
        });
        let mut plan = Plan { why: at_both.or(not_taken), ..Plan::default() };
        let steps = futures::stream::iter(judgement.due).map(|(standing, known)| async move {
            let step = self.step(ends, memory, group, &standing, known);
            let step = step.and_then(|step| self.limit(ends, memory, &standing, known, step)).await;
            let queue = || TargetQueue { client: ends.target.clone(), queue: standing.place.queue() };
            // Nobody consumes a removed queue.
            if step.is_err() && is_removed(&queue()).await { None } else { Some((standing, step)) }
        });
        let mut steps = steps.buffer_unordered(CONCURRENCY).filter_map(std::future::ready);
        while let Some((standing, step)) = steps.next().await {
            let TopicQueue { topic, queue } = &standing.place;
            let (offset, why) = match step {
                Ok(Advance::To(offset)) => (Some(offset), None),
                // A message produced at the target whose copy is not consumed yet.
                Ok(Advance::Others(offset)) if self.link.copies_both_ways() => (Some(offset), None),
                Ok(Advance::Others(offset)) => {
                    let why = format!(
                        "somebody else's message stands at offset {offset} of {topic} {queue} at {target}, and the \
                         group has not consumed it; to skip it: causeway link resync-group {} {group}",
                        self.link.spec.name
                    );
                    (Some(offset), Some(why))
                }
                Err(failure) => (None, Some(failure.why)),
            };
            // The smallest text, so that it does not depend on the order of replies.
            plan.why = plan.why.into_iter().chain(why).min();
            if let Some(offset) = offset.filter(|offset| standing.found != Some(*offset)) {
                plan.due.push((standing, offset));
            }
        }
        plan
    }

    /// For a group that is ahead at the standby. The copies that showed this may have expired, and `resync-group`
    /// cannot correct what only this node remembers.
    pub(super) fn forget_way_back(&self, translator: &mut OffsetTranslator, topic: &str) {
        if self.link.is_closed(self.way.1) {
            let streams = self.view.streams_reading(&self.view.topic_at(self.link, topic, self.way.1));
            translator.forget(streams.iter().flat_map(|stream| self.view.partitions_of(stream.id)).map(|(id, _)| id));
        }
    }

    /// Shortens a step that would mislead other links, or pass a delayed message that a failover has delivered.
    async fn limit(
        &self,
        ends: &Ends,
        memory: &SyncState,
        standing: &TargetOffsets,
        known: Option<i64>,
        step: Advance,
    ) -> Result<Advance, RequestError> {
        let (Advance::To(to) | Advance::Others(to)) = step;
        // Other links would take a step over expired messages for their consumption. Consumers need no such step.
        if let Some(found) = standing.found.filter(|found| *found < to)
            && self.is_passed_on(standing)
            && to <= ends.target.minimum_offset(&standing.place.queue()).await?
        {
            return Ok(Advance::To(found));
        }
        let Some((from, period)) = known.zip(deliveries::period(self.link)) else { return Ok(step) };
        // The failover has yet to deliver messages that the old primary already has.
        if from < to && self.link.undecided && self.link.is_moving() && *self.way.0 == self.link.primary {
            return Ok(Advance::To(from));
        }
        let row = self.row(standing);
        let others = from..if to <= row.end { to.min(row.start) } else { to };
        let limit = deliveries::limit((ends, self.view), standing, others, (period, &memory.levels));
        Ok(Box::pin(limit).await?.map_or(step, Advance::To))
    }

    /// True for an offset at the primary that goes on to other standbys. The group may have a backlog at any of them:
    /// until it gets a message, nothing shows that it has moved.
    fn is_passed_on(&self, standing: &TargetOffsets) -> bool {
        let topic = || Endpoint { instance: self.way.1.clone(), topic: standing.place.topic.clone() };
        self.link.is_closed(self.way.0)
            && self.view.links_at(&topic()).iter().any(|(other, _)| other.id != self.link.id)
    }

    /// Target offsets that are known to hold only copies.
    fn row(&self, standing: &TargetOffsets) -> Range<i64> {
        let only = if let [(id, _)] = standing.consumed.as_slice() { Some(id) } else { None };
        only.and_then(|id| self.keeping.status.gauge(id)).map_or(0..0, |gauge| gauge.row())
    }

    /// Computes the offset that the group can move to now, from the one last known at the target. Moving back needs no
    /// check. The first offset in a queue needs none either, unless the topic is copied back: the group may still have
    /// to consume messages that were produced at the target. It skips those whose copies it has consumed.
    async fn step(
        &self,
        ends: &Ends,
        memory: &SyncState,
        group: &str,
        standing: &TargetOffsets,
        known: Option<i64>,
    ) -> Result<Advance, RequestError> {
        let TargetOffsets { place, wanted, clear, consumed, passed, .. } = standing;
        let queue = TargetQueue { client: ends.target.clone(), queue: place.queue() };
        // Brokers delete offsets with their topic. Those of the old topic would skip messages of a new one.
        // At a primary, consumers may have new offsets by now.
        if self.link.is_closed(self.way.0) || standing.found.is_none() && written(self.view, group, standing).is_some()
        {
            self.expect_copies(&queue, standing).await?;
        }
        // Without copies, only the target's own messages show that.
        if passed.end > 0 && (standing.found.is_none() || consumed.is_empty()) {
            Box::pin(self.expect_originals(ends, standing)).await?;
        }
        // The way back passes the copies of a retired queue, although the group cannot consume their originals.
        let unconsumed =
            if passed.is_empty() { Vec::new() } else { memory.shared.unconsumed(self.view, group, standing) };
        let known = match known {
            Some(_) if !unconsumed.is_empty() || self.is_before_restart(standing) => known,
            Some(known) if known < *wanted && passed.start <= known => Some(known.max(*clear.min(&passed.end))),
            None if !passed.is_empty() => Some(*clear.min(&passed.end)),
            known => known,
        };
        let known = match known {
            Some(known) => known,
            None if !self.is_copied_back(standing) => *clear,
            None => {
                let (topic, link) = (&place.topic, &self.link.spec.name);
                let why = format!(
                    "{topic} is copied back from there; to set the first offset: causeway link resync-group {link} \
                     {group}"
                );
                return Err(RequestError { code: ErrorCode::GroupNotSynced, why });
            }
        };
        if known >= *wanted {
            return Ok(Advance::To(*wanted));
        }
        let Some(mut consumed) = memory.translator.all(consumed) else { return Ok(Advance::To(known)) };
        let retired = memory.shared.retired(self.view, group, standing);
        consumed.extend(retired.iter().map(|(partition, offset)| (partition, *offset)));
        consumed.extend(unconsumed.iter().map(|partition| (partition, 0)));
        let known = memory.shared.skip(place, &consumed, known).min(*wanted);
        let row = self.row(standing);
        // Also if that message has expired here: the next comparison would set the group back to it.
        let to = standing.unconsumed.map_or(*wanted, |next| next.clamp(known, *wanted));
        OffsetMap::advance(&consumed, &queue, Reach { from: known, to, clear: *clear, row, passed }).await
    }

    async fn expect_copies(&self, queue: &TargetQueue, standing: &TargetOffsets) -> Result<(), RequestError> {
        for (id, partition) in standing.consumed.iter().filter_map(|(id, _)| self.view.partitions.get_key_value(id)) {
            let map = OffsetMap::new(self.view.cluster.unwrap_or_default(), id, partition);
            let is_intact = match partition.checkpoint.as_ref().and_then(|done| done.last_copy) {
                Some(last) => map.is_intact(queue, last).await?,
                None => {
                    partition.checkpoint.as_ref().map_or(0, |done| done.target_next).max(standing.wanted)
                        <= queue.client.maximum_offset(&queue.queue).await?
                }
            };
            if !is_intact {
                return Err(self.loss_in(standing));
            }
        }
        Ok(())
    }

    /// A queue without copies can have grown to its old length. Only the partitions that read it know its messages.
    async fn expect_originals(&self, ends: &Ends, standing: &TargetOffsets) -> Result<(), RequestError> {
        let queue = SourceQueue::new(ends.target.clone(), standing.place.queue());
        for reader in self.readers(standing) {
            if let Some(checkpoint) = reader.checkpoint.as_ref().filter(|_| !reader.queue.phase.is_over())
                && check_source(&queue, checkpoint).await?.is_some()
            {
                return Err(self.loss_in(standing));
            }
        }
        Ok(())
    }

    fn loss_in(&self, standing: &TargetOffsets) -> RequestError {
        let why = format!("{} has lost messages of {}", self.way.1, standing.place.topic);
        RequestError::new(ErrorCode::TargetLost, why)
    }

    /// Partitions of the way back that read a queue of the target.
    fn readers(&self, standing: &TargetOffsets) -> Vec<&Partition> {
        let topic = Endpoint { instance: self.way.1.clone(), topic: standing.place.topic.clone() };
        let streams = self.view.streams_reading(&topic).into_iter();
        let own = streams.filter(|stream| stream.is_of_link(&self.link.spec.name));
        let partitions = own.flat_map(|stream| self.view.partitions_of(stream.id));
        let readers = partitions.filter(|(id, partition)| partition.source(id).queue_id() == standing.place.queue);
        readers.map(|(_, partition)| partition).collect()
    }

    /// True if the target has just lost the messages of this queue, so that its offsets have gone back with them.
    fn has_begun_again(&self, standing: &TargetOffsets) -> bool {
        let since = clock::now().0.saturating_sub(NOTICED_WITHIN);
        let mut decisions = self.readers(standing).into_iter().filter_map(|partition| partition.resolved.last());
        decisions.any(|last| {
            since <= last.at.0 && matches!(last.fault, Fault::SourceRolledBack { .. } | Fault::SourceDiverged { .. })
        })
    }

    /// True if a group has yet to pass the position at which a queue was restarted. Only the earlier copies themselves
    /// tell which of them it has consumed.
    fn is_before_restart(&self, standing: &TargetOffsets) -> bool {
        standing.consumed.iter().any(|(id, offset)| {
            self.view.partitions.get(id).and_then(restarted_at).is_some_and(|began| !has_passed_restart(began, *offset))
        })
    }

    fn is_copied_back(&self, standing: &TargetOffsets) -> bool {
        let stream = standing.consumed.first().and_then(|(id, _)| self.view.stream_by_id(id.stream));
        // A queue that nothing is copied into is compared only because it is copied back.
        stream.is_none_or(|stream| is_copied(self.view, &stream.spec.target, &stream.spec.source))
    }
}

/// True if streams copy one topic into another, directly or through further topics.
fn is_copied(view: &State, from: &Endpoint, to: &Endpoint) -> bool {
    let (mut seen, mut next) = (BTreeSet::from([from]), vec![from]);
    while let Some(end) = next.pop() {
        for instance in aliases(view, &end.instance) {
            let alias = Endpoint { instance: instance.clone(), topic: end.topic.clone() };
            if alias == *to {
                return true;
            }
            let targets = view.streams_reading(&alias).into_iter().map(|stream| &stream.spec.target);
            next.extend(targets.filter(|target| seen.insert(*target)));
        }
    }
    false
}

#[cfg(test)]
mod tests {
    use causeway_test_support::two_streams::{name, with_a_link};

    use super::*;

    #[test]
    fn a_stream_that_reads_the_standby_copies_back_only_if_its_messages_reach_the_source_topic() {
        let end = |text: &str| {
            let (instance, topic) = text.split_once('/').unwrap();
            Endpoint { instance: name(instance), topic: topic.to_owned() }
        };
        let is_copied_back = |streams: &[(&str, &str)]| {
            let mut view = with_a_link();
            for (stream, (source, target)) in ["orders", "payments"].into_iter().zip(streams) {
                let spec = &mut view.streams.get_mut(&name(stream)).unwrap().spec;
                (spec.source, spec.target) = (end(source), end(target));
            }
            is_copied(&view, &end("hohhot/refunds"), &end("qingdao/refunds"))
        };
        assert!(!is_copied_back(&[]));
        assert!(is_copied_back(&[("hohhot/refunds", "qingdao/refunds")]));
        assert!(!is_copied_back(&[("hohhot/refunds", "qingdao/audit")]));
        assert!(is_copied_back(&[("hohhot/refunds", "hohhot/audit"), ("hohhot/audit", "qingdao/refunds")]));
        assert!(!is_copied_back(&[("hohhot/refunds", "hohhot/audit"), ("hohhot/audit", "hohhot/refunds")]));
    }
}
