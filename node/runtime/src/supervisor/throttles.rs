//! One throttle per stream and per direction of a link for all of their partitions on this node, and this node's share
//! of brokers' read limits.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use causeway_core::delivery::Delivery;
use causeway_core::ids::{LinkId, NodeId, StreamId};
use causeway_core::name::Name;
use causeway_core::rate_limit::RateLimit;
use causeway_core::state::State;
use causeway_core::stream::{DesiredState, Stream};
use causeway_replication::{HistoryReads, LinkThrottle, StreamThrottle};

#[derive(Debug, Default)]
pub struct StreamThrottles {
    /// By stream and version. Runs started before a change keep the old limit until they end.
    paces: BTreeMap<(StreamId, u64), Weak<StreamThrottle>>,
    /// By link and source instance. A change applies to running partitions.
    totals: BTreeMap<(LinkId, Name), Weak<LinkThrottle>>,
}

impl StreamThrottles {
    /// Returns the throttle of a stream; none if the stream has neither a limit nor a link.
    pub fn pace_of(&mut self, me: NodeId, view: &State, stream: &Stream) -> Option<Arc<StreamThrottle>> {
        let key = (stream.id, stream.run_version);
        if let Some(pace) = self.paces.get(&key).and_then(Weak::upgrade) {
            return Some(pace);
        }
        let Delivery { throttle, maximum_tasks, .. } = stream.spec.delivery;
        let pace = Arc::new(match view.link_of_stream(stream) {
            Some(link) => {
                let total = self.total_of(me, view, (link.id, stream.spec.source.instance.clone()));
                StreamThrottle::of_link(throttle, maximum_tasks, total)
            }
            None => StreamThrottle::new(throttle, maximum_tasks)?,
        });
        self.paces.insert(key, Arc::downgrade(&pace));
        share_stream(me, view, stream.id, &pace);
        Some(pace)
    }

    fn total_of(&mut self, me: NodeId, view: &State, direction: (LinkId, Name)) -> Arc<LinkThrottle> {
        if let Some(total) = self.totals.get(&direction).and_then(Weak::upgrade) {
            return total;
        }
        let total = Arc::new(LinkThrottle::default());
        share_link(me, view, &direction, &total);
        self.totals.insert(direction, Arc::downgrade(&total));
        total
    }

    /// Updates the limits of links and this node's share of all limits, and drops unused throttles.
    pub fn keep_current(&mut self, me: NodeId, view: &State) {
        self.paces.retain(|(stream, _), pace| {
            let Some(pace) = pace.upgrade() else { return false };
            share_stream(me, view, *stream, &pace);
            true
        });
        self.totals.retain(|direction, total| {
            let Some(total) = total.upgrade() else { return false };
            share_link(me, view, direction, &total);
            true
        });
    }
}

/// Sets this node's share of a stream's limit, by its part of the stream's partitions.
fn share_stream(me: NodeId, view: &State, stream: StreamId, pace: &StreamThrottle) {
    if pace.has_own_limits() {
        let (own, all) = share(me, view.partitions_of(stream).map(|(_, partition)| partition.owner));
        pace.set_share(own, all);
    }
}

/// Sets a link's limit, and this node's share by its part of the partitions that run in that direction. Streams that
/// outlive their link lose its limit.
fn share_link(me: NodeId, view: &State, (link, from): &(LinkId, Name), total: &LinkThrottle) {
    let Some(link) = view.link_by_id(*link).filter(|link| !link.spec.rate_limit.is_empty()) else {
        total.set(RateLimit::default(), 1, 1);
        return;
    };
    let running = view.streams_from(&link.spec.name, from).filter(|stream| stream.desired == DesiredState::Running);
    let partitions = running.flat_map(|stream| view.partitions_of(stream.id));
    let (own, all) = share(me, partitions.map(|(_, partition)| partition.owner));
    total.set(link.rate_limit(), own, all);
}

/// Sets this node's share of the history read limit of each broker, by its part of the partitions that read from there.
pub fn share_history(me: NodeId, view: &State, history: &HistoryReads) {
    for (instance, quota) in history.limits() {
        let runs =
            |stream: &&Stream| stream.spec.source.instance == instance && stream.desired == DesiredState::Running;
        let partitions = view.streams.values().filter(runs).flat_map(|stream| view.partitions_of(stream.id));
        let readers = view.readers.iter().filter(|(id, reader)| {
            reader.runs() && view.topic_read_by(id).is_some_and(|topic| topic.instance == instance)
        });
        let there = partitions.filter(|(id, partition)| partition.source_broker(id) == quota.broker());
        let (own, all) =
            share(me, there.map(|(_, partition)| partition.owner).chain(readers.map(|(_, reader)| reader.owner)));
        quota.set_share(own, all);
    }
}

/// Number of partitions owned by a node, and of all.
fn share(me: NodeId, owners: impl Iterator<Item = Option<NodeId>>) -> (u32, u32) {
    owners.fold((0_u32, 0_u32), |(own, all), owner| {
        (own.saturating_add(u32::from(owner == Some(me))), all.saturating_add(1))
    })
}

#[cfg(test)]
mod tests {
    use causeway_core::ids::Timestamp;
    use causeway_core::operation::{Operation, OperationKind, OperationStep};
    use causeway_core::partition::PartitionId;
    use causeway_test_support::replica::{ME, OTHER, Replica, name};
    use causeway_test_support::two_streams::with_a_link;
    use tokio::time::Instant;

    use super::*;

    #[test]
    fn a_stream_has_one_pace_while_it_is_used_and_another_one_after_a_change() {
        let replica = Replica::with_partitions(3);
        let mut stream = replica.state.streams[&name("orders")].clone();
        let mut paces = StreamThrottles::default();
        assert!(paces.pace_of(ME, &replica.state, &stream).is_none());
        stream.spec.delivery.maximum_tasks = Some(1);
        let pace = paces.pace_of(ME, &replica.state, &stream).unwrap();
        assert!(Arc::ptr_eq(&pace, &paces.pace_of(ME, &replica.state, &stream).unwrap()));
        stream.run_version += 1;
        assert!(!Arc::ptr_eq(&pace, &paces.pace_of(ME, &replica.state, &stream).unwrap()));
        drop(pace);
        paces.keep_current(ME, &replica.state);
        assert!(paces.paces.is_empty());
    }

    #[test]
    fn the_limit_of_a_link_reaches_running_streams_except_while_it_drains() {
        let (mut view, dr) = (with_a_link(), name("dr"));
        let stream = view.streams_of_link(&dr).next().unwrap().clone();
        let mut paces = StreamThrottles::default();
        let _running = paces.pace_of(ME, &view, &stream).unwrap();
        let total = paces.totals.values().next().and_then(Weak::upgrade).unwrap();
        let mut is_limited = |view: &State| {
            paces.keep_current(ME, view);
            total.is_limited()
        };
        assert!(!is_limited(&view));
        view.links.get_mut(&dr).unwrap().spec.rate_limit.usual.messages_per_second = Some(5);
        assert!(is_limited(&view));
        for (step, expected) in [(OperationStep::Draining, false), (OperationStep::Opening, true)] {
            view.links.get_mut(&dr).unwrap().operation = Some(Operation {
                kind: OperationKind::Switchover,
                to: name("hohhot"),
                step,
                began: Timestamp(1),
                since: Timestamp(1),
                route_seconds: 0,
                lost_seconds: None,
                waits_for: None,
            });
            assert_eq!(is_limited(&view), expected, "{step:?}");
        }
        view.links.clear();
        assert!(!is_limited(&view), "its streams were kept");
    }

    #[tokio::test(start_paused = true)]
    async fn of_what_a_broker_allows_a_node_takes_the_share_of_its_partitions_there() {
        let mut replica = Replica::with_partitions(4);
        let ids: Vec<PartitionId> = replica.state.partitions.keys().cloned().collect();
        ids[1..].iter().for_each(|id| replica.assign(id.clone(), OTHER));
        let history = HistoryReads::default();
        let [there, elsewhere] =
            [("qingdao", "broker-a"), ("hohhot", "broker-a")].map(|(at, broker)| history.quota(&name(at), broker));
        for quota in [&there, &elsewhere] {
            quota.allow(Some(5_000));
        }
        share_history(ME, &replica.state, &history);
        for (quota, seconds) in [(there, 4), (elsewhere, 1)] {
            let began = Instant::now();
            quota.pay(1_000).await;
            quota.pay(1_000).await;
            assert_eq!(began.elapsed().as_secs(), seconds, "{}", quota.broker());
        }
    }
}
