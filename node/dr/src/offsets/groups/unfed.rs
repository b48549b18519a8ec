//! Finds target queues that have messages of the source, and that no partition copies into any more. New streams assign
//! the queues anew, so a refill leaves such queues if a topic has grown at the standby.

use std::collections::{BTreeMap, BTreeSet};

use causeway_core::stream::Stream;
use causeway_replication::overlap::open_partitions;

use super::{Ends, Scope, TopicQueue};

/// The queues that a comparison includes, each with its topic's name in the link. A way back brings them in by itself.
pub(super) fn queues<'a>(ends: &Ends, scope: &Scope<'_>, streams: &[&'a Stream]) -> BTreeMap<TopicQueue, &'a str> {
    let mut queues = BTreeMap::new();
    for stream in streams.iter().filter(|stream| !scope.link.copies_both_ways() && stream.comparing_since().is_none()) {
        let partitions = || open_partitions(scope.view, stream).map(|(_, partition)| partition);
        let is_kept = partitions().next().is_some_and(scope.includes) && partitions().all(|part| part.fault.is_none());
        let Some(member) = stream.link.as_ref().filter(|_| is_kept) else { continue };
        let spans = partitions().filter_map(|partition| partition.overlap()).flat_map(|overlap| &overlap.spans);
        let mut unfed = BTreeSet::from_iter(spans.map(|span| &span.queue));
        scope.view.partitions_of(stream.id).for_each(|(_, partition)| _ = unfed.remove(&partition.target));
        unfed.retain(|queue| ends.target_brokers.iter().any(|master| **master == *queue.broker));
        for queue in unfed.into_iter().cloned() {
            queues.insert(TopicQueue { topic: stream.spec.target.topic.clone(), queue }, member.topic.as_str());
        }
    }
    queues
}
