//! Ends back-offs when a broker answers again.
//!
//! After a long outage, partitions wait up to a minute between their starts. So one of them probes at short intervals,
//! and the others start as soon as it copies.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use actix::Context;
use causeway_core::error_code::ErrorCode;
use causeway_core::name::Name;
use causeway_core::partition::PartitionId;
use causeway_core::run_state::RunState;
use causeway_core::state::State;
use causeway_replication::PartitionExit;

use super::PartitionSupervisor;
use crate::proposer::Proposer;

/// Interval at which the probing partitions are looked at.
pub(super) const TICK: Duration = Duration::from_millis(500);

/// Longest back-off of such a partition.
const PROBE_PAUSE: Duration = Duration::from_secs(3);

/// By instance and broker.
#[derive(Debug, Default)]
pub(super) struct Outages(BTreeMap<(Name, String), Outage>);

#[derive(Debug)]
struct Outage {
    probe: PartitionId,
    waiting: BTreeSet<PartitionId>,
}

impl Outages {
    /// Takes the exit of a run. Returns the limit of its back-off.
    pub(super) fn note(&mut self, view: &State, id: &PartitionId, exit: &PartitionExit) -> Duration {
        let Some(broker) = silent_broker(view, id, exit) else {
            self.0.retain(|_, outage| outage.probe != *id);
            return Duration::MAX;
        };
        let outage = self.0.entry(broker).or_insert_with(|| Outage { probe: id.clone(), waiting: BTreeSet::new() });
        if outage.probe == *id {
            return PROBE_PAUSE;
        }
        outage.waiting.insert(id.clone());
        Duration::MAX
    }
}

fn silent_broker(view: &State, id: &PartitionId, exit: &PartitionExit) -> Option<(Name, String)> {
    let (spec, partition) = (&view.stream_by_id(id.stream)?.spec, view.partitions.get(id)?);
    let (end, broker, code) = match exit {
        PartitionExit::SourceUnavailable { code, .. } => (&spec.source, partition.source_broker(id), code),
        PartitionExit::TargetUnavailable { code, .. } => (&spec.target, partition.target.broker.as_str(), code),
        _ => return None,
    };
    matches!(code, ErrorCode::Unreachable | ErrorCode::TimedOut).then(|| (end.instance.clone(), broker.to_owned()))
}

impl<P: Proposer> PartitionSupervisor<P> {
    pub(super) fn end_outages(&mut self, context: &mut Context<Self>) {
        let (running, slots) = (&self.running, &self.slots);
        // The next failure chooses another probe.
        self.outages
            .0
            .retain(|_, Outage { probe, .. }| slots.contains_key(probe) || running.backing_off.contains_key(probe));
        let is_over = |outage: &Outage| {
            slots.get(&outage.probe).is_some_and(|slot| slot.gauge.condition().state == RunState::Running)
        };
        let over = self.outages.0.extract_if(.., |_, outage| is_over(outage));
        let waiting = Vec::from_iter(over.flat_map(|(_, outage)| outage.waiting));
        if !waiting.is_empty() {
            waiting.iter().for_each(|id| _ = self.running.backing_off.remove(id));
            self.due.extend(waiting);
            self.reconcile(context);
        }
    }
}
