//! Advances the simulated cluster, the processes on its nodes and the brokers together, and checks the result.
//!
//! There is one thread and one clock: tokio's paused clock, which advances when nothing can run any more. Events of the
//! cluster happen at whole milliseconds. Between two events, processes run in the order of their nodes. So a seed
//! always gives the same run.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use causeway_cluster::sim::{self, InjectedDefect, Random, ResidentEvent, Simulation};
use causeway_core::command::Command;
use causeway_core::ids::NodeId;
use causeway_replication::ReplicateSettings;
use causeway_replication::settings::Takeover;
use tokio::time::{Instant, Sleep, sleep};

use super::readers::{everything_is_delivered, next_reader};
use crate::simulation::broker;
use crate::simulation::broker::{Brokers, Hardship};
use crate::simulation::judge::{Judge, agree, at_the_end, everything_is_copied, left};
use crate::simulation::link::Fault;
use crate::simulation::resident::{Resident, Surroundings};

/// Number of queues of the simulated stream.
const QUEUES: u32 = 6;
/// Time within which everything is copied after the last failure. Back-offs last up to 75 s.
const RECOVERY: Duration = Duration::from_secs(240);
/// One seed in this many uses strict takeovers. Each takeover then costs two minutes, so all times are longer.
const STRICT_ONE_IN: u64 = 16;
const STRICT_TIMES: u32 = 4;
/// Additional time in which every observer of a target checks it once more.
const LAST_CHECKS: Duration = Duration::from_secs(25);
/// Delay of a report that is repeated by [`Defect::OldCheckpoint`].
const LATE: Duration = Duration::from_secs(4);

/// Time between two requests to end a node, in milliseconds.
const ENDS: std::ops::Range<u64> = 2_000..20_000;
/// Maximum time for other nodes to take over its partitions, in milliseconds, and for its last sends and reports.
const LEAVES_WITHIN: std::ops::Range<u64> = 0..8_000;
const ENDS_WITHIN: Duration = Duration::from_secs(5);

/// Injected defects.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Defect {
    /// A new owner does not wait for requests that may be in flight.
    NoSettling,
    /// A new owner does not read the target queue behind the checkpoint.
    NoTailRead,
    /// Progress of an ended ownership is accepted for the current one.
    OldCheckpoint,
    /// Disks make nothing durable.
    NoBarrier,
    /// Sends ignore the lease.
    NoPermit,
    /// A lease is counted from its arrival.
    LeaseFromArrival,
    /// Progress is never reported.
    NoReports,
    /// Strict takeovers behave like normal ones.
    NotStrict,
}

/// Parameters of a simulation.
#[derive(Debug, Clone, Copy)]
pub(super) struct Setup {
    pub(super) seed: u64,
    pub(super) seconds: u64,
    pub(super) defect: Option<Defect>,
}

impl Setup {
    fn is_strict(self) -> bool {
        self.seed % STRICT_ONE_IN == STRICT_ONE_IN - 1
    }

    /// Two seeds in five have them. Defects are those of partitions.
    fn has_readers(self) -> bool {
        self.defect.is_none() && self.seed % 5 < 2
    }

    fn times(self) -> u32 {
        if self.is_strict() { STRICT_TIMES } else { 1 }
    }

    fn hardship(self) -> Hardship {
        if self.is_strict() {
            // Strict takeovers do not protect against late writes of brokers that were frozen themselves.
            return Hardship { slow: 60, late: 60, lost: 20, stalled: 30, freezes: false };
        }
        // Every other seed has brokers that freeze, and senders that are stopped at the worst moment.
        let zombies = self.seed.is_multiple_of(2);
        let stalled = if zombies { 15 } else { 0 };
        match self.seed % 3 {
            0 => Hardship { slow: 60, late: 60, lost: 20, stalled, freezes: zombies },
            1 => Hardship { slow: 300, late: 500, lost: 10, stalled, freezes: zombies },
            _ => Hardship { slow: 20, late: 100, lost: 60, stalled, freezes: zombies },
        }
    }
}

/// Result of a simulation.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Report {
    pub(super) group: sim::Counts,
    pub(super) brokers: broker::Counts,
    pub(super) messages: u64,
    pub(super) rewinds: u64,
    pub(super) duplicates: u64,
    pub(super) reported: u64,
    /// Processes that were asked to end, and those whose last sends were answered and reported.
    pub(super) asked_to_end: u64,
    pub(super) ended_well: u64,
    /// Strict takeovers were used.
    pub(super) strict: bool,
    /// Time from the end of all failures until everything was copied, in milliseconds.
    pub(super) recovery: u64,
}

/// A process that was asked to end.
#[derive(Debug, Clone, Copy)]
enum Leaving {
    /// Its partitions move to other nodes.
    GivesAway { until: Duration },
    /// Its runs end.
    Ends { until: Duration },
}

/// Runs a simulation.
pub(super) struct Driver {
    setup: Setup,
    simulation: Simulation,
    residents: BTreeMap<NodeId, Resident>,
    around: Surroundings,
    judge: Judge,
    random: Random,
    began: Instant,
    timer: Pin<Box<Sleep>>,
    /// Reports held back by a defect.
    kept_back: Vec<(Instant, NodeId, Command)>,
    leaving: BTreeMap<NodeId, Leaving>,
    /// Time of the next request to end a process; none after the end of all failures.
    next_end: Option<Duration>,
    /// Time of the next attempt to create a reader.
    next_reader: Duration,
    asked_to_end: u64,
    ended_well: u64,
}

impl Driver {
    pub(super) fn new(setup: Setup, traced: bool) -> Self {
        let defect = match setup.defect {
            Some(Defect::NoBarrier) => Some(InjectedDefect::SkippedBarriers),
            Some(Defect::LeaseFromArrival) => Some(InjectedDefect::LeaseFromArrival),
            _ => None,
        };
        let fault = match setup.defect {
            Some(Defect::NoTailRead) => Fault::HidesTail,
            Some(Defect::NoPermit) => Fault::IgnoresPermits,
            _ => Fault::None,
        };
        let seconds = setup.seconds * u64::from(setup.times());
        let group = sim::Settings { seed: setup.seed, seconds, partitions: QUEUES, defect };
        let mut random = Random::new(setup.seed ^ 0x005e_ed0f_b40c_e125);
        let brokers = Arc::new(Brokers::new(QUEUES.try_into().unwrap(), random.split(), setup.hardship()));
        let mut settings = ReplicateSettings::default();
        if setup.defect == Some(Defect::NoSettling) {
            settings.in_flight_timeout = Duration::ZERO;
        }
        if setup.is_strict() && setup.defect != Some(Defect::NotStrict) {
            settings.takeover = Takeover::Strict;
        }
        Self {
            setup,
            simulation: Simulation::new(group, traced),
            residents: BTreeMap::new(),
            around: Surroundings::new(brokers, settings, fault),
            judge: Judge::default(),
            random,
            began: Instant::now(),
            timer: Box::pin(sleep(Duration::ZERO)),
            kept_back: Vec::new(),
            leaving: BTreeMap::new(),
            next_end: Some(Duration::from_millis(ENDS.end)),
            next_reader: Duration::ZERO,
            asked_to_end: 0,
            ended_well: 0,
        }
    }

    /// Runs the simulation to its end.
    pub(super) async fn run(&mut self) -> Result<Report, String> {
        let brokers = Arc::clone(&self.around.brokers);
        brokers.spawn(Arc::clone(&brokers).produce());
        brokers.spawn(Arc::clone(&brokers).suffer());
        let (end, recovery) =
            (Duration::from_secs(self.setup.seconds) * self.setup.times(), RECOVERY * self.setup.times());
        self.until(end, |_| false).await?;
        self.simulation.calm_down();
        self.next_end = None;
        brokers.calm();
        let recovers_within = end + recovery;
        self.until(recovers_within, |driver| {
            driver.simulation.is_whole()
                && (!driver.setup.has_readers()
                    || everything_is_delivered(&driver.around.brokers, driver.simulation.committed()))
                && everything_is_copied(&driver.around.brokers, driver.simulation.committed())
        })
        .await?;
        let recovered = self.began.elapsed();
        if recovered >= recovers_within {
            let left = left(&self.around.brokers, self.simulation.committed());
            return Err(format!("P6: after {recovery:?}: {left}\n{}", self.simulation.outline()));
        }
        self.until(recovered + LAST_CHECKS, |_| false).await?;
        let (messages, duplicates) = at_the_end(&self.around, !self.setup.is_strict())?;
        Ok(Report {
            group: self.simulation.counts(),
            brokers: brokers.counts(),
            messages,
            rewinds: self.simulation.committed().partitions.values().map(|partition| partition.rewinds).sum(),
            duplicates,
            asked_to_end: self.asked_to_end,
            ended_well: self.ended_well,
            reported: (0..brokers.sources.len()).map(|number| self.around.reported(number)).sum(),
            strict: self.setup.is_strict(),
            recovery: u64::try_from((recovered - end).as_millis()).unwrap(),
        })
    }

    pub(super) fn trace(&self) -> String {
        self.simulation.trace() + &self.around.brokers.notes()
    }

    /// Continues until the given time since the start, or until `is_so` returns true.
    async fn until(&mut self, end: Duration, is_so: impl Fn(&Self) -> bool) -> Result<(), String> {
        poll_fn(|context| self.go_on(context, end, &is_so)).await
    }

    fn go_on(
        &mut self,
        context: &mut Context<'_>,
        end: Duration,
        is_so: &impl Fn(&Self) -> bool,
    ) -> Poll<Result<(), String>> {
        loop {
            let now = self.began.elapsed();
            let mut goes_on = false;
            while self.simulation.next().is_some_and(|next| next <= now) {
                self.simulation.step()?;
                self.spread();
            }
            self.simulation.pass(now);
            agree(&self.around.brokers, self.simulation.committed());
            self.around.deliveries.look(self.simulation.committed())?;
            for resident in self.residents.values_mut() {
                resident.run(context);
            }
            for node in self.residents.keys().copied().collect::<Vec<_>>() {
                goes_on |= self.ask_for(node);
            }
            for node in self.around.brokers.take_stalls() {
                let long = Duration::from_millis(self.random.within(2_000..20_000));
                self.simulation.pause(node, long);
            }
            self.hand_in_what_was_kept_back();
            self.end_some(now);
            self.add_reader(now);
            self.spread();
            self.judge.look(&self.around.brokers, self.simulation.committed())?;
            if now >= end || is_so(self) {
                return Poll::Ready(Ok(()));
            }
            if goes_on {
                continue;
            }
            let next = self.simulation.next().unwrap_or(end).min(end);
            self.timer.as_mut().reset(self.began + next);
            if self.timer.as_mut().poll(context).is_pending() {
                return Poll::Pending;
            }
        }
    }

    /// Passes the events of nodes to their processes.
    fn spread(&mut self) {
        for news in self.simulation.take_events() {
            let known = match &news {
                ResidentEvent::Began { node, clock, view } => {
                    let resident = Resident::begin(*node, clock.clone(), Arc::clone(view), &self.around);
                    self.residents.insert(*node, resident);
                    continue;
                }
                ResidentEvent::Ended { node } => {
                    self.residents.remove(node);
                    self.leaving.remove(node);
                    continue;
                }
                ResidentEvent::Stopped { node }
                | ResidentEvent::Resumed { node }
                | ResidentEvent::Applied { node, .. }
                | ResidentEvent::Leased { node, .. }
                | ResidentEvent::Answered { node, .. } => self.residents.get_mut(node),
            };
            let Some(resident) = known else { continue };
            match news {
                ResidentEvent::Stopped { .. } => resident.stands_still = true,
                ResidentEvent::Resumed { .. } => resident.stands_still = false,
                ResidentEvent::Applied { view, .. } => resident.committed(view),
                ResidentEvent::Leased { until, .. } => resident.leased(until),
                ResidentEvent::Answered { ticket, answer, .. } => resident.answered(ticket, answer),
                ResidentEvent::Began { .. } | ResidentEvent::Ended { .. } => {}
            }
        }
    }

    /// Passes the proposals of a process to the cluster.
    fn ask_for(&mut self, node: NodeId) -> bool {
        let Some(resident) = self.residents.get_mut(&node) else { return false };
        let (simulation, kept_back) = (&mut self.simulation, &mut self.kept_back);
        let (spoils, drops) =
            [Defect::OldCheckpoint, Defect::NoReports].map(|defect| self.setup.defect == Some(defect)).into();
        resident.ask(|command| {
            let is_report = matches!(command, Command::RecordProgress { .. });
            if drops && is_report {
                return 0;
            }
            if spoils && is_report {
                kept_back.push((Instant::now() + LATE, node, command.clone()));
            }
            simulation.propose(node, command)
        })
    }

    fn add_reader(&mut self, now: Duration) {
        if self.setup.has_readers()
            && now >= self.next_reader
            && let Some(command) = next_reader(self.simulation.committed())
            && let Some(node) = self.random.pick(&Vec::from_iter(self.residents.keys().copied()))
        {
            self.next_reader = now + Duration::from_millis(500);
            self.simulation.propose(node, command);
        }
    }

    /// Asks a process to end at random times, and completes those that are ready.
    fn end_some(&mut self, now: Duration) {
        if self.next_end.is_some_and(|next| next <= now) {
            self.next_end = Some(now + Duration::from_millis(self.random.within(ENDS)));
            let nodes: Vec<NodeId> = self.residents.keys().copied().collect();
            if let Some(node) = self.random.pick(&nodes).filter(|node| !self.leaving.contains_key(node)) {
                let until = now + Duration::from_millis(self.random.within(LEAVES_WITHIN));
                self.leaving.insert(node, Leaving::GivesAway { until });
                self.asked_to_end += 1;
                self.simulation.leave(node);
            }
        }
        for (node, leaving) in self.leaving.clone() {
            let Some(resident) = self.residents.get(&node).filter(|resident| !resident.stands_still) else { continue };
            match leaving {
                Leaving::GivesAway { until } if now >= until || resident.owned(node) == 0 => {
                    resident.ask_to_end();
                    self.leaving.insert(node, Leaving::Ends { until: now + ENDS_WITHIN });
                }
                Leaving::Ends { until } if now >= until || resident.has_ended() => {
                    self.ended_well += u64::from(resident.has_ended());
                    // Removed first, so that it writes nothing after its lease was returned.
                    self.residents.remove(&node);
                    let restart = Duration::from_millis(self.random.within(50..5_000));
                    self.simulation.end(node, restart);
                }
                Leaving::GivesAway { .. } | Leaving::Ends { .. } => {}
            }
        }
    }

    /// Defect: reports arrive again later, and count for the current owners.
    fn hand_in_what_was_kept_back(&mut self) {
        let now = Instant::now();
        let due = self.kept_back.iter().take_while(|(at, ..)| *at <= now).count();
        for (_, at, command) in self.kept_back.drain(..due) {
            let Command::RecordProgress { progress, .. } = command else { continue };
            for mut report in progress {
                let committed = self.simulation.committed().partitions.get(&report.partition);
                let Some((owner, epoch)) = committed.and_then(|committed| Some((committed.owner?, committed.epoch)))
                else {
                    continue;
                };
                if report.checkpoint.epoch < epoch {
                    report.checkpoint.epoch = epoch;
                    let command = Command::RecordProgress { node: owner, progress: vec![report] };
                    self.simulation.propose(at, command);
                }
            }
        }
    }
}
