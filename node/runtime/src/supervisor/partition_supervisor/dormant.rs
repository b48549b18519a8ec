//! Ends the runs of partitions that may be [dormant](crate::supervisor::dormancy), looks at their queues, and starts
//! them again.
//!
//! ```text
//! run --its source has become the standby, or it was quiet for two minutes--> dormant --a look finds only copies--+
//!  ^--a look finds anything else, or the partition may not be dormant any more--'   ^-----------------------------+
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use actix::Context;
use causeway_core::checkpoint::Checkpoint;
use causeway_core::error_code::ErrorCode;
use causeway_core::ids::{Incarnation, LinkId, Timestamp};
use causeway_core::name::Name;
use causeway_core::partition::PartitionId;
use causeway_core::run_state::RunState;
use causeway_core::state::State;
use causeway_replication::clock;
use causeway_replication::dormant::Look;
use causeway_replication::gauge::PartitionGauge;
use causeway_replication::settings::Takeover;
use tokio::time::Instant;

use super::PartitionSupervisor;
use crate::connections::nearby::{DormantQueue, DormantQueues};
use crate::proposer::Proposer;
use crate::supervisor::dormancy::{Candidate, is_failing_over, reads_standby, waits_for_failover};

/// Interval at which looks that are due begin, and at which runs are checked.
pub(super) const TICK: Duration = Duration::from_secs(1);
const SWEEP: Duration = Duration::from_secs(5);

/// Time between two looks at a queue, and after one without an answer.
const INTERVAL: Duration = Duration::from_secs(20);
const RETRY: Duration = Duration::from_secs(5);

/// Time by which a look may be late before the lag of its partition is unknown.
const LATE: Duration = Duration::from_secs(10);

/// Number of queues in one request for looks, and of concurrent requests.
const QUEUES: usize = 512;
const REQUESTS: usize = 4;

/// A run that was needed goes on until it has copied nothing for so long, and has read at most so many messages.
const QUIET: Duration = Duration::from_secs(120);
const QUIET_READS: u64 = 96;

#[derive(Debug, Default)]
pub(super) struct Dormancy {
    dormant: BTreeMap<PartitionId, Dormant>,
    /// Partitions that read a standby and need a run.
    awake: BTreeMap<PartitionId, Awake>,
    /// Partitions that start when a failover has opened the new primary.
    held: BTreeSet<PartitionId>,
    /// Links with such a failover.
    failing: BTreeSet<LinkId>,
    /// Links that allow it, with their standbys.
    standbys: BTreeSet<(LinkId, Name)>,
    requests: usize,
    swept_at: Option<Instant>,
}

#[derive(Debug)]
struct Dormant {
    version: (u64, Incarnation),
    /// None during a look.
    due: Option<Instant>,
}

/// Messages written and read, as of some time.
#[derive(Debug)]
struct Awake(Instant, [u64; 2]);

impl Awake {
    fn now(gauge: &PartitionGauge) -> Self {
        Self(Instant::now(), [&gauge.written_messages, &gauge.read_messages].map(|count| count.load(Ordering::Relaxed)))
    }

    /// True once the run has been quiet for long enough.
    fn is_over(&mut self, gauge: &PartitionGauge) -> bool {
        let (Self(since, [written, read]), now) = (&*self, Self::now(gauge));
        let (is_quiet, is_long) = (now.1[0] == *written && now.1[1] <= read + QUIET_READS, since.elapsed() >= QUIET);
        if !is_quiet {
            *self = now;
        }
        is_quiet && is_long
    }
}

impl<P: Proposer> PartitionSupervisor<P> {
    fn is_large(&self, view: &State) -> bool {
        view.partitions.len() >= self.deps.shared.settings.dormant_from_queues
    }

    /// Has dormant partitions reconciled after a link has changed its standby, and held ones after its failover.
    pub(super) fn follow_standbys(&mut self, view: &State) {
        let failing = BTreeSet::from_iter(view.links.values().filter(|link| is_failing_over(link)).map(|link| link.id));
        if self.dormancy.failing != failing {
            self.dormancy.failing = failing;
            self.due.append(&mut self.dormancy.held);
        }
        let is_large = self.is_large(view);
        let links = view.links.values().filter(|link| is_large && link.both_ways_since.is_some() && !link.undecided);
        let standbys = BTreeSet::from_iter(links.map(|link| (link.id, link.standby().clone())));
        if self.dormancy.standbys != standbys {
            self.dormancy.standbys = standbys;
            self.due.extend(self.dormancy.dormant.keys().cloned());
        }
    }

    /// Returns true if a partition is dormant or held in place of a run that would start.
    pub(super) fn is_dormant(&mut self, view: &State, id: &PartitionId, would_start: bool) -> bool {
        let known = self.dormancy.dormant.remove(id);
        let may_wait = would_start && !self.dormancy.failing.is_empty() && self.is_large(view);
        if may_wait && view.stream_by_id(id.stream).is_some_and(|stream| waits_for_failover(view, stream)) {
            // The last look says nothing about a source that takes producers now.
            self.gauge(id, view, clock::now()).source_lost();
            self.dormancy.held.insert(id.clone());
            return true;
        }
        let is_allowed = would_start && !self.dormancy.standbys.is_empty() && !self.dormancy.awake.contains_key(id);
        let Some(version) = is_allowed.then(|| Candidate::of(view, id)).flatten().map(|found| found.version()) else {
            return false;
        };
        let dormant = match known {
            Some(known) if known.version == version => known,
            // A strict takeover would hold up the first run, when it is needed.
            None if self.deps.shared.settings.takeover == Takeover::Usual || self.memory.contains_key(id) => {
                self.gauge(id, view, clock::now()).source_asked(LATE);
                Dormant { version, due: Some(Instant::now()) }
            }
            _ => {
                self.keep_awake(view, id);
                return false;
            }
        };
        self.running.backing_off.remove(id);
        self.dormancy.dormant.insert(id.clone(), dormant);
        true
    }

    /// Keeps a partition from being dormant until its next run has been quiet.
    pub(super) fn keep_awake(&mut self, view: &State, id: &PartitionId) {
        if !self.dormancy.standbys.is_empty() && view.stream_by_id(id.stream).is_some_and(|it| reads_standby(view, it))
        {
            self.dormancy.awake.insert(id.clone(), Awake::now(&self.gauge(id, view, clock::now())));
        }
    }

    pub(super) fn tend_dormant(&mut self, context: &mut Context<Self>) {
        if self.draining || self.dormancy.standbys.is_empty() {
            self.dormancy.awake.clear();
            return;
        }
        let view = self.deps.proposer.view();
        if self.dormancy.swept_at.is_none_or(|at| at.elapsed() >= SWEEP) {
            self.dormancy.swept_at = Some(Instant::now());
            self.end_quiet_runs(&view);
        }
        self.begin_looks(&view, context);
    }

    fn end_quiet_runs(&mut self, view: &State) {
        let calm = view.links.values().filter(|link| link.operation.is_none());
        let streams = calm.flat_map(|link| view.streams_from(&link.spec.name, link.standby()));
        let streams = BTreeSet::from_iter(streams.filter(|stream| reads_standby(view, stream)).map(|stream| stream.id));
        let (me, awake) = (Some(self.deps.me), &mut self.dormancy.awake);
        awake.retain(|id, _| streams.contains(&id.stream) && view.partitions.get(id).is_some_and(|it| it.owner == me));
        // Late copies of an earlier owner are watched for that long.
        let watch = i64::try_from(self.deps.shared.settings.watch.as_millis()).unwrap_or(i64::MAX);
        let settled = Timestamp(clock::now().0.saturating_sub(watch));
        let quiet = self.slots.iter().filter(|(id, slot)| {
            streams.contains(&id.stream) && awake.get_mut(*id).is_none_or(|awake| awake.is_over(&slot.gauge)) && {
                let figures = slot.gauge.figures();
                let condition = &figures.condition;
                (condition.state, figures.lag_messages(), &condition.why) == (RunState::Running, Some(0), &None)
                    && condition.since <= settled
                    && Candidate::of(view, id).is_some()
            }
        });
        for id in Vec::from_iter(quiet.map(|(id, _)| id.clone())) {
            self.dormancy.awake.remove(&id);
            self.stop(view, &id);
        }
    }

    fn begin_looks(&mut self, view: &State, context: &mut Context<Self>) {
        let now = Instant::now();
        let due = self.dormancy.dormant.iter().filter_map(|(id, it)| Some((it.due.filter(|due| *due <= now)?, id)));
        let mut due = Vec::from_iter(due);
        due.sort();
        let room = REQUESTS.saturating_sub(self.dormancy.requests) * QUEUES;
        let mut by_instance = BTreeMap::<Name, Vec<_>>::new();
        for id in Vec::from_iter(due.into_iter().take(room).map(|(_, id)| id.clone())) {
            let Some((found, queue)) = Candidate::of(view, &id).and_then(|it| it.queue(view).map(|queue| (it, queue)))
            else {
                self.wake(view, &id, context);
                continue;
            };
            let asked = (id.clone(), found.checkpoint.clone(), queue);
            by_instance.entry(found.stream.spec.source.instance.clone()).or_default().push(asked);
            self.set_due(&id, None);
        }
        for (instance, all) in by_instance {
            let version = view.connection_version(&instance).unwrap_or_default();
            all.chunks(QUEUES).for_each(|some| self.ask((instance.clone(), version), some, context));
        }
    }

    fn ask(
        &mut self,
        (instance, version): (Name, u64),
        asked: &[(PartitionId, Checkpoint, DormantQueue)],
        context: &Context<Self>,
    ) {
        let (before, queues): (Vec<_>, _) =
            asked.iter().cloned().map(|(id, checkpoint, queue)| ((id, checkpoint), queue)).unzip();
        let (instances, asked_at) = (Arc::clone(&self.deps.shared.instances), clock::now());
        self.dormancy.requests += 1;
        let looks = async move { instances.look(&DormantQueues { instance, version, queues }).await };
        self.when(context, looks, move |supervisor, looks, context| {
            supervisor.dormancy.requests -= 1;
            let view = supervisor.deps.proposer.view();
            for ((id, checkpoint), look) in before.iter().zip(looks) {
                supervisor.take_look(&view, (id, checkpoint), (look, asked_at), context);
            }
            if !supervisor.draining {
                supervisor.begin_looks(&view, context);
            }
        });
    }

    fn take_look(
        &mut self,
        view: &State,
        (id, before): (&PartitionId, &Checkpoint),
        (look, asked_at): (Look, Timestamp),
        context: &mut Context<Self>,
    ) {
        let is_ours = view.partitions.get(id).is_some_and(|partition| partition.owner == Some(self.deps.me));
        let Some(dormant) = self.dormancy.dormant.get(id).filter(|_| !self.draining && is_ours) else { return };
        let Some(found) = Candidate::of(view, id).filter(|found| found.version() == dormant.version) else {
            return self.wake(view, id, context);
        };
        let gauge = self.gauge(id, view, clock::now());
        let epoch = view.partitions.get(id).map(|partition| partition.epoch).unwrap_or_default();
        if found.checkpoint != before || self.deps.progress.uncommitted(id, epoch).is_some() {
            return self.set_due(id, Some(Instant::now() + SWEEP));
        }
        if let Look::Unknown(why) = look {
            gauge.source_lost();
            gauge.set_condition(RunState::Blocked, Some(ErrorCode::Unreachable), Some(why), clock::now());
            return self.set_due(id, Some(Instant::now() + RETRY));
        }
        let Some(after) = found.after(&look) else { return self.wake(view, id, context) };
        gauge.set_dormant(after.source_next, asked_at, INTERVAL + LATE);
        gauge.set_condition(RunState::Running, None, None, clock::now());
        if (after.source_next, after.target_next) != (before.source_next, before.target_next) {
            let copies = after.source_next.abs_diff(before.source_next);
            gauge.read_messages.fetch_add(copies, Ordering::Relaxed);
            gauge.looped_messages.fetch_add(copies, Ordering::Relaxed);
            gauge.changes.note_counters();
            self.deps.progress.watch(id, gauge).store(after);
            self.deps.progress.unwatch(id);
        }
        self.set_due(id, Some(Instant::now() + INTERVAL));
    }

    fn set_due(&mut self, id: &PartitionId, due: Option<Instant>) {
        self.dormancy.dormant.get_mut(id).into_iter().for_each(|dormant| dormant.due = due);
    }

    fn wake(&mut self, view: &State, id: &PartitionId, context: &mut Context<Self>) {
        self.dormancy.dormant.remove(id);
        self.keep_awake(view, id);
        self.due.insert(id.clone());
        self.reconcile(context);
    }
}
