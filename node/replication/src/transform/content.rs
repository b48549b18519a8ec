//! Corrects the detection of loops for a target whose content provenance does not tell.

use std::sync::Arc;

use causeway_core::delayed::is_delay_topic;
use causeway_core::ids::{InstanceIdentity, Timestamp};
use causeway_core::overlap::Overlap;
use causeway_core::partition::Partition;
use causeway_core::provenance::{Kind, Provenance};
use causeway_rocketmq::wire::record::Record;

use super::passed::has_waited_at;

#[derive(Debug, Clone, Default)]
pub struct TargetContent {
    overlap: Option<Arc<Overlap>>,
    delayed_lost_at: Option<Timestamp>,
}

impl TargetContent {
    #[must_use]
    pub fn new(partition: &Partition, delayed_lost_at: Option<Timestamp>) -> Self {
        Self { overlap: partition.extensions.overlap.clone(), delayed_lost_at }
    }

    /// True if the target has a record; none if it was not compared.
    pub(super) fn holds(&self, record: &Record) -> Option<bool> {
        self.overlap.as_ref()?.holds(record.queue_offset)
    }

    /// True if the target may lack an old message that has passed it, and came here after the comparison: because it
    /// was delayed, or through a third instance. If the target still had the second kind, it would have sent it itself.
    pub(super) fn has_lost(&self, record: &Record, past: &Provenance<'_>, target: InstanceIdentity) -> bool {
        let until =
            if past.kind == Kind::Delayed || is_delay_topic(&record.topic) || has_waited_at(target, record, past) {
                self.delayed_lost_at
            } else {
                self.overlap.as_ref().filter(|_| past.chain.last() != Some(&target)).map(|overlap| overlap.at)
            };
        until.is_some_and(|until| past.born_timestamp <= until.0)
    }
}
