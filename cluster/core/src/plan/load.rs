//! Load of each node, and the nodes that are eligible for a partition.

use std::collections::{BTreeMap, BTreeSet};

use super::Conditions;
use super::work::{self, Ownership, Work};
use crate::bus::ReaderId;
use crate::ids::{NodeId, StreamId};
use crate::name::Name;
use crate::node::{Liveness, accepts_partitions};
use crate::state::State;

/// Load of an idle partition, in bytes per second: connections, long polls and checkpoints.
pub const BASE_LOAD: u64 = 16 * 1024;

/// Load of a reader: that of the queues of an idle bus.
const READER_LOAD: u64 = 4 * BASE_LOAD;

/// Load of all nodes, updated while a plan is made.
pub(super) struct Loads<'a> {
    view: &'a State,
    conditions: &'a Conditions,
    carried: BTreeMap<NodeId, u64>,
    regions: BTreeMap<NodeId, &'a Name>,
    target_regions: BTreeMap<StreamId, &'a Name>,
    /// Partitions that are moving already, or are placed or moved by this plan.
    touched: BTreeSet<Work<'a>>,
    moving: usize,
}

impl<'a> Loads<'a> {
    pub(super) fn new(view: &'a State, conditions: &'a Conditions) -> Self {
        let may_own = view.nodes.iter().filter(|(id, node)| {
            let liveness = conditions.nodes.get(id).copied().unwrap_or(Liveness::Silent);
            accepts_partitions(node.draining, node.leaving, liveness)
        });
        let regions: BTreeMap<_, _> = may_own.map(|(id, node)| (*id, &node.region)).collect();
        let target_region = |instance| view.instances.get(instance).map(|instance| &instance.spec.region);
        let mut loads = Self {
            view,
            conditions,
            carried: regions.keys().map(|node| (*node, 0)).collect(),
            regions,
            target_regions: view
                .streams
                .values()
                .filter_map(|stream| Some((stream.id, target_region(&stream.spec.target.instance)?)))
                .collect(),
            touched: BTreeSet::new(),
            moving: 0,
        };
        let mut unplaced = Vec::new();
        for (id, ownership) in work::all(view) {
            let is_unplaced = ownership.is_moving && ownership.moving_to.is_none();
            if is_unplaced {
                unplaced.push(id);
            } else if let Some(node) = ownership.moving_to.or(ownership.owner) {
                loads.add(node, id);
            }
            if ownership.is_moving {
                loads.touched.insert(id);
                loads.moving = loads.moving.saturating_add(1);
            }
        }
        for id in unplaced {
            loads.lightest(id).into_iter().for_each(|node| loads.add(node, id));
        }
        loads
    }

    /// Number of partitions that were moving before this plan.
    pub(super) fn moving(&self) -> usize {
        self.moving
    }

    pub(super) fn of(&self, id: Work<'a>) -> u64 {
        match id {
            Work::Partition(id) => {
                BASE_LOAD.saturating_add(self.conditions.bytes_per_second.get(id).copied().unwrap_or(0))
            }
            Work::Reader(_) => READER_LOAD,
        }
    }

    /// The region in which work should run. A RocketMQ source reads few messages with a request and writes many, so it
    /// runs beside its topic.
    fn region_of(&self, id: Work<'a>) -> Option<&'a Name> {
        let view = self.view;
        let reader = match id {
            Work::Partition(id) => return self.target_regions.get(&id.stream).copied(),
            Work::Reader(reader) => reader,
        };
        let instance = match (view.topic_read_by(reader), reader) {
            (None, ReaderId::Source(name)) => {
                view.primary_of(&view.catalog.buses.get(&view.catalog.sources.get(name)?.spec.bus)?.spec.topic).instance
            }
            (topic, _) => topic?.instance.clone(),
        };
        view.instances.get(&instance).map(|instance| &instance.spec.region)
    }

    /// Load of a node; none if it is not eligible.
    pub(super) fn carried(&self, node: NodeId) -> Option<u64> {
        self.carried.get(&node).copied()
    }

    /// Returns true if this plan may still move a partition.
    pub(super) fn is_free(&self, id: Work<'a>) -> bool {
        !self.touched.contains(&id)
    }

    /// The owner, if it is up and can be asked to release the partition.
    pub(super) fn can_be_asked(&self, ownership: Ownership) -> Option<NodeId> {
        ownership.owner.filter(|owner| self.conditions.nodes.get(owner) == Some(&Liveness::Up))
    }

    /// Returns true if a node may own this work: it is in the right region, or no eligible node is.
    pub(super) fn suits(&self, node: NodeId, id: Work<'a>) -> bool {
        let Some(region) = self.regions.get(&node) else { return false };
        match self.region_of(id).as_ref() {
            Some(wanted) => region == wanted || !self.regions.values().any(|other| other == wanted),
            None => true,
        }
    }

    /// The eligible node with the lowest load.
    pub(super) fn lightest(&self, id: Work<'a>) -> Option<NodeId> {
        let suitable = self.carried.iter().filter(|(node, _)| self.suits(**node, id));
        suitable.min_by_key(|(node, carried)| (**carried, **node)).map(|(node, _)| *node)
    }

    /// Updates the loads for a partition that is assigned to another node.
    pub(super) fn give(&mut self, id: Work<'a>, from: Option<NodeId>, to: NodeId) {
        let weight = self.of(id);
        if let Some(carried) = from.and_then(|from| self.carried.get_mut(&from)) {
            *carried = carried.saturating_sub(weight);
        }
        self.add(to, id);
        self.touched.insert(id);
    }

    /// Eligible nodes, highest load first.
    pub(super) fn heaviest_first(&self) -> Vec<NodeId> {
        let mut nodes: Vec<_> = self.carried.iter().map(|(node, carried)| (*carried, *node)).collect();
        nodes.sort_unstable_by(|one, other| other.cmp(one));
        nodes.into_iter().map(|(_, node)| node).collect()
    }

    fn add(&mut self, node: NodeId, id: Work<'a>) {
        let weight = self.of(id);
        if let Some(carried) = self.carried.get_mut(&node) {
            *carried = carried.saturating_add(weight);
        }
    }
}
