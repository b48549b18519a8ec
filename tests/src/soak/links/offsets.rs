//! Offsets of all groups at a cluster. Queues have numbers over all masters.

use std::collections::HashMap;

use crate::brokers::Cluster;
use crate::brokers::group_offsets::GroupOffsets;

pub struct Offsets {
    masters: Vec<GroupOffsets>,
    /// Queues of a topic on each master.
    queues: u32,
}

impl Offsets {
    pub fn new(cluster: &Cluster, queues: u32) -> Self {
        let masters = (0..cluster.brokers.len()).map(|master| cluster.group_offsets_of(master));
        Self { masters: masters.collect(), queues }
    }

    pub fn commit(&mut self, group: &str, topic: &str, queue: u32, offset: i64) {
        let master = usize::try_from(queue / self.queues).unwrap();
        self.masters[master].commit(group, topic, queue % self.queues, offset);
    }

    /// Offsets by topic and group, as `topic@group`, and queue.
    pub fn all(&mut self) -> HashMap<(String, u32), i64> {
        let queues = self.queues;
        let numbered = self.masters.iter_mut().zip(0..).flat_map(|(master, before)| {
            let offsets = master.all().into_iter();
            offsets.map(move |((place, queue), offset)| ((place, before * queues + queue), offset))
        });
        numbered.collect()
    }
}
