//! Finds the groups of queues that wait for a decision. No comparison includes these queues.

use std::collections::BTreeMap;

use causeway_core::fault::Fault;
use causeway_core::link::Link;
use causeway_core::name::Name;
use causeway_core::site::Obstacle;
use causeway_core::state::State;
use causeway_replication::overlap::open_partitions;
use causeway_replication::request_error::RequestError;
use causeway_runtime::group_names::is_kept;

use crate::offsets::groups::{Ends, TopicQueue};
use crate::offsets::needs::{in_queue, needs_at_primary};
use crate::offsets::skips::length;
use crate::text::counted;

/// The stopped queues of one group.
#[derive(Debug)]
pub(crate) struct Stopped {
    /// The stream of the first.
    stream: Name,
    pub(crate) queues: usize,
    /// Unconsumed messages that expired before they were copied.
    expired: u64,
}

impl Stopped {
    /// By group. Asks the primary only if a queue has a fault.
    pub(crate) async fn find(ends: &Ends, view: &State, link: &Link) -> Result<BTreeMap<String, Self>, RequestError> {
        let mut faults = BTreeMap::new();
        for stream in view.selected_streams_from(link, &link.primary) {
            for (id, partition) in open_partitions(view, stream) {
                let Some(raised) = &partition.fault else { continue };
                let (topic, queue) = (stream.spec.source.topic.clone(), partition.source(id).queue_id());
                faults.insert(TopicQueue { topic, queue }, (&stream.spec.name, &raised.fault));
            }
        }
        let mut found = BTreeMap::new();
        if faults.is_empty() {
            return Ok(found);
        }
        let brokers = faults.keys().map(|at| at.queue.broker.clone()).collect();
        let needs = needs_at_primary(ends, view, link, &brokers).await?;
        for (at, (stream, fault)) in faults {
            for (group, next) in in_queue(&needs, &at).into_iter().filter(|(group, _)| is_kept(link, group)) {
                let new = || Self { stream: stream.clone(), queues: 0, expired: 0 };
                let stopped = found.entry(group.clone()).or_insert_with(new);
                stopped.queues += 1;
                if let Fault::SourceExpired { from, to } = *fault {
                    stopped.expired = stopped.expired.saturating_add(length(&(from.max(next)..to)));
                }
            }
        }
        Ok(found)
    }

    pub(crate) fn why(&self) -> String {
        let stream = &self.stream;
        match self.expired {
            0 => Obstacle::StreamFaulted(stream.clone()).to_string(),
            count => {
                let messages = counted(count, "message");
                format!("it has not consumed {messages} that expired without a copy: causeway stream show {stream}")
            }
        }
    }
}
