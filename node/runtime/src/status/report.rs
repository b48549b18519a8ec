//! Status that a node sends to another one: only the partitions that have changed since that one last asked.
//!
//! The time at which an idle partition was last complete moves each second, alike for all of a broker. So it is no
//! change, and goes into every report as a list that compresses to almost nothing.

use std::collections::BTreeMap;
use std::io::Read as _;
use std::sync::PoisonError;
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};

use super::node::NodeReport;
use super::{GaugeChanges, NodeId, PartitionFigures, PartitionId, PeerStatus, StatusBoard, Timestamp};

/// Limit of a report after decompression; enough for half a million partitions.
const MAXIMUM_BYTES: u64 = 512 << 20;

/// With so many partitions, the nodes that ask within this time share one look at them.
const MANY: usize = 2_000;
const SHARED_FOR: Duration = Duration::from_millis(900);

/// JSON with the names of its fields, so that nodes of different releases understand each other.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Report {
    pub node: NodeReport,
    pub partitions: Vec<(PartitionId, PartitionFigures)>,
    /// Names this report in the next request.
    pub version: u64,
    /// Set if `partitions` has only the changed ones: `caught_up_at` of all, in their order.
    caught_up: Option<Vec<Option<Timestamp>>>,
}

impl Report {
    /// # Errors
    /// If the bytes are no report.
    pub fn decode(bytes: &[u8]) -> std::io::Result<Self> {
        let mut text = Vec::new();
        zstd::Decoder::new(bytes)?.take(MAXIMUM_BYTES).read_to_end(&mut text)?;
        Ok(serde_json::from_slice(&text)?)
    }
}

/// Writes the reports of a node.
#[derive(Debug)]
pub struct ReportWriter {
    version: u64,
    /// Version at which a partition was last removed. Who knows only an earlier one gets everything.
    removed_at: u64,
    followed_at: Instant,
    /// Each with the version of its last change.
    partitions: BTreeMap<PartitionId, (u64, PartitionFigures)>,
}

impl ReportWriter {
    /// `random` keeps the versions of this process apart from those of earlier ones.
    #[must_use]
    pub fn new(random: u64) -> Self {
        let version = (random / 2).max(1);
        Self { version, removed_at: version, followed_at: Instant::now(), partitions: BTreeMap::new() }
    }

    /// `known` is the version that the other node has, or 0.
    pub fn write(&mut self, node: NodeReport, board: &StatusBoard, known: u64) -> Vec<u8> {
        let version_before = self.version;
        if self.partitions.len() < MANY || self.followed_at.elapsed() >= SHARED_FOR {
            self.followed_at = Instant::now();
            self.follow(board);
        }
        let since = (self.removed_at..=version_before).contains(&known).then_some(known);
        let changed = self.partitions.iter().filter(|(_, (version, _))| Some(*version) > since);
        let report = Report {
            node,
            partitions: changed.map(|(id, (_, figures))| (id.clone(), figures.clone())).collect(),
            version: self.version,
            caught_up: since.map(|_| self.partitions.values().map(|(_, figures)| figures.caught_up_at).collect()),
        };
        zstd::bulk::compress(&serde_json::to_vec(&report).unwrap_or_default(), 1).unwrap_or_default()
    }

    fn follow(&mut self, board: &StatusBoard) {
        self.version = self.version.saturating_add(1);
        let reading = board.read();
        let (mut current, mut new) = (reading.own().peekable(), Vec::new());
        self.partitions.retain(|id, (version, known)| {
            new.extend(std::iter::from_fn(|| current.next_if(|(next, _)| *next < id)));
            let Some((_, figures)) = current.next_if(|(next, _)| *next == id) else {
                self.removed_at = self.version;
                return false;
            };
            known.caught_up_at = figures.caught_up_at;
            if *known != figures {
                (*version, *known) = (self.version, figures);
            }
            true
        });
        self.partitions
            .extend(new.into_iter().chain(current).map(|(id, figures)| (id.clone(), (self.version, figures))));
    }
}

impl StatusBoard {
    /// Stores the partitions of another node's report, and returns the rest. None if it has only changes, and the
    /// earlier report was dropped meanwhile.
    pub fn take_report(&self, from: NodeId, report: Report) -> Option<NodeReport> {
        let Some(caught_up) = report.caught_up else {
            self.heard(from, report.partitions.into_iter().collect());
            return Some(report.node);
        };
        let mut peers = self.peers.write().unwrap_or_else(PoisonError::into_inner);
        let PeerStatus::Reported(known) = peers.get_mut(&from)? else { return None };
        for (id, now) in report.partitions {
            let is_same = known.get(&id).is_some_and(|was| {
                (&was.condition, was.epoch, was.runs, was.slow) == (&now.condition, now.epoch, now.runs, now.slow)
            });
            self.changes
                .note(id.stream, if is_same { GaugeChanges::note_counters } else { GaugeChanges::note_condition });
            known.insert(id, now);
        }
        known.values_mut().zip(caught_up).for_each(|(figures, at)| figures.caught_up_at = at);
        Some(report.node)
    }
}
