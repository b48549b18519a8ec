//! Reads the metrics of many partitions without copying them.

use std::borrow::Cow;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::{Arc, PoisonError, RwLockReadGuard};

use super::{NodeId, PartitionFigures, PartitionGauge, PartitionId, PeerStatus, ReadPath, StatusBoard, StreamId};

/// Sorted by partition.
pub(crate) type Borrowed<'a> = Vec<(&'a PartitionId, Cow<'a, PartitionFigures>)>;

/// Holds the locks of a board, so nothing else may ask that board about partitions or peers meanwhile.
pub(crate) struct Reading<'a> {
    own: &'a StatusBoard,
    is_overview: bool,
    gauges: RwLockReadGuard<'a, BTreeMap<PartitionId, Arc<PartitionGauge>>>,
    peers: RwLockReadGuard<'a, BTreeMap<NodeId, PeerStatus>>,
}

impl StatusBoard {
    /// Shows the metrics of a stream's partitions to a function, which must not use the board.
    pub fn visit(&self, stream: StreamId, mut look: impl FnMut(&PartitionId, &PartitionFigures)) {
        self.read().of(stream).iter().for_each(|(id, figures)| look(id, figures));
    }

    pub(crate) fn read(&self) -> Reading<'_> {
        let own = self.own.as_deref().unwrap_or(self);
        let gauges = own.partitions.read().unwrap_or_else(PoisonError::into_inner);
        let peers = self.peers.read().unwrap_or_else(PoisonError::into_inner);
        Reading { own, is_overview: self.is_overview(), gauges, peers }
    }
}

impl Reading<'_> {
    /// Partitions of this node, sorted.
    pub(crate) fn own(&self) -> impl Iterator<Item = (&PartitionId, PartitionFigures)> {
        self.gauges.iter().map(|(id, gauge)| (id, self.seen(gauge)))
    }

    pub(crate) fn all(&self) -> Borrowed<'_> {
        self.between(StreamId(0), StreamId(u64::MAX))
    }

    pub(crate) fn of(&self, stream: StreamId) -> Borrowed<'_> {
        self.between(stream, stream)
    }

    fn between(&self, first: StreamId, last: StreamId) -> Borrowed<'_> {
        let first = PartitionId::first_of(first);
        let own = self.gauges.range(&first..).take_while(|(id, _)| id.stream <= last);
        let mut all: Borrowed<'_> = own.map(|(id, gauge)| (id, Cow::Owned(self.seen(gauge)))).collect();
        let own = all.len();
        for peer in self.peers.values().filter(|_| self.is_overview) {
            let PeerStatus::Reported(figures) = peer else { continue };
            let reported = figures.range(&first..).take_while(|(id, _)| id.stream <= last);
            all.extend(reported.map(|(id, figures)| (id, Cow::Borrowed(figures))));
        }
        if all.len() > own {
            all.sort_by_cached_key(|(id, figures)| (*id, Reverse(figures.epoch)));
            all.dedup_by_key(|(id, _)| *id);
        }
        all
    }

    /// Metrics of a gauge. If the relay of the source no longer reports its status, the source counts as unavailable,
    /// unless the relay has answered a read since.
    fn seen(&self, gauge: &PartitionGauge) -> PartitionFigures {
        let figures = gauge.figures();
        let Some(ReadPath::Relay(relay)) = figures.read_path.filter(|_| figures.runs) else { return figures };
        match self.peers.get(&relay) {
            Some(PeerStatus::Silent(silence)) if !gauge.answered_since(silence.at) => {
                figures.without_source(&self.own.node_name(relay), silence.since)
            }
            _ => figures,
        }
    }
}
