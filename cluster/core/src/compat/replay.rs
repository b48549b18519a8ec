//! Gives log entries of older versions exactly the effect that they had.
//!
//! Replicas have their snapshots at different entries, and those of the previous release still apply the old rules. An
//! entry with another effect would make them diverge. So today's rules run with the corrections here, and fields of
//! later versions are reset. An entry that cannot be corrected is an error. `tests/old_logs.rs` compares the results
//! with those of release 0.3.0.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::bus::{BusCommand, Report};
use crate::command::{Command, Envelope, OLDEST_VERSION};
use crate::extension::{self, Fields as _};
use crate::fault::{Fault, Resolution};
use crate::ids::StreamId;
use crate::link::{Link, LinkSpec, RecoveryCommand};
use crate::name::Name;
use crate::operation::{OperationKind, OperationStep};
use crate::outcome::{Outcome, Refusal, ShapeRefusal};
use crate::partition::PartitionId;
use crate::state::{Entry, State, expect_gaps};
use crate::stream::Stream;
use crate::version::LAST_FROZEN_VERSION;

/// First released version. Its clusters, and later ones, began with a few entries of version 3.
const FIRST_RELEASED: u16 = 5;

/// An entry of this version would not have the effect that it had. The state must not be used any more.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Unreplayable(pub u16);

impl State {
    /// True if the cluster has to be converted before a node works with it.
    #[must_use]
    pub fn needs_conversion(&self) -> bool {
        (1..OLDEST_VERSION).contains(&self.cluster_version)
    }

    /// Like [`State::apply`], for a stored entry of any released version.
    pub fn replay(&mut self, index: u64, envelope: &Envelope) -> Result<Outcome, Unreplayable> {
        let command = match &envelope.command {
            Command::Audited { command, .. } => command,
            command => command,
        };
        if envelope.version < FIRST_RELEASED && !self.partitions.is_empty() {
            return Err(Unreplayable(envelope.version));
        }
        let is_plain = matches!(
            command,
            Command::RecordProgress { .. } | Command::NoteGroupOffsets { .. } | Command::SetGroupHomes { .. }
        );
        if envelope.version >= OLDEST_VERSION || is_plain {
            return Ok(self.apply(index, envelope));
        }
        let (before, entry) = (self.clone(), Entry::of(index, envelope));
        let (outcome, is_exact) = if before.cluster_version < OLDEST_VERSION {
            let result = self.apply_as_before(&before, command, entry);
            self.forget_later_fields(envelope.version);
            let is_exact = self.sites_move_as_before(&before, &result);
            let outcome = self.conclude(envelope, entry, result);
            self.forget_later_fields(envelope.version);
            (outcome, is_exact && self.links_recover_as_before(&before, command, entry))
        } else {
            // It was in flight when an upgrade was finished. Only the rules for links depended on the entry's version.
            let outcome = self.apply(index, envelope);
            let is_same = (&self.links, &self.sites, &self.streams) == (&before.links, &before.sites, &before.streams);
            (outcome, is_same && !matches!(command, Command::Rewind { .. }))
        };
        if is_exact { Ok(outcome) } else { Err(Unreplayable(envelope.version)) }
    }

    /// True up to version 6, in which links knew nothing of each other, and buses nothing of links.
    fn has_lone_links(&self) -> bool {
        self.cluster_version <= LAST_FROZEN_VERSION
    }

    fn apply_as_before(&mut self, before: &Self, command: &Command, entry: Entry) -> Result<Outcome, Refusal> {
        // Hides what the old rules did not look at.
        match command {
            // The step `opening` could not be given up.
            Command::AbortOperation { link } => return self.abort_operation(link, entry),
            Command::PutLink { spec, .. } => self.refuse_selection(&spec.clone().into(), command, entry)?,
            Command::SetLink { spec, .. } => self.refuse_selection(spec, command, entry)?,
            Command::FollowTopic { link, found } => {
                // No link took over the stream of another.
                if self.link_by_id(*link).is_some_and(|link| !matches!(self.adoptable(link, found), Ok(None))) {
                    return Ok(Outcome::Done);
                }
                self.instances.values_mut().for_each(|instance| instance.extensions.was_unlinked = false);
            }
            Command::BeginOperation { link, .. } if before.has_lone_links() => {
                self.links.retain(|name, _| name == link)
            }
            // A skipped event became no dead letter, as with a second skip today.
            Command::Bus(BusCommand::Decide { reader, .. }) => {
                if let Some(reader) = self.readers.get_mut(reader).map(Arc::make_mut) {
                    reader.extensions.given_up = Vec::from_iter(reader.undecided().cloned());
                }
            }
            Command::Bus(_) if before.has_lone_links() => self.links.clear(),
            // A failover gave streams of delayed messages no special part in a refill.
            Command::Recovery(RecoveryCommand::Refill { .. } | RecoveryCommand::NoteLoss { .. }) => {
                self.links.values_mut().for_each(|link| link.extensions.lost_at = None);
            }
            _ => {}
        }
        let result = self.apply_command(command, entry);
        self.correct(before, command, entry, result.is_ok());
        result
    }

    /// Brings back what was hidden, and undoes what the old rules did not do.
    fn correct(&mut self, before: &Self, command: &Command, entry: Entry, is_accepted: bool) {
        match command {
            Command::PutLink { .. } | Command::SetLink { .. } | Command::DeleteLink { .. }
                if before.has_lone_links() =>
            {
                (self.catalog, self.readers) = (Arc::clone(&before.catalog), before.readers.clone());
            }
            Command::FollowTopic { .. } => self.instances.clone_from(&before.instances),
            Command::BeginOperation { link, kind, fenced, .. } => {
                let own = std::mem::replace(&mut self.links, before.links.clone());
                self.links.extend(own);
                // A fence replaced an earlier one.
                let is_fenced = is_accepted && *kind == OperationKind::Switchover && !fenced.is_empty();
                if let Some(link) = self.links.get_mut(link).filter(|_| is_fenced) {
                    link.fences.insert(link.primary.clone(), fenced.clone());
                }
            }
            Command::Bus(command) if before.has_lone_links() => {
                self.links.clone_from(&before.links);
                if let BusCommand::Record { node, reports } = command {
                    let is_taken = |report: &&Report| {
                        let reader = before.readers.get(&report.reader);
                        reader.is_some_and(|reader| (reader.owner, reader.epoch) == (Some(*node), report.epoch))
                    };
                    reports.iter().filter(is_taken).for_each(|report| self.believe(report));
                }
            }
            Command::Recovery(RecoveryCommand::Refill { .. } | RecoveryCommand::NoteLoss { .. }) => {
                for (link, old) in self.links.values_mut().zip(before.links.values()) {
                    link.extensions.lost_at = old.extensions.lost_at;
                    // Groups that had stayed at the standby went to the primary.
                    if link.version != old.version && old.is_closed(old.standby()) {
                        expect_gaps(link, old.standby(), entry);
                    }
                }
            }
            Command::AddPartitions { stream, .. } => self.forget_derived_overlaps(before, *stream),
            Command::Rewind { partition, .. } => self.correct_rewind(before, partition),
            // These started no comparison.
            Command::NoteQueues { .. } => self.streams = before.streams.clone(),
            Command::DecideFault { partition, resolution, .. } => {
                self.streams = before.streams.clone();
                // A skip left no mark of expired messages.
                let raised = before.partitions.get(partition).and_then(|old| old.fault.as_ref());
                let has_expired = raised.is_some_and(|raised| matches!(raised.fault, Fault::SourceExpired { .. }));
                if is_accepted && has_expired && *resolution == Resolution::Skip {
                    let checkpoint = self.partitions.get_mut(partition).and_then(|it| it.checkpoint.as_mut());
                    checkpoint.into_iter().for_each(|checkpoint| checkpoint.fingerprint = None);
                }
            }
            _ => {}
        }
    }

    /// A link could not select other topics in the last step of a failover either.
    fn refuse_selection(&self, spec: &LinkSpec, command: &Command, entry: Entry) -> Result<(), Refusal> {
        let mut moving = self.clone();
        let changed = moving.links.get_mut(&spec.name).filter(|link| !link.spec.selects_like(spec));
        let Some(operation) = changed.and_then(|link| link.operation.as_mut()) else { return Ok(()) };
        operation.step = OperationStep::Opening;
        moving.apply_command(command, entry).map(drop)
    }

    /// A report was stored as it came, and each of its stops was one.
    fn believe(&mut self, report: &Report) {
        let Some(reader) = self.readers.get_mut(&report.reader).map(Arc::make_mut) else { return };
        reader.progress.counts = report.progress.counts;
        reader.stop = reader.extensions.retrying.take().or(reader.stop.take());
    }

    /// A new partition got an overlap only if a compared partition of the opposite stream wrote to its queue.
    fn forget_derived_overlaps(&mut self, before: &Self, stream: StreamId) {
        let Some(opposite) = before.stream_by_id(stream).and_then(|stream| before.opposite_of(stream)) else { return };
        let compared = before.partitions_of(opposite.id).filter(|(_, partition)| partition.overlap().is_some());
        let written = BTreeSet::from_iter(compared.map(|(_, partition)| &partition.target));
        let derived = self.partitions_of(stream).filter(|(id, partition)| {
            !before.partitions.contains_key(*id) && !written.contains(&partition.source(id).queue_id())
        });
        for id in Vec::from_iter(derived.map(|(id, _)| id.clone())) {
            self.partitions.get_mut(&id).into_iter().for_each(|partition| partition.extensions.overlap = None);
        }
    }

    /// A rewind raised no fault. It started a comparison only at a standby, and only from version 7 on.
    fn correct_rewind(&mut self, before: &Self, id: &PartitionId) {
        let writes_standby = |stream: &Stream| {
            before.link_of_stream(stream).is_some_and(|link| link.is_closed(&stream.spec.target.instance))
        };
        if before.has_lone_links() || !before.stream_by_id(id.stream).is_some_and(writes_standby) {
            self.streams = before.streams.clone();
        }
        if let Some((partition, old)) = self.partitions.get_mut(id).zip(before.partitions.get(id)) {
            partition.fault.clone_from(&old.fault);
        }
    }

    /// Commands of older versions set no later field of a stream or partition.
    fn forget_later_fields(&mut self, of_entry: u16) {
        let version = self.cluster_version.max(of_entry);
        self.links.values_mut().for_each(|link| link.extensions.forget_after(version));
        self.sites.values_mut().for_each(|site| site.extensions.forget_after(version));
        self.instances.values_mut().for_each(|instance| instance.extensions.forget_after(version));
        for reader in self.readers.values_mut().filter(|reader| extension::since(&reader.extensions) > version) {
            Arc::make_mut(reader).extensions.forget_after(version);
        }
    }

    fn shares_topics(&self, link: &Link) -> bool {
        link.ends().into_iter().any(|at| !self.neighbours(link, at).is_empty())
    }

    /// False for a site of version 6 with a link that shares topics: today's rules refuse it, or move the others too.
    fn sites_move_as_before(&self, before: &Self, result: &Result<Outcome, Refusal>) -> bool {
        let operations = self.sites.values().filter_map(|site| site.current());
        let mut moving = operations.flat_map(|operation| operation.pending()).map(|one| &one.link);
        let shares_topics = |name: &Name| self.links.get(name).is_some_and(|link| self.shares_topics(link));
        let has_changed = || (&self.links, &self.sites) != (&before.links, &before.sites);
        let is_refused = matches!(result, Err(Refusal::Shape(ShapeRefusal::SameSite(..))));
        !(before.has_lone_links() && (is_refused || has_changed() && moving.any(shares_topics)))
    }

    /// False if streams were replaced or compared where today's rules do more: beside other links, or beside retired
    /// queues.
    fn links_recover_as_before(&self, before: &Self, command: &Command, entry: Entry) -> bool {
        let is_reset = |old: &&Link| {
            self.links.get(&old.spec.name).is_some_and(|link| {
                let is_spared = link.extensions.is_spare != old.extensions.is_spare;
                is_spared || link.version != old.version && link.extensions.reset_at == Some(entry.at)
            })
        };
        let has_retired = |stream: &Stream| !before.retired_targets(stream).is_empty();
        let differs = |old: &Link| before.shares_topics(old) || before.streams_of_link(&old.spec.name).any(has_retired);
        let compares_own =
            matches!(command, Command::Rewind { .. } | Command::Recovery(RecoveryCommand::Compare { .. }));
        let mut changed =
            self.streams.changes_since(&before.streams).filter_map(|change| change.now.zip(change.before));
        let compares = changed.any(|(now, old)| now.comparing_since() > old.comparing_since());
        (compares_own || !compares) && !before.links.values().filter(is_reset).any(differs)
    }
}
