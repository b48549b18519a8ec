//! Command for the offsets of consumer groups that links write.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::State;
use crate::command::GroupOffsets;
use crate::group_offset::{MAXIMUM_GROUP_OFFSETS, MAXIMUM_GROUP_OFFSETS_PER_COMMAND, WrittenOffset};
use crate::ids::{NodeId, StreamId};
use crate::outcome::{Limit, Outcome, Refusal};

impl State {
    /// Accepts or rejects the offsets of each partition on their own: only its current owner writes them. If there are
    /// too many in the cluster, those of further groups are rejected.
    pub(super) fn note_group_offsets(&mut self, node: NodeId, written: &[GroupOffsets]) -> Result<Outcome, Refusal> {
        let maximum = MAXIMUM_GROUP_OFFSETS_PER_COMMAND;
        if written.iter().map(|written| written.offsets.len()).sum::<usize>() > maximum {
            return Err(Refusal::LimitReached { what: Limit::GroupOffsets, maximum });
        }
        let adds = |GroupOffsets { partition, offsets, .. }: &GroupOffsets| {
            let known = self.partitions.get(partition).map(|partition| &partition.group_offsets);
            known.is_some_and(|known| offsets.keys().any(|group| !known.contains_key(group)))
        };
        // Counting goes through all partitions, and only new offsets need room.
        let all = || self.partitions.values().map(|partition| partition.group_offsets.len()).sum();
        let mut room = if written.iter().any(adds) { MAXIMUM_GROUP_OFFSETS.saturating_sub(all()) } else { 0 };
        let mut refused = 0;
        for GroupOffsets { partition, epoch, offsets } in written {
            let partition = self.partitions.get_mut(partition);
            match partition.filter(|partition| partition.owner == Some(node) && partition.epoch == *epoch) {
                Some(partition) => refused += take(Arc::make_mut(&mut partition.group_offsets), offsets, &mut room),
                None => refused += offsets.len(),
            }
        }
        Ok(Outcome::Recorded { refused })
    }

    /// Removes the written offsets of a stream that no longer belongs to a link.
    pub(super) fn forget_group_offsets(&mut self, stream: StreamId) {
        for id in self.partition_ids(stream) {
            let Some(partition) = self.partitions.get_mut(&id) else { continue };
            partition.group_offsets = Arc::default();
        }
    }
}

/// Returns the number of offsets for which there is no room.
fn take(
    known: &mut BTreeMap<String, WrittenOffset>,
    offsets: &BTreeMap<String, Option<WrittenOffset>>,
    room: &mut usize,
) -> usize {
    let mut refused = 0;
    for (group, written) in offsets {
        match written {
            None => *room += usize::from(known.remove(group).is_some()),
            Some(written) if known.contains_key(group) => _ = known.insert(group.clone(), *written),
            Some(written) if *room > 0 => {
                known.insert(group.clone(), *written);
                *room -= 1;
            }
            Some(_) => refused += 1,
        }
    }
    refused
}
